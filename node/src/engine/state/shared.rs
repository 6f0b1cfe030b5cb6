//! What all parts of the engine share: the tables, the configuration in effect, the groups.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use jiff::Timestamp;
use tocsin_cluster::Cluster;
use tocsin_core::consumer::LoadedTeams;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::ledger::Moment;
use tocsin_core::matcher::Mode;
use tocsin_core::nflog::{self};
use tocsin_core::route::Route;
use tocsin_service::clock::Clock;
use tocsin_service::host::{Job, Subject};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{error, warn};

use super::coverage::Uptime;
use super::owner_actions::OwnerActions;
use crate::engine::active::ActiveConfig;
use crate::engine::metrics::EngineCounters;
use crate::engine::state::groups::dispatch::Dispatch;
use crate::engine::state::limits::Refusals;
use crate::engine::state::limits::message_budget::MessageBudget;
use crate::engine::state::limits::regrouping::WaitingGroups;
use crate::engine::tables::{Tables, snapshot};
use crate::events::Recorder;
use crate::options::Options;

/// A configuration for the loop to apply, and who waits for that.
pub(in crate::engine) type ReloadRequest = (Arc<ActiveConfig>, oneshot::Sender<()>);
use super::losses::{LossKind, Losses};

/// The parts of one engine. Each part guards its own state; `engine/mod.rs` has the lock order.
pub(in crate::engine) struct Shared {
    pub(in crate::engine) options: Options,
    pub(in crate::engine) clock: Arc<dyn Clock>,
    pub(in crate::engine) cluster: Arc<Cluster>,
    pub(in crate::engine) tables: Tables,
    pub(in crate::engine) active: ArcSwap<ActiveConfig>,
    pub(in crate::engine) dispatch: Dispatch,
    pub(in crate::engine) metrics: EngineCounters,
    pub(in crate::engine) recorder: Recorder,
    pub(in crate::engine) uptime: Uptime,
    pub(in crate::engine) refusals: Refusals,
    pub(in crate::engine) losses: Losses,
    pub(in crate::engine) messages: Arc<MessageBudget>,
    pub(in crate::engine) waiting_groups: ArcSwap<WaitingGroups>,
    /// Its one permit is held during work on a large group.
    pub(in crate::engine) large_groups: Arc<Semaphore>,
    pub(in crate::engine) owner_actions: OwnerActions,
    pub(in crate::engine) inbox: mpsc::Sender<ReloadRequest>,
    /// Flushes that have deliveries, and postponed mails.
    pub(in crate::engine) tasks: TaskTracker,
    /// Ends all deliveries.
    pub(in crate::engine) stop: CancellationToken,
}

fn loaded_teams(options: &Options, active: &ActiveConfig) -> LoadedTeams {
    let names = active.config.teams.hashes.keys().cloned().collect();
    LoadedTeams { label: options.teams.label.clone(), names }
}

impl Shared {
    pub(in crate::engine) fn new(
        options: Options,
        tables: Tables,
        cluster: Arc<Cluster>,
        active: ActiveConfig,
        inbox: mpsc::Sender<ReloadRequest>,
        stop: CancellationToken,
    ) -> Self {
        let clock = Arc::clone(&active.parts().clock);
        active.parts().card_counts.attach(&cluster);
        tables.alerts.set_limit(options.alerts_per_alertname_limit);

        let teams = loaded_teams(&options, &active);
        tables.alerts.set_quotas(options.alerts_max, options.memory.alerts(), teams);
        let shared = Self {
            refusals: Refusals::new(cluster.registry()),
            messages: Arc::new(MessageBudget::new(
                options.memory.messages(),
                options.memory.one_message(),
            )),
            waiting_groups: ArcSwap::default(),
            uptime: Uptime::new(clock.now()),
            recorder: Recorder::new(options.features.event_recorder, &cluster, &clock),
            metrics: EngineCounters::new(cluster.registry(), options.features, &tables.silences),
            dispatch: Dispatch::new(Arc::clone(active.routes()), Arc::clone(&tables.group_keys)),
            active: ArcSwap::from_pointee(active),
            large_groups: Arc::new(Semaphore::new(1)),
            losses: Losses::default(),
            owner_actions: OwnerActions::default(),
            tasks: TaskTracker::new(),
            options,
            clock,
            cluster,
            tables,
            inbox,
            stop,
        };
        shared.take_effect(&shared.active.load_full());
        shared
    }

    /// See [`Losses`].
    pub(in crate::engine) fn note_loss(&self, kind: LossKind, subject: &str, detail: &str) {
        self.losses.note(kind, subject, detail, self.clock.now());
    }

    pub(in crate::engine) fn matcher_mode(&self) -> Mode {
        if self.options.features.classic_mode {
            Mode::Classic
        } else if self.options.features.utf8_strict_mode {
            Mode::Utf8
        } else {
            Mode::Fallback
        }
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
        let admitted = self.tables.alerts.admits(name, alert, now);
        if !admitted {
            self.metrics.limited(name);
        }
        admitted
    }

    pub(in crate::engine) fn activate(&self, active: Arc<ActiveConfig>) -> Arc<ActiveConfig> {
        self.take_effect(&active);
        self.active.swap(active)
    }

    /// Tells the other parts of the engine and the cluster about a configuration.
    fn take_effect(&self, active: &ActiveConfig) {
        self.recorder.apply(active.config.event_recorder.as_ref(), active.parts());
        self.tables.alerts.set_rules(active.config.inhibit.clone());
        self.cluster.set_config_hash(active.config.cfg_hash);

        let teams = loaded_teams(&self.options, active);
        if self.tables.alerts.with_quotas(|quotas| *quotas.teams != teams) {
            self.tables.alerts.set_quotas(
                self.options.alerts_max,
                self.options.memory.alerts(),
                teams,
            );
        }

        let receivers = active.config.receivers.iter();
        let integrations = receivers.flat_map(|receiver| {
            receiver.integrations.iter().map(|integration| (integration.kind, &*receiver.name))
        });
        self.metrics.configured(&integrations.collect());
        self.metrics.reloaded(self.clock.now());

        for fallback in active.fallbacks() {
            self.metrics.fallbacks(&fallback.addressee.receiver, &fallback.receiver).add(0);
        }
        for error in &active.flag_mistakes {
            error!(error, "a command-line flag has no effect with the loaded configuration");
        }
    }

    /// A moment after every record that this node has seen.
    pub(in crate::engine) fn next_moment(&self) -> Moment {
        Moment(self.cluster.put(|writer| writer.moment()))
    }

    /// When an entry of the notification log expires that is written now.
    pub(in crate::engine) fn log_expiry(&self, route: &Route) -> Timestamp {
        let retention = self.options.data_retention;
        let (repeat, group) = (route.repeat_interval, route.group_interval);
        nflog::expires_at(self.clock.now(), retention, repeat, group)
    }

    /// Writes the files that Alertmanager reads.
    pub(in crate::engine) fn snapshot(self: &Arc<Self>) -> Job<()> {
        /// Encoding a large state on a small share of a core takes long.
        const DEADLINE: Duration = Duration::from_secs(120);

        let shared = Arc::clone(self);
        Job::new(Subject::File(self.options.storage_path.join("nflog")), DEADLINE, move || {
            // Whoever read a dry run's log would skip the notifications in it.
            if shared.options.notify_dry_run {
                return;
            }

            let active = shared.active.load_full();
            let silences = &shared.tables.silences;
            let log = shared.exported_log(&active);
            let begun = tokio::time::Instant::now();
            let directory = &shared.options.storage_path;
            let sizes = snapshot::export(
                directory,
                shared.cluster.unreadable_files(),
                silences,
                log,
                shared.clock.now(),
                shared.options.data_retention,
            );
            shared.metrics.snapshot(begun.elapsed(), sizes.as_ref().ok());
            if let Err(error) = sizes {
                warn!(
                    directory = %directory.display(),
                    %error,
                    "cannot write the Alertmanager-format snapshot; check the data directory"
                );
            }
        })
    }

    /// Users no longer see silences that ended before this time.
    pub(in crate::engine) fn silences_since(&self) -> Timestamp {
        self.tables.silences.listed_since()
    }

    /// Forgets what is no longer needed.
    pub(in crate::engine) fn sweep(&self) {
        self.note_that_up();
        self.store_expiries(None);
        self.tables.group_keys.sweep();
        self.tables.silences.retire_unlisted();
        self.evict();
        self.release_waiting_groups();
        self.dispatch.bring_forward(self.clock.now());
        for alert in self.tables.alerts.take_expired(self.clock.now()) {
            self.tables.silences.forget(alert);
        }
    }
}
