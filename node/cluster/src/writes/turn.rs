//! The order in which nodes try again after failed and overdue attempts. Kept in memory only: the
//! order decides who asks first, and claims keep the attempts apart.

use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashMap;

use crate::base::mono;
use crate::base::record::key_hash;
use crate::members::owner::Rank;

/// Keys whose turns are kept; beyond this the older half is dropped.
const KEYS_MAX: usize = 10_000;
/// After this time with a free claim, a node has had its chance to ask.
const ROUND: Duration = Duration::from_secs(10);

/// Why a claim no longer holds back the peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// Sent; the record is written.
    Ok,
    /// The receiver failed: another node may try.
    Failed,
    /// The request runs on, and another node may try. See [`crate::Grant::mark_overdue`].
    Overdue,
    /// Not tried, or stopped.
    Abandoned,
}

/// The nodes that have had their turn with one claim key.
#[derive(Clone, Debug, Default)]
pub struct Turns {
    own_node: u64,
    /// Nodes with a failed or overdue attempt since the last success, the oldest attempt first.
    failed: Vec<u64>,
    /// Nodes whose overdue request still runs. They cannot start another request.
    overdue: Vec<u64>,
    freed_at: Duration,
}

impl Turns {
    /// How many nodes go before this node: untried nodes by rank, then the oldest attempt first.
    #[must_use]
    pub fn nodes_before(&self, rank: &Rank) -> usize {
        let own_place = self.place(self.own_node);
        let better = rank.better.iter().filter(|node| self.place(**node) <= own_place);
        let worse = rank.worse.iter().filter(|node| self.place(**node) < own_place);

        better.chain(worse).filter(|node| !self.overdue.contains(node)).count()
    }

    /// The time since the claim became free.
    #[must_use]
    pub fn free_for(&self) -> Duration {
        mono::now().saturating_sub(self.freed_at)
    }

    /// Whether the member with this name still waits for the response to an overdue request.
    #[must_use]
    pub fn is_overdue(&self, name: &str) -> bool {
        self.overdue.contains(&key_hash(name.as_bytes()))
    }

    /// What remains after a success, if anything.
    #[must_use]
    pub fn after_success(mut self) -> Option<Self> {
        self.failed.clear();
        (!self.is_empty()).then_some(self)
    }

    /// `None`, which sorts first, for an untried node.
    fn place(&self, node: u64) -> Option<usize> {
        self.failed.iter().position(|failed| *failed == node)
    }

    fn is_empty(&self) -> bool {
        self.failed.is_empty() && self.overdue.is_empty()
    }

    fn note(&mut self, node: u64, how: Release, now: Duration) {
        let was_overdue = self.overdue.contains(&node);
        self.overdue.retain(|overdue| *overdue != node);

        match how {
            Release::Ok => self.failed.clear(),
            Release::Failed if !was_overdue => self.move_to_end(node, now),
            Release::Overdue => {
                self.move_to_end(node, now);
                self.overdue.push(node);
            }
            Release::Failed | Release::Abandoned => {}
        }
    }

    fn move_to_end(&mut self, node: u64, now: Duration) {
        // A node that keeps failing out of turn must not prolong this node's wait.
        if self.place(node) <= self.place(self.own_node) || now >= self.freed_at + ROUND {
            self.freed_at = now;
        }

        self.failed.retain(|failed| *failed != node);
        self.failed.push(node);
    }
}

/// The turns of all keys that have a failed or overdue attempt.
pub(crate) struct TurnTable {
    own_node: u64,
    by_key: HashMap<Bytes, Turns>,
}

impl TurnTable {
    pub(crate) fn new(own_node: u64) -> Self {
        Self { own_node, by_key: HashMap::new() }
    }

    pub(crate) fn get(&self, key: &[u8]) -> Option<Turns> {
        self.by_key.get(key).cloned()
    }

    pub(crate) fn note(&mut self, key: &[u8], node: u64, how: Release, now: Duration) {
        let untried = Turns { own_node: self.own_node, ..Turns::default() };
        let mut turns = self.by_key.remove(key).unwrap_or(untried);
        turns.note(node, how, now);
        if turns.is_empty() {
            return;
        }

        if self.by_key.len() >= KEYS_MAX {
            let mut times = Vec::from_iter(self.by_key.values().map(|turns| turns.freed_at));
            let (_, median, _) = times.select_nth_unstable(KEYS_MAX / 2);
            self.by_key.retain(|_, turns| turns.freed_at > *median);
        }

        // A copy does not keep the connection's read buffer alive.
        self.by_key.insert(Bytes::copy_from_slice(key), turns);
    }
}

#[cfg(test)]
mod tests {
    use super::Release::{Abandoned, Failed, Ok, Overdue};
    use super::*;

    /// One release a second, as `own_node` has seen them.
    fn turns(own_node: u64, releases: &[(u64, Release)]) -> Option<Turns> {
        let mut table = TurnTable::new(own_node);
        for (second, (node, how)) in (0..).zip(releases) {
            table.note(b"key", *node, *how, Duration::from_secs(second));
        }
        table.get(b"key")
    }

    /// How many nodes go before each of the nodes 0 to 2, which rank in this order.
    fn places(releases: &[(u64, Release)]) -> [usize; 3] {
        [0, 1, 2].map(|node| {
            let better = Vec::from_iter(0..node);
            let rank = Rank { own: better.len(), better, worse: (node + 1..3).collect() };
            turns(node, releases).unwrap().nodes_before(&rank)
        })
    }

    #[test]
    fn untried_nodes_go_first_and_then_the_oldest_attempt() {
        assert_eq!(places(&[(0, Failed)]), [2, 0, 1]);
        assert_eq!(places(&[(1, Failed), (0, Failed)]), [2, 1, 0]);
        assert_eq!(places(&[(0, Failed), (2, Failed), (1, Failed), (0, Failed)]), [2, 1, 0]);
    }

    #[test]
    fn only_a_success_clears_failures() {
        assert_eq!(places(&[(0, Failed), (0, Abandoned)]), [2, 0, 1]);
        assert!(turns(0, &[(0, Failed), (1, Failed), (2, Ok)]).is_none());
    }

    #[test]
    fn nobody_waits_for_a_node_until_its_overdue_request_ends() {
        assert_eq!(places(&[(0, Overdue), (1, Ok)])[1..], [0, 1]);
        assert_eq!(places(&[(0, Overdue), (1, Failed), (0, Failed)]), [1, 2, 0]);
        assert!(turns(1, &[(0, Overdue), (1, Ok), (0, Failed)]).is_none());
    }

    #[test]
    fn a_failure_out_of_turn_prolongs_no_wait() {
        let freed_at = |releases| turns(2, releases).unwrap().freed_at.as_secs();

        assert_eq!(freed_at(&[(0, Failed), (1, Failed)]), 1);
        assert_eq!(freed_at(&[(0, Failed), (0, Failed)]), 0);
    }

    #[test]
    fn the_table_is_bounded_and_keeps_the_latest_key() {
        let mut table = TurnTable::new(1);
        for (second, key) in (0..).zip(0..=KEYS_MAX) {
            table.note(&key.to_be_bytes(), 2, Failed, Duration::from_secs(second));
        }

        assert!(table.by_key.len() <= KEYS_MAX);
        assert!(table.get(&0_usize.to_be_bytes()).is_none());
        assert!(table.get(&KEYS_MAX.to_be_bytes()).is_some());
    }
}
