//! What `docs/guides/heartbeats.md` says.

use serde_json::json;

use crate::harness::node::{Node, cluster, until};
use crate::harness::sink::Sink;
use crate::harness::{from_now, http};

/// Routes and inhibition in the shape of kube-prometheus', with short times.
const CONFIG: &str = "
route:
  receiver: Default
  group_by: [namespace]
  group_wait: 0s
  group_interval: 1s
  routes:
  - {matchers: [alertname = Watchdog], receiver: Watchdog}
  - {matchers: [alertname = InfoInhibitor], receiver: 'null'}
  - {matchers: [severity = critical], receiver: Critical}
inhibit_rules:
- {source_matchers: [severity = critical], target_matchers: [severity =~ warning|info], equal: [namespace, alertname]}
receivers: [{name: Default, webhook_configs: [{url: 'URL'}]}, {name: Watchdog}, {name: Critical}, {name: 'null'}]
";

fn beat(node: &Node, source: &str, seconds: i64) {
    let labels = json!({"alertname": "Watchdog", "severity": "none", "prometheus": source});
    let alert = json!([{"labels": labels, "startsAt": "2020-01-01T00:00:00Z", "endsAt": from_now(seconds)}]);
    assert_eq!(node.post("/api/v2/alerts", &alert).status, 200);
}

#[test]
fn a_lost_heartbeat_reaches_the_default_receiver_until_it_returns_or_is_forgotten() {
    let sink = Sink::start();
    let mut nodes =
        cluster(&[("alertmanager.yml", &CONFIG.replace("URL", &sink.url()))], |command| {
            command.args([r#"--alerts.heartbeat=alertname="Watchdog""#, "--cluster.expiry-hold=1s"])
        });
    assert!(nodes[0].get("/status").contains("No source of"));
    beat(&nodes[2], "east", 3600);
    beat(&nodes[2], "west", 3600);
    let count = |node: &Node, text: &str| node.get("/status").matches(text).count();
    until(&nodes, "both are listed", |node| count(node, ">alive<") == 2);
    nodes[2].kill();

    let nodes = &nodes[..2];
    let told = |status: &str| {
        until(nodes, status, |_| sink.told().last().is_some_and(|told| told.status() == status));
    };
    for (seconds, status) in [(0, "firing"), (3600, "resolved"), (0, "firing")] {
        beat(&nodes[0], "west", seconds);
        told(status);
    }
    until(nodes, "it is shown", |node| count(node, ">lost<") == 1);
    let page = nodes[1].get("/status");
    let id = &page.split_once(r#"name="forget" value=""#).expect("a button").1[..16];
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let answer = http::request(nodes[1].port, "POST", "/status", &form, &format!("forget={id}"));
    assert_eq!(answer.expect("answers").status, 303);
    told("resolved");
    until(nodes, "it is forgotten", |node| count(node, "west") == 0);
    let labels = json!({"alertname": "HeartbeatLost", "severity": "none", "prometheus": "west"});
    assert!(sink.told().iter().all(|told| told.body["commonLabels"] == labels), "{}", sink.heard());
}
