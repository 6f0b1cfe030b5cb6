//! What is wrong is refused with a clear line, and what is right beside it is kept.

use std::process::Output;
use std::time::Duration;

use serde_json::json;

use crate::harness::eventually;
use crate::harness::http::{self, post_json};
use crate::harness::node::{Node, QUIET};
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing, tocsin};

const GOOD: &str = "route: {receiver: r}\nreceivers: [{name: r}]\n";

fn run_node(config: &str, flags: &[&str]) -> Output {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("alertmanager.yml");
    std::fs::write(&file, config).expect("writable");
    tocsin()
        .arg("node")
        .arg(format!("--config.file={}", file.display()))
        .arg(format!("--storage.path={}", directory.path().join("data").display()))
        .args(["--cluster.listen-address=", "--web.listen-address=127.0.0.1:0"])
        .args(flags)
        .output()
        .expect("the binary runs")
}

/// The node ends with 1 and its standard error has all of `parts`.
#[track_caller]
fn check_refused(output: &Output, parts: &[&str]) {
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{text}");
    for part in parts {
        assert!(text.contains(part), "no {part:?} in:\n{text}");
    }
}

#[test]
fn all_mistakes_of_a_file_are_told_at_once_with_place_and_hint() {
    let config = "global:\n  resolve_timeuot: 5m\nroute:\n  receiver: r\n  group_wait: 5 parsecs\nreceivers:\n- name: r\n";
    let parts = [
        "alertmanager.yml:2:3",
        "resolve_timeuot",
        "resolve_timeout",
        "alertmanager.yml:5:15",
        "group_wait",
    ];
    check_refused(&run_node(config, &[]), &parts);
    check_refused(&run_node(config, &["--config.check"]), &parts);
}

#[test]
fn a_check_refuses_what_a_start_refuses() {
    let receiver = |name: &str| {
        format!(
            "- {{name: {name}, webhook_configs: [{{url: 'http://a', http_config: {{tls_config: {{ca_file: /nowhere/{name}}}}}}}]}}\n"
        )
    };
    let config = format!(
        "tracing: {{endpoint: 'a:1', tls_config: {{ca_file: /nowhere/t}}}}\nroute: {{receiver: r, routes: [{{receiver: s}}]}}\nreceivers:\n{}{}",
        receiver("r"),
        receiver("s"),
    );
    let parts = [
        "r/webhook[0]: tls_config: /nowhere/r cannot be read",
        "s/webhook[0]: tls_config: /nowhere/s cannot be read",
        "/nowhere/t",
    ];
    check_refused(&run_node(&config, &[]), &parts);
    check_refused(&run_node(&config, &["--config.check"]), &parts);
    let template = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(template.path(), "{{ if }}").expect("writable");
    let config = format!("{GOOD}templates: [{}]\n", template.path().display());
    check_refused(&run_node(&config, &["--config.check"]), &["missing value for if"]);
    let web = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(web.path(), "tls_server_config: {cert_file: /nowhere/c, key_file: /nowhere/k}")
        .expect("writable");
    let web = format!("--web.config.file={}", web.path().display());
    check_refused(&run_node(GOOD, &["--config.check", &web]), &["/nowhere/c"]);
    let text = "route: {receiver: r}\nreceivers: [{name: r, slack_configs: [{api_url: 'http://a', text: '{{ nope }}'}]}]\n";
    let output = run_node(text, &["--config.check"]);
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{told}");
    assert!(told.contains("this template will fail") && told.ends_with(": good\n"), "{told}");
}

#[test]
fn the_check_names_flags_that_have_no_effect() {
    let config = "route: {receiver: r}\nreceivers: [{name: r}]\n";
    let flags = [
        "--config.check",
        "--notify.fallback=r=typo",
        "--notify.fallback=gone=r",
        "--notify.escalation-receiver=lead",
    ];
    let expected = ["named \"typo\"", "named \"gone\"", "has no integrations", "named \"lead\""];
    check_refused(&run_node(config, &flags), &expected);
}

#[test]
fn unknown_receiver_is_named() {
    check_refused(
        &run_node("route: {receiver: nobody}\nreceivers: [{name: r}]\n", &[]),
        &["nobody"],
    );
}

#[test]
fn busy_port_is_one_clear_line() {
    let taken = tocsin_testkit::listener();
    let address = taken.local_addr().expect("bound").to_string();
    let output = tocsin()
        .args(["lb", "--backend=127.0.0.1:1", "--admin.socket=", "--stats.listen-address="])
        .arg(format!("--listen-address={address}"))
        .output()
        .expect("the binary runs");
    assert!(!output.status.success());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(&address) && text.contains("in use"), "{text}");
    check_refused(
        &run_node(GOOD, &[&format!("--web.listen-address={address}")]),
        &[&address, "in use"],
    );
}

#[test]
fn unusable_directory_is_one_clear_line() {
    let file = tempfile::NamedTempFile::new().expect("a temporary file");
    let path = file.path().display().to_string();
    let directory = tempfile::tempdir().expect("a temporary directory");
    let config = directory.path().join("alertmanager.yml");
    std::fs::write(&config, GOOD).expect("writable");
    let output = tocsin()
        .arg("node")
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.path={path}/data"))
        .args(["--cluster.listen-address=", "--web.listen-address=127.0.0.1:0"])
        .output()
        .expect("the binary runs");
    check_refused(&output, &[&path]);
}

#[test]
fn flags_are_refused_as_upstream_does() {
    check_refused(&run_node(GOOD, &["--nope"]), &["unknown long flag '--nope', try --help"]);
    check_refused(
        &run_node(GOOD, &["--config.file=x"]),
        &["flag 'config.file' cannot be repeated"],
    );
    check_refused(&run_node(GOOD, &["extra"]), &["unexpected extra"]);
    check_refused(
        &run_node(GOOD, &["--data.retention=1d"]),
        &["unknown unit \"d\" in duration \"1d\""],
    );
}

#[test]
fn bad_alerts_are_named_and_the_good_ones_kept() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: r, group_wait: 1h}}\nreceivers: [{{name: r, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let topology = Topology::start(&config, &[], "1s");
    let post = |body: &str| post_json(topology.port, "/api/v2/alerts", body).expect("answers");
    let answer = post("[{\"labels\"");
    assert_eq!(answer.status, 400);
    assert_eq!(answer.json()["code"], 400);
    let answer = post(&json!([{"annotations": {}}]).to_string());
    assert_eq!((answer.status, answer.json()["code"].as_i64()), (422, Some(602)));
    let answer = http::request(
        topology.port,
        "POST",
        "/api/v2/alerts",
        &[("Content-Type", "text/plain")],
        "[]",
    );
    assert_eq!(answer.expect("answers").status, 415);

    let answer = post(&json!([firing("Good1"), {"labels": {}}, firing("Good2")]).to_string());
    assert_eq!(answer.status, 400);
    assert_eq!(answer.body, "\"at least one label pair required\"\n");
    // The answer waits for one peer, which may be the other.
    let mut names = eventually("the first node has both", Duration::from_secs(10), || {
        Some(topology.nodes[0].alert_names()).filter(|names| 2 <= names.len())
    });
    names.sort();
    assert_eq!(names, ["Good1", "Good2"]);
}

#[test]
fn failed_starts_leave_no_further_log_segment() {
    let mut node = Node::new(&[QUIET]);
    node.start();
    node.wait_ready();
    assert_eq!(node.post("/api/v2/alerts", &json!([{"labels": {"a": "b"}}])).status, 200);
    node.stop();

    let directory = node.directory.path().join("data/tocsin");
    let segments = || {
        let files = std::fs::read_dir(&directory).expect("readable").flatten();
        files.filter(|file| file.file_name().to_string_lossy().starts_with("wal-")).count()
    };
    let before = segments();

    let _taken = std::net::TcpListener::bind(("127.0.0.1", node.gossip)).expect("reserved");
    for _ in 0..3 {
        node.start();
        assert!(!node.process().wait_end(Duration::from_secs(15)).success());
        assert_eq!(segments(), before);
    }
}
