//! What a receiver must get, and by when.

use std::ops::Range;

use super::alerts::AlertFacts;
use super::delivery::RESUME;
use super::faults::Witness;
use super::spans::{NEVER, Spans};
use super::{Breach, Finding, Stream};
use crate::sim::scenario::{Ms, SECOND};
use crate::sim::trace::Request;

impl Stream<'_> {
    pub(super) fn liveness(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for witness in &self.cluster.witnesses {
            for (&alert, facts) in &self.alerts {
                let active = facts.firing_for(witness).and(&facts.unmuted);
                for span in active.iter().filter(|_| !self.id.key.is_fallback) {
                    findings.extend(self.firing_is_delivered(alert, &span, witness));
                    findings.extend(self.firing_is_repeated(alert, &span, witness));
                }

                let resolved = facts.resolved_for(witness).without(&self.withheld(alert));
                for span in resolved.iter().filter(|_| self.endpoint.send_resolved) {
                    findings.extend(self.resolution_is_delivered(alert, &span, witness));
                }
            }
        }
        findings.extend(self.oversized_incident_is_closed());
        findings
    }

    /// The time by which a timer of `interval` that runs at `from` has caused a flush.
    pub(super) fn flushed_by(&self, from: Ms, interval: Ms, witness: &Witness) -> Ms {
        witness.stalled.gap_end(from, interval + self.cluster.margin)
    }

    /// The longest time until the next flush, whatever the state of the group.
    pub(super) fn any_wait(&self) -> Ms {
        if self.escalates {
            return self.route.group_interval;
        }
        self.route.group_wait.max(self.route.group_interval)
    }

    /// `span`: the alert fires and is not muted.
    fn firing_is_delivered(
        &self,
        alert: usize,
        span: &Range<Ms>,
        witness: &Witness,
    ) -> Vec<Finding> {
        // A message without the alert, as from across a partition, takes it out of the incident.
        let omissions = self.accepted().filter(|request| {
            let just_before = request.at - self.cluster.doubt(request.at)..request.at;
            witness.node.is_none()
                && span.contains(&request.at)
                && !request.firing.contains(&alert)
                && !self.mentions(alert).any(|(at, _)| just_before.contains(&at))
        });

        let start = self.is_news(alert, span.start, witness).then_some(span.start);
        let starts = start.into_iter().chain(omissions.map(|request| request.at));
        starts.filter_map(|from| self.news_is_delivered(alert, from..span.end, witness)).collect()
    }

    fn news_is_delivered(
        &self,
        alert: usize,
        span: Range<Ms>,
        witness: &Witness,
    ) -> Option<Finding> {
        let mut flush =
            self.flushed_by(span.start, self.longest_wait(alert, span.start, witness), witness);
        // A side that still hears the other side may take that side's message for its own.
        let is_overheard = |one: &Request| {
            (span.start..flush + SECOND).contains(&one.at)
                && self.cluster.one_way.contains(one.at)
                && witness.node.is_some_and(|node| self.cluster.hides(one, node, one.at))
        };
        if self.accepted().any(is_overheard) {
            flush += self.route.group_interval;
        }

        // A sender that dies at the flush takes its knowledge along.
        if self.cluster.failovers.gap_end(flush, 0) >= span.end {
            return None;
        }
        let deadline = self.firing_deadline(alert, flush, witness)?;

        let breach = match self.mentions(alert).find(|(at, fires)| *fires && *at >= span.start) {
            Some((at, _)) if at <= deadline => return None,
            None => Breach::LostFiring,
            Some(_) if !self.alerts[&alert].unmuted.contains(span.start - 1) => {
                Breach::LateAfterMute
            }
            Some(_) => self.lateness(flush, deadline),
        };
        Some((breach, deadline, alert))
    }

    /// When firing that is owed since `flush` must have arrived; `None` if it may be dropped.
    pub(super) fn firing_deadline(&self, alert: usize, flush: Ms, witness: &Witness) -> Option<Ms> {
        let facts = &self.alerts[&alert];
        let may_be_over = facts.firing_for(witness).not();
        let may_be_muted = facts.unmuted.not();
        // A resolution may have ended long before it was posted.
        let ended_at = |span: &Range<Ms>| {
            let posted = facts.reports.iter().filter(|one| span.contains(&one.exchange.at));
            posted.map(|one| one.ends_at).fold(span.start, Ms::min)
        };
        let too_old = may_be_over
            .iter()
            .map(|span| span.start.max(ended_at(&span) + self.max_delay)..span.end);
        let is_gone = facts.may_be_moved.or(&self.removed);
        let may_be_dropped = may_be_over.and(&may_be_muted).or(&too_old.collect()).or(&is_gone);

        // After a mute, delivery resumes at some flush from `earliest` to `due`.
        let mut earliest = flush;
        let mut due = flush;
        while due < self.end {
            let mut deadline = self.live_deadline(due, witness);
            if may_be_over.touches(due, deadline) {
                deadline = self.debt_deadline(due, witness);
            }
            if may_be_dropped.touches(flush, deadline) {
                return None;
            }

            match may_be_muted.iter().find(|mute| mute.start <= deadline && earliest < mute.end) {
                Some(mute) => earliest = mute.end,
                None => return Some(deadline),
            }
            due = self.flushed_by(earliest, self.any_wait(), witness);
        }
        None
    }

    /// Whether the receiver must be notified of an alert that is active from `at` on.
    pub(super) fn is_news(&self, alert: usize, at: Ms, witness: &Witness) -> bool {
        let acknowledged = self.alerts[&alert].acknowledged_at.iter().copied();
        let resolved_at = self.last_certain_resolution(alert, at);
        let outage_start = acknowledged.filter(|began| *began < at).fold(resolved_at, Ms::max);

        let last = match witness.node {
            None => self.incident(at),
            Some(_) => self.accepted().rfind(|one| one.at < at && one.firing.contains(&alert)),
        };
        let is_listed = |last: &Request| {
            let overlap = last.at - self.cluster.margin..last.at;
            let may_be_later = |(at, fires)| fires && overlap.contains(&at);
            last.firing.contains(&alert)
                || (self.cluster.divergent.contains(last.at)
                    && self.mentions(alert).any(may_be_later))
        };
        last.is_none_or(|last| !is_listed(last) || last.at < outage_start)
    }

    /// `group_wait` where Alertmanager would create the group, `group_interval` where the group has
    /// been flushed, and otherwise the longer of the two.
    fn longest_wait(&self, alert: usize, from: Ms, witness: &Witness) -> Ms {
        let has_flushed = |facts: &AlertFacts| {
            let since = from - self.any_wait() - 3 * self.cluster.margin;
            facts.firing.without(&facts.may_be_moved).covers(since, from)
                && !witness.stalled.touches(since, from)
        };

        let mut others = self.alerts.iter().filter(|(other, _)| **other != alert);
        let creates_group = self.vacancy_ends().any(|at| {
            (at..at + 3 * self.cluster.margin).contains(&from)
                && others.all(|(_, facts)| facts.resolved.covers(at, from))
        });

        if self.escalates || witness.node.is_some() {
            self.any_wait()
        } else if creates_group {
            self.route.group_wait
        } else if self.alerts.values().any(has_flushed) {
            self.route.group_interval
        } else {
            self.any_wait()
        }
    }

    /// The times at which an alert may arrive after a flush has found all members resolved.
    pub(super) fn vacancy_ends(&self) -> impl Iterator<Item = Ms> + use<'_> {
        let whole = &self.cluster.witnesses[0];
        let is_seen = move |span: &Range<Ms>| {
            self.flushed_by(span.start, self.any_wait(), whole) < span.end
                && !self.alerts.values().any(|facts| facts.may_be_moved.contains(span.end))
        };
        self.all_ended.iter().filter(is_seen).map(|span| span.end)
    }

    /// The start of the last resolution that a flush must have seen, muted or not. What fires later
    /// is a new outage.
    fn last_certain_resolution(&self, alert: usize, before: Ms) -> Ms {
        let facts = &self.alerts[&alert];
        let whole = &self.cluster.witnesses[0];
        let is_seen = |span: &Range<Ms>| {
            let flush = self.flushed_by(span.start, self.resolution_wait(facts, span), whole);
            span.end <= before && self.debt_deadline(flush, whole) < span.end
        };

        let resolved = facts.resolved.without(&facts.may_be_acknowledged).without(&self.removed);
        resolved.iter().rfind(is_seen).map_or(-NEVER, |span| span.start)
    }

    fn firing_is_repeated(
        &self,
        alert: usize,
        span: &Range<Ms>,
        witness: &Witness,
    ) -> Option<Finding> {
        let interval = self.route.group_interval;
        let repeat = self.route.repeat_interval;

        self.mentions(alert).filter(|(at, _)| span.contains(at)).find_map(|(at, _)| {
            let last_quiet_flush = if repeat > interval { at + repeat } else { at };
            let flush = self.flushed_by(last_quiet_flush, interval, witness);
            // The owner may flush at other moments than the last sender.
            let is_takeover = |one: &Request| one.at == at && self.may_be_takeover(one);
            let is_off_beat = self.cluster.divergent.contains(at)
                || (self.cluster.skew > 0 && self.accepted().any(is_takeover));
            let turn = if is_off_beat { self.delivery.turns } else { 0 };
            let deadline = self.live_deadline(flush + turn, witness);
            let is_repeated = self.mentions(alert).any(|(next, _)| at < next && next <= deadline);
            (deadline < span.end && !is_repeated).then_some((Breach::MissedRepeat, deadline, alert))
        })
    }

    /// When the alert's resolution may wait. A pager gets the resolution during a silence, unless
    /// that would close an incident in which another alert fires.
    fn withheld(&self, alert: usize) -> Spans {
        let facts = &self.alerts[&alert];
        let may_be_muted = facts.unmuted.not();
        if self.endpoint.is_chat || may_be_muted == Spans::default() {
            return may_be_muted;
        }

        let others = self.alerts.iter().filter(|(other, _)| **other != alert);
        let keeps_open = others.fold(Spans::default(), |any, (other, facts)| {
            let may_fire = facts.resolved.not().or(&facts.may_be_acknowledged);
            any.or(&may_fire.and(&self.may_be_listed(*other)))
        });
        may_be_muted.and(&keeps_open).or(&facts.may_be_inhibited).or(&facts.may_be_acknowledged)
    }

    /// A group that a reload has left without a route flushes at the pace of another route.
    fn resolution_wait(&self, facts: &AlertFacts, span: &Range<Ms>) -> Ms {
        if facts.unrouted.touches(span.start - self.any_wait(), span.end) {
            return self.config.longest_interval().max(self.any_wait());
        }

        // A new alert starts a `group_wait` in a group that holds only resolved alerts.
        let may_be_vacant = self.may_be_vacant.touches(span.start - self.any_wait(), span.start);
        if may_be_vacant { self.any_wait() } else { self.route.group_interval }
    }

    /// `span`: the alert is resolved, and nothing withholds its resolution.
    fn resolution_is_delivered(
        &self,
        alert: usize,
        span: &Range<Ms>,
        witness: &Witness,
    ) -> Option<Finding> {
        let facts = &self.alerts[&alert];
        let told = self.accepted().rfind(|one| one.at < span.end && one.firing.contains(&alert))?;
        if witness.node.is_some_and(|node| self.cluster.hides(told, node, told.at)) {
            return None;
        }

        let from = span.start.max(told.at);
        let flush = self.flushed_by(from, self.resolution_wait(facts, span), witness);
        // Only the side that has notified the alert keeps its former group.
        let is_unshared =
            self.cluster.divergent.contains(told.at) && facts.unrouted.touches(told.at, flush);
        let turn = if is_unshared { self.delivery.turns } else { 0 };

        let deadline = self.debt_deadline(flush + turn, witness);
        if deadline >= span.end
            || self.removed.touches(told.at, deadline)
            || self.is_resolved_in_other_group(alert, told.at)
        {
            return None;
        }

        // Only their clocks order the messages from two sides of a partition.
        let doubt = if self.cluster.divergent.contains(told.at) { self.cluster.margin } else { 0 };
        let breach = match self.mentions(alert).find(|(at, fires)| !fires && *at >= told.at - doubt)
        {
            Some((at, _)) if at <= deadline => return None,
            Some(_) => self.lateness(flush, deadline),
            None => Breach::LostResolution,
        };
        Some((breach, deadline, alert))
    }

    /// A chat gets the resolution of a moved alert only from the last group that has notified it.
    fn is_resolved_in_other_group(&self, alert: usize, told_at: Ms) -> bool {
        self.endpoint.is_chat
            && self.alerts[&alert].unrouted.touches(told_at, self.end)
            && self.trace.requests.iter().any(|other| {
                other.endpoint == self.id.endpoint
                    && other.key != self.id.key
                    && other.at + self.cluster.margin >= told_at
                    && other.firing.contains(&alert)
            })
    }

    /// An endpoint that limits the size of messages gets a closing message that fits.
    fn oversized_incident_is_closed(&self) -> Option<Finding> {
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
            (deadline < span.end && !is_closed).then_some((Breach::LeftOpen, deadline, alert))
        })
    }

    /// When a message with only the live alerts must have arrived.
    pub(super) fn live_deadline(&self, due: Ms, witness: &Witness) -> Ms {
        self.delivery.deadline(due, witness, &self.oversized)
    }

    /// When a message with catch-ups or resolutions must have arrived.
    pub(super) fn debt_deadline(&self, due: Ms, witness: &Witness) -> Ms {
        // A refused message waits for the next flush, which a new alert puts off by `group_wait`.
        let wait = self.route.group_wait;
        let put_off =
            self.delivery.may_refuse.extended(wait).and(&self.may_be_vacant.extended(wait));
        self.delivery.deadline(due, witness, &self.delivery.content_faults.or(&put_off))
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
