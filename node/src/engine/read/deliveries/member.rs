//! What holds for an alert in its group, whatever the integration: its mute and its next flush.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::group::{GroupId, GroupLabels};
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::Ledger;
use tocsin_core::mute::out_of_hours;
use tocsin_core::notification::Status;
use tocsin_core::route::RouteRef;
use tocsin_core::{resolution, time};

use super::DeliveryReader;
use super::state::Target;
use crate::engine::state::Shared;
use crate::engine::state::groups::escalation::Escalation;
use crate::engine::state::mute::{ClosedHours, Mute};
use crate::engine::tables::alerts::AlertRef;

/// A copy of a group, because flushes wait for the lock of the groups.
pub(super) struct GroupFacts {
    id: GroupId,
    pub(super) key: Arc<str>,
    labels: GroupLabels,
    pub(super) route: RouteRef,
    /// `None` while a flush runs.
    due: Option<Timestamp>,
    is_quiet: bool,
}

pub(super) struct Member {
    pub(super) alert: Fingerprint,
    pub(super) hash: AlertHash,
    pub(super) status: Status,
    /// When the alert last began to fire.
    pub(super) since: Timestamp,
    pub(super) mute: Option<Mute>,
    /// When the last acknowledgement ended; only for a firing alert that nothing mutes.
    pub(super) unacknowledged_at: Option<Timestamp>,
    /// The flush that will find the alert active; only for an alert that is news.
    pub(super) due_at: Option<Timestamp>,
}

impl Member {
    /// Whether the receiver has had the alert, and the next flush notifies it again all the same.
    pub(super) fn is_notified_again(&self, ledger: &Ledger) -> bool {
        self.unacknowledged_at.is_some_and(|at| ledger.is_stale(self.hash, at))
    }
}

impl GroupFacts {
    /// Also returns the given alerts, or else all alerts of the group.
    pub(super) fn read(
        shared: &Shared,
        id: GroupId,
        alerts: Option<Vec<Fingerprint>>,
    ) -> Option<(Self, Vec<Fingerprint>)> {
        shared.dispatch.read(|groups| {
            let group = groups.get(id)?;
            let facts = Self {
                id,
                key: Arc::clone(&group.key),
                labels: group.labels.clone(),
                route: RouteRef::new(groups.routes(), group.route)?,
                due: group.due().filter(|_| !group.is_flushing()),
                is_quiet: group.is_quiet(),
            };
            Some((facts, alerts.unwrap_or_else(|| group.own_members().collect())))
        })
    }

    /// The part of a target that all integrations share.
    pub(super) fn target(&self) -> Target {
        Target {
            group: Some(self.id),
            group_key: Arc::clone(&self.key),
            group_labels: Some(self.labels.clone()),
            receiver: self.route.receiver.clone(),
            is_escalation: self.route.is_escalation(),
            ..Target::default()
        }
    }
}

impl DeliveryReader<'_> {
    pub(super) fn members(
        &self,
        group: &GroupFacts,
        alerts: &[Fingerprint],
        hours: Option<&Arc<ClosedHours>>,
        is_news: impl Fn(&Member) -> bool,
    ) -> Vec<Member> {
        let flush = group.due.unwrap_or(self.now).max(self.now);
        let escalation = Escalation::of(self.shared, &self.active, &group.route, flush);
        let mut members = Vec::with_capacity(alerts.len());

        self.shared.tables.alerts.each(alerts, |alert| {
            let hash = alert.hash_xx();
            let times = alert.times();
            let status = resolution::status(&times, &self.coverage, self.now);
            let inhibitor = alert.inhibited_by(self.now, &self.coverage);
            let silences = self.shared.silences_of(&alert, &self.coverage, self.now);
            let mute = Mute::choose(inhibitor, hours, &silences);

            let stays_muted = match &mute {
                Some(Mute::Inhibition(_)) => true,
                Some(Mute::Silence(silence)) => silence.ends_at > flush,
                Some(Mute::Hours(_)) | None => false,
            };
            let is_active = status == Status::Firing && mute.is_none();
            let unacknowledged_at = || self.shared.unacknowledged_at(alert.fingerprint(), self.now);

            let mut member = Member {
                alert: alert.fingerprint(),
                hash,
                status,
                since: times.episode_start(),
                mute,
                unacknowledged_at: is_active.then(unacknowledged_at).flatten(),
                due_at: None,
            };
            member.due_at = (status == Status::Firing && !stays_muted && is_news(&member))
                .then(|| first_flush(group, &alert, escalation.as_ref(), flush))
                .filter(|at| !self.is_muted_at(group, &alert, *at));
            members.push(member);
        });
        members
    }

    fn is_muted_at(&self, group: &GroupFacts, alert: &AlertRef<'_>, at: Timestamp) -> bool {
        out_of_hours(&group.route, &self.active.config.intervals, at).is_some()
            || !self.shared.tables.silences.silenced_by(alert.fingerprint(), alert, at).is_empty()
    }
}

/// The group's next `flush`, or on an escalation route the first flush after the alert's wait.
fn first_flush(
    group: &GroupFacts,
    alert: &AlertRef<'_>,
    escalation: Option<&Escalation<'_>>,
    flush: Timestamp,
) -> Timestamp {
    match escalation.map(|one| one.due_at(alert, flush)).filter(|at| *at > flush) {
        None => flush,
        Some(at) if group.is_quiet => at,
        // A group that has already been notified keeps to its regular flushes.
        Some(at) => {
            let just_before = time::sub(at, Duration::from_nanos(1));
            time::next_step(flush, group.route.group_interval, just_before)
        }
    }
}
