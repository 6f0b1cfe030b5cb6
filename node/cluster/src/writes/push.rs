//! Records queued for a peer, and the writes that wait for its acknowledgement.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tocsin_service::metrics::Counter;
use tokio::sync::Notify;

use super::wait::Wait;
use crate::base::mono;
use crate::base::record::Kind;

/// A longer queue is dropped; a digest sync sends what it held.
const QUEUE_BATCHES: usize = 200_000;

/// The queue to one peer.
pub(crate) struct Link {
    pub(crate) id: String,
    live: AtomicBool,
    /// A larger queue is dropped, as by [`QUEUE_BATCHES`].
    queue_bytes: usize,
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
    queue: VecDeque<(u64, Bytes)>,
    bytes: usize,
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
    pub(crate) fn new(id: &str, queue_bytes: usize, pruned: Arc<Counter>) -> Self {
        Self {
            id: id.to_owned(),
            live: AtomicBool::new(false),
            queue_bytes,
            wake: Notify::new(),
            sync_wake: Notify::new(),
            inner: Mutex::default(),
            pruned,
        }
    }

    /// Queues records from now on. Called before dialling: the peer must get everything written once it sees this node.
    pub(crate) fn open(&self) {
        let mut inner = self.inner.lock();
        inner.open = true;
        inner.sync_requested = true;
    }

    /// The connection has ended: the next digest sync sends what it lost.
    pub(crate) fn reset(&self) {
        let mut inner = self.inner.lock();
        inner.open = false;
        inner.forget();
    }

    pub(crate) fn set_live(&self, live: bool) {
        self.live.store(live, Ordering::Relaxed);
        if !live {
            let mut inner = self.inner.lock();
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
        self.is_live() && self.lag(now).is_none_or(|lag| lag < bound)
    }

    /// The age of the oldest write that the peer has not acknowledged.
    pub(crate) fn lag(&self, now: Duration) -> Option<Duration> {
        self.inner.lock().lag(now)
    }

    /// Queues encoded records; `wait` is notified when the peer has them.
    pub(crate) fn push(&self, batches: &[Bytes], wait: Option<Arc<Wait>>) {
        let mut inner = self.inner.lock();
        if !inner.open {
            inner.lost.extend(wait);
            return;
        }
        inner.seq += 1;
        let seq = inner.seq;
        for batch in batches {
            inner.bytes += batch.len();
            inner.queue.push_back((seq, batch.clone()));
        }
        inner.unacked.push_back((seq, mono::now()));
        inner.waits.extend(wait.map(|wait| (seq, wait)));
        if self.queue_bytes < inner.bytes || QUEUE_BATCHES < inner.queue.len() {
            self.pruned.add(inner.queue.len() as u64);
            inner.forget();
            inner.sync_requested = true;
            self.sync_wake.notify_one();
        }
        drop(inner);
        self.wake.notify_one();
    }

    /// Takes batches of about `bytes`, with the number to acknowledge.
    pub(crate) fn take(&self, bytes: usize) -> Option<(u64, Vec<Bytes>)> {
        let mut inner = self.inner.lock();
        let mut taken = Vec::new();
        let mut size = 0;
        let mut last = 0;
        while let Some((seq, batch)) = inner.queue.front() {
            if !taken.is_empty() && bytes < size + batch.len() {
                break;
            }
            size += batch.len();
            last = *seq;
            taken.push(batch.clone());
            inner.queue.pop_front();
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
            let mut inner = self.inner.lock();
            while inner.unacked.front().is_some_and(|(of, _)| *of <= seq) {
                inner.unacked.pop_front();
            }
            while inner.waits.front().is_some_and(|(of, _)| *of <= seq) {
                done.extend(inner.waits.pop_front());
            }
        }
        done.into_iter().for_each(|(_, wait)| wait.acked());
    }

    /// Whether a digest sync was requested; clears the request.
    pub(crate) fn take_sync_request(&self) -> bool {
        std::mem::take(&mut self.inner.lock().sync_requested)
    }

    /// Requests a digest sync.
    pub(crate) fn request_sync(&self) {
        self.inner.lock().sync_requested = true;
        self.sync_wake.notify_one();
    }

    /// A digest sync is done; a kind that did not differ lacked nothing.
    pub(crate) fn synced(&self, missing: &[(Kind, usize)]) {
        let mut inner = self.inner.lock();
        inner.missing.values_mut().for_each(|count| *count = 0);
        inner.missing.extend(missing.iter().copied());
    }

    pub(crate) fn facts(&self, now: Duration) -> LinkFacts {
        let inner = self.inner.lock();
        LinkFacts {
            queued_bytes: inner.bytes,
            queued: inner.queue.len(),
            lag: inner.lag(now).unwrap_or_default(),
            missing: inner.missing.iter().map(|(kind, count)| (*kind, *count)).collect(),
        }
    }
}

impl SendQueue {
    fn lag(&self, now: Duration) -> Option<Duration> {
        self.unacked.front().map(|(_, at)| now.saturating_sub(*at))
    }

    fn forget(&mut self) {
        self.queue.clear();
        self.bytes = 0;
        self.unacked.clear();
        let waits = std::mem::take(&mut self.waits);
        self.lost.extend(waits.into_iter().map(|(_, wait)| wait));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::writes::wait::Durability;

    fn batch(size: usize) -> Vec<Bytes> {
        vec![Bytes::from(vec![0; size])]
    }

    fn open() -> Link {
        let link = Link::new("b", 64 << 20, Arc::default());
        link.open();
        link.set_live(true);
        link
    }

    #[test]
    fn an_ack_ends_what_it_covers() {
        let link = open();
        let (first, mut first_outcome) = Wait::new(Durability::Log, 1, 1, 1);
        let (second, mut second_outcome) = Wait::new(Durability::Log, 1, 1, 1);
        link.push(&batch(10), Some(first));
        link.push(&batch(10), Some(second));
        assert_eq!(link.take(1), Some((1, batch(10))));
        link.acked(1);
        assert!(first_outcome.try_recv().is_ok());
        assert!(second_outcome.try_recv().is_err());
    }

    #[test]
    fn a_write_in_two_batches_is_acked_with_its_second() {
        let link = open();
        link.push(&[batch(10), batch(10)].concat(), None);
        assert_eq!(link.take(15).unwrap().0, 0);
        assert_eq!(link.take(15).unwrap().0, 1);
        assert_eq!(link.take(15), None);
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
        let (wait, mut outcome) = Wait::new(Durability::Log, 1, 1, 1);
        link.push(&batch(10), Some(Arc::clone(&wait)));
        link.reset();
        assert!(outcome.try_recv().is_err());
        link.set_live(false);
        wait.disk(true);
        assert_eq!(outcome.try_recv().unwrap().degraded, None);
    }
}
