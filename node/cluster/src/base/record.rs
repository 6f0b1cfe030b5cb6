//! Replicated records: order, expiry, encoding on the wire and on disk. Bodies are opaque here.

use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

/// Type of a record. Numbers are never reused; records of an unknown kind are kept and forwarded.
pub type Kind = u32;

/// The kinds of this version.
pub mod kind {
    use super::Kind;

    /// Alerts; key: the 8 bytes of the fingerprint, big-endian.
    pub const ALERT: Kind = 1;
    /// Silences; key: the text of the uuid.
    pub const SILENCE: Kind = 2;
    /// The notification log; key: group key and receiver key as upstream.
    pub const LOG: Kind = 3;
    /// The last attempts of a notification; key as the log's.
    pub const ATTEMPTS: Kind = 4;
    /// The timelines of alerts; key: the fingerprint, then a hash of group key and receiver, 8
    /// bytes each, big-endian.
    pub const TIMELINE: Kind = 5;
    /// What an integration was notified of, where the log's entry does not say it; key as the log's.
    pub const NOTIFIED: Kind = 6;
    /// What the files of silences list on a node; key: the node's id.
    pub const SILENCE_LIST: Kind = 7;
    /// Sources of heartbeats; key as that of the heartbeat's alert.
    pub const HEARTBEAT: Kind = 8;
    /// Requests to reload all nodes, their answers, and what is wrong with each node's files; key: a text.
    pub const RELOAD: Kind = 9;
    /// What an integration is owed for a group; key: destination, integration and group.
    pub const LEDGER: Kind = 10;
    /// Times before which the cluster may lack alerts, or has evicted records; key: a text.
    pub const MILESTONE: Kind = 11;
    /// The times of the last cards to a Teams workflow; key: the SHA-256 of its URL, in
    /// hexadecimal.
    pub const CARDS: Kind = 12;
}

/// Time and node of a write. Of two records with the same key the one with the greater stamp is kept; equal stamps mean the same record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
// Every row of every table has one: 20 bytes instead of 24.
#[repr(C, packed(4))]
pub struct Stamp {
    /// 1 for a write that only nodes which have seen it may overwrite, else 0.
    pub rank: u32,
    /// Hybrid clock: 48 bits of milliseconds, 16 bits of counter; see [`crate::hlc_ms`].
    pub hlc: u64,
    /// Hash of the writing node's id.
    pub node: u64,
}

impl Stamp {
    /// Whether the record comes from a file of Alertmanager, and not from a node.
    #[must_use]
    pub fn is_imported(self) -> bool {
        self.node == 0
    }
}

/// One record as it is stored, sent and merged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Type of the record.
    pub kind: Kind,
    /// Identifies the record within its kind.
    pub key: Bytes,
    /// Order among the writes to this key.
    pub stamp: Stamp,
    /// Wall time in milliseconds at which it expires.
    pub expires_at_ms: i64,
    /// Content, encoded by the kind's table. May be a slice of a larger buffer: copy what is kept.
    pub body: Bytes,
}

/// A record before [`crate::Writer::put`] stamps it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    /// Type of the record.
    pub kind: Kind,
    /// Identifies the record within its kind.
    pub key: Bytes,
    /// See [`Stamp::rank`].
    pub rank: u32,
    /// Wall time in milliseconds. Raised to the expiry of the record that it replaces, if that is later.
    pub expires_at_ms: i64,
    /// Content, encoded by the kind's table.
    pub body: Bytes,
}

impl Record {
    /// Whether the record has expired at `now_ms`.
    #[must_use]
    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expires_at_ms <= now_ms
    }

    /// About as many bytes as it takes in a batch.
    pub(crate) fn size(&self) -> usize {
        self.key.len() + self.body.len() + 48
    }

    pub(crate) fn fingerprint(&self) -> u64 {
        fingerprint(key_hash(&self.key), self.stamp)
    }
}

/// The merge rule: the greater stamp wins.
#[cfg(test)]
pub(crate) fn join<'a>(a: &'a Record, b: &'a Record) -> &'a Record {
    if a.stamp >= b.stamp { a } else { b }
}

/// Hash of a key, the same on every node.
pub(crate) fn key_hash(key: &[u8]) -> u64 {
    xxh3_64(key)
}

/// Hash of a key and its stamp: digests are made of these, and nodes compare them.
pub(crate) fn fingerprint(key_hash: u64, stamp: Stamp) -> u64 {
    let mut bytes = [0; 28];
    bytes[..8].copy_from_slice(&key_hash.to_le_bytes());
    bytes[8..16].copy_from_slice(&stamp.hlc.to_le_bytes());
    bytes[16..24].copy_from_slice(&stamp.node.to_le_bytes());
    bytes[24..].copy_from_slice(&stamp.rank.to_le_bytes());
    xxh3_64(&bytes)
}

/// A record on the wire and on disk. An older reader skips fields it does not know.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct WireRecord {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(bytes = "bytes", tag = "2")]
    key: Bytes,
    #[prost(uint32, tag = "3")]
    rank: u32,
    #[prost(fixed64, tag = "4")]
    hlc: u64,
    #[prost(fixed64, tag = "5")]
    node: u64,
    #[prost(int64, tag = "6")]
    expires_at_ms: i64,
    #[prost(bytes = "bytes", tag = "7")]
    body: Bytes,
}

/// Many records in one entry of the log or one part of a push. A snapshot's last entry carries `count` alone. Field 3 is that of
/// `store/short.rs`. Field 4 is reserved: release 36facf8 reads short records of peers from it.
#[derive(Clone, PartialEq, Message)]
pub(crate) struct Batch {
    #[prost(message, repeated, tag = "1")]
    records: Vec<WireRecord>,
    #[prost(uint64, optional, tag = "2")]
    count: Option<u64>,
}

/// Size limit of a batch of more than one record.
pub(crate) const BATCH_BYTES: usize = 256 * 1024;

/// Encodes records into batches.
pub(crate) fn encode(records: &[Record]) -> Vec<Bytes> {
    split(records, |record| record).map(batch).collect()
}

/// Parts whose records have at most [`BATCH_BYTES`]. A larger record is a part of its own: if it is too large to be sent, no other record is
/// lost with it.
pub(crate) fn split<T>(
    mut items: &[T],
    record: impl Fn(&T) -> &Record,
) -> impl Iterator<Item = &[T]> {
    std::iter::from_fn(move || {
        let mut size = 0;
        let fitting = items.iter().take_while(|item| {
            size += record(item).size();
            size <= BATCH_BYTES
        });
        items.split_off(..fitting.count().max(1))
    })
}

/// One batch of these records.
pub(crate) fn batch<'a>(records: impl IntoIterator<Item = &'a Record>) -> Bytes {
    let records = records.into_iter().map(WireRecord::from).collect();
    Batch { records, count: None }.encode_to_vec().into()
}

/// The last entry of a snapshot of `count` records.
pub(crate) fn footer(count: u64) -> Vec<u8> {
    Batch { records: Vec::new(), count: Some(count) }.encode_to_vec()
}

/// Reads one batch.
/// # Errors
/// On bytes that are no batch.
pub(crate) fn decode(bytes: Bytes) -> Result<(Vec<Record>, Option<u64>), prost::DecodeError> {
    let batch = Batch::decode(bytes)?;
    Ok((batch.records.into_iter().map(Record::from).collect(), batch.count))
}

impl From<&Record> for WireRecord {
    fn from(record: &Record) -> Self {
        Self {
            kind: record.kind,
            key: record.key.clone(),
            rank: record.stamp.rank,
            hlc: record.stamp.hlc,
            node: record.stamp.node,
            expires_at_ms: record.expires_at_ms,
            body: record.body.clone(),
        }
    }
}

impl From<WireRecord> for Record {
    fn from(wire: WireRecord) -> Self {
        Self {
            kind: wire.kind,
            key: wire.key,
            stamp: Stamp { rank: wire.rank, hlc: wire.hlc, node: wire.node },
            expires_at_ms: wire.expires_at_ms,
            body: wire.body,
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Records as nodes write them: key and stamp determine the body.
    pub(crate) fn record() -> impl Strategy<Value = Record> {
        (1..6u32, 0..20u8, 0..2u32, 1..40u64, 1..4u64).prop_map(|(kind, key, rank, hlc, node)| {
            Record {
                kind,
                key: Bytes::from(vec![b'k', key]),
                stamp: Stamp { rank, hlc, node },
                expires_at_ms: 1_000_000,
                body: Bytes::from(format!("{kind}/{key}/{rank}/{hlc}/{node}")),
            }
        })
    }

    #[test]
    fn a_large_record_is_alone_in_its_batch() {
        let record = |length| Record {
            kind: kind::ALERT,
            key: Bytes::new(),
            stamp: Stamp::default(),
            expires_at_ms: 0,
            body: vec![0; length].into(),
        };
        let batches = encode(&[record(1), record(1), record(BATCH_BYTES), record(1)]);
        let counts: Vec<_> = batches.into_iter().map(|b| decode(b).unwrap().0.len()).collect();
        assert_eq!(counts, [2, 1, 1]);
    }

    #[test]
    fn fingerprints_differ_by_stamp() {
        let stamp = Stamp { rank: 0, hlc: 1, node: 1 };
        for other in
            [Stamp { rank: 1, ..stamp }, Stamp { hlc: 2, ..stamp }, Stamp { node: 2, ..stamp }]
        {
            assert_ne!(fingerprint(7, stamp), fingerprint(7, other));
        }
    }

    proptest! {
        #[test]
        fn join_does_not_depend_on_the_order(a in record(), b in record(), c in record()) {
            prop_assert_eq!(join(&a, &b).stamp, join(&b, &a).stamp);
            prop_assert_eq!(join(&a, &a), &a);
            prop_assert_eq!(join(join(&a, &b), &c).stamp, join(&a, join(&b, &c)).stamp);
        }

        #[test]
        fn what_was_encoded_is_read(records in proptest::collection::vec(record(), 0..50)) {
            let mut read = Vec::new();
            for batch in encode(&records) {
                read.extend(decode(batch).unwrap().0);
            }
            prop_assert_eq!(read, records);
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in proptest::collection::vec(any::<u8>(), 0..300)) {
            let _ = decode(Bytes::from(bytes));
        }
    }
}
