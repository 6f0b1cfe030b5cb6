//! The inputs and the result of the decision what to send, which [`crate::ledger`] makes.

use std::time::Duration;

use jiff::Timestamp;

use crate::label::AlertHash;
use crate::ledger::Moment;
use crate::nflog::Reason;

/// A group at one moment.
#[derive(Debug, Clone, Copy)]
pub struct GroupState<'a> {
    /// In the order of notifications.
    pub members: &'a [MemberState],
    /// When the last flush was due.
    pub tick: Timestamp,
    /// The moment.
    pub now: Timestamp,
    /// Deliveries are resuming after a reload or a start, and no flush has run since.
    pub is_resumed: bool,
    /// Sources are still resending their alerts after a migration.
    pub awaits_resends: bool,
    /// While peers have another configuration, and so may route or inhibit differently: when this
    /// node loaded its own.
    pub differs_since: Option<Moment>,
}

impl GroupState<'_> {
    /// Whether every node finds the alert muted, and the alert is not merely waiting.
    pub(crate) fn is_surely_muted(&self, member: &MemberState) -> bool {
        match member.mute {
            None | Some(MuteCause::Waiting) => false,
            Some(MuteCause::Moved | MuteCause::Inhibited) => self.differs_since.is_none(),
            Some(MuteCause::Silenced | MuteCause::Acknowledged) => true,
        }
    }

    /// The hashes of the wanted members, in their order.
    pub fn hashes(&self, is_wanted: impl Fn(&MemberState) -> bool) -> Vec<AlertHash> {
        self.members.iter().filter(|member| is_wanted(member)).map(|member| member.hash).collect()
    }
}

/// An alert of the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MemberState {
    /// Its hash in the notification log.
    pub hash: AlertHash,
    /// Whether it fires.
    pub status: Status,
    /// What mutes it now.
    pub mute: Option<MuteCause>,
}

/// Whether an alert fires.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Status {
    /// Its `endsAt` is still ahead.
    Firing,
    /// It has expired at that time, but a resend may have been missed. It causes no message.
    Held(Timestamp),
    /// It has ended at that time.
    Resolved(Timestamp),
}

impl MemberState {
    /// Whether it has resolved, or its expiry stands.
    #[must_use]
    pub fn is_resolved(&self) -> bool {
        matches!(self.status, Status::Resolved(_))
    }

    /// Whether it fires and is not muted.
    #[must_use]
    pub fn is_active(&self) -> bool {
        self.status == Status::Firing && self.mute.is_none()
    }

    /// Its `endsAt`, if that has passed.
    #[must_use]
    pub fn ends_at(&self) -> Option<Timestamp> {
        match self.status {
            Status::Firing => None,
            Status::Held(at) | Status::Resolved(at) => Some(at),
        }
    }
}

/// How far the end of a muted alert can be believed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MuteCause {
    /// A silence, the hours of its route, or the acknowledgement of a resolved alert.
    Silenced,
    /// Another alert: a host that is down ends its other alerts falsely. Outweighs a silence.
    Inhibited,
    /// Somebody has taken the alert, which has not resolved. When that ends, it is notified anew.
    Acknowledged,
    /// A reload has moved the firing alert to other groups, which notify about it.
    Moved,
    /// The firing alert has to wait: for the `group_wait` of an escalation route, or after a
    /// migration for the alerts that may inhibit it.
    Waiting,
}

/// What distinguishes integrations.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Policy {
    /// `resolved` closes an incident of the group: that disturbs nobody, but an open one goes on paging.
    pub keeps_incidents: bool,
    /// The integration is owed only what another one could not deliver.
    pub is_fallback: bool,
    /// Whether ends are sent.
    pub send_resolved: bool,
    /// `--notify.muted-ends=now`: ends of muted alerts are sent at once.
    pub muted_ends_now: bool,
    /// Time after which an unchanged notification is repeated.
    pub repeat_interval: Duration,
    /// Time between two flushes.
    pub group_interval: Duration,
    /// The longest time that an attempt takes.
    pub timeout: Duration,
    /// `--notify.max-delay`.
    pub max_delay: Duration,
    /// `--data.retention`.
    pub retention: Duration,
}

/// The pauses that a service needs between two requests about one group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Pace {
    /// After any failure.
    pub after_failure: Duration,
    /// After a firing message whose outcome is unknown, if the service cannot deduplicate at once.
    pub after_unknown: Duration,
    /// Before and after the close of a catch-up, if the service may reorder requests.
    pub around_close: Duration,
}

impl Pace {
    /// No pauses.
    pub const NONE: Self = Self {
        after_failure: Duration::ZERO,
        after_unknown: Duration::ZERO,
        around_close: Duration::ZERO,
    };

    /// For a service that responds first and processes the request later.
    pub const ASYNCHRONOUS: Self = Self { around_close: Duration::from_secs(4), ..Self::NONE };
}

/// A notification that is due.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Content {
    /// Why.
    pub reason: Reason,
    /// Hashes of its firing alerts.
    pub firing: Vec<AlertHash>,
    /// Those among the firing alerts that have already resolved.
    pub catch_up: Vec<AlertHash>,
    /// Hashes of its resolved alerts.
    pub resolved: Vec<AlertHash>,
    /// The narrowest scope that holds its alerts.
    pub scope: Scope,
    /// Its place among the messages of other groups.
    pub urgency: Urgency,
    /// Another message is to follow at once.
    pub is_partial: bool,
}

impl Content {
    /// Whether it lists a firing alert that is no catch-up.
    #[must_use]
    pub fn has_live_alert(&self) -> bool {
        self.firing.len() > self.catch_up.len()
    }
}

/// Which messages go first when not all can be sent at once: those of the earlier variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// The receiver has yet to hear of an alert that fires.
    News,
    /// A resolution or a repeat.
    Update,
    /// Only a catch-up is due.
    CatchUp,
}

/// Which old debts a message carries beside the live alerts. Each scope includes those before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Scope {
    /// None.
    Live,
    /// The resolutions of the alerts of the last confirmed message.
    Incident,
    /// All resolutions that need no catch-up first.
    Resolutions,
    /// Catch-ups too.
    Everything,
}

impl Scope {
    /// The scope to try after a message of this scope has failed.
    #[must_use]
    pub fn narrower(self) -> Option<Self> {
        match self {
            Self::Live => None,
            Self::Incident => Some(Self::Live),
            Self::Resolutions => Some(Self::Incident),
            Self::Everything => Some(Self::Resolutions),
        }
    }
}

impl Policy {
    /// Whether the alert has ended, and no mute holds back its resolution.
    pub(crate) fn resolves(&self, member: &MemberState) -> bool {
        let passes_mute = match member.mute {
            None | Some(MuteCause::Waiting) => true,
            Some(MuteCause::Silenced) => self.keeps_incidents,
            Some(MuteCause::Inhibited | MuteCause::Acknowledged | MuteCause::Moved) => false,
        };
        member.is_resolved() && (passes_mute || self.muted_ends_now)
    }
}
