//! PagerDuty: events of version 2 by a routing key, of version 1 by a service key.

use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tocsin_core::notification::Pace;
use url::Url;

use crate::client::{Answer, Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::tree::Tree;
use crate::config_reader::{Block, Form};
use crate::message::ACKNOWLEDGE_LABEL;
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::call::Call;
use crate::notify::support::preview::Previewer;
use crate::notify::support::style::Part;
use crate::notify::support::{json, tree};
use crate::notify::{
    BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent, WarningKind, parse_url,
    report, some_time,
};

/// Settings of a PagerDuty integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// Wins over the routing key.
    pub service_key: Source,
    pub routing_key: Source,
    pub url: Url,
    pub client: String,
    pub client_url: String,
    pub description: String,
    /// Sorted by name, with the defaults of `DETAILS`.
    pub details: Vec<(String, Tree)>,
    pub images: Vec<Image>,
    pub links: Vec<Reference>,
    pub source: String,
    pub severity: String,
    pub class: String,
    pub component: String,
    pub group: String,
    /// Zero: none.
    pub timeout: Duration,
    pub http: HttpConfig,
}

/// An image of the incident.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Image {
    pub src: String,
    pub alt: String,
    pub href: String,
}

/// A link of the incident.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Reference {
    pub href: String,
    pub text: String,
}

/// Default details.
const DETAILS: [(&str, &str); 4] = [
    ("firing", "{{ .Alerts.Firing | toJson }}"),
    ("resolved", "{{ .Alerts.Resolved | toJson }}"),
    ("num_firing", "{{ .Alerts.Firing | len }}"),
    ("num_resolved", "{{ .Alerts.Resolved | len }}"),
];

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let none = &Source::None;
    let service_key = block.source("service_key", "service_key_file", Form::Text, none);
    let routing_key = block.source("routing_key", "routing_key_file", Form::Text, none);
    if service_key.is_none() && routing_key.is_none() {
        block.section().mistake(
            "one of routing_key, routing_key_file, service_key & service_key_file must be \
             configured",
        );
    }
    let url = block.link("url", global.pagerduty_url.as_ref());
    let url = block.needed(url, "url", "no url is set; set it here, or as global pagerduty_url");
    let client = block.text("client", r#"{{ template "pagerduty.default.client" . }}"#);
    let client_url = block.text("client_url", r#"{{ template "pagerduty.default.clientURL" . }}"#);
    let description =
        block.text("description", r#"{{ template "pagerduty.default.description" . }}"#);
    let details = details(block);
    let images = block.items("images", |block| Image {
        src: block.text("src", ""),
        alt: block.text("alt", ""),
        href: block.text("href", ""),
    });
    let links = block.items("links", |block| Reference {
        href: block.text("href", ""),
        text: block.text("text", ""),
    });
    let source = block.text("source", &client);
    let severity = block.text("severity", "");
    let class = block.text("class", "");
    let component = block.text("component", "");
    let group = block.text("group", "");
    let timeout = block.timeout();
    if !service_key.is_none() {
        warn_of_v2_keys(block);
    }

    Config {
        service_key,
        routing_key,
        url,
        client,
        client_url,
        description,
        details,
        images,
        links,
        source,
        severity,
        class,
        component,
        group,
        timeout,
        http,
    }
}

/// `service_key` selects version 1 of the Events API.
fn warn_of_v2_keys(block: &Block<'_>) {
    let keys = ["severity", "source", "class", "component", "group", "images", "links"];
    for field in keys.into_iter().filter_map(|key| block.given(key)) {
        field.warn_with_hint(
            "this is not sent, because service_key selects the Events API v1",
            "use `routing_key`, with the key of an Events API v2 integration",
        );
    }
}

fn details(block: &mut Block<'_>) -> Vec<(String, Tree)> {
    let mut details = block.own_trees("details");
    for (name, default) in DETAILS {
        if !details.iter().any(|(known, _)| known == name) {
            details.push((name.to_owned(), Tree::Text(default.to_owned())));
        }
    }
    details.sort_by(|left, right| left.0.cmp(&right.0));
    block.show_trees("details", &details);
    details
}

const V1_URL: &str = "https://events.pagerduty.com/generic/2010-04-15/create_event.json";
const V1_DESCRIPTION_MAX: TextLimit = TextLimit::chars(1024);
const V2_SUMMARY_MAX: TextLimit = TextLimit::chars(1024);
/// For source, class, component and group, so that an event without details is never too large.
const VALUE_MAX: TextLimit = TextLimit::chars(1024);
/// The service refuses all others. The highest is first.
const SEVERITIES: [&str; 4] = ["critical", "error", "warning", "info"];
const SEVERITY_DEFAULT: &str = "error";
/// The service refuses larger events.
const EVENT_MAX_BYTES: usize = 512_000;
const TOO_LARGE: &str = "the original event exceeds the maximum size of 512KB";

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct EventV1 {
    service_key: String,
    incident_key: String,
    event_type: &'static str,
    description: String,
    event_action: &'static str,
    payload: (),
    #[serde(skip_serializing_if = "String::is_empty")]
    client: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    client_url: String,
    #[serde(skip_serializing_if = "Map::is_empty")]
    details: Map<String, Value>,
}

#[derive(Serialize)]
struct EventV2 {
    routing_key: String,
    dedup_key: String,
    event_action: &'static str,
    payload: Payload,
    #[serde(skip_serializing_if = "String::is_empty")]
    client: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    client_url: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    images: Vec<ImageOut>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    links: Vec<LinkOut>,
}

#[derive(Serialize)]
struct Payload {
    summary: String,
    source: String,
    severity: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    class: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    component: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    group: String,
    #[serde(skip_serializing_if = "Map::is_empty")]
    custom_details: Map<String, Value>,
}

#[derive(Serialize)]
struct ImageOut {
    src: String,
    alt: String,
    href: String,
}

#[derive(Serialize)]
struct LinkOut {
    href: String,
    text: String,
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;
    const PACE: Pace = Pace::ASYNCHRONOUS;
    const STYLED: &[(&str, Part)] = &[("description", Part::Line), ("client_url", Part::Link)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        let link = texts.call.promised_link().filter(|_| config.service_key.is_none());
        let link = link.unwrap_or_default().to_owned();
        texts.main_line("description", &config.description, &link);
        for (name, value) in &config.details {
            texts.tree(&format!("details.{name}"), value, Previewer::body);
        }
    }

    fn timeout(&self) -> Option<Duration> {
        some_time(self.config.timeout)
    }

    /// Sends an event, with a service key in version 1.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let details = self.details(&call);
        if self.config.service_key.is_none() {
            self.send_v2(call, details).await
        } else {
            self.send_v1(call, details).await
        }
    }
}

impl Sender {
    /// The rendered details. An error takes the place of its own detail only.
    fn details(&self, call: &Call<'_>) -> Map<String, Value> {
        let detail = |(name, value): &(String, Tree)| {
            let value = tree::expand_readable(value, &|template| call.body("details", template));
            (name.clone(), value.unwrap_or_else(|error| report(&error).into()))
        };
        self.config.details.iter().map(detail).collect()
    }

    async fn send_v1(
        &self,
        call: Call<'_>,
        details: Map<String, Value>,
    ) -> Result<Sent, SendError> {
        let config = &self.config;
        let fires = call.fires();
        let only_firing =
            |field, text: &str| if fires { call.optional(field, text) } else { String::new() };
        let mut event = EventV1 {
            description: call.main_line(
                "description",
                &call.required("description", call.title("description", &config.description)),
                "",
                V1_DESCRIPTION_MAX,
            ),
            service_key: key(&call, &config.service_key, "service_key").await?,
            incident_key: call.hash(),
            event_type: action(fires),
            event_action: "",
            payload: (),
            client: only_firing("client", &config.client),
            client_url: only_firing("client_url", &config.client_url),
            details,
        };
        let mut body = json::body(&event)?;
        if body.len() > EVENT_MAX_BYTES {
            event.details = removed_details(&call);
            body = json::body(&event)?;
        }
        call.check_wait(&self.client, (V1_URL, &event.service_key))?;
        drop(event);

        let answer = self.post(call, parse_url(V1_URL)?, body).await?;
        if answer.success() {
            return Ok(Sent::default());
        }
        let failure = answer.failure(&detail(&answer));
        Err(match answer.status {
            // Version 1 says "too many requests" by 403.
            403 | 429 => answer.rate_limited(failure.to_string()),
            401 | 503 => failure,
            _ => failure.with_reason(FailureReason::Other),
        })
    }

    async fn send_v2(
        &self,
        call: Call<'_>,
        details: Map<String, Value>,
    ) -> Result<Sent, SendError> {
        let config = &self.config;
        let value = |field, template: &str| {
            call.cut_value(field, &call.optional(field, template), VALUE_MAX)
        };
        let source = Some(value("source", &config.source)).filter(|source| !is_blank(source));
        let mut event = EventV2 {
            routing_key: key(&call, &config.routing_key, "routing_key").await?,
            dedup_key: call.hash(),
            event_action: action(call.fires()),
            payload: Payload {
                // A phone call reads the summary aloud, so the link goes among the links.
                summary: call.main_line(
                    "description",
                    &call.required("description", call.title("description", &config.description)),
                    call.promised_link().unwrap_or_default(),
                    V2_SUMMARY_MAX,
                ),
                source: source
                    .unwrap_or_else(|| call.replaced("source", call.data.external_url.to_string())),
                severity: severity(&call, &config.severity),
                class: value("class", &config.class),
                component: value("component", &config.component),
                group: value("group", &config.group),
                custom_details: details,
            },
            client: call.optional("client", &config.client),
            client_url: call.optional("client_url", &config.client_url),
            images: images(&call, config),
            links: links(&call, config),
        };
        let mut body = json::body(&event)?;
        if body.len() > EVENT_MAX_BYTES {
            event.payload.custom_details = removed_details(&call);
            body = json::body(&event)?;
        }
        call.check_wait(&self.client, (&config.url, &event.routing_key))?;
        drop(event);

        let answer = self.post(call, config.url.clone(), body).await?;
        if !answer.success() {
            let is_key_refused = answer.text().to_lowercase().contains("invalid routing key");
            return Err(answer.failure(&detail(&answer)).of_credentials_if(is_key_refused));
        }
        Ok(Sent::default())
    }

    async fn post(&self, call: Call<'_>, url: Url, body: Vec<u8>) -> Result<Answer, SendError> {
        let request = Request::json(Method::POST, url, body);
        call.send_within(self.timeout(), &self.client, request).await
    }
}

fn action(fires: bool) -> &'static str {
    if fires { "trigger" } else { "resolve" }
}

/// The configured severity; for one that the service would refuse, the highest among the labels of the alerts.
fn severity(call: &Call<'_>, template: &str) -> &'static str {
    let known =
        |text: &str| SEVERITIES.into_iter().find(|one| one.eq_ignore_ascii_case(text.trim()));
    if template.is_empty() {
        return SEVERITY_DEFAULT;
    }
    let is_there = |severity: &&str| {
        let mut labels =
            call.data.with_status(call.data.status).map(|alert| alert.labels.get("severity"));
        labels.any(|label| known(label).unwrap_or(SEVERITY_DEFAULT) == *severity)
    };
    let highest = || call.replaced("severity", SEVERITIES.into_iter().find(is_there));
    known(&call.optional("severity", template)).or_else(highest).unwrap_or(SEVERITY_DEFAULT)
}

async fn key(call: &Call<'_>, source: &Source, name: &str) -> Result<String, SendError> {
    let template = call.read(source).await?;
    let key = call.render_secret(name, source, &template)?;

    if key.is_empty() {
        let error = SendError::invalid(format!("the {} is empty", name.replace('_', " ")));
        return Err(error.of_secret_template(source, &template));
    }
    Ok(key)
}

fn images(call: &Call<'_>, config: &Config) -> Vec<ImageOut> {
    let mut images = Vec::new();
    for image in &config.images {
        let src = call.optional("images", &image.src);
        let alt = call.optional("images", &image.alt);
        let href = call.optional("images", &image.href);
        if !src.is_empty() {
            images.push(ImageOut { src, alt, href });
        }
    }
    images
}

fn links(call: &Call<'_>, config: &Config) -> Vec<LinkOut> {
    let mut links = Vec::new();
    for link in &config.links {
        let href = call.optional("links", &link.href);
        let text = call.optional("links", &link.text);
        if !href.is_empty() {
            links.push(LinkOut { href, text });
        }
    }

    if let Some(href) = call.promised_link().filter(|url| links.iter().all(|one| one.href != *url))
    {
        links.push(LinkOut { href: href.to_owned(), text: ACKNOWLEDGE_LABEL.to_owned() });
    }
    links
}

fn removed_details(call: &Call<'_>) -> Map<String, Value> {
    call.warnings.add(WarningKind::Truncated, format!("details left out: {TOO_LARGE}"));

    let note = format!("Custom details have been removed because {TOO_LARGE}");
    let alerts = TextLimit::bytes(EVENT_MAX_BYTES / 16).cut(&call.headline(), "");
    Map::from_iter([
        ("alerts".to_owned(), Value::from(alerts)),
        ("error".to_owned(), Value::from(note)),
    ])
}

/// The service's explanation of a bad request.
fn detail(answer: &Answer) -> String {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct EventRefusal {
        message: String,
        errors: Vec<String>,
    }

    let Ok(reply) = json::read::<EventRefusal>(&answer.body) else { return String::new() };
    match reply.errors.as_slice() {
        [] => reply.message,
        errors => format!("{}: {}", reply.message, errors.join(",")),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use serde_json::Value;

    use crate::notify::testing::*;

    const CONFIG: &str = r#"pagerduty_configs:
- routing_key: SECRET
  url: SHOWN_URL
  class: c
  images:
  - src: http://i/x.png
    alt: x
  - alt: dropped
  links:
  - href: http://l/
    text: "{{ .Status }}"
  - text: dropped"#;
    const OLD: &str = r#"pagerduty_configs:
- service_key: SECRET
  routing_key: rk"#;
    pub(crate) const SAMPLES: &[Sample] = &[
        Sample::new("pagerduty v2", CONFIG, &[(202, "{}")]),
        Sample::new("pagerduty v1", OLD, &[(200, "")]).reached_as("events.pagerduty.com"),
    ];

    #[tokio::test]
    async fn the_error_of_a_bad_request_has_the_services_explanation() {
        let body = r#"{"message":"Event object is invalid","errors":["a","b"]}"#;
        let text = failure(CONFIG, Reply::json(400, body)).await;
        assert_eq!(
            text,
            "final clientError: unexpected status code 400: Event object is invalid: a,b"
        );
        let text = failure(CONFIG, Reply::json(400, r#"{"message":"m","errors":null}"#)).await;
        assert_eq!(text, "final clientError: unexpected status code 400: m");
        let text = failure(CONFIG, Reply::text(400, "Invalid routing key")).await;
        assert_eq!(text, "final authError: unexpected status code 400: Invalid routing key");
    }

    #[tokio::test]
    async fn a_large_event_loses_its_details() {
        let server = Server::start([Reply::text(202, "")]);
        let mut batch = firing();
        batch.alerts = (0..4000).map(|_| alert("a:9100", false)).collect();
        let json = request_of(&server.notifier(CONFIG), &batch, &server).await.json();
        let details = json["payload"]["custom_details"].as_object().unwrap();
        assert_eq!(details.keys().collect::<Vec<_>>(), ["alerts", "error"]);
        assert_eq!(details["alerts"], "[FIRING:4000] DiskFull");
    }

    #[tokio::test]
    async fn a_failing_detail_leaves_the_others() {
        let server = Server::start([Reply::text(202, "")]);
        let config = format!("{CONFIG}\n  details:\n    last: '{{{{ index .Alerts 9 }}}}'");
        let json = request_of(&server.notifier(&config), &firing(), &server).await.json();
        let details = &json["payload"]["custom_details"];
        assert!(details["last"].as_str().unwrap().contains("template of details failed"));
        assert_eq!(details["num_firing"], 2);
    }

    #[tokio::test]
    async fn details_stay_text_unless_they_are_json() {
        let words = ["0042", "#db", "a: b", "- a", "[db]", "NO", "True", "~", ""];
        let numbers = ["1.10", "1.0", "12e3", "0x10", ".inf", " 1", "123456789012345678901234"];
        let values = ["42", "-1.5", "true", r#""0042""#, r#" {"a": ["1", 2]} "#, "[]"];
        let texts = words.into_iter().chain(numbers).map(|text| (text, Value::from(text)));

        let server = Server::start([Reply::text(202, "")]);
        let details = "details: {x: '{{ .CommonLabels.x }}', nested: ['{{ .CommonLabels.x }}']}";
        let notifier = server.notifier(&format!("{CONFIG}\n  {details}"));
        for (text, expected) in texts.chain(values.map(|text| (text, text.parse().unwrap()))) {
            let mut batch = firing();
            for alert in &mut batch.alerts {
                alert.labels = [("x", text)].into_iter().collect();
            }

            send(&notifier, &batch).await.unwrap();

            let details = &server.seen().pop().unwrap().json()["payload"]["custom_details"];
            assert_eq!([&details["x"], &details["nested"][0]], [&expected; 2]);
        }
    }

    #[tokio::test]
    async fn an_empty_key_is_final() {
        let config = "pagerduty_configs:\n- routing_key: '{{ .CommonLabels.nope }}'\n  url: URL";
        let text = failure(config, Reply::text(202, "")).await;
        assert_eq!(text, "final other: the routing key is empty");
    }

    #[tokio::test]
    async fn a_mixed_group_has_its_highest_severity() {
        for (labels, expected) in [
            (["warning", "critical"], "critical"),
            (["info", "warning"], "warning"),
            (["info", "page"], "error"),
            (["Info", "Info"], "info"),
        ] {
            let (server, mut batch) = (Server::start([Reply::text(202, "")]), firing());
            for (alert, label) in batch.alerts.iter_mut().zip(labels) {
                alert.labels = [("severity", label)].into_iter().collect();
            }
            let config = format!("{CONFIG}\n  severity: '{{{{ .CommonLabels.severity }}}}'");
            let json = request_of(&server.notifier(&config), &batch, &server).await.json();
            assert_eq!(json["payload"]["severity"], expected, "{labels:?}");
        }
    }
}
