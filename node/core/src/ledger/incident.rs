//! What the receiver's incident holds. A ledger knows alerts, but a receiver has one incident for
//! the whole group, and each message replaces the content of that incident.

use jiff::Timestamp;

use super::{Failure, Ledger, Moment, Row};
use crate::label::AlertHash;
use crate::nflog::Reason;
use crate::notification::{GroupState, MemberState, Policy, Scope};

impl Ledger {
    /// Closes an incident that only muted alerts keep open, as Alertmanager does. `resolved` names
    /// the unmuted resolutions that have arrived since the previous flush. They join the incident,
    /// so that they are owed even if they were sent before, or their alerts never were.
    pub(super) fn close_muted_incident(
        &mut self,
        resolved: &[AlertHash],
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) {
        if resolved.is_empty() || !policy.keeps_incidents {
            return;
        }

        let Some(opened) = self.incident_opened() else { return };
        let may_be_live =
            |member: &MemberState| !group.is_surely_muted(member) && !member.is_resolved();
        if group.members.iter().any(may_be_live)
            || self.awaits_resends(group)
            || self.is_served(group, policy)
            || self.message(group, policy, Scope::Everything).is_some()
        {
            return;
        }

        if !policy.send_resolved {
            return self.forget_all(group, moment);
        }
        for hash in resolved {
            // A fallback's row must not suggest that the fallback has had the alert.
            if !policy.is_fallback || self.opened_at(*hash) > Moment::NEVER {
                self.update(*hash, moment, |row| row.opened = row.opened.max(opened));
            }
        }
    }

    /// Owes the resolutions of outages that began and ended between two flushes, if the receiver
    /// has been notified of the group. Each alert comes with the start of its firing period, in
    /// which it is listed only once.
    pub(super) fn list_short_outages(
        &mut self,
        outages: &[(AlertHash, Timestamp)],
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) {
        // A message without firing alerts closes the incident, which needs all alerts to be known.
        let knows_group = group.differs_since.is_none() && !group.awaits_resends;
        if outages.is_empty() || !policy.send_resolved || policy.is_fallback || !knows_group {
            return;
        }

        let Some(opened) = self.incident_opened() else { return };
        for (hash, period_began_at) in outages {
            if !self.has_seen(*hash, *period_began_at) {
                self.update(*hash, moment, |row| row.opened = row.opened.max(opened));
            }
        }
    }

    /// The `opened` by which an alert joins the incident, if there is an incident.
    fn incident_opened(&self) -> Option<Moment> {
        let listed = self.rows.iter().filter(|(hash, _)| self.may_be_in_incident(**hash));

        listed.map(|(_, row)| row.opened).max()
    }

    /// Whether an imported incident has an alert that its source has yet to resend. Any message
    /// would then omit that alert, and might close the incident.
    pub(super) fn awaits_resends(&self, group: &GroupState<'_>) -> bool {
        let open_rows = || self.rows.keys().filter(|hash| self.is_open(**hash)).count();
        let open_members = || group.members.iter().filter(|one| self.is_open(one.hash)).count();

        group.awaits_resends && open_members() < open_rows()
    }

    /// Whether the last confirmed message, or a later attempt, has listed the alert as firing.
    pub(super) fn may_be_in_incident(&self, hash: AlertHash) -> bool {
        let is_listed = |row: &Row| row.is_open() && row.opened >= self.confirmed_at();
        self.rows.get(&hash).is_some_and(is_listed) || self.is_in_flight(hash)
    }

    /// Whether the last confirmed message has listed the alert as firing.
    pub(super) fn is_in_incident(&self, hash: AlertHash) -> bool {
        let confirmed_at = self.confirmed_at();
        self.rows.get(&hash).is_some_and(|row| {
            row.is_open() && (row.opened == confirmed_at || row.is_pinned_to_incident(confirmed_at))
        })
    }

    /// Whether a confirmed message has listed the alert as firing, and none has resolved it since.
    /// The alert may be owed again, as after the end of an acknowledgement.
    #[must_use]
    pub fn is_shown_firing(&self, hash: AlertHash) -> bool {
        let Some(row) = self.rows.get(&hash).filter(|row| row.is_open()) else { return false };
        let is_discharged_since_close =
            row.discharged > Moment::NEVER && row.discharged >= row.closed;

        // A pin moves `closed` too, and then only the other two conditions can hold.
        is_discharged_since_close
            || self.is_in_incident(hash)
            || self.has_notified(hash, Timestamp::UNIX_EPOCH)
    }

    /// Keeps [`Ledger::is_in_incident`] true for alerts whose `opened` an attempt is about to move.
    pub(super) fn mark_incident(&mut self, firing: &[AlertHash], moment: Moment) {
        let confirmed_at = self.confirmed_at();
        for hash in firing {
            if self.is_in_incident(*hash) {
                self.update(*hash, moment, |row| row.pin_to_incident(confirmed_at));
            }
        }
    }

    /// Whether the next firing message may open an incident.
    pub(super) fn may_lack_incident(&self) -> bool {
        let may_be_closed = self.attempt.as_ref().is_some_and(|attempt| match attempt.reason {
            Reason::First => true,
            Reason::AllResolved => attempt.failure != Some(Failure::NotDelivered),
            Reason::NewAlerts | Reason::SomeResolved | Reason::Repeat => false,
        });
        may_be_closed || !self.rows.keys().any(|hash| self.is_in_incident(*hash))
    }

    /// The tick of the last confirmed message, if that has closed the incident and nothing is owed.
    #[must_use]
    pub fn closing_tick(&self) -> Option<Timestamp> {
        let keeps_open = |hash: &AlertHash| self.may_be_in_incident(*hash) || self.owes(*hash);

        (!self.rows.keys().any(keeps_open)).then_some(self.sent.as_ref()?.tick)
    }

    /// The moment of the last confirmed message.
    #[must_use]
    pub fn confirmed_at(&self) -> Moment {
        self.sent.as_ref().map_or(Moment::NEVER, |sent| sent.moment)
    }

    /// The moment of the last attempt that may have listed the alert as firing.
    #[must_use]
    pub fn opened_at(&self, hash: AlertHash) -> Moment {
        self.rows.get(&hash).map_or(Moment::NEVER, |row| row.opened)
    }
}

impl Row {
    /// Records that the message confirmed at that moment has listed the alert.
    ///
    /// Usually `opened` says so, but the next attempt moves `opened`, and may then fail. The stored
    /// row has no field for this fact, so `closed` moves to the moment just before the message.
    /// That closes nothing, because `opened` stays greater. docs/dev/delivery.md has an example.
    fn pin_to_incident(&mut self, confirmed_at: Moment) {
        self.closed = self.closed.max(confirmed_at.previous());
    }

    pub(super) fn is_pinned_to_incident(&self, confirmed_at: Moment) -> bool {
        self.closed.next() == confirmed_at
    }
}
