//! The text of one log line, in logfmt or JSON. Values come from anywhere; a line stays one line. Pure.

use std::fmt::Write as _;

use tocsin_service::terminal::{json_string, needs_escape};

/// The longest value printed, in bytes: alert texts come from anywhere.
const VALUE_MAX_BYTES: usize = 1024;

/// One line under way.
pub(crate) struct Pairs {
    json: bool,
    text: String,
}

impl Pairs {
    pub(crate) fn new(json: bool) -> Self {
        let text = if json { "{".to_owned() } else { String::new() };
        Self { json, text }
    }

    pub(crate) fn add(&mut self, key: &str, value: &str) {
        self.add_as(key, value, false);
    }

    /// Adds a value, which is a number or a boolean if `is_bare`: JSON has it without quotes.
    pub(crate) fn add_as(&mut self, key: &str, value: &str, is_bare: bool) {
        let value = shortened(value);
        let first = self.text.len() == usize::from(self.json);
        if self.json {
            self.text.push_str(if first { "\"" } else { ",\"" });
            self.text.push_str(key);
            self.text.push_str("\":");
            if is_bare {
                self.text.push_str(value);
            } else {
                quote(&mut self.text, value);
            }
        } else {
            if !first {
                self.text.push(' ');
            }
            self.text.push_str(key);
            self.text.push('=');
            if value.is_empty() || value.chars().any(needs_quotes) {
                quote(&mut self.text, value);
            } else {
                self.text.push_str(value);
            }
        }
    }

    pub(crate) fn finish(mut self) -> String {
        if self.json {
            self.text.push('}');
        }
        self.text.push('\n');
        self.text
    }
}

fn shortened(value: &str) -> &str {
    &value[..value.floor_char_boundary(VALUE_MAX_BYTES)]
}

fn needs_quotes(c: char) -> bool {
    matches!(c, ' ' | '=' | '"') || needs_escape(c)
}

fn quote(out: &mut String, value: &str) {
    let _infallible = write!(out, "{}", json_string(value));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(json: bool, value: &str, expected: &str) {
        let mut pairs = Pairs::new(json);
        pairs.add("a", "b");
        pairs.add("k", value);
        assert_eq!(pairs.finish(), expected);
    }

    #[test]
    fn plain_values_stay_bare() {
        check(false, "127.0.0.1:9093", "a=b k=127.0.0.1:9093\n");
    }

    #[test]
    fn values_with_spaces_and_empty_ones_are_quoted() {
        check(false, "two words", "a=b k=\"two words\"\n");
        check(false, "", "a=b k=\"\"\n");
    }

    #[test]
    fn log_injection_fails_as_one_event_stays_one_line() {
        check(false, "x\ny\u{202e}", "a=b k=\"x\\ny\\u202e\"\n");
        check(true, "x\n\"", "{\"a\":\"b\",\"k\":\"x\\n\\\"\"}\n");
    }

    #[test]
    fn numbers_have_no_quotes() {
        for (json, expected) in [(true, "{\"n\":5}\n"), (false, "n=5\n")] {
            let mut pairs = Pairs::new(json);
            pairs.add_as("n", "5", true);
            assert_eq!(pairs.finish(), expected);
        }
    }

    #[test]
    fn long_values_are_cut_at_a_character() {
        let long = "é".repeat(VALUE_MAX_BYTES);
        assert_eq!(shortened(&long).len(), VALUE_MAX_BYTES);
    }
}
