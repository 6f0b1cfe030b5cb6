//! What the tests stand on: a clock that the test moves, a receiver that remembers, nodes that share it.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::sim::{Disk, Hub, address, ip};
use tocsin_core::alert::AlertInput;
use tocsin_core::label::Labels;
use tocsin_core::matcher::MatchOp;
use tocsin_core::sender::Sender;
use tocsin_core::silence::{RawMatcher, SilenceInput};
use tocsin_core::time;
use tocsin_service::clock::Clock;
use tocsin_service::sim;

use super::receiver::{Heard, TestReceiver};
use crate::engine::state::Shared;
use crate::engine::{ApiVersion, Handle, Posted};
use crate::options::Options;
use crate::sim::process::{Host, Process};

const REAL_WAIT_MAX: Duration = tocsin_testkit::with_allowance(Duration::from_secs(30));
/// A host on which no node runs.
const ABSENT: usize = 250;

/// The clock of a test: wall time moves exactly as the test moves tokio's, and is the same on every thread.
#[derive(Debug, Default)]
pub(super) struct Steps {
    now_ns: AtomicI64,
}

/// Where every test begins.
pub(super) fn epoch() -> Timestamp {
    "2026-11-24T10:00:00Z".parse().unwrap()
}

/// That many seconds after the [`epoch`].
pub(super) fn at(second: i64) -> Timestamp {
    epoch() + jiff::SignedDuration::from_secs(second)
}

impl Clock for Steps {
    fn now(&self) -> Timestamp {
        Timestamp::from_nanosecond(i128::from(self.now_ns.load(Ordering::SeqCst))).unwrap()
    }
}

/// A running node.
pub(super) struct TestNode {
    pub(super) handle: Handle,
    pub(super) shared: Arc<Shared>,
    process: Process,
    has_real_log: bool,
}

/// A clock, a receiver and a directory for nodes.
pub(super) struct World {
    pub(super) clock: Arc<Steps>,
    pub(super) sink: Arc<TestReceiver>,
    pub(super) dir: tempfile::TempDir,
    hub: Arc<Hub>,
    /// The simulated disk of each storage directory.
    disks: RefCell<BTreeMap<PathBuf, Arc<Disk>>>,
    /// How many nodes have been started.
    hosts: Cell<usize>,
    /// As long as it lives, tokio's clock stands still while other threads are waited for.
    _still: mpsc::Sender<()>,
}

impl World {
    pub(super) async fn new() -> Self {
        let (still, end) = mpsc::channel::<()>();
        #[expect(clippy::disallowed_methods, reason = "only tokio's own pool stops its clock")]
        tokio::task::spawn_blocking(move || end.recv());
        let now_ns = i64::try_from(epoch().as_nanosecond()).unwrap();
        let clock = Arc::new(Steps { now_ns: AtomicI64::new(now_ns) });
        sim::simulate_host(0);
        Self {
            sink: TestReceiver::new(Arc::clone(&clock)),
            clock,
            dir: tempfile::tempdir().unwrap(),
            hub: Arc::new(Hub::new(0, 0)),
            disks: RefCell::default(),
            hosts: Cell::new(0),
            _still: still,
        }
    }

    /// Writes the configuration; `URL` in it is the receiver's address.
    pub(super) fn configure(&self, config: &str) {
        std::fs::write(self.dir.path().join("am.yml"), config.replace("URL", "http://sink.test"))
            .unwrap();
    }

    pub(super) fn options(&self) -> Options {
        let dir = self.dir.path();
        let (config_file, storage_path) = (dir.join("am.yml"), dir.to_owned());
        let mut options = Options { config_file, storage_path, ..Options::default() };
        options.cluster.listen = String::new();
        options.cluster.settle_timeout = Duration::ZERO;
        options
    }

    /// A node without disk and network.
    pub(super) async fn node(&self) -> TestNode {
        self.node_with(self.options(), tocsin_cluster::Options::alone()).await
    }

    /// A node that keeps what it has under that name.
    pub(super) async fn node_on_disk(&self, name: &str) -> TestNode {
        self.node_on_disk_with(name, self.options()).await
    }

    pub(super) async fn node_on_disk_with(&self, name: &str, options: Options) -> TestNode {
        let storage = Some(self.dir.path().join(name));
        let cluster = tocsin_cluster::Options { storage, ..tocsin_cluster::Options::alone() };
        self.node_with(options, cluster).await
    }

    /// A member of a cluster, ready.
    pub(super) async fn member(&self, name: &str, peers: &[&TestNode]) -> TestNode {
        self.member_with(name, peers, None, None).await
    }

    /// A member that also names a peer which is not there.
    pub(super) async fn member_missing(&self, name: &str, peers: &[&TestNode]) -> TestNode {
        self.member_with(name, peers, Some(address(ABSENT)), None).await
    }

    /// A member that keeps what it has under that name.
    pub(super) async fn member_on_disk(&self, name: &str, peers: &[&TestNode]) -> TestNode {
        self.member_with(name, peers, None, Some(self.dir.path().join(name))).await
    }

    async fn member_with(
        &self,
        name: &str,
        peers: &[&TestNode],
        absent: Option<String>,
        storage: Option<PathBuf>,
    ) -> TestNode {
        let peers = peers.iter().map(|peer| peer.view().address.clone());
        let cluster = tocsin_cluster::Options {
            storage,
            name: name.into(),
            peers: peers.chain(absent).collect(),
            version: crate::version::VERSION.into(),
            ..tocsin_cluster::Options::default()
        };
        let node = self.node_with(self.options(), cluster).await;
        self.until_members(&[&node], |node| node.handle.cluster().ready().borrow().is_ready())
            .await;
        node
    }

    /// The address of a peer that never responds to the next node that starts.
    pub(super) fn silent_peer(&self) -> String {
        self.hub.cut(ip(self.hosts.get()), ip(ABSENT), true);
        address(ABSENT)
    }

    /// Runs all tasks, after which something must hold on every node. No clock moves.
    pub(super) async fn until(&self, nodes: &[&TestNode], holds: impl Fn(&TestNode) -> bool) {
        self.run_until_idle(nodes).await;

        assert!(nodes.iter().all(|node| holds(node)), "the condition does not hold");
    }

    /// Waits until something holds that depends on the event recorder, whose thread writes to real
    /// files and sockets. No clock moves.
    pub(super) async fn until_recorded(&self, node: &TestNode, holds: impl Fn(&TestNode) -> bool) {
        poll_in_real_time("the recorder's result", async || {
            self.run_until_idle(&[node]).await;
            holds(node)
        })
        .await;
    }

    /// Runs the cluster's timers until something holds on every node. The wall clock stands still.
    pub(super) async fn until_members(
        &self,
        nodes: &[&TestNode],
        holds: impl Fn(&TestNode) -> bool,
    ) {
        for _ in 0..600 {
            self.run_until_idle(nodes).await;
            if nodes.iter().all(|node| holds(node) && *node.handle.cluster().caught_up().borrow()) {
                return;
            }
            sim::skip(Duration::from_millis(100)).await;
        }
        panic!("the members did not agree within a minute");
    }

    /// A node whose log, if it has a storage directory, is on a simulated disk.
    pub(super) async fn node_with(
        &self,
        options: Options,
        cluster: tocsin_cluster::Options,
    ) -> TestNode {
        let disk = |path| Arc::clone(self.disks.borrow_mut().entry(path).or_default());
        let disk = cluster.storage.clone().map(disk);

        self.start(options, cluster, disk).await
    }

    /// A node with the real log and its thread, for tests of the files under that name.
    pub(super) async fn node_on_real_files(&self, name: &str) -> TestNode {
        let storage = Some(self.dir.path().join(name));
        let cluster = tocsin_cluster::Options { storage, ..tocsin_cluster::Options::alone() };

        self.start(self.options(), cluster, None).await
    }

    async fn start(
        &self,
        options: Options,
        mut cluster: tocsin_cluster::Options,
        disk: Option<Arc<Disk>>,
    ) -> TestNode {
        let number = self.hosts.replace(self.hosts.get() + 1);
        if !cluster.listen.is_empty() {
            cluster.listen = address(number);
        }

        let has_real_log = disk.is_none() && cluster.storage.is_some();
        let host = Host {
            hub: Arc::clone(&self.hub),
            ip: ip(number),
            clock: self.clock.clone(),
            corrects_clock: false,
            disk,
            receivers: self.sink.clone(),
        };

        let process = Process::start(host, options, cluster).await;
        let handle = process.handle.clone();
        let node = TestNode { shared: Arc::clone(&handle.shared), handle, process, has_real_log };
        self.run_until_idle(&[&node]).await;
        node
    }

    /// Moves the clock and lets everything happen that falls due meanwhile, each at its time.
    pub(super) async fn run(&self, nodes: &[&TestNode], duration: Duration) {
        let end = time::add(self.clock.now(), duration);
        self.run_until_idle(nodes).await;
        while self.clock.now() < end {
            let now = self.clock.now();
            let next = nodes.iter().filter_map(|node| node.shared.dispatch.next_due(now)).min();
            let busy = nodes.iter().any(|node| !node.shared.tasks.is_empty());
            // What waits inside a flush, such as a back-off, is met to a tenth of a second.
            let step = if busy { time::add(now, Duration::from_millis(100)) } else { end };
            let next = next.map_or(step, |next| next.max(time::add(now, Duration::from_millis(1))));
            let step = time::since(step.min(next).min(end), now);
            self.clock.now_ns.fetch_add(i64::try_from(step.as_nanos()).unwrap(), Ordering::SeqCst);
            sim::skip(step).await;
            self.run_until_idle(nodes).await;
        }
    }

    /// Does some work while the wall clock is ahead, and then sets the clock right again.
    pub(super) fn with_clock_ahead<T>(&self, by: Duration, work: impl FnOnce() -> T) -> T {
        let nanoseconds = i64::try_from(by.as_nanos()).unwrap();

        self.clock.now_ns.fetch_add(nanoseconds, Ordering::SeqCst);
        let result = work();
        self.clock.now_ns.fetch_sub(nanoseconds, Ordering::SeqCst);
        result
    }

    /// As [`World::run`], for what the engine does once a second.
    pub(super) async fn run_by_seconds(&self, nodes: &[&TestNode], seconds: u32) {
        for _ in 0..seconds {
            self.run(nodes, Duration::from_secs(1)).await;
        }
    }

    /// Runs until no task is runnable. No clock moves, and only a node on real files is waited for.
    async fn run_until_idle(&self, nodes: &[&TestNode]) {
        sim::run_until_idle().await;

        for node in nodes.iter().filter(|node| node.has_real_log) {
            let is_written = async || !node.handle.cluster().has_pending_writes();
            poll_in_real_time("the log's thread writes", is_written).await;
            sim::run_until_idle().await;
        }
    }

    /// What was heard since this was asked last, as `second path: text`.
    pub(super) fn heard(&self) -> Vec<String> {
        let line = |heard: Heard| format!("{} {}: {}", heard.second, heard.path, heard.text());
        self.sink.take().into_iter().map(line).collect()
    }
}

/// Waits for another thread or process, while the test's clock stands still.
#[expect(clippy::disallowed_methods, reason = "only tokio's own pool leaves its clock stopped")]
pub(super) async fn poll_in_real_time(what: &str, holds: impl AsyncFn() -> bool) {
    let end = tocsin_testkit::now() + REAL_WAIT_MAX;

    while !holds().await {
        assert!(tocsin_testkit::now() < end, "not within {REAL_WAIT_MAX:?}: {what}");

        let sleep = || tocsin_testkit::pause(Duration::from_micros(500));
        tokio::task::spawn_blocking(sleep).await.unwrap();
    }
}

impl TestNode {
    /// What `/metrics` shows for a counter such as `name{label="value"}`; `None` if it is absent.
    pub(super) fn count(&self, counter: &str) -> Option<u64> {
        let text = self.handle.cluster().registry().text();
        let value = |line: &str| line.strip_prefix(counter)?.strip_prefix(' ')?.parse().ok();
        text.lines().find_map(value)
    }

    /// The cluster as this node sees it.
    pub(super) fn view(&self) -> Arc<tocsin_cluster::View> {
        self.handle.cluster().view()
    }

    /// Posts `Name/instance` as firing until it is posted as resolved.
    pub(super) async fn fire(&self, alerts: &[&str]) -> Posted {
        let now = self.handle.now();
        let inputs = alerts.iter().map(|alert| input(alert, now)).collect();
        self.handle.post_alerts(ApiVersion::V2, inputs).await
    }

    /// Posts `Name/instance` as resolved now.
    pub(super) async fn resolve(&self, alerts: &[&str]) {
        let now = self.handle.now();
        let resolved = |alert: &&str| AlertInput { ends_at: Some(now), ..input(alert, epoch()) };
        self.handle.post_alerts(ApiVersion::V2, alerts.iter().map(resolved).collect()).await;
    }

    /// Silences an alertname for an hour from now.
    pub(super) async fn silence(&self, alertname: &str, length: Duration) -> Box<str> {
        let matcher =
            RawMatcher { name: "alertname".into(), op: MatchOp::Equal, value: alertname.into() };
        let silence = SilenceInput {
            matcher_sets: vec![vec![matcher]],
            ends_at: Some(time::add(self.handle.now(), length)),
            ..SilenceInput::default()
        };
        self.handle.set_silence(silence).await.unwrap().id
    }

    /// Ends as at SIGTERM.
    pub(super) async fn stop(self) {
        // A node that leaves with unacknowledged writes waits on a timer, which never fires here.
        sim::run_until_idle().await;
        self.process.stop().await;
    }

    /// Ends as at kill -9.
    pub(super) async fn kill(self) {
        self.process.kill().await;
        sim::run_until_idle().await;
    }
}

/// An alert that fires for a week: `Name`, `Name/instance` or `Name/instance severity`.
pub(super) fn input(text: &str, starts_at: Timestamp) -> AlertInput {
    let (text, severity) = text.split_once(' ').unwrap_or((text, ""));
    let (name, instance) = text.split_once('/').unwrap_or((text, ""));
    let labels = [("alertname", name), ("instance", instance), ("severity", severity)];
    AlertInput {
        labels: Labels::new(labels.into_iter().filter(|(_, value)| !value.is_empty())),
        starts_at: Some(starts_at),
        ends_at: Some(time::add(epoch(), Duration::from_hours(7 * 24))),
        ..AlertInput::default()
    }
}

/// Posts an alert as that sender, with its start and end in seconds since the [`epoch`].
pub(super) async fn post_from(
    node: &TestNode,
    sender: Sender,
    alert: &str,
    start: i64,
    end: Option<i64>,
) {
    node.handle.post_alerts(ApiVersion::V2, vec![input_from(sender, alert, start, end)]).await;
}

/// What [`post_from`] posts.
pub(super) fn input_from(sender: Sender, alert: &str, start: i64, end: Option<i64>) -> AlertInput {
    AlertInput { ends_at: end.map(at), sender, ..input(alert, at(start)) }
}

/// Hours, minutes, seconds.
pub(super) fn hms(hours: u64, minutes: u64, seconds: u64) -> Duration {
    Duration::from_secs(hours * 3600 + minutes * 60 + seconds)
}
