//! Services that accept a message and then drop it: the cards of Teams, and equal aliases at
//! Opsgenie. Also the incidents that a reload leaves behind.

use std::collections::BTreeSet;

use super::world::{TestNode, World, hms};

const TEAMS: &str = "
route: {receiver: chat, group_by: [instance], group_wait: 1s, group_interval: 10s}
receivers: [{name: chat, msteamsv2_configs: [webhook_url: URL/workflows/1/triggers/manual]}]
";

fn hosts(numbers: std::ops::Range<usize>) -> Vec<String> {
    numbers.map(|number| format!("Down/host{number}")).collect()
}

async fn fire(node: &TestNode, alerts: &[String]) {
    node.fire(&Vec::from_iter(alerts.iter().map(String::as_str))).await;
}

#[tokio::test(start_paused = true)]
async fn a_cluster_sends_a_workflow_25_cards_in_five_minutes_also_across_a_restart() {
    let world = World::new().await;
    world.configure(TEAMS);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;

    fire(&one, &hosts(0..30)).await;
    world.run(&[&one, &two], hms(0, 0, 10)).await;
    assert_eq!(world.sink.take().len(), 25);

    two.kill().await;
    let three = world.member("three", &[&one]).await;
    world.run(&[&one, &three], hms(0, 4, 45)).await;
    assert_eq!(world.sink.take().len(), 0);

    world.run(&[&one, &three], hms(0, 1, 0)).await;
    assert_eq!(world.sink.take().len(), 5);
}

#[tokio::test(start_paused = true)]
async fn resolutions_leave_five_cards_for_new_alerts_and_a_refused_card_does_not_count() {
    let world = World::new().await;
    world.configure(TEAMS);
    let node = world.node().await;
    let first = hosts(0..15);

    world.sink.answer([503; 20]);
    fire(&node, &first).await;
    world.run(&[&node], hms(0, 0, 20)).await;
    node.resolve(&Vec::from_iter(first.iter().map(String::as_str))).await;
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(world.sink.take().len(), 20);

    fire(&node, &hosts(20..30)).await;
    world.run(&[&node], hms(0, 0, 2)).await;
    let cards = world.sink.take();
    assert_eq!(cards.len(), 5);
    assert!(cards.iter().all(|card| card.body.to_string().contains("FIRING")));
}

#[tokio::test(start_paused = true)]
async fn the_catch_ups_of_a_storm_leave_five_cards_for_new_alerts() {
    let world = World::new().await;
    world.configure(TEAMS);
    let node = world.node().await;
    let storm = hosts(0..100);

    fire(&node, &storm).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    node.resolve(&Vec::from_iter(storm.iter().map(String::as_str))).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    assert_eq!(world.sink.take().len(), 25 + 20);

    node.fire(&["Down/live"]).await;
    world.run(&[&node], hms(0, 0, 5)).await;
    let cards = world.sink.take();
    assert!(cards.len() == 1 && cards[0].body.to_string().contains("live"));
}

/// Two sibling routes with equal matchers. Each text adds keys to a route or to its integration.
fn opsgenie(second_route: &str, second_pager: &str) -> String {
    format!(
        "route:
  receiver: db
  routes:
    - {{receiver: db, continue: true, mute_time_intervals: [night]}}
    - {{receiver: web, {second_route}}}
time_intervals:
  - {{name: night, time_intervals: [times: [{{start_time: '00:00', end_time: '06:00'}}]]}}
receivers:
  - {{name: db, opsgenie_configs: [{{api_url: URL/db/, api_key: one}}]}}
  - {{name: web, opsgenie_configs: [{{api_url: URL/web/, {second_pager}}}]}}"
    )
}

/// The aliases that a receiver has opened or closed.
fn aliases(world: &World, receiver: &str) -> BTreeSet<String> {
    let own = world.sink.heard().into_iter().filter(|one| one.path.starts_with(receiver));
    let alias = |one: super::receiver::Heard| match one.body["alias"].as_str() {
        Some(alias) => alias.to_owned(),
        None => one.path.split('/').nth(4).unwrap().to_owned(),
    };

    own.map(alias).collect()
}

#[tokio::test(start_paused = true)]
async fn only_a_later_route_that_pages_others_at_the_same_time_has_its_own_alias() {
    let plain = BTreeSet::from([crate::notify::group_id("{}/{}:{}")]);

    for (route, pager, is_own) in [
        ("", "api_key: two", true),
        ("", "api_key: one, responders: [{name: web, type: team}]", true),
        ("", "api_key: one", false),
        ("active_time_intervals: [night]", "api_key: two", false),
    ] {
        let world = World::new().await;
        world.configure(&opsgenie(route, pager));
        let node = world.node().await;
        node.fire(&["Down"]).await;
        world.run(&[&node], hms(15, 0, 0)).await;

        assert_eq!(aliases(&world, "/db"), plain);
        let second = aliases(&world, "/web");
        assert_eq!((second.len(), second != plain), (1, is_own), "{route} {pager}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_later_route_keeps_the_alias_of_a_group_that_no_earlier_route_has() {
    for (group_by, key, is_own) in
        [("alertname", r#"{}/{}:{alertname="Down"}"#, false), ("absent", "{}/{}:{}", true)]
    {
        let world = World::new().await;
        world.configure(&opsgenie(&format!("group_by: [{group_by}]"), "api_key: two"));
        let node = world.node().await;
        node.fire(&["Down"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;

        let second = aliases(&world, "/web");
        let is_plain = second.contains(&crate::notify::group_id(key));
        assert_eq!((second.len(), is_plain), (1, !is_own), "{group_by}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_incident_closes_under_the_alias_that_opened_it() {
    let world = World::new().await;
    let config = opsgenie("", "api_key: one");
    world.configure(&config);
    let node = world.node().await;
    node.fire(&["Down"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    world.configure(&config.replacen("api_key: one", "api_key: new", 1));
    node.handle.reload().await.unwrap();
    node.resolve(&["Down"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!((world.sink.heard().len(), aliases(&world, "/web").len()), (4, 1));

    node.fire(&["Down"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(aliases(&world, "/web").len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_reload_names_the_incidents_that_stay_open_at_a_removed_pager() {
    let config = "
route: {receiver: pager, group_by: [alertname]}
receivers: [{name: pager, webhook_configs: [url: URL/old]}]
";
    let world = World::new().await;
    world.configure(config);
    let node = world.node().await;
    node.fire(&["Down", "Over"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Over"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    node.handle.reload().await.unwrap();
    assert_eq!(node.shared.active.load().reload_notes, [""; 0]);

    world.configure(&config.replace("/old", "/new"));
    node.handle.reload().await.unwrap();
    let note = "the destination of pager/webhook[0] is removed or changed, so close its open \
                incidents there by hand: {alertname=\"Down\"}";
    assert_eq!(node.shared.active.load().reload_notes, [note]);
}
