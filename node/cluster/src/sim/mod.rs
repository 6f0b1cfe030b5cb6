//! Simulations: whole clusters on one thread, with simulated time and network. Seeded faults, then checks.
//! `TOCSIN_SEEDS=1000 cargo test -p tocsin-cluster sim::` runs more seeds, `TOCSIN_SEED=7` one.

mod claims;
mod disk;
mod net;
mod notifiers;
mod planted;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tocsin_service::clock::Clock;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::base::lock::lock;
use crate::base::record::kind;
use crate::lifecycle::ready::run;
use crate::store::Store;
use crate::{Bag, Cluster, Draft, Need, Options, Record, Table};
use disk::Disk;
use net::Hub;
use planted::{Fault, SimTable, is_planted};

const PORT: u16 = 9094;
/// Start of every simulation, in wall time.
const EPOCH_MS: i64 = 1_800_000_000_000;

/// Seeded random numbers.
struct Random(u64);

impl Random {
    fn below(&mut self, n: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (z ^ (z >> 31)) % n
    }

    fn pick(&mut self, n: usize) -> usize {
        usize::try_from(self.below(n as u64)).unwrap()
    }
}

/// Wall time of one node: that of the simulation plus an error.
struct SimClock {
    begun: Instant,
    skew_ms: i64,
}

impl Clock for SimClock {
    fn now(&self) -> jiff::Timestamp {
        let elapsed = i64::try_from(self.begun.elapsed().as_millis()).unwrap();
        jiff::Timestamp::from_millisecond(EPOCH_MS + elapsed + self.skew_ms).unwrap()
    }
}

struct SimNode {
    cluster: Arc<Cluster>,
    tables: BTreeMap<crate::Kind, Arc<Bag>>,
    disk: Arc<Disk>,
    _stop: DropGuard,
}

impl SimNode {
    fn has(&self, key: &str) -> bool {
        self.tables[&kind::ALERT].stamp(key.as_bytes()).is_some()
    }
}

/// A cluster, and the writes that it acknowledged.
struct Sim {
    seed: u64,
    random: Random,
    begun: Instant,
    hub: Arc<Hub>,
    skews: Vec<i64>,
    nodes: Vec<Option<SimNode>>,
    disks: Vec<Arc<Mutex<Vec<Record>>>>,
    acked: BTreeSet<String>,
    on_one_disk: BTreeSet<String>,
    written: u32,
    events: Vec<String>,
}

fn ip(node: usize) -> IpAddr {
    Ipv4Addr::new(10, 0, 0, u8::try_from(node + 1).unwrap()).into()
}

impl Sim {
    /// `count` nodes, started within a few seconds of each other.
    async fn new(seed: u64, count: usize) -> Self {
        Self::with_network(seed, count, |_| {}).await
    }

    /// As [`Sim::new`], on a network that `prepare` changes.
    async fn with_network(seed: u64, count: usize, prepare: impl FnOnce(&Hub)) -> Self {
        crate::base::mono::simulate();
        let mut random = Random(seed);
        let skews = (0..count).map(|_| i64::try_from(random.below(4_000)).unwrap() - 2_000);
        let mut sim = Self {
            seed,
            skews: skews.collect(),
            random,
            begun: Instant::now(),
            hub: Arc::new(Hub::new(seed)),
            nodes: (0..count).map(|_| None).collect(),
            disks: (0..count).map(|_| Arc::default()).collect(),
            acked: BTreeSet::new(),
            on_one_disk: BTreeSet::new(),
            written: 0,
            events: Vec::new(),
        };
        prepare(&sim.hub);
        for node in 0..count {
            sim.start(node).await;
            let pause = sim.random.below(1_500);
            sleep(Duration::from_millis(pause)).await;
        }
        sim
    }

    async fn start(&mut self, node: usize) {
        let count = self.nodes.len();
        let options = Options {
            name: format!("node-{node}"),
            listen: SocketAddr::new(ip(node), PORT).to_string(),
            peers: (0..count).map(|peer| SocketAddr::new(ip(peer), PORT).to_string()).collect(),
            write_acks: usize::from(!is_planted(Fault::NoAck)),
            ..Options::default()
        };
        let tables: BTreeMap<_, _> =
            [kind::ALERT, kind::LOG].map(|kind| (kind, Arc::new(Bag::new(kind)))).into();
        let given = tables
            .iter()
            .map(|(kind, bag)| (*kind, Arc::new(SimTable(Arc::clone(bag))) as Arc<dyn Table>));
        let clock = SimClock { begun: self.begun, skew_ms: self.skews[node] };
        let network = self.hub.start_host(ip(node));
        let (stop, given) = (CancellationToken::new(), given.collect());
        let records = Arc::clone(&self.disks[node]);
        let sync = Duration::from_millis(1 + self.random.below(8));
        let loaded = lock(&records).clone();
        let disk = Arc::new(Disk { records, sync, stop: stop.clone(), failed: false.into() });
        let (clock, network): (Arc<dyn Clock>, _) = (Arc::new(clock), Arc::new(network));
        let store = Some((loaded, Arc::clone(&disk) as Arc<dyn Store>));
        let cluster = Cluster::build(options, given, clock.into(), &stop, network, store).unwrap();
        let (started, start) = oneshot::channel();
        let core = Arc::clone(&cluster.core);
        tokio::spawn(async move { run(&core, started).await });
        start.await.unwrap().unwrap();
        self.nodes[node] = Some(SimNode { cluster, tables, disk, _stop: stop.drop_guard() });
    }

    /// Ends the node at once. `disk`: its disk is lost, too.
    fn kill(&mut self, node: usize, disk: bool) {
        self.nodes[node] = None;
        self.hub.end_host(ip(node));
        if disk {
            self.disks[node] = Arc::default();
        }
        self.log(format!("kill {node}, disk lost: {disk}"));
    }

    /// Cuts a node off from all others, both ways.
    fn isolate(&mut self, node: usize) {
        for other in (0..self.nodes.len()).filter(|other| *other != node) {
            self.hub.cut(ip(node), ip(other), true);
            self.hub.cut(ip(other), ip(node), true);
        }
        self.log(format!("isolate {node}"));
    }

    /// Exact wall time in milliseconds.
    fn now_ms(&self) -> i64 {
        EPOCH_MS + i64::try_from(self.begun.elapsed().as_millis()).unwrap()
    }

    fn up(&self) -> Vec<usize> {
        (0..self.nodes.len()).filter(|node| self.nodes[*node].is_some()).collect()
    }

    fn node(&self, node: usize) -> &SimNode {
        self.nodes[node].as_ref().unwrap()
    }

    fn log(&mut self, what: String) {
        let at = self.begun.elapsed().as_millis();
        self.events.push(format!("{at} ms: {what}"));
    }

    #[track_caller]
    fn fail(&self, what: &str) -> ! {
        let events = self.events.join("\n");
        panic!(
            "seed {}: {what}\nTOCSIN_SEED={} cargo test -p tocsin-cluster sim::\n{events}",
            self.seed, self.seed
        )
    }

    async fn write(&mut self, node: usize) {
        self.written += 1;
        let key = format!("key {}", self.written);
        let draft = Draft {
            kind: kind::ALERT,
            key: Bytes::from(key.clone()),
            rank: 0,
            expires_at_ms: i64::MAX,
            body: Bytes::from_static(b"body"),
        };
        let cluster = Arc::clone(&self.node(node).cluster);
        let before = cluster.view();
        let outcome = cluster.write(Need::Alerts, |writer| writer.put(draft)).await.1;
        self.log(format!("{key} on {node}: {outcome:?}"));
        let alone = before.live == 1 || cluster.view().live == 1;
        if outcome.degraded.is_none() && outcome.peers == 0 && !alone {
            self.fail(&format!("{key} is said to be safe and no live peer has it"));
        }
        if outcome.degraded.is_none() {
            // Alone, a node promises no more than its disk.
            let safe = if outcome.peers > 0 { &mut self.acked } else { &mut self.on_one_disk };
            safe.insert(key);
        }
    }

    /// Whether all running nodes are connected, ready and have the same records.
    fn is_whole(&self) -> bool {
        let up = self.up();
        let first = self.node(up[0]).cluster.facts().digests;
        up.iter().all(|node| {
            let cluster = &self.node(*node).cluster;
            let view = cluster.view();
            let ready = view.members.iter().filter(|member| member.ready).count();
            cluster.ready().borrow().is_ready()
                && *cluster.caught_up().borrow()
                && view.live == up.len()
                && up.len() <= ready
                && cluster.facts().digests == first
        })
    }

    /// Heals all connections and starts all nodes; returns how long the cluster took to be whole.
    async fn recover(&mut self) -> Duration {
        self.hub.heal();
        for node in 0..self.nodes.len() {
            if self.nodes[node].is_none() {
                self.start(node).await;
            }
        }
        self.log("heal all".into());
        let healed = Instant::now();
        while !self.is_whole() {
            // Half the interval of the regular digest syncs.
            if Duration::from_secs(30) < healed.elapsed() {
                self.fail(&format!("not whole 30 s after the last fault:\n{}", self.show()));
            }
            sleep(Duration::from_millis(50)).await;
        }
        healed.elapsed()
    }

    fn show(&self) -> String {
        let line = |node: usize| {
            let cluster = &self.node(node).cluster;
            let view = cluster.view();
            let members = view
                .members
                .iter()
                .map(|member| format!("{} {:?} ready={}", member.name, member.state, member.ready));
            let members: Vec<_> = members.collect();
            format!(
                "{node}: {:?} caught up={} {:x?} {members:?}\n  {:?}",
                *cluster.ready().borrow(),
                *cluster.caught_up().borrow(),
                cluster.facts().digests,
                lock(&cluster.core.members).peers,
            )
        };
        self.up().into_iter().map(line).collect::<Vec<_>>().join("\n")
    }

    fn check_acked(&self) {
        for node in self.up() {
            if let Some(lost) = self.acked.iter().find(|key| !self.node(node).has(key)) {
                self.fail(&format!("{lost} was acknowledged and is not on {node}"));
            }
        }
    }

    async fn fault(&mut self) {
        let count = self.nodes.len();
        let (a, b) = (self.random.pick(count), self.random.pick(count));
        match self.random.below(12) {
            0 | 1 => {
                self.hub.cut(ip(a), ip(b), true);
                self.hub.cut(ip(b), ip(a), true);
                self.log(format!("cut {a} and {b}"));
            }
            2 => {
                self.hub.cut(ip(a), ip(b), true);
                self.log(format!("cut {a} to {b}"));
            }
            3 => self.isolate(a),
            4 => {
                self.hub.heal();
                self.log("heal".into());
            }
            // Only from a whole cluster: records on two nodes may be lost when both lose their disks at once.
            5 if self.up().len() > 1 && self.is_whole() => {
                let node = self.up()[self.random.pick(self.up().len())];
                self.write(node).await;
                self.kill(node, true);
                // Until the disks of the others have it.
                sleep(Duration::from_millis(20 + self.random.below(3_000))).await;
            }
            7 if self.up().len() > 1 => {
                let node = self.up()[self.random.pick(self.up().len())];
                self.kill(node, false);
            }
            6 => {
                for node in 0..count {
                    if self.nodes[node].is_none() {
                        self.start(node).await;
                        self.log(format!("start {node}"));
                    }
                }
            }
            _ => {
                let up = self.up();
                let node = up[self.random.pick(up.len())];
                self.write(node).await;
            }
        }
        sleep(Duration::from_millis(self.random.below(2_500))).await;
    }
}

fn seeds(default: u64) -> std::ops::Range<u64> {
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    match number("TOCSIN_SEED") {
        Some(seed) => seed..seed + 1,
        None => 0..number("TOCSIN_SEEDS").unwrap_or(default),
    }
}

/// Each seed has a runtime of its own, so that no task of one runs in the next.
fn each_seed<F: Future<Output = ()>>(default: u64, run: impl Fn(u64) -> F) {
    seeds(default).for_each(|seed| alone(run(seed)));
}

/// One run on a runtime of its own.
fn alone(run: impl Future<Output = ()>) {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true);
    runtime.build().unwrap().block_on(run);
}
