//! Finds an integration's ledger, wherever earlier configurations have left its state.

mod deferred;
mod export;
mod import;
mod missed;
mod missed_outages;

use std::sync::Arc;

use hashbrown::HashMap;
use jiff::Timestamp;
use tocsin_cluster::{Stamp, Writer};
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::nflog::EntryKey;
use tocsin_core::route::Route;
use tocsin_core::{firing_period, time};

use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;
use crate::engine::tables::Tables;
use crate::engine::tables::evictions::Evictable;
use crate::engine::tables::ledger::{Addressee, StoredLedger};

/// Everything that is known about one pair of group and integration.
pub(in crate::engine) struct LedgerView {
    pub(in crate::engine) ledger: Ledger,
    /// The key in the notification log and in the history.
    pub(in crate::engine) key: EntryKey,
    /// A reload has changed whose key that is, so the log's entry may be another integration's.
    pub(in crate::engine) has_moved: bool,
    /// The integration's own record.
    pub(in crate::engine) stored: Option<StoredLedger>,
    addressee: Arc<Addressee>,
    /// The attempt without an outcome that another ledger has recorded, if there is one.
    foreign_attempt: Option<Moment>,
}

impl LedgerView {
    pub(in crate::engine) fn read(
        tables: &Tables,
        active: &ActiveConfig,
        group_key: &str,
        integration: &ActiveIntegration,
    ) -> Self {
        let own = &integration.addressee;
        let mut others = tables.ledgers.of_group(group_key);
        let stored = others.extract_if(.., |one| one.addressee == *own).next();
        let mut ledger = stored.as_ref().map_or_default(StoredLedger::decode);

        let own_attempt = pending_moment(&ledger);
        let (inherited, has_moved) = inherited(&others, own, active, group_key);
        for other in inherited {
            let state = other.decode();
            if other.addressee.destination == own.destination || supersedes(&state, &ledger) {
                ledger.merge(state);
            }
        }

        if stored.is_none()
            && ledger.is_new()
            && let Some(cutoff) = tables.evictions.cutoff(Evictable::PastGroups)
        {
            ledger = Ledger::after(cutoff);
        }

        let key = integration.entry_key(group_key);
        let foreign_attempt = pending_moment(&ledger).filter(|moment| Some(*moment) != own_attempt);
        Self { ledger, key, has_moved, stored, addressee: Arc::clone(own), foreign_attempt }
    }

    /// The argument of [`Ledger::end_evicted_outages`] for these alerts.
    pub(in crate::engine) fn outages_after_eviction(
        &self,
        tables: &Tables,
        alerts: &[Fingerprint],
    ) -> Vec<(AlertHash, Timestamp)> {
        let cutoff = tables.evictions.cutoff(Evictable::PastGroups);
        let known = cutoff.map_or_default(|at| self.ledger.known_before(at));
        let mut outages = Vec::new();
        if known.is_empty() {
            return outages;
        }

        tables.alerts.each(alerts, |alert| {
            let hash = alert.hash_xx();
            if known.binary_search(&hash).is_ok() {
                // After a migration, an outage is older than its first post.
                let times = alert.times();
                outages.push((hash, firing_period::began_at(&times).min(times.starts_at)));
            }
        });
        outages
    }

    /// The ledger to store, if that is not the whole ledger. A copy of another ledger's attempt
    /// would never get the outcome, and would count as possibly delivered.
    fn without_foreign_attempt(&self) -> Option<Ledger> {
        self.foreign_attempt.filter(|moment| pending_moment(&self.ledger) == Some(*moment))?;

        let mut own = self.stored.as_ref().map_or_default(StoredLedger::decode);
        own.merge(Ledger { attempt: None, ..self.ledger.clone() });
        Some(own)
    }

    /// Whether the ledger differs from its record, or is needed beyond that record's half-life.
    pub(in crate::engine) fn needs_write(&self, shared: &Shared, route: &Route) -> bool {
        let own = self.without_foreign_attempt();
        let ledger = own.as_ref().unwrap_or(&self.ledger);
        let Some(stored) = &self.stored else { return !ledger.is_new() };
        let renew_by = time::add(shared.clock.now(), lifetime(shared, route) / 2);

        stored.decode() != *ledger
            || (stored.expires_at_ms < renew_by.as_millisecond() && !ledger.is_finished())
    }

    /// Writes the ledger if that is needed, without waiting for the disk or a peer.
    pub(in crate::engine) fn save(&mut self, shared: &Shared, route: &Route) {
        if self.needs_write(shared, route) {
            shared.cluster.put(|writer| self.write(shared, route, writer));
        }
    }

    pub(in crate::engine) fn write(
        &mut self,
        shared: &Shared,
        route: &Route,
        writer: &mut Writer<'_>,
    ) {
        let moment = Moment(writer.moment());
        self.write_at(shared, route, writer, moment);
    }

    /// `moment` becomes the record's stamp, by which a past group's age is judged.
    fn write_at(
        &mut self,
        shared: &Shared,
        route: &Route,
        writer: &mut Writer<'_>,
        moment: Moment,
    ) {
        let key = (&*self.addressee, self.key.group_key());
        let known: Option<Stamp> = self.stored.as_ref().map(|stored| stored.stamp);
        let expires_at = time::add(shared.clock.now(), lifetime(shared, route));

        let mut own = self.without_foreign_attempt();
        let ledger = own.as_mut().unwrap_or(&mut self.ledger);
        shared.tables.ledgers.write(writer, key, ledger, known, (moment, expires_at));
    }
}

fn pending_moment(ledger: &Ledger) -> Option<Moment> {
    ledger.pending_attempt().map(|attempt| attempt.moment)
}

/// Whether the ledger of a predecessor by position was in use after the integration's own last
/// message. Otherwise the predecessor's view is stale, and could hide a new episode.
fn supersedes(predecessor: &Ledger, own: &Ledger) -> bool {
    let attempted_at = predecessor.attempt.as_ref().map_or(Moment::NEVER, |attempt| attempt.moment);
    // A flush can end an episode without any message, for instance without `send_resolved`.
    let changes = predecessor.rows.values().map(|row| row.touched);
    let used_at = changes.fold(attempted_at.max(predecessor.confirmed_at()), Moment::max);

    own.sent.is_none() || used_at > own.confirmed_at()
}

/// A record outlives several flushes, however short the retention.
fn lifetime(shared: &Shared, route: &Route) -> std::time::Duration {
    shared.options.data_retention.max(route.group_interval.saturating_mul(4))
}

/// The ledgers that other configurations wrote for the integration, and whether it has moved.
fn inherited<'a>(
    others: &'a [StoredLedger],
    own: &Addressee,
    active: &ActiveConfig,
    group_key: &str,
) -> (Vec<&'a StoredLedger>, bool) {
    let has_same_destination = |other: &&StoredLedger| {
        let Addressee { receiver, destination, .. } = &*other.addressee;
        *destination == own.destination
            && (*receiver == own.receiver
                || !active.has_receiver(receiver)
                || active.has_handed_over(receiver, &own.receiver, group_key))
    };
    let elsewhere = Vec::from_iter(others.iter().filter(has_same_destination));
    if !elsewhere.is_empty() {
        return (elsewhere, true);
    }

    let here = || others.iter().filter(|other| other.addressee.has_position_of(own));
    let is_of_sibling = |other: &StoredLedger| {
        let mut siblings = active.integrations(&own.receiver).iter();
        siblings.any(|sibling| sibling.addressee.destination == other.addressee.destination)
    };
    let has_moved_on = |other: &StoredLedger| {
        is_of_sibling(other)
            || others.iter().any(|newer| {
                newer.addressee.destination == other.addressee.destination
                    && newer.stamp > other.stamp
            })
    };
    let predecessor = here().filter(|other| !has_moved_on(other)).max_by_key(|other| other.stamp);
    (Vec::from_iter(predecessor), here().any(has_moved_on))
}

/// The ledgers of a group that no integration reads, and that no newer ledger has continued.
pub(in crate::engine) fn abandoned(
    tables: &Tables,
    active: &ActiveConfig,
    group_key: &str,
) -> Vec<StoredLedger> {
    let all = tables.ledgers.of_group(group_key);
    let names = receivers(tables, active, group_key);

    let is_read = |ledger: &StoredLedger| {
        names.iter().flat_map(|name| active.integrations(name)).any(|integration| {
            let own = &integration.addressee;
            let others = Vec::from_iter(all.iter().filter(|one| one.addressee != *own).cloned());
            let (read, _) = inherited(&others, own, active, group_key);
            ledger.addressee == *own || read.iter().any(|one| one.addressee == ledger.addressee)
        })
    };
    let is_continued = |StoredLedger { addressee, stamp, .. }: &StoredLedger| {
        all.iter().filter(|other| other.stamp > *stamp).any(|newer| {
            newer.addressee.has_position_of(addressee)
                || newer.addressee.destination == addressee.destination
        })
    };
    all.iter().filter(|ledger| !is_read(ledger) && !is_continued(ledger)).cloned().collect()
}

/// Whether a group owes nothing, and has neither an open incident nor a notified alert that fires.
pub(in crate::engine::state) fn is_finished(
    tables: &Tables,
    active: &ActiveConfig,
    group_key: &str,
) -> bool {
    let are_finished = |all: Vec<StoredLedger>| all.iter().all(|one| one.decode().is_finished());

    // After a reload, the successor of a ledger finishes in its place.
    let have_finished_successors = || {
        let names = receivers(tables, active, group_key).into_iter();
        let mut views = names.flat_map(|name| of_group(tables, active, group_key, name));

        views.all(|view| view.is_finished()) && are_finished(abandoned(tables, active, group_key))
    };

    are_finished(tables.ledgers.of_group(group_key)) || have_finished_successors()
}

/// The ledgers of all integrations of a group's receiver.
pub(in crate::engine) fn of_group(
    tables: &Tables,
    active: &ActiveConfig,
    group_key: &str,
    receiver: &str,
) -> Vec<Ledger> {
    let read = |integration| LedgerView::read(tables, active, group_key, integration).ledger;
    active.integrations(receiver).iter().map(read).collect()
}

/// For each alert that a ledger needs, the keys of those ledgers' integrations, sorted.
pub(in crate::engine::state) fn needed_by_hash(
    tables: &Tables,
    active: &ActiveConfig,
) -> HashMap<AlertHash, Vec<EntryKey>> {
    let mut needed = HashMap::<AlertHash, Vec<EntryKey>>::new();
    for group_key in tables.ledgers.groups() {
        let receivers = receivers(tables, active, &group_key);
        for integration in receivers.iter().flat_map(|name| active.integrations(name)) {
            let view = LedgerView::read(tables, active, &group_key, integration);
            for hash in view.ledger.needed() {
                needed.entry(hash).or_default().push(view.key.clone());
            }
        }
    }

    needed.values_mut().for_each(|keys| keys.sort_unstable());
    needed
}

/// The present names of the receivers for which a group has ledgers.
pub(in crate::engine::state) fn receivers<'a>(
    tables: &Tables,
    active: &'a ActiveConfig,
    group_key: &str,
) -> Vec<&'a str> {
    let ledgers = tables.ledgers.of_group(group_key);
    let mut names = Vec::from_iter(
        ledgers.iter().filter_map(|one| active.present_name(&one.addressee, group_key)),
    );
    names.sort_unstable();
    names.dedup();
    names
}
