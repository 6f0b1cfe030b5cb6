//! Recognises the program that has posted an alert. [`crate::post`] says what its posts mean.

use crate::label::Labels;

/// The product names in the `User-Agent` of rule evaluators. The rulers of Cortex and Loki use
/// Prometheus' code for sending, and so its name.
const EVALUATORS: [&str; 4] = ["Prometheus", "Thanos", "Mimir", "vmalert"];

/// Who has posted an alert.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Sender {
    /// A rule evaluator, which resolves only alerts that have fired, and resends each resolution.
    Evaluator,
    /// Grafana's contact point, which posts a firing alert once and without an end.
    Grafana,
    /// The button "Test" of that contact point. Its alert is neither repeated nor resolved.
    GrafanaTest,
    /// Grafana forwarding through a data source. It repeats old resolutions with new ends.
    GrafanaDataSource,
    /// `tocsin amtool`.
    Amtool,
    /// A program with Go's default `User-Agent`. It counts as a script unless it is vmalert.
    GoProgram,
    /// Any other program. It may post a resolution although nothing has fired.
    #[default]
    Script,
}

impl Sender {
    /// The sender with this `User-Agent`, as far as the header tells.
    #[must_use]
    pub fn of(user_agent: &str) -> Self {
        match user_agent.split(['/', ' ']).next().unwrap_or_default() {
            "Grafana" => Self::Grafana,
            "Go-http-client" => Self::GoProgram,
            "Alertmanager" if user_agent.contains("+tocsin.") => Self::Amtool,
            product if EVALUATORS.iter().any(|name| name.eq_ignore_ascii_case(product)) => {
                Self::Evaluator
            }
            _ => Self::Script,
        }
    }

    /// Tells apart the senders that share a `User-Agent`, by one of their alerts.
    #[must_use]
    pub fn of_alert(self, labels: &Labels, annotations: &Labels, generator_url: &str) -> Self {
        // Each of vmalert's two marks has a flag that removes it.
        let is_vmalert = || labels.has("alertgroup") || generator_url.contains("/vmalert/alert?");

        match self {
            Self::Evaluator if annotations.has("__orgId__") => Self::GrafanaDataSource,
            Self::Grafana if labels.get("alertname") == "TestAlert" => Self::GrafanaTest,
            Self::GoProgram if is_vmalert() => Self::Evaluator,
            _ => self,
        }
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
            ("vmalert", Sender::Evaluator),
            ("Grafana", Sender::Grafana),
            ("Alertmanager/0.35.1+tocsin.1.5.0", Sender::Amtool),
            ("Alertmanager/0.34.0", Sender::Script),
            ("prometheus-cron-check/1.0", Sender::Script),
            ("curl/8.5.0 Prometheus/3.14.0", Sender::Script),
            ("Go-http-client/1.1", Sender::GoProgram),
            ("", Sender::Script),
        ] {
            assert_eq!(Sender::of(user_agent), sender, "{user_agent}");
        }
    }

    #[test]
    fn the_alert_decides_between_senders_with_one_name() {
        let link = "http://vm:8880/vmalert/alert?group_id=1&alert_id=2";

        // The header, a name that is both a label and an annotation, the link, and the sender.
        for (user_agent, name, url, sender) in [
            ("Go-http-client/1.1", "alertgroup", "", Sender::Evaluator),
            ("Go-http-client/2.0", "job", link, Sender::Evaluator),
            ("Go-http-client/1.1", "job", "http://cron/", Sender::GoProgram),
            ("curl/8.5.0", "alertgroup", link, Sender::Script),
            ("Prometheus/", "__orgId__", "", Sender::GrafanaDataSource),
            ("Prometheus/3.14.0", "job", "", Sender::Evaluator),
            ("Grafana", "alertname", "", Sender::GrafanaTest),
            ("Grafana", "__orgId__", "", Sender::Grafana),
        ] {
            let pairs = Labels::from([(name, "TestAlert")]);
            let found = Sender::of(user_agent).of_alert(&pairs, &pairs, url);

            assert_eq!(found, sender, "{user_agent} {name}");
        }
    }
}
