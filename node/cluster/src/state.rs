//! All records of a node behind one lock: merges, digests, expiry.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tocsin_service::metrics::{Counter, Registry, Summary};
use tracing::warn;
use xxhash_rust::xxh3::xxh3_64;

use crate::base::change::Change;
use crate::base::hlc::{Hlc, from_ms, hlc_ms};
use crate::base::keys::Keys;
use crate::base::mono;
use crate::base::record::{Draft, Kind, Record, Stamp, fingerprint, key_hash, kind};

/// Buckets of a kind's digest.
pub(crate) const BUCKETS: usize = 4096;
/// Minimum interval between searches for expired records.
const EXPIRY_STEP_MS: i64 = 1_000;
/// The keys that are copied at a time. Writes and pings wait while expired records are removed.
const KEYS_MAX_BYTES: usize = 2 << 20;
/// Each pass of a snapshot visits all keys of a kind, so very large tables copy more at a time.
const PASSES_MAX: usize = 16;
/// Stamps further ahead of the local clock are counted.
const AHEAD_MS: i64 = 60_000;
/// A node that was away for longer may bring back replaced records.
const AWAY_MAX_MS: i64 = 30 * 24 * 3600 * 1000;
/// Records with stamps further ahead are refused: the hybrid clock would follow them for good.
const REFUSED_AHEAD_MS: i64 = 400 * 24 * 3600 * 1000;

/// The body of a record is not what its kind expects.
#[derive(Debug, thiserror::Error)]
#[error("record is malformed: {0}")]
pub struct Malformed(pub String);

/// Holds the only copy of one kind's records. Has its own lock; its methods must not call this crate.
pub trait Table: Send + Sync + 'static {
    /// Stamp and expiry (wall milliseconds) of the record under `key`.
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)>;
    /// Stores a record that is newer than the present one. `local`: written by this node, not received or loaded. Called only under the state's lock.
    /// # Errors
    /// [`Malformed`] when the body cannot be read; the record is then counted and dropped.
    fn put(&self, record: &Record, local: bool) -> Result<(), Malformed>;
    /// For kinds whose versions merge: the merged body of `record` and the stored one. `None` if
    /// the version with the greater stamp already says everything.
    fn join(&self, _record: &Record) -> Option<Bytes> {
        None
    }
    /// Whether the cluster has evicted this record, which the table lacks. Peers and the disk then
    /// cannot bring the record back; see [`Writer::evict`].
    fn is_evicted(&self, _record: &Record) -> bool {
        false
    }
    /// The whole record under `key`.
    fn read(&self, key: &[u8]) -> Option<Record>;
    /// Visits key, stamp and expiry of every record, in any order.
    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64));
    /// Called after loading for alerts that expired while this node was down: the new expiry, in
    /// wall milliseconds, of those that are still needed.
    fn kept_until(&self, _record: &Record, _now_ms: i64) -> Option<i64> {
        None
    }
    /// For kinds whose records are resent with a later end: the bytes at the start of the body
    /// that a resend does not change. The log stores them once for each segment.
    fn fixed_len(&self, _body: &[u8]) -> Option<usize> {
        None
    }
    /// Visits removed records that are still needed: they are stored, and passed to [`Table::kept_until`] at the next start.
    fn remains(&self, _visit: &mut dyn FnMut(Record)) {}
    /// Removes an expired record: `stamp`, `read` and `walk` no longer return it.
    fn remove(&self, key: &[u8]);
}

/// Result of merging a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Merged {
    /// `is_new`: it replaces no record.
    Won {
        is_new: bool,
    },
    Stale,
    Expired,
    Refused,
}

struct StateCounts {
    malformed: Arc<Counter>,
    ahead: Arc<Counter>,
    expired: Arc<Counter>,
    /// Time of searches for expired records, of the kinds that Alertmanager has.
    sweeps: [(Kind, Arc<Summary>); 2],
}

impl StateCounts {
    fn new(registry: &Registry) -> Self {
        let records = |name: &str, help: &str| {
            registry.counter(&format!("tocsin_cluster_records_{name}_total"), help)
        };
        let sweeps =
            [(kind::LOG, "nflog", "notification log"), (kind::SILENCE, "silences", "silence")];
        Self {
            malformed: records("malformed", "Records refused as malformed."),
            ahead: records(
                "ahead",
                "Records stamped more than a minute ahead of this node's clock.",
            ),
            expired: records("expired", "Records left out because they had expired."),
            sweeps: sweeps.map(|(kind, part, what)| {
                let name = format!("alertmanager_{part}_gc_duration_seconds");
                let help = format!("Duration of the last {what} garbage collection cycle.");
                (kind, registry.summaries(&name, &help, &[]).with(&[]))
            }),
        }
    }
}

pub(crate) struct State {
    node: u64,
    inner: Mutex<Slots>,
    counts: StateCounts,
}

struct Slots {
    hlc: Hlc,
    kinds: BTreeMap<Kind, Slot>,
}

struct Slot {
    table: Arc<dyn Table>,
    digests: Vec<u64>,
    /// No record of the kind expires before this.
    next_expiry: i64,
    /// See [`State::has_removed`].
    removed_bytes: usize,
}

impl State {
    /// `node`: hash of this node's id, part of its stamps.
    pub(crate) fn new(node: u64, tables: Vec<(Kind, Arc<dyn Table>)>, registry: &Registry) -> Self {
        let kinds = tables.into_iter().map(|(kind, table)| (kind, Slot::new(table))).collect();
        let inner = Mutex::new(Slots { hlc: Hlc::default(), kinds });
        Self { node, inner, counts: StateCounts::new(registry) }
    }

    /// One critical section: `f` sees no change by others. Returns its value and the records that it put.
    pub(crate) fn write<R>(
        &self,
        now_ms: i64,
        f: impl FnOnce(&mut Writer<'_>) -> R,
    ) -> (R, Vec<Change>) {
        let mut inner = self.inner.lock();
        let mut writer = Writer {
            inner: &mut inner,
            counts: &self.counts,
            node: self.node,
            now_ms,
            put: Vec::new(),
        };
        let value = f(&mut writer);
        let put = writer.put;
        (value, put)
    }

    /// Merges a record from disk or from a peer.
    pub(crate) fn merge(&self, record: &Record, now_ms: i64) -> Merged {
        self.inner.lock().merge(&mut record.clone(), now_ms, &self.counts)
    }

    /// Merges records under one lock; returns the newer ones.
    pub(crate) fn merge_all(&self, records: Vec<Record>, now_ms: i64) -> Vec<Change> {
        tocsin_service::host::progress();

        let mut inner = self.inner.lock();
        let mut won = Vec::with_capacity(records.len());
        for record in records {
            won.extend(inner.merge_newer(record, now_ms, &self.counts));
        }
        won
    }

    /// Removes expired records from digests and tables.
    pub(crate) fn expire(&self, now_ms: i64) {
        let mut inner = self.inner.lock();
        for (kind, slot) in inner.kinds.iter_mut().filter(|(_, slot)| slot.next_expiry <= now_ms) {
            let begun = mono::now();
            self.counts.expired.add(slot.expire(now_ms));
            if let Some((_, time)) = self.counts.sweeps.iter().find(|(of, _)| of == kind) {
                time.observe(mono::now().saturating_sub(begun).as_secs_f64());
            }
        }
    }

    /// The whole record under `key`.
    pub(crate) fn read(&self, kind: Kind, key: &[u8]) -> Option<Record> {
        self.table(kind)?.read(key)
    }

    /// Whether records of this size have expired or been evicted since the last such answer.
    pub(crate) fn has_removed(&self, bytes: usize) -> bool {
        let mut inner = self.inner.lock();
        let has_removed =
            inner.kinds.values().map(|slot| slot.removed_bytes).sum::<usize>() >= bytes;

        if has_removed {
            inner.kinds.values_mut().for_each(|slot| slot.removed_bytes = 0);
        }
        has_removed
    }

    /// Whether the node holds no silence and knows of no notification. Alerts do not count,
    /// because senders can post them to a node that has only just started.
    pub(crate) fn is_empty(&self) -> bool {
        let lasting = [kind::SILENCE, kind::LOG, kind::LEDGER];

        self.roots().iter().all(|(kind, root)| *root == 0 || !lasting.contains(kind))
    }

    /// Removes the loaded alerts that have expired, unless [`Table::kept_until`] prolongs them.
    pub(crate) fn expire_loaded_alerts(&self, now_ms: i64) {
        let Some(table) = self.table(kind::ALERT) else { return };
        let mut expired = Keys::default();
        table.walk(&mut |key, _, expires| {
            if expires <= now_ms {
                expired.push(key);
            }
        });

        for record in expired.iter().filter_map(|key| table.read(key)) {
            self.inner.lock().slot(kind::ALERT).remove(&record.key);

            if let Some(expires_at_ms) = table.kept_until(&record, now_ms) {
                let merged_at_ms = now_ms.max(hlc_ms(record.stamp.hlc));
                self.merge(&Record { expires_at_ms, ..record }, merged_at_ms);
            }
        }
    }

    /// A time above that of all stamps seen, for status that is sent beside records.
    pub(crate) fn next_hlc(&self, now_ms: i64) -> u64 {
        // On a copy: a starting node has not compared its clock yet.
        self.inner.lock().hlc.clone().next(now_ms)
    }

    /// Kinds of records here, smallest first.
    pub(crate) fn kinds(&self) -> Vec<Kind> {
        self.inner.lock().kinds.keys().copied().collect()
    }

    /// Root digest of each kind. That of an empty kind is 0, as for an unknown one.
    pub(crate) fn roots(&self) -> Vec<(Kind, u64)> {
        self.inner.lock().kinds.iter().map(|(kind, slot)| (*kind, root(&slot.digests))).collect()
    }

    /// Digests of all buckets of a kind; zeros for an unknown one.
    pub(crate) fn buckets(&self, kind: Kind) -> Vec<u64> {
        self.inner
            .lock()
            .kinds
            .get(&kind)
            .map_or_else(|| vec![0; BUCKETS], |slot| slot.digests.clone())
    }

    /// Visits bucket, fingerprint and key of every record in the buckets that `wanted` marks.
    pub(crate) fn each_fingerprint(
        &self,
        kind: Kind,
        wanted: &[bool],
        visit: &mut dyn FnMut(usize, u64, &[u8]),
    ) {
        let Some(table) = self.table(kind) else { return };
        table.walk(&mut |key, stamp, _| {
            let hash = key_hash(key);
            let bucket = bucket_of(hash);
            if wanted.get(bucket).copied().unwrap_or(false) {
                visit(bucket, fingerprint(hash, stamp), key);
            }
        });
    }

    /// Visits every record to be stored. Not under one lock: records written meanwhile may be missing.
    pub(crate) fn each(&self, now_ms: i64, visit: &mut dyn FnMut(Record)) {
        for kind in self.kinds() {
            let Some(table) = self.table(kind) else { continue };
            let mut key_bytes = 0;
            table.walk(&mut |key, _, _| key_bytes += key.len());
            let passes = key_bytes.div_ceil(KEYS_MAX_BYTES).clamp(1, PASSES_MAX);

            for pass in 0..passes {
                let mut keys = Keys::default();
                table.walk(&mut |key, _, expires| {
                    if now_ms < expires && bucket_of(key_hash(key)) % passes == pass {
                        keys.push(key);
                    }
                });
                keys.iter().filter_map(|key| table.read(key)).for_each(&mut *visit);
            }
            table.remains(visit);
        }
    }

    fn table(&self, kind: Kind) -> Option<Arc<dyn Table>> {
        self.inner.lock().kinds.get(&kind).map(|slot| Arc::clone(&slot.table))
    }
}

/// Puts records within one [`crate::Cluster::write`].
pub struct Writer<'a> {
    inner: &'a mut Slots,
    counts: &'a StateCounts,
    node: u64,
    now_ms: i64,
    put: Vec<Change>,
}

impl Writer<'_> {
    /// Stamps the draft, stores it in its table, writes it to disk and sends it to peers. It replaces the present record: its stamp is above all that
    /// this node has seen.
    pub fn put(&mut self, draft: Draft) -> Stamp {
        let hlc = self.moment();
        self.put_at(draft, hlc)
    }

    /// As [`Writer::put_at`], for a writer that need not have the body decoded: `store` puts the record into its table, in place of [`Table::put`].
    pub fn put_decoded(&mut self, draft: Draft, hlc: u64, store: impl FnOnce(&Record)) -> Stamp {
        self.store(draft, hlc, |_, record| {
            store(record);
            Ok(())
        })
    }

    /// As [`Writer::put`], with the time of an earlier [`Writer::moment`], for results that are known only later. Does not replace a record
    /// written since.
    pub fn put_at(&mut self, draft: Draft, hlc: u64) -> Stamp {
        self.store(draft, hlc, |table, record| table.put(record, true))
    }

    /// Imports a record written outside the cluster at `written_at_ms`. Does not replace a newer one.
    pub fn import(&mut self, draft: Draft, written_at_ms: i64) {
        let stamp = Stamp { rank: draft.rank, hlc: from_ms(written_at_ms), node: 0 };
        let record = Record {
            kind: draft.kind,
            key: draft.key,
            stamp,
            expires_at_ms: draft.expires_at_ms,
            body: draft.body,
        };
        let now_ms = self.now_ms.max(written_at_ms);
        self.put.extend(self.inner.merge_newer(record, now_ms, self.counts));
    }

    /// As [`Writer::put`], but any other write since `known` wins.
    pub fn put_after(&mut self, draft: Draft, known: Option<Stamp>) -> Stamp {
        match known {
            Some(stamp) => self.put_at(draft, stamp.hlc + 1),
            None => self.put(draft),
        }
    }

    /// Writes a record again if more than half of the time `keep` has passed since it was written, so that it expires after `keep` from now. Any other
    /// write since wins.
    pub fn renew(&mut self, kind: Kind, key: &[u8], keep: Duration) {
        let keep_ms = i64::try_from(keep.as_millis()).unwrap_or(i64::MAX);
        let Some((_, expires_at_ms)) = self.inner.slot(kind).table.stamp(key) else { return };
        if self.now_ms.saturating_add(keep_ms / 2) < expires_at_ms {
            return;
        }
        self.rewrite(kind, key, self.now_ms.saturating_add(keep_ms));
    }

    /// Writes a record as its table has it now. Its expiry never falls. Any other write since wins.
    pub fn rewrite(&mut self, kind: Kind, key: &[u8], expires_at_ms: i64) {
        let Some(Record { key, stamp, body, .. }) = self.inner.slot(kind).table.read(key) else {
            return;
        };
        self.put_after(Draft { kind, key, rank: 0, expires_at_ms, body }, Some(stamp));
    }

    /// Removes a record from this node's memory. Neither the disk nor the peers are told: every
    /// node must come to the same decision, and refuse the record by [`Table::is_evicted`].
    pub fn evict(&mut self, kind: Kind, key: &[u8]) {
        self.inner.slot(kind).remove(key);
    }

    /// The present time for [`Writer::put_at`].
    pub fn moment(&mut self) -> u64 {
        self.inner.hlc.next(self.now_ms)
    }

    fn store(
        &mut self,
        draft: Draft,
        hlc: u64,
        put: impl FnOnce(&dyn Table, &Record) -> Result<(), Malformed>,
    ) -> Stamp {
        self.inner.hlc.see(hlc);
        let slot = self.inner.slot(draft.kind);
        let current = slot.table.stamp(&draft.key);
        let (rank, expires) = current.map_or((0, i64::MIN), |(stamp, at)| (stamp.rank, at));
        let stamp = Stamp { rank: draft.rank.max(rank), hlc, node: self.node };
        let mut record = Record {
            kind: draft.kind,
            key: draft.key,
            stamp,
            expires_at_ms: draft.expires_at_ms,
            body: draft.body,
        };
        raise_expiry(&mut record, expires);
        if current.is_some_and(|(current, _)| stamp <= current) {
            return stamp;
        }
        let is_new = current.is_none();
        match slot.put(&record, current.map(|(stamp, _)| stamp), put) {
            Ok(()) => self.put.push(Change { is_new, ..slot.change(record) }),
            Err(error) => count_malformed(&record, &error, self.counts),
        }
        stamp
    }
}

impl Slots {
    fn slot(&mut self, kind: Kind) -> &mut Slot {
        self.kinds.entry(kind).or_insert_with(|| Slot::new(Arc::new(OpaqueTable::new(kind))))
    }

    /// As [`Slots::merge`]; `None` unless the record has won.
    fn merge_newer(
        &mut self,
        mut record: Record,
        now_ms: i64,
        counts: &StateCounts,
    ) -> Option<Change> {
        let Merged::Won { is_new } = self.merge(&mut record, now_ms, counts) else { return None };
        Some(Change { is_new, ..self.slot(record.kind).change(record) })
    }

    /// Merges a record from elsewhere; may raise its expiry, or replace it by a join.
    fn merge(&mut self, record: &mut Record, now_ms: i64, counts: &StateCounts) -> Merged {
        if record.is_expired(now_ms) {
            return Merged::Expired;
        }
        if from_ms(now_ms.saturating_add(REFUSED_AHEAD_MS)) < record.stamp.hlc {
            count_malformed(
                record,
                &Malformed("its timestamp is years in the future".into()),
                counts,
            );
            return Merged::Refused;
        }
        if from_ms(now_ms.saturating_add(AHEAD_MS)) < record.stamp.hlc {
            counts.ahead.inc();
        }
        self.hlc.see(record.stamp.hlc);
        let slot = self.slot(record.kind);
        let current = slot.table.stamp(&record.key);
        if current.is_none() && slot.table.is_evicted(record) {
            return Merged::Stale;
        }

        if let Some((stamp, expires)) = current {
            if record.stamp != stamp
                && let Some(body) = slot.table.join(record)
            {
                // Nodes that merge the same versions get the same record.
                let Stamp { rank, hlc, .. } = stamp.max(record.stamp);
                record.stamp = Stamp { rank, hlc: hlc.saturating_add(1), node: xxh3_64(&body) };
                record.body = body;
            }
            if record.stamp <= stamp {
                return Merged::Stale;
            }
            raise_expiry(record, expires);
        }
        let put = |table: &dyn Table, record: &Record| table.put(record, false);
        match slot.put(record, current.map(|(stamp, _)| stamp), put) {
            Ok(()) => {
                self.hlc.see(record.stamp.hlc);
                Merged::Won { is_new: current.is_none() }
            }
            Err(error) => {
                count_malformed(record, &error, counts);
                Merged::Refused
            }
        }
    }
}

/// Raises the expiry to that of the replaced record, which an absent node may still have and would bring back. An alert's expiry may be years
/// away: it counts up to [`AWAY_MAX_MS`] after the write.
fn raise_expiry(record: &mut Record, replaced_ms: i64) {
    let away_ms = hlc_ms(record.stamp.hlc).saturating_add(AWAY_MAX_MS);
    let replaced_ms =
        if record.kind == kind::ALERT { replaced_ms.min(away_ms) } else { replaced_ms };
    record.expires_at_ms = record.expires_at_ms.max(replaced_ms);
}

fn count_malformed(record: &Record, error: &Malformed, counts: &StateCounts) {
    counts.malformed.inc();
    if counts.malformed.get().is_power_of_two() {
        warn!(
            kind = record.kind,
            error = %error,
            "ignored a malformed record from a peer or from storage"
        );
    }
}

impl Slot {
    fn new(table: Arc<dyn Table>) -> Self {
        Self { table, digests: vec![0; BUCKETS], next_expiry: i64::MAX, removed_bytes: 0 }
    }

    fn change(&self, record: Record) -> Change {
        let fixed_len = self.table.fixed_len(&record.body);
        Change::new(record, fixed_len)
    }

    fn put(
        &mut self,
        record: &Record,
        current: Option<Stamp>,
        put: impl FnOnce(&dyn Table, &Record) -> Result<(), Malformed>,
    ) -> Result<(), Malformed> {
        put(&*self.table, record)?;
        let hash = key_hash(&record.key);
        let bucket = &mut self.digests[bucket_of(hash)];
        if let Some(current) = current {
            *bucket ^= fingerprint(hash, current);
        }
        *bucket ^= fingerprint(hash, record.stamp);
        self.next_expiry = self.next_expiry.min(record.expires_at_ms);
        Ok(())
    }

    fn remove(&mut self, key: &[u8]) {
        let Some(record) = self.table.read(key) else { return };

        self.digests[bucket_of(key_hash(key))] ^= record.fingerprint();
        self.removed_bytes += record.size();
        self.table.remove(key);
    }

    fn expire(&mut self, now_ms: i64) -> u64 {
        let mut gone = Keys::default();
        let mut next = i64::MAX;
        self.table.walk(&mut |key, _, expires| {
            if expires <= now_ms && gone.bytes() < KEYS_MAX_BYTES {
                gone.push(key);
            } else {
                next = next.min(expires);
            }
        });

        gone.iter().for_each(|key| self.remove(key));
        self.next_expiry = next.max(now_ms.saturating_add(EXPIRY_STEP_MS));
        gone.len() as u64
    }
}

/// The bucket of a key: the top bits of its hash.
pub(crate) fn bucket_of(hash: u64) -> usize {
    usize::try_from(hash >> 52).unwrap_or(0)
}

/// Digest of all buckets of a kind.
pub(crate) fn root(digests: &[u64]) -> u64 {
    if digests.iter().all(|digest| *digest == 0) {
        return 0;
    }

    let bytes = Vec::from_iter(digests.iter().map(|digest| digest.to_le_bytes()));
    xxh3_64(bytes.as_flattened())
}

/// A table for kinds that this version does not know, and for tests.
pub struct OpaqueTable {
    kind: Kind,
    records: Mutex<HashMap<Bytes, (Stamp, i64, Bytes)>>,
}

impl OpaqueTable {
    /// An empty table for `kind`.
    #[must_use]
    pub fn new(kind: Kind) -> Self {
        Self { kind, records: Mutex::default() }
    }
}

impl Table for OpaqueTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.records.lock().get(key).map(|(stamp, expires, _)| (*stamp, *expires))
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let key = Bytes::copy_from_slice(&record.key);
        let body = Bytes::copy_from_slice(&record.body);
        self.records.lock().insert(key, (record.stamp, record.expires_at_ms, body));
        Ok(())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let records = self.records.lock();
        let (key, (stamp, expires_at_ms, body)) = records.get_key_value(key)?;
        Some(Record {
            kind: self.kind,
            key: key.clone(),
            stamp: *stamp,
            expires_at_ms: *expires_at_ms,
            body: body.clone(),
        })
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        for (key, (stamp, expires, _)) in self.records.lock().iter() {
            visit(key, *stamp, *expires);
        }
    }

    fn remove(&self, key: &[u8]) {
        self.records.lock().remove(key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::record::kind;
    use crate::base::record::tests::record;
    use proptest::prelude::*;

    fn state() -> State {
        State::new(
            7,
            vec![(kind::ALERT, Arc::new(OpaqueTable::new(kind::ALERT)))],
            &Registry::new(),
        )
    }

    fn records(changes: &[Change]) -> Vec<Record> {
        changes.iter().map(|change| change.record.clone()).collect()
    }

    fn draft(key: &'static str, rank: u32, expires_at_ms: i64) -> Draft {
        let body = Bytes::from_static(b"body");
        Draft { kind: kind::ALERT, key: Bytes::from(key), rank, expires_at_ms, body }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn any_order_gives_one_state(records in proptest::collection::vec(record(), 1..80), seed in any::<u64>()) {
            let (a, b) = (state(), state());
            let mut shuffled = records.clone();
            let len = shuffled.len();
            for i in 0..len {
                let j = usize::try_from(seed.rotate_left(u32::try_from(i).unwrap()) % len as u64).unwrap();
                shuffled.swap(i, j);
            }
            a.merge_all(records.clone(), 0);
            b.merge_all(shuffled, 0);
            b.merge_all(records, 0); // Twice is once.
            prop_assert_eq!(a.roots(), b.roots());
            for (kind, _) in a.roots() {
                prop_assert_eq!(a.buckets(kind), b.buckets(kind));
            }
        }

        #[test]
        fn digests_return_to_zero_when_all_expired(records in proptest::collection::vec(record(), 1..80)) {
            let state = state();
            state.merge_all(records, 0);
            state.expire(2_000_000);
            prop_assert!(state.roots().iter().all(|(_, root)| *root == 0));
        }
    }

    #[test]
    fn only_the_first_record_of_a_key_is_new() {
        let are_new = |changes: &[Change]| Vec::from_iter(changes.iter().map(|one| one.is_new));
        let drafts = ["a", "a", "b"].map(|key| draft(key, 0, 10));
        let (_, put) = state().write(0, |writer| drafts.map(|draft| writer.put(draft)));
        assert_eq!(are_new(&put), [true, false, true]);
        assert_eq!(are_new(&state().merge_all(records(&put), 0)), [true, false, true]);
    }

    /// A state whose keys are three times what is copied at a time, and their number.
    fn with_many_keys() -> (State, usize) {
        let state = state();
        let count = 3 * KEYS_MAX_BYTES / 1024;

        state.write(0, |writer| {
            for key in 0..count {
                writer.put(Draft { key: format!("{key:01024}").into(), ..draft("", 0, 10) });
            }
        });
        (state, count)
    }

    #[test]
    fn very_many_records_expire_in_steps() {
        let (state, count) = with_many_keys();
        let expired = |step| {
            state.expire(10 + step * EXPIRY_STEP_MS);
            usize::try_from(state.counts.expired.get()).unwrap()
        };

        assert!((count / 4..=count / 3).contains(&expired(0)));
        assert_eq!([1, 2, 3].map(expired)[2], count);
    }

    #[test]
    fn a_snapshot_in_several_passes_has_every_record_once() {
        let (state, count) = with_many_keys();
        let mut keys = Vec::new();
        state.each(0, &mut |record| keys.push(record.key));

        assert_eq!(keys.len(), count);
        assert_eq!(std::collections::BTreeSet::from_iter(keys).len(), count);
    }

    #[test]
    fn an_evicted_record_leaves_the_digest_and_is_no_change() {
        let state = state();
        state.write(0, |writer| writer.put(draft("a", 0, 500)));
        let (_, changes) = state.write(0, |writer| writer.evict(kind::ALERT, b"a"));

        assert!(changes.is_empty());
        assert_eq!(state.roots(), [(kind::ALERT, 0)]);
        assert_eq!([1000, 10, 10].map(|bytes| state.has_removed(bytes)), [false, true, false]);
    }

    #[test]
    fn expiry_never_falls() {
        let state = state();
        state.write(10, |writer| writer.put(draft("a", 0, 500)));
        let (_, put) = state.write(20, |writer| writer.put(draft("a", 0, 100)));
        assert_eq!(put[0].record.expires_at_ms, 500);
        let (_, put) = self::state().write(30, |writer| writer.put(draft("a", 0, 100)));
        let won = state.merge_all(records(&put), 30);
        assert_eq!(won[0].record.expires_at_ms, 500);
        state.write(40, |writer| writer.put(draft("a", 0, i64::MAX)));
        let (_, put) = state.write(50, |writer| writer.put(draft("a", 0, 100)));
        assert_eq!(put[0].record.expires_at_ms, 50 + AWAY_MAX_MS, "years are too long");
    }

    #[test]
    fn a_decoded_record_is_stored_by_its_writer() {
        let bag = Arc::new(OpaqueTable::new(kind::ALERT));
        let tables: Vec<(_, Arc<dyn Table>)> = vec![(kind::ALERT, Arc::clone(&bag) as _)];
        let state = State::new(7, tables, &Registry::new());
        let store = |record: &Record| bag.put(record, true).unwrap();
        let (_, put) =
            state.write(10, |writer| writer.put_decoded(draft("a", 0, 500), from_ms(10), store));
        assert_eq!(state.read(kind::ALERT, b"a"), Some(put[0].record.clone()));
        let other = self::state();
        other.merge_all(records(&put), 10);
        assert_eq!(state.roots(), other.roots());
    }

    #[test]
    fn a_local_write_wins_over_a_higher_rank() {
        let state = state();
        state.write(10, |writer| writer.put(draft("a", 1, 500)));
        let (_, put) = state.write(5, |writer| writer.put(draft("a", 0, 500)));
        assert_eq!(put[0].record.stamp.rank, 1);
    }

    #[test]
    fn an_earlier_moment_loses_to_what_was_written_since() {
        let state = state();
        let (moment, _) = state.write(10, |writer| writer.moment());
        let (newer, _) = state.write(10, |writer| writer.put(draft("a", 0, 500)));
        let (_, put) = state.write(10, |writer| writer.put_at(draft("a", 0, 500), moment));
        assert!(put.is_empty());
        assert_eq!(state.read(kind::ALERT, b"a").map(|record| record.stamp), Some(newer));
    }

    #[test]
    fn a_moment_is_later_than_what_was_written_before() {
        let state = state();
        state.write(10, |writer| writer.put(draft("a", 0, 500)));
        let (moment, _) = state.write(20, |writer| writer.moment());
        assert_eq!(hlc_ms(moment), 20);
        let (_, put) = state.write(30, |writer| writer.put_at(draft("a", 0, 500), moment));
        assert_eq!({ put[0].record.stamp.hlc }, moment);
    }

    #[test]
    fn an_expired_record_is_not_merged() {
        let state = state();
        let (_, put) = state.write(10, |writer| writer.put(draft("a", 0, 500)));
        let other = self::state();
        assert_eq!(other.merge(&put[0].record, 500), Merged::Expired);
        assert_eq!(other.merge(&put[0].record, 499), Merged::Won { is_new: true });
        assert_eq!(other.merge(&put[0].record, 499), Merged::Stale);
    }

    #[test]
    fn an_unknown_kind_is_kept() {
        let (a, b) = (state(), state());
        let stray = Draft { kind: 99, ..draft("x", 0, 500) };
        let (_, put) = a.write(10, |writer| writer.put(stray));
        b.merge_all(records(&put), 10);
        assert_eq!(b.read(99, b"x"), Some(put[0].record.clone()));
        assert_eq!(a.roots(), b.roots());
    }

    #[test]
    fn a_stamp_years_ahead_is_refused() {
        let state = state();
        let stamp = Stamp { rank: 0, hlc: u64::MAX, node: 1 };
        let record = Record {
            kind: 1,
            key: Bytes::from("k"),
            stamp,
            expires_at_ms: 100,
            body: Bytes::new(),
        };
        assert_eq!(state.merge(&record, 0), Merged::Refused);
        // A clock that is set to the wrong year loses no records.
        let stamp = Stamp { hlc: from_ms(366 * 86_400_000), ..stamp };
        assert_ne!(state.merge(&Record { stamp, ..record }, 0), Merged::Refused);
    }
}
