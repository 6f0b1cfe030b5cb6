//! A TCP relay in front of a cluster port: a firewall that needs no privileges.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::thread;

pub(super) struct Firewall {
    pub(super) port: u16,
    is_blocking: Arc<AtomicBool>,
}

impl Firewall {
    pub(super) fn before(target: u16) -> Self {
        let listener = tocsin_testkit::listener();
        let port = listener.local_addr().expect("bound").port();
        let is_blocking = Arc::new(AtomicBool::new(false));

        let flag = Arc::clone(&is_blocking);
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let Ok(server) = TcpStream::connect(("127.0.0.1", target)) else { continue };
                forward(&client, &server, Arc::clone(&flag));
                forward(&server, &client, Arc::clone(&flag));
            }
        });
        Self { port, is_blocking }
    }

    /// While blocking, every connection is cut at its next byte.
    pub(super) fn block(&self, is_blocking: bool) {
        self.is_blocking.store(is_blocking, SeqCst);
    }
}

fn forward(from: &TcpStream, to: &TcpStream, is_blocking: Arc<AtomicBool>) {
    let [mut from, mut to] = [from, to].map(|stream| stream.try_clone().expect("a descriptor"));

    thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            if is_blocking.load(SeqCst) || to.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Both);
    });
}
