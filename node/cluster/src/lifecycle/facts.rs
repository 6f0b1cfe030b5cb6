//! Collects the state of all parts for metrics and pages.

use std::collections::HashMap;
use std::time::Duration;

use crate::base::mono;
use crate::base::options::Trust;
use crate::core::Core;
use crate::members::metrics::{ClusterFacts, Counts, PeerFacts};
use crate::members::view::MemberState;
use crate::writes::wait::{DegradedReason, Outcome};

impl Core {
    pub(crate) fn facts(&self) -> ClusterFacts {
        let now = mono::now();
        let links: HashMap<String, _> =
            self.links().into_iter().map(|link| (link.id.clone(), link.facts(now))).collect();
        let peers: Vec<PeerFacts> = self
            .members
            .lock()
            .peers
            .iter()
            .map(|(name, peer)| {
                let link = links.get(name).cloned().unwrap_or_default();
                PeerFacts {
                    name: name.clone(),
                    address: peer.address.clone(),
                    state: peer.state,
                    lag: link.lag,
                    queue_bytes: link.queued_bytes,
                    missing: link.missing,
                    clock_offset_ms: peer.offset_ms,
                    round_trip: peer.round_trip,
                    last_contact: peer.last_pong.map(|at| now.saturating_sub(at)),
                }
            })
            .collect();
        let late = |peer: &&PeerFacts| {
            peer.state == MemberState::Unreachable || Duration::from_secs(1) < peer.lag
        };
        peers.iter().for_each(|peer| self.counts.peer(&peer.name));
        let refusals = self.net.refusals.lock().recent(now);
        ClusterFacts {
            authenticated: !matches!(self.options.trust, Trust::Anyone),
            health_score: peers.iter().filter(late).count() as u64,
            messages_queued: links.values().map(|link| link.queued as u64).sum(),
            claims_in_flight: self.claims.in_flight(),
            store: self.store.facts(),
            refusals,
            peers,
        }
    }
}

impl Counts {
    pub(crate) fn wrote(&self, begun: Duration, outcome: &Outcome) {
        self.write_time.observe(mono::now().saturating_sub(begun).as_secs_f64());
        let Some(why) = outcome.degraded else { return };
        let counter = match why {
            DegradedReason::Disk => &self.degraded_disk,
            DegradedReason::SlowDisk => &self.degraded_slow_disk,
            DegradedReason::Peers => &self.degraded_peers,
        };
        counter.inc();
    }
}
