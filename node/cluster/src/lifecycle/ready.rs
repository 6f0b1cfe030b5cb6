//! Decides when this node is ready.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::{info, warn};

use super::clock_check;
use crate::base::mono;
use crate::core::Core;
use crate::members::view::{MemberState, Ready};

/// A node without an answer of a configured peer becomes ready alone after this time.
const ALONE_AFTER: Duration = Duration::from_secs(10);
/// Time to connect the other peers once a sync with a ready one is done.
const JOIN_ALL: Duration = Duration::from_secs(2);
/// Time for gossip to name the members that were not configured.
const DISCOVER: Duration = Duration::from_secs(5);
/// Time from the start for syncs with all ready peers. Afterwards, one such sync is enough.
const SYNC_ALL: Duration = Duration::from_secs(10);

/// Waits until this node is ready.
pub(super) async fn wait(core: &Arc<Core>, begun: Duration) {
    clock_check::run(core).await;

    let mut view = core.view.subscribe();
    let mut rounds = core.net.rounds.changed.subscribe();
    while !core.status().ready
        && let Some(reason) = waits_for(core, mono::now().saturating_sub(begun))
    {
        let reason = Ready::No(reason);
        core.ready.send_if_modified(|ready| {
            let differs = *ready != reason;
            *ready = reason;
            differs
        });
        tokio::select! {
            _ = view.changed() => {}
            _ = rounds.changed() => {}
            () = tokio::time::sleep(Duration::from_millis(100)) => {}
        }
    }
    core.net.rounds.clear_due();
    core.caught_up.send_replace(true);
    core.set_ready();
    let took = mono::now().saturating_sub(begun).as_millis();
    let live = core.view.borrow().live;
    info!(millis = u64::try_from(took).unwrap_or(u64::MAX), live, "cluster is ready");
}

/// What readiness waits for; `None`: ready.
fn waits_for(core: &Core, elapsed: Duration) -> Option<String> {
    let settle = core.options.settle_timeout;
    if settle <= elapsed {
        if !settle.is_zero() {
            core.counts.unsettled.inc();
            warn!(
                "the cluster did not settle within --cluster.settle-timeout; starting to send \
                 notifications anyway"
            );
        }
        return None;
    }
    let is_early = elapsed < ALONE_AFTER.min(settle);
    // The peers' name servers may lag behind, and a node alone would repeat their pages.
    let awaits_admission = core.net.is_unlisted.load(Ordering::Relaxed);
    let members = core.members.lock();
    let live: Vec<_> =
        members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live).collect();
    let synced = |id: &String| core.net.rounds.is_synced(id);
    let unreached = members.missing_addresses(mono::now());
    let untried = unreached.iter().find(|it| !core.net.addresses.is_attempted(**it));
    let connecting = members
        .peers
        .iter()
        .find(|(_, peer)| !peer.was_live && peer.state == MemberState::Unreachable);
    if live.iter().any(|(id, peer)| peer.status.ready && synced(id)) {
        // Two nodes that know a third one and not each other would both notify first.
        let first = elapsed < JOIN_ALL;
        let expected = live.iter().map(|(_, peer)| peer.status.ready_members).max();
        if elapsed < DISCOVER && Some(live.len() as u64) < expected {
            return Some("connecting to members discovered through a peer".into());
        }

        // The synced peer may have been starting too, and have lacked records during the sync.
        let unsynced = live.iter().find(|(id, peer)| peer.status.ready && !synced(id));
        if let Some((id, _)) = unsynced.filter(|_| elapsed < SYNC_ALL) {
            return Some(format!("waiting for the initial state sync with {id}"));
        }

        return match (untried, connecting) {
            (Some(address), _) if first => Some(format!("joining {address}")),
            (_, Some((id, _))) if first => Some(format!("joining {id}")),
            _ => None,
        };
    }
    if let Some((id, _)) = live.iter().find(|(id, peer)| peer.status.ready && !synced(id)) {
        return Some(format!("waiting for the initial state sync with {id}"));
    }
    if is_early && let Some(address) = untried {
        return Some(format!("joining {address}"));
    }
    if is_early && let Some((id, _)) = connecting {
        return Some(format!("joining {id}"));
    }
    if let Some((id, _)) = live.iter().find(|(id, _)| !synced(id)) {
        return Some(format!(
            "waiting for the initial state sync with {id}, which is also starting"
        ));
    }
    if live.is_empty() && awaits_admission {
        return Some("a peer does not admit this node; see the log".into());
    }
    if live.is_empty() && is_early && !unreached.is_empty() {
        return Some("no configured peer has responded yet".into());
    }
    if live.is_empty()
        && is_early
        && let Some(name) = members.unresolved()
    {
        return Some(format!("{name} does not resolve to an address yet"));
    }
    None
}

/// Updates readiness: a node whose disk failed is not ready while another node is.
pub(super) fn follow_disk(core: &Core, healthy: bool) {
    let failed = Ready::No("storage failed".into());
    let status = core.status();
    if !status.ready || status.leaving {
        return;
    }
    let view = core.view.borrow().clone();
    let other = view.members.iter().any(|member| {
        !member.me && member.state == MemberState::Live && member.ready && member.disk_ok
    });
    let wanted = if !healthy && other { failed } else { Ready::Yes };
    core.ready.send_if_modified(|ready| {
        let differs = *ready != wanted;
        *ready = wanted;
        differs
    });
}
