//! Requests the digest syncs by which a running node gets the records that it has missed.

use std::sync::Arc;
use std::time::Duration;

use tracing::warn;

use crate::base::mono;
use crate::core::Core;
use crate::members::view::{Member, MemberState};

/// Notifications wait for digest syncs for this long at most in each [`CATCH_UP_WINDOW`].
const CATCH_UP: Duration = Duration::from_secs(5);
const CATCH_UP_WINDOW: Duration = Duration::from_secs(30);
/// Interval of digest syncs with the peers in turn, while this node may lack records.
const SPLIT_SYNC: Duration = Duration::from_secs(2);

/// Clears `caught_up` while digest syncs are due, for [`CATCH_UP`] at most.
pub(super) async fn supervise(core: &Core) {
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
                warn!(
                    "timed out syncing state with a peer; continuing with the state that this node \
                     has"
                );
            }
            spent += mono::now().saturating_sub(now);
        }
        core.net.rounds.clear_due();
        core.caught_up.send_replace(true);
    }
}

pub(super) async fn sync_periodically(core: &Core) {
    let mut turn = 0;
    let mut last = tokio::time::Instant::now();
    loop {
        // Deadlines are whole steps apart, whereas wake-ups may fall just short of the interval.
        let step = core.cadence.next(SPLIT_SYNC.min(core.options.pushpull_interval));
        let now = step.deadline();
        step.await;

        let view = Arc::clone(&core.view.borrow());
        let is_due = core.options.pushpull_interval <= now.duration_since(last);
        if !is_due && !view.is_partitioned && !view.members.iter().any(|member| member.is_one_way) {
            continue;
        }

        last = now;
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
