//! When an outage that has arrived only as a resolution must be caught up, and when it may be.

use std::ops::Range;

use super::Stream;
use super::alerts::{AlertFacts, Report};
use super::breach::{Breach, Finding};
use super::outages::Outage;
use super::spans::Spans;
use crate::sim::config::INHIBITOR;
use crate::sim::scenario::{Ms, SECOND};
use crate::sim::trace::{Exchange, Request};

/// A possible target of an inhibition waits this long for a source, from its first resolution.
const SOURCE_WAIT: Ms = 90 * SECOND;
/// A node judges a resent resolution within this time.
const VERDICT: Ms = 2 * SECOND;
/// A first post is late if it arrives this long after its start.
const LATE: Ms = 2 * SECOND;
/// Equal posts that are closer together are copies of one post.
const RESEND_MIN: Ms = SECOND;

impl Stream<'_> {
    pub(super) fn missed_outages(&self) -> Vec<Finding> {
        if self.escalates || self.id.key.is_fallback {
            return Vec::new();
        }

        let mut findings = Vec::new();
        for (&alert, facts) in &self.alerts {
            let outages = facts.outages.iter();
            findings.extend(outages.filter_map(|outage| self.is_caught_up(alert, outage)));
        }

        // The replicas report one outage twice.
        findings.dedup_by_key(|finding| (finding.alert, finding.at));
        findings
    }

    /// Demands a catch-up if the outage would have been notified by the times of any replica.
    fn is_caught_up(&self, alert: usize, outage: &Outage) -> Option<Finding> {
        let facts = &self.alerts[&alert];
        let whole = &self.cluster.witnesses[0];
        let margin = self.cluster.margin;

        let replicas = || facts.outages.iter().filter(|other| other.overlaps(&outage.during));
        let start = replicas().map(|one| one.during.start).min()?;
        let latest_start = replicas().map(|one| one.during.start).max()?;
        let end = replicas().map(|one| one.during.end).min()?;

        // The outage is news only if a flush has seen the end of the previous episode.
        let quiet = facts.resolved.without(&facts.may_be_acknowledged).around(start - margin)?;
        let is_news = self.flushed_by(quiet.start, self.any_wait(), whole) < start;
        if !is_news || start < self.first_start() + margin {
            return None;
        }

        let verdicts = replicas().map(|one| self.judged_by(alert, one));
        let judged_at = verdicts.collect::<Option<Vec<_>>>()?.into_iter().max()?;
        let deadline =
            self.debt_deadline(self.flushed_by(judged_at, self.any_wait(), whole), whole);

        // A firing post supersedes the outage, and so does the resolution of a later outage.
        let is_later = |other: &Outage| {
            other.during.start > outage.during.end && other.posts[0].at <= deadline
        };
        let is_superseded = quiet.end <= deadline || facts.outages.iter().any(is_later);

        let open = facts.unsilenced.without(&facts.unrouted).without(&self.removed);
        let is_owed = !is_superseded
            && self.meets_flush(alert, start..latest_start, end)
            && !self.may_have_been_inhibited(facts).touches(start, end)
            && !facts.sources.iter().any(|source| has_flapped(source, start, deadline))
            && open.covers(start, deadline)
            && deadline + margin < end + self.max_delay;

        is_owed.then(|| self.firing_arrives(alert, start, deadline, Breach::LostCatchUp))?
    }

    /// When the verdict is due. `None` unless the connected cluster has accepted two equal posts.
    fn judged_by(&self, alert: usize, outage: &Outage) -> Option<Ms> {
        let whole = &self.cluster.witnesses[0];
        let is_shared = |post: &&Exchange| {
            post.confirmed_at.is_some_and(|at| !whole.stalled.touches(post.at, at))
        };

        let mut posts = outage.posts.iter().filter(is_shared);
        let first = posts.next()?.confirmed_at?;
        let second = posts.find(|post| post.at >= first + RESEND_MIN + self.cluster.skew)?;

        let is_target = self.config.inhibits && self.scenario.alerts[alert].name != INHIBITOR;
        let waited_at = first + if is_target { SOURCE_WAIT } else { 0 };
        Some(self.flushed_by(second.confirmed_at?.max(waited_at), VERDICT, whole))
    }

    /// Whether a flush is certain in an outage that began at some time within `starts`. Beside
    /// another alert, the group keeps its pace.
    fn meets_flush(&self, alert: usize, starts: Range<Ms>, end: Ms) -> bool {
        let mut others = self.alerts.iter().filter(|(other, _)| **other != alert);
        let is_alone = others.all(|(_, facts)| facts.resolved.covers(starts.start, starts.end));

        starts.end + if is_alone { self.route.group_wait } else { self.any_wait() } <= end
    }

    /// A source counts from its own start, although its posts may have arrived later.
    fn may_have_been_inhibited(&self, facts: &AlertFacts) -> Spans {
        let reports = facts.sources.iter().flat_map(|source| source.iter());

        self.cluster.blur(&reports.map(reported_span).collect()).or(&facts.may_be_inhibited)
    }

    /// Whether the request may be the one catch-up of a missed outage.
    pub(super) fn may_owe_missed_outage(
        &self,
        request: &Request,
        alert: usize,
        earlier: &[&Request],
    ) -> bool {
        let facts = &self.alerts[&alert];
        let margin = self.cluster.margin;

        let may_be_owed = |outage: &Outage| {
            // An outage whose first post was late needs no resend of its resolution.
            let first_post = facts.reports.iter().find(|one| one.starts_at == outage.during.start);
            let was_late = first_post.is_some_and(|one| {
                !one.is_resolution() && one.exchange.at + self.cluster.skew > one.starts_at + LATE
            });
            let Some(resent) = outage.posts.get(usize::from(!was_late)) else { return false };
            let is_told = |other: &&Request| {
                other.firing.contains(&alert)
                    && self.delivery.rendered_from(other.at) > outage.during.start + margin
                    && self.is_known_to(other, request)
            };

            resent.at <= request.at
                && resent.at <= outage.during.end + self.max_delay + margin
                && self.may_have_notified(facts, outage)
                && !earlier.iter().any(is_told)
        };
        !self.escalates && facts.outages.iter().any(may_be_owed)
    }

    /// Whether the outage may have been notified if its posts had arrived on time.
    fn may_have_notified(&self, facts: &AlertFacts, outage: &Outage) -> bool {
        let replicas = facts.outages.iter().filter(|other| other.overlaps(&outage.during));
        let start = replicas.map(|one| one.during.start).fold(outage.during.start, Ms::min);
        let end = outage.during.end;
        let muted = facts.silenced.or(&self.inhibited_for(facts, outage));

        self.first_start() <= outage.during.start + self.cluster.margin
            && start + self.route.group_wait <= end
            && !muted.covers(start, end)
    }

    /// When sources fired, by the posts that every node has before its verdict on the outage.
    fn inhibited_for(&self, facts: &AlertFacts, outage: &Outage) -> Spans {
        let arrived_at = facts.reports.iter().filter(|one| one.ends_at >= outage.during.start);
        let arrived_at = arrived_at.map(|one| one.exchange.at).min().unwrap_or_default();
        let waited_at = arrived_at + SOURCE_WAIT - self.cluster.margin;

        let is_known = |report: &&Report| {
            report.exchange.confirmed_at.is_some_and(|at| {
                at < waited_at && !self.cluster.divergent.touches(report.exchange.at, waited_at)
            })
        };
        let reports = facts.sources.iter().flat_map(|source| source.iter());
        reports.filter(is_known).map(reported_span).collect()
    }

    /// The alert's last outage before that time, if no firing post of that outage has arrived.
    pub(super) fn last_missed_outage(&self, alert: usize, before: Ms) -> Option<&Outage> {
        let facts = &self.alerts[&alert];
        let last = facts.outages.iter().rfind(|outage| outage.posts[0].at < before)?;

        facts.unreported.covers(last.during.start, before).then_some(last)
    }

    fn first_start(&self) -> Ms {
        let starts = self.scenario.nodes().map(|node| self.scenario.joins_at(node).unwrap_or(0));

        starts.min().unwrap_or_default()
    }
}

/// Whether a source has begun a further outage, which has not ended before `start`. Its earlier
/// outages are then unknown, so the source counts as having inhibited.
fn has_flapped(source: &[Report], start: Ms, deadline: Ms) -> bool {
    let first_post = source.iter().map(|report| report.exchange.at).min().unwrap_or_default();

    source.iter().any(|report| {
        first_post < report.starts_at && start <= report.ends_at && report.exchange.at <= deadline
    })
}

/// The past time in which a post says that its alert fired.
fn reported_span(report: &Report) -> Range<Ms> {
    report.starts_at..report.ends_at.min(report.exchange.at) + 1
}
