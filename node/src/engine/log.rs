//! The table of the notification log: the last notification of each integration for each group.

use std::borrow::Borrow;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use prost::Message;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, kind};
use tocsin_core::nflog::{DataValue, Entry, EntryKey};
use tocsin_service::clock::Clock;
use tokio::sync::Notify;

use super::body::{self, DataBody, DataValueBody, LogBody, ReceiverBody};

/// The entries by key. The `flush_at` of an entry is never later than its arrival here.
pub struct LogTable {
    inner: Mutex<LogRows>,
    clock: Arc<dyn Clock>,
    changed: Notify,
}

#[derive(Default)]
struct LogRows {
    rows: HashSet<LogRow>,
    /// Keys of entries that peers have written; never more than there are rows.
    changed: HashSet<EntryKey>,
}

/// An entry, found by the text of its key.
struct LogRow(Arc<Logged>);

impl Borrow<str> for LogRow {
    fn borrow(&self) -> &str {
        self.0.key.text()
    }
}

impl Hash for LogRow {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.0.key.text().hash(state);
    }
}

impl PartialEq for LogRow {
    fn eq(&self, other: &Self) -> bool {
        self.0.key.text() == other.0.key.text()
    }
}

impl Eq for LogRow {}

/// An entry with the data of its record.
#[derive(Debug, Clone, PartialEq)]
pub struct Logged {
    /// Group and integration.
    pub key: EntryKey,
    /// The last notification.
    pub entry: Entry,
    /// When it was written here or came from a peer, by the local clock.
    pub arrived_at: Timestamp,
    /// The stamp of its record.
    pub stamp: Stamp,
    /// When the record expires, in milliseconds since 1970.
    pub expires_at_ms: i64,
}

impl LogTable {
    /// An empty log.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        Self { inner: Mutex::default(), clock, changed: Notify::new() }
    }

    /// The last notification of an integration for a group.
    #[must_use]
    pub fn get(&self, key: &EntryKey) -> Option<Arc<Logged>> {
        self.lock().rows.get(&**key.text()).map(|row| Arc::clone(&row.0))
    }

    /// How many entries there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.lock().rows.len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Every entry.
    #[must_use]
    pub fn all(&self) -> Vec<Arc<Logged>> {
        self.lock().rows.iter().map(|row| Arc::clone(&row.0)).collect()
    }

    /// The text of a key, shared with the entry that has it.
    pub(super) fn shared_key(&self, key: &str) -> Arc<str> {
        let inner = self.lock();
        inner.rows.get(key).map_or_else(|| key.into(), |row| Arc::clone(row.0.key.text()))
    }

    /// The hashes of all alerts that some integration was notified of as firing.
    pub(super) fn firing(&self) -> HashSet<u64> {
        let inner = self.lock();
        inner.rows.iter().flat_map(|row| row.0.entry.firing.iter().copied()).collect()
    }

    /// The last notification before that moment, of any group.
    pub(super) fn last(&self, before: Timestamp) -> Option<Timestamp> {
        let all = self.all();
        all.iter().map(|logged| logged.entry.timestamp).filter(|at| *at < before).max()
    }

    /// Waits until [`LogTable::take_changed`] has something.
    pub(super) async fn wait_changed(&self) {
        self.changed.notified().await;
    }

    /// The keys of the entries that peers have written since the last call.
    pub(super) fn take_changed(&self) -> HashSet<EntryKey> {
        std::mem::take(&mut self.lock().changed)
    }

    fn lock(&self) -> MutexGuard<'_, LogRows> {
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Table for LogTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        let inner = self.lock();
        let LogRow(logged) = inner.rows.get(body::text(key).ok()?)?;
        Some((logged.stamp, logged.expires_at_ms))
    }

    fn put(&self, record: &Record, local: bool) -> Result<(), Malformed> {
        let mut logged = decode(record, self.clock.now())?;
        if logged.key.text().as_bytes() != record.key {
            return Err(Malformed("entry has another key than its record".to_owned()));
        }
        let mut inner = self.lock();
        if let Some(LogRow(before)) = inner.rows.get(&**logged.key.text()) {
            logged.key = before.key.clone();
        }
        if !local {
            inner.changed.insert(logged.key.clone());
            self.changed.notify_one();
        }
        inner.rows.replace(LogRow(Arc::new(logged)));
        Ok(())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let inner = self.lock();
        let LogRow(logged) = inner.rows.get(body::text(key).ok()?)?;
        Some(Record {
            kind: kind::LOG,
            key: Bytes::copy_from_slice(key),
            stamp: logged.stamp,
            expires_at_ms: logged.expires_at_ms,
            body: encode(&logged.key, &logged.entry),
        })
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        for LogRow(logged) in &self.lock().rows {
            visit(logged.key.text().as_bytes(), logged.stamp, logged.expires_at_ms);
        }
    }

    fn remove(&self, key: &[u8]) {
        if let Ok(key) = body::text(key) {
            self.lock().rows.remove(key);
        }
    }
}

/// The record of an entry.
pub(super) fn draft(key: &EntryKey, entry: &Entry, expires_at: Timestamp) -> Draft {
    Draft {
        kind: kind::LOG,
        key: Bytes::copy_from_slice(key.text().as_bytes()),
        rank: 0,
        expires_at_ms: expires_at.as_millisecond(),
        body: encode(key, entry),
    }
}

fn encode(key: &EntryKey, entry: &Entry) -> Bytes {
    to_body(key, entry).encode_to_vec().into()
}

/// The stored form of an entry.
pub(super) fn to_body(key: &EntryKey, entry: &Entry) -> LogBody {
    let data = entry.data.iter().map(|(name, value)| {
        let value = match value {
            DataValue::Text(text) => DataValueBody::Text(text.clone()),
            DataValue::Int(number) => DataValueBody::Int(*number),
            DataValue::Double(number) => DataValueBody::Double(*number),
        };
        (name.clone(), DataBody { value: Some(value) })
    });
    LogBody {
        group_key: key.group_key().as_bytes().to_vec(),
        receiver: Some(ReceiverBody {
            group_name: key.receiver().to_owned(),
            integration: key.integration().to_owned(),
            index: key.index(),
        }),
        timestamp: Some(entry.timestamp.into()),
        firing: entry.firing.clone(),
        resolved: entry.resolved.clone(),
        data: data.collect(),
        flush_at: Some(entry.flush_at.into()),
    }
}

fn decode(record: &Record, now: Timestamp) -> Result<Logged, Malformed> {
    let (key, mut entry) = from_body(body::decode(&record.body)?)?;
    entry.flush_at = entry.flush_at.min(now);
    let Record { stamp, expires_at_ms, .. } = *record;
    Ok(Logged { key, entry, arrived_at: now, stamp, expires_at_ms })
}

/// Reads the stored form of an entry, of ours or of any version of upstream.
/// # Errors
/// [`Malformed`] when something that must be there is not.
pub(super) fn from_body(mut body: LogBody) -> Result<(EntryKey, Entry), Malformed> {
    let receiver = body.receiver.ok_or_else(|| Malformed("receiver is missing".to_owned()))?;
    let timestamp = body::moment(body.timestamp, "timestamp")?;
    let flush_at = match body.flush_at {
        Some(at) => body::moment(Some(at), "flush_at")?,
        None => timestamp,
    };
    let ReceiverBody { group_name, integration, index } = receiver;
    let key = EntryKey::new(body::text(&body.group_key)?, &group_name, &integration, index);
    // They are kept for days.
    body.firing.shrink_to_fit();
    body.resolved.shrink_to_fit();
    let data = body.data.into_iter().filter_map(|(name, data)| {
        Some(match data.value? {
            DataValueBody::Text(text) => (name, DataValue::Text(text)),
            DataValueBody::Int(number) => (name, DataValue::Int(number)),
            DataValueBody::Double(number) => (name, DataValue::Double(number)),
        })
    });
    let entry = Entry {
        timestamp,
        flush_at,
        firing: body.firing,
        resolved: body.resolved,
        data: data.collect(),
    };
    Ok((key, entry))
}
