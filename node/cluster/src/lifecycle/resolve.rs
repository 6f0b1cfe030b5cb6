//! Looks up the configured peers, and has their addresses dialled.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::warn;

use super::listen::warn_of_trust;
use crate::base::lock::lock;
use crate::base::{address, mono};
use crate::core::Core;
use crate::mesh;

/// Interval of name lookups.
pub(super) const RESOLVE_EVERY: Duration = Duration::from_secs(15);
/// The same while readiness waits for a name that has never resolved.
const RESOLVE_SOON: Duration = Duration::from_secs(1);

/// Dials an address, and counts it as a missing member until it responds.
pub(super) fn expect(core: &Arc<Core>, address: SocketAddr, id: Option<&str>) {
    let mine = lock(&core.members).me.address == address.to_string();
    if !mine && !core.net.addresses.is_own(address) {
        core.with_members(|members, now| members.expect(address, id, now));
        mesh::ensure(core, address, false);
    }
}

pub(super) async fn periodically(core: &Arc<Core>) {
    let mut warned_at = mono::now();
    loop {
        let is_awaited = !core.status().ready && lock(&core.members).unresolved().is_some();
        tokio::time::sleep(if is_awaited { RESOLVE_SOON } else { RESOLVE_EVERY }).await;
        once(core).await;
        if Duration::from_secs(3600) <= mono::now().saturating_sub(warned_at) {
            warned_at = mono::now();
            warn_of_trust(core);
        }
    }
}

pub(super) async fn once(core: &Arc<Core>) {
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
