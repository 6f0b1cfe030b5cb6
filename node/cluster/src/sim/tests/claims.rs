//! Claims made at the same time: one node sends.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use super::planted::{Fault, is_planted};
use super::{Hub, Sim, each_seed, ip};
use crate::base::record::kind;
use crate::{Claim, ClaimRequest, Cluster, Draft, Durability, Release, Stamp};

/// No record is newer.
const LAST: Stamp = Stamp { rank: u32::MAX, hlc: u64::MAX, node: u64::MAX };

/// Notifies as a node does, with a claim; counts what is sent.
async fn notify(node: usize, cluster: Arc<Cluster>, sent: Arc<Mutex<Vec<(usize, Duration)>>>) {
    let key = Bytes::from_static(b"group:receiver");
    loop {
        if cluster.read(kind::LOG, &key).is_some() {
            return;
        }
        let request = ClaimRequest {
            kind: kind::LOG,
            key: key.clone(),
            group_key: Bytes::from_static(b"group"),
            known: is_planted(Fault::NoFreshLook).then_some(LAST),
            hold: Duration::from_secs(30),
        };
        match cluster.claim(request).await {
            Claim::Granted(grant) if grant.begin() => {
                sent.lock().push((node, crate::base::mono::now()));
                sleep(Duration::from_millis(300)).await;
                let (rank, expires_at_ms, body) = (0, i64::MAX, Bytes::new());
                let draft = Draft { kind: kind::LOG, key: key.clone(), rank, expires_at_ms, body };
                cluster.write(Durability::Log, |writer| writer.put(draft)).await;
                grant.release(Release::Ok);
                return;
            }
            Claim::Busy(busy) => busy.wait(Duration::from_millis(200)).await,
            Claim::Granted(_) | Claim::Done => {}
        }
    }
}

/// Starts a notifier on each node after its pause in milliseconds; exactly one of them must send.
async fn one_sends(sim: &Sim, seed: u64, pauses: &[u64]) {
    let sent = Arc::new(Mutex::new(Vec::new()));
    let begin = |(node, pause): (usize, &u64)| {
        let (cluster, sent) = (Arc::clone(&sim.node(node).cluster), Arc::clone(&sent));
        let pause = Duration::from_millis(*pause);
        tokio::spawn(async move {
            sleep(pause).await;
            notify(node, cluster, sent).await;
        })
    };
    let notifiers: Vec<_> = pauses.iter().enumerate().map(begin).collect();
    for notifier in notifiers {
        timeout(Duration::from_secs(60), notifier).await.unwrap().unwrap();
    }
    let sent = sent.lock();
    assert_eq!(sent.len(), 1, "seed {seed}: {sent:?}");
}

#[test]
fn of_all_that_claim_at_once_one_sends() {
    each_seed(20, |seed| async move {
        let mut sim = Sim::new(seed, 3 + usize::try_from(seed % 3).unwrap()).await;
        sim.recover().await;
        let pauses: Vec<_> = (0..sim.nodes.len()).map(|_| sim.random.below(6)).collect();
        one_sends(&sim, seed, &pauses).await;
    });
}

#[test]
fn a_sender_that_dies_is_followed_by_one_other() {
    each_seed(10, |seed| async move {
        let mut sim = Sim::new(seed, 3).await;
        sim.recover().await;
        let sent = Arc::new(Mutex::new(Vec::new()));
        let notifiers: Vec<_> = (0..3)
            .map(|node| {
                let cluster = Arc::clone(&sim.node(node).cluster);
                tokio::spawn(notify(node, cluster, Arc::clone(&sent)))
            })
            .collect();
        while sent.lock().is_empty() {
            assert!(sim.begun.elapsed() < Duration::from_secs(600), "seed {seed}: nothing is sent");
            sleep(Duration::from_millis(1)).await;
        }
        sleep(Duration::from_millis(sim.random.below(290))).await;
        let (first, at) = sent.lock()[0];
        // The notifier ends with its node.
        notifiers[first].abort();
        sim.kill(first, false);
        for (node, notifier) in notifiers.into_iter().enumerate() {
            let ended = timeout(Duration::from_secs(60), notifier).await.unwrap();
            assert!(node == first || ended.is_ok());
        }
        let sent = sent.lock();
        assert_eq!(sent.len(), 2, "seed {seed}: {sent:?}");
        let after = sent[1].1 - at;
        assert!(after < Duration::from_secs(2), "seed {seed}: {after:?}");
    });
}

#[test]
fn a_peer_that_was_too_slow_once_is_waited_for_again() {
    each_seed(5, |seed| async move {
        // Its answers come last.
        let slow = |hub: &Hub| hub.slow_down_pair(ip(0), ip(1), 15);
        let mut sim = Sim::with_network(seed, 3, slow).await;
        sim.recover().await;
        // Until no member counts as new.
        sleep(Duration::from_secs(15)).await;
        let [asks, sends] = [0, 1].map(|node| Arc::clone(&sim.node(node).cluster));
        let request = |key| ClaimRequest {
            kind: kind::LOG,
            key: Bytes::from_static(key),
            group_key: Bytes::from_static(b"group"),
            known: None,
            hold: Duration::from_secs(30),
        };
        sim.hub.cut(ip(1), ip(0), true);
        assert!(matches!(asks.claim(request(b"one")).await, Claim::Granted(_)), "seed {seed}");
        sim.hub.heal();
        sleep(Duration::from_millis(200)).await;
        let Claim::Granted(grant) = sends.claim(request(b"two")).await else {
            panic!("seed {seed}: nobody else claims it");
        };
        assert!(grant.begin());
        let second = asks.claim(request(b"two")).await;
        assert!(matches!(second, Claim::Busy(_)), "seed {seed}: both send: {second:?}");
    });
}

#[test]
fn a_notification_sent_during_a_claim_is_not_repeated() {
    each_seed(20, notified_while_asked);
}

/// Claims of one node reach another one late, so that the other one's notification arrives before its answer.
pub(super) async fn notified_while_asked(seed: u64) {
    let (asks, notifies) =
        (usize::try_from(seed % 3).unwrap(), usize::try_from((seed + 1) % 3).unwrap());
    let slow = |hub: &Hub| hub.slow_down_pair(ip(asks), ip(notifies), 700);
    let mut sim = Sim::with_network(seed, 3, slow).await;
    sim.recover().await;
    // Until no member counts as new.
    sleep(Duration::from_secs(15)).await;
    let pauses = [0, 1, 2].map(|node| if node == notifies { 0 } else { 1 + sim.random.below(400) });
    one_sends(&sim, seed, &pauses).await;
}

/// The outcome of node 0's notification waits behind several seconds of other records.
#[test]
fn a_lagging_peer_gets_no_claim_before_it_has_the_outcome() {
    each_seed(2, |seed| async move {
        let mut sim = Sim::with_network(seed, 2, |hub| hub.slow_down_pair(ip(0), ip(1), 75)).await;
        sim.recover().await;
        let sender = Arc::clone(&sim.node(0).cluster);
        let peer = Arc::clone(&sim.node(1).cluster);

        let put = |key: String, body: Vec<u8>| {
            let draft = Draft {
                kind: kind::LOG,
                key: key.into(),
                rank: 0,
                expires_at_ms: i64::MAX,
                body: body.into(),
            };
            sender.put(|writer| writer.put(draft));
        };
        for number in 0..64 {
            let noise = (0..8_192).flat_map(|_| sim.random.below(u64::MAX).to_le_bytes());
            put(format!("filler {number}"), noise.collect());
        }
        put("outcome".to_owned(), Vec::new());
        notify(0, Arc::clone(&sender), Arc::default()).await;
        assert!(peer.read(kind::LOG, b"outcome").is_none(), "seed {seed}: the peer must lag");

        let request = ClaimRequest {
            kind: kind::LOG,
            key: Bytes::from_static(b"group:receiver"),
            group_key: Bytes::from_static(b"group"),
            known: Some(LAST),
            hold: Duration::from_secs(30),
        };
        let granted = async {
            while !matches!(peer.claim(request.clone()).await, Claim::Granted(_)) {
                sleep(Duration::from_millis(100)).await;
            }
        };
        timeout(Duration::from_secs(30), granted).await.unwrap();
        assert!(peer.read(kind::LOG, b"outcome").is_some(), "seed {seed}");
    });
}
