//! An incident that stays open must not swallow the next outage, and no outage goes unmentioned.

use tocsin_core::matcher::MatchOp;
use tocsin_core::sender::Sender;
use tocsin_core::silence::{RawMatcher, SilenceInput};

use super::outages::acknowledge;
use super::world::{TestNode, World, at, epoch, hms, post_from};

/// Groups are due at second 30, and then each minute.
const CONFIG: &str = "
route: {receiver: pager, group_by: [alertname], group_interval: 1m}
inhibit_rules: [{source_matchers: [alertname=Cause], target_matchers: [alertname=Down]}]
receivers:
  - name: pager
    webhook_configs: [{url: URL/a}, {url: URL/quiet, send_resolved: false}]
";

/// `Down/a` has been notified, and it is now second 40. A peer is missing, so expiries are held.
async fn notified(ends_at: i64) -> (World, TestNode) {
    let world = World::new().await;
    world.configure(CONFIG);
    let node = world.member_missing("one", &[]).await;

    post_from(&node, Sender::Script, "Down/a", 0, Some(ends_at)).await;
    world.run(&[&node], hms(0, 0, 40)).await;
    assert_eq!(heard(&world), ["30 firing Down/a"]);
    (world, node)
}

/// What the integration with `send_resolved` has got.
fn heard(world: &World) -> Vec<String> {
    let all = world.heard().into_iter();

    all.filter(|line| line.contains(" /a: ")).map(|line| line.replace("/a: ", "")).collect()
}

#[tokio::test(start_paused = true)]
async fn an_acknowledged_alert_closes_its_incident_and_its_flap_pages_nobody() {
    let (world, node) = notified(9000).await;
    let id = acknowledge(&node, &["Down", "a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    assert_eq!(heard(&world), ["150 resolved Down/a!"]);

    node.fire(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.resolve(&["Down/a", "Down/b"]).await;
    world.run(&[&node], hms(0, 14, 0)).await;
    assert_eq!(heard(&world), ["250 firing Down/b", "310 resolved Down/b!"]);

    let is_active = || node.handle.silence(&id).unwrap().ends_at > node.handle.now();
    assert!(is_active() && node.shared.dispatch.read(|groups| groups.is_empty()));
    world.run_by_seconds(&[&node], 100).await;
    assert!(!is_active());
}

#[tokio::test(start_paused = true)]
async fn an_incident_of_held_alerts_is_closed_before_a_new_alert_pages() {
    for is_acknowledged in [false, true] {
        let (world, node) = notified(60).await;
        if is_acknowledged {
            acknowledge(&node, &["Down", "a"]).await;
        }
        world.run(&[&node], hms(0, 1, 0)).await;
        assert_eq!(heard(&world), [""; 0]);

        node.fire(&["Down/b"]).await;
        world.run(&[&node], hms(0, 10, 0)).await;
        assert_eq!(heard(&world), ["130 resolved Down/a!", "130 firing Down/b"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_muted_alert_beside_a_held_one_swallows_no_page() {
    for next in ["Down/a", "Down/c"] {
        let (world, node) = notified(120).await;
        node.fire(&["Down/b"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        acknowledge(&node, &["Down", "b"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        assert_eq!(heard(&world), ["90 firing Down/a Down/b"]);

        post_from(&node, Sender::Script, next, 159, Some(9000)).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        assert_eq!(
            heard(&world),
            ["190 resolved Down/a!".to_owned(), format!("190 firing {next}")]
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_gap_is_no_news_if_a_message_has_listed_the_alert_since_its_new_start() {
    let (world, node) = notified(100).await;
    post_from(&node, Sender::Script, "Down/b", 40, Some(9000)).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    node.resolve(&["Down/b"]).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    assert_eq!(heard(&world), ["90 firing Down/a Down/b", "210 firing Down/a Down/b!"]);

    post_from(&node, Sender::Script, "Down/a", 120, Some(9000)).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    assert_eq!(heard(&world), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_held_alert_that_is_resent_keeps_its_incident() {
    let (world, node) = notified(60).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    post_from(&node, Sender::Script, "Down/a", 0, Some(9000)).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["130 firing Down/a Down/b"]);
}

#[tokio::test(start_paused = true)]
async fn an_incident_whose_resolution_is_withheld_is_closed_before_a_new_alert_pages() {
    let (world, node) = notified(9000).await;
    node.fire(&["Cause"]).await;
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    node.resolve(&["Cause"]).await;
    node.fire(&["Down/b"]).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    let mut heard = heard(&world);
    heard.retain(|line| line.contains("Down"));
    assert_eq!(heard, ["130 resolved Down/a!", "130 firing Down/b"]);
}

#[tokio::test(start_paused = true)]
async fn churn_between_two_flushes_is_one_update() {
    for has_expired in [false, true] {
        let (world, node) = notified(if has_expired { 45 } else { 9000 }).await;
        if !has_expired {
            node.resolve(&["Down/a"]).await;
        }
        world.run(&[&node], hms(0, 0, 20)).await;

        node.fire(&["Down/b"]).await;
        world.run(&[&node], hms(0, 1, 0)).await;
        let expected = if has_expired { "Down/a" } else { "Down/a!" };
        assert_eq!(heard(&world), [format!("90 firing {expected} Down/b")]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_outage_between_two_flushes_is_listed_once_while_it_flaps() {
    let (world, node) = notified(9000).await;
    let flap = async |pause| {
        let now = node.handle.now().duration_since(epoch()).as_secs();
        post_from(&node, Sender::Script, "Down/b", now, Some(now + 240)).await;
        world.run(&[&node], hms(0, 0, 20)).await;
        post_from(&node, Sender::Script, "Down/b", now, Some(now + 20)).await;
        post_from(&node, Sender::Script, "Down/never", now, Some(now + 20)).await;
        world.run(&[&node], hms(0, pause, 40)).await;
    };

    for pause in [0, 4, 19, 0] {
        flap(pause).await;
    }
    let expected = ["90 /a: firing Down/a Down/b!", "1650 /a: firing Down/a Down/b!"];
    assert_eq!(world.heard(), expected);
}

#[tokio::test(start_paused = true)]
async fn after_a_catch_up_the_next_alert_pages_as_in_a_new_group_on_every_node() {
    for (has_muted_alert, survivor) in [(false, 0), (false, 1), (true, 0), (true, 1)] {
        let world = World::new().await;
        world.configure(
            "route: {receiver: pager, group_by: [team]}\n\
             receivers: [{name: pager, webhook_configs: [url: URL/a]}]",
        );
        let one = world.member("one", &[]).await;
        let two = world.member("two", &[&one]).await;
        if has_muted_alert {
            one.silence("Muted", hms(1, 0, 0)).await;
            one.fire(&["Muted"]).await;
        }

        world.sink.refuse_connections(true);
        one.fire(&["Down/a"]).await;
        world.run(&[&one, &two], hms(0, 0, 32)).await;
        one.resolve(&["Down/a"]).await;
        world.sink.refuse_connections(false);
        world.run(&[&one, &two], hms(0, 0, 28)).await;
        assert_eq!(heard(&world).len(), 2, "the catch-up and its close");

        let [node, other] = if survivor == 0 { [one, two] } else { [two, one] };
        other.kill().await;
        world.until_members(&[&node], |node| node.view().live == 1).await;
        node.fire(&["Down/b"]).await;
        world.run_by_seconds(&[&node], 60).await;
        assert_eq!(heard(&world), ["90 firing Down/b"], "{has_muted_alert} {survivor}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_has_expired_and_returned_muted_does_not_swallow_the_next_page() {
    let (world, node) = notified(50).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    let matcher = RawMatcher { name: "instance".into(), op: MatchOp::Equal, value: "a".into() };
    let matcher_sets = vec![vec![matcher]];
    let silence = SilenceInput { matcher_sets, ends_at: Some(at(9000)), ..Default::default() };
    node.handle.set_silence(silence).await.unwrap();
    post_from(&node, Sender::Script, "Down/a", 100, Some(9000)).await;
    world.run(&[&node], hms(0, 1, 0)).await;

    post_from(&node, Sender::Script, "Down/b", 160, Some(9000)).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(heard(&world), ["190 resolved Down/a!", "190 firing Down/b"]);
}
