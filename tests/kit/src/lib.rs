//! Servers and processes for the tests of all crates: HTTP, mail, Debian's Alertmanager. It knows no crate of ours.
//! A wait is always for a condition, with a limit that only a failing test reaches.

#![expect(clippy::print_stderr, reason = "tests say what their processes printed")]

mod certificate;
mod http;
mod message;
mod port;
mod process;
mod smtp;
mod time;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};

pub use certificate::Issued;
pub use http::{Authority, Reply, Seen, Server, Tunnel, authority, read_request};
pub use message::Message;
pub use port::{async_listener, free_address, free_port, free_ports, listener};
pub use process::{Alertmanager, Process};
pub use smtp::Smtp;
pub use time::{eventually, now, pause, throughout, until, with_allowance, within_limit};

/// Runs `main` while `clients` work in threads until their flag is set, also if `main` panics. Answers what they return.
pub fn under_load<T: Send>(
    clients: impl IntoIterator<Item = impl FnOnce(&AtomicBool) -> T + Send>,
    main: impl FnOnce(),
) -> Vec<T> {
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let clients: Vec<_> = clients.into_iter().map(|work| scope.spawn(|| work(stop))).collect();
        let end = std::panic::catch_unwind(AssertUnwindSafe(main));
        stop.store(true, Ordering::SeqCst);
        end.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        clients.into_iter().map(|client| client.join().unwrap()).collect()
    })
}
