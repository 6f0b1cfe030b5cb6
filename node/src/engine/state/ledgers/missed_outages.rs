//! The verdict on outages whose firing posts were lost or late: would they have been notified if
//! their posts had arrived on time?
//!
//! Every node judges every such outage, as every node flushes every group. The ledgers owe an
//! outage only once, and the verdict is stored so that no later reload changes it.

use std::ops::RangeInclusive;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::missed_outage::{LATE_AFTER, MissedOutage, Stage};
use tocsin_core::mute::last_opened;
use tocsin_core::replicas::Origin;
use tocsin_core::route::{Route, RouteIndex};
use tocsin_core::{firing_period, time};

use super::missed::{Debts, ticks};
use crate::engine::active::ActiveConfig;
use crate::engine::state::{Shared, ledgers};
use crate::engine::tables::alerts::AlertRef;

/// The alert that inhibits an outage may have been missed too, and is resent within this time.
const SOURCE_WAIT: Duration = Duration::from_secs(90);
/// Outages that are judged at a time. Flushes wait meanwhile.
const JUDGED_TOGETHER: usize = 4096;

/// An outage that waits for its verdict.
struct Candidate {
    alert: Fingerprint,
    hash: AlertHash,
    rule: Rule,
    outage: MissedOutage,
    span: RangeInclusive<Timestamp>,
    may_be_inhibited: bool,
    /// If another alert of the rule has arrived before this time, the labels are only new.
    relabelled_before: Option<Timestamp>,
    /// The groups that may still be owed a catch-up, each by its route and key.
    groups: Vec<(RouteIndex, String)>,
}

/// The alerts that one rule has begun at one moment: their evaluator, name and start.
type Rule = (Origin, Box<str>, Timestamp);

/// The flushes of a group that has been notified of a lasting alert.
#[derive(Clone, Copy)]
struct Pace {
    since: Timestamp,
    last_tick: Timestamp,
}

impl Shared {
    /// Owes the catch-ups of the outages whose ends are confirmed.
    pub(in crate::engine) fn judge_missed_outages(&self, now: Timestamp) {
        if !self.cluster.is_caught_up() {
            return;
        }
        let alerts = self.tables.alerts.take_missed_outages(now, JUDGED_TOGETHER);
        if alerts.is_empty() {
            return;
        }

        let active = self.active.load_full();
        let mut candidates = Vec::new();
        self.tables.alerts.each(&alerts, |alert| {
            candidates.extend(self.candidate(&active, &alert, now));
        });
        self.keep_notifying_groups(&active, &mut candidates);
        self.exclude_relabelled(&mut candidates);

        let mut debts = Debts::default();
        let mut verdicts = Vec::new();
        for Candidate { alert, hash, outage, span, may_be_inhibited, groups, .. } in candidates {
            let waited_at = time::add(outage.arrived_at.get(), SOURCE_WAIT);
            if !groups.is_empty() && may_be_inhibited && now < waited_at {
                self.tables.alerts.postpone_missed_outage(alert, waited_at);
                continue;
            }

            verdicts.push((
                alert,
                outage,
                if groups.is_empty() { Stage::Quiet } else { Stage::Due },
            ));
            for group in groups {
                debts.entry(group).or_default().push((alert, (hash, *span.start())));
            }
        }

        self.owe_catch_ups(&active, debts, |ledger, (hash, starts_at), moment| {
            ledger.owe_missed_outage(hash, starts_at, moment);
        });
        self.cluster.put(|writer| {
            for (alert, outage, stage) in verdicts {
                self.tables.alerts.write_verdict(writer, alert, outage, stage);
            }
        });
    }

    fn candidate(
        &self,
        active: &ActiveConfig,
        alert: &AlertRef<'_>,
        now: Timestamp,
    ) -> Option<Candidate> {
        let times = alert.times();
        let outage = times.continuity.missed_outage.filter(|one| one.stage == Stage::Confirmed)?;
        let span = outage.span(&times);
        let name = alert.label("alertname");

        let may_notify = self.would_know(name, *span.start())
            && now <= time::add(*span.end(), self.options.notify_max_delay);
        let group = |index| {
            let route = active.routes().get(index).filter(|route| !route.is_escalation())?;
            may_notify.then(|| (index, route.group_key_of(alert)))
        };

        let first_post = firing_period::began_at(&times);
        let relabelled_before = match outage.was_late {
            true => Some(time::sub(first_post, LATE_AFTER)),
            false => Some(*span.end()).filter(|end| *end <= first_post),
        };

        Some(Candidate {
            alert: alert.fingerprint(),
            hash: alert.hash_xx(),
            rule: (alert.origin(), name.into(), *span.start()),
            outage,
            relabelled_before,
            span,
            may_be_inhibited: alert.is_inhibition_target(),
            groups: active.routes().matching(alert).into_iter().filter_map(group).collect(),
        })
    }

    /// Keeps the groups in which a flush would have found the alert firing and unmuted.
    fn keep_notifying_groups(&self, active: &ActiveConfig, candidates: &mut [Candidate]) {
        let mut paces = HashMap::new();

        for Candidate { alert, outage, span, groups, .. } in candidates {
            groups.retain(|(index, key)| {
                let Some(route) = active.routes().get(*index) else { return false };
                let find_pace = || self.pace(active, *index, route, key);
                let pace = *paces.entry((*index, key.clone())).or_insert_with(find_pace);

                let is_notified = |alert: AlertRef<'_>| {
                    if outage.was_late && !has_escaped_flushes(route, &alert, outage, pace) {
                        return false;
                    }
                    self.flushes_of(active, route, &alert, span, pace).any(|tick| {
                        !self.was_muted(active, route, &alert, tick)
                            && alert.past_inhibitor(tick).is_none()
                    })
                };
                self.tables.alerts.with(*alert, is_notified) == Some(true)
            });
        }
    }

    /// The flushes that the outage would have met.
    fn flushes_of(
        &self,
        active: &ActiveConfig,
        route: &Route,
        alert: &AlertRef<'_>,
        span: &RangeInclusive<Timestamp>,
        pace: Option<Pace>,
    ) -> impl Iterator<Item = Timestamp> {
        let (start, end) = (*span.start(), *span.end());
        let waited_at = time::add(start, route.group_wait);

        let (first, after_mute) = if let Some(pace) = pace.filter(|pace| pace.since <= start) {
            (time::first_in_step(pace.last_tick, route.group_interval, start), None)
        } else {
            // The end of a mute brings the flush of a quiet group forward.
            let unsilenced_at = self.tables.silences.last_end(alert.fingerprint(), alert, end);
            let opened_at = last_opened(route, &active.config.intervals, start, end);
            let unmuted_at = unsilenced_at.max(opened_at).filter(|at| start < *at);
            (waited_at, unmuted_at.map(|at| time::add(at, route.group_wait)))
        };

        let all = ticks(first, route.group_interval).chain(after_mute);
        all.filter(move |tick| waited_at <= end && *tick <= end)
    }

    fn pace(
        &self,
        active: &ActiveConfig,
        index: RouteIndex,
        route: &Route,
        key: &str,
    ) -> Option<Pace> {
        let (last_tick, members) = self.dispatch.read(|groups| {
            let group = groups.with_key(key).find(|one| one.route == index && !one.is_quiet())?;
            Some((group.last_tick()?, Vec::from_iter(group.own_members())))
        })?;

        let ledgers = ledgers::of_group(&self.tables, active, key, &route.receiver);
        let mut since = None;
        self.tables.alerts.each(&members, |member| {
            let times = member.times();
            let is_known = ledgers.iter().any(|ledger| ledger.knows(member.hash_xx()));

            if is_known && !times.is_past_end(last_tick) {
                since = since.into_iter().chain([times.received_at]).min();
            }
        });
        Some(Pace { since: since?, last_tick })
    }

    /// An evaluator posts a rule's alerts with one start together. If one of them has arrived while
    /// an outage was unknown, that outage has not been missed, but has got other labels since.
    fn exclude_relabelled(&self, candidates: &mut [Candidate]) {
        let open = candidates.iter().filter(|one| !one.groups.is_empty());
        let starts = HashSet::<_>::from_iter(open.map(|one| *one.span.start()));
        if starts.is_empty() {
            return;
        }

        let mut arrivals = HashMap::<Rule, Timestamp>::new();
        self.tables.alerts.scan(|alert| {
            let times = alert.times();

            if times.continuity.missed_outage.is_none() && starts.contains(&times.starts_at) {
                let rule = (alert.origin(), alert.label("alertname").into(), times.starts_at);
                let first = arrivals.entry(rule).or_insert(times.received_at);
                *first = times.received_at.min(*first);
            }
        });

        for Candidate { rule, relabelled_before, groups, .. } in candidates {
            if arrivals.get(&*rule).is_some_and(|at| Some(*at) < *relabelled_before) {
                groups.clear();
            }
        }
    }
}

/// Whether an outage has clearly outlasted `group_wait`, and has ended before the first flush after
/// its late post.
fn has_escaped_flushes(
    route: &Route,
    alert: &AlertRef<'_>,
    outage: &MissedOutage,
    pace: Option<Pace>,
) -> bool {
    let received_at = alert.times().received_at;
    let first_flush = match pace.filter(|pace| pace.since <= received_at) {
        Some(pace) => time::first_in_step(pace.last_tick, route.group_interval, received_at),
        None => time::add(received_at, route.group_wait),
    };
    let was_over = outage.ends_at.at_face_value() <= received_at;

    outage.ends_at.since(outage.starts_at) >= route.group_wait.saturating_add(LATE_AFTER)
        && (was_over || outage.arrived_at.get() <= first_flush)
}
