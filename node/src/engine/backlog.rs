//! Due groups whose flushes have not begun. They begin a few at a time, so that few are in memory while receivers keep up; and
//! those of each route apart, so that a storm in one delays no other.

use std::collections::{BTreeMap, VecDeque};

use tocsin_core::group::Batch;
use tocsin_core::route::RouteIndex;

/// Flushes of a route that begin before those that run have a turn again. None has to end first.
const BEGUN_MAX: usize = 4;

/// Holds a group at most once: it is not due again before its flush has ended.
#[derive(Default)]
pub(super) struct Backlog {
    /// None is empty.
    by_route: BTreeMap<RouteIndex, VecDeque<Batch>>,
}

impl Backlog {
    pub(super) fn is_empty(&self) -> bool {
        self.by_route.is_empty()
    }

    /// Adds the groups that have become due, and takes those that begin now.
    pub(super) fn next(&mut self, due: Vec<Batch>) -> Vec<Batch> {
        for batch in due {
            self.by_route.entry(batch.route).or_default().push_back(batch);
        }
        let mut next = Vec::new();
        self.by_route.retain(|_, batches| {
            next.extend(batches.drain(..BEGUN_MAX.min(batches.len())));
            !batches.is_empty()
        });
        next
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::group::GroupId;

    use super::*;

    fn batch(route: u32, id: u64) -> Batch {
        Batch {
            id: GroupId(id),
            route: RouteIndex(route),
            key: "".into(),
            labels: Default::default(),
            tick: Default::default(),
            number: 1,
            members: Vec::new(),
            moved: Default::default(),
        }
    }

    #[test]
    fn a_group_waits_only_for_those_of_its_route() {
        let mut backlog = Backlog::default();
        let mut next = |due| Vec::from_iter(backlog.next(due).iter().map(|batch| batch.id.0));
        assert_eq!(next((1..=10).map(|id| batch(0, id)).collect()), [1, 2, 3, 4]);
        assert_eq!(next(vec![batch(0, 11), batch(1, 99)]), [5, 6, 7, 8, 99]);
        assert_eq!(next(Vec::new()), [9, 10, 11]);
        assert!(backlog.is_empty());
    }
}
