//! What an integration is notified of when its group is flushed: every outage, and every end.
//!
//! A mute postpones and never loses: an integration hears the end of whatever it was notified of.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::nflog::{Entry, Reason};
use crate::time;

/// An alert of the group at the flush.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberState {
    /// Its hash in the notification log.
    pub hash: u64,
    /// Whether it is over.
    pub has_ended: bool,
    /// What mutes it now.
    pub mute: Option<MuteCause>,
}

/// How far the end of a muted alert can be believed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MuteCause {
    /// A silence, or the hours of its route.
    Silenced,
    /// Another alert: a host that is down ends its other alerts falsely. Outweighs a silence.
    Inhibited,
    /// Somebody has taken the alert, which counts as firing until that ends: then it is notified anew, or its end.
    Acknowledged,
}

/// What distinguishes integrations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// `resolved` closes an incident of the group: that disturbs nobody, but an open one goes on paging.
    pub keeps_incidents: bool,
    /// Whether ends are sent.
    pub send_resolved: bool,
    /// `--notify.muted-ends=now`: ends of muted alerts are sent at once.
    pub muted_ends_now: bool,
    /// Time after which an unchanged notification is repeated.
    pub repeat_interval: Duration,
}

/// What an integration was notified of for a group. All hashes are sorted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Notified {
    /// The last notification; `None` if there was none.
    pub at: Option<Timestamp>,
    /// The last flush that is taken into account.
    pub flushed_at: Option<Timestamp>,
    /// Alerts that fired in the last notification and were over at no flush since.
    pub firing: Vec<u64>,
    /// Alerts that were notified as firing and whose end was not.
    pub unresolved: Vec<u64>,
    /// An unconfirmed attempt since said that nothing fires any more.
    may_be_closed: bool,
}

/// A notification that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// Why.
    pub reason: Reason,
    /// Hashes of its firing alerts.
    pub firing: Vec<u64>,
    /// Hashes of its resolved alerts.
    pub resolved: Vec<u64>,
}

impl Notified {
    /// By the log's entry and what was remembered since.
    #[must_use]
    pub fn new(entry: Option<&Entry>, remembered: Option<&Self>) -> Self {
        let Some(entry) = entry else { return remembered.cloned().unwrap_or_default() };
        let (at, firing) = (Some(entry.timestamp), sorted(entry.firing.clone()));
        if let Some(current) = remembered.filter(|one| at <= one.at) {
            return current.clone();
        }
        // A node that remembers nothing, being of an older version, has sent the last notification.
        let earlier =
            remembered.map(|one| without(&one.unresolved, &sorted(entry.resolved.clone())));
        let unresolved = sorted([&firing[..], &earlier.unwrap_or_default()].concat());
        Self::known(at, Some(entry.flush_at), firing, unresolved)
    }

    /// What was remembered.
    #[must_use]
    pub fn known(
        at: Option<Timestamp>,
        flushed_at: Option<Timestamp>,
        firing: Vec<u64>,
        unresolved: Vec<u64>,
    ) -> Self {
        Self { at, flushed_at, firing, unresolved, may_be_closed: false }
    }

    /// Adds attempts since that may have arrived although they failed: an alert is known to fire only if all of them say so, and has to be
    /// resolved if one of them does.
    #[must_use]
    pub fn with_unconfirmed(mut self, attempts: &[Entry]) -> Self {
        for attempt in attempts {
            let firing = sorted(attempt.firing.clone());
            self.firing.retain(|hash| has(&firing, *hash));
            self.may_be_closed |= firing.is_empty();
            self.unresolved = sorted([self.unresolved, firing].concat());
        }
        self
    }

    /// Whether the last notification lists the alert with this hash as firing, and no flush since has found it over.
    #[must_use]
    pub fn lists(&self, hash: u64) -> bool {
        has(&self.firing, hash)
    }

    /// Whether the alert with this hash was notified as firing, and its end was not.
    #[must_use]
    pub fn is_unresolved(&self, hash: u64) -> bool {
        has(&self.unresolved, hash)
    }

    /// Whether a flush since the last notification, which listed the alert as firing, found it over.
    #[must_use]
    pub fn knows_end(&self, hash: u64, alert: &Times) -> bool {
        !self.lists(hash) && Some(alert.ends_at) <= self.flushed_at
    }

    /// The notification that is due for a group with these members. `tick` is when the group was due.
    #[must_use]
    pub fn due(
        &self,
        members: &[MemberState],
        policy: &Policy,
        tick: Timestamp,
    ) -> Option<Content> {
        let is_open =
            |member: &MemberState| policy.send_resolved && self.is_unresolved(member.hash);
        let ends = |member: &MemberState| member.has_ended && policy.sends_end(member.mute);
        let firing = hashes(members, |member| !member.has_ended && member.mute.is_none());
        let mut resolved = hashes(members, |member| is_open(member) && ends(member));
        let is_all_over = members.iter().all(|member| !is_open(member) || ends(member));
        if policy.keeps_incidents && firing.is_empty() && !is_all_over {
            resolved.clear();
        }
        let reason = if !firing.iter().all(|hash| self.lists(*hash)) {
            let is_first = self.at.is_none() || self.unresolved.is_empty() || self.may_be_closed;
            if is_first { Reason::First } else { Reason::NewAlerts }
        } else if !resolved.is_empty() {
            let is_last = firing.is_empty() && is_all_over;
            if is_last { Reason::AllResolved } else { Reason::SomeResolved }
        } else if !firing.is_empty() && self.at < Some(time::sub(tick, policy.repeat_interval)) {
            Reason::Repeat
        } else {
            return None;
        };
        Some(Content { reason, firing, resolved })
    }

    /// Whether both lead to the same notifications.
    #[must_use]
    pub fn says_the_same(&self, other: &Self) -> bool {
        (&self.firing, &self.unresolved) == (&other.firing, &other.unresolved)
    }

    /// After a notification that was sent `at`, for the flush of `tick`.
    #[must_use]
    pub fn after(&self, content: &Content, at: Timestamp, tick: Timestamp) -> Self {
        let firing = sorted(content.firing.clone());
        let before = without(&self.unresolved, &sorted(content.resolved.clone()));
        let unresolved = sorted([&firing[..], &before].concat());
        Self::known(Some(at), Some(tick), firing, unresolved)
    }

    /// After a flush that has sent nothing about alerts which were over or acknowledged then.
    #[must_use]
    pub fn after_flush(
        mut self,
        members: &[MemberState],
        policy: &Policy,
        tick: Timestamp,
    ) -> Self {
        let over = sorted(hashes(members, |member| {
            member.has_ended || member.mute == Some(MuteCause::Acknowledged)
        }));
        let unsent = sorted(hashes(members, |member| member.has_ended && !policy.send_resolved));
        self.firing.retain(|hash| !has(&over, *hash));
        self.unresolved.retain(|hash| !has(&unsent, *hash));
        Self { flushed_at: Some(tick), ..self }
    }
}

impl Policy {
    /// Whether the end of an alert is sent while that mutes it.
    fn sends_end(&self, mute: Option<MuteCause>) -> bool {
        self.muted_ends_now
            || match mute {
                None => true,
                Some(MuteCause::Silenced) => self.keeps_incidents,
                Some(MuteCause::Inhibited | MuteCause::Acknowledged) => false,
            }
    }
}

fn sorted(mut hashes: Vec<u64>) -> Vec<u64> {
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

fn has(sorted: &[u64], hash: u64) -> bool {
    sorted.binary_search(&hash).is_ok()
}

/// The hashes of the wanted members, in their order.
pub fn hashes(members: &[MemberState], is_wanted: impl Fn(&MemberState) -> bool) -> Vec<u64> {
    members.iter().filter(|member| is_wanted(member)).map(|member| member.hash).collect()
}

fn without(sorted: &[u64], others: &[u64]) -> Vec<u64> {
    sorted.iter().copied().filter(|hash| !has(others, *hash)).collect()
}

#[cfg(test)]
mod tests;
