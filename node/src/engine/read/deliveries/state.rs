//! The state of an alert at an integration, as all views get it.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::group::{GroupId, GroupLabels};
use tocsin_core::label::Fingerprint;
use tocsin_core::timeline::MutedBy;

use crate::engine::state::mute::Mute;
use crate::engine::tables::attempts::Failing;

/// One alert at one integration.
#[derive(Clone)]
pub(crate) struct Delivery {
    pub(crate) alert: Fingerprint,
    pub(crate) target: Arc<Target>,
    pub(crate) state: DeliveryState,
    /// When the integration last accepted the alert as firing. A mute or an end keeps this time.
    pub(crate) notified_at: Option<Timestamp>,
    /// Set while the unmuted alert is owed, which a repeat never is.
    pub(crate) due_since: Option<Timestamp>,
    /// The flush at which the alert will become owed, if nothing changes.
    pub(crate) due_at: Option<Timestamp>,
    /// False if the alert has resolved, or if its expiry is held.
    pub(crate) fires: bool,
}

impl Delivery {
    /// Whether the alert is on the pages, or is still owed although it has resolved.
    pub(crate) fn is_current(&self) -> bool {
        self.fires || self.due_since.is_some() || matches!(self.state, DeliveryState::Held)
    }
}

/// An integration of a group's receiver, or of that receiver's fallback.
#[derive(Default)]
pub(crate) struct Target {
    /// `None` if the alert has left the group.
    pub(crate) group: Option<GroupId>,
    pub(crate) group_key: Arc<str>,
    /// `None` if the alert has left the group.
    pub(crate) group_labels: Option<GroupLabels>,
    /// The route's receiver.
    pub(crate) receiver: Box<str>,
    /// Such as `slack 2` or `fallback email`; empty for a receiver without integrations.
    pub(crate) integration: String,
    /// The fallback's name, which is empty if the configuration no longer has it.
    pub(crate) fallback: Option<Box<str>>,
    pub(crate) is_escalation: bool,
    /// The last failure in this group, or else in any group, if it still counts.
    pub(crate) failure: Option<Arc<Failing>>,
    /// When the last message is repeated, if nothing changes.
    pub(crate) repeats_at: Option<Timestamp>,
}

#[derive(Clone)]
pub(crate) enum DeliveryState {
    Failing(Arc<Failing>),
    /// The notification is due, and no live node is sending it.
    Queued {
        since: Timestamp,
    },
    Sending {
        since: Timestamp,
        node: Arc<str>,
    },
    /// For a flush. Without a time, a mute begins before that flush.
    Waiting {
        until: Option<Timestamp>,
    },
    Delivered,
    /// A redirect has dropped the body of the last message, which is not sent again.
    Lost,
    /// The node has only built the message.
    DryRun,
    /// The alert has expired, but a resend may have been missed.
    Held,
    Muted(Mute),
    /// The alert has resolved without a confirmed notification, perhaps during that mute.
    Resolved(Option<Arc<MutedBy>>),
    /// The alert has ended, and neither a ledger nor a timeline says who was notified.
    Unknown,
    NoIntegration,
}

impl DeliveryState {
    /// The name in the API.
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::Failing(_) => "failing",
            Self::Queued { .. } => "queued",
            Self::Sending { .. } => "sending",
            Self::Waiting { .. } => "waiting",
            Self::Delivered => "delivered",
            Self::Lost => "lost",
            Self::DryRun => "dry_run",
            Self::Held => "held",
            Self::Muted(_) => "muted",
            Self::Resolved(_) => "resolved",
            Self::Unknown => "unknown",
            Self::NoIntegration => "no_integration",
        }
    }

    /// Among several alerts, the lowest rank stands for all. `Delivered` therefore stands only if
    /// every unmuted firing alert is delivered.
    pub(crate) fn rank(&self) -> u8 {
        match self {
            Self::Failing(_) | Self::Lost => 0,
            Self::Queued { .. } => 1,
            Self::Sending { .. } => 2,
            Self::Waiting { .. } => 3,
            Self::Delivered | Self::DryRun => 4,
            Self::Held => 5,
            Self::Muted(_) => 6,
            Self::Resolved(_) | Self::Unknown | Self::NoIntegration => 7,
        }
    }
}
