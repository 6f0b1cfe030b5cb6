//! VictorOps: alerts of a REST endpoint.

use std::collections::BTreeMap;

use http::Method;
use serde_json::Value;
use tocsin_core::notification::Pace;
use url::Url;

use crate::client::{Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::message::cut::TextLimit;
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::call::Call;
use crate::notify::support::directory;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent};

/// Settings of a VictorOps integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_key: Source,
    /// Ends with a slash.
    pub api_url: Url,
    pub routing_key: String,
    pub message_type: String,
    pub state_message: String,
    pub entity_display_name: String,
    pub monitoring_tool: String,
    pub custom_fields: Vec<(String, String)>,
    pub http: HttpConfig,
}

/// Names that no custom field may have.
const RESERVED: [&str; 7] = [
    "routing_key",
    "message_type",
    "state_message",
    "entity_display_name",
    "monitoring_tool",
    "entity_id",
    "entity_state",
];

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let outer = &global.victorops_api_key;
    let api_key = block.nearest_source("api_key", "api_key_file", outer);
    if api_key.is_none() {
        block.section().mistake("no api_key is set; set it here, or as global victorops_api_key");
    }
    let api_url = block.link_with_slash("api_url", global.victorops_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global victorops_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| path.contains("/20131114/alert/"));
    let routing_key = block.required("routing_key");
    let config = Config {
        http,
        api_key,
        api_url,
        routing_key,
        message_type: block.text("message_type", "CRITICAL"),
        state_message: default(block, "state_message"),
        entity_display_name: default(block, "entity_display_name"),
        monitoring_tool: default(block, "monitoring_tool"),
        custom_fields: block.map("custom_fields"),
    };
    for (name, field) in block.field("custom_fields").map_or_default(|field| field.entries()) {
        if RESERVED.contains(&name) {
            field.mistake(format!(
                "custom field {name:?} conflicts with a built-in field; rename it"
            ));
        }
    }
    config
}

fn default(block: &mut Block<'_>, key: &'static str) -> String {
    block.text_always(key, &format!("{{{{ template \"victorops.default.{key}\" . }}}}"))
}

const STATE_MESSAGE_MAX: TextLimit = TextLimit::chars(20_480);

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

impl Notify for Sender {
    type Config = Config;
    const KEEPS_INCIDENTS: bool = true;
    const PACE: Pace = Pace::ASYNCHRONOUS;
    const STYLED: &[(&str, Part)] =
        &[("entity_display_name", Part::Title), ("state_message", Part::Body)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("entity_display_name", &config.entity_display_name);
        texts.main(
            "state_message",
            &config.state_message,
            TextFormat::Plain,
            "entity_display_name",
        );
        texts.titles("custom_fields", &config.custom_fields);
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let url = self.url(&call).await?;
        call.check_wait(&self.client, &url)?;
        let request = Request::json(Method::POST, url, json::body(&self.message(&call))?);
        let answer = call.send(&self.client, request).await?;
        answer.check()?;

        if json::read::<Value>(&answer.body).is_ok_and(|reply| reply["result"] == "failure") {
            let what = format!("error response from Splunk On-Call: {}", answer.text());
            return Err(SendError::refused(what, FailureReason::ClientError));
        }
        Ok(Sent::default())
    }
}

impl Sender {
    /// The URL, which no error shows because it holds the key.
    async fn url(&self, call: &Call<'_>) -> Result<Url, SendError> {
        let key = call.read(&self.config.api_key).await?;
        let routing_key = call.exact("routing_key", &self.config.routing_key)?;
        let mut url = self.config.api_url.clone();
        url.path_segments_mut()
            .map_err(|()| SendError::invalid("api_url is not a valid base URL"))?
            .pop_if_empty()
            .extend(key.split('/'))
            .extend(routing_key.split('/'));

        directory::check("routing_key", &self.config.api_url, &url)?;
        Ok(url)
    }

    fn message(&self, call: &Call<'_>) -> BTreeMap<String, String> {
        let config = &self.config;
        let message_type = match call.optional("message_type", &config.message_type) {
            _ if !call.fires() => "RECOVERY".to_owned(),
            text if ["INFO", "WARNING", "CRITICAL"].contains(&text.as_str()) => text,
            _ => "CRITICAL".to_owned(),
        };
        let name = call.title("entity_display_name", &config.entity_display_name);
        let state = call.body("state_message", &config.state_message);
        let state = call.main_text("state_message", &state, &name, STATE_MESSAGE_MAX);

        let mut message = BTreeMap::from(
            [
                ("entity_display_name", name),
                ("entity_id", call.hash()),
                ("message_type", message_type),
                ("monitoring_tool", call.optional("monitoring_tool", &config.monitoring_tool)),
                ("state_message", state),
            ]
            .map(|(name, value)| (name.to_owned(), value)),
        );
        for (name, value) in &config.custom_fields {
            message.insert(name.clone(), call.title("custom_fields", value));
        }
        message
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"victorops_configs:
- api_key: "SECRET/1"
  api_url: SHOWN_URL
  routing_key: "team {{ .Status }}"
  custom_fields:
    f: "{{ .Status }}""#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("victorops", CONFIG, &[(200, "")])];

    #[tokio::test]
    async fn only_known_types_are_sent() {
        for (configured, expected) in
            [("INFO", "INFO"), ("WARNING", "WARNING"), ("odd", "CRITICAL")]
        {
            let server = Server::start([Reply::text(200, "")]);
            let config = format!(
                "victorops_configs:\n- api_key: k\n  api_url: URL\n  routing_key: r\n  message_type: {configured}"
            );
            let json = request_of(&server.notifier(&config), &firing(), &server).await.json();
            assert_eq!(json["message_type"], expected);
        }
    }
}
