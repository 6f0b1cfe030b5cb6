//! Checks a run against docs/design/guarantees.md.
//!
//! The checker sees the scenario and the trace. It imports nothing from the product, so that a
//! mistake there cannot hide itself; `tests/repo/tidy.rs` checks that.

mod alerts;
mod fallback;
mod faults;
mod liveness;
mod report;
mod safety;
mod spans;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::ops::Range;

pub(super) use report::report;

use super::config::{FALLBACK, Route};
use super::scenario::{Ms, Scenario};
use super::trace::{Request, Trace};
use alerts::AlertFacts;
use faults::{ClusterFaults, DeliveryFaults};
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
    /// A first notification before `group_wait` had passed.
    Early,
    Duplicate,
    /// A live node closed a request before its timeout.
    RequestCutOff,
    /// A node repeated a permanently refused message before the next flush.
    RefusalRetried,
    FalseFiring,
    FalseResolution,
    /// A group was sent as resolved while a notified member fired.
    ClosedWhileFiring,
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
    pub(super) route: usize,
    pub(super) endpoint: usize,
}

/// A breach, its time and its alert.
type Finding = (Breach, Ms, usize);

/// The notifications of one group to one endpoint.
struct Stream<'a> {
    route: &'a Route,
    send_resolved: bool,
    is_fallback: bool,
    escalates: bool,
    members: &'a [usize],
    requests: Vec<&'a Request>,
    alerts: &'a [AlertFacts],
    cluster: &'a ClusterFaults,
    delivery: &'a DeliveryFaults,
    /// The end of the run.
    end: Ms,
    raced_at: OnceCell<Option<Ms>>,
}

impl Stream<'_> {
    fn accepted(&self) -> impl DoubleEndedIterator<Item = &Request> {
        self.requests.iter().copied().filter(|request| request.is_accepted())
    }

    /// When the receiver was told about an alert, and whether it was told that the alert fires.
    fn mentions(&self, alert: usize) -> impl DoubleEndedIterator<Item = (Ms, bool)> {
        self.accepted()
            .filter(move |request| request.alerts().any(|listed| listed == alert))
            .map(move |request| (request.at, request.firing.contains(&alert)))
    }

    /// Whether a restarted `group_wait` may end within `span`, which shifts the group's flushes.
    fn may_end_group_wait(&self, span: Range<Ms>) -> bool {
        let wait = self.route.group_wait;
        let was_active = |alert: &usize| {
            let AlertFacts { firing, unmuted, .. } = &self.alerts[*alert];
            !firing.not().or(&unmuted.not()).touches(span.start - wait, span.end - wait)
        };
        wait > self.route.group_interval && !self.members.iter().any(was_active)
    }

    /// How far the nodes' flushes may be apart. If an alert fires just as a flush empties its
    /// group, some nodes keep the group's timer and others start a new `group_wait`.
    fn tick_spread(&self, at: Ms) -> Ms {
        let since = self.raced_at.get_or_init(|| self.first_race_with_flush());
        let spread = self.route.group_wait.min(self.route.group_interval / 2);
        if self.cluster.exits.len() > 1 && since.is_some_and(|since| since <= at) {
            spread
        } else {
            0
        }
    }

    fn first_race_with_flush(&self) -> Option<Ms> {
        let interval = self.route.group_interval;
        let near = 3 * self.cluster.margin;
        let is_at_flush = |start: Ms| {
            let previous = self.requests.iter().rfind(|request| request.at + near < start);
            previous.is_some_and(|request| (start + near - request.at) % interval <= 2 * near)
        };

        let firing = self.members.iter().map(|member| &self.alerts[*member].firing);
        let any_fires = firing.fold(Spans::default(), |any, spans| any.or(spans));
        any_fires.iter().map(|span| span.start).find(|start| is_at_flush(*start))
    }

    fn last_mention(&self, alert: usize, before: Ms) -> Option<(Ms, bool)> {
        self.mentions(alert).rfind(|(at, _)| *at < before)
    }
}

/// All violations, the earliest first.
pub(super) fn check(scenario: &Scenario, trace: &Trace) -> Vec<Violation> {
    let cluster = ClusterFaults::new(scenario);
    let alerts = alerts::facts(scenario, trace, &cluster);

    let mut requests = BTreeMap::<_, Vec<_>>::new();
    for request in &trace.requests {
        let first = request.alerts().next().expect("a notification lists an alert");
        let group = group_of(scenario, request.route, first);
        requests.entry((request.route, request.endpoint, group)).or_default().push(request);
    }

    let mut violations = Vec::new();
    for (index, route) in scenario.config.routes.iter().enumerate() {
        let groups = groups(scenario, index);
        let escalates = scenario.config.escalates(route);
        let escalated = escalates.then(|| {
            Vec::from_iter(alerts.iter().map(|facts| facts.escalated(route.group_wait, &cluster)))
        });
        let originals = fallback::originals(scenario, &cluster, route, groups.len());
        let endpoints = scenario.config.endpoints.iter().enumerate();
        for (endpoint, config) in
            endpoints.filter(|(_, one)| [route.receiver, FALLBACK].contains(&one.receiver))
        {
            let delivery = DeliveryFaults::new(scenario, &cluster, route, groups.len(), endpoint);
            for (group, members) in &groups {
                let stream = Stream {
                    route,
                    send_resolved: config.send_resolved,
                    is_fallback: config.receiver == FALLBACK,
                    escalates,
                    members,
                    requests: requests.remove(&(index, endpoint, *group)).unwrap_or_default(),
                    alerts: escalated.as_ref().unwrap_or(&alerts),
                    cluster: &cluster,
                    delivery: &delivery,
                    end: scenario.length,
                    raced_at: OnceCell::new(),
                };
                let findings = [stream.safety(), stream.liveness(), stream.fallback(&originals)];
                for (breach, at, alert) in findings.concat() {
                    violations.push(Violation { breach, at, alert, route: index, endpoint });
                }
            }
        }
    }

    for ((route, endpoint, alert), stray) in requests {
        violations.push(Violation {
            breach: Breach::Misrouted,
            at: stray[0].at,
            alert,
            route,
            endpoint,
        });
    }
    violations.sort_by_key(|violation| violation.at);
    violations
}

/// The members of each group of a route.
fn groups(scenario: &Scenario, route: usize) -> BTreeMap<usize, Vec<usize>> {
    let routes = &scenario.config.routes;
    let mut groups = BTreeMap::<_, Vec<_>>::new();

    for (index, alert) in scenario.alerts.iter().enumerate() {
        let matches = |route: &Route| route.team.is_none_or(|team| team == alert.team);
        let is_taken = routes[..route].iter().any(|earlier| matches(earlier) && !earlier.continues);
        if matches(&routes[route]) && !is_taken {
            groups.entry(group_of(scenario, route, index)).or_default().push(index);
        }
    }
    groups
}

/// Names an alert's group by the first alert that has the same group labels.
fn group_of(scenario: &Scenario, route: usize, alert: usize) -> usize {
    if !scenario.config.routes[route].groups_by_name {
        return alert;
    }
    scenario.alerts.iter().position(|other| other.name == scenario.alerts[alert].name).unwrap()
}
