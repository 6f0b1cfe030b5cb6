//! What a process gets from its host: uptime, randomness, files, name lookups and threads.
//!
//! An event loop never waits for the host. It hands such work to a [`Job`], and long computations
//! to [`compute`] or [`offload`].
//!
//! With the feature `sim`, a test can replace the host on its own thread, so that a seed replays.

pub mod cadence;
mod compute;
pub mod files;
mod job;
mod lookup;
mod loops;
mod pool;
pub mod shortage;

use std::time::Duration;

pub use compute::{Computation, compute, in_place, offload};
pub use job::{HostError, Job, Subject};
pub use lookup::{Resolver, last_addresses, lookup};
pub use loops::{Loops, STUCK_AFTER, progress};

/// Starts one permanent thread for each kind of work, so that the process keeps working while the
/// host allows no new thread.
pub fn reserve_threads() {
    for pool in [&pool::FILES, &pool::LOOKUPS, &pool::COMPUTATIONS] {
        // The pool tries again when it has work.
        let _refused = pool.submit(Box::new(|| {}));
    }
}

/// Whether the process runs in Tocsin's container image, which sets this variable.
#[must_use]
pub fn is_in_image() -> bool {
    std::env::var_os("TOCSIN_IN_IMAGE").is_some()
}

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

/// Whether this thread runs a simulation, whose work must stay on the thread.
fn is_simulated() -> bool {
    cfg_select! {
        feature = "sim" => crate::sim::uptime().is_some(),
        _ => false,
    }
}
