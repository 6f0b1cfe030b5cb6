//! What releases without ledgers store beside the notification log. This release only reads it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hashbrown::{HashMap, HashSet};
use tocsin_cluster::{Malformed, Record, Stamp, Table, kind};
use tocsin_core::alert::Times;
use tocsin_core::ends::{Evidence, NotifiedEnds};
use tocsin_core::group::GroupKeys;
use tocsin_core::nflog::{Entry, EntryKey};
use tocsin_core::notified::Notified;

use super::body::{self, NotifiedBody};
use super::history::HistoryTable;
use super::keyed::KeyedRows;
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

    /// The log's entry with what flushes have found since.
    fn since(&self, entry: Option<&Entry>, key: &EntryKey) -> Notified {
        let rows = self.lock();
        Notified::new(entry, rows.get(key.text()).map(|row| &row.value))
    }

    /// For questions about many alerts.
    pub(in crate::engine) fn reader(&self) -> NotifiedReader<'_> {
        NotifiedReader { table: self, ends: HashMap::new() }
    }

    /// The hashes of all alerts whose end some integration is still to be notified of.
    pub(in crate::engine) fn unresolved(&self) -> HashSet<u64> {
        let mut all = self.log.firing();
        all.extend(self.lock().values().flat_map(|notified| &notified.unresolved));
        all
    }

    fn lock(&self) -> MutexGuard<'_, KeyedRows<Notified>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Answers questions about one alert after the other. Reading a record costs as much as its group is large, so each is read once.
pub(in crate::engine) struct NotifiedReader<'a> {
    table: &'a NotifiedTable,
    ends: HashMap<EntryKey, Option<NotifiedEnds>>,
}

impl NotifiedReader<'_> {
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

fn encode(notified: &Notified) -> Bytes {
    let Notified { at, flushed_at, firing, unresolved, .. } = notified;
    let (at, flushed_at) = (at.map(Into::into), flushed_at.map(Into::into));
    let (firing, unresolved) = (firing.clone(), unresolved.clone());
    body::encode(&NotifiedBody { at, flushed_at, firing, unresolved })
}

fn decode(bytes: &[u8]) -> Result<Notified, Malformed> {
    let NotifiedBody { at, flushed_at, firing, unresolved } = body::decode(bytes)?;
    let at = body::optional_moment(at, "at")?;
    let flushed_at = body::optional_moment(flushed_at, "flushed_at")?;
    Ok(Notified::known(at, flushed_at, firing, unresolved))
}
