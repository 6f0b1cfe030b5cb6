//! Mistakes in configurations, posts and command lines are reported where people look.

use std::os::unix::net::UnixDatagram;
use std::slice::from_ref;

use serde_json::json;

use crate::harness::node::{Node, QUIET, cluster, until};
use crate::harness::tocsin::firing;
use crate::harness::{free_port, from_now};

const STAR: &str = "receivers: [{name: r}]\nroute: {receiver: r, routes: [{matchers: [a=*]}]}\n";
const PLACE: &str = "alertmanager.yml:2:43: route.routes[0].matchers[0]: ";

fn started(flags: &[&str]) -> Node {
    let mut node = Node::new(&[QUIET, ("web.yml", "")]);
    node.command.args(flags);
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");
    node
}

#[test]
fn warnings_fail_a_check_only_with_strict() {
    let mut node = Node::new(&[("alertmanager.yml", STAR), ("good.yml", QUIET.1)]);
    assert_eq!(node.amtool("check-config --strict good.yml").0, Some(0));

    for (command, expected) in
        [("check-config", 0), ("check-config --strict", 1), ("config check --strict", 1)]
    {
        let (code, said) = node.amtool(&format!("{command} alertmanager.yml good.yml"));
        assert!(code == Some(expected) && said.contains(PLACE), "{command}: {said}");
    }

    let output = node.command.arg("--config.check").output().expect("runs");
    assert!(output.status.success() && String::from_utf8_lossy(&output.stderr).contains(PLACE));
}

#[test]
fn a_reload_and_the_ui_show_the_warnings_of_a_node() {
    let nodes = cluster(&[QUIET], |command| command);
    nodes[1].write("alertmanager.yml", STAR);

    let (code, said) = nodes[0].amtool("config reload");
    assert_eq!((code, said.matches(PLACE).count()), (Some(0), 1), "{said}");
    assert!(nodes[1].get("/config").contains(PLACE));
}

#[test]
fn silence_add_warns_of_matchers_and_succeeds() {
    let node = started(&[]);
    for (matchers, warnings) in [("a=*", 1), ("a=x|y b=x b=y", 2), ("a='x'", 1), ("a=~x|y", 0)] {
        let (code, said) = node.amtool(&format!("silence add -c test -a ann {matchers}"));
        assert_eq!((code, said.matches("\nwarning: ").count()), (Some(0), warnings), "{said}");
    }
}

#[test]
fn silence_import_reads_exports_that_powershell_has_appended() {
    let export = json!([{
        "matchers": [{"name": "a", "value": "b", "isRegex": false}],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "ann", "comment": "größer",
    }]);
    let text = format!("\u{feff}{export}\r\n{export}\r\n");
    let bytes: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();

    let node = started(&[]);
    std::fs::write(node.directory.path().join("all.json"), bytes).expect("writable");
    assert_eq!(node.amtool("silence import all.json").0, Some(0));
    assert_eq!(node.get("/api/v2/silences").matches("größer").count(), 2);
}

#[test]
fn a_refused_post_is_logged_once_and_counted_with_its_cause() {
    let node = started(&["--web.config.file=web.yml", "--alerts.max-alerts=1"]);
    let bad_link = json!([{"labels": {"a": "b"}, "generatorURL": "no scheme"}]);
    let two = json!([firing("A"), firing("B")]);

    (0..3).for_each(|_| assert_eq!(node.post("/api/v2/alerts", &bad_link).status, 422));
    assert_eq!(node.post("/api/v1/alerts", &json!([{"labels": {}}])).status, 400);
    assert_eq!(node.post("/api/v2/alerts", &two).status, 400);
    assert_eq!(node.post("/prefix/api/v2/alerts", &two).status, 404);
    assert_eq!(node.post("/api/v2/alerts", &json!([])).status, 200);

    let hash = "$2b$04$abcdefghijklmnopqrstuu5Tz0eyRXa8p1J0nGv7kF8tqQkMeSmIa";
    node.write("web.yml", &format!("basic_auth_users: {{ann: '{hash}'}}"));
    assert_eq!(node.post("/api/v2/alerts", &two).status, 401);
    node.write("web.yml", "basic_auth_users: {}");

    until(from_ref(&node), "the last refusal is logged", |node| {
        node.logged("cause=unauthorized") == 1
    });
    assert_eq!(node.logged("generatorURL"), 1);

    let metrics = node.get("/metrics");
    for (cause, count) in
        [("invalid", 4), ("limit", 1), ("path", 1), ("unauthorized", 1), ("other", 0)]
    {
        let line = format!("tocsin_posts_refused_total{{cause=\"{cause}\"}} {count}\n");
        assert!(metrics.contains(&line), "{line}");
    }
}

#[test]
fn systemd_hears_ready_after_web_yml_and_before_the_peers() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("notify");
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_nonblocking(true).expect("ours");
    let heard_ready = || {
        let mut buffer = [0; 500];
        std::iter::from_fn(|| socket.recv(&mut buffer).ok().map(|_| buffer))
            .any(|message| message.starts_with(b"READY=1"))
    };

    let mut node =
        Node::new(&[QUIET, ("web.yml", "tls_server_config: {cert_file: a, key_file: b}")]);
    node.command.env("NOTIFY_SOCKET", &path).arg("--web.config.file=web.yml");
    node.command.arg(format!("--cluster.peer=127.0.0.1:{}", free_port()));
    assert!(!node.command.output().expect("runs").status.success());
    assert!(!heard_ready());

    node.write("web.yml", "");
    node.start();
    until(from_ref(&node), "READY=1", |_| heard_ready());
    assert_eq!(node.get("/-/healthy"), "OK");
}

#[test]
fn the_error_about_labels_has_upstreams_bytes() {
    let said =
        Node::new(&[QUIET]).amtool("config routes test --config.file=alertmanager.yml {foo=bar}");
    let error = "amtool: error: Failed to parse labels: unexpected open or close brace: {foo=bar}";
    assert_eq!(said, (Some(1), format!("{error}\n\n")));
}
