//! What a retry sends if the alerts have changed since the first attempt.

use std::time::Duration;

use tocsin_core::time;

use super::world::{TestNode, World, epoch, hms};

/// A receiver fails for `failures` requests, and the alerts change after the first one.
async fn check_retry(failures: usize, change: impl AsyncFnOnce(&TestNode), expected: &[&str]) {
    let world = World::new().await;
    world.configure(
        "route: {receiver: hook, group_by: [alertname], group_wait: 20s, group_interval: 60s}
receivers: [{name: hook, webhook_configs: [{url: URL/a}]}]",
    );
    let node = world.node().await;
    world.sink.answer(vec![503; failures]);

    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 0, 20)).await;
    let requests = "alertmanager_notification_requests_total{integration=\"webhook\"}";
    while node.count(requests) == Some(0) {
        assert!(node.handle.now() < time::add(epoch(), hms(0, 5, 0)), "no request is made");
        world.run(&[&node], Duration::from_millis(10)).await;
    }

    change(&node).await;
    world.run(&[&node], hms(0, 0, 39)).await;
    let heard = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
    assert_eq!(heard, expected, "after {failures} failures");
}

#[tokio::test(start_paused = true)]
async fn each_attempt_sends_the_alerts_as_they_are_then() {
    for failures in [1, 4] {
        check_retry(failures, async |node| drop(node.silence("Down", hms(1, 0, 0)).await), &[])
            .await;

        let resolved = ["firing Down/a Down/b", "firing Down/a Down/b!"];
        check_retry(failures, async |node| node.resolve(&["Down/b"]).await, &resolved).await;

        let added = ["firing Down/a Down/b Down/c"];
        check_retry(failures, async |node| drop(node.fire(&["Down/c"]).await), &added).await;
    }
}
