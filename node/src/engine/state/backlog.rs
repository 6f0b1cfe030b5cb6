//! Due groups whose flushes have not begun. Routes take turns, so that a storm in one delays no other.
//!
//! A group takes 32 bytes here, and some 700 as a flush that waits for its receiver or for a peer. So while many flushes of a route run,
//! further ones begin as those end, or at a fixed pace: a receiver that hangs must not hold up another one of the same group.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::group::Due;
use tocsin_core::route::RouteIndex;

/// Requests to one integration that may be under way, or answered and not yet in the log: a crash repeats no more than these.
pub(in crate::engine) const REQUESTS_MAX: usize = 64;

/// Running flushes of a route from which on it is paced. One that has to wait for a permit reads its group a second time.
const PACED_FROM: usize = 2 * REQUESTS_MAX;
/// The pace, 2,000 a second: so many flushes begin in each period, and any number that take less than a period.
const PERIOD_FLUSHES: usize = 50;
const PERIOD_MS: i64 = 25;

/// A queue for each route.
#[derive(Default)]
pub(in crate::engine) struct Backlog {
    /// None is empty.
    waiting: BTreeMap<RouteIndex, VecDeque<Due>>,
    paces: BTreeMap<RouteIndex, Pace>,
    /// Whose turn it was last.
    last: Option<RouteIndex>,
}

#[derive(Default)]
struct Pace {
    running: usize,
    /// The period in which the last flush began, and how many did in it.
    period: i64,
    begun: usize,
}

impl Backlog {
    pub(in crate::engine) fn push(&mut self, due: Due) {
        self.waiting.entry(due.route).or_default().push_back(due);
    }

    /// When [`Backlog::pop`] has something at the latest.
    pub(in crate::engine) fn next_due(&self, now: Timestamp) -> Option<Timestamp> {
        if self.next_route(|route| self.may_begin(route, now)).is_some() {
            return Some(now);
        }
        let next_period = Timestamp::from_millisecond((period(now) + 1) * PERIOD_MS);
        next_period.ok().filter(|_| !self.waiting.is_empty())
    }

    /// The next group that may begin its flush.
    pub(in crate::engine) fn pop(&mut self, now: Timestamp, is_paced: bool) -> Option<Due> {
        let route = self.next_route(|route| !is_paced || self.may_begin(route, now))?;
        self.last = Some(route);
        let queue = self.waiting.get_mut(&route)?;
        let due = queue.pop_front();
        if queue.is_empty() {
            self.waiting.remove(&route);
        }
        due
    }

    /// A flush begins. Its group may have changed its route while it waited here.
    pub(in crate::engine) fn begin(&mut self, route: RouteIndex, now: Timestamp) {
        let pace = self.paces.entry(route).or_default();
        let begun = if pace.period == period(now) { pace.begun } else { 0 };
        *pace = Pace { running: pace.running + 1, period: period(now), begun: begun + 1 };
    }

    /// A flush has ended. Most have nothing to send: they are not slowed down by the few that wait.
    pub(in crate::engine) fn end(&mut self, route: RouteIndex, took: Duration) {
        let Some(pace) = self.paces.get_mut(&route) else { return };
        pace.running = pace.running.saturating_sub(1);
        if took < Duration::from_millis(PERIOD_MS.unsigned_abs()) {
            pace.begun = pace.begun.saturating_sub(1);
        }
    }

    fn next_route(&self, is_ready: impl Fn(RouteIndex) -> bool) -> Option<RouteIndex> {
        let later = self.waiting.range((self.last.map_or(Unbounded, Excluded), Unbounded));
        later.chain(&self.waiting).map(|(route, _)| *route).find(|route| is_ready(*route))
    }

    fn may_begin(&self, route: RouteIndex, now: Timestamp) -> bool {
        self.paces.get(&route).is_none_or(|pace| {
            pace.running < PACED_FROM || pace.period != period(now) || pace.begun < PERIOD_FLUSHES
        })
    }
}

fn period(now: Timestamp) -> i64 {
    now.as_millisecond().div_euclid(PERIOD_MS)
}

#[cfg(test)]
mod tests {
    use tocsin_core::group::GroupId;

    use super::*;

    /// The tens of the number are the route.
    fn due(group: u32) -> Due {
        Due { id: GroupId(group.into()), route: RouteIndex(group / 10), tick: Timestamp::MIN }
    }

    fn at(ms: i64) -> Timestamp {
        Timestamp::from_millisecond(ms).unwrap()
    }

    fn pop_all(backlog: &mut Backlog, ms: i64) -> Vec<Due> {
        let begin = || backlog.pop(at(ms), true).inspect(|due| backlog.begin(due.route, at(ms)));
        std::iter::from_fn(begin).collect()
    }

    #[test]
    fn routes_take_turns() {
        let mut backlog = Backlog::default();
        for group in [11, 12, 13, 14, 21, 22] {
            backlog.push(due(group));
        }
        assert_eq!(backlog.pop(at(0), true), Some(due(11)));
        backlog.push(due(1));
        assert_eq!(pop_all(&mut backlog, 0), [21, 1, 12, 22, 13, 14].map(due));
        assert_eq!(backlog.next_due(at(0)), None);
    }

    #[test]
    fn a_route_whose_flushes_wait_is_paced_and_no_other() {
        let mut backlog = Backlog::default();
        (0..1_000).for_each(|_| backlog.push(due(11)));
        assert_eq!(pop_all(&mut backlog, 1_010).len(), 128);
        assert_eq!(backlog.next_due(at(1_010)), Some(at(1_025)));
        backlog.push(due(21));
        backlog.end(RouteIndex(1), Duration::from_secs(1));
        assert_eq!(backlog.next_due(at(1_011)), Some(at(1_011)));
        assert_eq!(pop_all(&mut backlog, 1_011), [21, 11].map(due));
        assert_eq!(pop_all(&mut backlog, 1_024).len(), 0);
        assert_eq!(pop_all(&mut backlog, 1_025).len(), 50);
        backlog.end(RouteIndex(1), Duration::from_millis(25));
        assert_eq!(pop_all(&mut backlog, 1_026).len(), 0);
        backlog.end(RouteIndex(1), Duration::from_millis(1));
        assert_eq!(pop_all(&mut backlog, 1_026).len(), 1, "one that did not wait does not count");
        assert_eq!(pop_all(&mut backlog, 0).len(), 50, "the clock was set back");
        assert_eq!(std::iter::from_fn(|| backlog.pop(at(0), false)).count(), 770);
    }
}
