//! The only source of ports for tests.
//!
//! A port stays reserved until the test program exits, whether or not a server listens on it. A
//! client that outlives its server therefore never reaches the server of another test, and a killed
//! server can return to its port.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::ops::Range;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{self as unix, UnixListener};
use std::sync::Mutex;

use tokio::net::TcpSocket;

/// These ports are below the range from which the kernel assigns ports.
const PORTS: Range<u16> = 20_000..32_700;
/// A program reserves this many ports with one open file.
const BLOCK_LEN: u16 = 100;

static RESERVED: Mutex<Reserved> =
    Mutex::new(Reserved { locks: Vec::new(), unused: PORTS.start..PORTS.start });

/// Reserves a port on all addresses. Connections are refused until a server binds the port.
#[must_use]
pub fn free_port() -> u16 {
    free_ports(1).start
}

/// Reserves consecutive ports.
#[must_use]
pub fn free_ports(count: u16) -> Range<u16> {
    let mut reserved = RESERVED.lock().unwrap();

    loop {
        let ports = reserved.take(count);
        if ports.clone().all(is_bindable) {
            return ports;
        }
    }
}

/// Reserves a port, and returns its address on 127.0.0.1.
#[must_use]
pub fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free_port()).into()
}

/// Listens on a [`free_address`].
#[must_use]
pub fn listener() -> TcpListener {
    TcpListener::bind(free_address()).unwrap()
}

/// Listens on a [`free_address`], on the caller's runtime.
pub async fn async_listener() -> tokio::net::TcpListener {
    tokio::net::TcpListener::bind(free_address()).await.unwrap()
}

/// The blocks of ports that this program owns.
struct Reserved {
    /// An abstract socket for each block keeps other test programs out until this program exits.
    locks: Vec<UnixListener>,
    /// The rest of the latest block.
    unused: Range<u16>,
}

impl Reserved {
    fn take(&mut self, count: u16) -> Range<u16> {
        if self.unused.len() < count.into() {
            self.lock_next_block();
        }

        let first = self.unused.start;
        self.unused.start += count;
        first..self.unused.start
    }

    fn lock_next_block(&mut self) {
        for first in PORTS.step_by(BLOCK_LEN.into()) {
            let name = unix::SocketAddr::from_abstract_name(format!("tocsin-test-ports-{first}"));

            match UnixListener::bind_addr(&name.unwrap()) {
                Ok(lock) => {
                    self.locks.push(lock);
                    self.unused = first..first + BLOCK_LEN;
                    return;
                }
                Err(error) if error.kind() == ErrorKind::AddrInUse => {}
                Err(error) => panic!("cannot reserve ports: {error}"),
            }
        }

        panic!("all ports in {PORTS:?} are reserved");
    }
}

/// Whether no other program listens on the port. The probe itself does not listen, because a child
/// process of another test may hold a copy of the socket until its `exec`.
fn is_bindable(port: u16) -> bool {
    let probe = TcpSocket::new_v4().unwrap();
    probe.set_reuseaddr(true).unwrap();

    probe.bind((Ipv4Addr::UNSPECIFIED, port).into()).is_ok()
}
