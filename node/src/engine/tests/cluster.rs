//! Two and three nodes: each notification is sent by one of them.

use tocsin_core::alert::AlertInput;
use tocsin_core::time;

use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::{AlertQuery, ApiVersion};

const PLAIN: &str = r#"
route:
  receiver: hook
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 4h
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
"#;

async fn three(world: &World) -> [TestNode; 3] {
    world.configure(PLAIN);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    let three = world.member("three", &[&one, &two]).await;
    world.until_members(&[&one, &two, &three], |node| node.view().live == 3).await;
    [one, two, three]
}

fn names() -> Vec<String> {
    (0..20).map(|number| format!("Alert{number:02}/a")).collect()
}

/// Sorted texts of what was heard.
fn texts(world: &World) -> Vec<String> {
    let mut texts: Vec<_> = world.sink.take().iter().map(super::receiver::Heard::text).collect();
    texts.sort();
    texts
}

#[tokio::test(start_paused = true)]
async fn each_alert_is_notified_once_whichever_node_took_it() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    let names = names();
    for (number, name) in names.iter().enumerate() {
        nodes[number % 3].fire(&[name]).await;
    }
    world.until(&all, |node| node.handle.find_alerts(&AlertQuery::default()).len() == 20).await;
    world.run(&all, hms(0, 1, 0)).await;
    let expected: Vec<_> = names.iter().map(|name| format!("firing {name}")).collect();
    assert_eq!(texts(&world), expected);
    for (number, name) in names.iter().enumerate() {
        nodes[(number + 1) % 3].resolve(&[name]).await;
    }
    world.run(&all, hms(0, 30, 0)).await;
    let expected: Vec<_> = names.iter().map(|name| format!("resolved {name}!")).collect();
    assert_eq!(texts(&world), expected);
    for node in &nodes {
        assert!(node.shared.dispatch.read(|groups| groups.is_empty()));
    }
}

#[tokio::test(start_paused = true)]
async fn alerts_of_a_dead_node_are_notified_by_the_others() {
    let world = World::new().await;
    let [one, two, three] = three(&world).await;
    let names = names();
    for name in &names {
        three.fire(&[name]).await;
    }
    three.kill().await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    world.run(&[&one, &two], hms(0, 2, 0)).await;
    let expected: Vec<_> = names.iter().map(|name| format!("firing {name}")).collect();
    assert_eq!(texts(&world), expected);
}

#[tokio::test(start_paused = true)]
async fn a_silence_mutes_on_every_node() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    let id = nodes[0].silence("Down", hms(1, 0, 0)).await;
    for node in &nodes {
        assert!(node.handle.silence(&id).is_some(), "answered once all have it");
    }
    nodes[1].fire(&["Down/a"]).await;
    world.run(&all, hms(0, 10, 0)).await;
    assert_eq!(texts(&world), [""; 0]);
    nodes[2].handle.expire_silence(&id).await.unwrap();
    world.run(&all, hms(0, 10, 0)).await;
    assert_eq!(texts(&world), ["firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_is_down_is_tried_by_one_node_at_a_time() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    world.sink.answer([503, 503, 503, 503]);
    nodes[0].fire(&["Down/a"]).await;
    world.run(&all, hms(0, 4, 0)).await;
    assert_eq!(texts(&world), ["firing Down/a"]);
}

/// Both the owner and the next node may try again: only one of them does.
#[tokio::test(start_paused = true)]
async fn a_failed_attempt_is_made_again_soon_and_once() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    world.sink.answer([503]);
    nodes[0].fire(&["Down/a"]).await;
    world.run(&all, hms(0, 0, 36)).await;
    let heard = world.sink.take();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].second <= 32, "{heard:?}");
}

/// Nobody waits for the rank's fifteen seconds.
#[tokio::test(start_paused = true)]
async fn when_the_owner_gives_up_the_next_one_notifies_and_counts_it() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    // The owner does not try again after this answer.
    world.sink.answer([400]);
    nodes[0].fire(&["Down/a"]).await;
    world.run(&all, hms(0, 0, 36)).await;
    assert_eq!(texts(&world), ["firing Down/a"]);
    let counted = nodes.iter().flat_map(|node| {
        ["failed", "waited"].into_iter().filter_map(move |why| {
            let count = node.count(&format!("tocsin_notify_takeovers_total{{why=\"{why}\"}}"));
            Some((why, count?))
        })
    });
    assert_eq!(counted.collect::<Vec<_>>(), [("failed", 1)]);
}

/// Its sources could not repeat the alert while all were down, and the node without a disk does not know since when.
#[tokio::test(start_paused = true)]
async fn a_disk_lost_in_a_power_cut_ends_no_alert() {
    let world = World::new().await;
    world.configure(PLAIN);
    let one = world.member_on_disk("one", &[]).await;
    let two = world.member_on_disk("two", &[&one]).await;
    let ends_at = Some(time::add(epoch(), hms(0, 4, 0)));
    let down = AlertInput { ends_at, ..input("Down/a", epoch()) };
    one.handle.post_alerts(ApiVersion::V2, vec![down]).await;
    world.run(&[&one, &two], hms(0, 1, 0)).await;
    assert_eq!(texts(&world), ["firing Down/a"]);
    one.kill().await;
    two.kill().await;
    world.run(&[], hms(0, 10, 0)).await;
    let one = world.member_on_disk("another", &[]).await;
    let two = world.member_on_disk("two", &[&one]).await;
    world.run(&[&one, &two], hms(0, 4, 30)).await;
    assert_eq!(texts(&world), [""; 0]);
    world.run(&[&one, &two], hms(0, 10, 0)).await;
    assert_eq!(texts(&world), ["resolved Down/a!"]);
}

/// While a peer is missing, alerts that expire are held; this one was notified as resolved before.
#[tokio::test(start_paused = true)]
async fn a_reload_after_the_death_of_a_peer_repeats_no_resolved_alert() {
    let world = World::new().await;
    world.configure(PLAIN);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    let ends_at = Some(time::add(epoch(), hms(0, 4, 0)));
    let down = AlertInput { ends_at, ..input("Down/a", epoch()) };
    one.handle.post_alerts(ApiVersion::V2, vec![down]).await;
    world.run(&[&one, &two], hms(0, 6, 0)).await;
    assert_eq!(texts(&world), ["firing Down/a", "resolved Down/a!"]);
    two.kill().await;
    world.until_members(&[&one], |node| node.view().live == 1).await;
    one.handle.reload().await.unwrap();
    world.run(&[&one], hms(0, 2, 0)).await;
    assert_eq!(texts(&world), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_resent_alert_reaches_each_peer() {
    let world = World::new().await;
    let nodes = three(&world).await;
    let all: Vec<_> = nodes.iter().collect();
    let record = |node: &TestNode| {
        let alert = input("Down/a", epoch()).labels.fingerprint();
        node.shared.cluster.read(tocsin_cluster::kind::ALERT, &alert.0.to_be_bytes())
    };
    nodes[0].fire(&["Down/a"]).await;
    world.until(&all, |node| node.shared.dispatch.read(|groups| groups.len()) == 1).await;
    let first = record(&nodes[0]);
    nodes[0].fire(&["Down/a"]).await;
    world.until(&all, |node| record(node) != first && record(node) == record(&nodes[0])).await;
}
