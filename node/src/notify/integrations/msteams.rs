//! Microsoft Teams by the connector's cards.

use serde::Serialize;

use crate::client::Client;
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::ChatMarkup;
use crate::message::cut::is_blank;
use crate::notify::support::call::Call;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::support::teams::{self, TEXTS_MAX, TITLE_MAX};
use crate::notify::{Address, BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Teams integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub webhook_url: Source,
    pub title: String,
    pub summary: String,
    pub text: String,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let webhook_url = block.exactly_one("webhook_url", "webhook_url_file", Form::Link);
    if !block.rules.shown {
        block.section().warn(
            "Microsoft has retired Teams connectors: create a workflow in Teams and use \
             the msteamsv2 integration",
        );
    }
    Config {
        http,
        webhook_url,
        title: block.text("title", r#"{{ template "msteams.default.title" . }}"#),
        summary: block.text("summary", r#"{{ template "msteams.default.summary" . }}"#),
        text: block.text("text", r#"{{ template "msteams.default.text" . }}"#),
    }
}

const RED: &str = "8C1A1A";
const AMBER: &str = "D98E04";
const GREEN: &str = "2DC72D";

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct MessageCard {
    #[serde(rename = "@context")]
    context: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    title: String,
    summary: String,
    text: String,
    #[serde(rename = "themeColor")]
    theme_color: &'static str,
}

const BLANK_CARD: MessageCard = MessageCard {
    context: "http://schema.org/extensions",
    kind: "MessageCard",
    title: String::new(),
    summary: String::new(),
    text: String::new(),
    theme_color: "808080",
};

impl Notify for Sender {
    type Config = Config;
    const ADDRESSES: &[Address] = &[("webhook.office.com", "/")];
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const STYLED: &[(&str, Part)] =
        &[("title", Part::Title), ("summary", Part::Title), ("text", Part::Body)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("title", &config.title);
        texts.title("summary", &config.summary);
        texts.main("text", &config.text, TextFormat::Plain, "title");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let config = &self.config;
        let title = call.cut_title("title", &call.heading(&config.title), TITLE_MAX);
        let summary = call.cut_title("summary", &call.title("summary", &config.summary), TITLE_MAX);
        let text = call.body("text", &config.text);
        let text = if is_blank(&summary) { call.required("text", text) } else { text };
        let limit = TEXTS_MAX.after(&title).after(&summary);

        let card = MessageCard {
            text: call.main_text("text", &text, &title, limit),
            title,
            summary,
            theme_color: call.colour(RED, AMBER, GREEN),
            ..BLANK_CARD
        };
        teams::post(call, &self.client, &config.webhook_url, card).await
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        let card = MessageCard { summary: line.clone(), text: line, ..BLANK_CARD };
        teams::post(call, &self.client, &self.config.webhook_url, card).await
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"msteams_configs:
- webhook_url: URL"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("msteams", CONFIG, &[(200, "")])];
}
