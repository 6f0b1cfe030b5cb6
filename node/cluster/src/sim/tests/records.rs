//! Records: acknowledged ones survive faults, and all nodes end up with the same.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;

use super::{Hub, Sim, each_seed, ip};
use crate::base::record::kind;
use crate::{Draft, Durability};

#[test]
fn what_was_acknowledged_survives_faults_and_all_agree_in_the_end() {
    each_seed(20, survives_faults);
}

/// With fast connections, or some slow ones.
async fn survives_faults(seed: u64) {
    let slow = |hub: &Hub| {
        if seed % 2 == 1 {
            hub.slow_down(6, 60);
        }
    };
    let mut sim = Sim::with_network(seed, 3 + usize::try_from(seed % 3).unwrap(), slow).await;
    sim.recover().await;
    for _ in 0..25 {
        sim.fault().await;
    }
    sim.recover().await;
    sim.check_acked();
}

#[test]
fn what_was_acknowledged_survives_the_end_of_its_node_at_once() {
    each_seed(10, survives_the_end_of_its_node);
}

/// The node and its disk are lost right after the answer, with everything on its connections.
pub(super) async fn survives_the_end_of_its_node(seed: u64) {
    let mut sim = Sim::with_network(seed, 3, |hub| hub.slow_down(2, 100)).await;
    sim.recover().await;
    for _ in 0..6 {
        let node = sim.random.pick(3);
        sim.write(node).await;
        sim.kill(node, true);
        sleep(Duration::from_millis(20 + sim.random.below(2_000))).await;
        sim.recover().await;
        sim.check_acked();
    }
    assert!(!sim.acked.is_empty(), "seed {seed}: nothing was acknowledged");
}

#[test]
fn records_that_reached_one_peer_reach_all_after_a_restart() {
    each_seed(10, reaches_one_peer);
}

/// A node's last alert reaches one of two others; it dies and starts again at once, without its disk.
async fn reaches_one_peer(seed: u64) {
    let mut sim = Sim::new(seed, 3).await;
    sim.recover().await;
    sim.hub.cut(ip(2), ip(1), true);
    sim.write(2).await;
    sim.kill(2, true);
    let took = sim.recover().await;
    assert!(took < Duration::from_secs(10), "seed {seed}: whole only after {took:?}");
    sim.check_acked();
}

#[test]
fn what_was_deleted_stays_deleted() {
    each_seed(10, stays_deleted);
}

/// A record that two nodes overwrote, and then dropped, must not come back with the third, which was cut off.
pub(super) async fn stays_deleted(seed: u64) {
    let mut sim = Sim::new(seed, 3).await;
    sim.recover().await;
    let draft = |sim: &Sim, body: &'static [u8], lives_ms: i64| Draft {
        kind: kind::ALERT,
        key: Bytes::from_static(b"deleted"),
        rank: 0,
        expires_at_ms: sim.now_ms() + lives_ms,
        body: Bytes::from_static(body),
    };
    let cluster = Arc::clone(&sim.node(0).cluster);
    let old = draft(&sim, b"old", 3_600_000);
    cluster.write(Durability::Silences, |writer| writer.put(old)).await;
    sim.isolate(2);
    sleep(Duration::from_millis(sim.random.below(20_000))).await;
    let new = draft(&sim, b"new", 30_000);
    cluster.write(Durability::Alerts, |writer| writer.put(new)).await;
    sleep(Duration::from_millis(40_000 + sim.random.below(60_000))).await;
    sim.recover().await;
    for node in 0..3 {
        let record = sim.node(node).cluster.read(kind::ALERT, b"deleted");
        let old = record.is_some_and(|record| &record.body[..] == b"old");
        assert!(!old, "seed {seed}: what was deleted is back on {node}");
    }
}

#[test]
fn a_healed_cluster_is_whole_within_seconds() {
    each_seed(10, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        sim.isolate(0);
        sleep(Duration::from_secs(20 + sim.random.below(40))).await;
        let views = [0, 1, 2].map(|node| sim.node(node).cluster.view().live);
        assert_eq!(views, [1, 2, 2], "seed {seed}");
        for node in 0..3 {
            sim.write(node).await;
        }
        let took = sim.recover().await;
        assert!(took < Duration::from_secs(6), "seed {seed}: {took:?}");
    });
}

#[test]
fn all_start_at_once_and_are_ready_soon() {
    each_seed(10, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        let took = sim.recover().await;
        assert!(took < Duration::from_secs(4), "seed {seed}: {took:?}");
        let owners: usize = (0..3).map(|node| sim.node(node).cluster.rank(b"group").own).sum();
        assert_eq!(owners, 3);
    });
}

#[test]
fn a_returning_node_catches_up_before_it_notifies() {
    each_seed(10, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        sim.isolate(0);
        sleep(Duration::from_secs(10)).await;
        sim.write(1).await;
        sim.hub.heal();
        let key = format!("key {}", sim.written);
        let mut whole = false;
        while !whole {
            assert!(sim.begun.elapsed() < Duration::from_secs(600), "seed {seed}: never whole");
            let node = sim.node(0);
            let (live, caught_up) = (node.cluster.view().live, *node.cluster.caught_up().borrow());
            assert!(live == 1 || !caught_up || node.has(&key), "seed {seed}: acts on an old view");
            whole = live == 3 && caught_up;
            sleep(Duration::from_millis(1)).await;
        }
    });
}

#[test]
fn what_was_acknowledged_survives_power_loss_of_all() {
    each_seed(20, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        for _ in 0..3 {
            for _ in 0..sim.random.below(6) {
                let fault = sim.random.below(4);
                if fault == 0 {
                    let (a, b) = (sim.random.pick(3), sim.random.pick(3));
                    sim.hub.cut(ip(a), ip(b), true);
                    sim.log(format!("cut {a} to {b}"));
                }
                let node = sim.random.pick(3);
                sim.write(node).await;
                sleep(Duration::from_millis(sim.random.below(1_000))).await;
            }
            let node = sim.random.pick(3);
            sim.write(node).await;
            (0..3).for_each(|node| sim.kill(node, false));
            sleep(Duration::from_millis(sim.random.below(5_000))).await;
            sim.recover().await;
            let on_one_disk = std::mem::take(&mut sim.on_one_disk);
            sim.acked.extend(on_one_disk);
            sim.check_acked();
        }
        assert!(!sim.acked.is_empty());
    });
}

#[test]
fn a_decision_before_a_stall_is_void() {
    each_seed(3, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        let cluster = Arc::clone(&sim.node(0).cluster);
        let before = cluster.stalls();
        assert!(!cluster.wait_caught_up().await, "seed {seed}: nothing to wait for");
        // No timer runs during this.
        tokio::time::advance(Duration::from_secs(3)).await;
        let waited = cluster.wait_caught_up().await;
        assert_eq!(cluster.stalls(), before + 1, "seed {seed}");
        assert!(waited, "seed {seed}: told what it saw before");
        assert!(!cluster.wait_caught_up().await, "seed {seed}: it has caught up");
    });
}

/// As on a suspended host.
#[test]
fn a_suspension_of_all_nodes_is_an_ingest_gap() {
    each_seed(3, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        sleep(Duration::from_secs(400)).await;
        let now_ms = || super::EPOCH_MS + i64::try_from(sim.begun.elapsed().as_millis()).unwrap();
        let cluster = Arc::clone(&sim.node(0).cluster);
        assert_eq!(cluster.view().ingest_gap(now_ms()), None, "seed {seed}: the start is long ago");
        let slept_ms = now_ms();
        tokio::time::advance(Duration::from_secs(75)).await;
        cluster.wait_caught_up().await;
        let ingest_gap = cluster.view().ingest_gap(now_ms()).expect("nobody heard the sources");
        assert!(slept_ms + 70_000 < ingest_gap.over_ms, "seed {seed}: {ingest_gap:?}");
    });
}

#[test]
fn notifications_wait_for_a_sync_that_is_due_but_not_for_ever() {
    each_seed(1, |seed| async move {
        let mut sim = Sim::new(seed, 2).await;
        sim.recover().await;
        sleep(Duration::from_secs(60)).await;
        let cluster = &sim.node(0).cluster;
        cluster.core.net.rounds.set_due("a peer that never answers");
        sleep(Duration::from_secs(4)).await;
        assert!(!*cluster.caught_up().borrow());
        sleep(Duration::from_secs(2)).await;
        assert!(*cluster.caught_up().borrow());
    });
}

#[test]
fn a_node_whose_peers_have_everything_leaves_at_once() {
    each_seed(1, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        let leave = sim.node(0).cluster.core.announce_leave();
        tokio::time::timeout(Duration::from_secs(2), leave).await.unwrap();
    });
}

#[test]
fn a_node_whose_disk_failed_is_ready_only_if_no_other_is_better() {
    each_seed(1, |seed| async move {
        let mut sim = Sim::new(seed, 2).await;
        sim.recover().await;
        for (failed, expected) in [
            ([true, false], [false, true]),
            ([true, true], [true, true]),
            ([false, true], [true, false]),
            ([false, false], [true, true]),
        ] {
            (0..2).for_each(|node| sim.disks[node].set_failed(failed[node]));
            sleep(Duration::from_secs(10)).await;
            let ready = [0, 1].map(|node| sim.node(node).cluster.ready().borrow().is_ready());
            assert_eq!(ready, expected, "seed {seed}, failed: {failed:?}");
        }
    });
}

/// The clock moves in uneven steps, so that timers fire late by varying amounts, as on a real host.
#[test]
fn no_periodic_sync_is_put_off_by_a_late_timer() {
    each_seed(1, |seed| async move {
        let mut sim = Sim::new(seed, 2).await;
        sim.recover().await;
        sleep(Duration::from_secs(10)).await;

        let runs = Arc::clone(&sim.node(0).cluster.core.counts.sync_runs);
        let mut times = Vec::new();
        while times.len() < 8 {
            let before = runs.get();
            tokio::time::advance(Duration::from_millis(1 + sim.random.below(20))).await;
            times.extend((runs.get() > before).then(|| sim.begun.elapsed()));
            assert!(sim.begun.elapsed() < Duration::from_secs(900), "{times:?}");
        }

        let longest = crate::Options::default().pushpull_interval + Duration::from_secs(1);
        assert!(times.array_windows().all(|[one, next]| *next - *one < longest), "{times:?}");
    });
}
