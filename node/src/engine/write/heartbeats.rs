//! Remembers the sources of `--alerts.heartbeat` and stores the alerts about them, by the rules of [`tocsin_core::heartbeat`]. Every
//! node does all of it for the sources that its own flags name; they write the same alert, which is notified once as any other.

use std::collections::HashMap;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Draft, Durability, Table as _, Writer, kind};
use tocsin_core::alert::Alert;
use tocsin_core::consumer::AlertConsumer;
use tocsin_core::heartbeat::{
    self, HeartbeatSource, HeartbeatState, NAME_ANNOTATION, OverdueObservation,
};
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::MatchOp;
use tocsin_core::post::Post;
use tocsin_core::quota::Quota;
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::time;
use tocsin_core::time::SenderTime;
use tracing::{error, info, warn};

use super::ingest::Update;
use crate::access::Actor;
use crate::engine::state::Shared;
use crate::engine::state::limits::LimitKind;
use crate::engine::tables::alerts::tombstone;
use crate::engine::tables::body;
use crate::engine::tables::heartbeat_body::HeartbeatBody;

/// How long a source is kept that no node watches.
const SOURCE_KEEP: Duration = Duration::from_hours(30 * 24);
/// Further sources are watched only if their consumer is small.
pub(crate) const SOURCES_MAX: usize = 10_000;
const SOURCES_RESERVE: usize = SOURCES_MAX / 10;

/// What this node has seen for itself.
#[derive(Default)]
pub(in crate::engine) struct Heartbeats {
    overdue_since: HashMap<Fingerprint, Timestamp>,
    partitioned_at: Option<Timestamp>,
    stalls: u64,
}

impl Heartbeats {
    pub(in crate::engine) fn update(&mut self, shared: &Shared, now: Timestamp) {
        if shared.options.alerts_heartbeats.is_empty() {
            return;
        }
        let cluster = &shared.cluster;
        if cluster.view().may_be_partitioned() {
            self.partitioned_at = Some(now);
        }
        let sources = sources(shared, now);
        Self::learn(shared, &sources, now);
        // After a stall, posts and records of peers are still waiting to be read.
        let stalls = std::mem::replace(&mut self.stalls, cluster.stalls());
        if stalls != self.stalls || !*cluster.caught_up().borrow() {
            return;
        }
        let (coverage, before) = (shared.coverage(), std::mem::take(&mut self.overdue_since));
        for source in sources {
            let id = source.labels.fingerprint();
            let since = before.get(&id).map_or(now, |since| now.min(*since));
            if HeartbeatState::Overdue <= source.pulse(now) {
                self.overdue_since.insert(id, since);
            }
            let doubt = OverdueObservation { since, partitioned_at: self.partitioned_at };
            match cluster.put(|writer| step(shared, writer, id, &coverage, doubt, now)) {
                Some(HeartbeatState::Overdue) => warn!(
                    source = %source.labels,
                    "heartbeat lost; check that its source is running and can reach Tocsin"
                ),
                Some(HeartbeatState::Alive) => info!(source = %source.labels, "heartbeat is back"),
                _ => {}
            }
        }
    }

    /// Makes a record for each firing heartbeat that has none.
    fn learn(shared: &Shared, known: &[HeartbeatSource], now: Timestamp) {
        let mut quota = Quota::with_reserve(SOURCES_MAX, SOURCES_RESERVE);
        for source in known.iter().filter(|source| source.forgotten_at.is_none()) {
            quota.add(&AlertConsumer::of(&source.labels), 1);
        }

        let watched = &shared.options.alerts_heartbeats;
        let mut new = HashMap::new();
        for matchers in watched {
            let equal =
                matchers.iter().filter(|one| one.op() == MatchOp::Equal && !one.value().is_empty());
            let equal: Vec<_> = equal.map(|one| (one.name(), one.value())).collect();
            shared.tables.alerts.scan_having(&equal, |alert| {
                let fires =
                    !alert.times().is_past_end(now) && heartbeat::is_heartbeat(watched, &alert);
                let id = alert.fingerprint();
                if !fires
                    || new.contains_key(&id)
                    || shared.tables.heartbeats.stamp(&key(id)).is_some()
                {
                    return;
                }

                let consumer = AlertConsumer::of(&alert);
                if quota.admits(&consumer, 1) {
                    quota.add(&consumer, 1);
                    new.insert(id, Labels::copy(&alert));
                }
            });
        }
        for labels in new.values() {
            shared.cluster.put(|writer| writer.put(draft(labels, None, now)));
            info!(source = %labels, "a new heartbeat is watched from now on");
        }

        let before = shared.refusals.set_heartbeats(quota.usage());
        let limit = shared.limit(LimitKind::Heartbeats);
        if limit.usage.is_full && !before.is_full {
            error!(
                limit = SOURCES_MAX,
                consumer = limit.responsible(),
                "too many heartbeat sources, so new ones are not watched; make --alerts.heartbeat \
                 more specific"
            );
        }
    }
}

/// Updates a source and the alert about it, under the lock of the state. Answers its pulse if the alert was written.
fn step(
    shared: &Shared,
    writer: &mut Writer<'_>,
    id: Fingerprint,
    coverage: &IngestCoverage,
    doubt: OverdueObservation,
    now: Timestamp,
) -> Option<HeartbeatState> {
    let source = source(shared, id, coverage, now)?;
    let pulse = source.pulse(now);
    match (pulse, source.forgotten_at) {
        (HeartbeatState::Forgotten, _) => {}
        (_, Some(_)) => _ = writer.put(draft(&source.labels, None, now)),
        (_, None) => writer.renew(kind::HEARTBEAT, &key(id), SOURCE_KEEP),
    }
    let alert = source.change(coverage, doubt, now)?;

    let active = shared.active.load();
    let keep = tombstone(active.largest_group_interval, shared.options.data_retention);
    let fingerprint = alert.labels.fingerprint();
    let [start, end] = [alert.times.starts_at, alert.times.ends_at].map(SenderTime::posted);
    let post = Post { start: Some(start), end: Some(end), ..Post::default() };

    let update = Update::read(shared, fingerprint, &post, &shared.arrival(&active, now))?;
    let alert = Alert { times: update.reading.times, ..alert };
    if pulse == HeartbeatState::Lost {
        // The heartbeat may be back on the other side of a split.
        shared.tables.alerts.write_resend(writer, fingerprint, &alert, keep);
    } else {
        update.store(shared, writer, &alert, keep);
    }
    Some(pulse)
}

/// The sources that this node watches, the worst last: one that returns leaves a shared alert to the next in the same pass.
pub(in crate::engine) fn sources(shared: &Shared, now: Timestamp) -> Vec<HeartbeatSource> {
    let (mut ids, coverage) = (Vec::new(), shared.coverage());
    shared
        .tables
        .heartbeats
        .walk(&mut |key, _, _| ids.extend(key.try_into().map(u64::from_be_bytes)));
    let mut sources: Vec<_> =
        ids.into_iter().filter_map(|id| source(shared, Fingerprint(id), &coverage, now)).collect();
    sources.sort_by_key(|source| source.pulse(now));
    sources
}

/// See [`crate::engine::Handle::forget_heartbeat`].
pub(in crate::engine) async fn forget(shared: &Shared, actor: &Actor, id: Fingerprint) -> bool {
    let now = shared.clock.now();
    let Some(source) = source(shared, id, &shared.coverage(), now) else { return false };
    actor.audit("heartbeat forgotten", &source.labels.to_string());

    // The node that took the last post may have a clock that is ahead.
    let at = source.heartbeat.map_or(now, |beat| beat.updated_at.max(now));
    shared
        .cluster
        .write(Durability::Silences, |writer| writer.put(draft(&source.labels, Some(at), now)))
        .await;
    true
}

fn source(
    shared: &Shared,
    id: Fingerprint,
    coverage: &IngestCoverage,
    now: Timestamp,
) -> Option<HeartbeatSource> {
    let bytes = shared.tables.heartbeats.read(&key(id))?.body;
    let mut rest = &bytes[..];
    let labels = Labels::new(body::take_pairs(&mut rest, body::LABELS).ok()?);
    let stored: HeartbeatBody = body::decode(rest).ok()?;
    if !heartbeat::is_heartbeat(&shared.options.alerts_heartbeats, &labels) {
        return None;
    }
    let own = (NAME_ANNOTATION, labels.get("alertname"));
    let lost = shared.tables.alerts.with(heartbeat::lost_labels(&labels).fingerprint(), |alert| {
        (alert.times(), alert.annotations().all(|annotation| annotation != own))
    });
    let lost = lost
        .filter(|(times, _)| !times.is_resolved() && !resolution::has_ended(times, coverage, now));
    Some(HeartbeatSource {
        forgotten_at: stored
            .forgotten_at
            .and_then(|at| body::moment(Some(at), "forgotten_at").ok()),
        heartbeat: shared.tables.alerts.with(id, |alert| alert.times()),
        lost: lost.map(|(times, _)| times),
        is_shared: lost.is_some_and(|(_, is_shared)| is_shared),
        labels,
    })
}

fn draft(labels: &Labels, forgotten_at: Option<Timestamp>, now: Timestamp) -> Draft {
    let body = HeartbeatBody { forgotten_at: forgotten_at.map(Into::into) };
    Draft {
        kind: kind::HEARTBEAT,
        key: key(labels.fingerprint()).to_vec().into(),
        rank: 0,
        expires_at_ms: time::add(now, SOURCE_KEEP).as_millisecond(),
        body: body.encode_with(labels.iter()),
    }
}

pub(in crate::engine) fn key(id: Fingerprint) -> [u8; 8] {
    id.0.to_be_bytes()
}
