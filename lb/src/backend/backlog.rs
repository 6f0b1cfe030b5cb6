//! The order of the posts of alerts that wait for a server. Only the oldest post is sent, because
//! an old resolution must not overwrite a newer alert.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::Instant;

/// For this long after the servers take posts again, each post awaits the response to the
/// previous one. Without such a limit, the backlog of busy senders would never end.
const ONE_AT_A_TIME_FOR: Duration = Duration::from_secs(2);
/// So close to its deadline, a post no longer awaits that response either.
const URGENT_WITHIN: Duration = Duration::from_secs(1);
/// Late releases are made up for by this much, or scheduling delays would add up.
const CATCH_UP_MAX: Duration = Duration::from_millis(100);
/// Posts that arrive within this time race each other even when all servers work.
const CONCURRENT_MS: u64 = 500;

/// The time of arrival, and a number that makes the key unique.
type Key = (Instant, u64);

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    state: Mutex<State>,
    /// Spares the lock while all servers work.
    has_posts: AtomicBool,
    tickets: AtomicU64,
    /// The uptime at the arrival of the newest post that a server has accepted.
    newest_accepted_ms: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    posts: BTreeMap<Key, Arc<Notify>>,
    accepting_since: Option<Instant>,
    last_release: Option<Instant>,
}

/// A post's position in the backlog. The post leaves when the ticket is dropped.
pub(crate) struct Ticket<'a> {
    backlog: &'a Backlog,
    key: Key,
    wake: Arc<Notify>,
}

impl Backlog {
    pub(crate) fn has_posts(&self) -> bool {
        self.has_posts.load(Relaxed)
    }

    pub(crate) fn join(&self, arrived: Instant) -> Ticket<'_> {
        let key = (arrived, self.tickets.fetch_add(1, Relaxed));
        let ticket = Ticket { backlog: self, key, wake: Arc::default() };

        ticket.enter(&mut self.lock());
        ticket
    }

    /// Records an accepted post, whether or not it has waited.
    pub(crate) fn note_accepted(&self, arrived_ms: u64) {
        if arrived_ms > self.newest_accepted_ms.load(Relaxed) {
            self.newest_accepted_ms.fetch_max(arrived_ms, Relaxed);
        }
    }

    /// Whether a server has accepted a clearly newer post.
    pub(crate) fn is_overtaken(&self, arrived_ms: u64) -> bool {
        self.newest_accepted_ms.load(Relaxed) > arrived_ms + CONCURRENT_MS
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Ticket<'_> {
    /// Waits until no older post is left. Cancel safe.
    pub(crate) async fn turn(&self) {
        while self.backlog.lock().posts.range(..self.key).next().is_some() {
            self.wake.notified().await;
        }
    }

    /// When the next post may follow this one, which is sent `now`, without awaiting the response.
    /// Half of their original distance lets the backlog shrink at any rate of arrivals.
    pub(crate) fn plan_release(&self, now: Instant, deadline: Duration) -> Option<Instant> {
        let mut state = self.backlog.lock();
        let patience_ends = state.accepting_since? + ONE_AT_A_TIME_FOR;

        let arrived = self.key.0;
        let next = state.posts.keys().find(|key| **key > self.key).map_or(arrived, |key| key.0);
        let urgent_at = next + deadline.saturating_sub(URGENT_WITHIN);

        let due_at = state.last_release.map_or(now, |last| last.clamp(now - CATCH_UP_MAX, now));
        state.last_release = Some(patience_ends.min(urgent_at).max(due_at + (next - arrived) / 2));
        state.last_release
    }

    /// A server has accepted the post that was sent then, or all servers are working on it.
    pub(crate) fn pass(&self, sent_at: Instant) {
        self.backlog.lock().accepting_since.get_or_insert(sent_at);
        self.leave();
    }

    /// All attempts have failed, so newer posts wait for this one again.
    pub(crate) fn stall(&self) {
        let mut state = self.backlog.lock();
        state.accepting_since = None;
        self.enter(&mut state);
    }

    pub(crate) fn leave(&self) {
        let mut state = self.backlog.lock();
        state.posts.remove(&self.key);

        if let Some(first) = state.posts.values().next() {
            first.notify_one();
        } else {
            state.accepting_since = None;
            self.backlog.has_posts.store(false, Relaxed);
        }
    }

    fn enter(&self, state: &mut State) {
        state.posts.insert(self.key, Arc::clone(&self.wake));
        self.backlog.has_posts.store(true, Relaxed);
    }
}

impl Drop for Ticket<'_> {
    fn drop(&mut self) {
        self.leave();
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    fn has_turn(ticket: &Ticket<'_>) -> bool {
        pin!(ticket.turn()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
    }

    #[test]
    fn the_turn_follows_the_arrival_and_not_the_joining() {
        let backlog = Backlog::default();
        let start = Instant::now();
        let newer = backlog.join(start + Duration::from_secs(1));
        let older = backlog.join(start);
        assert!(has_turn(&older) && !has_turn(&newer));

        older.leave();
        assert!(has_turn(&newer));

        older.stall();
        assert!(!has_turn(&newer));

        drop((older, newer));
        assert!(!backlog.has_posts());
    }

    #[test]
    fn posts_overlap_only_if_servers_accept_and_time_is_short() {
        let backlog = Backlog::default();
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let [first, second, _third] = [0, 100, 300].map(|ms| backlog.join(at(ms)));
        let release = |ms, deadline| second.plan_release(at(ms), Duration::from_secs(deadline));
        assert_eq!(release(3_000, 9), None);

        first.pass(at(3_000));
        assert_eq!(release(3_000, 9), Some(at(5_000)));
        assert_eq!(release(5_020, 9), Some(at(5_100)));
        assert_eq!(release(3_000, 4), Some(at(3_300)));

        second.stall();
        assert_eq!(release(6_000, 9), None);
    }
}
