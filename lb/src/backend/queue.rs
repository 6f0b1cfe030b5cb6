//! Requests that wait for a server, first in, first out. The caller tries to get a server and limits the wait.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed, Ordering::SeqCst, fence};

use tokio::sync::{Notify, Semaphore};

/// One for each subset of three servers; with more servers some subsets share a line.
const LINES: usize = 8;

/// Lines of waiting requests, one for each set of servers that were tried already: if the first of a line gets no server, nobody
/// behind it would.
#[derive(Debug)]
pub(crate) struct Queue {
    /// Each is held by the first request of its line.
    firsts: [Semaphore; LINES],
    freed: Notify,
    waiting: AtomicU32,
    peak: AtomicU32,
}

/// A waiting request; it is counted until dropped.
struct QueuedRequest<'a> {
    queue: &'a Queue,
}

impl Default for Queue {
    fn default() -> Self {
        Queue {
            firsts: std::array::from_fn(|_| Semaphore::new(1)),
            freed: Notify::new(),
            waiting: AtomicU32::new(0),
            peak: AtomicU32::new(0),
        }
    }
}

impl Queue {
    pub(crate) fn len(&self) -> u32 {
        self.waiting.load(Relaxed)
    }

    /// Largest length so far.
    pub(crate) fn peak(&self) -> u32 {
        self.peak.load(Relaxed)
    }

    fn count(&self) -> QueuedRequest<'_> {
        let now = self.waiting.fetch_add(1, Relaxed) + 1;
        self.peak.fetch_max(now, Relaxed);
        // Pairs with the fence in `wake`: either `wake` sees this request, or this request sees what became free.
        fence(SeqCst);
        QueuedRequest { queue: self }
    }

    /// Lets the first request of each line try again.
    pub(crate) fn wake(&self) {
        fence(SeqCst);
        if self.len() > 0 {
            self.freed.notify_waiters();
        }
    }

    /// Waits until `attempt` succeeds. Only the first in line calls it: at once, and whenever the queue is woken.
    pub(crate) async fn wait<T>(&self, tried: &[u32], mut attempt: impl FnMut() -> Option<T>) -> T {
        let line = tried.iter().fold(0, |set, id| set | 1 << (id % 3));
        // In this order, so that a request that is counted is ahead of all that come later.
        let _first = tokio::join!(biased; self.firsts[line].acquire(), async { self.count() });
        loop {
            // Created before the attempt, so that no wake-up in between is missed.
            let freed = self.freed.notified();
            if let Some(done) = attempt() {
                return done;
            }
            freed.await;
        }
    }
}

impl Drop for QueuedRequest<'_> {
    fn drop(&mut self) {
        self.queue.waiting.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;
    use std::time::Duration;

    use super::*;

    fn run<F: Future>(future: F) -> F::Output {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build();
        runtime.unwrap().block_on(async {
            let limited = tokio::time::timeout(Duration::from_secs(20), future);
            limited.await.expect("no request waits for ever")
        })
    }

    /// Takes one of `free`.
    fn take(free: &AtomicU32) -> Option<()> {
        free.try_update(Relaxed, Relaxed, |n| n.checked_sub(1)).ok().map(drop)
    }

    #[test]
    fn the_oldest_is_served_first_however_often_it_tried() {
        let (queue, free, served) = (Queue::default(), AtomicU32::new(0), Mutex::new(vec![]));
        let waits = |n: u32| {
            let (queue, free, served) = (&queue, &free, &served);
            async move {
                queue.wait(&[], || take(free)).await;
                served.lock().unwrap().push(n);
            }
        };
        run(async {
            let frees = async {
                for n in 1..=5 {
                    queue.wake();
                    tokio::task::yield_now().await;
                    free.fetch_add(1, Relaxed);
                    queue.wake();
                    while served.lock().unwrap().len() < n {
                        tokio::task::yield_now().await;
                    }
                }
            };
            tokio::join!(waits(1), waits(2), waits(3), waits(4), waits(5), frees)
        });
        assert_eq!(*served.lock().unwrap(), [1, 2, 3, 4, 5]);
        assert_eq!((queue.len(), queue.peak()), (0, 5));
    }

    #[test]
    fn a_request_for_another_server_blocks_no_other() {
        let (queue, free) = (Queue::default(), AtomicU32::new(1));
        run(async {
            tokio::select! {
                biased;
                () = queue.wait(&[1], || None) => {}
                () = queue.wait(&[], || take(&free)) => {}
            }
        });
        assert_eq!(free.load(Relaxed), 0);
    }

    #[test]
    fn no_free_slot_is_missed() {
        let (queue, free) = (Queue::default(), AtomicU32::new(1));
        std::thread::scope(|scope| {
            for _ in 0..3 {
                scope.spawn(|| {
                    run(async {
                        for _ in 0..20_000 {
                            if queue.len() > 0 || take(&free).is_none() {
                                queue.wait(&[], || take(&free)).await;
                            }
                            free.fetch_add(1, Relaxed);
                            queue.wake();
                        }
                    });
                });
            }
        });
        assert_eq!((queue.len(), free.load(Relaxed)), (0, 1));
    }
}
