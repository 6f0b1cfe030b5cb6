//! Renders the templates of an attempt. The role of a value decides what a failure means:
//!
//! | Role | Method | If the template fails |
//! |---|---|---|
//! | destination, key, custom payload | [`Call::exact`] | the attempt fails |
//! | text for people | [`Call::title`], [`Call::body`] | a built-in text is sent |
//! | link, icon, colour, tag | [`Call::optional`] | the value is empty |

use tocsin_template::{TemplateError, html_escaped};

use super::built_in;
use super::call::Call;
use crate::message::cut::is_blank;
use crate::message::{Alert, Data, Rendering, most_severe_first};
use crate::notify::WarningKind;

/// How much is kept of a group that is too large to render.
const KEPT_ALERTS_MAX: usize = 500;
const KEPT_MAX_BYTES: usize = 256 << 10;

/// What a template produces.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum TextFormat {
    Plain,
    /// HTML in which a line feed breaks the line, as in chat services.
    InlineHtml,
    HtmlPage,
}

/// The result of a template for people. `notice` and `error` are plain text.
pub(crate) enum RenderedText {
    Whole(String),
    Truncated { notice: String, text: String },
    Failed { error: String },
}

impl RenderedText {
    /// The main text of a message.
    pub(crate) fn into_body(self, call: &Call<'_>, format: TextFormat) -> String {
        match self {
            Self::Whole(text) => text,
            Self::Truncated { notice, text } => format.prepend(&notice, &text),
            Self::Failed { error } => {
                format.prepend(&call.inert(built_in::body(&call.data, &error)), "")
            }
        }
    }
}

impl TextFormat {
    fn render(self, rendering: &Rendering, template: &str) -> Result<String, TemplateError> {
        if self == Self::Plain { rendering.text(template) } else { rendering.html(template) }
    }

    /// Puts plain text at the top of a text in this format.
    fn prepend(self, plain: &str, text: &str) -> String {
        match self {
            Self::Plain => format!("{plain}\n{text}"),
            Self::InlineHtml => format!("{}\n{text}", html_escaped(plain)),
            Self::HtmlPage => {
                let body_start =
                    text.find("<body").and_then(|at| Some(at + text[at..].find('>')? + 1));
                let (head, body) = text.split_at(body_start.unwrap_or(0));
                format!("{head}<p>{}</p>{body}", html_escaped(plain).replace('\n', "<br>\n"))
            }
        }
    }
}

impl Call<'_> {
    /// Renders a title or another short text for people.
    pub(crate) fn title(&self, field: &str, template: &str) -> String {
        match self.readable(field, template, TextFormat::Plain) {
            RenderedText::Whole(text) => text,
            RenderedText::Truncated { notice, text } => format!("{notice} | {text}"),
            RenderedText::Failed { error } => self.inert(built_in::title(&self.data, &error)),
        }
    }

    /// Renders the `title` of a chat message. The headline replaces a configured title that comes
    /// out blank, as one made of `.CommonAnnotations` does for two different alerts.
    pub(crate) fn heading(&self, template: &str) -> String {
        let title = self.title("title", template);
        if template.contains("{{") && is_blank(&title) { self.headline() } else { title }
    }

    /// Renders the main text of a message as plain text.
    pub(crate) fn body(&self, field: &str, template: &str) -> String {
        self.body_as(field, template, TextFormat::Plain)
    }

    pub(crate) fn body_as(&self, field: &str, template: &str, format: TextFormat) -> String {
        self.readable(field, template, format).into_body(self, format)
    }

    /// Renders a value that the message can do without; empty if the template fails.
    pub(crate) fn optional(&self, field: &str, template: &str) -> String {
        self.try_optional(field, template).unwrap_or_default()
    }

    /// As [`Call::optional`], but a failure is `None`.
    pub(crate) fn try_optional(&self, field: &str, template: &str) -> Option<String> {
        self.styled(field, template).or_else(|| {
            let rendered = self.render(template, TextFormat::Plain);
            rendered.map_err(|error| self.warn_of_failure(field, &error)).ok()
        })
    }

    /// Renders a text for people, with fewer alerts if the group is too large.
    pub(crate) fn readable(&self, field: &str, template: &str, format: TextFormat) -> RenderedText {
        if let Some(text) = self.styled(field, template) {
            return RenderedText::Whole(text);
        }

        let result = match self.render(template, format) {
            Err(error) if error.is_too_large() => {
                self.render_truncated(template, format).ok_or(error)
            }
            result => result.map(RenderedText::Whole),
        };

        result.unwrap_or_else(|error| RenderedText::Failed {
            error: self.warn_of_failure(field, &error),
        })
    }

    pub(super) fn render(
        &self,
        template: &str,
        format: TextFormat,
    ) -> Result<String, TemplateError> {
        if format == TextFormat::Plain && !template.contains("{{") {
            return Ok(template.to_owned());
        }

        format.render(self.rendering(), template)
    }

    /// Status, common labels and common annotations stay those of the whole group.
    fn render_truncated(&self, template: &str, format: TextFormat) -> Option<RenderedText> {
        let kept = kept_alerts(&self.data.alerts);
        if kept.len() == self.data.alerts.len() {
            return None;
        }

        let notice = built_in::left_out(kept.len(), self.data.alerts.len());
        let data = Data { alerts: kept.into(), ..self.data.clone() };
        let text = format.render(&self.rendering_of(&data), template).ok()?;

        self.warnings.add(WarningKind::Truncated, format!("group too large to render: {notice}"));
        Some(RenderedText::Truncated { notice, text })
    }

    /// Returns the text of the warning.
    fn warn_of_failure(&self, field: &str, error: &TemplateError) -> String {
        let error = error.without_action();
        let cause = error.trim_start_matches("template: ").trim_start_matches(':');
        let text = built_in::short_line(&format!("template of {field} failed: {cause}"));

        self.warnings.add(WarningKind::Template, text.clone());
        text
    }
}

/// The most severe alerts within the limits, and at least one.
fn kept_alerts(alerts: &[Alert]) -> Vec<Alert> {
    let mut kept = Vec::new();
    let mut bytes = 0;
    for alert in most_severe_first(alerts).take(KEPT_ALERTS_MAX) {
        bytes += alert.text_bytes();
        if bytes > KEPT_MAX_BYTES && !kept.is_empty() {
            break;
        }

        kept.push(alert.clone());
    }
    kept
}
