//! Telegram: messages of a bot.

use std::collections::BTreeMap;
use std::time::Duration;

use http::Method;
use serde::Deserialize;
use tocsin_service::yaml::Value;
use tracing::warn;
use url::Url;

use crate::client::{Answer, Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::cut::{TextLimit, is_blank};
use crate::message::{ChatMarkup, Dialect, Markup};
use crate::notify::support::base_url::warn_of_endpoint;
use crate::notify::support::call::Call;
use crate::notify::support::exchange::Exchange;
use crate::notify::support::footer::Footer;
use crate::notify::support::json;
use crate::notify::support::markup::ParseMode;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::{RenderedText, TextFormat};
use crate::notify::support::style::Part;
use crate::notify::{
    Address, BuildError, FailureReason, NotifierEnv, Notify, SendError, Sent, parse_url, some_time,
};

/// Settings of a Telegram integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub api_url: Url,
    pub bot_token: Source,
    /// An integer as text.
    pub chat_id: Source,
    /// 0: none.
    pub message_thread_id: i64,
    pub message: String,
    pub disable_notifications: bool,
    /// `HTML`, `Markdown`, `MarkdownV2` or empty.
    pub parse_mode: String,
    /// Zero: none.
    pub timeout: Duration,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let api_url = block.link("api_url", global.telegram_api_url.as_ref());
    let api_url = block.needed(
        api_url,
        "api_url",
        "no api_url is set; set it here, or as global telegram_api_url",
    );
    warn_of_endpoint(block, &api_url, |path| {
        path.split('/')
            .any(|part| part == "sendMessage" || (part.starts_with("bot") && part.contains(':')))
    });
    let outer = &global.telegram_bot_token;
    let bot_token = block.source("bot_token", "bot_token_file", Form::Text, outer);
    if bot_token.is_none() {
        block
            .section()
            .mistake("no bot_token is set; set it here, or as global telegram_bot_token");
    }
    let config = Config {
        http,
        api_url,
        bot_token,
        chat_id: chat_id(block),
        message_thread_id: block.integer("message_thread_id", 0),
        message: block.text("message", MESSAGE),
        disable_notifications: block.bool("disable_notifications", false),
        parse_mode: block.word("parse_mode", "HTML", &["HTML", "Markdown", "MarkdownV2", ""]),
        // Shown only when given, so that older versions of amtool can read the rest.
        timeout: if block.has("timeout") { block.timeout() } else { Duration::ZERO },
    };
    if config.parse_mode == "HTML" {
        block.note_html("message", &config.message);
    }
    config
}

fn chat_id(block: &mut Block<'_>) -> Source {
    let id = match block.field("chat_id").map(|field| field.integer()) {
        None => 0,
        Some(Some(id)) => id,
        // The mistake is reported already.
        Some(None) => 1,
    };
    let file = block.section().text_or("chat_id_file", "");
    match (id, file.as_str()) {
        (0, "") => {
            block.missing_both("chat_id", "chat_id_file");
            Source::None
        }
        (0, file) => {
            block.show("chat_id_file", file);
            Source::File(file.into())
        }
        (id, file) => {
            if !file.is_empty() {
                block.both("chat_id", "chat_id_file");
            }
            block.show("chat_id", Value::Int(id));
            Source::Inline(id.to_string().into())
        }
    }
}

const MESSAGE_MAX: TextLimit = TextLimit::utf16(4096);
const MESSAGE: &str = r#"{{ template "telegram.default.message" . }}"#;
/// The templates that make up [`MESSAGE`].
const MESSAGE_PARTS: [&str; 3] = ["telegram.default.message", "__halves_wide", "__text_alert_list"];
/// Words in the service's refusals of markup that is wrong, too much, or all there is.
const BAD_MARKUP: [&str; 4] = ["entit", "too long", "too_long", "empty"];

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct TelegramReply {
    ok: bool,
    error_code: u16,
    description: String,
    parameters: ReplyParameters,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct ReplyParameters {
    /// Seconds.
    retry_after: u64,
    /// The new id of a group that has become a supergroup.
    migrate_to_chat_id: Option<i64>,
}

impl Notify for Sender {
    type Config = Config;
    const ADDRESSES: &[Address] = &[("api.telegram.org", "/bot")];
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Plain);
    const STYLED: &[(&str, Part)] = &[("message", Part::TitleAndBody)];

    /// The built-in texts are no Markdown.
    fn dialect(config: &Config) -> Dialect {
        if config.parse_mode == "HTML" { Dialect::Html } else { Dialect::Plain }
    }

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        let is_html = config.parse_mode == "HTML";
        let format = if is_html { TextFormat::InlineHtml } else { TextFormat::Plain };
        texts.main("message", &config.message, format, "");
    }

    fn timeout(&self) -> Option<Duration> {
        some_time(self.config.timeout)
    }

    /// Every answer but success is retried; a text whose markup is refused goes again at once, without it.
    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let chat = self.chat(&call).await?;
        let (text, mode) = self.text(&call);
        let message = self.message(&call, &text, mode, |limit| call.note_of_cut("message", limit));
        let without_markup = self.message_without_markup(&call, text, mode);

        let texts = without_markup.iter().chain([&message]).flat_map(BTreeMap::values);
        let exchange = call.commit(texts.map(String::len).sum())?;
        let post = async {
            match (self.post(&exchange, &chat, message).await, without_markup) {
                (Err(error), Some(message)) if is_bad_markup(&error) => {
                    let error = exchange.parts.scrub(&error.to_string());
                    warn!(
                        group_key = %exchange.context.group_key,
                        %error,
                        "Telegram rejected the message's markup; sending it as plain text"
                    );
                    self.post(&exchange, &chat, message).await
                }
                (result, _) => result,
            }
        };
        exchange.within(self.timeout(), post).await
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        let chat = self.chat(&call).await?;

        self.post(&call.commit(line.len())?, &chat, self.request(line, ParseMode::Plain)).await
    }
}

struct Chat {
    /// Holds the bot's token.
    url: Url,
    id: String,
}

impl Sender {
    /// Where messages go, unless the service has asked to wait.
    async fn chat(&self, call: &Call<'_>) -> Result<Chat, SendError> {
        let token = call.read_retryable(&self.config.bot_token).await?;
        let base = self.config.api_url.as_str().trim_end_matches('/');
        let url = parse_url(&format!("{base}/bot{token}/sendMessage"))?;
        let id = self.chat_id(call).await?;

        call.check_wait(&self.client, (&url, &id))?;
        Ok(Chat { url, id })
    }

    fn text(&self, call: &Call<'_>) -> (String, ParseMode) {
        let mode = self.mode(call);
        let format =
            if mode == ParseMode::Html { TextFormat::InlineHtml } else { TextFormat::Plain };

        match call.readable("message", &self.config.message, format) {
            failed @ RenderedText::Failed { .. } => {
                (failed.into_body(call, TextFormat::Plain), ParseMode::Plain)
            }
            rendered => (rendered.into_body(call, format), mode),
        }
    }

    /// Posts a message, and once more if the chat has a new id.
    async fn post(
        &self,
        exchange: &Exchange<'_>,
        chat: &Chat,
        mut message: BTreeMap<&'static str, String>,
    ) -> Result<Sent, SendError> {
        message.insert("chat_id", chat.id.clone());
        let request = |body| Request::json(Method::POST, chat.url.clone(), body);
        let mut answer = exchange.send(&self.client, request(json::body(&message)?)).await?;

        if let Ok(TelegramReply { ok: false, parameters, .. }) = json::read(&answer.body)
            && let Some(chat_id) = parameters.migrate_to_chat_id
        {
            exchange.warn(
                "chat_id",
                &format!("the Telegram group has become a supergroup; set chat_id to {chat_id}"),
            );
            message.insert("chat_id", chat_id.to_string());
            answer = exchange.send(&self.client, request(json::body(&message)?)).await?;
        }

        Self::read_reply(&answer)
    }

    fn read_reply(answer: &Answer) -> Result<Sent, SendError> {
        let reply = match json::read::<TelegramReply>(&answer.body) {
            Ok(reply) if reply.ok => return Ok(Sent::default()),
            Ok(reply) if reply.error_code != 0 => reply,
            Err(_) if answer.success() && !answer.whole => return Ok(Sent::default()),
            _ => return Err(answer.unexpected()),
        };

        let what = format!("telegram: {} ({})", reply.description, reply.error_code);
        let error = SendError::unavailable(what, FailureReason::of_status(reply.error_code))
            .with_status(Some(answer.status))
            // The token is part of the path, and a malformed one is not found.
            .of_credentials_if(reply.error_code == 404);
        Err(error.after(answer.retry_after.max(Duration::from_secs(reply.parameters.retry_after))))
    }

    /// The built-in text has no markup, and only HTML is escaped by templates.
    fn mode(&self, call: &Call<'_>) -> ParseMode {
        let is_built_in = |name| call.parts.templates.is_built_in(name);
        match self.config.parse_mode.as_str() {
            "HTML" => ParseMode::Html,
            _ if call.is_styled("message", &self.config.message) => ParseMode::Plain,
            _ if self.config.message == MESSAGE && MESSAGE_PARTS.into_iter().all(is_built_in) => {
                ParseMode::Plain
            }
            "Markdown" => ParseMode::Markdown,
            "MarkdownV2" => ParseMode::MarkdownV2,
            _ => ParseMode::Plain,
        }
    }

    /// What is sent if Telegram rejects the markup of the text; `None` if the text has no markup.
    fn message_without_markup(
        &self,
        call: &Call<'_>,
        text: String,
        mode: ParseMode,
    ) -> Option<BTreeMap<&'static str, String>> {
        let text = match mode {
            ParseMode::Plain => return None,
            ParseMode::Html => mode.visible(&text).take(MESSAGE_MAX.max + 1).collect(),
            // Marks of Markdown stay: the wrong ones are usually part of a name.
            ParseMode::Markdown | ParseMode::MarkdownV2 => text,
        };

        Some(self.message(call, &text, ParseMode::Plain, |limit| call.note(limit)))
    }

    /// `note_of_cut` gives the end of a text that is too long.
    fn message(
        &self,
        call: &Call<'_>,
        text: &str,
        mode: ParseMode,
        note_of_cut: impl Fn(TextLimit) -> String,
    ) -> BTreeMap<&'static str, String> {
        if is_blank(text) {
            let headline = call.replaced("message", MESSAGE_MAX.cut(&call.headline(), ""));
            let headline = if is_blank(&headline) { "-" } else { &headline };
            return self.message(call, headline, ParseMode::Plain, note_of_cut);
        }

        let dialect = match mode {
            ParseMode::Html => Dialect::Html,
            _ => Dialect::Backslashed(mode.reserved()),
        };
        let footer = Footer::new("", Markup { dialect, chat: Self::CHAT_MARKUP });
        let cut = |limit| mode.cut(text, limit, || note_of_cut(limit));
        self.request(call.with_footer(text, footer, MESSAGE_MAX, cut), mode)
    }

    fn request(&self, text: String, mode: ParseMode) -> BTreeMap<&'static str, String> {
        let config = &self.config;
        let mut message =
            BTreeMap::from([("disable_web_page_preview", "true".to_owned()), ("text", text)]);
        if config.disable_notifications {
            message.insert("disable_notification", "true".to_owned());
        }
        if config.message_thread_id != 0 {
            message.insert("message_thread_id", config.message_thread_id.to_string());
        }
        if mode != ParseMode::Plain {
            message.insert("parse_mode", config.parse_mode.clone());
        }
        message
    }

    async fn chat_id(&self, call: &Call<'_>) -> Result<String, SendError> {
        let text = call.read_retryable(&self.config.chat_id).await?;
        let number = text
            .parse::<i64>()
            .map_err(|error| SendError::network("telegram: the chat id is not a number", error))?;
        Ok(number.to_string())
    }
}

fn is_bad_markup(error: &SendError) -> bool {
    let text = error.to_string().to_lowercase();
    error.reason() == FailureReason::ClientError
        && BAD_MARKUP.iter().any(|word| text.contains(word))
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"telegram_configs:
- api_url: SHOWN_URL
  bot_token: "1:SECRET"
  chat_id: -1234
  message_thread_id: 7
  disable_notifications: true"#;
    pub(crate) const SAMPLES: &[Sample] =
        &[Sample::new("telegram", CONFIG, &[(200, r#"{"ok":true,"result":{"message_id":1}}"#)])];

    #[tokio::test]
    async fn every_failure_is_tried_again() {
        let answer = |code: u16, text: &str| {
            Reply::json(
                code,
                &format!(r#"{{"ok":false,"error_code":{code},"description":"{text}"}}"#),
            )
        };
        assert_eq!(
            failure(CONFIG, answer(401, "Unauthorized")).await,
            "retry authError: telegram: Unauthorized (401)"
        );
        assert_eq!(
            failure(CONFIG, answer(429, "Too Many")).await,
            "retry rateLimited: telegram: Too Many (429)"
        );
        assert!(failure(CONFIG, Reply::text(200, "?")).await.starts_with("retry other"));
    }

    #[tokio::test]
    async fn a_request_takes_no_longer_than_the_timeout() {
        let text = failure(&format!("{CONFIG}\n  timeout: 50ms"), Reply::hang()).await;
        assert_eq!(text, "retry other: configured telegram timeout reached (50ms)");
    }

    #[tokio::test]
    async fn links_do_not_make_a_message_too_long() {
        let server = Server::start([Reply::json(200, r#"{"ok":true,"result":{}}"#)]);
        let link = format!("<a href='http://x/{}'>x</a>", "y".repeat(4100));
        let config = format!("{CONFIG}\n  message: \"{link}\"");
        let json = request_of(&server.notifier(&config), &firing(), &server).await.json();
        assert_eq!(json["text"], link);
    }

    #[tokio::test]
    async fn the_built_in_text_is_no_markdown() {
        for mode in ["Markdown", "MarkdownV2"] {
            let server = Server::start([Reply::json(200, r#"{"ok":true}"#)]);
            let notifier = server.notifier(&format!("{CONFIG}\n  parse_mode: {mode}"));
            let json = request_of(&notifier, &firing(), &server).await.json();
            assert!(json["text"].as_str().unwrap().contains(" - instance = a:9100"), "{json}");
            assert!(json["parse_mode"].is_null(), "{json}");
        }
    }

    #[tokio::test]
    async fn a_text_whose_markup_is_refused_goes_without() {
        let refusal =
            r#"{"ok":false,"error_code":400,"description":"Bad Request: can't parse entities"}"#;
        for (mode, text, expected) in
            [("HTML", "<p>a &lt; b", "a < b"), ("Markdown", "*a* b_c", "*a* b_c")]
        {
            let server =
                Server::start([Reply::json(400, refusal), Reply::json(200, r#"{"ok":true}"#)]);
            let config = format!("{CONFIG}\n  parse_mode: {mode}\n  message: '{text}'");
            send(&server.notifier(&config), &firing()).await.unwrap();
            let [first, second] = [0, 1].map(|at| server.seen()[at].json());
            assert_eq!(
                (first["parse_mode"].as_str(), second["parse_mode"].as_str()),
                (Some(mode), None)
            );
            assert_eq!(second["text"], expected);
        }
    }

    #[tokio::test]
    async fn a_group_is_followed_to_its_supergroup_once() {
        let moved = r#"{"ok":false,"error_code":400,"parameters":{"migrate_to_chat_id":-1009}}"#;
        for (second, is_sent) in
            [(Reply::json(200, r#"{"ok":true}"#), true), (Reply::json(400, moved), false)]
        {
            let server = Server::start([Reply::json(400, moved), second]);

            let result = send(&server.notifier(CONFIG), &firing()).await;

            let chats =
                Vec::from_iter(server.seen().iter().map(|seen| seen.json()["chat_id"].take()));
            assert_eq!(chats, ["-1234", "-1009"]);
            assert_eq!(result.is_ok(), is_sent);
        }
    }
}
