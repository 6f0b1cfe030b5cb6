//! Large groups are evaluated on another thread. The tests hold that work up by taking its turn.

use std::sync::Arc;

use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::ApiVersion;

const CONFIG: &str = "
route: {receiver: hook, group_by: [alertname], group_wait: 30s, group_interval: 5m}
receivers: [{name: hook, webhook_configs: [url: URL/a]}]
";

/// A large group and a small one, both due after 30 seconds.
async fn start() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;

    let names = (0..100).map(|at| format!("Large/{at}")).chain(["Small/a".to_owned()]);
    let alerts = names.map(|name| input(&name, epoch())).collect();
    node.handle.post_alerts(ApiVersion::V2, alerts).await;
    (world, node)
}

/// Moves the clock, and returns the number of large and of small alerts in each message.
async fn messages(world: &World, node: &TestNode, seconds: u64) -> Vec<(usize, usize)> {
    world.run(&[node], hms(0, 0, seconds)).await;

    let count = |text: &String| (text.matches("Large").count(), text.matches("Small").count());
    world.heard().iter().map(count).collect()
}

#[tokio::test(start_paused = true)]
async fn a_small_group_does_not_wait_for_a_large_one() {
    let (world, node) = start().await;
    let turn = Arc::clone(&node.shared.large_groups).acquire_owned().await.unwrap();

    assert_eq!(messages(&world, &node, 30).await, [(0, 1)]);

    drop(turn);
    assert_eq!(messages(&world, &node, 0).await, [(100, 0)]);
}

#[tokio::test(start_paused = true)]
async fn a_reload_during_a_large_flush_neither_loses_nor_repeats_it() {
    let (world, node) = start().await;
    let turn = Arc::clone(&node.shared.large_groups).acquire_owned().await.unwrap();
    assert_eq!(messages(&world, &node, 30).await, [(0, 1)]);

    node.handle.reload().await.unwrap();
    drop(turn);
    assert_eq!(messages(&world, &node, 0).await, [(100, 0)]);
    assert_eq!(messages(&world, &node, 360).await, []);
}
