//! Finds an alert's double: the same alert from the other Prometheus of a pair.

use std::collections::BTreeSet;

use tocsin_core::label::Labels;
use tocsin_node::shapes::Alert;

use super::query::States;
use crate::amtool::client::Client;
use crate::amtool::failure::Failure;

/// Names of alerts whose doubles are searched, with one request each.
const NAMES_MAX: usize = 20;

/// The labels of the alerts that may be doubles of some others.
pub(super) struct Doubles(Vec<Labels>);

impl Doubles {
    /// Makes no request unless an alert has a replica label.
    /// # Errors
    /// When there is no response.
    pub(super) async fn find(client: &Client, alerts: &[Alert]) -> Result<Self, Failure> {
        let all = Vec::from_iter(alerts.iter().map(labels));
        let replicated = all.iter().filter(|one| one.iter().any(|(name, _)| is_replica(name)));
        let names = BTreeSet::from_iter(replicated.map(|labels| labels.get("alertname")));

        let mut found = Vec::new();
        for name in names.into_iter().take(NAMES_MAX) {
            let escaped = name.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n");
            let filter = [format!("alertname=\"{escaped}\"")];
            let same: Vec<Alert> = client.read("/alerts", &States::ALL.query(&filter)).await?;
            found.extend(same.iter().map(labels));
        }
        Ok(Self(found))
    }

    /// A line if the alert has a double.
    pub(super) fn line(&self, alert: &Labels) -> Option<String> {
        let name = self
            .0
            .iter()
            .find_map(|other| only_difference(alert, other).filter(|name| is_replica(name)))?;

        Some(format!(
            "  another alert differs only in {name}, so this problem is notified twice; if two \
             Prometheus servers send it, drop that label in their alert_relabel_configs\n"
        ))
    }
}

fn labels(alert: &Alert) -> Labels {
    alert.labels.iter().collect()
}

/// Such as `replica`, `prometheus_replica` and `__replica__`, but not `replicaset`.
fn is_replica(name: &str) -> bool {
    name.trim_matches('_').rsplit('_').next() == Some("replica")
}

fn only_difference<'a>(one: &'a Labels, other: &Labels) -> Option<&'a str> {
    let mut differing = one.iter().filter(|(name, value)| other.get(name) != *value);
    let (name, _) = differing.next()?;

    let is_only =
        differing.next().is_none() && other.iter().all(|(own, _)| !one.get(own).is_empty());
    is_only.then_some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_double_differs_in_a_replica_label_alone() {
        let alert = |label, value, host| Labels::from([("instance", host), (label, value)]);
        let is_double = |label, value, host| {
            Doubles(vec![alert(label, value, host)]).line(&alert(label, "0", "a")).is_some()
        };

        assert!(is_double("replica", "1", "a") && is_double("prometheus_replica", "1", "a"));
        assert!(!is_double("replica", "0", "a") && !is_double("replica", "1", "b"));
        assert!(!is_double("replica", "0", "b") && !is_double("replicaset", "1", "a"));
    }
}
