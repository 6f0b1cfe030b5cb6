//! What has happened to groups and alerts. Upstream has none of these.

use serde::{Deserialize, Serialize};
use tocsin_core::timeline::Outcome;

use super::{Moment, Pairs, is_default};

/// The notifications of one integration for one group, of `GET /history`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct GroupAttempts {
    pub attempts: Vec<Attempt>,
    /// Attempts after the first ones that are no longer kept.
    #[serde(default, skip_serializing_if = "is_default")]
    pub dropped: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failing_since: Option<Moment>,
    pub group_key: String,
    pub index: u32,
    pub integration: String,
    pub labels: Pairs,
    pub receiver: String,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct Attempt {
    pub at: Moment,
    #[serde(default, rename = "dryRun", skip_serializing_if = "is_default")]
    pub is_dry_run: bool,
    pub firing: u32,
    pub node: String,
    pub reason: String,
    pub resolved: u32,
    pub result: String,
    pub text: String,
}

/// What happened to one alert in one of its groups, of `GET /history/alerts`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Timeline {
    pub events: Vec<TimelineEvent>,
    pub fingerprint: String,
    pub fired: u64,
    pub group_key: String,
    pub labels: Pairs,
    pub receiver: String,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct TimelineEvent {
    pub at: Moment,
    #[serde(default, skip_serializing_if = "is_default")]
    pub expired: bool,
    #[serde(default)]
    pub kind: EventKind,
    #[serde(flatten)]
    pub message: Option<MessageEvent>,
    pub text: String,
}

#[derive(Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum EventKind {
    Fired,
    Ended,
    Muted,
    Unmuted,
    Message,
    #[default]
    #[serde(other)]
    Other,
}

#[derive(Debug, Deserialize, Serialize)]
pub struct MessageEvent {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback: Option<String>,
    pub integration: String,
    pub outcome: Outcome,
    pub resolved: bool,
}

impl Timeline {
    /// Whether an integration has accepted a message about the alert.
    pub fn has_delivery(&self) -> bool {
        self.events
            .iter()
            .flat_map(|event| &event.message)
            .any(|one| one.outcome == Outcome::Delivered)
    }

    /// Whether the last mute still holds.
    pub fn is_muted(&self) -> bool {
        let mut kinds = self.events.iter().rev().map(|event| &event.kind);
        let last = kinds.find(|kind| matches!(kind, EventKind::Muted | EventKind::Unmuted));

        last == Some(&EventKind::Muted)
    }
}

/// A row of `GET /history/report`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportRow {
    pub alerts: u64,
    pub fired: u64,
    pub firing_seconds: u64,
    pub labels: Pairs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median_acknowledge_seconds: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub median_resolve_seconds: Option<u64>,
    pub messages: u64,
    pub notifications: u64,
    pub receivers: Vec<String>,
    pub taken: u64,
}
