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
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::base::address::CertificateDigest;

/// Interval of name lookups.
pub(crate) const RESOLVE_EVERY: Duration = Duration::from_secs(15);
/// How long a name may still resolve to the address of a deleted pod. Clusters cache for 30 s.
const STALE_FOR: Duration = Duration::from_secs(35);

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
    /// The member that has the address, as far as this node knows.
    member: Option<String>,
    /// Since when another node has answered in place of `member`.
    replaced_since: Option<Duration>,
    /// The certificate that was last presented there.
    certificate: Option<CertificateDigest>,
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

/// Which node may answer at an address. A pod's address can go to another installation.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Expected {
    /// Empty if any node may answer.
    pub(crate) id: String,
    /// A name resolves to the address, so a node that lists no peers may have replaced the member.
    /// Such a node would never dial this one.
    pub(crate) accepts_seed: bool,
}

impl Addresses {
    /// Replaces the addresses of one value of `--cluster.peer`. Returns how many are new.
    pub(crate) fn list(&self, peer: &str, found: &[SocketAddr], now: Duration) -> u64 {
        let mut entries = self.0.lock();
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
            let is_confirmed = entry.replaced_since.take_if(|at| *at + STALE_FOR <= now).is_some();
            if entry.listed_by.insert(peer.to_owned()) || is_confirmed {
                entry.member = None;
            }
            new += u64::from(entry.listed_at.replace(now).is_none());
        }
        new
    }

    /// The addresses at which a node is expected, each with the time since when.
    pub(super) fn expected(&self) -> Vec<(SocketAddr, Duration)> {
        let entries = self.0.lock();
        let expected = entries.iter().filter(|(_, entry)| entry.is_expected());
        expected.map(|(address, entry)| (*address, entry.listed_since)).collect()
    }

    /// Whether a flag, or the latest lookup of a name in a flag, lists the address.
    pub(super) fn is_listed(&self, address: SocketAddr) -> bool {
        self.0.lock().get(&address).is_some_and(|entry| !entry.listed_by.is_empty())
    }

    pub(super) fn has_answered(&self, address: SocketAddr) -> bool {
        self.0.lock().get(&address).is_some_and(|entry| entry.answered_by.is_some())
    }

    pub(crate) fn expected_node(&self, address: SocketAddr, now: Duration) -> Expected {
        let entries = self.0.lock();
        let is_literal = |peer: &String| peer.parse::<SocketAddr>().is_ok();
        let entry = entries.get(&address).filter(|entry| !entry.listed_by.iter().any(is_literal));

        entry.map_or_else(Expected::default, |entry| Expected {
            id: entry.member.clone().unwrap_or_default(),
            accepts_seed: !entry.listed_by.is_empty()
                && entry.listed_at.is_some_and(|at| now < at + RESOLVE_EVERY * 2),
        })
    }

    /// Another node than the expected one has answered.
    pub(crate) fn note_replaced(&self, address: SocketAddr, now: Duration) {
        self.change(address, |entry| entry.replaced_since = entry.replaced_since.or(Some(now)));
    }

    /// Whether `--cluster.peer` leads to another node on this host.
    pub(crate) fn lists_host(&self, host: IpAddr) -> bool {
        let is_there = |address: &SocketAddr| address.ip().to_canonical() == host;

        self.0.lock().iter().any(|(address, entry)| is_there(address) && entry.lists_other_node())
    }

    /// Whether `--cluster.peer` leads to any other node.
    pub(crate) fn lists_other_node(&self) -> bool {
        self.0.lock().values().any(Entry::lists_other_node)
    }

    pub(crate) fn note_certificate(&self, address: SocketAddr, seen: Option<CertificateDigest>) {
        self.change(address, |entry| entry.certificate = seen);
    }

    /// Whether the holder of the certificate has answered at an address that this node dials.
    pub(crate) fn has_presented(&self, certificate: CertificateDigest) -> bool {
        self.0.lock().values().any(|entry| entry.certificate == Some(certificate))
    }

    /// The dialer gives the address up.
    pub(crate) fn unlist(&self, address: SocketAddr) {
        self.change(address, |entry| entry.listed_at = None);
    }

    /// The address is needed. If the caller must start a dialer, returns what ends its pauses.
    pub(crate) fn start(
        &self,
        address: SocketAddr,
        member: Option<&str>,
        retry_now: bool,
    ) -> Option<Arc<Notify>> {
        self.change(address, |entry| {
            entry.leave(&Membership::Forgotten);
            if let Some(member) = member {
                entry.member = Some(member.to_owned());
            }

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
            entry.member = Some(node.to_owned());
            entry.replaced_since = None;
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
        self.0.lock().get(&address)?.listed_at
    }

    pub(crate) fn is_attempted(&self, address: SocketAddr) -> bool {
        self.0
            .lock()
            .get(&address)
            .is_some_and(|entry| !matches!(entry.state, DialState::Idle | DialState::Connecting))
    }

    pub(crate) fn failures(&self) -> BTreeMap<SocketAddr, DialFailure> {
        let entries = self.0.lock();
        let failures = entries.iter().filter_map(|(address, entry)| {
            let DialState::Failing(error) = &entry.state else { return None };
            let expected_at = entry.listed_at.filter(|_| entry.is_expected());
            let answered_by = entry.answered_by.clone();
            Some((*address, DialFailure { error: error.clone(), expected_at, answered_by }))
        });
        failures.collect()
    }

    fn change<R>(&self, address: SocketAddr, transition: impl FnOnce(&mut Entry) -> R) -> R {
        let mut entries = self.0.lock();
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

    fn lists_other_node(&self) -> bool {
        !self.listed_by.is_empty() && self.state != DialState::Own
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
        assert!(table.start(address, None, false).is_some());
        (table, address)
    }

    #[test]
    fn address_has_one_dialer_and_leaves_no_entry() {
        let (table, address) = dialled();
        assert!(table.start(address, None, true).is_none());
        assert!(!table.is_attempted(address));

        table.fail(address, "refused".into());
        assert!(table.is_attempted(address));

        table.list("b:9094", &[], NOW);
        table.stop(address);
        assert!(table.0.lock().is_empty());
    }

    #[test]
    fn only_a_written_address_or_a_new_listing_lets_any_node_replace_a_member() {
        let (table, address) = dialled();
        let member = |accepts_seed| Expected { id: "b".into(), accepts_seed };
        table.reach(address, "b", false);

        table.list("b:9094", &[address], NOW);
        assert_eq!(table.expected_node(address, NOW), member(true));
        assert_eq!(table.expected_node(address, NOW + RESOLVE_EVERY * 2), member(false));

        table.list("b:9094", &[], NOW);
        assert_eq!(table.expected_node(address, NOW), member(false));

        table.list("c:9094", &[address], NOW);
        assert_eq!(table.expected_node(address, NOW).id, "");

        table.list(&address.to_string(), &[address], NOW);
        table.reach(address, "b", false);
        assert_eq!(table.expected_node(address, NOW).id, "");
    }

    #[test]
    fn a_name_that_outlasts_any_cache_confirms_a_successor() {
        let (table, address) = dialled();
        table.reach(address, "b", false);

        for (after, expected) in [(Duration::ZERO, "b"), (STALE_FOR / 2, "b"), (STALE_FOR, "")] {
            table.note_replaced(address, NOW + after);
            table.list("b:9094", &[address], NOW + after);

            assert_eq!(table.expected_node(address, NOW + after).id, expected);
        }
    }

    #[test]
    fn own_address_is_not_dialled_again() {
        let (table, address) = dialled();
        table.reach(address, "b", true);
        table.stop(address);

        assert!(table.start(address, None, true).is_none());
    }

    #[test]
    fn retired_address_is_expected_again_once_it_responds() {
        let (table, address) = dialled();
        assert!(table.forget(address, |_| true));
        table.start(address, None, false);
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
        table.start(address, None, false);
        assert!(!table.take_forgotten(address));
    }
}
