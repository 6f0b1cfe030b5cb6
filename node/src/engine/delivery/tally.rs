//! Counts and logs the failed attempts of one delivery as failed notifications. Decides nothing.

use std::time::Duration;

use tokio::time::Instant;
use tracing::{debug, error};

use super::attempt::Series;
use super::retry::{GiveUp, Retries};
use crate::engine::flush::Flush;

/// As in Alertmanager, a notification counts as failed at the next flush, but not before this time.
const FAILED_AFTER: Duration = Duration::from_secs(10);

/// The attempts that count as one notification.
pub(super) struct Tally {
    pub(super) retries: Retries,
    /// `None` before the first request, and during an attempt.
    pub(super) series: Option<Box<Series>>,
    began: Instant,
}

impl Tally {
    pub(super) fn new(now: Instant) -> Self {
        Self { retries: Retries::default(), series: None, began: now }
    }

    /// The next flush has come. `index`: which of the receiver's integrations.
    pub(super) fn count_overdue(&mut self, flush: &Flush, index: usize, now: Instant) {
        if FAILED_AFTER <= now - self.began {
            self.count_failure(flush, index, GiveUp::Deadline, now);
        }
    }

    /// Counts the failed attempts so far as one failed notification. What is owed stays owed.
    pub(super) fn count_failure(&mut self, flush: &Flush, index: usize, why: GiveUp, now: Instant) {
        let Some(series) = self.series.take() else { return };
        let name = &flush.integrations()[index].name;
        let Some((reason, error)) = self.retries.failure(name, why) else { return };

        series.fail(flush, index, reason);
        let receiver = &flush.route.receiver;
        let group_key = &flush.batch.key;
        if why == GiveUp::Stopped {
            debug!(%receiver, %group_key, %error, "Notify for alerts failed");
        } else {
            error!(%receiver, %group_key, %error, "Notify for alerts failed");
        }
        *self = Self::new(now);
    }
}
