//! A conversation with every service of `documented.rs`, compared with `golden/services.txt`: good, busy, too large and gone. Also
//! messages that are blank. Mail has a real server, in `email/mod.rs`.

use std::fmt::Write as _;

use serde_json::Value;

use super::documented::documented;
use crate::notify::integrations::SAMPLES;
use crate::notify::testing::*;
use crate::notify::{Batch, SendError, report};

pub(super) fn samples() -> impl Iterator<Item = &'static Sample> {
    SAMPLES.iter().copied().flatten()
}

/// How an attempt ends whose last request gets that answer.
async fn outcome(sample: &Sample, reply: Reply) -> String {
    let service = sample.service(sample.but_last(|_| reply.clone()), false).await;
    match send(&service.notifier, &firing()).await {
        Ok(sent) if sent.missed => "sent to some".to_owned(),
        Ok(_) => "sent".to_owned(),
        Err(error) if error.retry() => {
            let (wait, reason) = (error.retry_after(), error.reason().as_str());
            format!("retry in {wait:?}, {reason}: {}", report(&error))
        }
        Err(error) => format!("final, {}: {}", error.reason().as_str(), report(&error)),
    }
}

/// The lengths of the texts of a storm, each of which is cut, says so and names the alerts.
async fn too_large(name: &str) -> String {
    let service = documented(name);
    let all = "{{ range .Alerts }}{{ .Annotations.summary }}{{ end }}";
    let json = request(name, service.long_keys, all, &storm()).await;
    let whole = json.to_string();
    assert!(whole.contains("DiskFull") && whole.contains("HostDown"), "{name}");
    let mut lengths = String::new();
    for (pointer, length, max) in service.limits {
        let text = json.pointer(pointer).and_then(Value::as_str).unwrap();
        assert!(length(text) <= max, "{name} {pointer}: {}", length(text));
        let (_, note) = text.rsplit_once('…').unwrap_or_else(|| panic!("{name} {pointer}"));
        assert!(note.ends_with("[FIRING:600] DiskFull, HostDown"), "{name} {pointer}: {note}");
        let _ = write!(lengths, ", {pointer} {} of {max}", length(text));
    }
    format!("sent{lengths}")
}

#[tokio::test]
async fn every_service_is_good_busy_or_gone_and_takes_a_storm() {
    let mut table = String::new();
    for sample in samples() {
        let service = documented(sample.name);
        let _ = writeln!(table, "{}", sample.name);
        let _ = writeln!(table, "  good: {}", outcome(sample, service.good).await);
        let _ = writeln!(table, "  busy: {}", outcome(sample, service.busy).await);
        let _ = writeln!(table, "  too large: {}", too_large(sample.name).await);
        let _ = writeln!(table, "  gone: {}", outcome(sample, service.gone).await);
    }
    expect_test::expect_file!["../golden/services.txt"].assert_eq(&table);
}

#[tokio::test]
async fn every_service_names_refused_credentials() {
    let own_ways = [
        ("pushover", Reply::json(400, r#"{"token":"invalid","status":0}"#)),
        ("pagerduty v2", Reply::text(400, "Invalid routing key")),
        ("telegram", Reply::json(404, r#"{"ok":false,"error_code":404}"#)),
    ];
    let by_status = samples().map(|sample| (sample.name, Reply::text(401, "Unauthorized")));

    for (name, reply) in by_status.chain(own_ways) {
        let sample = samples().find(|sample| sample.name == name).unwrap();
        let outcome = outcome(sample, reply).await;
        assert!(outcome.contains("authError"), "{name}: {outcome}");
    }
}

#[tokio::test]
async fn a_spent_quota_at_pushover_is_a_refusal_that_quotes_the_service() {
    let sample = samples().find(|sample| sample.name == "pushover").unwrap();
    let reply = Reply::json(429, r#"{"status":0,"errors":["no messages left"]}"#);
    let service = sample.service(vec![reply], false).await;

    let error = send(&service.notifier, &firing()).await.unwrap_err();
    assert!(error.is_refusal() && !error.retry() && !error.is_rate_limit(), "{error:?}");
    assert!(!error.may_depend_on_content(), "{error:?}");
    assert!(error.to_string().contains("no messages left"), "{error:?}");
}

#[tokio::test]
async fn the_next_group_waits_for_a_busy_service_and_not_for_one_that_is_gone() {
    for sample in samples() {
        let (name, documented) = (sample.name, documented(sample.name));
        // A proxy may name a time where the service does not.
        let busy = documented.busy.with_header("Retry-After", "600");
        for (reply, waits) in [(busy, name != "pushover"), (documented.gone, false)] {
            let service = sample.service(sample.but_last(|_| reply.clone()), false).await;
            let error = send(&service.notifier, &firing()).await.unwrap_err();
            let seconds = match name {
                _ if !waits => 0,
                "discord" => 59,
                "rocketchat" => 45,
                _ => 600,
            };
            assert_eq!(error.retry_after().as_secs(), seconds, "{name}");
            let before = service.server.seen().len();
            send(&service.notifier, &firing()).await.unwrap_err();
            assert_eq!(service.server.seen().len() == before, waits, "{name}");
        }
    }
}

#[tokio::test]
async fn a_wait_holds_up_other_receivers_only_at_the_same_destination() {
    for config in [
        "webhook_configs: [{url: URL/NAME}]",
        "webhook_configs: [{url: URL, http_config: {authorization: {credentials: NAME}}}]",
        "pagerduty_configs: [{url: URL, routing_key: NAME}]",
        "opsgenie_configs: [{api_url: URL, api_key: NAME}]",
        "slack_configs: [{api_url: URL, channel: NAME}]",
        "telegram_configs: [{api_url: URL, bot_token: t, chat_id: NAME}]",
    ] {
        let (server, parts) = (Server::start([documented("webhook").busy]), parts());
        for (name, waits) in [("1", false), ("1", true), ("2", false)] {
            let config = at(config, &server.url("")).replace("NAME", name);
            let error = send(&notifier_of(&parts, "", &config), &firing()).await.unwrap_err();
            assert_eq!(matches!(error, SendError::Waiting(_)), waits, "{config}");
        }
    }
}

/// The last request of a sample in which these keys have that template, with its form or query as JSON.
async fn request(name: &str, keys: &str, template: &str, batch: &Batch) -> Value {
    let sample = samples().find(|sample| sample.name == name).unwrap();
    let keys: String =
        keys.split_whitespace().map(|key| format!("{key}: '{template}'\n  ")).collect();
    let config = sample.config.replacen("- ", &format!("- {keys}"), 1).leak();
    let answers = sample.but_last(|_| documented(name).good);
    let service = Sample { config, ..*sample }.service(answers, false).await;
    send(&service.notifier, batch).await.unwrap();
    let seen = service.server.seen().pop().unwrap();
    assert!(seen.line.len() < 8 << 10, "{name}");
    assert!(seen.body.len() <= documented(name).body_max, "{name}: {}", seen.body.len());
    content(&seen)
}

#[tokio::test]
async fn required_fields_are_never_blank() {
    let headline = Some("[FIRING:2] DiskFull");
    for (name, keys, pointer, expected) in [
        ("discord", "title message", "/embeds/0/title", headline),
        ("jira", "summary", "/fields/summary", headline),
        ("jira", "priority", "/fields/priority", None),
        ("msteams", "summary text", "/text", headline),
        ("msteamsv2", "title text", "/attachments/0/content/body/0/text", headline),
        ("mattermost", "title", "/attachments/0/title", headline),
        ("rocketchat", "title", "/attachments/0/title", headline),
        ("slack", "title", "/attachments/0/title", headline),
        ("opsgenie", "message", "/message", headline),
        ("pagerduty v1", "description", "/description", headline),
        ("pagerduty v2", "description", "/payload/summary", headline),
        ("pagerduty v2", "source", "/payload/source", Some("http://am.example.org:9093")),
        ("pagerduty v2", "severity", "/payload/severity", Some("critical")),
        ("pushover", "message", "/message", Some("(no details)")),
        ("sns", "message", "/Message", headline),
        ("sns", "subject", "/Subject", None),
        ("telegram", "message", "/text", headline),
        ("victorops", "message_type", "/message_type", Some("CRITICAL")),
        ("webex", "message", "/markdown", headline),
        ("wechat", "message", "/text/content", headline),
    ] {
        let json = request(name, keys, "{{ .CommonLabels.instance }} ", &firing()).await;
        assert_eq!(json.pointer(pointer), expected.map(Value::from).as_ref(), "{name} {keys}");
    }
}

#[tokio::test]
async fn a_failure_inside_a_200_is_a_failure() {
    for (name, body) in [
        ("pushover", r#"{"status":0}"#),
        ("rocketchat", r#"{"success":false}"#),
        ("slack", r#"{"ok":false}"#),
        ("telegram", r#"{"ok":false}"#),
        ("victorops", r#"{"result":"failure"}"#),
        ("wechat", r#"{"errcode":81013}"#),
    ] {
        let sample = samples().find(|sample| sample.name == name).unwrap();
        assert_ne!(outcome(sample, Reply::json(200, body)).await, "sent", "{name}");
    }
}

#[tokio::test]
async fn no_service_counts_a_message_as_sent_that_a_redirect_has_dropped() {
    for sample in samples() {
        for (status, is_sent) in [(301, true), (302, false), (307, true)] {
            let mut answers = sample.but_last(|_| Reply::redirect(status, "/SECRET/moved"));
            answers.extend(sample.good().pop());
            let service = sample.service(answers, false).await;

            let result = send(&service.notifier, &firing()).await;

            assert_eq!(result.is_ok(), is_sent, "{} {status}", sample.name);
            if let Err(error) = result {
                assert!(!error.retry() && !report(&error).contains("SECRET"), "{error:?}");
            }
        }
    }
}
