//! Which earlier server a configured server continues after a reload, a handover or a restart.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use crate::backend::Server;

/// What a server is recognized by.
#[derive(Clone, Debug)]
pub(crate) struct ServerIdentity {
    pub name: String,
    /// The name comes from the position in the list, and so identifies nothing.
    pub is_unnamed: bool,
    /// `HOST:PORT`. The state files of early HAProxy releases lack the port.
    pub address: Option<String>,
    /// What the host has resolved to.
    pub ip: Option<IpAddr>,
}

impl ServerIdentity {
    pub(crate) fn of_all(servers: &[Arc<Server>]) -> Vec<Self> {
        let identity = |server: &Arc<Server>| Self {
            name: server.name().to_owned(),
            is_unnamed: server.options.is_unnamed,
            address: Some(server.options.address.clone()),
            ip: server.target().address.map(|address| address.ip()),
        };
        servers.iter().map(identity).collect()
    }

    fn likeness(&self, earlier: &Self) -> Option<Likeness> {
        let has_same_name = self.name == earlier.name;
        let (Some(own), Some(other)) = (&self.address, &earlier.address) else {
            return has_same_name.then_some(Likeness::Name);
        };

        if self.is_unnamed || earlier.is_unnamed {
            let has_same_ip = self.ip.is_some() && self.ip == earlier.ip;
            let likeness = if has_same_ip { Likeness::AddressAndIp } else { Likeness::Address };
            return is_same_address(own, other).then_some(likeness);
        }

        has_same_name.then(|| match is_same_address(own, other) {
            true => Likeness::NameAndAddress,
            false => Likeness::Name,
        })
    }
}

/// What two servers have in common, the strongest evidence first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Likeness {
    NameAndAddress,
    /// Tells apart the servers that share a host name.
    AddressAndIp,
    Address,
    Name,
}

/// For each server, the index of its predecessor in `earlier`. No index occurs twice.
pub(crate) fn predecessors(
    servers: &[Arc<Server>],
    earlier: &[ServerIdentity],
) -> Vec<Option<usize>> {
    pair(&ServerIdentity::of_all(servers), earlier)
}

fn pair(servers: &[ServerIdentity], earlier: &[ServerIdentity]) -> Vec<Option<usize>> {
    let mut candidates = Vec::new();
    for (new, server) in servers.iter().enumerate() {
        for (old, known) in earlier.iter().enumerate() {
            candidates.extend(server.likeness(known).map(|likeness| (likeness, new, old)));
        }
    }
    candidates.sort();

    let mut pairs = vec![None; servers.len()];
    let mut is_taken = vec![false; earlier.len()];
    for (_, new, old) in candidates {
        if pairs[new].is_none() && !is_taken[old] {
            pairs[new] = Some(old);
            is_taken[old] = true;
        }
    }
    pairs
}

/// Ignores spelling, and the zone of an IPv6 address, which state files omit.
fn is_same_address(one: &str, other: &str) -> bool {
    match (one.parse::<SocketAddr>(), other.parse::<SocketAddr>()) {
        (Ok(one), Ok(other)) => one.ip() == other.ip() && one.port() == other.port(),
        _ => one.eq_ignore_ascii_case(other),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is `[NAME=]ADDRESS[@IP]`. The default name is the position.
    fn identities(text: &str) -> Vec<ServerIdentity> {
        let identity = |(position, word): (usize, &str)| {
            let (word, ip) = word.split_once('@').unwrap_or((word, ""));
            let position = position.to_string();
            let (name, address) = word.split_once('=').unwrap_or((&position, word));

            ServerIdentity {
                name: name.to_owned(),
                is_unnamed: !word.contains('='),
                address: (!address.is_empty()).then(|| address.to_owned()),
                ip: ip.parse().ok(),
            }
        };
        text.split(' ').enumerate().map(identity).collect()
    }

    #[track_caller]
    fn check(earlier: &str, now: &str, expected: &[Option<usize>]) {
        assert_eq!(pair(&identities(now), &identities(earlier)), expected);
    }

    #[test]
    fn an_unnamed_server_is_recognized_by_address() {
        check("a:1 b:1 c:1", "c:1 B:1 a:2", &[Some(2), Some(1), None]);
        check("0=a:1 1=[::1]:1", "[0:0::1]:1", &[Some(1)]);
        check("a:1 b:1", "0=b:1 1=c:1", &[Some(1), None]);
    }

    #[test]
    fn a_named_server_is_recognized_by_name() {
        check("x=a:1 y=b:1", "y=a:1 z=b:1", &[Some(1), None]);
        check("x=a:1", "a:1 x=a:1", &[None, Some(0)]);
    }

    #[test]
    fn servers_of_one_host_name_are_paired_by_ip_or_else_in_order() {
        check("a:1@::1 a:1@::2", "a:1@::2 a:1@::1", &[Some(1), Some(0)]);
        check("b:1 a:1@::1 a:1", "a:1 a:1 a:1", &[Some(1), Some(2), None]);
    }

    #[test]
    fn without_a_stored_address_the_name_decides() {
        check("1=", "a:1 b:1", &[None, Some(0)]);
    }
}
