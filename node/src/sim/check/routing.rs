//! Which groups each endpoint is notified of, and when each alert belongs to them.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::ClusterFaults;
use super::spans::{NEVER, Spans};
use crate::sim::config::{Config, FALLBACK, Route};
use crate::sim::scenario::{Ms, Scenario};
use crate::sim::trace::GroupKey;

/// One group at one endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sim) struct StreamId {
    pub(super) key: GroupKey,
    /// The first alert that has the group's labels.
    pub(super) group: usize,
    pub(super) endpoint: usize,
}

impl StreamId {
    pub(super) fn new(scenario: &Scenario, key: GroupKey, alert: usize, endpoint: usize) -> Self {
        let name = scenario.alerts[alert].name;
        let first = scenario.alerts.iter().position(|other| other.name == name).unwrap();
        Self { key, group: if key.groups_by_name { first } else { alert }, endpoint }
    }
}

/// A stream under all configurations of a run.
pub(super) struct Routing {
    /// The route with the longest intervals.
    pub(super) route: Route,
    pub(super) shortest_repeat: Ms,
    pub(super) members: BTreeMap<usize, Membership>,
    /// Some node may lack the integration.
    pub(super) removed: Spans,
}

pub(super) struct Membership {
    /// Some node may route the alert to the stream.
    pub(super) routed: Spans,
    /// Some node may not.
    pub(super) unrouted: Spans,
}

pub(super) fn streams(scenario: &Scenario, faults: &ClusterFaults) -> BTreeMap<StreamId, Routing> {
    let edits = [None].into_iter().chain(scenario.reloads.iter().map(|reload| reload.edit));
    let configs = Vec::from_iter(edits.map(|edit| scenario.config.edited(edit)));
    let in_effect = |is_wanted: &dyn Fn(usize) -> bool| -> Spans {
        let span = |index: usize| {
            let start = index.checked_sub(1).map_or(-NEVER, |last| faults.reloads[last].start);
            start..faults.reloads.get(index).map_or(NEVER, |next| next.end)
        };
        (0..configs.len()).filter(|index| is_wanted(*index)).map(span).collect()
    };

    let mut found = BTreeMap::<_, (Vec<&Route>, BTreeMap<_, BTreeSet<_>>)>::new();
    for (index, config) in configs.iter().enumerate() {
        for alert in (0..scenario.alerts.len()).filter(|alert| config.discarded != Some(*alert)) {
            for id in streams_of(scenario, config, alert) {
                let (routes, members) = found.entry(id).or_default();
                routes.push(&config.routes[id.key.route]);
                members.entry(alert).or_default().insert(index);
            }
        }
    }

    let routing = |id: StreamId, routes: Vec<&Route>, members: BTreeMap<usize, BTreeSet<usize>>| {
        let membership = |configs: BTreeSet<usize>| Membership {
            routed: in_effect(&|index| configs.contains(&index)),
            unrouted: in_effect(&|index| !configs.contains(&index)),
        };
        Routing {
            route: (*routes.iter().max_by_key(|route| route.group_interval).unwrap()).clone(),
            shortest_repeat: routes.iter().map(|route| route.repeat_interval).min().unwrap(),
            members: members.into_iter().map(|(alert, all)| (alert, membership(all))).collect(),
            removed: in_effect(&|index| configs[index].endpoints[id.endpoint].is_removed),
        }
    };
    found.into_iter().map(|(id, (routes, members))| (id, routing(id, routes, members))).collect()
}

fn streams_of(scenario: &Scenario, config: &Config, alert: usize) -> Vec<StreamId> {
    let mut streams = Vec::new();
    for (index, route) in config.routes.iter().enumerate() {
        if route.team.is_some_and(|team| team != scenario.alerts[alert].team) {
            continue;
        }

        for (endpoint, one) in config.endpoints.iter().enumerate() {
            if !one.is_removed && [route.receiver, FALLBACK].contains(&one.receiver) {
                let is_fallback = one.receiver != route.receiver;
                let key = GroupKey { is_fallback, ..GroupKey::new(index, route) };
                streams.push(StreamId::new(scenario, key, alert, endpoint));
            }
        }
        if !route.continues {
            break;
        }
    }
    streams
}
