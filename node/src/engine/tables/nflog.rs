//! The table of the notification log: the last notification of each integration for each group.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, Writer, kind};
use tocsin_core::group::{GroupKeys, KeySet};
use tocsin_core::label::AlertHash;
use tocsin_core::ledger::Moment;
use tocsin_core::nflog::{DataValue, Entry, EntryKey};
use tocsin_core::time::PackedTime;
use tocsin_service::clock::Clock;

use super::body;
use super::evictions::Evictions;
use super::keyed::{KeyedRow, KeyedRows};
use super::nflog_body::{DataBody, DataValueBody, LogBody, ReceiverBody};

/// The entries by key. The `flush_at` of an entry is never later than its arrival here.
pub struct LogTable {
    rows: Mutex<KeyedRows<PackedEntry>>,
    clock: Arc<dyn Clock>,
}

/// An entry with the data of its record.
#[derive(Debug, Clone, PartialEq)]
pub struct Logged {
    /// The last notification.
    pub entry: Entry,
    /// The stamp of its record.
    pub stamp: Stamp,
    /// When the record expires, in milliseconds since 1970.
    pub expires_at_ms: i64,
}

impl LogTable {
    pub(in crate::engine) fn new(
        clock: Arc<dyn Clock>,
        group_keys: &Arc<GroupKeys>,
        evictions: &Evictions,
    ) -> Self {
        Self { rows: Mutex::new(KeyedRows::new(group_keys, evictions)), clock }
    }

    /// The last notification of an integration for a group.
    #[must_use]
    pub fn get(&self, key: &EntryKey) -> Option<Logged> {
        self.rows.lock().get(key.text()).map(logged)
    }

    /// The same, if its time and stamp are wanted.
    pub(in crate::engine) fn get_if(
        &self,
        key: &EntryKey,
        is_wanted: impl Fn(Timestamp, Stamp) -> bool,
    ) -> Option<Logged> {
        self.rows
            .lock()
            .get(key.text())
            .filter(|row| is_wanted(row.value.timestamp.get(), row.stamp))
            .map(logged)
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = String> + use<> {
        self.rows.lock().keys()
    }

    /// How many entries there are.
    #[must_use]
    pub fn len(&self) -> usize {
        self.rows.lock().len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Estimated memory of the records whose groups are not in `current`, without the groups' keys.
    pub(in crate::engine) fn past_bytes(&self, current: &KeySet) -> usize {
        self.rows.lock().past_bytes(current, |entry| size_of_val(&*entry.hashes))
    }

    /// Every entry, each as it is when it is read.
    pub fn all(&self) -> impl Iterator<Item = (EntryKey, Logged)> {
        self.keys().filter_map(|key| self.by_text(&key))
    }

    /// The entry for one of [`LogTable::keys`].
    pub(crate) fn by_text(&self, key: &str) -> Option<(EntryKey, Logged)> {
        self.rows.lock().get(key).and_then(|row| Some((row.value.key(key)?, logged(row))))
    }

    /// The hashes of all alerts that some integration was notified of as firing.
    pub(in crate::engine) fn firing(&self) -> HashSet<AlertHash> {
        self.rows.lock().values().flat_map(|entry| entry.hashes().0).copied().collect()
    }

    /// The last notification of a node before that moment. Imported entries prove no node's uptime.
    pub(in crate::engine) fn last(&self, before: Timestamp) -> Option<Timestamp> {
        let rows = self.rows.lock();
        let own = rows.rows().filter(|row| !row.stamp.is_imported());
        own.map(|row| row.value.timestamp.get()).filter(|at| *at < before).max()
    }

    /// Writes a notification of this node, whose request was written at `moment`.
    pub(in crate::engine) fn write(
        &self,
        writer: &mut Writer<'_>,
        key: &EntryKey,
        entry: Entry,
        expires_at: Timestamp,
        moment: Moment,
    ) {
        writer.put_decoded(draft(key, &entry, expires_at), moment.0, |record| {
            let entry = PackedEntry::new(key, entry, self.clock.now());
            self.rows.lock().put(key.text(), record, entry);
        });
    }

    /// See [`KeyedRows::evicted_keys`].
    pub(in crate::engine) fn evicted_keys(
        &self,
        kept: &KeySet,
    ) -> impl Iterator<Item = String> + use<> {
        self.rows.lock().evicted_keys(kept)
    }
}

impl Table for LogTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.rows.lock().stamp(key)
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let (key, entry) = from_body(body::decode(&record.body)?)?;
        if key.text().as_bytes() != record.key {
            return Err(Malformed(
                "the notification log entry does not match the record's key".to_owned(),
            ));
        }
        let entry = PackedEntry::new(&key, entry, self.clock.now());
        self.rows.lock().put(key.text(), record, entry);
        Ok(())
    }

    fn is_evicted(&self, record: &Record) -> bool {
        self.rows.lock().is_evicted(record)
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        let body = |key: &str, entry: &PackedEntry| Some(encode(&entry.key(key)?, &entry.get()));
        self.rows.lock().record(kind::LOG, key, body)
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.rows.lock().walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.rows.lock().remove(key);
    }
}

/// An [`Entry`] in half of its memory: there may be several for each alert, for days.
struct PackedEntry {
    timestamp: PackedTime,
    flush_at: PackedTime,
    group_key_len: u32,
    firing_len: u32,
    /// The firing ones, then the resolved ones.
    hashes: Box<[AlertHash]>,
    #[expect(clippy::box_collection, reason = "few entries have any")]
    data: Option<Box<BTreeMap<String, DataValue>>>,
}

impl PackedEntry {
    fn new(key: &EntryKey, entry: Entry, now: Timestamp) -> Self {
        let small = |length| u32::try_from(length).expect("records are bounded far below 4 GiB");
        Self {
            timestamp: entry.timestamp.into(),
            flush_at: entry.flush_at.min(now).into(),
            group_key_len: small(key.group_key().len()),
            firing_len: small(entry.firing.len()),
            hashes: [entry.firing, entry.resolved].concat().into(),
            data: (!entry.data.is_empty()).then(|| Box::new(entry.data)),
        }
    }

    /// Never `None` for the text of the key that it was made with.
    fn key(&self, text: &str) -> Option<EntryKey> {
        EntryKey::read(text, self.group_key_len as usize)
    }

    /// Firing and resolved.
    fn hashes(&self) -> (&[AlertHash], &[AlertHash]) {
        self.hashes.split_at(self.firing_len as usize)
    }

    fn get(&self) -> Entry {
        let (firing, resolved) = self.hashes();
        Entry {
            timestamp: self.timestamp.get(),
            flush_at: self.flush_at.get(),
            firing: firing.to_vec(),
            resolved: resolved.to_vec(),
            data: self.data.as_deref().cloned().unwrap_or_default(),
        }
    }
}

fn logged(row: &KeyedRow<PackedEntry>) -> Logged {
    let KeyedRow { stamp, expires_at_ms, ref value, .. } = *row;
    Logged { entry: value.get(), stamp, expires_at_ms }
}

/// The record of an entry.
pub(in crate::engine) fn draft(key: &EntryKey, entry: &Entry, expires_at: Timestamp) -> Draft {
    Draft {
        kind: kind::LOG,
        key: body::copy(key.text().as_bytes()),
        rank: 0,
        expires_at_ms: expires_at.as_millisecond(),
        body: encode(key, entry),
    }
}

fn encode(key: &EntryKey, entry: &Entry) -> Bytes {
    body::encode(&to_body(key, entry))
}

/// The stored form of an entry.
pub(in crate::engine) fn to_body(key: &EntryKey, entry: &Entry) -> LogBody {
    LogBody {
        group_key: key.group_key().as_bytes().to_vec(),
        receiver: Some(ReceiverBody {
            group_name: key.receiver().to_owned(),
            integration: key.integration().to_owned(),
            index: key.index(),
        }),
        timestamp: Some(entry.timestamp.into()),
        firing: AlertHash::numbers(&entry.firing),
        resolved: AlertHash::numbers(&entry.resolved),
        data: encode_data(&entry.data),
        flush_at: Some(entry.flush_at.into()),
    }
}

/// Reads the stored form of an entry, of ours or of any version of upstream.
/// # Errors
/// [`Malformed`] when something that must be there is not.
pub(in crate::engine) fn from_body(body: LogBody) -> Result<(EntryKey, Entry), Malformed> {
    let receiver = body.receiver.ok_or_else(|| Malformed("receiver is missing".to_owned()))?;
    let timestamp = body::moment(body.timestamp, "timestamp")?;
    let flush_at = match body.flush_at {
        Some(at) => body::moment(Some(at), "flush_at")?,
        None => timestamp,
    };
    let ReceiverBody { group_name, integration, index } = receiver;
    let key = EntryKey::new(body::text(&body.group_key)?, &group_name, &integration, index);
    let entry = Entry {
        timestamp,
        flush_at,
        firing: AlertHash::list(body.firing),
        resolved: AlertHash::list(body.resolved),
        data: decode_data(body.data),
    };
    Ok((key, entry))
}

pub(super) fn encode_data(data: &BTreeMap<String, DataValue>) -> BTreeMap<String, DataBody> {
    let data = data.iter().map(|(name, value)| {
        let value = match value {
            DataValue::Text(text) => DataValueBody::Text(text.clone()),
            DataValue::Int(number) => DataValueBody::Int(*number),
            DataValue::Double(number) => DataValueBody::Double(*number),
        };
        (name.clone(), DataBody { value: Some(value) })
    });
    data.collect()
}

pub(super) fn decode_data(data: BTreeMap<String, DataBody>) -> BTreeMap<String, DataValue> {
    let data = data.into_iter().filter_map(|(name, data)| {
        Some(match data.value? {
            DataValueBody::Text(text) => (name, DataValue::Text(text)),
            DataValueBody::Int(number) => (name, DataValue::Int(number)),
            DataValueBody::Double(number) => (name, DataValue::Double(number)),
        })
    });
    data.collect()
}
