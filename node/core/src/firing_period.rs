//! When an alert that resolves and fires again is still in the same firing period.
//!
//! An acknowledgement ends with the period, and the clock of an escalation starts with it.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::{EndKind, Times};
use crate::resolution::IngestCoverage;
use crate::time;

/// An alert that has been resolved for this long begins a new firing period.
pub const GAP: Duration = Duration::from_mins(15);
/// An alert that has returned and has fired for this long is not flapping.
const RELAPSE_MIN: Duration = Duration::from_mins(15);

/// When the alert's firing period was first posted.
#[must_use]
pub fn began_at(alert: &Times) -> Timestamp {
    alert.continuity.since.unwrap_or(alert.received_at)
}

/// Whether the alert has been resolved for [`GAP`]. An expiry does not count while this node may
/// have missed posts.
#[must_use]
pub fn is_over(alert: &Times, coverage: &IngestCoverage, now: Timestamp) -> bool {
    (alert.is_resolved() || coverage.is_complete()) && time::add(quiet_since(alert), GAP) <= now
}

/// When the alert returned after a resolution or an expiry, if it has now fired for 15 unbroken
/// minutes. The acknowledgements from before that time are over.
#[must_use]
pub fn lasting_relapse(alert: &Times, now: Timestamp) -> Option<Timestamp> {
    let relapsed_at = alert.continuity.relapsed_at?.get();
    let has_lasted = time::add(alert.received_at.max(relapsed_at), RELAPSE_MIN) <= now;

    (has_lasted && !alert.is_resolved() && !alert.is_past_end(now)).then_some(relapsed_at)
}

/// Whether a resolved alert has both begun to fire and ended since `tick`, so that the flush of that
/// tick has not seen the outage.
///
/// Usually the first post has arrived before the alert's end. But vmalert dates its times 30 to 90 s
/// back, so an outage of one minute can end "before" its first post. The arrival of a firing post
/// since the tick then shows the outage.
#[must_use]
pub fn began_and_ended_since(alert: &Times, tick: Timestamp) -> bool {
    let arrived_before_end = alert.received_at < alert.ends_at;

    // A resolution has a `firing_end` only if a firing post has arrived before it.
    let has_fired = matches!(alert.end_kind, EndKind::Resolved { firing_end: Some(_) });
    let has_fired_since = match alert.continuity.fired_at {
        Some(fired_at) => fired_at >= tick,
        None => has_fired && began_at(alert) >= tick,
    };

    alert.received_at >= tick && (arrived_before_end || has_fired_since)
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
