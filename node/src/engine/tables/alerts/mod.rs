//! The table of alerts: the only copy in memory, read through borrowed views and fingerprints.
//!
//! It also lists the alerts that have changed since the loop put them into groups. An alert is on that list once, so
//! the list never outgrows the table.
//!
//! Posts wait for its lock, on the thread that also answers health checks. So whoever reads many alerts gives the lock up after a few, and a reader
//! may see later alerts as they are after a post.

mod quotas;
mod slot;
mod slots;

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_cluster::{Draft, Malformed, Record, Stamp, Table, Writer, kind};
use tocsin_core::alert::{Alert, NameLimit, Times};
use tocsin_core::consumer::LoadedTeams;
use tocsin_core::inhibit::{Inhibitor, Rule};
use tocsin_core::label::{AlertHash, Fingerprint, Lookup, hash_xx};
use tocsin_core::missed_outage::{MissedOutage, Stage};
use tocsin_core::post::{self, Version};
use tocsin_core::quota::Quota;
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tocsin_service::host;
use tokio::sync::Notify;

use super::alert_body::{self, AlertParts};
use super::body;
use super::ledger::LedgerTable;
use super::notified::NotifiedTable;
use super::order::{self, SortKeys};

use quotas::AlertQuotas;
pub(in crate::engine) use quotas::TakenReserves;
pub use slot::AlertRef;

use slots::AlertSlots;
pub(in crate::engine) use slots::Placement;

/// The least time for which a resolved alert is remembered, so that no older copy of it fires again.
const TOMBSTONE_MIN: Duration = Duration::from_mins(90);

/// Alerts of a list that are read under one lock.
const READ_TOGETHER: usize = 256;

/// All alerts that this node knows: firing ones, and resolved ones until their record expires.
pub struct AlertTable {
    /// It is handed to those that wait within a millisecond; that of `std` a reader would take again before them.
    slots: Mutex<AlertSlots>,
    clock: Arc<dyn Clock>,
    /// See [`AlertTable::trust_clock`].
    is_clock_trusted: AtomicBool,
    changed: Notify,
    notified: Arc<NotifiedTable>,
    ledgers: Arc<LedgerTable>,
    /// Hashes of the alerts whose end was still to be notified when the disk had been loaded; read on first use.
    unresolved: OnceLock<HashSet<AlertHash>>,
}

impl AlertTable {
    pub(in crate::engine) fn new(
        clock: Arc<dyn Clock>,
        notified: Arc<NotifiedTable>,
        ledgers: Arc<LedgerTable>,
    ) -> Self {
        let (slots, changed) = (Mutex::new(AlertSlots::new()), Notify::new());
        Self {
            slots,
            clock,
            is_clock_trusted: AtomicBool::new(false),
            changed,
            notified,
            ledgers,
            unresolved: OnceLock::new(),
        }
    }

    /// From now on, no alert counts as received in the future. Until a starting node has compared
    /// its clock with its peers, that limit could backdate every stored alert.
    pub(in crate::engine) fn trust_clock(&self) {
        self.is_clock_trusted.store(true, Ordering::Relaxed);
        self.slots.lock().limit_received_at(self.clock.now());
    }

    /// How many records there are, resolved ones included.
    #[must_use]
    pub fn len(&self) -> usize {
        self.slots.lock().len()
    }

    /// Whether there are none.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Reads one alert.
    pub fn with<R>(&self, alert: Fingerprint, read: impl FnOnce(AlertRef<'_>) -> R) -> Option<R> {
        Some(read(self.slots.lock().get(alert)?))
    }

    /// Reads many alerts, in the order given; those that are gone are left out.
    pub fn each(&self, alerts: &[Fingerprint], mut read: impl FnMut(AlertRef<'_>)) {
        for few in alerts.chunks(READ_TOGETHER) {
            self.slots.lock().get_all(few).for_each(&mut read);
            host::progress();
        }
    }

    /// As [`AlertTable::each`], in the order of notifications.
    pub fn each_ordered(&self, alerts: &[Fingerprint], read: impl FnMut(AlertRef<'_>)) {
        match alerts {
            [_] => self.each(alerts, read),
            _ => self.each(&self.ordered(alerts, usize::MAX, |_| true), read),
        }
    }

    /// The first `max` of the wanted alerts in the order of notifications: by `job`, then by
    /// `instance`, each before alerts without it, and then by all labels. Alerts that are gone are
    /// left out.
    #[must_use]
    pub fn ordered(
        &self,
        alerts: &[Fingerprint],
        max: usize,
        is_wanted: impl Fn(&AlertRef<'_>) -> bool,
    ) -> Vec<Fingerprint> {
        // Two labels decide between most alerts; all are copied only of the others.
        let mut ranks = SortKeys::with_capacity(alerts.len());
        self.each(alerts, |alert| {
            if is_wanted(&alert) {
                ranks.push(alert.fingerprint(), |key| alert.push_rank(key));
            }
        });
        let mut ordered = Vec::with_capacity(ranks.len().min(max));
        for equal in ranks.first(max) {
            if equal.len() == 1 {
                ordered.extend(equal);
            } else if ordered.len() < max {
                let mut labels = SortKeys::with_capacity(equal.len());
                self.each(&Vec::from_iter(equal), |alert| {
                    labels.push(alert.fingerprint(), |key| order::push_labels(key, alert.labels()));
                });
                ordered.extend(labels.first(max - ordered.len()).flatten());
            }
        }
        ordered.truncate(max);
        ordered
    }

    /// The alert that would inhibit an alert with these labels.
    pub(in crate::engine) fn inhibitor_of(
        &self,
        labels: &dyn Lookup,
        now: Timestamp,
        coverage: &IngestCoverage,
    ) -> Option<Fingerprint> {
        let (_, source) = self.slots.lock().inhibitor.rule_and_source(labels, now, coverage)?;

        Some(source)
    }

    /// Reads every record.
    pub fn scan(&self, read: impl FnMut(AlertRef<'_>)) {
        self.scan_having(&[], read);
    }

    /// As [`AlertTable::scan`], only alerts with all of these labels, whose values are not empty.
    pub(in crate::engine) fn scan_having(
        &self,
        labels: &[(&str, &str)],
        mut read: impl FnMut(AlertRef<'_>),
    ) {
        for chunk in 0.. {
            if !self.slots.lock().read_chunk(chunk, labels, &mut read) {
                return;
            }
            host::progress();
        }
    }

    /// Changes with every alert, but not with a post that only prolongs one.
    pub(in crate::engine) fn version(&self) -> u64 {
        self.slots.lock().version()
    }

    /// The last post of any alert before that moment.
    pub(in crate::engine) fn last_update(&self, before: Timestamp) -> Option<Timestamp> {
        let mut last = None;
        self.scan(|alert| {
            last = last.max(Some(alert.times().updated_at).filter(|at| *at < before));
        });
        last
    }

    /// Replaces the rules of inhibition. The old ones hold until the new ones know all alerts.
    pub(in crate::engine) fn set_rules(&self, rules: Vec<Rule>) {
        if self.slots.lock().inhibitor.rules() == rules {
            return;
        }
        self.slots.lock().next_inhibitor = Some(Inhibitor::new(rules));
        let former = (0..).find_map(|chunk| self.slots.lock().fill_next_inhibitor(chunk));
        // Without the lock: it may hold every alert.
        drop(former);
    }

    /// Sets how many alerts may have the same alertname, those in the table included; 0 is no limit. Called before the first post.
    pub(in crate::engine) fn set_limit(&self, most: usize) {
        let mut limit = NameLimit::new(most);
        let mut slots = self.slots.lock();
        for alert in slots.live() {
            limit.track(&alert, alert.fingerprint(), alert.times().ends_at);
        }
        slots.limit = limit;
    }

    /// Sets the limits of all alerts, and counts the stored ones anew.
    pub(in crate::engine) fn set_quotas(&self, max: usize, max_bytes: usize, teams: LoadedTeams) {
        let teams = Arc::new(teams);
        let mut quotas =
            AlertQuotas { count: Quota::new(max), bytes: Quota::new(max_bytes), teams };
        let mut slots = self.slots.lock();

        quotas.bytes.withhold(slots.quotas.bytes.usage().withheld);
        for alert in slots.live() {
            quotas.resize(&alert, 0, alert.slot.charged_bytes as usize);
        }
        slots.quotas = quotas;
    }

    /// Charges a changed alert for at least `bytes` until it joins its groups.
    pub(in crate::engine) fn reserve(&self, alert: Fingerprint, bytes: usize) {
        self.slots.lock().reserve(alert, bytes);
    }

    /// Uses the quotas under the table's lock.
    pub(in crate::engine) fn with_quotas<R>(&self, work: impl FnOnce(&mut AlertQuotas) -> R) -> R {
        work(&mut self.slots.lock().quotas)
    }

    /// Whether the limit of its name lets a posted alert in.
    pub(in crate::engine) fn admits(
        &self,
        alertname: &str,
        alert: Fingerprint,
        now: Timestamp,
    ) -> bool {
        self.slots.lock().limit.admits(alertname, alert, now)
    }

    /// Writes an alert of this node: its record goes to the disk and to the peers, itself into the table. The record
    /// outlives the alert by `keep`.
    pub(in crate::engine) fn write(
        &self,
        writer: &mut Writer<'_>,
        fingerprint: Fingerprint,
        alert: &Alert,
        keep: Duration,
    ) {
        let (draft, now) = (draft(fingerprint, alert, keep), writer.moment());
        writer.put_decoded(draft, now, |record| {
            let only_prolonged =
                self.slots.lock().store(fingerprint, record, AlertParts::of(alert));
            self.stored(only_prolonged);
        });
    }

    /// As [`AlertTable::write`], for a post without news. Any other write since the stored record
    /// wins, also one that has not arrived here.
    pub(in crate::engine) fn write_resend(
        &self,
        writer: &mut Writer<'_>,
        fingerprint: Fingerprint,
        alert: &Alert,
        keep: Duration,
    ) {
        let known = self.with(fingerprint, |stored| stored.stamp());
        writer.put_after(draft(fingerprint, alert, keep), known);
    }

    /// Takes up to `max` of the alerts whose missed outage is due for a verdict.
    pub(in crate::engine) fn take_missed_outages(
        &self,
        now: Timestamp,
        max: usize,
    ) -> Vec<Fingerprint> {
        let waiting = &mut self.slots.lock().missed_outages;
        let next = || {
            waiting.first().filter(|(due, _)| *due <= now)?;
            waiting.pop_first().map(|(_, alert)| alert)
        };

        std::iter::from_fn(next).take(max).collect()
    }

    pub(in crate::engine) fn postpone_missed_outage(&self, alert: Fingerprint, until: Timestamp) {
        self.slots.lock().missed_outages.insert((until, alert));
    }

    /// Moves a missed outage to its last stage. Any other write since wins.
    pub(in crate::engine) fn write_verdict(
        &self,
        writer: &mut Writer<'_>,
        alert: Fingerprint,
        outage: MissedOutage,
        stage: Stage,
    ) {
        let changed = self.with(alert, |stored| {
            let mut parts = stored.parts();
            let kept = &mut parts.times.continuity.missed_outage;
            *kept = kept.filter(|kept| *kept == outage)?.judged(stage);

            let draft = Draft {
                kind: kind::ALERT,
                key: body::copy(&alert.0.to_be_bytes()),
                rank: 0,
                expires_at_ms: stored.slot.expires_at_ms,
                body: parts.encode(),
            };
            Some((draft, stored.stamp()))
        });

        if let Some((draft, stamp)) = changed.flatten() {
            writer.put_after(draft, Some(stamp));
        }
    }

    /// Wakes the loop unless an alert was only prolonged.
    fn stored(&self, only_prolonged: bool) {
        if !only_prolonged {
            self.changed.notify_one();
        }
    }

    /// Waits until [`AlertTable::take_changed`] has something.
    pub(in crate::engine) async fn wait_changed(&self) {
        self.changed.notified().await;
    }

    /// How many alerts are on the list of changed ones.
    pub(in crate::engine) fn changed_len(&self) -> usize {
        self.slots.lock().changed_len()
    }

    /// Takes up to `max` alerts off the list of changed ones, the oldest first. `join` puts an
    /// alert into all its groups.
    pub(in crate::engine) fn take_changed(
        &self,
        max: usize,
        join: impl FnMut(&AlertRef<'_>) -> Placement,
    ) {
        let mut slots = self.slots.lock();
        slots.take_changed(max, join);
        if slots.changed_len() != 0 {
            self.changed.notify_one();
        }
    }

    /// Puts every alert into new groups, by `join` as in [`AlertTable::take_changed`]. What changes meanwhile is on the list again.
    pub(in crate::engine) fn regroup(&self, mut join: impl FnMut(&AlertRef<'_>) -> Placement) {
        let chunks = self.slots.lock().forget_groups();
        for chunk in 0..chunks {
            self.slots.lock().regroup_chunk(chunk, &mut join);
        }
    }

    /// Puts an alert on the list of changed ones, so that it joins its groups again.
    pub(in crate::engine) fn rejoin(&self, alert: Fingerprint) {
        self.slots.lock().rejoin(alert);
        self.changed.notify_one();
    }

    /// Notes that a group holds an alert which does not belong to it.
    pub(in crate::engine) fn hold(&self, alert: Fingerprint) {
        self.slots.lock().hold(alert);
    }

    /// Notes that a group has let an ended alert go, which settles its end. Refused if it no longer
    /// has that end (`None`: the record is gone).
    pub(in crate::engine) fn ungroup(
        &self,
        alert: Fingerprint,
        ends_at: Option<Timestamp>,
    ) -> bool {
        self.slots.lock().ungroup(alert, ends_at)
    }

    /// Settles the ends of those alerts for which `is_settled` says so; see [`tocsin_core::alert::Times::settled`].
    pub(in crate::engine) fn settle_ends(
        &self,
        alerts: &[Fingerprint],
        mut is_settled: impl FnMut(&AlertRef<'_>) -> bool,
    ) {
        for few in alerts.chunks(READ_TOGETHER) {
            self.slots.lock().settle_ends(few, &mut is_settled);
        }
    }

    /// The alerts whose records have expired since the last call.
    pub(in crate::engine) fn take_expired(&self, now: Timestamp) -> Vec<Fingerprint> {
        self.slots.lock().take_expired(now)
    }
}

impl Table for AlertTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.slots.lock().stamp(fingerprint(key).ok()?)
    }

    fn put(&self, record: &Record, _local: bool) -> Result<(), Malformed> {
        let fingerprint = fingerprint(&record.key)?;
        let is_clock_trusted = self.is_clock_trusted.load(Ordering::Relaxed);
        let latest = if is_clock_trusted { self.clock.now() } else { Timestamp::MAX };

        // Whatever the clock of another node says.
        let received = |times: Times| Times { received_at: times.received_at.min(latest), ..times };
        let read_times = |bytes: &[u8]| alert_body::decode_times(bytes).ok().map(received);
        let known = self.slots.lock().store_known(fingerprint, record, read_times);
        let only_prolonged = match known {
            Some(only_prolonged) => only_prolonged,
            None => {
                let mut alert = AlertParts::decode(&record.body)?;
                if Fingerprint::of(alert.labels.iter().copied()) != fingerprint {
                    return Err(Malformed(
                        "the alert's labels do not match the record's key".to_owned(),
                    ));
                }
                alert.times = received(alert.times);
                self.slots.lock().store(fingerprint, record, alert.iterated())
            }
        };
        self.stored(only_prolonged);
        Ok(())
    }

    /// See [`post::reconcile`].
    fn join(&self, record: &Record) -> Option<Bytes> {
        let other_times = alert_body::times_of(&record.body)?;
        let reconcile = |stored: AlertRef<'_>| {
            let (own_version, (version, times)) = match stored.stamp() < record.stamp {
                true => (Version::Earlier, post::reconcile(&other_times, &stored.times())?),
                false => (Version::Later, post::reconcile(&stored.times(), &other_times)?),
            };
            if version == own_version {
                return Some(AlertParts { times, ..stored.parts() }.encode());
            }

            let other = AlertParts { times, ..AlertParts::decode(&record.body).ok()? };
            Some(other.iterated().encode())
        };

        self.with(fingerprint(&record.key).ok()?, reconcile)?
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.slots.lock().record(fingerprint(key).ok()?)
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.scan(|AlertRef { slot, .. }| {
            visit(&slot.fingerprint.0.to_be_bytes(), slot.stamp, slot.expires_at_ms);
        });
    }

    /// An alert that receivers still believe to fire is kept until its end has been notified.
    fn kept_until(&self, record: &Record, now_ms: i64) -> Option<i64> {
        let alert = AlertParts::decode(&record.body).ok()?;
        let unresolved =
            self.unresolved.get_or_init(|| &self.notified.unresolved() | &self.ledgers.needed());
        let keep = i64::try_from(TOMBSTONE_MIN.as_millis()).unwrap_or(i64::MAX);
        unresolved.contains(&hash_xx(alert.labels)).then(|| now_ms.saturating_add(keep))
    }

    fn fixed_len(&self, body: &[u8]) -> Option<usize> {
        alert_body::fixed_len(body)
    }

    /// Expired alerts that a group still holds: not every receiver has been notified of their end.
    fn remains(&self, visit: &mut dyn FnMut(Record)) {
        let remains = self.slots.lock().expired_in_groups();
        remains.into_iter().for_each(visit);
    }

    fn remove(&self, key: &[u8]) {
        if let Ok(alert) = fingerprint(key) {
            self.slots.lock().remove(alert);
        }
    }
}

/// How long the record of a resolved alert is kept.
pub(in crate::engine) fn tombstone(
    largest_group_interval: Duration,
    retention: Duration,
) -> Duration {
    TOMBSTONE_MIN.max(largest_group_interval * 2).min(retention)
}

fn fingerprint(key: &[u8]) -> Result<Fingerprint, Malformed> {
    let bytes = key.try_into().map_err(|_| Malformed("key is not a fingerprint".to_owned()))?;
    Ok(Fingerprint(u64::from_be_bytes(bytes)))
}

fn draft(fingerprint: Fingerprint, alert: &Alert, keep: Duration) -> Draft {
    let expires_at = time::add(alert.times.ends_at.max(alert.times.updated_at), keep);
    Draft {
        kind: kind::ALERT,
        key: body::copy(&fingerprint.0.to_be_bytes()),
        rank: 0,
        expires_at_ms: expires_at.as_millisecond(),
        body: AlertParts::of(alert).encode(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::Tables;
    use tocsin_core::alert::EndKind;
    use tocsin_core::label::Labels;
    use tocsin_core::matcher::{Mode, parse_matchers};
    use tocsin_core::time::{Offset, Offsets};
    use tocsin_service::clock::SystemClock;

    const SECOND: i64 = 1;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + second).unwrap()
    }

    fn alert(labels: &[(&str, &str)], ends: i64) -> Alert {
        Alert {
            labels: Labels::new(labels.iter().copied()),
            annotations: Labels::new([("summary", "it is down")]),
            generator_url: "http://p/graph".into(),
            times: Times {
                offsets: Offsets { start: Offset::of_minutes(120), end: Offset::of_minutes(-210) },
                ..Times::new(at(0), at(ends), EndKind::ValidUntil, at(1))
            },
        }
    }

    fn ending(alert: &Alert, ends: i64, end_kind: EndKind) -> Alert {
        Alert { times: Times { ends_at: at(ends), end_kind, ..alert.times }, ..alert.clone() }
    }

    fn prolonged(alert: &Alert, ends: i64) -> Alert {
        ending(alert, ends, EndKind::ValidUntil)
    }

    fn in_groups(new_groups: u16) -> Placement {
        Placement { new_groups, bytes: None }
    }

    struct Fixture {
        alerts: Arc<AlertTable>,
        hlc: u64,
    }

    impl Fixture {
        fn new() -> Self {
            let clock: Arc<dyn Clock> = Arc::new(SystemClock);
            Self { alerts: Tables::new(&clock, &crate::Options::default()).alerts, hlc: 0 }
        }

        /// Puts an alert as a peer's record.
        fn put(&mut self, alert: &Alert) -> Fingerprint {
            self.hlc += 1;
            let fingerprint = alert.labels.fingerprint();
            let body = AlertParts::of(alert).encode();
            let record = Record {
                kind: kind::ALERT,
                key: fingerprint.0.to_be_bytes().to_vec().into(),
                stamp: Stamp { rank: 0, hlc: self.hlc, node: 1 },
                expires_at_ms: 1,
                body,
            };
            self.alerts.put(&record, false).unwrap();
            assert_eq!(self.alerts.read(&record.key).as_ref(), Some(&record));
            fingerprint
        }

        /// The alerts that the loop sees as changed; each of them joins one group.
        fn changed(&self) -> Vec<Fingerprint> {
            let mut changed = Vec::new();
            self.alerts.take_changed(100, |alert| {
                changed.push(alert.fingerprint());
                in_groups(1)
            });
            changed
        }

        fn end(&self, alert: Fingerprint) -> Option<Timestamp> {
            self.alerts.with(alert, |alert| alert.times().ends_at)
        }
    }

    #[test]
    fn a_record_comes_back_byte_for_byte() {
        let mut table = Fixture::new();
        let down = alert(&[("alertname", "Down"), ("instance", "a")], 300);
        let fingerprint = table.put(&down);
        let seen = table.alerts.with(fingerprint, |seen| {
            (
                Labels::new(seen.labels()) == down.labels,
                Labels::new(seen.annotations()) == down.annotations,
                seen.generator_url() == "http://p/graph",
                seen.times() == down.times,
            )
        });
        assert_eq!(seen, Some((true, true, true, true)));
    }

    #[test]
    fn a_prolonged_alert_is_not_listed_once_all_groups_hold_it() {
        let mut table = Fixture::new();
        let down = alert(&[("alertname", "Down")], 300);
        let fingerprint = table.put(&down);
        table.put(&prolonged(&down, 310));
        assert_eq!(table.changed(), [fingerprint], "two changes are one entry");
        table.put(&prolonged(&down, 320));
        assert_eq!(table.changed(), []);
        let text = Labels::new([("summary", "it is still down")]);
        table.put(&Alert { annotations: text, ..prolonged(&down, 330) });
        assert_eq!(table.changed(), [fingerprint]);
        table.put(&ending(&down, 5, EndKind::RESOLVED));
        assert_eq!(table.changed(), [fingerprint]);
        let seen = table.end(fingerprint);
        assert!(table.alerts.ungroup(fingerprint, seen));
        table.put(&prolonged(&down, 340));
        assert_eq!(table.changed(), [fingerprint], "a group no longer holds it");
    }

    #[test]
    fn an_alert_that_has_changed_stays_in_its_group() {
        let mut table = Fixture::new();
        let down = alert(&[("alertname", "Down")], 300);
        let fingerprint = table.put(&down);
        let seen = table.end(fingerprint);
        table.put(&prolonged(&down, 310));
        assert!(!table.alerts.ungroup(fingerprint, seen));
        let seen = table.end(fingerprint);
        assert!(table.alerts.ungroup(fingerprint, seen));
    }

    #[test]
    fn a_settled_end_stands_until_the_next_post() {
        let mut table = Fixture::new();
        let down = alert(&[("alertname", "Down")], 300);
        let fingerprint = table.put(&down);
        let is_settled = |table: &Fixture| {
            let times = table.alerts.with(fingerprint, |alert| alert.times());
            times.unwrap().settled
        };
        table.alerts.settle_ends(&[fingerprint], |_| false);
        assert!(!is_settled(&table));
        table.alerts.settle_ends(&[fingerprint], |_| true);
        assert!(is_settled(&table));
        let seen = table.end(fingerprint);
        table.put(&prolonged(&down, 310));
        assert!(!is_settled(&table));
        assert!(!table.alerts.ungroup(fingerprint, seen) && !is_settled(&table));
        let seen = table.end(fingerprint);
        assert!(table.alerts.ungroup(fingerprint, seen) && is_settled(&table));
    }

    #[test]
    fn an_expired_alert_stays_as_long_as_a_group_holds_it() {
        let mut table = Fixture::new();
        let fingerprint = table.put(&alert(&[("alertname", "Down")], 300));
        let lonely = table.put(&alert(&[("alertname", "Lonely")], 300));
        table
            .alerts
            .take_changed(100, |alert| in_groups((alert.fingerprint() == fingerprint).into()));
        for gone in [fingerprint, lonely] {
            table.alerts.remove(&gone.0.to_be_bytes());
            assert_eq!(table.alerts.read(&gone.0.to_be_bytes()), None);
        }
        assert_eq!(table.alerts.len(), 0);
        assert!(table.end(fingerprint).is_some(), "its end is not notified yet");
        let remains = || {
            let mut keys = Vec::new();
            table.alerts.remains(&mut |record| keys.push(record.key.to_vec()));
            keys
        };
        assert_eq!(remains(), [&fingerprint.0.to_be_bytes()[..]], "the disk keeps it");
        assert!(table.end(lonely).is_none());
        table.alerts.regroup(|_| in_groups(1));
        assert!(table.end(fingerprint).is_some(), "nor after a reload");
        let seen = table.end(fingerprint);
        assert!(table.alerts.ungroup(fingerprint, seen));
        assert!(table.end(fingerprint).is_none() && remains().is_empty());
        let again = table.put(&alert(&[("alertname", "Next")], 300 * SECOND));
        assert!(table.end(again).is_some(), "its place is used again");
    }

    #[test]
    fn an_alert_that_expires_on_the_list_of_changed_ones_joins_no_group_and_is_freed() {
        let mut table = Fixture::new();
        let fingerprint = table.put(&alert(&[("alertname", "Down")], 300));
        table.alerts.remove(&fingerprint.0.to_be_bytes());
        assert_eq!((table.changed(), table.end(fingerprint)), (vec![], None));
    }

    proptest::proptest! {
        #[test]
        fn alerts_are_ordered_by_job_and_instance(
            sets in proptest::collection::vec(
                proptest::collection::btree_map("a|ab|b|instance|job", "[\0x\u{10ffff}]{1,2}", 1..5), 1..12)
        ) {
            let mut table = Fixture::new();
            let mut sets: Vec<_> = sets.into_iter().map(Labels::new).collect();
            let members: Vec<_> = sets
                .iter()
                .map(|labels| table.put(&Alert { labels: labels.clone(), ..alert(&[("a", "b")], 300) }))
                .collect();
            let mut seen = Vec::new();
            table.alerts.each_ordered(&members, |alert| seen.push(Labels::new(alert.labels())));
            let lead = |set: &Labels| ["job", "instance"].map(|name| (!set.has(name), set.get(name).to_owned()));
            sets.sort_by(|a, b| lead(a).cmp(&lead(b)).then_with(|| a.order(b)));
            proptest::prop_assert_eq!(&seen, &sets);
            for max in 0..=sets.len() {
                let first = sets[..max].iter().map(Labels::fingerprint);
                proptest::prop_assert_eq!(table.alerts.ordered(&members, max, |_| true), Vec::from_iter(first));
                let wanted = sets.iter().filter(|set| set.has("a")).take(max).map(Labels::fingerprint);
                let found = table.alerts.ordered(&members, max, |alert| !alert.label("a").is_empty());
                proptest::prop_assert_eq!(found, Vec::from_iter(wanted));
            }
        }
    }

    #[test]
    fn a_reader_of_many_alerts_lets_others_have_the_lock() {
        let mut table = Fixture::new();
        let many = vec![table.put(&alert(&[("alertname", "Down")], 300)); 100 * READ_TOGETHER];
        let mut was_let_in = false;
        std::thread::scope(|threads| {
            let mut other = None;
            table.alerts.each(&many, |_| {
                was_let_in =
                    other.get_or_insert_with(|| threads.spawn(|| table.alerts.len())).is_finished();
                if !was_let_in {
                    std::thread::park_timeout(Duration::from_millis(1));
                }
            });
        });
        assert!(was_let_in);
    }

    #[test]
    fn a_record_of_other_labels_is_refused() {
        let table = Fixture::new();
        let body = AlertParts::of(&alert(&[("a", "b")], 300)).encode();
        let record = Record {
            kind: kind::ALERT,
            key: vec![0; 8].into(),
            stamp: Stamp::default(),
            expires_at_ms: 1,
            body,
        };
        assert!(table.alerts.put(&record, false).is_err());
        assert!(table.alerts.put(&Record { key: vec![0; 3].into(), ..record }, false).is_err());
    }

    #[test]
    fn new_rules_hear_of_what_changes_while_they_are_filled() {
        let mut table = Fixture::new();
        let source = |host, ends| alert(&[("alertname", "Down"), ("host", host)], ends);
        let hosts = ["stays", "ends", "expires", "comes"];
        let targets = hosts.map(|host| table.put(&alert(&[("host", host)], 300)));
        let [stays, _, expires] = [0, 1, 2].map(|at| table.put(&source(hosts[at], 300)));
        let alerts = Arc::clone(&table.alerts);
        let (last_post, grace) = (at(100), Duration::ZERO);
        let coverage = IngestCoverage {
            is_partitioned: false,
            alone: false,
            last_post,
            ingest_gap: None,
            grace,
        };
        let sources = || {
            let source = |alert: AlertRef<'_>| alert.inhibited_by(at(100), &coverage);
            targets.map(|target| alerts.with(target, source).unwrap())
        };
        let down = parse_matchers("alertname=Down", Mode::Utf8).unwrap().value;
        let rule = Rule { source: down, equal: vec!["host".into()], ..Rule::default() };
        alerts.slots.lock().next_inhibitor = Some(Inhibitor::new(vec![rule]));
        assert!(alerts.slots.lock().fill_next_inhibitor(0).is_none());

        table.put(&ending(&source("ends", 300), 50, EndKind::RESOLVED));
        alerts.remove(&expires.0.to_be_bytes());
        let comes = table.put(&source("comes", 300));
        assert_eq!(sources(), [None; 4], "the old rules hold");

        assert!(alerts.slots.lock().fill_next_inhibitor(1).is_some());
        assert_eq!(sources(), [Some(stays), None, None, Some(comes)]);
    }
}
