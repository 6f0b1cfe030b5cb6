//! Silences of files over days and restarts.

use super::world::{TestNode, World, hms};
use crate::options::Options;

/// Tests begin at 10:00.
const DAILY: &str = "silences: [{matchers: [alertname=Down], comment: c, time_intervals: [{times: [{start_time: '09:00', end_time: '12:00'}]}]}]";

async fn start(world: &World, silences: &str) -> TestNode {
    world
        .configure("route: {receiver: r}\nreceivers: [{name: r, webhook_configs: [{url: URL/a}]}]");
    let file = world.dir.path().join("silences.yml");
    std::fs::write(&file, silences).unwrap();
    let silences_files = vec![file.display().to_string()];
    let options = Options { silences_files, data_retention: hms(0, 10, 0), ..world.options() };
    world.node_on_disk_with("one", options).await
}

fn running(node: &TestNode) -> Vec<Box<str>> {
    node.shared
        .tables
        .silences
        .all(node.handle.now())
        .iter()
        .map(|silence| silence.id.clone())
        .collect()
}

#[tokio::test(start_paused = true)]
async fn an_occurrence_ended_by_hand_stays_ended_and_the_next_one_mutes() {
    let world = World::new().await;
    let node = start(&world, DAILY).await;
    node.handle.expire_silence(&running(&node)[0]).await.unwrap();
    // Longer than ended silences are shown.
    world.run(&[&node], hms(1, 0, 0)).await;
    node.stop().await;
    let node = start(&world, DAILY).await;
    assert_eq!(running(&node), []);
    world.run(&[&node], hms(24, 50, 0)).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 9, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
    world.run(&[&node], hms(0, 7, 0)).await;
    world.until(&[&node], |_| world.sink.heard().len() == 1).await;
}

#[tokio::test(start_paused = true)]
async fn changes_while_the_node_is_down_take_effect_at_its_start() {
    let world = World::new().await;
    for (silences, count) in [(DAILY, 1), (DAILY, 1), ("", 0), (DAILY, 1), ("", 0)] {
        let node = start(&world, silences).await;
        assert_eq!(running(&node).len(), count);
        node.stop().await;
    }
}
