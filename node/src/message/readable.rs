//! The texts of `--notify.style=readable`. Their length does not grow with the number of alerts.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use askama::Template;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::matcher::Matcher;
use tocsin_core::time;
use url::form_urlencoded;

use super::cut::{TextLimit, distinct, is_blank, listed, short_line};
use super::markup::fits_a_message;
use super::naming::suits_a_title;
use super::notice::{ACKNOWLEDGE_LABEL, notice_line};
use super::title::Title;
use super::{Alert, Data, Kv, Markup, Relevance, is_internal, is_mild, is_web, severity_rank};

/// Only very long essential labels reach this length.
const TITLE_MAX_CHARS: usize = 240;
/// Distinct descriptions in one message, and the characters that they share.
const PROBLEMS_MAX: usize = 3;
const PROBLEMS_MAX_CHARS: usize = 600;
/// Up to this many alerts get a line each. More are summarised by label, in as many lines.
const LINES_MAX: usize = 5;
const LINE_MAX_CHARS: usize = 200;
const VALUES_MAX: usize = 3;
const LABELS_MAX_CHARS: usize = 400;
/// Some services cut longer links.
const LINK_MAX_BYTES: usize = 500;
/// A graph's URL holds a whole query. In plain text, a long one would crowd out the message.
const PLAIN_SOURCE_MAX_BYTES: usize = 250;
const EMAIL_SOURCE_MAX_BYTES: usize = 8000;

/// The annotations that say what is wrong, in detail and in short. The first one that is set
/// counts. In `Error`, Grafana says why a rule's query has failed.
const DESCRIPTION_NAMES: [&str; 5] = ["Error", "description", "summary", "message", "title"];
pub(crate) const SUMMARY_NAMES: [&str; 5] = ["summary", "message", "title", "description", "Error"];

/// The parts of a message, as plain text.
pub(crate) struct Readable {
    pub(crate) title: String,
    title_parts: Title,
    is_live: bool,
    is_mild: bool,
    /// The alerts that a follow-up adds.
    news: Option<String>,
    problems: Vec<String>,
    period: String,
    differences: Vec<String>,
    /// The resolved alerts of a firing message.
    resolved: Option<String>,
    references: Vec<(&'static str, String)>,
    /// The graph of the most severe alert that has one.
    source: Option<String>,
    link_label: &'static str,
    /// Leads to the alerts of the message.
    pub(crate) link: String,
    labels: String,
    notice: String,
}

#[derive(Template)]
#[template(path = "email.html")]
struct EmailPage<'a> {
    message: &'a Readable,
}

impl Readable {
    pub(crate) fn new(data: &Data, now: Timestamp, zone: &TimeZone) -> Self {
        // A firing message is about its firing alerts.
        let (alerts, others): (Vec<_>, Vec<_>) =
            in_order(&data.alerts).partition(|alert| alert.status == data.status);
        let shared = shared_labels(&alerts);
        let acknowledge_link = data.acknowledge_link();
        let title_parts = Title::new(data, &alerts, &shared);

        let labels = shared.iter().map(|(name, value)| format!("{name}={value}"));
        Self {
            title: title_parts.within(TextLimit::chars(TITLE_MAX_CHARS)),
            title_parts,
            is_live: data.is_live(),
            is_mild: is_mild(&data.alerts),
            news: news(data, &alerts, &shared),
            problems: problems(&alerts),
            period: period(data, &alerts, now, zone),
            differences: differences(&alerts, &shared),
            resolved: resolved(&others, &shared),
            references: references(&alerts),
            source: source(&alerts),
            link_label: acknowledge_link.map_or("View alerts", |_| ACKNOWLEDGE_LABEL),
            link: acknowledge_link.map_or_else(|| alerts_link(data), str::to_owned),
            labels: short_line(&Vec::from_iter(labels).join(", "), LABELS_MAX_CHARS),
            notice: notice_line(data.notices()),
        }
    }

    /// The title for a service that takes less than [`Readable::title`].
    pub(crate) fn title_within(&self, limit: TextLimit) -> String {
        self.title_parts.within(limit)
    }

    /// The title and what is wrong, for services that show one line.
    pub(crate) fn line(&self) -> String {
        let parts = [Some(&self.title), self.news.as_ref(), self.problems.first()];
        Vec::from_iter(parts.into_iter().flatten().map(String::as_str)).join(" | ")
    }

    pub(crate) fn body(&self, markup: Markup) -> String {
        let mut blocks = [self.story(markup), self.links(markup), self.label_line(markup)].to_vec();
        blocks.retain(|block| !block.is_empty());
        blocks.join(markup.line_break())
    }

    /// The notices and the body as plain text, for a custom payload. The links are cut last.
    pub(super) fn text_within(&self, limit: TextLimit) -> String {
        let plain = Markup::default();
        let links = format!("\n{}", self.links(plain));
        let story = format!("{}\n{}", self.notice, self.story(plain));

        let story = limit.after(&links).cut(story.trim_start(), "");
        let text = format!("{story}{links}\n{}", self.label_line(plain));
        limit.prefix(text.trim_end()).to_owned()
    }

    fn story(&self, markup: Markup) -> String {
        let texts = self.news.iter().chain(&self.problems);
        let mut blocks = Vec::from_iter(texts.map(|text| markup.text(text)));
        blocks.push(markup.text(&self.period));

        let items = self.differences.iter().map(|line| format!("- {}", markup.text(line)));
        blocks.extend(Some(Vec::from_iter(items).join("\n")).filter(|list| !list.is_empty()));
        blocks.extend(self.resolved.iter().map(|line| markup.text(line)));
        blocks.join(markup.line_break())
    }

    fn links(&self, markup: Markup) -> String {
        let references = self.references.iter().map(|(label, url)| markup.link(label, url));
        let links = references.chain([markup.link(self.link_label, &self.link)]);

        // Last, so that a service's limit cuts the source before the other links.
        let source = self.source.iter().filter(|url| {
            url.len() <= PLAIN_SOURCE_MAX_BYTES || (markup.hides_urls() && fits_a_message(url))
        });
        let links = links.chain(source.map(|url| markup.link("Source", url)));

        Vec::from_iter(links).join(markup.link_break())
    }

    fn label_line(&self, markup: Markup) -> String {
        match self.labels.as_str() {
            "" => String::new(),
            labels => markup.text(&format!("Labels: {labels}")),
        }
    }

    /// The HTML part of an email.
    pub(crate) fn page(&self) -> String {
        // Writing to a string does not fail.
        EmailPage { message: self }.render().unwrap_or_default()
    }
}

/// The most severe first, and the newest first within a severity.
fn in_order(alerts: &[Alert]) -> impl Iterator<Item = &Alert> {
    let mut alerts = Vec::from_iter(alerts);
    alerts.sort_by_cached_key(|alert| {
        (severity_rank(alert.labels.get("severity")), Reverse(alert.starts_at.at))
    });
    alerts.into_iter()
}

fn shared_labels(alerts: &[&Alert]) -> Kv {
    let Some((first, others)) = alerts.split_first() else { return Kv::default() };
    let is_shared =
        |(name, value): &(&str, &str)| others.iter().all(|alert| alert.labels.get(name) == *value);
    first.labels.iter().filter(|(name, _)| !is_internal(name)).filter(is_shared).collect()
}

fn relevance(alert: &Alert) -> Relevance<'_> {
    Relevance::of(alert.labels.iter()).with_texts(alert.annotations.iter())
}

/// Such as `New: ReplicaBroken (pg-2)`.
fn news(data: &Data, alerts: &[&Alert], shared: &Kv) -> Option<String> {
    let is_added = |alert: &&&Alert| data.situation.added.contains(&alert.fingerprint);
    let added = Vec::from_iter(alerts.iter().filter(is_added));

    let describe = |alert: &Alert, count| {
        let name = short_line(alert.labels.get("alertname"), 50);
        let relevance = relevance(alert);
        let labels = ranked_labels(alert, shared).into_iter();
        let labels = labels.filter(|(name, _)| suits_a_title(&relevance, name)).take(count);

        match Vec::from_iter(labels.map(|(_, value)| short_line(value, 50))).join(", ") {
            values if values.is_empty() || name.is_empty() => name + &values,
            values => format!("{name} ({values})"),
        }
    };

    // As few labels as tell the alerts apart.
    let texts =
        |count| Vec::from_iter(added.iter().take(VALUES_MAX).map(|alert| describe(alert, count)));
    let are_distinct = |texts: &Vec<String>| BTreeSet::from_iter(texts).len() == texts.len();
    let names =
        (1..=VALUES_MAX).map(texts).find(are_distinct).unwrap_or_else(|| texts(1)).join(", ");

    match added.len().saturating_sub(VALUES_MAX) {
        _ if names.is_empty() => None,
        0 => Some(format!("New: {names}")),
        more => Some(format!("New: {names} and {more} more")),
    }
}

/// The first of the named annotations that is set; else any annotation that is meant for people.
fn problem<'a>(alert: &'a Alert, names: &[&str]) -> Option<&'a str> {
    let named = names.iter().map(|name| alert.annotations.get(name));
    let others = alert.annotations.iter().filter(|(name, text)| {
        !is_internal(name) && !name.starts_with("tocsin_") && text.contains(' ') && !is_web(text)
    });

    named.chain(others.map(|(_, text)| text)).find(|text| !is_blank(text))
}

/// The descriptions; if there are too many, the summaries.
fn problems(alerts: &[&Alert]) -> Vec<String> {
    let texts_by =
        |names: [&str; 5]| distinct(alerts.iter().filter_map(|alert| problem(alert, &names)));

    let mut texts = texts_by(DESCRIPTION_NAMES);
    if texts.len() > PROBLEMS_MAX {
        texts = texts_by(SUMMARY_NAMES);
    }

    let count = texts.len().clamp(1, PROBLEMS_MAX);
    let shown = texts.iter().take(count).map(|text| short_line(text, PROBLEMS_MAX_CHARS / count));
    let more = (texts.len() > count).then(|| format!("and {} more", texts.len() - count));
    shown.chain(more).collect()
}

fn period(data: &Data, alerts: &[&Alert], now: Timestamp, zone: &TimeZone) -> String {
    let start = alerts.iter().map(|alert| alert.starts_at.at).min().unwrap_or(now);
    let since = time_of_day(start, now, zone);

    if data.is_live() {
        return format!("Firing since {since} ({})", time::span(time::since(now, start)));
    }
    match alerts.iter().filter_map(|alert| Some(alert.ends_at?.at)).max() {
        Some(end) => {
            let length = time::span(time::since(end, start));
            format!("Lasted {length}, from {since} to {}", time_of_day(end, now, zone))
        }
        None => format!("Fired at {since}"),
    }
}

/// Such as `03:12 UTC`, with the date unless that is today's.
pub(crate) fn time_of_day(at: Timestamp, now: Timestamp, zone: &TimeZone) -> String {
    let is_today = zone.to_datetime(at).date() == zone.to_datetime(now).date();
    at.to_zoned_datetime(zone.clone())
        .strftime(if is_today { "%H:%M %Z" } else { "%F %H:%M %Z" })
        .to_string()
}

fn own_labels<'a>(alert: &'a Alert, shared: &Kv) -> Vec<(&'a str, &'a str)> {
    let mut labels = Vec::from_iter(alert.labels.iter());
    labels.retain(|(name, value)| !is_internal(name) && shared.get(name) != *value);
    if labels.iter().any(|(name, _)| *name == "pod") {
        labels.retain(|(name, _)| *name != "uid");
    }
    labels
}

fn ranked_labels<'a>(alert: &'a Alert, shared: &Kv) -> Vec<(&'a str, &'a str)> {
    let relevance = relevance(alert);
    let mut labels = own_labels(alert, shared);

    labels.sort_by_cached_key(|(name, _)| relevance.rank(name));
    labels
}

fn differences(alerts: &[&Alert], shared: &Kv) -> Vec<String> {
    if alerts.len() <= LINES_MAX {
        let line = |alert: &&Alert| {
            let labels = ranked_labels(alert, shared).into_iter();
            let labels = labels.map(|(name, value)| format!("{name}={value}"));
            short_line(&Vec::from_iter(labels).join(", "), LINE_MAX_CHARS)
        };
        return alerts.iter().map(line).filter(|line| !line.is_empty()).collect();
    }

    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for (name, value) in alerts.iter().flat_map(|alert| own_labels(alert, shared)) {
        by_name.entry(name).or_default().push(value);
    }

    let relevance = relevance(alerts[0]);
    let mut by_name = Vec::from_iter(by_name);
    by_name.sort_by_cached_key(|(name, _)| relevance.rank(name));

    let line = |(name, values): (&str, Vec<&str>)| {
        let values = listed(distinct(values.into_iter()).into_iter(), VALUES_MAX);
        format!("{}: {values}", short_line(name, 40))
    };
    by_name.into_iter().take(LINES_MAX).map(line).collect()
}

fn resolved(alerts: &[&Alert], shared: &Kv) -> Option<String> {
    let label = |alert: &&Alert| {
        ranked_labels(alert, shared).first().map(|(name, value)| format!("{name}={value}"))
    };
    let names = Vec::from_iter(alerts.iter().filter_map(label));
    let names = listed(distinct(names.iter().map(String::as_str)).into_iter(), VALUES_MAX);

    match (alerts.len(), names.is_empty()) {
        (0, _) => None,
        (count, true) => Some(format!("{count} resolved")),
        (count, false) => Some(format!("{count} resolved: {names}")),
    }
}

/// The runbook and the dashboard of the most severe alert that has one.
fn references(alerts: &[&Alert]) -> Vec<(&'static str, String)> {
    let find = |(label, words): (&'static str, &[&str])| {
        let is_wanted = |(name, url): &(&str, &str)| {
            words.iter().any(|word| name.starts_with(word)) && fits_a_message(url)
        };
        let (_, url) = alerts.iter().find_map(|alert| alert.annotations.iter().find(is_wanted))?;
        Some((label, url.to_owned()))
    };

    let kinds: [(_, &[_]); 2] =
        [("Runbook", &["runbook", "playbook"]), ("Dashboard", &["dashboard", "grafana"])];
    kinds.into_iter().filter_map(find).collect()
}

fn source(alerts: &[&Alert]) -> Option<String> {
    let mut urls = alerts.iter().map(|alert| &alert.generator_url);
    urls.find(|url| url.len() <= EMAIL_SOURCE_MAX_BYTES && is_web(url)).cloned()
}

/// The page of the only alert, or the list of the group's alerts.
fn alerts_link(data: &Data) -> String {
    let base = &data.external_url;
    if let [alert] = &data.alerts[..] {
        return format!("{base}/alerts/{}", alert.fingerprint);
    }

    let page = if data.is_live() { "alerts" } else { "history" };
    let mut link = format!("{base}/{page}?");
    let mut add = |name: &str, value: &str| {
        let pair = format!(
            "{name}={}&",
            String::from_iter(form_urlencoded::byte_serialize(value.as_bytes()))
        );
        if link.len() + pair.len() <= LINK_MAX_BYTES {
            link += &pair;
        }
    };

    if data.is_live() {
        add("receiver", &data.receiver);
    }
    for (name, value) in data.common_labels.iter() {
        if name == "alertname" || data.group_labels.has(name) {
            add("filter", &Matcher::equal(name, value).to_string());
        }
    }
    link.trim_end_matches(['&', '?']).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{AlertStatus, Dialect, Group, Situation};

    fn disk(host: usize, is_resolved: bool) -> Alert {
        let node = format!("worker-{host:02}");
        let instance = format!("{node}:9100");
        let description = format!("/var at {node} has only 3 % of its space left.");
        let labels = [
            ("alertname", "NodeFilesystemAlmostOutOfSpace"),
            ("cluster", "prod"),
            ("instance", &instance),
            ("job", "node-exporter"),
            ("mountpoint", "/var"),
            ("node", &node),
            ("prometheus", "monitoring/k8s"),
            ("severity", "critical"),
        ];
        let annotations = [
            ("dashboard_url", "javascript:alert(1)"),
            ("description", &description),
            ("runbook_url", "https://runbooks.example.com/disk_(full)"),
            ("summary", "A file system is almost full."),
        ];

        Alert {
            status: if is_resolved { AlertStatus::Resolved } else { AlertStatus::Firing },
            labels: labels.into_iter().collect(),
            annotations: annotations.into_iter().collect(),
            starts_at: "2026-03-02T03:12:00Z".parse().unwrap(),
            ends_at: is_resolved.then(|| "2026-03-02T03:24:00Z".parse().unwrap()),
            generator_url: String::new(),
            fingerprint: format!("{host:016x}"),
        }
    }

    #[test]
    fn long_texts_leave_room_for_the_links() {
        let long = |host| Alert {
            annotations: [
                ("description", &*format!("{host}{}", "盘".repeat(300))),
                ("runbook", "http://r"),
            ]
            .into_iter()
            .collect(),
            ..disk(host, false)
        };
        let data = Data::new(&Group::default(), (0..3).map(long).collect(), "");

        let text = Readable::new(&data, Timestamp::UNIX_EPOCH, &TimeZone::UTC)
            .text_within(TextLimit::bytes(1400));
        assert!(text.len() <= 1400 && text.contains("Runbook: http://r\nView alerts: "), "{text}");
    }

    fn read(data: &Data) -> Readable {
        Readable::new(data, Timestamp::UNIX_EPOCH, &TimeZone::UTC)
    }

    #[test]
    fn a_follow_up_names_the_added_alerts_and_keeps_the_most_severe_in_its_title() {
        let warning = |host: usize| Alert {
            labels: [
                ("alertname", "Lag"),
                ("node", &*format!("pg-{host}")),
                ("severity", "warning"),
            ]
            .into_iter()
            .collect(),
            starts_at: format!("2026-03-02T04:0{host}:00Z").parse().unwrap(),
            ..disk(host, false)
        };
        let alerts = Vec::from_iter((1..=6).map(warning).chain([disk(7, false)]));
        let added = alerts[1..6].iter().map(|alert| alert.fingerprint.clone()).collect();

        let mut data = Data::new(&Group::default(), alerts, "");
        assert_eq!(read(&data).news, None);

        data.situation = Situation { added, ..Situation::default() }.into();
        let message = read(&data);
        let news = "New: Lag (pg-6), Lag (pg-5), Lag (pg-4) and 2 more";

        assert!(message.title.starts_with("[CRITICAL] NodeFilesystem"), "{}", message.title);
        for text in [message.body(Markup::default()), message.line(), message.page()] {
            assert!(text.contains(news), "{text}");
        }
    }

    #[test]
    fn an_alert_from_grafana_names_its_rule_and_its_error() {
        let labels = [
            ("__alert_rule_uid__", "ee3n8c"),
            ("alertname", "DatasourceError"),
            ("datasource_uid", "b1x"),
            ("ref_id", "A"),
            ("rulename", "Queue depth"),
        ];
        let annotations = [("Error", "refused"), ("__orgId__", "1"), ("summary", "A long queue")];
        let alert = Alert {
            labels: labels.into_iter().collect(),
            annotations: annotations.into_iter().collect(),
            ..disk(1, false)
        };

        let message = read(&Data::new(&Group::default(), vec![alert], ""));
        assert_eq!(message.line(), "[FIRING] DatasourceError: Queue depth | refused");
        assert!(!message.body(Markup::default()).contains("ee3n8c"));
    }

    #[test]
    fn a_title_names_the_object_and_not_its_exporter() {
        let labels = [
            ("alertname", "JobFailed"),
            ("instance", "10.2.0.4:8080"),
            ("job", "kube-state-metrics"),
            ("job_name", "digest-41"),
            ("namespace", "mail"),
            ("pod", "kube-state-metrics-5c"),
        ];
        let alert = Alert { labels: labels.into_iter().collect(), ..disk(1, false) };

        let message = read(&Data::new(&Group::default(), vec![alert], ""));
        assert_eq!(message.title, "[FIRING] JobFailed: digest-41, mail");
    }

    #[test]
    fn titles_and_lists_begin_with_what_the_description_quotes() {
        let container = |name: &str| Alert {
            labels: [
                ("alertname", "Gone"),
                ("digest", &*format!("9f86d081884c{name}")),
                ("name", name),
            ]
            .into_iter()
            .collect(),
            annotations: [("description", &*format!("{name} has stopped."))].into_iter().collect(),
            ..disk(1, false)
        };

        let one = read(&Data::new(&Group::default(), vec![container("web")], ""));
        assert_eq!(one.title, "[FIRING] Gone: web");

        let two = read(&Data::new(&Group::default(), ["db", "web"].map(container).into(), ""));
        assert_eq!(
            two.differences,
            ["name=db, digest=9f86d081884cdb", "name=web, digest=9f86d081884cweb"]
        );
    }

    #[test]
    fn without_a_telling_quote_a_title_adds_the_likeliest_labels() {
        let labels =
            "alertname=Unit env=prod id=7 instance=a:9100 job=node name=backup state=failed";
        let alert = Alert {
            labels: labels.split(' ').filter_map(|pair| pair.split_once('=')).collect(),
            annotations: [("summary", "It has failed (instance a:9100)")].into_iter().collect(),
            ..disk(1, false)
        };

        let message = read(&Data::new(&Group::default(), vec![alert], ""));
        assert_eq!(message.title, "[FIRING] Unit: a:9100, failed, prod, backup");
    }

    #[test]
    fn the_cluster_displaces_no_quoted_label() {
        let host = "ip-10-120-212-134.eu-central-1.compute.internal:9100";
        let labels = [
            ("alertname", "NodeFilesystemAlmostOutOfSpace"),
            ("cluster", "prod-eu1"),
            ("device", "/dev/nvme1n1"),
            ("instance", host),
            ("mountpoint", "/var/lib/postgresql"),
        ];
        let description = format!("/dev/nvme1n1, mounted on /var/lib/postgresql, at {host}");
        let alert = Alert {
            labels: labels.into_iter().collect(),
            annotations: [("description", &*description)].into_iter().collect(),
            ..disk(1, false)
        };

        let title = read(&Data::new(&Group::default(), vec![alert], "")).title;
        assert!(title.ends_with(":9100, /dev/nvme1n1, /var/lib/postgresql, prod-eu1"), "{title}");
    }

    #[test]
    fn the_graph_is_linked_where_its_url_fits() {
        let slack = Markup { dialect: Dialect::Slack, chat: None };

        for (url, expected) in [
            ("http://prom/graph".to_owned(), [true, true, true]),
            (format!("http://prom/{}", "q".repeat(600)), [true, true, false]),
            (format!("http://prom/{}", "q".repeat(3000)), [true, false, false]),
            ("javascript:alert".to_owned(), [false, false, false]),
        ] {
            let alert = Alert { generator_url: url.clone(), ..disk(1, true) };
            let message = read(&Data::new(&Group::default(), vec![alert], ""));

            let texts = [message.page(), message.body(slack), message.body(Markup::default())];
            assert_eq!(texts.map(|text| text.contains(&url)), expected);
        }
    }

    #[test]
    fn messages_read_as_recorded() {
        let group = Group {
            receiver: "chat".to_owned(),
            labels: [("cluster", "prod")].into_iter().collect(),
            external_url: "https://alerts.example.com".to_owned(),
            ..Group::default()
        };
        let bare = Alert { labels: Kv::default(), annotations: Kv::default(), ..disk(1, false) };
        let cases = [
            (Dialect::Slack, vec![disk(7, false)]),
            (Dialect::Markdown, vec![disk(7, false), disk(8, false), disk(9, true)]),
            (Dialect::Html, vec![disk(7, true), disk(8, true)]),
            (Dialect::Plain, vec![disk(7, true).into_catch_up()]),
            (Dialect::Plain, (0..2000).map(|host| disk(host, false)).collect()),
            (Dialect::Plain, vec![bare]),
        ];

        let now = "2026-03-02T03:26:00Z".parse().unwrap();
        let texts = cases.map(|(dialect, alerts)| {
            let message = Readable::new(&Data::new(&group, alerts, ""), now, &TimeZone::UTC);
            format!("{}\n{}\n", message.title, message.body(Markup { dialect, chat: None }))
        });
        expect_test::expect_file!["golden/readable.txt"].assert_eq(&texts.join("\n=====\n"));
    }
}
