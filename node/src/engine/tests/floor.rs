//! One Alertmanager is the floor: old debts, held expiries, reloads and restarts cost no page, and
//! cause none.

use tocsin_core::alert::AlertInput;
use tocsin_core::attempts::Outcome;
use tocsin_core::time;
use tocsin_service::clock::Clock as _;

use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::ApiVersion;

const PAGER: &str = "{name: r, webhook_configs: [url: URL/a]}";
const ALWAYS: &str = "time_intervals: [{name: always, time_intervals: [years: ['2000:2999']]}]";

/// Groups are due after 30 s, then each minute. `route` has further keys of the root route.
fn configure(world: &World, route: &str, receivers: &str) {
    world.configure(&format!(
        "route: {{receiver: r, group_interval: 1m, {route}}}\nreceivers: [{receivers}]\n{ALWAYS}"
    ));
}

async fn reload(world: &World, node: &TestNode, route: &str, receivers: &str) {
    configure(world, route, receivers);
    node.handle.reload().await.unwrap();
}

async fn run_until(world: &World, nodes: &[&TestNode], second: u64) {
    let left = time::since(epoch() + hms(0, 0, second), world.clock.now());
    world.run(nodes, left).await;
}

/// Posts an alert that expires at that second.
async fn fire_until(node: &TestNode, alert: &str, second: u64) {
    let ends_at = Some(epoch() + hms(0, 0, second));
    let alert = AlertInput { ends_at, ..input(alert, node.handle.now()) };
    node.handle.post_alerts(ApiVersion::V2, vec![alert]).await;
}

fn drops(node: &TestNode) -> usize {
    let histories = Vec::from_iter(node.handle.attempts().all());
    let attempts = histories.iter().flat_map(|(_, history)| history.iter());
    attempts.filter(|attempt| attempt.outcome == Outcome::Dropped).count()
}

/// `Storm` is due at second 90 and resolves. Every message that lists `Storm` gets the status.
async fn after_storm(world: &World, status: u16) -> TestNode {
    configure(world, "", PAGER);
    world.sink.answer_by_text("Storm", status);
    let node = world.node().await;

    node.fire(&["Old"]).await;
    run_until(world, &[&node], 40).await;
    node.fire(&["Storm"]).await;
    run_until(world, &[&node], 100).await;
    node.resolve(&["Storm"]).await;
    assert_eq!(world.heard(), ["30 /a: firing Old"]);
    node
}

#[tokio::test(start_paused = true)]
async fn a_catch_up_that_keeps_failing_delays_neither_news_nor_the_closing_message() {
    for status in [400, 413, 500, 504] {
        let world = World::new().await;
        let node = after_storm(&world, status).await;

        run_until(&world, &[&node], 160).await;
        node.fire(&["New"]).await;
        run_until(&world, &[&node], 220).await;
        assert_eq!(world.heard(), ["210 /a: firing New Old"], "{status}");

        node.resolve(&["New", "Old"]).await;
        run_until(&world, &[&node], 275).await;
        let texts = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
        assert_eq!(texts, ["resolved New! Old!"], "{status}");
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn failures_that_cannot_depend_on_the_content_split_no_message() {
    for status in [401, 403, 429, 503] {
        let world = World::new().await;
        let node = after_storm(&world, status).await;

        node.fire(&["New"]).await;
        run_until(&world, &[&node], 220).await;
        assert_eq!(world.heard(), [""; 0], "{status}");
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_mans_switch_gets_no_ping_while_the_expiry_is_held() {
    let world = World::new().await;
    configure(&world, "repeat_interval: 1m", PAGER);
    let node = world.member_missing("one", &[]).await;

    fire_until(&node, "Watchdog", 100).await;
    run_until(&world, &[&node], 600).await;
    assert_eq!(world.heard(), ["30 /a: firing Watchdog", "90 /a: firing Watchdog"]);
}

#[tokio::test(start_paused = true)]
async fn a_held_alert_is_not_escalated() {
    let world = World::new().await;
    configure(&world, "group_by: ['...'], group_wait: 3m", PAGER);
    let node = world.member_missing("one", &[]).await;

    fire_until(&node, "Down", 100).await;
    run_until(&world, &[&node], 600).await;
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_start_owes_only_the_expired_alerts_whose_flush_never_ran() {
    for (back_at, expected) in [(600, &["600 /a: firing Missed"][..]), (4_000, &[])] {
        let world = World::new().await;
        configure(&world, "group_by: [alertname], repeat_interval: 2m", PAGER);
        let node = world.node_on_disk("one").await;
        fire_until(&node, "Notified", 240).await;
        run_until(&world, &[&node], 35).await;

        fire_until(&node, "Missed", 240).await;
        fire_until(&node, "Short", 50).await;
        fire_until(&node, "Muted", 240).await;
        node.silence("Muted", hms(0, 5, 0)).await;
        node.stop().await;
        assert_eq!(world.heard(), ["30 /a: firing Notified"]);

        run_until(&world, &[], back_at).await;
        let node = world.node_on_disk("one").await;
        world.run(&[&node], hms(0, 2, 0)).await;
        assert_eq!(world.heard(), expected);
        assert_eq!(drops(&node), 0);
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_missed_flush_is_owed_although_another_route_has_notified_the_alert() {
    let world = World::new().await;
    let routes = "routes: [{receiver: chat, continue: true}, {group_wait: 2m}]";
    configure(&world, routes, &format!("{PAGER}, {{name: chat, webhook_configs: [url: URL/b]}}"));
    let node = world.node_on_disk("one").await;
    fire_until(&node, "Down", 240).await;
    run_until(&world, &[&node], 60).await;
    node.stop().await;

    run_until(&world, &[], 600).await;
    let node = world.node_on_disk("one").await;
    run_until(&world, &[&node], 700).await;
    assert_eq!(world.heard(), ["30 /b: firing Down", "600 /a: firing Down"]);
}

#[tokio::test(start_paused = true)]
async fn a_node_that_stopped_early_revives_no_alert_that_its_peer_has_resolved() {
    let world = World::new().await;
    configure(&world, "repeat_interval: 1h", PAGER);
    let one = world.member_on_disk("one", &[]).await;
    let two = world.member_on_disk("two", &[&one]).await;
    fire_until(&one, "Down", 240).await;
    run_until(&world, &[&one, &two], 40).await;
    two.stop().await;

    one.resolve(&["Down"]).await;
    run_until(&world, &[&one], 100).await;
    one.stop().await;
    assert_eq!(world.heard(), ["30 /a: firing Down", "90 /a: resolved Down!"]);

    run_until(&world, &[], 7_200).await;
    let one = world.member_on_disk("one", &[]).await;
    let two = world.member_on_disk("two", &[&one]).await;
    world.run(&[&one, &two], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
    assert!(two.shared.dispatch.read(|groups| groups.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_new_integration_gets_the_firing_alerts_at_once_and_no_resolved_alert() {
    let world = World::new().await;
    configure(&world, "", PAGER);
    let node = world.node().await;
    node.fire(&["Down", "Over", "Muted"]).await;
    run_until(&world, &[&node], 35).await;
    node.resolve(&["Over"]).await;
    node.silence("Muted", hms(1, 0, 0)).await;
    run_until(&world, &[&node], 40).await;

    reload(&world, &node, "", "{name: r, webhook_configs: [url: URL/a, url: URL/new]}").await;
    run_until(&world, &[&node], 300).await;
    let new = world.heard().into_iter().filter(|line| line.contains("/new"));
    assert_eq!(Vec::from_iter(new), ["40 /new: firing Down"]);
    assert_eq!(drops(&node), 0);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_a_reload_routes_into_a_notified_group_is_sent_at_once() {
    let world = World::new().await;
    let receivers = format!("{PAGER}, {{name: nobody}}");
    configure(&world, "routes: [{matchers: [alertname=Late], receiver: nobody}]", &receivers);
    let node = world.node().await;
    node.fire(&["Down", "Late"]).await;
    run_until(&world, &[&node], 35).await;

    reload(&world, &node, "", &receivers).await;
    run_until(&world, &[&node], 300).await;
    assert_eq!(world.heard(), ["30 /a: firing Down", "35 /a: firing Down Late"]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_integration_does_not_change_the_timing_of_the_next_episode() {
    for fires_at in [95, 145] {
        let world = World::new().await;
        configure(
            &world,
            "",
            "{name: r, webhook_configs: [url: URL/a, url: 'http://hanging.test']}",
        );
        let node = world.node().await;
        node.fire(&["First"]).await;
        run_until(&world, &[&node], 40).await;
        node.resolve(&["First"]).await;
        run_until(&world, &[&node], fires_at).await;

        node.fire(&["Second"]).await;
        run_until(&world, &[&node], 200).await;
        assert_eq!(world.heard()[2..], [format!("{} /a: firing Second", fires_at + 30)]);
        node.kill().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_muted_twin_route_drops_no_catch_up() {
    let world = World::new().await;
    configure(&world, "routes: [{mute_time_intervals: [always], continue: true}, {}]", PAGER);
    world.sink.refuse_connections(true);
    let node = world.node().await;
    fire_until(&node, "Down", 40).await;
    run_until(&world, &[&node], 200).await;

    world.sink.refuse_connections(false);
    run_until(&world, &[&node], 300).await;
    let texts = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
    assert_eq!(texts, ["firing Down", "resolved Down!"]);
    assert_eq!(drops(&node), 0);
}

/// At second 60, a route that flushes every 5 s hands over to a twin that flushes every 50 s.
fn configure_twins(world: &World) {
    world.configure(&format!(
        "route:
  receiver: r
  group_wait: 1s
  routes:
    - {{mute_time_intervals: [late], group_interval: 5s, repeat_interval: 20s, continue: true}}
    - {{active_time_intervals: [late], group_interval: 50s}}
receivers: [{PAGER}]
time_intervals:
  - {{name: late, time_intervals: [times: [{{start_time: '10:01', end_time: '11:00'}}]]}}"
    ));
}

#[tokio::test(start_paused = true)]
async fn retries_go_on_until_a_slower_twin_route_flushes() {
    let world = World::new().await;
    configure_twins(&world);
    world.sink.refuse_connections(true);
    let node = world.node().await;
    run_until(&world, &[&node], 50).await;
    node.fire(&["Down"]).await;
    run_until(&world, &[&node], 70).await;

    world.sink.refuse_connections(false);
    run_until(&world, &[&node], 200).await;
    let seconds = Vec::from_iter(world.sink.take().iter().map(|heard| heard.second));
    std::assert_matches!(seconds[..], [70..80]);
}

#[tokio::test(start_paused = true)]
async fn a_muted_twin_route_keeps_its_own_pace_in_a_cluster() {
    let world = World::new().await;
    configure_twins(&world);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    let nodes = [&one, &two];
    world.until_members(&nodes, |node| node.view().live == 2).await;

    run_until(&world, &nodes, 30).await;
    one.fire(&["First"]).await;
    run_until(&world, &nodes, 54).await;
    one.fire(&["Second"]).await;
    run_until(&world, &nodes, 62).await;
    world.sink.take();

    // The slower route has flushed at second 31.
    one.fire(&["Third"]).await;
    run_until(&world, &nodes, 90).await;
    assert_eq!(world.heard(), ["81 /a: firing First Second Third"]);
}

#[tokio::test(start_paused = true)]
async fn an_episode_is_notified_after_a_change_of_the_url_was_taken_back() {
    let world = World::new().await;
    let receiver =
        |path| format!("{{name: r, webhook_configs: [{{url: URL/{path}, send_resolved: false}}]}}");
    configure(&world, "", &receiver("a"));
    let node = world.node().await;
    node.fire(&["Down"]).await;
    run_until(&world, &[&node], 40).await;

    reload(&world, &node, "", &receiver("b")).await;
    node.resolve(&["Down"]).await;
    run_until(&world, &[&node], 100).await;

    reload(&world, &node, "", &receiver("a")).await;
    node.fire(&["Down"]).await;
    run_until(&world, &[&node], 200).await;
    assert_eq!(world.heard(), ["30 /a: firing Down", "130 /a: firing Down"]);
}

#[tokio::test(start_paused = true)]
async fn the_flush_after_the_message_of_a_reload_repeats() {
    let world = World::new().await;
    let route =
        |seconds| format!("routes: [{{group_interval: {seconds}s, repeat_interval: {seconds}s}}]");
    configure(&world, &route(10), PAGER);
    let node = world.node().await;
    node.fire(&["First"]).await;
    run_until(&world, &[&node], 32).await;
    node.fire(&["Second"]).await;
    run_until(&world, &[&node], 35).await;

    reload(&world, &node, &route(60), PAGER).await;
    run_until(&world, &[&node], 110).await;
    let seconds = Vec::from_iter(world.sink.take().iter().map(|heard| heard.second));
    assert_eq!(seconds, [30, 35, 40, 100]);
}

#[tokio::test(start_paused = true)]
async fn a_moved_alert_is_resolved_in_a_chat_whatever_the_hours_of_other_routes() {
    let world = World::new().await;
    let receivers = "{name: r}, {name: chat, discord_configs: [webhook_url: URL/a]}";
    configure(&world, "routes: [{receiver: chat, matchers: [alertname=Down]}]", receivers);
    let node = world.node().await;
    node.fire(&["Down"]).await;
    run_until(&world, &[&node], 40).await;

    let other = "routes: [{receiver: chat, matchers: [team=x], mute_time_intervals: [always]}]";
    reload(&world, &node, other, receivers).await;
    run_until(&world, &[&node], 100).await;
    node.resolve(&["Down"]).await;
    run_until(&world, &[&node], 300).await;
    assert_eq!(Vec::from_iter(world.sink.take().iter().map(|heard| heard.second)), [30, 150]);
}

#[tokio::test(start_paused = true)]
async fn a_former_receiver_closes_no_incident_that_the_new_receiver_shares() {
    let world = World::new().await;
    let receivers = format!("{PAGER}, {{name: other, webhook_configs: [url: URL/a]}}");
    configure(&world, "routes: [{receiver: other}]", &receivers);
    let node = world.node().await;
    node.fire(&["Down/a", "Down/b"]).await;
    run_until(&world, &[&node], 40).await;

    reload(&world, &node, "routes: [{receiver: r}]", &receivers).await;
    run_until(&world, &[&node], 50).await;
    node.resolve(&["Down/b"]).await;
    run_until(&world, &[&node], 300).await;
    assert_eq!(world.heard()[2..], ["100 /a: firing Down/a Down/b!"]);
}

#[tokio::test(start_paused = true)]
async fn an_integration_inherits_no_stale_ledger_of_its_position() {
    for confirms_between in [true, false] {
        let world = World::new().await;
        let webhooks = |urls: &str| format!("{{name: r, webhook_configs: [{urls}]}}");
        configure(&world, "", &webhooks("url: URL/old"));
        let node = world.node().await;
        node.fire(&["Down"]).await;
        run_until(&world, &[&node], 40).await;
        node.silence("Down", hms(0, 2, 0)).await;

        reload(&world, &node, "", &webhooks("url: URL/new, url: URL/old")).await;
        node.resolve(&["Down"]).await;
        node.fire(if confirms_between { &["Other"] } else { &[] }).await;
        run_until(&world, &[&node], 200).await;
        reload(&world, &node, "", &webhooks("url: URL/new")).await;
        world.heard();

        node.fire(&["Down"]).await;
        run_until(&world, &[&node], 300).await;
        let heard = world.heard();
        std::assert_matches!(&heard[..], [one] if one.contains("/new: firing Down"));
        node.stop().await;
    }
}
