//! Outages that arrive only as a resolution, because all their firing posts were lost.
//!
//! The alert's record keeps such an outage until the alert fires again. This file follows the
//! posts, and the engine decides whether the outage would have been notified.

use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::firing_period;
use crate::sender::Sender;
use crate::time::{self, PackedTime};

/// Equal posts that are closer together are copies of one post, as when Prometheus lists all nodes.
const RESEND_MIN: Duration = Duration::from_secs(1);
/// A resolution follows a firing post from the same queue within this time.
const QUEUE_DELAY_MAX: Duration = Duration::from_secs(10);

/// An outage of which no node has had a firing post while it lasted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MissedOutage {
    /// The `startsAt` of the resolution.
    pub starts_at: PackedTime,
    /// The `endsAt` of the resolution. Among replicas, the earliest end counts, as it does on time.
    pub ends_at: PackedTime,
    /// When that resolution first arrived.
    pub arrived_at: PackedTime,
    /// What has become of the outage.
    pub stage: Stage,
}

/// The stages of a [`MissedOutage`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stage {
    /// The resolution has arrived once. It may be the firing post of a sender whose clock is slow.
    Posted,
    /// The resolution has arrived again, and waits for a verdict.
    Resent,
    /// The outage would have been notified, so its receivers are owed a catch-up.
    Due,
    /// The outage notifies nobody.
    Quiet,
}

impl MissedOutage {
    /// The missed outage of an alert after a post that looks like a resolution.
    #[must_use]
    pub fn after_resolution(
        post: &Times,
        sender: Sender,
        stored: Option<&Times>,
        now: Timestamp,
    ) -> Option<Self> {
        let known = stored.and_then(|stored| stored.continuity.missed_outage);
        if sender != Sender::Evaluator {
            return known;
        }

        let is_after = |stored| firing_period::quiet_since(stored) < post.starts_at;
        // A firing post can wait in a queue until its outage is over, just ahead of the resolution.
        let was_late = |stored: &Times| {
            !stored.explicit_end
                && !stored.timeout
                && (stored.starts_at..=stored.received_at).contains(&post.ends_at)
                && time::since(now, stored.received_at) <= QUEUE_DELAY_MAX
        };

        if post.starts_at < post.ends_at && stored.is_none_or(|one| is_after(one) || was_late(one))
        {
            return Some(Self::posted(post, now));
        }
        Some(known?.after_further(post, stored?, now))
    }

    fn after_further(self, post: &Times, stored: &Times, now: Timestamp) -> Self {
        if self.stage != Stage::Posted {
            return self;
        }

        let (start, end) = (self.starts_at.get(), self.ends_at.get());
        let is_resent = (post.starts_at, post.ends_at) == (start, end)
            && time::add(self.arrived_at.get(), RESEND_MIN) <= now;

        // Replicas post at the same moment to different nodes, and only the last write stays. The
        // resend of the replica with the later end must therefore count too.
        let is_resent_by_replica =
            post.ends_at == stored.ends_at && time::add(stored.updated_at, RESEND_MIN) <= now;

        if is_resent || is_resent_by_replica {
            Self { stage: Stage::Resent, ..self }
        } else if start < post.ends_at && post.ends_at < end {
            Self::posted(post, now)
        } else {
            self
        }
    }

    /// When the outage fired. `alert` has the earliest start among replicas, unless one replica has
    /// since resent the resolution of an earlier outage.
    #[must_use]
    pub fn span(&self, alert: &Times) -> RangeInclusive<Timestamp> {
        let (start, end) = (self.starts_at.get(), self.ends_at.get());
        let start = if end <= alert.ends_at { start.min(alert.starts_at) } else { start };

        start..=end
    }

    fn posted(post: &Times, now: Timestamp) -> Self {
        Self {
            starts_at: post.starts_at.into(),
            ends_at: post.ends_at.into(),
            arrived_at: now.into(),
            stage: Stage::Posted,
        }
    }
}
