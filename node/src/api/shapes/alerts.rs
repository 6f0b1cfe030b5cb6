//! Alerts, their groups, and their notifications to come.

use serde::{Deserialize, Serialize};

use super::{Moment, Pairs};

/// An alert of `GET /alerts`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Alert {
    pub labels: Pairs,
    #[serde(default)]
    pub annotations: Pairs,
    pub starts_at: Moment,
    pub ends_at: Moment,
    pub updated_at: Option<Moment>,
    #[serde(default, rename = "generatorURL")]
    pub generator_url: String,
    #[serde(default)]
    pub fingerprint: String,
    pub status: AlertStatus,
}

/// What holds an alert back.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertStatus {
    pub state: String,
    #[serde(default)]
    pub silenced_by: Vec<String>,
    #[serde(default)]
    pub inhibited_by: Vec<String>,
    #[serde(default)]
    pub muted_by: Vec<String>,
}

/// A group of `GET /alerts/groups`.
#[derive(Debug, Deserialize)]
pub struct Group {
    pub labels: Pairs,
    pub receiver: Receiver,
    pub alerts: Vec<Alert>,
}

/// A notification that is still to come, of `GET /alerts/upcoming`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Upcoming {
    pub at: Moment,
    pub fingerprint: String,
    pub group_key: String,
    pub receiver: String,
}

/// A receiver, by name.
#[derive(Debug, Deserialize)]
pub struct Receiver {
    pub name: String,
}

/// An alert for `POST /alerts`.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct AlertPost {
    pub annotations: Pairs,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<Moment>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starts_at: Option<Moment>,
    #[serde(rename = "generatorURL", skip_serializing_if = "String::is_empty")]
    pub generator_url: String,
    pub labels: Pairs,
}
