//! Webhooks: upstream's JSON document, or a configured payload.

use std::time::Duration;

use http::Method;
use parking_lot::Mutex;
use serde_json::Value;
use tocsin_core::time;
use tocsin_go::json::{push, push_array, push_labels, push_string};
use tocsin_service::secret::HIDDEN;
use tocsin_service::yaml::without_quoted_tokens;
use url::Url;

use crate::client::{Client, Request, scrub};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Link, Source, of_receiver};
use crate::config_reader::tree::Tree;
use crate::config_reader::{Block, Form};
use crate::message::{Alert, Kv, NO_TIME};
use crate::notify::support::bots::ChatBot;
use crate::notify::support::call::Call;
use crate::notify::support::exact::URL_STAND_IN;
use crate::notify::support::preview::{Previewer, is_secret_name};
use crate::notify::support::{directory, json};
use crate::notify::{
    Address, BuildError, NotifierEnv, Notify, SendError, Sent, is_at, parse_url, secret, some_time,
};

/// Chat services without an integration of their own.
const OTHER_CHATS: [Address; 5] = [
    ("chat.googleapis.com", "/v1/"),
    ("oapi.dingtalk.com", "/robot/"),
    ("open.feishu.cn", "/open-apis/bot/"),
    ("open.larksuite.com", "/open-apis/bot/"),
    ("qyapi.weixin.qq.com", "/cgi-bin/webhook/"),
];

/// Settings of a webhook integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// May be a template.
    pub url: Source,
    /// 0: all.
    pub max_alerts: usize,
    /// Zero: none.
    pub timeout: Duration,
    pub payload: Option<Tree>,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let url = block.own_source("url", "url_file", Form::Text);
    if url.is_none() {
        block.missing_both("url", "url_file");
    }
    check_url(block, &url);
    match &url {
        Source::Inline(_) => block.show("url", HIDDEN),
        Source::File(_) | Source::None => {}
    }
    let file = block.section().text_or("url_file", "");
    block.show("url_file", file);
    let max_alerts = block.count("max_alerts");
    let timeout = block.timeout();
    let payload = block.given("payload").map(|field| Tree::of(field.node()));
    if let Some(payload) = &payload {
        block.show("payload", payload.show());
        block.advise_to_json("payload");
    } else {
        warn_of_chat_service(block, &url);
    }
    Config { url, max_alerts, timeout, payload, http }
}

fn check_url(block: &Block<'_>, url: &Source) {
    let Source::Inline(url) = url else { return };
    let Some(field) = block.given("url") else { return };
    if url.is_hidden() {
        return;
    }
    if url.reveal().contains("{{") {
        if let Err(error) = block.rules.check_template(url.reveal()) {
            field.mistake(without_quoted_tokens(&format!("invalid template syntax: {error}")));
        }
    } else if let Err(message) = Link::parse(url.reveal()) {
        field.mistake(message);
    }

    let is_opsgenie = |url: Url| url.host_str().is_some_and(|host| host.ends_with(".opsgenie.com"));
    if Url::parse(url.reveal()).is_ok_and(is_opsgenie) {
        let hint = "move this heartbeat or webhook to another service";
        block.rules.advise(&field, "Opsgenie's API ends on 5 April 2027", hint);
    }
}

/// Chat services refuse the default document.
fn warn_of_chat_service(block: &Block<'_>, url: &Source) {
    let (Source::Inline(url), Some(field)) = (url, block.given("url")) else { return };
    let Ok(url) = Url::parse(url.reveal()) else { return };

    let hint = match super::kind_at(&url) {
        Some(kind) => format!("use `{kind}_configs`, or add a `payload` in the service's format"),
        None if is_at(&url, &OTHER_CHATS) => "add a `payload` in the service's format".to_owned(),
        None => return,
    };
    field.warn_with_hint("this chat service refuses the webhook's default message", hint);
}

pub(crate) struct Sender {
    config: Config,
    client: Client,
    /// The last text of the address and its URL: it rarely changes, and parsing it costs as much as writing the body.
    last: Mutex<Option<(String, Url)>>,
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let client = parts.client(&config.http)?;
        Ok(Self { config: config.clone(), client, last: Mutex::default() })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        if let Some(payload) = &config.payload {
            texts.tree("payload", payload, Previewer::payload);
        }
    }

    fn timeout(&self) -> Option<Duration> {
        some_time(self.config.timeout)
    }

    /// Posts the document or the configured payload.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let (call, dropped) = call.first(self.config.max_alerts);
        let key = if let Source::File(_) = self.config.url { "url_file" } else { "url" };
        let template = secret(&call.parts.source(&self.config.url, URL_STAND_IN)).await?;
        let of_url = |error: SendError| error.of_secret_template(&self.config.url, &template);

        let url = call.exact_url(key, &template).map_err(of_url)?;
        scrub::note(&url);
        if url.is_empty() {
            return Err(of_url(SendError::invalid("the webhook's URL is empty")));
        }
        let body = match &self.config.payload {
            Some(payload) => {
                let payload = call.tree("payload", payload)?;
                note_credentials(&payload);
                json::body(&payload)?
            }
            None => {
                let acknowledge_url = &call.data.acknowledge_url;
                Document { acknowledge_url, ..Document::new(&call, dropped, "4") }.body()
            }
        };
        let url = self.address(url).map_err(|error| of_url(error.prefixed(key)))?;
        directory::check_template("url", &template, &url)?;

        call.check_wait(&self.client, &url)?;
        let bot = ChatBot::at(&url);
        let request = Request::json(Method::POST, url, body);
        let answer = call.send_within(self.timeout(), &self.client, request).await?;
        bot.map_or_else(|| answer.check(), |bot| bot.check(&answer))?;
        Ok(Sent::default())
    }
}

impl Sender {
    fn address(&self, text: String) -> Result<Url, SendError> {
        let mut last = self.last.lock();
        if let Some((_, url)) = last.as_ref().filter(|(known, _)| *known == text) {
            return Ok(url.clone());
        }
        let url = parse_url(&text)?;
        *last = Some((text, url.clone()));
        Ok(url)
    }
}

/// Some services take their credentials in the payload.
fn note_credentials(payload: &Value) {
    payload.as_array().into_iter().flatten().for_each(note_credentials);

    for (name, value) in payload.as_object().into_iter().flatten() {
        match value {
            Value::String(text) if is_secret_name(name) => scrub::note(text),
            _ => note_credentials(value),
        }
    }
}

/// The document of upstream's webhooks; incident.io has the same with another version.
pub(super) struct Document<'a> {
    receiver: &'a str,
    status: &'static str,
    alerts: &'a [Alert],
    notification_reason: &'static str,
    group_labels: &'a Kv,
    common_labels: &'a Kv,
    common_annotations: &'a Kv,
    route_labels: &'a Kv,
    external_url: &'a str,
    /// Upstream has no such field; left out if empty.
    acknowledge_url: &'a str,
    version: &'static str,
    group_key: &'a str,
    truncated_alerts: usize,
    /// Left out when empty.
    pub(super) metadata: Vec<(&'a str, String)>,
}

impl<'a> Document<'a> {
    /// The document of an attempt from which `dropped` alerts were cut.
    pub(super) fn new(call: &'a Call<'_>, dropped: usize, version: &'static str) -> Self {
        let data = &call.data;
        Self {
            receiver: &data.receiver,
            status: data.status.as_str(),
            alerts: &data.alerts,
            notification_reason: data.reason,
            group_labels: &data.group_labels,
            common_labels: &data.common_labels,
            common_annotations: &data.common_annotations,
            route_labels: &data.route_labels,
            external_url: &data.external_url,
            acknowledge_url: "",
            version,
            group_key: &call.context.group_key,
            truncated_alerts: dropped,
            metadata: Vec::new(),
        }
    }

    /// The JSON, with one line feed at the end.
    pub(super) fn body(&self) -> Vec<u8> {
        // Growing a large buffer would need its memory several times.
        let text_bytes: usize = self.alerts.iter().map(Alert::text_bytes).sum();
        let mut out = Vec::with_capacity(1024 + 512 * self.alerts.len() + text_bytes / 4 * 5);

        push(&mut out, "{\"receiver\":");
        push_string(&mut out, self.receiver);
        push(&mut out, ",\"status\":");
        push_string(&mut out, self.status);
        push(&mut out, ",\"alerts\":");
        push_array(&mut out, self.alerts, push_alert);
        push(&mut out, ",\"notification_reason\":");
        push_string(&mut out, self.notification_reason);
        push(&mut out, ",\"groupLabels\":");
        push_labels(&mut out, self.group_labels.iter());
        push(&mut out, ",\"commonLabels\":");
        push_labels(&mut out, self.common_labels.iter());
        push(&mut out, ",\"commonAnnotations\":");
        push_labels(&mut out, self.common_annotations.iter());
        push(&mut out, ",\"routeLabels\":");
        push_labels(&mut out, self.route_labels.iter());
        push(&mut out, ",\"externalURL\":");
        push_string(&mut out, self.external_url);
        if !self.acknowledge_url.is_empty() {
            push(&mut out, ",\"acknowledgeURL\":");
            push_string(&mut out, self.acknowledge_url);
        }
        push(&mut out, ",\"version\":");
        push_string(&mut out, self.version);
        push(&mut out, ",\"groupKey\":");
        push_string(&mut out, self.group_key);
        push(&mut out, &format!(",\"truncatedAlerts\":{}", self.truncated_alerts));
        if !self.metadata.is_empty() {
            push(&mut out, ",\"metadata\":");
            push_labels(&mut out, self.metadata.iter().map(|(name, text)| (*name, text.as_str())));
        }
        push(&mut out, "}\n");

        // A request may hang for minutes, and is charged only for the length of its body.
        out.shrink_to_fit();
        out
    }

    /// Lists only some of its alerts, and counts the others; status and common labels stay those of all.
    pub(super) fn keep(&mut self, alerts: &'a [Alert], common_annotations: &'a Kv) {
        self.truncated_alerts += self.alerts.len() - alerts.len();
        (self.alerts, self.common_annotations) = (alerts, common_annotations);
    }
}

/// Writes what `Serialize` would, in a quarter of the time.
fn push_alert(out: &mut Vec<u8>, alert: &Alert) {
    push(out, "{\"status\":");
    push_string(out, alert.status.as_str());
    push(out, ",\"labels\":");
    push_labels(out, alert.labels.iter());
    push(out, ",\"annotations\":");
    push_labels(out, alert.annotations.iter());
    push(out, ",\"startsAt\":\"");
    time::push_nanos(out, alert.starts_at);
    push(out, "\",\"endsAt\":\"");
    match alert.ends_at {
        Some(at) => time::push_nanos(out, at),
        None => push(out, NO_TIME),
    }
    push(out, "\",\"generatorURL\":");
    push_string(out, &alert.generator_url);
    push(out, ",\"fingerprint\":");
    push_string(out, &alert.fingerprint);
    out.push(b'}');
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;
    use crate::notify::{Batch, NotifierEnv};

    const CONFIG: &str = r#"webhook_configs:
- url: URL"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("webhook", CONFIG, &[(200, "")])];

    #[tokio::test]
    async fn the_document_is_upstreams() {
        let server = Server::start([Reply::text(200, "")]);
        let seen = request_of(&server.notifier(CONFIG), &firing(), &server).await;
        let expected = concat!(
            r#"{"receiver":"all","status":"firing","alerts":["#,
            r#"{"status":"firing","labels":{"alertname":"DiskFull","instance":"a:9100","severity":"critical"},"#,
            r#""annotations":{"summary":"Disk is full"},"startsAt":"2024-05-01T10:00:00Z","endsAt":"0001-01-01T00:00:00Z","#,
            r#""generatorURL":"http://prom.example.org/g?a=1\u0026b=2","fingerprint":"22b692ed704ee014"},"#,
            r#"{"status":"firing","labels":{"alertname":"DiskFull","instance":"b:9100","severity":"critical"},"#,
            r#""annotations":{"summary":"Disk is full"},"startsAt":"2024-05-01T10:00:00Z","endsAt":"0001-01-01T00:00:00Z","#,
            r#""generatorURL":"http://prom.example.org/g2","fingerprint":"ad1262b589e500a1"}],"#,
            r#""notification_reason":"first notification","groupLabels":{"alertname":"DiskFull"},"#,
            r#""commonLabels":{"alertname":"DiskFull","severity":"critical"},"commonAnnotations":{"summary":"Disk is full"},"#,
            r#""routeLabels":{},"externalURL":"http://am.example.org:9093","version":"4","#,
            r#""groupKey":"{}:{alertname=\"DiskFull\"}","truncatedAlerts":0}"#,
            "\n"
        );
        assert_eq!(seen.body, expected);
        assert!(seen.header("user-agent").starts_with("Alertmanager/0.35.1+tocsin."), "{seen:?}");
    }

    #[tokio::test]
    async fn the_document_offers_a_page_if_people_can_reach_it() {
        let server = Server::start([Reply::text(200, "")]);
        let config = format!("webhook_configs:\n- url: {}\n  max_alerts: 1", server.url("/"));
        let notifier = notifier_of(&NotifierEnv { has_pages: true, ..parts() }, "", &config);
        let resolved_first =
            Batch { alerts: vec![alert("a:9100", true), alert("b:9100", false)], ..firing() };
        for batch in [firing(), resolved_first, resolved()] {
            send(&notifier, &batch).await.unwrap();
        }
        let seen = server.seen();
        let link = r#""externalURL":"http://am.example.org:9093","acknowledgeURL":"http://am.example.org:9093/ack/378e8e978b9ccdc3-18f339d54e0","version":"4""#;
        assert!(seen[0].body.contains(link), "{}", seen[0].body);
        assert!(seen[1].body.contains(link), "one that was cut off fires: {}", seen[1].body);
        assert!(!seen[2].body.contains("acknowledgeURL"), "{}", seen[2].body);
    }

    #[tokio::test]
    async fn a_payload_of_ones_own_takes_the_documents_place() {
        let server = Server::start([Reply::text(200, "")]);
        let notifier = server.notifier(
            "webhook_configs:\n- url: URL\n  payload:\n    count: '{{ len .Alerts }}'\n    s: [\"{{ .Status }}\", true, 1.5]\n    empty: ''\n    obj: '{\"a\": [1, \"{{ .Status }}\"]}'",
        );
        let seen = request_of(&notifier, &firing(), &server).await;
        let expected =
            r#"{"count":2,"empty":null,"obj":{"a":[1,"firing"]},"s":["firing",true,1.5]}"#;
        assert_eq!(seen.body.trim_end(), expected);
    }

    #[tokio::test]
    async fn the_url_is_a_template_and_may_come_from_a_file() {
        let server = Server::start([Reply::text(200, "")]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), server.url("/{{ .GroupLabels.alertname }}\n")).unwrap();
        let config = format!("webhook_configs:\n- url_file: {}", file.path().display());
        let seen = request_of(&notifier(&config), &firing(), &server).await;
        assert_eq!(seen.line, "POST /DiskFull HTTP/1.1");
    }

    #[tokio::test]
    async fn failures_say_whose_fault_it_is() {
        let failure = |status, body| failure(CONFIG, Reply::text(status, body));
        assert_eq!(
            failure(400, "bad alert").await,
            "final clientError: unexpected status code 400: bad alert"
        );
        assert_eq!(failure(401, "").await, "final authError: unexpected status code 401");
        assert_eq!(
            failure(429, "slow").await,
            "retry rateLimited: unexpected status code 429: slow"
        );
        assert_eq!(failure(503, "").await, "retry serverError: unexpected status code 503");
    }

    #[tokio::test]
    async fn its_own_timeout_is_named_and_tried_again() {
        let config = "webhook_configs:\n- url: URL\n  timeout: 50ms";
        let text = failure(config, Reply::hang()).await;
        assert_eq!(text, "retry other: configured webhook timeout reached (50ms)");
    }

    #[tokio::test]
    async fn a_broken_template_is_final() {
        let config = "webhook_configs:\n- url: URL\n  payload: '{{ template \"nope\" . }}'";
        let text = failure(config, Reply::text(200, "")).await;
        assert!(text.starts_with("final other: template: "), "{text}");
    }
}
