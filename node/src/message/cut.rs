//! Cuts texts to a service's limit. It knows no service.

use std::collections::BTreeSet;
use std::iter::zip;

use tocsin_service::terminal;

/// The most that a service takes of a text, and how it counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TextLimit {
    pub(crate) max: usize,
    /// What a character counts.
    pub(crate) width: fn(char) -> usize,
}

impl TextLimit {
    pub(crate) const NONE: Self = Self::bytes(usize::MAX);

    pub(crate) const fn chars(max: usize) -> Self {
        Self { max, width: |_| 1 }
    }

    pub(crate) const fn bytes(max: usize) -> Self {
        Self { max, width: char::len_utf8 }
    }

    /// Characters as Java and JavaScript count them: most emoji are two.
    pub(crate) const fn utf16(max: usize) -> Self {
        Self { max, width: char::len_utf16 }
    }

    /// What is left after `text`.
    pub(crate) fn after(self, text: &str) -> Self {
        Self { max: self.max.saturating_sub(text.chars().map(self.width).sum()), ..self }
    }

    pub(crate) fn divided(self, parts: usize) -> Self {
        Self { max: self.max / parts, ..self }
    }

    /// The longest beginning of `text` that fits.
    pub(crate) fn prefix(self, text: &str) -> &str {
        let mut used = 0;
        let is_beyond = |c| {
            used += (self.width)(c);
            self.max < used
        };
        &text[..text.find(is_beyond).unwrap_or(text.len())]
    }

    pub(crate) fn fits(self, text: &str) -> bool {
        self.prefix(text).len() == text.len()
    }

    /// The text if it fits, else its beginning, `…` and the note.
    pub(crate) fn cut(self, text: &str, note: &str) -> String {
        if self.fits(text) {
            return text.to_owned();
        }
        let end = format!("…{note}");
        [self.after(&end).prefix(text), self.prefix(&end)].concat()
    }

    /// The text if it fits, else its beginning, `…` and its end. Names often differ only at the end.
    pub(crate) fn cut_middle(self, text: &str) -> String {
        if self.fits(text) {
            return text.to_owned();
        }

        let room = self.after("…");
        let start = room.divided(2).prefix(text);
        let reversed = String::from_iter(text.chars().rev());
        let end = String::from_iter(room.after(start).prefix(&reversed).chars().rev());
        [start, self.prefix("…"), &end].concat()
    }

    /// As [`TextLimit::cut_middle`]. If another of the `texts` would then look the same, the cut
    /// keeps the place where the two differ.
    fn cut_apart(self, text: &str, texts: &[&str]) -> String {
        const CONTEXT_CHARS: usize = 12;

        let cut = self.cut_middle(text);
        let alike = texts.iter().filter(|other| **other != text && self.cut_middle(other) == cut);
        let common = alike.map(|other| zip(text.chars(), other.chars()).position(|(a, b)| a != b));
        let Some(common) = common.flatten().min() else { return cut };

        let rest = String::from_iter(text.chars().skip(common.saturating_sub(CONTEXT_CHARS)));
        self.cut(&format!("…{rest}"), "")
    }

    /// Cuts the longest texts until all of them together fit. Returns whether any was cut.
    pub(crate) fn share<'a>(self, texts: impl Iterator<Item = &'a mut String>) -> bool {
        self.share_by(texts, |limit, text| limit.cut(text, ""))
    }

    /// As [`TextLimit::share`], with another way to cut a text.
    pub(crate) fn share_by<'a>(
        mut self,
        texts: impl Iterator<Item = &'a mut String>,
        cut: impl Fn(Self, &str) -> String,
    ) -> bool {
        let mut texts: Vec<_> = texts.collect();
        texts.sort_by_cached_key(|text| text.chars().map(self.width).sum::<usize>());
        let mut is_cut = false;
        for (left, text) in (1..=texts.len()).rev().zip(texts) {
            is_cut |= !self.divided(left).fits(text);
            *text = cut(self.divided(left), text);
            self = self.after(text);
        }
        is_cut
    }
}

/// The most bytes that a character takes in a JSON string of `json::body`.
pub(crate) fn json_bytes(c: char) -> usize {
    match c {
        '"' | '\\' | '\n' | '\r' | '\t' => 2,
        '\0'..' ' | '<' | '>' | '&' | '\u{2028}' | '\u{2029}' => 6,
        _ => c.len_utf8(),
    }
}

/// The text with one blank in place of line ends and other control characters, and none at its
/// ends. Characters that would reorder the text after it are removed.
pub(crate) fn one_line(text: &str) -> String {
    let text = text.replace(|c: char| terminal::is_control(c) && !c.is_control(), "");
    let lines = text.split(|c: char| c.is_control() || matches!(c, '\u{2028}' | '\u{2029}'));
    lines.map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" ")
}

/// A text as one line of bounded length.
pub(crate) fn short_line(text: &str, max_chars: usize) -> String {
    one_line(&TextLimit::chars(max_chars).cut(text, ""))
}

/// A text of bounded length that keeps its line breaks, but no blank lines and no indentation.
pub(crate) fn short_lines(text: &str, max_chars: usize) -> String {
    let text = TextLimit::chars(max_chars).cut(text, "");
    Vec::from_iter(text.lines().map(one_line).filter(|line| !line.is_empty())).join("\n")
}

/// The first few of some short texts, such as `a, b and 7 more`.
pub(crate) fn listed<'a>(texts: impl ExactSizeIterator<Item = &'a str>, max: usize) -> String {
    let more = texts.len().saturating_sub(max);
    let texts = Vec::from_iter(texts.take(max));

    let cut = |text: &&str| one_line(&TextLimit::chars(50).cut_apart(text, &texts));
    let list = Vec::from_iter(texts.iter().map(cut)).join(", ");
    if more == 0 { list } else { format!("{list} and {more} more") }
}

/// The texts that are not blank, each once, in their order.
pub(crate) fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let mut seen = BTreeSet::new();
    texts.filter(|text| !is_blank(text) && seen.insert(*text)).collect()
}

pub(crate) fn is_blank(text: &str) -> bool {
    text.trim().is_empty()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn long_texts_end_with_an_ellipsis_and_the_note() {
        assert_eq!(TextLimit::chars(5).cut("a⌘cde", "!"), "a⌘cde");
        assert_eq!(TextLimit::chars(4).cut("a⌘cde", "!"), "a⌘…!");
        assert_eq!(TextLimit::bytes(5).cut("a⌘cde", ""), "a…");
        assert_eq!(TextLimit::utf16(4).cut("🔥🔥🔥", ""), "🔥…");
    }

    #[test]
    fn short_texts_leave_their_share_to_long_ones() {
        let mut texts = ["abcdefgh", "a", "abcdefg"].map(str::to_owned);
        assert!(!TextLimit::chars(16).share(texts.iter_mut()));
        assert!(TextLimit::chars(11).share(texts.iter_mut()));
        assert_eq!(texts, ["abcd…", "a", "abcd…"]);
    }

    #[test]
    fn listed_texts_differ_after_the_cut() {
        let long = "x".repeat(40);

        for (before, after) in [("", &*long), (&long, &long), (&long, "")] {
            let texts =
                ["prod", "test"].map(|stage| format!("{before}{before}{stage}{after}{after}"));
            let list = listed(texts.iter().map(String::as_str), 2);
            assert!(list.contains("prod") && list.contains("test") && list.len() < 120, "{list}");
        }
    }

    #[test]
    fn lines_are_joined() {
        assert_eq!(one_line("\n a  b \r\n\n\tc\0d\n"), "a  b c d");
        assert_eq!(one_line("Up\u{202e}load\u{2067}"), "Upload");
    }

    proptest! {
        #[test]
        fn what_is_cut_fits(text in "(?s).{0,40}", note in ".{0,9}", max in 0..60_usize) {
            let cut = TextLimit { max, width: json_bytes }.cut(&text, &note);
            prop_assert!(tocsin_go::json::encoded(&cut).unwrap().len() <= max + "\"\"\n".len());
        }
    }
}
