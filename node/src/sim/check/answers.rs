//! Checks what the nodes say at the end of a run about who was notified. An integration counts only
//! if it accepted the alert, and "nobody" stands only if none did.
//!
//! Two kinds are ambiguous, and are left out. A message from before an alert's last possible start
//! may or may not count, so it neither forbids "nobody" nor "notified". And after a reload, the
//! name of an integration may mean another endpoint, so any endpoint's acceptance is enough.

use crate::sim::config::RESOLVE_TIMEOUT;
use crate::sim::scenario::{Ms, SECOND, Scenario};
use crate::sim::trace::{Answer, Call, HistoryAnswer, Request, Trace};

/// Enough for a response to reach every node's ledger.
const SETTLE: Ms = 2 * SECOND;

/// Describes each answer that contradicts the receivers' requests.
pub(in crate::sim) fn wrong_answers(scenario: &Scenario, trace: &Trace) -> Vec<String> {
    let describe = |answer: &Answer| {
        let listing = trace.requests.iter().filter(|one| one.alerts().any(|a| a == answer.alert));
        let requests =
            listing.map(|one| format!("\n  {} endpoint {}: {one}", one.at, one.endpoint));
        let start = last_start(scenario, trace, answer.alert);

        format!("{answer:?}; last start at {start}{}", String::from_iter(requests))
    };

    let wrong = trace.answers.iter().filter(|answer| !is_right(scenario, trace, answer));
    let in_history = trace.history.iter().filter(|answer| !was_accepted(trace, answer));
    wrong.map(describe).chain(in_history.map(|answer| format!("{answer:?}"))).collect()
}

/// Whether the receiver has accepted one of the alerts as firing.
fn was_accepted(trace: &Trace, answer: &HistoryAnswer) -> bool {
    trace.requests.iter().any(|request| {
        request.is_confirmed()
            && answer.endpoints.as_ref().is_none_or(|all| all.contains(&request.endpoint))
            && answer.alerts.iter().any(|alert| request.firing.contains(alert))
    })
}

fn is_right(scenario: &Scenario, trace: &Trace, answer: &Answer) -> bool {
    let listing = || trace.requests.iter().filter(|one| one.firing.contains(&answer.alert));
    let confirmed = || listing().filter(|request| request.is_confirmed());

    let has_accepted = |endpoint: &Option<usize>| {
        confirmed().any(|request| endpoint.is_none_or(|endpoint| endpoint == request.endpoint))
    };
    let start = last_start(scenario, trace, answer.alert);
    let is_certain = |request: &Request| {
        request.at > start && request.closed_at.is_some_and(|at| at < scenario.length - SETTLE)
    };

    answer.notified.iter().all(has_accepted) && !(answer.is_nobody && confirmed().any(is_certain))
}

/// The last post that may have begun an episode: the alert may have ended since the post before.
fn last_start(scenario: &Scenario, trace: &Trace, alert: usize) -> Ms {
    let all = scenario.posts.iter().enumerate();
    let arrived = all.filter(|(index, _)| trace.calls.contains_key(&Call::Post(*index)));
    let mut posts = Vec::from_iter(arrived.flat_map(|(_, post)| {
        let own = post.alerts.iter().filter(|(posted, _)| *posted == alert);
        own.map(|(_, times)| (post.at, times))
    }));
    posts.sort_by_key(|(at, _)| *at);

    let mut start = 0;
    let mut fires_until = Ms::MIN;
    for (at, times) in posts {
        let is_timeless = scenario.timeless_alert == Some(alert);
        let end = if is_timeless { at + RESOLVE_TIMEOUT } else { times.end };

        let is_missed_outage = end <= at && fires_until < times.start;
        if is_missed_outage || (end > at && fires_until <= at + SETTLE) {
            start = at;
        }
        fires_until = end;
    }
    start
}
