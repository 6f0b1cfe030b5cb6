//! Compares what a pager does with the true outages, in scenarios without faults of the cluster.
//!
//! `generate` draws the outages and the replicas that watch them, `evidence` says what those
//! replicas cannot show to any node, and `judge` compares the outages with the pager's incidents.
//! No file here knows a rule of the product, so a wrong rule cannot excuse itself.

mod evidence;
mod generate;
mod judge;
mod report;

pub(super) use generate::world;
pub(super) use judge::Mistake;
pub(super) use report::report;

use super::check::spans::{NEVER, Spans};
use super::prometheus::{Episode, Prometheus};
use super::scenario::{Behaviour, Fault, FaultKind, Ms, SECOND, Scenario};
use super::trace::{Request, Trace};
use judge::{Incident, Judge};

/// A refused message arrives this long after the pager's recovery, plus any `Retry-After`.
const RECOVERY: Ms = 10 * SECOND;

/// A scenario with the truth behind its posts. It has one route and one pager, and the alerts of
/// one name are a group.
pub(super) struct World {
    pub(super) scenario: Scenario,
    outages: Vec<Episode>,
    replicas: Vec<Prometheus>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Finding {
    pub(super) mistake: Mistake,
    group: &'static str,
    at: Ms,
}

impl World {
    pub(super) fn findings(&self, trace: &Trace) -> Vec<Finding> {
        let mut groups = Vec::from_iter(self.scenario.alerts.iter().map(|alert| alert.name));
        groups.dedup();

        let of_group = |group| {
            let mistakes = self.judge(group, trace).mistakes().into_iter();
            mistakes.map(move |(mistake, at)| Finding { mistake, group, at })
        };
        groups.into_iter().flat_map(of_group).collect()
    }

    pub(super) fn outage_count(&self) -> usize {
        self.outages.len()
    }

    /// The kind of senders, such as `several replicas, one blind`.
    pub(super) fn senders(&self) -> String {
        let trouble = match &self.replicas[0] {
            first if !first.blind.is_empty() => ", one blind",
            first if !first.down.is_empty() => ", one restart",
            first if first.clock_lag > 0 => ", one slow clock",
            _ => "",
        };
        let count = if self.replicas.len() == 1 { "one replica" } else { "several replicas" };

        format!("{count}{trouble}")
    }

    fn judge(&self, group: &str, trace: &Trace) -> Judge {
        let route = &self.scenario.config.routes[0];
        let outages = self.outages_of(group).map(|outage| evidence::of(outage, self));

        Judge {
            outages: outages.collect(),
            incidents: incidents(self.requests_of(group, trace)),
            refusals: self.refusals(),
            group_wait: route.group_wait,
            group_interval: route.group_interval,
        }
    }

    fn is_in(&self, group: &str, alert: usize) -> bool {
        self.scenario.alerts[alert].name == group
    }

    fn outages_of(&self, group: &str) -> impl Iterator<Item = &Episode> {
        self.outages.iter().filter(move |outage| self.is_in(group, outage.alert))
    }

    fn requests_of<'a>(&self, group: &str, trace: &'a Trace) -> impl Iterator<Item = &'a Request> {
        trace.requests.iter().filter(move |one| one.alerts().any(|alert| self.is_in(group, alert)))
    }

    fn refusals(&self) -> Spans {
        let until_delivered = |Fault { during, kind }: &Fault| {
            let retry_after = match kind {
                FaultKind::Receiver { behaviour: Behaviour::RateLimit(wait), .. } => *wait,
                _ => 0,
            };
            during.start..during.end + retry_after + RECOVERY
        };

        self.scenario.faults.iter().map(until_delivered).collect()
    }
}

/// A pager opens an incident for a message with a firing alert, and closes it for one without.
fn incidents<'a>(requests: impl Iterator<Item = &'a Request>) -> Vec<Incident> {
    let mut incidents = Vec::<Incident>::new();

    for request in requests.filter(|request| request.is_accepted()) {
        let open = incidents.last_mut().filter(|last| last.closed_at == NEVER);
        match (open, request.firing.is_empty()) {
            (Some(open), true) => open.closed_at = request.at,
            (None, false) => incidents.push(Incident { opened_at: request.at, closed_at: NEVER }),
            _ => {}
        }
    }
    incidents
}
