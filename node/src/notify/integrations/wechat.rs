//! WeChat: messages of a corporate agent.

use std::time::Duration;

use http::Method;
use jiff::Timestamp;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tracing::error;
use url::Url;

use crate::client::{Client, Request, scrub};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::cut::TextLimit;
use crate::message::{ChatMarkup, Dialect};
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::bots::WECOM_BUSY;
use crate::notify::support::call::Call;
use crate::notify::support::exchange::Exchange;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent};

/// Settings of a WeChat integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    /// A template, unless it is a file.
    pub api_secret: Source,
    pub corp_id: String,
    pub message: String,
    /// Ends with a slash.
    pub api_url: Url,
    pub to_user: String,
    pub to_party: String,
    pub to_tag: String,
    pub agent_id: String,
    /// `text` or `markdown`.
    pub message_type: String,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let outer = &global.wechat_api_secret;
    let api_secret = block.source("api_secret", "api_secret_file", Form::Text, outer);
    if api_secret.is_none() {
        block
            .section()
            .mistake("no api_secret is set; set it here, or as global wechat_api_secret");
    }
    let corp_id = block.text_or_outer("corp_id", &global.wechat_api_corp_id);
    if corp_id.is_empty() {
        block.section().mistake("no corp_id is set; set it here, or as global wechat_api_corp_id");
    }
    let message = block.text("message", r#"{{ template "wechat.default.message" . }}"#);
    let api_url = block.link_with_slash("api_url", global.wechat_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global wechat_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| {
        path.ends_with("/message/send") || path.ends_with("/gettoken")
    });
    Config {
        http,
        api_secret,
        corp_id,
        message,
        api_url,
        to_user: block.text("to_user", r#"{{ template "wechat.default.to_user" . }}"#),
        to_party: block.text("to_party", r#"{{ template "wechat.default.to_party" . }}"#),
        to_tag: block.text("to_tag", r#"{{ template "wechat.default.to_tag" . }}"#),
        agent_id: block.text("agent_id", r#"{{ template "wechat.default.agent_id" . }}"#),
        message_type: block.word_or_default("message_type", "text", &["text", "markdown"]),
    }
}

const MESSAGE_MAX: TextLimit = TextLimit::bytes(2048);
const TOKEN_LIFE: Duration = Duration::from_hours(2);
/// Error codes of the service: the token has expired, the token is not valid.
const TOKEN_INVALID: [i64; 2] = [42001, 40014];
/// Members of a successful answer that list recipients who did not get the message.
const LEFT_OUT: [&str; 4] = ["invaliduser", "invalidparty", "invalidtag", "unlicenseduser"];

pub(crate) struct Sender {
    config: Config,
    client: Client,
    token: Mutex<Option<(String, Timestamp)>>,
}

#[derive(Serialize)]
struct WeChatMessage {
    text: Content,
    #[serde(skip_serializing_if = "String::is_empty")]
    touser: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    toparty: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    totag: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    agentid: String,
    safe: &'static str,
    msgtype: String,
    markdown: Content,
}

#[derive(Default, Serialize)]
struct Content {
    content: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct WeChatReply {
    errcode: i64,
    errmsg: String,
    access_token: String,
    #[serde(flatten)]
    others: Map<String, Value>,
}

impl WeChatReply {
    /// Logs the recipients who were left out, and returns whether there are any.
    fn log_refused(&self, group_key: &str) -> bool {
        let mut has_missed = false;
        for reply in LEFT_OUT {
            let listed = self.others.get(reply).and_then(Value::as_str);
            if let Some(address) = listed.filter(|list| !list.is_empty()) {
                error!(
                    %group_key,
                    address,
                    reply,
                    "recipient refused by WeChat, but the other recipients got the message; check \
                     the address"
                );
                has_missed = true;
            }
        }
        has_missed
    }
}

impl Notify for Sender {
    type Config = Config;
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const SEND_RESOLVED: bool = false;
    const STYLED: &[(&str, Part)] = &[("message", Part::TitleAndBody)];

    fn dialect(config: &Config) -> Dialect {
        if config.message_type == "markdown" { Dialect::BasicMarkdown } else { Dialect::Plain }
    }

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        let client = parts.client(&config.http)?;
        Ok(Self { config: config.clone(), client, token: Mutex::default() })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.main("message", &config.message, TextFormat::Plain, "");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let text = call.required("message", call.body("message", &self.config.message));
        let text = call.main_text("message", &text, "", MESSAGE_MAX);
        self.send_line(call, text).await
    }

    fn room(&self, call: &Call<'_>) -> Result<String, SendError> {
        let message = self.message(call, String::new())?;
        Ok([message.touser, message.toparty, message.totag, message.agentid].join("\n"))
    }

    /// Gets a new access token when there is none.
    async fn send_line(&self, call: Call<'_>, text: String) -> Result<Sent, SendError> {
        let message = self.message(&call, text)?;
        let corp_id = call.exact("corp_id", &self.config.corp_id)?;
        call.check_wait(&self.client, (&self.config.api_url, corp_id, &message.agentid))?;
        let login = self.login(&call).await?;

        let body = json::body(&message)?;
        let exchange = call.commit(body.len())?;
        let token = match login {
            Login::Token(token) => token,
            Login::TokenUrl(url) => self.fetch_token(&exchange, url).await?,
        };
        scrub::note(&token);

        let mut url = self.url("message/send");
        url.query_pairs_mut().append_pair("access_token", &token);
        let request = Request::json(Method::POST, url, body);
        let answer = exchange.send(&self.client, request).await?;
        if answer.status != 200 {
            return Err(answer.unexpected());
        }
        let reply: WeChatReply = match json::read(&answer.body) {
            Err(_) if !answer.whole => return Ok(Sent::default()),
            reply => reply.map_err(|_| answer.unexpected())?,
        };
        match reply.errcode {
            0 => Ok(Sent {
                missed: reply.log_refused(&exchange.context.group_key),
                ..Sent::default()
            }),
            code if TOKEN_INVALID.contains(&code) => {
                *self.token.lock() = None;
                Err(SendError::unavailable(reply.errmsg, FailureReason::Other))
            }
            code if WECOM_BUSY.contains(&code) => Err(answer.rate_limited(reply.errmsg)),
            _ => Err(SendError::refused(reply.errmsg, FailureReason::Other)),
        }
    }
}

/// Where an attempt gets its access token from.
enum Login {
    /// The last token, which is still valid.
    Token(String),
    /// The request for a new token, with the rendered credentials.
    TokenUrl(Url),
}

impl Sender {
    fn message(&self, call: &Call<'_>, content: String) -> Result<WeChatMessage, SendError> {
        let config = &self.config;
        let content = Content { content };
        let (text, markdown) = if config.message_type == "markdown" {
            (Content::default(), content)
        } else {
            (content, Content::default())
        };
        Ok(WeChatMessage {
            text,
            markdown,
            touser: call.exact("to_user", &config.to_user)?,
            toparty: call.exact("to_party", &config.to_party)?,
            totag: call.exact("to_tag", &config.to_tag)?,
            agentid: call.exact("agent_id", &config.agent_id)?,
            safe: "0",
            msgtype: config.message_type.clone(),
        })
    }

    fn url(&self, path: &str) -> Url {
        let mut url = self.config.api_url.clone();
        url.set_path(&format!("{}{path}", url.path()));
        url
    }

    async fn login(&self, call: &Call<'_>) -> Result<Login, SendError> {
        if let Some((token, since)) = &*self.token.lock()
            && call.now < *since + TOKEN_LIFE
        {
            return Ok(Login::Token(token.clone()));
        }

        let secret = call.secret("api_secret", &self.config.api_secret).await?;
        let mut url = self.url("gettoken");
        url.query_pairs_mut()
            .append_pair("corpid", &call.exact("corp_id", &self.config.corp_id)?)
            .append_pair("corpsecret", &secret);
        Ok(Login::TokenUrl(url))
    }

    async fn fetch_token(&self, exchange: &Exchange<'_>, url: Url) -> Result<String, SendError> {
        let answer = exchange.send(&self.client, Request::new(Method::GET, url)).await?;
        if answer.status == 429 {
            return Err(answer.failure(""));
        }

        let reply = match json::read::<WeChatReply>(&answer.body) {
            Ok(reply) if answer.success() || reply.errcode != 0 => reply,
            // A response that breaks off may hold a token that cannot be scrubbed.
            Err(error) if answer.text().contains("access_token") => {
                return Err(SendError::network("wechat: token response is not JSON", error));
            }
            _ => return Err(answer.unexpected().prefixed("wechat token")),
        };
        if WECOM_BUSY.contains(&reply.errcode) {
            return Err(answer.rate_limited(reply.errmsg));
        }
        if reply.access_token.is_empty() {
            return Err(SendError::refused(
                "invalid APISecret for CorpID",
                FailureReason::AuthError,
            ));
        }
        let fresh = (reply.access_token, exchange.now);
        *self.token.lock() = Some(fresh.clone());
        Ok(fresh.0)
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"wechat_configs:
- api_secret: SECRET
  corp_id: c
  api_url: SHOWN_URL
  to_user: "@all""#;
    const TOKEN: &str = r#"{"errcode":0,"access_token":"tok"}"#;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("wechat", CONFIG, &[(200, TOKEN), (200, r#"{"errcode":0}"#)])];

    #[tokio::test]
    async fn a_token_is_asked_for_once() {
        let server = Server::start([Reply::json(200, TOKEN), Reply::json(200, r#"{"errcode":0}"#)]);
        let notifier = server.notifier(CONFIG);
        send(&notifier, &firing()).await.unwrap();
        send(&notifier, &firing()).await.unwrap();
        let all: Vec<String> = server.seen().iter().map(Seen::dump).collect();
        assert_eq!((all.len(), &all[1]), (3, &all[2]));
    }

    #[tokio::test]
    async fn an_expired_token_is_asked_for_again() {
        let gone = Reply::json(200, r#"{"errcode":42001,"errmsg":"access_token expired"}"#);
        let fine = Reply::json(200, r#"{"errcode":0}"#);
        let server = Server::start([Reply::json(200, TOKEN), gone, Reply::json(200, TOKEN), fine]);
        let notifier = server.notifier(CONFIG);
        let error = send(&notifier, &firing()).await.unwrap_err();
        assert!(error.retry(), "{error:?}");
        send(&notifier, &firing()).await.unwrap();
        assert_eq!(server.seen().len(), 4);
    }

    #[tokio::test]
    async fn other_codes_are_final_and_other_statuses_are_not() {
        let answer = async |reply: Reply| {
            let server = Server::start([Reply::json(200, TOKEN), reply]);
            send(&server.notifier(CONFIG), &firing()).await.unwrap_err()
        };
        let error = answer(Reply::json(200, r#"{"errcode":40001,"errmsg":"no"}"#)).await;
        assert_eq!((error.retry(), error.to_string().as_str()), (false, "no"));
        let error = answer(Reply::text(404, "gone")).await;
        assert_eq!((error.retry(), error.reason().as_str()), (true, "clientError"));
        assert!(answer(Reply::text(200, "not json")).await.retry());
    }

    #[tokio::test]
    async fn a_token_that_is_cut_off_is_asked_for_again() {
        let text = failure(CONFIG, Reply::json(200, TOKEN).without_end()).await;
        assert!(text.starts_with("retry other: wechat token: cannot parse"), "{text}");

        let text = failure(CONFIG, Reply::json(200, r#"{"access_token":"hunter2"#)).await;
        assert!(text.starts_with("retry other: ") && !text.contains("hunter2"), "{text}");
    }

    #[tokio::test]
    async fn no_token_is_final() {
        let text = failure(CONFIG, Reply::json(200, r#"{"errcode":40013}"#)).await;
        assert_eq!(text, "final authError: invalid APISecret for CorpID");
    }

    #[tokio::test]
    async fn a_busy_service_is_asked_for_a_token_again() {
        let text =
            failure(CONFIG, Reply::json(200, r#"{"errcode":-1,"errmsg":"system busy"}"#)).await;
        assert_eq!(text, "retry rateLimited: system busy");
    }

    #[tokio::test]
    async fn a_success_may_leave_out_recipients() {
        for (member, expected) in [
            (r#""invaliduser":"ann|bob""#, true),
            (r#""invalidparty":"2""#, true),
            (r#""invalidtag":"3""#, true),
            (r#""unlicenseduser":"ann""#, true),
            (r#""invaliduser":"","invalidparty":[],"msgid":"m""#, false),
        ] {
            let answer = Reply::json(200, &format!(r#"{{"errcode":0,{member}}}"#));
            let server = Server::start([Reply::json(200, TOKEN), answer]);
            let sent = send(&server.notifier(CONFIG), &firing()).await.unwrap();
            assert_eq!(sent.missed, expected, "{member}");
        }
    }
}
