//! When groups are due in which the last flush found nothing that fires and is not muted.
//!
//! Once that changes, such a group is due after `group_wait`, or at its next regular flush if that
//! is sooner. On an escalation route the group is due with its first alert.
//! The end of an inhibition waits for the next flush: the inhibited alerts may resolve just then.

use jiff::Timestamp;
use tocsin_core::group::{Group, GroupId};
use tocsin_core::label::Fingerprint;
use tocsin_core::mute::opens_at;

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::state::groups::escalation::Escalation;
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
            self.dispatch.wake(id, at);
        }
    }

    /// As [`Shared::wake`], all groups.
    pub(in crate::engine) fn wake_all(&self) {
        let quiet: Vec<_> = self.dispatch.read(|groups| {
            groups.iter().filter(|group| group.is_quiet()).map(|group| group.id).collect()
        });
        self.wake(&quiet);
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
        let (now, coverage) = (self.clock.now(), self.coverage());
        let escalation = Escalation::of(self, active, route, opens_at);
        let migrated_at = self.migration_wait(now).map(|wait| wait.since);
        let mut earliest = None;
        self.tables.alerts.each(members, |alert| {
            let times = alert.times();
            // Alerts from before a migration wake nothing: all groups flush when their wait ends.
            let fires = !times.is_past_end(now) && migrated_at <= Some(times.starts_at);
            let was_inhibited = group.mark(alert.fingerprint()).was_inhibited;
            if fires && !was_inhibited && alert.inhibited_by(now, &coverage).is_none() {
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
