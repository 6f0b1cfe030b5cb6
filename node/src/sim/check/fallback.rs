//! When a fallback must get firing, and when it must not. All other rules hold for it as usual.

use std::ops::Range;

use super::faults::{ClusterFaults, DeliveryFaults};
use super::{Breach, Finding, Stream};
use crate::sim::config::Route;
use crate::sim::scenario::{Behaviour, FaultKind, Ms, SECOND, Scenario};

/// A delivery that is backing off tries the alerts of a new flush within this time.
const RETRY: Ms = 10 * SECOND;

/// A fault of an endpoint that the fallback stands in for.
pub(super) struct OriginalFault {
    /// Every attempt fails at once.
    certain: Option<Range<Ms>>,
    /// The fallback may get firing.
    possible: Range<Ms>,
    after: Ms,
}

pub(super) fn originals(
    scenario: &Scenario,
    cluster: &ClusterFaults,
    route: &Route,
    groups: usize,
) -> Vec<OriginalFault> {
    let Some(after) = scenario.config.fallback_after else { return Vec::new() };
    let faults = Vec::from_iter(scenario.faults.iter().filter_map(|fault| {
        let FaultKind::Receiver { endpoint, only_node, behaviour } = fault.kind else {
            return None;
        };
        let is_original = scenario.config.endpoints[endpoint].receiver == route.receiver;
        is_original.then_some((endpoint, only_node, behaviour, &fault.during))
    }));

    let mut originals = Vec::new();
    for &(endpoint, only_node, behaviour, during) in &faults {
        let (fails_at_once, patience) = match behaviour {
            Behaviour::Slow(_) => continue,
            Behaviour::Reject => (true, 0),
            Behaviour::Unavailable | Behaviour::RefuseConnections => (true, after),
            Behaviour::Hang | Behaviour::DropPackets | Behaviour::RateLimit(_) => (false, after),
        };
        let is_only_fault = faults.iter().filter(|other| other.0 == endpoint).count() == 1;
        let delivery = DeliveryFaults::new(scenario, cluster, route, groups, endpoint);

        // The fault may cut off a request that another fault has slowed down.
        let earliest = during.start + if is_only_fault { patience } else { 0 };
        originals.push(OriginalFault {
            certain: (fails_at_once && is_only_fault && only_node.is_none())
                .then(|| during.clone()),
            possible: earliest - cluster.margin..delivery.deadline(during.end),
            after,
        });
    }
    originals
}

impl Stream<'_> {
    pub(super) fn fallback(&self, originals: &[OriginalFault]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for &alert in self.members.iter().filter(|_| self.is_fallback) {
            findings.extend(originals.iter().filter_map(|fault| self.misses(alert, fault)));
            findings.extend(self.is_needless(alert, originals));
        }
        findings
    }

    /// Checks an alert that first fires during the fault, so that the original cannot know it.
    fn misses(&self, alert: usize, fault: &OriginalFault) -> Option<Finding> {
        let facts = &self.alerts[alert];
        let during = fault.certain.as_ref()?;
        let span = facts.firing.iter().next()?;

        let flush =
            self.flushed_by(span.start, self.route.group_wait.max(self.route.group_interval));
        let failed = self.delivery.deadline(flush + RETRY);
        let deadline = self.delivery.deadline(failed + fault.after);
        let is_owed = during.start < facts.starts_at
            && deadline < during.end.min(self.end)
            && self.cluster.any_exit.gap_end(flush, 0) < span.end
            && !facts.unmuted.not().touches(span.start, deadline);

        let is_told = self.mentions(alert).any(|(at, fires)| fires && at <= deadline);
        (is_owed && !is_told).then_some((Breach::MissedFallback, deadline, alert))
    }

    fn is_needless(&self, alert: usize, originals: &[OriginalFault]) -> Option<Finding> {
        let (at, _) = self.mentions(alert).find(|(_, fires)| *fires)?;
        let excuses = |OriginalFault { possible, .. }: &OriginalFault| {
            // A mute may have held back the original's next attempt.
            let was_muted = self.alerts[alert].unmuted.not().touches(possible.start, at);
            possible.start <= at && (at <= self.delivery.deadline(possible.end) || was_muted)
        };
        (!originals.iter().any(excuses)).then_some((Breach::NeedlessFallback, at, alert))
    }
}
