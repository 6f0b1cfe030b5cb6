//! The message that a ledger calls for.

use jiff::Timestamp;

use super::{Failure, Ledger};
use crate::group::is_same_tick;
use crate::label::AlertHash;
use crate::nflog::Reason;
use crate::notification::{Content, GroupState, MemberState, Policy, Scope, Status, Urgency};
use crate::time;

impl Ledger {
    /// The next message: a catch-up if owed alerts have resolved, otherwise the current state.
    #[must_use]
    pub fn due(&self, group: &GroupState<'_>, policy: &Policy) -> Option<Content> {
        // The failure may be a peer's, or from before a restart.
        if self.attempt.as_ref().is_some_and(|last| last.failure == Some(Failure::Unknown)) {
            return self.due_after_failure(group, policy, Scope::Everything);
        }

        self.close_of_catch_up(group, policy)
            .or_else(|| self.message(group, policy, Scope::Everything))
    }

    /// The next message after a failure that old debts may have caused: the live alerts alone if
    /// they are due, otherwise a message within `limit`.
    #[must_use]
    pub fn due_after_failure(
        &self,
        group: &GroupState<'_>,
        policy: &Policy,
        limit: Scope,
    ) -> Option<Content> {
        let close = self.close_of_catch_up(group, policy).filter(|close| close.scope <= limit);
        close
            .or_else(|| self.message(group, policy, Scope::Live))
            .or_else(|| self.message(group, policy, limit))
    }

    pub(super) fn message(
        &self,
        group: &GroupState<'_>,
        policy: &Policy,
        limit: Scope,
    ) -> Option<Content> {
        let is_catch_up = |member: &MemberState| {
            limit == Scope::Everything && self.needs_catch_up(member, group, policy)
        };
        let catch_up = group.hashes(is_catch_up);
        let firing =
            group.hashes(|member| self.is_live(member, group, policy) || is_catch_up(member));

        let is_resolved = |member: &MemberState| {
            self.owes_resolution(member, policy)
                && !is_catch_up(member)
                && self.scope_of_resolution(member, group, policy) <= limit
        };
        let waits = firing.is_empty() && self.keeps_incident_open(group, policy, is_resolved);
        let resolved = if waits { Vec::new() } else { group.hashes(is_resolved) };

        let reason = self.reason(&firing, &resolved, group, policy)?;
        if self.awaits_resends(group) && !firing.iter().any(|hash| self.owes(*hash)) {
            return None;
        }

        // A fallback gets its alerts between flushes, whenever an attempt has failed.
        let is_urgent = reason == Reason::First
            || self.needs_correction()
            || (policy.is_fallback && reason == Reason::NewAlerts);
        if !is_urgent && self.is_served(group, policy) {
            return None;
        }

        let scope = if !catch_up.is_empty() {
            Scope::Everything
        } else if resolved.iter().any(|hash| !self.is_in_incident(*hash)) {
            Scope::Resolutions
        } else if !resolved.is_empty() {
            Scope::Incident
        } else {
            Scope::Live
        };
        let is_partial = group.members.iter().any(|member| {
            self.needs_catch_up(member, group, policy)
                || (self.owes_resolution(member, policy) && !is_resolved(member))
        });
        let urgency = self.urgency(&resolved, group, policy);
        Some(Content { reason, firing, catch_up, resolved, scope, urgency, is_partial })
    }

    fn urgency(&self, resolved: &[AlertHash], group: &GroupState<'_>, policy: &Policy) -> Urgency {
        let live = || group.members.iter().filter(|member| self.is_live(member, group, policy));
        let is_news = |hash| !self.knows(hash) || self.owes(hash) || self.needs_correction();

        if live().any(|member| is_news(member.hash)) {
            Urgency::News
        } else if !resolved.is_empty() || (live().count() > 0 && self.is_repeat_due(group, policy))
        {
            Urgency::Update
        } else {
            Urgency::CatchUp
        }
    }

    /// `None` if a message with these alerts is not due.
    fn reason(
        &self,
        firing: &[AlertHash],
        resolved: &[AlertHash],
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> Option<Reason> {
        // A fallback is reviewed between flushes too, but only a flush ends what it knows.
        let awaits_flush = |hash: &AlertHash| policy.is_fallback && self.knows(*hash);
        let is_due =
            !resolved.iter().all(awaits_flush) || self.is_firing_due(firing, group, policy);

        is_due.then(|| {
            if firing.is_empty() {
                Reason::AllResolved
            } else if firing.iter().any(|hash| !self.knows(*hash)) {
                if self.may_lack_incident() { Reason::First } else { Reason::NewAlerts }
            } else if resolved.is_empty() {
                Reason::Repeat
            } else {
                Reason::SomeResolved
            }
        })
    }

    /// Whether a message with these firing alerts is due even without a resolution.
    #[must_use]
    pub fn is_firing_due(
        &self,
        firing: &[AlertHash],
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> bool {
        let repeats = |member: &MemberState| member.is_active() && self.knows(member.hash);
        let needs_repeat = self.is_repeat_due(group, policy) || self.needs_correction();

        firing.iter().any(|hash| self.owes(*hash))
            || (needs_repeat && group.members.iter().any(repeats))
    }

    /// Whether every message lists the alert as ordinary firing.
    pub(super) fn is_live(
        &self,
        member: &MemberState,
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> bool {
        let hash = member.hash;
        member.mute.is_none()
            && match member.status {
                Status::Firing => !policy.is_fallback || self.needs(hash),
                Status::Held(_) => self.knows(hash) || self.still_owes(member, group, policy),
                Status::Resolved(_) => false,
            }
    }

    fn needs_catch_up(
        &self,
        member: &MemberState,
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> bool {
        member.is_resolved() && self.still_owes(member, group, policy)
    }

    /// Whether firing is owed, and is not about to be dropped.
    fn still_owes(&self, member: &MemberState, group: &GroupState<'_>, policy: &Policy) -> bool {
        self.owes(member.hash) && policy.drop_cause(member, group.now).is_none()
    }

    fn owes_resolution(&self, member: &MemberState, policy: &Policy) -> bool {
        policy.send_resolved && policy.resolves(member) && self.is_open(member.hash)
    }

    fn scope_of_resolution(
        &self,
        member: &MemberState,
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> Scope {
        if self.is_in_incident(member.hash) {
            Scope::Incident
        } else if self.needs_catch_up(member, group, policy) {
            Scope::Everything
        } else {
            Scope::Resolutions
        }
    }

    /// Whether a closing message has to wait. Alertmanager does not send the resolution of a muted
    /// alert, so such a resolution alone must not close an incident in which another alert fires.
    pub(super) fn keeps_incident_open(
        &self,
        group: &GroupState<'_>,
        policy: &Policy,
        is_resolved: impl Fn(&MemberState) -> bool,
    ) -> bool {
        let members = || group.members.iter();
        policy.keeps_incidents
            && members().all(|member| member.mute.is_some() || !is_resolved(member))
            && members().any(|member| !member.is_resolved() && self.may_be_in_incident(member.hash))
    }

    /// Whether the flush has had its message.
    pub(super) fn is_served(&self, group: &GroupState<'_>, policy: &Policy) -> bool {
        let last = self.sent.as_ref().filter(|sent| !sent.is_partial && !group.is_resumed);
        last.is_some_and(|sent| is_same_tick(sent.tick, group.tick, policy.group_interval))
    }

    /// The first tick at which the last confirmed message is to be repeated.
    #[must_use]
    pub fn repeat_tick(&self, policy: &Policy) -> Option<Timestamp> {
        let sent = self.sent.as_ref()?;
        let not_before = if policy.repeat_interval > policy.group_interval {
            time::add(sent.at, policy.repeat_interval)
        } else {
            sent.tick
        };

        Some(time::next_step(sent.tick, policy.group_interval, not_before))
    }

    pub(super) fn is_repeat_due(&self, group: &GroupState<'_>, policy: &Policy) -> bool {
        let Some(sent) = &self.sent else { return true };
        if policy.repeat_interval > policy.group_interval {
            return sent.at < time::sub(group.tick, policy.repeat_interval);
        }

        // Every regular flush repeats, also after the clock was set back.
        time::add(sent.tick, policy.group_interval / 2) <= group.tick
            || sent.tick > time::add(group.now, policy.group_interval)
    }
}
