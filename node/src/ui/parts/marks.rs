//! Marks: the engine's deliveries for many alerts, in one phrase and one colour.

use std::hash::{Hash as _, Hasher as _};
use std::sync::Arc;

use askama::Template;
use askama::filters::HtmlSafe;
use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use xxhash_rust::xxh3::Xxh3Default;

use super::when::When;
use crate::engine::{Delivery, DeliveryState, Handle, Target};
use crate::health::wording::{self, Phrase, Piece};

#[derive(Template)]
#[template(path = "phrase.html")]
pub(crate) struct ShownPhrase {
    phrase: Phrase,
    now: Timestamp,
}

impl HtmlSafe for ShownPhrase {}

/// Who has been notified of one alert, or why nobody has.
pub(crate) fn summary(engine: &Handle, deliveries: &[Delivery]) -> ShownPhrase {
    ShownPhrase { phrase: wording::summary(engine, deliveries), now: engine.now() }
}

/// What would become of an alert at an integration. A predicted wait must not count down.
pub(crate) fn prediction(engine: &Handle, delivery: &Delivery, now: Timestamp) -> ShownPhrase {
    let mut phrase = wording::condition(engine, delivery);

    if let DeliveryState::Waiting { until: Some(_) } = delivery.state {
        let unless = ", unless somebody acknowledges it";
        phrase = Phrase::new(phrase.plain(now));
        phrase = phrase.text(if delivery.target.is_escalation { unless } else { "" });
    }
    ShownPhrase { phrase, now }
}

pub(crate) struct Mark {
    /// Of the receiver or the integration.
    pub(crate) name: String,
    /// The CSS class: `sent`, `failed`, `waiting` or `muted`. Only `sent` is green.
    pub(crate) kind: &'static str,
    pub(crate) status: ShownPhrase,
    /// See [`DeliveryState::rank`].
    pub(crate) rank: u8,
    /// Where the alert stands that the mark describes.
    pub(crate) target: Arc<Target>,
}

/// One mark for each receiver of these deliveries, which may belong to any groups. An escalation
/// gets a mark once it is due, or if the alerts have no other receiver.
pub(crate) fn of_alerts(engine: &Handle, alerts: impl Iterator<Item = Vec<Delivery>>) -> Vec<Mark> {
    let (deliveries, weights) = samples(alerts);
    let is_pending_escalation = |one: &Delivery| {
        let is_reached = one.due_since.is_some() || one.notified_at.is_some();
        one.target.is_escalation && !is_reached && !matches!(one.state, DeliveryState::Lost)
    };

    let (pending, others): (Vec<_>, Vec<_>) =
        deliveries.into_iter().partition(is_pending_escalation);
    let marked = if others.is_empty() { pending } else { others };

    let mut receivers = Vec::<Vec<Delivery>>::new();
    for delivery in marked {
        match receivers.iter_mut().find(|all| all[0].target.receiver == delivery.target.receiver) {
            Some(all) => all.push(delivery),
            None => receivers.push(vec![delivery]),
        }
    }

    let marks = receivers.into_iter().flat_map(|mut all| {
        all.sort_by_key(|one| one.target.fallback.is_some());
        of_weighted(engine, &all, &weights)
    });
    marks.collect()
}

/// For how many alerts an alert stands; one if it is not listed.
type Weights = HashMap<Fingerprint, usize>;

/// The deliveries of the first alert of each kind. No mark can tell the alerts of a kind apart.
fn samples(alerts: impl Iterator<Item = Vec<Delivery>>) -> (Vec<Delivery>, Weights) {
    let mut samples = Vec::new();
    let mut kinds = HashMap::<u64, (Fingerprint, usize)>::new();

    for deliveries in alerts {
        let Some(first) = deliveries.first() else { continue };
        let mut hasher = Xxh3Default::new();
        for one in &deliveries {
            let Target { receiver, integration, fallback, is_escalation, .. } = &*one.target;
            (receiver, integration, fallback, is_escalation).hash(&mut hasher);
            (one.state.name(), one.notified_at.is_some(), one.due_since.is_some(), one.fires)
                .hash(&mut hasher);
        }

        let (_, weight) = kinds.entry(hasher.finish()).or_insert((first.alert, 0));
        *weight += 1;
        if *weight == 1 {
            samples.extend(deliveries);
        }
    }
    (samples, kinds.into_values().collect())
}

/// The marks of a group's receiver and, if it has any of the alerts, of its fallback.
pub(crate) fn of_receivers(engine: &Handle, group: &[Delivery]) -> Vec<Mark> {
    of_weighted(engine, group, &Weights::new())
}

fn of_weighted(engine: &Handle, group: &[Delivery], weights: &Weights) -> Vec<Mark> {
    let parts = group.chunk_by(|one, next| one.target.fallback == next.target.fallback);

    parts
        .filter_map(|part| mark(engine, wording::recipient(&part[0].target), part, group, weights))
        .collect()
}

pub(crate) fn of_integrations(engine: &Handle, group: &[Delivery]) -> Vec<Mark> {
    let parts = group.chunk_by(|one, next| Arc::ptr_eq(&one.target, &next.target));

    parts
        .filter_map(|part| {
            mark(engine, part[0].target.integration.clone(), part, group, &Weights::new())
        })
        .collect()
}

fn mark(
    engine: &Handle,
    name: String,
    part: &[Delivery],
    group: &[Delivery],
    weights: &Weights,
) -> Option<Mark> {
    let is_current = |one: &&Delivery| one.is_current();
    let order = |one: &&Delivery| (one.state.rank(), one.notified_at.is_some());
    let worst = part.iter().filter(is_current).min_by_key(order)?;
    let is_muted =
        |one: &Delivery| matches!(one.state, DeliveryState::Muted(_) | DeliveryState::Held);

    // The mark says so if it speaks for only some of the alerts, as a fallback's mark may.
    let class = |one: &Delivery| (is_muted(one), one.notified_at.map(|_| one.state.rank()));
    let alike = part.iter().filter(is_current).filter(|one| class(one) == class(worst));
    // A fallback may have had the resolution of an alert that the receiver is still owed.
    let is_counted = |one: &&Delivery| {
        (is_muted(worst) || !is_muted(one)) && (one.fires || worst.target.fallback.is_none())
    };
    let all = group.iter().filter(is_current).filter(is_counted);
    let is_whole = alike.clone().count() == all.clone().count();
    let share = (!is_whole).then(|| (count_alerts(alike, weights), count_alerts(all, weights)));
    let share = share.filter(|(some, all)| some < all);

    let mut phrase = wording::status(engine, worst);
    let has_alert = |one: &Delivery| {
        one.alert == worst.alert
            && one.notified_at.is_some()
            && one.target.integration != worst.target.integration
    };
    if worst.notified_at.is_none() && part.iter().any(has_alert) {
        phrase = Phrase::new(format!("({}) ", worst.target.integration)).then(phrase.0);
    }
    if let Some((some, all)) = share {
        phrase = phrase.text(format!(" ({some} of {all} alerts)"));
    }

    let kind = match worst.state {
        DeliveryState::Failing(_) | DeliveryState::Lost => "failed",
        DeliveryState::Delivered if share.is_none() => "sent",
        _ if is_muted(worst) => "muted",
        _ => "waiting",
    };
    let status = ShownPhrase { phrase, now: engine.now() };
    Some(Mark { name, kind, status, rank: worst.state.rank(), target: Arc::clone(&worst.target) })
}

fn count_alerts<'a>(deliveries: impl Iterator<Item = &'a Delivery>, weights: &Weights) -> usize {
    let alerts = HashSet::<_>::from_iter(deliveries.map(|one| one.alert));

    alerts.iter().map(|alert| weights.get(alert).unwrap_or(&1)).sum()
}
