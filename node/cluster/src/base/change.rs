//! A record on its way to the log, with what the log needs to store it in short form.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::record::{Record, key_hash};

/// The part of a record that its writer repeats to move its end; the log then gets little more than the rest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// Bytes at the start of the body that such a repeat leaves as they are.
    pub fixed_len: usize,
    /// Wall time in milliseconds until which the record holds without a repeat.
    pub ends_at_ms: i64,
}

/// A record that has been stored in its table.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) record: Record,
    /// For kinds that are renewed, with its [`fixed_hash`].
    pub(crate) renewal: Option<(Renewal, u64)>,
    /// It replaces no record.
    pub(crate) is_new: bool,
}

impl Change {
    pub(crate) fn new(record: Record, renewal: Option<Renewal>) -> Self {
        let renewal = renewal.and_then(|one| Some((one, fixed_hash(&record, one.fixed_len)?)));
        Self { record, renewal, is_new: false }
    }

    /// The body after its fixed part.
    pub(crate) fn rest(&self) -> Bytes {
        self.record.body.slice(self.renewal.map_or(0, |(renewal, _)| renewal.fixed_len)..)
    }
}

/// Hash of all that a short record leaves to its base: kind, key, rank and so many bytes of the body.
pub(crate) fn fixed_hash(record: &Record, fixed_len: usize) -> Option<u64> {
    let kind_and_rank = u64::from(record.kind) << 32 | u64::from(record.stamp.rank);
    Some(xxh3_64_with_seed(record.body.get(..fixed_len)?, key_hash(&record.key) ^ kind_and_rank))
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use crate::base::hlc::from_ms;
    use crate::base::record::Stamp;

    /// A record whose body is a text and its end, written at `now`; both in seconds.
    pub(crate) fn repeated(key: u8, text: u8, now: i64, ends_at: i64) -> Record {
        Record {
            kind: 1,
            key: vec![key].into(),
            stamp: Stamp { rank: 0, hlc: from_ms(now * 1000), node: 7 },
            expires_at_ms: ends_at * 1000 + 1,
            body: [&[text; 400][..], &(ends_at * 1000).to_le_bytes()].concat().into(),
        }
    }

    /// Knows the bodies of [`repeated`].
    pub(crate) fn renewal(body: &[u8]) -> Option<Renewal> {
        let ends_at_ms = i64::from_le_bytes(body.get(400..)?.try_into().ok()?);
        Some(Renewal { fixed_len: 400, ends_at_ms })
    }

    pub(crate) fn changes(records: &[Record]) -> Vec<Change> {
        records.iter().map(|record| Change::new(record.clone(), renewal(&record.body))).collect()
    }
}
