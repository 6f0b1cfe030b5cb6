//! Findings about integrations whose notifications fail or are late.

use std::collections::{BTreeMap, BTreeSet};

use hashbrown::HashSet;
use tocsin_core::attempts::{CUT_MARK, OUTCOME_UNKNOWN};
use tocsin_core::label::Fingerprint;
use tocsin_core::time;
use tocsin_service::health::{Code, DeliveryCounts, FailingReceiver, Finding, listed};

use super::{remedy, wording};
use crate::engine::{Backlog, Failing, Handle, IntegrationName, Undelivered};

/// Failing integrations that get a finding each; more share one.
const SEPARATE_MAX: usize = 3;
const ENDING: &str = "The Routes page lists each receiver's last error. This finding clears with \
    the next delivery, or with a successful test notification.";

pub(crate) type Failures = BTreeMap<IntegrationName, Failing>;

/// The integrations whose last notification has recently failed, in any group and on any node.
pub(super) fn failing(engine: &Handle) -> Failures {
    let mut found = Failures::new();

    for receiver in &engine.config().receivers {
        for result in engine.last_results(&receiver.name) {
            if let Some(failing) = result.failing {
                found.insert(result.name, failing);
            }
        }
    }
    found
}

/// The integrations that refuse this node, while its peers deliver.
pub(super) fn refusals_of_node(engine: &Handle, node: &str) -> Vec<Finding> {
    let config = engine.config();
    let results = config.receivers.iter().flat_map(|one| engine.last_results(&one.name));

    let findings = results.filter(|result| result.failing.is_none()).filter_map(|result| {
        let IntegrationName { receiver, integration, .. } = &result.name;
        let refusal = result.own_refusal?;

        Some(Finding::new(
            Code::ReceiverRefusesNode,
            node,
            &format!("{receiver} ({integration}) refuses node {node}."),
            &format!("Another node has delivered the message. {}", last_error(&refusal)),
            &format!(
                "Compare the receiver's secret files on {node} with those on its peers, and check \
                 that the service allows the node's address. This finding clears with the node's \
                 next delivery, with a change of the file, or after an hour."
            ),
        ))
    });
    findings.take(SEPARATE_MAX).collect()
}

/// Adds the integrations that are still owed a message that has failed, however long ago.
pub(super) fn add_owed(failures: &mut Failures, backlog: &Backlog) {
    for (names, undelivered) in &backlog.undelivered {
        if let Some(failing) = &undelivered.failing {
            failures.entry(names.clone()).or_insert_with(|| Failing::clone(failing));
        }
    }
}

/// A fallback may still be owed alerts that the receiver's own integrations have since delivered.
fn is_own(name: &IntegrationName) -> bool {
    !name.is_fallback
}

pub(super) fn counts(engine: &Handle, failures: &Failures, backlog: &Backlog) -> DeliveryCounts {
    let mut by_receiver = BTreeMap::<_, Vec<_>>::new();
    for names @ IntegrationName { receiver, .. } in failures.keys().filter(|names| is_own(names)) {
        by_receiver.entry(receiver).or_default().extend(backlog.undelivered.get(names));
    }

    let failing = by_receiver.into_iter().map(|(name, owed)| {
        let Whereabouts { undelivered, at_fallback, .. } = Whereabouts::of(owed);
        let fallback = engine.fallback(name).map(Into::into);
        FailingReceiver { name: name.clone(), fallback, at_fallback, undelivered }
    });
    DeliveryCounts { failing_receivers: failing.collect(), ..backlog.counts }
}

pub(super) fn findings(engine: &Handle, failures: &Failures, backlog: &Backlog) -> Vec<Finding> {
    let mut findings = Vec::from_iter(late(engine, failures, backlog));
    if failures.len() <= SEPARATE_MAX {
        findings.extend(failures.iter().map(|(names, one)| one_failing(names, one, backlog)));
    } else {
        findings.extend(many_failing(failures, backlog));
    }
    findings
}

fn one_failing(names: &IntegrationName, failing: &Failing, backlog: &Backlog) -> Finding {
    let IntegrationName { receiver, integration, .. } = names;
    let summary = format!("Notifications to {receiver} ({integration}) are failing.");
    let owed = backlog.undelivered.get(names).filter(|_| is_own(names));
    let cause = whereabouts(owed) + &last_error(failing);

    let since = Some(time::rfc3339_seconds(failing.since));
    Finding {
        since,
        ..Finding::new(Code::ReceiverFailing, receiver, &summary, &cause, &remedy(failing))
    }
}

fn many_failing(failures: &Failures, backlog: &Backlog) -> Option<Finding> {
    let oldest = failures.values().min_by_key(|failing| failing.since)?;
    let summary = format!("Notifications to {} are failing.", receivers(failures.keys()));
    let own = failures.keys().filter(|names| is_own(names));
    let alerts = whereabouts(own.filter_map(|names| backlog.undelivered.get(names)));
    let cause = format!("{} integrations fail. {alerts}{}", failures.len(), last_error(oldest));

    let since = Some(time::rfc3339_seconds(oldest.since));
    Some(Finding {
        since,
        ..Finding::new(Code::ReceiverFailing, "", &summary, &cause, &remedy(oldest))
    })
}

/// One finding for all integrations that are behind without having failed.
fn late(engine: &Handle, failures: &Failures, backlog: &Backlog) -> Option<Finding> {
    let all = backlog.undelivered.iter();
    let late = all.filter(|(names, owed)| owed.late.is_some() && !failures.contains_key(*names));
    let oldest = late.clone().flat_map(|(_, owed)| &owed.late).min_by_key(|one| one.due_since)?;

    let names = receivers(late.clone().map(|(names, _)| names));
    let cause = format!(
        "{}The oldest is {}.",
        whereabouts(late.map(|(_, owed)| owed)),
        wording::condition(engine, oldest).plain(engine.now())
    );
    let finding = Finding::new(
        Code::NotificationsLate,
        "",
        &format!("Notifications to {names} are late."),
        &cause,
        "Check the service. Set the receiver's `timeout`, or use fewer labels in `group_by`.",
    );
    Some(Finding { since: oldest.due_since.map(time::rfc3339_seconds), ..finding })
}

fn receivers<'a>(integrations: impl Iterator<Item = &'a IntegrationName>) -> String {
    let mut names = Vec::from_iter(integrations.map(|name| name.receiver.as_str()));
    names.dedup();
    names.join(", ")
}

/// How many owed alerts a fallback has, and how many it has not.
struct Whereabouts<'a> {
    fallbacks: BTreeSet<&'a str>,
    at_fallback: usize,
    undelivered: usize,
}

impl<'a> Whereabouts<'a> {
    fn of(owed: impl IntoIterator<Item = &'a Undelivered>) -> Self {
        let mut fallbacks = BTreeSet::new();
        let mut taken = HashSet::<Fingerprint>::new();
        let mut all = HashSet::<Fingerprint>::new();
        for one in owed {
            all.extend(&one.alerts);
            if let Some((name, alerts)) = &one.fallback {
                fallbacks.insert(&**name);
                taken.extend(alerts);
            }
        }

        Self { fallbacks, at_fallback: taken.len(), undelivered: all.difference(&taken).count() }
    }
}

/// The [`Whereabouts`] in sentences, each of which ends with a space.
fn whereabouts<'a>(owed: impl IntoIterator<Item = &'a Undelivered>) -> String {
    let Whereabouts { fallbacks, at_fallback, undelivered } = Whereabouts::of(owed);

    let noun = if fallbacks.len() == 1 { "fallback" } else { "fallbacks" };
    let instead = format!("delivered to the {noun} {} instead", listed(&Vec::from_iter(fallbacks)));
    let sentence = |count, state: &str| match count {
        0 => String::new(),
        1 => format!("1 alert is {state}. "),
        _ => format!("{count} alerts are {state}. "),
    };
    sentence(undelivered, "not delivered") + &sentence(at_fallback, &instead)
}

fn remedy(failing: &Failing) -> String {
    let remedy = remedy::of(&failing.why, remedy::has_proxy_variables());
    let is_cut = failing.why.ends_with(CUT_MARK);
    let log = if is_cut { " The log of the sending node has the whole error." } else { "" };

    format!("{remedy}{log} {ENDING}")
}

fn last_error(failing: &Failing) -> String {
    format!("Last error: {}", wording::sentence(&cause(&failing.why)))
}

/// The cause in an error of a request, such as `connection refused`, without the request.
pub(crate) fn cause(text: &str) -> String {
    match text.split_once(" <redacted>: ") {
        Some((_, cause)) if text.starts_with(OUTCOME_UNKNOWN) => [OUTCOME_UNKNOWN, cause].concat(),
        Some((_, cause)) => cause.to_owned(),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    #[test]
    fn only_a_receivers_own_integration_calls_an_alert_undelivered() {
        let at = Timestamp::UNIX_EPOCH;
        let failing = Failing { since: at, at, why: "refused with 404".into(), endpoint: None };

        for is_counted in [true, false] {
            let names = IntegrationName {
                receiver: "pager".to_owned(),
                is_fallback: !is_counted,
                integration: "webhook".to_owned(),
            };
            let mut backlog = Backlog::default();
            let owed = backlog.undelivered.entry(names.clone()).or_default();
            owed.alerts.push(tocsin_core::label::Labels::default().fingerprint());

            let cause = one_failing(&names, &failing, &backlog).cause;
            assert_eq!(cause.contains("1 alert is not delivered"), is_counted, "{cause}");
        }
    }

    #[test]
    fn a_cause_stands_without_its_request() {
        for (text, expected) in [
            ("channel \"#a\": post <redacted>: connection refused", "connection refused"),
            ("refused with 404: no such channel", "refused with 404: no such channel"),
            ("outcome unknown: post <redacted>: reset", "outcome unknown: reset"),
            ("", ""),
        ] {
            assert_eq!(cause(text), expected);
        }
    }
}
