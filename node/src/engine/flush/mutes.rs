//! What mutes the alerts of a group at one moment, and whether they count as over.

use std::sync::Arc;

use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::Ledger;
use tocsin_core::mute::Suppression;
use tocsin_core::notification::{MemberState, MuteCause, Status};
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::silence::Silence;

use super::Flush;
use crate::engine::state::event_data;
use crate::engine::state::groups::escalation::Escalation;
use crate::engine::state::mute::{ClosedHours, Mute};
use crate::engine::tables::alerts::AlertRef;
use crate::events::EventData;

/// The moment, and what was found on the way.
pub(super) struct Mutes<'a> {
    flush: &'a Flush,
    now: Timestamp,
    coverage: IngestCoverage,
    escalation: Option<Escalation<'a>>,
    /// During the wait after a migration: its beginning, and the alerts that need not wait, because
    /// a receiver has them already.
    migration: Option<(Timestamp, HashSet<AlertHash>)>,
    /// The time intervals that mute the group.
    pub(super) closed: Option<Arc<ClosedHours>>,
    /// For the event recorder; empty unless it is on.
    pub(super) events: Vec<EventData>,
}

/// An alert at that moment.
pub(super) struct MutedMember {
    pub(super) state: MemberState,
    /// Why it is left out of notifications.
    pub(super) suppression: Option<Suppression>,
    pub(super) muted_by: Option<Mute>,
}

impl Flush {
    /// The time intervals that mute the group now.
    pub(super) fn out_of_hours(&self) -> Option<Arc<ClosedHours>> {
        let Self { shared, active, route, batch, .. } = self;
        let at = batch.tick.max(shared.clock.now());

        // The time intervals of a borrowed route are meant for other alerts.
        ClosedHours::of(route, active, at).filter(|_| route.has_group(&batch.key))
    }
}

impl<'a> Mutes<'a> {
    pub(super) fn new(flush: &'a Flush, closed: Option<Arc<ClosedHours>>) -> Self {
        let Flush { shared, active, route, .. } = flush;
        let now = shared.clock.now();
        let coverage = shared.coverage();
        let escalation = Escalation::of(shared, active, route, now);
        let notified = || flush.ledgers().iter().flat_map(Ledger::needed).collect();
        let migration = shared.migration_wait(now).map(|wait| (wait.since, notified()));

        Self { flush, now, coverage, escalation, migration, closed, events: Vec::new() }
    }

    pub(super) fn of(&mut self, alert: &AlertRef<'_>) -> MutedMember {
        let status = resolution::status(&alert.times(), &self.coverage, self.now);
        let shared = &self.flush.shared;
        let find = || shared.silences_of(alert, &self.coverage, self.now);
        let silences = shared.metrics.silence_query_time.of(find);
        let is_acknowledged = silences.iter().any(|silence| silence.is_acknowledgement());

        let muted_by = Mute::choose(self.inhibitor(alert), self.closed.as_ref(), &silences);
        let suppression = muted_by.as_ref().map(Mute::suppression);
        if suppression == Some(Suppression::Silence) {
            self.record(&silences, alert);
        }

        let is_resolved = matches!(status, Status::Resolved(_));
        let mute = match suppression {
            _ if is_acknowledged && !is_resolved => Some(MuteCause::Acknowledged),
            Some(Suppression::Inhibition) => Some(MuteCause::Inhibited),
            Some(_) => Some(MuteCause::Silenced),
            None if !is_resolved && self.is_waiting(alert) => Some(MuteCause::Waiting),
            None => None,
        };
        let state = MemberState { hash: alert.hash_xx(), status, mute };
        MutedMember { state, suppression, muted_by }
    }

    /// When the alert's last acknowledgement was withdrawn or expired.
    pub(super) fn unacknowledged_at(&self, alert: &AlertRef<'_>) -> Option<Timestamp> {
        self.flush.shared.unacknowledged_at(alert.fingerprint(), self.now)
    }

    /// Whether the alert is from before a migration, and its inhibiting alert may yet be resent.
    pub(super) fn awaits_resends(&self, alert: &AlertRef<'_>) -> bool {
        self.migration.as_ref().is_some_and(|(migrated_at, notified)| {
            alert.times().starts_at < *migrated_at && !notified.contains(&alert.hash_xx())
        })
    }

    fn is_waiting(&self, alert: &AlertRef<'_>) -> bool {
        self.awaits_resends(alert)
            || self.escalation.as_ref().is_some_and(|one| self.now < one.due_at(alert, self.now))
    }

    fn inhibitor(&mut self, alert: &AlertRef<'_>) -> Option<Fingerprint> {
        let (rule, source) = alert.inhibition(self.now, &self.coverage)?;
        if self.flush.shared.recorder.is_on() {
            self.events.push(event_data::inhibited_event(rule, source, alert));
        }
        Some(source)
    }

    fn record(&mut self, silences: &[Arc<Silence>], alert: &AlertRef<'_>) {
        if self.flush.shared.recorder.is_on() {
            let events = silences.iter().map(|silence| event_data::silenced_event(silence, alert));
            self.events.extend(events);
        }
    }
}
