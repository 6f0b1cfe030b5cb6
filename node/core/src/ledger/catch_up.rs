//! Keeps live alerts out of an incident that a catch-up has opened. Services keep the first title
//! of an incident, so the live alert would read as already resolved.

use super::{Failure, Ledger, Moment};
use crate::nflog::Reason;
use crate::notification::{Content, GroupState, MemberState, MuteCause, Policy, Scope, Urgency};

impl Ledger {
    /// Notes a message that may have arrived.
    pub(super) fn note_catch_up(&mut self, content: &Content, moment: Moment) {
        if !content.catch_up.is_empty() && !content.has_live_alert() {
            self.catch_up_at = self.catch_up_at.max(moment);
        }
    }

    /// Ends the group at a receiver without resolutions, if the message that it has confirmed at
    /// `moment` was a catch-up and has left no alert firing.
    ///
    /// The receiver has just read that all is over, so the next outage must reach it as in a new
    /// group. Other receivers get a resolution, which has that effect. Without one, the rows would
    /// stay open until the next flush, and the next outage would wait for `group_interval`.
    pub fn end_after_catch_up(&mut self, group: &GroupState<'_>, policy: &Policy, moment: Moment) {
        // A later message, or a later attempt, may have listed a new alert.
        let is_latest = self.confirmed_at() == moment && self.attempt.is_none();
        // Only a message without any live alert counts as the catch-up of its moment.
        let was_catch_up = self.catch_up_at == moment;

        if !policy.send_resolved && is_latest && was_catch_up {
            self.forget_all(group, moment);
        }
    }

    /// Treats the incident as that of a catch-up, because all its outages are over.
    pub(super) fn outdate_incident(&mut self) {
        let opened = self.rows.values().map(|row| row.opened);

        self.catch_up_at = opened.fold(self.catch_up_at, Moment::max);
    }

    /// The live alerts follow the close of a catch-up without waiting for a flush.
    pub fn owe_unlisted(
        &mut self,
        content: &Content,
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) {
        if content.firing.is_empty() && !policy.is_fallback {
            group
                .hashes(MemberState::is_active)
                .into_iter()
                .for_each(|hash| self.owe(hash, moment));
        }
    }

    /// Whether the last firing message that may have arrived held nothing but catch-ups.
    pub(super) fn was_catch_up_last(&self) -> bool {
        self.catch_up_at > Moment::NEVER
            && self.rows.values().map(|row| row.opened).max() == Some(self.catch_up_at)
    }

    /// The message that closes the incident of a catch-up, if the group has a live alert. Without
    /// one, the ordinary resolution does that.
    pub(super) fn close_of_catch_up(
        &self,
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> Option<Content> {
        // A live alert does not wait for a second close, and may have arrived already.
        let is_too_late = self.attempt.as_ref().is_some_and(|last| match last.failure {
            None => last.reason == Reason::AllResolved || !last.firing.is_empty(),
            Some(failure) => last.reason == Reason::AllResolved && failure == Failure::Unknown,
        });
        let can_close = policy.keeps_incidents && policy.send_resolved && !is_too_late;
        let has_live_alert = || group.members.iter().any(|one| self.is_live(one, group, policy));
        if !can_close || !self.was_catch_up_last() || !has_live_alert() {
            return None;
        }

        // An alert that fires again is listed too: its previous episode is over. A muted alert may
        // instead have fired all along. It is then known, or a message has left it out.
        let last_message = self.catch_up_at.max(self.confirmed_at());
        let has_returned = |hash| {
            self.rows.get(&hash).is_some_and(|row| !row.is_known() && row.episode > last_message)
        };
        let has_ended = |member: &MemberState| match member.mute {
            _ if member.ends_at().is_some() => true,
            Some(MuteCause::Silenced | MuteCause::Inhibited) => has_returned(member.hash),
            mute => mute.is_none(),
        };
        let resolved = group.hashes(|member| {
            self.opened_at(member.hash) == self.catch_up_at
                && self.is_open(member.hash)
                && has_ended(member)
        });

        (!resolved.is_empty()).then(|| Content {
            reason: Reason::AllResolved,
            firing: Vec::new(),
            catch_up: Vec::new(),
            resolved,
            scope: Scope::Incident,
            urgency: Urgency::News,
            is_partial: true,
        })
    }
}
