//! The memory budget and the other limits: who is refused, and what is always accepted.

use std::ops::Range;

use tocsin_cluster::Table as _;
use tocsin_core::alert::{AlertInput, IntakeRules};
use tocsin_core::consumer::LoadedTeams;
use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, NameRule};
use tocsin_core::quota::QuotaUsage;
use tocsin_core::silence::{RawMatcher, Silence, SilenceInput};
use tocsin_core::time;

use super::receiver::HANGING;
use super::world::{TestNode, World, epoch, hms, input};
use crate::engine::tables::silences;
use crate::engine::{AlertQuery, ApiVersion, LimitKind};
use crate::options::Options;

const CONFIG: &str = "
route: {receiver: nobody, routes: [{matchers: [alertname=Small], receiver: hook}]}
receivers: [{name: nobody}, {name: hook, webhook_configs: [url: URL/a]}]
";

fn limited(world: &World) -> Options {
    Options { alerts_max: 100, memory: "64MiB".parse().unwrap(), ..world.options() }
}

async fn start() -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node_with(limited(&world), tocsin_cluster::Options::alone()).await;
    (world, node)
}

fn runaway(numbers: Range<usize>, padding: usize) -> Vec<AlertInput> {
    numbers.map(|at| input(&format!("Runaway/{at}{}", "x".repeat(padding)), epoch())).collect()
}

/// Returns the reasons for refusals.
async fn post(node: &TestNode, alerts: Vec<AlertInput>) -> String {
    node.handle.post_alerts(ApiVersion::V2, alerts).await.invalid.concat()
}

fn stored(node: &TestNode) -> usize {
    node.shared.tables.alerts.len()
}

async fn memory_when_grouped(world: &World, node: &TestNode) -> QuotaUsage {
    world.until(&[node], |node| node.shared.tables.alerts.changed_len() == 0).await;
    node.shared.limit(LimitKind::Memory).usage
}

fn regex_silence(pattern: &str, count: usize) -> SilenceInput {
    let matcher = RawMatcher { name: "a".into(), op: MatchOp::Regex, value: pattern.into() };
    SilenceInput {
        matcher_sets: vec![vec![matcher; count]],
        ends_at: Some(time::add(epoch(), hms(2, 0, 0))),
        ..SilenceInput::default()
    }
}

async fn check_same_batch(mut alerts: Vec<AlertInput>, flag: &str) {
    let (world, node) = start().await;
    alerts.push(input("Small/a", epoch()));

    let reason = post(&node, alerts).await;
    assert!(reason.contains(flag) && reason.contains("Runaway{instance} uses"), "{reason}");

    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(world.heard(), ["30 /a: firing Small/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_small_consumer_gets_in_behind_too_many_alerts() {
    check_same_batch(runaway(0..200, 0), "--alerts.max-alerts").await;
}

#[tokio::test(start_paused = true)]
async fn a_small_consumer_gets_in_behind_too_many_bytes() {
    check_same_batch(runaway(0..60, 100_000), "--memory.limit").await;
}

#[tokio::test(start_paused = true)]
async fn resends_and_resolutions_are_accepted_at_the_limit() {
    let (_world, node) = start().await;
    post(&node, runaway(0..200, 0)).await;
    assert_eq!(post(&node, runaway(0..90, 0)).await, "");

    let resolved =
        runaway(0..200, 0).into_iter().map(|alert| AlertInput { ends_at: Some(epoch()), ..alert });
    assert_eq!(post(&node, resolved.collect()).await, "");
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()), []);
    assert_eq!(stored(&node), 90);
}

#[tokio::test(start_paused = true)]
async fn resolved_alerts_hold_their_room_until_they_expire() {
    let (_world, node) = start().await;
    post(&node, runaway(0..90, 0)).await;
    node.resolve(&["Runaway/0"]).await;
    assert_ne!(post(&node, runaway(90..91, 0)).await, "");

    let expired = input("Runaway/0", epoch()).labels.fingerprint();
    node.shared.tables.alerts.remove(&expired.0.to_be_bytes());
    assert_eq!(post(&node, runaway(90..91, 0)).await, "");
}

#[tokio::test(start_paused = true)]
async fn resends_cannot_outgrow_the_budget() {
    let (world, node) = start().await;
    post(&node, runaway(0..90, 0)).await;
    let before = memory_when_grouped(&world, &node).await;

    let annotations = Labels::from([("trace", "x".repeat(100_000))]);
    let grown = runaway(0..90, 0)
        .into_iter()
        .map(|alert| AlertInput { annotations: annotations.clone(), ..alert });
    assert_eq!(post(&node, grown.collect()).await, "");
    let used = memory_when_grouped(&world, &node).await.used;
    assert!((before.max / 2..before.max).contains(&used), "{used}");

    post(&node, runaway(0..90, 0)).await;
    assert!(memory_when_grouped(&world, &node).await.used <= before.used);
}

/// How many alerts of a runaway the smallest budget admits under this root route.
async fn capacity(route: &str) -> usize {
    // Long labels fill the budget with fewer alerts.
    const PADDING: usize = 2_000;

    let receivers = "
- {name: one, webhook_configs: [url: URL/a]}
- {name: a, webhook_configs: [url: URL/a, url: URL/b]}
- {name: b, webhook_configs: [url: URL/a, url: URL/b]}";
    let world = World::new().await;
    let route = format!("{{receiver: one, group_wait: 1h, {route}}}");
    world.configure(&format!("route: {route}\nreceivers: {receivers}"));
    let options = Options { memory: "64MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

    while post(&node, runaway(stored(&node)..stored(&node) + 100, PADDING)).await.is_empty() {
        assert!(stored(&node) < 1_000_000, "no alert is refused");
        memory_when_grouped(&world, &node).await;
    }
    stored(&node)
}

#[tokio::test(start_paused = true)]
async fn an_alert_is_charged_for_its_routes_groups_and_integrations() {
    let fan_out = "routes: [{receiver: a, continue: true}, {receiver: b}]";
    let unused_fan_out = "routes: [{receiver: a, matchers: [x=y], continue: true}]";

    let alone = capacity("group_by: ['...']").await;
    assert_eq!(capacity(&format!("group_by: ['...'], {unused_fan_out}")).await, alone);

    let fanned_out = capacity(&format!("group_by: ['...'], {fan_out}")).await;
    assert!((alone / 4..alone / 2).contains(&fanned_out), "{fanned_out} against {alone}");

    let together = capacity(&format!("group_by: [alertname], {fan_out}")).await;
    assert!(together > fanned_out * 3 / 2, "{together} against {fanned_out}");
}

#[tokio::test(start_paused = true)]
async fn one_post_cannot_outrun_the_charge_for_its_groups() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("receiver: nobody,", "receiver: hook, group_by: ['...'],"));
    let options = Options { memory: "64MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

    assert!(post(&node, runaway(0..6_000, 1_000)).await.contains("--memory.limit"));

    let usage = memory_when_grouped(&world, &node).await;
    assert!((usage.max / 2..usage.max).contains(&usage.used), "{usage:?}");
}

#[tokio::test(start_paused = true)]
async fn past_groups_leave_less_room_for_large_consumers_and_are_named() {
    let (_world, node) = start().await;
    let _key = node.shared.tables.group_keys.shared(&"x".repeat(32 << 20));
    node.shared.sweep();

    let reason = post(&node, runaway(0..2, 100_000)).await;
    assert!(
        reason.contains("--memory.limit") && reason.contains("past groups use 94%"),
        "{reason}"
    );
    assert_eq!(node.fire(&["Small/a"]).await.invalid, [""; 0]);

    // A reload that changes the teams counts the alerts anew.
    node.shared.tables.alerts.set_quotas(100, 32 << 20, LoadedTeams::default());
    assert!(post(&node, runaway(0..2, 100_000)).await.contains("past groups use 94%"));
}

#[tokio::test(start_paused = true)]
async fn a_deleted_silence_costs_nothing_once_it_is_unlisted_and_cannot_return() {
    let (world, _) = start().await;
    let node = world.member_on_disk("one", &[]).await;
    let peer = world.member_on_disk("away", &[&node]).await;

    let ends_at = Some(time::add(epoch(), hms(365 * 24, 0, 0)));
    let silence = SilenceInput { ends_at, ..regex_silence(r"web-\d+", 1) };
    let id = node.handle.set_silence(silence).await.unwrap().id;
    peer.stop().await;
    world.until_members(&[&node], |node| node.view().live == 1).await;

    world.run(&[&node], hms(0, 1, 0)).await;
    node.handle.expire_silence(&id).await.unwrap();
    let costs = |node: &TestNode| {
        let silences = &node.shared.tables.silences;
        [silences.indexed(), silences.compiled_bytes()]
    };
    world.run(&[&node], hms(119, 0, 0)).await;
    assert!(costs(&node).iter().all(|cost| *cost > 0));

    world.run(&[&node], hms(2, 0, 0)).await;
    assert_eq!(costs(&node), [0, 0]);

    node.stop().await;
    let node = world.member_on_disk("one", &[]).await;
    assert_eq!(costs(&node), [0, 0]);

    let peer = world.member_on_disk("away", &[&node]).await;
    world.until_members(&[&node, &peer], |node| costs(node) == [0, 0]).await;
    assert_eq!(peer.handle.silence(&id), None);
}

#[tokio::test(start_paused = true)]
async fn stored_alerts_load_above_the_limit_and_leave_the_reserve() {
    let (world, _) = start().await;
    let node = world.node_on_disk("one").await;
    post(&node, runaway(0..200, 0)).await;
    node.stop().await;

    let node = world.node_on_disk_with("one", limited(&world)).await;
    node.fire(&["Runaway/new", "Small/a"]).await;
    assert_eq!(stored(&node), 201);
}

#[tokio::test(start_paused = true)]
async fn records_of_peers_are_accepted_above_the_limit() {
    let (world, _) = start().await;
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    two.shared.tables.alerts.set_quotas(100, 1 << 20, Default::default());

    post(&one, runaway(0..200, 0)).await;
    world.until_members(&[&one, &two], |node| stored(node) == 200).await;
    assert!(two.shared.limit(LimitKind::Alerts).usage.is_full);
}

#[tokio::test(start_paused = true)]
async fn the_number_of_labels_is_limited_only_for_new_alerts() {
    let (_world, node) = start().await;
    let wide = |count| AlertInput {
        labels: (0..count).map(|at: usize| (format!("l{at}"), "x")).collect(),
        ..AlertInput::default()
    };
    assert_eq!(post(&node, vec![wide(1000)]).await, "");
    assert!(post(&node, vec![wide(1001)]).await.contains("1000 labels"));

    let hour = hms(1, 0, 0);
    let rules = IntakeRules {
        resolve_timeout: hour,
        names: NameRule::Utf8,
        size_max: usize::MAX,
        offset: time::Offset::default(),
    };
    let (old, _) = wide(1001).accept(&rules, epoch()).unwrap();
    node.shared.cluster.put(|writer| {
        node.shared.tables.alerts.write(writer, old.labels.fingerprint(), &old, hour);
    });
    assert_eq!(post(&node, vec![wide(1001)]).await, "");
}

#[tokio::test(start_paused = true)]
async fn large_expressions_leave_memory_for_usual_ones() {
    let (_world, node) = start().await;
    let large = || node.handle.set_silence(regex_silence("x.{1,400}", 5));

    large().await.unwrap();
    assert!(large().await.unwrap_err().to_string().contains("--memory.limit"));
    node.handle.set_silence(regex_silence(r"web-\d+", 1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_stored_silence_above_the_limits_loads_and_can_be_extended() {
    let (_world, node) = start().await;
    let id = node.silence("Down", hms(1, 0, 0)).await;
    let mut old = Silence::clone(&node.handle.silence(&id).unwrap());
    old.matcher_sets[0].0 = vec![Matcher::new("a", MatchOp::Regex, r"x\d+").unwrap(); 3000];
    node.shared.cluster.put(|writer| writer.put(silences::draft(&old, old.ends_at, false)));

    let extended = SilenceInput { id: id.clone(), ..regex_silence(r"x\d+", 3000) };
    assert_eq!(node.handle.set_silence(extended).await.unwrap().id, id);

    // The budget is used up, but wildcards need no compilation.
    assert!(node.handle.set_silence(regex_silence(r"y\d+", 1)).await.is_err());
    node.handle.set_silence(regex_silence("web-.*|db", 1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_resolved_alert_is_not_charged_for_the_group_that_it_has_left() {
    let (world, node) = start().await;
    node.fire(&["Small/a"]).await;
    let grouped = memory_when_grouped(&world, &node).await.used;
    world.run(&[&node], hms(0, 1, 0)).await;

    node.resolve(&["Small/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;

    let mut record_bytes = 0;
    node.shared.tables.alerts.scan(|alert| record_bytes += alert.size().stored_bytes());
    assert!(0 < record_bytes && record_bytes < grouped);
    let usage = memory_when_grouped(&world, &node).await;
    assert_eq!(usage.used - usage.withheld, record_bytes);
}

#[tokio::test(start_paused = true)]
async fn resolved_alerts_that_fire_again_stay_within_the_budget() {
    // Labels of this size make the alerts of all waves fit into the budget while they are resolved,
    // but not while they fire, because a firing alert also has a group.
    const PADDING: usize = 6_000;

    let world = World::new().await;
    world.configure(&CONFIG.replace("receiver: nobody,", "receiver: hook, group_by: ['...'],"));
    let options = Options { memory: "64MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    let ending = |alerts: Vec<AlertInput>, ends_at| {
        Vec::from_iter(
            alerts.into_iter().map(|alert| AlertInput { ends_at: Some(ends_at), ..alert }),
        )
    };

    for wave in 0..6 {
        let alerts = runaway(wave * 100..(wave + 1) * 100, PADDING);
        post(&node, alerts.clone()).await;
        memory_when_grouped(&world, &node).await;

        post(&node, ending(alerts, node.handle.now())).await;
        world.run(&[&node], hms(0, 2 * (u64::try_from(wave).unwrap() + 1), 0)).await;
    }

    assert!(post(&node, runaway(0..600, PADDING)).await.contains("--memory.limit"));
    let usage = memory_when_grouped(&world, &node).await;
    assert!(usage.used <= usage.max, "{usage:?}");
}

#[tokio::test(start_paused = true)]
async fn only_a_loaded_team_is_a_consumer_of_its_own() {
    let world = World::new().await;
    world.configure(CONFIG);
    let mut options = limited(&world);
    options.teams.patterns = vec![format!("{}/*.team", world.dir.path().display())];
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    let of_team = |team: &str, numbers: Range<usize>| {
        let labels = |pod: usize| {
            [("alertname", "Shared"), ("pod", &pod.to_string()), ("team", team)].into()
        };
        Vec::from_iter(
            numbers.map(|pod| AlertInput { labels: labels(pod), ..input("Any/a", epoch()) }),
        )
    };

    assert_ne!(post(&node, of_team("web", 0..200)).await, "");
    assert_ne!(post(&node, of_team("db", 0..1)).await, "");

    let team = "route: {receiver: r}\nreceivers: [{name: r}]";
    std::fs::write(world.dir.path().join("db.team"), team).unwrap();
    node.handle.reload().await.unwrap();

    assert_eq!(post(&node, of_team("db", 0..1)).await, "");
    assert_ne!(post(&node, of_team("other", 0..1)).await, "");
}

#[tokio::test(start_paused = true)]
async fn hanging_services_fill_the_memory_for_attempts_and_delay_no_other_team() {
    let hanging = Vec::from_iter((0..10).map(|at| format!("url: 'http://{HANGING}/{at}'")));
    let config = format!(
        "
route: {{receiver: hanging, group_by: ['...'], routes: [{{matchers: [alertname=Small], receiver: hook}}]}}
receivers:
  - {{name: hanging, webhook_configs: [{}]}}
  - {{name: hook, webhook_configs: [url: URL/a]}}
",
        hanging.join(", ")
    );
    let world = World::new().await;
    world.configure(&config);
    let options = Options { memory: "102MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

    assert_eq!(post(&node, runaway(0..100, 0)).await, "");
    world.run(&[&node], hms(0, 1, 0)).await;
    let attempts = node.count(r#"alertmanager_notifications_total{integration="webhook"}"#);
    std::assert_matches!(attempts, Some(300..400));

    let small = Vec::from_iter((0..20).map(|at| format!("Small/{at}")));
    node.fire(&Vec::from_iter(small.iter().map(String::as_str))).await;
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(world.heard().iter().filter(|line| line.starts_with("90 /a")).count(), 20);
}

#[tokio::test(start_paused = true)]
async fn hanging_services_that_fill_the_reserve_too_delay_no_other_team() {
    let hanging = Vec::from_iter((0..400).map(|at| format!("url: 'http://{HANGING}/{at}'")));
    let config = format!(
        "
route:
  receiver: hanging
  routes: [{{matchers: [alertname=Small], receiver: hook}}]
receivers:
  - {{name: hanging, webhook_configs: [{}]}}
  - {{name: hook, webhook_configs: [url: URL/a]}}
",
        hanging.join(", ")
    );
    let world = World::new().await;
    world.configure(&config);
    let options = Options { memory: "102MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

    assert_eq!(post(&node, runaway(0..40, 0)).await, "");
    world.run(&[&node], hms(0, 1, 0)).await;
    node.fire(&["Small/a"]).await;
    world.run(&[&node], hms(0, 0, 30)).await;

    assert_eq!(world.heard(), ["90 /a: firing Small/a"]);
}

/// The webhooks' bodies fill the share, so a large page needs the turn that may exceed it.
#[tokio::test(start_paused = true)]
async fn the_successors_of_hanging_requests_take_no_turn_from_a_large_page() {
    const TEAMS: usize = 8;
    let group = |name: &str| {
        let text = Labels::from([("description", "x".repeat(12_000))]);
        let alert = |at| AlertInput {
            annotations: text.clone(),
            ..input(&format!("{name}/{at}"), epoch())
        };
        Vec::from_iter((0..30).map(alert))
    };
    let routes = (0..TEAMS).map(|at| format!("{{matchers: [alertname=T{at}], receiver: t{at}}}"));
    let hooks = ["a", "b", "c"].map(|path| format!("url: 'http://{HANGING}/{path}'")).join(", ");
    let receivers = (0..TEAMS).map(|at| format!("{{name: t{at}, webhook_configs: [{hooks}]}}"));
    let config = format!(
        "route: {{receiver: pager, group_wait: 1s, routes: [{}]}}\n\
         receivers: [{{name: pager, webhook_configs: [url: URL/a]}}, {}]",
        Vec::from_iter(routes).join(", "),
        Vec::from_iter(receivers).join(", "),
    );

    let world = World::new().await;
    world.configure(&config);
    let options = Options { memory: "64MiB".parse().unwrap(), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    for team in 0..TEAMS {
        assert_eq!(post(&node, group(&format!("T{team}"))).await, "");
    }
    world.run_by_seconds(&[&node], 90).await;

    world.configure(&config.replace("group_wait: 1s", "group_wait: 1s, repeat_interval: 5h"));
    node.handle.reload().await.unwrap();
    assert_eq!(post(&node, group("HostDown")).await, "");
    world.run_by_seconds(&[&node], 10).await;

    assert_eq!(world.sink.take().len(), 1);
}

/// Each team's message is large, and together they would fill the share while they are rendered.
#[tokio::test(start_paused = true)]
async fn hanging_requests_for_large_groups_delay_no_large_page() {
    const TEAMS: usize = 30;
    let hanging = format!("'http://{HANGING}/'");
    let group = |name: &str| {
        let text = Labels::from([("description", "x".repeat(4_000))]);
        let alert = |at| AlertInput {
            annotations: text.clone(),
            ..input(&format!("{name}/{at}"), epoch())
        };
        Vec::from_iter((0..30).map(alert))
    };

    for integration in [
        format!("slack_configs: [{{api_url: {hanging}, channel: a}}]"),
        format!("webhook_configs: [url: {hanging}]"),
        format!("jira_configs: [{{api_url: {hanging}, project: A, issue_type: Bug}}]"),
    ] {
        let routes =
            (0..TEAMS).map(|at| format!("{{matchers: [alertname=T{at}], receiver: t{at}}}"));
        let receivers = (0..TEAMS).map(|at| format!("{{name: t{at}, {integration}}}"));
        let world = World::new().await;
        world.configure(&format!(
            "route: {{receiver: pager, routes: [{}]}}\n\
             receivers: [{{name: pager, webhook_configs: [url: URL/a]}}, {}]",
            Vec::from_iter(routes).join(", "),
            Vec::from_iter(receivers).join(", "),
        ));
        let options = Options { memory: "102MiB".parse().unwrap(), ..world.options() };
        let node = world.node_with(options, tocsin_cluster::Options::alone()).await;

        for team in 0..TEAMS {
            assert_eq!(post(&node, group(&format!("T{team}"))).await, "");
        }
        world.run(&[&node], hms(0, 0, 2)).await;
        assert_eq!(post(&node, group("HostDown")).await, "");
        world.run(&[&node], hms(0, 0, 31)).await;

        let seconds = Vec::from_iter(world.sink.take().iter().map(|heard| heard.second));
        assert_eq!(seconds, [32], "{integration}");
    }
}
