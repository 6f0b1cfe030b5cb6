//! Senders whose posts need more than their times to be understood: Grafana, a slow clock, a
//! backdated start, and Prometheus just after a migration.

use tocsin_core::sender::Sender;

use super::outages::acknowledge;
use super::world::{TestNode, World, hms, post_from};

const CONFIG: &str = "
route: {receiver: pager, group_by: [alertname], group_interval: 1m, repeat_interval: 1d}
inhibit_rules: [{source_matchers: [alertname=Cause], target_matchers: [alertname=Symptom]}]
receivers: [{name: pager, webhook_configs: [url: URL/a]}]
";
const HOUR: i64 = 3600;

async fn start() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    (world, node)
}

#[tokio::test(start_paused = true)]
async fn an_alert_of_grafana_fires_until_a_repeat_is_missed_and_its_test_alert_does_not() {
    let (world, node) = start().await;
    post_from(&node, Sender::Grafana, "Down", -1, None).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    post_from(&node, Sender::Grafana, "TestAlert", 9, None).await;
    world.run(&[&node], hms(4, 4, 50)).await;
    post_from(&node, Sender::Grafana, "Down", -1, None).await;
    world.run(&[&node], hms(5, 0, 0)).await;

    let expected = [
        "30 /a: firing Down",
        "40 /a: firing TestAlert",
        "340 /a: resolved TestAlert!",
        "30030 /a: resolved Down!",
    ];
    assert_eq!(world.heard(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_later_start_from_grafana_opens_a_new_incident_unless_another_alert_fires() {
    let alone = ["3630 /a: resolved Down/a!", "3630 /a: firing Down/a"];
    let beside_another = ["3630 /a: firing Down/a Down/b"];

    for (alerts, expected) in
        [(&["Down/a"][..], &alone[..]), (&["Down/a", "Down/b"], &beside_another)]
    {
        let (world, node) = start().await;
        for alert in alerts {
            post_from(&node, Sender::Grafana, alert, -1, None).await;
        }
        world.run(&[&node], hms(1, 0, 0)).await;
        world.heard();

        post_from(&node, Sender::Grafana, "Down/a", HOUR - 30, None).await;
        world.run(&[&node], hms(0, 10, 0)).await;
        assert_eq!(world.heard(), expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_evaluator_with_a_slow_clock_fires_and_its_resolution_counts_at_once() {
    let (world, node) = start().await;
    for minute in 0..10 {
        let its_now = 60 * minute - 360;
        for _copy in 0..3 {
            post_from(&node, Sender::Evaluator, "Slow", -360, Some(its_now + 240)).await;
        }
        post_from(&node, Sender::Script, "Script", -360, Some(its_now + 240)).await;
        post_from(&node, Sender::Evaluator, "Present", -360, Some(60 * minute)).await;
        world.run_by_seconds(&[&node], 60).await;
    }
    assert_eq!(world.heard(), ["120 /a: firing Slow"]);

    world.run_by_seconds(&[&node], 10).await;
    for _ in 0..5 {
        post_from(&node, Sender::Evaluator, "Slow", -360, Some(250)).await;
        world.run_by_seconds(&[&node], 60).await;
    }
    assert_eq!(world.heard(), ["660 /a: resolved Slow!"]);
}

#[tokio::test(start_paused = true)]
async fn replicas_with_different_starts_fire_only_if_their_ends_keep_advancing() {
    let (world, node) = start().await;
    world.run(&[&node], hms(0, 10, 0)).await;

    for minute in 0..10 {
        for (start, end) in [(500, 515), (515, 530)] {
            post_from(&node, Sender::Evaluator, "Blip", start, Some(end)).await;
        }
        for start in [240, 255] {
            post_from(&node, Sender::Evaluator, "Slow", start, Some(start + 240 + 60 * minute))
                .await;
        }
        world.run_by_seconds(&[&node], 60).await;
    }

    assert_eq!(world.heard(), ["660 /a: firing Slow"]);
}

#[tokio::test(start_paused = true)]
async fn a_later_start_from_grafana_opens_a_new_incident_after_an_acknowledgement() {
    let (world, node) = start().await;
    post_from(&node, Sender::Grafana, "Down/a", -1, None).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    acknowledge(&node, &["Down", "a"]).await;
    world.run(&[&node], hms(0, 59, 0)).await;
    world.heard();

    post_from(&node, Sender::Grafana, "Down/a", HOUR - 30, None).await;
    world.run(&[&node], hms(0, 10, 0)).await;

    assert_eq!(world.heard(), ["3630 /a: resolved Down/a!", "3630 /a: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn an_escalation_waits_from_the_arrival_of_a_backdated_alert() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("group_interval: 1m", "group_wait: 15m"));
    let mut options = world.options();
    options.notify_escalation_receivers = vec!["pager".into()];
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

    post_from(&node, Sender::Script, "Down", -2400, Some(HOUR)).await;
    world.run(&[&node], hms(0, 20, 0)).await;
    assert_eq!(world.heard(), ["900 /a: firing Down"]);
}

/// At second 100, a node starts with nothing but the files of a predecessor that has notified these
/// alerts.
async fn migrate(notified: &[&str]) -> (World, TestNode) {
    let (world, predecessor) = start().await;
    for alert in notified {
        post_from(&predecessor, Sender::Evaluator, alert, 0, Some(HOUR)).await;
    }
    world.run(&[&predecessor], hms(0, 1, 40)).await;
    predecessor.stop().await;
    world.heard();

    let node = world.node().await;
    (world, node)
}

#[tokio::test(start_paused = true)]
async fn after_a_migration_only_earlier_alerts_wait_and_none_is_lost() {
    let (world, node) = migrate(&["Cause"]).await;
    for (alert, start) in [("Symptom", 50), ("Earlier", 60), ("Short", 60), ("New", 100)] {
        post_from(&node, Sender::Evaluator, alert, start, Some(HOUR)).await;
    }
    world.run_by_seconds(&[&node], 50).await;
    post_from(&node, Sender::Evaluator, "Cause", 0, Some(HOUR)).await;
    post_from(&node, Sender::Evaluator, "Short", 60, Some(150)).await;
    world.run_by_seconds(&[&node], 300).await;

    let mut heard = world.heard();
    heard.sort();
    let expected = [
        "130 /a: firing New",
        "220 /a: firing Earlier",
        "220 /a: firing Short",
        "220 /a: resolved Short!",
    ];
    assert_eq!(heard, expected);
}

#[tokio::test(start_paused = true)]
async fn an_imported_incident_stays_open_until_its_alerts_are_resent_or_the_wait_ends() {
    for (is_resent, expected) in
        [(true, "/a: firing Down/a! Down/b"), (false, "220 /a: resolved Down/a!")]
    {
        let (world, node) = migrate(&["Down/a", "Down/b"]).await;
        post_from(&node, Sender::Evaluator, "Down/a", 0, Some(99)).await;
        world.run_by_seconds(&[&node], 55).await;
        assert_eq!(world.heard(), [""; 0]);

        if is_resent {
            post_from(&node, Sender::Evaluator, "Down/b", 0, Some(HOUR)).await;
        }
        world.run_by_seconds(&[&node], 300).await;
        let heard = world.heard();
        std::assert_matches!(&heard[..], [one] if one.ends_with(expected));
    }
}

#[tokio::test(start_paused = true)]
async fn a_restart_soon_after_the_first_start_is_no_migration() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node_on_disk("one").await;
    post_from(&node, Sender::Evaluator, "Down", 0, Some(HOUR)).await;
    world.run_by_seconds(&[&node], 40).await;

    // The node's file `nflog` then has an entry under a new key, which the next start imports.
    world.configure(&CONFIG.replace("[url: URL/a]", "[url: URL/b, url: URL/a]"));
    node.handle.reload().await.unwrap();
    world.run_by_seconds(&[&node], 10).await;
    post_from(&node, Sender::Evaluator, "Earlier", 50, Some(HOUR)).await;
    world.run_by_seconds(&[&node], 10).await;
    node.stop().await;
    world.heard();

    let node = world.node_on_disk("one").await;
    world.run_by_seconds(&[&node], 30).await;

    let mut heard = world.heard();
    heard.sort();
    assert_eq!(heard, ["80 /a: firing Earlier", "80 /b: firing Earlier"]);
}

#[tokio::test(start_paused = true)]
async fn a_blind_replica_ends_nothing_twice_even_if_its_posts_race_those_of_the_other() {
    for blind_is_first in [false, true] {
        let world = World::new().await;
        world.configure(CONFIG);
        let one = world.member("one", &[]).await;
        let two = world.member("two", &[&one]).await;
        post_from(&one, Sender::Evaluator, "Down", 0, Some(240)).await;
        world.run(&[&one, &two], hms(0, 0, 45)).await;

        for round in 0..8 {
            let mut ends = [45, 45 + 240 + 60 * round];
            ends.rotate_left(usize::from(!blind_is_first));
            let post = |node, end| post_from(node, Sender::Evaluator, "Down", 0, Some(end));

            tokio::join!(post(&one, ends[0]), post(&two, ends[1]));
            world.run(&[&one, &two], hms(0, 1, 0)).await;
            if round == 2 {
                world.heard();
            }
        }
        assert_eq!(world.heard(), [""; 0], "{blind_is_first}");

        post_from(&two, Sender::Evaluator, "Down", 0, Some(525)).await;
        world.run(&[&one, &two], hms(0, 1, 0)).await;
        assert_eq!(world.sink.take()[0].text(), "resolved Down!");
    }
}

/// The flushes are at 30, 330 and 630. vmalert dates the second outage 80 s back.
#[tokio::test(start_paused = true)]
async fn a_short_outage_whose_end_is_dated_before_its_first_post_is_listed_once() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("group_interval: 1m", "group_interval: 5m"));
    let node = world.node().await;
    post_from(&node, Sender::Evaluator, "Down/a", 0, Some(HOUR)).await;

    world.run(&[&node], hms(0, 3, 0)).await;
    post_from(&node, Sender::Evaluator, "Down/b", 100, Some(420)).await;
    for _ in 0..10 {
        world.run(&[&node], hms(0, 1, 0)).await;
        post_from(&node, Sender::Evaluator, "Down/b", 100, Some(160)).await;
    }

    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: firing Down/a Down/b!"]);
}

#[tokio::test(start_paused = true)]
async fn an_acknowledged_alert_that_expires_and_returns_pages_after_15_minutes() {
    for (expired_seconds, expected) in [(600, &["/a: firing Down/a"][..]), (20, &[])] {
        let (world, node) = start().await;
        post_from(&node, Sender::Script, "Down/a", 0, Some(300)).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        acknowledge(&node, &["Down", "a"]).await;

        world.run(&[&node], hms(0, 4, expired_seconds)).await;
        let start = 300 + i64::try_from(expired_seconds).unwrap();
        post_from(&node, Sender::Script, "Down/a", start, Some(5 * HOUR)).await;
        world.heard();

        world.run(&[&node], hms(0, 14, 50)).await;
        assert_eq!(world.heard(), [""; 0]);
        post_from(&node, Sender::Script, "Down/a", start, Some(5 * HOUR)).await;
        world.run(&[&node], hms(0, 0, 20)).await;
        post_from(&node, Sender::Script, "Down/a", start, Some(5 * HOUR)).await;
        world.run(&[&node], hms(0, 1, 0)).await;

        let heard = world.heard();
        let texts = heard.iter().filter_map(|line| Some(line.split_once(' ')?.1));
        assert_eq!(Vec::from_iter(texts), expected);
    }
}
