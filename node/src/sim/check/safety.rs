//! What a receiver must not get.

use super::Stream;
use super::alerts::Report;
use super::breach::{Breach, Finding};
use super::spans::{NEVER, Spans};
use crate::sim::scenario::{Ms, SECOND};
use crate::sim::trace::Request;

/// The ends of a cut link get each other's records at this interval.
const SPLIT_SYNC: Ms = 2 * SECOND;

impl Stream<'_> {
    pub(super) fn safety(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (index, request) in self.requests.iter().enumerate() {
            let earlier = &self.requests[..index];
            let first = request.alerts().next().unwrap();
            let mut flag = |is_broken: bool, breach, alert| {
                findings.extend(is_broken.then(|| Finding::new(breach, request.at, alert)));
            };
            if let Some(stray) = request.alerts().find(|alert| !self.alerts.contains_key(alert)) {
                flag(true, Breach::Misrouted, stray);
                continue;
            }

            let may_correct = self.may_correct(request, earlier);
            flag(self.is_early(request, earlier) && !may_correct, Breach::Early, first);
            flag(self.is_cut_off(request), Breach::RequestCutOff, first);
            flag(self.is_duplicate(request, earlier) && !may_correct, Breach::Duplicate, first);
            flag(self.retries_refusal(request, earlier), Breach::RefusalRetried, first);
            flag(self.continues_closed_incident(request), Breach::NotFirst, first);
            flag(self.is_caused_by_held_alerts(request, earlier), Breach::HeldAlertSent, first);
            flag(self.joins_catch_up(request, earlier), Breach::HiddenByCatchUp, first);
            let is_hidden = self.joins_outdated_incident(request, earlier);
            flag(is_hidden, Breach::HiddenByOldIncident, first);
            let closes_catch_up = self.closes_catch_up(request, earlier);

            let mut has_needless_catch_up = false;
            for &alert in &request.firing {
                flag(self.is_muted(request, alert, earlier), Breach::MutedAlertSent, alert);

                let is_false = self.is_false_firing(request, alert, earlier);
                let is_needless = is_false && self.repeats_as_catch_up(request, alert);
                flag(is_false && !is_needless, Breach::FalseFiring, alert);
                flag(is_needless && !has_needless_catch_up, Breach::NeedlessCatchUp, alert);
                has_needless_catch_up |= is_needless;
            }
            for &alert in request.resolved.iter().chain(&request.catch_up) {
                let is_unwanted = !self.endpoint.send_resolved && request.resolved.contains(&alert);
                let fires = self.sender_sees_firing(alert, request);
                flag(is_unwanted || (fires && !closes_catch_up), Breach::FalseResolution, alert);
            }

            let is_due = |alert: usize| {
                may_correct
                    || self.may_be_open(request, alert, earlier)
                    || self.may_close_muted_incident(request, alert, earlier)
                    || self.may_list_short_outage(request, alert, earlier)
            };
            if let Some(&alert) = request.resolved.iter().find(|alert| !is_due(**alert)) {
                flag(true, Breach::NeedlessResolution, alert);
            }

            for &alert in self
                .alerts
                .keys()
                .filter(|alert| !closes_catch_up && !request.firing.contains(alert))
            {
                flag(self.omits_live_alert(request, alert), Breach::LiveAlertOmitted, alert);
                flag(self.closes_over(request, alert), Breach::ClosedWhileFiring, alert);
            }
        }
        findings
    }

    /// Whether something held from when a request may have been rendered until it arrived.
    fn was_throughout(&self, state: &Spans, request: &Request) -> bool {
        state.covers(self.delivery.rendered_from(request.at), request.at)
    }

    /// Only a source that fired during a missed outage inhibits its catch-up.
    fn is_muted(&self, request: &Request, alert: usize, earlier: &[&Request]) -> bool {
        let facts = &self.alerts[&alert];
        let is_missed = request.catch_up.contains(&alert)
            && self.may_owe_missed_outage(request, alert, earlier);

        self.was_throughout(if is_missed { &facts.silenced } else { &facts.muted }, request)
    }

    /// An end of a cut link gets the other end's posts only with its next sync.
    fn sender_sees_firing(&self, alert: usize, request: &Request) -> bool {
        let is_cut = self.cluster.is_end_of_cut_link(request.node, request.at);
        let lag = if is_cut { SPLIT_SYNC } else { 0 };

        self.alerts[&alert].firing.covers(self.delivery.rendered_from(request.at) - lag, request.at)
    }

    /// Whether the first message of an episode comes before `group_wait` has passed.
    fn is_early(&self, request: &Request, earlier: &[&Request]) -> bool {
        let Some(began) = self.vacancy_ends().filter(|at| *at <= request.at).last() else {
            return false;
        };
        let reports = || self.alerts.values().flat_map(|facts| &facts.reports);

        // An escalation continues across a short gap, and debts may be sent at any time.
        let is_first_episode = reports().all(|one| one.exchange.at >= began);
        let may_continue = self.escalates || self.delivery.failing().contains(began);
        let is_first_message = earlier.last().is_none_or(|last| {
            last.at < began || (last.firing.is_empty() && !self.was_close_of_catch_up(earlier))
        });
        if (may_continue && !is_first_episode)
            || !is_first_message
            || self.id.key.is_fallback
            || !request.resolved.is_empty()
            || !request.catch_up.is_empty()
        {
            return false;
        }

        // As in Alertmanager, a resent resolution may create the group, with its old `startsAt`.
        let recent = reports().filter(|one| one.exchange.at + self.route.group_wait >= began);
        let starts_at =
            recent.filter(|one| one.exchange.at <= request.at).map(|one| one.starts_at).min();
        starts_at.is_some_and(|at| request.at + self.cluster.margin < at + self.route.group_wait)
    }

    /// No `group_wait` follows the close of a catch-up.
    fn was_close_of_catch_up(&self, earlier: &[&Request]) -> bool {
        earlier.split_last().is_some_and(|(last, rest)| self.closes_catch_up(last, rest))
    }

    fn is_cut_off(&self, request: &Request) -> bool {
        request.closed_at.is_some_and(|at| {
            !request.has_response
                && at + SECOND < request.at + self.delivery.shortest_timeout
                && !self.cluster.exits[request.node].contains(at)
                && !self.delivery.resets.contains(at)
                && !self.may_be_abandoned(request)
        })
    }

    fn is_false_firing(&self, request: &Request, alert: usize, earlier: &[&Request]) -> bool {
        let facts = &self.alerts[&alert];
        if request.catch_up.contains(&alert) {
            return !self.may_be_owed(request, alert, earlier);
        }
        if !self.was_throughout(&facts.unreported, request) {
            return false;
        }

        // A held alert is listed only if it is owed, or if the receiver knows it.
        let mut known = earlier.iter().rev().filter(|other| self.is_known_to(other, request));
        let last = known.find(|other| other.alerts().any(|listed| listed == alert));
        let is_known = match last {
            Some(last) => last.firing.contains(&alert),
            None => self.mentions(alert).any(|(at, _)| at < request.at),
        };
        self.was_throughout(&facts.resolved, request)
            || !(is_known || self.may_be_owed(request, alert, earlier))
    }

    /// Whether a catch-up is about an episode that the receiver has been notified of.
    fn repeats_as_catch_up(&self, request: &Request, alert: usize) -> bool {
        // Only a fault of the cluster explains a second catch-up of a missed outage.
        let since = match self.last_missed_outage(alert, request.at) {
            Some(_) if !self.scenario.has_cluster_faults() => return false,
            Some(outage) => outage.during.start,
            None => -NEVER,
        };

        let was_notified =
            self.mentions(alert).any(|(at, fires)| fires && (since..request.at).contains(&at));
        request.catch_up.contains(&alert) && was_notified && self.has_fired_recently(request, alert)
    }

    /// Whether a node may still owe the alert as firing.
    pub(super) fn may_be_owed(
        &self,
        request: &Request,
        alert: usize,
        earlier: &[&Request],
    ) -> bool {
        self.has_fired_recently(request, alert) && self.may_be_untold(request, alert, earlier)
    }

    /// Whether the alert may have fired within `--notify.max-delay` before the request.
    fn has_fired_recently(&self, request: &Request, alert: usize) -> bool {
        let facts = &self.alerts[&alert];
        let oldest = self.delivery.rendered_from(request.at) - self.max_delay;
        let has_just_ended = |one: &Report| {
            one.ends_at <= one.exchange.at
                && (oldest - self.cluster.margin..request.at).contains(&one.ends_at)
        };

        facts.unreported.not().touches(oldest, request.at)
            || facts.reports.iter().any(has_just_ended)
    }

    /// Whether the alert may have been active, and unknown to the receiver, since its last mention.
    fn may_be_untold(&self, request: &Request, alert: usize, earlier: &[&Request]) -> bool {
        if self.may_owe_missed_outage(request, alert, earlier) {
            return true;
        }

        let facts = &self.alerts[&alert];
        let reported = facts.unreported.not();
        let oldest = self.delivery.rendered_from(request.at) - self.max_delay;
        let mut may_be_active = reported.without(&facts.muted).and(&facts.routed);
        if self.cluster.cold.touches(oldest, request.at) {
            // The flushes of a downtime follow the routes that the nodes start with.
            may_be_active = may_be_active.or(&reported.without(&facts.routed));
        }

        let is_told =
            |other: &&Request| other.firing.contains(&alert) && self.is_known_to(other, request);
        let Some(told) = earlier.iter().rposition(is_told) else {
            return may_be_active.touches(-NEVER, request.at);
        };

        let since = self.delivery.rendered_from(earlier[told].at) - self.cluster.margin;
        let is_stale = facts.may_fire_anew.or(&facts.unmuted.not()).touches(since, request.at)
            || earlier[told..].iter().any(|other| {
                !other.firing.contains(&alert) && self.cluster.divergent.contains(other.at)
            });
        is_stale && may_be_active.touches(since, request.at)
    }

    /// Whether nothing but expired alerts explains the message, as with a false ping of a dead
    /// man's switch.
    fn is_caused_by_held_alerts(&self, request: &Request, earlier: &[&Request]) -> bool {
        request.resolved.is_empty()
            && request.catch_up.is_empty()
            && request.firing.iter().all(|alert| {
                self.was_throughout(&self.alerts[alert].unreported, request)
                    && !self.may_be_owed(request, *alert, earlier)
            })
    }

    /// Whether firing may have arrived since the alert's last resolution.
    fn may_be_open(&self, request: &Request, alert: usize, earlier: &[&Request]) -> bool {
        let closed = earlier
            .iter()
            .rposition(|other| other.resolved.contains(&alert) && self.is_known_to(other, request));
        let since = closed.map_or(-NEVER, |closed| earlier[closed].at - self.cluster.margin);
        let opens = |other: &&Request| {
            other.firing.contains(&alert)
                && (other.may_have_arrived() || self.may_lack_outcome(other, request))
                && closed.is_none_or(|closed| {
                    other.at >= earlier[closed].at
                        || self.cluster.hides(other, earlier[closed].node, earlier[closed].at)
                })
        };

        // A node records an attempt before the request, and may die in between.
        let interruptions = self.cluster.any_exit.or(&self.delivery.resets).or(&self.cluster.cuts);
        earlier.iter().any(opens)
            || (interruptions.touches(since, request.at)
                && self.may_be_untold(request, alert, earlier))
    }

    /// Whether the sender of `request` may know of the attempt `earlier`, but not of its failure.
    pub(super) fn may_lack_outcome(&self, earlier: &Request, request: &Request) -> bool {
        let until = earlier.closed_at.unwrap_or(self.end) + self.cluster.margin;
        let interruptions = self.cluster.exits[earlier.node].or(&self.cluster.divergent);
        earlier.at < request.at && interruptions.touches(earlier.at, until)
    }

    /// Every message lists all live alerts. A fallback gets only the alerts that have failed.
    fn omits_live_alert(&self, request: &Request, alert: usize) -> bool {
        let facts = &self.alerts[&alert];
        !self.id.key.is_fallback
            && self.sender_sees_firing(alert, request)
            && self.was_throughout(&facts.unmuted, request)
            && !self.cluster.divergent.touches(self.delivery.rendered_from(request.at), request.at)
    }

    /// Whether muted resolutions alone close a pager's incident in which `alert` fires.
    fn closes_over(&self, request: &Request, alert: usize) -> bool {
        let is_muted = |one: &usize| self.was_throughout(&self.alerts[one].muted, request);
        !self.endpoint.is_chat
            && request.firing.is_empty()
            && request.resolved.iter().all(is_muted)
            && self.was_throughout(&self.alerts[&alert].firing, request)
            && !self.cluster.divergent.contains(request.at)
            && self.incident(request.at).is_some_and(|incident| {
                incident.firing.contains(&alert) && self.is_known_to(incident, request)
            })
    }

    /// After a closing message, any reason but "first notification" makes a chat edit an old
    /// message.
    fn continues_closed_incident(&self, request: &Request) -> bool {
        !request.firing.is_empty()
            && !request.is_first
            && self.incident(request.at).is_some_and(|last| {
                last.firing.is_empty()
                    && self.is_known_to(last, request)
                    && !self.cluster.divergent.contains(last.at)
            })
    }

    fn retries_refusal(&self, request: &Request, earlier: &[&Request]) -> bool {
        // A group whose route a reload has removed borrows the timers of another route.
        let is_edited = self.scenario.reloads.iter().any(|reload| reload.edit.is_some());
        let borrowed = self.config.routes.iter().filter(|_| is_edited);
        let interval =
            borrowed.map(|route| route.group_interval).fold(self.route.group_interval, Ms::min);

        // A late attempt for one flush may come just before the attempt for the next flush.
        let since = request.at - interval / 2;
        let is_same = |other: &&&Request| {
            other.status == 400
                && self.delivery.rendered_from(other.at) > since
                && other.node == request.node
                && other.firing == request.firing
                && other.catch_up == request.catch_up
                && other.resolved == request.resolved
        };

        // After the live alerts have been accepted, the rest follows in the same flush.
        let failures = earlier.iter().rev().take_while(|other| !other.is_accepted());

        failures.filter(is_same).count() > 1
            && !self.cluster.any_reload.or(&self.cluster.incomplete).touches(since, request.at)
    }

    /// Compares with the last message that the sender must know, and with any later message that
    /// the sender may know. So each side of a partition may send a change once.
    fn is_duplicate(&self, request: &Request, earlier: &[&Request]) -> bool {
        let accepted = Vec::from_iter(earlier.iter().copied().filter(|other| other.is_accepted()));
        let is_visible = |other: &&Request| !self.cluster.hides(other, request.node, request.at);
        let Some(visible) = accepted.iter().rposition(is_visible) else { return false };

        request.is_accepted()
            && request.resolved.is_empty()
            && accepted[visible..].iter().all(|previous| {
                let is_repeat =
                    request.catch_up.is_empty() && self.earliest_repeat(previous) <= request.at;
                self.is_confirmed(previous)
                    && !self.overtakes(request, previous)
                    && !is_repeat
                    && !request
                        .firing
                        .iter()
                        .any(|alert| self.may_be_new(*alert, previous, request))
            })
    }

    fn may_be_new(&self, alert: usize, previous: &Request, request: &Request) -> bool {
        let facts = &self.alerts[&alert];
        let since = self.delivery.rendered_from(previous.at) - self.cluster.margin;

        !previous.firing.contains(&alert)
            || facts.may_fire_anew.or(&facts.unmuted.not()).touches(since, request.at)
            || self.may_owe_missed_outage(request, alert, &[previous])
    }

    /// Where every flush repeats, a message out of step may be followed at once by the next flush.
    fn earliest_repeat(&self, previous: &Request) -> Ms {
        let interval = self.route.group_interval;
        let before = self.incident(previous.at).filter(|before| self.is_confirmed(before));
        let is_in_step = before.is_some_and(|one| (previous.at - one.at - interval).abs() < 100)
            && !self.cluster.any_reload.touches(previous.at - SECOND, previous.at);
        let counts_flushes = self.route.repeat_interval <= interval;

        let delay = if counts_flushes && !is_in_step { interval } else { SECOND };
        self.delivery.rendered_from(previous.at) + self.shortest_repeat
            - delay
            - self.cluster.margin
    }
}
