//! What History says about outages that were notified late, or that it has dropped.

use tocsin_core::outages::Period;

use super::world::{TestNode, World, at, epoch, hms};
use crate::engine::OutageView;

const CONFIG: &str = "
route: {receiver: hook, group_wait: 30s, group_interval: 1m}
receivers: [{name: hook, webhook_configs: [url: URL/a]}]
";

/// The earliest first.
fn outages(node: &TestNode, from: jiff::Timestamp) -> Vec<OutageView> {
    let period = Period { from, to: node.handle.now() };
    let found = node.handle.outages(period, &[], "", |_, _| true);

    found.outages.iter().rev().filter_map(|one| node.handle.describe_outage(one)).collect()
}

#[tokio::test(start_paused = true)]
async fn the_oldest_kept_outage_is_marked_if_earlier_ones_of_the_period_are_missing() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;

    for _ in 0..8 {
        node.fire(&["Down/a"]).await;
        world.run(&[&node], hms(0, 5, 0)).await;
        node.resolve(&["Down/a"]).await;
        world.run(&[&node], hms(0, 25, 0)).await;
    }

    let marks = |from| Vec::from_iter(outages(&node, from).iter().map(|one| one.follows_gap));
    assert_eq!(marks(epoch()), [true, false, false, false, false]);
    assert_eq!(marks(at(3 * 1800 + 60)), [false; 5]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_says_why_nobody_was_notified_and_then_that_the_message_came_late() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    world.sink.refuse_connections(true);

    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 3, 0)).await;
    let why = outages(&node, epoch())[0].why_nobody().unwrap();
    assert!(why.starts_with("the delivery failed"), "{why}");

    world.sink.refuse_connections(false);
    world.run(&[&node], hms(0, 5, 0)).await;
    let outage = &outages(&node, epoch())[0];
    assert_eq!(outage.notified_text(), "hook by webhook; webhook only after the end");
    assert_eq!(outage.why_nobody(), None);
}
