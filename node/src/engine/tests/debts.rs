//! What is owed to a receiver, as messages, the history and the metrics show it.

use tocsin_core::alert::AlertInput;
use tocsin_core::attempts::Outcome;

use super::receiver::HANGING;
use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::ApiVersion;

/// The receiver has one webhook for each of the paths. Groups are due at second 30, then each
/// minute.
fn configure(world: &World, paths: &[&str]) {
    let webhooks = Vec::from_iter(paths.iter().map(|path| format!("url: 'URL/{path}'")));
    configure_with(world, &format!("webhook_configs: [{}]", webhooks.join(", ")));
}

fn configure_with(world: &World, integrations: &str) {
    world.configure(&format!(
        "route: {{receiver: r, group_interval: 1m}}\nreceivers: [{{name: r, {integrations}}}]"
    ));
}

/// At second 40, `Down/a` has been due and has resolved, and the receiver is still down.
async fn missed_episode(world: &World) -> TestNode {
    world.sink.refuse_connections(true);
    let mut options = world.options();
    options.notify_max_delay = hms(0, 3, 0);
    let node = world.node_on_disk_with("one", options).await;

    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 40)).await;
    node.resolve(&["Down/a"]).await;
    node
}

async fn texts_after_recovery(world: &World, node: &TestNode) -> Vec<String> {
    world.sink.refuse_connections(false);
    world.run(&[node], hms(0, 3, 0)).await;
    world.sink.take().iter().map(|heard| heard.text()).collect()
}

/// The node and the text of each entry with that outcome.
fn history(node: &TestNode, outcome: Outcome) -> Vec<String> {
    let (_, history) = node.handle.attempts().all().next().unwrap();
    let entries = history.iter().filter(|attempt| attempt.outcome == outcome);
    entries.map(|attempt| format!("{} {}", attempt.node, attempt.text)).collect()
}

async fn check_dropped(world: &World, node: &TestNode, cause: &str, text: &str) {
    assert_eq!(texts_after_recovery(world, node).await, [""; 0]);
    assert_eq!(node.count(&format!("tocsin_notify_dropped_total{{cause=\"{cause}\"}}")), Some(1));

    let entries = history(node, Outcome::Dropped);
    std::assert_matches!(&entries[..], [one] if one.contains(text) && one.contains("Down"));
    assert!(node.shared.dispatch.read(|groups| groups.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn a_catch_up_is_marked_in_its_annotations_and_in_the_built_in_title() {
    let world = World::new().await;
    configure_with(&world, "webhook_configs: [url: URL/a], discord_configs: [webhook_url: URL/b]");
    let node = missed_episode(&world).await;
    world.sink.refuse_connections(false);
    world.run(&[&node], hms(0, 0, 10)).await;

    let heard = world.sink.take();
    let values = |pointer| Vec::from_iter(heard.iter().filter_map(|one| one.body.pointer(pointer)));
    assert_eq!(values("/status"), ["firing", "resolved"]);
    assert_eq!(
        values("/alerts/0/annotations/tocsin_already_resolved"),
        ["already resolved at 2026-11-24T10:00:40Z"]
    );
    assert_eq!(
        values("/embeds/0/title"),
        ["[FIRING:1]  (Down a) [already resolved]", "[RESOLVED]  (Down a)"]
    );
}

#[tokio::test(start_paused = true)]
async fn flaps_collapse_into_one_catch_up_that_survives_a_restart() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    for _ in 0..2 {
        world.run(&[&node], hms(0, 1, 0)).await;
        node.fire(&["Down/a"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        node.resolve(&["Down/a"]).await;
    }
    node.stop().await;

    let node = world.node_on_disk("one").await;
    assert_eq!(texts_after_recovery(&world, &node).await, ["firing Down/a", "resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_catch_up_does_not_block_the_current_state() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    world.sink.answer([400]);

    let expected = ["firing Down/b", "firing Down/a Down/b", "firing Down/a! Down/b"];
    assert_eq!(texts_after_recovery(&world, &node).await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_firing_that_is_resolved_and_muted_is_dropped_and_reported() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    node.silence("Down", hms(0, 2, 0)).await;
    check_dropped(&world, &node, "muted", "the alert resolved and was muted").await;
}

#[tokio::test(start_paused = true)]
async fn a_firing_beyond_the_maximum_delay_is_dropped_and_reported() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    world.run(&[&node], hms(0, 3, 1)).await;
    check_dropped(&world, &node, "max_delay", "--notify.max-delay").await;
}

#[tokio::test(start_paused = true)]
async fn a_firing_whose_integration_is_removed_is_dropped_and_reported() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 0, 1)).await;

    configure(&world, &[]);
    node.handle.reload().await.unwrap();
    check_dropped(&world, &node, "removed", "the integration was removed").await;
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_reported_once_also_after_a_refusal_or_a_restart() {
    for restarts in [false, true] {
        let world = World::new().await;
        configure(&world, &["a"]);
        world.sink.answer([401]);
        let mut node = world.node_on_disk("one").await;
        node.fire(&["Down/a"]).await;
        world.run(&[&node], hms(0, 0, 40)).await;
        node.resolve(&["Down/a"]).await;

        configure(&world, &[]);
        if restarts {
            node.stop().await;
            node = world.node_on_disk("one").await;
        } else {
            node.handle.reload().await.unwrap();
        }
        world.run(&[&node], hms(0, 0, 1)).await;
        assert_eq!(history(&node, Outcome::Dropped).len(), 1);

        node.handle.reload().await.unwrap();
        check_dropped(&world, &node, "removed", "the integration was removed").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_corrected_url_inherits_what_is_owed() {
    let world = World::new().await;
    configure(&world, &["typo"]);
    let node = missed_episode(&world).await;
    configure(&world, &["a"]);
    node.handle.reload().await.unwrap();

    assert_eq!(texts_after_recovery(&world, &node).await, ["firing Down/a", "resolved Down/a!"]);

    configure(&world, &["rotated"]);
    node.handle.reload().await.unwrap();
    assert_eq!(history(&node, Outcome::Dropped), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_url_that_is_changed_back_drops_nothing() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = missed_episode(&world).await;
    for path in ["typo", "a"] {
        configure(&world, &[path]);
        node.handle.reload().await.unwrap();
        world.run(&[&node], hms(0, 0, 5)).await;
    }

    assert_eq!(texts_after_recovery(&world, &node).await, ["firing Down/a", "resolved Down/a!"]);
    assert_eq!(history(&node, Outcome::Dropped), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn after_a_reload_only_new_integrations_are_notified() {
    let cases: [(&[&str], &[&str], &[&str]); 5] = [
        (&["a", "b"], &["b", "a"], &[]),
        (&["a"], &["new", "a"], &["/new"]),
        (&["a", "b"], &["b", "new"], &["/new"]),
        (&["a", "b"], &["rotated", "b"], &[]),
        // Equal destinations go by position.
        (&["a"], &["a", "a"], &["/a"]),
    ];
    for (before, after, expected) in cases {
        let world = World::new().await;
        configure(&world, before);
        let node = world.node().await;
        node.fire(&["Down/a"]).await;
        world.run(&[&node], hms(0, 0, 40)).await;
        assert_eq!(world.sink.take().len(), before.len());

        configure(&world, after);
        node.handle.reload().await.unwrap();
        world.run(&[&node], hms(0, 3, 0)).await;
        let paths = Vec::from_iter(world.sink.take().into_iter().map(|heard| heard.path));
        assert_eq!(paths, expected, "{before:?} to {after:?}");
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_incident_is_closed_after_all_nodes_were_down_for_days() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = world.node_on_disk("one").await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 40)).await;
    node.resolve(&["Down/a"]).await;
    node.stop().await;
    world.run(&[], hms(100, 0, 0)).await;

    let node = world.node_on_disk("one").await;
    assert_eq!(texts_after_recovery(&world, &node).await, ["firing Down/a", "resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn the_history_shows_attempts_whose_outcome_is_unknown() {
    let world = World::new().await;
    configure_with(&world, &format!("webhook_configs: [url: 'http://{HANGING}/']"));
    let node = world.member_on_disk("one", &[]).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 40)).await;
    node.kill().await;

    let node = world.member_on_disk("one", &[]).await;
    let expected = [
        "one outcome unknown: no response in time",
        "one outcome unknown: the node died or was cut off during the request",
    ];
    assert_eq!(history(&node, Outcome::Retried), expected);
}

#[tokio::test(start_paused = true)]
async fn the_history_shows_the_duplicate_of_two_nodes_that_were_apart() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let one = world.member("one", &[]).await;
    let two = world.member_on_disk("two", &[]).await;
    for node in [&one, &two] {
        node.fire(&["Down/a"]).await;
        world.run(&[&one, &two], hms(0, 0, 40)).await;
    }
    two.stop().await;

    let two = world.member_on_disk("two", &[&one]).await;
    assert_eq!([&one, &two].map(|node| history(node, Outcome::Sent)), [["one ", "two "]; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_flush_that_runs_late_owes_what_was_active_when_it_was_due() {
    let world = World::new().await;
    configure(&world, &["a"]);
    let node = world.node().await;
    let alerts = [("Down/early", 29), ("Down/due", 31), ("Muted/due", 31)].map(|(name, second)| {
        AlertInput { ends_at: Some(epoch() + hms(0, 0, second)), ..input(name, epoch()) }
    });
    node.handle.post_alerts(ApiVersion::V2, alerts.into()).await;
    node.silence("Muted", hms(0, 0, 32)).await;

    // The clock jumps over the due time.
    world.run(&[], hms(0, 0, 40)).await;
    let expected = ["firing Down/due", "resolved Down/due!"];
    assert_eq!(texts_after_recovery(&world, &node).await, expected);
}

/// At second 50, the chat reads that `Down/a` has already resolved. The next flush would be at 330.
#[tokio::test(start_paused = true)]
async fn after_a_catch_up_a_receiver_without_resolutions_gets_the_next_outage_as_a_new_group() {
    let chat = "{url: URL/chat, send_resolved: false}";

    for (integrations, restarts) in
        [(chat.to_owned(), false), (format!("{chat}, url: URL/pager"), true)]
    {
        let world = World::new().await;
        world.configure(&format!(
            "route: {{receiver: r}}\nreceivers: [{{name: r, webhook_configs: [{integrations}]}}]"
        ));
        let mut node = missed_episode(&world).await;
        world.sink.refuse_connections(false);
        world.run(&[&node], hms(0, 0, 20)).await;
        assert!(world.heard().iter().any(|line| line.ends_with("/chat: firing Down/a")));

        node.fire(&["Down/b"]).await;
        if restarts {
            node.stop().await;
            node = world.node_on_disk("one").await;
        }
        world.run(&[&node], hms(0, 0, 31)).await;

        let expected = ["90 /chat: firing Down/b", "90 /pager: firing Down/b"];
        assert_eq!(world.heard(), expected[..1 + usize::from(restarts)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_catch_up_beside_a_live_alert_leaves_the_group_at_its_pace() {
    let world = World::new().await;
    configure_with(&world, "webhook_configs: [{url: URL/chat, send_resolved: false}]");
    let node = missed_episode(&world).await;
    node.fire(&["Down/b"]).await;
    world.sink.refuse_connections(false);
    world.run(&[&node], hms(0, 0, 15)).await;
    std::assert_matches!(&world.heard()[..], [one] if one.ends_with("firing Down/a Down/b"));

    node.fire(&["Down/c"]).await;
    world.run(&[&node], hms(0, 3, 0)).await;
    assert_eq!(world.heard(), ["90 /chat: firing Down/b Down/c"]);
}
