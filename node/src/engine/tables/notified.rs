//! What each integration was notified of for each group: the entry of the notification log, what flushes have found since, and attempts that may
//! have arrived although they failed.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, Writer, kind};
use tocsin_core::alert::Times;
use tocsin_core::ends::{Evidence, NotifiedEnds};
use tocsin_core::group::GroupKeys;
use tocsin_core::nflog::{Entry, EntryKey};
use tocsin_core::notification::Notified;

use super::body::{self, NotifiedBody};
use super::history::HistoryTable;
use super::keyed::{KeyedRow, KeyedRows};
use super::nflog::LogTable;

/// Records that a [`NotifiedReader`] keeps. So many groups cannot all be large.
const READ_KEPT_MAX: usize = 16 * 1024;

/// What flushes have found since the last notification, where the log's entry does not say it. Most groups have none.
pub(in crate::engine) struct NotifiedTable {
    rows: Mutex<KeyedRows<Notified>>,
    log: Arc<LogTable>,
    history: Arc<HistoryTable>,
}

impl NotifiedTable {
    pub(in crate::engine) fn new(
        log: Arc<LogTable>,
        history: Arc<HistoryTable>,
        group_keys: &Arc<GroupKeys>,
    ) -> Self {
        Self { rows: Mutex::new(KeyedRows::new(Arc::clone(group_keys))), log, history }
    }

    /// What the integration was notified of, and perhaps by attempts that are not confirmed.
    pub(in crate::engine) fn get(&self, key: &EntryKey) -> Notified {
        let logged = self.log.get(key);
        let entry = logged.as_ref().map(|logged| &logged.entry);
        self.since(entry, key).with_unconfirmed(&self.history.unconfirmed(key, entry))
    }

    /// What the integration was surely notified of.
    pub(in crate::engine) fn confirmed(&self, key: &EntryKey) -> Notified {
        let logged = self.log.get(key);
        self.since(logged.as_ref().map(|logged| &logged.entry), key)
    }

    /// The log's entry with what flushes have found since.
    fn since(&self, entry: Option<&Entry>, key: &EntryKey) -> Notified {
        let rows = self.lock();
        Notified::new(entry, rows.get(key.text()).map(|row| &row.value))
    }

    /// For questions about many alerts.
    pub(in crate::engine) fn reader(&self) -> NotifiedReader<'_> {
        NotifiedReader { table: self, notified: HashMap::new(), ends: HashMap::new() }
    }

    /// The hashes of all alerts whose end some integration is still to be notified of.
    pub(in crate::engine) fn unresolved(&self) -> HashSet<u64> {
        let mut all = self.log.firing();
        all.extend(self.lock().values().flat_map(|notified| &notified.unresolved));
        all
    }

    /// The keys of integrations that are still to be notified of ends, by the hashes of the alerts.
    pub(in crate::engine) fn unresolved_by_hash(
        &self,
        sends_resolved: impl Fn(&EntryKey) -> bool,
    ) -> HashMap<u64, Vec<Arc<str>>> {
        let mut found: HashMap<u64, Vec<Arc<str>>> = HashMap::new();
        for (key, _) in self.log.all() {
            if sends_resolved(&key) {
                for hash in &self.get(&key).unresolved {
                    found.entry(*hash).or_default().push(Arc::clone(key.text()));
                }
            }
        }
        // Groups are made in this order, which must not depend on a hash seed.
        found.values_mut().for_each(|keys| keys.sort_unstable());
        found
    }

    /// Writes what an integration was notified of by a request that was written at `moment`, if the log's entry does not say it all.
    pub(in crate::engine) fn write_sent(
        &self,
        writer: &mut Writer<'_>,
        key: &EntryKey,
        notified: &Notified,
        expires_at: Timestamp,
        moment: u64,
    ) {
        let has_row = |row: &KeyedRow<Notified>| !row.value.unresolved.is_empty();
        let is_known = notified.unresolved == notified.firing;
        if !is_known {
            writer.put_at(draft(key, notified, expires_at), moment);
        } else if self.lock().get(key.text()).is_some_and(has_row) {
            writer.put_at(draft(key, &Notified::default(), expires_at), moment);
        }
    }

    /// Writes what a flush has found that sent nothing. A notification that another node has sent meanwhile wins.
    pub(in crate::engine) fn write_found(
        &self,
        writer: &mut Writer<'_>,
        key: &EntryKey,
        notified: &Notified,
        expires_at: Timestamp,
    ) {
        let row = self.lock().get(key.text()).map(|row| row.stamp);
        let entry = self.log.stamp(key.text().as_bytes()).map(|(stamp, _)| stamp);
        writer.put_after(draft(key, notified, expires_at), row.max(entry));
    }

    fn lock(&self) -> MutexGuard<'_, KeyedRows<Notified>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Answers questions about one alert after the other. Reading a record costs as much as its group is large, so each is read once.
pub(in crate::engine) struct NotifiedReader<'a> {
    table: &'a NotifiedTable,
    notified: HashMap<EntryKey, Notified>,
    ends: HashMap<EntryKey, Option<NotifiedEnds>>,
}

impl NotifiedReader<'_> {
    /// See [`NotifiedTable::get`].
    pub(in crate::engine) fn get(&mut self, key: &EntryKey) -> &Notified {
        read_once(&mut self.notified, key, || self.table.get(key))
    }

    /// See [`NotifiedEnds::settles`].
    pub(in crate::engine) fn settles(
        &mut self,
        key: &EntryKey,
        hash: u64,
        alert: &Times,
        evidence: &Evidence,
    ) -> bool {
        let ends = read_once(&mut self.ends, key, || {
            let entry = self.table.log.get(key)?.entry;
            Some(NotifiedEnds::new(&entry, self.table.since(Some(&entry), key)))
        });
        ends.as_ref().is_some_and(|ends| ends.settles(hash, alert, evidence))
    }
}

fn read_once<'a, T>(
    kept: &'a mut HashMap<EntryKey, T>,
    key: &EntryKey,
    read: impl FnOnce() -> T,
) -> &'a T {
    if kept.len() == READ_KEPT_MAX {
        kept.clear();
    }
    kept.entry(key.clone()).or_insert_with(read)
}

impl Table for NotifiedTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.lock().stamp(key)
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let (key, notified) = (body::text(&record.key)?, decode(&record.body)?);
        self.lock().put(key, record, notified);
        Ok(())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.lock().record(kind::NOTIFIED, key, |_, notified| Some(encode(notified)))
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.lock().walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.lock().remove(key);
    }
}

/// The record of what an integration was notified of.
fn draft(key: &EntryKey, notified: &Notified, expires_at: Timestamp) -> Draft {
    Draft {
        kind: kind::NOTIFIED,
        key: body::copy(key.text().as_bytes()),
        rank: 0,
        expires_at_ms: expires_at.as_millisecond(),
        body: encode(notified),
    }
}

fn encode(notified: &Notified) -> Bytes {
    let Notified { at, flushed_at, firing, unresolved, .. } = notified;
    let (at, flushed_at) = (at.map(Into::into), flushed_at.map(Into::into));
    let (firing, unresolved) = (firing.clone(), unresolved.clone());
    body::encode(&NotifiedBody { at, flushed_at, firing, unresolved })
}

fn decode(bytes: &[u8]) -> Result<Notified, Malformed> {
    let NotifiedBody { at, flushed_at, firing, unresolved } = body::decode(bytes)?;
    let moment =
        |at: Option<body::Time>, field| at.map(|at| body::moment(Some(at), field)).transpose();
    let (at, flushed_at) = (moment(at, "at")?, moment(flushed_at, "flushed_at")?);
    Ok(Notified::known(at, flushed_at, firing, unresolved))
}
