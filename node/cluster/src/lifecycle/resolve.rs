//! Looks up the configured peers, and has their addresses dialled.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::warn;

use super::listen::warn_of_trust;
use crate::base::{address, mono};
use crate::core::Core;
use crate::members::addresses::RESOLVE_EVERY;
use crate::mesh;

/// Interval of lookups while a starting node waits for a name that has never resolved, and while
/// this node refuses unlisted nodes.
const RESOLVE_SOON: Duration = Duration::from_secs(1);
/// Peers that start together get their names within this time.
const STARTING_FOR: Duration = Duration::from_secs(60);

pub(super) async fn periodically(core: &Arc<Core>) {
    let mut warned_at = mono::now();
    loop {
        let is_starting = !core.status().ready || mono::now() < core.started_at + STARTING_FOR;
        let is_awaited = is_starting && core.members.lock().unresolved().is_some();
        let pause = if is_awaited { RESOLVE_SOON } else { RESOLVE_EVERY };
        let was_refused = timeout(pause, core.net.peer_refused.notified()).await.is_ok();

        once(core, was_refused).await;
        if was_refused {
            tokio::time::sleep(RESOLVE_SOON).await;
        }

        if Duration::from_hours(1) <= mono::now().saturating_sub(warned_at) {
            warned_at = mono::now();
            warn_of_trust(core);
        }
    }
}

/// With `retry_now`, the dialers of the found addresses do not wait for their next attempt.
pub(super) async fn once(core: &Arc<Core>, retry_now: bool) {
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
                core.with_members(|members, now| {
                    core.counts.refresh_joins.add(members.addresses.list(&peer, &found, now));
                    members.resolved(&peer);
                });

                for address in found {
                    mesh::ensure(core, address, None, retry_now);
                }
            }
            Err(error) => {
                core.counts.refresh_joins_failed.inc();
                if *may_log.get_or_insert_with(|| core.net.may_log("resolve")) {
                    warn!(
                        peer,
                        error = %error,
                        "cannot resolve the address of a peer; check --cluster.peer and DNS"
                    );
                }
            }
        }
    }
}
