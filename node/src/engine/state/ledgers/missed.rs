//! Alerts that were active when their group was due, and had stopped firing before a flush ran.
//!
//! A late flush owes them for its own tick. If all nodes were down, the first start owes them for
//! the ticks that never had a flush, and so does the end of the wait after a migration.

use std::collections::BTreeMap;
use std::time::Duration;

use hashbrown::HashMap;
use jiff::Timestamp;
use tocsin_core::alert::Times;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::mute::out_of_hours;
use tocsin_core::route::{Route, RouteIndex};
use tocsin_core::time;
use tocsin_service::host;

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::state::groups::escalation::Escalation;
use crate::engine::state::ledgers::{self, LedgerView};
use crate::engine::tables::alerts::AlertRef;

/// A flush that was due this long before a node's last record may not have run.
const FLUSH_LAG: Duration = Duration::from_secs(10);
const TICKS_MAX: usize = 16;

/// For each group, by its route and key, the alerts that are owed and how their ledgers find them.
pub(super) type Debts<T> = BTreeMap<(RouteIndex, String), Vec<(Fingerprint, T)>>;

/// The time in which no flush could owe the alerts.
struct Downtime<'a> {
    shared: &'a Shared,
    active: &'a ActiveConfig,
    since: Timestamp,
    now: Timestamp,
}

impl Shared {
    /// Whether the alert was firing and not muted at a past tick, and has not been over for longer
    /// than `--notify.max-delay`.
    pub(in crate::engine) fn was_active(
        &self,
        active: &ActiveConfig,
        route: &Route,
        alert: &AlertRef<'_>,
        tick: Timestamp,
    ) -> bool {
        let times = alert.times();
        let is_waiting = |escalation: Escalation<'_>| tick < escalation.due_at(alert, tick);

        (times.received_at.max(times.starts_at)..times.ends_at).contains(&tick)
            && self.clock.now() <= time::add(times.ends_at, self.options.notify_max_delay)
            && !Escalation::of(self, active, route, tick).is_some_and(is_waiting)
            && alert.inhibited_by(tick, &self.coverage()).is_none()
            && !self.was_muted(active, route, alert, tick)
    }

    /// Whether a silence or the route's time intervals muted the alert at a past tick.
    pub(super) fn was_muted(
        &self,
        active: &ActiveConfig,
        route: &Route,
        alert: &AlertRef<'_>,
        tick: Timestamp,
    ) -> bool {
        out_of_hours(route, &active.config.intervals, tick).is_some()
            || !self.tables.silences.silenced_by(alert.fingerprint(), alert, tick).is_empty()
    }

    /// Records the debts of the flushes that have been missed `since` then.
    pub(in crate::engine) fn owe_missed(&self, since: Timestamp) {
        let active = self.active.load_full();
        let downtime = Downtime { shared: self, active: &active, since, now: self.clock.now() };

        let waiting = self.waiting_groups.load_full();
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        self.tables.alerts.scan(|alert| {
            if !downtime.may_have_missed(&alert.times()) {
                return;
            }
            for index in active.routes().matching(&alert) {
                let Some(route) = active.routes().get(index) else { continue };
                if !waiting.has((index, route), &alert, &self.tables.group_keys) {
                    let key = route.group_key_of(&alert);
                    groups.entry((index, key)).or_default().push(alert.fingerprint());
                }
            }
        });
        if groups.is_empty() {
            return;
        }

        let last_seen = self.tables.ledgers.last_seen();
        let debts = groups.into_iter().filter_map(|((index, key), alerts)| {
            let missed = downtime.missed(active.routes().get(index)?, &key, &alerts, &last_seen);
            (!missed.is_empty()).then_some(((index, key), missed))
        });
        self.owe_catch_ups(&active, debts.collect(), Ledger::owe);
    }

    /// Records debts for resolved alerts by `owe`, and has their groups deliver them.
    pub(super) fn owe_catch_ups<T: Copy>(
        &self,
        active: &ActiveConfig,
        debts: Debts<T>,
        owe: impl Fn(&mut Ledger, T, Moment),
    ) {
        for ((index, key), alerts) in debts {
            let Some(route) = active.routes().get(index) else { continue };
            let owed = Vec::from_iter(alerts.iter().map(|(alert, _)| *alert));
            host::progress();

            for integration in active.own_integrations(&route.receiver) {
                let mut view = LedgerView::read(&self.tables, active, &key, integration);
                let moment = self.next_moment();
                let outages = view.outages_after_eviction(&self.tables, &owed);
                view.ledger.end_evicted_outages(&outages, moment);
                alerts.iter().for_each(|(_, debt)| owe(&mut view.ledger, *debt, moment));
                view.save(self, route);
            }

            owed.iter().for_each(|alert| self.tables.alerts.rejoin(*alert));
            self.dispatch.flush_unless_active(index, &key, self.clock.now());
        }
    }
}

/// The ticks that are examined for one alert.
pub(super) fn ticks(first: Timestamp, interval: Duration) -> impl Iterator<Item = Timestamp> {
    std::iter::successors(Some(first), move |tick| Some(time::add(*tick, interval))).take(TICKS_MAX)
}

impl Downtime<'_> {
    fn first_tick(&self) -> Timestamp {
        time::sub(self.since, FLUSH_LAG)
    }

    /// An alert that seems to fire may have ended too: the balancer can hold its resolution, and
    /// deliver it just before the first flush.
    fn may_have_missed(&self, alert: &Times) -> bool {
        let due_by = time::add(alert.received_at, self.active.largest_group_interval);

        self.first_tick() <= if alert.is_past_end(self.now) { alert.ends_at } else { due_by }
    }

    /// `last_seen`: when any ledger last dealt with each alert.
    fn missed(
        &self,
        route: &Route,
        key: &str,
        alerts: &[Fingerprint],
        last_seen: &HashMap<AlertHash, Timestamp>,
    ) -> Vec<(Fingerprint, AlertHash)> {
        let Self { shared, active, .. } = *self;
        let ledgers = ledgers::of_group(&shared.tables, active, key, &route.receiver);
        let in_use = ledgers.iter().filter(|ledger| !ledger.is_finished());
        let last_tick = in_use.flat_map(Ledger::ticks).max();

        let mut missed = Vec::new();
        shared.tables.alerts.each(alerts, |alert| {
            let hash = alert.hash_xx();
            let received_at = alert.times().received_at;
            let Some(tick) = self.missed_tick(route, &alert, last_tick) else { return };

            // A tick from before the downtime may have had its flush under another configuration.
            let is_notified = if tick <= self.since || route.is_escalation() {
                last_seen.get(&hash).is_some_and(|at| *at >= received_at)
            } else {
                ledgers.iter().any(|ledger| ledger.has_seen(hash, received_at))
            };
            missed.extend((!is_notified).then_some((alert.fingerprint(), hash)));
        });
        missed
    }

    /// The first tick in the downtime at which the alert was active.
    fn missed_tick(
        &self,
        route: &Route,
        alert: &AlertRef<'_>,
        last_tick: Option<Timestamp>,
    ) -> Option<Timestamp> {
        let times = alert.times();
        let interval = route.group_interval;
        let first = match Escalation::of(self.shared, self.active, route, self.now) {
            Some(escalation) => escalation.due_at(alert, self.now),
            None => last_tick.map_or_else(
                || route.first_due(times.starts_at, times.received_at),
                |last| time::next_step(last, interval, times.received_at),
            ),
        };

        let from = self.first_tick();
        let first = if first < from { time::next_step(first, interval, from) } else { first };
        ticks(first, interval)
            .take_while(|tick| *tick < times.ends_at.min(self.now))
            .find(|tick| self.shared.was_active(self.active, route, alert, *tick))
    }
}
