//! When each alert fired and was muted, as far as its clients can know.
//!
//! Around each change, and while nodes cannot agree, an alert is in neither state for certain. The
//! rules then accept both.

use std::ops::Range;
use std::rc::Rc;

use super::faults::{ClusterFaults, Witness};
use super::outages::{self, Outage};
use super::routing::Membership;
use super::spans::{NEVER, Spans};
use crate::sim::config::{INHIBITOR, Route};
use crate::sim::scenario::{Change, MINUTE, Ms, Scenario, Target};
use crate::sim::trace::{Call, Exchange, Trace};

/// `--cluster.expiry-hold`.
pub(super) const EXPIRY_HOLD: Ms = 5 * MINUTE;
/// The hold on a node that has no peer and gets no posts.
const LONE_HOLD: Ms = 60 * MINUTE;
/// After a cold start, a held alert inhibits for this long.
const INHIBITION_HOLD: Ms = 2 * MINUTE;
/// An alert that has been resolved for this long begins a new firing period.
const FIRING_PERIOD_GAP: Ms = 15 * MINUTE;

/// An alert that has returned ends its acknowledgements when it has fired for this long.
const RELAPSE: Ms = 15 * MINUTE;

/// The times at which each state is certain or, where the name says so, possible.
#[derive(Clone, Debug, Default)]
pub(super) struct AlertFacts {
    pub(super) firing: Spans,
    /// Includes the time before the first post.
    pub(super) resolved: Spans,
    /// No post says that the alert fires, although a node may hold it for lack of evidence.
    pub(super) unreported: Spans,
    pub(super) muted: Spans,
    pub(super) unmuted: Spans,
    /// The same two states by silences and time intervals alone.
    pub(super) silenced: Spans,
    pub(super) unsilenced: Spans,
    pub(super) may_be_inhibited: Spans,
    pub(super) may_be_acknowledged: Spans,
    /// A post may begin a new firing period.
    pub(super) may_fire_anew: Spans,
    pub(super) reports: Vec<Report>,
    /// The outages that Prometheus has resolved.
    pub(super) outages: Vec<Outage>,
    /// The posts of the alerts that inhibit this alert, for each such source.
    pub(super) sources: Vec<Rc<[Report]>>,
    /// See [`Membership`].
    pub(super) routed: Spans,
    pub(super) unrouted: Spans,
    /// The alert may fire in other groups only.
    pub(super) may_be_moved: Spans,
    /// For each node, around partitions: the states that follow from its own posts.
    firing_on: Vec<Spans>,
    resolved_on: Vec<Spans>,
    /// When acknowledgements began. After each, the alert has to be notified again.
    pub(super) acknowledged_at: Vec<Ms>,
    /// When each silence certainly matched, before any blurring.
    silences: Vec<Range<Ms>>,
    may_be_silenced: Spans,
}

impl AlertFacts {
    pub(super) fn firing_for(&self, witness: &Witness) -> &Spans {
        witness.node.map_or(&self.firing, |node| &self.firing_on[node])
    }

    pub(super) fn resolved_for(&self, witness: &Witness) -> &Spans {
        witness.node.map_or(&self.resolved, |node| &self.resolved_on[node])
    }

    /// The facts in one group, where the route may mute the alert or lead elsewhere.
    pub(super) fn on_route(
        &self,
        route: &Route,
        escalates: bool,
        Membership { routed, unrouted }: Membership,
        faults: &ClusterFaults,
    ) -> Self {
        let mut facts =
            if escalates { self.escalated(route.group_wait, faults) } else { self.clone() };

        if let Some(during) = route.muted.clone() {
            let outside = Spans::from(during.clone()).not();
            let near = |at: Ms| at - faults.margin..at + faults.margin;
            let mut may_be_muted = Spans::from_iter([during.start, during.end].map(near));
            if !route.has_twin {
                may_be_muted = may_be_muted.or(&during.into());
                // A group whose route a reload has removed is not muted.
                let closed = faults.blur(&outside.or(&unrouted)).not();
                facts.muted = facts.muted.or(&closed);
                facts.silenced = facts.silenced.or(&closed);
            }
            facts.unsilenced = facts.unsilenced.without(&may_be_muted);
            facts.unmuted = facts.unmuted.without(&may_be_muted);
        }

        facts.may_be_moved = unrouted.without(&facts.resolved);
        facts.muted = facts.muted.or(&facts.firing.without(&routed));
        facts.unmuted = facts.unmuted.without(&facts.may_be_moved);
        Self { routed, unrouted, ..facts }
    }

    /// The facts on an escalation route, where a firing alert counts as muted until it has waited.
    fn escalated(&self, wait: Ms, faults: &ClusterFaults) -> Self {
        let arrived_at = self.reports.iter().map(|one| one.exchange.at).min().unwrap_or(NEVER);
        // The time before the first post is one of the gaps.
        let causes = self.silences.iter().cloned().chain(Some(-NEVER..arrived_at));
        // A node may know of only one of two silences that overlap.
        let uncertain = causes.map(|span| faults.blur(&Spans::from(span).extended(wait).not()));
        let certain = uncertain.fold(Spans::default(), |any, spans| any.or(&spans.not()));
        let possible = self.may_be_silenced.or(&gaps(&self.firing.not()).collect()).extended(wait);

        Self {
            muted: self.muted.or(&self.firing.without(&certain.not())),
            unmuted: self.unmuted.without(&faults.blur(&possible).without(&self.resolved)),
            ..self.clone()
        }
    }
}

/// The spans that are long enough to end a firing period.
fn gaps(resolved: &Spans) -> impl Iterator<Item = Range<Ms>> {
    resolved.iter().filter(|span| span.start + FIRING_PERIOD_GAP <= span.end)
}

/// When the firing period ends that is under way `at` that time.
fn firing_period_end(resolved: &Spans, at: Ms) -> Ms {
    let gap = gaps(resolved).find(|gap| at < gap.end);
    gap.map_or(NEVER, |gap| gap.start.max(0) + FIRING_PERIOD_GAP)
}

/// The latest end of that firing period. Until the period has ended, a second Prometheus replica
/// may resolve the alert with a later `endsAt`.
fn latest_firing_period_end(facts: &AlertFacts, at: Ms) -> Ms {
    let end = firing_period_end(&facts.resolved, at);
    let gap = end - FIRING_PERIOD_GAP..end;

    let in_gap = facts.reports.iter().filter(|report| gap.contains(&report.exchange.at));
    in_gap.map(|report| report.ends_at + FIRING_PERIOD_GAP).fold(end, Ms::max)
}

/// The earliest time at which an outage that began after `at` may have lasted for [`RELAPSE`].
fn earliest_relapse(facts: &AlertFacts, at: Ms) -> Ms {
    let later = facts.reports.iter().filter(|one| !one.is_resolution() && one.starts_at > at);
    let arrivals = later.map(|report| report.exchange.at);

    let mut lasting = arrivals.filter(|at| !facts.resolved.touches(*at, at + RELAPSE));
    lasting.next().map_or(NEVER, |at| at + RELAPSE)
}

pub(super) fn facts(scenario: &Scenario, trace: &Trace, faults: &ClusterFaults) -> Vec<AlertFacts> {
    let mut posts = vec![Vec::new(); scenario.alerts.len()];
    for (index, post) in scenario.posts.iter().enumerate() {
        let Some(&exchange) = trace.calls.get(&Call::Post(index)) else { continue };
        for (alert, times) in &post.alerts {
            posts[*alert].push(Report {
                exchange,
                starts_at: times.start,
                ends_at: times.end,
                is_from_prometheus: post.is_from_prometheus,
            });
        }
    }

    let routes = scenario.config.routes.iter();
    let flush = routes.map(|route| route.group_interval.max(route.group_wait)).max().unwrap();
    let mut alerts = Vec::from_iter(posts.iter().map(|reports| by_posts(reports, faults, flush)));
    for (index, facts) in alerts.iter_mut().enumerate() {
        add_silences(facts, index, scenario, trace, faults);
        facts.silenced = facts.muted.clone();
        facts.unsilenced = facts.unmuted.clone();
    }
    if scenario.config.inhibits {
        add_inhibition(&mut alerts, scenario, faults);
    }
    alerts
}

/// One alert of a post.
#[derive(Clone, Debug)]
pub(super) struct Report {
    pub(super) exchange: Exchange,
    pub(super) starts_at: Ms,
    pub(super) ends_at: Ms,
    pub(super) is_from_prometheus: bool,
}

impl Report {
    pub(super) fn is_resolution(&self) -> bool {
        self.ends_at <= self.exchange.at
    }

    /// Whether this resolution may be old news beside a firing post: its outage began earlier, or
    /// an equal or later end was posted before.
    fn may_be_outdated_by(&self, firing: &Self, reports: &[Self], faults: &ClusterFaults) -> bool {
        let is_covered = |other: &Self| {
            other.is_resolution()
                && other.exchange.at <= firing.exchange.at + faults.margin
                && other.ends_at >= self.ends_at
        };

        self.is_from_prometheus
            && self.is_resolution()
            && !firing.is_resolution()
            && (self.starts_at < firing.starts_at || reports.iter().any(is_covered))
    }
}

/// Each post holds until the next one that is certain to replace it. `flush`: the longest time
/// until a flush notices an expiry.
fn by_posts(reports: &[Report], faults: &ClusterFaults, flush: Ms) -> AlertFacts {
    let replaced_at = |report: Option<&Report>| {
        let after = report.map_or(-NEVER, |report| report.exchange.at);
        let is_news = |next: &&Report| {
            report.is_none_or(|report| !next.may_be_outdated_by(report, reports, faults))
        };
        // To a clock that is behind, a fresh resolution ends in the future, and changes nothing.
        let replaces = |Report { exchange, ends_at, .. }: &&Report| {
            exchange.at > after + faults.margin && (ends_at - exchange.at).abs() >= faults.skew
        };
        reports
            .iter()
            .filter(replaces)
            .filter(is_news)
            .find_map(|next| next.exchange.confirmed_at)
            .unwrap_or(NEVER)
    };

    let mut reported = Vec::new();
    let mut held = Vec::new();
    let mut may_be_resolved = Vec::new();
    may_be_resolved.push(-NEVER..replaced_at(None));
    for report in reports {
        let Report { exchange: Exchange { at, .. }, ends_at, .. } = *report;
        let until = replaced_at(Some(report));
        // A node that is cut off sees the expiry of a post that the other nodes have replaced.
        let stale_until = faults.divergent.around(until).map_or(until, |stale| stale.end);
        may_be_resolved.push(at.max(ends_at - faults.skew)..until);
        may_be_resolved.push(ends_at + EXPIRY_HOLD..stale_until);
        if at < ends_at + faults.skew {
            reported.push(at..until.min(ends_at + faults.skew));
            held.push(at..until.min(held_until(ends_at + faults.skew, faults, flush)));
        }
    }

    let firing = faults.blur(&may_be_resolved.into_iter().collect()).not();
    let firing_posts = reports.iter().filter(|one| one.exchange.at < one.ends_at + faults.skew);
    let anew = firing_posts.map(|one| one.exchange.at).filter(|at| !firing.contains(*at));

    let on_nodes =
        |fires| (0..faults.exits.len()).map(|node| on_node(reports, node, fires, faults)).collect();
    AlertFacts {
        resolved: faults.blur(&held.into_iter().collect()).not(),
        unreported: faults.blur(&reported.into_iter().collect()).not(),
        unmuted: Spans::default().not(),
        may_fire_anew: faults.blur(&anew.map(|at| at..at + 1).collect()),
        firing,
        reports: reports.to_vec(),
        outages: outages::of(reports),
        firing_on: on_nodes(true),
        resolved_on: on_nodes(false),
        ..AlertFacts::default()
    }
}

/// When a node's own posts say that the alert fires, or that it is resolved, and no post to any
/// node may have said otherwise since.
fn on_node(reports: &[Report], node: usize, fires: bool, faults: &ClusterFaults) -> Spans {
    let says = |report: &Report, fires: bool| {
        let remaining = report.ends_at - report.exchange.at;
        if fires { remaining > faults.skew } else { remaining <= -faults.skew }
    };

    let may_be_outdated = |report: &Report| {
        let mut earlier = reports.iter().filter(|one| one.exchange.at <= report.exchange.at);
        earlier.any(|one| report.may_be_outdated_by(one, reports, faults))
    };

    let own = reports.iter().filter(|one| one.exchange.node == node && says(one, fires));
    let own = own.filter(|one| !may_be_outdated(one));
    let spans = own.filter_map(|report| {
        let later =
            reports.iter().filter(|one| one.exchange.at + faults.margin >= report.exchange.at);
        let contradicted_at =
            later.filter(|one| !says(one, fires)).map(|one| one.exchange.at).min();
        let end = if fires { report.ends_at } else { NEVER }.min(contradicted_at.unwrap_or(NEVER));
        Some(report.exchange.confirmed_at?..end - faults.margin)
    });
    Spans::from_iter(spans).iter().filter(|span| faults.touches_partition(span)).collect()
}

/// An expired alert is held while a member is missing, and for a while after a cold start.
fn held_until(expiry: Ms, faults: &ClusterFaults, flush: Ms) -> Ms {
    // An expiry is final once a flush has found it.
    let holds = faults.incomplete.or(&faults.cold.extended(EXPIRY_HOLD));
    let holds =
        Spans::from_iter(holds.iter().map(|span| span.start - flush - faults.margin..span.end));
    let Some(hold) = holds.around(expiry) else { return expiry };

    let longest = if faults.alone.touches(hold.start, hold.end) { LONE_HOLD } else { EXPIRY_HOLD };
    let cold = faults.cold.iter().rfind(|span| span.start < hold.end && hold.start < span.end);
    hold.end.min((expiry + longest).max(cold.map_or(expiry, |span| span.end + EXPIRY_HOLD)))
}

fn add_silences(
    facts: &mut AlertFacts,
    alert: usize,
    scenario: &Scenario,
    trace: &Trace,
    faults: &ClusterFaults,
) {
    let name = scenario.alerts[alert].name;
    let targets = [Target::Name(name), Target::Alert(alert), Target::Acknowledge(alert)];
    for (index, silence) in scenario.silences.iter().enumerate() {
        let created = trace.calls.get(&Call::Silence(index));
        let Some(created) = created.filter(|_| targets.contains(&silence.target)) else { continue };

        let end = silence.during.end;
        let (mut earliest_end, mut latest_end) =
            match silence.change.zip(trace.calls.get(&Call::Change(index))) {
                Some((Change::Expire(_), call)) => {
                    (call.at.min(end), call.confirmed_at.unwrap_or(NEVER).min(end))
                }
                // The extension may not reach every node before the old end.
                Some((Change::Extend { until, .. }, call)) => {
                    let is_known = call.confirmed_at.is_some_and(|at| {
                        at + faults.margin < end && !faults.divergent.touches(at, end)
                    });
                    (if is_known { until } else { end }, until)
                }
                None => (end, end),
            };
        // To a clock that is behind, a very short silence ends before it has begun.
        let began_at = created.confirmed_at.filter(|at| at + faults.margin < earliest_end);
        if silence.target == Target::Acknowledge(alert) {
            latest_end = latest_end.min(latest_firing_period_end(facts, created.at));
            earliest_end = earliest_end.min(firing_period_end(&facts.firing.not(), created.at));
            earliest_end = earliest_end.min(earliest_relapse(facts, created.at));
            facts.acknowledged_at.extend(began_at.map(|_| created.at));
        }

        let possible = Spans::from(created.at..latest_end);
        if silence.target == Target::Acknowledge(alert) {
            facts.may_be_acknowledged = facts.may_be_acknowledged.or(&faults.blur(&possible));
        }
        facts.unmuted = facts.unmuted.without(&faults.blur(&possible));
        facts.may_be_silenced = facts.may_be_silenced.or(&possible);

        let certain = Spans::from_iter(began_at.map(|at| at..earliest_end));
        facts.muted = facts.muted.or(&faults.blur(&certain.not()).not());
        facts.silences.extend(certain.iter());
    }
}

fn add_inhibition(alerts: &mut [AlertFacts], scenario: &Scenario, faults: &ClusterFaults) {
    let labels = || scenario.alerts.iter().enumerate();
    for (source, inhibitor) in labels().filter(|(_, alert)| alert.name == INHIBITOR) {
        let AlertFacts { firing, resolved, unreported, reports, .. } = alerts[source].clone();
        let reports = Rc::from(reports);
        let held = faults.cold.extended(INHIBITION_HOLD).without(&resolved);
        let possible = unreported.not().or(&held);

        // A node that is cut off sees the inhibitor expire.
        let certain = firing.without(&faults.divergent);
        let targets =
            labels().filter(|(_, alert)| alert.name != INHIBITOR && alert.team == inhibitor.team);
        for (target, _) in targets {
            let facts = &mut alerts[target];
            facts.muted = facts.muted.or(&certain);
            facts.unmuted = facts.unmuted.without(&possible);
            facts.may_be_inhibited = facts.may_be_inhibited.or(&possible);
            facts.sources.push(Rc::clone(&reports));
        }
    }
}
