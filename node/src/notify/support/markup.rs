//! Telegram's kinds of markup: what people see of a text, and how it is cut so that every tag and mark is closed. It does not
//! check a text; the service does.

use crate::message::cut::TextLimit;

/// How far the end of a tag or link is searched, so that time does not grow with the square of a text.
const AHEAD_MAX_BYTES: usize = 8 << 10;
/// Marks within more than these count as text.
const DEPTH_MAX: usize = 32;

/// A value of `parse_mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ParseMode {
    Plain,
    Html,
    Markdown,
    MarkdownV2,
}

impl ParseMode {
    /// The characters that people see.
    pub(crate) fn visible(self, text: &str) -> impl Iterator<Item = char> {
        MarkupReader { mode: self, rest: text, open: Vec::new() }
    }

    /// The text if people see no more than `limit` of it, else its beginning, `…` and the note, which is plain text.
    pub(crate) fn cut(self, text: &str, limit: TextLimit, note: impl FnOnce() -> String) -> String {
        let visible: String = self.visible(text).take(limit.max + 1).collect();
        if limit.fits(&visible) {
            return text.to_owned();
        }
        let note = note();
        let count = limit.after("…").after(&note).prefix(&visible).chars().count();
        let mut reader = MarkupReader { mode: self, rest: text, open: Vec::new() };
        reader.by_ref().take(count).for_each(drop);
        let ends: String = reader.open.into_iter().rev().collect();
        format!("{}…{ends}{}", &text[..text.len() - reader.rest.len()], self.escape(&note))
    }

    fn escape(self, text: &str) -> String {
        let escape = |c: char| match self {
            _ if !self.reserved().contains(c) => c.to_string(),
            Self::Html => format!("&#{};", u32::from(c)),
            _ => format!("\\{c}"),
        };
        text.chars().map(escape).collect()
    }

    pub(crate) fn reserved(self) -> &'static str {
        match self {
            Self::Plain => "",
            Self::Html => "<>&",
            Self::Markdown => "_*`[",
            Self::MarkdownV2 => "_*[]()~`>#+-=|{}.!\\",
        }
    }
}

/// Yields the characters that people see.
struct MarkupReader<'a> {
    mode: ParseMode,
    rest: &'a str,
    /// What closes the tags or marks that are open, the innermost last.
    open: Vec<String>,
}

impl Iterator for MarkupReader<'_> {
    type Item = char;

    fn next(&mut self) -> Option<char> {
        while let Some(bytes) = self.markup() {
            self.rest = &self.rest[bytes..];
        }
        let first = self.rest.chars().next()?;
        let (c, bytes) = self.escaped().unwrap_or((first, first.len_utf8()));
        self.rest = &self.rest[bytes..];
        Some(c)
    }
}

impl MarkupReader<'_> {
    /// Notes the tag or mark that comes next, and returns its length.
    fn markup(&mut self) -> Option<usize> {
        match self.mode {
            ParseMode::Plain => None,
            ParseMode::Html => self.tag(),
            ParseMode::Markdown => self.mark(&["```", "`", "*", "_"], 1),
            ParseMode::MarkdownV2 => self.mark(&["```", "`", "*", "__", "_", "~", "||"], DEPTH_MAX),
        }
    }

    fn tag(&mut self) -> Option<usize> {
        let tag = self.rest.strip_prefix('<')?;
        let mut quote = None;
        let end = ahead(tag).position(|byte| {
            match quote {
                None if matches!(byte, b'"' | b'\'') => quote = Some(byte),
                Some(open) if open == byte => quote = None,
                _ => {}
            }
            quote.is_none() && byte == b'>'
        })?;
        if tag.starts_with('/') {
            self.open.pop();
        } else {
            self.open.push(format!("</{}>", tag[..end].split_whitespace().next()?));
        }
        Some(end + 2)
    }

    fn mark(&mut self, marks: &[&str], depth_max: usize) -> Option<usize> {
        let rest = self.rest;
        let is_code = self.open.last().is_some_and(|end| end.starts_with('`'));
        let may_open = !is_code && self.open.len() < depth_max;
        let mark = marks.iter().find(|mark| may_open && rest.starts_with(**mark));
        let closes =
            |end: &mut String| mark.map_or_else(|| rest.starts_with(&**end), |mark| end == mark);
        if let Some(end) = self.open.pop_if(closes) {
            return Some(end.len());
        }
        let (bytes, end) = match mark {
            Some(mark) => (mark.len(), *mark),
            None => (1, end_of_link(rest.strip_prefix('[').filter(|_| may_open)?)?),
        };
        self.open.push(end.to_owned());
        Some(bytes)
    }

    /// The character that an entity or a backslash stands for, and the length of that.
    fn escaped(&self) -> Option<(char, usize)> {
        if self.mode != ParseMode::Html {
            let c = self.rest.strip_prefix('\\')?.chars().next()?;
            return self.mode.reserved().contains(c).then_some((c, 2));
        }
        let rest = self.rest.strip_prefix('&')?;
        let name = &rest[..rest.bytes().take(10).position(|byte| byte == b';')?];
        let c = match (name, name.strip_prefix("#x")) {
            ("lt", _) => '<',
            ("gt", _) => '>',
            ("amp", _) => '&',
            ("quot", _) => '"',
            (_, Some(hex)) => char::from_u32(u32::from_str_radix(hex, 16).ok()?)?,
            (_, None) => char::from_u32(name.strip_prefix('#')?.parse().ok()?)?,
        };
        Some((c, name.len() + 2))
    }
}

fn ahead(text: &str) -> impl Iterator<Item = u8> {
    text.bytes().take(AHEAD_MAX_BYTES)
}

/// `](address)` in what follows a `[`.
fn end_of_link(text: &str) -> Option<&str> {
    let find = |text, wanted| {
        let mut is_escaped = false;
        ahead(text).position(|byte| {
            let is_found = byte == wanted && !is_escaped;
            is_escaped = byte == b'\\' && !is_escaped;
            is_found
        })
    };
    let end = Some(&text[find(text, b']')?..]).filter(|end| end.starts_with("]("))?;
    Some(&end[..=find(end, b')')?])
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::ParseMode::*;
    use super::*;

    #[test]
    fn only_what_people_see_counts() {
        for (mode, text, expected) in [
            (Html, "<b>a</b><a href=\"http://x/?a>b\">ü</a>", "aü"),
            (Html, "&lt;&amp;&#39;&#x41;", "<&'A"),
            (Html, "a & b; &; <", "a & b; &; <"),
            (Markdown, r"*a_b* \_ [c](http://x/_) [d] ~", "a_b _ c [d] ~"),
            (MarkdownV2, r"*a _b __c__ d_* \. `*` [\]](http://x/\)) ||e||", "a b c d . * ] e"),
            (Plain, r"<b>\*", r"<b>\*"),
        ] {
            assert_eq!(mode.visible(text).collect::<String>(), expected);
        }
    }

    #[test]
    fn a_cut_closes_what_is_open_and_escapes_its_note() {
        for (mode, text, expected) in [
            (Html, "<b>abcdef</b>", "<b>abcdef</b>"),
            (
                Html,
                "<i>a</i><b><a href='x'>&lt;cdefg</a></b>",
                "<i>a</i><b><a href='x'>&lt;…</a></b>&#38;_.",
            ),
            (Markdown, "*a_cdefg*", r"*a_…*&\_."),
            (MarkdownV2, r"*[a\.cdefg](http://x)*", r"*[a\.…](http://x)*&\_\."),
            (MarkdownV2, "```\n*cdefg```", "```\n*…```&\\_\\."),
        ] {
            assert_eq!(mode.cut(text, TextLimit::chars(6), || "&_.".to_owned()), expected);
        }
    }

    proptest! {
        #[test]
        fn the_note_survives_any_text(text in r"[<>/&#;x'*_`|\[\]()\\é ]{0,40}") {
            for mode in [Plain, Html, Markdown, MarkdownV2] {
                let cut = mode.cut(&text, TextLimit::chars(9), || "note".to_owned());
                prop_assert!(cut == text || cut.ends_with("note"));
            }
        }
    }
}
