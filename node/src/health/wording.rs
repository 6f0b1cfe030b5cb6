//! The words for the state of a delivery, which pages, amtool and doctor share.

use std::collections::BTreeSet;

use jiff::Timestamp;
use tocsin_core::attempts::CUT_MARK;
use tocsin_core::time;
use tocsin_core::timeline::{EndCause, MISSED, MutedBy};

use super::{called, cause};
use crate::engine::{Delivery, DeliveryState, Handle, Mute, Target};

const UNKNOWN: &str = "unknown whether anybody was notified, because the history lacks the alert";

/// A text with times, which the web UI shows in the reader's zone.
#[derive(Default)]
pub(crate) struct Phrase(pub(crate) Vec<Piece>);

pub(crate) enum Piece {
    Text(String),
    /// Such as `2026-11-24 14:05:12 UTC`.
    Moment(Timestamp),
    /// Such as `3 min ago` or `in 20 s`.
    Distance(Timestamp),
}

impl Phrase {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self::default().text(text)
    }

    pub(crate) fn text(self, text: impl Into<String>) -> Self {
        self.then([Piece::Text(text.into())])
    }

    fn moment(self, at: Timestamp) -> Self {
        self.then([Piece::Moment(at)])
    }

    fn distance(self, at: Timestamp) -> Self {
        self.then([Piece::Distance(at)])
    }

    pub(crate) fn then(mut self, pieces: impl IntoIterator<Item = Piece>) -> Self {
        self.0.extend(pieces);
        self
    }

    pub(crate) fn plain(&self, now: Timestamp) -> String {
        let pieces = self.0.iter().map(|piece| match piece {
            Piece::Text(text) => text.clone(),
            Piece::Moment(at) => time::exact(*at),
            Piece::Distance(at) => time::distance(*at, now),
        });
        pieces.collect()
    }
}

/// Who is notified, such as `pager` or `fallback sms`.
pub(crate) fn recipient(target: &Target) -> String {
    match target.fallback.as_deref() {
        None => target.receiver.to_string(),
        Some("") => format!("the fallback of {}", target.receiver),
        Some(name) => format!("fallback {name}"),
    }
}

/// What follows the name of a receiver or an integration, such as `not notified, due in 20 s`.
pub(crate) fn status(engine: &Handle, delivery: &Delivery) -> Phrase {
    let condition = condition(engine, delivery);
    let lead = match delivery.notified_at {
        Some(at) => Phrase::new("notified ").distance(at),
        None if is_about_receiver(delivery) => return condition,
        None if matches!(delivery.state, DeliveryState::Unknown) => return condition,
        None => Phrase::new("not notified"),
    };

    match delivery.state {
        DeliveryState::Delivered => lead,
        DeliveryState::Lost => lead.text(": ").then(condition.0),
        DeliveryState::Failing(_) => lead.text(", but ").then(condition.0),
        _ => lead.text(", ").then(condition.0),
    }
}

/// One sentence about an alert: who has been notified, and why the others have not.
pub(crate) fn summary(engine: &Handle, deliveries: &[Delivery]) -> Phrase {
    if deliveries.iter().any(|one| matches!(one.state, DeliveryState::Unknown)) {
        return Phrase::new(format!("The alert has ended, and it is {UNKNOWN}."));
    }

    let mut named = BTreeSet::new();
    let mut clauses = Vec::new();

    for delivery in deliveries {
        let name = recipient(&delivery.target);
        if let Some(at) = delivery.notified_at.filter(|_| named.insert(name.clone())) {
            clauses.push(Phrase::new(format!("{name} was notified ")).distance(at));
        }
    }

    // Integrations in the same state share a clause.
    let mut explained = BTreeSet::new();
    for delivery in deliveries.iter().filter(|one| !matches!(one.state, DeliveryState::Delivered)) {
        let subject = subject(delivery, deliveries);
        if explained.insert((subject.clone(), delivery.state.name())) {
            clauses.push(Phrase::new(subject).then(condition(engine, delivery).0));
        }
    }
    if clauses.is_empty() {
        clauses.push(Phrase::new("no group holds the alert"));
    }

    let lead = Phrase::new(if named.is_empty() { "Nobody has been notified: " } else { "" });
    let joined = clauses.into_iter().reduce(|all, next| all.text("; ").then(next.0));
    let joined = joined.unwrap_or_default().0;
    let stop = match joined.last() {
        Some(Piece::Text(text)) => full_stop(text),
        _ => ".",
    };

    lead.then(joined).text(stop)
}

/// An error with one full stop, or with none if the error was cut.
pub(super) fn sentence(error: &str) -> String {
    format!("{}{}", error.trim_end_matches('.'), full_stop(error))
}

fn full_stop(text: &str) -> &'static str {
    if text.ends_with(CUT_MARK) { "" } else { "." }
}

/// The words before a [`condition`] in a sentence.
fn subject(delivery: &Delivery, all: &[Delivery]) -> String {
    let target = &delivery.target;
    let mut name = recipient(target);

    let differs = |other: &Delivery| {
        recipient(&other.target) == name && other.state.rank() != delivery.state.rank()
    };
    if all.iter().any(differs) {
        name = format!("{name} ({})", target.integration);
    }

    match delivery.state {
        _ if is_about_receiver(delivery) => format!("{name} "),
        DeliveryState::Held | DeliveryState::Muted(Mute::Inhibition(_) | Mute::Silence(_)) => {
            "the alert is ".to_owned()
        }
        DeliveryState::Lost => format!("for {name}, "),
        DeliveryState::Resolved(_) => format!("for {name}, the alert "),
        _ => format!("for {name}, the alert is "),
    }
}

fn is_about_receiver(delivery: &Delivery) -> bool {
    matches!(delivery.state, DeliveryState::Failing(_) | DeliveryState::NoIntegration)
}

/// The state alone, such as `queued since …`.
pub(crate) fn condition(engine: &Handle, delivery: &Delivery) -> Phrase {
    match &delivery.state {
        DeliveryState::Failing(failure) => Phrase::new("is failing (since ")
            .moment(failure.since)
            .text(format!("): {}", cause(&failure.why).trim_end_matches('.'))),
        DeliveryState::Queued { since } => Phrase::new("queued since ").moment(*since),
        DeliveryState::Sending { since, node } => {
            let node = called(&engine.cluster().view(), node);
            Phrase::new(format!("being sent by node {node} since ")).moment(*since)
        }
        DeliveryState::Waiting { until: Some(at) } if delivery.target.is_escalation => {
            Phrase::new("due to escalate ").distance(*at)
        }
        DeliveryState::Waiting { until: Some(at) } => Phrase::new("due ").distance(*at),
        DeliveryState::Waiting { until: None } => Phrase::new("going to be muted before it is due"),
        DeliveryState::Delivered => Phrase::new("delivered"),
        DeliveryState::Lost => Phrase::new("the last message was lost in a redirect"),
        DeliveryState::Unknown => Phrase::new(UNKNOWN),
        DeliveryState::DryRun => Phrase::new("only rendered, because this is a dry run"),
        DeliveryState::Held => {
            Phrase::new("held: it has expired, but resends may have been missed")
        }
        DeliveryState::Muted(mute) => muted(engine, mute),
        DeliveryState::Resolved(None) if was_missed(engine, delivery) => Phrase::new(MISSED),
        DeliveryState::Resolved(mute) => Phrase::new(resolved(mute.as_deref())),
        DeliveryState::NoIntegration => Phrase::new("has no integrations"),
    }
}

fn was_missed(engine: &Handle, delivery: &Delivery) -> bool {
    engine.alert_times(delivery.alert).is_some_and(|times| EndCause::of(&times) == EndCause::Missed)
}

fn resolved(mute: Option<&MutedBy>) -> String {
    let cause = match mute {
        None => return "resolved without a confirmed notification".to_owned(),
        Some(mute) if mute.is_acknowledgement() => "acknowledged".to_owned(),
        Some(MutedBy::Inhibition(source)) => format!("inhibited by {source}"),
        Some(MutedBy::During(names)) => format!("muted during {names}"),
        Some(MutedBy::Outside(names)) => format!("muted outside {names}"),
        Some(MutedBy::Silence { .. }) => "silenced".to_owned(),
    };
    format!("resolved while it was {cause}")
}

fn muted(engine: &Handle, mute: &Mute) -> Phrase {
    match mute {
        Mute::Inhibition(source) => {
            let labels = engine.labels_of(&[*source]).pop().unwrap_or_default();
            let name = labels.find("alertname").unwrap_or("another alert");
            Phrase::new(format!("inhibited by {name}"))
        }
        Mute::Silence(silence) => {
            let verb = if silence.is_acknowledgement() { "acknowledged" } else { "silenced" };
            Phrase::new(format!("{verb} by {} until ", silence.created_by)).moment(silence.ends_at)
        }
        Mute::Hours(hours) => match hours.end() {
            Some(end) => Phrase::new(format!("muted {} until ", hours.closed)).moment(end),
            None => Phrase::new(format!("muted {} for more than a week", hours.closed)),
        },
    }
}
