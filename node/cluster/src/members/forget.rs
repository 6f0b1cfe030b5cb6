//! Removes a dead member from one node's member list. Nothing is kept, so the member may rejoin.

use std::collections::BTreeSet;
use std::time::Duration;

use super::member::{Members, Peer};

/// A member that was heard more recently may only be restarting.
const SILENT_MIN: Duration = Duration::from_mins(5);

// `name` is a member's name, its address, or a configured host name that does not resolve.
impl Members {
    /// How long ago the member was heard, if that is too recent to forget it.
    pub(crate) fn heard_recently(&self, name: &str, now: Duration) -> Option<Duration> {
        if name == self.me.name || name == self.me.address {
            return Some(Duration::ZERO);
        }
        self.called(name).map(|peer| peer.silent_for(now)).min().filter(|ago| *ago < SILENT_MIN)
    }

    /// The member's addresses; empty if it is unknown.
    pub(crate) fn addresses_of(&self, name: &str, now: Duration) -> BTreeSet<String> {
        let met = self.called(name).map(|peer| peer.address.clone());
        let stored = self.stored.iter().chain(self.known.iter());
        let stored = stored.filter(|(id, at)| id == name || at.to_string() == name);
        let unnamed = self.missing(now).into_iter();

        met.chain(stored.map(|(_, address)| address.to_string()))
            .chain(unnamed.filter(|address| address == name))
            .collect()
    }

    /// Forgets the member, and returns those of its `addresses` that no other member has now.
    pub(crate) fn forget(&mut self, name: &str, addresses: &[String]) -> Vec<String> {
        self.peers.retain(|id, peer| id != name && peer.address != name);
        self.stored.retain(|(id, address)| id != name && address.to_string() != name);
        self.unresolved.remove(name);
        self.known.forget(name);

        let mut unused = addresses.to_vec();
        unused.retain(|address| *address != self.me.address && self.called(address).count() == 0);
        self.stored.retain(|(_, address)| !unused.contains(&address.to_string()));
        unused
    }

    fn called(&self, name: &str) -> impl Iterator<Item = &Peer> {
        let matching =
            self.peers.iter().filter(move |(id, peer)| *id == name || peer.address == name);
        matching.map(|(_, peer)| peer)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::members::member::{ConnectionKind, PeerInfo};
    use crate::members::view::Member;

    #[test]
    fn a_member_can_be_forgotten_after_five_silent_minutes_and_may_return() {
        let secs = Duration::from_secs;
        let mut members = Members::new(Member::new("a"), true, secs(4), secs(6 * 3600));
        let info =
            PeerInfo { id: "b".into(), address: "127.0.0.1:2".into(), ..PeerInfo::default() };
        let line = members.opened(ConnectionKind::ControlIn, &info, secs(0)).unwrap();
        members.pinged("b", secs(100));
        assert_eq!(members.heard_recently("b", secs(900)), Some(secs(0)), "still connected");

        members.closed("b", ConnectionKind::ControlIn, line);
        assert_eq!(members.heard_recently("b", secs(399)), Some(secs(299)));
        assert_eq!(members.heard_recently(&info.address, secs(399)), Some(secs(299)));
        assert_eq!(members.heard_recently("b", secs(400)), None);
        assert!(members.view(secs(400)).is_partitioned);

        let addresses = Vec::from_iter(members.addresses_of("b", secs(400)));
        assert_eq!(members.forget("b", &addresses), ["127.0.0.1:2"]);
        assert!(!members.view(secs(400)).is_partitioned);

        members.opened(ConnectionKind::ControlIn, &info, secs(401)).unwrap();
        assert_eq!(members.view(secs(401)).known, 2);
    }
}
