//! When one group is due.

use std::time::Duration;

use jiff::Timestamp;

use super::Member;
use crate::route::Route;
use crate::time::{self, Nanos};

/// The newest entry that the notification log has for a group, whichever of its integrations it is from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastNotification {
    /// The tick that led to the entry, or the local time of its merge or load if that is earlier.
    pub flush_at: Timestamp,
    /// The entry lists a current member of the group as firing; otherwise it is ignored.
    pub lists_member: bool,
    /// A notification is overdue and no other node can have sent it (a cold start): the group is due at once.
    pub flush_now: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    /// No due time yet.
    Unarmed,
    Waiting,
    /// The flush of the last tick runs.
    Flushing,
    /// It ran still when the group was due again: the next one begins when it ends.
    Late,
}

/// Small, since there may be one for each alert.
#[derive(Debug, Clone, Copy)]
pub(super) struct Timer {
    phase: Phase,
    due: Nanos,
    /// The last tick if `has_ticked`, else when the first member was received.
    since: Nanos,
    has_ticked: bool,
    pub(super) flushes: u32,
    /// The last flush found nothing that fires and is not muted.
    pub(super) is_quiet: bool,
    /// When the group is due because a mute ends, or something new fires, after such a flush; else [`Nanos::LAST`].
    woken: Nanos,
}

impl Timer {
    pub(super) const UNARMED: Self = Self {
        phase: Phase::Unarmed,
        due: Nanos::LAST,
        since: Nanos::LAST,
        has_ticked: false,
        flushes: 0,
        is_quiet: false,
        woken: Nanos::LAST,
    };

    pub(super) fn is_armed(&self) -> bool {
        self.phase != Phase::Unarmed
    }

    pub(super) fn is_flushing(&self) -> bool {
        matches!(self.phase, Phase::Flushing | Phase::Late)
    }

    pub(super) fn due(&self) -> Option<Nanos> {
        matches!(self.phase, Phase::Waiting | Phase::Flushing).then_some(self.due)
    }

    pub(super) fn last_tick(&self) -> Option<Timestamp> {
        self.has_ticked.then(|| self.since.get())
    }

    /// `first`: the member that was received first. `former`: the timer before a reload.
    pub(super) fn arm(
        &mut self,
        first: &Member,
        former: Option<&Self>,
        last: Option<LastNotification>,
        route: &Route,
        now: Timestamp,
    ) {
        let last = last.filter(|last| last.lists_member);
        let since = last.map_or(first.received_at, |last| last.flush_at.min(now));
        let due = match (last, former) {
            (Some(_), Some(_)) => now, // After a reload, notified groups are due at once.
            (Some(last), None) if last.flush_now => now,
            (Some(_), None) => time::next_step(since, route.group_interval, now),
            // The last flush may not have notified: the reload interrupted it, or its receiver was another one or refused.
            (None, Some(former)) if former.flushes > 0 => now,
            (None, Some(former)) => former.due.get(),
            (None, None) => first_due(first, route.group_wait),
        };
        (self.since, self.has_ticked) = (since.into(), last.is_some());
        (self.phase, self.due) = (Phase::Waiting, due.max(now).into());
    }

    /// Another node has flushed.
    pub(super) fn rearm(&mut self, flush_at: Timestamp, group_interval: Duration) {
        if self.due().is_some() && self.since < flush_at.into() {
            (self.since, self.has_ticked) = (flush_at.into(), true);
            self.due = Nanos::after(flush_at, group_interval);
        }
    }

    /// Makes the group due now if it would wait for longer than its route allows.
    pub(super) fn bring_forward(&mut self, route: &Route, now: Timestamp) {
        let interval = if self.has_ticked { route.group_interval } else { Duration::ZERO };
        if Some(Nanos::after(now, route.group_wait.max(interval))) < self.due() {
            self.due = now.into();
        }
    }

    /// The due time has come; false when a flush still runs.
    pub(super) fn begin(&mut self, group_interval: Duration, now: Timestamp) -> bool {
        if self.is_flushing() {
            self.phase = Phase::Late;
            return false;
        }
        (self.phase, self.since, self.has_ticked) = (Phase::Flushing, self.due, true);
        self.due = time::next_step(self.since.get(), group_interval, now).into();
        self.flushes = self.flushes.saturating_add(1);
        true
    }

    pub(super) fn end(&mut self) {
        if self.is_flushing() {
            self.phase = Phase::Waiting;
        }
    }

    pub(super) fn rest(&mut self, is_quiet: bool) {
        self.is_quiet = is_quiet;
        self.woken = Nanos::LAST;
    }

    /// Makes a quiet group due then, in place of its regular time. The earliest of several times counts.
    pub(super) fn wake(&mut self, due: Nanos) {
        if self.is_quiet && self.due().is_some() && due < self.woken {
            (self.due, self.woken) = (due, due);
        }
    }
}

/// An alert that had been firing for longer than the wait when it came makes its group due at once.
fn first_due(first: &Member, group_wait: Duration) -> Timestamp {
    if time::add(first.starts_at, group_wait) < first.received_at {
        return first.received_at;
    }
    time::add(first.received_at, group_wait)
}
