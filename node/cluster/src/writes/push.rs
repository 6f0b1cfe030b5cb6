//! Records queued for a peer, and the writes that wait for its acknowledgement.

use std::collections::{BTreeMap, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bytes::Bytes;
use tocsin_service::metrics::Counter;
use tokio::sync::Notify;

use super::batch::PushBatch;
use super::wait::Wait;
use crate::base::lock::lock;
use crate::base::mono;
use crate::base::record::Kind;

/// A longer queue is dropped; a digest sync sends what it held.
const QUEUE_BYTES: usize = 64 * 1024 * 1024;
/// The same limit in batches.
const QUEUE_BATCHES: usize = 200_000;
/// While the batches that were sent short and are not acknowledged have more in their whole form, further ones are sent whole.
const SENT_SHORT_BYTES: usize = 8 * 1024 * 1024;
/// A peer that lacked the base of a short record gets whole ones for so long: it may lack many.
const WHOLE_FOR: Duration = Duration::from_secs(1);

/// The queue to one peer.
pub(crate) struct Link {
    pub(crate) id: String,
    live: AtomicBool,
    /// Woken when something is to be sent.
    pub(crate) wake: Notify,
    /// Woken when a digest sync is due.
    pub(crate) sync_wake: Notify,
    inner: Mutex<SendQueue>,
    /// Records dropped by an overflow.
    pruned: Arc<Counter>,
}

#[derive(Default)]
struct SendQueue {
    open: bool,
    seq: u64,
    queue: VecDeque<(u64, PushBatch)>,
    /// Of the whole form, as all sizes here.
    bytes: usize,
    /// The whole form of batches that were sent short, until they are acknowledged.
    sent_short: VecDeque<(u64, Bytes)>,
    sent_short_bytes: usize,
    whole_until: Duration,
    waits: VecDeque<(u64, Arc<Wait>)>,
    /// Waits whose records were dropped with a connection. They end at their timeout, or when the peer is no longer live.
    lost: Vec<Arc<Wait>>,
    /// Unacknowledged writes and when they were queued, oldest first.
    unacked: VecDeque<(u64, Duration)>,
    sync_requested: bool,
    /// What the last digest sync found missing here, by kind.
    missing: BTreeMap<Kind, usize>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct LinkFacts {
    pub(crate) queued_bytes: usize,
    pub(crate) queued: usize,
    pub(crate) lag: Duration,
    pub(crate) missing: Vec<(Kind, usize)>,
}

impl Link {
    pub(crate) fn new(id: &str, pruned: Arc<Counter>) -> Self {
        Self {
            id: id.to_owned(),
            live: AtomicBool::new(false),
            wake: Notify::new(),
            sync_wake: Notify::new(),
            inner: Mutex::default(),
            pruned,
        }
    }

    /// Queues records from now on. Called before dialling: the peer must get everything written once it sees this node.
    pub(crate) fn open(&self) {
        let mut inner = lock(&self.inner);
        inner.open = true;
        inner.sync_requested = true;
    }

    /// The connection has ended: the next digest sync sends what it lost.
    pub(crate) fn reset(&self) {
        let mut inner = lock(&self.inner);
        inner.open = false;
        inner.forget();
    }

    pub(crate) fn set_live(&self, live: bool) {
        self.live.store(live, Ordering::Relaxed);
        if !live {
            let mut inner = lock(&self.inner);
            let waits = std::mem::take(&mut inner.waits);
            let lost = std::mem::take(&mut inner.lost);
            drop(inner);
            waits.into_iter().map(|(_, wait)| wait).chain(lost).for_each(|wait| wait.peer_gone());
        }
    }

    pub(crate) fn is_live(&self) -> bool {
        self.live.load(Ordering::Relaxed)
    }

    /// Whether a write should wait for this peer: live, with no write unacknowledged for `bound`. A connection that has just ended does not
    /// matter: the peer comes back or is found dead.
    pub(crate) fn answers(&self, now: Duration, bound: Duration) -> bool {
        self.is_live() && {
            let inner = lock(&self.inner);
            let lag = inner.unacked.front().map(|(_, at)| now.saturating_sub(*at));
            lag.is_none_or(|lag| lag < bound)
        }
    }

    /// Queues encoded records; `wait` is notified when the peer has them.
    pub(crate) fn push(&self, batches: &[PushBatch], wait: Option<Arc<Wait>>) {
        let mut inner = lock(&self.inner);
        if !inner.open {
            inner.lost.extend(wait);
            return;
        }
        self.enqueue(inner, batches.iter().cloned(), wait);
    }

    /// The peer lacks the base of a short record: all that may be meant is queued again, whole, and its writes wait for that. The peer says so
    /// before it acknowledges.
    pub(crate) fn resend_whole(&self, now: Duration) {
        let mut inner = lock(&self.inner);
        inner.whole_until = now + WHOLE_FOR;
        inner.sent_short_bytes = 0;
        let sent = std::mem::take(&mut inner.sent_short);
        if sent.is_empty() {
            return;
        }
        let was_whole = |(seq, _): &(u64, _)| sent.binary_search_by_key(seq, |one| one.0).is_err();
        let again: VecDeque<_>;
        (inner.waits, again) = std::mem::take(&mut inner.waits).into_iter().partition(was_whole);
        let batches = sent.into_iter().map(|(_, whole)| PushBatch { whole, short: None });
        self.enqueue(inner, batches, again.into_iter().map(|(_, wait)| wait));
    }

    fn enqueue(
        &self,
        mut inner: MutexGuard<'_, SendQueue>,
        batches: impl Iterator<Item = PushBatch>,
        waits: impl IntoIterator<Item = Arc<Wait>>,
    ) {
        inner.seq += 1;
        let seq = inner.seq;
        for batch in batches {
            inner.bytes += batch.whole.len();
            inner.queue.push_back((seq, batch));
        }
        inner.unacked.push_back((seq, mono::now()));
        inner.waits.extend(waits.into_iter().map(|wait| (seq, wait)));
        if QUEUE_BYTES < inner.bytes || QUEUE_BATCHES < inner.queue.len() {
            self.pruned.add(inner.queue.len() as u64);
            inner.forget();
            inner.sync_requested = true;
            self.sync_wake.notify_one();
        }
        drop(inner);
        self.wake.notify_one();
    }

    /// Takes batches of about `bytes`, with the number to acknowledge. `reads_short`: what the peer has said on the connection that gets them.
    pub(crate) fn take(&self, bytes: usize, reads_short: bool) -> Option<(u64, Vec<Bytes>)> {
        let mut inner = lock(&self.inner);
        let may_be_short = reads_short
            && inner.sent_short_bytes < SENT_SHORT_BYTES
            && inner.whole_until <= mono::now();
        let (mut taken, mut size, mut last) = (Vec::new(), 0, 0);
        while let Some((seq, batch)) = inner.queue.pop_front() {
            if !taken.is_empty() && bytes < size + batch.whole.len() {
                inner.queue.push_front((seq, batch));
                break;
            }
            (size, last) = (size + batch.whole.len(), seq);
            taken.push(inner.send(seq, batch, may_be_short));
        }
        // A write is complete with its last batch.
        if inner.queue.front().is_some_and(|(seq, _)| *seq == last) {
            last -= 1;
        }
        inner.bytes = inner.bytes.saturating_sub(size);
        (!taken.is_empty()).then_some((last, taken))
    }

    /// The peer has everything up to `seq`.
    pub(crate) fn acked(&self, seq: u64) {
        let mut done = Vec::new();
        {
            let mut inner = lock(&self.inner);
            while inner.unacked.front().is_some_and(|(of, _)| *of <= seq) {
                inner.unacked.pop_front();
            }
            while inner.sent_short.front().is_some_and(|(of, _)| *of <= seq)
                && let Some((_, whole)) = inner.sent_short.pop_front()
            {
                inner.sent_short_bytes -= whole.len();
            }
            while inner.waits.front().is_some_and(|(of, _)| *of <= seq) {
                done.extend(inner.waits.pop_front());
            }
        }
        done.into_iter().for_each(|(_, wait)| wait.acked());
    }

    /// Whether a digest sync was requested; clears the request.
    pub(crate) fn take_sync_request(&self) -> bool {
        std::mem::take(&mut lock(&self.inner).sync_requested)
    }

    /// Requests a digest sync.
    pub(crate) fn request_sync(&self) {
        lock(&self.inner).sync_requested = true;
        self.sync_wake.notify_one();
    }

    /// A digest sync is done; a kind that did not differ lacked nothing.
    pub(crate) fn synced(&self, missing: &[(Kind, usize)]) {
        let mut inner = lock(&self.inner);
        inner.missing.values_mut().for_each(|count| *count = 0);
        inner.missing.extend(missing.iter().copied());
    }

    pub(crate) fn facts(&self, now: Duration) -> LinkFacts {
        let inner = lock(&self.inner);
        let lag = inner.unacked.front().map(|(_, at)| now.saturating_sub(*at));
        LinkFacts {
            queued_bytes: inner.bytes,
            queued: inner.queue.len(),
            lag: lag.unwrap_or_default(),
            missing: inner.missing.iter().map(|(kind, count)| (*kind, *count)).collect(),
        }
    }
}

impl SendQueue {
    /// The form in which a batch is sent.
    fn send(&mut self, seq: u64, batch: PushBatch, may_be_short: bool) -> Bytes {
        let Some(short) = batch.short.filter(|_| may_be_short) else { return batch.whole };
        self.sent_short_bytes += batch.whole.len();
        self.sent_short.push_back((seq, batch.whole));
        short
    }

    fn forget(&mut self) {
        self.queue.clear();
        self.bytes = 0;
        self.sent_short.clear();
        self.sent_short_bytes = 0;
        self.unacked.clear();
        let waits = std::mem::take(&mut self.waits);
        self.lost.extend(waits.into_iter().map(|(_, wait)| wait));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::writes::wait::Need;

    fn batch(size: usize) -> Vec<PushBatch> {
        vec![PushBatch { whole: vec![0; size].into(), short: None }]
    }

    /// Its short form has one byte.
    fn repeat(size: usize) -> [PushBatch; 1] {
        [PushBatch { whole: vec![0; size].into(), short: Some(vec![0].into()) }]
    }

    /// Number and lengths of all that is sent next to a peer that reads short records.
    fn take_all(link: &Link) -> Option<(u64, Vec<usize>)> {
        let (seq, batches) = link.take(usize::MAX, true)?;
        Some((seq, batches.iter().map(Bytes::len).collect()))
    }

    fn open() -> Link {
        let link = Link::new("b", Arc::default());
        link.open();
        link.set_live(true);
        link
    }

    #[test]
    fn an_ack_ends_what_it_covers() {
        let link = open();
        let (first, mut first_outcome) = Wait::new(Need::Log, 1, 1, 1);
        let (second, mut second_outcome) = Wait::new(Need::Log, 1, 1, 1);
        link.push(&batch(10), Some(first));
        link.push(&batch(10), Some(second));
        assert_eq!(link.take(1, true), Some((1, vec![vec![0; 10].into()])));
        link.acked(1);
        assert!(first_outcome.try_recv().is_ok());
        assert!(second_outcome.try_recv().is_err());
    }

    #[test]
    fn a_write_in_two_batches_is_acked_with_its_second() {
        let link = open();
        link.push(&[batch(10), batch(10)].concat(), None);
        assert_eq!(link.take(15, true).unwrap().0, 0);
        assert_eq!(link.take(15, true).unwrap().0, 1);
        assert_eq!(link.take(15, true), None);
    }

    #[test]
    fn a_peer_that_reads_no_short_records_gets_whole_ones() {
        let link = open();
        link.push(&repeat(10), None);
        assert_eq!(link.take(100, false), Some((1, vec![vec![0; 10].into()])));
    }

    #[test]
    fn a_write_whose_base_the_peer_lacks_waits_for_its_whole_form() {
        let link = open();
        link.push(&repeat(10), None);
        assert_eq!(take_all(&link), Some((1, vec![1])));
        link.acked(1);
        let (short, mut short_outcome) = Wait::new(Need::Log, 1, 1, 1);
        let (whole, mut whole_outcome) = Wait::new(Need::Log, 1, 1, 1);
        link.push(&repeat(20), Some(short));
        link.push(&batch(30), Some(whole));
        assert_eq!(take_all(&link), Some((3, vec![1, 30])));
        link.resend_whole(mono::now());
        link.resend_whole(mono::now());
        link.acked(3);
        assert!(short_outcome.try_recv().is_err() && whole_outcome.try_recv().is_ok());
        assert_eq!(take_all(&link), Some((4, vec![20])));
        link.acked(4);
        assert!(short_outcome.try_recv().is_ok());
    }

    #[test]
    fn a_peer_that_is_far_behind_gets_whole_records() {
        let link = open();
        link.push(&repeat(SENT_SHORT_BYTES), None);
        assert_eq!(take_all(&link), Some((1, vec![1])));
        link.push(&repeat(10), None);
        assert_eq!(take_all(&link), Some((2, vec![10])));
        link.acked(1);
        link.push(&repeat(10), None);
        assert_eq!(take_all(&link), Some((3, vec![1])));
    }

    #[test]
    fn overflow_drops_the_queue_and_requests_a_sync() {
        let link = open();
        assert!(link.take_sync_request());
        for _ in 0..65 {
            link.push(&batch(1024 * 1024), None);
        }
        assert!(link.take_sync_request());
        assert!(!link.take_sync_request());
        assert_eq!(link.pruned.get(), 65);
    }

    #[test]
    fn a_dead_peer_is_not_waited_for() {
        let link = open();
        let (wait, mut outcome) = Wait::new(Need::Log, 1, 1, 1);
        link.push(&batch(10), Some(Arc::clone(&wait)));
        link.reset();
        assert!(outcome.try_recv().is_err());
        link.set_live(false);
        wait.disk(true);
        assert_eq!(outcome.try_recv().unwrap().degraded, None);
    }
}
