//! An alert is taken and given back, and the second team is notified of one that nobody takes: through the balancer,
//! while another node is dead at each step.

use std::time::Duration;

use serde_json::json;

use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing, tocsin};
use crate::harness::{eventually, throughout};

/// The longest time until a notification that is due, though its node has died.
const SOON: Duration = Duration::from_secs(30);

fn config(on_call: &Sink, team_lead: &Sink) -> String {
    format!(
        "route:\n  receiver: on-call\n  group_by: [job]\n  group_wait: 1s\n  group_interval: 2s\n  repeat_interval: 24h\n  routes:\n\
         \x20 - {{receiver: on-call, matchers: [severity=\"critical\"], continue: true}}\n\
         \x20 - {{receiver: team-lead, matchers: [severity=\"critical\"], group_by: ['...'], group_wait: 20s}}\n\
         receivers:\n- name: on-call\n  webhook_configs: [{{url: '{}'}}]\n- name: team-lead\n  webhook_configs: [{{url: '{}'}}]\n",
        on_call.url(),
        team_lead.url()
    )
}

/// The firing alerts of each message, in order.
fn messages(sink: &Sink) -> Vec<String> {
    let names = |told: &crate::harness::sink::Told| {
        let mut names = told.names("firing");
        names.sort();
        names.join(" ")
    };
    sink.told().iter().map(names).collect()
}

#[track_caller]
fn wait_told(sink: &Sink, expected: &[&str]) {
    eventually(&format!("{expected:?} is told"), SOON, || {
        (messages(sink).len() >= expected.len()).then_some(())
    });
    assert_eq!(messages(sink), expected);
}

fn fire(topology: &Topology, name: &str) {
    let mut alert = firing(name);
    alert["labels"]["severity"] = "critical".into();
    topology.post(&json!([alert]));
}

/// `amtool alert ack` or `unack` of an alert, through the balancer.
fn amtool(topology: &Topology, verb: &str, name: &str) {
    let url = format!("--alertmanager.url=http://127.0.0.1:{}", topology.port);
    let output = tocsin().args(["amtool", &url, "alert", verb, name]).output().expect("it runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Does something while a node is dead.
fn without(dead: usize, topology: &mut Topology, act: impl FnOnce(&Topology)) {
    topology.nodes[dead].kill();
    act(topology);
    topology.nodes[dead].start();
    topology.nodes[dead].wait_ready();
}

#[test]
fn who_takes_an_alert_spares_the_second_team_though_nodes_die() {
    let (on_call, team_lead) = (Sink::start(), Sink::start());
    let mut topology = Topology::start(&config(&on_call, &team_lead), &[], "500ms");
    without(0, &mut topology, |topology| {
        fire(topology, "Taken");
        wait_told(&on_call, &["Taken"]);
        amtool(topology, "ack", "Taken");
    });
    without(1, &mut topology, |topology| {
        fire(topology, "Forgotten");
        wait_told(&on_call, &["Taken", "Forgotten"]);
    });
    without(2, &mut topology, |_| wait_told(&team_lead, &["Forgotten"]));
    without(0, &mut topology, |topology| {
        amtool(topology, "unack", "Taken");
        wait_told(&on_call, &["Taken", "Forgotten", "Forgotten Taken"]);
    });
    throughout("nothing is told twice", Duration::from_secs(5), || {
        (on_call.told().len(), team_lead.told().len()) == (3, 1)
    });
}
