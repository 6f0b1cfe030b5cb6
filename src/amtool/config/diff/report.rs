//! Routes the known alerts through both configurations. The result is the output of `-o json`.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashSet};

use serde::Serialize;
use tocsin_core::matcher::Matcher;
use tocsin_core::route::RouteIndex;
use tocsin_node::message::severity_rank;

use super::alerts::{KnownAlert, KnownAlerts};
use super::changes::{self, Change, Kind};
use super::inhibitions::{self, InhibitionChange};
use super::settings::{self, SettingChange};
use super::side::{RouteView, Side};

const NOT_COMPARED: &str = "Secrets, templates, fallbacks and escalations were not compared.";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Report<'a> {
    pub(super) different: bool,
    pub(super) known_alerts: usize,
    pub(super) changed_alerts: usize,
    /// The most harmful first.
    pub(super) changes: Vec<Effect<'a>>,
    pub(super) settings: Vec<SettingChange>,
    pub(super) inhibitions: Vec<InhibitionChange>,
    pub(super) tree_changed: bool,
    pub(super) routes: usize,
    /// The routes of the changed configuration that no known alert enters.
    pub(super) unreached_routes: Vec<&'a RouteView>,
    /// The new, changed, moved and removed routes at which no known alert ends.
    pub(super) untested_routes: Vec<&'a RouteView>,
    /// Sentences that say what the comparison could not see.
    pub(super) limits: Vec<String>,
    /// The labels that decide on routes.
    #[serde(skip)]
    pub(super) routing_labels: BTreeSet<&'a str>,
}

/// A change, and the alerts that it affects.
#[derive(Serialize)]
pub(super) struct Effect<'a> {
    #[serde(flatten)]
    pub(super) change: Change,
    /// Empty for a lost integration of a receiver that no known alert reaches.
    pub(super) paths: Vec<AlertPath<'a>>,
}

/// Alerts that take the same routes on each side.
#[derive(Clone, Serialize)]
pub(super) struct AlertPath<'a> {
    pub(super) before: Vec<&'a RouteView>,
    pub(super) after: Vec<&'a RouteView>,
    /// Never empty; the most important first.
    pub(super) alerts: Vec<&'a KnownAlert>,
}

/// The alerts by the routes that they take before and after.
type Routed<'a> = BTreeMap<[Vec<RouteIndex>; 2], Vec<&'a KnownAlert>>;

impl<'a> Report<'a> {
    pub(super) fn new(
        before: &'a Side,
        after: &'a Side,
        known: &'a KnownAlerts,
        limits: Vec<String>,
    ) -> Self {
        let mut routed = Routed::new();
        for alert in &known.alerts {
            let routes = [before, after].map(|side| side.config.routes.matching(&alert.labels));
            routed.entry(routes).or_default().push(alert);
        }
        let taken_before = routed.keys().flat_map(|[old, _]| old).copied().collect();
        let taken_after = routed.keys().flat_map(|[_, new]| new).copied().collect();

        let settings = settings::between(before, after);
        let (changes, changed_alerts) = effects(before, after, routed, &settings);
        let tree_changed = !tree(before).eq(tree(after));

        let mut untested_routes = untested(after, before, &taken_after);
        let named: HashSet<&str> = untested_routes.iter().map(|view| view.key.as_str()).collect();
        let removed = untested(before, after, &taken_before).into_iter();
        untested_routes.extend(removed.filter(|view| !named.contains(view.key.as_str())));

        let all_routes = before.routes.iter().chain(&after.routes);
        let matchers = all_routes.flat_map(|view| view.route.matchers.iter());

        Self {
            different: tree_changed || !settings.is_empty(),
            known_alerts: known.alerts.len(),
            changed_alerts,
            changes,
            settings,
            inhibitions: inhibitions::between(&before.config, &after.config, &known.alerts),
            tree_changed,
            routes: after.routes.len(),
            unreached_routes: unreached(after, taken_after),
            untested_routes,
            limits: [known.limits.clone(), limits, vec![NOT_COMPARED.into()]].concat(),
            routing_labels: matchers.map(Matcher::name).collect(),
        }
    }
}

/// Also returns the number of alerts that any change affects.
fn effects<'a>(
    before: &'a Side,
    after: &'a Side,
    routed: Routed<'a>,
    settings: &[SettingChange],
) -> (Vec<Effect<'a>>, usize) {
    let redefined = settings.iter().filter_map(SettingChange::redefined_interval).collect();
    let mut found: BTreeMap<Change, Vec<AlertPath<'_>>> = BTreeMap::new();
    let mut changed_alerts = 0;

    for ([old, new], mut alerts) in routed {
        alerts.sort_by_cached_key(|alert| importance(alert));
        let path = AlertPath { before: before.views(&old), after: after.views(&new), alerts };

        let changes = changes::between(&path.before, &path.after, &redefined);
        if !changes.is_empty() {
            changed_alerts += path.alerts.len();
        }
        for change in changes {
            found.entry(change).or_default().push(path.clone());
        }
    }

    // A pager is lost just as well if it has been quiet for a week, or is only a fallback.
    let whole = found.keys().filter(|change| change.kind < Kind::IntegrationLost);
    let reported: HashSet<_> = whole.flat_map(|change| change.receivers.clone()).collect();

    let others = after
        .integrations
        .iter()
        .filter(|(receiver, kinds)| !kinds.is_empty() || !reported.contains(*receiver));
    for change in changes::lost_integrations(before.integrations.iter(), others) {
        found.entry(change).or_default();
    }

    let mut effects = Vec::from_iter(found.into_iter().map(|(change, mut paths)| {
        paths.sort_by_key(|path| importance(path.alerts[0]));
        Effect { change, paths }
    }));
    effects.sort_by_key(|effect| {
        let first = effect.paths.first().map(|path| importance(path.alerts[0]));
        (effect.change.kind, first.is_none(), first)
    });
    (effects, changed_alerts)
}

fn importance(alert: &KnownAlert) -> (u8, Reverse<u32>) {
    (severity_rank(alert.labels.get("severity")), Reverse(alert.fired))
}

/// Everything about a route except its position among its siblings.
type Definition<'a> = (&'a str, bool, Vec<String>);

fn definition(view: &RouteView) -> Definition<'_> {
    (&view.receiver, view.route.continues, changes::values(&view.route))
}

fn tree(side: &Side) -> impl Iterator<Item = impl PartialEq> {
    side.routes.iter().map(|view| (&view.route.id, definition(view)))
}

/// The routes of `side` that no alert takes, and that `other` lacks or has in another order.
fn untested<'a>(side: &'a Side, other: &Side, taken: &HashSet<RouteIndex>) -> Vec<&'a RouteView> {
    let pairs = shared(side, other).into_iter().zip(shared(other, side));
    let unchanged = pairs.filter(|((_, own), (_, others))| own == others);

    except(side, &unchanged.map(|((index, _), _)| index).chain(taken.iter().copied()).collect())
}

/// The routes of `side` that `other` has too, in order.
fn shared<'a>(side: &'a Side, other: &Side) -> Vec<(RouteIndex, Definition<'a>)> {
    let others: HashSet<_> = other.routes.iter().map(definition).collect();
    let own = (0..).map(RouteIndex).zip(side.routes.iter().map(definition));

    own.filter(|(_, route)| others.contains(route)).collect()
}

fn unreached(side: &Side, mut reached: HashSet<RouteIndex>) -> Vec<&RouteView> {
    // Children come before their parents.
    for (index, route) in side.config.routes.iter() {
        if route.children.iter().any(|child| reached.contains(child)) {
            reached.insert(index);
        }
    }

    except(side, &reached)
}

/// The other routes, in the order of their files and lines.
fn except<'a>(side: &'a Side, indexes: &HashSet<RouteIndex>) -> Vec<&'a RouteView> {
    let all = side.config.routes.iter().map(|(index, _)| index);

    let mut views = side.views(&Vec::from_iter(all.filter(|index| !indexes.contains(index))));
    views.sort_by_key(|view| view.place.as_ref().map(|place| (&place.file, place.line)));
    views
}
