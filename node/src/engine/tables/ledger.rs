//! The table of ledgers, by group. Ledgers stay encoded: most are read only once per flush.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, Writer, kind};
use tocsin_core::group::{GroupKeys, KeySet};
use tocsin_core::label::AlertHash;
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::nflog::{EntryKey, integration_name};
use tocsin_service::host;
use tokio::sync::Notify;

use super::evictions::{Evictable, Evictions};
use super::{body, ledger_body};

/// The integration that a ledger was written for.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::engine) struct Addressee {
    pub(in crate::engine) receiver: Box<str>,
    pub(in crate::engine) kind: Box<str>,
    pub(in crate::engine) index: u32,
    pub(in crate::engine) destination: u64,
}

impl Addressee {
    pub(in crate::engine) fn has_position_of(&self, other: &Self) -> bool {
        self.index == other.index && self.kind == other.kind && self.receiver == other.receiver
    }

    /// Such as `slack 2` or `fallback email`.
    pub(in crate::engine) fn name(&self) -> String {
        integration_name(&self.kind, self.index)
    }

    /// The key of a group's entries in the notification log and in the history.
    pub(in crate::engine) fn entry_key(&self, group_key: &str) -> EntryKey {
        EntryKey::new(group_key, &self.receiver, &self.kind, self.index)
    }

    /// The key of a record. Receivers and groups may have any text, hence the length.
    fn key(&self, group_key: &str) -> String {
        let Self { receiver, kind, index, destination } = self;
        format!("{destination:x}/{kind}/{index}/{}/{receiver}{group_key}", receiver.len())
    }

    /// The reverse of [`Addressee::key`].
    fn parse(key: &[u8]) -> Option<(Self, &str)> {
        let mut parts = str::from_utf8(key).ok()?.splitn(5, '/');
        let destination = u64::from_str_radix(parts.next()?, 16).ok()?;
        let kind = parts.next()?.into();
        let index = parts.next()?.parse().ok()?;
        let receiver_len = parts.next()?.parse().ok()?;

        let (receiver, group_key) = parts.next()?.split_at_checked(receiver_len)?;
        Some((Self { receiver: receiver.into(), kind, index, destination }, group_key))
    }
}

/// A ledger's record; cheap to clone.
#[derive(Clone)]
pub(in crate::engine) struct StoredLedger {
    pub(in crate::engine) addressee: Arc<Addressee>,
    pub(in crate::engine) stamp: Stamp,
    pub(in crate::engine) expires_at_ms: i64,
    body: Arc<[u8]>,
}

impl StoredLedger {
    pub(in crate::engine) fn decode(&self) -> Ledger {
        // A start, a reload and a sweep read every ledger.
        host::progress();

        // The body was checked when it was stored.
        ledger_body::decode(&self.body).unwrap_or_default()
    }
}

pub(in crate::engine) struct LedgerTable {
    inner: Mutex<LedgerRows>,
    group_keys: Arc<GroupKeys>,
    evictions: Evictions,
    changed: Notify,
}

#[derive(Default)]
struct LedgerRows {
    by_group: HashMap<Arc<str>, Vec<StoredLedger>>,
    addressees: HashSet<Arc<Addressee>>,
    /// The groups whose ledgers peers have changed; `None` until somebody asks for them.
    changed: Option<BTreeSet<Arc<str>>>,
}

impl LedgerTable {
    pub(super) fn new(group_keys: &Arc<GroupKeys>, evictions: &Evictions) -> Self {
        Self {
            inner: Mutex::default(),
            group_keys: Arc::clone(group_keys),
            evictions: evictions.clone(),
            changed: Notify::new(),
        }
    }

    pub(in crate::engine) fn of_group(&self, group_key: &str) -> Vec<StoredLedger> {
        host::progress();
        self.inner.lock().by_group.get(group_key).cloned().unwrap_or_default()
    }

    /// The keys of all groups that have ledgers, in no order.
    pub(in crate::engine) fn groups(&self) -> Vec<Arc<str>> {
        self.inner.lock().by_group.keys().cloned().collect()
    }

    /// Estimated memory of the records whose groups are not in `current`, without the groups' keys.
    pub(in crate::engine) fn past_bytes(&self, current: &KeySet) -> usize {
        /// A group's entry in the map.
        const GROUP_BYTES: usize = 80;
        /// A [`StoredLedger`], and the header of its body.
        const LEDGER_BYTES: usize = 88;

        let inner = self.inner.lock();
        let past = inner.by_group.iter().filter(|(key, _)| !current.contains(key));
        let bytes = |stored: &StoredLedger| LEDGER_BYTES + stored.body.len();

        past.map(|(_, ledgers)| GROUP_BYTES + ledgers.iter().map(bytes).sum::<usize>()).sum()
    }

    /// The groups that are not in `current`, each with the time of its last write.
    pub(in crate::engine) fn past_groups(&self, current: &KeySet) -> Vec<(Timestamp, Arc<str>)> {
        let inner = self.inner.lock();
        let past = inner.by_group.iter().filter(|(key, _)| !current.contains(key));

        past.filter_map(|(key, ledgers)| Some((self.last_write(ledgers)?, Arc::clone(key))))
            .collect()
    }

    /// Evicts all ledgers of a group, unless one has been written since `before`. A part of them
    /// would change what an integration inherits.
    pub(in crate::engine) fn evict(
        &self,
        writer: &mut Writer<'_>,
        group_key: &str,
        before: Timestamp,
    ) {
        let ledgers = self.of_group(group_key);

        if self.last_write(&ledgers) < Some(before) {
            for stored in ledgers {
                writer.evict(kind::LEDGER, stored.addressee.key(group_key).as_bytes());
            }
        }
    }

    /// The hashes of the alerts that some ledger needs.
    pub(super) fn needed(&self) -> HashSet<AlertHash> {
        let mut needed = HashSet::new();
        for stored in self.inner.lock().by_group.values().flatten() {
            needed.extend(stored.decode().needed());
        }
        needed
    }

    /// For each alert, when any ledger last dealt with it.
    pub(in crate::engine) fn last_seen(&self) -> HashMap<AlertHash, Timestamp> {
        let mut last_seen = HashMap::new();
        for stored in self.groups().iter().flat_map(|key| self.of_group(key)) {
            for (hash, at) in stored.decode().last_seen() {
                let last = last_seen.entry(hash).or_insert(at);
                *last = at.max(*last);
            }
        }
        last_seen
    }

    /// Writes a ledger that was read at the stamp `known`. What has arrived since is merged in.
    pub(in crate::engine) fn write(
        &self,
        writer: &mut Writer<'_>,
        (addressee, group_key): (&Addressee, &str),
        ledger: &mut Ledger,
        known: Option<Stamp>,
        (moment, expires_at): (Moment, Timestamp),
    ) {
        if let Some(newer) = self.get(addressee, group_key).filter(|one| Some(one.stamp) != known) {
            ledger.merge(newer.decode());
        }

        let draft = Draft {
            kind: kind::LEDGER,
            key: addressee.key(group_key).into(),
            rank: 0,
            expires_at_ms: expires_at.as_millisecond(),
            body: ledger_body::encode(ledger),
        };
        writer
            .put_decoded(draft, moment.0, |record| self.store(addressee, group_key, record, true));
    }

    /// Makes the waiting deliveries of a group read its ledgers again, as a peer's write does.
    pub(in crate::engine) fn announce(&self, group_key: Arc<str>) {
        if let Some(changed) = &mut self.inner.lock().changed {
            changed.insert(group_key);
            self.changed.notify_one();
        }
    }

    /// Waits until [`LedgerTable::take_changed`] has something.
    pub(in crate::engine) async fn wait_changed(&self) {
        self.changed.notified().await;
    }

    /// The groups whose ledgers peers have changed since the last call.
    pub(in crate::engine) fn take_changed(&self) -> BTreeSet<Arc<str>> {
        self.inner.lock().changed.replace(BTreeSet::new()).unwrap_or_default()
    }

    fn get(&self, addressee: &Addressee, group_key: &str) -> Option<StoredLedger> {
        let inner = self.inner.lock();
        inner.by_group.get(group_key)?.iter().find(|one| *one.addressee == *addressee).cloned()
    }

    fn find(&self, key: &[u8]) -> Option<StoredLedger> {
        let (addressee, group_key) = Addressee::parse(key)?;
        self.get(&addressee, group_key)
    }

    fn store(&self, addressee: &Addressee, group_key: &str, record: &Record, is_local: bool) {
        let (_, group_key) = self.group_keys.shared(group_key);
        let mut inner = self.inner.lock();
        let shared = inner.addressees.get_or_insert_with(addressee, |new| Arc::new(new.clone()));
        let stored = StoredLedger {
            addressee: Arc::clone(shared),
            stamp: record.stamp,
            expires_at_ms: record.expires_at_ms,
            body: record.body[..].into(),
        };

        let ledgers = inner.by_group.entry(Arc::clone(&group_key)).or_default();
        ledgers.retain(|one| *one.addressee != *addressee);
        ledgers.reserve_exact(1);
        ledgers.push(stored);
        drop(inner);

        if !is_local {
            self.announce(group_key);
        }
    }

    fn last_write(&self, ledgers: &[StoredLedger]) -> Option<Timestamp> {
        let written_at = |stored: &StoredLedger| {
            self.evictions.written_at(Evictable::PastGroups, stored.stamp, stored.expires_at_ms)
        };

        ledgers.iter().map(written_at).max()
    }
}

impl Table for LedgerTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.find(key).map(|stored| (stored.stamp, stored.expires_at_ms))
    }

    fn put(&self, record: &Record, local: bool) -> Result<(), Malformed> {
        let (addressee, group_key) = Addressee::parse(&record.key)
            .filter(|(addressee, group_key)| addressee.key(group_key) == record.key)
            .ok_or_else(|| Malformed("key is not a valid delivery state key".to_owned()))?;
        ledger_body::decode(&record.body)?;

        self.store(&addressee, group_key, record, local);
        Ok(())
    }

    fn join(&self, record: &Record) -> Option<Bytes> {
        let stored = self.find(&record.key)?;
        let mut ledger = ledger_body::decode(&record.body).ok()?;
        let mut older = stored.decode();
        if record.stamp < stored.stamp {
            std::mem::swap(&mut ledger, &mut older);
        }

        let newer = ledger.clone();
        ledger.merge(older);
        (ledger != newer).then(|| ledger_body::encode(&ledger))
    }

    fn is_evicted(&self, record: &Record) -> bool {
        self.evictions.covers(Evictable::PastGroups, record)
            && Addressee::parse(&record.key).is_some_and(|(_, key)| !self.group_keys.contains(key))
            && ledger_body::decode(&record.body).is_ok_and(|ledger| ledger.is_finished())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let StoredLedger { stamp, expires_at_ms, body, .. } = self.find(key)?;
        let body = Bytes::from_owner(body);
        Some(Record { kind: kind::LEDGER, key: body::copy(key), stamp, expires_at_ms, body })
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        for (group_key, ledgers) in &self.inner.lock().by_group {
            for stored in ledgers {
                visit(
                    stored.addressee.key(group_key).as_bytes(),
                    stored.stamp,
                    stored.expires_at_ms,
                );
            }
        }
    }

    fn remove(&self, key: &[u8]) {
        let Some((addressee, group_key)) = Addressee::parse(key) else { return };
        let mut inner = self.inner.lock();
        let Some(ledgers) = inner.by_group.get_mut(group_key) else { return };

        ledgers.retain(|one| *one.addressee != addressee);
        if ledgers.is_empty() {
            inner.by_group.remove(group_key);
        }
        if inner.addressees.get(&addressee).is_some_and(|one| Arc::strong_count(one) == 1) {
            inner.addressees.remove(&addressee);
        }
    }
}
