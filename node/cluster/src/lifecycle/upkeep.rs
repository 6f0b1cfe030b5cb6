//! Once a second: expires records, and updates the status that pings carry.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tracing::warn;

use super::ready;
use crate::base::options::Logins;
use crate::core::{Core, Replica};
use crate::members::view::MemberState;

const EVERY: Duration = Duration::from_secs(1);
/// Difference between clocks above which a warning is logged.
const CLOCKS_APART: Duration = Duration::from_secs(2);

pub(super) async fn run(core: &Core) {
    core.wait_clock_checked().await;

    let mut saw_fewer = false;
    loop {
        core.state.expire(core.now_ms());
        // A start would load these records beside those that have taken their place.
        if core.state.has_removed(core.options.queue_bytes / 2) {
            core.store.request_snapshot();
        }
        warn_of_clocks(core);

        let healthy = core.store.facts().healthy;
        saw_fewer = update_status(core, healthy, saw_fewer);
        update_logins(core);
        ready::follow_disk(core, healthy);

        // A cut link is confirmed only after the peer has had a whole period to count again.
        let pause = if saw_fewer { tokio::time::sleep(EVERY) } else { core.cadence.next(EVERY) };
        pause.await;
    }
}

/// Returns whether a peer reaches more members than this node; `saw_fewer` is the previous result.
fn update_status(core: &Core, healthy: bool, saw_fewer: bool) -> bool {
    let offset = core.members.lock().clock_offset();
    // Borrowed once: a second borrow could deadlock with a waiting writer.
    let view = Arc::clone(&core.view.borrow());

    // Twice in a row: a peer's count is up to a second old when a member joins or dies.
    let ready_members = view.present().filter(|member| member.ready).count() as u64;
    let sees_fewer = core.members.lock().has_better_connected_peer(ready_members);
    let has_cut_link = sees_fewer && saw_fewer;

    core.set_status(|status| {
        status.disk_failed = !healthy;
        status.ready_members = ready_members;
        status.has_cut_link = has_cut_link && status.ready;
        // Every node passes on the ingest gap whose grace ends last, so that it reaches nodes
        // without a connection to its origin.
        status.ingest_gap = view.ingest_gap(core.now_ms()).unwrap_or(status.ingest_gap);
        if let Some(offset) = offset.filter(|at| 100 <= (status.clock_offset_ms - at).abs()) {
            status.clock_offset_ms = offset;
        }
    });
    sees_fewer
}

/// Updates what decides whether an empty node without logins may join.
fn update_logins(core: &Core) {
    let requires_logins = *core.net.logins.lock() == Logins::Required;
    let (is_joined, is_closed) = {
        let members = core.members.lock();
        let live = || members.peers.values().filter(|peer| peer.state == MemberState::Live);
        let is_closed = requires_logins && live().all(|peer| peer.status.requires_logins);

        (members.my_status.ready && live().next().is_some(), is_closed)
    };

    core.net.has_joined.fetch_or(is_joined, Ordering::Relaxed);
    core.set_status(|status| {
        status.requires_logins = requires_logins;
        status.is_closed = is_closed;
    });
}

/// Of two clocks that differ either may be wrong.
fn warn_of_clocks(core: &Core) {
    let members = core.members.lock();
    for (peer, facts) in members.peers.iter().filter(|(_, peer)| peer.state == MemberState::Live) {
        let Some(offset_ms) = facts.offset_ms else { continue };
        // The offset is uncertain by half the round trip.
        let doubt = facts.round_trip.unwrap_or_default() / 2;
        let apart = Duration::from_millis(offset_ms.unsigned_abs()).saturating_sub(doubt);
        if CLOCKS_APART < apart && core.net.may_log("clock") {
            warn!(
                peer,
                offset_ms, "the clock of a peer differs from this node's; check NTP on both hosts"
            );
        }
    }
}
