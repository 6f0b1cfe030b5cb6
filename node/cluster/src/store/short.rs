//! Short records, which format 2 adds to segments of the log: a record that only moves the end of an earlier one in its segment is written as
//! the number of that one, its own stamp and the last bytes of its body. Whole records are as in format 1.

use bytes::Bytes;
use hashbrown::HashMap;
use prost::Message;

use crate::base::change::Change;
use crate::base::record::{self, Record, Stamp};

/// What format 2 adds to a [`record::Batch`].
#[derive(Message)]
struct ShortBatch {
    #[prost(message, repeated, tag = "3")]
    records: Vec<ShortRecord>,
}

/// Kind, key, rank and the first `fixed_len` bytes of the body are those of the base.
#[derive(Message)]
struct ShortRecord {
    /// Which whole record of the segment, counted from 0.
    #[prost(uint32, tag = "1")]
    base: u32,
    #[prost(uint64, tag = "2")]
    fixed_len: u64,
    #[prost(fixed64, tag = "3")]
    hlc: u64,
    #[prost(fixed64, tag = "4")]
    node: u64,
    #[prost(int64, tag = "5")]
    expires_at_ms: i64,
    #[prost(bytes = "bytes", tag = "6")]
    rest: Bytes,
}

/// Encodes the records of one segment.
#[derive(Default)]
pub(super) struct ShortWriter {
    /// The numbers of whole records, by the hash of their fixed part.
    bases: HashMap<u64, u32>,
    /// Whole records so far.
    count: u32,
}

impl ShortWriter {
    /// The batches of these records; all of them must be appended to the segment.
    pub(super) fn encode(&mut self, changes: impl IntoIterator<Item = Change>) -> Vec<Bytes> {
        let (mut records, mut short) = (Vec::new(), ShortBatch::default());
        for change in changes {
            match self.shorten(&change) {
                Some(record) => short.records.push(record),
                None => {
                    self.count += 1;
                    records.push(change.record);
                }
            }
        }
        let mut batches = record::encode(&records);
        if !short.records.is_empty() {
            let mut last = Vec::from(batches.pop().unwrap_or_default());
            last.extend(short.encode_to_vec());
            batches.push(last.into());
        }
        batches
    }

    /// `None`: the record is written whole, and is a base from now on.
    fn shorten(&mut self, change: &Change) -> Option<ShortRecord> {
        let Record { stamp: Stamp { hlc, node, .. }, expires_at_ms, .. } = change.record;
        let (fixed_len, hash) = change.fixed?;
        let Some(&base) = self.bases.get(&hash) else {
            self.bases.insert(hash, self.count);
            return None;
        };

        let fixed_len = fixed_len as u64;
        Some(ShortRecord { base, fixed_len, hlc, node, expires_at_ms, rest: change.rest() })
    }
}

/// Reads the short records of one segment. It takes two passes, so that no whole record is kept meanwhile.
#[derive(Default)]
pub(super) struct ShortReader {
    /// By the number of their base.
    newest: HashMap<u32, ShortRecord>,
    /// Whole records so far in the second pass.
    count: u32,
}

impl ShortReader {
    /// First pass: keeps the short records of a batch; answers whether it could be read.
    pub(super) fn collect(&mut self, batch: Bytes) -> bool {
        let Ok(batch) = ShortBatch::decode(batch) else { return false };
        for short in batch.records {
            // Writes may reach the log in another order than that of their stamps.
            let is_older = |known: &ShortRecord| (known.hlc, known.node) < (short.hlc, short.node);
            if self.newest.get(&short.base).is_none_or(is_older) {
                let rest = Bytes::copy_from_slice(&short.rest);
                self.newest.insert(short.base, ShortRecord { rest, ..short });
            }
        }
        true
    }

    /// Second pass, for each whole record in turn: the newest record that renews it.
    pub(super) fn renewed(&mut self, base: Record) -> Option<Record> {
        let number = self.count;
        self.count += 1;
        let ShortRecord { fixed_len, hlc, node, expires_at_ms, rest, .. } =
            self.newest.get(&number)?;
        let body = [base.body.get(..usize::try_from(*fixed_len).ok()?)?, rest].concat().into();
        let stamp = Stamp { hlc: *hlc, node: *node, ..base.stamp };
        let record = Record { stamp, expires_at_ms: *expires_at_ms, body, ..base };
        self.newest.remove(&number);
        Some(record)
    }

    /// Whether no short record waits for its base.
    pub(super) fn is_empty(&self) -> bool {
        self.newest.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::base::change::tests::{changes, resent};

    fn batches(writes: &[Vec<Record>]) -> Vec<Bytes> {
        let mut writer = ShortWriter::default();
        writes.iter().flat_map(|records| writer.encode(changes(records))).collect()
    }

    fn whole_records(batches: &[Bytes]) -> Vec<Record> {
        batches.iter().flat_map(|batch| record::decode(batch.clone()).unwrap().0).collect()
    }

    fn newest(records: impl IntoIterator<Item = Record>) -> BTreeMap<Bytes, Record> {
        let mut records = Vec::from_iter(records);
        records.sort_by_key(|record| record.stamp);
        records.into_iter().map(|record| (record.key.clone(), record)).collect()
    }

    /// Which of the writes of one key, each `(text, now, ends_at)`, are short.
    #[track_caller]
    fn check(writes: &[(u8, i64, i64)], expected: &str) {
        let write = |&(text, now, ends_at)| vec![resent(0, text, now, ends_at)];
        let batches = batches(&Vec::from_iter(writes.iter().map(write)));
        let sign = |batch: &Bytes| if batch.len() < 400 { 's' } else { 'W' };
        assert_eq!(String::from_iter(batches.iter().map(sign)), expected);
    }

    #[test]
    fn every_resend_is_short_whatever_its_end() {
        let resends = Vec::from_iter((0..7).map(|minute| (0, minute * 60, minute * 60 + 240)));
        check(&resends, "Wssssss");
        check(&[(0, 0, 240), (0, 1, 200), (0, 300, 7200)], "Wss");
    }

    #[test]
    fn another_text_is_written_whole() {
        check(&[(0, 0, 240), (1, 1, 241), (1, 2, 242)], "WWs");
    }

    proptest! {
        #[test]
        fn any_start_of_a_segment_gives_the_newest_records_of_its_writes(
            writes in proptest::collection::vec(
                proptest::collection::vec((0..3u8, 0..2u8, 0..30i64, 0..400i64), 1..4), 0..30)
        ) {
            // Stamps differ, and are not in the order of the writes.
            let mut node = 0;
            let mut record = |(key, text, now, ends_at)| {
                let mut record = resent(key, text, now, ends_at);
                node += 1;
                record.stamp.node = node;
                record
            };
            let writes: Vec<Vec<_>> =
                writes.into_iter().map(|one| one.into_iter().map(&mut record).collect()).collect();
            let batches = batches(&writes);
            for end in 0..=writes.len() {
                let mut reader = ShortReader::default();
                prop_assert!(batches[..end].iter().all(|batch| reader.collect(batch.clone())));
                let whole = whole_records(&batches[..end]);
                let renewed: Vec<_> = whole.iter().filter_map(|base| reader.renewed(base.clone())).collect();
                prop_assert!(reader.is_empty());
                prop_assert_eq!(newest([whole, renewed].concat()), newest(writes[..end].concat()));
            }
        }

        #[test]
        fn no_bytes_make_the_reader_panic(bytes in proptest::collection::vec(0..40u8, 0..40)) {
            let mut reader = ShortReader::default();
            let length = u8::try_from(bytes.len()).unwrap();
            reader.collect([&[3 << 3 | 2, length][..], &bytes].concat().into());
            reader.renewed(Record { body: Bytes::new(), ..resent(0, 0, 0, 0) });
        }
    }
}
