//! Which messages a receiver gets first when its rate limit does not allow all of them.

use std::ops::Range;

use super::Stream;
use super::breach::{Breach, Finding};
use crate::sim::scenario::{Ms, SECOND, THROTTLE};
use crate::sim::trace::Request;

/// Until every node knows that its next message is a new alert.
const REACTION: Ms = 2 * SECOND;

impl Stream<'_> {
    pub(super) fn order(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (&alert, facts) in self.alerts.iter().filter(|_| !self.id.key.is_fallback) {
            let active = facts.firing.and(&facts.unmuted).without(&facts.may_be_moved);
            findings.extend(active.iter().filter_map(|span| self.waits_out_of_order(alert, &span)));
        }
        findings
    }

    /// While a new alert waits, the receiver stays busy, and mostly with other new alerts.
    fn waits_out_of_order(&self, alert: usize, span: &Range<Ms>) -> Option<Finding> {
        let whole = &self.cluster.witnesses[0];
        let due = self.flushed_by(span.start, self.any_wait(), whole) + self.cluster.margin;
        let throttled = self.delivery.throttled.without(&self.removed).around(due)?;
        if !self.is_news(alert, span.start, whole) {
            return None;
        }

        let told = self.mentions(alert).find(|(at, fires)| *fires && *at >= span.start);
        let until = told.map_or(span.end, |(at, _)| at).min(span.end).min(throttled.end);
        let waiting = due + REACTION..until;
        let meanwhile = Vec::from_iter(self.trace.requests.iter().filter(|other| {
            other.endpoint == self.id.endpoint && other.is_accepted() && waiting.contains(&other.at)
        }));

        let stale = meanwhile.iter().filter(|other| !has_live_alert(other)).count();
        let is_overtaken = stale > 2 + (meanwhile.len() - stale) / 2;

        let turn = THROTTLE + self.delivery.usual;
        let is_idle = until - waiting.start > turn * Ms::try_from(meanwhile.len() + 2).unwrap();
        (is_overtaken || is_idle).then(|| Finding::new(Breach::OutOfOrder, until, alert))
    }
}

pub(super) fn has_live_alert(request: &Request) -> bool {
    request.firing.len() > request.catch_up.len()
}
