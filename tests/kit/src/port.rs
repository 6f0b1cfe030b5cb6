//! A port that stays a test's own while nothing listens there.

use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

/// A port on loopback that the kernel gives to nobody else until this is dropped. Connections are refused unless a server
/// binds it by its number.
pub struct Port {
    /// Its address.
    pub address: SocketAddr,
    _bound: TcpSocket,
}

impl Port {
    /// Reserves a free port on 127.0.0.1.
    #[must_use]
    pub fn reserve() -> Self {
        Self::reserve_on(Ipv4Addr::LOCALHOST)
    }

    /// Reserves a free port on `host`.
    #[must_use]
    pub fn reserve_on(host: Ipv4Addr) -> Self {
        let bound = TcpSocket::new_v4().unwrap();
        bound.set_reuseaddr(true).unwrap();
        bound.bind((host, 0).into()).unwrap();
        Self { address: bound.local_addr().unwrap(), _bound: bound }
    }
}
