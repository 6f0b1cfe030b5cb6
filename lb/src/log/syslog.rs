//! A syslog server over UDP. Without an address, or while it refuses messages, its name is resolved again, on a thread of its own.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, ToSocketAddrs, UdpSocket};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;

use tocsin_service::host::{Job, Subject};
use tokio::time::Instant;

/// Least time between two attempts.
const RETRY_EVERY: Duration = Duration::from_secs(10);

/// The server, and the connection to it.
#[derive(Debug)]
pub(crate) struct Syslog {
    /// `HOST:PORT`.
    address: String,
    socket: Option<UdpSocket>,
    tried: Option<Instant>,
    found: Option<Receiver<UdpSocket>>,
}

impl Syslog {
    pub(crate) fn new(address: &str) -> Self {
        let socket = connect(address);
        if let Err(error) = &socket {
            tracing::warn!(
                server = address,
                %error,
                "cannot connect to the syslog server, will retry"
            );
        }
        Syslog { address: address.to_owned(), socket: socket.ok(), tried: None, found: None }
    }

    /// Whether a message was sent.
    pub(crate) fn send(&mut self, message: &[u8]) -> bool {
        if let Some(socket) = self.found.as_ref().and_then(|found| found.try_recv().ok()) {
            (self.socket, self.found) = (Some(socket), None);
        }
        let is_sent = self.socket.as_ref().is_some_and(|socket| socket.send(message).is_ok());
        if !is_sent && self.tried.is_none_or(|tried| RETRY_EVERY <= tried.elapsed()) {
            self.reconnect();
        }
        is_sent
    }

    /// Apart from the writer, which must not wait for a name server.
    fn reconnect(&mut self) {
        self.tried = Some(Instant::now());
        let (sender, found) = channel();
        self.found = Some(found);

        let address = self.address.clone();
        let work = move || connect(&address).map(|socket| sender.send(socket));
        Job::new(Subject::Name(self.address.clone()), RETRY_EVERY, work).detach();
    }
}

fn connect(address: &str) -> io::Result<UdpSocket> {
    let found = address.to_socket_addrs()?.next();
    let to = found.ok_or_else(|| io::Error::from(io::ErrorKind::AddrNotAvailable))?;
    let from: SocketAddr = match to {
        SocketAddr::V4(_) => (Ipv4Addr::UNSPECIFIED, 0).into(),
        SocketAddr::V6(_) => (Ipv6Addr::UNSPECIFIED, 0).into(),
    };
    let socket = UdpSocket::bind(from)?;
    socket.connect(to)?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_without_an_address_is_resolved_again() {
        assert!(!Syslog::new("nowhere.invalid:1").send(b"lost"));
        let server = UdpSocket::bind(tocsin_testkit::free_address()).unwrap();
        let address = server.local_addr().unwrap().to_string();
        let mut syslog = Syslog { address, socket: None, tried: None, found: None };
        let limit = std::time::Duration::from_secs(15);
        tocsin_testkit::eventually("it is resolved", limit, || syslog.send(b"here").then_some(()));

        server.set_read_timeout(Some(limit)).unwrap();
        let mut space = [0; 8];
        assert_eq!(server.recv(&mut space).unwrap(), 4);
    }
}
