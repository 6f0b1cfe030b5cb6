//! Help with typed matchers: completions, and the nearest label if nothing known matches.

use std::collections::BTreeSet;

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher};
use tocsin_service::mistake::nearest;

use crate::message::{HOSTS, without_port};
use crate::ui::parts::typed;

const OFFERED_MAX: usize = 60;
const OFFERED_MAX_BYTES: usize = 200;

/// Label names or values that a field offers.
#[derive(Default)]
pub(super) struct Completions(pub(super) BTreeSet<String>);

impl Completions {
    pub(super) fn add(&mut self, text: &str) {
        let fits = self.0.len() < OFFERED_MAX && (1..OFFERED_MAX_BYTES).contains(&text.len());
        if fits && !self.0.contains(text) {
            self.0.insert(text.to_owned());
        }
    }
}

/// Compares one matcher with the known alerts.
pub(super) struct Hint<'a> {
    matcher: &'a Matcher,
    has_matched: bool,
    nearest: Option<(Distance, String)>,
}

/// How far a known value is from a typed one, the nearest first. Numbers count differing bytes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Distance {
    PortOrCase,
    OtherHostLabel,
    Longer(usize),
    Misspelt(usize),
}

impl<'a> Hint<'a> {
    pub(super) fn new(matcher: &'a Matcher) -> Self {
        Self { matcher, has_matched: false, nearest: None }
    }

    pub(super) fn add(&mut self, alert: &Labels) {
        self.has_matched = self.has_matched || self.matcher.holds(alert);
        if self.has_matched || !self.matcher.op().is_equal() {
            return;
        }

        let typed = self.matcher;
        let is_host = HOSTS.contains(&typed.name());
        for (name, value) in alert {
            let distance = if name == typed.name() {
                distance(typed.value(), value)
                    .filter(|_| !(is_host && are_siblings(typed.value(), value)))
            } else {
                let is_same =
                    is_host && HOSTS.contains(&name) && is_same_host(typed.value(), value);
                is_same.then_some(Distance::OtherHostLabel)
            };

            if let Some(distance) = distance
                && self.nearest.as_ref().is_none_or(|(best, _)| distance < *best)
            {
                self.nearest = Some((distance, format!("{name}={value}")));
            }
        }
    }

    /// `None` if an alert has matched.
    pub(super) fn text(&self, names: &Completions) -> Option<String> {
        let matcher = (!self.has_matched).then_some(self.matcher)?;
        let value = matcher.value();

        if matcher.op() == MatchOp::Equal
            && [".*", ".+", "|"].iter().any(|mark| value.contains(mark))
        {
            return Some(format!(
                "{value} looks like a regular expression, which needs the operator =~."
            ));
        }

        if let Some(inner) = typed::inside_quotes(value).filter(|inner| !inner.is_empty()) {
            return Some(format!("The value {value} includes its quotes. You may mean {inner}."));
        }

        let name = nearest(matcher.name(), names.0.iter().map(String::as_str));
        let advice = match (&self.nearest, name) {
            (Some((_, label)), _) => format!(" Nearest: {label}"),
            (None, Some(name)) if name != matcher.name() => format!(" Nearest label: {name}"),
            _ if value.contains(char::is_whitespace) => " The value includes its blank.".to_owned(),
            _ => String::new(),
        };
        Some(format!(
            "No known alert has {}{}{value}.{advice}",
            matcher.name(),
            matcher.op().as_str()
        ))
    }
}

fn is_same_host(typed: &str, known: &str) -> bool {
    without_port(typed).eq_ignore_ascii_case(without_port(known))
}

/// Whether two hosts differ only in their numbers. Then the typed host is quiet, and not misspelt.
fn are_siblings(typed: &str, known: &str) -> bool {
    let letters = |host| without_port(host).bytes().filter(|byte| !byte.is_ascii_digit());
    !is_same_host(typed, known) && letters(typed).eq(letters(known))
}

/// `None` if the values have little in common. Takes linear time, unlike an edit distance, because
/// every alert of the history is compared.
fn distance(typed: &str, known: &str) -> Option<Distance> {
    if typed.is_empty() || known.len() >= OFFERED_MAX_BYTES {
        return None;
    }
    if is_same_host(typed, known) {
        return Some(Distance::PortOrCase);
    }
    if known.contains(typed) {
        return Some(Distance::Longer(known.len() - typed.len()));
    }

    let typed = without_port(typed).as_bytes();
    let known = without_port(known).as_bytes();
    let is_same = |(left, right): &(&u8, &u8)| left.eq_ignore_ascii_case(right);
    let start = typed.iter().zip(known).take_while(is_same).count();
    let end =
        typed[start..].iter().rev().zip(known[start..].iter().rev()).take_while(is_same).count();

    let differing = typed.len().max(known.len()) - start - end;
    (differing <= start + end).then_some(Distance::Misspelt(differing))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_matcher_without_alerts_gets_the_nearest_label() {
        let known = [
            ("instance", "mx-04"),
            ("instance", "mx-03:9100"),
            ("node", "mx-07"),
            ("pod", "relay-0"),
        ];
        let names = Completions(known.iter().map(|(name, _)| (*name).to_owned()).collect());

        for (name, value, expected) in [
            ("instance", "mx-03", "Nearest: instance=mx-03:9100"),
            ("node", "mx-03", "Nearest: instance=mx-03:9100"),
            ("instance", "mx-05:9100", "No known alert has instance=mx-05:9100."),
            ("pod", "relay", "Nearest: pod=relay-0"),
            ("pod", "realy-0", "Nearest: pod=relay-0"),
            ("pod", "盘", "No known alert has pod=盘."),
            ("pod", "relay.*", "needs the operator =~."),
            ("pod", "'relay-0'", "You may mean relay-0."),
            ("instanse", "mx-04", "Nearest label: instance"),
            ("instance", "mx-04", "no hint"),
        ] {
            let matcher = Matcher::equal(name, value);
            let mut hint = Hint::new(&matcher);
            for label in known {
                hint.add(&Labels::from([label]));
            }

            let text = hint.text(&names).unwrap_or_else(|| "no hint".to_owned());
            assert!(text.ends_with(expected), "{matcher}: {text}");
        }
    }
}
