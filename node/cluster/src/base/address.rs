//! Addresses: parsing, name lookup, and the one that a node advertises.

use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::time::Duration;

use tocsin_service::{address, host};
use tokio::time::timeout;

/// The SHA-256 of a node's certificate. It identifies a process whatever its address, because a
/// node without certificate files makes a key at each start.
pub(crate) type CertificateDigest = [u8; 32];

/// All addresses of `host:port`.
/// # Errors
/// When the name does not resolve in time.
pub(crate) async fn resolve(text: &str, bound: Duration) -> io::Result<Vec<SocketAddr>> {
    let (host, port) = address::split(text).ok_or(io::ErrorKind::InvalidInput)?;
    let host = if host.is_empty() { "0.0.0.0" } else { host };
    resolve_host(host, port, bound).await
}

/// All addresses of a host, with this port.
/// # Errors
/// When the name does not resolve in time.
pub(crate) async fn resolve_host(
    host: &str,
    port: u16,
    bound: Duration,
) -> io::Result<Vec<SocketAddr>> {
    let found = timeout(bound, host::lookup(host, port)).await;
    found.unwrap_or_else(|_| host::last_addresses(host, port).ok_or(io::ErrorKind::TimedOut.into()))
}

/// The local address on the way to a peer. Peers of a family that is not listened to do not count, and loopback ones only without
/// others: a node's own name often resolves to loopback.
pub(crate) fn on_the_way_to(peers: &[SocketAddr], takes_ipv6: bool) -> IpAddr {
    let anywhere = SocketAddr::from(([10, 255, 255, 255], 9));
    let usable = peers.iter().filter(|peer| takes_ipv6 || peer.is_ipv4());
    let towards = usable.min_by_key(|peer| peer.ip().is_loopback());
    let ip = towards.copied().and_then(leads_to).or_else(|| leads_to(anywhere));
    ip.unwrap_or(IpAddr::V4(Ipv4Addr::LOCALHOST))
}

/// Local address on the route to `target`. Sends nothing: connecting a UDP socket only asks the routing table.
fn leads_to(target: SocketAddr) -> Option<IpAddr> {
    let any: IpAddr = if target.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        std::net::Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).ok()?;
    socket.connect(target).ok()?;
    socket.local_addr().ok().map(|address| address.ip())
}

/// Whether the address may be reached from the internet: it is not private, link-local or loopback.
pub(crate) fn is_public(ip: IpAddr) -> bool {
    match ip.to_canonical() {
        IpAddr::V4(ip) => {
            let is_shared = ip.octets()[0] == 100 && ip.octets()[1] & 0xc0 == 64;
            !(ip.is_private() || ip.is_loopback() || ip.is_link_local() || is_shared)
        }
        IpAddr::V6(ip) => !(ip.is_loopback() || ip.is_unique_local() || ip.is_unicast_link_local()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn private_networks_are_not_public() {
        let private = "10.1.2.3 172.16.0.1 192.168.1.1 100.64.0.1 127.0.0.1 169.254.1.1 ::1 fd00::1 fe80::1 ::ffff:10.0.0.1";
        assert!(private.split(' ').all(|ip| !is_public(ip.parse().unwrap())));
        let public = "8.8.8.8 100.128.0.1 172.32.0.1 2a00::1";
        assert!(public.split(' ').all(|ip| is_public(ip.parse().unwrap())));
    }

    #[test]
    fn the_address_is_found_on_the_way_to_a_peer() {
        let loopback = SocketAddr::from(([127, 0, 0, 1], 1));
        let of = |peers: &[SocketAddr]| on_the_way_to(peers, false).to_string();
        assert_eq!(of(&[loopback]), "127.0.0.1");
        let v6 = SocketAddr::from((std::net::Ipv6Addr::LOCALHOST, 1));
        assert_eq!(of(&[v6, loopback]), "127.0.0.1", "nobody listens to IPv6");
        assert_eq!(
            of(&[loopback, SocketAddr::from(([10, 255, 255, 255], 1))]),
            of(&[]),
            "the way out is preferred"
        );
        assert!(!on_the_way_to(&[], false).is_unspecified());
    }
}
