//! What `docs/guides/heartbeats.md` says.

use serde_json::json;

use crate::harness::pod::{Pod, cluster, until};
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

fn beat(pod: &Pod, source: &str, seconds: i64) {
    let labels = json!({"alertname": "Watchdog", "severity": "none", "prometheus": source});
    let alert = json!([{"labels": labels, "startsAt": "2020-01-01T00:00:00Z", "endsAt": from_now(seconds)}]);
    assert_eq!(pod.post("/api/v2/alerts", &alert).status, 200);
}

#[test]
fn a_lost_heartbeat_reaches_the_default_receiver_until_it_returns_or_is_forgotten() {
    let sink = Sink::start();
    let mut pods = cluster(&[("alertmanager.yml", &CONFIG.replace("URL", &sink.url()))], |node| {
        node.args([r#"--alerts.heartbeat=alertname="Watchdog""#, "--cluster.expiry-hold=1s"])
    });
    assert!(pods[0].get("/status").contains("No source of"));
    beat(&pods[2], "east", 3600);
    beat(&pods[2], "west", 3600);
    let count = |pod: &Pod, text: &str| pod.get("/status").matches(text).count();
    until(&pods, "both are listed", |pod| count(pod, ">alive<") == 2);
    pods[2].kill();

    let pods = &pods[..2];
    let told = |status: &str| {
        until(pods, status, |_| sink.told().last().is_some_and(|told| told.status() == status));
    };
    for (seconds, status) in [(0, "firing"), (3600, "resolved"), (0, "firing")] {
        beat(&pods[0], "west", seconds);
        told(status);
    }
    until(pods, "it is shown", |pod| count(pod, ">lost<") == 1);
    let page = pods[1].get("/status");
    let id = &page.split_once(r#"name="forget" value=""#).expect("a button").1[..16];
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let answer = http::request(pods[1].port, "POST", "/status", &form, &format!("forget={id}"));
    assert_eq!(answer.expect("answers").status, 303);
    told("resolved");
    until(pods, "it is forgotten", |pod| count(pod, "west") == 0);
    let labels = json!({"alertname": "HeartbeatLost", "severity": "none", "prometheus": "west"});
    assert!(sink.told().iter().all(|told| told.body["commonLabels"] == labels), "{}", sink.heard());
}
