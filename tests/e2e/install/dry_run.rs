//! A dry run beside Debian's Alertmanager, and their comparison.

use std::process::Command;
use std::slice::from_ref;
use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Process, Reply, Server};

use crate::harness::node::{Node, until};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, from_now, http};

const LIMIT: Duration = Duration::from_secs(60);

fn config(receiver: &Server, team: &str, text: &str) -> String {
    format!(
        "route:\n  receiver: ops\n  group_by: [alertname]\n  group_wait: 0s\n  \
         group_interval: 1s\n  routes: [{{receiver: chat, matchers: [team={team}]}}]\n\
         inhibit_rules: [{{source_matchers: [alertname=Host], target_matchers: [alertname=Disk]}}]\n\
         receivers:\n\
         - {{name: ops, webhook_configs: [{{url: '{url}'}}]}}\n\
         - {{name: chat, slack_configs: [{{api_url: '{url}', channel: c, text: '{text}'}}]}}\n",
        url = receiver.url("/")
    )
}

fn dry_run(config: &str, flags: &[&str]) -> Node {
    let mut node = Node::new(&[("alertmanager.yml", config)]);
    node.command.arg("--notify.dry-run").args(flags);
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");
    node
}

fn post(port: u16, names: &[&str], ends_in: i64) {
    let alert = |name: &&str| {
        let team = if *name == "Query" { "db" } else { "web" };
        let labels = json!({"alertname": name, "team": team});
        json!({"labels": labels, "startsAt": from_now(-60), "endsAt": from_now(ends_in)})
    };

    let alerts = Value::from_iter(names.iter().map(alert)).to_string();
    assert_eq!(http::post_json(port, "/api/v2/alerts", &alerts).expect("responds").status, 200);
}

/// An Alertmanager in production, with the node's directory as its own.
struct Production {
    port: u16,
    receiver: Server,
    _process: Process,
}

impl Production {
    fn start(node: &Node) -> Self {
        let receiver = Server::start([Reply::text(200, "ok")]);
        node.write("old.yml", &config(&receiver, "db", "text"));

        let port = free_port();
        let mut command = Command::new("prometheus-alertmanager");
        command
            .args(["--config.file=old.yml", "--storage.path=old", "--cluster.listen-address="])
            .arg("--data.maintenance-interval=500ms")
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .current_dir(&node.directory);
        let process = Process::start("alertmanager", &mut command);

        eventually("it is ready", LIMIT, || http::get(port, "/-/ready").ok());
        Self { port, receiver, _process: process }
    }

    fn compare(&self, node: &Node, flags: &[&str]) -> Process {
        let mut command = tocsin();
        command
            .args(["migrate", "--compare", "--state=old", "--every=500ms"])
            .arg(format!("--follow=http://127.0.0.1:{}", self.port))
            .arg(format!("--to=http://127.0.0.1:{}", node.port))
            .args(flags)
            .current_dir(&node.directory);
        Process::start("comparison", &mut command)
    }
}

#[test]
fn a_dry_run_records_everything_and_sends_only_tests() {
    let receiver = Server::start([Reply::text(200, "ok")]);
    let events =
        format!("event_recorder: {{webhook_outputs: [{{name: e, url: '{}'}}]}}", receiver.url("/"));
    let flags = ["--web.enable-receiver-test", "--enable-feature=event-recorder"];
    let mut node = dry_run(&(config(&receiver, "db", "text") + &events), &flags);

    post(node.port, &["Host", "Query"], 600);
    until(from_ref(&node), "both groups are recorded", |node| {
        node.get("/api/v2/history/alerts").matches("(dry run)").count() == 2
    });
    assert!(node.amtool("alert explain Host").1.contains("dry run: nobody was notified"));
    assert!(node.get("/history").contains("slack (dry run)"));
    assert!(node.get("/alerts").contains("This is a dry run: nobody is notified."));
    assert!(node.get("/metrics").contains("\ntocsin_dry_run 1\n"));
    assert_eq!(node.json("/api/v2/status/health")["findings"][0]["code"], "dry_run");

    assert!(node.get("/routes").contains("does send a real notification"));
    assert_eq!(node.post("/api/v2/receivers/ops/test", &Value::Null).status, 200);
    node.stop();
    assert!(receiver.only().body.contains("The sender is a dry run"));

    let list = |path: &str| {
        let entries = std::fs::read_dir(node.directory.path().join(path)).expect("a directory");
        Vec::from_iter(entries.flatten().map(|entry| entry.file_name()))
    };
    assert_eq!(list("data"), ["dry-run"]);
    assert_eq!(list("data/dry-run"), ["tocsin"]);
}

#[test]
fn a_dry_run_does_not_join_a_live_node() {
    let receiver = Server::start([Reply::text(200, "ok")]);
    let config = config(&receiver, "db", "text");

    let mut live = Node::new(&[("alertmanager.yml", &config)]);
    live.start();

    let mut dry = Node::new(&[("alertmanager.yml", &config)]);
    dry.command.args(["--notify.dry-run", "--cluster.reconnect-interval=200ms"]);
    dry.command.arg(format!("--cluster.peer=127.0.0.1:{}", live.gossip));
    dry.start();

    until(from_ref(&dry), "it is refused", |node| node.logged("and --notify.dry-run") > 0);
    assert_eq!(dry.logged("joins only other dry-run nodes"), 1);
    assert_eq!(live.json("/api/v2/status")["cluster"]["peers"].as_array().map(Vec::len), Some(1));
}

#[test]
fn the_same_configuration_behaves_the_same() {
    let unused = Server::start([Reply::text(200, "ok")]);
    let node = dry_run(&config(&unused, "db", "text"), &[]);
    let old = Production::start(&node);

    let matchers = json!([{"name": "alertname", "value": "Noise", "isRegex": false}]);
    let silence = json!({
        "matchers": matchers, "startsAt": from_now(0), "endsAt": from_now(600),
        "createdBy": "ann", "comment": "known",
    });
    http::post_json(old.port, "/api/v2/silences", &silence.to_string()).expect("responds");
    let mut comparison = old.compare(&node, &["--for=10s", "-o", "json"]);
    until(from_ref(&node), "the silence is copied", |node| {
        node.get("/api/v2/silences").contains("ann")
    });

    for port in [old.port, node.port] {
        post(port, &["Host"], 600);
        post(port, &["Disk", "Noise", "Query", "Load"], 600);
    }
    eventually("three groups are notified", LIMIT, || {
        (old.receiver.seen().len() >= 3).then_some(())
    });
    until(from_ref(&node), "the node has recorded them too", |node| {
        node.get("/api/v2/history/alerts").matches("(dry run)").count() >= 3
    });
    [old.port, node.port].into_iter().for_each(|port| post(port, &["Load"], 0));

    assert!(comparison.wait_end(LIMIT).success(), "{:?}", comparison.output());
    let verdict: Value = comparison.wait_line("a verdict", |line| serde_json::from_str(line).ok());
    assert_eq!((&verdict["verdict"], &verdict["differences"]), (&json!("same"), &json!([])));
    assert!(verdict["alerts"].as_u64() >= Some(4) && verdict["notifications"].as_u64() >= Some(3));
    assert!(unused.seen().is_empty());
}

#[test]
fn a_side_that_has_died_gives_no_verdict() {
    let unused = Server::start([Reply::text(200, "ok")]);
    let mut node = dry_run(&config(&unused, "db", "text"), &[]);
    let old = Production::start(&node);
    [old.port, node.port].into_iter().for_each(|port| post(port, &["Host"], 600));

    let mut comparison = old.compare(&node, &["--for=5s"]);
    comparison.wait_line("it runs", |line| line.starts_with("copying").then_some(()));
    node.kill();

    assert_eq!(comparison.wait_end(LIMIT).code(), Some(1));
    comparison.wait_line("why", |line| line.contains("or Tocsin failed").then_some(()));
}

#[test]
fn a_changed_route_a_broken_template_and_a_missing_secret_are_reported() {
    let unused = Server::start([Reply::text(200, "ok")]);
    let changed = config(&unused, "web", "{{ index .Alerts 9 }}")
        .replace(&format!("url: '{}'}}]}}\n- ", unused.url("/")), "url_file: pager.url}]}\n- ");
    let node = dry_run(&changed, &[]);
    let old = Production::start(&node);

    let mut comparison = old.compare(&node, &[]);
    [old.port, node.port].into_iter().for_each(|port| post(port, &["Host"], 600));

    for expected in [
        "difference: Alertmanager routes to ops by [alertname], Tocsin to chat by [alertname]",
        "difference: ops (webhook): Alertmanager has notified, but Tocsin would not",
        "difference: chat (slack): Tocsin would notify, but Alertmanager has not",
        "problem: chat (slack): template of text failed",
        "problem: The url_file pager.url of receiver ops is missing",
    ] {
        comparison.wait_line(expected, |line| line.starts_with(expected).then_some(()));
    }

    comparison.signal("INT");
    assert_eq!(comparison.wait_end(LIMIT).code(), Some(2));
    comparison.wait_line("a verdict", |line| line.starts_with("Do not switch yet").then_some(()));
}
