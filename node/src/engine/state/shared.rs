//! What all parts of the engine share: the tables, the configuration in effect, the groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use jiff::Timestamp;
use tocsin_cluster::{Bag, Cluster, Need};
use tocsin_core::group::GroupKeys;
use tocsin_core::history::Attempt;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Mode;
use tocsin_core::nflog::{self, Entry, EntryKey};
use tocsin_core::notification::Notified;
use tocsin_core::route::Route;
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, warn};

use super::config::ActiveConfig;
use super::dispatch::Dispatch;
use super::inbox::LoopEvent;
use super::metrics::EngineMetrics;
use crate::engine::flush::{ActiveDeliveries, UnnotedFlushes};
use crate::engine::tables::alerts::AlertTable;
use crate::engine::tables::history::HistoryTable;
use crate::engine::tables::life::LifeTable;
use crate::engine::tables::nflog::LogTable;
use crate::engine::tables::notified::NotifiedTable;
use crate::engine::tables::reloads::ReloadTable;
use crate::engine::tables::silences::SilenceTable;
use crate::engine::tables::snapshot;
use crate::events::Recorder;
use crate::options::Options;

pub(in crate::engine) struct Shared {
    pub(in crate::engine) options: Options,
    pub(in crate::engine) clock: Arc<dyn Clock>,
    /// The start of the process, as users see it.
    pub(in crate::engine) started_at: Timestamp,
    pub(in crate::engine) started: Instant,
    /// Ends until then were notified while the node was up, in milliseconds since 1970. `i64::MIN` until the disk or a
    /// peer says more.
    pub(in crate::engine) up_until_ms: AtomicI64,
    /// The last [`Shared::sweep`], in milliseconds since 1970.
    pub(in crate::engine) swept_ms: AtomicI64,
    pub(in crate::engine) external_url: Arc<str>,
    pub(in crate::engine) alerts: Arc<AlertTable>,
    pub(in crate::engine) silences: Arc<SilenceTable>,
    pub(in crate::engine) log: Arc<LogTable>,
    pub(in crate::engine) history: Arc<HistoryTable>,
    pub(in crate::engine) notified: Arc<NotifiedTable>,
    pub(in crate::engine) lives: Arc<LifeTable>,
    /// The sources of heartbeats.
    pub(in crate::engine) heartbeats: Arc<Bag>,
    pub(in crate::engine) reloads: Arc<ReloadTable>,
    pub(in crate::engine) cluster: Arc<Cluster>,
    pub(in crate::engine) active: ArcSwap<ActiveConfig>,
    pub(in crate::engine) dispatch: Dispatch,
    pub(in crate::engine) group_keys: Arc<GroupKeys>,
    /// Whether the groups have been made.
    pub(in crate::engine) dispatching: watch::Sender<bool>,
    pub(in crate::engine) sending: ActiveDeliveries,
    pub(in crate::engine) unnoted: UnnotedFlushes,
    pub(in crate::engine) metrics: EngineMetrics,
    pub(in crate::engine) recorder: Recorder,
    pub(in crate::engine) last_post_ms: AtomicI64,
    /// One reload at a time.
    pub(in crate::engine) reloading: Semaphore,
    /// The hash of the watched files at the last reload, good or bad.
    pub(in crate::engine) files_tried: AtomicU64,
    pub(in crate::engine) inbox: mpsc::Sender<LoopEvent>,
    /// The running flushes and postponed mails.
    pub(in crate::engine) tasks: TaskTracker,
    /// Ends all deliveries.
    pub(in crate::engine) stop: CancellationToken,
}

impl Shared {
    pub(in crate::engine) fn matcher_mode(&self) -> Mode {
        if self.options.features.classic_mode {
            Mode::Classic
        } else if self.options.features.utf8_strict_mode {
            Mode::Utf8
        } else {
            Mode::Fallback
        }
    }

    /// Whether the limit of stored alerts is reached.
    pub(in crate::engine) fn is_full(&self) -> bool {
        let max = self.options.alerts_max;
        max != 0 && max <= self.alerts.len()
    }

    /// Whether the limit of alerts with the same alertname lets this one in; refusals are counted.
    pub(in crate::engine) fn admits(
        &self,
        labels: &Labels,
        alert: Fingerprint,
        now: Timestamp,
    ) -> bool {
        // Spares each post the lock of the alerts.
        if self.options.alerts_per_alertname_limit == 0 {
            return true;
        }
        let name = labels.get("alertname");
        let admitted = self.alerts.admits(name, alert, now);
        if !admitted {
            self.metrics.limited(name);
        }
        admitted
    }

    pub(in crate::engine) fn posted_at(&self, now: Timestamp) {
        self.last_post_ms.store(now.as_millisecond(), Ordering::Relaxed);
    }

    pub(in crate::engine) fn activate(&self, active: Arc<ActiveConfig>) -> Arc<ActiveConfig> {
        self.take_effect(&active);
        self.active.swap(active)
    }

    /// Tells the other parts of the engine and the cluster about a configuration.
    pub(in crate::engine) fn take_effect(&self, active: &ActiveConfig) {
        self.recorder.apply(active.config.event_recorder.as_ref(), active.parts());
        self.alerts.set_rules(active.config.inhibit.clone());
        self.cluster.set_config_hash(active.config.cfg_hash);
        let receivers = active.config.receivers.iter();
        let integrations = receivers.flat_map(|receiver| {
            receiver.integrations.iter().map(|integration| (integration.kind, &*receiver.name))
        });
        self.metrics.configured(&integrations.collect());
        self.metrics.reloaded(self.clock.now());
    }

    /// When an entry of the notification log expires that is written now.
    pub(in crate::engine) fn log_expiry(&self, route: &Route) -> Timestamp {
        let retention = self.options.data_retention;
        let (repeat, group) = (route.repeat_interval, route.group_interval);
        nflog::expires_at(self.clock.now(), retention, repeat, group)
    }

    /// Writes a notification that has arrived, and its attempt for the history. Its request was written at `moment`.
    pub(in crate::engine) async fn write_log(
        &self,
        key: &EntryKey,
        entry: Entry,
        notified: &Notified,
        moment: u64,
        expires_at: Timestamp,
        attempt: Attempt,
    ) {
        let ((), outcome) = self
            .cluster
            .write(Need::Log, |writer| {
                self.notified.write_sent(writer, key, notified, expires_at, moment);
                self.log.write(writer, key, entry, expires_at, moment);
                self.history.write(writer, key, attempt, None);
            })
            .await;
        if let Some(why) = outcome.degraded {
            debug!(group_key = key.group_key(), why = why.label(), "log entry is not yet safe");
        }
    }

    /// Writes a failed attempt; see [`HistoryTable::write`].
    pub(in crate::engine) fn write_history(
        &self,
        key: &EntryKey,
        attempt: Attempt,
        unconfirmed: Option<Entry>,
    ) {
        self.cluster.put(|writer| self.history.write(writer, key, attempt, unconfirmed));
    }

    /// Writes the files that Alertmanager reads, on a thread of its own.
    pub(in crate::engine) fn snapshot(self: &Arc<Self>) -> JoinHandle<()> {
        let shared = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            let (silences, log) = (&shared.silences, &shared.log);
            let begun = tokio::time::Instant::now();
            let directory = &shared.options.storage_path;
            let sizes = snapshot::export(
                directory,
                silences,
                log,
                shared.clock.now(),
                shared.options.data_retention,
            );
            shared.metrics.snapshot(begun.elapsed(), sizes.as_ref().ok());
            if let Err(error) = sizes {
                warn!(directory = %directory.display(), %error, "snapshot for Alertmanager cannot be written");
            }
        })
    }

    /// Users no longer see silences that ended before this time.
    pub(in crate::engine) fn silences_since(&self) -> Timestamp {
        time::sub(self.clock.now(), self.options.data_retention)
    }

    /// Forgets what is no longer needed.
    pub(in crate::engine) fn sweep(&self) {
        self.note_that_up();
        self.group_keys.sweep();
        self.dispatch.bring_forward(self.clock.now());
        for alert in self.alerts.take_expired(self.clock.now()) {
            self.silences.forget(alert);
        }
    }
}
