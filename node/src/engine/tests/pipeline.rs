//! One node: what it notifies, and when.

use std::sync::Arc;

use super::receiver::HANGING;
use super::world::{TestNode, World, epoch, hms, input};
use crate::access::Actor;
use crate::engine::reload::this_node;
use crate::engine::{AlertQuery, ApiVersion, GroupQuery, SilenceError};
use crate::options::Options;
use tocsin_core::alert::AlertInput;
use tocsin_core::mute::Suppression;
use tocsin_core::time;
use tocsin_go::regex::Regex;

const PLAIN: &str = r#"
route:
  receiver: hook
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 4h
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
"#;

#[tokio::test(start_paused = true)]
async fn a_new_group_waits_for_more_alerts() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 20)).await;
    node.fire(&["Down/b", "Up"]).await;
    world.run(&[&node], hms(0, 0, 9)).await;
    assert_eq!(world.heard(), [""; 0]);
    world.run(&[&node], hms(0, 0, 2)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a Down/b"]);
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!(world.heard(), ["50 /a: firing Up"]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_joins_later_is_notified_at_the_next_interval() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 20, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: firing Down/a Down/b"]);
}

/// The entry is later than its tick, and the comparison is strict.
#[tokio::test(start_paused = true)]
async fn a_repeat_comes_one_interval_later_than_it_seems() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(8, 30, 0)).await;
    let expected = [30, 14_730, 29_430].map(|second| format!("{second} /a: firing Down/a"));
    assert_eq!(world.heard(), expected);
}

#[tokio::test(start_paused = true)]
async fn a_resolved_alert_is_notified_once_and_leaves() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    node.resolve(&["Down/b"]).await;
    world.run(&[&node], hms(1, 0, 0)).await;
    assert_eq!(
        world.heard(),
        [
            "30 /a: firing Down/a Down/b",
            // Both are listed, the group still fires.
            "330 /a: firing Down/a! Down/b",
            "630 /a: resolved Down/b!",
        ]
    );
    assert!(node.shared.dispatch.read(|groups| groups.is_empty()));
}

/// Only the alert that makes the group counts.
#[tokio::test(start_paused = true)]
async fn an_old_alert_makes_its_group_due_at_once() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    let old = time::sub(epoch(), hms(1, 0, 0));
    node.handle.post_alerts(ApiVersion::V2, vec![input("Down/a", old)]).await;
    world.run(&[&node], hms(0, 0, 1)).await;
    node.handle.post_alerts(ApiVersion::V2, vec![input("Down/b", old)]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["0 /a: firing Down/a", "30 /a: firing Down/a Down/b"]);
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_silenced_alert_closes_its_incident() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(1, 0, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(3, 0, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn a_silence_mutes_until_it_ends() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    let id = node.silence("Down", hms(0, 6, 0)).await;
    node.fire(&["Down/a", "Up/a"]).await;
    world.run(&[&node], hms(0, 5, 40)).await;
    assert_eq!(world.heard(), ["30 /a: firing Up/a"]);
    let mut silenced = Vec::new();
    let alerts = node.handle.find_alerts(&AlertQuery::default());
    node.handle.each_alert(&alerts, |view| silenced.extend(view.silenced_by.to_vec()));
    assert_eq!(silenced, [id]);
    let active = AlertQuery { silenced: false, ..AlertQuery::default() };
    assert_eq!(node.handle.find_alerts(&active).len(), 1);
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["390 /a: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_tried_again_at_the_next_interval() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    world.sink.answer([400]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["330 /a: firing Down/a"]);
    let count = |name: &str| node.count(&format!("alertmanager_{name}{{integration=\"webhook\"}}"));
    assert_eq!(count("notifications_total"), Some(2));
    assert_eq!(count("notification_requests_total"), Some(2));
    assert_eq!(count("notification_requests_failed_total"), Some(1));
    let failed =
        "alertmanager_notifications_failed_total{integration=\"webhook\",reason=\"clientError\"}";
    assert_eq!(node.count(failed), Some(1));
    assert_eq!(node.handle.notifications("hook"), [2, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_is_down_is_tried_until_it_is_up() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    world.sink.answer([503, 503, 503]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 4, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
}

/// The first request may have arrived all the same: who has heard of an alert must hear of its end.
#[tokio::test(start_paused = true)]
async fn changes_since_an_unconfirmed_attempt_are_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    world.sink.answer([504; 3]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 31)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 4, 0)).await;
    let heard = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
    assert_eq!(heard, ["firing Down/a", "resolved Down/a!"]);
}

/// The receiver may have got the first message, and waits for the end.
#[tokio::test(start_paused = true)]
async fn an_end_after_an_unconfirmed_attempt_and_a_restart_is_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("unclear").await;
    world.sink.answer([504; 9]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 32)).await;
    node.resolve(&["Down/a"]).await;
    node.stop().await;
    let node = world.node_on_disk("unclear").await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = Vec::from_iter(world.sink.take().iter().map(|heard| heard.text()));
    assert_eq!(heard, ["firing Down/a", "resolved Down/a!"]);
}

/// Its end may have arrived, and the node that knows so ends.
#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_again_after_an_unconfirmed_attempt_and_a_restart_is_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("unclear").await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 4, 20)).await;
    world.heard();
    world.sink.answer([504; 9]);
    world.run(&[&node], hms(0, 0, 12)).await;
    node.fire(&["Down/a"]).await;
    node.stop().await;
    let node = world.node_on_disk("unclear").await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].ends_with(" /a: firing Down/a"), "{heard:?}");
}

/// Its end may have arrived.
#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_again_after_an_unconfirmed_attempt_is_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 4, 20)).await;
    world.heard();
    world.sink.answer([504]);
    world.run(&[&node], hms(0, 0, 10)).await;
    assert!(!node.shared.tasks.is_empty(), "still under way");
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].ends_with(" /a: firing Down/a"), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn one_group_tries_for_all_while_nobody_takes_connections() {
    let world = World::new().await;
    world.sink.refuse_connections(true);
    world.configure(PLAIN);
    let node = world.node().await;
    let alerts: Vec<String> = (0..20).map(|n| format!("Down{n}")).collect();
    node.fire(&alerts.iter().map(String::as_str).collect::<Vec<_>>()).await;
    world.run(&[&node], hms(0, 0, 40)).await;
    let requests = "alertmanager_notification_requests_total{integration=\"webhook\"}";
    let requests = node.count(requests).unwrap();
    assert!((22..32).contains(&requests), "{requests} attempts in ten seconds");
    world.sink.refuse_connections(false);
    world.run(&[&node], hms(0, 0, 12)).await;
    assert_eq!(world.heard().len(), 20);
}

#[tokio::test(start_paused = true)]
async fn a_healthy_integration_is_not_notified_again() {
    let world = World::new().await;
    world.configure(&format!("{PLAIN}  - url: URL/b\n"));
    let node = world.node().await;
    world.sink.answer([400]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 2, "{heard:?}");
    assert!(heard[0].starts_with("30 ") && heard[1].starts_with("330 "), "{heard:?}");
    assert_ne!(heard[0][3..6], heard[1][4..7], "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_and_ends_between_two_flushes_is_never_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
    assert!(node.shared.dispatch.read(|groups| groups.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn without_send_resolved_a_second_firing_is_notified_at_once() {
    let world = World::new().await;
    world.configure(&format!("{PLAIN}    send_resolved: false\n"));
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "450 /a: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_nobody_resends_ends_by_itself() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    let alert = AlertInput { ends_at: None, ..input("Down/a", epoch()) };
    node.handle.post_alerts(ApiVersion::V2, vec![alert]).await;
    world.run(&[&node], hms(0, 20, 0)).await;
    // It ends at 300 seconds, which the flush at 330 seconds finds.
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn two_routes_to_one_receiver_are_two_groups() {
    let world = World::new().await;
    world.configure(
        r#"
route:
  receiver: hook
  group_wait: 10s
  routes:
  - matchers: [severity="critical"]
    receiver: hook
    continue: true
  - matchers: [alertname="Down"]
    receiver: hook
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
"#,
    );
    let node = world.node().await;
    node.fire(&["Down/a critical"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["10 /a: firing Down/a", "10 /a: firing Down/a"]);
    let alerts = node.handle.find_alerts(&AlertQuery::default());
    let mut receivers = Vec::new();
    node.handle.each_alert(&alerts, |view| {
        receivers = view.receivers.iter().map(|name| (*name).to_owned()).collect();
    });
    assert_eq!(receivers, ["hook", "hook"]);
    let view = node.handle.groups(&GroupQuery::default()).await;
    assert_eq!(view.groups.len(), 2);
    assert_eq!(view.receivers[&alerts[0]].len(), 2);
}

const INHIBITED: &str = r#"
route:
  receiver: hook
  group_by: [alertname]
  group_wait: 30s
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
inhibit_rules:
- source_matchers: [severity="critical"]
  target_matchers: [severity="warning"]
  equal: [instance]
"#;

#[tokio::test(start_paused = true)]
async fn an_inhibited_alert_is_notified_when_its_source_ends() {
    let world = World::new().await;
    world.configure(INHIBITED);
    let node = world.node().await;
    node.fire(&["Down/a critical", "Slow/a warning", "Slow/b warning"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 2, "{heard:?}");
    assert!(heard.contains(&"30 /a: firing Slow/b".to_owned()), "{heard:?}");
    let suppressed = |why: Suppression| {
        let why = why.as_str();
        node.count(&format!("alertmanager_notifications_suppressed_total{{reason=\"{why}\"}}"))
    };
    assert_eq!(Suppression::ALL.map(suppressed), [1, 0, 0, 0].map(Some));
    let not_inhibited = AlertQuery { inhibited: false, ..AlertQuery::default() };
    assert_eq!(node.handle.find_alerts(&not_inhibited).len(), 2);
    node.resolve(&["Down/a critical"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    let heard = world.heard();
    assert!(heard.contains(&"330 /a: firing Slow/a Slow/b".to_owned()), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn a_silenced_source_inhibits() {
    let world = World::new().await;
    world.configure(INHIBITED);
    let node = world.node().await;
    node.silence("Down", hms(1, 0, 0)).await;
    node.fire(&["Down/a critical", "Slow/a warning"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_muted_group_notifies_nothing_and_says_why() {
    let world = World::new().await;
    world.configure(
        r#"
route:
  receiver: hook
  group_by: [alertname]
  routes:
  - matchers: [alertname="Down"]
    group_wait: 30s
    group_interval: 5m
    mute_time_intervals: [morning]
receivers:
- name: hook
  webhook_configs:
  - url: URL/a
time_intervals:
- name: morning
  time_intervals:
  - times: [{start_time: "08:00", end_time: "10:30"}]
"#,
    );
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    let audible = GroupQuery { muted: false, ..GroupQuery::default() };
    // Before the first flush and after it.
    for time in [hms(0, 0, 10), hms(0, 28, 50)] {
        world.run(&[&node], time).await;
        assert_eq!(world.heard(), [""; 0]);
        let view = node.handle.groups(&GroupQuery::default()).await;
        assert_eq!(view.groups[0].muted_by, ["morning"]);
        assert_eq!(node.handle.groups(&audible).await.groups.len(), 0);
    }
    // The interval is over, the next flush is to come.
    world.run(&[&node], hms(0, 1, 10)).await;
    assert_eq!(world.heard(), [""; 0]);
    assert_eq!(node.handle.groups(&audible).await.groups.len(), 1);
    world.run(&[&node], hms(0, 4, 50)).await;
    assert_eq!(world.heard(), ["1830 /a: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_reload_keeps_the_time_of_a_first_notification() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 20)).await;
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 0, 20)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    node.handle.reload().await.unwrap();
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard, ["330 /a: firing Down/a Down/b"], "the group keeps its pace");
}

#[tokio::test(start_paused = true)]
async fn until_a_reload_has_made_new_groups_the_old_ones_keep_their_routes() {
    let world = World::new().await;
    let configure = |routes: &str| {
        world.configure(&format!(
            "route: {{receiver: db, routes: [{routes}]}}
receivers:
- {{name: db, webhook_configs: [{{url: 'URL/db'}}]}}
- {{name: ops, webhook_configs: [{{url: 'URL/ops'}}]}}"
        ));
    };
    configure("{receiver: db, continue: true, labels: {team: db}}, {receiver: ops}");
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    let answers = || {
        let alerts = AlertQuery { receiver: Regex::anchored("db").ok(), ..AlertQuery::default() };
        let of_db = node.handle.groups_now(&GroupQuery { alerts, muted: true }).groups;
        let of_db =
            of_db.iter().map(|group| format!("{} {:?}", group.route.receiver, group.route_labels));
        let receivers = node.handle.groups_now(&GroupQuery::default()).receivers;
        let upcoming = node.shared.upcoming(&node.handle.find_alerts(&AlertQuery::default()));
        let upcoming = upcoming.into_iter().map(|one| one.receiver);
        (Vec::from_iter(of_db), Vec::from_iter(receivers.into_values()), Vec::from_iter(upcoming))
    };
    let before = answers();
    let both = vec!["db".into(), "ops".into()];
    assert_eq!((before.0.len(), &before.1[..], &before.2), (1, &[both.clone()][..], &both));

    configure("{receiver: ops}, {receiver: db}");
    node.shared.activate(Arc::new(this_node::load_again(&node.shared, Vec::new()).await.unwrap()));
    assert_eq!(answers(), before);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_again_after_a_reload_is_notified() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    let until = |minutes| {
        let ends_at = Some(time::add(epoch(), hms(0, minutes, 0)));
        vec![AlertInput { ends_at, ..input("Down/a", epoch()) }]
    };
    node.handle.post_alerts(ApiVersion::V2, until(4)).await;
    world.run(&[&node], hms(0, 7, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: resolved Down/a!"]);
    node.handle.reload().await.unwrap();
    node.handle.post_alerts(ApiVersion::V2, until(30)).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn short_resends_do_not_forget_the_end() {
    let world = World::new().await;
    world.configure(&PLAIN.replace("repeat_interval: 4h", "repeat_interval: 1m"));
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: resolved Down/a!"]);
}

/// The end of the first group was never notified, so the log still lists its alert as firing.
#[tokio::test(start_paused = true)]
async fn a_group_that_begins_anew_waits_for_its_first_time() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(0, 10, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 20, 0)).await;
    world.heard();
    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 0, 31)).await;
    assert_eq!(world.heard(), ["1290 /a: firing Down/a Down/b"]);
}

#[tokio::test(start_paused = true)]
async fn a_bad_file_changes_nothing() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    let before = node.handle.config();
    world.configure("route: [");
    assert!(node.handle.reload().await.is_err());
    assert!(std::sync::Arc::ptr_eq(&before, &node.handle.config()));
    assert_eq!(node.count("alertmanager_config_last_reload_successful"), Some(0));
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    world.configure(PLAIN);
    node.handle.reload().await.unwrap();
    assert_eq!(node.count("alertmanager_config_last_reload_successful"), Some(1));
}

#[tokio::test(start_paused = true)]
async fn a_restart_forgets_nothing() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    node.fire(&["Down/a", "Up/a"]).await;
    let id = node.silence("Up", hms(2, 0, 0)).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    node.fire(&["Next/a"]).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    node.kill().await;
    let node = world.node_on_disk("one").await;
    assert!(node.handle.silence(&id).is_some());
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 3);
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["90 /a: firing Next/a"]);
    node.resolve(&["Down/a"]).await;
    node.stop().await;
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].ends_with("resolved Down/a!"), "{heard:?}");
}

/// Its source could not repeat it while the node was down, so it is given five minutes.
#[tokio::test(start_paused = true)]
async fn after_a_start_what_ends_by_expiry_waits_for_its_source() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    let ends = |seconds| Some(time::add(epoch(), hms(0, 0, seconds)));
    let early = AlertInput { ends_at: ends(40), ..input("Early/a", epoch()) };
    let late = AlertInput { ends_at: ends(400), ..input("Late/a", epoch()) };
    node.handle.post_alerts(ApiVersion::V2, vec![early, late]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    assert_eq!(
        world.heard(),
        ["30 /a: firing Early/a", "30 /a: firing Late/a", "330 /a: resolved Early/a!"]
    );
    let other = AlertInput { ends_at: ends(90_000), ..input("Other/a", node.handle.now()) };
    node.handle.post_alerts(ApiVersion::V2, vec![other]).await;
    node.kill().await;
    world.run(&[], hms(0, 1, 0)).await;
    let node = world.node_on_disk("one").await;
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 2, "420 s: Late is held");
    world.run(&[&node], hms(0, 20, 0)).await;
    // Held until 720; the next flush finds it.
    assert_eq!(world.heard(), ["420 /a: firing Other/a", "930 /a: resolved Late/a!"]);
}

#[tokio::test(start_paused = true)]
async fn a_notified_end_is_not_taken_back_by_a_restart() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    let ends_at = Some(time::add(epoch(), hms(0, 4, 0)));
    let down = AlertInput { ends_at, ..input("Down/a", epoch()) };
    node.handle.post_alerts(ApiVersion::V2, vec![down]).await;
    world.run(&[&node], hms(0, 7, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a", "330 /a: resolved Down/a!"]);
    node.kill().await;
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(0, 20, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
}

/// Two starts soon after each other: sources had no time to repeat what ended before either of them.
#[tokio::test(start_paused = true)]
async fn a_second_start_ends_no_alert_either() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    let lasts = |node: &TestNode, name: &str| {
        let ends_at = Some(time::add(node.handle.now(), hms(0, 4, 0)));
        vec![AlertInput { ends_at, ..input(name, node.handle.now()) }]
    };
    node.handle.post_alerts(ApiVersion::V2, lasts(&node, "Before/a")).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.kill().await;
    world.run(&[], hms(0, 10, 0)).await;
    let node = world.node_on_disk("one").await;
    node.handle.post_alerts(ApiVersion::V2, lasts(&node, "Between/a")).await;
    world.run(&[&node], hms(0, 0, 50)).await;
    let firing = ["30 /a: firing Before/a", "690 /a: firing Between/a"];
    assert_eq!(world.heard(), firing);
    node.kill().await;
    world.run(&[], hms(0, 3, 30)).await;
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(0, 4, 50)).await;
    assert_eq!(world.heard(), [""; 0]);
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard().len(), 2, "then they end");
}

/// Its record had expired while the node was down; the receiver still thought that it fired.
#[tokio::test(start_paused = true)]
async fn an_end_while_the_node_was_down_is_notified_hours_later() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    let ends_at = Some(time::add(epoch(), hms(0, 10, 0)));
    let notified = AlertInput { ends_at, ..input("Down/a", epoch()) };
    node.handle.post_alerts(ApiVersion::V2, vec![notified]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    // Nobody has heard of this one.
    let unknown = AlertInput { ends_at, ..input("Up/a", node.handle.now()) };
    node.handle.post_alerts(ApiVersion::V2, vec![unknown]).await;
    node.kill().await;
    world.run(&[], hms(3, 0, 0)).await;
    let node = world.node_on_disk("one").await;
    assert_eq!(node.shared.tables.alerts.len(), 1, "the other one is forgotten");
    world.run(&[&node], hms(0, 20, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].ends_with("resolved Down/a!"), "{heard:?}");
}

/// The files that Alertmanager reads are enough for a new beginning, alerts aside.
#[tokio::test(start_paused = true)]
async fn what_alertmanager_left_is_taken_over() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a", "Up/a"]).await;
    let id = node.silence("Up", hms(2, 0, 0)).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);
    node.stop().await;
    assert!(world.dir.path().join("nflog").exists());
    let node = world.node().await;
    assert_eq!(node.handle.find_silences(|_| true).len(), 1);
    assert!(node.handle.silence(&id).is_some());
    node.fire(&["Down/a", "Up/a"]).await;
    world.run(&[&node], hms(1, 0, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_bad_alert_does_not_keep_the_good_ones_out() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    let posted = node.fire(&["Down/a", "", "Down/b"]).await;
    assert_eq!(posted.invalid, ["at least one label pair required"]);
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 2);
    for (version, received, invalid) in [("v1", 0, 0), ("v2", 3, 1)] {
        let count =
            |name: &str| node.count(&format!("alertmanager_alerts_{name}version=\"{version}\"}}"));
        assert_eq!(count("received_total{status=\"firing\","), Some(received));
        assert_eq!(count("received_total{status=\"resolved\","), Some(0));
        assert_eq!(count("invalid_total{"), Some(invalid));
    }
}

#[tokio::test(start_paused = true)]
async fn the_history_lists_attempts() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    world.sink.answer([503]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let all = Vec::from_iter(node.handle.attempts().all());
    let (key, history) = &all[0];
    assert_eq!(&**key, "{}:{alertname=\"Down\"}:hook/webhook/0");
    let attempts: Vec<_> = history.iter().map(|one| (one.outcome, one.firing)).collect();
    use tocsin_core::attempts::Outcome;
    assert_eq!(attempts, [(Outcome::Retried, 1), (Outcome::Sent, 1)]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_fires_again_while_its_end_is_notified_is_a_new_episode() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 4, 20)).await;
    world.heard();
    // The answer of 503 keeps the flush of 330 seconds busy for a while.
    world.sink.answer([503]);
    world.run(&[&node], hms(0, 0, 10)).await;
    assert!(!node.shared.tasks.is_empty(), "still under way");
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert_eq!(heard[0], "360 /a: firing Down/a", "after group_wait");
    assert!(node.shared.dispatch.read(|groups| !groups.is_empty()));
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 1, "{heard:?}");
    assert!(heard[0].ends_with("resolved Down/a!"), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn a_stop_lets_requests_end_and_starts_none() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node_on_disk("one").await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 29)).await;
    node.stop().await;
    world.run(&[], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), [""; 0]);
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(world.heard(), ["89 /a: firing Down/a"], "made up at once, told once");
}

#[tokio::test(start_paused = true)]
async fn a_test_notification_reaches_the_receiver_and_leaves_no_trace() {
    let world = World::new().await;
    world.configure(&format!("{PLAIN}  - url: URL/b\n"));
    let node = world.node().await;
    world.sink.answer([400]);
    let trials = node.handle.test_receiver(&Actor::node(), "hook").await.unwrap();
    let names: Vec<_> = trials.iter().map(|trial| trial.integration.as_str()).collect();
    assert_eq!(names, ["hook/webhook[0]", "hook/webhook[1]"]);
    let errors: Vec<_> = trials.iter().filter_map(|trial| trial.error.clone()).collect();
    assert!(errors.len() == 1 && errors[0].contains("400"), "{errors:?}");
    let heard = world.heard();
    assert!(heard.len() == 1 && heard[0].ends_with("firing TestNotification"), "{heard:?}");
    assert_eq!(node.handle.test_receiver(&Actor::node(), "nobody").await, None);
    assert!(node.handle.log().is_empty() && node.handle.attempts().all().next().is_none());
}

#[tokio::test(start_paused = true)]
async fn too_many_alerts_of_one_name_are_left_out() {
    let world = World::new().await;
    world.configure(PLAIN);
    let mut options = world.options();
    options.alerts_per_alertname_limit = 2;
    options.features.alert_names_in_metrics = true;
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    let posted = node.fire(&["Down/a", "Down/b", "Down/c", "Up/a"]).await;
    assert_eq!(posted.invalid, [""; 0]);
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 3);
    assert_eq!(node.count("alertmanager_alerts_limited_total{alertname=\"Down\"}"), Some(1));
}

#[tokio::test(start_paused = true)]
async fn beyond_the_limit_new_alerts_are_refused_and_known_ones_taken() {
    let world = World::new().await;
    world.configure(PLAIN);
    let options = Options { alerts_max: 2, ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    let posted = node.fire(&["Down/a", "Down/b", "Down/c", "Up/a"]).await;
    let why = "the limit of 2 stored alerts is reached (--alerts.max-alerts): 2 new alerts of this \
        request are refused";
    assert!(posted.invalid[0].starts_with(why), "{posted:?}");
    assert_eq!(node.fire(&["Down/b", "Down/a"]).await.invalid, [""; 0]);
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 2);
    assert_eq!(node.count("alertmanager_alerts_invalid_total{version=\"v2\"}"), Some(2));
}

#[tokio::test(start_paused = true)]
async fn alerts_of_one_name_are_counted_over_a_restart() {
    let world = World::new().await;
    world.configure(PLAIN);
    let mut options = Options { alerts_per_alertname_limit: 2, ..world.options() };
    options.features.alert_names_in_metrics = true;
    let storage = Some(options.storage_path.join("limited"));
    let cluster = tocsin_cluster::Options { storage, ..tocsin_cluster::Options::alone() };
    let node = world.node_with(options.clone(), cluster.clone()).await;
    node.fire(&["Down/a", "Down/b"]).await;
    node.stop().await;
    let node = world.node_with(options, cluster).await;
    node.fire(&["Down/b", "Down/c"]).await;
    assert_eq!(node.handle.find_alerts(&AlertQuery::default()).len(), 2);
    assert_eq!(node.count("alertmanager_alerts_limited_total{alertname=\"Down\"}"), Some(1));
}

#[tokio::test(start_paused = true)]
async fn claims_are_counted_by_their_answer() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let granted = node.count("tocsin_notify_claims_total{answer=\"granted\"}");
    assert!(granted > Some(0), "{granted:?}");
}

#[tokio::test(start_paused = true)]
async fn the_states_of_alerts_are_counted() {
    let world = World::new().await;
    world.configure(PLAIN);
    let node = world.node().await;
    node.silence("Up", hms(1, 0, 0)).await;
    node.fire(&["Down/a", "Up/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 0, 1)).await;
    let states = node.handle.totals().alerts.unwrap();
    assert_eq!((states.active, states.suppressed, states.unprocessed), (1, 1, 1));
    assert_eq!(node.handle.totals().groups, 2);
    assert_eq!(node.handle.totals().silences, [1, 0, 0]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_counts_once_in_all_and_once_in_each_of_its_groups() {
    let world = World::new().await;
    world.configure(
        "route: {receiver: r, routes: [{continue: true, group_wait: 1s}, {matchers: [alertname=Down], group_wait: 1h}]}\n\
         receivers: [{name: r}]",
    );
    let mut options = world.options();
    options.features.group_key_in_metrics = true;
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    node.fire(&["Down/a", "Down/b", "Up/a"]).await;
    world.run(&[&node], hms(0, 0, 2)).await;
    node.resolve(&["Down/b"]).await;
    let mut numbers = node.handle.totals();
    let states =
        |active, unprocessed| crate::engine::AlertStates { active, unprocessed, suppressed: 0 };
    assert_eq!((numbers.alerts, numbers.groups, numbers.owned_groups), (Some(states(2, 0)), 2, 2));
    numbers.alerts_by_group.sort_by_key(|(key, _)| key.len());
    let by_group = Vec::from_iter(numbers.alerts_by_group.iter().map(|(_, states)| *states));
    assert_eq!(by_group, [states(2, 0), states(0, 1)]);
}

/// The record of a silence that was meant to last stays, so that no older copy brings it back; users do not see it.
#[tokio::test(start_paused = true)]
async fn an_ended_silence_is_forgotten_the_retention_after_its_end() {
    let world = World::new().await;
    world.configure(PLAIN);
    let options = Options { data_retention: hms(1, 0, 0), silences_max: 1, ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    let id = node.silence("Down", hms(100, 0, 0)).await;
    node.handle.expire_silence(&id).await.unwrap();
    let shown = || node.handle.find_silences(|_| true).len();
    world.run(&[&node], hms(0, 59, 0)).await;
    assert_eq!((shown(), node.handle.silence(&id).is_some()), (1, true));
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!((shown(), node.handle.silence(&id).is_some()), (0, false));
    let again = node.handle.expire_silence(&id).await.unwrap_err();
    assert!(matches!(again, SilenceError::NotFound), "{again}");
    // It has its place no more.
    node.silence("Down", hms(1, 0, 0)).await;
    assert_eq!(shown(), 1);
}

/// Flushes begin a few at a time.
#[tokio::test(start_paused = true)]
async fn many_groups_whose_receiver_hangs_delay_no_other() {
    let world = World::new().await;
    world.configure(&format!(
        r#"
route:
  receiver: hangs
  group_by: ['...']
  routes: [{{receiver: hook, matchers: [alertname=Page]}}]
receivers:
- {{name: hangs, webhook_configs: [url: "http://{HANGING}/"]}}
- {{name: hook, webhook_configs: [url: "URL/a"]}}
"#
    ));
    let node = world.node().await;
    let storm: Vec<_> = (0..200).map(|host| format!("Down/{host}")).collect();
    node.fire(&Vec::from_iter(storm.iter().map(String::as_str))).await;
    world.run(&[&node], hms(0, 0, 1)).await;
    node.fire(&["Page/a"]).await;
    world.run(&[&node], hms(0, 0, 31)).await;
    assert_eq!(world.heard(), ["31 /a: firing Page/a"]);
    assert_eq!(node.shared.tasks.len(), 200);
}

#[tokio::test(start_paused = true)]
async fn a_storm_for_an_integration_that_hangs_reaches_the_other_one_at_once() {
    let world = World::new().await;
    world.configure(&format!(
        r#"
route: {{receiver: both, group_by: ['...']}}
receivers: [{{name: both, webhook_configs: [url: "http://{HANGING}/", url: "URL/a"]}}]
"#
    ));
    let node = world.node().await;
    let storm: Vec<_> = (0..400).map(|host| format!("Down/{host}")).collect();
    node.fire(&Vec::from_iter(storm.iter().map(String::as_str))).await;
    world.run(&[&node], hms(0, 0, 30)).await;
    assert_eq!((node.shared.tasks.len(), world.heard().len()), (400, 400));
}

/// A storm of 100 groups and then a page on another route, all due at second 30.
async fn storm_and_page(world: &World) -> TestNode {
    world.configure(
        r#"
route:
  receiver: hook
  group_by: ['...']
  routes: [{matchers: [alertname=Page]}]
receivers: [{name: hook, webhook_configs: [url: "URL/a"]}]
"#,
    );
    let node = world.node().await;
    let storm: Vec<_> = (0..100).map(|host| format!("Down/{host}")).collect();
    node.fire(&Vec::from_iter(storm.iter().map(String::as_str))).await;
    node.fire(&["Page/a"]).await;
    world.run(&[&node], hms(0, 0, 29)).await;
    node
}

#[tokio::test(start_paused = true)]
async fn a_page_does_not_wait_for_the_storm_of_another_route() {
    let world = World::new().await;
    let node = storm_and_page(&world).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    let heard = world.heard();
    assert_eq!(heard.len(), 101);
    assert!(heard[..50].iter().any(|line| line.ends_with("Page/a")), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn groups_of_the_backlog_keep_their_flush_over_a_reload() {
    let world = World::new().await;
    let node = storm_and_page(&world).await;
    node.shared.dispatch.take_due(time::add(epoch(), hms(0, 1, 0)), 0);
    assert_eq!(node.shared.dispatch.next_due(epoch()), Some(epoch()));
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 0, 10)).await;
    let heard = world.heard();
    assert_eq!((heard.len(), &heard[0][..3]), (101, "30 "));
}

/// Points the route of a notified alert at a receiver with the same destination.
async fn switch_receiver(world: &World, to: &str) -> TestNode {
    let config = |receiver: &str| {
        format!(
            "route: {{receiver: shared, routes: [{{receiver: {receiver}, matchers: [alertname=Down]}}]}}\n\
             receivers:\n\
             - {{name: shared, webhook_configs: [url: URL/a]}}\n\
             - {{name: {to}, webhook_configs: [url: URL/a]}}\n"
        )
    };
    world.configure(&config("shared"));
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(world.heard(), ["30 /a: firing Down/a"]);

    world.configure(&config(to));
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 6, 0)).await;
    node
}

#[tokio::test(start_paused = true)]
async fn another_receiver_with_the_same_destination_is_notified() {
    let world = World::new().await;
    let _node = switch_receiver(&world, "urgent").await;

    let heard = world.heard();
    assert!(heard.len() == 1 && heard[0].ends_with("firing Down/a"), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn a_namesake_in_a_team_continues_the_state_of_a_route() {
    let world = World::new().await;
    let node = switch_receiver(&world, "db/shared").await;
    assert_eq!(world.heard(), [""; 0]);

    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 20, 0)).await;
    let heard = world.heard();
    assert!(heard.len() == 1 && heard[0].ends_with("resolved Down/a!"), "{heard:?}");
}

#[tokio::test(start_paused = true)]
async fn the_exported_log_lists_what_a_receiver_knows_now() {
    let world = World::new().await;
    world.configure(
        "route: {receiver: r}\n\
         receivers: [{name: r, webhook_configs: [{url: URL/a, send_resolved: false}]}]",
    );
    let node = world.node().await;
    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    node.stop().await;

    let log = crate::engine::read_log(&world.dir.path().join("nflog")).unwrap();
    let hash = |name| vec![format!("{:016x}", input(name, epoch()).labels.hash_xx().0)];
    assert_eq!(world.heard().len(), 1);
    assert_eq!((&log[0].firing, &log[0].resolved), (&hash("Down/b"), &hash("Down/a")));
}
