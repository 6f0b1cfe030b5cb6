//! The engine's loop: puts changed alerts into groups, flushes the groups that are due, and
//! drives their deliveries.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tocsin_cluster::{Cluster, TurnChange};
use tocsin_core::group::{Batch, GroupId, Occasion};
use tocsin_core::notification::Urgency;
use tocsin_core::time;
use tocsin_service::host::{self, cadence};
use tokio::sync::{broadcast, mpsc};
use tokio::task::JoinSet;
use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error, info, warn};

use super::active::ActiveConfig;
use super::delivery::{Deliveries, Finished, group_key_of};
use super::flush::{Flush, is_large, report_removed};
use super::handle::Handle;
use super::state::groups::dispatch::GroupingContext;
use super::state::milestones::MigrationWait;
use super::state::{ReloadRequest, Shared, event_data};
use super::tables::alerts::TakenReserves;
use super::tables::{Tables, snapshot};
use super::write::file_silences::FileSilences;
use super::write::heartbeats::Heartbeats;
use super::write::ownership;
use crate::engine::state::losses::LossKind;
use crate::events::EventData;
use crate::options::Options;

/// Changed alerts that are put into groups before the loop takes another event.
const INSERT_MAX: usize = 256;
/// Before a flush, at most this many alerts are put into groups, so that a flood of posts does not delay it.
const FLUSH_INSERTS_MAX: usize = 100_000;
/// Flushes that run before the attempts under way have a turn again.
const FLUSHES_MAX: usize = 16;
/// A peer's record of an attempt, and the release of its claim, arrive within this time of each
/// other.
const PEER_DELAY: Duration = Duration::from_millis(100);
/// How long requests already written may take when the node stops.
const STOP_GRACE: Duration = Duration::from_secs(11);
/// How long a stop waits for the files that Alertmanager reads.
const LAST_SNAPSHOT_MAX: Duration = Duration::from_secs(10);
/// The least time between two examinations of all muted groups. A program may edit dozens of
/// silences a second.
const WAKE_PAUSE: Duration = Duration::from_millis(500);
/// The period of [`LoopEvent::Upkeep`].
const UPKEEP_EVERY: Duration = Duration::from_secs(1);

/// The loop. `Engine::new` makes it with the handle that readers use.
pub struct Engine {
    shared: Arc<Shared>,
    inbox: mpsc::Receiver<ReloadRequest>,
    started: Instant,
    /// The end of the [`WAKE_PAUSE`].
    next_wake: Instant,
    file_silences: FileSilences,
    heartbeats: Heartbeats,
    large_flushes: JoinSet<EndedFlush>,
    deliveries: Deliveries,
    turns: broadcast::Receiver<TurnChange>,
    /// Groups whose ledgers peers have changed since the last upkeep.
    changed_by_peers: BTreeSet<Arc<str>>,
    /// Groups that lack alerts, and wait until all nodes have one configuration.
    awaiting_one_config: BTreeSet<Arc<str>>,
    /// As of the last upkeep.
    migration_wait: Option<MigrationWait>,
}

/// Everything that wakes the loop.
enum LoopEvent {
    AlertsChanged,
    SilencesChanged,
    /// Peers have written ledgers.
    PeersWrote,
    Turn(TurnChange),
    /// A group or a delivery.
    Due,
    LargeFlushEnded(Box<EndedFlush>),
    /// An attempt, or the evaluation of a large group for a delivery.
    TaskEnded(Finished),
    Reload(ReloadRequest),
    /// Silences of files and catch-ups may be due, and heartbeats may have ended.
    Upkeep,
    /// What is no longer needed is to be forgotten.
    Maintenance,
    /// The files that Alertmanager reads are to be written.
    Snapshot,
}

struct EndedFlush {
    group: GroupId,
    occasion: Occasion,
    /// See [`Flush::run_large`].
    result: std::thread::Result<Option<(Flush, Vec<Option<Urgency>>)>>,
}

/// The timers of the loop.
struct Ticks {
    upkeep: Pin<Box<Sleep>>,
    maintenance: Interval,
    snapshots: Interval,
}

impl Engine {
    /// An engine over filled tables. It imports Alertmanager's files, and notifies nobody before
    /// [`Engine::run`].
    pub(crate) fn new(
        options: Options,
        tables: Tables,
        cluster: Arc<Cluster>,
        active: ActiveConfig,
        stop: CancellationToken,
    ) -> (Self, Handle) {
        snapshot::import(&options.storage_path, &cluster, &tables.silences);

        let (sender, inbox) = mpsc::channel(1);
        let shared = Arc::new(Shared::new(options, tables, cluster, active, sender, stop));
        shared.note_restore();
        let handle = Handle::new(Arc::clone(&shared));

        let engine = Self {
            inbox,
            started: Instant::now(),
            next_wake: Instant::now(),
            file_silences: FileSilences::default(),
            heartbeats: Heartbeats::default(),
            large_flushes: JoinSet::new(),
            deliveries: Deliveries::new(shared.options.memory),
            turns: shared.cluster.turns(),
            changed_by_peers: BTreeSet::new(),
            awaiting_one_config: BTreeSet::new(),
            migration_wait: None,
            shared,
        };
        (engine, handle)
    }

    /// Waits until this node may notify, then runs the loop until `stop`. Requests under way may
    /// then finish.
    pub async fn run(mut self, stop: CancellationToken) {
        let shared = Arc::clone(&self.shared);
        shared.recorder.record(event_data::startup);
        if self.wait_ready(&stop).await {
            self.update_file_silences();
            self.make_groups();
            self.apply_all(&stop).await;
            shared.store_expiries(None);
        }
        shared.stop.cancel();
        self.drain().await;
        // The write-ahead log has the state anyway.
        if !matches!(
            tokio::time::timeout(LAST_SNAPSHOT_MAX, shared.snapshot().run()).await,
            Ok(Ok(()))
        ) {
            warn!(
                "cannot write the Alertmanager-format snapshot at shutdown: the disk does not \
                 respond"
            );
        }
        shared.recorder.record(|| EventData::AlertmanagerShutdownEvent {});
        shared.recorder.close().await;
    }

    /// The loop.
    async fn apply_all(&mut self, stop: &CancellationToken) {
        let mut ticks = Ticks {
            upkeep: Box::pin(cadence::pause(UPKEEP_EVERY)),
            maintenance: every(self.shared.options.dispatch_maintenance_interval),
            snapshots: every(self.shared.options.data_maintenance_interval),
        };
        while let Some(event) = self.next(&mut ticks, stop).await {
            let is_upkeep = matches!(event, LoopEvent::Upkeep);
            let is_due = matches!(event, LoopEvent::Due);
            self.apply(event);
            if is_upkeep {
                // However long it took, groups have their turn before the next.
                ticks.upkeep.set(cadence::pause(UPKEEP_EVERY));
            }
            if is_due {
                // See `FLUSHES_MAX`.
                tokio::task::yield_now().await;
            }
        }
    }

    /// Waits until this node may notify; false if `stop` comes first. Configurations take effect meanwhile.
    async fn wait_ready(&mut self, stop: &CancellationToken) -> bool {
        let mut ready = self.shared.cluster.ready();
        loop {
            if ready.borrow_and_update().is_ready() {
                return true;
            }
            tokio::select! {
                () = stop.cancelled() => return false,
                changed = ready.changed() => if changed.is_err() { return false },
                Some((active, done)) = self.inbox.recv() => {
                    self.shared.activate(active);
                    // The request for the reload may be gone.
                    let _ = done.send(());
                },
            }
        }
    }

    fn update_file_silences(&mut self) {
        self.file_silences.update(&self.shared, self.shared.clock.now());
    }

    fn make_groups(&self) {
        self.shared.tables.alerts.trust_clock();
        self.shared.learn_when_up();
        self.shared.note_first_start();
        self.shared.tables.ledgers.take_changed();
        self.shared.import_log();
        self.shared.owe_deferred_mails();
        self.shared.plan_waiting_groups();
        if let Some(since) = self.shared.unflushed_since() {
            self.shared.owe_missed(since);
        }
        let was_down = self.shared.down_since().is_some();
        let occasion = if was_down { Occasion::Load } else { Occasion::Join };
        self.rebuild(occasion, TakenReserves::default());
        self.shared.evict();

        self.shared.dispatch.set_started();
        let groups = self.shared.dispatch.read(|groups| groups.len());
        info!(
            alerts = self.shared.tables.alerts.len(),
            groups, "built alert groups from the stored alerts"
        );
        self.warn_of_long_waits();
    }

    /// Warns if a group may be due again before its last node has had its turn.
    fn warn_of_long_waits(&self) {
        let cluster = &self.shared.cluster;
        let wait = cluster.rank_wait(cluster.view().known.saturating_sub(1));
        let active = self.shared.active.load_full();
        let smallest = active.routes().iter().map(|(_, route)| route.group_interval).min();
        if let Some(interval) = smallest.filter(|interval| !wait.is_zero() && *interval <= wait) {
            warn!(
                ?wait,
                ?interval,
                "failover to the last node can take longer than the smallest group_interval; lower \
                 --cluster.peer-timeout or raise group_interval"
            );
        }
    }

    /// Puts all alerts into new groups, and charges the alerts anew. Whatever they cost now, they
    /// take no more of the reserves than was `taken` before.
    fn rebuild(&self, occasion: Occasion, taken: TakenReserves) {
        self.shared.store_expiries(None);
        let active = self.shared.active.load_full();
        self.shared.dispatch.rebuild(&self.grouping(&active), occasion);
        self.shared.tables.alerts.with_quotas(|quotas| quotas.restore_reserves(taken));
        report_removed(&self.shared, &active);
    }

    fn grouping<'a>(&'a self, active: &'a ActiveConfig) -> GroupingContext<'a> {
        let shared = &self.shared;
        GroupingContext {
            tables: &shared.tables,
            active,
            now: shared.clock.now(),
            coverage: shared.coverage(),
            recorder: &shared.recorder,
            memory: shared.options.memory,
            waiting: shared.waiting_groups.load_full(),
        }
    }

    async fn next(&mut self, ticks: &mut Ticks, stop: &CancellationToken) -> Option<LoopEvent> {
        let due = self.due();
        let silences_changed = async {
            // The table remembers a change during the pause.
            if Instant::now() < self.next_wake {
                tokio::time::sleep_until(self.next_wake).await;
            }
            self.shared.tables.silences.wait_changed().await;
        };

        tokio::select! {
            biased;
            () = stop.cancelled() => None,
            request = self.inbox.recv() => request.map(LoopEvent::Reload),
            Some(task) = self.deliveries.finished() => Some(LoopEvent::TaskEnded(task)),
            Some(Ok(flush)) = self.large_flushes.join_next() => {
                Some(LoopEvent::LargeFlushEnded(Box::new(flush)))
            }
            // After missed changes, any delivery may have its turn.
            turn = self.turns.recv() => Some(LoopEvent::Turn(turn.unwrap_or(TurnChange::Ranks))),
            // Before groups are due: an alert whose silence was just ended waits for others.
            () = silences_changed => Some(LoopEvent::SilencesChanged),
            // Likewise: after a stall, the silences of files are made first.
            () = &mut ticks.upkeep => Some(LoopEvent::Upkeep),
            _ = ticks.maintenance.tick() => Some(LoopEvent::Maintenance),
            _ = ticks.snapshots.tick() => Some(LoopEvent::Snapshot),
            // Groups may be due for long on end: a flush also takes in the changes below.
            () = due => Some(LoopEvent::Due),
            () = self.shared.tables.ledgers.wait_changed() => Some(LoopEvent::PeersWrote),
            () = self.shared.tables.alerts.wait_changed() => Some(LoopEvent::AlertsChanged),
        }
    }

    /// Ends when a group or a delivery is due and this node has heard what it missed.
    fn due(&self) -> impl Future<Output = ()> + use<> {
        let cluster = Arc::clone(&self.shared.cluster);
        let now = self.shared.clock.now();
        let start_delay =
            self.shared.options.dispatch_start_delay.saturating_sub(self.started.elapsed());

        let group =
            self.shared.dispatch.next_due(now).map(|at| time::since(at, now).max(start_delay));
        let delivery = self.deliveries.next_due().map(|at| at.duration_since(Instant::now()));
        async move {
            match group.into_iter().chain(delivery).min() {
                None => std::future::pending().await,
                // A timer takes a millisecond at least.
                Some(Duration::ZERO) => {}
                Some(wait) => tokio::time::sleep(wait).await,
            }
            cluster.wait_caught_up().await;
        }
    }

    fn apply(&mut self, event: LoopEvent) {
        host::progress();

        match event {
            LoopEvent::AlertsChanged => {
                // The first alert of a post wakes the loop, which would then take turns with the post at the lock for each further one.
                if self.shared.tables.alerts.changed_len() < INSERT_MAX {
                    self.changed_between_writes();
                }
                self.insert(INSERT_MAX);
            }
            LoopEvent::PeersWrote => self.follow_peers(),
            LoopEvent::SilencesChanged => {
                self.shared.wake_all();
                self.next_wake = Instant::now() + WAKE_PAUSE;
            }
            LoopEvent::Due => self.flush(),
            LoopEvent::LargeFlushEnded(flush) => self.end_flush(*flush),
            LoopEvent::TaskEnded(task) => self.deliveries.conclude(task),
            LoopEvent::Turn(TurnChange::Failed(key)) => self.peer_failed(group_key_of(&key)),
            LoopEvent::Turn(TurnChange::Ranks) => self.deliveries.peer_progressed(None, PEER_DELAY),
            LoopEvent::Reload((active, done)) => {
                let taken = self.shared.tables.alerts.with_quotas(|quotas| quotas.taken_reserves());
                let old = self.shared.activate(active);
                self.update_file_silences();
                if self.shared.waiting_groups.load().route.is_some() {
                    self.shared.plan_waiting_groups();
                }
                self.rebuild(Occasion::Load, taken);
                old.stop.cancel();
                self.deliveries.clear(&self.shared.active.load());
                // The request for the reload may be gone.
                let _ = done.send(());
            }
            LoopEvent::Upkeep => {
                self.update_file_silences();
                self.rejoin_needed();
                self.owe_catch_ups();
                self.deliveries.fill_extra_slots();
                self.deliveries.record_stalls(self.shared.options.notify_fallback_after);
                self.heartbeats.update(&self.shared, self.shared.clock.now());
            }
            LoopEvent::Maintenance => {
                self.shared.sweep();
                ownership::end_outlived(&self.shared);
            }
            LoopEvent::Snapshot => self.shared.snapshot().detach(),
        }
    }

    /// Puts the `count` oldest of the changed alerts into groups.
    fn insert(&self, count: usize) {
        for done in (0..count).step_by(INSERT_MAX) {
            let (begun, active) = (Instant::now(), self.shared.active.load_full());
            let known = self.grouping(&active);
            let quiet = self.shared.dispatch.insert_changed(&known, INSERT_MAX.min(count - done));
            self.shared.wake_changed(quiet);
            self.shared.metrics.processed(begun.elapsed());
        }
    }

    /// Peers have written ledgers: the groups here follow their ticks, and waiting deliveries go
    /// on.
    fn follow_peers(&mut self) {
        let active = self.shared.active.load_full();
        let mut stale = BTreeSet::new();
        for group_key in self.shared.tables.ledgers.take_changed() {
            let followed = self.shared.dispatch.follow_ledgers(&group_key, &self.grouping(&active));
            self.shared.wake(&followed.quiet);
            if followed.needs_correction {
                stale.insert(Arc::clone(&group_key));
            }
            self.peer_progressed(&group_key);
            self.changed_by_peers.insert(group_key);
        }

        if !stale.is_empty() {
            self.correct(&stale, &active);
        }
    }

    /// Starts the corrections of late requests. The alerts may have left their groups by now.
    fn correct(&mut self, group_keys: &BTreeSet<Arc<str>>, active: &Arc<ActiveConfig>) {
        self.rejoin_needed();
        self.insert(self.changed_between_writes().min(FLUSH_INSERTS_MAX));

        for key in group_keys {
            for batch in self.shared.dispatch.last_batches(key, &self.grouping(active)) {
                let flush = Flush::new(Arc::clone(&self.shared), Arc::clone(active), batch);
                flush.into_iter().for_each(|flush| self.deliveries.correct(flush));
            }
        }
    }

    fn rejoin_needed(&mut self) {
        let mut group_keys = std::mem::take(&mut self.changed_by_peers);
        if !self.shared.cluster.view().has_mixed_configs() {
            group_keys.append(&mut self.awaiting_one_config);
        }
        if group_keys.is_empty() {
            return;
        }

        let active = self.shared.active.load_full();
        let postponed = self.shared.rejoin_needed(group_keys, &self.grouping(&active));
        self.awaiting_one_config.extend(postponed);
    }

    /// Owes the outages that have ended before any flush could owe them.
    fn owe_catch_ups(&mut self) {
        let now = self.shared.clock.now();
        self.shared.judge_missed_outages(now);

        let former = std::mem::replace(&mut self.migration_wait, self.shared.migration_wait(now));
        if let Some(wait) = former.filter(|_| self.migration_wait.is_none()) {
            self.shared.owe_missed(wait.since);
        }
    }

    fn peer_failed(&mut self, group_key: &str) {
        for group in self.shared.dispatch.ids_by_key(group_key) {
            self.deliveries.peer_failed(group);
        }
        self.peer_progressed(group_key);
    }

    fn peer_progressed(&mut self, group_key: &str) {
        for group in self.shared.dispatch.ids_by_key(group_key) {
            self.deliveries.peer_progressed(Some(group), PEER_DELAY);
        }
    }

    /// Waits for the end of a write that is under way, and counts the changed alerts.
    fn changed_between_writes(&self) -> usize {
        self.shared.cluster.put(|_| self.shared.tables.alerts.changed_len())
    }

    fn flush(&mut self) {
        // A flush does not begin with half of a post. Peers get one of over 256 KiB in parts.
        let changed = self.changed_between_writes();
        self.insert(changed.min(FLUSH_INSERTS_MAX));
        self.follow_peers();
        self.deliveries.resume();

        // In a flood all flushes run, or the next few would wait as long again.
        let max = if FLUSH_INSERTS_MAX <= changed { usize::MAX } else { FLUSHES_MAX };
        let active = self.shared.active.load_full();
        for batch in self.shared.dispatch.take_due(self.shared.clock.now(), max) {
            self.begin_flush(batch, &active);
        }
    }

    fn begin_flush(&mut self, batch: Batch, active: &Arc<ActiveConfig>) {
        host::progress();

        let Batch { id: group, occasion, .. } = batch;
        let Some(mut flush) = Flush::new(Arc::clone(&self.shared), Arc::clone(active), batch)
        else {
            return;
        };

        if is_large(flush.batch.members.len()) {
            self.large_flushes.spawn(async move {
                let result = AssertUnwindSafe(flush.run_large()).catch_unwind().await;
                EndedFlush { group, occasion, result }
            });
        } else {
            let result = catch_unwind(AssertUnwindSafe(|| flush.run()));
            let result = result.map(|due| Some((flush, due)));
            self.end_flush(EndedFlush { group, occasion, result });
        }
    }

    fn end_flush(&mut self, EndedFlush { group, occasion, result }: EndedFlush) {
        self.shared.dispatch.finish(group, occasion);

        match result {
            Ok(Some((flush, due))) if !flush.active.stop.is_cancelled() => {
                self.deliveries.flushed(flush, &due);
            }
            // After a reload, the group's successor is due at once.
            Ok(_) => {}
            Err(_) => {
                error!(
                    group = group.0,
                    "processing of an alert group panicked, will retry at the next group interval; \
                     report this as a bug"
                );
                self.shared.note_loss(
                    LossKind::Panic,
                    "",
                    "The processing of an alert group panicked.",
                );
            }
        }
    }

    /// Waits for the requests under way.
    async fn drain(mut self) {
        drop(self.inbox);
        drop(self.large_flushes);
        self.deliveries.clear(&self.shared.active.load());
        self.shared.tasks.close();

        let ended = async {
            while let Some(task) = self.deliveries.finished().await {
                self.deliveries.conclude(task);
            }
            self.shared.tasks.wait().await;
        };
        if tokio::time::timeout(STOP_GRACE, ended).await.is_err() {
            debug!("aborted unfinished notification requests at shutdown");
        }
    }
}

/// Ticks of that period, the first one period from now.
fn every(period: Duration) -> Interval {
    let mut ticks = tokio::time::interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
