//! Finds an integration's ledger, wherever earlier configurations and releases have left its state.

use std::sync::Arc;

use hashbrown::HashMap;
use tocsin_cluster::{Stamp, Writer};
use tocsin_core::ledger::Ledger;
use tocsin_core::nflog::EntryKey;
use tocsin_core::route::Route;
use tocsin_core::time;

use super::Shared;
use super::config::ActiveConfig;
use super::integration::ActiveIntegration;
use crate::engine::tables::Tables;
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
        let mut ledger = stored.as_ref().map(StoredLedger::decode).unwrap_or_default();

        let (inherited, has_moved) = inherited(&others, own, active);
        for other in inherited {
            ledger.merge(other.decode());
        }

        let key = integration.entry_key(group_key);
        if !has_moved {
            import_log(&mut ledger, tables, &key);
        }
        Self { ledger, key, has_moved, stored, addressee: Arc::clone(own) }
    }

    /// Whether the ledger differs from its record, or is needed beyond that record's half-life.
    pub(in crate::engine) fn needs_write(&self, shared: &Shared, route: &Route) -> bool {
        let Some(stored) = &self.stored else { return self.ledger != Ledger::default() };
        let renew_by = time::add(shared.clock.now(), lifetime(shared, route) / 2);

        stored.decode() != self.ledger
            || (stored.expires_at_ms < renew_by.as_millisecond()
                && self.ledger.needed().next().is_some())
    }

    pub(in crate::engine) fn write(
        &mut self,
        shared: &Shared,
        route: &Route,
        writer: &mut Writer<'_>,
    ) {
        let key = (&*self.addressee, self.key.group_key());
        let known: Option<Stamp> = self.stored.as_ref().map(|stored| stored.stamp);
        let expires_at = time::add(shared.clock.now(), lifetime(shared, route));
        shared.tables.ledgers.write(writer, key, &mut self.ledger, known, expires_at);
    }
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
) -> (Vec<&'a StoredLedger>, bool) {
    let has_same_destination = |other: &&StoredLedger| {
        let Addressee { receiver, destination, .. } = &*other.addressee;
        *destination == own.destination
            && (*receiver == own.receiver || !active.has_receiver(receiver))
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
    let predecessor = here().filter(|other| !is_of_sibling(other)).max_by_key(|other| other.stamp);
    (Vec::from_iter(predecessor), here().any(is_of_sibling))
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
            let (read, _) = inherited(&all, &integration.addressee, active);
            read.iter().any(|one| one.addressee == ledger.addressee)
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

/// Adds what Alertmanager or an older release has sent.
fn import_log(ledger: &mut Ledger, tables: &Tables, key: &EntryKey) {
    let is_first_read = *ledger == Ledger::default();
    let logged = tables.log.get_if(key, |at, stamp| ledger.lacks(at, stamp.hlc));
    let moment = logged.as_ref().map_or(1, |logged| logged.stamp.hlc);

    if let Some(logged) = logged {
        ledger.import(logged.entry, moment);
    }
    if is_first_read {
        ledger.import_notified(&tables.notified.get(key), moment);
    }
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
pub(super) fn needed_by_hash(
    tables: &Tables,
    active: &ActiveConfig,
) -> HashMap<u64, Vec<EntryKey>> {
    let mut needed = HashMap::<u64, Vec<EntryKey>>::new();
    let mut add = |group_key: &str, receiver: &str| {
        for integration in active.integrations(receiver) {
            let view = LedgerView::read(tables, active, group_key, integration);
            for hash in view.ledger.needed() {
                needed.entry(hash).or_default().push(view.key.clone());
            }
        }
    };

    for group_key in tables.ledgers.groups() {
        for receiver in receivers(tables, active, &group_key) {
            add(&group_key, receiver);
        }
    }
    for (key, _) in tables.log.all() {
        if !receivers(tables, active, key.group_key()).contains(&key.receiver()) {
            add(key.group_key(), key.receiver());
        }
    }

    needed.values_mut().for_each(|keys| keys.sort_unstable());
    needed
}

/// The present names of the receivers for which a group has ledgers.
pub(super) fn receivers<'a>(
    tables: &Tables,
    active: &'a ActiveConfig,
    group_key: &str,
) -> Vec<&'a str> {
    let ledgers = tables.ledgers.of_group(group_key);
    let mut names =
        Vec::from_iter(ledgers.iter().filter_map(|one| active.present_name(&one.addressee)));
    names.sort_unstable();
    names.dedup();
    names
}
