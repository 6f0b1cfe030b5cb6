//! Keeps untrusted text from controlling a terminal.

use std::fmt::{self, Display, Write as _};

/// Control characters, and those that reorder the text around them.
#[must_use]
pub fn is_control(c: char) -> bool {
    c.is_control() || matches!(c, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Control characters, and those that reorder or hide what a terminal shows.
#[must_use]
pub fn needs_escape(c: char) -> bool {
    is_control(c) || matches!(c, '\u{2028}' | '\u{2029}' | '\u{200b}'..='\u{200f}' | '\u{feff}')
}

/// The text as a quoted string, in a form that both JSON and Go read.
#[must_use]
pub fn json_string(text: &str) -> impl Display {
    JsonString(text)
}

struct JsonString<'a>(&'a str);

impl Display for JsonString<'_> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_special = |(_, c): &(usize, char)| matches!(c, '"' | '\\') || needs_escape(*c);
        let mut written = 0;

        out.write_char('"')?;
        for (at, c) in self.0.char_indices().filter(is_special) {
            out.write_str(&self.0[written..at])?;
            written = at + c.len_utf8();

            match c {
                '"' | '\\' | '\n' | '\r' | '\t' => write!(out, "{}", c.escape_default())?,
                _ => write!(out, "\\u{:04x}", u32::from(c))?,
            }
        }
        write!(out, "{}\"", &self.0[written..])
    }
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
