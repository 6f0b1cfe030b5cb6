//! The batches of a push. A record that only moves the end of the one before is sent short: the peer takes the fixed part from its own record.
//!
//! A short record names that part by its hash. A stamp would not do: two nodes may renew the same one, and a table may adjust what it is given.

use bytes::{Bytes, BytesMut};
use prost::Message;

use crate::base::change::{Change, fixed_hash};
use crate::base::record::{self, BATCH_BYTES, Kind, Record, Stamp, WireRecord};
use crate::state::State;

/// The same records in both forms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PushBatch {
    pub(crate) whole: Bytes,
    /// `None` if no record is a repeat.
    pub(crate) short: Option<Bytes>,
}

/// A [`record::Batch`] for peers that read short records.
#[derive(Message)]
struct MixedBatch {
    #[prost(message, repeated, tag = "1")]
    whole: Vec<WireRecord>,
    #[prost(message, repeated, tag = "4")]
    repeats: Vec<Repeat>,
}

/// A short record. The node of its stamp is the sender.
#[derive(Message)]
struct Repeat {
    #[prost(uint32, tag = "1")]
    kind: Kind,
    #[prost(bytes = "bytes", tag = "2")]
    key: Bytes,
    #[prost(uint64, tag = "3")]
    fixed_len: u64,
    #[prost(fixed64, tag = "4")]
    fixed_hash: u64,
    #[prost(fixed64, tag = "5")]
    hlc: u64,
    #[prost(int64, tag = "6")]
    expires_at_ms: i64,
    #[prost(bytes = "bytes", tag = "7")]
    rest: Bytes,
}

/// Batches are cut by the size of whole records, which is what a peer makes of them.
pub(crate) fn encode(changes: &[Change]) -> Vec<PushBatch> {
    let batch = |changes: &[Change]| PushBatch {
        whole: record::batch(changes.iter().map(|change| &change.record)),
        short: changes.iter().any(|change| change.is_repeat).then(|| shorten(changes)),
    };
    record::split(changes, |change| &change.record).map(batch).collect()
}

fn shorten(changes: &[Change]) -> Bytes {
    let mut batch = MixedBatch { whole: Vec::new(), repeats: Vec::with_capacity(changes.len()) };
    for change @ Change { record, renewal, is_repeat, .. } in changes {
        match renewal.filter(|_| *is_repeat) {
            None => batch.whole.push(record.into()),
            Some((renewal, fixed_hash)) => batch.repeats.push(Repeat {
                kind: record.kind,
                key: record.key.clone(),
                fixed_len: renewal.fixed_len as u64,
                fixed_hash,
                hlc: record.stamp.hlc,
                expires_at_ms: record.expires_at_ms,
                rest: change.rest(),
            }),
        }
    }
    batch.encode_to_vec().into()
}

/// The records of a push.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Pushed {
    pub(crate) records: Vec<Record>,
    /// Some short ones are left out: this node does not have what they repeat.
    pub(crate) lacks_base: bool,
}

/// Reads batches of either form. `sender`: the hash of its id.
pub(crate) fn decode(batches: Vec<Bytes>, sender: u64, state: &State) -> Pushed {
    let mut pushed = Pushed::default();
    // Records of an unreadable batch come with the next digest sync.
    for batch in batches.into_iter().filter_map(|batch| MixedBatch::decode(batch).ok()) {
        pushed.records.extend(batch.whole.into_iter().map(Record::from));
        let size = batch.repeats.iter().map(Repeat::body_len).fold(0, usize::saturating_add);
        let mut bodies = BytesMut::with_capacity(size.min(BATCH_BYTES));
        for repeat in batch.repeats {
            let base = state.read(repeat.kind, &repeat.key);
            match base.and_then(|base| repeat.on(&base, sender, &mut bodies)) {
                Some(record) => pushed.records.push(record),
                None => pushed.lacks_base = true,
            }
        }
    }
    pushed
}

impl Repeat {
    fn fixed_len(&self) -> usize {
        usize::try_from(self.fixed_len).unwrap_or(usize::MAX)
    }

    fn body_len(&self) -> usize {
        self.fixed_len().saturating_add(self.rest.len())
    }

    /// The whole record, if `base` has its fixed part. Its body is cut from `bodies`, which the log's thread frees at once.
    fn on(self, base: &Record, node: u64, bodies: &mut BytesMut) -> Option<Record> {
        fixed_hash(base, self.fixed_len()).filter(|hash| *hash == self.fixed_hash)?;
        bodies.extend_from_slice(&base.body[..self.fixed_len()]);
        bodies.extend_from_slice(&self.rest);
        let Self { kind, key, hlc, expires_at_ms, .. } = self;
        let stamp = Stamp { hlc, node, ..base.stamp };
        Some(Record { kind, key, stamp, expires_at_ms, body: bodies.split().freeze() })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use tocsin_service::metrics::Registry;

    use super::*;
    use crate::base::change::tests::{changes, repeated};

    /// A peer with these records.
    fn peer(records: &[Record]) -> State {
        let state = State::new(1, Vec::new(), &Registry::new());
        state.merge_all(records.to_vec(), 0);
        state
    }

    /// One batch of a new record and a repeat.
    fn batch(new: &Record, repeat: &Record) -> PushBatch {
        let mut changes = changes(&[new.clone(), repeat.clone()]);
        changes[1].is_repeat = true;
        encode(&changes).remove(0)
    }

    #[test]
    fn a_peer_with_the_same_fixed_part_reads_both_forms_alike() {
        let (new, repeat) = (repeated(0, 0, 60, 300), repeated(1, 0, 60, 300));
        let PushBatch { whole, short } = batch(&new, &repeat);
        assert!(short.as_ref().unwrap().len() + 380 < whole.len());
        assert_eq!(record::decode(whole.clone()).unwrap().0, [new.clone(), repeat.clone()]);
        let peer = peer(&[repeated(1, 0, 1, 240)]);
        let expected = Pushed { records: vec![new, repeat], lacks_base: false };
        assert_eq!(decode(vec![whole], 7, &peer), expected);
        assert_eq!(decode(Vec::from_iter(short), 7, &peer), expected);
    }

    #[test]
    fn a_peer_without_the_record_or_with_another_lacks_the_base() {
        let (new, base) = (repeated(0, 0, 60, 300), repeated(1, 0, 1, 240));
        let short = batch(&new, &repeated(1, 0, 60, 300)).short.unwrap();
        for other in [
            repeated(2, 0, 1, 240),
            repeated(1, 9, 1, 240),
            Record { body: base.body.slice(..399), ..base.clone() },
            Record { stamp: Stamp { rank: 1, ..base.stamp }, ..base },
        ] {
            let expected = Pushed { records: vec![new.clone()], lacks_base: true };
            assert_eq!(decode(vec![short.clone()], 7, &peer(&[other])), expected);
        }
    }

    proptest! {
        #[test]
        fn no_short_record_makes_the_reader_panic(fixed_len: u64, near in 0..500u64, hash: u64) {
            let peer = peer(&[repeated(1, 0, 1, 240)]);
            let repeat = |fixed_len| Repeat { kind: 1, key: vec![1].into(), fixed_len, fixed_hash: hash, ..Repeat::default() };
            let batch = MixedBatch { whole: Vec::new(), repeats: [fixed_len, near].map(repeat).into() };
            let pushed = decode(vec![batch.encode_to_vec().into()], 7, &peer);
            prop_assert_eq!(pushed, Pushed { records: Vec::new(), lacks_base: true });
        }
    }
}
