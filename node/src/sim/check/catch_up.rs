//! A pager keeps the first title of an incident, so a live alert must not join the incident of a
//! catch-up.

use super::Stream;
use super::order::has_live_alert;
use crate::sim::trace::Request;

impl Stream<'_> {
    /// Whether the message closes what may be the incident of a catch-up, or one whose outages are
    /// over. Such a message precedes the live alerts, and resolves the past episode of an alert
    /// that fires again.
    pub(super) fn closes_catch_up(&self, request: &Request, earlier: &[&Request]) -> bool {
        let is_live = |other: &&Request| has_live_alert(other) && self.is_known_to(other, request);
        let last_live = earlier.iter().rposition(is_live);
        let mut since_live = earlier[last_live.map_or(0, |index| index + 1)..].iter();
        let may_be_open = since_live.any(|other| {
            (other.may_have_arrived() || self.may_lack_outcome(other, request))
                && !has_live_alert(other)
                && request.resolved.iter().all(|alert| other.catch_up.contains(alert))
        });

        // A request may be given up before its sender knows that it has not left.
        let since = last_live.map_or(0, |index| earlier[index].at);
        let may_be_unseen = self.delivery.resets.touches(since, request.at)
            && request.resolved.iter().all(|alert| self.may_be_owed(request, *alert, earlier));

        let last_live = last_live.map(|index| earlier[index]);
        let may_be_outdated = || {
            self.may_close_for_gap(request, last_live)
                || self.may_close_for_arrival(request, last_live)
        };

        !self.endpoint.is_chat
            && request.firing.is_empty()
            && (may_be_open || may_be_unseen || may_be_outdated())
    }

    pub(super) fn joins_catch_up(&self, request: &Request, earlier: &[&Request]) -> bool {
        // Any other failure may be that of the close, for its content.
        let last = earlier.iter().rfind(|other| !matches!(other.status, 429 | 503));
        let Some(last) = last.filter(|last| !last.catch_up.is_empty()) else { return false };
        let from = last.at - self.cluster.margin;
        let interruptions = self.cluster.incomplete.or(&self.delivery.resets);
        let can_resolve = |alert: &usize| self.alerts[alert].unmuted.covers(from, request.at);

        !self.endpoint.is_chat
            && self.endpoint.send_resolved
            && has_live_alert(request)
            && !has_live_alert(last)
            && self.is_known_to(last, request)
            && last.catch_up.iter().all(can_resolve)
            && !interruptions.touches(from, request.at)
    }
}
