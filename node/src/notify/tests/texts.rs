//! No receiver loses a message to its own text: failing templates, large groups, truncation.

use serde_json::{Value, json};
use tocsin_service::yaml;
use tocsin_testkit::Smtp;

use crate::config_reader::tree::Tree;
use crate::message::{Alert, FALLBACK_ANNOTATION};
use crate::notify::integrations::SAMPLES;
use crate::notify::support::tree::expand_readable;
use crate::notify::testing::*;
use crate::notify::{Batch, KINDS, NotifierEnv, SendError, Sent, WarningKind};

/// Templated keys of a receiver by their role, as paths between blanks.
struct Keys {
    sample: &'static str,
    bodies: &'static str,
    titles: &'static str,
    optional: &'static str,
    exact: &'static str,
}

const NONE: Keys = Keys { sample: "", bodies: "", titles: "", optional: "", exact: "" };
const RECEIVERS: &[Keys] = &[
    Keys { sample: "discord", bodies: "message", titles: "title content", ..NONE },
    Keys {
        sample: "email",
        bodies: "text html",
        titles: "subject headers.Subject",
        optional: "headers.X-Team",
        exact: "to from headers.Cc",
    },
    Keys { sample: "incidentio", exact: "metadata.team", ..NONE },
    Keys {
        sample: "jira",
        bodies: "description",
        titles: "summary",
        optional: "priority labels.0",
        exact: "project issue_type fields.customfield_1",
    },
    Keys {
        sample: "mattermost",
        bodies: "text props.card attachments.0.text",
        titles: "title pretext fallback footer",
        optional: "color username icon_url icon_emoji author_name title_link priority.priority",
        exact: "channel",
    },
    Keys { sample: "msteams", bodies: "text", titles: "title summary", ..NONE },
    Keys { sample: "msteamsv2", bodies: "text", titles: "title", ..NONE },
    Keys {
        sample: "opsgenie",
        bodies: "description note",
        titles: "message details.k",
        optional: "source tags entity actions priority",
        exact: "api_key responders.0.name",
    },
    Keys {
        sample: "pagerduty v1",
        bodies: "details.firing",
        titles: "description",
        optional: "client client_url",
        exact: "service_key",
    },
    Keys {
        sample: "pagerduty v2",
        bodies: "details.firing",
        titles: "description",
        optional: "client source severity class component group links.0.href images.0.src",
        exact: "routing_key",
    },
    Keys {
        sample: "pushover",
        bodies: "message",
        titles: "title",
        optional: "url url_title sound priority",
        exact: "token user_key device",
    },
    Keys {
        sample: "rocketchat",
        bodies: "text message_text",
        titles: "title",
        optional: "title_link color emoji icon_url image_url thumb_url actions.0.msg",
        exact: "channel",
    },
    Keys {
        sample: "slack",
        bodies: "text message_text",
        titles: "title pretext fallback footer fields.0.title fields.0.value",
        optional: "username color title_link icon_emoji icon_url callback_id actions.0.url",
        exact: "channel",
    },
    Keys {
        sample: "sns",
        bodies: "message",
        titles: "subject",
        exact: "topic_arn attributes.sev",
        ..NONE
    },
    Keys { sample: "telegram", bodies: "message", ..NONE },
    Keys {
        sample: "victorops",
        bodies: "state_message",
        titles: "entity_display_name custom_fields.f",
        optional: "message_type monitoring_tool",
        exact: "routing_key",
    },
    Keys { sample: "webex", bodies: "message", exact: "room_id", ..NONE },
    Keys { sample: "webhook", exact: "url payload.text", ..NONE },
    Keys {
        sample: "wechat",
        bodies: "message",
        exact: "to_user to_party to_tag agent_id corp_id",
        ..NONE
    },
];

const FAILING: &str = r#"{{ slice "PASSWORD" 0 99 }}"#;
/// Passes the output limit with a large group only, and takes little time to do so.
const TOO_LARGE: &str = concat!(
    r#"{{ if gt (len .Alerts) 500 }}{{ $text := printf "%1000s" "" }}"#,
    "{{ range 20 }}{{ $text = print $text $text }}{{ end }}{{ end }}",
    "{{ .Status }} first={{ (index .Alerts 0).Labels.alertname }} kept={{ len .Alerts }}"
);
const EMAIL: &str = "email_configs: [{to: a@x.org, from: b@x.org, require_tls: false}]";

/// A message as the service has got it.
pub(super) struct Received {
    warnings: Vec<WarningKind>,
    pub(super) json: Value,
}

impl Received {
    fn new(sent: &Sent, json: Value) -> Self {
        assert!(!format!("{sent:?} {json}").contains("PASSWORD"), "{sent:?} {json}");
        Self { warnings: sent.warnings.iter().map(|warning| warning.kind).collect(), json }
    }

    /// Whether one text of the message has all these parts.
    pub(super) fn shows(&self, parts: &[&str]) -> bool {
        self.texts().iter().any(|text| parts.iter().all(|part| text.contains(part)))
    }

    pub(super) fn count_in_one_text(&self, part: &str) -> usize {
        self.texts().iter().map(|text| text.matches(part).count()).max().unwrap_or(0)
    }

    pub(super) fn longest_text(&self) -> usize {
        self.texts().iter().map(|text| text.len()).max().unwrap_or(0)
    }

    fn texts(&self) -> Vec<&str> {
        let mut texts = Vec::new();
        let mut values = vec![&self.json];
        while let Some(value) = values.pop() {
            match value {
                Value::String(text) => texts.push(text.as_str()),
                Value::Array(items) => values.extend(items),
                // Alerts as raw JSON are no text for people.
                Value::Object(map) if !map.contains_key("fingerprint") => {
                    values.extend(map.values());
                }
                _ => {}
            }
        }
        texts
    }
}

/// A sample's configuration with other values at these paths.
fn configured(config: &str, changes: &[(&str, Value)]) -> String {
    let document = yaml::parse_untrusted(config).unwrap();
    let mut root = expand_readable(&Tree::of(document.root().unwrap()), &str::to_owned).unwrap();
    let (kind, list) = root.as_object_mut().unwrap().iter_mut().next().unwrap();

    for (path, value) in changes {
        let mut place = &mut list[0];
        for step in path.split('.') {
            if step == "0" && place.is_null() {
                *place = json!([null]);
            }
            place = if step == "0" { &mut place[0] } else { &mut place[step] };
        }
        *place = value.clone();
    }

    // The placeholder of the server's address must stay without quotes.
    let line = |(key, value): (&String, &Value)| match value.as_str() {
        Some(url) if url.contains("URL") => format!("{key}: {url}"),
        _ => format!("{key}: {value}"),
    };
    let lines = Vec::from_iter(list[0].as_object().unwrap().iter().map(line));
    format!("{kind}:\n- {}", lines.join("\n  "))
}

async fn deliver(
    name: &str,
    changes: &[(&str, Value)],
    batch: &Batch,
) -> Result<Received, SendError> {
    deliver_with(&parts(), name, changes, batch).await
}

pub(super) async fn deliver_with(
    parts: &NotifierEnv,
    name: &str,
    changes: &[(&str, Value)],
    batch: &Batch,
) -> Result<Received, SendError> {
    if name == "email" {
        let mut server = Smtp::start(&[]);
        let global = format!("smtp_smarthost: 127.0.0.1:{}", server.port);
        let sent = send(&notifier_of(parts, &global, &configured(EMAIL, changes)), batch).await?;

        let mail = server.mail();
        return Ok(Received::new(&sent, json!([mail["subject"], mail["parts"]])));
    }

    let sample = SAMPLES.iter().copied().flatten().find(|sample| sample.name == name).unwrap();
    let config = configured(sample.config, changes).leak();
    let service = Sample { config, ..*sample }.service_with(parts, sample.good(), false).await;
    let sent = send(&service.notifier, batch).await?;

    Ok(Received::new(&sent, content(&service.server.seen().pop().unwrap())))
}

fn each(role: fn(&Keys) -> &'static str) -> impl Iterator<Item = (&'static str, &'static str)> {
    RECEIVERS
        .iter()
        .flat_map(move |keys| role(keys).split_whitespace().map(|key| (keys.sample, key)))
}

/// 600 resolved critical alerts, 600 firing warnings, and last the only firing critical alert.
fn large_group() -> Batch {
    let firing_alert = |name, severity| Alert {
        labels: [("alertname", name), ("severity", severity)].into_iter().collect(),
        ..alert("", false)
    };

    let mut alerts = vec![alert("a:9100", true); 600];
    alerts.extend(vec![firing_alert("Noisy", "warning"); 600]);
    alerts.push(firing_alert("Outage", "critical"));
    Batch { alerts, ..firing() }
}

fn annotated(mut batch: Batch, annotations: &[(&str, &str)]) -> Batch {
    for alert in &mut batch.alerts {
        alert.annotations = annotations.iter().copied().collect();
    }
    batch
}

#[test]
fn the_table_has_every_receiver() {
    for kind in KINDS {
        assert!(RECEIVERS.iter().any(|keys| keys.sample.split(' ').next() == Some(kind)), "{kind}");
    }
}

#[tokio::test]
async fn a_failing_text_is_replaced_by_the_alerts_and_the_error() {
    let title = ["[FIRING:2] DiskFull", "failed: 1:3: error calling slice"];
    let body = [title[0], title[1], "instance=a:9100", "instance=b:9100", "Disk is full"];

    for (keys, parts) in [(each(|keys| keys.titles), &title[..]), (each(|keys| keys.bodies), &body)]
    {
        for (name, key) in keys {
            let got = deliver(name, &[(key, json!(FAILING))], &firing()).await.unwrap();

            assert!(got.shows(parts), "{name} {key}: {}", got.json);
            assert_eq!(got.warnings, [WarningKind::Template], "{name} {key}");
        }
    }
}

#[test]
fn the_preview_has_every_text_and_no_destination() {
    let is_shown = |name: &str, key: &str| {
        let sample = SAMPLES.iter().copied().flatten().find(|sample| sample.name == name);
        let template = json!("http://{{ len .Alerts }}.marked");
        let config = configured(sample.map_or(EMAIL, |sample| sample.config), &[(key, template)]);
        let smarthost = if name == "email" { "\n  smarthost: 127.0.0.1:1" } else { "" };

        let settings = integration("", &at(&(config + smarthost), "http://127.0.0.1:1"));
        let fields = settings.render("all", &context(), &firing(), &parts(), &|_| false).fields;
        fields.iter().any(|field| field.text == "http://2.marked")
    };

    for (name, key) in each(|keys| keys.titles).chain(each(|keys| keys.bodies)) {
        assert!(is_shown(name, key), "{name} {key}");
    }
    for (name, key) in each(|keys| keys.exact) {
        let is_payload =
            ["payload.", "fields.", "metadata."].iter().any(|path| key.starts_with(path));
        assert_eq!(is_shown(name, key), is_payload, "{name} {key}");
    }
}

#[tokio::test]
async fn a_failing_optional_value_is_left_out() {
    for (name, key) in each(|keys| keys.optional) {
        let got = deliver(name, &[(key, json!(FAILING))], &firing()).await.unwrap();

        assert!(got.shows(&["DiskFull"]) && !got.shows(&["slice"]), "{name} {key}: {}", got.json);
        assert_eq!(got.warnings, [WarningKind::Template], "{name} {key}");
    }
}

#[tokio::test]
async fn destinations_keys_and_payloads_are_never_guessed() {
    for (name, key) in each(|keys| keys.exact) {
        let error = deliver(name, &[(key, json!(FAILING))], &firing()).await.err();

        let error = error.unwrap_or_else(|| panic!("{name} {key} was sent"));
        assert!(!error.retry() && error.to_string().contains("slice"), "{name} {key}: {error}");
    }
}

#[tokio::test]
async fn a_group_too_large_to_render_keeps_its_most_severe_alerts() {
    let batch = large_group();
    for (name, key) in each(|keys| keys.bodies).chain(each(|keys| keys.titles)) {
        let got = deliver(name, &[(key, json!(TOO_LARGE))], &batch).await.unwrap();

        let parts = ["701 of 1201 alerts left out", "firing first=Outage kept=500"];
        assert!(got.shows(&parts), "{name} {key}");
        assert_eq!(got.warnings, [WarningKind::Truncated], "{name} {key}");
    }
}

#[tokio::test]
async fn large_alerts_are_truncated_by_their_size() {
    let mut batch = annotated(large_group(), &[("trace", &"x".repeat(100_000))]);
    batch.alerts.drain(..900);

    let got = deliver("discord", &[], &batch).await.unwrap();
    assert!(got.shows(&["299 of 301 alerts left out", "alertname = Outage"]), "{}", got.json);

    let got = deliver("incidentio", &[], &batch).await.unwrap();
    assert_eq!(got.json["alerts"][0]["labels"]["alertname"], "Outage");
    assert_eq!(got.warnings, [WarningKind::Truncated]);
}

#[tokio::test]
async fn a_text_that_no_truncation_saves_is_replaced() {
    let template = TOO_LARGE.replace("500", "0");
    let got = deliver("slack", &[("text", json!(template))], &large_group()).await.unwrap();

    let list = "1181 of 1201 alerts left out\n- [firing] alertname=Outage";
    assert!(got.shows(&["too large", list]), "{}", got.json);
    assert_eq!(got.warnings, [WarningKind::Template]);
}

#[tokio::test]
async fn max_alerts_never_resolves_a_firing_group() {
    for name in ["webhook", "incidentio"] {
        for (batch, max, status, first) in [
            (large_group(), 2, "firing", "Outage"),
            (large_group(), 601, "firing", "DiskFull"),
            (resolved(), 1, "resolved", "DiskFull"),
        ] {
            let got = deliver(name, &[("max_alerts", json!(max))], &batch).await.unwrap();

            assert_eq!(got.json["status"], status, "{name} {max}");
            assert_eq!(got.json["alerts"][0]["labels"]["alertname"], first, "{name} {max}");
            assert_eq!(got.json["truncatedAlerts"], batch.alerts.len() - max);
            assert_eq!(got.warnings, []);
        }
    }
}

#[tokio::test]
async fn default_and_replacement_texts_say_which_receiver_failed() {
    let sentence = "Receiver x failed: 401";
    let long = "x".repeat(40_000);
    let batch = annotated(firing(), &[("description", &long), (FALLBACK_ANNOTATION, sentence)]);

    for keys in RECEIVERS {
        let got = deliver(keys.sample, &[], &batch).await.unwrap();
        assert!(got.shows(&[sentence]) && got.warnings.is_empty(), "{}", keys.sample);
    }

    for (name, key) in each(|keys| keys.bodies).chain(each(|keys| keys.titles)) {
        let got = deliver(name, &[(key, json!(FAILING))], &batch).await.unwrap();
        assert!(got.shows(&[sentence, "template of "]), "{name} {key}");
    }
}

#[tokio::test]
async fn a_replacement_marks_a_catch_up() {
    let batch = Batch { alerts: vec![alert("a:9100", true).into_catch_up()], ..firing() };
    let got = deliver("slack", &[("text", json!(FAILING))], &batch).await.unwrap();

    assert!(got.shows(&["DiskFull [already resolved]", "- [already resolved at "]), "{}", got.json);
}

#[tokio::test]
async fn a_replacement_is_never_read_as_markup() {
    let batch = annotated(firing(), &[("summary", "<b>_")]);
    for (name, key, setting, expected) in [
        ("email", "html", ("text", json!("")), "&lt;b&gt;_"),
        ("pushover", "message", ("html", json!(true)), "&lt;b&gt;_"),
        ("telegram", "message", ("parse_mode", json!("HTML")), "<b>_"),
        ("telegram", "message", ("parse_mode", json!("MarkdownV2")), "<b>_"),
    ] {
        let got = deliver(name, &[(key, json!(FAILING)), setting], &batch).await.unwrap();
        assert!(got.shows(&[expected]) && got.json["parse_mode"].is_null(), "{}", got.json);
    }
}
