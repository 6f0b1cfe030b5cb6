//! Microsoft Teams by the adaptive cards of a workflow.

use serde::Serialize;

use crate::block::global::Global;
use crate::block::http::{HttpConfig, Source, of_receiver};
use crate::block::{Block, Form};
use crate::client::Client;
use crate::message::ChatMarkup;
use crate::notify::support::call::Call;
use crate::notify::support::cut::is_blank;
use crate::notify::support::preview::Previewer;
use crate::notify::support::teams::{self, TEXTS_MAX, TITLE_MAX};
use crate::notify::{BuildError, Notify, Parts, SendError, Sent};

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
            "webhook_url is that of a connector, which Microsoft has retired: make a workflow",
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
    body: [TextBlock; 2],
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

    fn build(config: &Config, parts: &Parts) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        texts.title("title", &config.title);
        texts.body("text", &config.text);
    }

    async fn send(&self, call: Call<'_>) -> Result<Sent, SendError> {
        teams::post(&call, &self.client, &self.config.webhook_url, self.message(&call)).await
    }
}

impl Sender {
    fn message(&self, call: &Call<'_>) -> CardMessage {
        let heading = TextBlock {
            kind: "TextBlock",
            text: call.cut_title("title", &call.title("title", &self.config.title), TITLE_MAX),
            weight: "Bolder",
            size: "Medium",
            wrap: true,
            style: "heading",
            color: if call.fires() { "Attention" } else { "Good" },
        };
        let text = call.body("text", &self.config.text);
        let text = if is_blank(&heading.text) { call.required("text", text) } else { text };
        let text = call.cut_body("text", &text, TEXTS_MAX.after(&heading.text));
        let body = TextBlock {
            kind: "TextBlock",
            text,
            weight: "",
            size: "",
            wrap: true,
            style: "",
            color: "",
        };
        let content = AdaptiveCard {
            schema: "http://adaptivecards.io/schemas/adaptive-card.json",
            kind: "AdaptiveCard",
            version: "1.2",
            body: [heading, body],
            msteams: Layout { width: "full" },
        };
        let content_type = "application/vnd.microsoft.card.adaptive";
        let attachment = CardAttachment { content_type, content_url: None, content };
        CardMessage { kind: "message", attachments: [attachment] }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"msteamsv2_configs:
- webhook_url: URL"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("msteamsv2", CONFIG, &[(202, "")])];
}
