//! Mattermost: incoming webhooks.

use http::Method;
use serde::Serialize;

use crate::client::{Client, Request};
use crate::config_reader::global::Global;
use crate::config_reader::http::{HttpConfig, Source, of_receiver};
use crate::config_reader::{Block, Form};
use crate::message::ChatMarkup;
use crate::message::cut::{TextLimit, is_blank, json_bytes};
use crate::notify::support::call::Call;
use crate::notify::support::json;
use crate::notify::support::preview::Previewer;
use crate::notify::support::render::TextFormat;
use crate::notify::support::style::Part;
use crate::notify::{BuildError, NotifierEnv, Notify, SendError, Sent};

/// Settings of a Mattermost integration.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Config {
    pub webhook_url: Source,
    pub channel: String,
    pub username: String,
    /// The keys of the message itself.
    pub attachment: MattermostAttachment,
    pub icon_url: String,
    pub icon_emoji: String,
    /// The key `type`.
    pub kind: String,
    /// Further attachments, by an old key.
    pub attachments: Vec<MattermostAttachment>,
    /// The key `props.card`.
    pub props_card: String,
    pub priority: Option<Priority>,
    pub http: HttpConfig,
}

/// A part of the message.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct MattermostAttachment {
    pub fallback: String,
    pub color: String,
    pub pretext: String,
    pub text: String,
    pub author_name: String,
    pub author_link: String,
    pub author_icon: String,
    pub title: String,
    pub title_link: String,
    pub fields: Vec<MattermostField>,
    pub thumb_url: String,
    pub footer: String,
    pub footer_icon: String,
    pub image_url: String,
}

/// A field of a message.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct MattermostField {
    pub title: String,
    pub value: String,
    pub short: Option<bool>,
}

/// Priority of the message.
#[derive(Clone, Debug)]
#[expect(missing_docs, reason = "the names are those of the file")]
pub struct Priority {
    pub priority: String,
    pub requested_ack: bool,
    pub persistent_notifications: bool,
}

pub(crate) fn check(block: &mut Block<'_>, global: &Global) -> Config {
    let http = of_receiver(block, global);
    let outer = &global.mattermost_webhook_url;
    let webhook_url = block.source("webhook_url", "webhook_url_file", Form::Link, outer);
    if webhook_url.is_none() {
        block
            .section()
            .mistake("no webhook_url is set; set it here, or as global mattermost_webhook_url");
    }
    Config {
        http,
        webhook_url,
        channel: block.text("channel", ""),
        username: default(block, "username", "username", true),
        attachment: attachment(block, true),
        icon_url: block.text("icon_url", ""),
        icon_emoji: block.text("icon_emoji", ""),
        attachments: block.items("attachments", |block| attachment(block, false)),
        kind: block.text("type", ""),
        props_card: block.sub("props", |block| block.text("card", "")).unwrap_or_default(),
        priority: block.sub("priority", |block| Priority {
            priority: block.text("priority", ""),
            requested_ack: block.bool("requested_ack", false),
            persistent_notifications: block.bool("persistent_notifications", false),
        }),
    }
}

/// Reads a template, whose default only the message itself has.
fn default(block: &mut Block<'_>, key: &'static str, name: &str, whole: bool) -> String {
    let template = format!("{{{{ template \"mattermost.default.{name}\" . }}}}");
    block.text(key, if whole { &template } else { "" })
}

fn attachment(block: &mut Block<'_>, whole: bool) -> MattermostAttachment {
    MattermostAttachment {
        fallback: default(block, "fallback", "fallback", whole),
        color: default(block, "color", "color", whole),
        pretext: block.text("pretext", ""),
        text: default(block, "text", "text", whole),
        author_name: block.text("author_name", ""),
        author_link: block.text("author_link", ""),
        author_icon: block.text("author_icon", ""),
        title: default(block, "title", "title", whole),
        title_link: default(block, "title_link", "titlelink", whole),
        fields: block.items("fields", |block| MattermostField {
            title: block.required("title"),
            value: block.required("value"),
            short: block.choice("short", None),
        }),
        thumb_url: block.text("thumb_url", ""),
        footer: block.text("footer", ""),
        footer_icon: block.text("footer_icon", ""),
        image_url: block.text("image_url", ""),
    }
}

const TEXT_MAX: TextLimit = TextLimit::chars(16_383);
/// For the texts of all attachments. By default a server takes requests of 300,000 bytes, and `text` may need a third of them.
const ATTACHMENT_TEXTS_MAX: TextLimit = TextLimit { max: 150_000, width: json_bytes };

pub(crate) struct Sender {
    config: Config,
    client: Client,
}

#[derive(Default, Serialize)]
struct MattermostMessage {
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    channel: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    username: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    icon_emoji: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    attachments: Vec<AttachmentOut>,
    #[serde(rename = "type", skip_serializing_if = "String::is_empty")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    props: Option<PropsOut>,
    #[serde(skip_serializing_if = "Option::is_none")]
    priority: Option<PriorityOut>,
}

#[derive(Serialize)]
struct AttachmentOut {
    #[serde(skip_serializing_if = "String::is_empty")]
    fallback: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    color: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pretext: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_link: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    author_icon: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title_link: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fields: Vec<MattermostFieldOut>,
    #[serde(skip_serializing_if = "String::is_empty")]
    thumb_url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    footer: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    footer_icon: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    image_url: String,
}

#[derive(Serialize)]
struct MattermostFieldOut {
    title: String,
    value: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    short: Option<bool>,
}

#[derive(Serialize)]
struct PropsOut {
    card: String,
}

#[derive(Serialize)]
struct PriorityOut {
    priority: String,
    #[serde(skip_serializing_if = "json::is_false")]
    requested_ack: bool,
    #[serde(skip_serializing_if = "json::is_false")]
    persistent_notifications: bool,
}

impl Notify for Sender {
    type Config = Config;
    const CHAT_MARKUP: Option<ChatMarkup> = Some(ChatMarkup::Markdown);
    const STYLED: &[(&str, Part)] = &[
        ("title", Part::Title),
        ("title_link", Part::Link),
        ("text", Part::Body),
        ("fallback", Part::Line),
        ("color", Part::Colour),
    ];

    fn build(config: &Config, parts: &NotifierEnv) -> Result<Self, BuildError> {
        Ok(Self { config: config.clone(), client: parts.client(&config.http)? })
    }

    fn preview(config: &Config, texts: &mut Previewer<'_>) {
        let attachment = |texts: &mut Previewer<'_>, path: &str, one: &MattermostAttachment| {
            texts.title(&format!("{path}pretext"), &one.pretext);
            texts.title(&format!("{path}title"), &one.title);
            match path {
                "" => texts.main("text", &one.text, TextFormat::Plain, "title"),
                _ => texts.body(&format!("{path}text"), &one.text),
            }
            texts.title(&format!("{path}footer"), &one.footer);
            texts.title(&format!("{path}fallback"), &one.fallback);
            let fields = one.fields.iter().map(|field| (&field.title, &field.value));
            texts.pairs(&format!("{path}fields"), fields);
        };

        if config.attachments.is_empty() {
            attachment(texts, "", &config.attachment);
        } else {
            texts.main("text", &config.attachment.text, TextFormat::Plain, "");
        }
        for (index, one) in config.attachments.iter().enumerate() {
            attachment(texts, &format!("attachments.{index}."), one);
        }
        texts.body("props.card", &config.props_card);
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
    async fn post(&self, call: Call<'_>, message: MattermostMessage) -> Result<Sent, SendError> {
        let url = call.read_url("webhook_url", &self.config.webhook_url).await?;
        call.check_wait(&self.client, &url)?;

        let channel = format!("channel {:?}", message.channel);
        let request = Request::json(Method::POST, url, json::body(&message)?);
        let answer = call.send(&self.client, request).await.and_then(|answer| answer.check());
        answer.map_err(|error| error.prefixed(&channel))?;
        Ok(Sent::default())
    }

    /// The message: with configured attachments only `text` is used, without them all texts are one attachment.
    fn message(&self, call: &Call<'_>) -> Result<MattermostMessage, SendError> {
        let config = &self.config;
        let text = call.body("text", &config.attachment.text);

        let (text, attachments) = if config.attachments.is_empty() {
            let mut only = attachment_out(call, &config.attachment, String::new());
            let is_bare =
                only.fields.is_empty() && is_blank(&only.title) && is_blank(&only.pretext);
            let text = if is_bare { call.required("text", text) } else { text };

            only.text = call.main_text("text", &text, &only.title, ATTACHMENT_TEXTS_MAX);
            (String::new(), vec![only])
        } else {
            let text_max = ATTACHMENT_TEXTS_MAX.divided(config.attachments.len());
            let all = config.attachments.iter().map(|one| {
                let text = call.cut_body("text", &call.body("text", &one.text), text_max);
                attachment_out(call, one, text)
            });
            (call.main_text("text", &text, "", TEXT_MAX), all.collect())
        };

        Ok(MattermostMessage {
            attachments,
            kind: call.optional("type", &config.kind),
            props: self.props(call),
            priority: self.priority(call),
            ..self.plain_message(call, text)?
        })
    }

    fn plain_message(&self, call: &Call<'_>, text: String) -> Result<MattermostMessage, SendError> {
        let config = &self.config;
        Ok(MattermostMessage {
            text,
            channel: call.exact("channel", &config.channel)?,
            username: call.optional("username", &config.username),
            icon_url: call.optional("icon_url", &config.icon_url),
            icon_emoji: call.optional("icon_emoji", &config.icon_emoji),
            ..MattermostMessage::default()
        })
    }

    fn props(&self, call: &Call<'_>) -> Option<PropsOut> {
        match self.config.props_card.as_str() {
            "" => None,
            card => Some(PropsOut { card: call.body("props", card) }),
        }
    }

    fn priority(&self, call: &Call<'_>) -> Option<PriorityOut> {
        let Some(configured) = &self.config.priority else { return None };
        if configured.priority.is_empty() {
            return None;
        }
        let mut priority = call.optional("priority", &configured.priority).to_lowercase();
        if !["urgent", "important", "standard"].contains(&priority.as_str()) {
            call.warn("priority", "unknown Mattermost priority; using standard");
            "standard".clone_into(&mut priority);
        }
        if priority == "urgent" && call.is_catch_up() {
            "standard".clone_into(&mut priority);
        }

        Some(PriorityOut {
            requested_ack: configured.requested_ack && priority != "standard",
            persistent_notifications: configured.persistent_notifications && priority == "urgent",
            priority,
        })
    }
}

fn attachment_out(call: &Call<'_>, one: &MattermostAttachment, text: String) -> AttachmentOut {
    let field = |field: &MattermostField| MattermostFieldOut {
        title: call.title("fields", &field.title),
        value: call.title("fields", &field.value),
        short: field.short,
    };
    AttachmentOut {
        fallback: call.title("fallback", &one.fallback),
        color: call.optional("color", &one.color),
        pretext: call.title("pretext", &one.pretext),
        text,
        author_name: call.optional("author_name", &one.author_name),
        author_link: call.optional("author_link", &one.author_link),
        author_icon: call.optional("author_icon", &one.author_icon),
        title: call.heading(&one.title),
        title_link: call.optional("title_link", &one.title_link),
        fields: one.fields.iter().map(field).collect(),
        thumb_url: call.optional("thumb_url", &one.thumb_url),
        footer: call.title("footer", &one.footer),
        footer_icon: call.optional("footer_icon", &one.footer_icon),
        image_url: call.optional("image_url", &one.image_url),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use crate::notify::testing::*;

    const CONFIG: &str = r#"mattermost_configs:
- webhook_url: URL
  channel: ops
  priority:
    priority: Urgent
    requested_ack: true
  props:
    card: c"#;
    pub(crate) const SAMPLES: &[Sample] = &[Sample::new("mattermost", CONFIG, &[(200, "")])];

    #[tokio::test]
    async fn a_catch_up_is_not_urgent() {
        let server = Server::start([Reply::text(200, "")]);
        let json = request_of(&server.notifier(CONFIG), &catch_up(), &server).await.json();
        assert_eq!(json["priority"]["priority"], "standard");
    }

    #[tokio::test]
    async fn with_attachments_the_text_stands_alone() {
        let server = Server::start([Reply::text(200, "")]);
        let config = "mattermost_configs:\n- webhook_url: URL\n  text: hello\n  attachments:\n  - title: one";
        let json = request_of(&server.notifier(config), &firing(), &server).await.json();
        assert_eq!(
            (json["text"].as_str(), json["attachments"][0]["title"].as_str()),
            (Some("hello"), Some("one"))
        );
        assert!(json["attachments"][0]["text"].is_null(), "{json}");
    }

    #[tokio::test]
    async fn wide_characters_and_many_attachments_fit_into_a_request() {
        let mut batch = firing();
        batch.alerts[0].annotations = [("summary", "<盘🔥".repeat(40_000))].into_iter().collect();
        let text = "text: '{{ range .Alerts }}{{ .Annotations.summary }}{{ end }}'";
        for more in [String::new(), format!("attachments: [{{{text}}}, {{{text}}}, {{{text}}}]")] {
            let server = Server::start([Reply::text(200, "ok")]);
            let config = format!("{CONFIG}\n  {text}\n  {more}");
            let bytes = request_of(&server.notifier(&config), &batch, &server).await.body.len();
            assert!(bytes <= 300_000, "{bytes}");
        }
    }
}
