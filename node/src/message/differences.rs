//! How the alerts of a readable message are ordered, and what tells them apart.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::cut::{distinct, listed, short_line};
use super::labels::is_opaque;
use super::naming::{naming, suits_a_title};
use super::{Alert, Data, Kv, Relevance, is_internal, severity_rank};

const VALUES_MAX: usize = 3;
/// Labels by which a large group is summarised.
const LABELS_MAX: usize = 5;
const NAME_MAX_CHARS: usize = 200;

/// The most severe first, and the newest first within a severity.
pub(super) fn in_order<'a>(
    alerts: impl IntoIterator<Item = &'a Alert>,
) -> impl Iterator<Item = &'a Alert> {
    let mut alerts = Vec::from_iter(alerts);
    alerts.sort_by_cached_key(|alert| {
        (severity_rank(alert.labels.get("severity")), Reverse(alert.starts_at.at))
    });
    alerts.into_iter()
}

pub(super) fn shared_labels(alerts: &[&Alert]) -> Kv {
    let Some((first, others)) = alerts.split_first() else { return Kv::default() };
    let is_shared =
        |(name, value): &(&str, &str)| others.iter().all(|alert| alert.labels.get(name) == *value);
    first.labels.iter().filter(|(name, _)| !is_internal(name)).filter(is_shared).collect()
}

pub(super) fn relevance(alert: &Alert) -> Relevance<'_> {
    Relevance::of(alert.labels.iter()).with_texts(alert.annotations.iter())
}

/// What tells an alert from the other `alerts`, such as `db-8, /var, prod`. An alert without a text
/// of its own is described only by its labels, so it shows all that are not shared.
pub(super) fn name(alert: &Alert, alerts: &[&Alert], shared: &Kv, has_text: bool) -> String {
    let relevance = relevance(alert);
    let own = own_labels(alert, shared);
    let if_own = |wanted| {
        let (name, value) = own.iter().find(|(name, _)| *name == wanted)?;
        Some((*name, short_line(value, 50)))
    };

    let mut parts = Vec::from_iter(if_own("alertname"));
    for label in naming(&relevance, &own, &Kv::default()) {
        if label.is_essential && is_opaque(label.value) {
            parts.push((label.name, format!("{}={}", label.name, label.short)));
        } else if label.is_essential {
            parts.push((label.name, label.short));
        }
    }
    parts.extend(if_own("severity"));

    for label @ (name, value) in relevance.sorted() {
        let looks_alike = |other: &Alert| {
            parts.iter().all(|(shown, _)| other.labels.get(shown) == alert.labels.get(shown))
        };
        let tells_apart =
            alerts.iter().any(|other| looks_alike(other) && other.labels.get(name) != value);
        let is_wanted = tells_apart || (!has_text && own.contains(&label));

        if is_wanted && !is_internal(name) && parts.iter().all(|(shown, _)| *shown != name) {
            parts.push((name, format!("{name}={value}")));
        }
    }

    let name = Vec::from_iter(parts.into_iter().map(|(_, text)| text)).join(", ");
    short_line(if name.is_empty() { "no further labels" } else { &name }, NAME_MAX_CHARS)
}

/// The summary of a large group, in lines such as `node: a, b, c and 97 more`.
pub(super) fn by_label(alerts: &[&Alert], shared: &Kv) -> Vec<String> {
    let mut by_name = BTreeMap::<_, Vec<_>>::new();
    for (name, value) in alerts.iter().flat_map(|alert| own_labels(alert, shared)) {
        by_name.entry(name).or_default().push(value);
    }

    let relevance = relevance(alerts[0]);
    let mut by_name = Vec::from_iter(by_name);
    by_name.sort_by_cached_key(|(name, _)| relevance.rank(name));

    let line = |(name, values): (&str, Vec<&str>)| {
        let values = listed(distinct(values.into_iter()).into_iter(), VALUES_MAX);
        format!("{}: {values}", short_line(name, 40))
    };
    by_name.into_iter().take(LABELS_MAX).map(line).collect()
}

/// Such as `New: ReplicaBroken (pg-2)`.
pub(super) fn news(data: &Data, alerts: &[&Alert], shared: &Kv) -> Option<String> {
    let is_added = |alert: &&&Alert| data.situation.added.contains(&alert.fingerprint);
    let added = Vec::from_iter(alerts.iter().filter(is_added));

    let describe = |alert: &Alert, count| {
        let name = short_line(alert.labels.get("alertname"), 50);
        let relevance = relevance(alert);
        let labels = ranked_labels(alert, shared).into_iter();
        let labels = labels.filter(|(name, _)| suits_a_title(&relevance, name)).take(count);

        match Vec::from_iter(labels.map(|(_, value)| short_line(value, 50))).join(", ") {
            values if values.is_empty() || name.is_empty() => name + &values,
            values => format!("{name} ({values})"),
        }
    };

    // As few labels as tell the alerts apart.
    let texts =
        |count| Vec::from_iter(added.iter().take(VALUES_MAX).map(|alert| describe(alert, count)));
    let are_distinct = |texts: &Vec<String>| BTreeSet::from_iter(texts).len() == texts.len();
    let names =
        (1..=VALUES_MAX).map(texts).find(are_distinct).unwrap_or_else(|| texts(1)).join(", ");

    match added.len().saturating_sub(VALUES_MAX) {
        _ if names.is_empty() => None,
        0 => Some(format!("New: {names}")),
        more => Some(format!("New: {names} and {more} more")),
    }
}

pub(super) fn resolved(alerts: &[&Alert], shared: &Kv) -> Option<String> {
    let label = |alert: &&Alert| {
        ranked_labels(alert, shared).first().map(|(name, value)| format!("{name}={value}"))
    };
    let names = Vec::from_iter(alerts.iter().filter_map(label));
    let names = listed(distinct(names.iter().map(String::as_str)).into_iter(), VALUES_MAX);

    match (alerts.len(), names.is_empty()) {
        (0, _) => None,
        (count, true) => Some(format!("{count} resolved")),
        (count, false) => Some(format!("{count} resolved: {names}")),
    }
}

fn own_labels<'a>(alert: &'a Alert, shared: &Kv) -> Vec<(&'a str, &'a str)> {
    let mut labels = Vec::from_iter(alert.labels.iter());
    labels.retain(|(name, value)| !is_internal(name) && shared.get(name) != *value);
    if labels.iter().any(|(name, _)| *name == "pod") {
        labels.retain(|(name, _)| *name != "uid");
    }
    labels
}

fn ranked_labels<'a>(alert: &'a Alert, shared: &Kv) -> Vec<(&'a str, &'a str)> {
    let relevance = relevance(alert);
    let mut labels = own_labels(alert, shared);

    labels.sort_by_cached_key(|(name, _)| relevance.rank(name));
    labels
}
