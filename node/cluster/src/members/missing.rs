//! Who is missing, apart from the members that have connected in this run. Those are missing by
//! their state, whatever DNS says.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;

use super::member::{Members, PARTITIONED_FOR};

impl Members {
    /// The missing addresses, and the configured names that have never resolved.
    pub(crate) fn missing(&self, now: Duration) -> Vec<String> {
        let addresses = self.missing_addresses(now).into_iter().map(|address| address.to_string());
        addresses.chain(self.unresolved.keys().cloned()).collect()
    }

    /// The addresses at which no node has answered, although a flag or its latest lookup lists
    /// them, or although they belong to an absent member of the previous run.
    pub(crate) fn missing_addresses(&self, now: Duration) -> BTreeSet<SocketAddr> {
        let absent = self.stored.iter().filter(|(id, _)| !self.peers.contains_key(id));
        let absent = absent.filter_map(|(_, address)| Some((*address, self.listening_since?)));

        absent
            .chain(self.addresses.expected())
            .filter(|(_, since)| now.saturating_sub(*since) < PARTITIONED_FOR)
            .map(|(address, _)| address)
            .filter(|address| !self.addresses.has_answered(*address) && !self.is_taken(*address))
            .collect()
    }

    /// The names of the absent members of the previous run that no flag lists, by address.
    pub(crate) fn former(&self) -> BTreeMap<String, String> {
        let absent = self.stored.iter().filter(|(id, _)| !self.peers.contains_key(id));
        let unlisted = absent.filter(|(_, address)| !self.addresses.is_listed(*address));

        unlisted.map(|(id, address)| (address.to_string(), id.clone())).collect()
    }

    /// Whether this node or a member advertises the address.
    fn is_taken(&self, address: SocketAddr) -> bool {
        let text = address.to_string();
        self.me.address == text || self.peers.values().any(|peer| peer.address == text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::member::{ConnectionKind, PeerInfo};
    use crate::members::view::Member;

    const NOW: Duration = Duration::from_secs(100);

    fn at(host: u8) -> SocketAddr {
        ([192, 0, 2, host], 9094).into()
    }

    fn members() -> Members {
        let me = Member { address: at(1).to_string(), ..Member::new("a") };
        let mut members = Members::new(me, true, Duration::from_secs(4), PARTITIONED_FOR);
        members.listening_since = Some(NOW);
        members
    }

    fn connect(members: &mut Members, host: u8) {
        let info =
            PeerInfo { id: "b".into(), address: at(host).to_string(), ..PeerInfo::default() };
        members.opened(ConnectionKind::ControlIn, &info, NOW);
    }

    #[track_caller]
    fn check(members: &Members, hosts: &[u8]) {
        assert_eq!(members.missing_addresses(NOW), hosts.iter().copied().map(at).collect());
    }

    #[test]
    fn a_listed_address_is_missing_for_an_hour_or_until_a_node_answers() {
        let members = members();
        members.addresses.list("peers", &[at(1), at(2)], NOW);
        members.addresses.list("peers", &[at(1), at(2)], NOW + PARTITIONED_FOR);
        assert_eq!((members.view(NOW).known, members.view(NOW).is_partitioned), (2, true));
        assert!(!members.view(NOW + PARTITIONED_FOR).is_partitioned);

        members.addresses.reach(at(2), "b", false);
        members.addresses.fail(at(2), "refused".into());
        assert_eq!((members.view(NOW).known, members.view(NOW).is_partitioned), (1, false));

        members.addresses.list("peers", &[], NOW);
        members.addresses.list("peers", &[at(2)], NOW);
        check(&members, &[2]);
    }

    #[test]
    fn a_member_may_connect_before_its_name_resolves() {
        let mut members = members();
        connect(&mut members, 2);
        members.addresses.list("peers", &[at(2)], NOW);

        check(&members, &[]);
    }

    #[test]
    fn only_the_latest_lookup_of_each_name_counts() {
        let members = members();
        members.addresses.list("peers", &[at(2), at(3)], NOW);
        members.addresses.list("other", &[at(3)], NOW);
        members.addresses.list("peers", &[at(4)], NOW);

        check(&members, &[3, 4]);
    }

    #[test]
    fn a_stored_member_is_missing_by_its_name() {
        let mut members = members();
        members.stored.push(("b".into(), at(2)));
        members.addresses.list("peers", &[at(1)], NOW);
        check(&members, &[2]);

        connect(&mut members, 3);
        check(&members, &[]);
    }
}
