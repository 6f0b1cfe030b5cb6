//! Keeps the Opsgenie alerts of routes with equal group keys apart.
//!
//! Opsgenie merges equal aliases across an account, so only the first of such routes would page.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use jiff::Timestamp;
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::{Route, RouteIndex};
use tocsin_core::time;

use super::Config;
use crate::notify::integrations::opsgenie;
use crate::notify::{Integration, Settings};

/// Time intervals are compared at these steps, for eight days.
const STEP: Duration = Duration::from_mins(15);
const STEPS: u32 = 8 * 24 * 4;

/// By route key, receiver and position. Integrations that always keep Alertmanager's alias have no
/// entry.
pub(crate) type AliasSuffixes = HashMap<(Box<str>, Box<str>, Position), AliasSuffix>;

/// The kind of an integration, and its index among those of that kind.
type Position = (&'static str, usize);

/// What an integration appends to a group's key if one of the `earlier` routes can have that key.
pub(crate) struct AliasSuffix {
    pub(crate) text: Box<str>,
    pub(crate) earlier: Vec<RouteIndex>,
}

/// An Opsgenie integration on one route.
struct Pager<'a> {
    route: &'a Route,
    route_index: RouteIndex,
    integration: &'a Integration,
    settings: &'a opsgenie::Config,
}

pub(crate) fn find(config: &Config, now: Timestamp) -> AliasSuffixes {
    let mut suffixes = AliasSuffixes::new();

    for pagers in with_equal_route_keys(config) {
        for pager in &pagers {
            let Pager { route, integration, .. } = pager;

            if let Some(receiver) = own_alias(config, &pagers, pager, now) {
                let position = (integration.kind, integration.index);
                let integration = ((*route.key).into(), route.receiver.clone(), position);
                suffixes.entry(integration).or_insert_with(|| AliasSuffix {
                    text: format!(":{receiver}").into(),
                    earlier: earlier(&pagers, pager).map(|other| other.route_index).collect(),
                });
            }
        }
    }
    suffixes
}

/// The integrations whose priority or tags Opsgenie ignores, each with the receiver of the earlier
/// route whose alias it shares. Another alias would leave the open alerts unclosed.
pub(super) fn merged(config: &Config, now: Timestamp) -> Vec<(&Integration, &str)> {
    let mut merged = Vec::<(&Integration, &str)>::new();

    for pagers in with_equal_route_keys(config) {
        for pager in &pagers {
            let alias = |pager| own_alias(config, &pagers, pager, now);
            let first = earlier(&pagers, pager).find(|other| {
                other.route.group_by == pager.route.group_by
                    && !other.settings.escalates_the_same_as(pager.settings)
                    && alias(other) == alias(pager)
            });

            let is_new = !merged.iter().any(|(known, _)| std::ptr::eq(*known, pager.integration));
            if let Some(first) = first.filter(|_| is_new) {
                merged.push((pager.integration, &first.route.receiver));
            }
        }
    }
    merged
}

/// The Opsgenie integrations of each route key that has several, in the order of the routes.
fn with_equal_route_keys(config: &Config) -> impl Iterator<Item = Vec<Pager<'_>>> {
    let receivers =
        HashMap::<&str, _>::from_iter(config.receivers.iter().map(|one| (&*one.name, one)));
    let mut by_route_key = BTreeMap::<&str, Vec<Pager<'_>>>::new();

    for (route_index, route) in config.routes.iter() {
        let receiver = receivers.get(&*route.receiver).copied();

        for integration in receiver.into_iter().flat_map(|one| &one.integrations) {
            if let Settings::OpsGenie(settings) = &integration.config {
                let pager = Pager { route, route_index, integration, settings };
                by_route_key.entry(&route.key).or_default().push(pager);
            }
        }
    }
    by_route_key.into_values().filter(|pagers| pagers.len() > 1)
}

/// The receiver after which the pager's alias is named, unless the pager keeps the plain alias.
/// `pagers` are those of all routes with its key, in the order of the routes.
fn own_alias<'a>(
    config: &Config,
    pagers: &'a [Pager<'a>],
    pager: &Pager<'_>,
    now: Timestamp,
) -> Option<&'a str> {
    let mut rivals = earlier(pagers, pager)
        .filter(|other| notify_at_once(config, other.route, pager.route, now));
    let is_same = |other: &Pager<'_>| other.settings.pages_the_same_as(pager.settings);

    let first = rivals.next().filter(|first| !is_same(first))?;
    let own = pagers.iter().find(|other| other.route.receiver == pager.route.receiver)?;
    let namesake = rivals.find(|other| is_same(other)).unwrap_or(own);

    (namesake.route.receiver != first.route.receiver).then_some(&namesake.route.receiver)
}

/// Twin routes share their ledgers, and so their place in the order.
fn earlier<'a, 'c>(
    pagers: &'a [Pager<'c>],
    pager: &Pager<'_>,
) -> impl Iterator<Item = &'a Pager<'c>> {
    pagers.iter().take_while(|other| other.route.receiver != pager.route.receiver)
}

/// Whether the time intervals of two routes let both notify at some time.
fn notify_at_once(config: &Config, one: &Route, other: &Route, now: Timestamp) -> bool {
    let is_open = |route, at| out_of_hours(route, &config.intervals, at).is_none();

    (0..STEPS)
        .map(|step| time::add(now, STEP * step))
        .any(|at| is_open(one, at) && is_open(other, at))
}
