//! Where a service listens: at one address, or at all of both families.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpListener};

use socket2::{Domain, Protocol, Socket, Type};

/// The kernel's queue of connections that are not accepted yet.
const BACKLOG: i32 = 1024;

/// Listens at `address`; `[::]` takes IPv4 too.
/// # Errors
/// The address is in use, not this machine's, or not allowed.
pub fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
    if address.ip() == Ipv6Addr::UNSPECIFIED {
        socket.set_only_v6(false)?;
    }
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

/// Whether Go would listen on both families for this host.
#[must_use]
pub fn is_everywhere(host: &str) -> bool {
    matches!(host, "" | "0.0.0.0")
}

/// Listens at all addresses of the machine, IPv6 or not.
/// # Errors
/// The port is in use or not allowed.
pub fn listen_everywhere(port: u16) -> io::Result<TcpListener> {
    listen((Ipv6Addr::UNSPECIFIED, port).into())
        .or_else(|_| listen((Ipv4Addr::UNSPECIFIED, port).into()))
}
