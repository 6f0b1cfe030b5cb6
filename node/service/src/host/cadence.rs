//! Common deadlines for periodic work. In a quiet process, waking a thread costs more than the work
//! itself, so all timers of one period fire together.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Sleep, sleep_until};

/// The moment from which all periods are counted.
#[derive(Clone, Copy, Debug)]
pub struct Cadence(Instant);

/// [`Cadence::pause`] on the cadence of this process.
pub fn pause(period: Duration) -> Sleep {
    Cadence::of_process().pause(period)
}

impl Cadence {
    /// In a simulation, each call starts a new cadence, as each node stands for a process.
    #[must_use]
    pub fn of_process() -> Self {
        #[expect(clippy::disallowed_methods, reason = "the origin outlives any runtime")]
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);

        #[cfg(feature = "sim")]
        if crate::sim::uptime().is_some() {
            return Self(Instant::now());
        }

        Self(Instant::from_std(*ORIGIN))
    }

    /// Sleeps until the next multiple of `period`, so never for longer than `period`.
    pub fn next(self, period: Duration) -> Sleep {
        self.next_after(Duration::ZERO, period)
    }

    /// As [`Cadence::next`], but for at least half a period: for work that compares two readings.
    pub fn pause(self, period: Duration) -> Sleep {
        self.next_after(period / 2, period)
    }

    /// As [`Cadence::next`], but for no longer than `most`.
    pub fn next_within(self, most: Duration, period: Duration) -> Sleep {
        sleep_until(self.next(period).deadline().min(Instant::now() + most))
    }

    /// Sleeps for `least`, and then until the next multiple of `period`.
    fn next_after(self, least: Duration, period: Duration) -> Sleep {
        let earliest = Instant::now() + least;
        let elapsed = earliest.duration_since(self.0).as_nanos();
        let into_period = elapsed.checked_rem(period.as_nanos()).unwrap_or(0);
        let into_period = Duration::from_nanos(into_period.try_into().unwrap_or(0));

        sleep_until(earliest + (period - into_period))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timers_share_their_deadlines() {
        let second = Duration::from_secs(1);
        let origin = Instant::now();
        let cadence = Cadence(origin);

        for (now_ms, next, pause) in
            [(0, 1, 1), (3, 1, 1), (700, 1, 2), (1000, 2, 2), (9400, 10, 10)]
        {
            sleep_until(origin + Duration::from_millis(now_ms)).await;

            assert_eq!(cadence.next(second).deadline(), origin + next * second);
            assert_eq!(cadence.pause(second).deadline(), origin + pause * second);
        }
    }
}
