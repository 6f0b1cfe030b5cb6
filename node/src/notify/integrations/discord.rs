//! Discord: a webhook of a channel.

use std::time::Duration;

use http::Method;
use serde::Serialize;
use serde_json::Value;
use url::Url;

use crate::client::{Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::ChatMarkup;
use crate::message::cut::{TextLimit, is_blank};
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{Address, BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Discord integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub webhook_url: Source,
    pub content: String,
    pub title: String,
    pub message: String,
    pub color: String,
    pub username: String,
    pub avatar_url: String,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let webhook_url = block.exactly_one("webhook_url", "webhook_url_file", Form::Link);
    Config {
        http,
        webhook_url,
        content: block.text("content", r#"{{ template "discord.default.content" . }}"#),
        title: block.text("title", r#"{{ template "discord.default.title" . }}"#),
        message: block.text("message", r#"{{ template "discord.default.message" . }}"#),
        color: block.text("color", ""),
        username: block.text("username", ""),
        avatar_url: block.text("avatar_url", ""),
    }
}

const CONTENT_MAX: TextLimit = TextLimit::chars(2000);
const TITLE_MAX: TextLimit = TextLimit::chars(256);
const DESCRIPTION_MAX: TextLimit = TextLimit::chars(4096);
const USERNAME_MAX: TextLimit = TextLimit::chars(80);
/// Old versions of the API name milliseconds where new ones name seconds.
const WAIT_MAX: Duration = Duration::from_secs(60);
const RED: u32 = 0x99_2D_22;
const AMBER: u32 = 0xD9_8E_04;
const GREEN: u32 = 0x2E_CC_71;
const NAMED_COLOURS: [(&str, u32); 7] = [
    ("red", RED),
    ("green", GREEN),
    ("grey", 0x95_A5_A6),
    ("yellow", 0xF1_C4_0F),
    ("orange", 0xE6_7E_22),
    ("blue", 0x34_98_DB),
    ("purple", 0x9B_59_B6),
];
/// The built-in template is empty, and users may redefine it.
const DEFAULT_COLOUR: &str = r#"{{ template "discord.default.color" . }}"#;

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct DiscordMessage {
    content: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    embeds: Vec<Embed>,
    #[serde(skip_serializing_if = "str::is_empty")]
    username: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    avatar_url: String,
}

#[derive(Serialize)]
struct Embed {
    title: String,
    description: String,
    color: u32,
}

impl Notify for Sender {
    type Config = Config;
    const ADDRESSES: &[Address] = &[("discord.com", "/api/"), ("discordapp.com", "/api/")];
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const STYLED: &[(&str, Part)] = &[("title", Part::Heading), ("message", Part::Body)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("content", &config.content);
        texts.title("title", &config.title);
        texts.main("message", &config.message, TextFormat::Plain, "title");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let config = &self.config;
        let title = call.cut_title("title", &call.heading(&config.title), TITLE_MAX);
        let text = call.body("message", &config.message);
        let mut embed = Embed {
            description: call.main_text("message", &text, &title, DESCRIPTION_MAX),
            title,
            color: self.colour(&call),
        };
        if is_blank(&embed.title) && is_blank(&embed.description) {
            embed.title = call.replaced("title", TITLE_MAX.cut(&call.headline(), ""));
        }

        let content = call.title("content", &config.content);
        let content = call.cut_body("content", &content, CONTENT_MAX);
        self.post(call, content, vec![embed]).await
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        self.post(call, line, Vec::new()).await
    }
}

impl Sender {
    async fn post(
        &self,
        call: Call<'_>,
        content: String,
        embeds: Vec<Embed>,
    ) -> Result<Sent, SendError> {
        let config = &self.config;
        let username = call.cut_value("username", &config.username, USERNAME_MAX);
        let message = DiscordMessage { content, embeds, username, avatar_url: self.avatar(&call) };

        let mut url = call.read_url("webhook_url", &config.webhook_url).await?;
        // Without `wait`, Discord answers 204 even if it fails to save the message.
        if !url.query_pairs().any(|(name, _)| name == "wait") {
            url.query_pairs_mut().append_pair("wait", "true");
        }

        call.check_wait(&self.client, &url)?;
        let request = Request::json(Method::POST, url, json::body(&message)?);
        let answer = call.send(&self.client, request).await?;
        answer.check().map_err(|error| {
            error.after(wait(&answer.body).unwrap_or(answer.retry_after).min(WAIT_MAX))
        })?;
        Ok(Sent::default())
    }

    fn colour(&self, call: &Call<'_>) -> u32 {
        let own = &self.config.color;
        let text = call.optional("color", if own.is_empty() { DEFAULT_COLOUR } else { own });

        let colour = parse_colour(text.trim());
        if colour.is_none() && !is_blank(&text) {
            call.warn("color", "color is neither a known name nor #rrggbb; using the default");
        }
        colour.unwrap_or_else(|| call.colour(RED, AMBER, GREEN))
    }

    fn avatar(&self, call: &Call<'_>) -> String {
        let text = &self.config.avatar_url;
        if !text.is_empty() && Url::parse(text).is_err() {
            call.warn(
                "avatar_url",
                "avatar_url is not a valid URL; sending the message without it",
            );
            return String::new();
        }
        text.clone()
    }
}

fn parse_colour(text: &str) -> Option<u32> {
    if let Some((_, colour)) =
        NAMED_COLOURS.iter().find(|(name, _)| text.eq_ignore_ascii_case(name))
    {
        return Some(*colour);
    }

    let digits = text.strip_prefix('#').filter(|rest| rest.len() == 6 && !rest.starts_with('+'))?;
    u32::from_str_radix(digits, 16).ok()
}

/// The wait in the body of an answer, which is more exact than its header.
fn wait(body: &[u8]) -> Option<Duration> {
    Duration::try_from_secs_f64(json::read::<Value>(body).ok()?["retry_after"].as_f64()?).ok()
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"discord_configs:
- webhook_url: URL
  username: bot
  avatar_url: "not a url""#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("discord", CONFIG, &[(200, "")])];

    #[tokio::test]
    async fn a_colour_is_a_name_or_hexadecimal_and_otherwise_follows_the_status() {
        for (colour, expected) in [
            (" Blue ", 0x34_98_DB),
            (r#"{{ if .GroupKey }}#00ff7F{{ end }}"#, 0x00_FF_7F),
            (super::DEFAULT_COLOUR, super::RED),
            ("pink", super::RED),
            ("#fff", super::RED),
        ] {
            let server = Server::start([Reply::json(200, "{}")]);
            let config = format!("discord_configs:\n- webhook_url: URL\n  color: '{colour}'");

            send(&server.notifier(&config), &firing()).await.unwrap();

            assert!(server.only().body.contains(&format!(r#""color":{expected}"#)), "{colour}");
        }
    }

    #[tokio::test]
    async fn discord_is_asked_to_confirm_that_it_saved_the_message() {
        for (query, expected) in [
            ("", "?wait=true"),
            ("?thread_id=2", "?thread_id=2&wait=true"),
            ("?wait=false", "?wait=false"),
        ] {
            let server = Server::start([Reply::json(200, "{}")]);
            let notifier = server.notifier(&format!("discord_configs:\n- webhook_url: URL{query}"));

            let seen = request_of(&notifier, &firing(), &server).await;
            assert_eq!(seen.line, format!("POST /SECRET{expected} HTTP/1.1"));
        }
    }
}
