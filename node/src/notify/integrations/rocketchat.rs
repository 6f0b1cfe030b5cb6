//! Rocket.Chat: messages to a channel.

use std::time::Duration;

use http::Method;
use http::header::HeaderName;
use serde::{Deserialize, Serialize};
use url::Url;

use crate::client::{Answer, Client, Request};
use crate::config_reader::Block;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::message::ChatMarkup;
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent, parse_url};

const DEFAULT_COLOUR: &str = r#"{{ if eq .Status "firing" }}red{{ else }}green{{ end }}"#;

/// Settings of a Rocket.Chat integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_url: Url,
    pub token_id: Source,
    pub token: Source,
    pub channel: String,
    pub color: String,
    pub title: String,
    pub title_link: String,
    pub text: String,
    pub message_text: String,
    pub fields: Vec<RocketChatField>,
    pub short_fields: bool,
    pub emoji: String,
    pub icon_url: String,
    pub image_url: String,
    pub thumb_url: String,
    pub link_names: bool,
    pub actions: Vec<RocketChatAction>,
    pub http: HttpConfig,
}

/// A field of a message.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct RocketChatField {
    /// `None`: the value of `short_fields`.
    pub short: Option<bool>,
    pub title: String,
    pub value: String,
}

/// A button; keys that upstream reads but does not send are missing.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct RocketChatAction {
    pub text: String,
    pub url: String,
    pub msg: String,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let api_url = block.link("api_url", global.rocketchat_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global rocketchat_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| {
        path.ends_with("/api/v1") || path.ends_with("/chat.postMessage")
    });
    let outer = &global.rocketchat_token_id;
    let token_id = block.nearest_source("token_id", "token_id_file", outer);
    if token_id.is_none() {
        block
            .section()
            .mistake("no token_id is set; set it here, or as global rocketchat_token_id");
    }
    let token = block.nearest_source("token", "token_file", &global.rocketchat_token);
    if token.is_none() {
        block.section().mistake("no token is set; set it here, or as global rocketchat_token");
    }
    Config {
        http,
        api_url,
        token_id,
        token,
        channel: block.text("channel", ""),
        color: block.text("color", DEFAULT_COLOUR),
        title: default(block, "title", "title"),
        title_link: default(block, "title_link", "titlelink"),
        text: default(block, "text", "text"),
        message_text: block.text("message_text", ""),
        fields: block.items("fields", |block| RocketChatField {
            short: block.choice("short", None),
            title: block.text("title", ""),
            value: block.text("value", ""),
        }),
        short_fields: block.bool("short_fields", false),
        emoji: default(block, "emoji", "emoji"),
        icon_url: default(block, "icon_url", "iconurl"),
        image_url: block.text("image_url", ""),
        thumb_url: block.text("thumb_url", ""),
        link_names: block.bool("link_names", false),
        actions: block.items("actions", action),
    }
}

fn default(block: &mut Block<'_>, key: &'static str, name: &str) -> String {
    block.text(key, &format!("{{{{ template \"rocketchat.default.{name}\" . }}}}"))
}

/// Reads a button, whose keys have no underscores.
fn action(block: &mut Block<'_>) -> RocketChatAction {
    block.text("type", "");
    let text = block.text("text", "");
    let url = block.text("url", "");
    block.text("imageurl", "");
    block.bool("iswebview", false);
    block.text("webviewheightratio", "");
    let msg = block.text("msg", "");
    block.bool("msginchatwindow", false);
    block.text("msgprocessingtype", "");
    RocketChatAction { text, url, msg }
}

const TITLE_MAX: TextLimit = TextLimit::chars(1024);
/// The default of a server's setting.
const MESSAGE_MAX: TextLimit = TextLimit::utf16(5000);
const TOKEN: HeaderName = HeaderName::from_static("x-auth-token");
const USER: HeaderName = HeaderName::from_static("x-user-id");

pub(crate) struct Sender {
    config: Config,
    client: Client,
    token: Source,
    user: Source,
}

#[derive(Serialize)]
struct RocketChatMessage {
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    emoji: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    avatar: String,
    /// What desktops and phones show. Attachments are folded when it is there, even empty.
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<RocketChatAttachment>,
}

#[derive(Serialize)]
struct RocketChatAttachment {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<RocketChatFieldOut>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<RocketChatActionOut>,
}

#[derive(Serialize)]
struct RocketChatFieldOut {
    short: bool,
    title: String,
    value: String,
}

#[derive(Serialize)]
struct RocketChatActionOut {
    #[serde(rename = "type")]
    kind: &'static str,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    is_webview: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    msg: String,
    msg_in_chat_window: bool,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct RocketChatReply {
    success: bool,
    error: String,
}

impl Notify for Sender {
    type Config = Config;
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const SEND_RESOLVED: bool = false;
    const STYLED: &[(&str, Part)] =
        &[("title", Part::Title), ("title_link", Part::Link), ("text", Part::Body)];

    /// The token and the user's id are read once.
    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self {
            config: config.clone(),
            client: parts.client(&config.http)?,
            token: parts.read_once(&config.token, "token_file")?,
            user: parts.read_once(&config.token_id, "token_id_file")?,
        })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.body("message_text", &config.message_text);
        texts.title("title", &config.title);
        texts.main("text", &config.text, TextFormat::Plain, "title");
        texts.pairs("fields", config.fields.iter().map(|field| (&field.title, &field.value)));
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let message = self.message(&call)?;
        self.post(call, message).await
    }

    fn room(&self, call: &Call<'_>) -> Result<String, SendError> {
        call.exact("channel", &self.config.channel)
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        let message = self.plain_message(&call, line)?;
        self.post(call, message).await
    }
}

impl Sender {
    /// A response without `"success": true` is a failure.
    async fn post(&self, call: Call<'_>, message: RocketChatMessage) -> Result<Sent, SendError> {
        let channel = format!("channel {:?}", message.channel);
        let base = self.config.api_url.as_str().trim_end_matches('/');
        let url = parse_url(&format!("{base}/api/v1/chat.postMessage"))?;
        let token = call.read(&self.token).await?;
        let user = call.read(&self.user).await?;

        call.check_wait(&self.client, (&url, &user))?;
        let request = Request::json(Method::POST, url, json::body(&message)?)
            .secret(TOKEN, &token)
            .map_err(|error| error.of_secret(&self.token))?
            .secret(USER, &user)
            .map_err(|error| error.of_secret(&self.user))?;
        let answer =
            call.send(&self.client, request).await.map_err(|error| error.prefixed(&channel))?;
        read_reply(&answer).map_err(|error| error.after(asked_wait(&answer)).prefixed(&channel))?;
        Ok(Sent::default())
    }

    fn message(&self, call: &Call<'_>) -> Result<RocketChatMessage, SendError> {
        let config = &self.config;
        let title = call.cut_title("title", &call.heading(&config.title), TITLE_MAX);
        let attachment = RocketChatAttachment {
            title_link: call.optional("title_link", &config.title_link),
            text: call.main_text("text", &call.body("text", &config.text), &title, MESSAGE_MAX),
            title,
            image_url: call.optional("image_url", &config.image_url),
            thumb_url: call.optional("thumb_url", &config.thumb_url),
            color: match &*config.color {
                DEFAULT_COLOUR => call.colour("red", "orange", "green").to_owned(),
                template => call.optional("color", template),
            },
            fields: self.fields(call),
            actions: self.actions(call),
        };

        let text = call.body("message_text", &config.message_text);
        let is_bare = attachment.fields.is_empty()
            && [&attachment.title, &attachment.text].iter().all(|text| is_blank(text));
        let text = if is_bare { call.required("message_text", text) } else { text };

        let message =
            self.plain_message(call, call.cut_body("message_text", &text, MESSAGE_MAX))?;
        Ok(RocketChatMessage { attachments: vec![attachment], ..message })
    }

    fn plain_message(&self, call: &Call<'_>, text: String) -> Result<RocketChatMessage, SendError> {
        let config = &self.config;
        Ok(RocketChatMessage {
            channel: call.exact("channel", &config.channel)?,
            emoji: call.optional("emoji", &config.emoji),
            avatar: call.optional("icon_url", &config.icon_url),
            text,
            attachments: Vec::new(),
        })
    }

    fn fields(&self, call: &Call<'_>) -> Vec<RocketChatFieldOut> {
        let required = |text: String| {
            if is_blank(&text) { call.replaced("fields", "-".to_owned()) } else { text }
        };
        let field = |field: &RocketChatField| RocketChatFieldOut {
            short: field.short.unwrap_or(self.config.short_fields),
            title: required(call.title("fields", &field.title)),
            value: required(call.title("fields", &field.value)),
        };
        self.config.fields.iter().map(field).collect()
    }

    /// A button with a failing template is left out.
    fn actions(&self, call: &Call<'_>) -> Vec<RocketChatActionOut> {
        let action = |action: &RocketChatAction| {
            Some(RocketChatActionOut {
                kind: "button",
                text: call.try_optional("actions", &action.text)?,
                url: call.try_optional("actions", &action.url)?,
                is_webview: false,
                msg: call.try_optional("actions", &action.msg)?,
                msg_in_chat_window: false,
            })
        };
        self.config.actions.iter().filter_map(action).collect()
    }
}

/// Rocket.Chat names the wait in the text of its error; only a proxy before it sends `Retry-After`.
fn asked_wait(answer: &Answer) -> Duration {
    let text = answer.text();
    let seconds = text
        .split_once("must wait ")
        .and_then(|(_, rest)| rest.split_once(" second")?.0.parse().ok());
    seconds.map_or(answer.retry_after, Duration::from_secs)
}

fn read_reply(answer: &Answer) -> Result<(), SendError> {
    answer.check()?;
    match json::read::<RocketChatReply>(&answer.body) {
        Ok(RocketChatReply { success: true, .. }) => Ok(()),
        Ok(RocketChatReply { error, .. }) if error.is_empty() => {
            Err(answer.failure("").with_reason(FailureReason::ClientError))
        }
        Ok(RocketChatReply { error, .. }) => {
            let what = format!("error response from Rocket.Chat: {error}");
            Err(SendError::refused(what, FailureReason::ClientError))
        }
        Err(_) if !answer.whole => Ok(()),
        Err(_) => Err(answer.unexpected().with_reason(FailureReason::ClientError)),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r##"rocketchat_configs:
- api_url: SHOWN_URL
  channel: "#ops"
  token: SECRET
  token_id: SECRET
  send_resolved: true
  actions:
  - type: x
    text: t
    msg: m"##;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("rocketchat", CONFIG, &[(200, r#"{"success":true}"#)])];

    #[tokio::test]
    async fn the_text_of_desktop_notifications_is_beside_the_attachment() {
        let server = Server::start([Reply::json(200, r#"{"success":true}"#)]);
        let config = format!("{CONFIG}\n  message_text: '{{{{ .CommonLabels.alertname }}}}'");
        let json = request_of(&server.notifier(&config), &firing(), &server).await.json();
        assert_eq!(json["text"], "DiskFull");
        assert_ne!(json["attachments"][0]["text"], "DiskFull");
    }

    #[tokio::test]
    async fn a_success_says_so() {
        let text =
            failure(CONFIG, Reply::json(200, r#"{"success":false,"error":"no room"}"#)).await;
        assert_eq!(
            text,
            r##"final clientError: channel "#ops": error response from Rocket.Chat: no room"##
        );
        assert!(failure(CONFIG, Reply::json(200, "?")).await.starts_with("retry clientError"));
    }
}
