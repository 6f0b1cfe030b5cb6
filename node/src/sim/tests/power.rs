//! The checker's power: how often it objects to a run whose trace has been damaged in one place.
//!
//! Not every damage can be detected. An episode may be too short to be certain of a flush, and a
//! fault may excuse a missing message. A rate below its record means that the checker has been
//! widened, or that the product sends other messages, so that other places are damaged. To tell
//! the causes apart, run the former checker on the same traces.

use std::collections::BTreeMap;

use super::is_small;
use crate::sim::check::{Breach, Violation, check};
use crate::sim::config::Config;
use crate::sim::generate::{lossless_scenario, scenario};
use crate::sim::run::run;
use crate::sim::scenario::{Change, Fault, FaultKind, MINUTE, Ms, SECOND, Scenario, Target};
use crate::sim::trace::{Call, GroupKey, Request, Trace};

/// The least percentage of damaged traces that the checker must object to.
const RECORD: [(Damage, Faults, usize); 21] = [
    (Damage::LoseFirstNotification, Faults::None, 95),
    (Damage::LoseFirstNotification, Faults::Cluster, 84),
    (Damage::LoseResolution, Faults::None, 66),
    (Damage::LoseResolution, Faults::Cluster, 60),
    (Damage::LoseFallback, Faults::Receiver, 30),
    (Damage::LoseFallback, Faults::Cluster, 16),
    (Damage::ResolveFalsely, Faults::None, 100),
    (Damage::ResolveFalsely, Faults::Cluster, 96),
    (Damage::PageMuted, Faults::None, 100),
    (Damage::PageMuted, Faults::Cluster, 100),
    (Damage::Delay, Faults::None, 40),
    (Damage::Delay, Faults::Cluster, 52),
    (Damage::Delay, Faults::OneNode, 29),
    (Damage::Delay, Faults::CutLink, 59),
    (Damage::Duplicate, Faults::None, 52),
    (Damage::Duplicate, Faults::Cluster, 24),
    (Damage::Duplicate, Faults::CutLink, 9),
    (Damage::LoseCatchUp, Faults::None, 77),
    (Damage::LoseCatchUp, Faults::Cluster, 52),
    (Damage::CatchUpFalsely, Faults::None, 93),
    (Damage::CatchUpFalsely, Faults::Cluster, 94),
];
/// Each rate rests on so many scenarios, each of which is damaged in up to [`PLACES`] places.
const SCENARIOS: usize = 6;
const PLACES: usize = 5;
const DELAY: Ms = 30 * SECOND;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Faults {
    None,
    /// Only receivers, clocks or disks.
    Receiver,
    /// Nodes or the network, and perhaps more.
    Cluster,
    /// One node cannot connect to a receiver. Only messages during that fault are damaged.
    OneNode,
    /// Only messages during the cut are damaged.
    CutLink,
}

#[derive(Clone, Copy, Debug)]
enum Damage {
    LoseFirstNotification,
    LoseResolution,
    LoseFallback,
    ResolveFalsely,
    PageMuted,
    /// Of a first notification.
    Delay,
    /// By the next node, a second later.
    Duplicate,
    /// Of an outage that has arrived only as a resolution.
    LoseCatchUp,
    /// Of an alert that has arrived only as a resolution, and that no receiver was notified of.
    CatchUpFalsely,
}

enum Edit {
    /// Removes the request with that index.
    Remove(usize),
    /// Also removes the later messages of its incident, which would make up for it.
    RemoveIncident(usize),
    /// Also delays the later messages of its group, which would overtake it.
    Delay(usize),
    Add(Request),
}

#[test]
fn the_checker_objects_to_each_kind_of_damage() {
    let mut traces = Traces::new();
    let is_simplest = |faults| matches!(faults, Faults::None | Faults::Receiver);

    for (damage, faults, _) in RECORD.into_iter().filter(|(_, faults, _)| is_simplest(*faults)) {
        let mut outcomes = samples(damage, faults, &mut traces).flatten();
        assert!(outcomes.any(|outcome| outcome.is_some()), "{damage:?} goes unnoticed");
    }
}

#[test]
#[expect(clippy::print_stdout, reason = "the rates are read when the record is renewed")]
fn the_checker_objects_to_damaged_traces_at_the_recorded_rates_level_2() {
    let mut traces = Traces::new();
    let mut shortfalls = Vec::new();

    for (damage, faults, record) in RECORD {
        let outcomes = Vec::from_iter(samples(damage, faults, &mut traces).flatten());

        let objected = outcomes.iter().flatten().count();
        let failed = outcomes.iter().flatten().filter(|fails_run| **fails_run).count();
        let rate = 100 * objected / outcomes.len();
        println!(
            "{damage:?}, {faults:?}: {objected} of {}, {rate} %; {failed} fail the run",
            outcomes.len()
        );
        shortfalls.extend((rate < record).then_some((damage, faults, rate)));
    }
    assert!(shortfalls.is_empty(), "{shortfalls:?}");
}

/// The runs so far, by their seed and by whether their scenario loses posts.
type Traces = BTreeMap<(u64, bool), Trace>;

/// The [`objections`] in each of the first scenarios that can be damaged in this way.
fn samples(
    damage: Damage,
    faults: Faults,
    traces: &mut Traces,
) -> impl Iterator<Item = Vec<Option<bool>>> {
    let generate = if damage.needs_lost_posts() { scenario } else { lossless_scenario };
    let fits = move |one: &Scenario| is_small(one) && faults.are_in(one) && damage.may_apply(one);

    let samples = (0..).map(generate).filter(fits).map(move |scenario| {
        let key = (scenario.seed, damage.needs_lost_posts());
        let trace = traces.entry(key).or_insert_with(|| run(&scenario));
        objections(damage, faults, &scenario, trace)
    });
    samples.filter(|sample| !sample.is_empty()).take(SCENARIOS)
}

/// For each damaged place: `None` if the checker does not object, else whether the run fails.
fn objections(
    damage: Damage,
    faults: Faults,
    scenario: &Scenario,
    trace: &Trace,
) -> Vec<Option<bool>> {
    let shown = |trace: &Trace| {
        Vec::from_iter(check(scenario, trace).into_iter().filter(|one| damage.is_shown_by(one)))
    };
    let undamaged = shown(trace).len();

    let edits = damage.edits(faults, scenario, trace);
    let step = edits.len().div_ceil(PLACES).max(1);
    let objects = |edit: Edit| {
        let shown = shown(&edit.apply(scenario, trace));
        (shown.len() > undamaged).then(|| shown.iter().any(|one| one.verdict.fails_run()))
    };
    edits.into_iter().step_by(step).map(objects).collect()
}

impl Faults {
    fn are_in(self, scenario: &Scenario) -> bool {
        match self {
            Self::None => !scenario.has_faults(),
            Self::Receiver => scenario.has_faults() && !Self::Cluster.are_in(scenario),
            _ => scenario.faults.iter().any(|fault| Self::of(&fault.kind) == self),
        }
    }

    fn of(kind: &FaultKind) -> Self {
        match kind {
            FaultKind::Down { .. } | FaultKind::Partition { .. } => Self::Cluster,
            FaultKind::CutLink { .. } => Self::CutLink,
            FaultKind::Receiver { only_node: Some(_), behaviour, .. }
                if !behaviour.may_be_overdue() =>
            {
                Self::OneNode
            }
            _ => Self::Receiver,
        }
    }

    fn affect(self, scenario: &Scenario, request: &Request) -> bool {
        let affects = |Fault { during, kind }: &Fault| {
            let is_elsewhere = matches!(kind, FaultKind::Receiver { endpoint, .. } if *endpoint != request.endpoint);
            Self::of(kind) == self && during.contains(&request.at) && !is_elsewhere
        };
        !matches!(self, Self::OneNode | Self::CutLink) || scenario.faults.iter().any(affects)
    }
}

impl Damage {
    fn needs_lost_posts(self) -> bool {
        matches!(self, Self::LoseCatchUp | Self::CatchUpFalsely)
    }

    /// Spares the runs of scenarios that have no place for the damage.
    fn may_apply(self, scenario: &Scenario) -> bool {
        let has_long_downtime = scenario.faults.iter().any(|fault| {
            matches!(fault.kind, FaultKind::Receiver { only_node: None, .. })
                && fault.during.end - fault.during.start > MINUTE
        });
        match self {
            Self::LoseFallback => scenario.config.fallback_after.is_some() && has_long_downtime,
            _ if self.needs_lost_posts() => !scenario.balancer_down.is_empty(),
            _ => !scenario.silences.is_empty(),
        }
    }

    /// A delay can break other promises too, which says nothing about the deadlines.
    fn is_shown_by(self, violation: &Violation) -> bool {
        match self {
            Self::Delay => matches!(violation.breach, Breach::Late | Breach::LostFiring),
            Self::Duplicate => violation.breach == Breach::Duplicate,
            Self::LoseCatchUp => violation.breach == Breach::LostCatchUp,
            Self::CatchUpFalsely => violation.breach == Breach::FalseFiring,
            _ => violation.verdict.fails_run(),
        }
    }

    fn edits(self, faults: Faults, scenario: &Scenario, trace: &Trace) -> Vec<Edit> {
        if let Self::CatchUpFalsely = self {
            return false_catch_ups(scenario, trace).map(Edit::Add).collect();
        }

        let accepted = trace.requests.iter().enumerate().filter(|(_, one)| one.is_accepted());
        let edit = |(index, request): (usize, &Request)| match self {
            Self::LoseFirstNotification => (request.is_first && !request.key.is_fallback)
                .then_some(Edit::RemoveIncident(index)),
            Self::LoseFallback => {
                (request.is_first && request.key.is_fallback).then_some(Edit::RemoveIncident(index))
            }
            Self::LoseResolution => request.firing.is_empty().then_some(Edit::Remove(index)),
            Self::ResolveFalsely => false_resolution(scenario, trace, request).map(Edit::Add),
            Self::PageMuted => muted_page(scenario, trace, request).map(Edit::Add),
            Self::Delay => {
                (request.is_first && !request.key.is_fallback).then_some(Edit::Delay(index))
            }
            Self::Duplicate => duplicate(scenario, request).map(Edit::Add),
            Self::LoseCatchUp => {
                let is_missed = |alert: &usize| resolutions_only(scenario, trace, *alert).is_some();
                let has_missed = request.catch_up.iter().any(is_missed);
                (has_missed && !request.key.is_fallback).then_some(Edit::RemoveIncident(index))
            }
            Self::CatchUpFalsely => None,
        };
        accepted.filter(|(_, request)| faults.affect(scenario, request)).filter_map(edit).collect()
    }
}

impl Edit {
    fn apply(self, scenario: &Scenario, trace: &Trace) -> Trace {
        let mut damaged = trace.clone();
        match self {
            Self::Remove(index) => drop(damaged.requests.remove(index)),
            Self::RemoveIncident(index) => {
                let first = &trace.requests[index];
                let mut is_open = true;
                damaged.requests.retain(|request| {
                    let is_lost =
                        is_open && request.at >= first.at && share_group(scenario, first, request);
                    is_open &= !(is_lost && request.is_accepted() && request.firing.is_empty());
                    !is_lost
                });
            }
            Self::Delay(index) => {
                let first = &trace.requests[index];
                for request in &mut damaged.requests[index..] {
                    if request.at < first.at + DELAY && share_group(scenario, first, request) {
                        let delay = first.at + DELAY - request.at;
                        request.at += delay;
                        request.closed_at = request.closed_at.map(|at| at + delay);
                    }
                }
                damaged.requests.sort_by_key(|request| request.at);
            }
            Self::Add(request) => {
                let index = damaged.requests.partition_point(|other| other.at <= request.at);
                damaged.requests.insert(index, request);
            }
        }
        damaged
    }
}

/// Resolves the alerts of a message five seconds later, if the last posts say that they fire.
fn false_resolution(scenario: &Scenario, trace: &Trace, original: &Request) -> Option<Request> {
    let at = original.at + 5 * SECOND;
    let fires = |alert: &usize| {
        let posts = scenario.posts.iter().enumerate();
        let sent = posts
            .filter(|(index, post)| post.at < at && trace.calls.contains_key(&Call::Post(*index)));
        let mut listed = sent.flat_map(|(_, post)| &post.alerts);
        listed.rfind(|(one, _)| one == alert).is_some_and(|(_, times)| at < times.end)
    };

    let wants_resolutions = scenario.config.endpoints[original.endpoint].send_resolved;
    let is_false = !original.firing.is_empty() && original.firing.iter().all(fires);
    (wants_resolutions && is_false && at < scenario.length)
        .then(|| Request { resolved: original.firing.clone(), ..empty_copy(original, at) })
}

/// Pages about an alert of a message in the middle of a silence of that alert.
fn muted_page(scenario: &Scenario, trace: &Trace, original: &Request) -> Option<Request> {
    let alert = *original.firing.first()?;
    let name = scenario.alerts[alert].name;
    let targets = [Target::Name(name), Target::Alert(alert), Target::Acknowledge(alert)];
    let (_, silence) = scenario.silences.iter().enumerate().find(|(index, silence)| {
        targets.contains(&silence.target) && trace.calls.contains_key(&Call::Silence(*index))
    })?;

    let end = match silence.change {
        Some(Change::Expire(at)) => at,
        _ => silence.during.end,
    };
    let at = silence.during.start.midpoint(end.min(scenario.length));
    Some(Request { firing: vec![alert], is_first: true, ..empty_copy(original, at) })
}

/// Repeats a first notification. On other routes, the copy could be a repeat or a new episode.
fn duplicate(scenario: &Scenario, original: &Request) -> Option<Request> {
    let route = &scenario.config.routes[original.key.route];
    let is_certain = route.group_wait > 0 && route.repeat_interval > route.group_interval;

    (original.is_first && original.catch_up.is_empty() && is_certain).then(|| Request {
        node: (original.node + 1) % scenario.nodes().len(),
        firing: original.firing.clone(),
        ..empty_copy(original, original.at + SECOND)
    })
}

/// Catches up, on its first route, each missed outage that the nodes have kept quiet.
fn false_catch_ups(scenario: &Scenario, trace: &Trace) -> impl Iterator<Item = Request> {
    let is_quiet = |alert: &usize| !trace.requests.iter().any(|one| one.firing.contains(alert));

    (0..scenario.alerts.len()).filter(is_quiet).filter_map(|alert| {
        let Config { routes, endpoints, .. } = &scenario.config;
        let at = resolutions_only(scenario, trace, alert)? + 100 * SECOND;
        let team = scenario.alerts[alert].team;
        let index = routes.iter().position(|route| route.team.is_none_or(|own| own == team))?;
        let endpoint = endpoints.iter().position(|one| one.receiver == routes[index].receiver)?;

        let key = GroupKey::new(index, &routes[index]);
        let empty = empty_copy(&Request { endpoint, key, ..Request::default() }, at);
        let catch_up = vec![alert];
        (at < scenario.length).then(|| Request {
            firing: vec![alert],
            catch_up,
            is_first: true,
            ..empty
        })
    })
}

/// When the alert first arrived, if only its resolutions have reached a node.
fn resolutions_only(scenario: &Scenario, trace: &Trace, alert: usize) -> Option<Ms> {
    let posts = scenario.posts.iter().enumerate();
    let arrived = posts.filter(|(index, _)| trace.calls.contains_key(&Call::Post(*index)));
    let ends = Vec::from_iter(arrived.filter_map(|(_, post)| {
        let (_, times) = post.alerts.iter().find(|(one, _)| *one == alert)?;
        Some((post.at, times.end))
    }));

    let (first, _) = ends.first()?;
    ends.iter().all(|(at, end)| end <= at).then_some(*first)
}

fn share_group(scenario: &Scenario, one: &Request, other: &Request) -> bool {
    let group = |request: &Request| {
        let alert = request.alerts().next().unwrap();
        let name = scenario.alerts[alert].name;
        (request.endpoint, request.key, name, (!request.key.groups_by_name).then_some(alert))
    };
    group(one) == group(other)
}

fn empty_copy(original: &Request, at: Ms) -> Request {
    let Request { node, endpoint, key, .. } = *original;
    let closed_at = Some(at + 20);
    Request {
        at,
        node,
        endpoint,
        key,
        status: 200,
        closed_at,
        has_response: true,
        ..Request::default()
    }
}
