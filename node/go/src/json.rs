//! JSON as Go's `encoding/json` writes it. Every API answer and notification is written here.

use std::io;

use serde::Serialize;
use serde_json::ser::{Formatter, Serializer};

/// Bytes to search for. A table: most names and values are too short for vectors.
pub struct ByteSet([bool; 256]);

impl ByteSet {
    /// These bytes.
    pub const fn of(bytes: &[u8]) -> Self {
        Self([false; 256]).and(bytes)
    }

    const fn and(mut self, mut bytes: &[u8]) -> Self {
        while let [byte, rest @ ..] = bytes {
            (self.0[*byte as usize], bytes) = (true, rest);
        }
        self
    }

    /// The index of the first of them; the length when there is none.
    #[inline]
    pub fn first_in(&self, bytes: &[u8]) -> usize {
        bytes.iter().position(|byte| self.0[usize::from(*byte)]).unwrap_or(bytes.len())
    }
}

/// Quotes, backslashes and control characters, which every JSON string escapes.
const fn is_no_literal(byte: u8) -> bool {
    (byte < b' ') | (byte == b'"') | (byte == b'\\')
}

const NO_LITERAL: ByteSet = {
    let (mut set, mut byte) = ([false; 256], 0_u8);
    while byte.is_ascii() {
        (set[byte as usize], byte) = (is_no_literal(byte), byte + 1);
    }
    ByteSet(set)
};

/// `<`, `>`, `&`, and what may begin U+2028 or U+2029: Go escapes them, too.
const MARKUP: &[u8] = b"<>&\xe2";

/// Whether a text needs no escapes.
pub fn is_plain(text: &str) -> bool {
    plain_length(text.as_bytes()) == text.len()
}

fn plain_length(bytes: &[u8]) -> usize {
    const { &NO_LITERAL.and(MARKUP) }.first_in(bytes)
}

/// Appends text as it is.
pub fn push(out: &mut Vec<u8>, text: &str) {
    out.extend_from_slice(text.as_bytes());
}

/// Appends `text` as a JSON string with Go's escapes, among them those of `<`, `>` and `&`.
pub fn push_string(out: &mut Vec<u8>, text: &str) {
    push_bytes(out, text.as_bytes());
}

/// As [`push_string`], of bytes that are text.
pub fn push_bytes(out: &mut Vec<u8>, text: &[u8]) {
    out.reserve(text.len() + 2);
    out.push(b'"');
    let mut rest = text;
    loop {
        let plain = plain_length(rest);
        out.extend_from_slice(&rest[..plain]);
        if plain == rest.len() {
            break;
        }
        let taken = push_special(out, &rest[plain..]);
        rest = &rest[plain + taken..];
    }
    out.push(b'"');
}

/// Appends the escape of a special byte. Returns how many bytes it stands for.
fn push_special(out: &mut Vec<u8>, bytes: &[u8]) -> usize {
    let hex = |digit: u8| b"0123456789abcdef"[usize::from(digit)];
    let (taken, escape): (usize, &[u8]) = match bytes {
        [b'"', ..] => (1, b"\\\""),
        [b'\\', ..] => (1, b"\\\\"),
        [b'\n', ..] => (1, b"\\n"),
        [b'\r', ..] => (1, b"\\r"),
        [b'\t', ..] => (1, b"\\t"),
        [8, ..] => (1, b"\\b"),
        [12, ..] => (1, b"\\f"),
        [0xe2, 0x80, 0xa8, ..] => (3, b"\\u2028"),
        [0xe2, 0x80, 0xa9, ..] => (3, b"\\u2029"),
        [0xe2, ..] => (1, &[0xe2]),
        [other, ..] => (1, &[b'\\', b'u', b'0', b'0', hex(other >> 4), hex(other & 15)]),
        [] => return 0,
    };
    out.extend_from_slice(escape);
    taken
}

/// `text` as a JSON string.
pub fn string(text: &str) -> String {
    let mut out = Vec::new();
    push_string(&mut out, text);
    String::from_utf8_lossy(&out).into_owned()
}

/// Appends an object of texts. The pairs come sorted by name.
pub fn push_labels<'a>(out: &mut Vec<u8>, labels: impl IntoIterator<Item = (&'a str, &'a str)>) {
    out.push(b'{');
    for (index, (name, value)) in labels.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        push_string(out, name);
        out.push(b':');
        push_string(out, value);
    }
    out.push(b'}');
}

/// Appends items by `push`, in brackets, commas between.
pub fn push_array<T>(
    out: &mut Vec<u8>,
    items: impl IntoIterator<Item = T>,
    mut push: impl FnMut(&mut Vec<u8>, T),
) {
    out.push(b'[');
    for (index, item) in items.into_iter().enumerate() {
        if index > 0 {
            out.push(b',');
        }
        push(out, item);
    }
    out.push(b']');
}

/// A number that JSON lacks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("json: unsupported value: {0}")]
pub struct NoNumber(&'static str);

/// A number: plain digits from 1e-6 up to below 1e21, else with an exponent.
/// # Errors
/// [`NoNumber`] when it is infinite or not a number.
pub fn number(value: f64) -> Result<String, NoNumber> {
    let size = value.abs();
    match value {
        _ if value.is_nan() => Err(NoNumber("NaN")),
        f64::INFINITY => Err(NoNumber("+Inf")),
        f64::NEG_INFINITY => Err(NoNumber("-Inf")),
        _ if size == 0.0 || (1e-6..1e21).contains(&size) => Ok(value.to_string()),
        _ if size < 1.0 => Ok(format!("{value:e}")),
        _ => Ok(format!("{value:e}").replace('e', "e+")),
    }
}

/// A value as Go's `json.Encoder` writes it: compact, `<`, `>`, `&` and the two line separators escaped, a line feed at the end.
/// Numbers that JSON lacks become `null`; Go refuses them.
/// # Errors
/// Those of the value itself.
pub fn encoded(value: &impl Serialize) -> serde_json::Result<Vec<u8>> {
    let mut out = Vec::with_capacity(512);
    value.serialize(&mut Serializer::with_formatter(&mut out, Encoder))?;
    out.push(b'\n');
    Ok(out)
}

/// Appends a value as [`encoded`] writes it, without the line feed.
/// # Panics
/// If the value has a map whose keys are not strings.
pub fn push_value(out: &mut Vec<u8>, value: &impl Serialize) {
    value.serialize(&mut Serializer::with_formatter(out, Encoder)).expect("all keys are strings");
}

struct Encoder;

impl Formatter for Encoder {
    fn write_f64<W: io::Write + ?Sized>(&mut self, out: &mut W, value: f64) -> io::Result<()> {
        out.write_all(number(value).map_err(io::Error::other)?.as_bytes())
    }

    fn write_string_fragment<W: io::Write + ?Sized>(
        &mut self,
        out: &mut W,
        fragment: &str,
    ) -> io::Result<()> {
        let mut rest = fragment.as_bytes();
        let mut escaped = Vec::new();
        while !rest.is_empty() {
            let (plain, special) = rest.split_at(const { &ByteSet::of(MARKUP) }.first_in(rest));
            out.write_all(plain)?;
            let taken = push_special(&mut escaped, special);
            out.write_all(&escaped)?;
            escaped.clear();
            rest = &special[taken..];
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_special_byte_is_found_at_every_place_of_every_length() {
        for length in 0..50 {
            for place in 0..=length {
                let text =
                    Vec::from_iter((0..length).map(|at| if at == place { b'"' } else { b'a' }));
                assert_eq!(plain_length(&text), place, "of {length}");
            }
        }
    }

    #[test]
    fn strings_are_escaped_as_go_does() {
        assert_eq!(
            string("<a&b> \"\\\n\r\t\u{1}\u{7f}é\u{2028}\u{2029}\u{2030}\u{8}\u{c}"),
            concat!(
                r#""\u003ca\u0026b\u003e \"\\\n\r\t\u0001"#,
                "\u{7f}é",
                r"\u2028\u2029",
                "\u{2030}",
                r#"\b\f""#
            )
        );
    }

    #[test]
    fn numbers_are_written_as_go_does() {
        for (value, expected) in [
            (-0.0, "-0"),
            (2.0, "2"),
            (1.5, "1.5"),
            (1e-6, "0.000001"),
            (1.5e-7, "1.5e-7"),
            (1e20, "100000000000000000000"),
            (-1e21, "-1e+21"),
        ] {
            assert_eq!(number(value).as_deref(), Ok(expected));
        }
        let refused = number(f64::INFINITY).unwrap_err().to_string();
        assert_eq!(refused, "json: unsupported value: +Inf");
    }

    #[test]
    fn values_are_encoded_as_go_does() {
        let text = encoded(&("<a href=\"x&y\">\u{2028}é\n\u{1}", 1e21)).unwrap();
        let expected = concat!(r#"["\u003ca href=\"x\u0026y\"\u003e\u2028é\n\u0001",1e+21]"#, "\n");
        assert_eq!(String::from_utf8(text).unwrap(), expected);
    }

    fn is_marked(byte: u8) -> bool {
        byte < b' ' || b"\"\\<>&\xe2".contains(&byte)
    }

    proptest! {
        #[test]
        fn the_first_special_byte_is_found(
            bytes in prop::collection::vec(prop_oneof![any::<u8>(), Just(b'a'), 0x1e..0x42_u8], 0..40)
        ) {
            let expected = bytes.iter().position(|byte| is_marked(*byte)).unwrap_or(bytes.len());
            prop_assert_eq!(plain_length(&bytes), expected);
        }
    }
}
