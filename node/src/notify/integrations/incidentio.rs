//! incident.io: alert events of a source.

use std::collections::HashSet;
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use serde_json::Value;
use tocsin_core::notification::Pace;
use tracing::error;

use super::webhook::Document;
use crate::client::{Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{Auth, HttpConfig, Source, of_receiver_at, own_authorization};
use crate::config_reader::{Block, Form};
use crate::message::cut::TextLimit;
use crate::message::{Alert, AlertStatus, Kv, severity_rank};
use crate::notify::support::built_in::left_out;
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::{BuildError, NotifierEnv, Notify, SendError, Sent, WarningKind, some_time};

/// Settings of an incident.io integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub url: Source,
    /// Of its two forms this one wins over the file.
    pub alert_source_token: Source,
    /// 0: all.
    pub max_alerts: usize,
    /// Templates by their names in the document.
    pub metadata: Vec<(String, String)>,
    /// Zero: none.
    pub timeout: Duration,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    // As upstream, files of this client are relative to the working directory.
    let http = of_receiver_at(block, global, None);
    // This address is no secret. It is shown as empty beside `url_file`.
    let shown_url = block.section().text_or("url", "");
    let form = if block.rules.shown && shown_url.is_empty() { Form::Text } else { Form::Link };
    let url = block.own_source("url", "url_file", form);
    if url.is_none() {
        block.missing_both("url", "url_file");
    }
    block.show("url", shown_url);
    let shown_file = block.section().text_or("url_file", "");
    block.show("url_file", shown_file);
    let token =
        block.source("alert_source_token", "alert_source_token_file", Form::Text, &Source::None);
    let authorized = own_authorization(block.section());
    let shown = block.rules.shown;
    if !token.is_none() && authorized && !shown {
        let message =
            "at most one of alert_source_token & http_config.authorization must be configured";
        block.mistake_at("alert_source_token", message);
    }
    if token.is_none() && block.has("http_config") && !authorized && !shown {
        let message = "one of alert_source_token, alert_source_token_file & http_config.authorization must be configured";
        block.section().mistake(message);
    }
    let max_alerts = block.count("max_alerts");
    let timeout = block.timeout();
    let metadata = block.map("metadata");
    Config { url, alert_source_token: token, max_alerts, metadata, timeout, http }
}

/// The service refuses larger documents.
const DOCUMENT_MAX_BYTES: usize = 512 << 10;
/// For the annotations of one alert in a document that is too large.
const ANNOTATIONS_MAX: TextLimit = TextLimit::bytes(16 << 10);

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;
    const PACE: Pace = Pace::ASYNCHRONOUS;

    /// The token is read once and replaces any other authorization.
    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let mut http = config.http.clone();
        if !config.alert_source_token.is_none() {
            http.auth = Auth::Header {
                scheme: "Bearer".to_owned(),
                credentials: parts
                    .read_once(&config.alert_source_token, "alert_source_token_file")?,
            };
        }
        Ok(Self { config: config.clone(), client: parts.client(&http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        for (name, template) in &config.metadata {
            texts.payload(&format!("metadata.{name}"), template);
        }
    }

    fn timeout(&self) -> Option<Duration> {
        some_time(self.config.timeout)
    }

    /// Posts the webhook's document in a version of its own.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let (call, dropped) = call.first(self.config.max_alerts);
        let mut document = Document::new(&call, dropped, "1");
        for (name, template) in &self.config.metadata {
            document.metadata.push((name, call.exact("metadata", template)?));
        }
        let mut body = document.body();
        if body.len() > DOCUMENT_MAX_BYTES {
            body = shortened(&call, document);
        }
        if body.len() > DOCUMENT_MAX_BYTES && !call.only_builds() {
            error!(
                group_key = %call.context.group_key,
                bytes = body.len(),
                "the payload exceeds incident.io's size limit even with a single alert; sending it \
                 anyway"
            );
        }
        let url = call.read_url("url", &self.config.url).await?;
        call.check_wait(&self.client, &url)?;
        let request = Request::json(Method::POST, url, body);
        let answer = call.send_within(self.timeout(), &self.client, request).await?;
        if !answer.success() {
            return Err(answer.failure(&detail(&answer.body)));
        }
        Ok(Sent::default())
    }
}

/// The document with short annotations and as many alerts as fit: firing ones first, then by
/// severity, and within a severity one of each name first.
fn shortened(call: &Call<'_>, document: Document<'_>) -> Vec<u8> {
    call.warn_of_cut("alerts");
    let mut seen = HashSet::new();
    let mut ranked = Vec::new();
    for alert in &*call.data.alerts {
        let has_ended = alert.status != AlertStatus::Firing;
        let severity = severity_rank(alert.labels.get("severity"));
        let is_repeated = !seen.insert((has_ended, severity, alert.labels.get("alertname")));
        let alert = Alert { annotations: short(&alert.annotations), ..alert.clone() };
        ranked.push(((has_ended, severity, is_repeated), alert));
    }
    ranked.sort_by_key(|(rank, _)| *rank);
    let alerts: Vec<Alert> = ranked.into_iter().map(|(_, alert)| alert).collect();
    let common = short(&call.data.common_annotations);
    let (mut document, mut count) = (document, alerts.len());
    loop {
        document.keep(&alerts[..count], &common);
        let body = document.body();
        if body.len() <= DOCUMENT_MAX_BYTES || count <= 1 {
            if count < alerts.len() {
                let text = format!("payload too large: {}", left_out(count, alerts.len()));
                call.warnings.add(WarningKind::Truncated, text);
            }
            return body;
        }
        count /= 2;
    }
}

fn short(annotations: &Kv) -> Kv {
    let mut pairs: Vec<_> =
        annotations.iter().map(|(name, text)| (name, text.to_owned())).collect();
    ANNOTATIONS_MAX.share(pairs.iter_mut().map(|(_, text)| text));
    pairs.into_iter().collect()
}

/// The service's explanation of a refusal.
fn detail(body: &[u8]) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Refusal {
        message: String,
        error: String,
        /// Objects with a `message`, or texts.
        errors: Vec<Value>,
    }
    let reply: Refusal = json::read(body).unwrap_or_default();
    let errors = reply.errors.iter().filter_map(|one| one.as_str().or(one["message"].as_str()));
    let parts = [reply.message, reply.error, errors.collect::<Vec<_>>().join(", ")];
    parts.into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"incidentio_configs:
- url: SHOWN_URL
  alert_source_token: SECRET"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("incidentio", CONFIG, &[(202, "{}")])];

    #[tokio::test]
    async fn the_error_has_the_services_explanation() {
        let body = r#"{"message":"m","error":"e","errors":["x","y"]}"#;
        let text = failure(CONFIG, Reply::json(422, body)).await;
        assert_eq!(text, "final clientError: unexpected status code 422: m: e: x, y");
        let text = failure(CONFIG, Reply::json(422, r#"{"message":"m","errors":null}"#)).await;
        assert_eq!(text, "final clientError: unexpected status code 422: m");
        let body = r#"{"errors":[{"code":"is_required","message":"x"},{"message":"y"}]}"#;
        let text = failure(CONFIG, Reply::json(422, body)).await;
        assert_eq!(text, "final clientError: unexpected status code 422: x, y");
    }

    #[tokio::test]
    async fn metadata_are_templates_under_fixed_names() {
        let metadata = "metadata: {team: '{{ .CommonLabels.severity }}', '{{ a }}': b}";
        let server = Server::start([Reply::text(202, "")]);
        let notifier = server.notifier(&format!("{CONFIG}\n  {metadata}"));
        let json = request_of(&notifier, &firing(), &server).await.json();
        assert_eq!(json["metadata"].to_string(), r#"{"team":"critical","{{ a }}":"b"}"#);
        let broken = format!("{CONFIG}\n  metadata: {{team: '{{{{ .Nope }}}}'}}");
        let text = failure(&broken, Reply::text(202, "")).await;
        assert!(text.starts_with("final other: template"), "{text}");
    }

    #[tokio::test]
    async fn a_large_document_keeps_each_name_and_counts_the_rest() {
        let server = Server::start([Reply::text(202, "")]);
        let mut batch = storm();
        batch.alerts[0].annotations = [("log", "x".repeat(600_000))].into_iter().collect();
        let json = request_of(&server.notifier(CONFIG), &batch, &server).await.json();
        assert_eq!(json["truncatedAlerts"], 600 - json["alerts"].as_array().unwrap().len());
        assert_eq!(json["alerts"][1]["labels"]["alertname"], "HostDown");
        assert!(json["alerts"][0]["annotations"]["log"].as_str().unwrap().ends_with("x…"));
    }
}
