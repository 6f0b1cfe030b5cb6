//! When a request has taken so long that the peers may send the message too.

use std::collections::VecDeque;
use std::time::Duration;

use parking_lot::Mutex;

const SUCCESSES_KEPT: usize = 5;
pub(super) const OVERDUE_MIN: Duration = Duration::from_secs(15);
const OVERDUE_MAX: Duration = Duration::from_secs(60);
const OVERDUE_WITHOUT_SUCCESS: Duration = Duration::from_secs(30);
/// Other requests succeed while a request runs, and move its limit.
const CHECK_EVERY: Duration = Duration::from_millis(500);

/// The durations of this node's last successful requests to one integration.
#[derive(Default)]
pub(super) struct ResponseTimes(Mutex<VecDeque<Duration>>);

impl ResponseTimes {
    pub(super) fn add(&self, duration: Duration) {
        let mut times = self.0.lock();
        times.push_front(duration);
        times.truncate(SUCCESSES_KEPT);
    }

    /// Waits until a request that has just begun is overdue. `age`: how long the request has run.
    pub(super) async fn wait_overdue(&self, age: impl Fn() -> Duration, peer_timeout: Duration) {
        tokio::time::sleep(OVERDUE_MIN).await;

        loop {
            let left = self.limit().max(peer_timeout).saturating_sub(age());
            if left.is_zero() {
                return;
            }
            tokio::time::sleep(left.min(CHECK_EVERY)).await;
        }
    }

    fn limit(&self) -> Duration {
        let mut times = Vec::from(self.0.lock().clone());
        if times.is_empty() {
            return OVERDUE_WITHOUT_SUCCESS;
        }

        times.sort_unstable();
        let twice_the_median = times[(times.len() - 1) / 2] + times[times.len() / 2];
        twice_the_median.clamp(OVERDUE_MIN, OVERDUE_MAX)
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_request_is_overdue_after_twice_the_median_within_bounds() {
        // The successes, the peer timeout, and the limit, in seconds.
        let cases: [(&[u64], u64, u64); 7] = [
            (&[], 15, 30),
            (&[1], 1, 15),
            (&[1, 20, 90], 15, 40),
            (&[10, 14], 15, 24),
            (&[50, 50, 50, 50, 9, 9, 9], 15, 18),
            (&[45], 15, 60),
            (&[45], 90, 90),
        ];

        for (successes, peer_timeout, expected) in cases {
            let times = ResponseTimes::default();
            successes.iter().for_each(|seconds| times.add(Duration::from_secs(*seconds)));

            let began = Instant::now();
            times.wait_overdue(|| began.elapsed(), Duration::from_secs(peer_timeout)).await;
            assert_eq!(began.elapsed(), Duration::from_secs(expected), "{successes:?}");
        }
    }
}
