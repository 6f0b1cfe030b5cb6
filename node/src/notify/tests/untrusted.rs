//! Responses and alerts are not trusted: neither reveals a secret, and neither becomes markup.

use std::sync::Arc;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};

use super::testing::*;
use crate::message::Templates;
use crate::notify::integrations::SAMPLES;
use crate::notify::{Batch, NotifierEnv, report};

const CHATS: [&str; 8] =
    ["discord", "mattermost", "msteams", "rocketchat", "slack", "telegram", "webex", "wechat"];
const MARKUP: &str = "marker <!channel> @here <@all> [text](http://other.example)";

fn batch_with(text: &str) -> Batch {
    let mut alert = alert(text, false);
    alert.labels = [("alertname", text), ("instance", text), (text, "name")].into_iter().collect();
    alert.annotations = [("summary", text)].into_iter().collect();
    alert.generator_url = text.to_owned();
    Batch { alerts: vec![alert.into_fallback(text)], ..firing() }
}

#[track_caller]
fn assert_inert(message: &str) {
    assert!(message.contains("marker"), "{message}");
    for markup in ["<!channel", "@here", "@all>", "](http://other"] {
        assert!(!message.contains(markup), "{markup} in {message}");
    }
}

#[tokio::test]
async fn built_in_chat_texts_take_no_markup_from_alerts() {
    let samples = SAMPLES.iter().copied().flatten();
    for sample in samples.filter(|one| CHATS.iter().any(|chat| one.name.starts_with(chat))) {
        let replies = sample.good.iter().map(|(status, body)| match body.starts_with('{') {
            true => Reply::json(*status, body),
            false => Reply::text(*status, body),
        });
        let service = sample.service(replies.collect(), false).await;

        send(&service.notifier, &batch_with(MARKUP)).await.unwrap();
        assert_inert(&service.server.seen().last().unwrap().json().to_string());
    }
}

#[tokio::test]
async fn replacements_of_failed_and_blank_texts_take_no_markup_either() {
    for template in ["{{ template \"missing\" . }}", " "] {
        let server = Server::start([Reply::text(200, "")]);
        let notifier = server.notifier(&format!(
            "discord_configs:\n- webhook_url: URL\n  title: '{template}'\n  message: '{template}'"
        ));

        assert_inert(&request_of(&notifier, &batch_with(MARKUP), &server).await.json().to_string());
    }
}

#[tokio::test]
async fn own_templates_and_shared_helpers_keep_markup() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, r#"{{ define "__subject" }}{{ .CommonLabels.instance }}{{ end }}"#)
        .unwrap();
    let templates = Arc::new(Templates::load(&[file.path().display().to_string()]).unwrap());

    let server = Server::start([Reply::text(200, "")]);
    let config = r#"discord_configs:
- webhook_url: URL
  content: '{{ .CommonLabels.instance }}'
  message: '{{ template "__text_alert_list" .Alerts }}'"#;
    let notifier =
        notifier_of(&NotifierEnv { templates, ..parts() }, "", &at(config, &server.url("/")));

    let message = request_of(&notifier, &batch_with(MARKUP), &server).await.json();
    assert_eq!(message["content"], MARKUP);
    assert_eq!(message["embeds"][0]["title"], MARKUP);
    assert!(message["embeds"][0]["description"].as_str().unwrap().contains(MARKUP));
}

#[tokio::test]
async fn no_receiver_repeats_a_secret_from_an_error_response() {
    // SNS signs requests, and never sends its secret key.
    for sample in SAMPLES.iter().copied().flatten().filter(|one| one.name != "sns") {
        let words = sample.config.split(|c: char| c.is_whitespace() || "\"',{}".contains(c));
        let secrets = words.map(|word| if word == "URL" { "/SECRET" } else { word });
        let echo = Vec::from_iter(secrets.filter(|word| word.contains("SECRET"))).join(" ");
        let body = serde_json::json!({"description": echo, "message": echo}).to_string();
        let service = sample.service(vec![Reply::json(400, &body)], false).await;

        let error = report(&send(&service.notifier, &firing()).await.unwrap_err());
        assert!(!error.contains("SECRET"), "{}: {error}", sample.name);
    }
}

#[tokio::test]
async fn secrets_of_files_payloads_and_token_servers_are_scrubbed() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "in-file\n").unwrap();
    let tokens = Server::start([Reply::json(200, r#"{"access_token":"fetched"}"#)]);
    let server = Server::start([Reply::text(400, "bad: in-file fetched in-payload")]);
    let notifier = server.notifier(&format!(
        "webhook_configs:
- url: URL
  payload: {{login: {{token: in-payload}}}}
  http_config:
    oauth2: {{client_id: a, client_secret_file: {}, token_url: '{}'}}",
        file.path().display(),
        tokens.url("/")
    ));

    // The second attempt uses the cached token.
    for _ in 0..2 {
        let error = report(&send(&notifier, &firing()).await.unwrap_err());
        assert_eq!(error, "unexpected status code 400: bad: <secret> <secret> <secret>");
    }
}

#[tokio::test]
async fn values_of_variables_are_scrubbed() {
    let document = tocsin_service::yaml::parse_ours("a: ${A}", "file").unwrap();
    let document = document.expand(&|_| Ok("from-variable".to_owned())).unwrap();
    let parts = NotifierEnv { variables: Arc::clone(document.expanded()), ..parts() };
    let server = Server::start([Reply::text(400, "bad from-variable")]);
    let notifier = notifier_of(&parts, "", &at("webhook_configs:\n- url: URL", &server.url("/")));

    let error = report(&send(&notifier, &firing()).await.unwrap_err());
    assert_eq!(error, "unexpected status code 400: bad <secret>");
}

#[tokio::test]
async fn a_mail_server_that_repeats_the_login_reveals_nothing() {
    let listener = tocsin_testkit::async_listener().await;
    let notifier = notifier(&format!(
        "email_configs:\n- {{to: a@b, from: c@d, smarthost: '{}', require_tls: false, \
         auth_username: ann, auth_password: pass-word}}",
        listener.local_addr().unwrap()
    ));
    tokio::spawn(async move {
        let (reader, mut writer) = listener.accept().await?.0.into_split();
        let mut lines = BufReader::new(reader).lines();

        writer.write_all(b"220 ready\r\n").await?;
        lines.next_line().await?;
        writer.write_all(b"250-hello\r\n250 AUTH PLAIN\r\n").await?;
        let login = lines.next_line().await?.unwrap_or_default();
        writer.write_all(format!("535 pass-word in {login}\r\n").as_bytes()).await
    });

    let error = report(&send(&notifier, &firing()).await.unwrap_err());
    assert!(error.contains("535 <secret> in AUTH PLAIN <secret>"), "{error}");
}

#[tokio::test]
async fn a_label_cannot_lead_a_request_out_of_its_directory() {
    for config in [
        "webhook_configs:\n- url: URL/{{ .CommonLabels.instance }}",
        "sns_configs:\n- api_url: URL/{{ .CommonLabels.instance }}\n  topic_arn: t\n  \
         sigv4: {region: r, access_key: a, secret_key: s}",
    ] {
        let server = Server::start([Reply::text(200, "")]);
        let error = send(&server.notifier(config), &batch_with("../admin")).await.unwrap_err();

        assert!(report(&error).contains("leaves its configured directory"), "{error}");
        assert!(!error.retry() && server.seen().is_empty());
    }
}
