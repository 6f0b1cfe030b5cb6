//! Every outage and its end are notified, across silences, restarts and the death of a node.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::http::post_json;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing};
use crate::harness::{eventually, from_now, throughout};

/// The longest time until a notification that is due.
const SOON: Duration = Duration::from_secs(30);

/// A chat, and a service that keeps an incident for each group.
fn config(chat: &Sink, incidents: &Sink) -> String {
    format!(
        "route:\n  receiver: both\n  group_by: [job]\n  group_wait: 1s\n  group_interval: 2s\n  repeat_interval: 3s\n\
         receivers:\n- name: both\n  discord_configs: [{{webhook_url: '{}'}}]\n\
         \x20 pagerduty_configs: [{{url: '{}', routing_key: k}}]\n",
        chat.url(),
        incidents.url()
    )
}

/// As `config`, and repeated after a day.
fn config_once(chat: &Sink, incidents: &Sink) -> String {
    config(chat, incidents).replace("repeat_interval: 3s", "repeat_interval: 24h")
}

/// The last title in the chat: `[FIRING:1] …`.
fn title(chat: &Sink) -> String {
    let last = chat.told().pop().map(|told| told.body["embeds"][0]["title"].clone());
    last.as_ref().and_then(Value::as_str).unwrap_or_default().to_owned()
}

fn is_open(incidents: &Sink) -> bool {
    incidents.told().last().is_some_and(|told| told.body["event_action"] == "trigger")
}

/// Waits until both know that so many alerts fire.
#[track_caller]
fn wait_told(chat: &Sink, incidents: &Sink, count: usize) {
    eventually("both receivers are told", SOON, || {
        (title(chat).starts_with(&format!("[FIRING:{count}]")) && is_open(incidents)).then_some(())
    });
}

fn ended(name: &str) -> Value {
    let mut alert = firing(name);
    alert["endsAt"] = from_now(0).into();
    alert
}

/// Silences alerts by a pattern of their names.
fn silence(topology: &Topology, names: &str, seconds: i64) {
    let silence = json!({
        "matchers": [{"name": "alertname", "value": names, "isRegex": true}],
        "startsAt": from_now(0), "endsAt": from_now(seconds), "createdBy": "ann", "comment": "known",
    });
    let answer = post_json(topology.port, "/api/v2/silences", &silence.to_string());
    assert_eq!(answer.expect("the balancer answers").status, 200);
}

#[test]
fn end_in_a_silence_longer_than_the_log_is_told_though_all_nodes_were_restarted() {
    let (chat, incidents) = (Sink::start(), Sink::start());
    let mut topology = Topology::start(&config(&chat, &incidents), &[], "1s");
    topology.post(&json!([firing("Down")]));
    wait_told(&chat, &incidents, 1);
    silence(&topology, "Down", 25);
    topology.post(&json!([ended("Down")]));
    eventually("the incident is closed", SOON, || (!is_open(&incidents)).then_some(()));
    for node in &mut topology.nodes {
        node.kill();
    }
    for node in &mut topology.nodes {
        node.start();
    }
    eventually("the end is told after the silence", Duration::from_secs(60), || {
        title(&chat).starts_with("[RESOLVED").then_some(())
    });
}

#[test]
fn incident_of_an_alert_that_fires_silenced_stays_open() {
    let (chat, incidents) = (Sink::start(), Sink::start());
    let topology = Topology::start(&config_once(&chat, &incidents), &[], "1s");
    topology.post(&json!([firing("One"), firing("Two")]));
    wait_told(&chat, &incidents, 2);
    silence(&topology, "One|Two", 3600);
    topology.post(&json!([ended("One")]));
    throughout("the second one fires", Duration::from_secs(8), || is_open(&incidents));
    topology.post(&json!([ended("Two")]));
    eventually("the incident is closed", SOON, || (!is_open(&incidents)).then_some(()));
    assert!(title(&chat).starts_with("[FIRING:2]"), "a silence is silent");
}

#[test]
fn sources_that_disagree_between_two_flushes_make_no_outage() {
    let (chat, incidents) = (Sink::start(), Sink::start());
    let config = config_once(&chat, &incidents).replace("group_interval: 2s", "group_interval: 6s");
    let topology = Topology::start(&config, &[], "1s");
    topology.post(&json!([firing("Flap")]));
    wait_told(&chat, &incidents, 1);
    topology.post(&json!([ended("Flap")]));
    topology.post(&json!([firing("Flap")]));
    throughout("nothing more is told", Duration::from_secs(14), || {
        (chat.told().len(), incidents.told().len()) == (1, 1)
    });
}

#[test]
fn outage_after_a_silenced_end_is_told_though_the_node_that_knew_died() {
    let (chat, incidents) = (Sink::start(), Sink::start());
    let mut topology = Topology::start(&config_once(&chat, &incidents), &[], "1s");
    topology.post(&json!([firing("Again")]));
    wait_told(&chat, &incidents, 1);
    silence(&topology, "Again", 15);
    topology.post(&json!([ended("Again")]));
    eventually("the incident is closed", SOON, || (!is_open(&incidents)).then_some(()));
    topology.nodes[1].kill();
    topology.post(&json!([firing("Again")]));
    eventually("the new outage is told", Duration::from_secs(60), || {
        (chat.told().len() == 2 && is_open(&incidents)).then_some(())
    });
    throughout("once", Duration::from_secs(6), || chat.told().len() == 2);
}
