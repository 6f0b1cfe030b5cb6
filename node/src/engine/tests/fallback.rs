//! What a fallback receiver gets. `sim::tests::fallback` has the timing in a cluster.

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use super::world::{TestNode, World, hms};

/// Part of every request to the receiver `team`.
const TEAM: &str = r#""receiver":"team""#;

/// Groups are due at second 30, then each minute. `routes` come before the route to `team`.
fn configure(world: &World, routes: &str) {
    world.configure(&format!(
        "
route:
  receiver: team
  group_by: [alertname]
  group_interval: 1m
  repeat_interval: 10m
  routes: [{routes} {{receiver: team}}]
receivers:
- {{name: team, webhook_configs: [url: URL/a, url: URL/b]}}
- {{name: backup, webhook_configs: [url: URL/backup]}}
- {{name: third, webhook_configs: [url: URL/third]}}
time_intervals: [{{name: always, time_intervals: [weekdays: ['sunday:saturday']]}}]"
    ));
}

async fn start(routes: &str, flags: &[&str]) -> (World, TestNode) {
    let world = World::new().await;
    configure(&world, routes);
    world.sink.answer_by_text(TEAM, 401);

    let mut options = world.options();
    options.notify_fallbacks = flags.iter().map(|flag| flag.parse().unwrap()).collect();
    let node = world.node_with(options, tocsin_cluster::Options::default()).await;
    node.fire(&["Down/a"]).await;
    (world, node)
}

/// The accepted messages of the next minutes, without those to the team's second integration.
async fn heard(world: &World, node: &TestNode, minutes: u64) -> Vec<String> {
    world.run(&[node], hms(0, minutes, 0)).await;
    let mut lines = world.heard();
    lines.retain(|line| !line.contains(" /b:"));
    lines.sort();
    lines
}

#[tokio::test(start_paused = true)]
async fn the_fallback_is_resolved_by_its_alerts_and_not_by_the_recovery() {
    let (world, node) = start("", &["team=backup"]).await;
    assert_eq!(heard(&world, &node, 2).await, ["30 /backup: firing Down/a"]);
    node.fire(&["Down/b"]).await;
    assert_eq!(heard(&world, &node, 1).await, ["150 /backup: firing Down/a Down/b"]);

    world.sink.answer_by_text(TEAM, 200);
    node.fire(&["Down/c"]).await;
    let expected = ["210 /a: firing Down/a Down/b Down/c", "870 /a: firing Down/a Down/b Down/c"];
    assert_eq!(heard(&world, &node, 12).await, expected);

    node.resolve(&["Down/a", "Down/b"]).await;
    let expected =
        ["930 /a: firing Down/a! Down/b! Down/c", "930 /backup: resolved Down/a! Down/b!"];
    assert_eq!(heard(&world, &node, 2).await, expected);
}

#[tokio::test(start_paused = true)]
async fn a_failed_repeat_falls_back_and_is_repeated_while_the_receiver_fails() {
    let (world, node) = start("", &["*=backup"]).await;
    world.sink.answer_by_text(TEAM, 200);
    assert_eq!(heard(&world, &node, 1).await, ["30 /a: firing Down/a"]);

    world.sink.answer_by_text(TEAM, 401);
    assert_eq!(heard(&world, &node, 11).await, ["690 /backup: firing Down/a"]);
    assert_eq!(heard(&world, &node, 11).await, ["1350 /backup: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_has_opted_out_has_no_fallback() {
    let (world, node) = start("", &["*=backup", "team="]).await;
    assert_eq!(heard(&world, &node, 3).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_failing_fallback_stays_owed_and_starts_no_chain() {
    let (world, node) = start("", &["team=backup", "backup=third"]).await;
    world.sink.answer([400; 3]);
    assert_eq!(heard(&world, &node, 4).await, ["210 /backup: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_route_to_the_fallback_replaces_it_only_after_a_notification() {
    let early = "group_wait: 10s";
    let muted = "group_wait: 10s, mute_time_intervals: [always]";
    for (setting, falls_back) in [(early, false), ("group_wait: 30m", true), (muted, true)] {
        let route = format!("{{receiver: backup, continue: true, {setting}}},");
        let (world, node) = start(&route, &["team=backup"]).await;
        world.run(&[&node], hms(0, 2, 0)).await;

        let messages = world.sink.take().into_iter();
        let marks =
            messages.map(|one| one.body["commonAnnotations"]["tocsin_fallback"].is_string());
        assert_eq!(Vec::from_iter(marks), [falls_back], "{setting}");
        node.stop().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_digest_about_an_earlier_episode_does_not_replace_the_fallback() {
    let digest = "{receiver: backup, continue: true, group_wait: 10s, group_interval: 6h},";
    let (world, node) = start(digest, &["team=backup"]).await;
    assert_eq!(heard(&world, &node, 1).await, ["10 /backup: firing Down/a"]);

    node.resolve(&["Down/a"]).await;
    assert_eq!(heard(&world, &node, 1).await, [""; 0]);
    node.fire(&["Down/a"]).await;
    assert_eq!(heard(&world, &node, 1).await, ["150 /backup: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn two_receivers_with_one_group_key_do_not_share_a_fallback_incident() {
    let (world, node) = start("{receiver: third, continue: true},", &["*=backup"]).await;
    let keys = async || {
        world.run(&[&node], hms(0, 1, 0)).await;
        let messages = world.sink.take().into_iter().filter(|one| one.path == "/backup");
        let mut keys = Vec::from_iter(messages.map(|one| one.body["groupKey"].to_string()));
        keys.sort();
        keys
    };
    let key = r#""{}/{}:{alertname=\"Down\"}:fallback"#;
    let expected = [format!("{key}\""), format!("{key}:team\"")];
    world.sink.answer_by_text(r#""receiver":"t"#, 401);
    assert_eq!(keys().await, expected);

    // An open incident keeps its key when the routes change.
    configure(&world, "");
    node.handle.reload().await.unwrap();
    node.resolve(&["Down/a"]).await;
    assert_eq!(keys().await, expected);
}

#[tokio::test(start_paused = true)]
async fn an_alert_that_joins_a_rate_limited_message_reaches_the_fallback() {
    let (world, node) = start("", &["team=backup"]).await;
    world.sink.answer_by_text(TEAM, 429);
    node.fire(&Vec::from_iter((0..50).map(|group| &*format!("Other{group}/a").leak()))).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    node.fire(&["Down/b"]).await;

    assert!(
        heard(&world, &node, 2).await.contains(&"150 /backup: firing Down/a Down/b".to_owned())
    );
}

#[tokio::test(start_paused = true)]
async fn an_escalation_whose_clock_has_restarted_does_not_replace_the_fallback() {
    let route = "{receiver: backup, continue: true, group_by: ['...'], group_wait: 10m},";
    let (world, node) = start(route, &["team=backup"]).await;
    node.silence("Down", hms(0, 11, 0)).await;

    assert_eq!(heard(&world, &node, 13).await, ["690 /backup: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_silence_holds_back_the_fallback_and_restarts_its_time() {
    let (world, node) = start("", &["team=backup"]).await;
    world.sink.answer_by_text(TEAM, 503);
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(0, 3, 0)).await;

    assert_eq!(heard(&world, &node, 6).await, ["390 /backup: firing Down/a"]);
}

#[tokio::test(start_paused = true)]
async fn a_rate_limit_starts_no_fallback_while_other_messages_get_through() {
    let (world, node) = start("", &["team=backup"]).await;
    world.sink.answer_by_text(r#""groupKey":"{}/{}:{alertname=\"Down\"}""#, 429);
    for minute in 0..4 {
        node.fire(&[&format!("Other{minute}/a")]).await;
        let lines = heard(&world, &node, 1).await;
        std::assert_matches!(&lines[..], [line] if line.contains("/a: firing Other"));
    }

    let lines = heard(&world, &node, 2).await;
    std::assert_matches!(&lines[..], [line] if line.ends_with("/backup: firing Down/a"));
}

/// A mail server's side of one connection, which rejects the recipient `gone`.
async fn serve_mail(stream: TcpStream) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 ready\r\n").await?;

    while let Some(line) = lines.next_line().await? {
        if line == "DATA" {
            writer.write_all(b"354 go on\r\n").await?;
            while lines.next_line().await?.is_some_and(|line| line != ".") {}
        }

        let reply = if line.contains("<gone@") { "550 no such user\r\n" } else { "250 ok\r\n" };
        writer.write_all(reply.as_bytes()).await?;
    }
    Ok(())
}

#[tokio::test(start_paused = true)]
async fn a_rejected_mail_falls_back_on_time_while_other_groups_get_through() {
    let world = World::new().await;
    let listener = tocsin_testkit::async_listener().await;
    let config = "
global: {smtp_smarthost: 'SERVER', smtp_from: a@example.org, smtp_require_tls: false}
route: {receiver: team, group_by: [alertname], group_interval: 1h}
receivers:
- {name: team, email_configs: [to: '{{ .GroupLabels.alertname }}@example.org']}
- {name: backup, webhook_configs: [url: URL/backup]}";
    world.configure(&config.replace("SERVER", &listener.local_addr().unwrap().to_string()));
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve_mail(stream));
        }
    });

    let mut options = world.options();
    options.notify_fallbacks = vec!["team=backup".parse().unwrap()];
    options.notify_fallback_after = hms(0, 4, 0);
    let node = world.node_with(options, tocsin_cluster::Options::default()).await;

    node.fire(&["gone/a"]).await;
    world.run(&[&node], hms(0, 3, 55)).await;
    node.fire(&["present/a"]).await;
    world.run(&[&node], hms(0, 0, 34)).await;
    assert_eq!(world.heard(), [""; 0]);

    // The deadline is at second 270, when the backoff has grown to about a minute.
    world.run(&[&node], hms(0, 0, 6)).await;
    assert_eq!(world.heard().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_delivery_by_its_own_route_ends_the_failure_of_a_fallback() {
    let (world, node) =
        start("{matchers: [alertname=Own], receiver: backup},", &["*=backup"]).await;
    let is_failing = || {
        let results = node.handle.last_results("team");
        results.iter().any(|one| one.name.is_fallback && one.failing.is_some())
    };

    world.sink.answer_by_text("Down", 401);
    world.run(&[&node], hms(0, 1, 0)).await;
    node.silence("Down", hms(1, 0, 0)).await;
    assert!(is_failing());

    node.fire(&["Own/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert!(!is_failing());
}

#[tokio::test(start_paused = true)]
async fn a_fallback_that_refused_a_resolution_lacks_nothing_once_the_alert_fires_again() {
    let (world, node) = start("", &["team=backup"]).await;
    let failing = || {
        node.handle
            .backlog()
            .undelivered
            .into_keys()
            .map(|name| (name.receiver, name.integration))
            .collect::<Vec<_>>()
    };
    world.run(&[&node], hms(0, 1, 0)).await;
    world.sink.answer_by_text(TEAM, 200);
    world.run(&[&node], hms(0, 1, 0)).await;

    world.sink.answer_by_text(r#""receiver":"backup""#, 400);
    node.resolve(&["Down/a"]).await;
    world.run(&[&node], hms(0, 1, 0)).await;
    assert_eq!(failing(), [("team".to_owned(), "fallback webhook".to_owned())]);

    node.fire(&["Down/a"]).await;
    world.run(&[&node], hms(0, 2, 0)).await;
    assert_eq!(failing(), []);
}
