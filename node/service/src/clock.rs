//! The clock. Rules take `now` as an argument; their callers read the injected clock once per event, and nothing else reads the
//! system's time.

use jiff::Timestamp;
use jiff::tz::{TimeZone, TimeZoneDatabase};

/// A source of the current time.
pub trait Clock: Send + Sync + 'static {
    /// The current time.
    fn now(&self) -> Timestamp;
}

pub use tocsin_go::zone::local as local_zone;

/// The time zone of that name, as the machine knows it. Names that distributions leave out, such as `Asia/Calcutta`, are known
/// to the binary. May read files, so no event loop may call it.
#[must_use]
pub fn time_zone(name: &str) -> Option<TimeZone> {
    TimeZone::get(name).or_else(|_| TimeZoneDatabase::bundled().get(name)).ok()
}

/// The machine's own clock.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// Test clock: wall time that moves with tokio's paused timer, so timers and timestamps never part.
#[derive(Debug, Clone, Copy)]
pub struct PausedClock {
    epoch: Timestamp,
    start: tokio::time::Instant,
}

impl PausedClock {
    /// Starts at `epoch` and advances with tokio's timer.
    #[must_use]
    pub fn starting_at(epoch: Timestamp) -> Self {
        Self { epoch, start: tokio::time::Instant::now() }
    }
}

impl Clock for PausedClock {
    fn now(&self) -> Timestamp {
        self.epoch.checked_add(self.start.elapsed()).unwrap_or(Timestamp::MAX)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn paused_clock_moves_with_the_timer() {
        let epoch: Timestamp = "2026-11-22T10:00:00Z".parse().unwrap();
        let clock = PausedClock::starting_at(epoch);
        assert_eq!(clock.now(), epoch);
        tokio::time::sleep(Duration::from_secs(90)).await;
        assert_eq!(clock.now().to_string(), "2026-11-22T10:01:30Z");
    }
}
