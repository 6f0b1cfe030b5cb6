//! A port that stays a test's own while nothing listens there.

use std::net::SocketAddr;

use tokio::net::TcpSocket;

/// A port on loopback that the kernel gives to nobody else until this is dropped. Connections are refused unless a server
/// binds it by its number.
pub struct Port {
    /// Its address.
    pub address: SocketAddr,
    _bound: TcpSocket,
}

impl Port {
    /// Reserves a free one.
    #[must_use]
    pub fn reserve() -> Self {
        let bound = TcpSocket::new_v4().unwrap();
        bound.set_reuseaddr(true).unwrap();
        bound.bind(([127, 0, 0, 1], 0).into()).unwrap();
        Self { address: bound.local_addr().unwrap(), _bound: bound }
    }
}
