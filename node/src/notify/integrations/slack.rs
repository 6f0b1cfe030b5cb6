//! Slack: incoming webhooks, or an app's token.

use std::time::Duration;

use http::Method;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tocsin_service::secret::HIDDEN;
use tracing::warn;
use url::Url;

use crate::client::{Answer, Client, Request};
use crate::config_reader::global::{Global, rebased};
use crate::config_reader::http::{Auth, HttpConfig, Link, Source, of_receiver, own_authorization};
use crate::config_reader::{Block, Form};
use crate::message::ChatMarkup;
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::call::Call;
use crate::notify::support::exchange::Exchange;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{
    Address, BuildError, FailureReason, NotifierEnv, Notify, ReceiverData, SendError, Sent,
    data_of, kept_text, some_time,
};

/// Settings of a Slack integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// Address of the webhook or, with an app's token, of the API; `http` then holds the token.
    pub api_url: Source,
    pub channel: String,
    pub username: String,
    pub color: String,
    pub title: String,
    pub title_link: String,
    pub pretext: String,
    pub text: String,
    pub message_text: String,
    pub fields: Vec<SlackField>,
    pub short_fields: bool,
    pub footer: String,
    pub fallback: String,
    pub callback_id: String,
    pub icon_emoji: String,
    pub icon_url: String,
    pub image_url: String,
    pub thumb_url: String,
    pub link_names: bool,
    pub mrkdwn_in: Vec<String>,
    pub actions: Vec<SlackAction>,
    pub update_message: bool,
    pub post_updates_to_thread: bool,
    /// Zero: none.
    pub timeout: Duration,
    pub http: HttpConfig,
}

/// A field of a message.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct SlackField {
    pub title: String,
    pub value: String,
    /// `None`: the value of `short_fields`.
    pub short: Option<bool>,
}

/// A button.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct SlackAction {
    /// The key `type`.
    pub kind: String,
    pub text: String,
    pub url: String,
    pub style: String,
    pub name: String,
    pub value: String,
    pub confirm: Option<Confirm>,
}

/// A dialogue that asks to confirm a button.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Confirm {
    pub text: String,
    pub title: String,
    pub ok_text: String,
    pub dismiss_text: String,
}

/// The only address whose messages can be updated and answered.
const UPDATABLE: &str = "https://slack.com/api/chat.postMessage";

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let (api_url, http) = address(block, global, http);
    let config = Config {
        api_url,
        http,
        channel: block.text("channel", ""),
        username: default(block, "username", "username"),
        color: default(block, "color", "color"),
        title: default(block, "title", "title"),
        title_link: default(block, "title_link", "titlelink"),
        pretext: default(block, "pretext", "pretext"),
        text: default(block, "text", "text"),
        message_text: block.text("message_text", ""),
        fields: block.items("fields", field),
        short_fields: block.flag("short_fields", false),
        footer: default(block, "footer", "footer"),
        fallback: default(block, "fallback", "fallback"),
        callback_id: default(block, "callback_id", "callbackid"),
        icon_emoji: default(block, "icon_emoji", "iconemoji"),
        icon_url: default(block, "icon_url", "iconurl"),
        image_url: block.text("image_url", ""),
        thumb_url: block.text("thumb_url", ""),
        link_names: block.flag("link_names", false),
        mrkdwn_in: block.texts("mrkdwn_in"),
        actions: block.items("actions", action),
        update_message: block.flag("update_message", false),
        // Shown only when true, so that older versions of amtool can read the rest.
        post_updates_to_thread: block.bool("post_updates_to_thread", false),
        timeout: block.timeout(),
    };
    let updatable = match &config.api_url {
        Source::Inline(url) => url.reveal() == UPDATABLE || url.is_hidden(),
        Source::File(_) | Source::None => false,
    };
    let keys = [
        ("update_message", config.update_message),
        ("post_updates_to_thread", config.post_updates_to_thread),
    ];
    for (key, _) in keys.into_iter().filter(|(_, is_on)| *is_on && !updatable) {
        block.mistake_at(key, format!("{key} works only with the API URL {UPDATABLE}"));
    }
    config
}

fn default(block: &mut Block<'_>, key: &'static str, name: &str) -> String {
    block.text(key, &format!("{{{{ template \"slack.default.{name}\" . }}}}"))
}

/// Address and client: an app's token goes with the API's address, else the address is a webhook's.
fn address(block: &mut Block<'_>, global: &Global, mut http: HttpConfig) -> (Source, HttpConfig) {
    let own_url = block.own_source("api_url", "api_url_file", Form::Link);
    let own_token = block.own_source("app_token", "app_token_file", Form::Text);
    let own_token = rebased(own_token, block.rules);
    let app_url = block.own_link("app_url", global.slack_app_url.as_ref());
    let shown = block.rules.shown;
    if !own_url.is_none() && !own_token.is_none() && !shown {
        let message =
            "at most one of api_url/api_url_file & app_token/app_token_file must be configured";
        block.mistake_at("api_url", message);
    }
    let authorized = own_authorization(block.section());
    let token = if own_token.is_none() && !authorized && own_url.is_none() {
        global.slack_app_token.clone()
    } else {
        own_token
    };
    let url = if own_url.is_none() { global.slack_api_url.clone() } else { own_url };
    let derived = !token.is_none();
    if derived {
        // Grafana's loader knows no `app_token`, and refuses a receiver without an address.
        block.show("api_url", HIDDEN);
    } else {
        block.show_source("api_url", "api_url_file", &url);
    }
    block.show_source("app_token", "app_token_file", &token);
    if let Some(link) = &app_url {
        block.show("app_url", link.text.as_str());
    }
    if derived {
        if !matches!(http.auth, Auth::None) && !shown {
            let message = "http_config must not set authorization when an app token is used";
            block.mistake_at("http_config", message);
        }
        http.auth = Auth::Header { scheme: "Bearer".to_owned(), credentials: token };
        let app_url = needed(block, app_url);
        return (Source::Inline(app_url.text.as_str().into()), http);
    }
    if app_url.is_none() {
        block.section().mistake("no app_url is set; set it here, or as global slack_app_url");
    }
    if url.is_none() {
        block.section().mistake(
            "api_url or app_token is missing; set one here, or set slack_api_url or \
             slack_app_token under global",
        );
    }
    (url, http)
}

fn needed(block: &Block<'_>, link: Option<Link>) -> Link {
    link.unwrap_or_else(|| {
        block.section().mistake("no app_url is set; set it here, or as global slack_app_url");
        Link::nowhere()
    })
}

pub(super) fn field(block: &mut Block<'_>) -> SlackField {
    SlackField {
        title: block.required("title"),
        value: block.required("value"),
        short: block.choice("short", None),
    }
}

fn action(block: &mut Block<'_>) -> SlackAction {
    let kind = block.required("type");
    let text = block.required("text");
    let url = block.text("url", "");
    let style = block.text("style", "");
    let name = block.section().text_or("name", "");
    let value = block.section().text_or("value", "");
    if url.is_empty() && name.is_empty() {
        block.section().mistake("one of url & name must be configured");
    }
    let linked = !url.is_empty();
    if !linked {
        block.show("name", name.as_str());
        if !value.is_empty() {
            block.show("value", value.as_str());
        }
    }
    let confirm = if linked { discard_confirm(block) } else { block.sub("confirm", confirm) };
    let (name, value) = if linked { Default::default() } else { (name, value) };
    SlackAction { kind, text, url, style, name, value, confirm }
}

/// Checks a block `confirm` that has no effect, because the button is a link.
fn discard_confirm(block: &Block<'_>) -> Option<Confirm> {
    let section = block.section().section("confirm")?;
    confirm(&mut Block::new(section, block.rules));
    None
}

fn confirm(block: &mut Block<'_>) -> Confirm {
    Confirm {
        text: block.required("text"),
        title: block.text("title", ""),
        ok_text: block.text("ok_text", ""),
        dismiss_text: block.text("dismiss_text", ""),
    }
}

const TITLE_MAX: TextLimit = TextLimit::chars(1024);
const TEXT_MAX: TextLimit = TextLimit::chars(40_000);
/// Not documented by Slack. Source: users' reports.
const ATTACHMENT_TEXT_MAX: TextLimit = TextLimit::bytes(8000);
/// For `message_text` of a message that is going to be changed.
const UPDATED_TEXT_MAX: TextLimit = TextLimit::bytes(4000);
const UPDATE_URL: &str = "https://slack.com/api/chat.update";
/// Names in the notification log of the id and the channel of a group's first message.
const THREAD: &str = "threadTs";
const CHANNEL: &str = "channelId";

pub(crate) struct Sender {
    config: Config,
    client: Client,
    update_url: Url,
}

#[derive(Clone, Serialize)]
struct SlackMessage {
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ts: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thread_ts: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_emoji: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_url: String,
    #[serde(skip_serializing_if = "json::is_false")]
    link_names: bool,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<SlackAttachment>,
}

#[derive(Clone, Serialize)]
struct SlackAttachment {
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pretext: String,
    text: String,
    fallback: String,
    callback_id: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<SlackFieldOut>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    actions: Vec<SlackActionOut>,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    footer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    mrkdwn_in: Vec<String>,
}

impl SlackAttachment {
    /// Whether readers see nothing of the alerts in it.
    fn is_bare(&self) -> bool {
        self.fields.is_empty()
            && [&self.title, &self.pretext, &self.text].iter().all(|text| is_blank(text))
    }
}

#[derive(Clone, Serialize)]
struct SlackFieldOut {
    title: String,
    value: String,
    short: bool,
}

#[derive(Clone, Serialize)]
struct SlackActionOut {
    #[serde(rename = "type")]
    kind: String,
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    style: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    confirm: Option<ConfirmOut>,
}

#[derive(Clone, Serialize)]
struct ConfirmOut {
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    ok_text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    dismiss_text: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct SlackReply {
    ts: String,
    channel: String,
}

impl Notify for Sender {
    type Config = Config;
    const ADDRESSES: &[Address] = &[("hooks.slack.com", "/services/"), ("slack.com", "/api/")];
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Slack);
    const SEND_RESOLVED: bool = false;
    const STYLED: &[(&str, Part)] = &[
        ("title", Part::Title),
        ("title_link", Part::Link),
        ("text", Part::Body),
        ("fallback", Part::Line),
        ("color", Part::Colour),
    ];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let update_url =
            Url::parse(UPDATE_URL).map_err(|error| BuildError::new("slack URL", error))?;
        Ok(Self { config: config.clone(), client: parts.client(&config.http)?, update_url })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.body("message_text", &config.message_text);
        texts.title("pretext", &config.pretext);
        texts.title("title", &config.title);
        texts.main("text", &config.text, TextFormat::Plain, "title");
        texts.pairs("fields", config.fields.iter().map(|field| (&field.title, &field.value)));
        texts.title("footer", &config.footer);
        texts.title("fallback", &config.fallback);
    }

    fn timeout(&self) -> Option<Duration> {
        some_time(self.config.timeout)
    }

    /// Sends a message. Later ones of the group change the first with `update_message`, and answer it with `post_updates_to_thread`.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let message = self.message(&call)?;
        let channel = format!("channel {:?}", message.channel);
        let url = call.read_url("api_url", &self.config.api_url).await?;
        call.check_wait(&self.client, (&url, &message.channel))?;

        let exchange = call.commit(message.held_bytes())?;
        let work = async {
            if self.config.update_message || self.config.post_updates_to_thread {
                return self.follow(&exchange, url, message).await.map(Some);
            }
            self.post(&exchange, url, &message).await.map(|_| None)
        };
        let sent = exchange.within(self.timeout(), work).await;
        let receiver_data = sent.map_err(|error| error.prefixed(&channel))?;
        Ok(Sent { receiver_data, ..Sent::default() })
    }

    fn room(&self, call: &Call<'_>) -> Result<String, SendError> {
        call.exact("channel", &self.config.channel)
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        let mut message = self.plain_message(&call, line)?;
        let url = call.read_url("api_url", &self.config.api_url).await?;
        call.check_wait(&self.client, (&url, &message.channel))?;

        let thread = first_message(&call.batch.receiver_data);
        if let Some(thread) = thread.filter(|_| self.config.post_updates_to_thread) {
            (message.thread_ts, message.channel) = thread;
        }

        let exchange = call.commit(message.held_bytes())?;
        self.post(&exchange, url, &message).await.map(|_| Sent::default())
    }
}

impl Sender {
    async fn post(
        &self,
        exchange: &Exchange<'_>,
        url: Url,
        message: &SlackMessage,
    ) -> Result<SlackReply, SendError> {
        let request = Request::json(Method::POST, url, json::body(message)?);
        read_reply(&exchange.send(&self.client, request).await?)
    }

    /// Follows up the group's first message. Sends a first one if there is none, or if it was deleted or locked. Returns what
    /// leads to it.
    async fn follow(
        &self,
        exchange: &Exchange<'_>,
        url: Url,
        message: SlackMessage,
    ) -> Result<ReceiverData, SendError> {
        let Config { update_message, post_updates_to_thread, .. } = self.config;
        let data = exchange.context.kept().unwrap_or_else(|| exchange.batch.receiver_data.clone());
        if let Some(first) = first_message(&data) {
            match self.follow_up(exchange, url.clone(), first, message.clone()).await {
                Err(SendError::Refused { what, .. }) => {
                    let error = exchange.parts.scrub(&what);
                    warn!(
                        group_key = %exchange.context.group_key,
                        error,
                        "cannot update or reply to the original Slack message; posting a new one"
                    );
                }
                result => return result.map(|()| data),
            }
        }
        let reply = self.post(exchange, url.clone(), &message).await?;
        let data = data_of([(THREAD, reply.ts), (CHANNEL, reply.channel)]);
        // An attempt that fails after this one must not post a second first message.
        exchange.context.keep(&data);
        // The first message goes into its thread, too, if it is going to be changed.
        if let Some((thread_ts, channel)) = first_message(&data)
            && update_message
            && post_updates_to_thread
        {
            let copy =
                self.post(exchange, url, &SlackMessage { thread_ts, channel, ..message }).await;
            exchange.tolerate_refusal("the copy in the thread", copy.map(drop))?;
        }
        Ok(data)
    }

    /// Changes or answers a message, or both.
    async fn follow_up(
        &self,
        exchange: &Exchange<'_>,
        url: Url,
        (ts, channel): (String, String),
        message: SlackMessage,
    ) -> Result<(), SendError> {
        let mut message = SlackMessage { ts, channel, ..message };
        if self.config.update_message {
            self.post(exchange, self.update_url.clone(), &message).await?;
        }
        if self.config.post_updates_to_thread {
            message.thread_ts = std::mem::take(&mut message.ts);
            self.post(exchange, url, &message).await?;
        }
        Ok(())
    }

    fn message(&self, call: &Call<'_>) -> Result<SlackMessage, SendError> {
        let config = &self.config;
        let limit = if config.update_message { UPDATED_TEXT_MAX } else { TEXT_MAX };
        let text = call.body("message_text", &config.message_text);

        let attachment = self.attachment(call);
        let text = if attachment.is_bare() { call.required("message_text", text) } else { text };

        let message = self.plain_message(call, call.cut_body("message_text", &text, limit))?;
        Ok(SlackMessage { attachments: vec![attachment], ..message })
    }

    fn plain_message(&self, call: &Call<'_>, text: String) -> Result<SlackMessage, SendError> {
        let config = &self.config;
        Ok(SlackMessage {
            channel: call.exact("channel", &config.channel)?,
            ts: String::new(),
            thread_ts: String::new(),
            username: call.optional("username", &config.username),
            icon_emoji: call.optional("icon_emoji", &config.icon_emoji),
            icon_url: call.optional("icon_url", &config.icon_url),
            link_names: config.link_names,
            text,
            attachments: Vec::new(),
        })
    }

    fn attachment(&self, call: &Call<'_>) -> SlackAttachment {
        let config = &self.config;
        let mut mrkdwn_in = config.mrkdwn_in.clone();
        if mrkdwn_in.is_empty() {
            mrkdwn_in = ["fallback", "pretext", "text"].map(str::to_owned).to_vec();
            // Slack cannot escape `*` and `_`. A readable text has only links, which work anyway.
            mrkdwn_in.retain(|field| field != "text" || !call.is_styled("text", &config.text));
        }

        let title = call.cut_title("title", &call.heading(&config.title), TITLE_MAX);
        SlackAttachment {
            title_link: call.optional("title_link", &config.title_link),
            pretext: call.title("pretext", &config.pretext),
            text: call.main_text(
                "text",
                &call.body("text", &config.text),
                &title,
                ATTACHMENT_TEXT_MAX,
            ),
            title,
            fallback: call.title("fallback", &config.fallback),
            callback_id: call.optional("callback_id", &config.callback_id),
            fields: self.fields(call),
            actions: self.actions(call),
            image_url: call.optional("image_url", &config.image_url),
            thumb_url: call.optional("thumb_url", &config.thumb_url),
            footer: call.title("footer", &config.footer),
            color: call.optional("color", &config.color),
            mrkdwn_in,
        }
    }

    fn fields(&self, call: &Call<'_>) -> Vec<SlackFieldOut> {
        let field = |field: &SlackField| SlackFieldOut {
            title: call.title("fields", &field.title),
            value: call.title("fields", &field.value),
            short: field.short.unwrap_or(self.config.short_fields),
        };
        self.config.fields.iter().map(field).collect()
    }

    /// A button with a failing template is left out.
    fn actions(&self, call: &Call<'_>) -> Vec<SlackActionOut> {
        let action = |action: &SlackAction| {
            Some(SlackActionOut {
                kind: call.try_optional("actions", &action.kind)?,
                text: call.try_optional("actions", &action.text)?,
                url: call.try_optional("actions", &action.url)?,
                style: call.try_optional("actions", &action.style)?,
                name: call.try_optional("actions", &action.name)?,
                value: call.try_optional("actions", &action.value)?,
                confirm: match &action.confirm {
                    Some(confirm) => Some(confirm_out(call, confirm)?),
                    None => None,
                },
            })
        };
        self.config.actions.iter().filter_map(action).collect()
    }
}

impl SlackMessage {
    /// Roughly the memory of the message and of the body that is made of it.
    fn held_bytes(&self) -> usize {
        let texts = self.attachments.iter().map(|one| one.pretext.len() + one.text.len());

        2 * (self.text.len() + texts.sum::<usize>())
    }
}

/// Id and channel of a group's first message, if Slack has told them.
fn first_message(data: &ReceiverData) -> Option<(String, String)> {
    Some((kept_text(data, THREAD)?.to_owned(), kept_text(data, CHANNEL)?.to_owned()))
}

fn confirm_out(call: &Call<'_>, confirm: &Confirm) -> Option<ConfirmOut> {
    Some(ConfirmOut {
        text: call.try_optional("actions", &confirm.text)?,
        title: call.try_optional("actions", &confirm.title)?,
        ok_text: call.try_optional("actions", &confirm.ok_text)?,
        dismiss_text: call.try_optional("actions", &confirm.dismiss_text)?,
    })
}

/// Reads an answer of Slack, or of a service that imitates Slack's webhooks.
fn read_reply(answer: &Answer) -> Result<SlackReply, SendError> {
    answer.check()?;
    let failed = |prefix: &str, code: &str| {
        let what = format!("{prefix}error response from Slack: {code}");
        Err(match code {
            "ratelimited" | "rate_limited" => answer.rate_limited(what),
            "service_unavailable" | "internal_error" | "fatal_error" | "request_timeout" => {
                SendError::unavailable(what, FailureReason::ServerError).uncertain()
            }
            "account_inactive" | "invalid_auth" | "not_authed" | "token_expired"
            | "token_revoked" => SendError::refused(what, FailureReason::AuthError),
            _ => SendError::refused(what, FailureReason::ClientError),
        })
    };

    let text = answer.text();
    let is_cut_ok = !answer.whole && "ok".starts_with(&text);
    if text.is_empty() || is_cut_ok || is_success_word(text.trim_matches('"')) {
        return Ok(SlackReply::default());
    }

    match json::read::<Value>(&answer.body) {
        Ok(reply) if reports_success(&reply) => {
            Ok(serde_json::from_value(reply).unwrap_or_default())
        }
        Ok(reply) => failed("", reply["error"].as_str().unwrap_or(&text)),
        Err(_) if !answer.content_type.starts_with("application/json") => {
            failed("received an ", &text)
        }
        Err(_) if !answer.whole => Ok(SlackReply::default()),
        Err(_) => Err(answer.unexpected().with_reason(FailureReason::ClientError)),
    }
}

/// The first verdict counts: Slack has `ok`, Rocket.Chat `success`, others `result` or `status`.
fn reports_success(reply: &Value) -> bool {
    let verdict = ["ok", "success", "result", "status"].iter().find_map(|name| reply.get(name));
    verdict.is_some_and(|value| value == true || value.as_str().is_some_and(is_success_word))
}

fn is_success_word(text: &str) -> bool {
    ["ok", "success"].iter().any(|word| text.eq_ignore_ascii_case(word))
}

#[cfg(test)]
pub(super) mod tests {
    use super::{Call, Sender, Source};
    use crate::notify::Notify as _;
    use crate::notify::Settings;
    use crate::notify::testing::*;

    const CONFIG: &str = r##"slack_configs:
- api_url: URL
  channel: "#ops"
  send_resolved: true
  fields:
  - title: t
    value: "{{ .Status }}"
  actions:
  - type: button
    text: x
    url: http://y/
"##;
    const POST: &str = r##"slack_configs:
- api_url: https://slack.com/api/chat.postMessage
  channel: "#ops""##;
    const UPDATE: &str = r##"slack_configs:
- api_url: https://slack.com/api/chat.postMessage
  channel: "#ops"
  update_message: true"##;
    const APP: &str = r##"slack_configs:
- app_token: SECRET
  app_url: SHOWN_URL
  channel: "#ops""##;
    pub(crate) const SAMPLES: &[Sample] = &[
        Sample::new("slack", CONFIG, &[(200, "ok")]),
        Sample::new("slack update", UPDATE, &[(200, r#"{"ok":true,"ts":"1.2","channel":"C"}"#)])
            .reached_as("slack.com"),
        Sample::new("slack app", APP, &[(200, r#"{"ok":true}"#)]),
    ];

    #[tokio::test]
    async fn a_success_is_ok_in_words_or_in_json() {
        assert_eq!(
            failure(CONFIG, Reply::text(200, "no_text")).await,
            r##"final clientError: channel "#ops": received an error response from Slack: no_text"##
        );
        assert_eq!(
            failure(CONFIG, Reply::json(200, r#"{"ok":false,"error":"ratelimited"}"#)).await,
            r##"retry rateLimited: channel "#ops": error response from Slack: ratelimited"##
        );
        let revoked = Reply::json(200, r#"{"ok":false,"error":"token_revoked"}"#);
        assert!(failure(CONFIG, revoked).await.starts_with("final authError: "));
        assert!(failure(CONFIG, Reply::json(200, "{")).await.starts_with("retry clientError: "));
        let server = Server::start([Reply::json(200, r#"{"ok":true}"#)]);
        send(&server.notifier(CONFIG), &firing()).await.unwrap();
    }

    #[tokio::test]
    async fn a_line_goes_into_the_thread_and_changes_no_message() {
        for (options, thread) in [("post_updates_to_thread", Some("7")), ("update_message", None)] {
            let Settings::Slack(mut config) = settings(&format!("{POST}\n  {options}: true"))
            else {
                panic!("not slack")
            };
            let server =
                Server::start([Reply::json(200, r#"{"ok":true,"ts":"8","channel":"C1"}"#)]);
            config.api_url = Source::Inline(server.url("/post").into());

            let mut batch = firing();
            batch.receiver_data = super::data_of([
                (super::THREAD, "7".to_owned()),
                (super::CHANNEL, "C1".to_owned()),
            ]);
            let (parts, context, wording) = (parts(), context(), Default::default());
            let call = Call::new(("all", "slack"), &wording, &context, &batch, Vec::new(), &parts);
            let sender = Sender::build(&config, &parts).unwrap();
            let sent = Box::pin(sender.send_line(call, "ann is on it".to_owned())).await.unwrap();

            let message = server.only().json();
            assert_eq!((message["thread_ts"].as_str(), message["ts"].as_str()), (thread, None));
            assert_eq!((sent.receiver_data, context.kept()), (None, None));
        }
    }

    /// The requests of three notifications of a group to a Slack that numbers its messages and fails at the `failing`th request:
    /// path, channel, and the message that is changed or answered.
    async fn conversation(options: &str, failing: usize) -> Vec<String> {
        conversation_with(options, failing, Reply::text(503, "")).await
    }

    async fn conversation_with(options: &str, failing: usize, failure: Reply) -> Vec<String> {
        let Settings::Slack(mut config) = settings(&format!("{POST}{options}")) else {
            panic!("not slack")
        };
        let answers = (1..9).map(|number| match number == failing {
            true => failure.clone(),
            false => Reply::json(200, &format!(r#"{{"ok":true,"ts":"{number}","channel":"C1"}}"#)),
        });
        let server = Server::start(answers);
        config.api_url = Source::Inline(server.url("/post").into());
        let parts = parts();
        let mut sender = Sender::build(&config, &parts).unwrap();
        sender.update_url = server.url("/update").parse().unwrap();
        let mut batch = firing();
        for _ in 0..3 {
            let context = context();
            let sent = loop {
                let alerts = batch.alerts.clone();
                let wording = Default::default();
                let call = Call::new(("all", "slack"), &wording, &context, &batch, alerts, &parts);
                match Box::pin(sender.send(call)).await {
                    Ok(sent) => break sent,
                    Err(error) => assert!(error.retry(), "{error}"),
                }
            };
            batch.receiver_data = sent.receiver_data.unwrap_or_default();
        }
        let request = |seen: &Seen| {
            let (path, json) = (seen.line.split(' ').nth(1).unwrap_or_default(), seen.json());
            let text = |key: &str| json[key].as_str().unwrap_or("-").to_owned();
            format!("{path} {} {} {}", text("channel"), text("ts"), text("thread_ts"))
        };
        server.seen().iter().map(request).collect()
    }

    #[tokio::test]
    async fn later_messages_change_the_first_or_answer_it() {
        let (update, thread) = ("\n  update_message: true", "\n  post_updates_to_thread: true");
        let (first, change, reply) = ("/post #ops - -", "/update C1 1 -", "/post C1 - 1");
        assert_eq!(conversation("", 0).await, [first; 3]);
        assert_eq!(conversation(update, 0).await, [first, change, change]);
        assert_eq!(conversation(thread, 0).await, [first, reply, reply]);
        let both = format!("{update}{thread}");
        let expected = [first, reply, change, reply, change, reply];
        assert_eq!(conversation(&both, 0).await, expected);
        // The first message has arrived, its copy has not.
        let expected = [first, reply, change, reply, change, reply, change, reply];
        assert_eq!(conversation(&both, 2).await, expected);
    }

    #[tokio::test]
    async fn a_refused_copy_in_the_thread_repeats_no_message() {
        let both = "\n  update_message: true\n  post_updates_to_thread: true";
        let refusal = Reply::json(200, r#"{"ok":false,"error":"restricted_action"}"#);

        assert_eq!(conversation_with(both, 2, refusal).await, conversation(both, 0).await);
    }

    #[tokio::test]
    async fn other_services_report_success_in_their_own_words() {
        for (reply, is_sent) in [
            (Reply::json(200, r#"{"success":true,"ts":1}"#), true),
            (Reply::json(200, r#"{"result":"success","msg":""}"#), true),
            (Reply::json(200, "ok"), true),
            (Reply::text(200, r#"{"ok":true}"#), true),
            (Reply::text(200, "OK"), true),
            (Reply::text(204, ""), true),
            (Reply::json(200, r#"{"success":false}"#), false),
            (Reply::json(200, r#"{"ok":false,"status":"ok"}"#), false),
            (Reply::json(200, r#"{"errcode":40008}"#), false),
            (Reply::text(200, "<html>Log in</html>"), false),
        ] {
            let server = Server::start([reply.clone()]);
            let result = send(&server.notifier(CONFIG), &firing()).await;
            assert_eq!(result.is_ok(), is_sent, "{reply:?}");
        }
    }

    /// Source: <https://api.slack.com/methods/chat.update>
    #[tokio::test]
    async fn a_message_that_is_gone_or_locked_is_posted_anew() {
        let (first, update) = ("/post #ops - -", "\n  update_message: true");
        let refusal = |code| Reply::json(200, &format!(r#"{{"ok":false,"error":"{code}"}}"#));
        for code in ["message_not_found", "edit_window_closed", "cant_update_message"] {
            let expected = [first, "/update C1 1 -", first, "/update C1 3 -"];
            assert_eq!(conversation_with(update, 2, refusal(code)).await, expected);
        }
        let thread = conversation_with(
            "\n  post_updates_to_thread: true",
            2,
            refusal("cannot_reply_to_message"),
        );
        assert_eq!(thread.await, [first, "/post C1 - 1", first, "/post C1 - 3"]);
        assert_eq!(
            conversation_with(update, 2, refusal("internal_error")).await[1..],
            ["/update C1 1 -"; 3]
        );
    }
}
