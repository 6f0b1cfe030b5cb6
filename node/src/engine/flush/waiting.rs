//! Deliveries that wait: for a time, a peer or a permit. While a receiver is down there is one for each group, so they are rows of a table
//! and no tasks.
//!
//! Only the engine's thread uses the table: nothing can be missed between a delivery's decision to wait and its row.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hashbrown::HashMap;
use hashbrown::hash_map::Entry;
use tokio::sync::Notify;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Deliveries that go on before those that run have a turn again, so that few are tasks at a time.
const RESUMED_MAX: usize = 64;

/// Something that deliveries wait for, as a hash.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::engine) struct Topic(u64);

impl Topic {
    /// The ranks of nodes change.
    pub(super) const RANKS: Self = Self(0);

    /// A peer writes the entry of the notification log with this key.
    pub(in crate::engine) fn entry(key: &str) -> Self {
        Self(xxh3_64_with_seed(key.as_bytes(), 1))
    }

    /// A peer's attempt for the entry with this key fails.
    pub(super) fn failure(key: &[u8]) -> Self {
        Self(xxh3_64_with_seed(key, 2))
    }

    /// The permit to make a request to the integration of this name.
    pub(in crate::engine) fn request(integration: &str) -> Self {
        Self(xxh3_64_with_seed(integration.as_bytes(), 3))
    }

    /// The permit to try an address again for all deliveries of this integration.
    pub(super) fn retry(self, address: &str) -> Self {
        Self(xxh3_64_with_seed(address.as_bytes(), self.0))
    }
}

/// Until one of the topics happens, or the time has come.
pub(super) struct Wait {
    pub(super) topics: Box<[Topic]>,
    pub(super) until: Instant,
}

impl Wait {
    pub(super) fn pause(time: Duration) -> Self {
        Self { topics: Box::default(), until: Instant::now() + time }
    }
}

/// The table, with the permits that are taken.
pub(in crate::engine) struct WaitTable<T> {
    rows: Mutex<WaitRows<T>>,
    /// The first wait ends earlier than before.
    is_earlier: Notify,
}

struct WaitRows<T> {
    /// Numbered in the order in which they came.
    by_number: BTreeMap<u64, Box<(T, Wait)>>,
    by_time: BTreeSet<(Instant, u64)>,
    by_topic: BTreeSet<(Topic, u64)>,
    last_number: u64,
    permits: HashMap<Topic, usize>,
}

impl<T> WaitTable<T> {
    pub(in crate::engine) fn new() -> Self {
        let (by_number, by_time, by_topic, permits) = Default::default();
        let rows = WaitRows { by_number, by_time, by_topic, last_number: 0, permits };
        Self { rows: Mutex::new(rows), is_earlier: Notify::new() }
    }

    pub(super) fn add(&self, waiter: T, wait: Wait) {
        let mut rows = self.lock();
        rows.last_number += 1;
        let number = rows.last_number;
        if rows.first_end().is_none_or(|end| wait.until < end) {
            self.is_earlier.notify_one();
        }
        rows.by_time.insert((wait.until, number));
        rows.by_topic.extend(wait.topics.iter().map(|topic| (*topic, number)));
        rows.by_number.insert(number, Box::new((waiter, wait)));
    }

    /// Ends all waits for a topic.
    pub(in crate::engine) fn wake(&self, topic: Topic) {
        while let Some(waiter) = self.take_first(topic) {
            self.add(waiter, Wait::pause(Duration::ZERO));
        }
    }

    /// How many permits are taken.
    pub(super) fn permits(&self, topic: Topic) -> usize {
        self.lock().permits.get(&topic).copied().unwrap_or(0)
    }

    /// Takes one of `max` permits, if one is left.
    pub(super) fn try_permit(&self, topic: Topic, max: usize) -> bool {
        let mut rows = self.lock();
        let taken = rows.permits.entry(topic).or_default();
        let is_left = *taken < max;
        *taken += usize::from(is_left);
        is_left
    }

    /// Gives a permit back, or on to the one who has waited longest for it.
    #[must_use = "the waiter has the permit now"]
    pub(super) fn release(&self, topic: Topic) -> Option<T> {
        let next = self.take_first(topic);
        if next.is_none()
            && let Entry::Occupied(mut taken) = self.lock().permits.entry(topic)
        {
            *taken.get_mut() -= 1;
            if *taken.get() == 0 {
                taken.remove();
            }
        }
        next
    }

    /// Calls `resume` with each waiter whose wait is over. After `stop` all are, and this ends: add no more.
    pub(super) async fn run<F: Future<Output = ()>>(
        &self,
        stop: &CancellationToken,
        resume: impl Fn(T) -> F,
    ) {
        loop {
            let (now, is_stopped) = (Instant::now(), stop.is_cancelled());
            let over = std::iter::from_fn(|| self.take_over(|end| is_stopped || end <= now));
            for waiter in over.take(RESUMED_MAX) {
                resume(waiter).await;
            }
            let first_end = self.lock().first_end();
            match first_end {
                None if is_stopped => return,
                Some(end) if is_stopped || end <= now => tokio::task::yield_now().await,
                _ => tokio::select! {
                    () = stop.cancelled() => {}
                    () = self.is_earlier.notified() => {}
                    () = tokio::time::sleep_until(first_end.unwrap_or(now)), if first_end.is_some() => {}
                },
            }
        }
    }

    fn take_first(&self, topic: Topic) -> Option<T> {
        let mut rows = self.lock();
        let (_, number) = *rows.by_topic.range((topic, 0)..=(topic, u64::MAX)).next()?;
        rows.remove(number)
    }

    fn take_over(&self, is_over: impl Fn(Instant) -> bool) -> Option<T> {
        let mut rows = self.lock();
        let (_, number) = *rows.by_time.first().filter(|(end, _)| is_over(*end))?;
        rows.remove(number)
    }

    fn lock(&self) -> MutexGuard<'_, WaitRows<T>> {
        self.rows.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T> WaitRows<T> {
    fn first_end(&self) -> Option<Instant> {
        self.by_time.first().map(|(end, _)| *end)
    }

    fn remove(&mut self, number: u64) -> Option<T> {
        let (waiter, wait) = *self.by_number.remove(&number)?;
        self.by_time.remove(&(wait.until, number));
        for topic in wait.topics {
            self.by_topic.remove(&(topic, number));
        }
        Some(waiter)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use super::*;

    fn wait(topics: &[Topic], seconds: u64) -> Wait {
        Wait { topics: topics.into(), until: Instant::now() + Duration::from_secs(seconds) }
    }

    #[tokio::test(start_paused = true)]
    async fn a_wait_ends_once_by_a_topic_its_time_or_the_stop() {
        let (waiting, stop) = (WaitTable::new(), CancellationToken::new());
        let (began, resumed) = (Instant::now(), RefCell::new(Vec::new()));
        let resume = async |name| resumed.borrow_mut().push((name, began.elapsed().as_secs()));
        let events = async {
            waiting.add("stop", wait(&[Topic::entry("b")], 60));
            waiting.add("topic", wait(&[Topic::entry("a"), Topic::RANKS], 8));
            tokio::time::sleep(Duration::from_secs(1)).await;
            waiting.add("time", wait(&[], 2));
            tokio::time::sleep(Duration::from_secs(4)).await;
            waiting.wake(Topic::failure(b"b"));
            waiting.wake(Topic::entry("a"));
            waiting.wake(Topic::RANKS);
            tokio::time::sleep(Duration::from_secs(5)).await;
            stop.cancel();
        };
        tokio::join!(waiting.run(&stop, resume), events);
        assert_eq!(resumed.take(), [("time", 3), ("topic", 5), ("stop", 10)]);
        assert!(waiting.lock().by_topic.is_empty());
    }

    #[test]
    fn permits_go_to_waiters_in_their_order() {
        let (waiting, topic) = (WaitTable::new(), Topic::request("a"));
        assert_eq!([(); 3].map(|()| waiting.try_permit(topic, 2)), [true, true, false]);
        assert!(waiting.try_permit(topic.retry("host:80"), 1));
        waiting.add("first", wait(&[topic], 60));
        waiting.add("second", wait(&[topic], 1));
        let released = [(); 4].map(|()| (waiting.release(topic), waiting.permits(topic)));
        assert_eq!(released, [(Some("first"), 2), (Some("second"), 2), (None, 1), (None, 0)]);
    }
}
