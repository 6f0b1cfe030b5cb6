//! The timelines of alerts, as looks write them.

use tocsin_cluster::{Table as _, kind};

use super::receiver::SLOW;
use super::world::{TestNode, World, hms};
use crate::engine::AlertTimeline;

const CONFIG: &str = r#"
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
  - url: URL/b
    send_resolved: false
inhibit_rules:
- source_matchers: [severity="critical"]
  target_matchers: [severity="warning"]
  equal: [instance]
"#;

/// What happened to the alerts of that name, by their labels and receivers.
fn timelines(node: &TestNode, name: &str) -> Vec<String> {
    let wanted = |one: &crate::engine::TimelineCandidate<'_>| one.labels.get("alertname") == name;
    let keys = node.handle.find_timelines(usize::MAX, wanted);
    let timelines = keys.iter().filter_map(|key| node.handle.timelines().get(key));
    let text = |timeline: AlertTimeline| {
        let lines = timeline
            .timeline
            .lines(&timeline.receiver)
            .map(|line| format!("{} {line}", line.at.strftime("%T")));
        let head =
            format!("{} of {} in {}", timeline.labels, timeline.receiver, timeline.group_key);
        std::iter::once(head).chain(lines).collect::<Vec<_>>()
    };
    timelines.flat_map(text).collect()
}

#[tokio::test(start_paused = true)]
async fn a_timeline_tells_of_notifications_mutes_and_ends() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a warning"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let silence = node.silence("Down", hms(1, 0, 0)).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    node.handle.expire_silence(&silence).await.unwrap();
    node.fire(&["Up/a critical"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    node.resolve(&["Up/a critical"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    node.resolve(&["Down/a warning"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    node.fire(&["Down/a warning"]).await;
    world.run(&[&node], hms(0, 5, 0)).await;
    assert_eq!(
        timelines(&node, "Down"),
        [
            r#"{alertname="Down", instance="a", severity="warning"} of hook in {}:{alertname="Down"}"#,
            "10:00:00 fired",
            "10:00:30 notified hook by webhook",
            "10:00:30 notified hook by webhook 2",
            "10:01:00 silenced until 11:01 UTC",
            "10:07:00 no longer silenced",
            r#"10:10:30 inhibited by Up severity="critical""#,
            "10:15:30 no longer inhibited",
            "10:17:00 ended",
            "10:20:30 notified hook by webhook: resolved",
            "10:22:00 fired again",
            "10:22:30 notified hook by webhook",
            "10:22:30 notified hook by webhook 2",
        ]
    );
}

/// A look that finds nothing new writes nothing; half of the time that a record is kept, it is written anew.
#[tokio::test(start_paused = true)]
async fn a_timeline_is_written_when_something_happens_and_kept_while_nothing_does() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("group_interval: 5m", "group_interval: 6h"));
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(1, 0, 0)).await;
    let key = node.handle.find_timelines(1, |_| true)[0];
    let record = || node.shared.tables.timelines.read(&key).unwrap();
    let first = record();
    world.run(&[&node], hms(3 * 24, 0, 0)).await;
    assert_eq!(record(), first);
    world.run(&[&node], hms(24, 0, 0)).await;
    let renewed = record();
    assert_eq!(renewed.body, first.body);
    assert!(first.stamp < renewed.stamp && first.expires_at_ms < renewed.expires_at_ms);
    assert_eq!((renewed.kind, node.handle.timelines().len()), (kind::TIMELINE, 1));
}

#[tokio::test(start_paused = true)]
async fn every_node_knows_the_timelines() {
    let world = World::new().await;
    world.configure(CONFIG);
    let first = world.member("first", &[]).await;
    let second = world.member("second", &[&first]).await;
    let nodes = [&first, &second];
    first.fire(&["Down/a", "Down/b", "Slow/a", "Slow/b"]).await;
    world.run(&nodes, hms(0, 1, 0)).await;
    first.resolve(&["Down/a"]).await;
    world.run(&nodes, hms(0, 6, 0)).await;
    world.until(&nodes, |node| node.handle.timelines().len() == 4).await;
    for name in ["Down", "Slow"] {
        let (mut one, mut other) = (timelines(&first, name), timelines(&second, name));
        one.sort_unstable();
        other.sort_unstable();
        assert!(one.len() > 4, "{one:?}");
        assert_eq!(one, other);
    }
}

#[tokio::test(start_paused = true)]
async fn a_resolved_message_is_listed_although_the_alert_fires_again_during_the_request() {
    let world = World::new().await;
    world.configure(&format!(
        "route: {{receiver: r, group_interval: 10s}}
receivers: [{{name: r, webhook_configs: [url: 'http://{SLOW}/']}}]"
    ));
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 55)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 0, 10)).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    let lines = timelines(&node, "Down");
    assert!(lines.iter().any(|line| line.ends_with("by webhook: resolved")), "{lines:#?}");
}
