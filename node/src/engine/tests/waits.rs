//! Deliveries that wait for a receiver: what they cost, and how their waits end.

use std::time::Duration;

use super::receiver::HANGING;
use super::world::{TestNode, World, hms};

/// A node whose receiver refuses connections. Its groups are due at second 30 and then each minute.
async fn refused(world: &World, groups: usize) -> TestNode {
    world.sink.refuse_connections(true);
    configure(world, "URL/a");
    let node = world.node().await;
    fire(&node, groups).await;
    node
}

fn configure(world: &World, url: &str) {
    world.configure(&format!(
        "route: {{receiver: hook, group_by: ['...'], group_interval: 1m}}\n\
         receivers: [{{name: hook, webhook_configs: [url: '{url}']}}]"
    ));
}

async fn fire(node: &TestNode, groups: usize) {
    let alerts = Vec::from_iter((0..groups).map(|host| format!("Down/{host}")));
    node.fire(&Vec::from_iter(alerts.iter().map(String::as_str))).await;
}

/// Notifications begun, and those that failed for that reason.
fn counts(node: &TestNode, reason: &str) -> (u64, u64) {
    let failed =
        format!("notifications_failed_total{{integration=\"webhook\",reason=\"{reason}\"}}");
    let count = |name: &str| node.count(&format!("alertmanager_{name}")).unwrap();
    (count("notifications_total{integration=\"webhook\"}"), count(&failed))
}

#[tokio::test(start_paused = true)]
async fn groups_that_wait_are_no_tasks_and_write_their_timelines() {
    let world = World::new().await;
    let node = refused(&world, 100).await;
    world.run(&[&node], hms(0, 0, 29)).await;
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let before = tasks();
    world.run(&[&node], hms(0, 0, 7)).await;
    assert_eq!((node.shared.tasks.len(), node.handle.timelines().len()), (100, 100));
    world.until(&[&node], |_| tasks() <= before).await;
}

#[tokio::test(start_paused = true)]
async fn another_group_tries_for_all_when_the_first_has_nothing_to_send() {
    let world = World::new().await;
    let node = refused(&world, 1).await;
    world.run(&[&node], hms(0, 0, 50)).await;
    node.fire(&["Later/a", "Later/b"]).await;
    // The first has nothing to send from second 89 on; the others wait from second 80.
    world.run(&[&node], hms(0, 0, 39)).await;
    node.silence("Down", hms(1, 0, 0)).await;
    world.run(&[&node], hms(0, 0, 11)).await;
    world.sink.refuse_connections(false);
    world.run(&[&node], hms(0, 0, 12)).await;
    assert_eq!(world.heard().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn groups_whose_receiver_hangs_fail_at_their_timeout_and_make_room() {
    let world = World::new().await;
    configure(&world, &format!("http://{HANGING}/a"));
    let node = world.node().await;
    fire(&node, 100).await;
    world.run(&[&node], hms(0, 1, 29)).await;
    // One more request has begun when the first 64 became overdue.
    assert_eq!(counts(&node, "contextDeadlineExceeded"), (64 + 1, 0));
    world.run(&[&node], hms(0, 0, 2)).await;
    assert_eq!(counts(&node, "contextDeadlineExceeded"), (2 * 64, 64));
}

#[tokio::test(start_paused = true)]
async fn a_reload_and_a_stop_end_all_waits_at_once() {
    let world = World::new().await;
    let node = refused(&world, 100).await;
    world.run(&[&node], hms(0, 0, 31)).await;
    world.until(&[&node], |node| counts(node, "other") == (100, 0)).await;
    node.handle.reload().await.unwrap();
    world.until(&[&node], |node| counts(node, "other") == (200, 100)).await;
    let shared = node.shared.clone();
    // The clock stands still: a wait that only its time ends would hang this.
    node.stop().await;
    assert!(shared.tasks.is_empty());
}

/// Only the flush that waits knows that the alert was over.
#[tokio::test(start_paused = true)]
async fn a_new_episode_during_a_wait_is_notified_after_group_wait_despite_a_reload() {
    let world = World::new().await;
    configure(&world, "URL/a");
    let node = world.node().await;
    fire(&node, 1).await;
    world.run(&[&node], hms(0, 0, 40)).await;
    node.resolve(&["Down/0"]).await;
    world.sink.answer([503]);
    world.run(&[&node], hms(0, 0, 50)).await;
    let failed = "alertmanager_notification_requests_failed_total{integration=\"webhook\"}";
    world.until(&[&node], |node| node.count(failed) == Some(1)).await;
    fire(&node, 1).await;
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/0", "120 /a: firing Down/0"]);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_fails_after_a_reload_counts_as_a_failed_notification() {
    let world = World::new().await;
    configure(&world, &format!("http://{HANGING}/a"));
    let node = world.node().await;
    fire(&node, 1).await;
    world.run(&[&node], hms(0, 0, 40)).await;

    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 0, 49)).await;
    assert_eq!(counts(&node, "contextDeadlineExceeded"), (1, 0));

    world.run(&[&node], hms(0, 0, 2)).await;
    assert_eq!(counts(&node, "contextDeadlineExceeded").1, 1);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_a_stop_interrupts_counts_as_a_failed_notification() {
    let world = World::new().await;
    configure(&world, &format!("http://{HANGING}/a"));
    let node = world.node().await;
    fire(&node, 1).await;
    world.run(&[&node], hms(0, 0, 40)).await;

    let handle = node.handle.clone();
    let stopped = tokio::spawn(node.stop());
    world.run(&[], hms(0, 0, 10)).await;
    stopped.await.unwrap();

    let failed = "notifications_failed_total{integration=\"webhook\",reason=\"contextCanceled\"} 1";
    assert!(handle.cluster().registry().text().contains(failed));
}

/// Four requests take 8 s. Three whole backoffs would add at least 1.18 s.
#[tokio::test(start_paused = true)]
async fn the_backoff_counts_from_the_start_of_a_request() {
    let world = World::new().await;
    world.configure(&format!(
        "route: {{receiver: hook}}\n\
         receivers: [{{name: hook, webhook_configs: [{{url: 'http://{HANGING}/a', timeout: 2s}}]}}]"
    ));
    let node = world.node().await;
    fire(&node, 1).await;

    world.run(&[&node], Duration::from_millis(39_100)).await;

    let failed = "alertmanager_notification_requests_failed_total{integration=\"webhook\"}";
    assert_eq!(node.count(failed), Some(4));
}
