//! Keys of the notification log.

use std::borrow::Cow;

use tocsin_go::json::ByteSet;
use tocsin_go::quote::unquoted;

use crate::label::Labels;
use crate::nflog::{FALLBACK_PREFIX, split_integration};

/// A key of the notification log: `<route key>:<group labels>:<receiver>/<integration>/<index>`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogKey<'a> {
    /// The group's key.
    pub group_key: &'a str,
    /// The labels of the group.
    pub labels: Labels,
    /// The receiver's name.
    pub receiver: &'a str,
    /// The kind of integration.
    pub integration: &'a str,
    /// Which of its kind.
    pub index: u32,
}

impl<'a> LogKey<'a> {
    /// `None` for a text that no node writes.
    #[must_use]
    pub fn read(key: &'a str) -> Option<Self> {
        let route = colon(key)?;
        let group = route + 1 + colon(&key[route + 1..])?;
        let (receiver, integration, index) = split_integration(&key[group..])?;
        let labels = labels(&key[route + 1..group])?;
        Some(Self { group_key: &key[..group], labels, receiver, integration, index })
    }

    /// Whether the integration is that of the receiver's fallback.
    #[must_use]
    pub fn is_fallback(&self) -> bool {
        self.integration.starts_with(FALLBACK_PREFIX)
    }
}

/// Position of the first colon outside of braces.
fn colon(text: &str) -> Option<usize> {
    let (mut at, mut depth) = (0, 0_usize);
    loop {
        match text.as_bytes().get(at)? {
            b'"' => at += literal(&text[at..])? - 1,
            b'{' => depth += 1,
            b'}' => depth = depth.saturating_sub(1),
            b':' if depth == 0 => return Some(at),
            _ => {}
        }
        at += 1;
    }
}

/// The length of the literal in quotes at the start of the text.
fn literal(text: &str) -> Option<usize> {
    let mut at = 1;
    loop {
        at += const { &ByteSet::of(b"\"\\") }.first_in(text.as_bytes().get(at..)?);
        if *text.as_bytes().get(at)? == b'"' {
            return Some(at + 1);
        }
        at += 2;
    }
}

/// Parses printed labels; rightly unless a name has a quote.
pub(crate) fn labels(text: &str) -> Option<Labels> {
    let mut rest = text.strip_circumfix('{', '}')?;
    let mut pairs = Vec::with_capacity(16);
    while !rest.is_empty() {
        let name = &rest[..rest.find("=\"")?];
        let value = &rest[name.len() + 1..];
        let (value, after) = value.split_at(literal(value)?);
        let value = match value.contains('\\') {
            true => Cow::Owned(String::from_utf8(unquoted(value)?).ok()?),
            false => Cow::Borrowed(&value[1..value.len() - 1]),
        };
        pairs.push((name, value));
        rest = after.strip_prefix(", ").unwrap_or(after);
    }
    Some(pairs.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::nflog::EntryKey;

    #[track_caller]
    fn check(route: &str, labels: Labels, receiver: &str) {
        let group_key = format!("{route}:{labels}");
        let key = EntryKey::new(&group_key, receiver, "webhook", 3);
        let key = key.text();
        let parts = LogKey::read(key).unwrap_or_else(|| panic!("{key} is not read"));
        assert_eq!(parts.group_key, group_key);
        assert_eq!(parts.labels, labels);
        assert_eq!((parts.receiver, parts.integration, parts.index), (receiver, "webhook", 3));
    }

    #[test]
    fn key_is_read_as_it_was_written() {
        check("{}", Labels::default(), "r");
        check("{}/{a=\"b\"}", [("alertname", "Down"), ("team", "db")].into(), "team/db");
        check("{}/{a=~\"}:{|\\\"\"}", [("a", "}:{\"\\"), ("é ö", "\n:")].into(), "x}:{a=\"b\"}:y");
    }

    #[test]
    fn other_keys_are_none() {
        for key in ["", ":", "{}:{}", "{}:{}:r/webhook/x", "{}:{a=\"}:r/webhook/0", "{}:a:r/w/0"] {
            assert!(LogKey::read(key).is_none(), "{key}");
        }
    }
}
