//! When one group is due.

use std::time::Duration;

use jiff::Timestamp;

use super::Member;
use crate::route::Route;
use crate::time::{self, Nanos};

const TICKS_DIFFER: Duration = Duration::from_secs(1);

/// Whether two ticks, perhaps of different nodes, stand for the same flush.
pub(crate) fn is_same_tick(one: Timestamp, other: Timestamp, group_interval: Duration) -> bool {
    one.duration_since(other).unsigned_abs() < tick_tolerance(group_interval)
}

/// By how much the ticks of one flush may differ between nodes.
pub(crate) fn tick_tolerance(group_interval: Duration) -> Duration {
    TICKS_DIFFER.min(group_interval / 2)
}

/// What the last flush found in a group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    /// Only debts keep the group. Alertmanager would have deleted it, so the next alert starts the
    /// timer anew.
    Ended,
    /// Alerts are muted or held, and none is active. The end of a mute may wake the group.
    Quiet,
    /// An alert fires and is not muted, or no flush has run yet.
    Active,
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
    /// The end of the `group_wait` of the first member, even if the group has skipped that wait.
    wait_end: Nanos,
    has_ticked: bool,
    pub(super) flushes: u32,
    pub(super) activity: Activity,
}

impl Timer {
    pub(super) const UNARMED: Self = Self {
        phase: Phase::Unarmed,
        due: Nanos::LAST,
        since: Nanos::LAST,
        wait_end: Nanos::LAST,
        has_ticked: false,
        flushes: 0,
        activity: Activity::Active,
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

    /// Whether the group is in a `group_wait` that began after that time.
    pub(super) fn began_waiting_after(&self, at: Timestamp) -> bool {
        !self.has_ticked && self.since > at.into()
    }

    /// Starts the timer of a new group, whose first member this is.
    pub(super) fn start(&mut self, first: &Member, route: &Route, now: Timestamp) {
        *self = Self {
            phase: Phase::Waiting,
            due: route.first_due(first.starts_at, first.received_at).max(now).into(),
            since: first.received_at.into(),
            wait_end: Nanos::after(first.received_at, route.timer_wait()),
            flushes: self.flushes,
            ..Self::UNARMED
        };
    }

    /// Continues at the pace of a tick from before the start.
    pub(super) fn continue_from(
        &mut self,
        tick: Timestamp,
        first: &Member,
        route: &Route,
        now: Timestamp,
    ) {
        self.start(first, route, now);
        self.due = time::next_step(tick, route.group_interval, now).into();
        self.since = tick.into();
        self.has_ticked = true;
    }

    /// Continues a timer from before a reload. A shorter wait or interval applies at once.
    pub(super) fn inherit(&mut self, former: &Self, route: &Route, now: Timestamp) {
        *self = Self { phase: Phase::Waiting, flushes: 0, ..*former };

        if former.is_flushing() {
            // The reload has discarded the queued flush.
            self.due = former.since;
        } else if let Some(tick) = former.last_tick() {
            self.due = self.due.min(time::next_step(tick, route.group_interval, now).into());
        } else {
            let waited_at = time::add(former.since.get(), route.timer_wait());
            self.due = self.due.min(waited_at.max(now).into());
        }
    }

    /// Another node has flushed. This node follows at once, unless it has run that flush too.
    pub(super) fn rearm(&mut self, flush_at: Timestamp, group_interval: Duration) {
        if self.due().is_none() || self.since >= flush_at.into() {
            return;
        }

        if !self.has_ticked || !is_same_tick(flush_at, self.since.get(), group_interval) {
            self.due = flush_at.into();
        } else if self.due == Nanos::after(self.since.get(), group_interval) {
            self.since = flush_at.into();
            self.due = Nanos::after(flush_at, group_interval);
        }
    }

    /// An alert has joined. If the group has flushed before the end of its `group_wait`, and the
    /// alert has arrived before that end too, the next flush is due then at the latest.
    pub(super) fn resume_skipped_wait(&mut self, joined: &Member) {
        let Some(tick) = self.last_tick() else { return };

        if self.wait_end > tick.max(joined.received_at).into() {
            self.flush_by(self.wait_end);
        }
    }

    /// Makes the group due then, unless its next flush is sooner.
    pub(super) fn flush_by(&mut self, due: Nanos) {
        // A closer flush would count as the previous one, and send nothing.
        let earliest = self.last_tick().map(|tick| Nanos::after(tick, TICKS_DIFFER));

        if self.due().is_some() {
            self.due = self.due.min(earliest.map_or(due, |earliest| earliest.max(due)));
        }
    }

    /// Makes the group due now if it would wait for longer than its route allows.
    pub(super) fn bring_forward(&mut self, route: &Route, now: Timestamp) {
        let interval = if self.has_ticked { route.group_interval } else { Duration::ZERO };
        if Some(Nanos::after(now, route.timer_wait().max(interval))) < self.due() {
            self.due = now.into();
        }
    }

    /// The due time has come; false when a flush still runs.
    pub(super) fn begin(&mut self, group_interval: Duration, now: Timestamp) -> bool {
        if self.is_flushing() {
            self.phase = Phase::Late;
            return false;
        }

        self.phase = Phase::Flushing;
        self.since = self.due;
        self.has_ticked = true;
        self.due = time::next_step(self.since.get(), group_interval, now).into();
        self.flushes = self.flushes.saturating_add(1);
        true
    }

    pub(super) fn end(&mut self) {
        if self.is_flushing() {
            self.phase = Phase::Waiting;
        }
    }

    /// Makes a quiet group due then, unless its next flush is sooner.
    pub(super) fn wake(&mut self, due: Nanos) {
        if self.activity == Activity::Quiet && self.due().is_some() {
            self.due = self.due.min(due);
        }
    }
}
