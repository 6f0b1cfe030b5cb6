//! Checks a run against docs/design/guarantees.md.
//!
//! The checker sees the scenario and the trace. It imports nothing from the product, so that a
//! mistake there cannot hide itself; `tests/repo/tidy.rs` checks that.

mod alerts;
mod catch_up;
mod delivery;
mod fallback;
mod faults;
mod liveness;
mod order;
mod receiver;
mod report;
mod routing;
mod safety;
mod spans;

use std::collections::BTreeMap;

pub(super) use report::report;

use super::config::{Config, Endpoint, Route};
use super::scenario::{MINUTE, Ms, Scenario};
use super::trace::{GroupKey, Request, Trace};
use alerts::AlertFacts;
use delivery::DeliveryFaults;
use faults::ClusterFaults;
use routing::{Routing, StreamId};
use spans::Spans;

/// The ways in which a promise can be broken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Breach {
    /// An alert fired unmuted when its group was due, and the receiver was never told.
    LostFiring,
    /// A receiver got firing, and never resolved.
    LostResolution,
    /// Late, with none of the following circumstances.
    Late,
    LateAfterMute,
    LateAfterReceiverOutage,
    LateThoughPeerReachesReceiver,
    MissedRepeat,
    /// Under a rate limit, a new alert has waited for stale messages, or for nothing.
    OutOfOrder,
    /// A first notification before `group_wait` had passed.
    Early,
    Duplicate,
    /// A live node closed a request before its timeout.
    RequestCutOff,
    /// A node repeated a permanently refused message before the next flush.
    RefusalRetried,
    FalseFiring,
    FalseResolution,
    /// A resolution without a firing notification since the last resolution.
    NeedlessResolution,
    /// Expired alerts alone have caused a message.
    HeldAlertSent,
    /// A message lacks an alert that fires and is not muted.
    LiveAlertOmitted,
    /// Muted resolutions have closed an incident in which another alert fires.
    ClosedWhileFiring,
    /// No closing message has fitted the receiver's size limit.
    LeftOpen,
    /// The message after a closing message is not a first notification.
    NotFirst,
    /// A live alert has joined an incident that a catch-up opened.
    HiddenByCatchUp,
    MutedAlertSent,
    /// The alert does not belong to the route, the group or the receiver.
    Misrouted,
    /// A receiver failed for long enough, and the fallback was not told.
    MissedFallback,
    /// The fallback got firing although no receiver had failed for long enough.
    NeedlessFallback,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Violation {
    pub(super) breach: Breach,
    /// The time of the wrong request, or the deadline that was missed.
    pub(super) at: Ms,
    pub(super) alert: usize,
    stream: StreamId,
}

/// A breach, its time and its alert.
type Finding = (Breach, Ms, usize);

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
    cluster: &'a ClusterFaults,
    delivery: DeliveryFaults,
    /// The end of the run.
    end: Ms,
}

/// What all streams of a run share.
struct Run<'a> {
    scenario: &'a Scenario,
    trace: &'a Trace,
    cluster: &'a ClusterFaults,
    alerts: Vec<AlertFacts>,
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
        let Self { scenario, trace, cluster, .. } = *self;
        let Routing { route, shortest_repeat, members, removed } = routing;
        let config = &scenario.config;
        let escalates = config.escalates(&route);
        let alerts = BTreeMap::from_iter(members.into_iter().map(|(alert, membership)| {
            (alert, self.alerts[alert].on_route(&route, escalates, membership, cluster))
        }));

        let in_all = |state: fn(&AlertFacts) -> Spans| {
            alerts.values().fold(Spans::default().not(), |all, facts| all.and(&state(facts)))
        };
        let delivery = DeliveryFaults::new(scenario, cluster, &route, groups, id.endpoint);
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
            may_be_vacant: in_all(|facts| facts.firing.not().or(&facts.may_be_moved)),
            removed,
            oversized: delivery.oversized(may_be_live, &route),
            requests,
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
    let cluster = &ClusterFaults::new(scenario);
    let run = Run { scenario, trace, cluster, alerts: alerts::facts(scenario, trace, cluster) };

    let mut requests = BTreeMap::<_, Vec<_>>::new();
    for request in &trace.requests {
        let first = request.alerts().next().expect("a notification lists an alert");
        let id = StreamId::new(scenario, request.key, first, request.endpoint);
        requests.entry(id).or_default().push(request);
    }

    let routings = routing::streams(scenario, cluster);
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
        let mut findings = [stream.safety(), stream.liveness(), stream.order()].concat();
        if stream.id.key.is_fallback {
            let key = GroupKey { is_fallback: false, ..stream.id.key };
            let is_original =
                |other: &&Stream<'_>| other.id.key == key && other.id.group == stream.id.group;
            findings.extend(stream.fallback(&Vec::from_iter(streams.iter().filter(is_original))));
        }

        let stream = stream.id;
        violations.extend(findings.into_iter().map(|(breach, at, alert)| Violation {
            breach,
            at,
            alert,
            stream,
        }));
    }
    for (stream, stray) in requests {
        let breach = Breach::Misrouted;
        violations.push(Violation { breach, at: stray[0].at, alert: stream.group, stream });
    }

    violations.retain(|violation| violation.at < scenario.length);
    violations.sort_by_key(|violation| violation.at);
    violations
}
