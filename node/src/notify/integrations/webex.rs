//! Webex: messages to a room.

use http::Method;
use serde::Serialize;
use url::Url;

use crate::client::{Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, of_receiver, own_authorization};
use crate::message::ChatMarkup;
use crate::message::cut::TextLimit;
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{Address, BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Webex integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_url: Url,
    pub message: String,
    pub room_id: String,
    /// Holds the token.
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    if !own_authorization(block.section()) {
        let message = "missing webex_configs.http_config.authorization; the global http_config is \
            not used for it";
        block.mistake_at("http_config", message);
    }
    let api_url = block.link("api_url", global.webex_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global webex_api_url",
    );
    let message = block.text("message", r#"{{ template "webex.default.message" . }}"#);
    let room_id = block.required("room_id");
    Config { api_url, message, room_id, http }
}

const MESSAGE_MAX: TextLimit = TextLimit::bytes(7439);
/// The status of a room that is unavailable for now.
const LOCKED: u16 = 423;

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct WebexMessage {
    markdown: String,
    #[serde(rename = "roomId", skip_serializing_if = "String::is_empty")]
    room_id: String,
}

impl Notify for Sender {
    type Config = Config;
    const ADDRESSES: &[Address] = &[("webexapis.com", "/v1/")];
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const STYLED: &[(&str, Part)] = &[("message", Part::TitleAndBody)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.main("message", &config.message, TextFormat::Plain, "");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let text = call.required("message", call.body("message", &self.config.message));
        let markdown = call.main_text("message", &text, "", MESSAGE_MAX);
        self.send_line(call, markdown).await
    }

    fn room(&self, call: &Call<'_>) -> Result<String, SendError> {
        call.exact("room_id", &self.config.room_id)
    }

    async fn send_line(&self, call: Call<'_>, markdown: String) -> Result<Sent, SendError> {
        call.check_wait(&self.client, &self.config.api_url)?;
        let message = WebexMessage { markdown, room_id: self.room(&call)? };
        let request =
            Request::json(Method::POST, self.config.api_url.clone(), json::body(&message)?);
        let answer = call.send(&self.client, request).await?;
        match answer.check() {
            Err(_) if answer.status == LOCKED => Err(answer.unexpected()),
            result => result.map(|()| Sent::default()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"webex_configs:
- api_url: SHOWN_URL
  room_id: room1
  http_config:
    authorization:
      credentials: SECRET"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("webex", CONFIG, &[(200, "")])];

    #[tokio::test]
    async fn long_texts_are_cut_by_bytes() {
        let server = Server::start([Reply::text(200, "")]);
        let mut batch = firing();
        batch.alerts = (0..200).map(|_| alert("a:9100", false)).collect();
        let json = request_of(&server.notifier(CONFIG), &batch, &server).await.json();
        assert_eq!(json["markdown"].as_str().unwrap().len(), 7439);
    }

    #[tokio::test]
    async fn a_locked_room_is_tried_again_when_it_asks() {
        let server = Server::start([Reply::text(423, "").with_header("Retry-After", "7")]);
        let error = send(&server.notifier(CONFIG), &firing()).await.unwrap_err();
        assert_eq!((error.retry(), error.retry_after().as_secs()), (true, 7));
    }
}
