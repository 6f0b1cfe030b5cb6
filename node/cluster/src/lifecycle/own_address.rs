//! The address under which the other nodes reach this one.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use tocsin_service::address::split;
use tracing::{info, warn};

use crate::base::address;
use crate::base::error::ClusterError;
use crate::core::Core;
use crate::members::addresses::RESOLVE_EVERY;

const FLAG: &str = "--cluster.advertise-address";

/// The given address, or one that is found out where its host is left open or is a name that leads nowhere yet.
/// # Errors
/// When what was given is no address.
pub(super) async fn find(core: &Core, bound: SocketAddr) -> Result<SocketAddr, ClusterError> {
    let port = core.options.advertised_port()?;
    let port = if port == 0 { bound.port() } else { port };
    let found = match host(core) {
        Some(host) => lookup(core, host, port).await.first().copied(),
        None => None,
    };
    Ok(match found {
        Some(found) => found,
        None => SocketAddr::new(find_out(core, bound).await, port),
    })
}

/// Follows the name that was given: it may be in DNS only once this node is ready, and lead elsewhere later.
pub(super) async fn follow(core: &Core) {
    let Some(host) = host(core).filter(|host| host.parse::<IpAddr>().is_err()) else {
        return std::future::pending().await;
    };
    loop {
        tokio::time::sleep(RESOLVE_EVERY).await;
        let Ok(before) = core.members.lock().me.address.parse::<SocketAddr>() else { continue };
        let found = lookup(core, host, before.port()).await;
        let Some(advertise) = found.first().filter(|_| !found.contains(&before)) else { continue };
        info!(
            %advertise,
            %before,
            "this node's host name resolves to a new address; advertising that address to peers"
        );
        core.with_members(|members, _| members.me.address = advertise.to_string());
        core.net.moved.notify_one();
    }
}

/// The host that was given; `None` if it is left open.
fn host(core: &Core) -> Option<&str> {
    let (host, _) = split(&core.options.advertise)?;
    let is_open =
        host.is_empty() || host.parse::<IpAddr>().is_ok_and(|address| address.is_unspecified());
    (!is_open).then_some(host)
}

async fn lookup(core: &Core, host: &str, port: u16) -> Vec<SocketAddr> {
    let found = address::resolve_host(host, port, core.options.resolve_timeout).await;
    found.unwrap_or_else(|error| {
        if core.net.may_log("own name") {
            warn!(host, error = %error, "cannot resolve the host name in {FLAG}, will retry");
        }
        Vec::new()
    })
}

async fn find_out(core: &Core, bound: SocketAddr) -> IpAddr {
    if !bound.ip().is_unspecified() {
        return bound.ip();
    }
    let mut peers = Vec::new();
    for peer in &core.options.peers {
        let bound = core.options.resolve_timeout.min(Duration::from_secs(2));
        peers.extend(address::resolve(peer, bound).await.unwrap_or_default());
    }
    if core.options.listen.starts_with("0.0.0.0:") {
        // Of two families, advertise the one that the flag names.
        peers.sort_by_key(SocketAddr::is_ipv6);
    }

    let found = address::on_the_way_to(&peers, bound.is_ipv6());
    if address::is_public(found) && !core.options.allow_public_advertise {
        warn!(
            advertise = %found,
            "the automatically detected advertise address is public; set a private address with \
             {FLAG}, or allow the public one with \
             --cluster.allow-insecure-public-advertise-address-discovery"
        );
    }
    found
}
