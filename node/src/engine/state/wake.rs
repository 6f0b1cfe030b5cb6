//! When groups are due in which the last flush found nothing that fires and is not muted.
//!
//! Once that changes, such a group waits as a new one: the end of a silence or of a time interval
//! is notified after `group_wait`, or at the next regular flush if that is sooner and `group_wait`
//! is at most `group_interval`. On an escalation route the group is due with its first alert.
//! The end of an inhibition waits for the next flush: the inhibited alerts may resolve just then.

use jiff::Timestamp;
use tocsin_core::ends;
use tocsin_core::group::{Group, GroupId};
use tocsin_core::label::Fingerprint;
use tocsin_core::mute::opens_at;
use tocsin_core::time;

use super::Shared;
use super::config::ActiveConfig;
use super::dispatch;
use super::escalation::Escalation;
use crate::engine::tables::alerts::AlertRef;

impl Shared {
    /// Sets when quiet groups are due, after their flush or after a change of silences.
    pub(in crate::engine) fn wake(&self, quiet: &[GroupId]) {
        for id in quiet {
            self.wake_by(*id, |group| group.own_members().collect());
        }
    }

    /// The same after a post. Only these alerts of the groups have changed.
    pub(in crate::engine) fn wake_changed(&self, mut changed: Vec<(GroupId, Fingerprint)>) {
        changed.sort_unstable();
        for same in changed.chunk_by(|one, next| one.0 == next.0) {
            self.wake_by(same[0].0, |_| same.iter().map(|(_, alert)| *alert).collect());
        }
    }

    fn wake_by(&self, id: GroupId, members: impl FnOnce(&Group) -> Vec<Fingerprint>) {
        let (active, now) = (self.active.load(), self.clock.now());
        let at = self.dispatch.read(|groups| {
            let group = groups.get(id).filter(|group| group.is_quiet())?;
            self.unmuted_at(group, &members(group), &active, (now, group.due()?))
        });
        if let Some(at) = at {
            self.wake_at(id, at, &active);
        }
    }

    /// As [`Shared::wake`], all groups.
    pub(in crate::engine) fn wake_all(&self) {
        let quiet: Vec<_> = self.dispatch.read(|groups| {
            groups.iter().filter(|group| group.is_quiet()).map(|group| group.id).collect()
        });
        self.wake(&quiet);
    }

    /// After a start or a reload: groups that were quiet within the last `group_wait` are due when they would have been without it.
    pub(in crate::engine) fn wake_restored(&self) {
        let (active, now) = (self.active.load_full(), self.clock.now());
        let quiet: Vec<_> = self.dispatch.read(|groups| {
            let was_quiet = |group: &Group| {
                let route = active.routes().get(group.route)?;
                let from = time::sub(now, route.timer_wait());
                let from = group.last_tick().map_or(from, |tick| from.max(tick));
                let members = Vec::from_iter(group.own_members());
                let at = self.unmuted_at(group, &members, &active, (from, now));
                let was_quiet = at != Some(from) && self.fires(&members);
                was_quiet.then_some((group.id, at))
            };
            let was_due = |group: &&Group| group.last_tick().is_some() || group.due() <= Some(now);
            groups.iter().filter(was_due).filter_map(was_quiet).collect()
        });
        for (group, at) in quiet {
            self.dispatch.rest(group, true);
            match at {
                Some(at) => self.wake_at(group, at, &active),
                None => self.wake(&[group]),
            }
        }
    }

    /// Whether one of the alerts fires that no other one inhibits.
    fn fires(&self, members: &[Fingerprint]) -> bool {
        let (now, evidence) = (self.clock.now(), self.evidence());
        let mut fires = false;
        self.tables.alerts.each(members, |alert| {
            fires |= !ends::has_ended(&alert.times(), &evidence, now)
                && alert.inhibited_by(now, &evidence).is_none();
        });
        fires
    }

    /// Something fires in a quiet group that is not muted from `at` on.
    fn wake_at(&self, group: GroupId, at: Timestamp, active: &ActiveConfig) {
        self.dispatch.wake(group, at, |key, receiver| {
            dispatch::notified_at(key, receiver, active, &self.tables.log)
        });
    }

    /// The earliest moment of a time at which one of these members of a group fires that no silence and no interval mutes, if none of them changes.
    fn unmuted_at(
        &self,
        group: &Group,
        members: &[Fingerprint],
        active: &ActiveConfig,
        (from, until): (Timestamp, Timestamp),
    ) -> Option<Timestamp> {
        let route = active.routes().get(group.route)?;
        let opens_at = opens_at(route, &active.config.intervals, from, until)?;
        let (now, evidence) = (self.clock.now(), self.evidence());
        let escalation = Escalation::of(self, active, route, opens_at);
        let mut earliest = None;
        self.tables.alerts.each(members, |alert| {
            let fires = !ends::has_ended(&alert.times(), &evidence, now);
            let was_inhibited = group.mark(alert.fingerprint()).was_inhibited;
            if fires && !was_inhibited && alert.inhibited_by(now, &evidence).is_none() {
                let due_at =
                    |at| escalation.as_ref().map_or(at, |one| one.due_at(&alert, at).max(at));
                let at = self
                    .unsilenced_at(&alert, opens_at, until)
                    .map(due_at)
                    .filter(|at| *at <= until);
                earliest = earliest.into_iter().chain(at).min();
            }
        });
        earliest
    }

    /// The first moment from `from` to `until` at which no silence matches the alert.
    fn unsilenced_at(
        &self,
        alert: &AlertRef<'_>,
        from: Timestamp,
        until: Timestamp,
    ) -> Option<Timestamp> {
        let mut at = from;
        while at <= until {
            let silenced_by = self.tables.silences.silenced_by(alert.fingerprint(), alert, at);
            let ends =
                silenced_by.iter().filter_map(|id| Some(self.tables.silences.get(id, at)?.ends_at));
            match ends.max() {
                Some(end) => at = end,
                None => return Some(at),
            }
        }
        None
    }
}
