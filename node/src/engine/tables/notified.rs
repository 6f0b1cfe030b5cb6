//! What releases without ledgers store beside the notification log. This release only reads it.

use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashSet;
use parking_lot::Mutex;
use tocsin_cluster::{Malformed, Record, Stamp, Table, kind};
use tocsin_core::group::{GroupKeys, KeySet};
use tocsin_core::label::AlertHash;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notified::Notified;

use super::attempts::AttemptTable;
use super::body::{self, Time};
use super::evictions::Evictions;
use super::keyed::KeyedRows;
use super::nflog::LogTable;

/// What an integration was notified of.
#[derive(Clone, PartialEq, prost::Message)]
struct NotifiedBody {
    /// The last notification; absent if the log has none.
    #[prost(message, optional, tag = "1")]
    at: Option<Time>,
    #[prost(message, optional, tag = "2")]
    flushed_at: Option<Time>,
    #[prost(fixed64, repeated, tag = "3")]
    firing: Vec<u64>,
    #[prost(fixed64, repeated, tag = "4")]
    unresolved: Vec<u64>,
}

/// What flushes have found since the last notification, where the log's entry does not say it. Most groups have none.
pub(in crate::engine) struct NotifiedTable {
    rows: Mutex<KeyedRows<Notified>>,
    log: Arc<LogTable>,
    attempts: Arc<AttemptTable>,
}

impl NotifiedTable {
    pub(in crate::engine) fn new(
        log: Arc<LogTable>,
        attempts: Arc<AttemptTable>,
        group_keys: &Arc<GroupKeys>,
        evictions: &Evictions,
    ) -> Self {
        Self { rows: Mutex::new(KeyedRows::new(group_keys, evictions)), log, attempts }
    }

    /// What the integration was notified of, and perhaps by attempts that are not confirmed.
    pub(in crate::engine) fn get(&self, key: &EntryKey) -> Notified {
        let logged = self.log.get(key);
        let entry = logged.as_ref().map(|logged| &logged.entry);
        let notified = Notified::new(entry, self.rows.lock().get(key.text()).map(|row| &row.value));
        notified.with_unconfirmed(&self.attempts.unconfirmed(key, entry))
    }

    /// The keys for which [`NotifiedTable::get`] may find something. A key may occur twice.
    pub(in crate::engine) fn keys(&self) -> impl Iterator<Item = String> {
        let own = self.rows.lock().keys();
        let unlogged =
            own.chain(self.attempts.keys()).filter(|key| self.log.stamp(key.as_bytes()).is_none());
        self.log.keys().chain(unlogged)
    }

    /// The hashes of all alerts whose end some integration is still to be notified of.
    pub(in crate::engine) fn unresolved(&self) -> HashSet<AlertHash> {
        let mut all = self.log.firing();
        all.extend(self.rows.lock().values().flat_map(|notified| &notified.unresolved));
        all
    }

    /// See [`KeyedRows::evicted_keys`].
    pub(in crate::engine) fn evicted_keys(
        &self,
        kept: &KeySet,
    ) -> impl Iterator<Item = String> + use<> {
        self.rows.lock().evicted_keys(kept)
    }
}

impl Table for NotifiedTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.rows.lock().stamp(key)
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let (key, notified) = (body::text(&record.key)?, decode(&record.body)?);
        self.rows.lock().put(key, record, notified);
        Ok(())
    }

    fn is_evicted(&self, record: &Record) -> bool {
        self.rows.lock().is_evicted(record)
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.rows.lock().record(kind::NOTIFIED, key, |_, notified| Some(encode(notified)))
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.rows.lock().walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.rows.lock().remove(key);
    }
}

fn encode(notified: &Notified) -> Bytes {
    let Notified { at, flushed_at, firing, unresolved, .. } = notified;
    let (at, flushed_at) = (at.map(Into::into), flushed_at.map(Into::into));
    let [firing, unresolved] = [firing, unresolved].map(AlertHash::numbers);
    body::encode(&NotifiedBody { at, flushed_at, firing, unresolved })
}

fn decode(bytes: &[u8]) -> Result<Notified, Malformed> {
    let NotifiedBody { at, flushed_at, firing, unresolved } = body::decode(bytes)?;
    let at = body::optional_moment(at, "at")?;
    let flushed_at = body::optional_moment(flushed_at, "flushed_at")?;
    Ok(Notified::known(at, flushed_at, AlertHash::list(firing), AlertHash::list(unresolved)))
}
