//! Time since the start of the process, and whether the process stood still.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::Instant;

/// A tick that comes this late was a stall.
const STALL_MS: u64 = 1_200;
/// What came in during a stall is read well within this time after it.
const SUSPICION_MS: u64 = 10_000;

/// Uptime, for everything that is not shown to people.
#[derive(Debug)]
pub(crate) struct Clock {
    start: Instant,
    /// Wall time of the start.
    pub started: Timestamp,
    /// Uptime at the last tick. The start counts as one: requests are served before the first.
    tick_ms: AtomicU64,
    /// Uptime at which the process last woke from standing still; 0: it never did.
    woke_ms: AtomicU64,
}

impl Clock {
    /// Begins now, which is `started` on the wall.
    pub(super) fn new(started: Timestamp) -> Self {
        let (tick_ms, woke_ms) = (AtomicU64::new(0), AtomicU64::new(0));
        Clock { start: Instant::now(), started, tick_ms, woke_ms }
    }

    /// Milliseconds since the start.
    pub(crate) fn now_ms(&self) -> u64 {
        self.us_of(Instant::now()) / 1000
    }

    /// Microseconds from the start to `instant`.
    pub(crate) fn us_of(&self, instant: Instant) -> u64 {
        us(instant.saturating_duration_since(self.start))
    }

    /// Milliseconds since the start, at most a tick old.
    pub(crate) fn about_now_ms(&self) -> u64 {
        self.tick_ms.load(Ordering::Acquire)
    }

    /// Notes a tick; there should be ten a second.
    pub(crate) fn tick(&self, now_ms: u64) {
        if self.is_stalled(now_ms) {
            tracing::warn!(
                "the balancer was paused, and drops the requests of clients that disconnected \
                 meanwhile; check the host for overload or VM pauses"
            );
            self.woke_ms.store(now_ms, Ordering::Relaxed);
        }
        self.tick_ms.store(now_ms, Ordering::Release);
    }

    fn is_stalled(&self, now_ms: u64) -> bool {
        now_ms.saturating_sub(self.about_now_ms()) > STALL_MS
    }

    /// Whether what is read now may have waited while the process stood still.
    pub(crate) fn has_just_woken(&self, now_ms: u64) -> bool {
        // In this order: whoever sees the tick that ends a stall sees `woke_ms`, too.
        self.is_stalled(now_ms) || {
            let woke_ms = self.woke_ms.load(Ordering::Relaxed);
            woke_ms > 0 && now_ms.saturating_sub(woke_ms) < SUSPICION_MS
        }
    }
}

/// A duration in microseconds.
pub(crate) fn us(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stall_is_noticed_before_its_tick_and_for_a_while_after() {
        for ticks_ms in [&[][..], &[0], &[0, 100]] {
            let clock = Clock::new(Timestamp::UNIX_EPOCH);
            ticks_ms.iter().for_each(|ms| clock.tick(*ms));
            assert!(!clock.has_just_woken(200), "{ticks_ms:?}");
            assert!(clock.has_just_woken(2_000), "{ticks_ms:?}");
            for now_ms in (2_000..13_000).step_by(100) {
                clock.tick(now_ms);
                assert_eq!(clock.has_just_woken(now_ms), now_ms < 12_000, "{ticks_ms:?} {now_ms}");
            }
        }
    }
}
