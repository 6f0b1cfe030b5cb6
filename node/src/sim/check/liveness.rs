//! What a receiver must get, and by when.

use std::ops::Range;

use super::spans::{NEVER, Spans};
use super::{Breach, Finding, Stream};
use crate::sim::scenario::Ms;

impl Stream<'_> {
    pub(super) fn liveness(&self) -> Vec<Finding> {
        // An incident stays open while one of its alerts is muted.
        let mutes = self.members.iter().map(|member| self.alerts[*member].unmuted.not());
        let any_muted = mutes.fold(Spans::default(), |any, muted| any.or(&muted));

        let mut findings = Vec::new();
        for &alert in self.members {
            let facts = &self.alerts[alert];
            let active = facts.firing.without(&facts.unmuted.not());
            for span in active.iter().filter(|_| !self.is_fallback) {
                findings.extend(self.firing_is_delivered(alert, &span));
                findings.extend(self.firing_is_repeated(alert, &span));
            }
            for span in facts.resolved.without(&any_muted).iter().filter(|_| self.send_resolved) {
                findings.extend(self.resolution_is_delivered(alert, &span));
            }
        }

        findings.retain(|(_, deadline, _)| *deadline < self.end);
        findings
    }

    /// The time by which a timer of `interval` that runs at `from` has caused a flush.
    pub(super) fn flushed_by(&self, from: Ms, interval: Ms) -> Ms {
        self.cluster.stalled.gap_end(from, interval + self.cluster.margin + self.tick_spread(from))
    }

    /// `span`: the alert fires and is not muted.
    fn firing_is_delivered(&self, alert: usize, span: &Range<Ms>) -> Option<Finding> {
        let facts = &self.alerts[alert];
        let flush = self.flushed_by(span.start, self.longest_wait(alert, span.start));
        let deadline = self.delivery.deadline(flush);
        // A sender that dies at the flush takes its knowledge along.
        let is_owed = self.cluster.any_exit.gap_end(flush, 0) < span.end;
        if !is_owed || facts.unmuted.not().touches(span.start, deadline) {
            return None;
        }

        let acknowledged = facts.acknowledged_at.iter().copied().filter(|at| *at < span.start);
        let outage_start =
            acknowledged.fold(self.last_certain_resolution(alert, span.start), Ms::max);
        let last = self.last_mention(alert, span.start);
        if last.is_some_and(|(at, fires)| fires && at >= outage_start) {
            return None;
        }

        let breach = match self.mentions(alert).find(|(at, fires)| *fires && *at >= span.start) {
            Some((at, _)) if at <= deadline => return None,
            None => Breach::LostFiring,
            Some(_) if !facts.unmuted.contains(span.start - 1) => Breach::LateAfterMute,
            Some(_) => self.lateness(flush, deadline),
        };
        Some((breach, deadline, alert))
    }

    /// `group_wait` for the alert that creates the group, otherwise the time to the next flush.
    fn longest_wait(&self, alert: usize, from: Ms) -> Ms {
        if self.escalates {
            return self.route.group_interval;
        }

        let first_post = |member: usize| self.alerts[member].resolved.iter().next().unwrap().end;
        let mut others = self.members.iter().filter(|member| **member != alert);
        let creates_group = from <= first_post(alert) + 3 * self.cluster.margin
            && self.alerts[alert].unmuted.contains(first_post(alert))
            && others.all(|other| from < first_post(*other));

        let interval = if creates_group { 0 } else { self.route.group_interval };
        self.route.group_wait.max(interval)
    }

    /// The start of the last resolution that a flush must have seen. What fires later is a new outage.
    fn last_certain_resolution(&self, alert: usize, before: Ms) -> Ms {
        let facts = &self.alerts[alert];
        let is_seen = |span: &Range<Ms>| {
            let flush = self.flushed_by(span.start, self.route.group_interval);
            span.end <= before && self.delivery.deadline(flush) < span.end
        };
        let resolved = facts.resolved.without(&facts.unmuted.not());
        resolved.iter().rfind(is_seen).map_or(-NEVER, |span| span.start)
    }

    fn firing_is_repeated(&self, alert: usize, span: &Range<Ms>) -> Option<Finding> {
        let interval = self.route.group_interval;
        let repeat = self.route.repeat_interval;

        self.mentions(alert).filter(|(at, _)| span.contains(at)).find_map(|(at, _)| {
            let last_quiet_flush = if repeat > interval {
                at + repeat
            } else if self.may_end_group_wait(at..at + interval / 2) {
                at + interval / 2
            } else {
                at
            };
            let deadline = self.delivery.deadline(self.flushed_by(last_quiet_flush, interval));
            let is_repeated = self.mentions(alert).any(|(next, _)| at < next && next <= deadline);
            (deadline < span.end && !is_repeated).then_some((Breach::MissedRepeat, deadline, alert))
        })
    }

    /// `span`: the alert is resolved, and no member of its group is muted.
    fn resolution_is_delivered(&self, alert: usize, span: &Range<Ms>) -> Option<Finding> {
        let (told_at, _) = self.mentions(alert).rfind(|(at, fires)| *fires && *at < span.end)?;
        let flush = self.flushed_by(span.start.max(told_at), self.route.group_interval);
        let deadline = self.delivery.deadline(flush);

        // Only their clocks order the messages from two sides of a partition.
        let doubt = if self.cluster.divergent.contains(told_at) { self.cluster.skew } else { 0 };
        let breach = match self.mentions(alert).find(|(at, fires)| !fires && *at >= told_at - doubt)
        {
            Some((at, _)) if at <= deadline => return None,
            Some(_) => self.lateness(flush, deadline),
            None => Breach::LostResolution,
        };
        (deadline < span.end).then_some((breach, deadline, alert))
    }

    fn lateness(&self, due: Ms, deadline: Ms) -> Breach {
        if self.delivery.outages.touches(due, deadline) {
            Breach::LateAfterReceiverOutage
        } else if self.delivery.partial.touches(due, deadline) {
            Breach::LateThoughPeerReachesReceiver
        } else {
            Breach::Late
        }
    }
}
