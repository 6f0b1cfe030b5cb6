//! Reads from a node's history who was notified, as the export and the folded rows say it.

use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::outages::{Outage, Period};
use tocsin_core::timeline::Outcome;

use super::scenario::Scenario;
use super::trace::HistoryAnswer;
use crate::engine::Handle;
use crate::ui::{notified_receivers, stories};

/// `alerts` are those of the scenario.
pub(super) fn answers(
    scenario: &Scenario,
    alerts: &[Fingerprint],
    node: usize,
    handle: &Handle,
) -> Vec<HistoryAnswer> {
    let period = Period { from: Timestamp::UNIX_EPOCH, to: handle.now() };
    let found = handle.outages(period, &[], "", |_, _| true);

    let answer = |outages: &[&Outage], receiver: String, integration: Option<&str>| {
        let is_listed =
            |alert: &usize| outages.iter().any(|one| one.alerts.contains(&alerts[*alert]));
        let endpoints = || match integration {
            Some(integration) => vec![scenario.config.endpoint_of(&receiver, integration)],
            None => scenario.config.endpoints_of(&receiver),
        };

        HistoryAnswer {
            node,
            alerts: (0..alerts.len()).filter(is_listed).collect(),
            endpoints: scenario.reloads.is_empty().then(endpoints),
            receiver,
        }
    };

    let mut answers = Vec::new();
    for outage in &found.outages {
        let messages = handle.describe_outage(outage).into_iter().flat_map(|one| one.notifications);
        let delivered = messages.filter(|one| one.outcome == Outcome::Delivered);
        answers
            .extend(delivered.map(|one| answer(&[outage], one.receiver, Some(&one.integration))));
    }

    // A folded row names the receivers of its stories, so each story is checked as a row.
    for story in stories(&found.outages, &found.escalation_groups) {
        let outages = Vec::from_iter(story.outages());
        let receivers = notified_receivers(&[&story], &found).into_iter();
        answers.extend(receivers.map(|receiver| answer(&outages, receiver, None)));
    }
    answers
}
