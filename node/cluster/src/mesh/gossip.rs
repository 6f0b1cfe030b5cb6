//! Gossip by chitchat: finds members that are not configured on this node. Pings decide whether they live.
//!
//! Gossip is the largest cost of a quiet cluster. So chitchat's own rounds are rare, and a node
//! gossips at `--cluster.gossip-interval` only while some member may be missing.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use chitchat::{
    ChitchatConfig, ChitchatHandle, ChitchatId, FailureDetectorConfig, ProtocolVersion,
    spawn_chitchat,
};
use tracing::warn;

use crate::base::mono;
use crate::core::Core;
use crate::members::view::MemberState;
use crate::mesh;
use crate::wire::bridge::{Bridge, BridgeTransport};

/// chitchat sends the whole digest in one datagram: dead generations must go soon.
const DEAD_GRACE: Duration = Duration::from_mins(10);
const TOMBSTONE_GRACE: Duration = Duration::from_secs(60);
/// Rounds while all members agree.
const ROUND_EVERY: Duration = Duration::from_secs(5);
/// How soon a node notices a reason to search that does not change its view of the members.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Many rounds, but less than the silence after which a member can be forgotten.
const ADVANCE_WITHIN: Duration = Duration::from_secs(120);

/// Runs chitchat over the bridge; restarts it when it ends.
pub(crate) async fn run(core: &Arc<Core>, bridge: &Arc<Bridge>) {
    let mut generation = core.identity.generation;
    loop {
        // Written by `with_members` as an address.
        let Ok(address) = core.members.lock().me.address.parse() else {
            return std::future::pending().await;
        };
        match start(core, bridge, address, generation).await {
            Ok(chitchat) => {
                let ended = chitchat.termination_watcher();
                tokio::select! {
                    _ = ended => warn!(
                        "the gossip task for peer discovery stopped unexpectedly; restarting it"
                    ),
                    () = core.net.moved.notified() => {}
                    () = connect_members(core, bridge, &chitchat) => {}
                }
                // An error says that it has ended already.
                let _ = chitchat.shutdown().await;
            }
            Err(error) => warn!(error = %error, "cannot start the gossip task for peer discovery"),
        }
        core.counts.gossip_restarts.inc();
        generation += 1;
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

async fn start(
    core: &Core,
    bridge: &Arc<Bridge>,
    address: SocketAddr,
    generation: u64,
) -> anyhow::Result<ChitchatHandle> {
    let config = ChitchatConfig {
        chitchat_id: ChitchatId::new(core.identity.id.as_str(), generation, address),
        cluster_id: core.options.label.clone(),
        gossip_interval: core.options.gossip_interval.max(ROUND_EVERY),
        listen_addr: address,
        seed_nodes: Vec::new(),
        failure_detector_config: FailureDetectorConfig {
            dead_node_grace_period: DEAD_GRACE,
            ..FailureDetectorConfig::default()
        },
        marked_for_deletion_grace_period: TOMBSTONE_GRACE,
        catchup_callback: None,
        extra_liveness_predicate: None,
        // Digests of a few members are too small to compress. Every release reads both versions.
        protocol_version: ProtocolVersion::V0,
    };
    spawn_chitchat(config, Vec::new(), &BridgeTransport(Arc::clone(bridge))).await
}

/// Dials members that chitchat finds.
async fn connect_members(core: &Arc<Core>, bridge: &Arc<Bridge>, chitchat: &ChitchatHandle) {
    let mut heartbeats = Heartbeats::default();
    let mut view = core.view.subscribe();
    loop {
        let running = chitchat.with_chitchat(|chitchat| {
            let states = chitchat.node_states().iter();
            heartbeats
                .observe(states.map(|(id, state)| (id, state.heartbeat().into())), mono::now())
        });
        for id in running.await {
            let is_known = core.members.lock().peers.contains_key(&*id.node_id);
            if !is_known && *id.node_id != core.identity.id {
                mesh::ensure(core, id.gossip_advertise_addr, Some(&id.node_id), false);
            }
        }

        if !is_searching(core) {
            tokio::select! {
                _ = view.changed() => {}
                () = core.cadence.next(LOOK_EVERY) => {}
            }
            continue;
        }

        for peer in bridge.peers() {
            // The command channel ends with the task, which is watched.
            let _ = chitchat.gossip(peer);
        }
        tokio::time::sleep(core.options.gossip_interval).await;
    }
}

/// Whether this node or a live peer may be missing a member.
fn is_searching(core: &Core) -> bool {
    let own = core.status();
    let members = core.members.lock();
    let mut live = members.peers.values().filter(|peer| peer.state == MemberState::Live);

    !own.ready
        || live.any(|peer| !peer.status.ready || peer.status.ready_members != own.ready_members)
}

/// Tells running nodes from dead ones, which gossip also names. chitchat's own verdict would come
/// only with its next round.
#[derive(Default)]
struct Heartbeats {
    /// With the time of the last advance.
    last: HashMap<ChitchatId, (u64, Option<Duration>)>,
}

impl Heartbeats {
    /// Returns the nodes whose heartbeat has advanced again. A single advance may be old news.
    fn observe<'a>(
        &mut self,
        nodes: impl Iterator<Item = (&'a ChitchatId, u64)>,
        now: Duration,
    ) -> Vec<ChitchatId> {
        let last = std::mem::take(&mut self.last);
        let mut running = Vec::new();

        for (id, heartbeat) in nodes {
            let (before, mut advanced_at) = last.get(id).copied().unwrap_or((heartbeat, None));
            if heartbeat > before
                && advanced_at.replace(now).is_some_and(|at| now < at + ADVANCE_WITHIN)
            {
                running.push(id.clone());
            }
            self.last.insert(id.clone(), (heartbeat, advanced_at));
        }
        running
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_heartbeat_that_advances_twice_shows_a_running_node() {
        let id = ChitchatId::new("a", 1, ([127, 0, 0, 1], 1).into());
        let mut heartbeats = Heartbeats::default();
        let looks = [
            (0, 7, false),
            (1, 7, false),
            (2, 8, false),
            (3, 9, true),
            (4, 9, false),
            // After a partition, the last heartbeat of a node that died meanwhile.
            (400, 50, false),
            (401, 50, false),
        ];

        for (second, heartbeat, is_running) in looks {
            let nodes = std::iter::once((&id, heartbeat));
            let running = heartbeats.observe(nodes, Duration::from_secs(second));
            assert_eq!(!running.is_empty(), is_running, "at {second} s");
        }
    }
}
