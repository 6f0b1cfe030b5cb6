//! The texts of `--notify.style=readable`. Their length is bounded, whatever the number of alerts.

use std::iter::successors;

use askama::Template;
use jiff::Timestamp;
use jiff::tz::TimeZone;
use tocsin_core::time;

use super::cut::{TextLimit, short_line};
use super::differences::{in_order, relevance, shared_labels};
use super::distinct_names::Names;
use super::links::Links;
use super::naming::is_about_monitoring;
use super::notice::notice_line;
use super::problems::{AlertLine, Problems, as_past, description, gist};
use super::title::Title;
use super::{Alert, Data, Kv, Markup, is_mild};

/// Only very long essential labels reach this length.
const TITLE_MAX_CHARS: usize = 240;
const LABELS_MAX_CHARS: usize = 400;

/// The parts of a message, as plain text.
pub(crate) struct Readable {
    pub(crate) title: String,
    title_parts: Title,
    is_live: bool,
    is_mild: bool,
    /// The alerts that a follow-up adds.
    news: Option<String>,
    gist: Option<String>,
    problems: Problems,
    period: String,
    /// The resolved alerts of a firing message.
    resolved: Option<String>,
    links: Links,
    /// The line `Labels:`; empty if no labels are left for it.
    labels: String,
    brief_labels: String,
    notice: String,
    /// The notices that [`Readable::title`] lacks.
    notice_beside_title: String,
}

#[derive(Template)]
#[template(path = "email.html")]
struct EmailPage<'a> {
    message: &'a Readable,
}

impl Readable {
    pub(crate) fn new(data: &Data, now: Timestamp, zone: &TimeZone) -> Self {
        // A firing message is about its firing alerts.
        let all = Vec::from_iter(in_order(data.alerts.iter()));
        let (alerts, others): (Vec<&Alert>, Vec<&Alert>) =
            all.iter().partition(|alert| alert.status == data.status);
        let shared = shared_labels(&alerts);

        let title_parts = Title::new(data, &alerts, &shared);
        let title = title_parts.within(TextLimit::chars(TITLE_MAX_CHARS));
        let in_title = title_parts.labels_in(&title);

        let mut names = Names::new(&all);
        let mut problems = Problems::new(&alerts, &shared, &mut names);
        let mut gist = gist(&alerts);
        if !data.is_live() {
            problems.mark_as_past();
            gist = gist.as_deref().map(as_past);
        }

        let mut added = alerts.clone();
        added.retain(|alert| data.situation.added.contains(&alert.fingerprint));

        let notices = || data.notices().into_iter();
        let notice_beside_title = notice_line(notices().filter(|one| !title.contains(&one.mark)));

        Self {
            labels: label_line(shared.iter()),
            brief_labels: brief_label_line(&alerts, &shared, &in_title),
            title,
            title_parts,
            is_live: data.is_live(),
            is_mild: is_mild(&data.alerts),
            news: names.list(&added).map(|list| format!("New: {list}")),
            gist,
            problems,
            period: period(data, &alerts, now, zone),
            resolved: names.list(&others).map(|list| format!("{} resolved: {list}", others.len())),
            links: Links::new(data, &alerts),
            notice: notice_line(notices()),
            notice_beside_title,
        }
    }

    /// The message for a chat that shows [`Readable::title`].
    pub(crate) fn with_brief_labels(self) -> Self {
        Self { labels: self.brief_labels.clone(), ..self }
    }

    /// The title for a service that takes less than [`Readable::title`].
    pub(crate) fn title_within(&self, limit: TextLimit) -> String {
        self.title_parts.within(limit)
    }

    /// Leads to the alerts of the message.
    pub(crate) fn link(&self) -> &str {
        &self.links.main
    }

    /// The title, the notices and what is wrong, for services that show one line.
    pub(crate) fn line(&self) -> String {
        let notice = Some(&self.notice_beside_title).filter(|notice| !notice.is_empty());
        let parts = [Some(&self.title), notice, self.news.as_ref(), self.gist.as_ref()];
        Vec::from_iter(parts.into_iter().flatten().map(String::as_str)).join(" | ")
    }

    /// The notices and the body. Slack folds a text after five lines, so the notices come first.
    pub(crate) fn main_text(&self, markup: Markup) -> String {
        joined([markup.text(&self.notice_beside_title), self.body(markup)], markup)
    }

    pub(crate) fn body(&self, markup: Markup) -> String {
        let story = self.story(&self.problems, markup);
        joined([story, self.links.text(markup), markup.text(&self.labels)], markup)
    }

    /// Cut forms of the body, the best first. The labels go, then texts get shorter, and then
    /// lines go. A link goes only if it leaves no room for a single line.
    pub(crate) fn cut_bodies(&self, markup: Markup) -> impl Iterator<Item = String> {
        successors(Some(self.links.clone()), Links::fewer).flat_map(move |links| {
            successors(Some(self.problems.clone()), Problems::shorter).map(move |problems| {
                joined([self.story(&problems, markup), links.text(markup)], markup)
            })
        })
    }

    /// The notices and the body as plain text, for a custom payload.
    pub(super) fn text_within(&self, limit: TextLimit) -> String {
        let plain = Markup::default();
        let with_notice = |body| joined([self.notice.clone(), body], plain);
        let bodies = [self.body(plain)].into_iter().chain(self.cut_bodies(plain));

        bodies.map(with_notice).find(|text| limit.fits(text)).unwrap_or_else(|| {
            let link = format!("\n{}", plain.link(self.links.main_label, self.link()));
            limit.cut(&with_notice(self.body(plain)), &link)
        })
    }

    fn story(&self, problems: &Problems, markup: Markup) -> String {
        let list = |items: &[String]| {
            Vec::from_iter(items.iter().map(|item| format!("- {}", markup.text(item)))).join("\n")
        };

        let texts = self.news.iter().chain(&problems.texts).flat_map(|text| text.lines());
        let mut blocks = Vec::from_iter(texts.map(|line| markup.text(line)));

        blocks.push(list(&Vec::from_iter(problems.lines.iter().map(AlertLine::joined))));
        if problems.dropped > 0 {
            blocks.push(format!("and {} more", problems.dropped));
        }

        blocks.push(markup.text(&self.period));
        blocks.push(list(&problems.by_label));
        blocks.extend(self.resolved.iter().map(|line| markup.text(line)));
        joined(blocks, markup)
    }

    /// The HTML part of an email.
    pub(crate) fn page(&self) -> String {
        // Writing to a string does not fail.
        EmailPage { message: self }.render().unwrap_or_default()
    }
}

fn joined(blocks: impl IntoIterator<Item = String>, markup: Markup) -> String {
    Vec::from_iter(blocks.into_iter().filter(|block| !block.is_empty())).join(markup.line_break())
}

fn label_line<'a>(labels: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let pairs = Vec::from_iter(labels.map(|(name, value)| format!("{name}={value}")));
    if pairs.is_empty() {
        return String::new();
    }

    format!("Labels: {}", short_line(&pairs.join(", "), LABELS_MAX_CHARS))
}

/// Omits the labels of the title and of the monitoring, unless an alert has nothing but labels.
fn brief_label_line(alerts: &[&Alert], shared: &Kv, in_title: &[&str]) -> String {
    let have_texts = alerts.iter().all(|alert| description(alert).is_some());
    let Some(first) = alerts.first().filter(|_| have_texts) else {
        return label_line(shared.iter());
    };

    let relevance = relevance(first);
    let is_omitted = |name| in_title.contains(&name) || is_about_monitoring(&relevance, name);
    label_line(shared.iter().filter(|(name, _)| !is_omitted(*name)))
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::message::{ALREADY_RESOLVED, AlertStatus, Dialect, Group, Situation};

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
        let news = "New: Lag, pg-6, warning; Lag, pg-5, warning; Lag, pg-4, warning and 2 more";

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
        let body = two.body(Markup::default());
        assert!(body.starts_with("- db: db has stopped.\n- web: web has stopped.\n"), "{body}");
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

    fn alert(labels: &str, text: &str) -> Alert {
        Alert {
            labels: labels.split(' ').filter_map(|pair| pair.split_once('=')).collect(),
            annotations: [("description", text)].into_iter().collect(),
            ..disk(1, false)
        }
    }

    fn message_of(alerts: impl IntoIterator<Item = Alert>) -> Readable {
        read(&Data::new(&Group::default(), Vec::from_iter(alerts), ""))
    }

    /// Compares the lines above the period.
    #[track_caller]
    fn check_lines(alerts: &[(&str, &str)], expected: &[&str]) {
        let message = message_of(alerts.iter().map(|(labels, text)| alert(labels, text)));
        let body = message.body(Markup::default());

        let lines = body.lines().take_while(|line| !line.starts_with("Firing since"));
        assert_eq!(Vec::from_iter(lines), expected);
    }

    #[test]
    fn ten_alerts_get_a_line_each_and_eleven_are_summarised() {
        for (count, lines) in [(10, 10), (11, 0)] {
            let message = message_of((0..count).map(|host| disk(host, false)));

            for text in [message.body(Markup::default()), message.page()] {
                assert_eq!(text.matches("has only 3 %").count(), lines, "{text}");
                assert_eq!(text.contains("worker-02 and 8 more"), lines == 0, "{text}");
            }
        }
    }

    #[test]
    fn lines_tell_alerts_apart_and_the_most_severe_is_first() {
        check_lines(
            &[
                ("alertname=Lag host=db-1 env=test severity=warning", "Slow"),
                ("alertname=Down host=db-2 env=prod severity=critical", "Gone"),
            ],
            &["- Down, db-2, prod, critical: Gone", "- Lag, db-1, test, warning: Slow"],
        );
        check_lines(&[("shard=1", "Slow"), ("shard=2", "")], &["- shard=1: Slow", "- shard=2"]);
        check_lines(
            &[("host=db prometheus=p1", "Slow"), ("host=db", "Gone")],
            &["- prometheus=p1: Slow", "- without prometheus: Gone"],
        );
    }

    fn ended(alert: Alert) -> Alert {
        alert.into_resolved("2026-03-02T03:24:00Z".parse().unwrap())
    }

    #[test]
    fn a_resolved_alert_is_told_from_those_that_still_fire() {
        let disk = |labels: &str| alert(labels, &format!("The disk with {labels} is full."));
        let alerts = [
            ended(disk("instance=db-1 mountpoint=/var")),
            disk("instance=db-1 mountpoint=/data"),
            disk("instance=db-2 mountpoint=/data"),
        ];

        let body = message_of(alerts).body(Markup::default());
        assert!(body.starts_with("- db-1, /data: "), "{body}");
        assert!(body.contains("\n1 resolved: db-1, /var\n"), "{body}");
    }

    #[test]
    fn a_resolved_message_marks_its_texts_as_past() {
        let body = |texts: [&str; 2]| {
            let alerts = [alert("host=x", texts[0]), alert("host=y", texts[1])];
            message_of(alerts.map(ended)).body(Markup::default())
        };

        assert!(body(["Full", "Full"]).starts_with("While firing: Full\n- x\n"));
        assert!(body(["Full", "Slow"]).starts_with("While firing:\n- x: Full\n"));
        assert!(body(["", ""]).starts_with("- x\n"));

        let line = message_of([ended(alert("host=x", "Full"))]).line();
        assert_eq!(line, "[RESOLVED]: x | While firing: Full");
    }

    #[test]
    fn a_notice_counts_the_alerts_that_have_expired() {
        let notice = |hosts: usize, expired: usize| {
            let alerts = Vec::from_iter((0..hosts).map(|host| disk(host, true)));
            let expired = alerts[..expired].iter().map(|one| one.fingerprint.clone()).collect();

            let mut data = Data::new(&Group::default(), alerts, "");
            data.situation = Situation { expired, ..Situation::default() }.into();
            read(&data).notice
        };

        assert_eq!(notice(3, 0), "");
        assert_eq!(notice(1, 1), "expired because its source stopped sending it");
        assert_eq!(notice(3, 1), "1 of 3 expired because its source stopped sending it");
        assert_eq!(notice(3, 2), "2 of 3 expired because their source stopped sending them");
    }

    #[test]
    fn the_line_of_an_expired_catch_up_claims_no_recovery() {
        let mut alert = disk(1, false);
        alert.annotations = [(ALREADY_RESOLVED, "2026-03-02T03:24:00Z")].into_iter().collect();
        let expired = [alert.fingerprint.clone()].into();

        let mut data = Data::new(&Group::default(), vec![alert], "");
        data.situation = Situation { expired, ..Situation::default() }.into();

        let line = read(&data).line();
        assert!(line.contains("[already resolved] | expired because its source stopped"), "{line}");
    }

    #[test]
    fn a_shared_text_stands_once() {
        check_lines(&[("host=x", "Full"), ("host=y", "Full")], &["Full", "- x", "- y"]);
        check_lines(
            &[("host=w", "Full"), ("host=x", "Full"), ("host=y", "Slow"), ("host=z", "Full")],
            &["- w: Full", "- x: same as above", "- y: Slow", "- z: same as w"],
        );
    }

    #[test]
    fn a_single_description_keeps_its_line_breaks_and_each_line_is_escaped() {
        let message = message_of([alert("host=db", "Stuck.\r\n\n    1. <b>\n# ```")]);
        let markdown = Markup { dialect: Dialect::Markdown, chat: None };

        assert!(message.body(Markup::default()).starts_with("Stuck.\n1. <b>\n# ```\n"));
        assert!(message.body(markdown).starts_with("Stuck.\n\n1\\. <b>\n\n\\# \\`\\`\\`\n\n"));
        assert!(message.page().contains("Stuck.<br>1. &#60;b&#62;<br># ```"));
        assert!(message.line().ends_with(" | Stuck. 1. <b> # ```"));
    }

    #[test]
    fn a_cut_shortens_texts_before_it_drops_lines() {
        let long = |host: usize| alert(&format!("host=db-{host}"), &host.to_string().repeat(300));
        let message = message_of((0..10).map(long));

        for max in (0..2400).step_by(50) {
            let text = message.text_within(TextLimit::chars(max));
            assert!(text.chars().count() <= max, "{text}");

            let lines = text.matches("- db-").count();
            assert_eq!(lines == 10, max >= 800, "{text}");
            if (200..800).contains(&max) {
                assert!(text.contains(&format!("…\nand {} more\n", 10 - lines)), "{text}");
                assert!(text.ends_with(message.link()), "{text}");
            }
        }
    }

    #[test]
    fn a_link_that_leaves_no_room_for_the_text_is_dropped_whole() {
        let generator_url = format!("http://prom/{}", "q".repeat(230));
        let message = message_of([Alert { generator_url, ..disk(1, false) }]);

        let text = message.text_within(TextLimit::chars(300));
        assert!(text.contains("space left.") && text.contains("Runbook"), "{text}");
        assert!(text.ends_with(message.link()), "{text}");
    }

    #[test]
    fn only_an_alert_with_a_text_gets_brief_labels() {
        let labels = "alertname=Down app=db env=prod host=db-1 job=node-exporter namespace=db \
                      prometheus=k8s severity=page";
        let whole = format!("Labels: {}", labels.replace(' ', ", "));
        let described = message_of([alert(labels, "The host db-1 is gone.")]);

        assert!(described.text_within(TextLimit::NONE).ends_with(&whole));
        assert_eq!(described.with_brief_labels().labels, "Labels: app=db");
        assert_eq!(message_of([alert(labels, "")]).with_brief_labels().labels, whole);
    }

    #[test]
    fn a_static_text_hides_no_label_that_says_what_is_broken() {
        let slow = message_of([alert("endpoint=/checkout service=api", "Latency is high.")]);
        assert_eq!(slow.with_brief_labels().labels, "Labels: endpoint=/checkout");

        for (labels, expected) in [
            ("endpoint=/checkout namespace=shop service=api", "endpoint=/checkout"),
            ("endpoint=checkout service=api", "endpoint=checkout"),
            (
                "instance=10.0.0.7:9121 job=redis_exporter namespace=cache \
                 pod=redis-exporter-abc service=redis-sessions",
                "service=redis-sessions",
            ),
        ] {
            let shown = message_of([alert(labels, "It fails.")]).with_brief_labels().labels;
            assert!(shown.contains(expected), "{labels}: {shown}");
        }

        let labels = ["code=500 path=/pay service=api", "code=404 path=/icon service=web"];
        let body = message_of(labels.map(|one| alert(one, "It fails."))).body(Markup::default());
        assert!(body.contains("code=500") && body.contains("code=404"), "{body}");
    }

    #[test]
    fn a_title_names_all_environments_also_when_it_is_cut() {
        let down = |env| alert(&format!("alertname=Down host=db-1 pod=pg zone=z1 {env}"), "");
        let message = message_of(["cluster=prod", "cluster=test", ""].map(down));

        for title in [message.title_within(TextLimit::chars(53)), message.title] {
            assert!(title.ends_with(", prod, test, other"), "{title}");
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
