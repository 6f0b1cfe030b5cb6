//! When one group is due.

use std::time::Duration;

use jiff::Timestamp;

use super::{Member, time};
use crate::route::Route;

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

#[derive(Debug, Clone)]
pub(super) struct Timer {
    pub(super) due: Option<Timestamp>,
    pub(super) last_tick: Option<Timestamp>,
    /// The tick of the flush that runs.
    pub(super) flushing: Option<Timestamp>,
    /// A tick that was due while a flush ran.
    late: Option<Timestamp>,
    pub(super) flushes: u32,
    /// The member that was received first.
    earliest: Member,
    /// The last flush found nothing that fires and is not muted.
    is_quiet: bool,
    /// When the group is due because a mute ends, or something new fires, after such a flush.
    woken: Option<Timestamp>,
}

impl Timer {
    pub(super) fn new(member: &Member) -> Self {
        Self {
            due: None,
            last_tick: None,
            flushing: None,
            late: None,
            flushes: 0,
            earliest: *member,
            is_quiet: false,
            woken: None,
        }
    }

    pub(super) fn is_armed(&self) -> bool {
        self.due.or(self.late).is_some()
    }

    /// Adds a member, which counts for the first due time until that is set.
    pub(super) fn join(&mut self, member: &Member) {
        let received = |member: &Member| (member.received_at, member.fingerprint);
        if !self.is_armed() && received(member) < received(&self.earliest) {
            self.earliest = *member;
        }
    }

    pub(super) fn arm(
        &mut self,
        former: Option<&Self>,
        last: Option<LastNotification>,
        route: &Route,
        now: Timestamp,
    ) {
        let last = last.filter(|last| last.lists_member);
        self.last_tick = last.map(|last| last.flush_at.min(now));
        let due = match (last, former) {
            (Some(_), Some(_)) => now, // After a reload, notified groups are due at once.
            (Some(last), None) if last.flush_now => now,
            (Some(last), None) => {
                time::next_step(last.flush_at.min(now), route.group_interval, now)
            }
            // The last flush may not have notified: the reload interrupted it, or its receiver was another one or refused.
            (None, Some(former)) if former.flushes > 0 => now,
            (None, Some(former)) => former.due.unwrap_or(now),
            (None, None) => self.first_due(route.group_wait),
        };
        self.due = Some(due.max(now));
    }

    /// An alert that had been firing for longer than the wait when it came makes its group due at once.
    fn first_due(&self, group_wait: Duration) -> Timestamp {
        let Member { starts_at, received_at, .. } = self.earliest;
        if time::add(starts_at, group_wait) < received_at {
            return received_at;
        }
        time::add(received_at, group_wait)
    }

    /// Another node has flushed.
    pub(super) fn rearm(&mut self, flush_at: Timestamp, group_interval: Duration) {
        let last = self.last_tick.unwrap_or(self.earliest.received_at);
        if self.due.is_some() && last < flush_at {
            self.last_tick = Some(flush_at);
            self.due = Some(time::add(flush_at, group_interval));
        }
    }

    /// The due time has come; false when a flush still runs.
    pub(super) fn begin(
        &mut self,
        tick: Timestamp,
        group_interval: Duration,
        now: Timestamp,
    ) -> bool {
        if self.flushing.is_some() {
            self.due = None;
            self.late = Some(tick);
            return false;
        }
        self.due = Some(time::next_step(tick, group_interval, now));
        self.late = None;
        self.last_tick = Some(tick);
        self.flushing = Some(tick);
        self.flushes = self.flushes.saturating_add(1);
        true
    }

    pub(super) fn rest(&mut self, is_quiet: bool) {
        self.is_quiet = is_quiet;
        self.woken = None;
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.is_quiet
    }

    /// Makes a quiet group due then, in place of its regular time. The earliest of several times counts.
    pub(super) fn wake(&mut self, due: Timestamp) {
        let is_first = self.woken.is_none_or(|woken| due < woken);
        if self.is_quiet && self.due.is_some() && is_first {
            self.due = Some(due);
            self.woken = Some(due);
        }
    }

    /// The flush of that tick has ended; the due time of one that came meanwhile.
    pub(super) fn end(&mut self, tick: Timestamp) -> Option<Timestamp> {
        if self.flushing != Some(tick) {
            return None;
        }
        self.flushing = None;
        let late = self.late.take();
        self.due = self.due.or(late);
        late
    }
}
