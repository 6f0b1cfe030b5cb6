//! Every drop has a stated cause, and every owed alert that is not delivered has a report.

use std::collections::BTreeMap;
use std::ops::Range;

use super::breach::{Breach, Finding};
use super::faults::Witness;
use super::spans::Spans;
use super::{Stream, StreamId};
use crate::sim::scenario::{Ms, Scenario};
use crate::sim::trace::{DropReport, Trace};

/// The streams that a report may mean. Reloads change the positions of integrations.
pub(super) fn streams_of(scenario: &Scenario, report: &DropReport) -> Vec<StreamId> {
    let reloads = scenario.reloads.iter().copied().chain([Default::default()]);
    let endpoints = reloads.filter_map(|reload| {
        let integrations = scenario.config.integrations(reload, report.receiver, report.is_chat);
        integrations.get(report.position).copied()
    });
    endpoints.map(|endpoint| StreamId::new(scenario, report.key, report.alert, endpoint)).collect()
}

pub(super) fn by_stream(scenario: &Scenario, trace: &Trace) -> BTreeMap<StreamId, Vec<DropReport>> {
    let mut reports = BTreeMap::<_, Vec<_>>::new();
    for report in &trace.drops {
        for stream in streams_of(scenario, report) {
            reports.entry(stream).or_default().push(*report);
        }
    }
    reports
}

impl Stream<'_> {
    /// When an owed alert may be given up: it is resolved and muted, too old, or routed elsewhere.
    pub(super) fn may_be_dropped(&self, alert: usize, witness: &Witness) -> Spans {
        let facts = &self.alerts[&alert];
        let may_be_over = facts.firing_for(witness).not();

        // A resolution may have ended long before it was posted.
        let ended_at = |span: &Range<Ms>| {
            let posted = facts.reports.iter().filter(|one| span.contains(&one.exchange.at));
            posted.map(|one| one.ends_at).fold(span.start, Ms::min)
        };
        let too_old = may_be_over
            .iter()
            .map(|span| span.start.max(ended_at(&span) + self.max_delay)..span.end);

        let is_gone = facts.may_be_moved.or(&self.removed);
        may_be_over.without(&facts.unmuted).or(&too_old.collect()).or(&is_gone)
    }

    pub(super) fn explains(&self, report: &DropReport) -> bool {
        let whole = &self.cluster.witnesses[0];
        self.alerts.contains_key(&report.alert)
            && self.may_be_dropped(report.alert, whole).contains(report.at)
    }

    /// The alert has been active from `from` until a flush, but may have been dropped afterwards.
    pub(super) fn drop_is_reported(&self, alert: usize, from: Ms, flush: Ms) -> Option<Finding> {
        let facts = &self.alerts[&alert];
        let whole = &self.cluster.witnesses[0];
        let resolved = facts.resolved.without(&facts.may_be_acknowledged);
        let over = resolved.or(&self.removed.without(&facts.routed));

        // One flush may find a request under way, and the next flush drops the alert.
        let (deadline, until) = over.iter().find_map(|span| {
            let second_flush = self.flushed_by(span.start.max(flush), 2 * self.any_wait(), whole);
            let deadline = self.debt_deadline(second_flush, whole);
            (deadline < span.end).then_some((deadline, span.end))
        })?;

        let is_delivered =
            self.mentions(alert).any(|(at, fires)| fires && (from..until).contains(&at));
        let is_reported = self.drops.iter().any(|report| {
            (from..until).contains(&report.at) && (report.alert == alert || report.has_more)
        });
        // The new groups of a moved alert take over the debt.
        let is_moved = facts.may_be_moved.without(&self.removed).touches(from, deadline);

        (!is_delivered && !is_reported && !is_moved)
            .then(|| Finding::new(Breach::SilentDrop, deadline, alert))
    }
}
