//! An alert that has expired and fired anew would page nobody within its old incident, so that
//! incident is closed first, unless another of its alerts still fires unmuted.

use super::Stream;
use super::alerts::Report;
use crate::sim::scenario::Ms;
use crate::sim::trace::Request;

impl Stream<'_> {
    /// Whether the message may close an incident in which only alerts with a gap fire.
    /// `last_live`: the last message with live alerts that the sender must know.
    pub(super) fn may_close_for_gap(&self, request: &Request, last_live: Option<&Request>) -> bool {
        let since = last_live.map_or(0, |last| self.delivery.rendered_from(last.at));
        let still_fires = |alert: &usize| {
            self.alerts
                .get(alert)
                .is_some_and(|facts| facts.firing.and(&facts.unmuted).covers(since, request.at))
        };
        let has_gap = |alert: &usize| self.may_end_gap(*alert, since, request.at);

        self.alerts.keys().any(has_gap)
            && !last_live.is_some_and(|last| last.firing.iter().any(still_fires))
    }

    /// Whether a post in that time starts the alert after an expiry that a node may have stored.
    fn may_end_gap(&self, alert: usize, from: Ms, to: Ms) -> bool {
        let reports = &self.alerts[&alert].reports;
        let margin = self.cluster.margin;

        reports.iter().enumerate().any(|(index, next)| {
            let at = next.exchange.at;
            if next.is_resolution() || !(from - margin..=to).contains(&at) {
                return false;
            }

            let is_seen = |one: &Report| {
                one.exchange.confirmed_at.is_some_and(|confirmed_at| confirmed_at + margin < at)
                    && !self.cluster.divergent.touches(one.exchange.at, at)
            };
            let last_seen = reports[..index].iter().rposition(is_seen).unwrap_or(0);
            reports[last_seen..index]
                .iter()
                .any(|one| !one.is_resolution() && one.ends_at < next.starts_at + self.cluster.skew)
        })
    }

    /// Whether an alert has fired anew after a gap, and is sent within its old incident.
    pub(super) fn joins_outdated_incident(&self, request: &Request, earlier: &[&Request]) -> bool {
        let is_pager = !self.endpoint.is_chat && self.endpoint.send_resolved;
        let last = earlier.last().filter(|last| is_pager && self.is_known_to(last, request));
        let Some(last) = last.filter(|_| !self.id.key.is_fallback) else { return false };

        // A flush may have found the expiry, and its resolution may have waited.
        let disturbed = self.delivery.failing().or(&self.cluster.any_reload);
        let is_undisturbed = !disturbed.touches(last.at, request.at)
            && !self.cluster.divergent.touches(last.at, request.at);
        let answered_at = last.closed_at.unwrap_or(self.end);

        let is_renewed = |alert: &usize| {
            let Some(facts) = self.alerts.get(alert) else { return false };
            let has_ended = |other: &usize, at: Ms| {
                self.alerts.get(other).is_some_and(|one| one.resolved.covers(at, request.at))
            };

            request.firing.contains(alert)
                && facts.unmuted.covers(last.at, request.at)
                && self.gap_ends(*alert).into_iter().any(|at| {
                    (answered_at + self.any_wait()..request.at).contains(&at)
                        && !self.cluster.any_exit.touches(at, request.at)
                        && last.firing.iter().all(|other| other == alert || has_ended(other, at))
                })
        };
        is_undisturbed && last.firing.iter().any(is_renewed)
    }
}
