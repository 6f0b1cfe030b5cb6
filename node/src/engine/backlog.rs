//! Due groups whose flushes have not begun. Routes take turns, so that a storm in one delays no other.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use tocsin_core::group::Due;
use tocsin_core::route::RouteIndex;

/// A queue for each route.
pub(super) struct Backlog {
    /// None is empty.
    by_route: BTreeMap<RouteIndex, VecDeque<Due>>,
    /// Whose turn it was last.
    last: RouteIndex,
}

impl Backlog {
    pub(super) fn new() -> Self {
        Self { by_route: BTreeMap::new(), last: RouteIndex(0) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_route.is_empty()
    }

    pub(super) fn push(&mut self, due: Due) {
        self.by_route.entry(due.route).or_default().push_back(due);
    }

    pub(super) fn pop(&mut self) -> Option<Due> {
        let later = self.by_route.range((Excluded(self.last), Unbounded));
        self.last = *later.chain(&self.by_route).next()?.0;
        let queue = self.by_route.get_mut(&self.last)?;
        let due = queue.pop_front();
        if queue.is_empty() {
            self.by_route.remove(&self.last);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use tocsin_core::group::GroupId;

    use super::*;

    /// The tens of the number are the route.
    fn due(group: u32) -> Due {
        Due { id: GroupId(group.into()), route: RouteIndex(group / 10), tick: Timestamp::MIN }
    }

    #[test]
    fn routes_take_turns() {
        let mut backlog = Backlog::new();
        for group in [11, 12, 13, 14, 21, 22] {
            backlog.push(due(group));
        }
        assert_eq!(backlog.pop(), Some(due(11)));
        backlog.push(due(1));
        let rest = Vec::from_iter(std::iter::from_fn(|| backlog.pop()));
        assert_eq!(rest, [21, 1, 12, 22, 13, 14].map(due));
        assert!(backlog.is_empty());
    }
}
