//! Microsoft Teams by the adaptive cards of a workflow.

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
use crate::notify::{BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Teams integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub webhook_url: Source,
    pub title: String,
    pub text: String,
    pub http: HttpConfig,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let mut http = of_receiver(block, global);
    // As upstream, an own `http_config` inherits the global proxy, unless it uses the environment's.
    if http.proxy.url.is_none() && !http.proxy.from_environment {
        http.proxy.url = global.http.proxy.url.clone();
    }
    let webhook_url = block.exactly_one("webhook_url", "webhook_url_file", Form::Link);
    if let Source::Inline(url) = &webhook_url
        && url.reveal().parse().is_ok_and(|url| teams::is_connector(&url))
    {
        block.section().warn(
            "webhook_url belongs to a Teams connector, which Microsoft has retired: create a \
             workflow in Teams and use its URL",
        );
    }
    Config {
        http,
        webhook_url,
        title: block.text("title", r#"{{ template "msteamsv2.default.title" . }}"#),
        text: block.text("text", r#"{{ template "msteamsv2.default.text" . }}"#),
    }
}

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Serialize)]
struct CardMessage {
    #[serde(rename = "type")]
    kind: &'static str,
    attachments: [CardAttachment; 1],
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct CardAttachment {
    content_type: &'static str,
    content_url: Option<&'static str>,
    content: AdaptiveCard,
}

#[derive(Serialize)]
struct AdaptiveCard {
    #[serde(rename = "$schema")]
    schema: &'static str,
    #[serde(rename = "type")]
    kind: &'static str,
    version: &'static str,
    body: Vec<TextBlock>,
    msteams: Layout,
}

#[derive(Serialize)]
struct TextBlock {
    #[serde(rename = "type")]
    kind: &'static str,
    text: String,
    #[serde(skip_serializing_if = "str::is_empty")]
    weight: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    size: &'static str,
    wrap: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    style: &'static str,
    #[serde(skip_serializing_if = "str::is_empty")]
    color: &'static str,
}

#[derive(Serialize)]
struct Layout {
    width: &'static str,
}

impl Notify for Sender {
    type Config = Config;
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const INHERITS_PROXY_URL: bool = true;
    const STYLED: &[(&str, Part)] = &[("title", Part::Heading), ("text", Part::Body)];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("title", &config.title);
        texts.main("text", &config.text, TextFormat::Plain, "title");
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        let message = self.message(&call);
        teams::post(call, &self.client, &self.config.webhook_url, message).await
    }

    async fn send_line(&self, call: Call<'_>, line: String) -> Result<Sent, SendError> {
        let message = CardMessage::new(vec![TextBlock::plain(line)]);
        teams::post(call, &self.client, &self.config.webhook_url, message).await
    }
}

impl Sender {
    fn message(&self, call: &Call<'_>) -> CardMessage {
        let heading = TextBlock {
            kind: "TextBlock",
            text: call.cut_title("title", call.heading(&self.config.title).trim(), TITLE_MAX),
            weight: "Bolder",
            size: "Medium",
            wrap: true,
            style: "heading",
            color: call.colour("Attention", "Warning", "Good"),
        };
        let text = call.body("text", &self.config.text);
        let text = if is_blank(&heading.text) { call.required("text", text) } else { text };
        let text = call.main_text("text", &text, &heading.text, TEXTS_MAX.after(&heading.text));
        CardMessage::new(vec![heading, TextBlock::plain(text)])
    }
}

impl TextBlock {
    fn plain(text: String) -> Self {
        Self { kind: "TextBlock", text, weight: "", size: "", wrap: true, style: "", color: "" }
    }
}

impl CardMessage {
    fn new(body: Vec<TextBlock>) -> Self {
        let content = AdaptiveCard {
            schema: "http://adaptivecards.io/schemas/adaptive-card.json",
            kind: "AdaptiveCard",
            version: "1.2",
            body,
            msteams: Layout { width: "full" },
        };
        let content_type = "application/vnd.microsoft.card.adaptive";
        let attachment = CardAttachment { content_type, content_url: None, content };
        Self { kind: "message", attachments: [attachment] }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"msteamsv2_configs:
- webhook_url: URL"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("msteamsv2", CONFIG, &[(202, "")])];
}
