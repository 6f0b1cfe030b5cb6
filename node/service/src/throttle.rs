//! A rate limit for log lines that clients can cause.

use std::hash::{DefaultHasher, Hash, Hasher as _};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

const WINDOW: Duration = Duration::from_secs(60);
const LINES_MAX: usize = 20;

/// Admits one line a minute for each key, so that a client that retries does not hide the others,
/// and 20 lines a minute in all.
#[derive(Debug, Default)]
pub struct LogThrottle(Mutex<Vec<(u64, Instant)>>);

impl LogThrottle {
    /// Whether to log the event that `key` identifies.
    pub fn admits(&self, key: impl Hash, now: Instant) -> bool {
        let mut hasher = DefaultHasher::new();
        key.hash(&mut hasher);
        let key = hasher.finish();

        let mut recent = self.0.lock();
        recent.retain(|(_, at)| now.duration_since(*at) < WINDOW);

        let is_admitted = recent.len() < LINES_MAX && recent.iter().all(|(other, _)| *other != key);
        if is_admitted {
            recent.push((key, now));
        }
        is_admitted
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_limited_for_each_key_and_in_all() {
        let throttle = LogThrottle::default();
        let now = Instant::now();

        assert!(throttle.admits(0, now));
        assert!(!throttle.admits(0, now + WINDOW / 2));
        assert_eq!((1..100).filter(|key| throttle.admits(key, now)).count(), LINES_MAX - 1);
        assert!(throttle.admits(0, now + WINDOW));
    }
}
