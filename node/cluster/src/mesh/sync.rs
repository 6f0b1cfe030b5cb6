//! Digest sync: two nodes compare digests and exchange the records that differ, over channels of messages.

use std::collections::{HashMap, HashSet};

use tokio::sync::mpsc;

use crate::base::keys::Keys;
use crate::base::record::{self, Kind, Record, kind};
use crate::core::Replica;
use crate::state::BUCKETS;
use crate::wire::message::{
    Message, Records, Root, SyncBuckets, SyncDone, SyncFingerprints, SyncRoots, Want,
};

/// Fingerprints (8 bytes each) after which a message ends; a bucket is never split.
const FINGERPRINTS_PER_MESSAGE: usize = 250_000;

/// Why a sync failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SyncError {
    /// The connection is gone.
    #[error("connection closed during a state sync")]
    Closed,
    /// The peer sent a message of another sort.
    #[error("unexpected message during a state sync")]
    Unexpected,
}

/// Result of a sync for the side that began it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Round {
    /// Received records that were newer.
    pub(crate) repaired: usize,
    /// Records sent to the peer.
    pub(crate) given: usize,
    /// Of each kind that differed: how many records were missing here.
    pub(crate) missing: Vec<(Kind, usize)>,
}

/// A kind comes before the kinds that refer to it. Milestones include the cutoffs of eviction.
fn order(kind: Kind) -> (usize, Kind) {
    let first = [kind::MILESTONE, kind::ALERT, kind::SILENCE, kind::LEDGER];

    (first.iter().position(|one| *one == kind).unwrap_or(first.len()), kind)
}

fn roots(replica: &dyn Replica) -> HashMap<Kind, u64> {
    replica.state().expire(replica.now_ms());
    replica.state().roots().into_iter().collect()
}

/// Runs a sync as the side that begins it. Afterwards each side has all records that the other one had at the start.
/// # Errors
/// [`SyncError`]; records merged until then stay.
pub(crate) async fn begin(
    replica: &dyn Replica,
    tx: &mpsc::Sender<Message>,
    rx: &mut mpsc::Receiver<Message>,
) -> Result<Round, SyncError> {
    let mut mine: Vec<Root> =
        roots(replica).into_iter().map(|(kind, root)| Root { kind, root }).collect();
    mine.sort_by_key(|root| order(root.kind));
    send(tx, Message::SyncRoots(SyncRoots { roots: mine })).await?;
    let mut theirs = Vec::new();
    loop {
        match rx.recv().await.ok_or(SyncError::Closed)? {
            Message::SyncBuckets(buckets) => theirs.push(buckets),
            Message::SyncDone(_) => break,
            _ => return Err(SyncError::Unexpected),
        }
    }
    theirs.sort_by_key(|buckets| order(buckets.kind));
    let mut round = Round::default();
    for buckets in theirs {
        begin_kind(replica, &buckets, &mut round, tx, rx).await?;
    }
    send(tx, Message::SyncDone(SyncDone { round: true })).await?;
    Ok(round)
}

async fn begin_kind(
    replica: &dyn Replica,
    theirs: &SyncBuckets,
    round: &mut Round,
    tx: &mpsc::Sender<Message>,
    rx: &mut mpsc::Receiver<Message>,
) -> Result<(), SyncError> {
    let kind = theirs.kind;
    let before = round.repaired;
    let mine = replica.state().buckets(kind);
    let theirs_at = |bucket: usize| theirs.digests.get(bucket).copied().unwrap_or(0);
    let differs: Vec<bool> =
        mine.iter().enumerate().map(|(bucket, digest)| *digest != theirs_at(bucket)).collect();
    let held = Held::new(replica, kind, &differs, |_| true);
    for question in held.questions(kind, &differs) {
        send(tx, Message::SyncFingerprints(question)).await?;
        let (mut wanted, mut theirs) = (HashSet::new(), HashSet::new());
        loop {
            match rx.recv().await.ok_or(SyncError::Closed)? {
                Message::Records(records) => {
                    let records = decode(records);
                    theirs.extend(records.iter().map(Record::fingerprint));
                    round.repaired += replica.receive(records);
                }
                Message::Want(want) => wanted.extend(want.fingerprints),
                Message::SyncDone(_) => break,
                _ => return Err(SyncError::Unexpected),
            }
        }
        round.given += send_records(replica, kind, held.keys_of(&wanted), &theirs, tx).await?;
    }
    round.missing.push((kind, round.repaired - before));
    Ok(())
}

/// This side's records in the buckets that differ.
struct Held {
    keys: Keys,
    /// Bucket, fingerprint and index of the key. Sorted, so a table's hash order has no effect.
    records: Vec<(usize, u64, usize)>,
}

impl Held {
    fn new(
        replica: &dyn Replica,
        kind: Kind,
        differs: &[bool],
        mut is_wanted: impl FnMut(u64) -> bool,
    ) -> Self {
        let (mut keys, mut records) = (Keys::default(), Vec::new());
        replica.state().each_fingerprint(kind, differs, &mut |bucket, fingerprint, key| {
            if is_wanted(fingerprint) {
                records.push((bucket, fingerprint, records.len()));
                keys.push(key);
            }
        });
        records.sort_unstable();
        Self { keys, records }
    }

    fn keys(&self) -> impl Iterator<Item = &[u8]> + Send {
        self.records.iter().map(|(_, _, place)| self.keys.get(*place))
    }

    fn keys_of(&self, fingerprints: &HashSet<u64>) -> impl Iterator<Item = &[u8]> + Send {
        let wanted = self.records.iter().filter(|(_, of, _)| fingerprints.contains(of));
        wanted.map(|(_, _, place)| self.keys.get(*place))
    }

    /// The differing buckets and their fingerprints, in messages of limited size.
    fn questions(&self, kind: Kind, differs: &[bool]) -> Vec<SyncFingerprints> {
        let mut records = self.records.iter().peekable();
        let mut all = Vec::new();
        let mut next = SyncFingerprints { kind, ..SyncFingerprints::default() };
        for bucket in (0..differs.len()).filter(|bucket| differs[*bucket]) {
            next.buckets.extend(u32::try_from(bucket));
            while let Some((_, fingerprint, _)) = records.next_if(|(of, _, _)| *of <= bucket) {
                next.fingerprints.push(*fingerprint);
            }
            if FINGERPRINTS_PER_MESSAGE <= next.fingerprints.len() {
                all.push(std::mem::replace(
                    &mut next,
                    SyncFingerprints { kind, ..SyncFingerprints::default() },
                ));
            }
        }
        if !next.buckets.is_empty() {
            all.push(next);
        }
        all
    }
}

/// Answers one message of a sync that the peer began; returns whether the sync is over.
/// # Errors
/// [`SyncError`].
pub(crate) async fn answer(
    replica: &dyn Replica,
    message: Message,
    tx: &mpsc::Sender<Message>,
) -> Result<bool, SyncError> {
    match message {
        Message::SyncRoots(theirs) => answer_roots(replica, theirs, tx).await?,
        Message::SyncFingerprints(theirs) => answer_fingerprints(replica, theirs, tx).await?,
        Message::Records(records) => {
            replica.receive(decode(records));
        }
        Message::SyncDone(done) => return Ok(done.round),
        _ => return Err(SyncError::Unexpected),
    }
    Ok(false)
}

async fn answer_roots(
    replica: &dyn Replica,
    theirs: SyncRoots,
    tx: &mpsc::Sender<Message>,
) -> Result<(), SyncError> {
    let mine = roots(replica);
    let theirs: HashMap<Kind, u64> =
        theirs.roots.into_iter().map(|root| (root.kind, root.root)).collect();
    let mut kinds: Vec<Kind> = mine.keys().chain(theirs.keys()).copied().collect();
    kinds.sort_unstable();
    kinds.dedup();
    for kind in kinds {
        let (mine, theirs) = (mine.get(&kind).copied(), theirs.get(&kind).copied());
        if mine.unwrap_or(0) != theirs.unwrap_or(0) {
            let digests = replica.state().buckets(kind);
            send(tx, Message::SyncBuckets(SyncBuckets { kind, digests })).await?;
        }
    }
    send(tx, Message::SyncDone(SyncDone { round: false })).await
}

/// Sends the records that the peer lacks and asks for those that this side lacks. Of two versions of a record both are sent, and merging decides.
async fn answer_fingerprints(
    replica: &dyn Replica,
    theirs: SyncFingerprints,
    tx: &mpsc::Sender<Message>,
) -> Result<(), SyncError> {
    let SyncFingerprints { kind, buckets, fingerprints } = theirs;
    let mut asked = vec![false; BUCKETS];
    for bucket in buckets {
        if let Some(asked) = usize::try_from(bucket).ok().and_then(|at| asked.get_mut(at)) {
            *asked = true;
        }
    }
    let mut unknown: HashSet<u64> = fingerprints.into_iter().collect();
    let lacking = Held::new(replica, kind, &asked, |fingerprint| !unknown.remove(&fingerprint));
    send_records(replica, kind, lacking.keys(), &HashSet::new(), tx).await?;
    if !unknown.is_empty() {
        let mut fingerprints = Vec::from_iter(unknown);
        fingerprints.sort_unstable();
        send(tx, Message::Want(Want { fingerprints })).await?;
    }
    send(tx, Message::SyncDone(SyncDone { round: false })).await
}

/// Sends the current records of these keys, except those that came from the peer; returns how many.
async fn send_records(
    replica: &dyn Replica,
    kind: Kind,
    keys: impl Iterator<Item = &[u8]> + Send,
    theirs: &HashSet<u64>,
    tx: &mpsc::Sender<Message>,
) -> Result<usize, SyncError> {
    let mut records = keys
        .filter_map(|key| replica.state().read(kind, key))
        .filter(|record| !theirs.contains(&record.fingerprint()));
    let mut given = 0;
    loop {
        let (mut step, mut bytes) = (Vec::new(), 0);
        while bytes < record::BATCH_BYTES / 2
            && let Some(record) = records.next()
        {
            bytes += record.size();
            step.push(record);
        }

        if step.is_empty() {
            return Ok(given);
        }
        given += step.len();
        for batch in record::encode(&step) {
            send(tx, Message::Records(Records { batch })).await?;
        }
    }
}

/// An unreadable batch is skipped; the next sync finds the difference again.
fn decode(records: Records) -> Vec<Record> {
    record::decode(records.batch).map_or_default(|(records, _)| records)
}

async fn send(tx: &mpsc::Sender<Message>, message: Message) -> Result<(), SyncError> {
    tx.send(message).await.map_err(|_| SyncError::Closed)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::base::record::Draft;
    use crate::base::record::tests::record;
    use crate::state::State;
    use proptest::prelude::*;
    use tocsin_service::metrics::Registry;

    struct SyncNode {
        state: State,
        now_ms: i64,
    }

    impl SyncNode {
        fn new(node: u64) -> Self {
            Self { state: State::new(node, Vec::new(), &Registry::new()), now_ms: 10 }
        }
    }

    impl Replica for SyncNode {
        fn state(&self) -> &State {
            &self.state
        }
        fn now_ms(&self) -> i64 {
            self.now_ms
        }
        fn receive(&self, records: Vec<Record>) -> usize {
            self.state.merge_all(records, self.now_ms).len()
        }
    }

    /// One sync, and the number of messages to the answering side.
    fn sync(a: &SyncNode, b: &SyncNode) -> (Round, usize) {
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        runtime.block_on(async {
            let (to_b, mut at_b) = mpsc::channel(4);
            let (to_a, mut at_a) = mpsc::channel(4);
            let responder = async {
                let mut messages = 0;
                while let Some(message) = at_b.recv().await {
                    messages += 1;
                    if answer(b, message, &to_a).await.unwrap() {
                        break;
                    }
                }
                messages
            };
            let (round, messages) = tokio::join!(begin(a, &to_b, &mut at_a), responder);
            (round.unwrap(), messages)
        })
    }

    fn fill(node: &SyncNode, kind: Kind, keys: std::ops::Range<u32>) {
        node.state.write(node.now_ms, |writer| {
            for key in keys {
                let key = Bytes::from(key.to_be_bytes().to_vec());
                let body = Bytes::from(vec![7; 100]);
                writer.put(Draft { kind, key, rank: 0, expires_at_ms: 1_000, body });
            }
        });
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]
        #[test]
        fn sync_repairs_whatever_was_lost(records in proptest::collection::vec(record(), 1..60), received in proptest::collection::vec(0u8..8, 60)) {
            let nodes = [SyncNode::new(1), SyncNode::new(2), SyncNode::new(3)];
            for (record, received) in records.iter().zip(&received) {
                for (bit, node) in nodes.iter().enumerate() {
                    if received & (1 << bit) != 0 {
                        node.receive(vec![record.clone(), record.clone()]);
                    }
                }
            }
            sync(&nodes[0], &nodes[1]);
            sync(&nodes[1], &nodes[2]);
            sync(&nodes[2], &nodes[0]);
            let wanted = nodes[0].state.roots();
            for node in &nodes[1..] {
                for (kind, root) in node.state.roots() {
                    let of = wanted.iter().find(|(of, _)| *of == kind).map_or(0, |(_, root)| *root);
                    prop_assert_eq!(of, root);
                }
            }
        }
    }

    #[test]
    fn an_empty_node_gets_everything() {
        let (a, b) = (SyncNode::new(1), SyncNode::new(2));
        fill(&b, 1, 0..30_000);
        fill(&b, 3, 0..5);
        let (round, _) = sync(&a, &b);
        assert_eq!((round.repaired, round.given), (30_005, 0));
        assert_eq!(round.missing, [(1, 30_000), (3, 5)]);
        assert_eq!(a.state.roots(), b.state.roots());
        fill(&a, 2, 0..25_000);
        let (round, _) = sync(&a, &b);
        assert_eq!((round.repaired, round.given), (0, 25_000));
        assert_eq!(a.state.roots(), b.state.roots());
    }

    #[test]
    fn equal_nodes_exchange_two_messages() {
        let (a, b) = (SyncNode::new(1), SyncNode::new(2));
        fill(&a, 1, 0..1_000);
        sync(&a, &b);
        let (round, messages) = sync(&a, &b);
        assert_eq!((round, messages), (Round::default(), 2));
    }

    #[test]
    fn the_newer_record_goes_both_ways() {
        let (a, b) = (SyncNode::new(1), SyncNode::new(2));
        fill(&a, 1, 0..10);
        sync(&a, &b);
        fill(&a, 1, 0..3);
        fill(&b, 1, 7..10);
        let (round, _) = sync(&a, &b);
        assert_eq!((round.repaired, round.given), (3, 3));
        assert_eq!(a.state.roots(), b.state.roots());
    }

    #[test]
    fn what_expired_on_one_side_is_no_divergence() {
        let (a, mut b) = (SyncNode::new(1), SyncNode::new(2));
        fill(&a, 1, 0..10);
        b.now_ms = 2_000;
        sync(&a, &b);
        assert!(b.state.roots().iter().all(|(_, root)| *root == 0));
    }
}
