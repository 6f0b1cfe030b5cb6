//! What the host has recently refused to this process.

use std::time::Duration;

use parking_lot::Mutex;

use super::real_uptime;

const REPORTED_FOR: Duration = Duration::from_secs(60);

/// A job got no thread.
pub static THREADS: Shortage = Shortage(Mutex::new(None));
/// A connection was not accepted.
pub static DESCRIPTORS: Shortage = Shortage(Mutex::new(None));

/// The time of the last refusal.
#[derive(Debug)]
pub struct Shortage(Mutex<Option<Duration>>);

impl Shortage {
    /// Notes a refusal.
    pub fn note(&self) {
        *self.0.lock() = Some(real_uptime());
    }

    pub(crate) fn is_recent(&self) -> bool {
        let at = *self.0.lock();
        at.is_some_and(|at| real_uptime().saturating_sub(at) < REPORTED_FOR)
    }
}
