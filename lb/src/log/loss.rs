//! Lines that the request log has lost. Time is milliseconds of uptime.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};

/// As for the process's own log.
const REPORTED_FOR_MS: u64 = 60_000;

#[derive(Debug, Default)]
pub(crate) struct Losses {
    lines: AtomicU64,
    has_new_stall: AtomicBool,
    reported_until_ms: AtomicU64,
}

impl Losses {
    /// Counts lines for a target that is blocked or fails.
    pub(super) fn add_stalled(&self, lines: u64) {
        self.lines.fetch_add(lines, Relaxed);
        self.has_new_stall.store(true, Relaxed);
    }

    /// Counts lines for an absent syslog server. They cause no finding, because stock HAProxy
    /// files name a server that many hosts do not run.
    pub(super) fn add_undeliverable(&self, lines: u64) {
        self.lines.fetch_add(lines, Relaxed);
    }

    pub(crate) fn lines(&self) -> u64 {
        self.lines.load(Relaxed)
    }

    /// Keeps [`Losses::is_stalled`] current.
    pub(crate) fn sample(&self, now_ms: u64) {
        if self.has_new_stall.swap(false, Relaxed) {
            self.reported_until_ms.store(now_ms + REPORTED_FOR_MS, Relaxed);
        }
    }

    pub(crate) fn is_stalled(&self, now_ms: u64) -> bool {
        now_ms < self.reported_until_ms.load(Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stall_is_reported_and_for_a_minute() {
        let losses = Losses::default();
        let is_stalled_at = |second: u64| {
            losses.sample(second * 1000);
            losses.is_stalled(second * 1000)
        };

        losses.add_undeliverable(1);
        assert!(!is_stalled_at(0));

        losses.add_stalled(2);
        assert_eq!([1, 60, 61].map(is_stalled_at), [true, true, false]);
        assert_eq!(losses.lines(), 3);
    }
}
