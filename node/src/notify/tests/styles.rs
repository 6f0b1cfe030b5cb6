//! Every integration that people read, with Tocsin's notices and in the readable style.

use std::time::Duration;

use serde_json::{Value, json};

use super::testing::*;
use super::texts::{Received, deliver_with};
use crate::message::{Alert, Kv, Situation, Templates};
use crate::notify::{Batch, KINDS, NotifierEnv};
use crate::options::Style;

/// The sample of each integration, and the keys of its texts: the main one first.
const READ_BY_PEOPLE: [(&str, &[&str]); 17] = [
    ("discord", &["message", "title"]),
    ("email", &["html", "text", "subject"]),
    ("jira", &["description", "summary"]),
    ("mattermost", &["text", "title", "fallback", "title_link"]),
    ("msteams", &["text", "title", "summary"]),
    ("msteamsv2", &["text", "title"]),
    ("opsgenie", &["description", "message"]),
    ("pagerduty v1", &["description", "client_url"]),
    ("pagerduty v2", &["description", "client_url"]),
    ("pushover", &["message", "title", "url"]),
    ("rocketchat", &["text", "title", "title_link"]),
    ("slack", &["text", "title", "fallback", "title_link"]),
    ("sns", &["message", "subject"]),
    ("telegram", &["message"]),
    ("victorops", &["state_message", "entity_display_name"]),
    ("webex", &["message"]),
    ("wechat", &["message"]),
];

const OWN: &str = "own text{{ range .Alerts }} {{ .Annotations.summary }}{{ end }}";
const FAILURE: &str = "Receiver db-pager (slack) failed: credentials refused";
const HOSTILE: &str = "marker <!channel> @here <script>x</script> [text](http://other.example)";

fn styled(style: Style) -> NotifierEnv {
    NotifierEnv { style, has_pages: true, ..parts() }
}

fn own(keys: &[&'static str]) -> Vec<(&'static str, Value)> {
    let text = |key: &str| if key.ends_with("link") || key.ends_with("url") { "" } else { OWN };
    keys.iter().map(|key| (*key, json!(text(key)))).collect()
}

async fn received(
    parts: &NotifierEnv,
    name: &str,
    keys: &[(&str, Value)],
    batch: &Batch,
) -> Received {
    deliver_with(parts, name, keys, batch).await.unwrap_or_else(|error| panic!("{name}: {error}"))
}

fn changed(mut batch: Batch, change: impl Fn(Alert) -> Alert) -> Batch {
    batch.alerts = batch.alerts.into_iter().map(change).collect();
    batch
}

fn escalated(batch: Batch) -> Batch {
    let unacknowledged_for = Some(Duration::from_secs(1800));
    Batch { situation: Situation { unacknowledged_for, ..Situation::default() }, ..batch }
}

fn still_acknowledged(owner: &str) -> Batch {
    let situation =
        Situation { acknowledged: 2, owners: [owner.into()].into(), ..Situation::default() };
    Batch { situation, ..resolved() }
}

fn many() -> Batch {
    let alerts = (0..2000).map(|number| alert(&format!("host-{number}:9100"), false));
    Batch { alerts: alerts.collect(), ..firing() }
}

#[test]
fn the_table_has_every_integration_that_people_read() {
    let is_listed = |kind: &&&str| READ_BY_PEOPLE.iter().any(|(name, _)| name.starts_with(**kind));
    let others = Vec::from_iter(KINDS.iter().filter(|kind| !is_listed(kind)));
    assert_eq!(others, [&"webhook", &"incidentio"]);
}

#[tokio::test]
async fn an_own_template_gets_each_fact_once() {
    let parts = styled(Style::Alertmanager);
    let facts = [
        (catch_up(), "already resolved"),
        (changed(firing(), |alert| alert.into_fallback(FAILURE)), FAILURE),
        (escalated(firing()), "escalated: not acknowledged for 30 min"),
    ];

    for (name, keys) in READ_BY_PEOPLE {
        for (batch, fact) in &facts {
            let message = received(&parts, name, &own(keys), batch).await;
            assert!(message.shows(&["own text", fact]), "{name}: {}", message.json);
        }

        let mut telling = own(keys);
        telling[0].1 = json!("{{ .CommonAnnotations.tocsin_fallback }}.");
        let message = received(&parts, name, &telling, &facts[1].0).await;
        assert_eq!(message.count_in_one_text(FAILURE), 1, "{name}: {}", message.json);
    }
}

#[tokio::test]
async fn a_resolution_names_the_acknowledged_alerts_that_still_fire() {
    let fact = "2 acknowledged alerts of this group are still firing (ann)";
    // Jira needs an open issue, and its own tests have one.
    for (name, keys) in READ_BY_PEOPLE.into_iter().filter(|(name, _)| *name != "jira") {
        let message = received(&parts(), name, &own(keys), &still_acknowledged("ann")).await;
        assert!(message.shows(&[fact]), "{name}: {}", message.json);
    }
}

#[tokio::test]
async fn notices_lead_a_readable_text_and_every_text_mentions_an_expiry() {
    let mut batch = still_acknowledged("ann");
    batch.situation.expired.insert(batch.alerts[0].fingerprint.clone());
    let parts = styled(Style::Readable);

    let message = received(&parts, "slack", &[], &batch).await;
    let notices = "2 acknowledged alerts of this group are still firing (ann); \
                   1 of 2 expired because its source stopped sending it";
    let text = message.json["attachments"][0]["text"].as_str().unwrap();
    assert_eq!(text.lines().next(), Some(notices));
    assert_eq!(text.matches("still firing").count(), 1, "{text}");

    let own_texts = own(&["text", "fallback"]);
    for (parts, keys) in [(parts, own_texts), (styled(Style::Alertmanager), Vec::new())] {
        assert!(received(&parts, "slack", &keys, &batch).await.shows(&["stopped sending"]));
    }
}

#[tokio::test]
async fn a_readable_subject_keeps_its_thread() {
    let keys = [("threading", json!({"enabled": true, "thread_by_date": "none"}))];

    for (batch, tag) in [(firing(), "CRITICAL"), (resolved(), "RESOLVED")] {
        let message = received(&styled(Style::Readable), "email", &keys, &batch).await;
        assert!(message.shows(&[&format!("[{tag}, 2 alerts] DiskFull")]), "{}", message.json);
    }
}

#[tokio::test]
async fn facts_and_the_link_survive_a_cut() {
    let summary = "A disk is full. ".repeat(10);
    let long = changed(escalated(many()), |alert| Alert {
        annotations: [("summary", &*summary)].into_iter().collect(),
        ..alert
    });

    for (name, keys) in READ_BY_PEOPLE {
        let message = received(&styled(Style::Readable), name, &own(keys), &long).await;
        assert!(message.shows(&["own text", "escalated: not acknowledged"]), "{name}");
        assert!(message.shows(&["/ack/"]), "{name}");
    }
}

#[tokio::test]
async fn a_cut_of_ten_lines_keeps_notices_news_and_links() {
    let long = |number| Alert {
        annotations: Kv::from_iter([
            ("description", &*format!("{number} {}", "🔥".repeat(300))),
            ("runbook_url", "http://wiki.example/disk"),
        ]),
        fingerprint: format!("{number:016x}"),
        ..alert(&format!("database{number}.frankfurt.internal.example:9100"), false)
    };
    let mut batch = escalated(Batch { alerts: (0..10).map(long).collect(), ..firing() });
    batch.situation.added.insert(batch.alerts[9].fingerprint.clone());

    // PagerDuty shows one line.
    for (name, _) in READ_BY_PEOPLE.into_iter().filter(|(name, _)| !name.starts_with("pagerduty")) {
        let message = received(&styled(Style::Readable), name, &[], &batch).await;
        let kept = ["New: ", "- database0", "wiki.example/disk", "/ack/", "escalated: not"];
        assert!(message.shows(&kept), "{name}: {}", message.json);

        let is_short = ["pushover", "wechat"].contains(&name);
        let end = if is_short { " more\n" } else { "- database9" };
        assert!(message.shows(&[end]), "{name}: {}", message.json);
    }
}

#[tokio::test]
async fn only_chats_with_the_readable_title_omit_its_labels() {
    let parts = styled(Style::Readable);
    let whole = ["Labels: alertname=DiskFull"];

    let mut with_whole_line = Vec::new();
    for (name, _) in READ_BY_PEOPLE {
        if received(&parts, name, &[], &firing()).await.shows(&whole) {
            with_whole_line.push(name);
        }
    }

    assert_eq!(with_whole_line, ["email", "jira", "opsgenie", "pushover", "sns", "victorops"]);
    assert!(received(&parts, "slack", &own(&["title"]), &firing()).await.shows(&whole));
}

#[tokio::test]
async fn a_short_title_keeps_the_subject_and_the_cluster() {
    let pod = "orders-postgresql-primary-7c9f6d5b8-k2x9p";
    let labels = [
        ("alertname", "KubePodCrashLooping"),
        ("cluster", "staging-eu1"),
        ("container", "postgresql-metrics-sidecar-of-orders"),
        ("namespace", "orders"),
        ("pod", pod),
    ];
    let description = format!("orders/{pod} restarts postgresql-metrics-sidecar-of-orders.");
    let crash = changed(firing(), |alert| Alert {
        labels: labels.into_iter().collect(),
        annotations: [("description", &*description)].into_iter().collect(),
        ..alert
    });
    let crash = Batch { alerts: crash.alerts[..1].to_vec(), ..crash };

    let message = received(&styled(Style::Readable), "sns", &[], &crash).await;
    let expected = format!("[FIRING] KubePodCrashLooping: {pod}, orders, staging-eu1");
    assert_eq!(message.json["Subject"], expected);
}

#[tokio::test]
async fn a_json_message_gets_no_footer() {
    let keys = [("message", json!(r#"{"status": "{{ .Status }}"}"#))];
    let message = received(&styled(Style::Readable), "sns", &keys, &escalated(firing())).await;
    assert_eq!(message.json["Message"], r#"{"status": "firing"}"#);
}

#[tokio::test]
async fn readable_messages_say_what_is_wrong_and_stay_short() {
    let bare = changed(firing(), |alert| Alert { annotations: Kv::default(), ..alert });

    for (name, _) in READ_BY_PEOPLE {
        for batch in [firing(), many(), bare.clone()] {
            let message = received(&styled(Style::Readable), name, &[], &batch).await;
            let title = format!("[CRITICAL] DiskFull ({} alerts)", batch.alerts.len());
            assert!(message.shows(&[&title]), "{name}: {}", message.json);
            assert!(message.shows(&["/ack/"]), "{name}: {}", message.json);

            let has_summary = !batch.alerts[0].annotations.is_empty();
            assert_eq!(message.shows(&["Disk is full"]), has_summary, "{name}: {}", message.json);

            let limit = if name == "email" { 4000 } else { 700 };
            assert!(message.longest_text() < limit, "{name}: {}", message.json);
        }
    }
}

#[tokio::test]
async fn alerts_and_owners_never_become_markup() {
    let hostile = changed(firing(), |alert| Alert {
        labels: [("alertname", HOSTILE), (HOSTILE, &alert.fingerprint)].into_iter().collect(),
        annotations: [("summary", HOSTILE), ("runbook_url", "http://a.example/|><!channel>")]
            .into_iter()
            .collect(),
        ..alert
    });

    let forbidden = |name| match name {
        "email" => &["<script"][..],
        "telegram" => &["<script", "@here"],
        "slack" | "discord" | "mattermost" | "msteams" | "msteamsv2" | "rocketchat" | "webex"
        | "wechat" => &["<script", "<!channel", "@here", "](http://other"],
        _ => &[],
    };

    for (name, _) in READ_BY_PEOPLE.into_iter().filter(|(name, _)| !forbidden(name).is_empty()) {
        for batch in [hostile.clone(), still_acknowledged("marker <!channel> @here <script>")] {
            let message = received(&styled(Style::Readable), name, &[], &batch).await;
            assert!(message.shows(&["marker"]), "{name}: {}", message.json);

            // Only the HTML part of an email is markup.
            let part = if name == "email" { "<!DOCTYPE" } else { "" };
            for markup in forbidden(name) {
                assert!(!message.shows(&[part, markup]), "{name}: {markup}: {}", message.json);
            }
        }
    }
}

#[tokio::test]
async fn the_style_leaves_set_keys_and_redefined_defaults_alone() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{{ define "slack.default.text" }}redefined{{ end }}"#).unwrap();
    let templates = Templates::load(&[file.path().display().to_string()]).unwrap().into();
    let parts = NotifierEnv { templates, has_pages: false, ..styled(Style::Readable) };

    let keys = [("title", json!(r#"{{ template "slack.default.title" . }}"#))];
    let message = received(&parts, "slack", &keys, &firing()).await;
    let attachment = &message.json["attachments"][0];

    assert_eq!(attachment["title"], "[FIRING:2] DiskFull (critical)");
    assert_eq!(attachment["text"], "redefined");
    assert_eq!(attachment["fallback"], "[CRITICAL] DiskFull (2 alerts) | Disk is full");
}

#[tokio::test]
async fn every_chat_and_no_other_integration_takes_a_line() {
    let mut chats = Vec::new();
    for sample in crate::notify::integrations::SAMPLES.iter().copied().flatten() {
        let service = sample.service(sample.good(), false).await;
        if !service.notifier.is_chat() {
            continue;
        }

        service.notifier.send_line(&context(), &firing(), "ann @here is on it").await.unwrap();
        let body = service.server.seen().pop().unwrap().body;
        assert!(body.contains("ann @\u{200b}here is on it") && !body.contains("Disk"), "{body}");
        chats.push(service.notifier.kind());
    }

    chats.sort_unstable();
    chats.dedup();
    let expected = "discord mattermost msteams msteamsv2 rocketchat slack telegram webex wechat";
    assert_eq!(chats.join(" "), expected);
}

#[tokio::test]
async fn only_the_readable_style_gives_warnings_their_own_colour() {
    for (name, amber) in [
        ("discord", r#""color":14257668"#),
        ("email", "#d98e04"),
        ("mattermost", r#""color":"warning""#),
        ("msteams", "D98E04"),
        ("msteamsv2", r#""color":"Warning""#),
        ("rocketchat", r#""color":"orange""#),
        ("slack", r#""color":"warning""#),
    ] {
        for (style, severity, expected) in [
            (Style::Readable, "warning", true),
            (Style::Readable, "critical", false),
            (Style::Alertmanager, "warning", false),
        ] {
            let labels = || Kv::from_iter([("alertname", "Lag"), ("severity", severity)]);
            let batch = changed(firing(), |alert| Alert { labels: labels(), ..alert });

            let json = received(&styled(style), name, &[], &batch).await.json.to_string();
            assert_eq!(json.contains(amber), expected, "{name}, {severity}: {json}");
        }
    }
}
