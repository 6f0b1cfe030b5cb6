//! A group at one moment: which of its alerts fire, which are over, and what mutes them.

use std::collections::BTreeSet;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_cluster::Stamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::mute::{OutOfHours, Suppression};
use tocsin_core::notification::{MemberState, MuteCause};

use super::Flush;
use super::life::LookedAt;
use super::mutes::{MutedMember, Mutes};
use crate::engine::state::event_data;
use crate::events::{EventData, NotifiedAlert};
use crate::message;

/// What notifications of a group are made of at one moment.
#[derive(Debug, Clone, Default)]
pub(super) struct GroupContent {
    /// In the order of notifications.
    pub(super) members: Vec<MemberState>,
    /// The texts of those that a notification may list, in the same order; empty unless `has_texts`.
    pub(super) alerts: Vec<ListedAlert>,
    pub(super) has_texts: bool,
    /// The version of the silences that were asked.
    pub(super) silences_version: u64,
}

/// An alert with its hash in the notification log.
#[derive(Debug, Clone)]
pub(super) struct ListedAlert {
    pub(super) hash: u64,
    pub(super) text: message::Alert,
}

impl GroupContent {
    /// Whether a notification may list something.
    pub(super) fn is_silent(&self) -> bool {
        !self.members.iter().any(may_be_listed)
    }
}

fn may_be_listed(member: &MemberState) -> bool {
    member.has_ended || member.mute.is_none()
}

/// A group evaluated at one moment.
#[derive(Debug, Default)]
pub(super) struct Evaluation {
    pub(super) content: GroupContent,
    pub(super) found: Findings,
    /// The members that were found, and why each is left out.
    pub(super) seen: Vec<(Fingerprint, Option<Suppression>)>,
    /// For the event recorder; empty unless it is on.
    pub(super) events: Vec<EventData>,
}

/// What a flush keeps of its evaluation until it ends.
#[derive(Debug, Default)]
pub(super) struct Findings {
    pub(super) at: Timestamp,
    /// Every member that has ended, muted or not.
    pub(super) ended: Vec<EndedMember>,
    /// Silences that end with their alerts.
    pub(super) acknowledgements_over: Vec<Box<str>>,
    /// For the lives of the alerts.
    pub(super) looked_at: Vec<LookedAt>,
    /// The time intervals that mute the group.
    pub(super) closed: Option<OutOfHours>,
}

/// A member that leaves the group once its end has been notified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EndedMember {
    pub(super) alert: Fingerprint,
    /// `None` if its record has expired.
    pub(super) stamp: Option<Stamp>,
    pub(super) hash: u64,
}

impl Evaluation {
    /// Adds an alert that is notified, or left out for that reason.
    fn add(&mut self, member: EndedMember, state: MemberState, suppression: Option<Suppression>) {
        if state.has_ended {
            self.found.ended.push(member);
        }
        self.content.members.push(state);
        self.seen.push((member.alert, suppression));
    }

    /// Adds the members that were not found: their records have expired.
    fn add_expired(&mut self, members: &[Fingerprint], moved: &BTreeSet<Fingerprint>) {
        if self.content.members.len() == members.len() {
            return;
        }
        let seen: HashSet<_> = self.seen.iter().map(|(alert, _)| *alert).collect();
        let is_known = |member: &Fingerprint| seen.contains(member) || moved.contains(member);
        let expired = members.iter().filter(|member| !is_known(member));
        self.found.ended.extend(expired.map(|&alert| EndedMember { alert, stamp: None, hash: 0 }));
    }
}

impl Flush {
    /// Evaluates these members of the group.
    pub(super) fn evaluate(&self, members: &[Fingerprint], with_texts: bool) -> Evaluation {
        let Self { shared, batch, .. } = self;
        shared.settle_ends(members, || self.entry_keys());
        let mut evaluation = Evaluation::default();
        evaluation.content.has_texts = with_texts;
        evaluation.content.silences_version = shared.tables.silences.version();
        evaluation.found.looked_at.reserve_exact(members.len());
        let mut mutes = Mutes::new(self);
        shared.tables.alerts.each_ordered(members, |alert| {
            let MutedMember { mut state, suppression, muted_by } = mutes.of(&alert);
            let member = EndedMember {
                alert: alert.fingerprint(),
                stamp: Some(alert.stamp()),
                hash: state.hash,
            };
            if batch.moved.contains(&member.alert) && !state.has_ended {
                // Other groups notify of it.
                state.mute = state.mute.or(Some(MuteCause::Silenced));
                evaluation.content.members.push(state);
            } else {
                evaluation.add(member, state, suppression);
                let MemberState { hash, has_ended, .. } = state;
                let alert = member.alert;
                evaluation.found.looked_at.push(LookedAt { alert, hash, has_ended, muted_by });
            }
            if with_texts && may_be_listed(&state) {
                let text = alert.message(state.has_ended);
                evaluation.content.alerts.push(ListedAlert { hash: state.hash, text });
            }
        });
        evaluation.add_expired(members, &batch.moved);
        (evaluation.events, evaluation.found.acknowledgements_over) = (mutes.events, mutes.over);
        (evaluation.found.at, evaluation.found.closed) = (shared.clock.now(), mutes.closed);
        evaluation
    }

    /// Whether silences have changed since an evaluation, and with them what mutes one of its alerts. Others may never stop changing.
    pub(super) fn is_muted_otherwise(&self, before: &GroupContent) -> bool {
        if before.silences_version == self.shared.tables.silences.version() {
            return false;
        }
        let now = self.evaluate(&self.shared.dispatch.members(self.batch.id), false).content;
        let mutes: HashMap<_, _> = now.members.iter().map(|one| (one.hash, one.mute)).collect();
        before.members.iter().any(|one| mutes.get(&one.hash).is_some_and(|mute| *mute != one.mute))
    }

    /// The group for the event recorder, when a notification lists the alerts with the hashes `listed`.
    pub(super) fn recorded(
        &self,
        members: &[MemberState],
        listed: &HashSet<u64>,
    ) -> Vec<NotifiedAlert> {
        let states: HashMap<u64, &MemberState> =
            members.iter().map(|member| (member.hash, member)).collect();
        let mut recorded = Vec::new();
        let group = self.shared.dispatch.members(self.batch.id);
        self.shared.tables.alerts.each_ordered(&group, |alert| {
            let hash = alert.hash_xx();
            if let Some(state) = states.get(&hash) {
                recorded.push(event_data::notified(&alert, state, listed.contains(&hash)));
            }
        });
        recorded
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALERT: EndedMember = EndedMember { alert: Fingerprint(1), stamp: None, hash: 7 };

    #[track_caller]
    fn check(has_ended: bool, suppression: Option<Suppression>, mute: Option<MuteCause>) {
        let mut evaluation = Evaluation::default();
        let state = MemberState { hash: 7, has_ended, mute };
        evaluation.add(ALERT, state, suppression);
        evaluation.add_expired(&[ALERT.alert], &BTreeSet::new());
        assert_eq!(evaluation.content.members, [state]);
        assert_eq!(evaluation.content.is_silent(), mute.is_some() && !has_ended);
        assert_eq!(evaluation.seen, [(ALERT.alert, suppression)]);
        assert_eq!(evaluation.found.ended.len(), usize::from(has_ended));
    }

    #[test]
    fn an_alert_is_notified_or_muted() {
        let silenced = Some(MuteCause::Silenced);
        for has_ended in [false, true] {
            check(has_ended, None, None);
            check(has_ended, Some(Suppression::Silence), silenced);
            check(has_ended, Some(Suppression::Inhibition), Some(MuteCause::Inhibited));
            check(has_ended, Some(Suppression::MuteInterval), silenced);
            check(has_ended, Some(Suppression::ActiveInterval), silenced);
        }
    }

    #[test]
    fn a_member_without_a_record_has_ended() {
        let mut evaluation = Evaluation::default();
        evaluation.add(ALERT, MemberState { hash: 7, has_ended: false, mute: None }, None);
        let expired = Fingerprint(2);
        evaluation.add_expired(&[expired, ALERT.alert], &BTreeSet::new());
        assert_eq!(evaluation.found.ended, [EndedMember { alert: expired, stamp: None, hash: 0 }]);
        assert!(!evaluation.content.is_silent());
    }
}
