//! When one group is due.

use std::time::Duration;

use jiff::Timestamp;

use super::Member;
use crate::route::Route;
use crate::time::{self, Nanos};

/// A peer's tick that follows this node's by less stands for the same flush.
const TICKS_DIFFER: Duration = Duration::from_secs(1);

/// What the ledgers of a group say about its present members.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastNotification {
    /// The last tick that the ledgers know.
    pub flush_at: Timestamp,
    /// A notification is due.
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
    /// The end of a `group_wait` that began after such a flush; else [`Nanos::LAST`].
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
        matches!(self.phase, Phase::Waiting | Phase::Flushing).then_some(self.due.min(self.woken))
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
        let since = last.map_or(first.received_at, |last| last.flush_at.min(now));
        let next = time::next_step(since, route.group_interval, now);

        // A due time in the past repeats that flush: deliveries resume, and the pace stays.
        let due = match (last, former) {
            (_, Some(former)) if former.has_ticked => former.since.get(),
            (Some(last), _) if last.flush_now => time::sub(next, route.group_interval),
            (Some(_), _) => next,
            (None, Some(former)) => former.due.get(),
            (None, None) => first_due(first, route.timer_wait()).max(now),
        };

        self.since = since.into();
        self.has_ticked = last.is_some();
        self.phase = Phase::Waiting;
        self.due = due.into();
    }

    /// Another node has flushed. This node follows at once, unless it has run that flush too.
    pub(super) fn rearm(&mut self, flush_at: Timestamp, group_interval: Duration) {
        if self.due().is_none() || self.since >= flush_at.into() {
            return;
        }

        let is_same =
            time::since(flush_at, self.since.get()) < TICKS_DIFFER.min(group_interval / 2);
        if !self.has_ticked || !is_same {
            self.due = flush_at.into();
        } else if self.due == Nanos::after(self.since.get(), group_interval) {
            self.since = flush_at.into();
            self.due = Nanos::after(flush_at, group_interval);
        }
    }

    /// The end of a restarted `group_wait` that the last flush has not reached.
    pub(super) fn waits_until(&self) -> Option<Nanos> {
        (self.woken != Nanos::LAST).then_some(self.woken)
    }

    /// Makes the group due now if it would wait for longer than its route allows.
    pub(super) fn bring_forward(&mut self, route: &Route, now: Timestamp) {
        let interval = if self.has_ticked { route.group_interval } else { Duration::ZERO };
        if Some(Nanos::after(now, route.timer_wait().max(interval))) < self.due() {
            self.due = now.into();
            self.woken = Nanos::LAST;
        }
    }

    /// The due time has come; false when a flush still runs.
    pub(super) fn begin(&mut self, group_interval: Duration, now: Timestamp) -> bool {
        if self.is_flushing() {
            self.phase = Phase::Late;
            return false;
        }

        self.phase = Phase::Flushing;
        self.since = self.due.min(self.woken);
        self.has_ticked = true;
        if self.woken <= now.into() {
            self.woken = Nanos::LAST;
        }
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

    /// Makes a quiet group due then; the earliest of several times counts. Only a `group_wait`
    /// above the `group_interval` holds new alerts back beyond the next regular flush.
    pub(super) fn wake(&mut self, due: Nanos, route: &Route) {
        if !self.is_quiet || self.due().is_none() {
            return;
        }

        if route.timer_wait() > route.group_interval {
            self.woken = self.woken.min(due);
        } else {
            self.due = self.due.min(due);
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
