//! Senders whose clock is so far behind that their firing posts have already expired.
//!
//! A resent resolution keeps its end, while the end of a firing alert advances with each resend.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::time::{self, PackedTime};

/// A script may resend a resolution with the present time as its end.
const LAG_MIN: Duration = Duration::from_secs(5);
/// The balancer may still deliver a copy of a post this much later.
const COPY_DELAY_MAX: Duration = Duration::from_secs(10);
/// As in Prometheus, a firing post is valid for this many resends.
const VALID_RESENDS: u32 = 4;

/// A post that has advanced its alert's past end. The resolutions of two replicas can do that once,
/// so only a further advance with the same start shows a slow clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdvancingEnd {
    /// The post's `startsAt`.
    pub starts_at: PackedTime,
    /// The post's `endsAt`, by the sender's clock.
    pub ends_at: PackedTime,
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
    let this_post = AdvancingEnd { starts_at: post.starts_at.into(), ends_at: post.ends_at.into() };
    let firing = |previous_end| Reading {
        kept: Some(this_post),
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

    if stored.ends_at <= post.starts_at {
        return Reading::default();
    }

    let is_continued = |known: AdvancingEnd| {
        known.starts_at.get() == post.starts_at && known.ends_at.get() < post.ends_at
    };
    match known {
        Some(known) if lags && is_continued(known) => firing(known.ends_at.get()),
        None if lags && stored.ends_at < post.ends_at => {
            Reading { kept: Some(this_post), fires_for: None }
        }
        _ => Reading { kept: known, fires_for: None },
    }
}
