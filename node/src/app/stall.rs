//! Posts that waited in a socket while this process was stalled: suspended, frozen or starved.
//!
//! Their senders may have timed out and posted to another node, so their alerts can be older than those of other nodes: an old
//! firing alert would undo a newer resolved one. For some seconds after a stall, two kinds of posts are refused, and their
//! senders repeat them:
//! - posts whose connection is closed: nobody waits for the answer;
//! - alerts that end during the stall, or that contradict what other nodes have received since.
//!   Behind a balancer, the connection can stay open although the sender has moved on.
//!
//! After a short stall, a node that has its peers' records can tell whether a resolution is outdated.

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::{alert::Times, time};
use tocsin_service::web::Peer;
use tokio::time::{Duration, Instant};

/// Within this time after a stall, what came in during it has been read.
const SUSPICION: Duration = Duration::from_secs(10);

/// Within this time after a stall, most of what waited in the kernel has been read.
const READ: Duration = Duration::from_secs(1);

/// Prometheus waits this long for a response, so it has given up no post during a shorter stall.
const SENDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The last stall of this process.
#[derive(Default)]
pub(crate) struct Stalls(Mutex<Suspicion>);

#[derive(Default)]
struct Suspicion {
    seen: u64,
    suspicious_until: Option<Instant>,
}

impl Stalls {
    /// Whether to refuse a post: its sender has closed the connection, and a stall is recent. `count` is the number of stalls since
    /// the start.
    pub(crate) fn abandoned(&self, count: u64, peer: &Peer) -> bool {
        self.is_suspicious(count, Instant::now()) && peer.has_closed()
    }

    fn is_suspicious(&self, count: u64, now: Instant) -> bool {
        let mut state = self.0.lock();
        if count != state.seen {
            state.seen = count;
            state.suspicious_until = Some(now + SUSPICION);
        }
        state.suspicious_until.is_some_and(|until| now < until)
    }
}

/// A recent stall.
pub(crate) struct RecentStall {
    began: Timestamp,
    /// Until then, posts that waited are read.
    ended: Timestamp,
    now: Timestamp,
    is_short: bool,
}

impl RecentStall {
    /// Takes how long ago the stall began and ended.
    pub(crate) fn of((began, ended): (Duration, Duration), now: Timestamp) -> Option<Self> {
        (ended < SUSPICION).then(|| Self {
            began: time::sub(now, began),
            ended: time::add(time::sub(now, ended), READ),
            now,
            is_short: began.saturating_sub(ended) < SENDER_TIMEOUT,
        })
    }

    /// Whether a posted alert with these times may be older than the `known` one. `has_synced`:
    /// this node has synced with all live peers since the stall.
    pub(crate) fn overtook(
        &self,
        start: Option<Timestamp>,
        end: Timestamp,
        has_synced: bool,
        known: impl FnOnce() -> Option<Times>,
    ) -> bool {
        let update = || known().filter(|known| self.began < known.updated_at);
        if end > self.now.max(self.ended) {
            let has_resolved = |update: &Times| {
                update.is_resolved() && start.is_some_and(|start| start < update.ends_at)
            };
            return update().is_some_and(|update| end < update.ends_at || has_resolved(&update));
        }

        // The same resolution from a second Prometheus contradicts nothing.
        let has_fired_since = || update().is_some_and(|update| !update.is_resolved());
        let ends_in_stall = self.began < end && end <= self.ended;

        ends_in_stall && (!self.is_short || !has_synced || has_fired_since())
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::post::Post;
    use tocsin_core::time::SenderTime;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_stall_is_followed_by_a_time_of_suspicion() {
        let stalls = Stalls::default();
        let start = Instant::now();
        let after = |seconds: u64| start + Duration::from_secs(seconds);
        assert!(!stalls.is_suspicious(0, after(0)));
        assert!(stalls.is_suspicious(1, after(5)));
        assert!(stalls.is_suspicious(1, after(14)));
        assert!(!stalls.is_suspicious(1, after(15)));
        assert!(stalls.is_suspicious(2, after(60)));
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    /// The stall as it is seen at second 100.
    fn stall(began: u64, ended: u64) -> Option<RecentStall> {
        let ago = |second: u64| Duration::from_secs(100 - second);
        RecentStall::of((ago(began), ago(ended)), at(100))
    }

    fn stored(updated: i64, end: i64) -> Option<Times> {
        let post = Post { end: Some(SenderTime::posted(at(end))), ..Post::default() };

        Some(post.at_face_value(Duration::ZERO, at(updated)))
    }

    #[test]
    fn what_a_long_stall_overtook_is_old() {
        let long = stall(67, 97).unwrap();
        let old = |end| long.overtook(None, at(end), true, || None);
        assert!(old(68) && old(98));
        assert!(!old(67) && !old(99) && !old(101));

        let beside =
            |updated, known, end| long.overtook(None, at(end), true, || stored(updated, known));
        assert!(beside(80, 120, 110));
        assert!(!beside(60, 120, 110) && !beside(80, 110, 120) && !beside(80, 120, 99));
        assert!(stall(60, 90).is_none());
    }

    #[test]
    fn a_firing_alert_is_old_if_it_began_before_a_resolution_from_the_stall() {
        let short = stall(90, 97).unwrap();
        let old =
            |start, updated| short.overtook(Some(at(start)), at(300), true, || stored(updated, 85));

        assert!(old(80, 95));
        assert!(!old(96, 95) && !old(80, 85));
    }

    #[test]
    fn a_resolution_counts_after_a_short_stall_unless_it_may_be_outdated() {
        // The stall's start, whether the node has synced, the stored alert, whether it is refused.
        let cases = [
            (90, true, None, false),
            (90, true, stored(80, 300), false),
            (90, true, stored(98, 95), false),
            (90, true, stored(98, 300), true),
            (90, false, stored(80, 300), true),
            (88, true, stored(80, 300), false),
            (87, true, stored(80, 300), true),
        ];

        for (index, (began, has_synced, known, is_refused)) in cases.into_iter().enumerate() {
            let overtook = stall(began, 97).unwrap().overtook(None, at(95), has_synced, || known);
            assert_eq!(overtook, is_refused, "case {index}");
        }
    }
}
