//! What a receiver must get, and by when.

use std::ops::Range;

use super::Stream;
use super::alerts::{AlertFacts, EXPIRY_HOLD, Report};
use super::breach::{Breach, Finding};
use super::faults::Witness;
use super::spans::{NEVER, Spans};
use crate::sim::scenario::Ms;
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
        findings.extend(self.muted_incident_is_closed());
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
        let flush =
            self.flushed_by(span.start, self.longest_wait(alert, span.start, witness), witness);
        // A sender that dies at the flush takes its knowledge along.
        if self.cluster.failovers.gap_end(flush, 0) >= span.end {
            return None;
        }

        match self.firing_deadline(alert, flush, witness) {
            Some(deadline) => self.firing_arrives(alert, span.start, deadline, Breach::LostFiring),
            None if witness.node.is_none() => self.drop_is_reported(alert, span.start, flush),
            None => None,
        }
    }

    /// Firing is owed `from` that time. It is `lost` if at most a later episode gets through.
    pub(super) fn firing_arrives(
        &self,
        alert: usize,
        from: Ms,
        deadline: Ms,
        lost: Breach,
    ) -> Option<Finding> {
        let is_of_later_episode = |request: &Request| {
            let pauses = self.alerts[&alert].resolved.and(&(deadline..request.at).into());
            let has_paused =
                pauses.iter().any(|one| one.end - one.start > self.route.group_interval);

            !request.catch_up.contains(&alert)
                && (has_paused || self.last_certain_resolution(alert, request.at) > from)
        };

        match self.accepted().find(|one| one.at >= from && one.firing.contains(&alert)) {
            Some(request) if request.at <= deadline => None,
            Some(request) if !is_of_later_episode(request) => {
                Some(Finding::new(Breach::Late, deadline, alert).overdue_until(request.at))
            }
            _ => Some(Finding::new(lost, deadline, alert)),
        }
    }

    /// When firing that is owed since `flush` must have arrived; `None` if it may be dropped.
    pub(super) fn firing_deadline(&self, alert: usize, flush: Ms, witness: &Witness) -> Option<Ms> {
        let facts = &self.alerts[&alert];
        let may_be_over = facts.firing_for(witness).not();
        let may_be_muted = facts.unmuted.not();
        let may_be_dropped = self.may_be_dropped(alert, witness);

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
        let fresh_starts = acknowledged.chain(self.gap_ends(alert)).filter(|began| *began < at);
        let episode_start = fresh_starts.fold(self.last_certain_resolution(alert, at), Ms::max);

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
        last.is_none_or(|last| !is_listed(last) || last.at < episode_start)
    }

    /// When the alert fires anew after it has been expired for a `group_interval`, held or not.
    pub(super) fn gap_ends(&self, alert: usize) -> Vec<Ms> {
        let margin = self.cluster.margin;
        let reports = &self.alerts[&alert].reports;
        let may_lack_posts = self.cluster.cold.extended(EXPIRY_HOLD).or(&self.cluster.arrivals);

        let mut ends = Vec::new();
        let mut expired_at = -NEVER;
        for (last, next) in reports.iter().zip(reports.iter().skip(1)) {
            expired_at = expired_at.max(last.ends_at);
            let at = next.exchange.at;
            let fires = |one: &Report| {
                one.exchange.confirmed_at.is_some() && one.ends_at > one.exchange.at + 2 * margin
            };
            // A start at the time of the post cannot be told from a missing `startsAt`.
            let is_proven = next.starts_at + margin < at || !may_lack_posts.contains(at);

            let is_gap = fires(last)
                && fires(next)
                && is_proven
                && expired_at < next.starts_at
                && expired_at + self.route.group_interval + margin < at
                && !self.cluster.divergent.contains(at);
            ends.extend(is_gap.then_some(at - margin));
        }
        ends
    }

    /// `group_wait` where Alertmanager would create the group, `group_interval` where the group has
    /// been flushed, and otherwise the longer of the two.
    pub(super) fn longest_wait(&self, alert: usize, from: Ms, witness: &Witness) -> Ms {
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
    /// is a new episode.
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
            let deadline = self.live_deadline(flush, witness);

            let next = self.mentions(alert).find(|(next, _)| at < *next);
            let until = next.map_or(self.end, |(next, _)| next).min(span.end);
            (deadline < until)
                .then(|| Finding::new(Breach::MissedRepeat, deadline, alert).overdue_until(until))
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
        let deadline = self.debt_deadline(flush, witness);
        if deadline >= span.end
            || self.removed.touches(told.at, deadline)
            || self.is_resolved_in_other_group(alert, told.at)
        {
            return None;
        }

        // Only their clocks order the messages from two sides of a partition.
        let doubt = if self.cluster.divergent.contains(told.at) { self.cluster.margin } else { 0 };
        match self.mentions(alert).find(|(at, fires)| !fires && *at >= told.at - doubt) {
            Some((at, _)) if at <= deadline => None,
            Some((at, _)) if at < span.end + self.delivery.usual => {
                Some(Finding::new(Breach::Late, deadline, alert).overdue_until(at))
            }
            _ => Some(Finding::new(Breach::LostResolution, deadline, alert)),
        }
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

    /// When a message with only the live alerts must have arrived.
    pub(super) fn live_deadline(&self, due: Ms, witness: &Witness) -> Ms {
        let deadline_from = |at| self.delivery.deadline(at, witness, &self.oversized);
        let deadline = deadline_from(due);

        // If a message with resolved alerts fails, a failing node has another turn before the
        // message with only the live alerts.
        let failure = self.requests.iter().find(|request| {
            let lists_resolved = !request.resolved.is_empty() || !request.catch_up.is_empty();

            (due..deadline).contains(&request.at)
                && !request.is_accepted()
                && !request.firing.is_empty()
                && lists_resolved
                && self.delivery.content_faults.contains(request.at)
                && self.delivery.partial.contains(request.at)
        });
        failure.map_or(deadline, |request| deadline_from(request.at).max(deadline))
    }

    /// When a message with catch-ups or resolutions must have arrived.
    pub(super) fn debt_deadline(&self, due: Ms, witness: &Witness) -> Ms {
        self.delivery.deadline(due, witness, &self.delivery.content_faults)
    }
}
