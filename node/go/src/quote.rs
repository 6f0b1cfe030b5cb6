//! Go's quoting of text, both ways and byte for byte: group keys, matchers, log keys, `%q` of templates and errors depend on it.

use std::fmt::{self, Write};
use std::str::Chars;
use std::sync::LazyLock;

use regex_syntax::hir::{Class, ClassUnicode, HirKind};

/// The letters, marks, numbers, punctuation and symbols of Unicode 15, which Go 1.26 uses.
static PRINTABLE: LazyLock<ClassUnicode> = LazyLock::new(|| {
    let class = regex_syntax::parse(r"[\pL\pM\pN\pP\pS&&\p{Age:15.0}]");

    match class.expect("the expression is valid").into_kind() {
        HirKind::Class(Class::Unicode(class)) => class,
        _ => unreachable!("the expression is a class"),
    }
});

/// Writes `text` as Go's `strconv.Quote` does: quotes around it, `\"` and `\\`, `\n` and its like, `\x`, `\u` and `\U` with
/// lower-case digits for what Go does not count as printable.
/// # Errors
/// Those of `out`.
pub fn write_quoted(out: &mut impl Write, text: &str) -> fmt::Result {
    write_literal(out, text, '"', is_printable)
}

/// What [`write_quoted`] writes.
#[must_use]
pub fn quoted(text: &str) -> String {
    literal(text, '"', is_printable)
}

/// As [`quoted`], in ASCII alone: `strconv.QuoteToASCII`, the `%+q` of a text.
#[must_use]
pub fn quoted_ascii(text: &str) -> String {
    literal(text, '"', |_| false)
}

/// A literal such as `'a'`: `strconv.QuoteRune`, the `%q` of a character.
#[must_use]
pub fn quoted_char(rune: char) -> String {
    literal(rune.encode_utf8(&mut [0; 4]), '\'', is_printable)
}

/// As [`quoted_char`], in ASCII alone: `strconv.QuoteRuneToASCII`, the `%+q` of a character.
#[must_use]
pub fn quoted_char_ascii(rune: char) -> String {
    literal(rune.encode_utf8(&mut [0; 4]), '\'', |_| false)
}

/// Whether `text` can stand in backquotes: Go's `strconv.CanBackquote`.
#[must_use]
pub fn is_backquotable(text: &str) -> bool {
    text.chars().all(|rune| rune == '\t' || ' ' <= rune && !"`\x7f\u{feff}".contains(rune))
}

/// Quoted as in the errors of Go's package `time`: by bytes, in hexadecimal unless printable ASCII.
#[must_use]
pub fn quoted_bytes(text: &str) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    out.push('"');
    for byte in text.bytes() {
        match byte {
            b'"' | b'\\' => out.extend(['\\', char::from(byte)]),
            b' '..=b'\x7f' => out.push(char::from(byte)),
            _ => out.push_str(&format!("\\x{byte:02x}")),
        }
    }
    out.push('"');
    out
}

fn literal(text: &str, mark: char, is_plain: impl Fn(char) -> bool) -> String {
    let mut out = String::with_capacity(text.len() + 2);
    let _ = write_literal(&mut out, text, mark, is_plain); // Writing to a String cannot fail.
    out
}

/// `is_plain` says which characters beyond ASCII stand for themselves.
fn write_literal(
    out: &mut impl Write,
    text: &str,
    mark: char,
    is_plain: impl Fn(char) -> bool,
) -> fmt::Result {
    out.write_char(mark)?;
    let escapes = |byte| !matches!(byte, b' '..=b'~') || byte == b'\\' || char::from(byte) == mark;
    let mut rest = text;
    loop {
        let plain = rest.bytes().position(escapes).unwrap_or(rest.len());
        out.write_str(&rest[..plain])?;
        let mut runes = rest[plain..].chars();
        let Some(rune) = runes.next() else { break };
        rest = runes.as_str();
        match rune {
            '\\' => out.write_str("\\\\")?,
            '\x07' => out.write_str("\\a")?,
            '\x08' => out.write_str("\\b")?,
            '\x0c' => out.write_str("\\f")?,
            '\n' => out.write_str("\\n")?,
            '\r' => out.write_str("\\r")?,
            '\t' => out.write_str("\\t")?,
            '\x0b' => out.write_str("\\v")?,
            rune if rune == mark => write!(out, "\\{mark}")?,
            rune if rune.is_ascii() => write!(out, "\\x{:02x}", u32::from(rune))?,
            rune if is_plain(rune) => out.write_char(rune)?,
            rune if u32::from(rune) < 0x10000 => write!(out, "\\u{:04x}", u32::from(rune))?,
            rune => write!(out, "\\U{:08x}", u32::from(rune))?,
        }
    }
    out.write_char(mark)
}

/// Takes the quotes off a Go string literal, interpreted or raw. `None` when it is none; the bytes need not be UTF-8.
///
/// Source: Go, `strconv.Unquote`.
#[must_use]
pub fn unquoted(literal: &str) -> Option<Vec<u8>> {
    if let Some(raw) = literal.strip_prefix('`') {
        let raw = raw.strip_suffix('`').filter(|raw| !raw.contains('`'))?;
        return Some(raw.replace('\r', "").into_bytes());
    }
    let inner = literal.strip_circumfix('"', '"')?;
    let mut out = Vec::with_capacity(inner.len());
    let mut runes = inner.chars();
    while !runes.as_str().is_empty() {
        match next_unit(&mut runes, '"')? {
            Unit::Byte(byte) => out.push(byte),
            Unit::Rune(rune) => out.extend_from_slice(rune.encode_utf8(&mut [0; 4]).as_bytes()),
        }
    }
    Some(out)
}

/// The character of a literal such as `'a'` or `'\n'`.
#[must_use]
pub fn unquoted_char(literal: &str) -> Option<char> {
    let mut runes = literal.strip_prefix('\'')?.strip_suffix('\'')?.chars();
    let rune = match next_unit(&mut runes, '\'')? {
        Unit::Byte(byte) => char::from(byte),
        Unit::Rune(rune) => rune,
    };
    runes.as_str().is_empty().then_some(rune)
}

/// What a literal is made of: characters, and bytes written as `\x` or in octal.
enum Unit {
    Byte(u8),
    Rune(char),
}

/// Source: Go, `strconv.UnquoteChar`.
fn next_unit(runes: &mut Chars<'_>, mark: char) -> Option<Unit> {
    let rune = runes.next().filter(|rune| *rune != mark && *rune != '\n')?;
    if rune != '\\' {
        return Some(Unit::Rune(rune));
    }
    Some(Unit::Rune(match runes.next()? {
        'a' => '\x07',
        'b' => '\x08',
        'f' => '\x0c',
        'n' => '\n',
        'r' => '\r',
        't' => '\t',
        'v' => '\x0b',
        '\\' => '\\',
        'x' => return Some(Unit::Byte(u8::try_from(number(runes, 0, 2, 16)?).ok()?)),
        digit @ '0'..='7' => {
            let value = number(runes, digit.to_digit(8)?, 2, 8)?;
            return Some(Unit::Byte(u8::try_from(value).ok()?));
        }
        'u' => char::from_u32(number(runes, 0, 4, 16)?)?,
        'U' => char::from_u32(number(runes, 0, 8, 16)?)?,
        rune if rune == mark => rune,
        _ => return None,
    }))
}

/// Reads `count` more digits after those of `start`.
fn number(runes: &mut Chars<'_>, start: u32, count: usize, radix: u32) -> Option<u32> {
    (0..count).try_fold(start, |value, _| {
        value.checked_mul(radix)?.checked_add(runes.next()?.to_digit(radix)?)
    })
}

/// Whether Go's `strconv.IsPrint` holds.
#[must_use]
pub fn is_printable(rune: char) -> bool {
    if rune.is_ascii() {
        return matches!(rune, ' '..='~');
    }

    let ranges = PRINTABLE.ranges();
    let next = ranges.partition_point(|range| range.end() < rune);
    ranges.get(next).is_some_and(|range| range.start() <= rune)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn text_is_quoted_as_go_does() {
        for (text, expected) in [
            ("", r#""""#),
            ("é\"\n\\", r#""é\"\n\\""#),
            ("\0\x07\x08\t\x0b\x0c\r\x1b\x7f", r#""\x00\a\b\t\v\f\r\x1b\x7f""#),
            ("\u{a0}\u{ad}\u{200b}", r#""\u00a0\u00ad\u200b""#),
            ("\u{e000}\u{feff}\u{fffd}", "\"\\ue000\\ufeff\u{fffd}\""),
            ("\u{1f642}\u{e0001}", "\"\u{1f642}\\U000e0001\""),
            ("\u{378}\u{377}", "\"\\u0378\u{377}\""),
        ] {
            assert_eq!(quoted(text), expected);
        }
        assert_eq!(quoted_ascii("a'é\u{1f642}"), r#""a'\u00e9\U0001f642""#);
        assert_eq!((quoted_char('\''), quoted_char('"')), (r"'\''".into(), "'\"'".into()));
        assert_eq!(quoted_bytes("é\"\n\x7f"), "\"\\xc3\\xa9\\\"\\x0a\x7f\"");
    }

    /// Where runs of printable characters begin and end, as a digest of what Go 1.26 answers.
    #[test]
    fn every_character_is_printable_where_go_says_so() {
        let mut ends = String::new();
        let mut printable = false;
        for rune in '\0'..=char::MAX {
            if is_printable(rune) != printable {
                let _ = write!(ends, "{:x} ", u32::from(rune));
                printable = !printable;
            }
        }
        let fnv = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        let digest = ends.bytes().fold(0xcbf2_9ce4_8422_2325, fnv);
        assert_eq!(digest, 0x84cc_2732_23d0_8af9);
    }

    #[test]
    fn backquotes_hold_what_go_lets_them() {
        assert!(["", "a\tb", "é\u{200b}\"\\"].into_iter().all(is_backquotable));
        assert!(!["a`b", "a\nb", "\u{feff}", "\x7f"].into_iter().any(is_backquotable));
    }

    #[test]
    fn wrong_literals_are_refused() {
        for literal in [
            "",
            "\"",
            "a",
            "\"a",
            "`",
            "`a`b`",
            "'a'",
            r#""\d""#,
            r#""\'""#,
            "\"a\nb\"",
            r#""\ud800""#,
            r#""\x4""#,
            r#""\400""#,
            r#""a"b""#,
            r#""\""#,
            r#""\u12""#,
            r#""\U00110000""#,
        ] {
            assert_eq!(unquoted(literal), None, "{literal}");
        }
        for literal in ["''", "'", "'''", "'ab'", r#"'\"'"#, r"'\ud800'"] {
            assert_eq!(unquoted_char(literal), None, "{literal}");
        }
    }

    #[test]
    fn literals_are_read_as_go_does() {
        let text = |literal| unquoted(literal).map(|bytes| String::from_utf8_lossy(&bytes).into());
        assert_eq!(text(r#""\xf0\x9f\x99\x82\101\u00e9""#), Some("🙂Aé".to_owned()));
        assert_eq!(text("`a\\n\r`"), Some("a\\n".to_owned()));
        assert_eq!(unquoted(r#""\xf0\x9f""#), Some(vec![0xf0, 0x9f]));
        assert_eq!(unquoted_char(r"'\xe9'"), Some('é'));
        assert_eq!(unquoted_char(r"'\''"), Some('\''));
    }

    proptest! {
        #[test]
        fn quoted_text_is_read_back(text in any::<String>()) {
            for literal in [quoted(&text), quoted_ascii(&text), quoted_bytes(&text)] {
                prop_assert_eq!(unquoted(&literal), Some(text.clone().into_bytes()));
            }
        }

        #[test]
        fn quoted_characters_are_read_back(rune: char) {
            prop_assert_eq!(unquoted_char(&quoted_char(rune)), Some(rune));
        }

        #[test]
        fn reading_never_panics(text in "[\"'`][\\\\xuU0-9a-f\"'é]{0,12}[\"'`]?") {
            let _ = (unquoted(&text), unquoted_char(&text));
        }
    }
}
