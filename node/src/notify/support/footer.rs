//! Appends to the main text of a message the notices and the link that it lacks.

use serde::de::IgnoredAny;

use super::call::Call;
use crate::message::cut::{TextLimit, is_blank};
use crate::message::{ACKNOWLEDGE_LABEL, Dialect, Markup, notice_line};
use crate::options::Style;

/// Where a footer goes.
#[derive(Clone, Copy)]
pub(crate) struct Footer<'a> {
    /// The message's other text that readers see.
    pub(crate) title: &'a str,
    pub(crate) markup: Markup,
    pub(crate) separator: &'a str,
}

impl<'a> Footer<'a> {
    pub(crate) fn new(title: &'a str, markup: Markup) -> Self {
        Self { title, markup, separator: markup.line_break() }
    }
}

impl Call<'_> {
    /// The main text of a message with its footer, cut to the limit.
    pub(crate) fn main_text(&self, field: &str, text: &str, title: &str, max: TextLimit) -> String {
        let footer = Footer::new(title, self.wording.markup);
        self.with_footer(text, footer, max, |limit| self.cut_body(field, text, limit))
    }

    /// The same for a message of one line.
    pub(crate) fn main_line(&self, field: &str, text: &str, title: &str, max: TextLimit) -> String {
        let footer = Footer { separator: " | ", ..Footer::new(title, self.wording.markup) };
        self.with_footer(text, footer, max, |limit| self.cut_title(field, text, limit))
    }

    /// `cut` returns the text within a limit.
    pub(crate) fn with_footer(
        &self,
        text: &str,
        footer: Footer<'_>,
        limit: TextLimit,
        cut: impl FnOnce(TextLimit) -> String,
    ) -> String {
        if is_json(text) {
            return cut(limit);
        }

        let fits = |text: &str| limit.after(&self.missing(text, footer)).fits(text);
        let fitting = if fits(text) { Some(text.to_owned()) } else { self.cut_styled(text, fits) };

        // A cut may remove what the text says, so it leaves room for all that the title lacks.
        let text = fitting.unwrap_or_else(|| cut(limit.after(&self.missing("", footer))));

        match self.missing(&text, footer) {
            missing if missing.is_empty() => text,
            missing if is_blank(&text) => missing[footer.separator.len()..].to_owned(),
            missing => text.trim_end().to_owned() + &missing,
        }
    }

    /// An HTML document with the footer at the end of its body.
    pub(crate) fn main_page(&self, mut page: String, title: &str) -> String {
        let markup = Markup { dialect: Dialect::Html, chat: None };
        let missing = self.missing(&page, Footer::new(title, markup));
        if missing.is_empty() {
            return page;
        }

        let end = page.to_ascii_lowercase().rfind("</body").unwrap_or(page.len());
        let lines = missing.trim_start().replace('\n', "<br>\n");
        page.insert_str(end, &format!("<p><b>{lines}</b></p>\n"));
        page
    }

    /// The acknowledge link, if the style promises it.
    pub(crate) fn promised_link(&self) -> Option<&str> {
        self.data.acknowledge_link().filter(|_| self.parts.style == Style::Readable)
    }

    /// What neither the text nor the title says, each part after a separator.
    fn missing(&self, text: &str, Footer { title, markup, separator }: Footer<'_>) -> String {
        let lacks = |mark: &str| {
            let escaped = visible(&markup.text(mark));
            let mut shown = [text, title].into_iter().map(visible);
            !shown.any(|shown| shown.contains(mark) || shown.contains(&escaped))
        };

        let notices = self.data.notices().into_iter().filter(|notice| lacks(&notice.mark));
        let line = Some(markup.text(&notice_line(notices))).filter(|line| !line.is_empty());
        let link = self.promised_link().filter(|url| lacks(url));
        let link = link.map(|url| markup.link(ACKNOWLEDGE_LABEL, url));

        line.into_iter().chain(link).flat_map(|part| [separator.to_owned(), part]).collect()
    }
}

/// Built-in templates break markup with zero-width spaces.
fn visible(text: &str) -> String {
    text.replace('\u{200b}', "")
}

/// A program reads such a text, and a footer would break it.
fn is_json(text: &str) -> bool {
    text.trim_start().starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}
