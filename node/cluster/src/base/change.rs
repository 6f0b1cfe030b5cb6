//! A record on its way to the log, with what the log needs to store it in short form.

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::record::{Record, key_hash};

/// A record that has been stored in its table.
#[derive(Clone, Debug)]
pub(crate) struct Change {
    pub(crate) record: Record,
    /// For kinds that are renewed: [`crate::Table::fixed_len`], and the [`fixed_hash`].
    pub(crate) fixed: Option<(usize, u64)>,
    /// It replaces no record.
    pub(crate) is_new: bool,
}

impl Change {
    pub(crate) fn new(record: Record, fixed_len: Option<usize>) -> Self {
        let fixed = fixed_len.and_then(|len| Some((len, fixed_hash(&record, len)?)));
        Self { record, fixed, is_new: false }
    }

    /// The body after its fixed part.
    pub(crate) fn rest(&self) -> Bytes {
        self.record.body.slice(self.fixed.map_or(0, |(len, _)| len)..)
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
    pub(crate) fn resent(key: u8, text: u8, now: i64, ends_at: i64) -> Record {
        Record {
            kind: 1,
            key: vec![key].into(),
            stamp: Stamp { rank: 0, hlc: from_ms(now * 1000), node: 7 },
            expires_at_ms: ends_at * 1000 + 1,
            body: [&[text; 400][..], &(ends_at * 1000).to_le_bytes()].concat().into(),
        }
    }

    /// Knows the bodies of [`resent`].
    fn fixed_len(body: &[u8]) -> Option<usize> {
        (body.len() == 408).then_some(400)
    }

    pub(crate) fn changes(records: &[Record]) -> Vec<Change> {
        records.iter().map(|record| Change::new(record.clone(), fixed_len(&record.body))).collect()
    }
}
