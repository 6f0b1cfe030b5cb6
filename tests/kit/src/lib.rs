//! Servers and processes for the tests of all crates: HTTP, mail, Debian's Alertmanager. It knows no crate of ours.
//! A wait is always for a condition, with a limit that only a failing test reaches.

#![expect(
    clippy::panic,
    clippy::print_stderr,
    clippy::unwrap_used,
    reason = "tests fail by panicking and say what their processes printed"
)]

mod certificate;
mod http;
mod message;
mod port;
mod process;
mod smtp;

use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub use certificate::Issued;
pub use http::{Authority, Reply, Seen, Server, Tunnel, authority, read_request};
pub use message::Message;
pub use port::Port;
pub use process::{Alertmanager, Process};
pub use smtp::Smtp;

/// Factor by which a busy machine may be slower.
const BUSY: u32 = 4;

/// Calls `ask` until it returns something; panics with `what` after `limit`, which is more than a quiet machine needs.
#[track_caller]
pub fn eventually<T>(what: &str, limit: Duration, mut ask: impl FnMut() -> Option<T>) -> T {
    let end = now() + limit * BUSY;
    loop {
        if let Some(answer) = ask() {
            return answer;
        }
        assert!(now() < end, "not within {:?}: {what}", limit * BUSY);
        pause(Duration::from_millis(20));
    }
}

/// Checks that `holds` stays true for a time: for what must not happen.
#[track_caller]
pub fn throughout(what: &str, time: Duration, mut holds: impl FnMut() -> bool) {
    let end = now() + time;
    while now() < end {
        assert!(holds(), "no longer true: {what}");
        pause(Duration::from_millis(50));
    }
}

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

/// Real time.
#[expect(clippy::disallowed_methods, reason = "real sockets live in real time")]
#[must_use]
pub fn now() -> Instant {
    Instant::now()
}

/// Waits between two looks or two messages; never for something to have happened.
#[expect(clippy::disallowed_methods, reason = "real sockets live in real time")]
pub fn pause(time: Duration) {
    std::thread::sleep(time);
}
