//! Writes plain text and links in the markup of a service.

use tocsin_template::html_escaped;

use url::{Host, Url};

use super::{ChatMarkup, escape};

/// Longer addresses of alerts are left out, because a cut would break them.
const URL_MAX_BYTES: usize = 1000;

/// How a service reads the main text of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Dialect {
    #[default]
    Plain,
    /// Plain text in which these characters need a backslash.
    Backslashed(&'static str),
    Slack,
    Markdown,
    /// Markdown without backslash escapes.
    BasicMarkdown,
    /// Jira's wiki markup.
    Wiki,
    /// HTML in which a line feed breaks the line.
    Html,
}

/// All that decides how text is escaped for a service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Markup {
    pub(crate) dialect: Dialect,
    /// Set for a chat service.
    pub(crate) chat: Option<ChatMarkup>,
}

impl Dialect {
    pub(crate) fn of_chat(chat: Option<ChatMarkup>) -> Self {
        match chat {
            Some(ChatMarkup::Slack) => Self::Slack,
            Some(ChatMarkup::Markdown) => Self::Markdown,
            Some(ChatMarkup::Plain) | None => Self::Plain,
        }
    }
}

impl Markup {
    /// The text without mentions and disguised links.
    pub(crate) fn inert(self, text: String) -> String {
        self.chat.and_then(|chat| chat.escaped(&text)).unwrap_or(text)
    }

    /// One line of plain text as part of a main text.
    pub(crate) fn text(self, plain: &str) -> String {
        self.quoted(match self.dialect {
            Dialect::Slack => escape::slack(plain),
            Dialect::Markdown => escape::markdown(plain),
            Dialect::BasicMarkdown => escape::basic_markdown(plain),
            Dialect::Wiki => escape::wiki(plain),
            Dialect::Plain | Dialect::Backslashed(_) | Dialect::Html => plain.to_owned(),
        })
    }

    /// Applies the escapes that also hold for the target of a link.
    fn quoted(self, text: String) -> String {
        let text = self.inert(text);
        match self.dialect {
            Dialect::Html => html_escaped(&text),
            Dialect::Backslashed(reserved) => {
                let escape = |c| reserved.contains(c).then_some('\\').into_iter().chain([c]);
                text.chars().flat_map(escape).collect()
            }
            _ => text,
        }
    }

    /// `label` must be free of markup.
    pub(crate) fn link(self, label: &str, url: &str) -> String {
        let mut safe = String::new();
        for c in url.chars() {
            match c {
                '<' | '>' | '|' | '(' | ')' | '"' | '\\' | '`' => {
                    safe += &format!("%{:02X}", u32::from(c));
                }
                _ => safe.push(c),
            }
        }

        match self.dialect {
            Dialect::Slack => format!("<{}|{label}>", self.quoted(safe)),
            Dialect::Markdown | Dialect::BasicMarkdown => {
                format!("[{label}]({})", self.quoted(safe))
            }
            // Telegram, the chat that reads HTML, drops a link to a host without a dot.
            Dialect::Html if self.chat.is_none() || !has_short_host(url) => {
                format!("<a href=\"{}\">{label}</a>", self.quoted(safe))
            }
            _ => self.text(&format!("{label}: {safe}")),
        }
    }

    /// What begins a new line. Most kinds of Markdown ignore a single line feed.
    pub(crate) fn line_break(self) -> &'static str {
        if matches!(self.dialect, Dialect::Markdown | Dialect::BasicMarkdown) {
            "\n\n"
        } else {
            "\n"
        }
    }

    /// What stands between two links.
    pub(super) fn link_break(self) -> &'static str {
        if self.hides_urls() { " | " } else { "\n" }
    }

    /// Whether a link shows only its label.
    pub(super) fn hides_urls(self) -> bool {
        !matches!(self.dialect, Dialect::Plain | Dialect::Backslashed(_) | Dialect::Wiki)
    }
}

fn has_short_host(url: &str) -> bool {
    Url::parse(url)
        .is_ok_and(|url| matches!(url.host(), Some(Host::Domain(name)) if !name.contains('.')))
}

/// Whether a text from an alert may be a link: HTTP only, without spaces and control characters.
pub(crate) fn is_web(text: &str) -> bool {
    let lower = text.get(..8).unwrap_or(text).to_ascii_lowercase();
    (lower.starts_with("http://") || lower.starts_with("https://"))
        && !text.chars().any(|c| c.is_control() || c.is_whitespace())
}

pub(super) fn fits_a_message(url: &str) -> bool {
    url.len() <= URL_MAX_BYTES && is_web(url)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chat_with_html_gets_the_address_of_a_short_host_as_text() {
        let telegram = Markup { dialect: Dialect::Html, chat: Some(ChatMarkup::Plain) };

        assert_eq!(telegram.link("Runbook", "http://wiki/a"), "Runbook: http://wiki/a");
        assert_eq!(
            telegram.link("Runbook", "http://w.example"),
            "<a href=\"http://w.example\">Runbook</a>"
        );
    }
}
