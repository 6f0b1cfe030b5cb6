//! Outages that no flush has seen fire, because their firing posts were lost or late.
//!
//! The alert's record keeps such an outage until the alert fires again. [`crate::post`] follows the
//! posts, and the engine decides whether the outage would have been notified.

use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::time::{PackedTime, SenderTime};

/// A first post that arrives more than this long after its start is late. Such an outage must also
/// outlast `group_wait` by this time, because any post takes a moment to arrive.
pub const LATE_AFTER: Duration = Duration::from_secs(2);

/// An outage that has ended, and may be owed a catch-up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissedOutage {
    /// The `startsAt` of the resolution.
    pub starts_at: SenderTime,
    /// The `endsAt` of the resolution. Among replicas, the earliest end counts, as it does on time.
    pub ends_at: SenderTime,
    /// When that resolution first arrived.
    pub arrived_at: PackedTime,
    /// A firing post has arrived, but late. A flush may have seen the outage.
    pub was_late: bool,
    /// What has become of the outage.
    pub stage: Stage,
}

/// The stages of a [`MissedOutage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The resolution has arrived once. It may be the firing post of a sender whose clock is slow.
    Posted,
    /// The outage has certainly ended, and waits for a verdict.
    Confirmed,
    /// The outage would have been notified, so its receivers are owed a catch-up.
    Due,
    /// The outage notifies nobody.
    Quiet,
}

impl MissedOutage {
    /// When the outage fired. `alert` has the earliest start among replicas, unless it has the times
    /// of an earlier outage. A late outage counts by the times of one evaluator.
    #[must_use]
    pub fn span(&self, alert: &Times) -> RangeInclusive<Timestamp> {
        let (start, end) = (self.starts_at.at_face_value(), self.ends_at.at_face_value());
        let has_replicas = !self.was_late && end <= alert.ends_at;

        (if has_replicas { start.min(alert.starts_at) } else { start })..=end
    }

    /// What the record keeps after a verdict. A late outage that is owed nothing is an ordinary one.
    #[must_use]
    pub fn judged(self, stage: Stage) -> Option<Self> {
        (!self.was_late || stage == Stage::Due).then_some(Self { stage, ..self })
    }
}
