//! Notifiers on all nodes, with groups of one alert that expires unless its source renews it; and what the receiver gets.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use tokio::task::AbortHandle;
use tokio::time::{sleep, timeout};

use super::planted::{Fault, is_planted};
use super::{Random, Sim, each_seed};
use crate::base::hlc::hlc_ms;
use crate::base::lock::lock;
use crate::base::mono;
use crate::base::record::{Kind, kind};
use crate::{Claim, ClaimRequest, Cluster, Draft, Need, Release, Stamp, Writer};

/// Interval at which a notifier checks its group.
const TICK_MS: u64 = 250;
/// How long an expired alert counts as firing while reports may be missing.
const GRACE_MS: i64 = 300_000;

/// A notification at the receiver.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Notification {
    at: Duration,
    group: usize,
    node: usize,
    firing: bool,
}

/// Notifications at the receiver, in order.
type Received = Arc<Mutex<Vec<Notification>>>;

fn alert_key(group: usize) -> Bytes {
    format!("alert {group}").into()
}

fn log_key(group: usize) -> Bytes {
    format!("group {group}:receiver").into()
}

/// The record that mutes all groups while its body is 1.
const MUTE: &[u8] = b"mute";

fn draft(kind: Kind, key: Bytes, body: &[u8]) -> Draft {
    Draft { kind, key, rank: 0, expires_at_ms: i64::MAX, body: Bytes::copy_from_slice(body) }
}

/// One node's notifier for one group; ends with its node.
struct Notifier {
    node: usize,
    group: usize,
    cluster: Arc<Cluster>,
    /// Monotonic start of the simulation.
    begun: Duration,
    received: Received,
    random: Random,
}

impl Notifier {
    async fn run(mut self) {
        // The cluster lives as long as this task.
        let _ = self.cluster.ready().wait_for(crate::Ready::is_ready).await;
        loop {
            let elapsed = mono::now().saturating_sub(self.begun);
            let elapsed = u64::try_from(elapsed.as_millis()).unwrap();
            let shift = self.group as u64 * 17 % TICK_MS;
            sleep(Duration::from_millis(TICK_MS - (elapsed + shift) % TICK_MS)).await;
            self.flush().await;
        }
    }

    /// The notification that is due: whether the group fires, and the stamp of the log's entry.
    fn look(&self) -> Option<(bool, Option<Stamp>)> {
        let alert = self.cluster.read(kind::ALERT, &alert_key(self.group))?;
        let ends_ms = i64::from_le_bytes(alert.body[..].try_into().unwrap());
        let elapsed = mono::now().saturating_sub(self.begun).as_millis();
        let now_ms = super::EPOCH_MS + i64::try_from(elapsed).unwrap();
        let view = self.cluster.view();
        // After an outage, sources get time to repeat the alerts received before its end.
        let was_before =
            view.outage(now_ms).is_some_and(|outage| hlc_ms(alert.stamp.hlc) < outage.over_ms);
        let split = match is_planted(Fault::NoCatchUp) {
            true => view.live < view.known,
            false => view.split,
        };
        let grace_ms = if split || was_before { GRACE_MS } else { 0 };
        let firing = now_ms < ends_ms + grace_ms;
        let log = self.cluster.read(kind::LOG, &log_key(self.group));
        let stamp = log.as_ref().map(|log| log.stamp);
        let notified = log.is_some_and(|log| log.body[0] == 1);
        let found = self.cluster.read(kind::NOTIFIED, &log_key(self.group));
        // It was over at a flush since: an alert that fires now is a new outage.
        let was_over = notified && stamp < found.map(|found| found.stamp);
        if self.cluster.read(kind::SILENCE, MUTE).is_some_and(|mute| mute.body[0] == 1) {
            if notified && !firing && !was_over {
                let draft = draft(kind::NOTIFIED, log_key(self.group), &[]);
                self.cluster.put(|writer| writer.put_after(draft, stamp));
            }
            return None;
        }
        (notified != firing || (firing && was_over)).then_some((firing, stamp))
    }

    async fn flush(&mut self) {
        let began = mono::now();
        loop {
            if !is_planted(Fault::NoCatchUp) {
                self.cluster.wait_caught_up().await;
            }
            let Some((firing, known)) = self.look() else { return };
            let key = log_key(self.group);
            let rank = self.cluster.rank(&key);
            let waited = mono::now().saturating_sub(began);
            if !rank.is_owner() && waited < self.cluster.rank_wait(rank.own) {
                let mut view = self.cluster.watch();
                let _ = timeout(Duration::from_millis(100), view.changed()).await;
                continue;
            }
            let hold = Duration::from_secs(30);
            let request =
                ClaimRequest { kind: kind::LOG, key: key.clone(), group_key: key, known, hold };
            match self.cluster.claim(request).await {
                Claim::Granted(grant) if grant.begin() => {
                    let moment = self.cluster.put(|writer| writer.moment());
                    grant.sending();
                    self.notify(firing, moment).await;
                    return grant.release(Release::Ok);
                }
                Claim::Busy(busy) => busy.wait(Duration::from_millis(200)).await,
                Claim::Granted(_) | Claim::Done => {}
            }
        }
    }

    async fn notify(&mut self, firing: bool, moment: u64) {
        let (node, group) = (self.node, self.group);
        lock(&self.received).push(Notification { at: mono::now(), group, node, firing });
        sleep(Duration::from_millis(1 + self.random.below(50))).await;
        let draft = draft(kind::LOG, log_key(group), &[u8::from(firing)]);
        self.cluster.write(Need::Log, |writer| writer.put_at(draft, moment)).await;
    }
}

/// The notifiers of a cluster and its receiver.
struct Notifiers {
    groups: usize,
    received: Received,
    running: Vec<(usize, AbortHandle)>,
}

impl Notifiers {
    fn new(groups: usize) -> Self {
        Self { groups, received: Received::default(), running: Vec::new() }
    }

    /// Starts notifiers on all running nodes.
    fn start(&mut self, sim: &mut Sim) {
        let begun = mono::now().saturating_sub(sim.begun.elapsed());
        for node in sim.up() {
            for group in 0..self.groups {
                let cluster = Arc::clone(&sim.node(node).cluster);
                let random = Random(sim.random.below(u64::MAX));
                let received = Arc::clone(&self.received);
                let notifier = Notifier { node, group, cluster, begun, received, random };
                self.running.push((node, tokio::spawn(notifier.run()).abort_handle()));
            }
        }
    }

    /// Ends the notifiers of a node.
    fn stop(&mut self, node: usize) {
        let of = |running: &&(usize, AbortHandle)| running.0 == node;
        self.running.iter().filter(of).for_each(|(_, notifier)| notifier.abort());
    }

    /// A source reports in one post that all groups fire for so long; one of `nodes` gets it.
    async fn post(&self, sim: &mut Sim, nodes: &[usize], lasts_ms: i64) {
        let ends_ms = sim.now_ms() + lasts_ms;
        let alert = |group| draft(kind::ALERT, alert_key(group), &ends_ms.to_le_bytes());
        let drafts = (0..self.groups).map(alert);
        let node = nodes[sim.random.pick(nodes.len())];
        let cluster = Arc::clone(&sim.node(node).cluster);
        let write = |writer: &mut Writer<'_>| {
            drafts.for_each(|draft| {
                writer.put(draft);
            });
        };
        cluster.write(Need::Alerts, write).await;
    }

    /// Mutes all groups, or ends that.
    async fn mute(&self, sim: &mut Sim, is_muted: bool) {
        let up = sim.up();
        let node = up[sim.random.pick(up.len())];
        let cluster = Arc::clone(&sim.node(node).cluster);
        let draft = draft(kind::SILENCE, Bytes::from_static(MUTE), &[u8::from(is_muted)]);
        cluster.write(Need::Silences, |writer| writer.put(draft)).await;
    }

    /// The source reports every second.
    async fn go_on(&self, sim: &mut Sim, nodes: &[usize], lasts_ms: i64, seconds: u64) {
        for _ in 0..seconds {
            self.post(sim, nodes, lasts_ms).await;
            sleep(Duration::from_secs(1)).await;
        }
    }

    /// Each group was notified exactly as `expected`: firing or resolved.
    fn check(&self, sim: &Sim, expected: &[bool]) {
        let received = lock(&self.received);
        for group in 0..self.groups {
            let of: Vec<_> =
                received.iter().filter(|notification| notification.group == group).collect();
            let notified: Vec<bool> = of.iter().map(|notification| notification.firing).collect();
            if notified != expected {
                sim.fail(&format!("group {group} is notified {of:#?}"));
            }
        }
    }
}

#[test]
fn a_returning_node_resolves_no_alert_that_still_fires() {
    each_seed(5, comes_back);
}

/// A node is cut off while the source renews its alerts on the two others.
pub(super) async fn comes_back(seed: u64) {
    let mut sim = Sim::with_network(seed, 3, |hub| hub.slow_down(2, 300)).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(12);
    notifiers.start(&mut sim);
    notifiers.go_on(&mut sim, &[0, 1, 2], 8_000, 4).await;
    notifiers.check(&sim, &[true]);
    sim.isolate(0);
    let away = 10 + sim.random.below(10);
    notifiers.go_on(&mut sim, &[1, 2], 8_000, away).await;
    sleep(Duration::from_millis(sim.random.below(1_000))).await;
    sim.hub.heal();
    sim.log("heal".into());
    notifiers.go_on(&mut sim, &[1, 2], 8_000, 8).await;
    notifiers.check(&sim, &[true]);
    sleep(Duration::from_secs(20)).await;
    notifiers.check(&sim, &[true, false]);
}

#[test]
fn a_returning_node_resolves_nothing_before_it_has_the_records_of_the_others() {
    each_seed(2, catches_up_slowly);
}

/// The source renews its alerts on one side of a partition. The other side then gets so many records that notifications do not wait for all.
async fn catches_up_slowly(seed: u64) {
    let mut sim = Sim::with_network(seed, 2, |hub| hub.slow_down(1, 600)).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(12);
    notifiers.start(&mut sim);
    notifiers.post(&mut sim, &[0, 1], 30_000).await;
    sleep(Duration::from_secs(10)).await;
    notifiers.check(&sim, &[true]);
    sim.isolate(0);
    sleep(Duration::from_secs(10)).await;
    // Random, so that it cannot be compressed.
    let noise: Vec<u8> = (0..60_000).map(|_| sim.random.below(256).try_into().unwrap()).collect();
    let other = |number| Draft {
        kind: kind::ALERT,
        key: format!("other {number}").into(),
        rank: 0,
        expires_at_ms: i64::MAX,
        body: noise.clone().into(),
    };
    sim.node(1).cluster.put(|writer| {
        (0..80).for_each(|number| {
            writer.put(other(number));
        });
    });
    notifiers.post(&mut sim, &[1], 3_600_000).await;
    sleep(Duration::from_secs(20)).await;
    sim.hub.heal();
    sim.log("heal".into());
    sleep(Duration::from_secs(60)).await;
    notifiers.check(&sim, &[true]);
    assert!(!sim.node(0).cluster.view().split, "seed {seed}: it has all records");
}

#[test]
fn after_a_crash_of_all_nodes_each_group_is_notified_once() {
    each_seed(10, starts_cold);
}

/// All nodes end before groups are notified, and start again on a slow network.
async fn starts_cold(seed: u64) {
    let mut sim = Sim::with_network(seed, 3, |hub| hub.slow_down(2, 200)).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(12);
    notifiers.post(&mut sim, &[0, 1, 2], 3_600_000).await;
    sleep(Duration::from_secs(1)).await;
    (0..3).for_each(|node| sim.kill(node, false));
    sleep(Duration::from_millis(sim.random.below(5_000))).await;
    for node in 0..3 {
        sim.start(node).await;
        sleep(Duration::from_millis(sim.random.below(300))).await;
    }
    notifiers.start(&mut sim);
    sleep(Duration::from_secs(30)).await;
    notifiers.check(&sim, &[true]);
}

#[test]
fn alerts_that_expired_while_all_nodes_were_down_are_not_resolved() {
    each_seed(20, starts_late);
}

/// All nodes end, and start again when all alerts have expired: the source could not renew them.
async fn starts_late(seed: u64) {
    let mut sim = Sim::new(seed, 3).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(6);
    notifiers.start(&mut sim);
    notifiers.go_on(&mut sim, &[0, 1, 2], 8_000, 4).await;
    notifiers.check(&sim, &[true]);
    for node in 0..3 {
        sim.kill(node, false);
        notifiers.stop(node);
    }
    sleep(Duration::from_secs(20 + sim.random.below(40))).await;
    // They become ready almost at once, or one after the other.
    let apart = [1, 30, 3_000][sim.random.pick(3)];
    for node in 0..3 {
        sim.start(node).await;
        sleep(Duration::from_millis(sim.random.below(apart))).await;
    }
    notifiers.start(&mut sim);
    sleep(Duration::from_secs(5)).await;
    notifiers.go_on(&mut sim, &[0, 1, 2], 8_000, 4).await;
    notifiers.check(&sim, &[true]);
}

#[test]
fn notifications_of_a_dying_node_are_repeated_once_at_most() {
    each_seed(5, dies_notifying);
}

/// Notifications in flight on the node that dies may be repeated once by another node.
async fn dies_notifying(seed: u64) {
    let mut sim = Sim::with_network(seed, 3, |hub| hub.slow_down(4, 100)).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(12);
    notifiers.start(&mut sim);
    notifiers.post(&mut sim, &[0, 1, 2], 3_600_000).await;
    sleep(Duration::from_millis(sim.random.below(200))).await;
    let node = sim.random.pick(3);
    let notified_by = |notifiers: &Notifiers| {
        lock(&notifiers.received).iter().filter(|notification| notification.node == node).count()
    };
    let in_flight = notified_by(&notifiers);
    sim.kill(node, false);
    notifiers.stop(node);
    sleep(Duration::from_secs(30)).await;
    let received = lock(&notifiers.received).clone();
    for group in 0..notifiers.groups {
        let notified = received.iter().filter(|notification| notification.group == group).count();
        assert!(
            (1..=2).contains(&notified),
            "seed {seed}: group {group} is notified {notified} times"
        );
    }
    let again = received.len() - notifiers.groups;
    assert!(again <= in_flight, "seed {seed}: {again} notified again, {in_flight} were in flight");
}

#[test]
fn an_outage_after_an_end_that_was_muted_is_notified_once() {
    each_seed(10, ends_muted);
}

/// The alerts end while they are muted, and fire anew. The node that dies between may be the one that has found the end.
async fn ends_muted(seed: u64) {
    let mut sim = Sim::with_network(seed, 3, |hub| hub.slow_down(2, 200)).await;
    sim.recover().await;
    let mut notifiers = Notifiers::new(6);
    notifiers.start(&mut sim);
    notifiers.go_on(&mut sim, &[0, 1, 2], 4_000, 4).await;
    notifiers.check(&sim, &[true]);
    notifiers.mute(&mut sim, true).await;
    sleep(Duration::from_millis(5_000 + sim.random.below(5_000))).await;
    let dead = sim.random.pick(3);
    sim.kill(dead, false);
    notifiers.stop(dead);
    let left: Vec<_> = (0..3).filter(|node| *node != dead).collect();
    notifiers.go_on(&mut sim, &left, 8_000, 4).await;
    notifiers.check(&sim, &[true]);
    notifiers.mute(&mut sim, false).await;
    notifiers.go_on(&mut sim, &left, 8_000, 20).await;
    notifiers.check(&sim, &[true, true]);
}
