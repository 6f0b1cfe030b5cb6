//! What changes for an alert that takes some routes before, and other routes after.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use tocsin_core::route::{GroupBy, Route};
use tocsin_service::duration::format_duration;

use super::side::RouteView;

/// The most harmful first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Kind {
    NoIntegration,
    ReceiverLost,
    IntegrationLost,
    ReceiverGained,
    TimeIntervals,
    Grouping,
    Timers,
    RouteLabels,
}

#[derive(PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub(super) struct Change {
    pub(super) kind: Kind,
    pub(super) receivers: Vec<String>,
    /// Such as `group_wait 30s -> 5m`.
    pub(super) details: Vec<String>,
}

/// The kind of change that a setting causes, its name, and its value on a route.
type Setting = (Kind, &'static str, fn(&Route) -> String);

const SETTINGS: [Setting; 8] = [
    (Kind::TimeIntervals, "mute_time_intervals", |route| names(&route.mute)),
    (Kind::TimeIntervals, "active_time_intervals", |route| names(&route.active)),
    (Kind::Grouping, "group_by", |route| match &route.group_by {
        GroupBy::All => "[...]".to_owned(),
        GroupBy::Names(labels) => names(labels),
    }),
    (Kind::Grouping, "group key", |route| route.key.to_string()),
    (Kind::Timers, "group_wait", |route| format_duration(route.group_wait)),
    (Kind::Timers, "group_interval", |route| format_duration(route.group_interval)),
    (Kind::Timers, "repeat_interval", |route| format_duration(route.repeat_interval)),
    (Kind::RouteLabels, "labels", |route| route.labels.to_string()),
];

/// The values of all settings of a route, also the inherited ones.
pub(super) fn values(route: &Route) -> Vec<String> {
    SETTINGS.iter().map(|(_, _, value)| value(route)).collect()
}

/// `redefined` names the time intervals whose times have changed.
pub(super) fn between(
    before: &[&RouteView],
    after: &[&RouteView],
    redefined: &BTreeSet<&str>,
) -> Vec<Change> {
    // Without any integration, the whole receiver is lost.
    let notifying = after.iter().copied().filter(|view| view.has_integrations);
    let mut changes = lost_integrations(
        before.iter().map(|view| (&view.receiver, &view.integrations)),
        notifying.map(|view| (&view.receiver, &view.integrations)),
    );

    let before = by_receiver(before);
    let after = by_receiver(after);
    let loss = if after.is_empty() { Kind::NoIntegration } else { Kind::ReceiverLost };

    for (kind, has, lacks) in [(loss, &before, &after), (Kind::ReceiverGained, &after, &before)] {
        let receivers = has.keys().filter(|name| !lacks.contains_key(*name));
        let receivers = Vec::from_iter(receivers.map(ToString::to_string));
        if !receivers.is_empty() {
            changes.push(Change { kind, receivers, details: Vec::new() });
        }
    }

    for (receiver, old) in &before {
        let Some(new) = after.get(receiver) else { continue };
        for (kind, details) in details(old, new, redefined) {
            changes.push(Change { kind, receivers: vec![receiver.to_string()], details });
        }
    }
    changes
}

/// A change for each receiver of both sides that has fewer integrations of some kind afterwards.
pub(super) fn lost_integrations<'a>(
    before: impl Iterator<Item = (&'a String, &'a Vec<&'static str>)>,
    after: impl Iterator<Item = (&'a String, &'a Vec<&'static str>)>,
) -> Vec<Change> {
    let after = BTreeMap::from_iter(after);
    let mut changes = Vec::new();

    for (receiver, old) in BTreeMap::from_iter(before) {
        let Some(new) = after.get(receiver) else { continue };
        let loss = |kind: &&str| match [old, new]
            .map(|all| all.iter().filter(|one| *one == kind).count())
        {
            [_, 0] => Some((*kind).to_owned()),
            [had, has] => (has < had).then(|| format!("{kind} ({} of {had})", had - has)),
        };

        let details = Vec::from_iter(BTreeSet::from_iter(old).into_iter().filter_map(loss));
        if !details.is_empty() {
            changes.push(Change {
                kind: Kind::IntegrationLost,
                receivers: vec![receiver.clone()],
                details,
            });
        }
    }
    changes
}

/// The routes that notify somebody. The order of one receiver's routes has no effect.
fn by_receiver<'a>(views: &[&'a RouteView]) -> BTreeMap<&'a str, Vec<&'a Route>> {
    let mut found: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for view in views.iter().filter(|view| view.has_integrations) {
        found.entry(view.receiver.as_str()).or_default().push(&view.route);
    }

    for routes in found.values_mut() {
        routes.sort_by_cached_key(|route| (&route.key, values(route)));
    }
    found
}

fn details(
    before: &[&Route],
    after: &[&Route],
    redefined: &BTreeSet<&str>,
) -> BTreeMap<Kind, Vec<String>> {
    let mut found: BTreeMap<Kind, Vec<String>> = BTreeMap::new();

    for (kind, name, value) in SETTINGS {
        let [old, new] = [before, after].map(|routes| {
            let mut values = Vec::from_iter(routes.iter().map(|route| value(route)));
            if values.iter().all(|value| *value == values[0]) {
                values.truncate(1);
            }
            values.join(" and ")
        });
        if old != new {
            found.entry(kind).or_default().push(format!("{name} {old} -> {new}"));
        }
    }

    let used = after.iter().flat_map(|route| route.mute.iter().chain(&route.active));
    for name in BTreeSet::from_iter(used.map(String::as_str)).intersection(redefined) {
        found
            .entry(Kind::TimeIntervals)
            .or_default()
            .push(format!("the definition of {name} changed"));
    }
    found
}

fn names(names: &[String]) -> String {
    let sorted = BTreeSet::from_iter(names.iter().map(String::as_str));
    format!("[{}]", Vec::from_iter(sorted).join(", "))
}
