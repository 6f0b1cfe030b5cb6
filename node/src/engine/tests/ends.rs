//! Ends that people were notified of stand, whichever node is missing later.

use std::collections::BTreeSet;

use tocsin_core::alert::AlertInput;
use tocsin_core::label::Lookup as _;
use tocsin_core::time;
use tocsin_service::sim::Random;

use super::receiver::Heard;
use super::world::{TestNode, World, hms, input};
use crate::engine::{AlertQuery, ApiVersion};

/// `Site` inhibits `Disk`.
const INHIBITED: &str = r#"
route:
  receiver: hook
  group_by: [alertname]
  group_wait: 10s
  group_interval: 1m
  repeat_interval: 4h
inhibit_rules:
- source_matchers: [alertname = Site]
  target_matchers: [alertname =~ "Disk.*"]
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
"#;

/// Sorted texts of the notifications since the last call.
fn notified(world: &World) -> Vec<String> {
    let mut texts: Vec<_> = world.sink.take().iter().map(Heard::text).collect();
    texts.sort();
    texts
}

/// Posts alerts that end by expiry after so many seconds.
async fn post(node: &TestNode, names: &[&str], seconds: u64) {
    let ends_at = Some(time::add(node.handle.now(), hms(0, 0, seconds)));
    let expiring = |name: &&str| AlertInput { ends_at, ..input(name, node.handle.now()) };
    node.handle.post_alerts(ApiVersion::V2, names.iter().map(expiring).collect()).await;
}

/// Names of the alerts that the API shows.
fn shown(node: &TestNode) -> Vec<String> {
    let mut names = Vec::new();
    let found = node.handle.find_alerts(&AlertQuery::default());
    node.handle.each_alert(&found, |view| names.push(view.alert.get("alertname").to_owned()));
    names
}

async fn two(world: &World) -> [TestNode; 2] {
    world.configure(INHIBITED);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    [one, two]
}

/// `Site` fires, ends by expiry and is notified as resolved.
async fn site_has_ended(world: &World, nodes: &[&TestNode]) {
    post(nodes[0], &["Site/a"], 40).await;
    world.run(nodes, hms(0, 2, 0)).await;
    assert_eq!(notified(world), ["firing Site/a", "resolved Site/a!"]);
}

/// `Site` neither is shown nor inhibits.
async fn site_stays_ended(world: &World, nodes: &[&TestNode]) {
    for node in nodes {
        assert_eq!(shown(node), [""; 0]);
    }
    nodes[0].fire(&["Disk/a"]).await;
    world.run(nodes, hms(0, 0, 30)).await;
    assert_eq!(notified(world), ["firing Disk/a"]);
}

#[tokio::test(start_paused = true)]
async fn an_ended_alert_does_not_return_when_a_peer_dies() {
    let world = World::new().await;
    let [one, two] = two(&world).await;
    site_has_ended(&world, &[&one, &two]).await;
    two.kill().await;
    world.until_members(&[&one], |node| node.view().is_partitioned).await;
    site_stays_ended(&world, &[&one]).await;
}

#[tokio::test(start_paused = true)]
async fn an_ended_alert_does_not_return_when_a_node_has_stood_still() {
    let world = World::new().await;
    let [one, two] = two(&world).await;
    site_has_ended(&world, &[&one, &two]).await;
    two.handle.cluster().clock_leaps(hms(0, 0, 0));
    let now_ms = one.handle.now().as_millisecond();
    world.until_members(&[&one, &two], |node| node.view().ingest_gap(now_ms).is_some()).await;
    site_stays_ended(&world, &[&one, &two]).await;
}

#[tokio::test(start_paused = true)]
async fn an_ended_alert_does_not_return_when_no_more_posts_come() {
    let world = World::new().await;
    let [one, two] = two(&world).await;
    two.kill().await;
    world.until_members(&[&one], |node| node.view().is_partitioned).await;
    post(&one, &["Site/a"], 40).await;
    world.run(&[&one], hms(0, 6, 0)).await;
    one.fire(&["Other/a"]).await;
    world.run(&[&one], hms(0, 1, 0)).await;
    assert_eq!(notified(&world), ["firing Other/a", "firing Site/a", "resolved Site/a!"]);
    world.run(&[&one], hms(0, 5, 0)).await;
    assert_eq!(shown(&one), ["Other"]);
    one.fire(&["Disk/a"]).await;
    world.run(&[&one], hms(0, 0, 30)).await;
    assert_eq!(notified(&world), ["firing Disk/a"]);
}

/// One node misses a peer that the other one does not know of.
#[tokio::test(start_paused = true)]
async fn nodes_that_miss_different_peers_notify_an_end_once() {
    let world = World::new().await;
    world.configure(INHIBITED);
    let one = world.member("one", &[]).await;
    let two = world.member_missing("two", &[&one]).await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    assert_eq!([&one, &two].map(|node| node.view().is_partitioned), [false, true]);
    let names = ["A/a", "B/a", "C/a", "D/a", "E/a", "F/a"];
    post(&one, &names, 40).await;
    world.run(&[&one, &two], hms(0, 15, 0)).await;
    let firing = names.iter().map(|name| format!("firing {name}"));
    let resolved = names.iter().map(|name| format!("resolved {name}!"));
    assert_eq!(notified(&world), firing.chain(resolved).collect::<Vec<_>>());
}

/// Nobody was notified of it before the downtime, and its source may still mean it.
#[tokio::test(start_paused = true)]
async fn an_alert_that_ends_during_a_downtime_before_it_was_notified_is_notified() {
    let world = World::new().await;
    world.configure(INHIBITED);
    let node = world.node_on_disk("one").await;
    post(&node, &["Site/a"], 240).await;
    node.kill().await;
    world.run(&[], hms(0, 10, 0)).await;
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(notified(&world), ["firing Site/a"]);
    assert_eq!(shown(&node), ["Site"]);
    world.run(&[&node], hms(0, 6, 0)).await;
    assert_eq!(notified(&world), ["resolved Site/a!"]);
}

/// Nodes die, return and reload in any order.
#[tokio::test(start_paused = true)]
async fn a_notified_end_stands_until_the_next_post() {
    for seed in 8..14 {
        check_ends(Random(seed)).await;
    }
}

async fn check_ends(mut random: Random) {
    let world = World::new().await;
    let [one, two] = two(&world).await;
    let three = world.member("three", &[&one, &two]).await;
    let mut nodes = vec![one, two, three];
    let mut ended = BTreeSet::new();
    let mut has_any_ended = false;
    for step in 0..24 {
        let mut posted = None;
        let live: Vec<_> = nodes.iter().collect();
        match random.below(6) {
            0 if nodes.len() == 3 => {
                nodes.remove(random.pick(3)).kill().await;
                let live: Vec<_> = nodes.iter().collect();
                world.until_members(&live, |node| node.view().live == 2).await;
            }
            0 | 1 if nodes.len() == 2 => {
                let node = world.member(&format!("again{step}"), &live).await;
                nodes.push(node);
            }
            1 => nodes[0].handle.reload().await.unwrap(),
            _ => {
                let name = format!("Alert{}", random.below(5));
                ended.remove(&name);
                posted = Some(name.clone());
                let node = &nodes[random.pick(nodes.len())];
                post(node, &[&name], 30 + random.below(90)).await;
            }
        }
        let live: Vec<_> = nodes.iter().collect();
        world.run(&live, hms(0, 1, 0)).await;
        for heard in world.sink.take() {
            let name = heard.body["commonLabels"]["alertname"].as_str().unwrap().to_owned();
            if heard.body["status"] == "resolved" {
                ended.insert(name);
                has_any_ended = true;
            } else if ended.remove(&name) {
                // The incident of a held alert closes just before that alert's new post pages.
                assert_eq!(Some(name), posted, "an alert fires again at step {step}");
            }
        }
        world.until(&live, |node| shown(node).iter().all(|name| !ended.contains(name))).await;
    }
    assert!(has_any_ended);
}
