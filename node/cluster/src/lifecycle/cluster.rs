//! The handle that the rest of the node uses: records, members, claims.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tocsin_service::host::{Job, Loops, Subject};
use tocsin_service::metrics::Registry;
use tokio::sync::{broadcast, watch};
use tokio_util::sync::{CancellationToken, DropGuard};
use tracing::{error, warn};

use crate::base::clocks::Clocks;
use crate::base::error::{ClusterError, Exit};
use crate::base::mono;
use crate::base::options::{Logins, Options, Trust};
use crate::base::record::{Kind, Record};
use crate::base::unreadable::UnreadableFiles;
use crate::core::forget::{ForgetError, ForgetResult};
use crate::core::{Core, Replica};
use crate::members::credentials::Credentials;
use crate::members::metrics::ClusterFacts;
use crate::members::owner::{self, Rank};
use crate::members::view::{ConfigHash, MemberState, Ready, View};
use crate::state::{Table, Writer};
use crate::store::Lock;
use crate::wire::network::Tcp;
use crate::writes::claim::{Claim, ClaimRequest, TurnChange};
use crate::writes::turn::Turns;
use crate::writes::wait::{DegradedReason, Durability, Outcome};

/// Longer than the announcement's own timeouts.
const ANNOUNCEMENT_MAX: Duration = Duration::from_secs(8);
/// A stop waits this long for the disk.
const CLOSE_MAX: Duration = Duration::from_secs(8);

/// This node in its cluster. Dropping it stops its thread at once; [`Cluster::leave`] informs the peers before.
pub struct Cluster {
    pub(crate) core: Arc<Core>,
    pub(super) _stop: DropGuard,
    pub(super) _lock: Option<Lock>,
}

impl Cluster {
    /// Loads stored records into `tables` and listens. Joining goes on in a thread of its own, see [`Cluster::ready`].
    /// `stop` ends everything at once; call [`Cluster::leave`] before.
    /// # Errors
    /// When the directory or the port cannot be used, or secrets are wrong.
    pub async fn start(
        options: Options,
        tables: Vec<(Kind, Arc<dyn Table>)>,
        clocks: Clocks,
        stop: CancellationToken,
    ) -> Result<Arc<Self>, ClusterError> {
        options.validate()?;

        let cluster = Self::build(options, tables, clocks, &stop, Arc::new(Tcp), None)?;
        cluster.core.start_thread().await?;
        Ok(cluster)
    }

    /// Writes records in one critical section: `f` sees no change by others. Then waits as
    /// `durability` says; the cluster's own thread keeps the timeout.
    pub async fn write<R>(
        &self,
        durability: Durability,
        f: impl FnOnce(&mut Writer<'_>) -> R,
    ) -> (R, Outcome) {
        let begun = mono::now();
        let (value, waiting) = self.core.write(durability, f);
        let Some(waiting) = waiting else { return (value, Outcome::NOTHING) };
        let lost = Outcome { degraded: Some(DegradedReason::Disk), on_disk: false, peers: 0 };
        let mut outcome = waiting.await.unwrap_or(lost);
        // One copy makes an outcome safe. The other peers are only spared a duplicate.
        outcome.degraded.take_if(|_| durability == Durability::Log && outcome.peers > 0);
        self.core.counts.wrote(begun, &outcome);
        if let Some(why) = outcome.degraded
            && !matches!(durability, Durability::Attempt | Durability::Log)
            && self.core.net.may_log("degraded")
        {
            warn!(
                why = why.label(),
                "change accepted, but the disk or the peers did not confirm it, so a crash could \
                 lose it; run `tocsin doctor`"
            );
        }
        (value, outcome)
    }

    /// As [`Cluster::write`] without waiting.
    pub fn put<R>(&self, f: impl FnOnce(&mut Writer<'_>) -> R) -> R {
        self.core.write(Durability::NoWait, f).0
    }

    /// The cluster as it is now.
    #[must_use]
    pub fn view(&self) -> Arc<View> {
        Arc::clone(&self.core.view.borrow())
    }

    /// The view, and each change of it.
    #[must_use]
    pub fn watch(&self) -> watch::Receiver<Arc<View>> {
        self.core.view.subscribe()
    }

    /// The order in which nodes notify for a group, as this node sees it now.
    #[must_use]
    pub fn rank(&self, group_key: &[u8]) -> Rank {
        owner::rank(&self.view(), group_key)
    }

    /// How long a node of rank `own` waits before it notifies in place of those before it.
    #[must_use]
    pub fn rank_wait(&self, own: usize) -> Duration {
        self.core.options.peer_timeout.saturating_mul(u32::try_from(own).unwrap_or(u32::MAX))
    }

    /// Asks all peers before an attempt to notify. Granted at once without peers, or with claims switched off.
    pub async fn claim(&self, request: ClaimRequest) -> Claim {
        self.core.claim(request).await
    }

    /// The failed and overdue attempts for a [`ClaimRequest::key`], if there are any.
    #[must_use]
    pub fn turns_of(&self, key: &[u8]) -> Option<Turns> {
        self.core.claims.turns_of(key)
    }

    /// What may make it this node's turn to notify, from now on.
    #[must_use]
    pub fn turns(&self) -> broadcast::Receiver<TurnChange> {
        self.core.claims.turns.subscribe()
    }

    /// Whether this node may notify.
    #[must_use]
    pub fn ready(&self) -> watch::Receiver<Ready> {
        self.core.ready.subscribe()
    }

    /// False while this node may lack records after a start, a stall or the return of a peer: no notification may be sent meanwhile. True again
    /// after some seconds at most.
    #[must_use]
    pub fn caught_up(&self) -> watch::Receiver<bool> {
        self.core.caught_up.subscribe()
    }

    /// Waits until this node has caught up, also after a stall that is not detected yet. Returns whether it had to wait: then earlier decisions must
    /// be made anew.
    pub async fn wait_caught_up(&self) -> bool {
        // In a box: each of thousands of flushes has room for this future.
        !self.is_caught_up() && Box::pin(self.catch_up()).await
    }

    /// Whether [`Cluster::wait_caught_up`] would return at once.
    #[must_use]
    pub fn is_caught_up(&self) -> bool {
        *self.core.caught_up.borrow() && !self.core.counts.is_stalled(mono::now())
    }

    async fn catch_up(&self) -> bool {
        let mut caught_up = self.core.caught_up.subscribe();
        let mut waited = false;
        while !self.core.stop.is_cancelled() {
            let is_caught_up = *caught_up.borrow_and_update();
            if self.core.counts.is_stalled(mono::now()) {
                // This thread woke before the one that detects stalls.
                tokio::select! {
                    () = self.awake() => {}
                    () = self.core.stop.cancelled() => {}
                }
            } else if is_caught_up || caught_up.changed().await.is_err() {
                break;
            }
            waited = true;
        }
        waited
    }

    /// Number of stalls of this process of more than a second, to be compared before and after a decision.
    #[must_use]
    pub fn stalls(&self) -> u64 {
        self.core.counts.stalls(mono::now())
    }

    /// How long ago the last stall that is over began and ended.
    #[must_use]
    pub fn last_stall(&self) -> Option<(Duration, Duration)> {
        self.core.counts.last_stall(mono::now())
    }

    /// Whether this node has synced with every live peer since its last stall. Unlike
    /// [`Cluster::is_caught_up`], this stays false if a sync has timed out.
    #[must_use]
    pub fn has_synced_since_stall(&self) -> bool {
        let now = mono::now();
        let Some((_, ended_ago)) = self.core.counts.last_stall(now) else { return true };
        let since = now.saturating_sub(ended_ago);
        let view = self.view();

        let mut peers = view.members.iter().filter(|one| !one.me && one.state == MemberState::Live);
        peers.all(|peer| self.core.net.rounds.finished_since(&peer.name, since))
    }

    /// Waits until all stalls so far have been detected and what follows from them is published.
    pub async fn awake(&self) {
        let mut ticks = self.core.ticks.subscribe();
        while self.core.counts.is_stalled(mono::now()) {
            if ticks.changed().await.is_err() {
                return;
            }
        }
    }

    /// To be called before the cluster's time is set forward: that counts as an ingest gap, since
    /// alerts would expire before their sources can renew them.
    pub fn clock_leaps(&self, by: Duration) {
        // The first correction of a starting node hides no post.
        if *self.core.clock_checked.borrow() {
            self.core.note_ingest_gap(by);
        }
    }

    /// To be called after the cluster's time was set back: moves the ingest gap.
    pub fn clock_set_back(&self, by: Duration) {
        self.core.move_ingest_gap_back(by);
    }

    /// Publishes the hash of the configuration in use.
    pub fn set_config_hash(&self, hash: u64) {
        let loaded_hlc = self.core.state.next_hlc(self.core.now_ms());
        self.core.set_status(|status| status.config = Some(ConfigHash { hash, loaded_hlc }));
    }

    /// Announces that this node will leave: it no longer ranks, and answers until [`Cluster::leave`].
    pub fn set_leaving(&self) {
        self.core.set_status(|status| status.leaving = true);
        self.core.ready.send_replace(Ready::No("stopping".into()));
    }

    /// Waits until this node cannot stay in the cluster.
    pub async fn failed(&self) -> ClusterError {
        let mut exit = self.core.net.exit.subscribe();
        let exit = exit.wait_for(Option::is_some).await.ok().and_then(|exit| *exit);

        match exit {
            Some(Exit::NameInUse) => ClusterError::NameInUse { name: self.name().to_owned() },
            Some(Exit::LoginsRequired) => ClusterError::LoginsRequired,
            // The sender lives in the core, which this handle holds.
            None => std::future::pending().await,
        }
    }

    /// Follows a change of the web port's settings.
    pub fn set_logins(&self, logins: Logins) {
        *self.core.net.logins.lock() = logins;
    }

    /// Whether logins protect the web port, while only addresses protect the cluster port.
    #[must_use]
    pub fn lacks_secret(&self) -> bool {
        self.core.options.trust == Trust::Anyone && *self.core.net.logins.lock() == Logins::Required
    }

    /// The stored files that this run could not read.
    #[must_use]
    pub fn unreadable_files(&self) -> &UnreadableFiles {
        &self.core.options.unreadable
    }

    /// Waits until peers have all records (at most 5 s), announces the end, writes the log, stops.
    pub async fn leave(&self) {
        self.set_leaving();
        // The cluster's thread may be stuck.
        let _announced = tokio::time::timeout(ANNOUNCEMENT_MAX, self.core.announce_leave()).await;
        self.core.stop.cancel();
        let store = Arc::clone(&self.core.store);
        let subject =
            Subject::File(self.core.options.storage.clone().unwrap_or_default().join("tocsin"));

        // The log's thread writes what is queued and ends.
        if let Err(error) = Job::new(subject, CLOSE_MAX, move || store.close()).run().await {
            error!(
                %error,
                "cannot close storage cleanly; the latest changes may be missing on disk"
            );
        }
    }

    /// Adds the cluster's thread to `loops`, and has peers stop waiting for this node while any
    /// loop is stuck. Returns when the cluster's thread has ended.
    pub async fn follow_loops(&self, loops: &Arc<Loops>) {
        let Some(runtime) = self.core.net.runtime.get() else { return };
        let core = Arc::clone(&self.core);
        let loops = Arc::clone(loops);

        let publish = runtime.spawn(async move {
            let mut beat = pin!(loops.beat("cluster"));
            while tokio::time::timeout(Duration::from_secs(1), &mut beat).await.is_err() {
                let stuck_loop = loops.stuck();
                if stuck_loop != core.status().stuck_loop {
                    core.set_status(|status| status.stuck_loop = stuck_loop);
                }
            }
        });
        let _ends_with_its_runtime = publish.await;
    }

    /// Where this node's metrics are registered; users of the cluster add their own.
    #[must_use]
    pub fn registry(&self) -> &Arc<Registry> {
        &self.core.registry
    }

    /// Figures for metrics and status.
    #[must_use]
    pub fn facts(&self) -> ClusterFacts {
        self.core.facts()
    }

    /// The root digest of each kind. Equal states have equal digests.
    #[must_use]
    pub fn digests(&self) -> Vec<(Kind, u64)> {
        self.core.state.roots()
    }

    /// Takes the current content of the credential files, or why they cannot be read. Invalid
    /// credentials are reported in [`Credentials::error`], and the previous ones stay in use.
    pub fn update_trust(&self, read: Result<Trust, String>) {
        self.core.update_trust(read);
    }

    /// The credentials in use on the cluster port.
    #[must_use]
    pub fn credentials(&self) -> Credentials {
        self.core.credentials()
    }

    /// Makes all nodes forget a dead member, given by name or address. Returns each node's result.
    /// # Errors
    /// When the member is unknown, or any node has heard it in the last five minutes.
    pub async fn forget(&self, name: &str) -> Result<BTreeMap<String, ForgetResult>, ForgetError> {
        self.core.forget_everywhere(name).await
    }

    /// This node's id.
    #[must_use]
    pub fn name(&self) -> &str {
        &self.core.identity.id
    }

    /// A record of any kind.
    #[must_use]
    pub fn read(&self, kind: Kind, key: &[u8]) -> Option<Record> {
        self.core.state.read(kind, key)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::error::StoreError;
    use crate::base::record::{Draft, kind};
    use crate::state::OpaqueTable;
    use bytes::Bytes;
    use tocsin_service::clock::{Clock, SystemClock};

    fn clocks() -> Clocks {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        clock.into()
    }

    async fn start(options: Options) -> (Arc<Cluster>, Arc<OpaqueTable>) {
        start_by(clocks(), options).await
    }

    async fn start_by(clocks: Clocks, options: Options) -> (Arc<Cluster>, Arc<OpaqueTable>) {
        let bag = Arc::new(OpaqueTable::new(kind::ALERT));
        let table: Arc<dyn Table> = Arc::clone(&bag) as _;
        let tables = vec![(kind::ALERT, table)];
        let stop = CancellationToken::new();
        let cluster = Cluster::start(options, tables, clocks, stop).await;
        (cluster.unwrap(), bag)
    }

    fn draft(key: &'static str) -> Draft {
        let key = Bytes::from(key);
        let body = Bytes::from_static(b"body");
        Draft { kind: kind::ALERT, key, rank: 0, expires_at_ms: i64::MAX, body }
    }

    #[tokio::test]
    async fn a_node_alone_writes_and_finds_it_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let options = || Options { storage: Some(dir.path().into()), ..Options::alone() };
        let (cluster, _) = start(options()).await;
        let (stamp, outcome) =
            cluster.write(Durability::Alerts, |writer| writer.put(draft("a"))).await;
        assert_eq!(outcome, Outcome { degraded: None, on_disk: true, peers: 0 });
        let id = cluster.name().to_owned();
        cluster.leave().await;
        drop(cluster);
        let (cluster, bag) = start(options()).await;
        assert_eq!(bag.stamp(b"a"), Some((stamp, i64::MAX)));
        assert_eq!(cluster.name(), id);
    }

    /// A clock that is wrong by so many hours.
    struct Wrong(i64);

    impl Clock for Wrong {
        fn now(&self) -> jiff::Timestamp {
            SystemClock.now() + jiff::SignedDuration::from_hours(self.0)
        }
    }

    #[tokio::test]
    async fn a_reset_clock_keeps_stored_records() {
        let dir = tempfile::tempdir().unwrap();
        let options = || Options { storage: Some(dir.path().into()), ..Options::alone() };
        let (cluster, _) = start(options()).await;
        let (stamp, _) = cluster.write(Durability::Alerts, |writer| writer.put(draft("a"))).await;
        cluster.leave().await;
        drop(cluster);
        let clock: Arc<dyn Clock> = Arc::new(Wrong(-50 * 365 * 24));
        let (_cluster, bag) = start_by(clock.into(), options()).await;
        assert_eq!(bag.stamp(b"a"), Some((stamp, i64::MAX)));
    }

    #[tokio::test]
    async fn records_end_by_the_time_that_nodes_agree_on() {
        let clocks = Clocks { machine: Arc::new(Wrong(2)), agreed: Arc::new(SystemClock) };
        let (cluster, bag) = start_by(clocks, Options::alone()).await;
        let expires_at_ms = SystemClock.now().as_millisecond() + 3_600_000;
        let draft = Draft { expires_at_ms, ..draft("a") };
        cluster.write(Durability::Alerts, |writer| writer.put(draft)).await;
        cluster.core.state.expire(cluster.core.now_ms());
        assert!(bag.stamp(b"a").is_some());
    }

    #[tokio::test]
    async fn peers_that_are_not_connected_stay_stored() {
        let dir = tempfile::tempdir().unwrap();
        let peers = dir.path().join("tocsin").join("peers");
        std::fs::create_dir_all(peers.parent().unwrap()).unwrap();
        std::fs::write(&peers, "nonsense\n127.0.0.1:1 b\n").unwrap();
        let listen = tocsin_testkit::free_address().to_string();
        let storage = Some(dir.path().into());
        let (_cluster, _) = start(Options { listen, storage, ..Options::default() }).await;
        let text = || std::fs::read_to_string(&peers).unwrap();
        tocsin_testkit::until("the file is rewritten", || !text().contains("nonsense")).await;
        assert_eq!(text(), "127.0.0.1:1 b\n");
    }

    #[tokio::test]
    async fn a_node_alone_is_ready_and_owns_everything() {
        let (cluster, _) = start(Options { name: "a".into(), ..Options::alone() }).await;
        assert!(cluster.ready().borrow().is_ready());
        assert!(cluster.rank(b"any").is_owner());
        assert_eq!((cluster.view().live, cluster.view().known), (1, 1));
        assert_eq!(cluster.view().status.label(), "disabled");
    }

    #[tokio::test]
    async fn a_long_stall_is_an_ingest_gap() {
        let options = Options { name: "a".into(), ..Options::alone() };
        let grace_ms = i64::try_from(options.expiry_hold.as_millis()).unwrap();
        let (cluster, _) = start(options).await;
        let before = cluster.core.now_ms();
        cluster.core.note_ingest_gap(Duration::ZERO);
        let ingest_gap = cluster.view().ingest_gap(before).unwrap();
        assert_eq!(ingest_gap.grace_until_ms - ingest_gap.over_ms, grace_ms);
        assert!(before <= ingest_gap.over_ms);
        cluster.awake().await;
    }

    #[tokio::test]
    async fn an_ingest_gap_in_the_future_moves_back_with_the_clock() {
        let (cluster, _) = start(Options::alone()).await;
        let (now_ms, hour) = (cluster.core.now_ms(), Duration::from_hours(1));
        cluster.clock_leaps(hour);
        assert_eq!(cluster.view().ingest_gap(now_ms), None);
        cluster.clock_set_back(hour);
        let ingest_gap = cluster.view().ingest_gap(now_ms);
        assert!(ingest_gap.is_some());
        cluster.clock_set_back(hour);
        assert_eq!(cluster.view().ingest_gap(now_ms), ingest_gap, "it is recent already");
    }

    #[tokio::test]
    async fn an_address_that_no_longer_resolves_is_given_up() {
        let listen = tocsin_testkit::free_address().to_string();
        let reconnect_timeout = Duration::from_millis(100);
        let (cluster, _) = start(Options { listen, reconnect_timeout, ..Options::default() }).await;
        let gone = tocsin_testkit::free_address();
        let core = &cluster.core;
        core.net.addresses.list("gone", &[gone], mono::now());
        crate::mesh::ensure(core, gone, None, false);
        let is_given_up = || core.net.addresses.listed_at(gone).is_none();
        tocsin_testkit::until("the address is given up", is_given_up).await;
    }

    #[tokio::test]
    async fn a_directory_in_use_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let options = || Options { storage: Some(dir.path().into()), ..Options::alone() };
        let _first = start(options()).await;
        let second = Cluster::start(options(), Vec::new(), clocks(), CancellationToken::new());
        std::assert_matches!(
            second.await.err(),
            Some(ClusterError::Store(StoreError::Locked { .. }))
        );
    }
}
