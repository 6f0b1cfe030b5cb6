//! Rehearsals and dry runs of every kind of integration.

use std::collections::BTreeSet;

use super::testing::*;
use crate::client::report;
use crate::notify::{KINDS, NotifierEnv, Purpose};

/// A kind, its settings, the key of `TEMPLATE`, a valid value for it, and a valid content of `FILE`.
/// Without a key, all templates of the kind are texts, which have a replacement.
const ALL: [(&str, &str, &str, &str, &str); 18] = [
    ("webhook", "url_file: FILE, payload: {a: TEMPLATE}", "payload", "a", "URL"),
    (
        "email",
        "to: TEMPLATE, from: a@x.org, smarthost: 'HOST', auth_username: u, auth_password_file: FILE",
        "to",
        "b@x.org",
        "key",
    ),
    ("pagerduty", "url: URL, routing_key: TEMPLATE, AUTH", "routing_key", "a", "key"),
    (
        "opsgenie",
        "api_url: URL, api_key_file: FILE, responders: [{name: TEMPLATE, type: team}]",
        "responders",
        "a",
        "key",
    ),
    (
        "wechat",
        "api_url: URL, api_secret_file: FILE, corp_id: c, to_user: TEMPLATE",
        "to_user",
        "a",
        "key",
    ),
    ("slack", "api_url_file: FILE, channel: TEMPLATE", "channel", "a", "URL"),
    (
        "victorops",
        "api_url: URL, api_key_file: FILE, routing_key: TEMPLATE",
        "routing_key",
        "a",
        "key",
    ),
    (
        "pushover",
        "token_file: FILE, user_key: TEMPLATE, http_config: {proxy_url: URL}",
        "user_key",
        "a",
        "key",
    ),
    (
        "sns",
        "api_url: URL, sigv4: {region: r, access_key: a, secret_key: s}, topic_arn: TEMPLATE, \
         http_config: {tls_config: {ca_file: FILE}}",
        "topic_arn",
        "a",
        "PEM",
    ),
    ("telegram", "api_url: URL, bot_token: t, chat_id_file: FILE, message: TEMPLATE", "", "a", "7"),
    ("discord", "webhook_url_file: FILE, message: TEMPLATE", "", "a", "URL"),
    ("webex", "api_url: URL, room_id: TEMPLATE, AUTH", "room_id", "a", "key"),
    ("msteams", "webhook_url_file: FILE, text: TEMPLATE", "", "a", "URL"),
    ("msteamsv2", "webhook_url_file: FILE, text: TEMPLATE", "", "a", "URL"),
    (
        "jira",
        "api_url: URL, project: p, issue_type: t, fields: {a: TEMPLATE}, AUTH",
        "fields",
        "a",
        "key",
    ),
    (
        "incidentio",
        "url_file: FILE, alert_source_token: t, metadata: {a: TEMPLATE}",
        "metadata",
        "a",
        "URL",
    ),
    (
        "rocketchat",
        "api_url: URL, token: t, token_id: i, channel: TEMPLATE, AUTH",
        "channel",
        "a",
        "key",
    ),
    ("mattermost", "webhook_url_file: FILE, channel: TEMPLATE", "channel", "a", "URL"),
];

const UNDEFINED: &str = r#"{{ template "undefined" . }}"#;

struct Stage {
    server: Server,
    file: tempfile::NamedTempFile,
}

impl Stage {
    fn new() -> Self {
        Self { server: Server::start([]), file: tempfile::NamedTempFile::new().unwrap() }
    }

    fn config(&self, kind: &str, settings: &str, template: &str, secret: &str) -> String {
        let url = self.server.url("/");
        let secret = match secret {
            "PEM" => authority("sns.test", false).ca,
            secret => secret.replace("URL", &url),
        };
        std::fs::write(&self.file, secret).unwrap();

        let settings = settings
            .replace("AUTH", "http_config: {authorization: {credentials_file: FILE}}")
            .replace("URL", &format!("'{url}'"))
            .replace("HOST", url.trim_start_matches("http://").trim_end_matches('/'))
            .replace("TEMPLATE", &format!("'{template}'"))
            .replace("FILE", &self.file.path().display().to_string());
        format!("{kind}_configs: [{{{settings}}}]")
    }
}

async fn objection(config: &str) -> Option<String> {
    notifier(config).rehearse().await.err()
}

#[tokio::test]
async fn every_kind_objects_to_a_broken_template_or_secret_and_connects_to_nothing() {
    assert_eq!(BTreeSet::from(ALL.map(|row| row.0)), KINDS.iter().copied().collect());
    let stage = Stage::new();

    for (kind, settings, key, value, secret) in ALL {
        let config = |template, secret| stage.config(kind, settings, template, secret);
        assert_eq!(objection(&config(value, secret)).await, None, "{kind}");
        assert_eq!(objection(&config("{{ .CommonLabels.to }}", secret)).await, None, "{kind}");

        let broken = objection(&config(UNDEFINED, secret)).await;
        let is_named = |cause: &str| cause.starts_with(key) && cause.contains("not defined");
        assert_eq!(
            broken.as_deref().map(is_named),
            (!key.is_empty()).then_some(true),
            "{kind}: {broken:?}"
        );

        // No URL, header, number or template. A password and a part of a path may be any text.
        let unusable = notifier(&config(value, secret));
        let end: &[u8] = if matches!(kind, "email" | "victorops") { b"\xff" } else { b"\n\x01{{" };
        std::fs::write(&stage.file, [b"CHANGE-ME-4711", end].concat()).unwrap();
        let cause = unusable.rehearse().await.expect_err(kind);
        assert!(!cause.contains("4711"), "{kind}: {cause}");
    }
    assert!(stage.server.seen().is_empty());
}

#[tokio::test]
async fn a_dry_run_builds_the_real_request_and_sends_none() {
    let stage = Stage::new();
    let dry = NotifierEnv { purpose: Purpose::DryRun, ..parts() };

    for (kind, settings, key, value, secret) in ALL {
        let notifier = |value| notifier_of(&dry, "", &stage.config(kind, settings, value, secret));
        send(&notifier(value), &firing()).await.expect(kind);

        match send(&notifier(UNDEFINED), &firing()).await {
            Ok(sent) => assert!(key.is_empty() && !sent.warnings.is_empty(), "{kind}"),
            Err(error) => assert!(report(&error).ends_with(&format!("(in {key})")), "{kind}"),
        }
    }
    assert!(stage.server.seen().is_empty());
}

#[tokio::test]
async fn only_a_failure_for_all_alerts_is_an_objection() {
    for (to, is_objection) in [
        ("a@x.org b@x.org", true),
        (r#"{{ "nobody" }}"#, true),
        ("{{ .Labels.to }}", true),
        (r#"{{ .CommonLabels.to }}{{ template "undefined" . }}"#, true),
        (
            r#"{{ if .CommonLabels.to }}a@x.org{{ else }}{{ template "undefined" . }}{{ end }}"#,
            false,
        ),
        ("{{ with .CommonLabels.to }}{{ . }}{{ end }}", false),
        ("{{ range .Alerts }}{{ .Labels.to }},{{ end }}", false),
        ("{{ $a := 1 }}{{ if .CommonLabels.to }}{{ $a = . }}{{ end }}{{ $a.Receiver }}", false),
        ("{{ (index .Alerts 2).Labels.to }}", false),
        (r#"{{ routeLabels "to" }}"#, false),
    ] {
        let config = format!("email_configs: [{{to: '{to}', from: a@x.org, smarthost: 'x:25'}}]");
        assert_eq!(objection(&config).await.is_some(), is_objection, "{to}");
    }

    for url in [
        "{{ .CommonLabels.url }}",
        "http://{{ .CommonLabels.host }}/",
        "http://x/a/{{ .CommonLabels.b }}",
    ] {
        assert_eq!(objection(&format!("webhook_configs: [{{url: '{url}'}}]")).await, None, "{url}");
    }

    let stage = Stage::new();
    for secret in ["'http://x/{{ .CommonLabels.b }}'", "http://x/{{SECRET4711}}"] {
        let cause =
            objection(&stage.config("webhook", "url_file: FILE", "", secret)).await.unwrap();
        assert!(cause.starts_with("url_file: ") && !cause.contains("4711"), "{cause}");
    }

    let hidden =
        "email_configs: [{to: '{{ .CommonLabels.to }}', from: a@x.org, smarthost: 'x:mail'}]";
    assert_eq!(objection(hidden).await.unwrap(), "smarthost: unknown port; expected host:port");
}

#[tokio::test]
async fn only_a_condition_that_alerts_can_change_excuses_a_template_error() {
    for (template, is_objection) in [
        ("{{ range .Alerts }}BAD{{ end }}", true),
        ("{{ range $i, $a := .Alerts.Firing }}{{ $a.Annotation.x }}{{ end }}", true),
        (r#"{{ range .Alerts }}{{ template "undefined" . }}{{ end }}"#, true),
        ("{{ range .Alerts }}{{ if .Labels.a }}a{{ end }}BAD{{ end }}", true),
        (r#"{{ if eq .Status "firing" }}BAD{{ end }}"#, true),
        (r#"{{ $s := .Status }}{{ if eq $s "resolved" }}{{ else }}BAD{{ end }}"#, true),
        ("{{ if gt (len .Alerts.Firing) 0 }}BAD{{ end }}", true),
        ("{{ $a := .CommonLabels.a }}BAD", true),
        ("{{ $a := 1 }}{{ range .Alerts }}{{ $a = print $a .Annotation.x }}{{ end }}", true),
        (r#"{{ define "a" }}{{ range . }}BAD{{ end }}{{ end }}{{ template "a" .Alerts }}"#, true),
        ("{{ range .Alerts }}{{ if .Labels.severity }}BAD{{ end }}{{ end }}", false),
        ("{{ range .Alerts }}{{ if .Labels.a }}{{ continue }}{{ end }}BAD{{ end }}", false),
        ("{{ range .Alerts }}{{ if .Labels.a }}{{ break }}{{ end }}BAD{{ end }}", false),
        ("{{ range .Alerts }}{{ or .Labels.a .Annotation.x }}{{ end }}", false),
        ("{{ range $i, $a := .Alerts }}{{ if $i }}BAD{{ end }}{{ end }}", false),
        ("{{ if gt (len .Alerts) 1 }}BAD{{ end }}", false),
        ("{{ if .CommonLabels.Status }}{{ else if .Status }}BAD{{ end }}", false),
        ("{{ $a := .CommonLabels.severity }}{{ if $a }}BAD{{ end }}", false),
    ] {
        let text = template.replace("BAD", "{{ .Annotation.x }}");
        let config = format!("webhook_configs: [{{url: 'http://x/', payload: {{a: '{text}'}}}}]");
        assert_eq!(objection(&config).await.is_some(), is_objection, "{template}");
    }
}

#[tokio::test]
async fn the_request_for_a_token_is_built_and_not_sent() {
    let stage = Stage::new();
    let settings = "url: URL, http_config: {oauth2: {client_id: c, token_url: URL, GRANT}}";
    let config = |grant| stage.config("webhook", &settings.replace("GRANT", grant), "", "no key");

    assert_eq!(objection(&config("client_secret_file: FILE")).await, None);
    let jwt = "grant_type: 'urn:ietf:params:oauth:grant-type:jwt-bearer', client_certificate_key_file: FILE";
    assert!(objection(&config(jwt)).await.is_some());
    assert!(stage.server.seen().is_empty());
}

#[test]
fn a_check_warns_without_opening_files() {
    let stage = Stage::new();
    let warnings = |config: &str| checked("", config).rehearse(&parts().templates);

    for (kind, settings, _, value, _) in ALL {
        let config = stage.config(kind, settings, value, "\u{1}{{");
        assert!(warnings(&config).is_empty(), "{kind}");
    }

    let found =
        warnings("email_configs: [{to: a@x.org b@x.org, from: a@x.org, smarthost: 'x:25'}]");
    let expected = "email_configs[0]: no notification will be sent: to: no address at the start of";
    assert!(found.len() == 1 && found[0].headline().contains(expected), "{found:?}");
}
