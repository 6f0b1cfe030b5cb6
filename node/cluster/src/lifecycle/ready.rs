//! Readiness and the periodic tasks: name lookups, digest syncs, expiry, detection of stalls.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tracing::{info, warn};

use super::{clock_check, own_address, stored_peers};
use crate::base::error::ClusterError;
use crate::base::lock::lock;
use crate::base::options::Trust;
use crate::base::{address, mono};
use crate::core::{Core, Replica};
use crate::members::view::{Member, MemberState, Ready};
use crate::mesh::{self, gossip};
use crate::wire::bridge::Bridge;
use crate::wire::network::Listener;

/// A node without an answer of a configured peer becomes ready alone after this time.
const ALONE_AFTER: Duration = Duration::from_secs(10);
/// Time to connect the other peers once a sync with a ready one is done.
const JOIN_ALL: Duration = Duration::from_secs(2);
/// Time for gossip to name the members that were not configured.
const DISCOVER: Duration = Duration::from_secs(5);
/// Time from the start for syncs with all ready peers. Afterwards, one such sync is enough.
const SYNC_ALL: Duration = Duration::from_secs(10);
/// Interval of name lookups.
pub(super) const RESOLVE_EVERY: Duration = Duration::from_secs(15);
/// The same while readiness waits for a name that has never resolved.
const RESOLVE_SOON: Duration = Duration::from_secs(1);
/// Interval of the tick that detects silent members and stalls of this process.
const TICK: Duration = Duration::from_millis(200);
/// Notifications wait for digest syncs for this long at most in each [`CATCH_UP_WINDOW`].
const CATCH_UP: Duration = Duration::from_secs(5);
const CATCH_UP_WINDOW: Duration = Duration::from_secs(30);
/// Interval of digest syncs with the peers in turn, while this node may lack records.
const SPLIT_SYNC: Duration = Duration::from_secs(2);

/// Runs the cluster until it is stopped.
pub(crate) async fn run(core: &Arc<Core>, started: oneshot::Sender<Result<(), ClusterError>>) {
    // Set once, here.
    let _ = core.net.runtime.set(tokio::runtime::Handle::current());
    let network = !core.options.listen.is_empty();
    let listener = if network {
        match listen(core).await {
            Ok(listener) => Some(listener),
            Err(error) => {
                // Fails only when the caller was dropped.
                let _ = started.send(Err(error));
                return;
            }
        }
    } else {
        None
    };
    let stored = lock(&core.members).stored.clone();
    let nobody = core.options.peers.is_empty() && stored.is_empty();
    if !network || nobody || core.options.settle_timeout.is_zero() {
        core.clock_checked.send_replace(true);
        core.set_ready();
    }
    let _ = started.send(Ok(()));
    tokio::select! {
        () = core.stop.cancelled() => {}
        () = core.deadlines.run() => {}
        () = expire(core) => {}
        () = tick(core) => {}
        () = join(core, listener, stored) => {}
    }
}

/// Binds the port and prepares what handshakes need.
async fn listen(core: &Arc<Core>) -> Result<Box<dyn Listener>, ClusterError> {
    let options = &core.options;
    let (host, port) = options.listen_address()?;
    let failed = |source| ClusterError::Listen { address: options.listen.clone(), source };
    if core.net.network.is_open() {
        core.load_trust(&options.trust)?;
    }
    let listener = core.net.network.listen(host, port).await.map_err(failed)?;
    let bound = listener.address().map_err(failed)?;
    let mine = own_address::find(core, bound).await?;
    if core.net.network.is_open() {
        // Set once, here. A simulated network carries no gossip: chitchat's sockets are real.
        let _ = core.net.bridge.set(Arc::new(Bridge::default()));
    }
    core.with_members(|members, now| {
        members.me.address = mine.to_string();
        for peer in &options.peers {
            match peer.parse() {
                Ok(address) if address == mine => {}
                Ok(address) => members.expect(address, None, now),
                Err(_) => members.expect_name(peer, now),
            }
        }
    });
    warn_of_trust(core);
    info!(address = %bound, advertise = %mine, name = core.identity.id, "cluster listens");
    Ok(listener)
}

fn warn_of_trust(core: &Core) {
    if matches!(core.options.trust, Trust::Anyone) {
        warn!(
            "cluster connections are encrypted but not authenticated: whoever reaches the cluster port can change alerts and silences; use --cluster.secret-file or --cluster.tls-config"
        );
    }
}

/// Joins the cluster and keeps this node connected.
async fn join(
    core: &Arc<Core>,
    listener: Option<Box<dyn Listener>>,
    stored: Vec<(String, SocketAddr)>,
) {
    let Some(listener) = listener else { return std::future::pending().await };
    let begun = mono::now();
    let accept = core.spawn(mesh::accept(Arc::clone(core), listener));
    for (id, address) in &stored {
        expect(core, *address, Some(id));
    }
    resolve_once(core).await;
    let gossip = async {
        match core.net.bridge.get() {
            Some(bridge) => gossip::run(core, bridge).await,
            None => std::future::pending().await,
        }
    };
    tokio::select! {
        () = gossip => {}
        () = own_address::follow(core) => {}
        () = resolve(core) => {}
        () = become_ready(core, begun) => {}
        () = sync_periodically(core) => {}
        () = stored_peers::keep(core) => {}
    }
    accept.abort();
}

fn expect(core: &Arc<Core>, address: SocketAddr, id: Option<&str>) {
    let mine = lock(&core.members).me.address == address.to_string();
    if !mine && !core.net.addresses.is_own(address) {
        core.with_members(|members, now| members.expect(address, id, now));
        mesh::ensure(core, address, false);
    }
}

async fn resolve(core: &Arc<Core>) {
    let mut warned_at = mono::now();
    loop {
        let is_awaited = !core.status().ready && lock(&core.members).unresolved().is_some();
        tokio::time::sleep(if is_awaited { RESOLVE_SOON } else { RESOLVE_EVERY }).await;
        resolve_once(core).await;
        if Duration::from_secs(3600) <= mono::now().saturating_sub(warned_at) {
            warned_at = mono::now();
            warn_of_trust(core);
        }
    }
}

async fn resolve_once(core: &Arc<Core>) {
    // All at once: a lookup that times out must not delay the others.
    let mut lookups = JoinSet::new();
    for peer in core.options.peers.clone() {
        let bound = core.options.resolve_timeout;
        lookups.spawn(async move { (address::resolve(&peer, bound).await, peer) });
    }
    let mut may_log = None;
    while let Some(Ok((found, peer))) = lookups.join_next().await {
        match found {
            Ok(found) => {
                for address in found {
                    if core.net.addresses.list(address, mono::now()) {
                        core.counts.refresh_joins.inc();
                        expect(core, address, None);
                    }
                    mesh::ensure(core, address, false);
                }
                core.with_members(|members, _| members.resolved(&peer));
            }
            Err(error) => {
                core.counts.refresh_joins_failed.inc();
                if *may_log.get_or_insert_with(|| core.net.may_log("resolve")) {
                    warn!(peer, error = %error, "cannot resolve the address of a peer");
                }
            }
        }
    }
}

/// What readiness waits for; `None`: ready.
fn waits_for(core: &Core, elapsed: Duration) -> Option<String> {
    let settle = core.options.settle_timeout;
    if settle <= elapsed {
        if !settle.is_zero() {
            core.counts.unsettled.inc();
            warn!("not settled within the settle timeout, going on");
        }
        return None;
    }
    let is_early = elapsed < ALONE_AFTER.min(settle);
    let members = lock(&core.members);
    let live: Vec<_> =
        members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live).collect();
    let synced = |id: &String| core.net.rounds.is_synced(id);
    let unreached: Vec<SocketAddr> = members.unreached().collect();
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
            return Some("joining members that a peer knows".into());
        }

        // The synced peer may have been starting too, and have lacked records during the sync.
        let unsynced = live.iter().find(|(id, peer)| peer.status.ready && !synced(id));
        if let Some((id, _)) = unsynced.filter(|_| elapsed < SYNC_ALL) {
            return Some(format!("first digest sync with {id}"));
        }

        return match (untried, connecting) {
            (Some(address), _) if first => Some(format!("joining {address}")),
            (_, Some((id, _))) if first => Some(format!("joining {id}")),
            _ => None,
        };
    }
    if let Some((id, _)) = live.iter().find(|(id, peer)| peer.status.ready && !synced(id)) {
        return Some(format!("first digest sync with {id}"));
    }
    if is_early && let Some(address) = untried {
        return Some(format!("joining {address}"));
    }
    if is_early && let Some((id, _)) = connecting {
        return Some(format!("joining {id}"));
    }
    if let Some((id, _)) = live.iter().find(|(id, _)| !synced(id)) {
        return Some(format!("first digest sync with {id}, which is starting too"));
    }
    if live.is_empty() && is_early && !unreached.is_empty() {
        return Some("no configured peer answers yet".into());
    }
    if live.is_empty()
        && is_early
        && let Some(name) = members.unresolved()
    {
        return Some(format!("{name} leads to no address yet"));
    }
    None
}

/// Waits until this node is ready, then supervises catch-ups.
async fn become_ready(core: &Arc<Core>, begun: Duration) {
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
    catch_up(core).await;
}

/// Clears `caught_up` while digest syncs are due, for [`CATCH_UP`] at most.
async fn catch_up(core: &Core) {
    let mut rounds = core.net.rounds.changed.subscribe();
    let (mut window, mut spent) = (mono::now(), Duration::ZERO);
    loop {
        let due = core.net.rounds.due();
        let now = mono::now();
        if CATCH_UP_WINDOW <= now.saturating_sub(window) {
            (window, spent) = (now, Duration::ZERO);
        }
        if due.is_empty() {
            core.caught_up.send_if_modified(|caught_up| !std::mem::replace(caught_up, true));
            // The sender lives as long as this task.
            let _ = rounds.changed().await;
            continue;
        }
        if spent < CATCH_UP {
            core.caught_up.send_replace(false);
            due.iter().for_each(|id| core.link(id).request_sync());
            let done = async {
                while !core.net.rounds.due().is_empty() && rounds.changed().await.is_ok() {}
            };
            if tokio::time::timeout(CATCH_UP - spent, done).await.is_err() {
                warn!("no digest sync with a peer in time, going on");
            }
            spent += mono::now().saturating_sub(now);
        }
        core.net.rounds.clear_due();
        core.caught_up.send_replace(true);
    }
}

async fn sync_periodically(core: &Core) {
    let mut turn = 0;
    let mut last = mono::now();
    loop {
        tokio::time::sleep(SPLIT_SYNC.min(core.options.pushpull_interval)).await;
        let view = Arc::clone(&core.view.borrow());
        let is_due = core.options.pushpull_interval <= mono::now().saturating_sub(last);
        if !is_due && !view.split && !view.members.iter().any(|member| member.is_one_way) {
            continue;
        }

        last = mono::now();
        let is_reached = |member: &&Member| {
            !member.me && (member.state == MemberState::Live || member.is_one_way)
        };
        let peers = Vec::from_iter(view.members.iter().filter(is_reached));
        turn += 1;
        if let Some(peer) = peers.get(turn % peers.len().max(1)) {
            core.link(&peer.name).request_sync();
        }
    }
}

async fn expire(core: &Core) {
    core.wait_clock_checked().await;

    let mut every = tokio::time::interval(Duration::from_secs(1));
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    let mut saw_fewer = false;
    loop {
        every.tick().await;
        core.state.expire(core.now_ms());
        let healthy = core.store.facts().healthy;
        let offset = lock(&core.members).clock_offset();
        warn_of_clocks(core);
        // Borrowed once: a second borrow could deadlock with a waiting writer.
        let view = Arc::clone(&core.view.borrow());

        // Twice in a row: a peer's count is up to a second old when a member joins or dies.
        let ready_members = view.present().filter(|member| member.ready).count() as u64;
        let sees_fewer = lock(&core.members).has_better_connected_peer(ready_members);
        let has_cut_link = sees_fewer && saw_fewer;
        saw_fewer = sees_fewer;

        core.set_status(|status| {
            status.disk_failed = !healthy;
            status.ready_members = ready_members;
            status.has_cut_link = Some(has_cut_link && status.ready);
            // Every node passes on the ingest gap whose grace ends last, so that it reaches nodes
            // without a connection to its origin.
            status.ingest_gap = view.ingest_gap(core.now_ms()).unwrap_or(status.ingest_gap);
            if let Some(offset) = offset.filter(|at| 100 <= (status.clock_offset_ms - at).abs()) {
                status.clock_offset_ms = offset;
            }
        });
        update_ready(core, healthy);
    }
}

/// Difference between clocks above which a warning is logged.
const CLOCKS_APART: Duration = Duration::from_secs(2);

/// Of two clocks that differ either may be wrong.
fn warn_of_clocks(core: &Core) {
    let members = lock(&core.members);
    for (peer, facts) in members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live) {
        let Some(offset_ms) = facts.offset_ms else { continue };
        // The offset is uncertain by half the round trip.
        let doubt = facts.round_trip.unwrap_or_default() / 2;
        let apart = Duration::from_millis(offset_ms.unsigned_abs()).saturating_sub(doubt);
        if CLOCKS_APART < apart && core.net.may_log("clock") {
            warn!(peer, offset_ms, "the clock of a peer differs from this node's, check both");
        }
    }
}

/// Updates readiness: a node whose disk failed is not ready while another node is.
fn update_ready(core: &Core, healthy: bool) {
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

/// Stalls from this length on are ingest gaps: reports of alerts may have been missed.
const LONG_STALL: Duration = Duration::from_secs(60);

/// Detects silent members and stalls of this process.
async fn tick(core: &Core) {
    let mut every = tokio::time::interval(TICK);
    every.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        every.tick().await;
        let now = mono::now();
        let stalled = core.counts.stall(now);
        let live: Vec<String> = core.with_members(|members, now| {
            if stalled.is_none() {
                return Vec::new();
            }
            members.restart_timers(now);
            let live = members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live);
            live.map(|(id, _)| id.clone()).collect()
        });
        if let Some(length) = stalled {
            warn!(?length, "process stood still, catching up");
            if LONG_STALL <= length {
                // Before others see that the stall is over.
                core.note_ingest_gap(Duration::ZERO);
            }
        }
        if core.status().ready && !live.is_empty() {
            core.caught_up.send_replace(false);
        }
        live.iter().for_each(|id| core.net.rounds.set_due(id));
        core.counts.ticked(now);
        core.ticks.send_modify(|ticks| *ticks += 1);
    }
}
