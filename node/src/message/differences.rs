//! How the alerts of a readable message are ordered, and what tells them apart.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use super::cut::{distinct, listed, short_line};
use super::{Alert, Kv, Relevance, is_internal, severity_rank};

const VALUES_MAX: usize = 3;
/// Labels by which a large group is summarised.
const LABELS_MAX: usize = 5;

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

pub(super) fn own_labels<'a>(alert: &'a Alert, shared: &Kv) -> Vec<(&'a str, &'a str)> {
    let mut labels = Vec::from_iter(alert.labels.iter());
    labels.retain(|(name, value)| !is_internal(name) && shared.get(name) != *value);
    if labels.iter().any(|(name, _)| *name == "pod") {
        labels.retain(|(name, _)| *name != "uid");
    }
    labels
}
