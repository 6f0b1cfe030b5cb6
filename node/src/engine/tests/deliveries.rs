//! What people are told about the delivery of an alert over its life.

use super::outages::acknowledge;
use super::world::{TestNode, World, epoch, hms, input};
use crate::health::wording;

/// `Down/a` is notified at second 30, and its group is then due every five minutes.
async fn notified() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(
        "route: {receiver: hook, group_by: [alertname]}\n\
         receivers: [{name: hook, webhook_configs: [url: URL/a]}]",
    );

    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    (world, node)
}

#[track_caller]
fn check(node: &TestNode, alert: &str, expected: &str) {
    let deliveries = node.handle.deliveries(&[input(alert, epoch()).labels.fingerprint()]).concat();
    let summary = wording::summary(&node.handle, &deliveries).plain(node.handle.now());

    assert!(summary.starts_with(expected), "{summary}");
}

#[tokio::test(start_paused = true)]
async fn a_flap_a_mute_and_the_end_keep_the_notification() {
    let (world, node) = notified().await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    node.fire(&["Down/a", "Down/b"]).await;
    node.silence("Down", hms(1, 0, 0)).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    check(&node, "Down/a", "hook was notified 6 min ago; the alert is silenced");

    node.resolve(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    check(&node, "Down/a", "hook was notified 11 min ago.");
    check(
        &node,
        "Down/b",
        "Nobody has been notified: for hook, the alert resolved while it was si",
    );
}

#[tokio::test(start_paused = true)]
async fn a_failing_reminder_keeps_the_first_notification() {
    let (world, node) = notified().await;
    let acknowledgement = acknowledge(&node, &["Down", "a"]).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    world.sink.answer_by_text("Down", 400);
    node.handle.expire_silence(&acknowledgement).await.unwrap();
    world.run(&[&node], hms(0, 5, 0)).await;

    check(&node, "Down/a", "hook was notified 10 min ago; hook is failing (since ");
}

#[tokio::test(start_paused = true)]
async fn an_inhibition_and_a_time_interval_are_named() {
    let world = World::new().await;
    world.configure(
        "
route:
  receiver: hook
  routes:
  - {matchers: [alertname=Soon], mute_time_intervals: [lunch]}
  - {matchers: [alertname=Never], mute_time_intervals: [always]}
receivers: [{name: hook, webhook_configs: [url: URL/a]}]
inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Slow]}]
time_intervals:
- {name: lunch, time_intervals: [times: [{start_time: '10:00', end_time: '10:59'}]]}
- {name: always, time_intervals: [weekdays: ['sunday:saturday']]}",
    );

    let node = world.node().await;
    node.fire(&["Down/a", "Slow/a", "Soon/a", "Never/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    for (alert, reason) in [
        ("Slow/a", "the alert is inhibited by Down."),
        ("Soon/a", "for hook, the alert is muted during lunch until 2026-11-24 10:59"),
        ("Never/a", "for hook, the alert is muted during always for more than a week."),
    ] {
        check(&node, alert, &format!("Nobody has been notified: {reason}"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_second_episode_inherits_no_notification() {
    let (world, node) = notified().await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;

    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    check(&node, "Down/a", "Nobody has been notified: for hook, the alert is due in 20 s.");

    node.resolve(&["Down/a"]).await;
    check(&node, "Down/a", "Nobody has been notified: for hook, the alert resolved without");

    // No flush has seen that episode fire, so the history has only the first one.
    world.run(&[&node], hms(0, 1, 0)).await;
    check(&node, "Down/a", "hook was notified 7 min ago.");
}

#[tokio::test(start_paused = true)]
async fn a_failing_resolution_is_named_beside_the_notification() {
    let (world, node) = notified().await;
    world.sink.answer([400]);
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    check(&node, "Down/a", "hook was notified 5 min ago; hook is failing (since ");
}
