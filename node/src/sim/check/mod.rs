//! Checks a run against docs/design/guarantees.md.
//!
//! The checker sees the scenario and the trace. It imports nothing from the product, so that a
//! mistake there cannot hide itself; `tests/repo/tidy.rs` checks that.

mod alerts;
mod answers;
mod breach;
mod catch_up;
mod delivery;
mod drops;
mod fallback;
mod faults;
mod gap;
mod incident;
mod liveness;
mod missed;
mod order;
mod outages;
mod overdue;
mod receiver;
mod report;
mod routing;
mod safety;
pub(super) mod spans;

use std::collections::BTreeMap;

pub(super) use answers::wrong_answers;
pub(super) use breach::{Breach, Verdict};
pub(super) use report::report;

use super::config::{Config, Endpoint, Route};
use super::scenario::{MINUTE, Ms, Scenario};
use super::trace::{DropReport, GroupKey, Request, Trace};
use alerts::AlertFacts;
use breach::Finding;
use delivery::DeliveryFaults;
use faults::ClusterFaults;
use routing::{Routing, StreamId};
use spans::Spans;

#[derive(Clone, Copy, Debug)]
pub(super) struct Violation {
    pub(super) breach: Breach,
    pub(super) verdict: Verdict,
    /// The time of the wrong request, or the deadline that was missed.
    pub(super) at: Ms,
    pub(super) alert: usize,
    stream: StreamId,
}

impl Violation {
    fn harm(breach: Breach, at: Ms, alert: usize, stream: StreamId) -> Self {
        Self { breach, verdict: Verdict::Harm, at, alert, stream }
    }
}

/// The notifications of one group to one endpoint.
struct Stream<'a> {
    id: StreamId,
    scenario: &'a Scenario,
    config: &'a Config,
    trace: &'a Trace,
    endpoint: &'a Endpoint,
    /// The route with the longest intervals that any reload gives it.
    route: Route,
    shortest_repeat: Ms,
    escalates: bool,
    max_delay: Ms,
    /// The members of the group, with the mutes of its route.
    alerts: BTreeMap<usize, AlertFacts>,
    /// All members are certainly resolved.
    all_ended: Spans,
    /// No member certainly fires.
    may_be_vacant: Spans,
    /// Some node may lack the integration.
    removed: Spans,
    /// The live alerts alone may exceed the endpoint's size limit.
    oversized: Spans,
    requests: Vec<&'a Request>,
    /// The reports of drops that may mean this stream.
    drops: Vec<DropReport>,
    cluster: &'a ClusterFaults,
    delivery: DeliveryFaults,
    /// The end of the run.
    end: Ms,
}

/// What all streams of a run share.
struct Run<'a> {
    scenario: &'a Scenario,
    trace: &'a Trace,
    /// These two have an entry for each endpoint.
    clusters: &'a [ClusterFaults],
    alerts: Vec<Vec<AlertFacts>>,
    drops: BTreeMap<StreamId, Vec<DropReport>>,
}

impl<'a> Run<'a> {
    /// `groups`: how many groups the route has.
    fn stream(
        &self,
        id: StreamId,
        routing: Routing,
        requests: Vec<&'a Request>,
        groups: usize,
    ) -> Stream<'a> {
        let Self { scenario, trace, clusters, .. } = *self;
        let cluster = &clusters[id.endpoint];
        let Routing { route, shortest_repeat, members, removed } = routing;
        let config = &scenario.config;
        let escalates = config.escalates(&route);
        let alerts = BTreeMap::from_iter(members.into_iter().map(|(alert, membership)| {
            (
                alert,
                self.alerts[id.endpoint][alert].on_route(&route, escalates, membership, cluster),
            )
        }));

        let in_all = |state: fn(&AlertFacts) -> Spans| {
            alerts.values().fold(Spans::default().not(), |all, facts| all.and(&state(facts)))
        };
        let may_be_vacant = in_all(|facts| facts.firing.not().or(&facts.may_be_moved));
        let delivery =
            DeliveryFaults::new(scenario, cluster, &route, groups, id.endpoint, &may_be_vacant);
        let may_be_live = alerts.values().map(|facts| facts.resolved.or(&facts.muted).not());

        Stream {
            id,
            scenario,
            config,
            trace,
            endpoint: &config.endpoints[id.endpoint],
            shortest_repeat,
            escalates,
            max_delay: config.max_delay.unwrap_or(60 * MINUTE),
            all_ended: in_all(|facts| facts.resolved.without(&facts.may_be_acknowledged)),
            may_be_vacant,
            removed,
            oversized: delivery.oversized(may_be_live, &route),
            requests,
            drops: self.drops.get(&id).cloned().unwrap_or_default(),
            cluster,
            delivery,
            end: scenario.length,
            route,
            alerts,
        }
    }
}

/// All violations, the earliest first.
pub(super) fn check(scenario: &Scenario, trace: &Trace) -> Vec<Violation> {
    let faults_of =
        |endpoint| ClusterFaults::new(scenario, &delivery::troubles(scenario, endpoint));
    let clusters = &Vec::from_iter((0..scenario.config.endpoints.len()).map(faults_of));
    let alerts = clusters.iter().map(|cluster| alerts::facts(scenario, trace, cluster)).collect();
    let run = Run { scenario, trace, clusters, alerts, drops: drops::by_stream(scenario, trace) };

    let mut requests = BTreeMap::<_, Vec<_>>::new();
    for request in &trace.requests {
        let first = request.alerts().next().expect("a notification lists an alert");
        let id = StreamId::new(scenario, request.key, first, request.endpoint);
        requests.entry(id).or_default().push(request);
    }

    let routings = routing::streams(scenario, &clusters[0]);
    let mut groups = BTreeMap::<_, usize>::new();
    for id in routings.keys() {
        *groups.entry((id.key.route, id.endpoint)).or_default() += 1;
    }
    let streams = Vec::from_iter(routings.into_iter().map(|(id, routing)| {
        let requests = requests.remove(&id).unwrap_or_default();
        run.stream(id, routing, requests, groups[&(id.key.route, id.endpoint)])
    }));

    let mut violations = Vec::new();
    for stream in &streams {
        let mut findings = [
            stream.safety(),
            stream.liveness(),
            stream.missed_outages(),
            stream.order(),
            stream.overdue(),
        ]
        .concat();
        if stream.id.key.is_fallback {
            let key = GroupKey { is_fallback: false, ..stream.id.key };
            let is_original =
                |other: &&Stream<'_>| other.id.key == key && other.id.group == stream.id.group;
            findings.extend(stream.fallback(&Vec::from_iter(streams.iter().filter(is_original))));
        }

        violations.extend(findings.iter().map(|finding| {
            let Finding { breach, at, alert, .. } = *finding;
            Violation {
                breach,
                verdict: stream.verdict(finding, &findings),
                at,
                alert,
                stream: stream.id,
            }
        }));
    }
    for (stream, stray) in requests {
        violations.push(Violation::harm(Breach::Misrouted, stray[0].at, stream.group, stream));
    }
    for report in &trace.drops {
        let meant = drops::streams_of(scenario, report);
        if !streams.iter().any(|stream| meant.contains(&stream.id) && stream.explains(report)) {
            violations.push(Violation::harm(Breach::WrongDrop, report.at, report.alert, meant[0]));
        }
    }

    violations.retain(|violation| violation.at < scenario.length);
    violations.sort_by_key(|violation| violation.at);
    violations
}
