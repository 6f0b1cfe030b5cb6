//! Words that are matchers, labels or annotations, and how they look in tables.

use serde::Serialize;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers, Parsed, parse_matcher, parse_matchers};
use tocsin_go::json::encoded;
use tocsin_go::quote::quoted;
use tocsin_node::config_reader::log_matchers;
use tocsin_node::shapes::Pairs;
use tracing::debug;

use super::context::Context;
use super::failure::Failure;

/// The words, where a first one that is no matcher is the name of an alert.
pub(super) fn with_alert_name(words: Vec<String>, context: &Context<'_>) -> Vec<String> {
    let good = |word: &str| parse_matcher(word, context.mode()).is_ok();
    let words = words.into_iter().flat_map(|word| without_braces(word, context)).collect();
    name_first(words, good, context)
}

/// The matchers of a word such as `{a="b", c!="d"}`, which is how pages and logs show them.
fn without_braces(word: String, context: &Context<'_>) -> Vec<String> {
    let is_list = word.starts_with('{') && word.ends_with('}');
    match parse_matchers(&word, context.mode()).ok().filter(|_| is_list) {
        Some(parsed) => parsed.value.iter().map(Matcher::to_string).collect(),
        None => vec![word],
    }
}

/// The words, where a first one that is no `name=value` is the name of an alert.
pub(super) fn with_alert_name_label(words: Vec<String>, context: &Context<'_>) -> Vec<String> {
    let good = |word: &str| {
        parse_matcher(word, context.mode()).is_ok_and(|parsed| parsed.value.op() == MatchOp::Equal)
    };
    name_first(words, good, context)
}

/// Words that people type for a command of another name; the command that is meant by default takes them for alerts.
const VERBS: [&str; 9] = ["create", "delete", "get", "list", "ls", "new", "remove", "rm", "show"];

fn name_first(
    mut words: Vec<String>,
    good: impl Fn(&str) -> bool,
    context: &Context<'_>,
) -> Vec<String> {
    if let Some(first) = words.first_mut().filter(|first| !good(first)) {
        let replaced = format!("alertname={}", quoted(first));
        if first.contains(['=', '~', '!']) || VERBS.contains(&first.as_str()) {
            context.console.note(&format!("note: {first} is read as {replaced}"));
        }
        *first = replaced;
    }
    words
}

/// Each word as one matcher.
/// # Errors
/// For the first that is none.
pub(super) fn matchers(words: &[String], context: &Context<'_>) -> Result<Matchers, Failure> {
    let mut matchers = Vec::with_capacity(words.len());
    for word in words {
        let parsed = matcher(word, context)?;
        if let Some(warning) = &parsed.warning {
            log_matchers(warning, "cli", None);
        }
        matchers.push(parsed.value);
    }
    Ok(Matchers(matchers))
}

fn matcher(word: &str, context: &Context<'_>) -> Result<Parsed<Matcher>, Failure> {
    debug!(input = word, origin = "cli", "reading a matcher");
    parse_matcher(word, context.mode()).map_err(Failure::why)
}

/// Each word as `name=value`; the last of a repeated name wins.
/// # Errors
/// For the first that is no matcher, or one with another operator.
pub(super) fn pairs(words: &[String], what: &str, context: &Context<'_>) -> Result<Pairs, Failure> {
    let mut pairs = Pairs::new();
    for word in words {
        // No warning: a text such as `summary=disk is full` is no matcher that anybody will move.
        let matcher = matcher(word, context)?.value;
        if matcher.op() != MatchOp::Equal {
            return Err(Failure::Why(format!("{what} must be specified as key=value pairs")));
        }
        pairs.insert(matcher.name().to_owned(), matcher.value().to_owned());
    }
    Ok(pairs)
}

/// `name="value"` with blanks between, nothing escaped.
pub(super) fn shown(pairs: &Pairs) -> String {
    let pairs: Vec<String> =
        pairs.iter().map(|(name, value)| format!("{name}=\"{value}\"")).collect();
    pairs.join(" ")
}

/// JSON in one line, as Go writes it.
pub(super) fn go_json(value: &impl Serialize) -> Result<String, serde_json::Error> {
    Ok(String::from_utf8_lossy(&encoded(value)?).into_owned())
}
