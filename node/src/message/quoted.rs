//! Finds the labels whose values an alert's summary or description quotes.
//!
//! These labels rank first, but only for display. A timeline stores their indexes in an optional
//! field.

use std::cmp::Reverse;
use std::ops::Range;

use tocsin_core::attempts::cut;

/// The annotations that are searched, the most specific first.
const TEXTS: [&str; 4] = ["description", "message", "summary", "title"];
/// Only the start of each text is searched, for the first labels and their first occurrences.
const TEXT_MAX_BYTES: usize = 2000;
const LABELS_MAX: usize = 100;
const OCCURRENCES_MAX: usize = 16;
/// This many `name=value` pairs are a dump, if they cover half of the labels.
const DUMP_MIN: usize = 3;

/// An occurrence of a label's value as a whole word.
struct Quote {
    label: usize,
    range: Range<usize>,
    is_pair: bool,
}

/// The indexes of the quoted labels, each with the offset of its first quote.
pub(super) fn find(labels: &[(&str, &str)], text: &str) -> Vec<(usize, usize)> {
    let labels = &labels[..labels.len().min(LABELS_MAX)];
    let mut quotes = quotes(labels, text);

    let mut pairs = Vec::from_iter(quotes.iter().filter(|quote| quote.is_pair));
    pairs.dedup_by_key(|quote| quote.label);
    let has_dump = pairs.len() >= DUMP_MIN.max(labels.len() / 2);

    quotes.sort_by_key(|quote| (quote.range.start, Reverse(quote.range.end)));
    let mut found: Vec<(usize, usize)> = Vec::new();
    let mut outer = 0..0;

    for same in quotes.chunk_by(|one, next| one.range == next.range) {
        // `db.prod.example` quotes an instance, and not the environment `prod`.
        if same[0].range.end <= outer.end {
            continue;
        }
        outer = same[0].range.clone();

        if has_dump && same.iter().any(|quote| quote.is_pair) {
            continue;
        }
        found.extend(same.iter().map(|quote| (quote.label, outer.start)));
    }

    found.sort_unstable();
    found.dedup_by_key(|(label, _)| *label);
    found
}

/// The indexes of the labels whose kind the text or the alert's name mentions: `queue` and
/// `queue_name` for "The queue is full".
pub(super) fn kinds(labels: &[(&str, &str)], text: &str) -> Vec<usize> {
    let alertname =
        labels.iter().find(|(name, _)| *name == "alertname").map_or("", |label| label.1);
    let words = text.split(|c: char| !c.is_alphanumeric() && !"=:".contains(c));
    let words = Vec::from_iter(words.chain(camel_case_words(alertname)));

    let is_mentioned = |index: &usize| {
        let kind = labels[*index].0.trim_end_matches("name").trim_end_matches('_');
        !kind.is_empty() && words.iter().any(|word| word.eq_ignore_ascii_case(kind))
    };
    (0..labels.len().min(LABELS_MAX)).filter(is_mentioned).collect()
}

fn camel_case_words(name: &str) -> impl Iterator<Item = &str> {
    let bytes = cut(name, TEXT_MAX_BYTES).as_bytes();
    bytes
        .chunk_by(|_, next| !next.is_ascii_uppercase())
        .filter_map(|word| str::from_utf8(word).ok())
}

/// The searched texts, without the `map[name:value …]` that `{{ $labels }}` prints.
pub(super) fn prose<'a>(annotations: impl IntoIterator<Item = (&'a str, &'a str)>) -> String {
    let mut texts = [""; TEXTS.len()];
    for (name, text) in annotations {
        if let Some(index) = TEXTS.iter().position(|known| *known == name) {
            texts[index] = cut(text, TEXT_MAX_BYTES);
        }
    }

    let mut prose = String::new();
    for line in texts.into_iter().flat_map(str::lines) {
        let (before, dump) = line.split_once("map[").unwrap_or((line, ""));
        let after = dump.rsplit_once(']').map_or("", |(_, after)| after);
        prose.extend([before, "\n", after, "\n"]);
    }
    prose
}

fn quotes(labels: &[(&str, &str)], text: &str) -> Vec<Quote> {
    let mut quotes = Vec::new();

    for (label, (name, value)) in labels.iter().enumerate() {
        if value.trim().is_empty() || !text.contains(value) {
            continue;
        }

        for (start, _) in text.match_indices(value).take(OCCURRENCES_MAX) {
            let range = start..start + value.len();
            let before = &text[..start];
            let is_partial = continues(value.chars().next(), before.chars().rev())
                || continues(value.chars().next_back(), text[range.end..].chars());

            // A number may be a measurement that equals the label by chance, and `A` an article.
            let is_ambiguous = value.parse::<f64>().is_ok() || matches!(*value, "a" | "A");

            if !is_partial && (!is_ambiguous || follows_name(before, name)) {
                quotes.push(Quote { label, range, is_pair: ends_with_key(before, name) });
            }
        }
    }
    quotes
}

/// Whether a word or number goes on beyond its character `edge`.
fn continues(edge: Option<char>, mut beyond: impl Iterator<Item = char>) -> bool {
    // Scripts without case, such as Chinese, put no spaces around a name.
    let is_letter = |c: char| c.is_lowercase() || c.is_uppercase() || c.is_ascii_digit();
    let is_digit = |c: Option<char>| c.is_some_and(|c| c.is_ascii_digit());

    match beyond.next() {
        Some('-' | '_') => beyond.next().is_some_and(is_letter),
        Some('.' | ',') => is_digit(edge) && is_digit(beyond.next()),
        next => next.is_some_and(is_letter),
    }
}

/// Whether the last word of a text is a part of the label's name, as `GPU` is of `gpu_id`.
fn follows_name(text: &str, name: &str) -> bool {
    let word = text.rsplit(|c: char| !c.is_alphanumeric()).find(|word| !word.is_empty());
    word.is_some_and(|word| name.split('_').any(|part| part.eq_ignore_ascii_case(word)))
}

/// Whether a text ends with `name=` or `name:`, with any quotation marks and spaces.
fn ends_with_key(text: &str, name: &str) -> bool {
    const MARKS: [char; 5] = [' ', '"', '\'', '`', '*'];

    let key = text.trim_end_matches(MARKS).strip_suffix(['=', ':']);
    key.is_some_and(|key| key.trim_end_matches(MARKS).ends_with(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(description: &str, expected: &str) {
        let labels = [("env", "prod"), ("host", "db.prod"), ("queue", "mail"), ("shard", "3")];

        let found = find(&labels, &prose([("description", description), ("runbook", "mail")]));
        let names = Vec::from_iter(found.into_iter().map(|(index, _)| labels[index].0));
        assert_eq!(names.join(" "), expected, "{description}");
    }

    #[test]
    fn only_whole_words_are_quotes() {
        check("prod/mail is stuck at shard 3.", "env queue shard");
        check("Queue \"mail\" on db.prod:5672", "host queue");
        check("VALUE = 3", "");
        check("队列mail已满", "queue");
        check("email in pre-prod is 3.5 s late, mail_out 13 s", "");
    }

    #[test]
    fn dumps_of_labels_are_no_quotes() {
        check("mail is stuck\n LABELS = map[env:prod host:db.prod]", "queue");
        check("map[env:prod host:db.prod] at mail", "queue");
        check(r#"mail: {env="prod", host="db.prod", queue="mail"}"#, "queue");
        check("- env: prod\n- host: db.prod\n- shard: 3", "");
        check("Stuck (queue=mail)", "queue");
    }
}
