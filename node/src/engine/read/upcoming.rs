//! The receivers that are still to be notified of an alert.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::label::Fingerprint;

use super::deliveries::state::Delivery;
use crate::engine::state::Shared;

/// A receiver that will be notified of an alert for the first time in an episode, or again because
/// an acknowledgement has ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpcomingNotification {
    /// The alert.
    pub alert: Fingerprint,
    /// The receiver.
    pub receiver: Box<str>,
    /// The key of the group in the notification log.
    pub group_key: Arc<str>,
    /// When, unless the alert ends or is muted before.
    pub at: Timestamp,
    /// The group is on an escalation route.
    pub is_escalation: bool,
    /// An integration of the receiver is failing.
    pub is_failing: bool,
}

impl Shared {
    /// Those of these alerts, in their order and that of the routes.
    pub(in crate::engine) fn upcoming(&self, alerts: &[Fingerprint]) -> Vec<UpcomingNotification> {
        let is_same_group = |one: &Delivery, next: &Delivery| one.target.group == next.target.group;

        let of_alert =
            |all: Vec<Delivery>| Vec::from_iter(all.chunk_by(is_same_group).filter_map(upcoming));

        self.current_deliveries(alerts).flat_map(of_alert).collect()
    }
}

/// `deliveries` are those of one alert in one group.
fn upcoming(deliveries: &[Delivery]) -> Option<UpcomingNotification> {
    let mut own = deliveries.iter().filter(|one| one.target.fallback.is_none());
    let awaits_flush = own.clone().all(|one| one.due_at.is_some());
    let Delivery { alert, target, due_at, .. } = deliveries.first().filter(|_| awaits_flush)?;

    Some(UpcomingNotification {
        alert: *alert,
        at: (*due_at)?,
        receiver: target.receiver.clone(),
        group_key: Arc::clone(&target.group_key),
        is_escalation: target.is_escalation,
        is_failing: own.any(|one| one.target.failure.is_some()),
    })
}
