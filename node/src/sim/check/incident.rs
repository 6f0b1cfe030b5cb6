//! When an incident must be closed although not all of its alerts can be listed as resolved.

use super::Stream;
use super::alerts::AlertFacts;
use super::breach::{Breach, Finding};
use super::delivery::RESUME;
use super::spans::{NEVER, Spans};
use crate::sim::trace::Request;

impl Stream<'_> {
    /// An endpoint that limits the size of messages gets a closing message that fits.
    pub(super) fn oversized_incident_is_closed(&self) -> Option<Finding> {
        let limit = self.delivery.size_limit.filter(|_| self.endpoint.send_resolved)?;
        let whole = &self.cluster.witnesses[0];
        let unmuted = self.alerts.values().map(|facts| facts.unmuted.without(&facts.unrouted));
        let calm = unmuted.fold(self.all_ended.clone(), |all, spans| all.and(&spans));

        calm.iter().find_map(|span| {
            let open = self.incident(span.start).filter(|open| open.firing.len() <= limit)?;
            let alert = *open.firing.first().filter(|_| self.is_confirmed(open))?;

            // Up to two larger messages may fail first.
            let flush = self.flushed_by(span.start, self.any_wait(), whole);
            let deadline = self.live_deadline(flush + 2 * RESUME, whole);
            let mut later = self.accepted().filter(|one| (span.start..=deadline).contains(&one.at));
            let is_closed = later.any(|request| request.firing.is_empty());
            (deadline < span.end && !is_closed)
                .then(|| Finding::new(Breach::LeftOpen, deadline, alert))
        })
    }

    /// Any post of an unmuted resolution closes a pager's incident if no alert is live.
    pub(super) fn muted_incident_is_closed(&self) -> Option<Finding> {
        let is_pager = !self.endpoint.is_chat && self.endpoint.send_resolved;
        if !is_pager || self.escalates || self.id.key.is_fallback || self.alerts.len() < 2 {
            return None;
        }

        // A reload or a start forgets the resolutions that nothing is owed for.
        let whole = &self.cluster.witnesses[0];
        let disturbed = self.cluster.any_reload.or(&self.cluster.incomplete).or(&self.removed);
        let may_be_live = self.any_member(|facts| facts.resolved.or(&facts.muted).not());
        let quiet = may_be_live.or(&disturbed).not();

        self.alerts.iter().find_map(|(&alert, facts)| {
            let closes = quiet.and(&facts.resolved).and(&facts.unmuted).without(&facts.unrouted);
            let posts = facts.reports.iter().map(|report| report.exchange);

            posts.filter(|post| post.confirmed_at.is_some()).find_map(|post| {
                let span = closes.around(post.at - self.cluster.margin)?;
                let flush = self.flushed_by(post.at, self.any_wait(), whole);
                let deadline = self.debt_deadline(flush, whole);

                let last = self.incident(span.end).filter(|last| last.at < post.at)?;
                let is_open = !last.firing.is_empty() && self.is_confirmed(last);
                (deadline < span.end && is_open)
                    .then(|| Finding::new(Breach::LeftOpen, deadline, alert))
            })
        })
    }

    /// Whether the alert's resolution may be owed in order to close an incident of muted alerts.
    pub(super) fn may_close_muted_incident(
        &self,
        request: &Request,
        alert: usize,
        earlier: &[&Request],
    ) -> bool {
        let is_resolution =
            |other: &&&Request| other.resolved.contains(&alert) && self.is_known_to(other, request);
        let since = earlier.iter().rfind(is_resolution).map_or(-NEVER, |last| last.at);

        let others = self.alerts.keys().filter(|other| **other != alert);
        let listed =
            others.fold(Spans::default(), |any, other| any.or(&self.may_be_listed(*other)));
        let live = self.any_member(|facts| facts.firing.and(&facts.unmuted));
        let facts = &self.alerts[&alert];
        let may_close = listed.without(&live).without(&facts.firing).without(&facts.muted);

        // The incident of a closing message counts as open for a moment longer.
        !self.endpoint.is_chat && may_close.touches(since + 2 * self.cluster.margin, request.at)
    }

    /// Whether the message may close an incident whose alerts have all been held or resolved for a
    /// flush, so that a new alert pages. `last_live`: as for [`Self::may_close_for_gap`].
    pub(super) fn may_close_for_arrival(
        &self,
        request: &Request,
        last_live: Option<&Request>,
    ) -> bool {
        let since = last_live.map_or(0, |last| self.delivery.rendered_from(last.at));
        let listed = last_live.iter().flat_map(|last| &last.firing);
        let facts = listed.filter_map(|alert| self.alerts.get(alert));

        // A muted alert keeps the incident only while no other listed alert has ended.
        let has_ended = facts.clone().fold(Spans::default(), |any, one| any.or(&one.firing.not()));
        let keeps = |facts: &AlertFacts| facts.firing.and(&facts.unmuted.or(&has_ended.not()));
        let in_use = facts.fold(Spans::default(), |any, facts| any.or(&keeps(facts)));

        // Without a hold, a mute or a delay, the ordinary resolution has closed the incident.
        let is_settled = |facts: &AlertFacts| facts.resolved.or(&facts.unreported.not());
        let may_wait = self.any_member(|facts| facts.unmuted.and(&is_settled(facts)).not());
        let may_wait = may_wait.or(&self.delivery.troubled()).or(&self.cluster.incomplete);
        let may_be_live = self.any_member(|facts| facts.resolved.or(&facts.muted).not());

        // A peer's previous flush may have found the end first. After an acknowledgement, the
        // receiver's view is stale as after such a flush.
        let previous_flush = request.at - self.route.group_interval + self.cluster.margin;
        let acknowledged = self.any_member(|facts| facts.may_be_acknowledged.clone());
        let is_stale = acknowledged.touches(since, request.at);
        let seen_by = if is_stale { request.at } else { previous_flush };

        let idle = in_use.not().and(&(since..NEVER).into());
        (idle.touches(since, seen_by) || idle.and(&may_wait).touches(since, request.at))
            && may_be_live.touches(self.delivery.rendered_from(request.at), request.at)
    }

    /// Whether the alert may have fired between two flushes of an open incident, since its last
    /// resolution. Such an outage is listed as resolved.
    pub(super) fn may_list_short_outage(
        &self,
        request: &Request,
        alert: usize,
        earlier: &[&Request],
    ) -> bool {
        let is_resolution =
            |other: &&&Request| other.resolved.contains(&alert) && self.is_known_to(other, request);
        let since = earlier.iter().rfind(is_resolution).map_or(-NEVER, |last| last.at);

        let members = self.alerts.keys();
        let listed = members.fold(Spans::default(), |any, one| any.or(&self.may_be_listed(*one)));
        let reported = self.alerts[&alert].unreported.not();
        let mut outages = reported.iter().filter(|one| (since..request.at).contains(&one.start));

        !self.escalates
            && !self.id.key.is_fallback
            && outages.any(|outage| listed.touches(outage.start, request.at))
    }

    fn any_member(&self, state: impl Fn(&AlertFacts) -> Spans) -> Spans {
        self.alerts.values().fold(Spans::default(), |any, facts| any.or(&state(facts)))
    }
}
