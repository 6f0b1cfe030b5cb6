//! Every outage is notified, and every end: over mutes, restarts, reloads and the death of a node.

use tocsin_core::label::Labels;
use tocsin_core::silence::{ACKNOWLEDGEMENT_LENGTH, SilenceInput};
use tocsin_core::time;

use super::receiver::Heard;
use super::world::{TestNode, World, hms};
use crate::options::Options;

const CONFIG: &str = r#"
route:
  receiver: both
  group_by: [alertname]
  group_wait: 30s
  group_interval: 5m
  repeat_interval: 1h
receivers:
- name: both
  webhook_configs: [{url: URL/incident}]
  discord_configs: [{webhook_url: URL/chat}]
"#;

/// What arrived since this was asked last, without the time: `incident: firing Down/a`; a chat message shows its status alone.
fn heard(world: &World) -> Vec<String> {
    let line = |heard: Heard| match heard.body.get("alerts") {
        Some(_) => format!("incident: {}", heard.text()),
        None => {
            let title = heard.body["embeds"][0]["title"].as_str().unwrap_or_default();
            format!("chat: {}", if title.contains("RESOLVED") { "resolved" } else { "firing" })
        }
    };
    let mut lines: Vec<_> = world.sink.take().into_iter().map(line).collect();
    lines.sort();
    lines
}

#[tokio::test(start_paused = true)]
async fn an_end_in_a_long_silence_is_notified_though_all_nodes_were_restarted() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node_on_disk("one").await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    node.silence("Down", hms(20, 0, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["incident: resolved Down/a!"]);
    world.run(&[&node], hms(8, 0, 0)).await;
    node.stop().await;
    let node = world.node_on_disk("one").await;
    world.run(&[&node], hms(11, 30, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
    world.run(&[&node], hms(1, 0, 0)).await;
    assert_eq!(heard(&world), ["chat: resolved"]);
    assert!(node.shared.dispatch.read(|groups| groups.is_empty()));
}

#[tokio::test(start_paused = true)]
async fn an_outage_after_a_silenced_end_is_new_on_the_node_that_is_left() {
    let world = World::new().await;
    world.configure(CONFIG);
    let one = world.member("one", &[]).await;
    let two = world.member("two", &[&one]).await;
    world.until_members(&[&one, &two], |node| node.view().live == 2).await;
    one.fire(&["Down/a"]).await;
    world.run(&[&one, &two], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    one.silence("Down", hms(0, 30, 0)).await;
    one.resolve(&["Down/a"]).await;
    world.run(&[&one, &two], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["incident: resolved Down/a!"]);
    one.kill().await;
    world.until_members(&[&two], |node| node.view().live == 1).await;
    two.fire(&["Down/a"]).await;
    world.run(&[&two], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
    world.run(&[&two], hms(0, 20, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
}

/// The alert is notified in its new group. Both incidents are resolved, and the chat is told once.
#[tokio::test(start_paused = true)]
async fn the_end_of_an_alert_that_a_reload_has_moved_is_notified_in_its_old_group() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    world.configure(&CONFIG.replace("group_by: [alertname]", "group_by: [instance]"));
    node.handle.reload().await.unwrap();
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    let incident = "incident: resolved Down/a!";
    assert_eq!(heard(&world), ["chat: resolved", incident, incident]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn after_a_silence_an_alert_is_notified_as_if_it_were_new() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    let silence = node.silence("Down", hms(0, 7, 0)).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 7, 29)).await;
    assert_eq!(heard(&world), [""; 0]);
    world.run(&[&node], hms(0, 0, 2)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    node.handle.expire_silence(&silence).await.unwrap();
    node.silence("Up", hms(2, 0, 0)).await;
    node.fire(&["Up/a"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    let all = node.handle.find_silences(|one| one.ends_at > node.handle.now());
    node.handle.expire_silence(&all[0].id).await.unwrap();
    world.run(&[&node], hms(0, 0, 31)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Up/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_notification_is_repeated_after_repeat_interval_though_the_log_is_kept_for_less() {
    let world = World::new().await;
    world.configure(&CONFIG.replace("repeat_interval: 1h", "repeat_interval: 4h"));
    let options = Options { data_retention: hms(1, 0, 0), ..world.options() };
    let node = world.node_with(options, tocsin_cluster::Options::alone()).await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(4, 0, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
}

/// Acknowledges an alert for eight hours, by its alertname, instance and severity.
pub(super) async fn acknowledge(node: &TestNode, values: &[&str]) -> Box<str> {
    let labels =
        Labels::new(["alertname", "instance", "severity"].into_iter().zip(values.iter().copied()));
    let ends_at = time::add(node.handle.now(), ACKNOWLEDGEMENT_LENGTH);
    let silence = SilenceInput::acknowledgement(&labels, "ann", "", ends_at);
    node.handle.set_silence(silence).await.unwrap().id
}

#[tokio::test(start_paused = true)]
async fn an_acknowledged_alert_is_over_when_it_has_been_so_for_a_quarter_of_an_hour() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a Down/b"]);
    let taken = acknowledge(&node, &["Down", "a"]).await;
    node.resolve(&["Down/b"]).await;
    world.run(&[&node], hms(0, 6, 0)).await;
    assert_eq!(heard(&world), ["chat: resolved", "incident: resolved Down/b!"]);
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["incident: resolved Down/a!"]);
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 14, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
    world.run(&[&node], hms(0, 6, 0)).await;
    assert_eq!(heard(&world), ["chat: resolved"]);
    let silence = node.handle.silence(&taken).unwrap();
    assert!(silence.ends_at <= node.handle.now(), "it has ended with the alert");
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn an_alert_is_notified_again_when_its_acknowledgement_is_withdrawn() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    let taken = acknowledge(&node, &["Down", "a"]).await;
    world.run(&[&node], hms(3, 0, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    node.handle.expire_silence(&taken).await.unwrap();
    world.run(&[&node], hms(0, 0, 31)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
}

/// Its token has expired, and somebody mends that the next morning.
#[tokio::test(start_paused = true)]
async fn an_end_is_notified_though_the_receiver_refused_it_for_hours() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    node.resolve(&["Down/a"]).await;
    // Two integrations, every five minutes.
    world.sink.answer([401; 2 * 12 * 9]);
    world.run(&[&node], hms(8, 50, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
    world.run(&[&node], hms(0, 20, 0)).await;
    assert_eq!(heard(&world), ["chat: resolved", "incident: resolved Down/a!"]);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_no_route_names_any_more_hears_of_the_end() {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.node().await;
    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["chat: firing", "incident: firing Down/a"]);
    let silent = CONFIG.replace("receiver: both", "receiver: nobody") + "- name: nobody\n";
    world.configure(&silent);
    node.handle.reload().await.unwrap();
    node.fire(&["Up/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 10, 0)).await;
    assert_eq!(heard(&world), ["chat: resolved", "incident: resolved Down/a!"]);
}
