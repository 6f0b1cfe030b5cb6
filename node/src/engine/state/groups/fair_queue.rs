//! A queue in which routes take turns, so that a storm on one route delays no other.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Unbounded};

use tocsin_core::route::RouteIndex;

pub(in crate::engine) struct FairQueue<T> {
    /// None is empty.
    by_route: BTreeMap<RouteIndex, VecDeque<T>>,
    /// The route whose turn it was last.
    last: Option<RouteIndex>,
}

impl<T> Default for FairQueue<T> {
    fn default() -> Self {
        Self { by_route: BTreeMap::new(), last: None }
    }
}

impl<T> FairQueue<T> {
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.by_route.is_empty()
    }

    pub(in crate::engine) fn push(&mut self, route: RouteIndex, item: T) {
        self.by_route.entry(route).or_default().push_back(item);
    }

    pub(in crate::engine) fn pop(&mut self) -> Option<T> {
        let later = self.by_route.range((self.last.map_or(Unbounded, Excluded), Unbounded));
        let route = *later.chain(&self.by_route).next()?.0;
        self.last = Some(route);

        let queue = self.by_route.get_mut(&route)?;
        let item = queue.pop_front();
        if queue.is_empty() {
            self.by_route.remove(&route);
        }
        item
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_take_turns() {
        let mut queue = FairQueue::default();
        for item in [10, 11, 12, 30, 20, 21] {
            queue.push(RouteIndex(item / 10), item);
        }
        assert_eq!(Vec::from_iter(std::iter::from_fn(|| queue.pop())), [10, 20, 30, 11, 21, 12]);
    }
}
