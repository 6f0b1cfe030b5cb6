//! What an error may repeat of a file. A slip can turn a secret into a key, or into a part of
//! another key's value.

use super::{Entry, Kind};
use crate::secret::{HIDDEN, WORD_MAX_CHARS};

/// Stands for a key that may be a secret.
pub(super) const HIDDEN_KEY: &str = "<key>";

const KEY_MAX_BYTES: usize = 64;

/// A key without the value that is part of the key if the space after the colon is missing.
pub(super) fn before_colon(key: &str) -> &str {
    key.split(':').next().unwrap_or(key)
}

/// A key that the schema does not know, if the key is made of plain words.
pub(super) fn key(entry: &Entry) -> &str {
    let name = before_colon(entry.key.text());

    let digits_max = match entry.value.kind {
        _ if name.starts_with("customfield_") => WORD_MAX_CHARS,
        _ if name.contains(char::is_uppercase) => 0,
        Kind::Scalar(_) if entry.value.is_null() || !name.contains('_') => 0,
        // Names such as `oauth2` have a block below them, which a misplaced secret rarely has.
        _ => 2,
    };
    if is_plain(name, digits_max) { name } else { HIDDEN_KEY }
}

fn is_plain(text: &str, digits_max: usize) -> bool {
    let is_word = |word: &str| {
        let pairs = word.chars().zip(word.chars().skip(1));
        let humps = pairs.filter(|(one, next)| one.is_lowercase() && next.is_uppercase()).count();

        word.chars().all(char::is_alphanumeric)
            && word.chars().count() <= WORD_MAX_CHARS
            && humps <= 2
    };

    text.len() <= KEY_MAX_BYTES
        && text.chars().filter(|c| c.is_numeric()).count() <= digits_max
        && text.split(['_', '-', '.']).all(is_word)
}

/// Whether a value is too short or too plain for a token, as `ture` and `10k` are.
pub(super) fn is_typo(value: &str) -> bool {
    value.len() <= 6 || (value.len() <= WORD_MAX_CHARS && is_plain(value, 0))
}

/// Whether a value seems to have swallowed another `key:` and its value.
pub(super) fn has_key(value: &str) -> bool {
    let is_name = |name: &str| {
        name.starts_with(|c: char| c.is_ascii_alphabetic())
            && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-".contains(c))
    };

    // A matcher's operator is followed by a value, as in `instance =~ db1:9100`.
    let mut pairs = value.split_whitespace().zip(value.split_whitespace().skip(1));
    pairs.any(|(previous, word)| {
        !previous.ends_with(['=', '~'])
            && word.split_once(':').is_some_and(|(name, _)| is_name(name))
    })
}

/// A message without a value that is a URL with a path or query, or has `user:password@`.
pub(super) fn without_url(message: String, value: &str) -> String {
    let Some((start, rest)) = value.split_once(':') else { return message };
    let has_path =
        rest.strip_prefix("//").is_some_and(|rest| rest.trim_end_matches('/').contains(['/', '?']));
    let is_matcher = start.contains(['=', '~']) || message.starts_with("error parsing regexp");
    if is_matcher || !(has_path || rest.contains('@')) {
        return message;
    }

    let forms = [value.escape_debug().to_string(), value.to_owned(), value.to_lowercase()];
    forms.iter().fold(message, |message, form| message.replace(form, HIDDEN))
}

/// An error about a secret template, without the parts that may belong to the secret.
#[must_use]
pub fn without_quoted_tokens(message: &str) -> String {
    // The text of a character constant follows in single quotes.
    let message = message.split(": '").next().unwrap_or(message);

    let parts = message.split('"').enumerate().map(|(index, part)| {
        let is_token = index % 2 == 1 && part.len() > 2 && !is_plain(part, 0);
        if is_token { HIDDEN } else { part }
    });
    let message = Vec::from_iter(parts).join("\"");

    let field = message.split_once("evaluate field ").and_then(|(_, rest)| rest.split(' ').next());
    match field.filter(|name| !is_plain(name, 0)) {
        Some(name) => message.replace(name, HIDDEN),
        None => message,
    }
}
