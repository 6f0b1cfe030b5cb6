//! Finds matchers that are valid but cannot match as their author meant.

use std::collections::BTreeMap;

use super::{MatchOp, Matcher};

/// Longer lists of alternatives are not searched for contradictions, which keeps the time linear.
const VALUES_MAX: usize = 64;

/// Quotes that the syntax of matchers does not have.
const QUOTES: [(&str, char, char); 3] = [
    ("the single quotes", '\'', '\''),
    ("the typographic quotes", '“', '”'),
    ("the typographic quotes", '‘', '’'),
];

/// A probable mistake in a list of matchers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MatcherLint {
    /// The index of the matcher.
    pub index: usize,
    /// What is wrong.
    pub message: String,
    /// The fix.
    pub hint: String,
}

/// Checks `matchers`, which apply together with those of enclosing routes, `inherited`.
#[must_use]
pub fn lint(matchers: &[Matcher], inherited: &[Matcher]) -> Vec<MatcherLint> {
    let mut found = Vec::new();
    let mut by_name: BTreeMap<&str, (usize, Vec<&Matcher>)> = BTreeMap::new();
    for (index, matcher) in matchers.iter().enumerate() {
        if let Some((literal, meant)) = misspelt(matcher) {
            let message = format!("{matcher} takes {literal} literally");
            found.push(MatcherLint { index, message, hint: format!("use the matcher {meant}") });
        }

        let (last, same_name) = by_name.entry(matcher.name()).or_default();
        *last = index;
        same_name.push(matcher);
    }

    for (name, (index, own)) in by_name {
        let outer = inherited.iter().filter(|matcher| matcher.name() == name);
        let all: Vec<_> = outer.chain(own.iter().copied()).collect();

        let (whose, hint) = if contradict(&own) {
            (
                "these matchers",
                format!("an alert must satisfy all matchers; for alternatives use {name}=~\"a|b\""),
            )
        } else if contradict(&all) {
            ("this route and its parents", "move the route, or widen its parent".to_owned())
        } else {
            continue;
        };
        let message = format!("no value of {name} satisfies {whose}, so no alert matches");
        found.push(MatcherLint { index, message, hint });
    }
    found
}

/// The part of a value that looks like syntax, and the matcher that was probably meant.
fn misspelt(matcher: &Matcher) -> Option<(&'static str, Matcher)> {
    let value = matcher.value();
    let as_regex = MatchOp::from_flags(matcher.op().is_equal(), true);

    let quoted = QUOTES
        .into_iter()
        .find_map(|(name, open, close)| Some((name, value.strip_circumfix(open, close)?)));

    let (literal, op, meant) = match quoted {
        Some((name, inner)) => (name, matcher.op(), inner.to_owned()),
        None if matcher.op().is_regex() => return None,
        None if value == "*" => ("the star", as_regex, ".+".to_owned()),
        None if value.contains(".*") || value.contains(".+") || is_alternation(value) => {
            ("the regular expression", as_regex, value.to_owned())
        }
        // Values of other labels do contain stars: `*.example.org`, `logs-*`.
        None if matcher.name() == "alertname" && value.contains('*') => {
            ("the star", as_regex, value.replace('*', ".*"))
        }
        None => return None,
    };
    Some((literal, Matcher::new(matcher.name(), op, meant).ok()?))
}

/// Whether a value is like `a|b`, but unlike `Shop | Checkout` or Envoy's `outbound|80||shop`.
fn is_alternation(value: &str) -> bool {
    value.contains('|') && value.split('|').all(|part| !part.is_empty() && part.trim() == part)
}

/// Whether matchers of one label provably exclude every value.
fn contradict(matchers: &[&Matcher]) -> bool {
    if matchers.len() < 2 {
        return false;
    }

    let lists = matchers.iter().filter_map(|matcher| matcher.values());
    let lists = lists.map(|values| values.take(VALUES_MAX + 1).collect::<Vec<_>>());
    let Some(values) = lists.filter(|values| values.len() <= VALUES_MAX).min_by_key(Vec::len)
    else {
        return false;
    };

    !values.iter().any(|value| matchers.iter().all(|matcher| matcher.matches(value)))
}
