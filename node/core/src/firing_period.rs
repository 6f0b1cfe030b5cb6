//! When an alert that resolves and fires again is still in the same firing period.
//!
//! An acknowledgement ends with the period, and the clock of an escalation starts with it.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::missed_outage::MissedOutage;
use crate::resolution::{self, IngestCoverage};
use crate::slow_clock::AdvancingEnd;
use crate::time;

/// An alert that has been resolved for this long begins a new firing period.
pub const GAP: Duration = Duration::from_secs(15 * 60);

/// What an alert's record keeps of earlier posts. All fields are usually `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Continuity {
    /// When the firing period was first posted, if that differs from `received_at`.
    pub since: Option<Timestamp>,
    /// When the alert was last known to fire, if that is after its end: a second Prometheus replica
    /// may resend an old resolution.
    pub fired_at: Option<Timestamp>,
    /// The last time that the alert expired and fired anew.
    pub gap: Option<Gap>,
    /// The last outage, if it has arrived only as a resolution.
    pub missed_outage: Option<MissedOutage>,
    /// The evidence that the sender's clock is slow.
    pub advancing_end: Option<AdvancingEnd>,
}

/// A time in which an alert did not fire, although its source never resolved it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gap {
    /// The alert's former `endsAt`.
    pub expired_at: Timestamp,
    /// When the alert was posted with a later `startsAt`.
    pub posted_at: Timestamp,
}

impl Gap {
    /// The gap that a post ends. A `startsAt` after the expiry shows that no resend was missed. A
    /// post without a `startsAt` starts now, which shows nothing if posts may have been lost.
    pub fn before(
        post: &Times,
        stored: &Times,
        may_have_lost_posts: impl FnOnce() -> bool,
        now: Timestamp,
    ) -> Option<Self> {
        let has_expired = !stored.explicit_end && stored.is_past_end(now);
        let fires_anew = stored.ends_at < post.starts_at && !post.is_past_end(now);

        let is_real =
            has_expired && fires_anew && (post.starts_at != now || !may_have_lost_posts());
        is_real.then_some(Self { expired_at: stored.ends_at, posted_at: now })
    }
}

impl Continuity {
    /// The continuity of `merged`, which replaces `stored`.
    #[must_use]
    pub fn after_post(
        stored: &Times,
        merged: &Times,
        is_new_period: bool,
        gap: Option<Gap>,
        now: Timestamp,
    ) -> Self {
        let since = if is_new_period { now } else { began_at(stored) };
        let fired_at = if stored.is_past_end(now) || stored.explicit_end {
            quiet_since(stored)
        } else {
            stored.updated_at.min(now)
        };

        Self {
            since: (since != merged.received_at).then_some(since),
            fired_at: (fired_at > merged.ends_at).then_some(fired_at),
            gap: gap.or(stored.continuity.gap),
            ..merged.continuity
        }
    }
}

/// When the alert's firing period was first posted.
#[must_use]
pub fn began_at(alert: &Times) -> Timestamp {
    alert.continuity.since.unwrap_or(alert.received_at)
}

/// Whether the alert has been resolved for [`GAP`]. An expiry does not count while this node may
/// have missed posts.
#[must_use]
pub fn is_over(alert: &Times, coverage: &IngestCoverage, now: Timestamp) -> bool {
    (alert.explicit_end || coverage.is_complete()) && time::add(quiet_since(alert), GAP) <= now
}

/// Whether a post begins a new firing period of the stored alert.
pub fn is_new(
    stored: &Times,
    post: &Times,
    coverage: impl FnOnce() -> IngestCoverage,
    now: Timestamp,
) -> bool {
    if !stored.is_past_end(now) {
        return false;
    }
    let over_at = time::add(quiet_since(stored), GAP);
    if now.min(post.ends_at) < over_at {
        return false;
    }

    // Where posts may have been missed, the sender's own start decides.
    let coverage = coverage();
    is_over(stored, &coverage, now)
        || (over_at <= post.starts_at && resolution::has_ended(stored, &coverage, now))
}

/// When an alert is due on an escalation route. `unmuted_at` is the end of its last mute.
///
/// The wait counts from the alert's arrival. Nobody could respond earlier, and some senders
/// backdate `startsAt`.
#[must_use]
pub fn escalates_at(alert: &Times, wait: Duration, unmuted_at: Option<Timestamp>) -> Timestamp {
    let began_at = began_at(alert);

    time::add(unmuted_at.map_or(began_at, |at| at.max(began_at)), wait)
}

/// When the alert was last known to fire, or its end if that is later.
pub(crate) fn quiet_since(alert: &Times) -> Timestamp {
    alert.continuity.fired_at.unwrap_or(alert.ends_at)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn post(starts_at: Option<i64>, ends_at: i64, now: i64) -> Times {
        Times::of_post(starts_at.map(at), Some(at(ends_at)), at(now), Duration::ZERO).unwrap()
    }

    #[test]
    fn only_a_start_after_an_expiry_ends_a_gap() {
        let expiring = post(Some(0), 100, 0);
        let resolved = post(Some(0), 100, 100);

        // The stored alert, the post, whether posts may have been lost, and whether there is a gap.
        let cases = [
            (expiring, post(Some(150), 900, 200), true, true),
            (expiring, post(None, 900, 200), false, true),
            (expiring, post(None, 900, 200), true, false),
            (expiring, post(Some(0), 900, 200), false, false),
            (expiring, post(Some(150), 900, 50), false, false),
            (expiring, post(Some(150), 160, 200), false, false),
            (resolved, post(Some(150), 900, 200), false, false),
        ];
        for (stored, post, may_have_lost_posts, has_gap) in cases {
            let now = post.updated_at;
            let expected = has_gap.then_some(Gap { expired_at: at(100), posted_at: now });
            assert_eq!(Gap::before(&post, &stored, || may_have_lost_posts, now), expected);
        }
    }
}
