//! When each alert fired and was muted, as far as its clients can know.
//!
//! Around each change, and while nodes cannot agree, an alert is in neither state for certain. The
//! rules then accept both.

use std::ops::Range;

use super::faults::ClusterFaults;
use super::spans::{NEVER, Spans};
use crate::sim::config::INHIBITOR;
use crate::sim::scenario::{MINUTE, Ms, Scenario, Target};
use crate::sim::trace::{Call, Exchange, Trace};

/// `--cluster.expiry-hold`.
const EXPIRY_HOLD: Ms = 5 * MINUTE;
/// An alert that has been resolved for this long fires as a new outage.
const OUTAGE_GAP: Ms = 15 * MINUTE;

/// The times at which each state is certain.
#[derive(Clone, Debug, Default)]
pub(super) struct AlertFacts {
    pub(super) firing: Spans,
    /// Includes the time before the first post.
    pub(super) resolved: Spans,
    /// No post says that the alert fires, although a node may hold it for lack of evidence.
    pub(super) unreported: Spans,
    pub(super) muted: Spans,
    pub(super) unmuted: Spans,
    /// The earliest `startsAt`.
    pub(super) starts_at: Ms,
    /// When acknowledgements began. After each, the alert has to be notified again.
    pub(super) acknowledged_at: Vec<Ms>,
    /// When each silence certainly matched, before any blurring.
    silences: Vec<Range<Ms>>,
    may_be_silenced: Spans,
}

impl AlertFacts {
    /// The facts on an escalation route, where a firing alert counts as muted until it has waited.
    pub(super) fn escalated(&self, wait: Ms, faults: &ClusterFaults) -> Self {
        let extend =
            |spans: Spans| Spans::from_iter(spans.iter().map(|span| span.start..span.end + wait));
        // The time before the first post is one of the gaps.
        let causes = self.silences.iter().cloned().chain(Some(-NEVER..self.starts_at));
        // A node may know of only one of two silences that overlap.
        let uncertain = causes.map(|span| faults.blur(&extend(Spans::from_iter(Some(span))).not()));
        let certain = uncertain.fold(Spans::default(), |any, spans| any.or(&spans.not()));
        let possible = extend(self.may_be_silenced.or(&gaps(&self.firing.not()).collect()));

        Self {
            muted: self.muted.or(&self.firing.without(&certain.not())),
            unmuted: self.unmuted.without(&faults.blur(&possible).without(&self.resolved)),
            ..self.clone()
        }
    }
}

/// The spans that are long enough to end an outage.
fn gaps(resolved: &Spans) -> impl Iterator<Item = Range<Ms>> {
    resolved.iter().filter(|span| span.start + OUTAGE_GAP <= span.end)
}

/// When the outage ends that is under way `at` that time.
fn outage_end(resolved: &Spans, at: Ms) -> Ms {
    gaps(resolved).find(|gap| at < gap.end).map_or(NEVER, |gap| gap.start.max(0) + OUTAGE_GAP)
}

pub(super) fn facts(scenario: &Scenario, trace: &Trace, faults: &ClusterFaults) -> Vec<AlertFacts> {
    let mut posts = vec![Vec::new(); scenario.alerts.len()];
    for (index, post) in scenario.posts.iter().enumerate() {
        let Some(&exchange) = trace.calls.get(&Call::Post(index)) else { continue };
        for (alert, times) in &post.alerts {
            posts[*alert].push(Report { exchange, starts_at: times.start, ends_at: times.end });
        }
    }

    let routes = scenario.config.routes.iter();
    let flush = routes.map(|route| route.group_interval.max(route.group_wait)).max().unwrap();
    let mut alerts = Vec::from_iter(posts.iter().map(|reports| by_posts(reports, faults, flush)));
    for (index, facts) in alerts.iter_mut().enumerate() {
        add_silences(facts, index, scenario, trace, faults);
    }
    if scenario.config.inhibits {
        add_inhibition(&mut alerts, scenario);
    }
    alerts
}

/// One alert of a post.
#[derive(Clone)]
struct Report {
    exchange: Exchange,
    starts_at: Ms,
    ends_at: Ms,
}

/// Each post holds until the next one that is certain to replace it. `flush`: the longest time
/// until a flush notices an expiry.
fn by_posts(reports: &[Report], faults: &ClusterFaults, flush: Ms) -> AlertFacts {
    let replaced_at = |after: Ms| {
        // To a clock that is behind, a fresh resolution ends in the future, and changes nothing.
        let replaces = |Report { exchange, ends_at, .. }: &&Report| {
            exchange.at > after + faults.margin && (ends_at - exchange.at).abs() >= faults.skew
        };
        reports.iter().filter(replaces).find_map(|next| next.exchange.confirmed_at).unwrap_or(NEVER)
    };

    let mut reported = Vec::new();
    let mut held = Vec::new();
    let mut may_be_resolved = Vec::new();
    may_be_resolved.push(-NEVER..replaced_at(-NEVER));
    for &Report { exchange: Exchange { at, .. }, ends_at, .. } in reports {
        let until = replaced_at(at);
        // A node that is cut off sees the expiry of a post that the other nodes have replaced.
        let stale_until = faults.divergent.around(until).map_or(until, |stale| stale.end);
        may_be_resolved.push(at.max(ends_at - faults.skew)..until);
        may_be_resolved.push(ends_at + EXPIRY_HOLD..stale_until);
        if at < ends_at + faults.skew {
            reported.push(at..until.min(ends_at + faults.skew));
            held.push(at..until.min(held_until(ends_at + faults.skew, faults, flush)));
        }
    }

    AlertFacts {
        firing: faults.blur(&may_be_resolved.into_iter().collect()).not(),
        resolved: faults.blur(&held.into_iter().collect()).not(),
        unreported: faults.blur(&reported.into_iter().collect()).not(),
        unmuted: Spans::default().not(),
        starts_at: reports.iter().map(|report| report.starts_at).min().unwrap_or(NEVER),
        ..AlertFacts::default()
    }
}

/// An expired alert counts as firing while a member is missing, and for a while after a cold start.
fn held_until(expiry: Ms, faults: &ClusterFaults, flush: Ms) -> Ms {
    let holds = faults.incomplete.iter().map(|span| {
        let is_cold = faults.stalled.touches(span.start, span.end)
            && faults.any_exit.touches(span.start, span.end);
        span.start - flush - faults.margin..span.end + if is_cold { EXPIRY_HOLD } else { 0 }
    });
    Spans::from_iter(holds).around(expiry).map_or(expiry, |hold| hold.end)
}

fn add_silences(
    facts: &mut AlertFacts,
    alert: usize,
    scenario: &Scenario,
    trace: &Trace,
    faults: &ClusterFaults,
) {
    let targets = [Target::Name(scenario.alerts[alert].name), Target::Acknowledge(alert)];
    for (index, silence) in scenario.silences.iter().enumerate() {
        let created = trace.calls.get(&Call::Silence(index));
        let Some(created) = created.filter(|_| targets.contains(&silence.target)) else { continue };
        let expired = trace.calls.get(&Call::Expire(index));

        let mut latest_end =
            expired.and_then(|call| call.confirmed_at).unwrap_or(NEVER).min(silence.during.end);
        let mut earliest_end = expired.map_or(NEVER, |call| call.at).min(silence.during.end);
        // To a clock that is behind, a very short silence ends before it has begun.
        let began_at = created.confirmed_at.filter(|at| at + faults.margin < earliest_end);
        if silence.target == Target::Acknowledge(alert) {
            latest_end = latest_end.min(outage_end(&facts.resolved, created.at));
            earliest_end = earliest_end.min(outage_end(&facts.firing.not(), created.at));
            facts.acknowledged_at.extend(began_at.map(|_| created.at));
        }

        let possible = Spans::from_iter(Some(created.at..latest_end));
        facts.unmuted = facts.unmuted.without(&faults.blur(&possible));
        facts.may_be_silenced = facts.may_be_silenced.or(&possible);

        let certain = Spans::from_iter(began_at.map(|at| at..earliest_end));
        facts.muted = facts.muted.or(&faults.blur(&certain.not()).not());
        facts.silences.extend(certain.iter());
    }
}

fn add_inhibition(alerts: &mut [AlertFacts], scenario: &Scenario) {
    let labels = || scenario.alerts.iter().enumerate();
    for (source, inhibitor) in labels().filter(|(_, alert)| alert.name == INHIBITOR) {
        let AlertFacts { firing, resolved, .. } = alerts[source].clone();
        let targets =
            labels().filter(|(_, alert)| alert.name != INHIBITOR && alert.team == inhibitor.team);
        for (target, _) in targets {
            alerts[target].muted = alerts[target].muted.or(&firing);
            alerts[target].unmuted = alerts[target].unmuted.without(&resolved.not());
        }
    }
}
