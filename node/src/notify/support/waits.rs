//! Waits that services have asked for after too many requests. All groups and receivers of a node share them, also over a reload.

use std::collections::HashMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// For services that name no time.
const WAIT_MIN: Duration = Duration::from_secs(1);
/// One wrong answer must not stop notifications for days.
pub(crate) const WAIT_MAX: Duration = Duration::from_hours(1);
/// Labels may choose the destination. Beyond this number each group waits by itself.
const DESTINATIONS_MAX: usize = 4096;

/// Ends of waits, by a hash of the destination.
#[derive(Debug, Default)]
pub struct Waits(Mutex<HashMap<u64, Instant>>);

impl Waits {
    /// Begins a wait, unless one is under way that ends later.
    pub(crate) fn begin(&self, destination: u64, asked: Duration, now: Instant) {
        let mut ends = self.0.lock();
        ends.retain(|_, end| now < *end);
        if ends.len() < DESTINATIONS_MAX {
            let end = ends.entry(destination).or_insert(now);
            *end = (*end).max(now + asked.clamp(WAIT_MIN, WAIT_MAX));
        }
    }

    pub(crate) fn left(&self, destination: u64, now: Instant) -> Option<Duration> {
        let ends = self.0.lock();
        ends.get(&destination).filter(|end| now < **end).map(|end| *end - now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_longest_wait_counts_within_bounds() {
        let now = Instant::now();
        for (asked, expected) in [([0, 0], 1), ([30, 5], 30), ([5, 30], 30), ([5, u64::MAX], 3600)]
        {
            let (waits, expected) = (Waits::default(), Duration::from_secs(expected));
            for seconds in asked {
                waits.begin(1, Duration::from_secs(seconds), now);
            }
            assert_eq!(waits.left(1, now), Some(expected));
            assert_eq!((waits.left(1, now + expected), waits.left(2, now)), (None, None));
        }
    }
}
