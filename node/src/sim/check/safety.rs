//! What a receiver must not get.

use super::spans::Spans;
use super::{Breach, Finding, Stream};
use crate::sim::scenario::{Ms, SECOND};
use crate::sim::trace::Request;

impl Stream<'_> {
    pub(super) fn safety(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (index, request) in self.requests.iter().enumerate() {
            let earlier = &self.requests[..index];
            let first = request.alerts().next().unwrap();
            let mut flag = |is_broken: bool, breach, alert| {
                findings.extend(is_broken.then_some((breach, request.at, alert)));
            };

            flag(self.is_early(request), Breach::Early, first);
            flag(self.is_cut_off(request), Breach::RequestCutOff, first);
            flag(self.is_duplicate(request, earlier), Breach::Duplicate, first);
            flag(self.retries_refusal(request, earlier), Breach::RefusalRetried, first);
            for alert in request.alerts() {
                flag(!self.members.contains(&alert), Breach::Misrouted, alert);
            }
            for &alert in &request.firing {
                flag(self.is_false_firing(request, alert), Breach::FalseFiring, alert);
                flag(
                    self.delivery.held_throughout(&self.alerts[alert].muted, request.at),
                    Breach::MutedAlertSent,
                    alert,
                );
            }
            for &alert in request.resolved.iter().chain(&request.catch_up) {
                let is_unwanted = !self.send_resolved && request.resolved.contains(&alert);
                let fires = self.delivery.held_throughout(&self.alerts[alert].firing, request.at);
                flag(is_unwanted || fires, Breach::FalseResolution, alert);
            }
            for &alert in self.members {
                flag(self.closes_over(request, alert), Breach::ClosedWhileFiring, alert);
            }
        }
        findings
    }

    fn is_early(&self, request: &Request) -> bool {
        let starts_at = self.members.iter().map(|member| self.alerts[*member].starts_at).min();
        request.at + self.cluster.margin < starts_at.unwrap() + self.route.group_wait
            && !self.cluster.wrong_clocks.touches(starts_at.unwrap(), request.at)
    }

    fn is_cut_off(&self, request: &Request) -> bool {
        request.closed_at.is_some_and(|at| {
            !request.has_response
                && at + SECOND < request.at + self.delivery.timeout
                && !self.cluster.exits[request.node].contains(at)
                && !self.delivery.resets.contains(at)
        })
    }

    fn is_false_firing(&self, request: &Request, alert: usize) -> bool {
        let facts = &self.alerts[alert];
        if request.catch_up.contains(&alert) {
            return facts.resolved.around(request.at).is_some_and(|span| span.start < 0);
        }

        // Only a post can undo a resolution that the receiver has got.
        let is_revived = self.last_mention(alert, request.at).is_some_and(|(at, fires)| {
            !fires
                && !facts.unreported.not().touches(at, request.at)
                && !self.cluster.divergent.or(&self.cluster.any_exit).touches(at, at + SECOND)
        });
        is_revived || self.delivery.held_throughout(&facts.resolved, request.at)
    }

    /// Whether the request resolves the group although the receiver rightly thinks that `alert` fires.
    fn closes_over(&self, request: &Request, alert: usize) -> bool {
        request.firing.is_empty()
            && !request.resolved.contains(&alert)
            && self.delivery.held_throughout(&self.alerts[alert].firing, request.at)
            && !self.cluster.divergent.contains(request.at)
            && self.last_mention(alert, request.at).is_some_and(|(_, fires)| fires)
    }

    fn retries_refusal(&self, request: &Request, earlier: &[&Request]) -> bool {
        // A late attempt for one flush may come just before the attempt for the next flush.
        let since = request.at - self.route.group_interval / 2;
        let is_same = |other: &&&Request| {
            other.status == 400
                && self.delivery.rendered_from(other.at) > since
                && other.node == request.node
                && other.firing == request.firing
                && other.catch_up == request.catch_up
                && other.resolved == request.resolved
        };
        earlier.iter().filter(is_same).count() > 1
            && !self.cluster.reloads.or(&self.cluster.incomplete).touches(since, request.at)
    }

    fn is_duplicate(&self, request: &Request, earlier: &[&Request]) -> bool {
        let Some(previous) = earlier.iter().rfind(|other| other.is_accepted()) else {
            return false;
        };
        if !request.is_accepted() || self.may_be_unknown(previous, request) {
            return false;
        }

        let resolves_again = request.resolved.iter().any(|alert| previous.resolved.contains(alert));
        let has_news = !request.resolved.is_empty()
            || request.firing.iter().any(|alert| self.may_be_new(*alert, previous, request));
        let is_repeat =
            request.catch_up.is_empty() && self.earliest_repeat(previous, request) <= request.at;
        resolves_again || !(has_news || is_repeat)
    }

    /// Whether a fault may hide from the sender of `request` that `previous` was the last to arrive.
    fn may_be_unknown(&self, previous: &Request, request: &Request) -> bool {
        let cluster = self.cluster;
        let has_failed =
            !previous.has_response && previous.closed_at.is_some_and(|at| at <= request.at);
        let from = previous.at - cluster.margin;

        has_failed
            || cluster.exits[previous.node]
                .touches(from, previous.closed_at.unwrap_or(self.end) + SECOND)
            || cluster.divergent.touches(from, request.at)
            // A node that starts runs the last flush again, and may owe a catch-up anew.
            || (!request.catch_up.is_empty() && cluster.any_exit.touches(from, request.at))
            // A reload may hide that an earlier attempt has got no connection.
            || self.delivery.is_connecting_during(&cluster.reloads, previous.at..request.at)
    }

    fn may_be_new(&self, alert: usize, previous: &Request, request: &Request) -> bool {
        let facts = &self.alerts[alert];
        let since = self.delivery.rendered_from(previous.at);
        let stayed = |state: &Spans| !state.not().touches(since, request.at);

        !previous.firing.contains(&alert)
            || !stayed(&facts.unmuted)
            || !(stayed(&facts.firing) || stayed(&facts.resolved))
    }

    /// Repeats count from the flush, which a delayed request follows by up to `group_interval`.
    fn earliest_repeat(&self, previous: &Request, request: &Request) -> Ms {
        let is_off_beat = previous.node != request.node
            || self.is_fallback
            || self.tick_spread(previous.at) > 0
            || self.cluster.incomplete.contains(previous.at)
            || self.may_end_group_wait(request.at..request.at)
            || self.delivery.may_delay(previous.at)
            || self.cluster.reloads.touches(previous.at - SECOND, previous.at);
        let delay = if is_off_beat { self.route.group_interval } else { SECOND };
        self.delivery.rendered_from(previous.at) + self.route.repeat_interval
            - delay
            - self.cluster.margin
    }
}
