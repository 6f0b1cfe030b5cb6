//! Heartbeats over hours, cold starts and splits.

use std::time::Duration;

use tocsin_core::alert::AlertInput;
use tocsin_core::heartbeat::{HeartbeatSource, HeartbeatState};
use tocsin_core::matcher::{Mode, parse_matchers};
use tocsin_core::time;

use super::world::{TestNode, World, epoch, hms, input};
use crate::access::Actor;
use crate::engine::{ApiVersion, LimitKind};
use crate::options::Options;

fn options(world: &World) -> Options {
    world.configure("route: {receiver: r, group_interval: 2m}\nreceivers: [{name: r}]");
    let watched = parse_matchers("alertname=~Beat.*", Mode::Fallback).unwrap().value;
    Options { alerts_heartbeats: vec![watched], ..world.options() }
}

/// Posts a heartbeat that lasts four minutes.
async fn beat(node: &TestNode, name: &str) {
    let ends_at = Some(time::add(node.handle.now(), hms(0, 4, 0)));
    node.handle
        .post_alerts(ApiVersion::V2, vec![AlertInput { ends_at, ..input(name, epoch()) }])
        .await;
}

/// Lets the time and some passes go by; then the sources must have these pulses.
async fn after(
    world: &World,
    node: &TestNode,
    time: Duration,
    expected: &[HeartbeatState],
) -> Vec<HeartbeatSource> {
    // A pass is left out when the machine has stalled.
    for time in [hms(0, 0, 1), time, hms(0, 0, 1), hms(0, 0, 1)] {
        world.run(&[node], time).await;
    }
    let sources = node.handle.heartbeats();
    let pulses: Vec<_> = sources.iter().map(|source| source.pulse(node.handle.now())).collect();
    assert_eq!(pulses, expected, "at {}", node.handle.now());
    sources
}

#[tokio::test(start_paused = true)]
async fn a_lost_heartbeat_is_one_alert_until_it_is_forgotten_and_is_watched_when_it_returns() {
    let world = World::new().await;
    let node = world.node_on_disk_with("one", options(&world)).await;
    beat(&node, "Beat/a").await;
    let first = after(&world, &node, hms(0, 6, 0), &[HeartbeatState::Lost]).await.remove(0);
    let later = after(&world, &node, hms(3, 0, 0), &[HeartbeatState::Lost]).await.remove(0);
    assert_eq!(first.lost.unwrap().starts_at, later.lost.unwrap().starts_at);
    assert!(node.handle.forget_heartbeat(&Actor::node(), first.labels.fingerprint()).await);
    node.resolve(&["Beat/a"]).await;
    assert_eq!(
        after(&world, &node, hms(0, 0, 1), &[HeartbeatState::Forgotten]).await[0].lost,
        None
    );
    beat(&node, "Beat/a").await;
    after(&world, &node, hms(0, 3, 0), &[HeartbeatState::Alive]).await;
    after(&world, &node, hms(0, 1, 0), &[HeartbeatState::Lost]).await;
}

#[tokio::test(start_paused = true)]
async fn a_cold_start_raises_nothing_but_a_source_that_stays_away_is_missed() {
    let world = World::new().await;
    let node = world.node_on_disk_with("one", options(&world)).await;
    beat(&node, "Beat/a").await;
    beat(&node, "Beat/b").await;
    after(&world, &node, hms(0, 0, 1), &[HeartbeatState::Alive; 2]).await;
    node.stop().await;
    world.run(&[], hms(48, 0, 0)).await;
    let node = world.node_on_disk_with("one", options(&world)).await;
    after(&world, &node, hms(0, 4, 0), &[HeartbeatState::Overdue; 2]).await;
    beat(&node, "Beat/a").await;
    after(&world, &node, hms(0, 2, 0), &[HeartbeatState::Alive, HeartbeatState::Lost]).await;
}

#[tokio::test(start_paused = true)]
async fn a_split_raises_nothing_for_an_hour() {
    let world = World::new().await;
    let cluster = tocsin_cluster::Options {
        peers: vec![world.silent_peer()],
        settle_timeout: Duration::ZERO,
        ..tocsin_cluster::Options::default()
    };
    let node = world.node_with(options(&world), cluster).await;
    beat(&node, "Beat/a").await;
    after(&world, &node, hms(0, 30, 0), &[HeartbeatState::Overdue]).await;
    // With posts of other sources, ordinary alerts expire.
    node.fire(&["Other"]).await;
    after(&world, &node, hms(0, 30, 0), &[HeartbeatState::Overdue]).await;
    after(&world, &node, hms(0, 10, 0), &[HeartbeatState::Lost]).await;
}

#[tokio::test(start_paused = true)]
async fn heartbeats_that_differ_by_name_alone_share_an_alert_until_both_are_back() {
    let world = World::new().await;
    let node = world.node_on_disk_with("one", options(&world)).await;
    for [first, second] in [["Beat1/a", "Beat2/a"], ["Beat2/a", "Beat1/a"]] {
        beat(&node, first).await;
        beat(&node, second).await;
        assert_eq!(
            after(&world, &node, hms(0, 0, 1), &[HeartbeatState::Alive; 2]).await[0].lost,
            None
        );
        after(&world, &node, hms(0, 6, 0), &[HeartbeatState::Lost; 2]).await;
        beat(&node, first).await;
        let early =
            after(&world, &node, hms(0, 0, 1), &[HeartbeatState::Alive, HeartbeatState::Lost])
                .await;
        let late =
            after(&world, &node, hms(0, 1, 0), &[HeartbeatState::Alive, HeartbeatState::Lost])
                .await;
        assert_eq!(early[1].lost.unwrap().starts_at, late[1].lost.unwrap().starts_at);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_heartbeat_returns_although_the_limit_of_alerts_is_reached() {
    let world = World::new().await;
    let options = Options { alerts_max: 1, ..options(&world) };
    let node = world.node_on_disk_with("one", options.clone()).await;
    beat(&node, "Beat/a").await;
    after(&world, &node, hms(2, 0, 0), &[HeartbeatState::Lost]).await;
    // A start leaves out the heartbeat's expired record; the alert about it takes the only place.
    node.stop().await;
    let node = world.node_on_disk_with("one", options).await;
    assert_eq!(node.handle.totals().stored_alerts, 1);
    beat(&node, "Beat/a").await;
    assert_eq!(node.handle.totals().stored_alerts, 2);
}

#[tokio::test(start_paused = true)]
async fn sources_of_small_consumers_have_a_reserve() {
    let world = World::new().await;
    let node = world.node_with(options(&world), tocsin_cluster::Options::alone()).await;
    let runaway = (0..10_010).map(|at| input(&format!("Beat/{at}"), epoch()));
    node.handle.post_alerts(ApiVersion::V2, runaway.collect()).await;
    beat(&node, "BeatSmall/a").await;

    world.run(&[&node], hms(0, 0, 1)).await;
    let usage = node.shared.limit(LimitKind::Heartbeats).usage;
    assert_eq!((usage.used, usage.is_full), (10_001, true));
    assert_eq!(usage.large, [("Beat{instance}".to_owned(), 10_000)]);
}
