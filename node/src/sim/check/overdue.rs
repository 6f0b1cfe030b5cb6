//! Overdue requests: a peer sends the message, and a late arrival is corrected.

use super::Stream;
use super::breach::{Breach, Finding};
use super::delivery::{REQUESTS_MAX, RESUME, TURN};
use super::spans::Spans;
use crate::sim::config::{Edit, Reload};
use crate::sim::scenario::{FaultKind, MINUTE, Ms, SECOND};
use crate::sim::trace::Request;

const OVERDUE_MIN: Ms = 15 * SECOND;
const OVERDUE_WITHOUT_SUCCESS: Ms = 30 * SECOND;
pub(super) const OVERDUE_MAX: Ms = MINUTE;
/// A failure puts off a node's next attempt for this long at most.
const BACKOFF_MAX: Ms = 90 * SECOND;

impl Stream<'_> {
    pub(super) fn overdue(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for request in self.requests.iter().filter(|request| self.may_be_overdue(request)) {
            let overdue_at = self.overdue_by(request);
            if overdue_at < self.end_of(request) {
                findings.extend(self.peer_takes_over(request, overdue_at));
                findings.extend(self.late_arrival_is_corrected(request));
            }
        }
        findings
    }

    /// Whether a peer has begun `request` while `earlier` was overdue.
    pub(super) fn overtakes(&self, request: &Request, earlier: &Request) -> bool {
        let overdue_from = self.delivery.rendered_from(earlier.at) + OVERDUE_MIN;

        request.node != earlier.node
            && overdue_from <= request.at.min(self.end_of(earlier))
            && self.delivery.rendered_from(request.at) <= self.end_of(earlier) + self.cluster.margin
    }

    /// Whether the request may be the one correction of a late arrival.
    pub(super) fn may_correct(&self, request: &Request, earlier: &[&Request]) -> bool {
        earlier.iter().filter(|late| self.may_be_overdue(late)).any(|late| {
            let ended_at = self.end_of(late);
            let differs =
                |other: &&Request| self.overtakes(other, late) && other.firing != late.firing;
            let has_corrected = |other: &&Request| {
                self.delivery.rendered_from(other.at) > ended_at + self.cluster.margin
                    && self.is_known_to(other, request)
                    && other.resolved == request.resolved
            };

            ended_at <= request.at
                && earlier.iter().any(differs)
                && !earlier.iter().any(has_corrected)
        })
    }

    /// Whether the request may have been overdue when it ended, after a reload had replaced or
    /// removed its URL.
    pub(super) fn may_be_abandoned(&self, request: &Request) -> bool {
        let endpoint = self.id.endpoint;
        let edits = [Edit::RotateToken { endpoint }, Edit::Remove { endpoint }];
        let is_edited = |reload: &Reload| reload.edit.is_some_and(|edit| edits.contains(&edit));

        // Each reload also undoes the edit of the previous reload.
        let reloads = &self.scenario.reloads;
        let changes_url =
            |index: usize| reloads[index.saturating_sub(1)..=index].iter().any(is_edited);
        let open = self.delivery.rendered_from(request.at)..self.end_of(request);

        self.may_be_overdue(request)
            && self.cluster.reloads.iter().enumerate().any(|(index, during)| {
                changes_url(index) && during.start <= open.end && open.start <= during.end
            })
    }

    fn peer_takes_over(&self, request: &Request, overdue_at: Ms) -> Option<Finding> {
        let has_failed = |other: &&Request| {
            !self.is_confirmed(other)
                && (overdue_at - BACKOFF_MAX..overdue_at).contains(&self.end_of(other))
        };
        let backoff = if self.requests.iter().any(has_failed) { RESUME } else { 0 };
        let deadline = overdue_at + self.delivery.usual + backoff + self.missed_turns(request);

        let progress = self.requests.iter().filter(|one| one.at > request.at || one.has_response);
        let progress_at = progress
            .map(|other| if other.at > request.at { other.at } else { self.end_of(other) })
            .filter(|at| *at >= request.at)
            .min();
        let is_held_back = progress_at.is_none_or(|at| at > deadline)
            && self.scenario.nodes().any(|node| self.is_free(node, overdue_at, deadline))
            && self.is_undisturbed(request.at, deadline)
            && !self.has_other_faults(request.at, deadline);

        let stays = |alert: usize| {
            let facts = &self.alerts[&alert];
            let is_live = request.firing.contains(&alert) && !request.catch_up.contains(&alert);
            let state = if is_live { &facts.firing } else { &facts.resolved };
            state.and(&facts.unmuted).covers(request.at, deadline)
        };
        let alert = request.alerts().next()?;
        let until = progress_at.unwrap_or(self.end_of(request));
        (is_held_back && request.alerts().all(stays))
            .then(|| Finding::new(Breach::HeldBack, deadline, alert).overdue_until(until))
    }

    /// The time for which the peers of an overdue request wait for each other. A node that has
    /// started since a peer's last failed attempt takes that peer for untried.
    fn missed_turns(&self, overdue: &Request) -> Ms {
        let earlier = self.requests.iter().rev().filter(|one| one.at < overdue.at);
        let failures = earlier.take_while(|one| !self.is_confirmed(one));

        let peers = self.scenario.nodes().filter(|node| *node != overdue.node);
        let last_failures = peers.filter_map(|peer| failures.clone().find(|one| one.node == peer));
        let Some(oldest) = last_failures.map(|one| one.at).min() else { return 0 };

        let other_peers = self.scenario.nodes().len().saturating_sub(2);
        Ms::try_from(self.cluster.new_nodes(&(oldest..overdue.at)).min(other_peers)).unwrap() * TURN
    }

    fn late_arrival_is_corrected(&self, late: &Request) -> Option<Finding> {
        let arrived_at = late.closed_at.filter(|_| late.is_accepted())?;
        let last = self.incident(arrived_at).filter(|last| {
            last.at > late.at && last.firing != late.firing && self.is_confirmed(last)
        })?;

        // Any request counts, because the other rules see to its retries.
        let is_idle = !self.requests.iter().any(|other| {
            other.at > late.at && other.at < arrived_at && self.end_of(other) >= arrived_at
        });
        let mut deadline = arrived_at + self.delivery.usual + RESUME;
        if !is_idle
            || !self.is_free(late.node, arrived_at + 1, deadline)
            || self.has_other_faults(arrived_at, deadline)
        {
            deadline = self.debt_deadline(arrived_at, &self.cluster.witnesses[0]);
        }
        if self.requests.iter().any(|other| (arrived_at..=deadline).contains(&other.at))
            || !self.is_undisturbed(late.at, deadline)
        {
            return None;
        }

        let (alert, _) = self.alerts.iter().find(|(alert, facts)| {
            let stays = |state: &Spans| state.and(&facts.unmuted).covers(last.at, deadline);
            if late.firing.contains(alert) {
                self.endpoint.send_resolved && stays(&facts.resolved)
            } else {
                last.firing.contains(alert) && stays(&facts.firing)
            }
        })?;
        Some(Finding::new(Breach::Uncorrected, deadline, *alert))
    }

    /// The latest time at which the request is overdue. The trace does not show which successes
    /// the sender counts, so the slowest one stands for the median.
    fn overdue_by(&self, request: &Request) -> Ms {
        let successes = || {
            let all = self.requests_of(request.node);
            all.filter(|other| other.has_response && other.status == 200 && *other != request)
                .filter(|other| self.end_of(other) < request.at + OVERDUE_MAX)
        };
        let duration = |one: &Request| self.end_of(one) - self.delivery.rendered_from(one.at);
        let slowest = successes().map(duration).max().unwrap_or(0);

        let is_remembered = |other: &Request| {
            other.key == request.key
                && self.end_of(other) < request.at
                && self.is_undisturbed(other.at, request.at)
        };
        let least =
            if successes().any(is_remembered) { OVERDUE_MIN } else { OVERDUE_WITHOUT_SUCCESS };
        request.at + (2 * slowest).clamp(least, OVERDUE_MAX)
    }

    /// Whether the node has a request slot, and no request for this stream.
    fn is_free(&self, node: usize, from: Ms, to: Ms) -> bool {
        let is_open = |one: &Request| one.node == node && one.at <= to && self.end_of(one) >= from;

        self.scenario.joins_at(node).is_none_or(|at| at < from)
            && !self.requests.iter().any(|one| is_open(one))
            && self.requests_of(node).filter(|one| is_open(one)).count() < REQUESTS_MAX
    }

    /// Whether all nodes are connected, and keep one configuration that has the integration.
    fn is_undisturbed(&self, from: Ms, to: Ms) -> bool {
        let cluster = self.cluster;
        let changes = [&cluster.incomplete, &cluster.arrivals, &cluster.any_reload, &self.removed];
        !changes.iter().any(|spans| spans.touches(from, to))
    }

    /// Whether anything but slow responses may delay a request.
    fn has_other_faults(&self, from: Ms, to: Ms) -> bool {
        let faults = self.scenario.faults.iter();
        let mut recent =
            faults.filter(|one| one.during.start <= to && from <= one.during.end + BACKOFF_MAX);

        recent.any(|fault| match fault.kind {
            FaultKind::Receiver { endpoint, behaviour, .. } => {
                endpoint == self.id.endpoint && !behaviour.may_be_overdue()
            }
            _ => matches!(fault.kind, FaultKind::FullDisk { .. }),
        })
    }

    /// A node's requests to this endpoint, for all groups.
    fn requests_of(&self, node: usize) -> impl Iterator<Item = &Request> {
        let all = self.trace.requests.iter();
        all.filter(move |request| request.node == node && request.endpoint == self.id.endpoint)
    }

    fn may_be_overdue(&self, request: &Request) -> bool {
        self.end_of(request) >= self.delivery.rendered_from(request.at) + OVERDUE_MIN
    }

    fn end_of(&self, request: &Request) -> Ms {
        request.closed_at.unwrap_or(self.end)
    }
}
