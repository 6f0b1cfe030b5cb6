//! What an alert's record keeps of earlier posts. Only [`crate::post`] fills these fields.

use jiff::Timestamp;

use crate::missed_outage::MissedOutage;
use crate::time::{PackedTime, SenderTime};

/// All fields are usually `None`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Continuity {
    /// When the firing period was first posted, if that differs from `received_at`.
    pub since: Option<Timestamp>,
    /// When the alert was last known to fire, if that is after its end.
    pub fired_at: Option<Timestamp>,
    /// When the firing period last had a post with a later start after a resolution or an expiry.
    pub relapsed_at: Option<PackedTime>,
    /// The end of an evaluator's last resolution, if the alert has fired since.
    pub overridden_end: Option<SenderTime>,
    /// The last time that the alert expired and fired anew.
    pub gap: Option<Gap>,
    /// The last outage, if no flush may have seen it fire.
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

/// A post that has advanced its alert's past end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AdvancingEnd {
    /// The post's `startsAt`.
    pub starts_at: SenderTime,
    /// The post's `endsAt`.
    pub ends_at: SenderTime,
}
