//! Keeps silences in step with the files of all live nodes, by the rules of [`tocsin_core::silence::file_silences`]. Every node does all of
//! it, so none is needed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use prost::Message as _;
use tocsin_cluster::{Cluster, Draft, Table as _, kind};
use tocsin_core::silence::file_silences::{self, EntryId, FileSilence, Removals};
use tocsin_core::silence::schedule::Occurrence;
use tocsin_core::silence::{Edit, Silence};
use tocsin_core::time;

use super::silence_edits;
use crate::engine::state::Shared;
use crate::engine::tables::body;
use crate::engine::tables::silence_body::SilenceListBody;
use crate::engine::tables::silences;

/// How long the list of a node is kept without renewal. By it, a node that starts knows what was removed meanwhile.
const LIST_KEEP: Duration = Duration::from_hours(24);
/// Before every other write: a node that makes a silence late does not undo what people have changed.
const EARLIEST_HLC: u64 = 1;

/// What is kept from one pass to the next.
#[derive(Default)]
pub(in crate::engine) struct FileSilences {
    due: BTreeMap<EntryId, Vec<Occurrence>>,
    removals: Removals,
    /// Silences of files that had not ended at that version of the table.
    running: (u64, Vec<(EntryId, Arc<Silence>)>),
}

impl FileSilences {
    /// New silences come before old ones end, so that a change leaves no gap.
    pub(in crate::engine) fn update(&mut self, shared: &Shared, now: Timestamp) {
        let active = shared.active.load_full();
        let own: BTreeSet<_> = active.config.silences.iter().map(|entry| entry.id).collect();
        self.publish(&shared.cluster, &own, now);
        self.due.retain(|entry, _| own.contains(entry));
        for entry in &active.config.silences {
            let due = self.due.entry(entry.id).or_default();
            entry.schedule.update(due, now);
            due.iter().for_each(|occurrence| create(shared, entry, occurrence, now));
        }
        self.end_unlisted(shared, now);
    }

    fn publish(&mut self, cluster: &Cluster, own: &BTreeSet<EntryId>, now: Timestamp) {
        let (kind, key) = (kind::SILENCE_LIST, cluster.name().as_bytes());
        let before = list_of(cluster, cluster.name());
        if before != *own {
            self.removals.remove(before.difference(own).copied());
            let entries = own.iter().map(|entry| entry.0).collect();
            let body = SilenceListBody { entries }.encode_to_vec().into();
            let expires_at_ms = time::add(now, LIST_KEEP).as_millisecond();
            cluster.put(|writer| {
                writer.put(Draft { kind, key: key.to_vec().into(), rank: 0, expires_at_ms, body })
            });
        } else if !own.is_empty() {
            cluster.put(|writer| writer.renew(kind, key, LIST_KEEP));
        }
    }

    fn end_unlisted(&mut self, shared: &Shared, now: Timestamp) {
        let version = shared.tables.silences.version();
        if self.running.0 != version {
            let of_file =
                |silence: Arc<Silence>| Some((EntryId::of_silence(&silence.id)?, silence));
            self.running = (
                version,
                shared.tables.silences.all(now).into_iter().filter_map(of_file).collect(),
            );
        }
        let running = self.running.1.iter().filter(|(_, silence)| now < silence.ends_at);
        let entries = running.clone().map(|(entry, _)| *entry).collect();
        let listed = lists(&shared.cluster).into_iter().flat_map(|(_, list)| list).collect();
        let over = self.removals.take_due(&entries, &listed, now);
        for (_, silence) in running.filter(|(entry, _)| over.contains(entry)) {
            end(shared, &silence.id, now);
        }
    }
}

/// Each live node, this one too, with the entries of its files.
pub(crate) fn lists(cluster: &Cluster) -> Vec<(String, BTreeSet<EntryId>)> {
    cluster
        .view()
        .present()
        .map(|member| (member.name.clone(), list_of(cluster, &member.name)))
        .collect()
}

fn list_of(cluster: &Cluster, node: &str) -> BTreeSet<EntryId> {
    let record = cluster.read(kind::SILENCE_LIST, node.as_bytes());
    let list = record.and_then(|record| body::decode::<SilenceListBody>(&record.body).ok());
    list.unwrap_or_default().entries.into_iter().map(EntryId).collect()
}

fn create(shared: &Shared, entry: &FileSilence, occurrence: &Occurrence, now: Timestamp) {
    let created = shared.cluster.put(|writer| {
        let silence = entry.missing(occurrence, now, |id| shared.tables.silences.stored(id))?;
        let expires_at = silence.expires_at(shared.options.data_retention);
        writer.put_at(silences::draft(&silence, expires_at, false), EARLIEST_HLC);
        Some(silence)
    });
    if let Some(silence) = created {
        silence_edits::report_edit(shared, &Edit::Create { silence, ended: None });
    }
}

fn end(shared: &Shared, id: &str, now: Timestamp) {
    let ended = shared.cluster.put(|writer| {
        let ended = file_silences::unlisted(&*shared.tables.silences.get(id, now)?, now)?;
        // Rank 1: ended by hand, on a node whose clock is ahead.
        let (stamp, _) =
            shared.tables.silences.stamp(id.as_bytes()).filter(|(stamp, _)| stamp.rank == 0)?;
        let draft = silences::draft(&ended, ended.expires_at(shared.options.data_retention), true);
        // An end by hand that has not arrived here wins.
        writer.put_after(draft, Some(stamp));
        Some(ended)
    });
    if let Some(ended) = ended {
        silence_edits::report_end(shared, &ended);
    }
}
