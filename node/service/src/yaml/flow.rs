//! Finds a bracketed collection with too many values before the parser reads it.
//!
//! Such a collection could still turn out to be a key, so the scanner buffers all its tokens
//! before the builder can count them. That takes about 400 bytes for each value.

use saphyr_parser::{Event, Marker, Parser};

/// Where a bracketed collection with more than `values_max` values begins, if there is one.
pub(super) fn oversized(text: &str, values_max: usize) -> Option<Marker> {
    let start = first_candidate(text.as_bytes(), values_max)?;

    collection_after(&text[..start])
}

/// The offset of the first outermost bracket that is followed by too many values. The count is
/// exact inside a collection, but the bracket may be mere text, such as in a block scalar.
fn first_candidate(text: &[u8], values_max: usize) -> Option<usize> {
    let mut start = 0;
    let mut depth = 0_usize;
    let mut values = 0;
    let mut awaits_value = false;
    let mut at = 0;

    while let Some(&byte) = text.get(at) {
        let is_value = !matches!(byte, b']' | b'}' | b',' | b'#') && !byte.is_ascii_whitespace();
        if is_value && std::mem::take(&mut awaits_value) {
            values += 1;
        }
        if values > values_max {
            return Some(start);
        }

        match byte {
            b'[' | b'{' => {
                if depth == 0 {
                    start = at;
                    values = 0;
                }
                depth += 1;
                awaits_value = true;
            }
            b']' | b'}' => {
                depth = depth.saturating_sub(1);
                awaits_value = false;
            }
            b',' => awaits_value = depth > 0,
            _ => {}
        }
        at += token_len(&text[at..], depth > 0);
    }
    None
}

/// The length of the token that begins the text. White space and indicators are single bytes.
fn token_len(text: &[u8], is_in_brackets: bool) -> usize {
    let is_blank = |at: usize| text.get(at).is_none_or(u8::is_ascii_whitespace);
    let is_break = |at: usize| matches!(text[at], b'\n' | b'\r');
    let is_punctuation = |at: usize| is_in_brackets && b"[]{},".contains(&text[at]);
    let until =
        |ends: &dyn Fn(usize) -> bool| (1..text.len()).find(|at| ends(*at)).unwrap_or(text.len());

    match text[0] {
        b'[' | b']' | b'{' | b'}' | b',' | b':' => 1,
        b'-' | b'?' if is_blank(1) => 1,
        _ if is_blank(0) => 1,
        b'#' => until(&is_break),
        b'&' | b'!' => until(&|at| is_blank(at) || is_punctuation(at)),
        b'\'' => until(&|at| text[at] == b'\'') + 1,
        b'"' => double_quoted_len(text),
        _ => until(&|at| {
            is_punctuation(at)
                || (is_break(at) && !is_in_brackets)
                || (text[at] == b':' && is_blank(at + 1))
                || (text[at] == b'#' && is_blank(at - 1))
        }),
    }
}

fn double_quoted_len(text: &[u8]) -> usize {
    let mut at = 1;
    while let Some(&byte) = text.get(at).filter(|byte| **byte != b'"') {
        at += if byte == b'\\' { 2 } else { 1 };
    }
    at + 1
}

/// Asks the parser whether a bracket after this text opens a collection of the first document.
fn collection_after(before: &str) -> Option<Marker> {
    let closing_offset = before.chars().count() + 1;
    let text = format!("{before}[]");

    let mut previous = None;
    for (event, span) in Parser::new_from_str(&text).map_while(Result::ok) {
        match event {
            Event::SequenceEnd if span.start.index() == closing_offset => return previous,
            Event::DocumentEnd => break,
            _ => previous = Some(span.start),
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The line of a collection with more than three values.
    fn line(text: &str) -> Option<usize> {
        oversized(text, 3).map(|marker| marker.line())
    }

    #[test]
    fn a_collection_with_too_many_values_is_found_wherever_it_begins() {
        for (text, expected) in [
            ("[1,2,3,4]", 1),
            ("[[[[[]]]]]", 1),
            (r#"{"a":{"b":"x\"","c":[1]}}"#, 1),
            ("---\n{\n\t\"a\": [1, 2, 3]\n}", 2),
            ("# it's [\nä: it's [\nb:\n- [1, 2, 3]\n- {a, b, c, d}", 5),
            ("a: |\n  {{ .Status }}\nb: &list !!seq [1, 2, 3, 4]", 3),
            ("a: 1\r\nb: [1, # one\r\n  2, 3, 4]", 2),
        ] {
            assert_eq!(line(text), Some(expected), "{text}");
        }
    }

    #[test]
    fn commas_and_brackets_in_text_are_no_values() {
        for text in [
            "[1, 2, 3,]",
            "[[], {}, []]",
            r#"["a,b,c,d", 'it''s, a, b, c', "\",\",\",\","]"#,
            r#"{"a":"1,2,3,4", b: &x "1,2,3,4", c: !!str '1,2,3,4'}"#,
            "[1, # 2, 3, 4, 5\n 6]",
            "# [1, 2, 3, 4]",
            "a: see [1, 2, 3, 4]",
            "a: see\n  [1, 2, 3, 4]",
            "a: |\n  [1, 2, 3, 4]",
            "a: \"one\n  [1, 2, 3, 4]\"",
            "a: 1\n---\n[1, 2, 3, 4]",
        ] {
            assert_eq!(line(text), None, "{text}");
        }
    }
}
