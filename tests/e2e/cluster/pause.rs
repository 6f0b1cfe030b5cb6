//! A host pauses all nodes for a moment, as during a snapshot.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use crate::harness::node::until;
use crate::harness::pause;
use crate::harness::tocsin::{Topology, firing};

/// More than the 1.2 s that a node counts as a stall.
const PAUSE: Duration = Duration::from_secs(2);

#[test]
fn a_resolution_from_a_short_pause_of_all_nodes_is_accepted() {
    let config = "route: {receiver: nobody}\nreceivers: [{name: nobody}]\n";
    let mut topology = Topology::start(config, &[], "1h");
    let mut alert = firing("DiskFull");
    topology.post(&json!([alert]));
    until(&topology.nodes, "the alert fires", |node| node.alert_names() == ["DiskFull"]);

    // A node dates a stall from its last tick, so the update above must precede a tick.
    pause(PAUSE);

    topology.nodes.iter_mut().for_each(|node| node.process().freeze());
    pause(PAUSE);
    alert["endsAt"] = json!(Timestamp::now().to_string());
    topology.nodes.iter_mut().for_each(|node| node.process().signal("CONT"));

    // Two Prometheus replicas report the same resolution.
    topology.post(&json!([alert]));
    topology.post(&json!([alert]));
    until(&topology.nodes, "the alert is resolved", |node| node.alert_names().is_empty());
}
