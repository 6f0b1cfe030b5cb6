//! Whom a node joins, beyond what TLS decides.
//!
//! - A node that requires logins, and has neither a secret nor certificates, admits only nodes at
//!   the addresses that it knows.
//! - An empty node without logins does not join a cluster that requires them.
//! - A node without credentials refuses a connection that was meant for the previous holder of its
//!   address.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use crate::base::address::CertificateDigest;
use crate::base::error::Exit;
use crate::base::options::{Logins, Trust};
use crate::core::Core;
use crate::members::member::{PeerInfo, Status};
use crate::wire::message::{Hello, RejectCode, WireStatus};

const UNLISTED: &str = "it requires logins and has no cluster secret, so it admits only the nodes \
    in its own --cluster.peer; add this node there, or give all nodes a secret";

/// Where an incoming connection comes from.
pub(super) struct Source {
    pub(super) address: SocketAddr,
    pub(super) certificate: Option<CertificateDigest>,
}

/// Why this node refuses a connection of another node.
pub(super) fn objection(
    core: &Arc<Core>,
    hello: &Hello,
    peer: &PeerInfo,
    source: &Source,
) -> Option<(RejectCode, &'static str)> {
    if !is_meant(core, hello) {
        Some((RejectCode::OtherNode, "another node has this address now"))
    } else if !admits(core, peer, source) {
        look_for(core, peer);
        Some((RejectCode::Unlisted, UNLISTED))
    } else if exits_before(core, hello.status.as_ref()) {
        Some((RejectCode::NoLogins, "it requires no logins, unlike the rest of the cluster"))
    } else {
        None
    }
}

/// Credentials already tell installations apart. A successor that lists the dialling node dials it,
/// and so needs no exception.
fn is_meant(core: &Core, hello: &Hello) -> bool {
    let is_seed = || {
        let members = core.members.lock();
        members.unresolved().is_none() && !members.addresses.lists_other_node()
    };

    core.options.trust != Trust::Anyone
        || hello.expected_id.is_empty()
        || hello.expected_id == core.identity.id
        || (hello.accepts_seed && is_seed())
}

fn admits(core: &Core, peer: &PeerInfo, source: &Source) -> bool {
    if core.options.trust != Trust::Anyone || *core.net.logins.lock() != Logins::Required {
        return true;
    }

    // Behind NAT or a sidecar, a peer's connections do not come from the address that it has.
    let has_answered = source.certificate.is_some_and(|one| core.net.addresses.has_presented(one));

    has_answered
        || core.net.addresses.lists_host(source.address.ip())
        || core
            .members
            .lock()
            .known
            .address_of(&peer.id)
            .is_some_and(|address| address.ip() == source.address.ip())
}

/// The node may be a peer that has a new address or a new certificate since it was last reached.
fn look_for(core: &Arc<Core>, peer: &PeerInfo) {
    core.net.peer_refused.notify_one();

    let known = core.members.lock().known.address_of(&peer.id);
    if let Some(address) = known {
        super::ensure(core, address, Some(&peer.id), true);
    }
}

/// Ends this node if it would open a cluster that requires logins. Returns whether it does.
pub(super) fn exits_before(core: &Core, peer: Option<&WireStatus>) -> bool {
    let exits = peer.cloned().is_some_and(|status| Status::from(status).is_closed)
        && *core.net.logins.lock() == Logins::NotConfigured
        && !core.net.has_joined.load(Ordering::Relaxed)
        && core.state.is_empty();

    if exits {
        core.net.exit.send_replace(Some(Exit::LoginsRequired));
    }
    exits
}
