//! Opens the cluster port.

use std::sync::Arc;

use tracing::{info, warn};

use super::own_address;
use crate::base::error::ClusterError;
use crate::base::options::Trust;
use crate::core::Core;
use crate::wire::bridge::Bridge;
use crate::wire::network::Listener;

/// Binds the port and prepares what handshakes need.
pub(super) async fn bind(core: &Arc<Core>) -> Result<Box<dyn Listener>, ClusterError> {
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
        members.listening_since = Some(now);
        for peer in &options.peers {
            match peer.parse() {
                Ok(address) => {
                    core.counts.refresh_joins.add(members.addresses.list(peer, &[address], now));
                }
                Err(_) => members.expect_name(peer, now),
            }
        }
    });
    warn_of_trust(core);
    info!(
        address = %bound,
        advertise = %mine,
        name = core.identity.id,
        "listening for cluster peers"
    );
    Ok(listener)
}

pub(super) fn warn_of_trust(core: &Core) {
    if matches!(core.options.trust, Trust::Anyone) {
        warn!(
            "cluster connections are encrypted but not authenticated: anyone who can reach the \
             cluster port can change alerts and silences; use --cluster.secret-file or \
             --cluster.tls-config"
        );
    }
}
