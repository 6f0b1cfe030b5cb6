//! One team's accident, as the other teams and the operator see it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::eventually;
use crate::harness::http::{self, Answer};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing};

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
