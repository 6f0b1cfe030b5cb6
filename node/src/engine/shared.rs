//! What all parts of the engine share: the tables, the configuration in effect, the groups.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use arc_swap::ArcSwap;
use jiff::Timestamp;
use tocsin_cluster::{Bag, Cluster, Need};
use tocsin_core::group::GroupKeys;
use tocsin_core::history::Attempt;
use tocsin_core::label::{Fingerprint, Labels};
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

use super::alerts::AlertTable;
use super::counts::Counts;
use super::dispatch::Dispatch;
use super::flush::{ActiveDeliveries, UnnotedFlushes};
use super::history::HistoryTable;
use super::life::LifeTable;
use super::live::Live;
use super::log::LogTable;
use super::notified::NotifiedTable;
use super::reload_all::ReloadTable;
use super::silences::SilenceTable;
use super::{LoopEvent, snapshot};
use crate::events::Recorder;
use crate::options::Options;

pub(super) struct Shared {
    pub(super) options: Options,
    pub(super) clock: Arc<dyn Clock>,
    /// The start of the process, as users see it.
    pub(super) started_at: Timestamp,
    pub(super) started: Instant,
    /// Ends until then were notified while the node was up, in milliseconds since 1970. `i64::MIN` until the disk or a
    /// peer says more.
    pub(super) up_until_ms: AtomicI64,
    /// The last [`Shared::sweep`], in milliseconds since 1970.
    pub(super) swept_ms: AtomicI64,
    pub(super) external_url: Arc<str>,
    pub(super) alerts: Arc<AlertTable>,
    pub(super) silences: Arc<SilenceTable>,
    pub(super) log: Arc<LogTable>,
    pub(super) history: Arc<HistoryTable>,
    pub(super) notified: Arc<NotifiedTable>,
    pub(super) lives: Arc<LifeTable>,
    /// The sources of heartbeats.
    pub(super) heartbeats: Arc<Bag>,
    pub(super) reloads: Arc<ReloadTable>,
    pub(super) cluster: Arc<Cluster>,
    pub(super) live: ArcSwap<Live>,
    pub(super) dispatch: Dispatch,
    pub(super) group_keys: Arc<GroupKeys>,
    /// Whether the groups have been made.
    pub(super) dispatching: watch::Sender<bool>,
    pub(super) active: ActiveDeliveries,
    pub(super) unnoted: UnnotedFlushes,
    pub(super) counts: Counts,
    pub(super) recorder: Recorder,
    pub(super) last_post_ms: AtomicI64,
    /// One reload at a time.
    pub(super) reloading: Semaphore,
    /// The hash of the watched files at the last reload, good or bad.
    pub(super) files_tried: AtomicU64,
    pub(super) inbox: mpsc::Sender<LoopEvent>,
    /// The running flushes and postponed mails.
    pub(super) tasks: TaskTracker,
    /// Ends all deliveries.
    pub(super) stop: CancellationToken,
}

impl Shared {
    /// Whether the limit of stored alerts is reached.
    pub(super) fn is_full(&self) -> bool {
        let max = self.options.alerts_max;
        max != 0 && max <= self.alerts.len()
    }

    /// Whether the limit of alerts with the same alertname lets this one in; refusals are counted.
    pub(super) fn admits(&self, labels: &Labels, alert: Fingerprint, now: Timestamp) -> bool {
        // Spares each post the lock of the alerts.
        if self.options.alerts_per_alertname_limit == 0 {
            return true;
        }
        let name = labels.get("alertname");
        let admitted = self.alerts.admits(name, alert, now);
        if !admitted {
            self.counts.limited(name);
        }
        admitted
    }

    pub(super) fn posted_at(&self, now: Timestamp) {
        self.last_post_ms.store(now.as_millisecond(), Ordering::Relaxed);
    }

    pub(super) fn replace_live(&self, live: Arc<Live>) -> Arc<Live> {
        self.take_effect(&live);
        self.live.swap(live)
    }

    /// Tells the other parts of the engine and the cluster about a configuration.
    pub(super) fn take_effect(&self, live: &Live) {
        self.recorder.apply(live.config.event_recorder.as_ref(), live.parts());
        self.alerts.set_rules(live.config.inhibit.clone());
        self.cluster.set_config_hash(live.config.cfg_hash);
        let receivers = live.config.receivers.iter();
        let integrations = receivers.flat_map(|receiver| {
            receiver.integrations.iter().map(|integration| (integration.kind, &*receiver.name))
        });
        self.counts.configured(&integrations.collect());
        self.counts.reloaded(self.clock.now());
    }

    /// When an entry of the notification log expires that is written now.
    pub(super) fn log_expiry(&self, route: &Route) -> Timestamp {
        let retention = self.options.data_retention;
        let (repeat, group) = (route.repeat_interval, route.group_interval);
        nflog::expires_at(self.clock.now(), retention, repeat, group)
    }

    /// Writes a notification that has arrived, and its attempt for the history. Its request was written at `moment`.
    pub(super) async fn write_log(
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
    pub(super) fn write_history(
        &self,
        key: &EntryKey,
        attempt: Attempt,
        unconfirmed: Option<Entry>,
    ) {
        self.cluster.put(|writer| self.history.write(writer, key, attempt, unconfirmed));
    }

    /// Writes the files that Alertmanager reads, on a thread of its own.
    pub(super) fn snapshot(self: &Arc<Self>) -> JoinHandle<()> {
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
            shared.counts.snapshot(begun.elapsed(), sizes.as_ref().ok());
            if let Err(error) = sizes {
                warn!(directory = %directory.display(), %error, "snapshot for Alertmanager cannot be written");
            }
        })
    }

    /// Users no longer see silences that ended before this time.
    pub(super) fn silences_since(&self) -> Timestamp {
        time::sub(self.clock.now(), self.options.data_retention)
    }

    /// Forgets what is no longer needed.
    pub(super) fn sweep(&self) {
        self.note_that_up();
        self.group_keys.sweep();
        self.dispatch.bring_forward(self.clock.now());
        for alert in self.alerts.take_expired(self.clock.now()) {
            self.silences.forget(alert);
        }
    }
}
