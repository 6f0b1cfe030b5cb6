//! Replication, membership and claims under seeded faults. See docs/dev/simulation.md.

mod claims;
mod planted;
mod records;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tocsin_service::clock::Clock;
use tocsin_service::sim::{self, Random};
use tokio::time::{Instant, sleep};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::{Disk, Hub, address, ip};
use crate::base::record::kind;
use crate::{Cluster, Draft, Durability, OpaqueTable, Options, Table};
use planted::{Fault, SimTable, is_planted};

/// Start of every simulation, in wall time.
const EPOCH_MS: i64 = 1_800_000_000_000;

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
    tables: BTreeMap<crate::Kind, Arc<OpaqueTable>>,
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
    disks: Vec<Arc<Disk>>,
    acked: BTreeSet<String>,
    on_one_disk: BTreeSet<String>,
    written: u32,
    events: Vec<String>,
}

impl Sim {
    /// `count` nodes, started within a few seconds of each other.
    async fn new(seed: u64, count: usize) -> Self {
        Self::with_network(seed, count, |_| {}).await
    }

    /// As [`Sim::new`], on a network that `prepare` changes.
    async fn with_network(seed: u64, count: usize, prepare: impl FnOnce(&Hub)) -> Self {
        let mut random = Random(seed);
        let skews = (0..count).map(|_| i64::try_from(random.below(4_000)).unwrap() - 2_000);
        let mut sim = Self {
            seed,
            skews: skews.collect(),
            disks: (0..count)
                .map(|_| Disk::new(Duration::from_millis(1 + random.below(8))))
                .collect(),
            random,
            begun: Instant::now(),
            hub: Arc::new(Hub::new(seed, 1)),
            nodes: (0..count).map(|_| None).collect(),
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
            listen: address(node),
            peers: (0..count).map(address).collect(),
            write_acks: usize::from(!is_planted(Fault::NoAck)),
            ..Options::default()
        };
        let tables: BTreeMap<_, _> =
            [kind::ALERT, kind::LOG].map(|kind| (kind, Arc::new(OpaqueTable::new(kind)))).into();
        let given = tables
            .iter()
            .map(|(kind, bag)| (*kind, Arc::new(SimTable(Arc::clone(bag))) as Arc<dyn Table>));
        let clock = SimClock { begun: self.begun, skew_ms: self.skews[node] };
        let network = self.hub.start_host(ip(node));
        let (stop, given) = (CancellationToken::new(), given.collect());
        let clock: Arc<dyn Clock> = Arc::new(clock);
        let disk = Some(&self.disks[node]);
        let start = Cluster::start_simulated(options, given, clock.into(), &stop, network, disk);
        let cluster = start.await.unwrap();
        self.nodes[node] = Some(SimNode { cluster, tables, _stop: stop.drop_guard() });
    }

    /// Ends the node at once. `disk`: its disk is lost, too.
    fn kill(&mut self, node: usize, disk: bool) {
        self.nodes[node] = None;
        self.hub.end_host(ip(node));
        self.disks[node].lose_power();
        if disk {
            self.disks[node].erase();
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
        let seed = self.seed;
        let thread = std::thread::current();
        let test = thread.name().unwrap_or("sim::");

        panic!(
            "seed {seed}: {what}\nTOCSIN_SEEDS={seed} cargo test --workspace --lib {test}\n{events}"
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
        let outcome = cluster.write(Durability::Alerts, |writer| writer.put(draft)).await.1;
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
        let first = self.node(up[0]).cluster.digests();
        up.iter().all(|node| {
            let cluster = &self.node(*node).cluster;
            let view = cluster.view();
            let ready = view.members.iter().filter(|member| member.ready).count();
            cluster.ready().borrow().is_ready()
                && *cluster.caught_up().borrow()
                && view.live == up.len()
                && up.len() <= ready
                && cluster.digests() == first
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
                cluster.digests(),
                cluster.core.members.lock().peers,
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

fn each_seed<F: Future<Output = ()>>(count: u64, run: impl Fn(u64) -> F) {
    for seed in sim::seeds(count) {
        sim::run(seed, run(seed));
    }
}
