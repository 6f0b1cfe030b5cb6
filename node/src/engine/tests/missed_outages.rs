//! Outages that arrive only as a resolution: which are caught up, and which stay quiet.

use tocsin_core::alert::AlertInput;
use tocsin_core::sender::Sender;

use super::world::{TestNode, World, at, hms, input, input_from, post_from};
use crate::engine::ApiVersion;
use crate::options::Options;

const CONFIG: &str = "
route:
  receiver: pager
  group_by: [alertname]
  routes:
    - {matchers: [alertname=Night], mute_time_intervals: [always]}
    - {matchers: [alertname=Escalating], continue: true}
    - {matchers: [alertname=Escalating], receiver: lead, group_wait: 1m}
time_intervals: [{name: always, time_intervals: [{}]}]
inhibit_rules: [{source_matchers: [alertname=Cause], target_matchers: [alertname=Symptom]}]
receivers:
  - {name: pager, webhook_configs: [url: URL/pager]}
  - {name: lead, webhook_configs: [url: URL/lead]}
";

/// A node that has run since second 0. It is now second 600.
async fn start(change: impl FnOnce(&mut Options)) -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let mut options = world.options();
    options.notify_escalation_receivers = vec!["lead".into()];
    change(&mut options);

    let node = world.node_on_disk_with("one", options).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    (world, node)
}

/// Posts each alert with its start and end as Prometheus does, and lets a minute pass.
async fn minute(world: &World, node: &TestNode, alerts: &[(&str, i64, i64)]) {
    for (name, start, end) in alerts {
        post_from(node, Sender::Evaluator, name, *start, Some(*end)).await;
    }
    world.run_by_seconds(&[node], 60).await;
}

async fn five_minutes(world: &World, node: &TestNode, alerts: &[(&str, i64, i64)]) {
    for _ in 0..5 {
        minute(world, node, alerts).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_resent_resolution_is_caught_up_once_and_the_history_says_so() {
    let (world, node) = start(|_| {}).await;
    five_minutes(&world, &node, &[("Down/a", 500, 545)]).await;
    assert_eq!(world.heard(), ["661 /pager: firing Down/a", "661 /pager: resolved Down/a!"]);

    let alert = input("Down/a", at(0)).labels.fingerprint();
    let stored = node.shared.tables.timelines.of(alert).remove(0);
    let lines = Vec::from_iter(stored.timeline.lines("pager").map(|line| line.to_string()));
    assert_eq!(lines[..2], ["fired", "ended; the outage arrived only after its end"]);
    assert!(stored.timeline.notifications().any(|(_, one)| one.notified().is_some()));

    node.kill().await;
    let node = world.node_on_disk("one").await;
    five_minutes(&world, &node, &[("Down/a", 500, 545)]).await;
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_firing_post_that_arrives_after_the_end_hides_no_outage() {
    let (world, node) = start(|_| {}).await;
    minute(&world, &node, &[("Down/lasting", 600, 9000)]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    minute(&world, &node, &[("Down/late", 900, 1140), ("Down/late", 900, 940)]).await;
    five_minutes(&world, &node, &[("Down/late", 900, 940)]).await;
    assert!(world.heard().contains(&"1230 /pager: firing Down/lasting Down/late".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_has_arrived_under_its_own_labels_does_not_count_as_relabelled() {
    let (world, node) = start(|_| {}).await;
    for end in [840, 610] {
        for name in ["Down/a", "Down/b"] {
            post_from(&node, Sender::Evaluator, name, 600, Some(end)).await;
        }
        world.run(&[&node], hms(0, 0, 10)).await;
    }
    world.run(&[&node], hms(0, 1, 40)).await;

    // The other replica's posts have waited in its queue, and arrive together.
    let queued = [900, 700].map(|end| input_from(Sender::Evaluator, "Down/a", 600, Some(end)));
    node.handle.post_alerts(ApiVersion::V2, queued.into()).await;
    minute(&world, &node, &[]).await;
    five_minutes(&world, &node, &[("Down/a", 600, 700)]).await;

    assert_eq!(world.heard(), ["721 /pager: firing Down/a", "721 /pager: resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn copies_of_one_post_and_the_resolutions_of_scripts_are_quiet() {
    let (world, node) = start(|_| {}).await;
    minute(&world, &node, &[("Copied", 500, 545); 3]).await;

    for _ in 0..3 {
        post_from(&node, Sender::Script, "Backup", 500, Some(545)).await;
        minute(&world, &node, &[]).await;
    }
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn what_would_not_have_been_notified_is_quiet() {
    let (world, node) = start(|options| options.notify_max_delay = hms(0, 8, 0)).await;
    node.silence("Silenced", hms(0, 1, 40)).await;
    world.run(&[&node], hms(0, 2, 0)).await;

    let outages = [
        ("Blip", 650, 679),
        ("Silenced", 610, 710),
        ("Night", 600, 700),
        ("Ancient", 100, 200),
        ("BeforeTheStart", -1, 700),
    ];
    five_minutes(&world, &node, &outages).await;
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_that_outlasts_its_silence_by_the_wait_is_caught_up() {
    let (world, node) = start(|_| {}).await;
    node.silence("Down", hms(0, 1, 0)).await;
    world.run(&[&node], hms(0, 2, 0)).await;

    five_minutes(&world, &node, &[("Down", 610, 700)]).await;
    assert_eq!(world.heard(), ["781 /pager: firing Down", "781 /pager: resolved Down!"]);
}

#[tokio::test(start_paused = true)]
async fn a_target_waits_for_a_source_which_counts_from_its_start_to_its_end() {
    for (source, is_paged) in [((490, 560), false), ((400, 499), true), ((546, 2000), true)] {
        let (world, node) = start(|_| {}).await;
        let symptom = ("Symptom", 500, 545);
        minute(&world, &node, &[symptom]).await;
        post_from(&node, Sender::Evaluator, "Symptom", 500, Some(545)).await;
        world.run_by_seconds(&[&node], 25).await;
        five_minutes(&world, &node, &[("Cause", source.0, source.1), symptom]).await;

        let mut heard = world.heard();
        heard.retain(|line| line.contains("Symptom"));
        let catch_up = ["690 /pager: firing Symptom", "690 /pager: resolved Symptom!"];
        assert_eq!(heard, catch_up[..if is_paged { 2 } else { 0 }], "{source:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_fires_again_before_the_verdict_has_still_inhibited() {
    let (world, node) = start(|_| {}).await;
    let symptom = ("Symptom", 500, 545);

    minute(&world, &node, &[("Cause", 490, 560), symptom]).await;
    five_minutes(&world, &node, &[("Cause", 650, 2000), symptom]).await;

    let heard = world.heard();
    assert!(heard.iter().all(|line| line.contains("Cause")) && !heard.is_empty(), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn a_known_episode_is_not_caught_up_from_another_replica_or_under_other_labels() {
    let (world, node) = start(|_| {}).await;
    minute(&world, &node, &[("Down/a", 600, 840)]).await;
    five_minutes(&world, &node, &[("Down/a", 600, 650), ("Down/a", 615, 655)]).await;
    five_minutes(&world, &node, &[("Down/relabelled", 600, 650)]).await;

    assert_eq!(world.heard(), ["630 /pager: firing Down/a", "930 /pager: resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn a_lasting_alert_with_the_same_start_hides_no_outage_that_was_missed_with_it() {
    let (world, node) = start(|_| {}).await;
    five_minutes(&world, &node, &[("Down/lasting", 500, 2000), ("Down/short", 500, 545)]).await;
    minute(&world, &node, &[]).await;

    assert!(world.heard().contains(&"900 /pager: firing Down/lasting Down/short".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn two_replicas_with_different_times_cause_one_catch_up() {
    let (world, node) = start(|_| {}).await;
    five_minutes(&world, &node, &[("Down", 500, 560), ("Down", 530, 545)]).await;

    assert_eq!(world.heard(), ["661 /pager: firing Down", "661 /pager: resolved Down!"]);
}

#[tokio::test(start_paused = true)]
async fn the_resend_of_either_replica_counts() {
    let replicas = [("Down", 500, 545), ("Down", 505, 550)];

    for resent in replicas {
        let (world, node) = start(|_| {}).await;
        minute(&world, &node, &replicas).await;
        minute(&world, &node, &[resent]).await;

        assert_eq!(world.heard().len(), 2, "{resent:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn in_a_notified_group_only_an_outage_across_a_flush_is_caught_up() {
    let (world, node) = start(|_| {}).await;
    minute(&world, &node, &[("Down/lasting", 600, 9000)]).await;
    world.run(&[&node], hms(0, 5, 0)).await;

    // The group flushes at seconds 630 and 930.
    five_minutes(&world, &node, &[("Down/between", 700, 800), ("Down/across", 900, 940)]).await;
    let mut firing = world.heard();
    firing.retain(|line| !line.contains('!'));
    assert_eq!(
        firing,
        ["630 /pager: firing Down/lasting", "1230 /pager: firing Down/across Down/lasting"]
    );
}

#[tokio::test(start_paused = true)]
async fn a_missed_outage_does_not_escalate() {
    let (world, node) = start(|_| {}).await;
    five_minutes(&world, &node, &[("Escalating", 100, 545)]).await;

    let heard = world.heard();
    assert_eq!(heard, ["661 /pager: firing Escalating", "661 /pager: resolved Escalating!"]);
}

#[tokio::test(start_paused = true)]
async fn a_refused_alert_is_not_caught_up() {
    let (world, node) = start(|options| options.alerts_per_alertname_limit = 1).await;
    minute(&world, &node, &[("Storm/a", 590, 640), ("Storm/refused", 600, 840)]).await;
    world.heard();

    five_minutes(&world, &node, &[("Storm/refused", 600, 650), ("Other", 600, 650)]).await;
    let mut heard = world.heard();
    heard.retain(|line| line.contains("firing"));
    assert_eq!(heard, ["721 /pager: firing Other"]);
}

#[tokio::test(start_paused = true)]
async fn a_restart_keeps_the_milestone_and_a_restore_moves_it() {
    for is_restored in [false, true] {
        let (world, node) = start(|_| {}).await;
        node.stop().await;
        if is_restored {
            let mark = crate::backup::restore_mark(world.dir.path());
            std::fs::create_dir_all(mark.parent().unwrap()).unwrap();
            std::fs::write(mark, "").unwrap();
        }

        let node = world.node_on_disk("one").await;
        five_minutes(&world, &node, &[("Down", 500, 545)]).await;
        assert_eq!(world.heard().len(), if is_restored { 0 } else { 2 });
    }
}

#[tokio::test(start_paused = true)]
async fn the_two_posts_may_reach_different_nodes_one_of_which_has_just_joined() {
    let world = World::new().await;
    world.configure(CONFIG);
    let one = world.member("one", &[]).await;
    world.run_by_seconds(&[&one], 60).await;
    let two = world.member("two", &[&one]).await;

    let resolution =
        AlertInput { ends_at: Some(at(50)), sender: Sender::Evaluator, ..input("Down", at(10)) };
    for node in [&one, &two, &one, &two] {
        node.handle.post_alerts(ApiVersion::V2, vec![resolution.clone()]).await;
        world.run_by_seconds(&[&one, &two], 30).await;
    }

    let texts = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
    assert_eq!(texts, ["firing Down", "resolved Down!"]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_whose_first_post_was_late_pages_at_the_flush_if_it_has_outlasted_the_wait() {
    for (name, end, expected) in [
        ("Down", 632, &["642 /pager: firing Down", "642 /pager: resolved Down!"][..]),
        ("Down", 631, &[]),
        ("Night", 632, &[]),
        ("Down", 643, &["642 /pager: firing Down"]),
    ] {
        let (world, node) = start(|_| {}).await;
        world.run_by_seconds(&[&node], 12).await;
        post_from(&node, Sender::Evaluator, name, 600, Some(840)).await;
        world.run_by_seconds(&[&node], u32::try_from(end - 612).unwrap()).await;

        for _ in 0..3 {
            minute(&world, &node, &[(name, 600, end)]).await;
        }
        assert_eq!(world.heard(), expected, "{name} {end}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_outage_that_a_flush_has_found_inhibited_stays_quiet() {
    let (world, node) = start(|_| {}).await;
    world.run_by_seconds(&[&node], 12).await;
    post_from(&node, Sender::Evaluator, "Symptom", 600, Some(840)).await;
    world.run_by_seconds(&[&node], 25).await;
    minute(&world, &node, &[("Cause", 637, 877)]).await;

    five_minutes(&world, &node, &[("Cause", 637, 697), ("Symptom", 600, 697)]).await;
    let heard = world.heard();
    assert!(heard.iter().all(|line| line.contains("Cause")) && !heard.is_empty(), "{heard:?}");
}

/// Posts an alert from each of these servers.
async fn post_by(node: &TestNode, servers: &[&str], alert: &str, end: i64) {
    let by_server = |server| AlertInput {
        generator_url: format!("http://{server}:9090/graph?g0.expr=up").into(),
        ..input_from(Sender::Evaluator, alert, 600, Some(end))
    };

    node.handle.post_alerts(ApiVersion::V2, servers.iter().map(by_server).collect()).await;
}

#[tokio::test(start_paused = true)]
async fn an_equal_start_shows_a_relabelling_only_among_replicas() {
    for (server, is_paged) in [("near-0", false), ("near-1", false), ("far", true)] {
        let (world, node) = start(|_| {}).await;
        for end in [840, 660] {
            post_by(&node, &["near-0", "near-1"], "Down/near", end).await;
            minute(&world, &node, &[]).await;
        }
        world.run(&[&node], hms(0, 5, 0)).await;
        world.heard();

        for _ in 0..3 {
            post_by(&node, &[server], "Down/other", 660).await;
            minute(&world, &node, &[]).await;
        }
        assert_eq!(!world.heard().is_empty(), is_paged, "{server}");
    }
}
