//! *Routes* predicts who would be notified, and *History* says what became of each notification.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server, Smtp};

use super::forms::{fire, submit};
use super::ui::start_with;
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::{eventually, from_now};

const SOON: Duration = Duration::from_secs(60);

/// The text that a person reads.
fn text(html: &str) -> String {
    let pieces = html.split('<').map(|piece| piece.split_once('>').map_or(piece, |(_, text)| text));

    Vec::from_iter(String::from_iter(pieces).split_whitespace()).join(" ")
}

/// Whether the answer for these labels is green, and its text.
fn prediction(node: &Node, labels: &str) -> (bool, String) {
    let labels = String::from_iter(url::form_urlencoded::byte_serialize(labels.as_bytes()));
    let page = node.page(&format!("/routes?labels={labels}"));
    let (_, answer) = page.split_once(" id=\"answer\">").unwrap_or_else(|| panic!("{page}"));

    let answer = answer.split("</ul>").next().expect("a list");
    (page.contains("class=\"done\" id=\"answer\""), text(answer))
}

#[test]
fn routes_is_green_only_if_somebody_would_be_notified_now() {
    let sink = Sink::start();
    let config = "
route:
  receiver: ops
  group_by: [alertname]
  routes:
  - {matchers: [team=void], receiver: blackhole}
  - {matchers: [team=night], receiver: night, mute_time_intervals: [always]}
  - {matchers: [team=db], continue: true}
  - {matchers: [team=db], receiver: db, continue: true}
  - {matchers: [team=db], receiver: chief, group_wait: 15m}
inhibit_rules: [{source_matchers: [alertname=Outage], target_matchers: [alertname=Slow]}]
time_intervals: [{name: always, time_intervals: [{}]}]
receivers:
- {name: blackhole}
- {name: ops, webhook_configs: &hook [url: SINK]}
- {name: night, webhook_configs: *hook}
- {name: db, webhook_configs: *hook}
- {name: chief, webhook_configs: *hook}";
    let config = config.replace("SINK", &format!("'{}'", sink.url()));
    let node = start_with(&config, &["--notify.escalation-receiver=chief"], "/-/ready");

    let silence = json!({
        "matchers": [{"name": "rack", "value": "a1", "isRegex": false}],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "ann", "comment": "move",
    });
    assert_eq!(node.post("/api/v2/silences", &silence).status, 200);
    fire(&node, &[json!({"alertname": "Outage"})]);

    let expectations: [(&str, bool, &[&str]); 6] = [
        ("alertname=Full summary=\"disk full\" env=prod", true, &["Goes to ops.", "due in 30"]),
        ("team=db", true, &["Goes to ops and db.", "chief", "15", "unless somebody acknowledges"]),
        ("team=db rack=a1", false, &["Nobody", "silenced", "ann"]),
        ("alertname=Slow", false, &["Nobody", "inhibited", "Outage"]),
        ("team=night", false, &["Nobody", "always"]),
        ("team=void", false, &["Nobody", "no integrations"]),
    ];
    for (labels, is_green, words) in expectations {
        let (shows_green, answer) = prediction(&node, labels);

        assert_eq!(shows_green, is_green, "{labels}: {answer}");
        assert!(words.iter().all(|word| answer.contains(word)), "{labels}: {answer}");
    }
}

#[test]
fn send_test_and_history_are_true_for_mail_slack_and_pagerduty() {
    let mut smtp = Smtp::start(&[]);
    let slack = Server::start([Reply::text(200, "ok")]);
    let pagerduty = Server::start([Reply::text(202, r#"{"status":"success"}"#)]);
    let archived = Server::start([Reply::text(410, "channel_is_archived")]);
    let config = format!(
        "
global: {{smtp_smarthost: '127.0.0.1:{}', smtp_require_tls: false, smtp_from: a@example.org}}
route:
  receiver: all
  group_by: [alertname]
  group_wait: 0s
  routes: [{{matchers: [alertname=Lost], receiver: old}}]
receivers:
- name: all
  email_configs: [to: ops@example.org]
  slack_configs: [{{api_url: '{}', channel: ops}}]
  pagerduty_configs: [{{url: '{}', routing_key: key}}]
- {{name: old, slack_configs: [{{api_url: '{}', channel: old}}]}}",
        smtp.port,
        slack.url("/"),
        pagerduty.url("/"),
        archived.url("/"),
    );
    let node = start_with(&config, &["--web.enable-receiver-test"], "/-/ready");
    let send_test = |receiver| {
        text(&submit(node.port, "/routes?labels=team%3Ddb", &[("receiver", receiver)]).body)
    };

    let page = send_test("all");
    for result in ["delivered email", "delivered slack", "delivered pagerduty", "Goes to all."] {
        assert!(page.contains(result), "{result}: {page}");
    }
    assert!(smtp.mail().to_string().contains("ops@example.org"));
    assert!(slack.count() > 0 && pagerduty.count() > 0);

    let page = send_test("old");
    assert!(page.contains("failed slack") && page.contains("410"), "{page}");
    assert_eq!(node.json("/history?format=json")["outages"], json!([]), "a test is no outage");

    fire(&node, &[json!({"alertname": "Größe"}), json!({"alertname": "Lost"})]);
    let csv = eventually("three deliveries", SOON, || {
        let csv = node.get("/history?format=csv");
        let kinds = ["email", "slack", "pagerduty"];
        kinds.iter().all(|kind| csv.contains(&format!("all by {kind}"))).then_some(csv)
    });
    assert!(csv.starts_with("\u{feff}start,") && csv.contains("Größe"), "{csv}");
    assert!(node.get("/report?format=csv").starts_with('\u{feff}'));

    eventually("the reason beside nobody", SOON, || {
        let page = text(&node.page("/history?filter=Lost"));
        let is_explained = page.contains("the delivery failed") && page.contains("410");
        (page.contains("nobody") && is_explained).then_some(())
    });
    let (is_green, answer) = prediction(&node, "alertname=Lost");
    assert!(!is_green && answer.contains("Goes to old, but deliveries fail"), "{answer}");
}

#[test]
fn history_does_not_call_a_hanging_request_not_due() {
    let hanging = Server::start([Reply::hang()]);
    let config = format!(
        "route: {{receiver: ops, group_wait: 0s, group_interval: 1h}}\n\
         receivers: [{{name: ops, webhook_configs: [url: '{}']}}]",
        hanging.url("/")
    );
    let node = start_with(&config, &[], "/-/ready");

    fire(&node, &[json!({"alertname": "Down"})]);
    eventually("an outage without a certain reason", SOON, || {
        let reason = &node.json("/history?format=json")["outages"][0]["reason"];
        (hanging.count() > 0 && reason == "the reason is not known").then_some(())
    });
}
