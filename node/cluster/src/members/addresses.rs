//! The table of peer addresses: why each address is dialled, and with what result.
//!
//! | Transition | From | To |
//! |---|---|---|
//! | `start` | `Idle` | `Connecting` |
//! | `reach` | `Connecting`, `Reached`, `Failing` | `Reached`, or `Own` for good |
//! | `fail` | `Connecting`, `Reached`, `Failing` | `Failing` |
//! | `stop` | `Reached`, `Failing` | `Idle` |
//!
//! An address leaves the table when it is idle and no longer listed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Notify;

use crate::base::lock::lock;

#[derive(Default)]
pub(crate) struct Addresses(Mutex<BTreeMap<SocketAddr, Entry>>);

#[derive(Default)]
struct Entry {
    state: DialState,
    membership: Membership,
    /// When a flag or a name lookup last yielded the address.
    listed_at: Option<Duration>,
    /// The values of `--cluster.peer` whose latest successful lookup has the address.
    listed_by: BTreeSet<String>,
    /// Since when `listed_by` has had a value.
    listed_since: Duration,
    /// The node that last answered there.
    answered_by: Option<String>,
    /// Ends the dialer's pause.
    retry_now: Arc<Notify>,
}

#[derive(Default, PartialEq)]
enum DialState {
    /// No dialer runs.
    #[default]
    Idle,
    /// The first attempt is under way.
    Connecting,
    /// The last attempt succeeded.
    Reached,
    /// The last attempt failed with this error.
    Failing(String),
    /// The address leads to this node, and is never dialled again.
    Own,
}

#[derive(Default, PartialEq)]
enum Membership {
    #[default]
    Expected,
    /// The member is forgotten, but its address is listed: dialled, and not reported as missing.
    Retired,
    /// The member is forgotten, so the dialer gives up after its next attempt.
    Forgotten,
}

/// An address whose last attempt failed.
pub(crate) struct DialFailure {
    pub(crate) error: String,
    /// When the address was last listed; `None` if it is retired or has left DNS.
    pub(crate) expected_at: Option<Duration>,
    pub(crate) answered_by: Option<String>,
}

impl Addresses {
    /// Replaces the addresses of one value of `--cluster.peer`. Returns how many are new.
    pub(crate) fn list(&self, peer: &str, found: &[SocketAddr], now: Duration) -> u64 {
        let mut entries = lock(&self.0);
        entries.retain(|address, entry| {
            if !found.contains(address) {
                entry.listed_by.remove(peer);
            }
            entry.is_needed()
        });

        let mut new = 0;
        for address in found {
            let entry = entries.entry(*address).or_default();
            if entry.listed_by.is_empty() {
                entry.listed_since = now;
                // The address may have gone to another pod since it was last listed.
                entry.answered_by.take_if(|_| matches!(entry.state, DialState::Failing(_)));
            }
            entry.listed_by.insert(peer.to_owned());
            new += u64::from(entry.listed_at.replace(now).is_none());
        }
        new
    }

    /// The addresses at which a node is expected, each with the time since when.
    pub(super) fn expected(&self) -> Vec<(SocketAddr, Duration)> {
        let entries = lock(&self.0);
        let expected = entries.iter().filter(|(_, entry)| entry.is_expected());
        expected.map(|(address, entry)| (*address, entry.listed_since)).collect()
    }

    pub(super) fn has_answered(&self, address: SocketAddr) -> bool {
        lock(&self.0).get(&address).is_some_and(|entry| entry.answered_by.is_some())
    }

    /// The dialer gives the address up.
    pub(crate) fn unlist(&self, address: SocketAddr) {
        self.change(address, |entry| entry.listed_at = None);
    }

    /// The address is needed. If the caller must start a dialer, returns what ends its pauses.
    pub(crate) fn start(&self, address: SocketAddr, retry_now: bool) -> Option<Arc<Notify>> {
        self.change(address, |entry| {
            entry.leave(&Membership::Forgotten);

            if entry.state == DialState::Idle {
                entry.state = DialState::Connecting;
                return Some(Arc::clone(&entry.retry_now));
            }
            if retry_now {
                entry.retry_now.notify_one();
            }
            None
        })
    }

    /// An attempt has succeeded.
    pub(crate) fn reach(&self, address: SocketAddr, node: &str, is_own: bool) {
        self.change(address, |entry| {
            entry.leave(&Membership::Retired);
            entry.answered_by = Some(node.to_owned());
            entry.state = if is_own { DialState::Own } else { DialState::Reached };
        });
    }

    /// An attempt has failed.
    pub(crate) fn fail(&self, address: SocketAddr, error: String) {
        self.change(address, |entry| entry.state = DialState::Failing(error));
    }

    /// The dialer has ended.
    pub(crate) fn stop(&self, address: SocketAddr) {
        self.change(address, |entry| {
            if entry.state != DialState::Own {
                entry.state = DialState::Idle;
            }
        });
    }

    /// The address's member is forgotten. Returns whether the address is retired, because its last
    /// listing `is_recent`.
    pub(crate) fn forget(&self, address: SocketAddr, is_recent: fn(Duration) -> bool) -> bool {
        self.change(address, |entry| {
            let is_listed = entry.listed_at.is_some_and(is_recent);
            entry.membership = if is_listed { Membership::Retired } else { Membership::Forgotten };
            if !is_listed {
                entry.listed_by.clear();
            }
            is_listed
        })
    }

    /// Tells the dialer, once, that the member is forgotten.
    pub(crate) fn take_forgotten(&self, address: SocketAddr) -> bool {
        self.change(address, |entry| entry.leave(&Membership::Forgotten))
    }

    pub(crate) fn listed_at(&self, address: SocketAddr) -> Option<Duration> {
        lock(&self.0).get(&address)?.listed_at
    }

    pub(crate) fn is_attempted(&self, address: SocketAddr) -> bool {
        lock(&self.0)
            .get(&address)
            .is_some_and(|entry| !matches!(entry.state, DialState::Idle | DialState::Connecting))
    }

    pub(crate) fn failures(&self) -> BTreeMap<SocketAddr, DialFailure> {
        let entries = lock(&self.0);
        let failures = entries.iter().filter_map(|(address, entry)| {
            let DialState::Failing(error) = &entry.state else { return None };
            let expected_at = entry.listed_at.filter(|_| entry.is_expected());
            let answered_by = entry.answered_by.clone();
            Some((*address, DialFailure { error: error.clone(), expected_at, answered_by }))
        });
        failures.collect()
    }

    fn change<R>(&self, address: SocketAddr, transition: impl FnOnce(&mut Entry) -> R) -> R {
        let mut entries = lock(&self.0);
        let entry = entries.entry(address).or_default();
        let result = transition(entry);

        if !entry.is_needed() {
            entries.remove(&address);
        }
        result
    }
}

impl Entry {
    fn is_expected(&self) -> bool {
        !self.listed_by.is_empty() && self.membership != Membership::Retired
    }

    fn is_needed(&self) -> bool {
        self.state != DialState::Idle || !self.listed_by.is_empty()
    }

    /// Returns from `membership` to `Expected`; false if the entry has another membership.
    fn leave(&mut self, membership: &Membership) -> bool {
        let applies = self.membership == *membership;
        if applies {
            self.membership = Membership::Expected;
        }
        applies
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Duration = Duration::from_secs(1);

    fn dialled() -> (Addresses, SocketAddr) {
        let table = Addresses::default();
        let address = SocketAddr::from(([192, 0, 2, 1], 9094));

        assert_eq!(table.list("b:9094", &[address], NOW), 1);
        assert!(table.start(address, false).is_some());
        (table, address)
    }

    #[test]
    fn address_has_one_dialer_and_leaves_no_entry() {
        let (table, address) = dialled();
        assert!(table.start(address, true).is_none());
        assert!(!table.is_attempted(address));

        table.fail(address, "refused".into());
        assert!(table.is_attempted(address));

        table.list("b:9094", &[], NOW);
        table.stop(address);
        assert!(lock(&table.0).is_empty());
    }

    #[test]
    fn own_address_is_not_dialled_again() {
        let (table, address) = dialled();
        table.reach(address, "b", true);
        table.stop(address);

        assert!(table.start(address, true).is_none());
    }

    #[test]
    fn retired_address_is_expected_again_once_it_responds() {
        let (table, address) = dialled();
        assert!(table.forget(address, |_| true));
        table.start(address, false);
        table.fail(address, "refused".into());
        assert!(!table.take_forgotten(address));
        assert_eq!(table.failures()[&address].expected_at, None);

        table.reach(address, "b", false);
        table.fail(address, "refused".into());
        assert_eq!(table.failures()[&address].expected_at, Some(NOW));
    }

    #[test]
    fn forgotten_address_is_given_up_unless_it_is_needed_again() {
        let (table, address) = dialled();
        assert!(!table.forget(address, |_| false));
        assert!(table.take_forgotten(address));

        table.forget(address, |_| false);
        table.start(address, false);
        assert!(!table.take_forgotten(address));
    }
}
