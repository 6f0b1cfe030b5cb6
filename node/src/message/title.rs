//! The title of a readable message, at any length.

use super::cut::{TextLimit, distinct, listed, short_line};
use super::differences::{in_order, relevance, shared_labels};
use super::naming::{ENVIRONMENTS, NamingLabel, naming};
use super::{Alert, Data, Kv, is_internal};

/// Values that a title lists of an environment label in which its alerts differ.
const ENVIRONMENTS_MAX: usize = 6;
/// Up to this many alerts are named one by one in [`alert_names`].
const NAMED_MAX: usize = 3;
const GROUP_LABELS_MAX_CHARS: usize = 200;

/// Such as `[CRITICAL] DiskFull (3 alerts): /var, prod`.
#[derive(Default)]
pub(super) struct Title {
    state: String,
    names: String,
    count: String,
    values: Vec<Value>,
    mark: &'static str,
    /// The shared labels that the title was made of.
    labels: Vec<(String, String)>,
}

struct Value {
    text: String,
    is_essential: bool,
}

/// Names alerts as their titles do, without the state: `DiskFull: db-1, prod; Lag: db-2, test`.
/// Many alerts get one name together.
pub(crate) fn alert_names<'a>(
    alerts: impl IntoIterator<Item = &'a Alert>,
    group_labels: &Kv,
    limit: TextLimit,
) -> String {
    let alerts = Vec::from_iter(in_order(alerts));
    let sets = alerts.chunks(if alerts.len() > NAMED_MAX { alerts.len() } else { 1 });
    let count = sets.len();

    let mut names = Vec::from_iter(sets.map(|alerts| {
        let mut title = Title::default();
        title.name(alerts, &shared_labels(alerts), group_labels);
        title.within(limit.divided(count).after("; "))
    }));

    names.sort();
    distinct(names.iter().map(String::as_str)).join("; ")
}

/// The subject of a mail in a thread, such as `[CRITICAL, 3 alerts, prod] DiskFull`. Gmail starts
/// a new thread if anything but the leading tag changes, so only the group's labels follow the tag.
pub(crate) fn thread_title(data: &Data) -> String {
    let alerts = Vec::from_iter(in_order(data.with_status(data.status)));
    let group_labels = &data.group_labels;

    let mut tag = vec![state(data, &alerts)];
    tag.extend((!group_labels.has("alertname")).then(|| values_of(&alerts, "alertname", 2)));
    tag.extend((alerts.len() > 1).then(|| format!("{} alerts", alerts.len())));
    tag.extend(environments(&alerts, group_labels));
    tag.push(data.catch_up_mark().trim_matches([' ', '[', ']']).to_owned());

    let tag = distinct(tag.iter().map(String::as_str)).join(", ");
    let tag = tag.replace('[', "(").replace(']', ")");

    let labels = group_labels.sorted_pairs().filter(|(name, _)| !is_internal(name));
    let values = distinct(labels.map(|(_, value)| value)).join(", ");
    format!("[{tag}] {}", short_line(&values, GROUP_LABELS_MAX_CHARS)).trim_end().to_owned()
}

/// `alerts` are the most severe first.
fn top_severity(alerts: &[&Alert]) -> String {
    short_line(alerts.first().map_or("", |alert| alert.labels.get("severity")), 12)
}

fn state(data: &Data, alerts: &[&Alert]) -> String {
    match top_severity(alerts) {
        _ if !data.fires() => "RESOLVED".to_owned(),
        severity if severity.is_empty() => "FIRING".to_owned(),
        severity => severity.to_uppercase(),
    }
}

fn values_of(alerts: &[&Alert], name: &str, max: usize) -> String {
    listed(distinct(alerts.iter().map(|alert| alert.labels.get(name))).into_iter(), max)
}

/// A list of values for each environment label that is not among the `shown` labels.
fn environments(alerts: &[&Alert], shown: &Kv) -> Vec<String> {
    let list = |name| {
        let values = values_of(alerts, name, ENVIRONMENTS_MAX);

        // Production may be the one environment that has no label.
        let are_all_named = alerts.iter().all(|alert| alert.labels.has(name));
        (!values.is_empty()).then(|| values + if are_all_named { "" } else { ", other" })
    };

    ENVIRONMENTS.into_iter().filter(|name| !shown.has(name)).filter_map(list).collect()
}

impl Title {
    /// `alerts` are the most severe first, and `shared` are the labels that all of them have.
    pub(super) fn new(data: &Data, alerts: &[&Alert], shared: &Kv) -> Self {
        let severity = top_severity(alerts);

        let mut title = Self {
            state: format!("[{}] ", state(data, alerts)),
            count: match alerts.len() {
                0 | 1 => String::new(),
                count => format!(" ({count} alerts)"),
            },
            mark: data.catch_up_mark(),
            labels: ["alertname", "severity"]
                .map(|name| (name.to_owned(), shared.get(name).to_owned()))
                .into(),
            ..Self::default()
        };

        if !data.fires() && !severity.is_empty() {
            title.add(severity, false);
        }

        title.name(alerts, shared, &data.group_labels);
        title
    }

    /// Adds the names of the alerts, the shared labels that name them, and their environments.
    fn name(&mut self, alerts: &[&Alert], shared: &Kv, group_labels: &Kv) {
        let Some(first) = alerts.first() else { return };
        self.names = values_of(alerts, "alertname", 2);

        let labels = naming(&relevance(first), &Vec::from_iter(shared.iter()), group_labels);
        for NamingLabel { name, value, short, is_essential } in labels {
            self.add(short, is_essential);
            self.labels.push((name.to_owned(), value.to_owned()));
        }

        for environments in environments(alerts, shared) {
            self.add(environments, true);
        }
    }

    /// The names of the labels that `text`, a result of [`Title::within`], shows uncut.
    pub(super) fn labels_in(&self, text: &str) -> Vec<&str> {
        let text = text.to_uppercase();
        let shown = self.labels.iter().filter(|(_, value)| text.contains(&value.to_uppercase()));

        shown.map(|(name, _)| name.as_str()).collect()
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
        let head = format!("{state}{names}");
        let has_head = !state.is_empty() || !self.names.is_empty();
        let colon = if values.is_empty() || !has_head { "" } else { ": " };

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

    #[test]
    fn in_a_thread_only_the_tag_changes() {
        let title = |label, alerts| {
            let group = Group { labels: [label].into_iter().collect(), ..Group::default() };
            thread_title(&Data::new(&group, alerts, ""))
        };
        let by_name = ("alertname", "KubePodCrashLooping");
        let ended = || crash("prod").into_resolved("2026-03-02T03:24:00Z".parse().unwrap());

        for (alerts, tag) in [
            (vec![crash("prod"), crash("a[1]")], "CRITICAL, 2 alerts, prod, a(1)"),
            (vec![ended()], "RESOLVED, prod"),
            (vec![ended().into_catch_up()], "CRITICAL, prod, already resolved"),
        ] {
            assert_eq!(title(by_name, alerts), format!("[{tag}] KubePodCrashLooping"));
        }

        let by_cluster = title(("cluster", "prod"), vec![crash("prod")]);
        assert_eq!(by_cluster, "[CRITICAL, KubePodCrashLooping] prod");
    }

    #[test]
    fn few_alerts_are_named_one_by_one_and_many_together() {
        let alerts = ["prod", "test", "dev", "lab"].map(crash);
        let names = |count| alert_names(&alerts[..count], &Kv::default(), TextLimit::chars(400));
        let name = format!("KubePodCrashLooping: {POD}, orders, postgresql");

        assert_eq!(names(2), format!("{name}, prod; {name}, test"));
        assert_eq!(names(4), format!("{name}, prod, test, dev, lab"));
    }
}
