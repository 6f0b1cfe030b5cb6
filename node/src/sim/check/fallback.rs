//! When a fallback must get firing, and when it must not. All other rules hold for it as usual.

use std::ops::Range;

use super::Stream;
use super::breach::{Breach, Finding};
use super::delivery::RESUME;
use super::spans::Spans;
use crate::sim::scenario::{Ms, SECOND};

impl Stream<'_> {
    /// `originals`: the streams of the same group that this fallback stands in for.
    pub(super) fn fallback(&self, originals: &[&Stream<'_>]) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (&alert, facts) in &self.alerts {
            for span in facts.firing.and(&facts.unmuted).iter() {
                findings.extend(originals.iter().filter_map(|one| self.misses(alert, &span, one)));
            }
        }

        let firing = self.accepted().filter(|request| request.resolved.is_empty());
        for request in firing.filter(|request| !self.may_be_needed(request.at, originals)) {
            findings.push(Finding::new(Breach::NeedlessFallback, request.at, request.firing[0]));
        }
        findings
    }

    /// `span`: the alert fires and is not muted.
    fn misses(&self, alert: usize, span: &Range<Ms>, original: &Stream<'_>) -> Option<Finding> {
        let whole = &self.cluster.witnesses[0];
        let is_news = |stream: &Stream<'_>| stream.is_news(alert, span.start, whole);
        let wait = original.longest_wait(alert, span.start, whole);
        let flush = self.flushed_by(span.start, wait, whole);
        if !is_news(original)
            || !is_news(self)
            || self.cluster.failovers.gap_end(flush, 0) >= span.end
        {
            return None;
        }

        // After a refusal, each node tries once.
        let refused = original.delivery.refusals.iter().map(|failing| (failing, 2 * SECOND));
        let after = self.config.fallback_after?;
        let failed = original.delivery.failures.iter().map(|failing| (failing, after));

        // The time counts anew once a removed integration is back and has been tried.
        let removed = original.removed.extended(wait + original.delivery.longest_pause);
        let usual = self.delivery.usual;

        refused.chain(failed).find_map(|(failing, patience)| {
            let first_failure =
                original.first_failure(alert, span.start, flush, patience, &failing)?;
            let present_from = removed.gap_end(first_failure, patience + usual) - patience - usual;
            let due = whole.blocked.gap_end(present_from.min(self.end), patience);
            let deadline = self.firing_deadline(alert, due, whole)?;

            let facts = &original.alerts[&alert];
            let is_owed = due + usual < failing.end
                && facts.unmuted.without(&facts.may_be_moved).covers(span.start, deadline)
                && (facts.firing.covers(span.start, deadline)
                    || deadline < span.end + self.max_delay);
            if !is_owed || self.is_told_by_route(alert, span.start, deadline) {
                return None;
            }

            let from = span.start - 3 * self.cluster.margin;
            self.firing_arrives(alert, from, deadline, Breach::MissedFallback)
        })
    }

    /// By when an attempt has failed for an alert that is active `from` then and owed since
    /// `flush`. `None` if the alert may have got through before the endpoint began `failing`.
    fn first_failure(
        &self,
        alert: usize,
        from: Ms,
        flush: Ms,
        patience: Ms,
        failing: &Range<Ms>,
    ) -> Option<Ms> {
        let since = from - 3 * self.cluster.margin;
        let requests =
            self.requests.iter().filter(|one| one.at >= since && one.firing.contains(&alert));
        let mut requests = requests.skip_while(|one| one.at < failing.start && !one.is_accepted());

        // Without a connection, no request is seen, and a delivery may still be backing off.
        let latest = flush.max(failing.start) + self.delivery.longest_pause;

        // Every node has to try a refused message. If the alert joins a group at the moment of a
        // flush, the same flush of a peer may not include the alert.
        let may_miss_flush = |sent_at: Ms| sent_at < from && !self.may_be_vacant.contains(since);

        match requests.next() {
            Some(request) if request.at < failing.start => None,
            Some(request) if request.status == 400 && may_miss_flush(request.at) => Some(latest),
            Some(request) if request.alerts().eq([alert]) => Some(request.at.max(from).min(latest)),
            // A message about other alerts also lists an alert that still waits for its flush.
            Some(request) => Some(request.at.max(from).max(flush - patience).min(latest)),
            None => Some(latest),
        }
    }

    /// Whether a route of its own has brought the episode of that time to the fallback's endpoint.
    fn is_told_by_route(&self, alert: usize, at: Ms, deadline: Ms) -> bool {
        let began = self.alerts[&alert].resolved.not().around(at).map_or(at, |span| span.start);
        self.trace.requests.iter().any(|request| {
            request.endpoint == self.id.endpoint
                && !request.key.is_fallback
                && request.is_accepted()
                && request.firing.contains(&alert)
                && (began..=deadline).contains(&request.at)
        })
    }

    /// Whether an original may have been failing for long enough when a message at `at` was due.
    fn may_be_needed(&self, at: Ms, originals: &[&Stream<'_>]) -> bool {
        let whole = &self.cluster.witnesses[0];
        let after = self.config.fallback_after.unwrap_or_default();
        let mutes = self.alerts.values().map(|facts| facts.unmuted.not());
        let may_be_muted = mutes.fold(Spans::default(), |any, muted| any.or(&muted));

        let is_explained_by = |failing: Range<Ms>| {
            // What the fallback is owed waits for its own faults, and for the end of a mute.
            let mut until = self.debt_deadline(failing.end + RESUME, whole);
            for mute in may_be_muted.iter() {
                if mute.start <= until && failing.start < mute.end && mute.end < self.end {
                    let flush = self.flushed_by(mute.end, self.any_wait(), whole);
                    until = until.max(self.debt_deadline(flush, whole));
                }
            }
            (failing.start - self.cluster.margin..=until).contains(&at)
        };

        originals.iter().any(|original| {
            let failures = original.delivery.may_fall_back(after, whole).into_iter();
            let failures = failures.map(|failing| original.until_retry_after_downtime(failing));
            failures.chain(original.restorations_with_streak()).any(is_explained_by)
        })
    }

    /// A failure that ends while all nodes are down counts until the first flush after the start.
    fn until_retry_after_downtime(&self, failing: Range<Ms>) -> Range<Ms> {
        // `failing` includes the time for a delivery after the nodes have returned.
        let returned_at = failing.end - self.delivery.usual;
        let was_cold_until_then = self.cluster.cold.contains(returned_at - 1);
        if !was_cold_until_then {
            return failing;
        }

        failing.start..self.flushed_by(failing.end, self.any_wait(), &self.cluster.witnesses[0])
    }

    /// The reloads that restore an integration which was failing when it was removed.
    fn restorations_with_streak(&self) -> Vec<Range<Ms>> {
        let streaks = Spans::from_iter(self.delivery.may_fall_back(0, &self.cluster.witnesses[0]));

        let removals = self.removed.iter().filter(|removal| streaks.contains(removal.start));
        removals.filter_map(|removal| self.cluster.any_reload.around(removal.end - 1)).collect()
    }
}
