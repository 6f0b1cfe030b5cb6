//! A group at one moment: which of its alerts fire, which are over, and what mutes them.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::firing_period;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::GroupChanges;
use tocsin_core::mute::Suppression;
use tocsin_core::notification::{Content, MemberState, MuteCause, Status};
use tocsin_core::time;

use super::Flush;
use super::mutes::{MutedMember, Mutes};
use super::timeline::ObservedMember;
use crate::engine::state::event_data;
use crate::engine::state::mute::ClosedHours;
use crate::events::{EventData, NotifiedAlert};
use crate::message::{self, Situation};
use crate::options::Style;

/// A snapshot of a group, to decide on and to render from.
#[derive(Debug, Clone, Default)]
pub(in crate::engine) struct GroupContent {
    /// In the order of notifications.
    pub(in crate::engine) members: Vec<MemberState>,
    /// Their texts, in the same order; only on request.
    pub(super) alerts: Vec<ListedAlert>,
    /// The version of the silences that were asked.
    pub(super) silences_version: u64,
}

/// An alert with its hash in the notification log.
#[derive(Debug, Clone)]
pub(super) struct ListedAlert {
    pub(super) hash: AlertHash,
    pub(super) text: message::Alert,
    /// Its last end is an expiry.
    pub(super) has_expired: bool,
}

impl GroupContent {
    /// The fingerprints of a message's firing alerts whose hashes `is_wanted` accepts.
    pub(in crate::engine) fn firing_fingerprints(
        &self,
        content: &Content,
        is_wanted: impl Fn(AlertHash) -> bool,
    ) -> BTreeSet<String> {
        let wanted =
            HashSet::<_>::from_iter(content.firing.iter().filter(|hash| is_wanted(**hash)));
        let alerts = self.alerts.iter().filter(|alert| wanted.contains(&alert.hash));
        alerts.map(|alert| alert.text.fingerprint.clone()).collect()
    }

    /// See [`Situation::expired`].
    pub(in crate::engine) fn expired_fingerprints(&self, content: &Content) -> BTreeSet<String> {
        // A message lists a held or renewed alert as firing, unless the message closes the
        // incident.
        let ended = HashSet::<_>::from_iter(content.resolved.iter().chain(&content.catch_up));
        let expired = self.alerts.iter().filter(|one| one.has_expired && ended.contains(&one.hash));

        expired.map(|alert| alert.text.fingerprint.clone()).collect()
    }

    /// The texts of a message's alerts, in order.
    pub(in crate::engine) fn take_texts(
        &mut self,
        content: &Content,
        now: Timestamp,
    ) -> Vec<message::Alert> {
        let listed = listed(content);
        let catch_up = HashSet::<_>::from_iter(&content.catch_up);

        let alerts = std::mem::take(&mut self.alerts).into_iter();
        let texts = alerts.filter(|alert| listed.contains(&alert.hash)).map(|alert| match alert {
            ListedAlert { hash, text, .. } if catch_up.contains(&hash) => text.into_catch_up(),
            ListedAlert { text, .. } if content.firing.is_empty() => text.into_resolved(now),
            ListedAlert { text, .. } => text,
        });
        texts.collect()
    }
}

fn listed(content: &Content) -> HashSet<AlertHash> {
    content.firing.iter().chain(&content.resolved).copied().collect()
}

/// A group evaluated at one moment.
#[derive(Default)]
pub(super) struct Evaluation {
    pub(super) content: GroupContent,
    pub(super) found: FlushResult,
    /// The members that were found, and why each is left out.
    pub(super) seen: Vec<(Fingerprint, Option<Suppression>)>,
    /// For the event recorder; empty unless it is on.
    pub(super) events: Vec<EventData>,
}

/// What a flush keeps of its evaluation until it ends.
#[derive(Default)]
pub(super) struct FlushResult {
    pub(super) at: Timestamp,
    /// Every member that has ended, muted or not.
    pub(super) ended: Vec<EndedMember>,
    /// For the ledgers.
    pub(super) changes: GroupChanges,
    /// For the timelines of the alerts.
    pub(super) observed: Vec<ObservedMember>,
    /// The time intervals that mute the group.
    pub(super) closed: Option<Arc<ClosedHours>>,
}

/// A member that leaves the group once its end has been notified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EndedMember {
    pub(super) alert: Fingerprint,
    /// `None` if its record has expired.
    pub(super) ends_at: Option<Timestamp>,
    pub(super) hash: AlertHash,
}

impl Evaluation {
    /// Adds an alert that is notified, or left out for that reason.
    fn add(&mut self, member: EndedMember, state: MemberState, suppression: Option<Suppression>) {
        if state.is_resolved() {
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
        self.found.ended.extend(expired.map(|&alert| EndedMember {
            alert,
            ends_at: None,
            hash: AlertHash(0),
        }));
    }
}

impl Flush {
    /// The group as it is now. A delivery goes on when a twin route takes over.
    pub(in crate::engine) fn current(&self, with_texts: bool) -> GroupContent {
        let closed = self.out_of_hours().filter(|_| !self.has_open_twin());

        // The group may have adopted a moved alert since the flush.
        let (members, moved) = self.shared.dispatch.read(|groups| {
            let group = groups.get(self.batch.id);
            group.map_or_else(Default::default, |group| {
                (Vec::from_iter(group.members()), group.moved_members().collect())
            })
        });

        self.evaluate(&members, &moved, closed, with_texts).content
    }

    /// Evaluates these members of the group, which `closed` mutes.
    pub(super) fn evaluate(
        &self,
        members: &[Fingerprint],
        moved: &BTreeSet<Fingerprint>,
        closed: Option<Arc<ClosedHours>>,
        with_texts: bool,
    ) -> Evaluation {
        let Self { shared, active, route, batch, .. } = self;
        let mut evaluation = Evaluation::default();
        evaluation.content.silences_version = shared.tables.silences.version();
        evaluation.found.observed.reserve_exact(members.len());
        let mut mutes = Mutes::new(self, closed);
        let waited_from = time::sub(shared.clock.now(), route.timer_wait());
        let previous_tick = time::sub(batch.tick, route.group_interval);
        shared.tables.alerts.each_ordered(members, |alert| {
            let MutedMember { mut state, suppression, muted_by } = mutes.of(&alert);
            let member = EndedMember {
                alert: alert.fingerprint(),
                ends_at: Some(alert.times().ends_at),
                hash: state.hash,
            };
            let expired_at = state.ends_at().filter(|_| !alert.times().is_resolved());
            evaluation.found.changes.expiries.extend(expired_at.map(|at| (state.hash, at)));

            if moved.contains(&member.alert) && !state.is_resolved() {
                // Other groups notify of it.
                let mute = state.mute.filter(|mute| *mute != MuteCause::Waiting);
                state.mute = mute.or(Some(MuteCause::Moved));
                evaluation.content.members.push(state);
            } else {
                evaluation.add(member, state, suppression);
                let hash = state.hash;
                let times = alert.times();
                let is_own = !moved.contains(&member.alert);
                if state.ends_at().is_some()
                    && is_own
                    && !mutes.awaits_resends(&alert)
                    && shared.was_active(active, route, &alert, batch.tick)
                {
                    evaluation.found.changes.missed.push((hash, times.received_at));
                }
                evaluation.found.changes.has_waited |=
                    state.is_active() && times.starts_at <= waited_from;

                let unacknowledged = mutes.unacknowledged_at(&alert).map(|at| (hash, at));
                evaluation.found.changes.unacknowledged.extend(unacknowledged);
                evaluation
                    .found
                    .changes
                    .gaps
                    .extend(times.continuity.gap.map(|gap| (hash, gap, times.starts_at)));

                let is_fresh = times.updated_at.max(times.ends_at) >= previous_tick;
                if is_own && is_fresh && state.is_resolved() && state.mute.is_none() {
                    evaluation.found.changes.fresh_resolutions.push(hash);
                    if firing_period::began_and_ended_since(&times, previous_tick) {
                        let began_at = firing_period::began_at(&times);
                        evaluation.found.changes.short_outages.push((hash, began_at));
                    }
                }

                let has_ended = state.is_resolved();
                let alert = member.alert;
                evaluation.found.observed.push(ObservedMember { alert, hash, has_ended, muted_by });
            }
            if with_texts {
                let times = alert.times();
                let text = alert.message(state.is_resolved());
                let is_renewed = times.continuity.gap.is_some_and(|gap| {
                    state.status == Status::Firing && gap.posted_at == times.received_at
                });
                let has_expired = expired_at.is_some() || is_renewed;
                evaluation.content.alerts.push(ListedAlert { hash: state.hash, text, has_expired });
            }
        });
        evaluation.add_expired(members, moved);
        evaluation.events = mutes.events;
        (evaluation.found.at, evaluation.found.closed) = (shared.clock.now(), mutes.closed);
        evaluation
    }

    /// Whether silences have changed since an evaluation, and with them what mutes one of its
    /// alerts. Other silences may never stop changing.
    pub(in crate::engine) async fn is_muted_otherwise(
        self: &Arc<Self>,
        before: &GroupContent,
    ) -> bool {
        if before.silences_version == self.shared.tables.silences.version() {
            return false;
        }
        let (now, _) = self.evaluate_now(false).await;
        let mutes: HashMap<_, _> = now.members.iter().map(|one| (one.hash, one.mute)).collect();
        before.members.iter().any(|one| mutes.get(&one.hash).is_some_and(|mute| *mute != one.mute))
    }

    /// The muted members that a resolved notification must not hide.
    pub(in crate::engine) fn still_firing(&self, members: &[MemberState]) -> Situation {
        let Self { shared, batch, .. } = self;
        let firing = |causes: &[MuteCause]| {
            let is_muted =
                |member: &&MemberState| member.mute.is_some_and(|by| causes.contains(&by));
            let muted = members.iter().filter(|member| !member.is_resolved()).filter(is_muted);
            HashSet::<_>::from_iter(muted.map(|member| member.hash))
        };

        let acknowledged = firing(&[MuteCause::Acknowledged]);
        let mut situation = Situation { acknowledged: acknowledged.len(), ..Situation::default() };
        if shared.options.notify_style == Style::Readable {
            situation.muted = firing(&[MuteCause::Silenced, MuteCause::Inhibited]).len();
        }

        if !acknowledged.is_empty() {
            let now = shared.clock.now();
            shared.tables.alerts.each(&shared.dispatch.members(batch.id), |alert| {
                if acknowledged.contains(&alert.hash_xx()) {
                    let silences = shared.acknowledgements_of(alert.fingerprint(), now);
                    situation.owners.extend(silences.iter().map(|one| one.created_by.to_string()));
                }
            });
        }
        situation
    }

    /// The group for the event recorder; empty unless the recorder is on.
    pub(in crate::engine) fn recorded(
        &self,
        members: &[MemberState],
        content: &Content,
    ) -> Vec<NotifiedAlert> {
        if !self.shared.recorder.is_on() {
            return Vec::new();
        }

        let listed = listed(content);
        let states: HashMap<AlertHash, &MemberState> =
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

    const ALERT: EndedMember =
        EndedMember { alert: Fingerprint(1), ends_at: None, hash: AlertHash(7) };

    #[track_caller]
    fn check(has_ended: bool, suppression: Option<Suppression>, mute: Option<MuteCause>) {
        let mut evaluation = Evaluation::default();
        let status =
            if has_ended { Status::Resolved(Timestamp::default()) } else { Status::Firing };
        let state = MemberState { hash: AlertHash(7), status, mute };
        evaluation.add(ALERT, state, suppression);
        evaluation.add_expired(&[ALERT.alert], &BTreeSet::new());
        assert_eq!(evaluation.content.members, [state]);
        assert_eq!(evaluation.seen, [(ALERT.alert, suppression)]);
        assert_eq!(evaluation.found.ended.len(), usize::from(has_ended));
    }

    #[test]
    fn an_alert_is_notified_or_muted() {
        let silenced = Some(MuteCause::Moved);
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
        evaluation.add(
            ALERT,
            MemberState { hash: AlertHash(7), status: Status::Firing, mute: None },
            None,
        );
        let expired = Fingerprint(2);
        evaluation.add_expired(&[expired, ALERT.alert], &BTreeSet::new());
        assert_eq!(
            evaluation.found.ended,
            [EndedMember { alert: expired, ends_at: None, hash: AlertHash(0) }]
        );
    }
}
