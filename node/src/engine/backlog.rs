//! Due groups whose flushes have not begun. Routes take turns, so that a storm in one delays no other.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use tocsin_core::route::RouteIndex;

/// A queue for each route.
pub(super) struct Backlog<T> {
    /// None is empty.
    by_route: BTreeMap<RouteIndex, VecDeque<T>>,
    /// Whose turn it was last.
    last: RouteIndex,
}

impl<T> Backlog<T> {
    pub(super) fn new() -> Self {
        Self { by_route: BTreeMap::new(), last: RouteIndex(0) }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_route.is_empty()
    }

    pub(super) fn push(&mut self, route: RouteIndex, group: T) {
        self.by_route.entry(route).or_default().push_back(group);
    }

    pub(super) fn pop(&mut self) -> Option<T> {
        let later = self.by_route.range((Excluded(self.last), Unbounded));
        self.last = *later.chain(&self.by_route).next()?.0;
        let queue = self.by_route.get_mut(&self.last)?;
        let group = queue.pop_front();
        if queue.is_empty() {
            self.by_route.remove(&self.last);
        }
        group
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_take_turns() {
        let mut backlog = Backlog::new();
        for (route, group) in [(1, "a1"), (1, "a2"), (1, "a3"), (1, "a4"), (2, "b1"), (2, "b2")] {
            backlog.push(RouteIndex(route), group);
        }
        assert_eq!(backlog.pop(), Some("a1"));
        backlog.push(RouteIndex(0), "page");
        let rest = Vec::from_iter(std::iter::from_fn(|| backlog.pop()));
        assert_eq!(rest, ["b1", "page", "a2", "b2", "a3", "a4"]);
        assert!(backlog.is_empty());
    }
}
