//! The kinds of programs that post alerts, and what each kind's posts mean.

use std::time::Duration;

use jiff::Timestamp;

use crate::alert::Times;
use crate::label::Labels;

/// The product names in the `User-Agent` of rule evaluators. Grafana's data source and the rulers
/// of Cortex and Loki use Prometheus' code for sending, and so its name.
const EVALUATORS: [&str; 4] = ["Prometheus", "Thanos", "Mimir", "vmalert"];

/// Grafana repeats after four hours, at the next of its flushes, which are five minutes apart.
const GRAFANA_TIMEOUT: Duration = Duration::from_secs(4 * 3600 + 15 * 60);

/// Who has posted an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sender {
    /// A rule evaluator, which resolves only alerts that have fired, and resends each resolution.
    Evaluator,
    /// Grafana's contact point, which posts a firing alert once and without an end.
    Grafana,
    /// `tocsin amtool`.
    Amtool,
    /// Any other program. It may post a resolution although nothing has fired.
    #[default]
    Script,
}

impl Sender {
    /// The sender with this `User-Agent`.
    #[must_use]
    pub fn of(user_agent: &str) -> Self {
        let product = user_agent.split(['/', ' ']).next().unwrap_or_default();

        if EVALUATORS.iter().any(|name| name.eq_ignore_ascii_case(product)) {
            Self::Evaluator
        } else if product == "Grafana" {
            Self::Grafana
        } else if product == "Alertmanager" && user_agent.contains("+tocsin.") {
            Self::Amtool
        } else {
            Self::Script
        }
    }

    /// How long an alert fires that is posted without an end.
    #[must_use]
    pub fn timeout(self, labels: &Labels, resolve_timeout: Duration) -> Duration {
        // Grafana never resolves the alert of its button "Test".
        if self == Self::Grafana && labels.get("alertname") != "TestAlert" {
            resolve_timeout.max(GRAFANA_TIMEOUT)
        } else {
            resolve_timeout
        }
    }

    /// Whether the post reports a new outage although the stored alert still fires. Grafana's
    /// resolutions can be turned off, so only a later start shows that an outage has ended.
    #[must_use]
    pub fn begins_anew(self, post: &Times, stored: &Times, now: Timestamp) -> bool {
        let has_own_start = post.starts_at != now;

        self == Self::Grafana
            && post.timeout
            && has_own_start
            && stored.starts_at < post.starts_at
            && !stored.is_past_end(now)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_product_name_decides() {
        for (user_agent, sender) in [
            ("Prometheus/3.14.0", Sender::Evaluator),
            ("Prometheus/", Sender::Evaluator),
            ("Thanos/0.39.2", Sender::Evaluator),
            ("mimir/2.17.0", Sender::Evaluator),
            ("Grafana", Sender::Grafana),
            ("Alertmanager/0.35.1+tocsin.1.5.0", Sender::Amtool),
            ("Alertmanager/0.34.0", Sender::Script),
            ("prometheus-cron-check/1.0", Sender::Script),
            ("curl/8.5.0 Prometheus/3.14.0", Sender::Script),
            ("Go-http-client/1.1", Sender::Script),
            ("", Sender::Script),
        ] {
            assert_eq!(Sender::of(user_agent), sender, "{user_agent}");
        }
    }
}
