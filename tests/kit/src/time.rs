//! Waits and bounds in real time. Every wait is for a condition, and has a limit.

use std::time::{Duration, Instant};

/// The factor by which a busy machine may be slower than an idle one.
const BUSY: u32 = 4;
/// The limit of an asynchronous wait on an idle machine.
const ASYNC_LIMIT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Widens a bound that holds on an idle machine, so that the bound also holds on a busy machine.
/// The wrong behaviour must take longer than the result.
#[must_use]
pub const fn with_allowance(bound: Duration) -> Duration {
    bound.saturating_mul(BUSY)
}

/// Calls `poll` until it returns a value. Panics with `what` after `limit` [`with_allowance`].
#[track_caller]
pub fn eventually<T>(what: &str, limit: Duration, mut poll: impl FnMut() -> Option<T>) -> T {
    let limit = with_allowance(limit);
    let end = now() + limit;

    loop {
        if let Some(value) = poll() {
            return value;
        }

        assert!(now() < end, "not within {limit:?}: {what}");
        pause(2 * POLL_INTERVAL);
    }
}

/// Waits on tokio's clock until the condition holds. Panics with `what` after a minute.
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let poll = async {
        while !holds() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };

    within_limit(what, poll).await;
}

/// Awaits the future. Panics with `what` after a minute on tokio's clock.
pub async fn within_limit<T>(what: &str, future: impl Future<Output = T>) -> T {
    let limit = with_allowance(ASYNC_LIMIT);
    let result = tokio::time::timeout(limit, future).await;

    result.unwrap_or_else(|_| panic!("not within {limit:?}: {what}"))
}

/// Checks that the condition stays true for a time, to show that something does not happen.
#[track_caller]
pub fn throughout(what: &str, time: Duration, mut holds: impl FnMut() -> bool) {
    let end = now() + time;

    while now() < end {
        assert!(holds(), "no longer true: {what}");
        pause(5 * POLL_INTERVAL);
    }
}

/// Real time.
#[expect(clippy::disallowed_methods, reason = "real sockets live in real time")]
#[must_use]
pub fn now() -> Instant {
    Instant::now()
}

/// Sleeps between two polls or two messages, but never to wait for an event.
#[expect(clippy::disallowed_methods, reason = "real sockets live in real time")]
pub fn pause(time: Duration) {
    std::thread::sleep(time);
}
