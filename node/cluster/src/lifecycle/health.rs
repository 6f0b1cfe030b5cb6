//! Input for a diagnosis: which connections work, and the reports that nodes send each other.
//! Reports are opaque here, and are never stored on disk.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use bytes::Bytes;

use super::cluster::Cluster;
use crate::base::mono;
use crate::members::addresses::RESOLVE_EVERY;
use crate::members::member::ConnectionKind;
use crate::members::view::MemberState;

const FLUSH_WAIT_MAX: Duration = Duration::from_secs(1);
const FLUSH_POLL_EVERY: Duration = Duration::from_millis(5);

/// The state of this node's connections.
#[derive(Clone, Debug, Default)]
pub struct Connectivity {
    /// By the peer's name.
    pub links: BTreeMap<String, PeerLink>,
    /// Configured or stored addresses and names that cannot be connected, with the last error.
    pub unreached: BTreeMap<String, String>,
    /// The names of the members that only the previous run has known, by address.
    pub former: BTreeMap<String, String>,
}

/// The two directions between this node and a peer.
#[derive(Clone, Debug, Default)]
pub struct PeerLink {
    /// Whether the peer's Pings arrive.
    pub incoming: bool,
    /// Whether the peer answers this node's Pings.
    pub outgoing: bool,
    /// Why the last connection to the peer's advertised address failed.
    pub error: Option<String>,
}

impl Cluster {
    /// Sends a small report to every peer with the next Ping.
    pub fn publish_report(&self, report: Bytes) {
        let previous = std::mem::replace(&mut *self.core.net.report.lock(), report);

        // The first report is sent at once: without it, the health of this node is unknown.
        if previous.is_empty() {
            self.core.status_changed.send_modify(|count| *count += 1);
        }
    }

    /// Sends the published report now, and waits up to a second until all live peers have it.
    pub async fn flush_report(&self) {
        let begun = mono::now();
        self.core.status_changed.send_modify(|count| *count += 1);

        let is_confirmed = || {
            let members = self.core.members.lock();
            let mut live = members.peers.values().filter(|peer| peer.state == MemberState::Live);
            live.all(|peer| peer.confirmed_ping >= Some(begun))
        };
        while !is_confirmed() && mono::now() < begun + FLUSH_WAIT_MAX {
            tokio::time::sleep(FLUSH_POLL_EVERY).await;
        }
    }

    /// The latest report of a peer's current process.
    #[must_use]
    pub fn report_of(&self, peer: &str) -> Option<Bytes> {
        self.core.members.lock().peers.get(peer)?.report.clone()
    }

    /// The state of this node's connections.
    #[must_use]
    pub fn connectivity(&self) -> Connectivity {
        let former = self.core.members.lock().former();
        Connectivity { links: self.peer_links(), unreached: self.unreached_peers(), former }
    }

    fn peer_links(&self) -> BTreeMap<String, PeerLink> {
        // Both directions of a partition must count as silent once the peer is unreachable.
        let options = &self.core.options;
        let bound = options.unreachable_after().saturating_sub(options.probe_interval);
        let is_recent = |at: Option<Duration>| at.is_some_and(|at| age(at) < bound);

        let failures = self.core.net.addresses.failures();
        let members = self.core.members.lock();
        let links = members.peers.iter().map(|(name, peer)| {
            let failure = peer.address.parse().ok().and_then(|address| failures.get(&address));
            let link = PeerLink {
                incoming: members.is_open(name, ConnectionKind::ControlIn)
                    && is_recent(peer.last_ping),
                outgoing: members.is_open(name, ConnectionKind::ControlOut)
                    && is_recent(peer.last_pong),
                error: failure.map(|failure| failure.error.clone()),
            };
            (name.clone(), link)
        });
        links.collect()
    }

    fn unreached_peers(&self) -> BTreeMap<String, String> {
        let failures = self.core.net.addresses.failures();
        let members = self.core.members.lock();

        let mut unreached = BTreeMap::new();
        for missing in members.missing(mono::now()) {
            let is_address = missing.parse::<SocketAddr>().is_ok();
            let why = if is_address { "no response yet" } else { "the name cannot be resolved" };
            unreached.insert(missing, why.to_owned());
        }

        // A configured peer that was stopped, or is absent for over an hour, is no split. But the
        // cluster still lacks a node.
        for (address, failure) in failures {
            let member = failure.answered_by.and_then(|id| members.peers.get(&id));
            let is_vacant = member.is_none_or(|member| member.state == MemberState::Left)
                && failure.expected_at.is_some_and(|at| age(at) < RESOLVE_EVERY * 2);

            if is_vacant || unreached.contains_key(&address.to_string()) {
                unreached.insert(address.to_string(), failure.error);
            }
        }
        unreached
    }
}

fn age(at: Duration) -> Duration {
    mono::now().saturating_sub(at)
}
