//! The pace of real services. `sim::tests::order` has the order under a rate limit.

use super::world::{World, hms};

#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_again_follows_the_close_of_its_catch_up_before_any_flush() {
    let world = World::new().await;
    world.configure(
        "route: {receiver: r, group_wait: 1s, group_interval: 5m}\n\
         receivers: [{name: r, pagerduty_configs: [{url: URL/a, routing_key: key}]}]",
    );
    let node = world.node().await;
    world.sink.refuse_connections(true);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 2)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 8)).await;

    world.sink.refuse_connections(false);
    let end = tocsin_core::time::add(node.handle.now(), hms(0, 5, 0));
    while world.sink.heard().is_empty() {
        assert!(node.handle.now() < end, "the receiver gets no request");
        world.run(&[&node], hms(0, 0, 1)).await;
    }
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 40)).await;

    let heard = world.sink.take();
    let actions = Vec::from_iter(heard.iter().map(|one| &one.body["event_action"]));
    let is_marked = |index: usize| heard[index].body.to_string().contains("[already resolved]");
    assert_eq!(actions, ["trigger", "resolve", "trigger"]);
    assert_eq!([is_marked(0), is_marked(2)], [true, false]);

    let pauses = [heard[1].second - heard[0].second, heard[2].second - heard[1].second];
    assert!(pauses.iter().all(|pause| (4..=5).contains(pause)), "{pauses:?}");
}
