//! The message that a ledger calls for.

use super::{Failure, Ledger, Row};
use crate::nflog::Reason;
use crate::notification::{Content, GroupState, MemberState, Policy};
use crate::time;

impl Ledger {
    /// The next message: a catch-up if owed alerts have resolved, otherwise the current state.
    #[must_use]
    pub fn due(&self, group: &GroupState<'_>, policy: &Policy) -> Option<Content> {
        self.message(group, policy, |member| {
            member.has_ended()
                && self.owes(member.hash)
                && policy.drop_cause(member, group.now).is_none()
        })
    }

    /// The next message after the receiver has refused the catch-up.
    #[must_use]
    pub fn due_without_catch_up(&self, group: &GroupState<'_>, policy: &Policy) -> Option<Content> {
        self.message(group, policy, |_| false)
    }

    fn message(
        &self,
        group: &GroupState<'_>,
        policy: &Policy,
        is_catch_up: impl Fn(&MemberState) -> bool,
    ) -> Option<Content> {
        let takes_new = policy.takes_new_alerts(group);
        let is_active =
            |member: &MemberState| member.is_active() && (takes_new || self.needs(member.hash));
        let is_open = |member: &MemberState| policy.send_resolved && self.is_open(member.hash);
        let firing = group.hashes(|member| is_active(member) || is_catch_up(member));

        // A message without firing alerts closes the incident of the whole group.
        let closes_all = group.members.iter().all(|one| !is_open(one) || policy.resolves(one));
        let may_resolve = closes_all || !firing.is_empty() || !policy.keeps_incidents;
        let resolved = group.hashes(|member| {
            may_resolve && is_open(member) && policy.resolves(member) && !is_catch_up(member)
        });

        let is_news = |hash: &u64| self.owes(*hash) || (takes_new && !self.knows(*hash));
        let reason = if firing.iter().any(is_news) {
            if self.is_between_incidents() { Reason::First } else { Reason::NewAlerts }
        } else if !resolved.is_empty() {
            if firing.is_empty() && closes_all { Reason::AllResolved } else { Reason::SomeResolved }
        } else if !firing.is_empty()
            && firing.iter().all(|hash| self.knows(*hash))
            && self.is_repeat_due(group, policy)
        {
            Reason::Repeat
        } else {
            return None;
        };

        let content = Content { reason, firing, catch_up: group.hashes(is_catch_up), resolved };
        // A fallback gets its alerts between flushes, whenever an attempt has failed.
        let is_urgent =
            reason == Reason::First || (policy.is_fallback && reason == Reason::NewAlerts);
        (is_urgent || !self.is_served(group, policy)).then_some(content)
    }

    fn is_between_incidents(&self) -> bool {
        let may_be_closed = self.attempt.as_ref().is_some_and(|attempt| match attempt.reason {
            Reason::First => true,
            Reason::AllResolved => attempt.failure != Some(Failure::NotDelivered),
            Reason::NewAlerts | Reason::SomeResolved | Reason::Repeat => false,
        });
        may_be_closed || self.sent.is_none() || !self.rows.values().any(Row::is_open)
    }

    /// Whether the flush has had its message. The ticks of two nodes for one flush may differ.
    fn is_served(&self, group: &GroupState<'_>, policy: &Policy) -> bool {
        self.sent
            .as_ref()
            .is_some_and(|sent| !sent.is_partial && policy.is_same_flush(sent.tick, group.tick))
    }

    pub(super) fn is_repeat_due(&self, group: &GroupState<'_>, policy: &Policy) -> bool {
        let Some(sent) = &self.sent else { return true };
        if policy.repeat_interval > policy.group_interval {
            return !group.is_waiting && sent.at < time::sub(group.tick, policy.repeat_interval);
        }

        // Every flush repeats, also after the clock was set back.
        let is_in_future = sent.tick > time::add(group.now, policy.group_interval);
        (sent.tick < group.tick || is_in_future) && !policy.is_same_flush(sent.tick, group.tick)
    }
}
