//! Go's regular expressions (RE2) on top of the `regex` crate: what Go accepts is accepted, means the same, and fails with Go's words.

mod automaton;
mod class;
mod glob;
mod names;
mod required;
mod search;
mod shape;
mod translate;

use std::fmt;
use std::sync::Arc;

pub use required::{AnyLiteral, fold_case, required_literals};
pub use search::Search;

use shape::Shape;

/// The memory that a compiled expression may take: this, and so much more for each byte of its text, up to a limit. All nodes compile
/// the expressions of a silence while their state is locked: at the limit that takes some tenths of a second.
const SIZE_BYTES: usize = 1 << 20;
const SIZE_BYTES_PER_BYTE: usize = 160;
const SIZE_LIMIT_BYTES: usize = 4 << 20;

/// Why an expression is refused, in the words of Go's `regexp` package.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("error parsing regexp: {message}")]
pub struct BadRegex {
    /// What is wrong and the part of the expression, such as ``missing closing ]: `[a)$` ``.
    pub message: String,
}

impl BadRegex {
    fn new(what: &str, part: &str) -> Self {
        Self { message: format!("{what}: `{part}`") }
    }
}

/// An expression that must match a whole text, as matchers and receiver filters do: `^(?:` + text + `)$`.
///
/// Expressions that stand for words, such as `critical|warning`, or for literals with wildcards between, such as `web-.*|db-.*`, are
/// compared as such and never compiled: that is faster, and thousands of them take little memory. Others are compiled when they
/// are first used.
#[derive(Clone)]
pub struct Regex {
    shape: Arc<Shape>,
}

impl Regex {
    /// Reads `text`, anchored at both ends.
    /// # Errors
    /// [`BadRegex`] when Go would refuse it, or when it would take too much memory.
    pub fn anchored(text: &str) -> Result<Self, BadRegex> {
        if let Some(shape) = Shape::of_plain(text) {
            return Ok(Self { shape: Arc::new(shape) });
        }
        let whole = format!("^(?:{text})$");
        let translated = translate::translate(&whole)?;
        let size = SIZE_BYTES + SIZE_BYTES_PER_BYTE.saturating_mul(text.len());
        let shape = Shape::of(&translated, size.min(SIZE_LIMIT_BYTES))
            .ok_or_else(|| BadRegex::new("expression too large", &whole))?;
        Ok(Self { shape: Arc::new(shape) })
    }

    /// Whether the whole text matches.
    #[must_use]
    pub fn is_match(&self, text: &str) -> bool {
        self.shape.is_match(text)
    }

    /// Estimated memory of the compiled expression; 0 if matching needs no compilation.
    #[must_use]
    pub fn compiled_bytes(&self) -> usize {
        match &*self.shape {
            Shape::Words(_) | Shape::Globs(_) => 0,
            Shape::Compiled { bytes, .. } => *bytes,
        }
    }

    /// All texts that match, sorted, if the expression stands for a few words.
    #[must_use]
    pub fn words(&self) -> Option<&[Box<str>]> {
        match &*self.shape {
            Shape::Words(words) => Some(words),
            Shape::Globs(_) | Shape::Compiled { .. } => None,
        }
    }

    /// The bytes with which every matching text begins; may be none, and may end inside a rune.
    #[must_use]
    pub fn prefix(&self) -> &[u8] {
        match &*self.shape {
            Shape::Words(_) => &[],
            Shape::Globs(globs) => glob::prefix(globs),
            Shape::Compiled { prefix, .. } => prefix,
        }
    }
}

/// Estimated memory for parsing an expression. Each Unicode class is a table of ranges.
#[must_use]
pub fn parsing_bytes(text: &str) -> usize {
    let classes = text.matches(r"\p").count() + text.matches(r"\P").count();
    text.len().saturating_mul(64).saturating_add(classes.saturating_mul(16 << 10))
}

/// An expression that matches `text` alone.
///
/// Source: `regexp.QuoteMeta` of Go.
#[must_use]
pub fn quote_meta(text: &str) -> String {
    let mut quoted = String::with_capacity(text.len());
    for rune in text.chars() {
        if r"\.+*?()|[]{}^$".contains(rune) {
            quoted.push('\\');
        }
        quoted.push(rune);
    }
    quoted
}

impl fmt::Debug for Regex {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &*self.shape {
            Shape::Words(words) => f.debug_tuple("Regex").field(words).finish(),
            Shape::Globs(globs) => f.debug_tuple("Regex").field(globs).finish(),
            Shape::Compiled { pattern, .. } => f.debug_tuple("Regex").field(pattern).finish(),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[track_caller]
    fn matches(text: &str, yes: &[&str], no: &[&str]) {
        let regex = Regex::anchored(text).unwrap();
        for value in yes {
            assert!(regex.is_match(value), "{text} {value:?}");
        }
        for value in no {
            assert!(!regex.is_match(value), "{text} {value:?}");
        }
    }

    #[test]
    fn whole_text_must_match() {
        matches("foo|bar", &["foo", "bar"], &["", "foobar", "xfoo", "foo\n"]);
        matches("a.*", &["a", "ab"], &["ba", "a\nb"]);
        matches("(?s)a.*", &["a\nb"], &[]);
        matches("a)(b", &["ab"], &["a", "b"]);
    }

    #[test]
    fn lists_of_a_thousand_names_are_taken() {
        let list =
            |name: &dyn Fn(usize) -> String| (0..1000).map(name).collect::<Vec<_>>().join("|");
        matches(&list(&|at| format!("web-{at:04}.*")), &["web-0999.example"], &["web-1000"]);
        matches(&list(&|at| format!("web-{at:04}")), &["web-0999"], &["web-099", "web-09990"]);
        let any_case = format!("(?i){}", list(&|at| format!(r"web-{at:04}\.example\.com")));
        matches(&any_case, &["WEB-0999.example.com"], &["web-1000.example.com"]);
    }

    #[test]
    fn expressions_mean_what_they_mean_in_go() {
        matches(r"\d\w\s", &["5a "], &["٣a ", "5é ", "5a\u{a0}"]);
        matches(r"\Qa.b*\E+", &["a.b*", "a.b***"], &["axb*"]);
        matches(r"a{,3}", &["a{,3}"], &["aaa"]);
        matches(r"a{|{x}|}", &["a{", "{x}", "}"], &["a"]);
        matches(r"[a&&b]+", &["a&b", "&&"], &["a-b"]);
        matches(r"[+--b]+", &["+,-b"], &["."]);
        matches(r"[a[b]", &["[", "a", "b"], &["c"]);
        matches(r"[]a]|[^]a]b", &["]", "a", "xb"], &["ab"]);
        matches(r"\101\x41\x{1f642}\012", &["AA🙂\n"], &[]);
        matches(r"\pN+\PL\p{Greek}\p{^Lu}", &["5-λa"], &["aaλa"]);
        matches(r"(?i)k", &["k", "K", "\u{212a}"], &["s"]);
        matches(r"(?U)a+?|(?m:^b$)|\z", &["aa", "b", ""], &["a\nb"]);
        matches(r"a(?i)*", &["", "aaa"], &["A"]);
        matches(r"(?P<n>a)(?<m>b)", &["ab"], &[]);
        matches(r"[\x{d800}-\x{e000}]", &["\u{e000}"], &["a"]);
        matches(r"\b\w+\b", &["ab"], &["é"]);
        matches(".{1000}", &["é".repeat(1000).as_str()], &["a"]);
    }

    proptest! {
        /// The short cut for plain words finds the same words as the parser.
        #[test]
        fn plain_words_are_read_as_any_other(text in "[ab_/|-]{0,9}") {
            let parsed = Regex::anchored(&format!("(?:{text})")).unwrap();
            let plain = Regex::anchored(&text).unwrap();
            prop_assert_eq!(plain.words(), parsed.words());
        }
    }

    #[track_caller]
    fn fails(text: &str, message: &str) {
        let error = Regex::anchored(text).unwrap_err();
        assert_eq!(error.to_string(), format!("error parsing regexp: {message}"), "{text}");
    }

    /// Recorded from Go 1.26.
    #[test]
    fn errors_are_those_of_go() {
        fails("[a", "missing closing ]: `[a)$`");
        fails("[a-", "invalid character class range: `a-)`");
        fails("*", "missing argument to repetition operator: `*`");
        fails("a|+?", "missing argument to repetition operator: `+?`");
        fails("a**", "invalid nested repetition operator: `**`");
        fails("a+?*?", "invalid nested repetition operator: `+?*?`");
        fails("(", "missing closing ): `^(?:()$`");
        fails("a))", "unexpected ): `^(?:a)))$`");
        fails("(?=a)", "invalid or unsupported Perl syntax: `(?=`");
        fails("(?i-)", "invalid or unsupported Perl syntax: `(?i-)`");
        fails("(?P<a b>x)", "invalid named capture: `(?P<a b>`");
        fails(r"\1", r"invalid escape sequence: `\1`");
        fails(r"\C", r"invalid escape sequence: `\C`");
        fails(r"\q", r"invalid escape sequence: `\q`");
        fails(r"\x{110000}", r"invalid escape sequence: `\x{110000`");
        fails(r"a\", "missing closing ): `^(?:a\\)$`");
        fails(r"\p{foo}", r"invalid character class range: `\p{foo}`");
        fails("[[:foo:]]", "invalid character class range: `[:foo:]`");
        fails("[z-a]", "invalid character class range: `z-a`");
        fails("a{1001}", "invalid repeat count: `{1001}`");
        fails("a{2,1}?", "invalid repeat count: `{2,1}`");
        fails("(a{40}){40}?", "invalid repeat count: `{40}?`");
        fails(r"\pL{1000}", "expression too large: `^(?:\\pL{1000})$`"); // Go has no such limit.
        assert!(Regex::anchored(&"(".repeat(5000)).is_err());
    }

    #[test]
    fn few_words_are_not_compiled() {
        let words = |text| Regex::anchored(text).unwrap().words().map(|words| words.join(" "));
        assert_eq!(words("warning|info").as_deref(), Some("info warning"));
        assert_eq!(words("^(?:foo[12]|baz)$").as_deref(), Some("baz foo1 foo2"));
        assert_eq!(words("a?").as_deref(), Some(" a"));
        assert_eq!(words("a.*"), None);
        assert_eq!(words(r"a\b"), None);
        assert_eq!(words(r"a$b"), None);
    }

    #[test]
    fn prefix_of_every_match_is_known() {
        let prefix = |text| Regex::anchored(text).unwrap().prefix().to_vec();
        assert_eq!(prefix("host-12[.].*"), b"host-12.");
        assert_eq!(prefix("(ab|ac).*"), b"a");
        assert_eq!(prefix("abc.*|abd|ab.+c"), b"ab");
        assert_eq!(prefix(".*a"), b"");
        assert_eq!(prefix("(?i)ab.*"), b"");
    }

    proptest! {
        #[test]
        fn compiling_never_panics(text in r"[\[\](){}*+?|^$.\\\-&~:,0-9a-dpQExCPiUé]{0,24}") {
            let _ = Regex::anchored(&text);
        }

        #[test]
        fn no_bytes_panic(bytes in proptest::collection::vec(any::<u8>(), 0..48)) {
            let _ = Regex::anchored(&String::from_utf8_lossy(&bytes));
        }

        #[test]
        fn quoted_text_matches_itself_alone(text in any::<String>(), other in any::<String>()) {
            prop_assume!(!text.contains(r"\E"));
            let regex = Regex::anchored(&format!(r"\Q{text}\E")).unwrap();
            prop_assert!(regex.is_match(&text));
            prop_assert_eq!(regex.is_match(&other), text == other);
        }
    }

    #[test]
    fn a_full_cache_changes_no_result() {
        let noise: String = (0..500).map(|number| format!("{number:b}")).collect();
        let tail = "0".repeat(20);
        matches("[01]*1[01]{20}", &[&format!("{noise}1{tail}")], &[&format!("{noise}0{tail}")]);
    }
}
