//! A starting node compares its clock with its peers before it merges, expires or notifies.

use std::time::Duration;

use crate::base::mono;
use crate::core::{Core, Replica as _};
use crate::members::owner::CLOCK_OUTLIER_MS;
use crate::members::view::{MemberState, Ready};

/// How long the node looks for enough peers to tell whose clock is wrong.
const TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_EVERY: Duration = Duration::from_millis(5);

pub(super) async fn run(core: &Core) {
    if *core.clock_checked.borrow() {
        return;
    }
    core.ready.send_replace(Ready::No("waiting for a peer to compare clocks".into()));

    let check = async {
        while !is_settled(core) {
            tokio::time::sleep(CHECK_EVERY).await;
        }
    };
    // Without a majority, the node goes by its own clock.
    let _ = tokio::time::timeout(TIMEOUT.min(core.options.settle_timeout), check).await;
    core.clock_checked.send_replace(true);
}

/// Whether the node's time agrees with the median of the cluster or, without one, with a peer.
fn is_settled(core: &Core) -> bool {
    let members = core.members.lock();
    let expects_peers = !members.missing(mono::now()).is_empty();
    if members.peers.is_empty() && !expects_peers {
        return true;
    }

    let Some(offset_ms) = members.clock_offset() else {
        let live = members.peers.values().filter(|peer| peer.state == MemberState::Live);
        return live.filter_map(|peer| peer.offset_ms).any(|ms| ms.abs() <= CLOCK_OUTLIER_MS);
    };
    drop(members);

    // The owner of the agreed clock corrects it by this offset.
    core.set_status(|status| status.clock_offset_ms = offset_ms);
    let correction_ms = core.now_ms() - core.machine_ms();
    (offset_ms + correction_ms).abs() <= CLOCK_OUTLIER_MS
}
