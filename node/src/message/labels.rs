//! Which labels tell people most about an alert.

use super::subject::{AlertLabels, HOSTS, OBJECTS};

/// Labels that say where a problem is, besides hosts and objects; the most specific first.
const PLACES: [&str; 8] =
    ["mountpoint", "pod", "namespace", "cluster", "environment", "env", "region", "zone"];

/// Whether a label or an annotation is meant for programs, as Grafana's `__alert_rule_uid__` is.
pub(crate) fn is_internal(name: &str) -> bool {
    name.starts_with("__")
}

/// The order of one alert's labels.
pub(crate) struct Relevance<'a> {
    labels: AlertLabels<'a>,
    subject: Option<&'a str>,
}

impl<'a> Relevance<'a> {
    pub(crate) fn of(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let labels = AlertLabels(Vec::from_iter(labels));
        Self { subject: labels.subject().map(|(name, _)| name), labels }
    }

    /// A sort key, which begins with 0 for the alert's name, 1 for its subject and hosts, 3 for
    /// other places, 4 for the rest, and 5 for internal labels and those of the exporter.
    pub(crate) fn rank(&self, name: &str) -> (u8, usize) {
        let host = HOSTS.iter().position(|known| *known == name);
        let place = OBJECTS.iter().chain(&PLACES).position(|known| *known == name);

        match (name, host, place) {
            ("alertname", ..) => (0, 0),
            // Grafana names the rule here when `alertname` is `DatasourceError` or similar.
            ("rulename", ..) => (0, 1),
            _ if self.subject == Some(name) => (1, 0),
            _ if is_internal(name) || self.labels.is_of_exporter(name) => (5, 0),
            (_, Some(host), _) => (1, host + 1),
            (_, _, Some(place)) => (3, place),
            ("service", ..) => (4, 0),
            _ => (4, 1),
        }
    }
}
