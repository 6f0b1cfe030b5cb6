//! What a write waits for: the disk and acknowledgements of peers. The cluster's own thread keeps the timeouts.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::base::mono;

/// How long a silence waits while neither the disk nor a peer has it. The write is then degraded.
pub(crate) const FIRST_COPY_TIMEOUT: Duration = Duration::from_secs(10);

/// What a write waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Durability {
    /// The local disk and `write_acks` live peers, at most `write_timeout`.
    Alerts,
    /// The local disk and all live peers, at most `silence_timeout`; while none of them has it, at most ten seconds.
    Silences,
    /// As `Alerts`, for an attempt to notify.
    Attempt,
    /// All live peers; without any, the local disk. At most `write_timeout`.
    Log,
    /// Nothing.
    NoWait,
}

/// Why a write is not as safe as promised.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DegradedReason {
    /// The disk failed.
    Disk,
    /// The disk took too long.
    SlowDisk,
    /// Not enough peers answered in time.
    Peers,
}

impl DegradedReason {
    /// The label value of `tocsin_write_degraded_total`.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Disk => "disk",
            Self::SlowDisk => "disk_timeout",
            Self::Peers => "peers",
        }
    }
}

/// Result of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// `None`: it is stored as needed.
    pub degraded: Option<DegradedReason>,
    /// Whether the local disk has it; true without a disk, false when the wait ended before.
    pub on_disk: bool,
    /// Peers that have acknowledged it.
    pub peers: usize,
}

impl Outcome {
    pub(crate) const NOTHING: Self = Self { degraded: None, on_disk: true, peers: 0 };
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DiskState {
    Pending,
    Done,
    Failed,
}

/// The wait of one write.
pub(crate) struct Wait {
    inner: Mutex<Progress>,
}

struct Progress {
    disk: DiskState,
    durability: Durability,
    /// Timeouts that have passed; a silence has two.
    timeouts: u8,
    acked: usize,
    /// Peers that acknowledge it in time, or may do so.
    asked: usize,
    /// Live peers, including those too far behind to be waited for.
    live: usize,
    /// Acknowledgements wanted, if there are as many live peers.
    wanted: usize,
    answer: Option<oneshot::Sender<Outcome>>,
}

impl Wait {
    /// `asked`: live peers that may answer in time. Without any, the disk is always waited for.
    pub(crate) fn new(
        durability: Durability,
        asked: usize,
        live: usize,
        wanted: usize,
    ) -> (Arc<Self>, oneshot::Receiver<Outcome>) {
        let (answer, outcome) = oneshot::channel();
        let answer = Some(answer);
        let inner = Progress {
            disk: DiskState::Pending,
            durability,
            timeouts: 0,
            acked: 0,
            asked,
            live,
            wanted,
            answer,
        };
        (Arc::new(Self { inner: Mutex::new(inner) }), outcome)
    }

    pub(crate) fn disk(&self, done: bool) {
        let mut inner = self.inner.lock();
        inner.disk = if done { DiskState::Done } else { DiskState::Failed };
        inner.settle();
    }

    pub(crate) fn acked(&self) {
        let mut inner = self.inner.lock();
        inner.acked += 1;
        inner.settle();
    }

    /// A peer that was asked is no longer live: it is not waited for.
    pub(crate) fn peer_gone(&self) {
        let mut inner = self.inner.lock();
        inner.asked = inner.asked.saturating_sub(1);
        inner.live = inner.live.saturating_sub(1);
        inner.settle();
    }

    /// Notes that a timeout has passed.
    pub(crate) fn expire(&self) {
        let mut inner = self.inner.lock();
        inner.timeouts += 1;
        inner.settle();
    }

    fn is_over(&self) -> bool {
        self.inner.lock().answer.is_none()
    }
}

impl Progress {
    fn settle(&mut self) {
        let is_nowhere = self.disk != DiskState::Done && self.acked == 0;
        let late = self.timeouts > u8::from(self.durability == Durability::Silences && is_nowhere);
        let needed = self.wanted.min(self.live);
        let needs_disk = self.durability != Durability::Log || needed.min(self.asked) == 0;
        let disk_open = needs_disk && self.disk == DiskState::Pending;
        let peers_open = self.acked < needed.min(self.asked);
        if !late && (disk_open || peers_open) {
            return;
        }
        let degraded = if needs_disk && self.disk == DiskState::Failed {
            Some(DegradedReason::Disk)
        } else if disk_open && !peers_open {
            Some(DegradedReason::SlowDisk)
        } else {
            (self.acked < needed).then_some(DegradedReason::Peers)
        };
        if let Some(answer) = self.answer.take() {
            let on_disk = self.disk == DiskState::Done;
            // Fails only when the caller was dropped.
            let _ = answer.send(Outcome { degraded, on_disk, peers: self.acked });
        }
    }
}

/// A timeout, and the waits that have it with their deadlines.
type Bounded = (Duration, VecDeque<(Duration, Weak<Wait>)>);

/// Ends waits at their timeouts.
#[derive(Default)]
pub(crate) struct Deadlines {
    /// One queue for each timeout, so that each is sorted.
    queues: Mutex<Vec<Bounded>>,
    added: Notify,
}

impl Deadlines {
    pub(crate) fn add(&self, wait: &Arc<Wait>, bound: Duration) {
        let entry = (mono::now() + bound, Arc::downgrade(wait));
        let mut queues = self.queues.lock();
        let at = queues.iter().position(|(of, _)| *of == bound).unwrap_or_else(|| {
            queues.push((bound, VecDeque::new()));
            queues.len() - 1
        });
        let (_, queue) = &mut queues[at];
        // Frees ended waits while they are in this core's cache. The first stays, or each write would wake the cluster's thread.
        while 1 < queue.len() && queue.back().is_some_and(|(_, wait)| wait.strong_count() == 0) {
            queue.pop_back();
        }
        queue.push_back(entry);
        // Only the first of a queue can be due before all others.
        if queue.len() == 1 {
            self.added.notify_one();
        }
    }

    #[cfg(any(test, feature = "sim"))]
    pub(crate) fn has_pending(&self) -> bool {
        let queues = self.queues.lock();
        let waits = queues.iter().flat_map(|(_, queue)| queue);
        waits.filter_map(|(_, wait)| wait.upgrade()).any(|wait| !wait.is_over())
    }

    /// Ends waits that are due at `now`; returns the next deadline.
    fn sweep(&self, now: Duration) -> Option<Duration> {
        let mut due = Vec::new();
        let mut next = None::<Duration>;
        for (_, queue) in self.queues.lock().iter_mut() {
            while let Some((at, wait)) = queue.front() {
                let Some(wait) = wait.upgrade().filter(|wait| !wait.is_over()) else {
                    queue.pop_front();
                    continue;
                };
                if now < *at {
                    next = Some(next.map_or(*at, |next| next.min(*at)));
                    break;
                }
                due.push(wait);
                queue.pop_front();
            }
        }
        due.iter().for_each(|wait| wait.expire());
        next
    }

    /// Runs on the cluster's thread.
    pub(crate) async fn run(&self) {
        loop {
            match self.sweep(mono::now()) {
                Some(at) => {
                    let rest = at.saturating_sub(mono::now()).max(Duration::from_millis(5));
                    let _due_or_added = tokio::time::timeout(rest, self.added.notified()).await;
                }
                None => self.added.notified().await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Durability::{Alerts, Log, Silences};
    use super::*;

    #[track_caller]
    fn check(
        wait: (Durability, usize, usize, usize),
        steps: &str,
        expected: Option<(Option<DegradedReason>, usize)>,
    ) {
        let (wait, mut outcome) = Wait::new(wait.0, wait.1, wait.2, wait.3);
        for step in steps.chars() {
            match step {
                'd' => wait.disk(true),
                'f' => wait.disk(false),
                'a' => wait.acked(),
                'g' => wait.peer_gone(),
                _ => wait.expire(),
            }
        }
        let outcome = outcome.try_recv().ok().map(|outcome| (outcome.degraded, outcome.peers));
        assert_eq!(outcome, expected, "{steps}");
    }

    #[test]
    fn alone_only_the_disk_counts() {
        check((Alerts, 0, 0, 1), "d", Some((None, 0)));
        check((Alerts, 0, 0, 1), "f", Some((Some(DegradedReason::Disk), 0)));
        check((Alerts, 0, 0, 1), "x", Some((Some(DegradedReason::SlowDisk), 0)));
        check((Log, 0, 0, 1), "", None);
        check((Log, 0, 0, 1), "d", Some((None, 0)));
    }

    #[test]
    fn an_alert_waits_for_disk_and_one_peer() {
        check((Alerts, 2, 2, 1), "d", None);
        check((Alerts, 2, 2, 1), "a", None);
        check((Alerts, 2, 2, 1), "da", Some((None, 1)));
        check((Alerts, 2, 2, 1), "dx", Some((Some(DegradedReason::Peers), 0)));
        check((Alerts, 2, 2, 1), "ggd", Some((None, 0)));
        check((Alerts, 2, 2, 1), "af", Some((Some(DegradedReason::Disk), 1)));
    }

    #[test]
    fn a_silence_waits_for_all_live_peers() {
        check((Silences, 2, 2, 9), "da", None);
        check((Silences, 2, 2, 9), "dag", Some((None, 1)));
        check((Silences, 2, 2, 9), "aad", Some((None, 2)));
    }

    #[test]
    fn a_silence_that_is_nowhere_waits_longer_for_its_first_copy() {
        check((Silences, 0, 0, 9), "x", None);
        check((Silences, 0, 0, 9), "xd", Some((None, 0)));
        check((Silences, 0, 0, 9), "xf", Some((Some(DegradedReason::Disk), 0)));
        check((Silences, 0, 0, 9), "xx", Some((Some(DegradedReason::SlowDisk), 0)));
        check((Silences, 2, 2, 9), "fx", None);
        check((Silences, 2, 2, 9), "fxa", Some((Some(DegradedReason::Disk), 1)));
        check((Silences, 2, 2, 9), "xa", Some((Some(DegradedReason::Peers), 1)));
        check((Silences, 2, 2, 9), "dx", Some((Some(DegradedReason::Peers), 0)));
    }

    #[test]
    fn a_live_peer_that_is_not_asked_is_missed() {
        check((Alerts, 0, 1, 1), "d", Some((Some(DegradedReason::Peers), 0)));
        check((Silences, 1, 2, 9), "ad", Some((Some(DegradedReason::Peers), 1)));
        check((Alerts, 1, 2, 1), "gd", Some((Some(DegradedReason::Peers), 0)));
        check((Log, 0, 1, 1), "", None);
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_at_its_deadline_although_a_longer_one_began_before() {
        tocsin_service::sim::simulate_host(0);
        let deadlines = Arc::new(Deadlines::default());
        let running = Arc::clone(&deadlines);
        let task = tokio::spawn(async move { running.run().await });
        let [(long, mut long_outcome), (short, short_outcome)] =
            [(); 2].map(|()| Wait::new(Alerts, 1, 1, 1));
        deadlines.add(&long, Duration::from_secs(60));
        tokio::time::sleep(Duration::from_secs(1)).await;
        deadlines.add(&short, Duration::from_secs(1));
        let outcome = tokio::time::timeout(Duration::from_millis(1_100), short_outcome).await;
        assert_eq!(outcome.unwrap().unwrap().degraded, Some(DegradedReason::Peers));
        assert!(long_outcome.try_recv().is_err());
        task.abort();
    }

    #[test]
    fn ended_waits_do_not_pile_up_and_open_ones_keep_their_deadline() {
        let deadlines = Deadlines::default();
        let add = || {
            let (wait, outcome) = Wait::new(Alerts, 1, 1, 1);
            deadlines.add(&wait, Duration::from_secs(1));
            (wait, outcome)
        };
        drop(add());
        let (_open, mut outcome) = add();
        (0..100).for_each(|_| drop(add()));
        assert_eq!(deadlines.queues.lock()[0].1.len(), 3);
        deadlines.sweep(Duration::MAX);
        assert_eq!(outcome.try_recv().unwrap().degraded, Some(DegradedReason::Peers));
    }
}
