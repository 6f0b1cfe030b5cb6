//! The engine's counters, registered for `/metrics` from the start.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::ledger::DropCause;
use tocsin_core::mute::Suppression;
use tocsin_service::metrics::{
    Counter, DEFAULT_SECONDS, Family, Gauge, Histogram, Registry, Summary,
};
use tokio::time::Instant;

use crate::client::FailureReason;
use crate::engine::tables::silences::SilenceTable;
use crate::notify::{KINDS, WarningKind};
use crate::options::Features;

/// The API through which alerts were posted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ApiVersion {
    /// `/api/v1`.
    V1,
    /// `/api/v2`.
    V2,
}

/// The engine's counters.
pub(crate) struct EngineCounters {
    /// By version; firing, resolved.
    received: [[Arc<Counter>; 2]; 2],
    invalid: [Arc<Counter>; 2],
    limited: Arc<Family<Counter>>,
    limited_by_name: bool,
    /// In the order of [`Suppression::ALL`].
    suppressed: [Arc<Counter>; Suppression::ALL.len()],
    integrations: IntegrationFamilies,
    log_query_time: QueryCounts,
    log_misses: Arc<Counter>,
    pub(in crate::engine) silence_query_time: QueryCounts,
    silences_scanned: Arc<Counter>,
    silences_skipped: Arc<Counter>,
    /// Posted alerts that were stored: what upstream writes to those who follow the alerts.
    pub(in crate::engine) stored: Arc<Counter>,
    snapshots: SnapshotCounts,
    reload: ReloadResult,
    processing: Arc<Summary>,
    takeovers: Arc<Family<Counter>>,
    dropped: Arc<Family<Counter>>,
    warnings: Arc<Family<Counter>>,
    fallbacks: Arc<Family<Counter>>,
}

impl EngineCounters {
    pub(crate) fn new(registry: &Registry, features: Features, silences: &SilenceTable) -> Self {
        let dropped = registry.counters(
            "tocsin_notify_dropped_total",
            "Alerts whose notification to an integration was given up, by cause.",
            &["cause"],
        );
        for cause in DropCause::ALL {
            dropped.with(&[cause.label()]).add(0);
        }

        let warnings = registry.counters(
            "tocsin_notification_warnings_total",
            "Notifications that were sent, but not as configured, by reason.",
            &["reason"],
        );
        for kind in WarningKind::ALL {
            warnings.with(&[kind.label()]).add(0);
        }

        let received = registry.counters(
            "alertmanager_alerts_received_total",
            "The total number of received alerts.",
            &["status", "version"],
        );
        let invalid = registry.counters(
            "alertmanager_alerts_invalid_total",
            "The total number of received alerts that were invalid.",
            &["version"],
        );
        let limited_by_name = features.alert_names_in_metrics;
        let limited = registry.counters(
            "alertmanager_alerts_limited_total",
            "Total number of alerts that were dropped due to per alert name limit",
            if limited_by_name { &["alertname"] } else { &[] },
        );
        if !limited_by_name {
            limited.with(&[]);
        }
        let suppressed = registry.counters(
            "alertmanager_notifications_suppressed_total",
            "The total number of notifications suppressed for being silenced, inhibited, \
             outside of active time intervals or within muted time intervals.",
            &["reason"],
        );
        let uncompiled = registry.counters(
            "alertmanager_silences_matcher_compile_errors_total",
            "How many silence matcher compilations failed.",
            &["stage"],
        );
        for (stage, counter) in ["index", "load_snapshot"].into_iter().zip(silences.uncompiled()) {
            uncompiled.share(&[stage], counter);
        }
        let writes = registry.counters(
            "alertmanager_alerts_subscriber_channel_writes_total",
            "Number of times alerts were written to subscriber channels.",
            &["subscriber"],
        );
        let stored = writes.with(&["dispatcher"]);
        writes.share(&["inhibitor"], &stored);
        let versions = ["v1", "v2"];
        Self {
            received: versions.map(|version| {
                ["firing", "resolved"].map(|status| received.with(&[status, version]))
            }),
            invalid: versions.map(|version| invalid.with(&[version])),
            limited,
            limited_by_name,
            suppressed: Suppression::ALL.map(|why| suppressed.with(&[why.as_str()])),
            integrations: IntegrationFamilies::new(registry, features.receiver_name_in_metrics),
            log_query_time: QueryCounts::new(
                registry,
                ("nflog", "notification log"),
                "Number of notification log queries were received.",
            ),
            log_misses: registry.counter(
                "alertmanager_nflog_query_errors_total",
                "Number notification log received queries that failed.",
            ),
            silence_query_time: QueryCounts::new(
                registry,
                ("silences", "silence"),
                "How many silence queries were received.",
            ),
            silences_scanned: registry.counter(
                "alertmanager_silences_query_silences_scanned_total",
                "How many silences were scanned during query evaluation.",
            ),
            silences_skipped: registry.counter(
                "alertmanager_silences_query_silences_skipped_total",
                "How many silences were skipped during query evaluation.",
            ),
            stored,
            snapshots: SnapshotCounts::new(registry),
            reload: ReloadResult::new(registry),
            processing: registry
                .summaries(
                    "alertmanager_dispatcher_alert_processing_duration_seconds",
                    "Summary of latencies for the processing of alerts.",
                    &[],
                )
                .with(&[]),
            dropped,
            warnings,
            fallbacks: registry.counters(
                "tocsin_notify_fallbacks_total",
                "Firing notifications that a fallback accepted in place of a failing receiver.",
                &["receiver", "fallback"],
            ),
            takeovers: registry.counters(
                "tocsin_notify_takeovers_total",
                "Notifications sent in place of another node, by why.",
                &["why"],
            ),
        }
    }

    pub(in crate::engine) fn received(&self, version: ApiVersion, fires: bool) {
        self.received[version as usize][usize::from(!fires)].inc();
    }

    pub(in crate::engine) fn invalid(&self, version: ApiVersion) {
        self.invalid[version as usize].inc();
    }

    pub(in crate::engine) fn limited(&self, alertname: &str) {
        let labels: &[&str] = if self.limited_by_name { &[alertname] } else { &[] };
        self.limited.with(labels).inc();
    }

    pub(in crate::engine) fn suppressed(&self, why: Suppression, alerts: usize) {
        if let Some(place) = Suppression::ALL.iter().position(|other| *other == why) {
            self.suppressed[place].add(alerts as u64);
        }
    }

    pub(in crate::engine) fn snapshot(&self, took: Duration, sizes: Option<&[u64; 2]>) {
        self.snapshots.rounds.inc();
        self.snapshots.time.observe(took.as_secs_f64());
        match sizes {
            Some(sizes) => {
                for (gauge, size) in self.snapshots.bytes.iter().zip(sizes) {
                    #[expect(clippy::cast_precision_loss, reason = "files are smaller")]
                    gauge.set(*size as f64);
                }
            }
            None => self.snapshots.errors.inc(),
        }
    }

    /// Asks the notification log.
    pub(in crate::engine) fn log_query<T>(
        &self,
        query: impl FnOnce() -> T,
        is_found: impl Fn(&T) -> bool,
    ) -> T {
        let found = self.log_query_time.of(query);
        if !is_found(&found) {
            self.log_misses.inc();
        }
        found
    }

    /// Asks for silences: what `wanted` leaves of `all`.
    pub(in crate::engine) fn silence_query<T>(
        &self,
        all: impl FnOnce() -> Vec<T>,
        wanted: impl FnMut(&T) -> bool,
    ) -> Vec<T> {
        self.silence_query_time.of(|| {
            let mut found = all();
            let scanned = found.len();
            found.retain(wanted);
            self.silences_scanned.add(scanned as u64);
            self.silences_skipped.add((scanned - found.len()) as u64);
            found
        })
    }

    pub(in crate::engine) fn dropped(&self, cause: DropCause, alerts: u32) {
        self.dropped.with(&[cause.label()]).add(alerts.into());
    }

    pub(in crate::engine) fn fallbacks(&self, receiver: &str, fallback: &str) -> Arc<Counter> {
        self.fallbacks.with(&[receiver, fallback])
    }

    pub(in crate::engine) fn warning(&self, kind: WarningKind) {
        self.warnings.with(&[kind.label()]).inc();
    }

    pub(in crate::engine) fn takeover(&self, why: &'static str) {
        self.takeovers.with(&[why]).inc();
    }

    pub(in crate::engine) fn reloaded(&self, at: Timestamp) {
        self.reload.succeeded_at.set(at.as_duration().as_secs_f64());
        self.reload.successful.set(1.0);
    }

    pub(in crate::engine) fn reload_failed(&self) {
        self.reload.successful.set(0.0);
    }

    /// When a reload succeeded last.
    pub(in crate::engine) fn reloaded_at(&self) -> Option<Timestamp> {
        #[expect(clippy::cast_possible_truncation, reason = "seconds since 1970")]
        Timestamp::from_second(self.reload.succeeded_at.get() as i64).ok()
    }

    pub(in crate::engine) fn processed(&self, took: Duration) {
        self.processing.observe(took.as_secs_f64());
    }

    /// The counters of an integration.
    pub(in crate::engine) fn integration(
        &self,
        kind: &'static str,
        receiver: &str,
    ) -> Arc<IntegrationMetrics> {
        self.integrations.of(kind, receiver)
    }

    /// Integrations with their receivers, as configured from now on: metrics that name receivers show no others.
    pub(crate) fn configured(&self, integrations: &BTreeSet<(&'static str, &str)>) {
        self.integrations.configured(integrations);
    }

    /// Alerts received and notifications delivered since the start.
    pub(in crate::engine) fn throughput(&self) -> [u64; 2] {
        let received = self.received.iter().flatten().map(|counter| counter.get()).sum();
        [received, self.integrations.delivered.get()]
    }

    /// Notifications begun for a receiver, and those of them that were given up.
    pub(in crate::engine) fn notifications(&self, receiver: &str) -> [u64; 2] {
        let known = self.integrations.known.lock();
        let own = known.iter().filter(|((_, name), _)| **name == *receiver);
        own.fold([0, 0], |[begun, failed], (_, one)| {
            [begun + one.own_begun.get(), failed + one.own_failed.get()]
        })
    }
}

/// Queries and their time.
pub(in crate::engine) struct QueryCounts {
    count: Arc<Counter>,
    time: Arc<Histogram>,
}

impl QueryCounts {
    fn new(registry: &Registry, (part, what): (&str, &str), help: &str) -> Self {
        let name = format!("alertmanager_{part}_query_duration_seconds");
        let time_help = format!("Duration of {what} query evaluation.");
        Self {
            count: registry.counter(&format!("alertmanager_{part}_queries_total"), help),
            time: registry.native_histograms(&name, &time_help, &[], DEFAULT_SECONDS).with(&[]),
        }
    }

    /// Counts and times one query.
    pub(in crate::engine) fn of<T>(&self, query: impl FnOnce() -> T) -> T {
        let begun = Instant::now();
        let found = query();
        self.count.inc();
        self.time.observe(begun.elapsed().as_secs_f64());
        found
    }
}

/// The files for Alertmanager, `silences` and `nflog`. Both are written in one round, which counts for each of them.
struct SnapshotCounts {
    rounds: Arc<Counter>,
    errors: Arc<Counter>,
    time: Arc<Summary>,
    bytes: [Arc<Gauge>; 2],
}

impl SnapshotCounts {
    fn new(registry: &Registry) -> Self {
        let (rounds, errors, time) = Default::default();
        let bytes = [("silences", "silence"), ("nflog", "notification log")].map(|(part, what)| {
            let name = |rest: &str| format!("alertmanager_{part}_{rest}");
            let executed = format!("How many maintenances were executed for the {what}s");
            registry
                .counters(&name("maintenance_total"), &format!("{executed}."), &[])
                .share(&[], &rounds);
            registry
                .counters(
                    &name("maintenance_errors_total"),
                    &format!("{executed} that failed."),
                    &[],
                )
                .share(&[], &errors);
            let help = format!("Duration of the last {what} snapshot.");
            registry.summaries(&name("snapshot_duration_seconds"), &help, &[]).share(&[], &time);
            let help = format!("Size of the last {what} snapshot in bytes.");
            registry.gauge(&name("snapshot_size_bytes"), &help)
        });
        Self { rounds, errors, time, bytes }
    }
}

/// How the last reload went.
struct ReloadResult {
    successful: Arc<Gauge>,
    succeeded_at: Arc<Gauge>,
}

impl ReloadResult {
    fn new(registry: &Registry) -> Self {
        Self {
            successful: registry.gauge(
                "alertmanager_config_last_reload_successful",
                "Whether the last configuration reload attempt was successful.",
            ),
            succeeded_at: registry.gauge(
                "alertmanager_config_last_reload_success_timestamp_seconds",
                "Timestamp of the last successful configuration reload.",
            ),
        }
    }
}

/// What the integrations of all receivers have done.
struct IntegrationFamilies {
    /// Successful attempts of all integrations, for the health report.
    delivered: Arc<Counter>,
    /// Whether metrics name the receivers; else all integrations of a kind count on the same counters.
    named: bool,
    notifications: Arc<Family<Counter>>,
    failed: Arc<Family<Counter>>,
    requests: Arc<Family<Counter>>,
    requests_failed: Arc<Family<Counter>>,
    latency: Arc<Family<Histogram>>,
    /// By kind and receiver, those that are no longer configured too.
    known: Mutex<BTreeMap<KindAndReceiver, Arc<IntegrationMetrics>>>,
}

type KindAndReceiver = (&'static str, Box<str>);

/// What one integration has done.
pub(in crate::engine) struct IntegrationMetrics {
    notifications: Arc<Counter>,
    /// In the order of [`FailureReason::ALL`].
    failed: [Arc<Counter>; FailureReason::ALL.len()],
    requests: Arc<Counter>,
    requests_failed: Arc<Counter>,
    latency: Arc<Histogram>,
    /// Notifications of this receiver alone, for the pages, which always name it.
    own_begun: Counter,
    own_failed: Counter,
    /// Shared by all integrations.
    delivered: Arc<Counter>,
}

impl IntegrationFamilies {
    fn new(registry: &Registry, named: bool) -> Self {
        let labels: &[&str] =
            if named { &["integration", "receiver_name"] } else { &["integration"] };
        let all = Self {
            named,
            notifications: registry.counters(
                "alertmanager_notifications_total",
                "The total number of attempted notifications.",
                labels,
            ),
            failed: registry.counters(
                "alertmanager_notifications_failed_total",
                "The total number of failed notifications.",
                &[labels, &["reason"]].concat(),
            ),
            requests: registry.counters(
                "alertmanager_notification_requests_total",
                "The total number of attempted notification requests.",
                labels,
            ),
            requests_failed: registry.counters(
                "alertmanager_notification_requests_failed_total",
                "The total number of failed notification requests.",
                labels,
            ),
            latency: registry.native_histograms(
                "alertmanager_notification_latency_seconds",
                "The latency of notifications in seconds.",
                labels,
                &[1.0, 5.0, 10.0, 15.0, 20.0],
            ),
            known: Mutex::default(),
            delivered: Arc::default(),
        };
        if !named {
            KINDS.iter().for_each(|&kind| drop(all.with(&[kind])));
        }
        all
    }

    fn of(&self, kind: &'static str, receiver: &str) -> Arc<IntegrationMetrics> {
        let mut known = self.known.lock();
        let one = known.entry((kind, receiver.into())).or_insert_with(|| {
            let labels = [kind, receiver];
            Arc::new(self.with(if self.named { &labels } else { &labels[..1] }))
        });
        Arc::clone(one)
    }

    fn with(&self, labels: &[&str]) -> IntegrationMetrics {
        let failed = |why: FailureReason| self.failed.with(&[labels, &[why.as_str()]].concat());
        IntegrationMetrics {
            notifications: self.notifications.with(labels),
            failed: FailureReason::ALL.map(failed),
            requests: self.requests.with(labels),
            requests_failed: self.requests_failed.with(labels),
            latency: self.latency.with(labels),
            own_begun: Counter::default(),
            own_failed: Counter::default(),
            delivered: Arc::clone(&self.delivered),
        }
    }

    fn configured(&self, integrations: &BTreeSet<(&'static str, &str)>) {
        if !self.named {
            return;
        }
        for (kind, receiver) in integrations {
            // One that was gone for a while goes on where it was.
            let (one, labels) = (self.of(kind, receiver), [*kind, *receiver]);
            self.notifications.share(&labels, &one.notifications);
            for (why, counter) in FailureReason::ALL.iter().zip(&one.failed) {
                self.failed.share(&[kind, receiver, why.as_str()], counter);
            }
            self.requests.share(&labels, &one.requests);
            self.requests_failed.share(&labels, &one.requests_failed);
            self.latency.share(&labels, &one.latency);
        }
        let wanted = |labels: &[Box<str>]| integrations.contains(&(&*labels[0], &*labels[1]));
        for family in [&self.notifications, &self.failed, &self.requests, &self.requests_failed] {
            family.retain(wanted);
        }
        self.latency.retain(wanted);
    }
}

impl IntegrationMetrics {
    /// Counts a notification that begins.
    pub(in crate::engine) fn begun(&self) {
        self.notifications.inc();
        self.own_begun.inc();
    }

    /// Counts an attempt.
    pub(in crate::engine) fn attempt(&self, took: Duration, failed: bool) {
        self.requests.inc();
        self.delivered.add(u64::from(!failed));
        self.requests_failed.add(u64::from(failed));
        self.latency.observe(took.as_secs_f64());
    }

    /// Counts a notification that was given up.
    pub(in crate::engine) fn failure(&self, reason: FailureReason) {
        if let Some(place) = FailureReason::ALL.iter().position(|other| *other == reason) {
            self.failed[place].inc();
        }
        self.own_failed.inc();
    }
}
