//! The title of a readable message, at any length.

use super::cut::{TextLimit, distinct, listed, short_line};
use super::naming::{NamingLabel, naming};
use super::{Alert, Data, Kv, Relevance};

/// Such as `[CRITICAL] DiskFull (3 alerts): /var, prod`.
pub(super) struct Title {
    state: String,
    names: String,
    count: String,
    values: Vec<Value>,
    mark: &'static str,
}

struct Value {
    text: String,
    is_essential: bool,
}

impl Title {
    /// `alerts` are the most severe first, and `shared` are the labels that all of them have.
    pub(super) fn new(data: &Data, alerts: &[&Alert], shared: &Kv) -> Self {
        let severity = alerts.first().map_or("", |alert| alert.labels.get("severity"));
        let severity = short_line(severity, 12);
        let names = distinct(alerts.iter().map(|alert| alert.labels.get("alertname")));

        let mut title = Self {
            state: match (data.fires(), severity.is_empty()) {
                (true, false) => severity.to_uppercase(),
                (true, true) => "FIRING".to_owned(),
                (false, _) => "RESOLVED".to_owned(),
            },
            names: listed(names.into_iter(), 2),
            count: match alerts.len() {
                0 | 1 => String::new(),
                count => format!(" ({count} alerts)"),
            },
            values: Vec::new(),
            mark: data.catch_up_mark(),
        };

        if !data.fires() && !severity.is_empty() {
            title.add(severity, false);
        }

        if let Some(first) = alerts.first() {
            let relevance = Relevance::of(first.labels.iter()).with_texts(first.annotations.iter());
            let labels = naming(&relevance, &Vec::from_iter(shared.iter()), &data.group_labels);

            for NamingLabel { short, is_essential, .. } in labels {
                title.add(short, is_essential);
            }
        }
        title
    }

    fn add(&mut self, text: String, is_essential: bool) {
        match self.values.iter_mut().find(|known| known.text == text) {
            Some(known) => known.is_essential |= is_essential,
            None => self.values.push(Value { text, is_essential }),
        }
    }

    /// Drops the values that are not essential, the last first, and then cuts the longest texts.
    pub(super) fn within(&self, limit: TextLimit) -> String {
        let mut names = self.names.clone();
        let mut values = Vec::from_iter(self.values.iter().map(|value| value.text.clone()));

        for (index, value) in self.values.iter().enumerate().rev() {
            if !value.is_essential && !limit.fits(&self.join(&names, &values)) {
                values.remove(index);
            }
        }

        if !limit.fits(&self.join(&names, &values)) {
            let frame = self.join("", &vec![String::new(); values.len()]);
            let texts = values.iter_mut().chain([&mut names]);
            limit.after(&frame).after(" ").share_by(texts, TextLimit::cut_middle);
        }
        self.join(&names, &values)
    }

    fn join(&self, names: &str, values: &[String]) -> String {
        let Self { state, count, mark, .. } = self;
        let head = format!("[{state}] {names}");
        let colon = if values.is_empty() { "" } else { ": " };

        format!("{}{count}{colon}{}{mark}", head.trim_end(), values.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{AlertStatus, Group};

    const POD: &str = "orders-postgresql-primary-0";

    fn crash(cluster: &str) -> Alert {
        let labels = [
            ("alertname", "KubePodCrashLooping"),
            ("cluster", cluster),
            ("container", "postgresql"),
            ("namespace", "orders"),
            ("pod", POD),
            ("region", "eu"),
            ("severity", "critical"),
        ];
        let description = format!("In orders/{POD}, the container postgresql restarts.");

        Alert {
            status: AlertStatus::Firing,
            labels: labels.into_iter().collect(),
            annotations: [("description", &*description)].into_iter().collect(),
            starts_at: "2026-03-02T03:12:00Z".parse().unwrap(),
            ends_at: None,
            generator_url: String::new(),
            fingerprint: "1".to_owned(),
        }
    }

    fn title(alert: Alert, max_chars: usize) -> String {
        let data = Data::new(&Group::default(), vec![alert], "");
        let alert = &data.alerts[0];

        Title::new(&data, &[alert], &alert.labels).within(TextLimit::chars(max_chars))
    }

    #[test]
    fn quotes_do_not_displace_the_cluster() {
        assert_eq!(
            title(crash("staging-eu1"), 130),
            format!("[CRITICAL] KubePodCrashLooping: {POD}, orders, postgresql, staging-eu1")
        );
    }

    #[test]
    fn a_cut_title_keeps_subject_environment_and_mark() {
        let resolved = Alert {
            status: AlertStatus::Resolved,
            ends_at: Some("2026-03-02T03:24:00Z".parse().unwrap()),
            ..crash("prod")
        };

        assert_eq!(
            title(resolved.clone(), 80),
            format!("[RESOLVED] KubePodCrashLooping: {POD}, orders, prod")
        );
        assert_eq!(
            title(resolved.into_catch_up(), 86),
            "[CRITICAL] KubePodCrashLooping: orders-pos…-primary-0, orders, prod [already resolved]"
        );
    }

    #[test]
    fn long_clusters_that_differ_at_either_end_give_different_titles() {
        let long = "platform-".repeat(8);

        for max_chars in [99, 130, 250] {
            let titles = |cluster: fn(&str, &str) -> String| {
                ["prod", "test"].map(|stage| title(crash(&cluster(&long, stage)), max_chars))
            };
            let ends = titles(|long, stage| format!("{long}{stage}"));
            let starts = titles(|long, stage| format!("{stage}{long}"));

            assert!(ends[0] != ends[1] && starts[0] != starts[1], "{ends:?} {starts:?}");
        }
    }

    #[test]
    fn a_title_fits_every_limit_of_a_service() {
        for max_chars in 60..=130 {
            let title = title(crash(&"c".repeat(200)), max_chars);
            assert!(title.chars().count() <= max_chars && title.contains(", ccc"), "{title}");
        }
    }
}
