//! What a process gets from its host: uptime, randomness, and threads for blocking work.
//!
//! With the feature `sim`, a test can replace all three on its own thread, so that a seed replays.

use std::time::Duration;

use tokio::task::JoinHandle;

/// Monotonic time since boot. It includes the time for which the machine was suspended.
#[must_use]
pub fn uptime() -> Duration {
    #[cfg(feature = "sim")]
    if let Some(uptime) = crate::sim::uptime() {
        return uptime;
    }

    real_uptime()
}

/// As [`uptime`], for times that a thread outside any simulation compares.
#[must_use]
pub fn real_uptime() -> Duration {
    let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
    Duration::try_from(time).unwrap_or_default()
}

/// Random bits for identifiers and jitter. Not for secrets: without a source, time stands in.
#[must_use]
pub fn random() -> u64 {
    #[cfg(feature = "sim")]
    if let Some(bits) = crate::sim::random() {
        return bits;
    }

    getrandom::u64().unwrap_or_else(|_| u64::try_from(uptime().as_nanos()).unwrap_or_default())
}

/// A random number from 0 up to, but not including, 1.
#[must_use]
pub fn random_unit() -> f64 {
    (random() % (1 << 32)) as f64 / (1_u64 << 32) as f64
}

/// The random bytes of a UUID or ULID.
#[must_use]
pub fn random_id() -> [u8; 16] {
    (u128::from(random()) << 64 | u128::from(random())).to_be_bytes()
}

/// Runs blocking work on another thread.
pub fn spawn_blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    #[cfg(feature = "sim")]
    if crate::sim::uptime().is_some() {
        return tokio::spawn(async { work() });
    }

    tokio::task::spawn_blocking(work)
}
