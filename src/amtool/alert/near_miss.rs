//! Inhibition rules that have missed an alert by one matcher.

use tocsin_core::inhibit::Rule;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{Matcher, Matchers};

use super::sources::Sources;

/// For each rule that nearly inhibits the alert: what has missed.
pub(super) fn near_misses(rules: &[Rule], alert: &Labels, all: &Sources) -> Vec<String> {
    let explain = |(number, rule): (usize, &Rule)| {
        let sources = all.alerts.values().filter(|source| *source != alert);
        let (source, misses) = sources
            .filter_map(|source| Some((source, misses(rule, source, alert, all)?)))
            .min_by_key(|(_, misses)| misses.len())?;

        let name = if rule.name.is_empty() { number.to_string() } else { rule.name.to_string() };
        (!misses.is_empty()).then(|| {
            format!(
                "inhibition rule {name} almost matches with the source alert {source}: {}",
                misses.join("; ")
            )
        })
    };
    (1..).zip(rules).filter_map(explain).collect()
}

/// `None` unless the pair is close to the rule.
fn misses(rule: &Rule, source: &Labels, target: &Labels, all: &Sources) -> Option<Vec<String>> {
    let is_unknown = |matcher: &Matcher| {
        all.are_all && !all.alerts.values().any(|alert| alert.has(matcher.name()))
    };
    let of_source = failing(&rule.source, source);
    let of_target = failing(&rule.target, target);
    let unequal = Vec::from_iter(
        rule.equal.iter().map(|name| &**name).filter(|name| source.get(name) != target.get(name)),
    );

    if of_source.len() > 1 || of_target.len() > 1 {
        return None;
    }

    // A misspelled label name is one mistake, even if both sides have it.
    let known = of_source.iter().chain(&of_target).filter(|matcher| !is_unknown(matcher)).count();
    let has_unknown = known < of_source.len() + of_target.len();
    // Every alert is one matcher away from a source that has only one.
    let is_any_alert = rule.source.0.len() == 1 && of_source.iter().any(|one| !is_unknown(one));
    if known + usize::from(has_unknown) + unequal.len() > 1 || is_any_alert {
        return None;
    }

    let say = |side: &str, matcher: &Matcher, labels: &Labels| match is_unknown(matcher) {
        true => {
            format!("no alert has the label {:?} of the {side} matcher {matcher}", matcher.name())
        }
        false => {
            format!("the {side} matcher {matcher} does not match {:?}", labels.get(matcher.name()))
        }
    };
    let differs = |name: &&str| {
        format!(
            "{name} must be equal, but is {:?} on the source alert and {:?} on this alert",
            source.get(name),
            target.get(name)
        )
    };

    let of_source = of_source.iter().map(|matcher| say("source", matcher, source));
    let of_target = of_target.iter().map(|matcher| say("target", matcher, target));
    Some(of_source.chain(of_target).chain(unequal.iter().map(differs)).collect())
}

fn failing<'a>(matchers: &'a Matchers, labels: &Labels) -> Vec<&'a Matcher> {
    matchers.iter().filter(|matcher| !matcher.matches(labels.get(matcher.name()))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_rule_that_misses_by_one_mistake_is_named() {
        let alert = |name, host| Labels::from([("alertname", name), ("host", host)]);
        let rule = |label, source, target| Rule {
            name: "".into(),
            source: Matchers(vec![Matcher::equal(label, source)]),
            target: Matchers(vec![Matcher::equal(label, target)]),
            equal: vec!["host".into()],
        };

        for (rule, host, expected) in [
            (rule("alertname", "Down", "Slow"), "a", None),
            (rule("alertname", "Down", "Slow"), "a:9100", Some("host must be equal")),
            (rule("alertname", "Down", "Slo"), "a", Some("target matcher alertname=\"Slo\"")),
            (rule("alert", "Down", "Slow"), "a", Some("no alert has the label \"alert\"")),
            (rule("alertname", "Down", "Slo"), "b", None),
            (rule("alertname", "Other", "Slow"), "a", None),
        ] {
            let mut all = Sources::default();
            all.are_all = true;
            all.alerts
                .extend([("1".into(), alert("Slow", "a")), ("2".into(), alert("Down", host))]);
            let found = near_misses(&[rule], &alert("Slow", "a"), &all).pop();

            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(found.zip(expected).is_none_or(|(found, expected)| found.contains(expected)));
        }
    }
}
