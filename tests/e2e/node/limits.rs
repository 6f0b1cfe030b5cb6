//! One team's accident, as the other teams and the operator see it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::http::{self, Answer};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing};
use crate::harness::{eventually, from_now};

const PATIENCE: Duration = Duration::from_secs(60);

/// Alerts named `Page` go to the sink, and all others to a receiver with these keys.
fn start(sink: &Sink, receiver: &str) -> Topology {
    let config = format!(
        "
route: {{receiver: noise, group_wait: 0s, routes: [{{matchers: [alertname=Page], receiver: page}}]}}
receivers: [{{name: page, webhook_configs: [url: '{}']}}, {{name: noise, {receiver}}}]
",
        sink.url()
    );
    Topology::start_with(1, &config, &["--memory.limit=64MiB"], "1s")
}

fn post_traces(node: &Node, numbers: std::ops::Range<usize>) -> Answer {
    let trace = "x".repeat(100_000);
    let alerts = numbers
        .map(|at| json!({"labels": {"alertname": "Crash", "trace": format!("{at}{trace}")}}));
    http::post_json(node.port, "/api/v2/alerts", &Value::from_iter(alerts).to_string())
        .expect("a response")
}

fn get(node: &Node, path: &str) -> String {
    http::get(node.port, path).expect("a response").body
}

fn page(node: &Node, sink: &Sink) {
    http::post_json(node.port, "/api/v2/alerts", &json!([firing("Page")]).to_string())
        .expect("a response");
    eventually("the page arrives", PATIENCE, || sink.heard().contains("Page").then_some(()));
}

#[test]
fn a_runaway_is_limited_across_a_restart_and_named_everywhere() {
    let sink = Sink::start();
    let noise = Sink::start();
    let mut topology = start(&sink, &format!("webhook_configs: [url: '{}']", noise.url()));
    let node = &mut topology.nodes[0];
    assert_eq!(post_traces(node, 0..50).status, 413);
    assert_eq!(post_traces(node, 0..20).status, 200);

    node.kill();
    node.start();
    node.wait_ready();
    // This request waits until the stored alerts are in their groups, and so charged in full.
    get(node, "/api/v2/alerts/groups");

    let refusal = post_traces(node, 20..35);
    assert_eq!(refusal.status, 400);
    page(node, &sink);

    let named = "Crash{trace} uses ";
    let share = refusal.body.split_once(named).and_then(|(_, rest)| rest.split_once('%'));
    let percent = share.and_then(|(number, _)| number.parse::<u8>().ok());
    assert!(matches!(percent, Some(86..=91)), "{}", refusal.body);
    assert!(get(node, "/status").contains(named));
    let process = node.process.as_ref().expect("runs");
    eventually("the log names the rule", PATIENCE, || {
        process.output().concat().contains(named).then_some(())
    });

    assert!(get(node, "/alerts").len() < 200_000, "lists cut long labels");

    let metrics = get(node, "/metrics");
    assert!(metrics.contains(r#"consumer="Crash{trace}""#));

    let stored = get(node, "/api/v2/alerts").matches(r#""Crash""#).count();
    let refused = format!("tocsin_alerts_refused_total{{limit=\"memory\"}} {}\n", 35 - stored);
    assert!((20..30).contains(&stored) && metrics.contains(&refused), "{stored}");
}

#[test]
fn a_stalled_upload_returns_its_memory() {
    let topology = start(&Sink::start(), "");
    let node = &topology.nodes[0];
    let mut stalled = TcpStream::connect(("127.0.0.1", node.port)).expect("a connection");
    stalled.set_read_timeout(Some(PATIENCE)).expect("a timeout");
    let head = "POST /api/v2/alerts HTTP/1.1\r\nHost: localhost\r\n\
                Content-Type: application/json\r\nContent-Length: 1000000\r\n\r\n";
    stalled.write_all([head, &" ".repeat(100_000)].concat().as_bytes()).expect("sent");

    let mut status = [0; 12];
    stalled.read_exact(&mut status).expect("a response");
    assert_eq!(&status, b"HTTP/1.1 408");
    assert_eq!(post_traces(node, 0..2).status, 200);
}

/// Reading the receiver's URL from a pipe stands in for rendering that never ends.
#[test]
fn a_large_message_delays_no_other_page() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let pipe = directory.path().join("url");
    assert!(std::process::Command::new("mkfifo").arg(&pipe).status().expect("runs").success());

    let sink = Sink::start();
    let mut topology = start(&sink, &format!("webhook_configs: [url_file: '{}']", pipe.display()));
    let node = &mut topology.nodes[0];
    assert_eq!(post_traces(node, 0..2).status, 200);

    let flags =
        rustix::fs::OFlags::WRONLY | rustix::fs::OFlags::NONBLOCK | rustix::fs::OFlags::CLOEXEC;
    let _writer = eventually("the large message is under way", PATIENCE, || {
        rustix::fs::open(&pipe, flags, rustix::fs::Mode::empty()).ok()
    });
    page(node, &sink);
    node.kill();
}

#[test]
fn a_huge_configuration_file_is_refused() {
    let topology = start(&Sink::start(), "");
    let node = &topology.nodes[0];
    std::fs::write(node.config_file(), "#".repeat(17 << 20)).expect("writable");

    let refusal = node.reload();
    assert!(refusal.body.contains("larger than the limit of 16 MiB"), "{}", refusal.body);
}

#[test]
fn explain_finds_sources_and_near_misses_beside_a_storm() {
    let config = "
route: {receiver: nobody}
receivers: [name: nobody]
inhibit_rules:
  - {source_matchers: [alertname=Down], target_matchers: [alertname=Slow], equal: [host]}
";
    let topology = Topology::start_with(1, config, &[], "1s");
    let node = &topology.nodes[0];
    let alert = |name: &str, host: &str| json!({"labels": {"alertname": name, "host": host}});

    let storm = (0..300).map(|at| alert("Storm", &format!("{at:05000}")));
    let others = [alert("Down", "a"), alert("Slow", "a"), alert("Slow", "a:9100")];
    assert_eq!(node.post("/api/v2/alerts", &storm.chain(others).collect()).status, 200);

    let (_, text) = node.amtool("alert explain Slow");
    assert!(text.contains(r#"inhibited by alert alertname="Down" host="a""#), "{text}");
    assert!(text.contains("host must be equal"), "{text}");
}

#[test]
fn an_automatic_reload_that_lacks_memory_is_tried_again() {
    let config = "
route: {receiver: hook, group_by: [alertname], group_wait: 0s, group_interval: 1s}
receivers: [{name: hook}]
";
    let flags = ["--memory.limit=64MiB", "--config.auto-reload-interval=200ms"];
    let topology = Topology::start_with(1, config, &flags, "1s");
    let node = &topology.nodes[0];
    let post = |ends_at: String| {
        (0..50).for_each(|at| {
            let labels = json!({"alertname": "Crash", "trace": format!("{at:060000}")});
            let alerts = json!([{"labels": labels, "endsAt": ends_at}]);
            assert_eq!(node.post("/api/v2/alerts", &alerts).status, 200);
        });
    };
    post(from_now(3600));

    let routes = "routes: [{group_by: ['...'], continue: true}, {group_by: [trace]}]";
    let regrouping = config.replace("group_by: [alertname]", routes);
    std::fs::write(node.config_file(), regrouping).expect("writable");
    eventually("the reload is refused", PATIENCE, || {
        (node.logged("--memory.limit allows") > 0).then_some(())
    });

    post(from_now(-1));
    eventually("the file is loaded", PATIENCE, || {
        get(node, "/api/v2/status").contains("continue: true").then_some(())
    });
}

#[test]
fn explain_names_the_inhibiting_alert_in_a_storm() {
    let config = "
route: {receiver: nobody, group_wait: 1h}
receivers: [name: nobody]
inhibit_rules: [{source_matchers: [alertname=Down], target_matchers: [alertname=Slow]}]";
    let node = super::ui::start_with(config, &[], "/-/ready");

    let annotations = json!({"description": "x".repeat(1_000)});
    let down = |host: usize| json!({"labels": {"alertname": "Down", "host": host.to_string()}, "annotations": annotations});
    let slow = json!({"labels": {"alertname": "Slow"}});
    let alerts = serde_json::Value::from_iter((0..4_000).map(down).chain([slow]));
    assert_eq!(node.post("/api/v2/alerts", &alerts).status, 200);

    let (_, explained) = node.amtool("alert explain Slow");
    assert!(explained.contains(r#"inhibited by alert alertname="Down" host="#), "{explained}");
    assert_eq!(node.amtool("alert explain Down").0, Some(1), "the whole storm is not explained");
}
