//! One node's cluster port is not exposed, although the node reaches its peers.

use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::free_address;

use crate::harness::node::{Node, until};
use crate::harness::sink::Sink;
use crate::harness::tocsin::firing;
use crate::harness::{eventually, from_now, throughout};

#[test]
fn alerts_are_notified_once_and_silences_reach_every_node() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: r, group_by: [alertname], group_wait: 1s, group_interval: 2s}}\n\
         receivers: [{{name: r, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let blocked = free_address();
    let mut nodes = [(); 3].map(|()| Node::new(&[("alertmanager.yml", &config)]));
    let ports = [nodes[0].gossip, nodes[1].gossip, blocked.port()];

    for (node, own) in nodes.iter_mut().zip(ports) {
        node.command.arg(format!("--cluster.advertise-address=127.0.0.1:{own}"));
        node.command.args(ports.map(|port| format!("--cluster.peer=127.0.0.1:{port}")));
        node.command.arg("--cluster.peer-timeout=3s");
        node.start();
    }
    until(&nodes, "all are ready", |node| node.get("/-/ready") == "OK");

    let alerts = Value::from_iter((0..8).map(|number| firing(&format!("Down{number}"))));
    assert_eq!(nodes[2].post("/api/v2/alerts", &alerts).status, 200);
    eventually("all are notified", Duration::from_secs(20), || (sink.count() >= 8).then_some(()));
    throughout("none is notified twice", Duration::from_secs(10), || sink.count() == 8);

    let silence = json!({
        "matchers": [{"name": "alertname", "value": "Other", "isRegex": false}],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "test", "comment": "test",
    });
    assert_eq!(nodes[0].post("/api/v2/silences", &silence).status, 200);
    until(&nodes, "all have the silence", |node| node.get("/api/v2/silences").contains("Other"));
}
