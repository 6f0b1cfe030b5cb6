//! A configuration under which the stored alerts would not fit into the memory.

use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::{ApiVersion, LimitKind, ReloadError};
use crate::options::Options;

/// The storm's alerts fit into the smallest budget while they share one group. With a group for each
/// of them they do not, because every group copies the long label.
const STORM: usize = 400;
const LABEL_BYTES: usize = 12_000;

const CONFIG: &str = "
route:
  receiver: nobody
  group_by: [alertname]
  group_wait: 1h
  routes: [{matchers: [alertname=Small], receiver: hook, group_wait: 30s}, MORE]
receivers: [{name: nobody}, {name: hook, webhook_configs: [url: URL/a]}]
";
const ORDINARY: &str = "{matchers: [team=db], receiver: hook}";
/// Its long interval saves the tests from flushing hundreds of groups again and again.
const REGROUPING: &str =
    "{matchers: [alertname=Storm], receiver: hook, group_by: ['...'], group_interval: 30m}";

fn options(world: &World) -> Options {
    Options { memory: "64MiB".parse().unwrap(), ..world.options() }
}

fn storm() -> impl Iterator<Item = String> {
    (0..STORM).map(|at| format!("Storm/{at}{}", "x".repeat(LABEL_BYTES)))
}

async fn node_in_a_storm() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(&CONFIG.replace("MORE", ORDINARY));

    let node = world.node_on_disk_with("one", options(&world)).await;
    for batch in Vec::from_iter(storm()).chunks(STORM / 4) {
        let alerts = batch.iter().map(|alert| input(alert, epoch())).collect();
        assert_eq!(node.handle.post_alerts(ApiVersion::V2, alerts).await.invalid, [""; 0]);
        world.until(&[&node], |node| node.shared.tables.alerts.changed_len() == 0).await;
    }
    (world, node)
}

fn groups(node: &TestNode) -> usize {
    node.shared.dispatch.read(|groups| groups.len())
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_would_multiply_the_charge_is_refused_and_names_the_route() {
    let (world, node) = node_in_a_storm().await;
    world.configure(&CONFIG.replace("MORE", REGROUPING));

    let error = node.handle.reload().await.unwrap_err();
    std::assert_matches!(error, ReloadError::Memory(_));
    assert!(error.to_string().contains(r#"{}/{alertname="Storm"} to receiver hook"#), "{error}");
    assert_eq!(groups(&node), 1);
}

#[tokio::test(start_paused = true)]
async fn a_node_beyond_its_share_takes_an_ordinary_reload() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("MORE", REGROUPING));
    let large = world.node_on_disk("one").await;
    let alerts = storm().map(|alert| input(&alert, epoch())).collect();
    large.handle.post_alerts(ApiVersion::V2, alerts).await;
    large.stop().await;

    let node = world.node_on_disk_with("one", options(&world)).await;
    world.configure(&CONFIG.replace("MORE", &format!("{ORDINARY}, {REGROUPING}")));
    node.handle.reload().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn after_a_start_with_such_a_file_groups_wait_until_there_is_room() {
    let (world, node) = node_in_a_storm().await;
    node.stop().await;
    world.configure(&CONFIG.replace("MORE", REGROUPING));

    let node = world.node_on_disk_with("one", options(&world)).await;
    world.until(&[&node], |node| groups(node) > 0).await;
    let limit = node.shared.limit(LimitKind::Memory);
    assert_eq!(node.shared.tables.alerts.len(), STORM);
    assert!((STORM / 2..STORM * 9 / 10).contains(&groups(&node)), "{}", groups(&node));
    assert!(limit.usage.is_full && limit.advice().contains("Storm\"} wait for room"));

    node.fire(&["Small/a"]).await;
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(world.heard(), ["30 /a: firing Small/a"]);

    // Half of the storm resolves, and leaves its groups at their first flush.
    let over = Vec::from_iter(storm().take(STORM / 2));
    node.resolve(&Vec::from_iter(over.iter().map(String::as_str))).await;
    for _ in 0..3 {
        world.run(&[&node], hms(1, 0, 0)).await;
        node.shared.sweep();
    }

    let paged = world.heard().into_iter().filter(|line| line.contains("firing Storm"));
    assert_eq!(paged.count(), STORM / 2);
    assert!(!node.shared.limit(LimitKind::Memory).advice().contains("wait for room"));
}

#[tokio::test(start_paused = true)]
async fn a_storm_of_many_small_consumers_waits_too() {
    let world = World::new().await;
    let config = |group_by| {
        format!(
            "route: {{receiver: hook, group_by: [{group_by}], group_wait: 1h}}\n\
             receivers: [{{name: hook, webhook_configs: [url: URL/a]}}]"
        )
    };
    world.configure(&config(""));

    let large = world.node_on_disk("one").await;
    // A consumer always keeps a few groups. With ten alerts, each of these 200 needs more than that.
    let alert = |at| input(&format!("R{}/{at}{}", at % 200, "x".repeat(4_000)), epoch());
    let alerts = (0..2_000).map(alert);
    large.handle.post_alerts(ApiVersion::V2, alerts.collect()).await;
    large.stop().await;

    world.configure(&config("'...'"));
    let node = world.node_on_disk_with("one", options(&world)).await;
    world.until(&[&node], |node| groups(node) > 0).await;
    assert!((1_000..1_800).contains(&groups(&node)), "{}", groups(&node));
}

/// A hundred rules or more, none of which is large, have more alerts than their groups would allow.
#[tokio::test(start_paused = true)]
async fn a_storm_of_many_rules_keeps_out_no_other_rule_also_after_a_start() {
    let rule_alerts = |round: usize| {
        let alert = |rule| input(&format!("R{rule}/{round}{}", "x".repeat(4_000)), epoch());
        Vec::from_iter((0..200).map(alert))
    };
    let grouped_by_alert = CONFIG.replace("MORE", "{receiver: hook, group_by: ['...']}");

    for is_regrouped_at_start in [false, true] {
        let world = World::new().await;
        world.configure(&match is_regrouped_at_start {
            true => CONFIG.replace("MORE", ORDINARY),
            false => grouped_by_alert.clone(),
        });

        let mut node = world.node_on_disk_with("one", options(&world)).await;
        for round in 0..8 {
            node.handle.post_alerts(ApiVersion::V2, rule_alerts(round)).await;
            world.until(&[&node], |node| node.shared.tables.alerts.changed_len() == 0).await;
        }
        if is_regrouped_at_start {
            node.stop().await;
            world.configure(&grouped_by_alert);
            node = world.node_on_disk_with("one", options(&world)).await;
            world.until(&[&node], |node| groups(node) > 0).await;
        }

        // The storm goes on until nothing more of it gets in.
        for round in 8..12 {
            node.handle.post_alerts(ApiVersion::V2, rule_alerts(round)).await;
        }
        assert!(node.shared.limit(LimitKind::Memory).usage.is_full);

        let only_alert = format!("Small/{}", "x".repeat(8_000));
        assert_eq!(node.fire(&[&only_alert]).await.invalid, [""; 0]);
        world.run(&[&node], hms(0, 0, 30)).await;
        assert_eq!(world.heard(), [format!("30 /a: firing {only_alert}")]);
    }
}
