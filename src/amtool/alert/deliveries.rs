//! What a node says about the delivery of alerts. Alertmanager says nothing.

use std::collections::HashMap;

use serde::Deserialize;

use crate::amtool::client::Client;
use crate::amtool::failure::Failure;

/// By fingerprint.
pub(super) struct Deliveries(HashMap<String, AlertDeliveries>);

#[derive(Deserialize)]
struct AlertDeliveries {
    fingerprint: String,
    summary: String,
    deliveries: Vec<Delivery>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Delivery {
    group_key: String,
    receiver: String,
    integration: String,
    text: String,
}

impl Deliveries {
    pub(super) async fn find(client: &Client, query: &[(&str, &str)]) -> Result<Self, Failure> {
        let found: Option<Vec<AlertDeliveries>> = client.find("/alerts/deliveries", query).await?;
        let alerts = found.into_iter().flatten();

        Ok(Self(alerts.map(|alert| (alert.fingerprint.clone(), alert)).collect()))
    }

    /// The line with which an alert's explanation begins.
    pub(super) fn answer(&self, fingerprint: &str) -> Option<String> {
        Some(format!("  {}\n", one_line(&self.0.get(fingerprint)?.summary)))
    }

    /// A line for each integration of one of the alert's groups.
    pub(super) fn lines(
        &self,
        fingerprint: &str,
        group_key: &str,
        receiver: &str,
    ) -> Option<String> {
        let all = self.0.get(fingerprint)?.deliveries.iter();
        let of_group = all.filter(|one| one.group_key == group_key && one.receiver == receiver);

        let line = |one: &Delivery| {
            let name = if one.integration.is_empty() { receiver } else { &one.integration };
            format!("    now: {name} {}\n", one_line(&one.text))
        };
        Some(of_group.map(line).collect())
    }
}

/// A quoted response may have line breaks.
fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}
