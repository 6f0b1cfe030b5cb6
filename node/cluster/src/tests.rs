//! Clusters of real nodes on loopback, in one process.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tocsin_service::clock::{Clock, SystemClock};
use tocsin_testkit::{free_address, until};
use tokio_util::sync::CancellationToken;

use crate::base::record::kind;
use crate::{
    Claim, ClaimRequest, Cluster, Draft, Durability, MemberState, OpaqueTable, Options, Release,
    Table, TurnChange, View,
};

/// Timeout of every step, enough for a busy machine.
const LIMIT: Duration = Duration::from_secs(30);

/// A TCP proxy that can be cut: connections stay open and carry nothing.
struct Proxy {
    address: String,
    cut: tokio::sync::watch::Sender<bool>,
    _stop: tokio_util::sync::DropGuard,
}

impl Proxy {
    async fn to(target: &str) -> Self {
        let listener = tocsin_testkit::async_listener().await;
        let address = listener.local_addr().unwrap().to_string();
        let (cut, target) = (tokio::sync::watch::Sender::new(false), target.to_owned());
        let stop = CancellationToken::new();
        let (watching, stopped) = (cut.subscribe(), stop.clone());
        tokio::spawn(async move {
            loop {
                let accepted = tokio::select! {
                    accepted = listener.accept() => accepted,
                    () = stopped.cancelled() => return,
                };
                let (near, _) = accepted.unwrap();
                let (target, cut) = (target.clone(), watching.clone());
                tokio::spawn(async move {
                    let far = tokio::net::TcpStream::connect(target).await.ok()?;
                    let (mut near_read, mut near_write) = near.into_split();
                    let (mut far_read, mut far_write) = far.into_split();
                    tokio::select! {
                        _ = pump(&mut near_read, &mut far_write, cut.clone()) => {}
                        _ = pump(&mut far_read, &mut near_write, cut) => {}
                    }
                    Some(())
                });
            }
        });
        Self { address, cut, _stop: stop.drop_guard() }
    }

    fn cut(&self) {
        self.cut.send_replace(true);
    }

    fn heal(&self) {
        self.cut.send_replace(false);
    }
}

async fn pump(
    from: &mut (impl tokio::io::AsyncRead + Unpin),
    to: &mut (impl tokio::io::AsyncWrite + Unpin),
    mut cut: tokio::sync::watch::Receiver<bool>,
) -> Option<()> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut buffer = vec![0; 64 * 1024];
    loop {
        cut.wait_for(|cut| !cut).await.ok()?;
        let length = from.read(&mut buffer).await.ok().filter(|length| *length > 0)?;
        cut.wait_for(|cut| !cut).await.ok()?;
        to.write_all(&buffer[..length]).await.ok()?;
    }
}

struct Node {
    cluster: Arc<Cluster>,
    alerts: Arc<OpaqueTable>,
}

fn options(name: &str, peers: &[&Node]) -> Options {
    Options {
        name: name.into(),
        listen: free_address().to_string(),
        peers: peers.iter().map(|node| node.cluster.view().address.clone()).collect(),
        // Nothing must time out on a busy machine.
        claim_wait: LIMIT,
        write_timeout: LIMIT,
        silence_timeout: LIMIT,
        ..Options::default()
    }
}

async fn start(options: Options) -> Node {
    let alerts = Arc::new(OpaqueTable::new(kind::ALERT));
    let table: Arc<dyn Table> = Arc::clone(&alerts) as _;
    let tables = vec![(kind::ALERT, table)];
    let stop = CancellationToken::new();
    let clock: Arc<dyn Clock> = Arc::new(SystemClock);
    let cluster = Cluster::start(options, tables, clock.into(), stop).await.unwrap();
    Node { cluster, alerts }
}

impl Node {
    /// What metrics show for a counter such as `name{label="value"}`; `None` if it is absent.
    fn count(&self, counter: &str) -> Option<u64> {
        let text = self.cluster.registry().text();
        let value = |line: &str| line.strip_prefix(counter)?.strip_prefix(' ')?.parse().ok();
        text.lines().find_map(value)
    }

    async fn until(&self, what: &str, holds: impl FnMut(&Arc<View>) -> bool) {
        let mut view = self.cluster.watch();
        // The borrowed view must be dropped before the next one is read.
        let is_seen = tokio::time::timeout(LIMIT, view.wait_for(holds)).await.is_ok();
        let view = self.cluster.view();
        assert!(is_seen, "{} never saw {what}: {view:#?}", self.cluster.name());
    }

    async fn live(&self, count: usize) {
        self.until(&format!("{count} live"), |view| view.live == count).await;
    }

    async fn ready(&self) {
        let mut ready = self.cluster.ready();
        let is_ready =
            tokio::time::timeout(LIMIT, ready.wait_for(crate::Ready::is_ready)).await.is_ok();
        let reason = self.cluster.ready().borrow().reason().to_owned();
        assert!(is_ready, "{} never ready: {reason}", self.cluster.name());
    }

    async fn write(&self, durability: Durability, key: &str) -> crate::Outcome {
        self.cluster.write(durability, |writer| writer.put(draft(key))).await.1
    }

    fn has(&self, key: &str) -> bool {
        self.alerts.stamp(key.as_bytes()).is_some()
    }

    async fn gets(&self, key: &str) {
        until(&format!("{key} on {}", self.cluster.name()), || self.has(key)).await;
    }

    fn state_of(&self, name: &str) -> Option<MemberState> {
        let view = self.cluster.view();
        view.members.iter().find(|member| member.name == name).map(|member| member.state)
    }
}

fn draft(key: &str) -> Draft {
    Draft {
        kind: kind::ALERT,
        key: Bytes::copy_from_slice(key.as_bytes()),
        rank: 0,
        expires_at_ms: i64::MAX,
        body: Bytes::from(vec![1; 200]),
    }
}

async fn three() -> [Node; 3] {
    let a = start(options("a", &[])).await;
    let b = start(options("b", &[&a])).await;
    let c = start(options("c", &[&a])).await;
    for node in [&a, &b, &c] {
        node.live(3).await;
        node.ready().await;
    }
    let all_ready = |view: &Arc<View>| view.members.iter().all(|member| member.ready);
    for node in [&a, &b, &c] {
        node.until("all ready", all_ready).await;
    }
    [a, b, c]
}

/// Otherwise it would take alerts posted between the two starts for reported, and resolve others too early.
#[tokio::test]
async fn a_joining_node_knows_the_first_of_two_starts_in_a_row() {
    let dir = tempfile::tempdir().unwrap();
    let now_ms = SystemClock.now().as_millisecond();
    std::fs::create_dir(dir.path().join("tocsin")).unwrap();
    let first = format!("{} {}\n", now_ms + 60_000, now_ms - 240_000);
    std::fs::write(dir.path().join("tocsin").join("hold"), first).unwrap();
    let a = start(Options { storage: Some(dir.path().into()), ..options("a", &[]) }).await;
    a.ready().await;
    let b = start(options("b", &[&a])).await;
    b.ready().await;
    let ingest_gap = b.cluster.view().ingest_gap(now_ms).unwrap();
    assert_eq!(ingest_gap.first_start_ms, now_ms - 240_000);
    assert!(now_ms <= ingest_gap.over_ms + 1_000, "{ingest_gap:?}");
}

#[tokio::test]
async fn the_own_address_is_known_at_once() {
    let a = start(Options { listen: "127.0.0.1:0".into(), ..options("a", &[]) }).await;
    let view = a.cluster.view();
    assert_eq!(view.members.len(), 1);
    assert_eq!(view.members[0].address, view.address);
    assert!(view.address.starts_with("127.0.0.1:") && !view.address.ends_with(":0"));
    a.ready().await;
}

#[tokio::test]
async fn an_advertised_host_that_is_open_or_unknown_is_found_out() {
    for advertise in [":7", "0.0.0.0:7", "nobody.invalid:7"] {
        let advertise = advertise.to_owned();
        let resolve_timeout = Duration::from_millis(100);
        let a = start(Options { advertise, resolve_timeout, ..options("a", &[]) }).await;
        assert_eq!(a.cluster.view().address, "127.0.0.1:7");
    }
}

#[tokio::test]
async fn two_nodes_that_advertise_one_address_are_noticed() {
    let a = start(options("a", &[])).await;
    let advertise = a.cluster.view().address.clone();
    let b = start(Options { advertise, ..options("b", &[&a]) }).await;
    let rival = |view: &View, name: &str| {
        view.members.iter().find(|member| member.name == name)?.rival.clone()
    };
    a.until("its rival", |view| rival(view, "a").as_deref() == Some("b")).await;
    drop(b);
    a.until("it gone", |view| rival(view, "a").is_none()).await;
}

#[tokio::test]
async fn three_nodes_find_each_other_and_a_write_reaches_all() {
    let [a, b, c] = three().await;
    let outcome = b.write(Durability::Alerts, "one").await;
    assert_eq!(outcome.degraded, None);
    assert!(outcome.peers >= 1);
    a.gets("one").await;
    c.gets("one").await;
    // A silence is on all of them when the answer is there.
    let outcome = c.write(Durability::Silences, "two").await;
    assert_eq!((outcome.degraded, outcome.peers), (None, 2));
    assert!(a.has("two") && b.has("two"));
    let pushes = |node: &Node, way: &str| {
        let count = |rest: &str| {
            let name = format!("alertmanager_cluster_messages_{way}_{rest}");
            node.count(&format!("{name}{{msg_type=\"update\"}}")).unwrap()
        };
        [count("total"), count("size_total")]
    };
    for [messages, bytes] in [pushes(&b, "sent"), pushes(&a, "received")] {
        assert!(0 < messages && messages < bytes);
    }
    let owners = [&a, &b, &c].map(|node| node.cluster.rank(b"group").own);
    assert_eq!(owners.iter().sum::<usize>(), 3, "{owners:?}");
}

/// As that of a notification of half a million alerts.
#[tokio::test]
async fn a_node_that_joins_a_quiet_cluster_finds_all_members() {
    let [a, b, c] = three().await;
    let d = start(options("d", &[&c])).await;

    // Otherwise it could repeat what a peer has notified since the sync with the seed.
    d.ready().await;
    let view = d.cluster.view();
    let is_synced =
        |member: &crate::Member| member.me || d.cluster.core.net.rounds.is_synced(&member.name);
    assert!(view.members.iter().filter(|member| member.ready).all(is_synced));

    for node in [&a, &b, &c, &d] {
        node.live(4).await;
    }
}

#[tokio::test]
async fn a_large_record_is_pushed_and_synced() {
    let a = start(options("a", &[])).await;
    let b = start(options("b", &[&a])).await;
    b.ready().await;
    let large = Draft { body: vec![1; 5 << 20].into(), ..draft("large") };
    a.cluster.write(Durability::Log, |writer| writer.put(large)).await;
    b.gets("large").await;
    start(options("c", &[&a])).await.gets("large").await;
}

#[tokio::test]
async fn a_killed_node_is_dead_soon_and_the_ranks_move() {
    let [a, b, c] = three().await;
    let outcome = a.write(Durability::Alerts, "before").await;
    assert_eq!(outcome.degraded, None);
    drop(c);
    a.until("c dead", |view| view.live == 2).await;
    b.until("c dead", |view| view.live == 2).await;
    assert_eq!(a.state_of("c"), Some(MemberState::Dead));
    assert!(a.cluster.view().is_partitioned);
    let ranks = [&a, &b].map(|node| node.cluster.rank(b"group").own);
    assert_eq!(ranks.iter().sum::<usize>(), 1);
    let outcome = a.write(Durability::Silences, "after").await;
    assert_eq!((outcome.degraded, outcome.peers), (None, 1));
}

#[tokio::test]
async fn a_node_that_leaves_is_not_dead() {
    let [a, b, c] = three().await;
    c.cluster.leave().await;
    drop(c);
    a.until("c left", |view| view.live == 2).await;
    assert_eq!(a.state_of("c"), Some(MemberState::Left));
    b.until("c left", |view| view.live == 2).await;
    assert!(!a.cluster.view().is_partitioned);
}

#[tokio::test]
async fn an_empty_node_has_everything_before_it_is_ready() {
    let [a, b, c] = three().await;
    let keys: Vec<String> = (0..5_000).map(|n| format!("key {n}")).collect();
    let put = |writer: &mut crate::Writer<'_>| {
        keys.iter().for_each(|key| {
            writer.put(draft(key));
        });
    };
    assert_eq!(a.cluster.write(Durability::Silences, put).await.1.degraded, None);
    drop(c);
    a.until("c dead", |view| view.live == 2).await;
    let c = start(options("c", &[&a, &b])).await;
    c.ready().await;
    assert!(keys.iter().all(|key| c.has(key)));
    a.live(3).await;
    assert_eq!(a.cluster.digests(), c.cluster.digests());
}

#[tokio::test]
async fn without_an_answer_a_node_becomes_ready_alone() {
    let gone = start(options("gone", &[])).await;
    let settle_timeout = Duration::from_millis(600);
    let alone = Options { settle_timeout, ..options("a", &[&gone]) };
    drop(gone);
    let began = tokio::time::Instant::now();
    let a = start(alone).await;
    assert_eq!(a.cluster.view().known, 2);
    a.ready().await;
    assert!(settle_timeout <= began.elapsed());
    let outcome = a.write(Durability::Alerts, "alone").await;
    assert_eq!(outcome.degraded, None);
}

#[tokio::test]
async fn a_name_that_does_not_resolve_is_waited_for() {
    let settle_timeout = Duration::from_secs(4);
    let resolve_timeout = Duration::from_millis(100);
    let peers = vec!["nobody.invalid:9094".to_owned()];
    let a = Options { settle_timeout, resolve_timeout, peers, ..options("a", &[]) };
    let a = start(a).await;
    assert!(!a.cluster.ready().borrow().is_ready());
    assert!(a.cluster.view().known == 2 && a.cluster.view().is_partitioned);
    a.ready().await;
}

#[tokio::test]
async fn nodes_with_other_labels_or_secrets_stay_apart() {
    let a = start(options("a", &[])).await;
    let settle_timeout = Duration::from_millis(1_500);
    let b = Options { label: "green".into(), settle_timeout, ..options("b", &[&a]) };
    let b = start(b).await;
    b.ready().await;
    assert_eq!((a.cluster.view().members.len(), b.cluster.view().live), (1, 1));
    for node in [a, b] {
        let is_counted =
            || node.count("tocsin_cluster_rejects_total{code=\"unauthorised\"}") > Some(0);
        until("the stranger is counted", is_counted).await;
    }
}

#[tokio::test]
async fn a_second_node_of_the_same_name_gives_up() {
    let a = start(options("a", &[])).await;
    let b = start(options("b", &[&a])).await;
    a.live(2).await;
    b.live(2).await;
    let twin = start(probe_fast(options("b", &[&a]))).await;
    let failed = tokio::time::timeout(LIMIT, twin.cluster.failed()).await;
    assert!(failed.is_ok());
    assert_eq!(a.state_of("b"), Some(MemberState::Live));
}

/// Detects a silent peer quickly.
fn probe_fast(options: Options) -> Options {
    let probe_interval = Duration::from_millis(100);
    let gossip_interval = Duration::from_millis(50);
    Options { probe_interval, probe_timeout: probe_interval, gossip_interval, ..options }
}

/// Two nodes that reach each other only through proxies.
async fn two_behind_proxies(shape: impl Fn(Options) -> Options) -> ([Node; 2], [Proxy; 2]) {
    // The ports must be known before the proxies, the proxies before the nodes advertise them.
    let ports = [free_address(), free_address()].map(|address| address.to_string());
    let proxies = [Proxy::to(&ports[0]).await, Proxy::to(&ports[1]).await];
    let node = |name: &str, own: usize, other: usize| {
        shape(Options {
            listen: ports[own].clone(),
            advertise: proxies[own].address.clone(),
            peers: vec![proxies[other].address.clone()],
            ..options(name, &[])
        })
    };
    let (a, b) = tokio::join!(start(node("a", 0, 1)), start(node("b", 1, 0)));
    for node in [&a, &b] {
        node.live(2).await;
        node.ready().await;
    }
    ([a, b], proxies)
}

#[tokio::test]
async fn a_partition_is_noticed_and_heals() {
    let ([a, b], proxies) = two_behind_proxies(probe_fast).await;
    proxies.iter().for_each(Proxy::cut);
    a.until("b unreachable", |view| view.live == 1 && view.is_partitioned).await;
    b.until("a unreachable", |view| view.live == 1 && view.is_partitioned).await;
    assert_eq!(a.state_of("b"), Some(MemberState::Unreachable));
    assert_eq!(a.cluster.facts().health_score, 1);
    // Both sides go on alone.
    assert_eq!(a.write(Durability::Silences, "from a").await.degraded, None);
    assert_eq!(b.write(Durability::Silences, "from b").await.degraded, None);
    assert!(a.cluster.rank(b"group").is_owner() && b.cluster.rank(b"group").is_owner());
    proxies.iter().for_each(Proxy::heal);
    for node in [&a, &b] {
        node.live(2).await;
        node.gets("from a").await;
        node.gets("from b").await;
    }
    assert_eq!(a.cluster.digests(), b.cluster.digests());
}

#[tokio::test]
async fn a_peer_that_does_not_answer_degrades_a_write() {
    let short_timeout = |options| Options { write_timeout: Duration::from_millis(200), ..options };
    let ([a, _b], proxies) = two_behind_proxies(short_timeout).await;
    a.until("b ready", |view| view.members.iter().all(|member| member.ready)).await;
    proxies.iter().for_each(Proxy::cut);
    let outcome = a.write(Durability::Alerts, "lonely").await;
    assert_eq!((outcome.degraded, outcome.peers), (Some(crate::DegradedReason::Peers), 0));
    assert_eq!(a.count("tocsin_write_degraded_total{why=\"peers\"}"), Some(1));
}

fn request(key: &'static str) -> ClaimRequest {
    ClaimRequest {
        kind: kind::ALERT,
        key: Bytes::from(key),
        group_key: Bytes::from("group"),
        known: None,
        hold: LIMIT,
    }
}

/// The three, the owner of the group first.
fn by_rank(nodes: [Node; 3]) -> Vec<Node> {
    let mut nodes: Vec<Node> = nodes.into();
    nodes.sort_by_key(|node| node.cluster.rank(b"group").own);
    nodes
}

#[tokio::test]
async fn a_second_claim_is_busy_then_done() {
    let nodes = by_rank(three().await);
    let Claim::Granted(grant) = nodes[1].cluster.claim(request("sent")).await else {
        panic!("nobody else claims it");
    };
    grant.sending();
    // In flight: not even the owner may try.
    let Claim::Busy(busy) = nodes[0].cluster.claim(request("sent")).await else {
        panic!("it is in flight");
    };
    assert_eq!(busy.by, nodes[1].cluster.name());
    nodes[1].write(Durability::Log, "sent").await;
    grant.release(Release::Ok);
    busy.wait(LIMIT).await;
    nodes[0].gets("sent").await;
    nodes[2].gets("sent").await;
    std::assert_matches!(nodes[2].cluster.claim(request("sent")).await, Claim::Done);
    assert_eq!(nodes[2].count("tocsin_notify_claims_total{answer=\"done\"}"), Some(1));
}

#[tokio::test]
async fn after_a_failed_attempt_the_next_rank_may_try() {
    let nodes = by_rank(three().await);
    let rank = nodes[1].cluster.rank(b"group");
    assert!(nodes[1].cluster.turns_of(b"sent").is_none());
    let mut turns = nodes[1].cluster.turns();
    let Claim::Granted(grant) = nodes[0].cluster.claim(request("sent")).await else {
        panic!("nobody else claims it");
    };
    grant.sending();
    grant.release(Release::Failed);
    let failed = async { while turns.recv().await != Ok(TurnChange::Failed("sent".into())) {} };
    assert!(tokio::time::timeout(LIMIT, failed).await.is_ok());
    assert_eq!(nodes[1].cluster.turns_of(b"sent").unwrap().nodes_before(&rank), 0);
    std::assert_matches!(nodes[1].cluster.claim(request("sent")).await, Claim::Granted(_));
}

#[tokio::test]
async fn when_the_owner_leaves_the_next_rank_is_told() {
    let nodes = by_rank(three().await);
    let mut turns = nodes[1].cluster.turns();
    nodes[0].cluster.set_leaving();
    let is_owner = async {
        while turns.recv().await != Ok(TurnChange::Ranks)
            || !nodes[1].cluster.rank(b"group").is_owner()
        {}
    };
    assert!(tokio::time::timeout(LIMIT, is_owner).await.is_ok());
}

#[tokio::test]
async fn a_pending_claim_gives_way_to_a_higher_score() {
    let nodes = by_rank(three().await);
    let Claim::Granted(lower) = nodes[1].cluster.claim(request("sent")).await else {
        panic!("nobody else claims it");
    };
    let Claim::Granted(_higher) = nodes[0].cluster.claim(request("sent")).await else {
        panic!("the other one has not begun to send");
    };
    assert!(!lower.begin());
}

#[tokio::test]
async fn all_restart_at_once_with_what_each_had() {
    let dirs = [0; 3].map(|_: i32| tempfile::tempdir().unwrap());
    let stored = |node: usize, name: &str, peers: &[&Node]| Options {
        storage: Some(dirs[node].path().into()),
        ..options(name, peers)
    };
    let a = start(stored(0, "a", &[])).await;
    let b = start(stored(1, "b", &[&a])).await;
    let c = start(stored(2, "c", &[&a])).await;
    for node in [&a, &b, &c] {
        node.live(3).await;
        node.ready().await;
    }
    assert_eq!(c.write(Durability::Silences, "kept").await.degraded, None);
    for node in [a, b, c] {
        node.cluster.leave().await;
    }
    // New ports, as if all addresses had moved: only the configured peer is right.
    let c = start(stored(2, "c", &[])).await;
    let b = start(stored(1, "b", &[&c])).await;
    let a = start(stored(0, "a", &[&c])).await;
    for node in [&a, &b, &c] {
        node.live(3).await;
        node.ready().await;
        assert!(node.has("kept"));
    }
}
