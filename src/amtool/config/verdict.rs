//! Compares what a routing test expects with what the node's own rules do. Reads and prints nothing.

use std::collections::{BTreeMap, HashMap};

use jiff::Timestamp;
use tocsin_core::alert::{EndKind, Times};
use tocsin_core::inhibit::Inhibitor;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::mute::out_of_hours;
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::route::Route;
use tocsin_node::config::Config;

use super::cases::{Case, CaseAlert, Notification};

/// An expectation that does not hold.
pub(super) struct Difference {
    pub(super) line: u32,
    pub(super) about: String,
    pub(super) expected: String,
    pub(super) found: String,
}

/// What becomes of an alert.
struct Outcome<'a> {
    labels: &'a Labels,
    /// Its routes that no time interval mutes.
    routes: Vec<&'a Route>,
    /// Notes about the others.
    muted: String,
    /// The number of the rule, and the source.
    inhibition: Option<(usize, &'a Labels)>,
}

/// Empty if the test passes.
pub(super) fn differences(case: &Case, config: &Config) -> Vec<Difference> {
    let outcomes = outcomes(case, config);
    let mut differences = Vec::new();
    for alert in &case.alerts {
        let outcome = &outcomes[&alert.labels.fingerprint()];
        differences.extend(receivers(alert, outcome));
        differences.extend(inhibition(alert, outcome));
    }
    differences.extend(groups(case, outcomes.values()));
    differences
}

fn outcomes<'a>(case: &'a Case, config: &'a Config) -> HashMap<Fingerprint, Outcome<'a>> {
    let alerts: HashMap<_, _> =
        case.alerts.iter().map(|alert| (alert.labels.fingerprint(), &alert.labels)).collect();
    let now = Timestamp::UNIX_EPOCH;
    let firing = Times::new(now, Timestamp::MAX, EndKind::ValidUntil, now);
    let mut inhibitor = Inhibitor::new(config.inhibit.clone());
    alerts.iter().for_each(|(alert, labels)| inhibitor.update(*alert, *labels, &firing));
    let outcome = |labels: &'a Labels| {
        let (mut routes, mut muted) = (Vec::new(), String::new());
        for route in
            config.routes.matching(labels).into_iter().filter_map(|at| config.routes.get(at))
        {
            match case.time.and_then(|time| out_of_hours(route, &config.intervals, time)) {
                Some(hours) => {
                    muted += &format!(
                        "; {} is muted by {} {}",
                        route.receiver,
                        hours.why.as_str(),
                        hours.by.join(", ")
                    );
                }
                None => routes.push(&**route),
            }
        }
        let source = inhibitor.rule_and_source(labels, now, &IngestCoverage::COMPLETE);
        Outcome {
            labels,
            routes,
            muted,
            inhibition: source.map(|(rule, source)| (rule, alerts[&source])),
        }
    };
    alerts.iter().map(|(alert, labels)| (*alert, outcome(labels))).collect()
}

fn receivers(alert: &CaseAlert, outcome: &Outcome<'_>) -> Option<Difference> {
    let expected = sorted(alert.receivers.clone()?);
    let found = sorted(outcome.routes.iter().map(|route| route.receiver.to_string()));
    (expected != found).then(|| Difference {
        line: alert.line,
        about: format!("receivers of {}", alert.labels),
        expected: format!("[{}]", expected.join(", ")),
        found: format!("[{}]{}", found.join(", "), outcome.muted),
    })
}

fn inhibition(alert: &CaseAlert, outcome: &Outcome<'_>) -> Option<Difference> {
    let (expected, found) = match (alert.is_inhibited?, outcome.inhibition) {
        (true, None) => ("inhibited", "not inhibited".to_owned()),
        (false, Some((rule, source))) => {
            ("not inhibited", format!("inhibited by {source} through inhibit_rules[{rule}]"))
        }
        _ => return None,
    };
    Some(Difference {
        line: alert.line,
        about: alert.labels.to_string(),
        expected: expected.to_owned(),
        found,
    })
}

fn groups<'a>(case: &Case, outcomes: impl Iterator<Item = &'a Outcome<'a>>) -> Option<Difference> {
    let text = |Notification { receiver, labels, alerts }: &Notification| {
        format!("{receiver} {labels} with {alerts} alert{}", if *alerts == 1 { "" } else { "s" })
    };
    let expected = sorted(case.groups.as_ref()?.iter().map(text));
    let mut groups = BTreeMap::new();
    for outcome in outcomes.filter(|outcome| outcome.inhibition.is_none()) {
        for route in &outcome.routes {
            let (receiver, labels) =
                (route.receiver.to_string(), route.group_labels(outcome.labels));
            let group = groups.entry((&route.id, labels.to_string()));
            group.or_insert(Notification { receiver, labels, alerts: 0 }).alerts += 1;
        }
    }
    let found = sorted(groups.values().map(text));
    let [expected, found] = [expected, found].map(|groups| format!("[{}]", groups.join("; ")));
    (expected != found).then(|| Difference {
        line: case.line,
        about: "groups".to_owned(),
        expected,
        found,
    })
}

fn sorted(texts: impl IntoIterator<Item = String>) -> Vec<String> {
    let mut texts: Vec<_> = texts.into_iter().collect();
    texts.sort();
    texts
}
