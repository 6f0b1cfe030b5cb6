//! What people are told about the delivery of an alert over its life.

use tocsin_cluster::Table as _;

use super::outages::acknowledge;
use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::ApiVersion;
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
    let deliveries = node.handle.deliveries_of(input(alert, epoch()).labels.fingerprint());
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

    // No flush has seen that episode fire. The answer stays when the alert's record expires.
    for duration in [hms(0, 1, 0), hms(3, 0, 0)] {
        world.run(&[&node], duration).await;
        check(&node, "Down/a", "Nobody has been notified: for hook, the alert resolved without");
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_alert_borrows_no_notification_from_the_incident_of_a_muted_one() {
    let (world, node) = notified().await;
    acknowledge(&node, &["Down", "a"]).await;
    world.sink.answer_by_text("Down", 401);

    node.fire(&["Down/b"]).await;
    node.resolve(&["Down/b"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    check(&node, "Down/b", "Nobody has been notified: hook is failing");
}

#[tokio::test(start_paused = true)]
async fn a_flap_that_only_another_group_has_seen_keeps_the_notification() {
    let world = World::new().await;
    world.configure(
        "
route:
  receiver: hook
  routes: [{continue: true}, {receiver: nobody, group_wait: 1s, group_interval: 1s}]
receivers: [{name: hook, webhook_configs: [url: URL/a]}, {name: nobody}]",
    );
    let node = world.node().await;

    for _ in 0..2 {
        node.fire(&["Down/a"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        node.resolve(&["Down/a"]).await;
        world.run(&[&node], hms(0, 0, 10)).await;
    }

    // The ledger answers at first, and the timeline after five days.
    for duration in [hms(0, 5, 0), hms(6 * 24, 0, 0)] {
        world.run(&[&node], duration).await;
        check(&node, "Down/a", "hook was notified ");
    }
    assert!(node.shared.tables.ledgers.groups().is_empty());
}

#[tokio::test(start_paused = true)]
async fn the_timeline_gets_a_catch_up_that_any_node_has_sent() {
    let world = World::new().await;
    world.configure(
        "route: {receiver: hook, group_by: ['...']}\n\
         receivers: [{name: hook, webhook_configs: [url: URL/a]}]",
    );
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    let nodes = [&one, &two];
    let names = Vec::from_iter((0..10).map(|number| format!("Down/{number}")));
    let names = Vec::from_iter(names.iter().map(String::as_str));

    world.sink.answer_by_text("Down", 503);
    one.fire(&names).await;
    world.run(&nodes, hms(0, 1, 0)).await;
    one.resolve(&names).await;
    world.run(&nodes, hms(0, 5, 0)).await;
    world.sink.answer_by_text("Down", 200);
    world.run(&nodes, hms(0, 6, 0)).await;

    for name in names {
        let timelines = two.handle.timelines().of(input(name, epoch()).labels.fingerprint());
        assert_eq!(timelines[0].timeline.confirmations(epoch()).len(), 1, "{timelines:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_ended_alert_without_a_timeline_is_notified_by_its_ledger_or_else_unknown() {
    let (world, node) = notified().await;
    node.fire(&["Slow/a"]).await;
    node.resolve(&["Down/a", "Slow/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;

    let timelines = &node.shared.tables.timelines;
    let mut keys = Vec::new();
    timelines.walk(&mut |key, _, _| keys.push(key.to_vec()));
    keys.iter().for_each(|key| timelines.remove(key));

    check(&node, "Down/a", "hook was notified 6 min ago.");
    check(&node, "Slow/a", "The alert has ended, and it is unknown whether anybody was notified");
}

#[tokio::test(start_paused = true)]
async fn a_failure_counts_while_its_message_is_owed_or_for_an_hour() {
    let world = World::new().await;
    world.configure(
        "route: {receiver: hook, group_by: [alertname], group_interval: 4h}\n\
         receivers: [{name: hook, webhook_configs: [url: URL/a]}]",
    );
    let node = world.node().await;
    let is_failing = || {
        let is_recent = node.handle.last_results("hook")[0].failing.is_some();
        let backlog = node.handle.backlog();
        [is_recent, backlog.undelivered.values().any(|owed| owed.failing.is_some())]
    };

    world.sink.answer_by_text("Down", 404);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 59, 0)).await;
    assert_eq!(is_failing(), [true, true]);

    world.run(&[&node], hms(1, 0, 0)).await;
    assert_eq!(is_failing(), [false, true]);

    node.silence("Down", hms(9, 0, 0)).await;
    node.fire(&["Slow/a"]).await;
    assert_eq!(is_failing(), [false, false]);

    world.run(&[&node], hms(0, 0, 1)).await;
    let upcoming = node.handle.upcoming(&[input("Slow/a", epoch()).labels.fingerprint()]);
    assert!(!upcoming[0].is_failing);
}

#[tokio::test(start_paused = true)]
async fn the_failure_of_a_removed_integration_is_not_its_successors() {
    let world = World::new().await;
    let configure = |urls: &str| {
        let receivers = format!("[{{name: hook, webhook_configs: [{urls}]}}]");
        world.configure(&format!("route: {{receiver: hook}}\nreceivers: {receivers}"));
    };
    let failing = |node: &TestNode| {
        node.handle.last_results("hook").iter().filter(|one| one.failing.is_some()).count()
    };

    configure("url: URL/revoked");
    let node = world.node_on_disk("one").await;
    world.sink.answer([404]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(1, 0, 0)).await;
    assert_eq!(failing(&node), 1);

    configure("url: URL/good");
    node.handle.reload().await.unwrap();
    assert_eq!(failing(&node), 0);

    node.stop().await;
    assert_eq!(failing(&world.node_on_disk("one").await), 0);
}

#[tokio::test(start_paused = true)]
async fn a_corrected_global_url_ends_the_failure() {
    let world = World::new().await;
    let configure = |path: &str| {
        world.configure(&format!(
            "global: {{slack_api_url: URL/{path}}}\nroute: {{receiver: chat}}\n\
             receivers: [{{name: chat, slack_configs: [channel: ops]}}]"
        ));
    };

    configure("revoked");
    let node = world.node().await;
    world.sink.answer([404]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(1, 0, 0)).await;
    assert!(node.handle.last_results("chat")[0].failing.is_some());

    configure("good");
    node.handle.reload().await.unwrap();
    assert!(node.handle.last_results("chat")[0].failing.is_none());
}

#[tokio::test(start_paused = true)]
async fn a_resolution_that_is_posted_again_hours_later_keeps_the_notification() {
    let (world, node) = notified().await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(4, 0, 0)).await;

    let mut resolution = input("Down/a", epoch());
    resolution.starts_at = None;
    resolution.ends_at = Some(node.handle.now());
    node.handle.post_alerts(ApiVersion::V2, vec![resolution]).await;

    check(&node, "Down/a", "hook was notified 4 h");
    world.run(&[&node], hms(0, 10, 0)).await;
    check(&node, "Down/a", "hook was notified 4 h");
}
