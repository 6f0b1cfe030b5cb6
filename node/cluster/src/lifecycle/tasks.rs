//! Starts the tasks of the cluster's event loop, in order.

use std::net::SocketAddr;
use std::sync::Arc;

use tokio::sync::oneshot;

use super::{catch_up, listen, own_address, ready, resolve, stall, stored_peers, upkeep};
use crate::base::error::ClusterError;
use crate::base::mono;
use crate::core::Core;
use crate::mesh::{self, gossip};
use crate::wire::network::Listener;

/// Runs the cluster until it is stopped.
pub(crate) async fn run(core: &Arc<Core>, started: oneshot::Sender<Result<(), ClusterError>>) {
    // Set once, here.
    let _ = core.net.runtime.set(tokio::runtime::Handle::current());
    let network = !core.options.listen.is_empty();
    let listener = if network {
        match listen::bind(core).await {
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
    let stored = core.members.lock().stored.clone();
    let nobody = core.options.peers.is_empty() && stored.is_empty();
    if !network || nobody || core.options.settle_timeout.is_zero() {
        core.clock_checked.send_replace(true);
        core.set_ready();
    }
    let _ = started.send(Ok(()));
    tokio::select! {
        () = core.stop.cancelled() => {}
        () = core.deadlines.run() => {}
        () = upkeep::run(core) => {}
        () = stall::watch(core) => {}
        () = join(core, listener, stored) => {}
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
        mesh::ensure(core, *address, Some(id), false);
    }
    resolve::once(core, false).await;
    let gossip = async {
        match core.net.bridge.get() {
            Some(bridge) => gossip::run(core, bridge).await,
            None => std::future::pending().await,
        }
    };
    let become_ready = async {
        ready::wait(core, begun).await;
        catch_up::supervise(core).await;
    };

    tokio::select! {
        () = gossip => {}
        () = own_address::follow(core) => {}
        () = resolve::periodically(core) => {}
        () = become_ready => {}
        () = catch_up::sync_periodically(core) => {}
        () = stored_peers::keep(core) => {}
    }
    accept.abort();
}
