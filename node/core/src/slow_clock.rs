//! Senders whose clock is so far behind that their firing posts have already expired.
//!
//! A resent resolution keeps its end, while the end of a firing alert advances with each resend.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::time::{self, PackedTime};

/// A script may resend a resolution with the present time as its end.
const LAG_MIN: Duration = Duration::from_secs(5);
/// The resolutions of two replicas can advance an end once.
const ADVANCES_MIN: u8 = 2;
/// The balancer may still deliver a copy of a post this much later.
const COPY_DELAY_MAX: Duration = Duration::from_secs(10);
/// As in Prometheus, a firing post is valid for this many resends.
const VALID_RESENDS: u32 = 4;

/// The last post of an alert whose past end has advanced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdvancingEnd {
    /// The post's `startsAt`.
    pub starts_at: PackedTime,
    /// The post's `endsAt`, by the sender's clock.
    pub ends_at: PackedTime,
    /// How often the end has advanced, up to the number that shows a slow clock.
    pub advances: u8,
}

/// What a post that looks like a resolution says about its sender's clock.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Reading {
    /// What the alert's record has to keep.
    pub kept: Option<AdvancingEnd>,
    /// Set if the post is a firing post: how long it is valid by the sender's pace.
    pub fires_for: Option<Duration>,
}

/// Compares a post that looks like a resolution with the stored alert.
#[must_use]
pub fn read(post: &Times, stored: &Times, now: Timestamp) -> Reading {
    let known = stored.continuity.advancing_end;
    let last_post = |advances| AdvancingEnd {
        starts_at: post.starts_at.into(),
        ends_at: post.ends_at.into(),
        advances,
    };
    let firing = |previous_end| Reading {
        kept: Some(last_post(ADVANCES_MIN)),
        fires_for: Some(time::since(post.ends_at, previous_end).saturating_mul(VALID_RESENDS)),
    };
    let lags = time::since(now, post.ends_at) >= LAG_MIN;

    if !stored.explicit_end {
        // A resolution ends at the sender's present, which is before the last firing post's end.
        let is_copy = time::since(now, stored.updated_at) < COPY_DELAY_MAX;
        let end = known.filter(|_| lags && !stored.is_past_end(now)).map(|one| one.ends_at.get());
        let end = end.filter(|end| *end < post.ends_at || (*end == post.ends_at && is_copy));
        return end.map(firing).unwrap_or_default();
    }

    if stored.ends_at < post.starts_at {
        return Reading::default();
    }
    if post.ends_at <= stored.ends_at || !lags {
        return Reading { kept: known, fires_for: None };
    }

    let same_outage = known.filter(|known| known.starts_at.get() == post.starts_at);
    match same_outage.map_or(0, |known| known.advances).saturating_add(1) {
        ADVANCES_MIN.. => firing(stored.ends_at),
        advances => Reading { kept: Some(last_post(advances)), fires_for: None },
    }
}
