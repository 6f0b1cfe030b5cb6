//! Keeps untrusted text from controlling a terminal.

use std::fmt::Write as _;

/// Control characters, and those that reorder the text around them.
#[must_use]
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// The text with control characters written as `\u001b`, except tabs and line ends.
/// A JSON document keeps its meaning.
#[must_use]
pub fn printable(text: &str) -> String {
    let mut printable = String::with_capacity(text.len());
    for (at, c) in text.char_indices() {
        if is_control(c) && !matches!(c, '\t' | '\n') && !text[at..].starts_with("\r\n") {
            let _infallible = write!(printable, "\\u{:04x}", u32::from(c));
        } else {
            printable.push(c);
        }
    }
    printable
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_layout_characters_pass() {
        assert_eq!(printable("ü\t\r\n\n"), "ü\t\r\n\n");
        assert_eq!(printable("\x1b[2J\r\u{9b}\u{202e}"), r"\u001b[2J\u000d\u009b\u202e");
    }
}
