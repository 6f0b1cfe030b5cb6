//! The engine's loop: puts changed alerts into groups and starts the flushes that are due.
//!
//! `LoopEvent` lists everything that wakes the loop. A flush runs beside the loop and ends with
//! `LoopEvent::Flushed`.

use std::sync::Arc;
use std::time::Duration;

use tocsin_cluster::Cluster;
use tocsin_core::time;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, Interval, MissedTickBehavior};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tracing::{debug, info, warn};

use super::flush::{self, Flush, Topic};
use super::handle::Handle;
use super::state::config::ActiveConfig;
use super::state::dispatch::{self, Begin, GroupingContext};
use super::state::inbox::LoopEvent;
use super::state::{Shared, event_data};
use super::tables::{Tables, snapshot};
use super::write::file_silences::ListedSilences;
use super::write::heartbeats::Heartbeats;
use crate::events::EventData;
use crate::options::Options;

/// Changed alerts that are put into groups before the loop takes another event.
const INSERT_MAX: usize = 256;
/// Before a flush, at most this many alerts are put into groups, so that a flood of posts does not delay it.
const FLUSH_INSERTS_MAX: usize = 100_000;
/// Flushes that begin before those that run have a turn again. When many groups are due at once and their receivers keep up, few flushes
/// are then in memory at a time. When they do not keep up: see `state::backlog`.
const FLUSHES_BEGUN_MAX: usize = 4;
/// Events that the inbox holds; further senders wait.
const INBOX_SIZE: usize = 1024;
/// How long requests already written may take when the node stops.
const STOP_GRACE: Duration = Duration::from_secs(11);
/// The period of [`LoopEvent::Upkeep`].
const UPKEEP_EVERY: Duration = Duration::from_secs(1);

/// The loop. `Engine::new` makes it with the handle that readers use.
pub struct Engine {
    shared: Arc<Shared>,
    inbox: mpsc::Receiver<LoopEvent>,
    started: Instant,
    listed: ListedSilences,
    heartbeats: Heartbeats,
    /// See [`Engine::resume_deliveries`].
    resuming: Option<JoinHandle<()>>,
    /// The same of former configurations. No flush begins before theirs have ended their waits, and noted what they had found;
    /// requests under way are not waited for.
    retiring: TaskTracker,
}

/// The timers of the loop.
struct Ticks {
    upkeep: Interval,
    maintenance: Interval,
    snapshots: Interval,
}

impl Engine {
    /// An engine over filled tables. It notifies nobody before [`Engine::run`].
    pub(crate) fn new(
        options: Options,
        tables: Tables,
        cluster: Arc<Cluster>,
        active: ActiveConfig,
        stop: CancellationToken,
    ) -> (Self, Handle) {
        let (sender, inbox) = mpsc::channel(INBOX_SIZE);
        let shared = Arc::new(Shared::new(options, tables, cluster, active, sender, stop));
        let handle = Handle::new(Arc::clone(&shared));
        let (listed, heartbeats) = Default::default();
        let retiring = TaskTracker::new();
        // Only then does its `wait` end when it is empty.
        retiring.close();
        (
            Self {
                shared,
                inbox,
                started: Instant::now(),
                listed,
                heartbeats,
                resuming: None,
                retiring,
            },
            handle,
        )
    }

    /// Waits until this node may notify, makes the groups, and flushes those that are due until `stop`; beside that it wakes
    /// deliveries that wait for peers. Requests already written may then finish.
    pub async fn run(mut self, stop: CancellationToken) {
        let shared = Arc::clone(&self.shared);
        shared.recorder.record(event_data::startup);
        let Shared { tables, options, cluster, .. } = &*shared;
        let silences = &tables.silences;
        snapshot::import(&options.storage_path, cluster, silences);
        if self.wait_ready(&stop).await {
            self.update_listed();
            self.make_groups();
            self.resume_deliveries();
            tokio::select! {
                () = self.apply_all(&stop) => {}
                () = flush::follow_turns(&shared) => {}
                () = shared.unnoted.keep_noting() => {}
            }
        }
        shared.stop.cancel();
        self.drain().await;
        // A panic in there was logged, and the state is on disk anyway.
        let _ = shared.snapshot().await;
        shared.recorder.record(|| EventData::AlertmanagerShutdownEvent {});
        shared.recorder.close().await;
    }

    /// The loop.
    async fn apply_all(&mut self, stop: &CancellationToken) {
        let mut ticks = Ticks {
            upkeep: every(UPKEEP_EVERY),
            maintenance: every(self.shared.options.dispatch_maintenance_interval),
            snapshots: every(self.shared.options.data_maintenance_interval),
        };
        while let Some(event) = self.next(&mut ticks, stop).await {
            let is_upkeep = matches!(event, LoopEvent::Upkeep);
            let is_due = matches!(event, LoopEvent::GroupDue);
            self.apply(event);
            if is_upkeep {
                // However long it took, groups have their turn before the next.
                ticks.upkeep.reset();
            }
            if is_due {
                // See `FLUSHES_BEGUN_MAX`.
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
                Some(event) = self.inbox.recv() => if let LoopEvent::Reload(active, done) = event {
                    self.shared.activate(active);
                    // The request for the reload may be gone.
                    let _ = done.send(());
                },
            }
        }
    }

    fn update_listed(&mut self) {
        self.listed.update(&self.shared, self.shared.clock.now());
    }

    fn make_groups(&self) {
        self.shared.learn_when_up();
        self.shared.tables.log.list_changes();
        self.rebuild(self.shared.cluster.started_cold());
        self.shared.dispatch.set_started();
        let groups = self.shared.dispatch.read(|groups| groups.len());
        info!(alerts = self.shared.tables.alerts.len(), groups, "groups made");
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
                "the peer timeout of all nodes together is no less than the smallest group_interval"
            );
        }
    }

    fn rebuild(&self, cold: bool) {
        let active = self.shared.active.load_full();
        self.shared.dispatch.rebuild(&self.grouping(&active, cold));
        self.shared.wake_restored();
    }

    /// Starts the task that resumes deliveries of the configuration in effect.
    fn resume_deliveries(&mut self) {
        let task = flush::resume_deliveries(self.shared.active.load_full());
        if let Some(former) = self.resuming.replace(tokio::spawn(task)) {
            self.retiring.spawn(former);
        }
    }

    fn grouping<'a>(&'a self, active: &'a ActiveConfig, cold: bool) -> GroupingContext<'a> {
        let shared = &self.shared;
        GroupingContext {
            alerts: &shared.tables.alerts,
            log: &shared.tables.log,
            notified: &shared.tables.notified,
            active,
            now: shared.clock.now(),
            evidence: shared.evidence(),
            cold,
            recorder: &shared.recorder,
        }
    }

    async fn next(&mut self, ticks: &mut Ticks, stop: &CancellationToken) -> Option<LoopEvent> {
        let due = self.due();
        tokio::select! {
            biased;
            () = stop.cancelled() => None,
            event = self.inbox.recv() => event,
            // Before groups are due: an alert whose silence was just ended waits for others.
            () = self.shared.tables.silences.wait_changed() => Some(LoopEvent::SilencesChanged),
            // Likewise: after a stall, the silences of files are made first.
            _ = ticks.upkeep.tick() => Some(LoopEvent::Upkeep),
            _ = ticks.maintenance.tick() => Some(LoopEvent::Maintenance),
            _ = ticks.snapshots.tick() => Some(LoopEvent::Snapshot),
            // Groups may be due for long on end: a flush also takes in the changes below.
            () = due => Some(LoopEvent::GroupDue),
            () = self.shared.tables.log.wait_changed() => Some(LoopEvent::LogChanged),
            () = self.shared.tables.alerts.wait_changed() => Some(LoopEvent::AlertsChanged),
        }
    }

    /// Ends when a group is due and this node has heard what it missed.
    fn due(&self) -> impl Future<Output = ()> + use<> {
        let shared = Arc::clone(&self.shared);
        let retiring = self.retiring.clone();
        let begin = self.started + shared.options.dispatch_start_delay;
        async move {
            retiring.wait().await;
            let now = shared.clock.now();
            let Some(due) = shared.dispatch.next_due(now) else {
                return std::future::pending().await;
            };
            let wait = time::since(due, now);
            let wait = wait.max(begin.saturating_duration_since(Instant::now()));
            // A timer takes a millisecond at least.
            if !wait.is_zero() {
                tokio::time::sleep(wait).await;
            }
            shared.cluster.wait_caught_up().await;
        }
    }

    fn apply(&mut self, event: LoopEvent) {
        match event {
            LoopEvent::AlertsChanged => {
                // The first alert of a post wakes the loop, which would then take turns with the post at the lock for each further one.
                if self.shared.tables.alerts.changed_len() < INSERT_MAX {
                    self.changed_between_writes();
                }
                self.insert(INSERT_MAX);
            }
            LoopEvent::LogChanged => self.follow_log(),
            LoopEvent::SilencesChanged => self.shared.wake_all(),
            LoopEvent::GroupDue => self.flush(),
            LoopEvent::Flushed(flushed) => {
                let Shared { tables, recorder, dispatch, .. } = &*self.shared;
                let alerts = &tables.alerts;
                dispatch.finish(alerts, recorder, &flushed);
                if flushed.is_quiet {
                    self.shared.wake(&[flushed.group]);
                }
            }
            LoopEvent::Reload(active, done) => {
                let old = self.shared.activate(active);
                self.update_listed();
                self.rebuild(false);
                old.stop.cancel();
                self.resume_deliveries();
                // The request for the reload may be gone.
                let _ = done.send(());
            }
            LoopEvent::Upkeep => {
                self.update_listed();
                self.heartbeats.update(&self.shared, self.shared.clock.now());
            }
            LoopEvent::Maintenance => self.shared.sweep(),
            LoopEvent::Snapshot => drop(self.shared.snapshot()),
        }
    }

    /// Puts the `count` oldest of the changed alerts into groups.
    fn insert(&self, count: usize) {
        for done in (0..count).step_by(INSERT_MAX) {
            let (begun, active) = (Instant::now(), self.shared.active.load_full());
            let known = self.grouping(&active, false);
            let quiet = self.shared.dispatch.insert_changed(&known, INSERT_MAX.min(count - done));
            self.shared.wake_changed(quiet);
            self.shared.metrics.processed(begun.elapsed());
        }
    }

    /// Peers have notified: the groups here take over their times, and deliveries that wait for them go on.
    fn follow_log(&self) {
        let active = self.shared.active.load_full();
        let Shared { tables, dispatch, .. } = &*self.shared;
        let log = &tables.log;
        let changed = log.take_changed();
        let may_settle = !changed.is_empty() && !self.shared.evidence().is_complete();
        for key in changed {
            let (group_key, receiver) = (key.group_key(), key.receiver());
            if let Some(flush_at) = dispatch::notified_at(group_key, receiver, &active, log) {
                dispatch.rearm(group_key, receiver, flush_at);
                if may_settle {
                    // Its other entries have been here before.
                    self.shared
                        .settle_ends(&dispatch.members_by_key(group_key), || vec![key.clone()]);
                }
            }
            active.waiting.wake(Topic::entry(key.text()));
        }
    }

    /// Waits for the end of a write that is under way, and counts the changed alerts.
    fn changed_between_writes(&self) -> usize {
        self.shared.cluster.put(|_| self.shared.tables.alerts.changed_len())
    }

    fn flush(&self) {
        // A flush does not begin with half of a post. Peers get one of over 256 KiB in parts.
        let changed = self.changed_between_writes();
        self.insert(changed.min(FLUSH_INSERTS_MAX));
        // In a flood all flushes begin, or the next few would wait as long again.
        let is_flood = FLUSH_INSERTS_MAX <= changed;
        let begin = if is_flood { Begin::All } else { Begin::Paced { max: FLUSHES_BEGUN_MAX } };
        self.follow_log();
        let active = self.shared.active.load_full();
        for batch in self.shared.dispatch.take_due(self.shared.clock.now(), begin) {
            if let Some(flush) = Flush::new(Arc::clone(&self.shared), Arc::clone(&active), batch) {
                tokio::spawn(flush.run());
            }
        }
    }

    /// Waits for requests already written.
    async fn drain(mut self) {
        self.shared.tasks.close();
        let ended = async {
            let drop_events = async { while self.inbox.recv().await.is_some() {} };
            tokio::select! {
                () = self.shared.tasks.wait() => {}
                () = drop_events => {}
            }
        };
        if tokio::time::timeout(STOP_GRACE, ended).await.is_err() {
            debug!("requests under way were given up");
        }
    }
}

/// Ticks of that period, the first one period from now.
fn every(period: Duration) -> Interval {
    let mut ticks = tokio::time::interval_at(Instant::now() + period, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks
}
