//! Failing receivers on real nodes: what the fallback gets, and where people see the trouble.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server};

use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing, tocsin};
use crate::harness::{eventually, from_now, http};

const SOON: Duration = Duration::from_secs(30);
const ROUTE: &str = "route: {receiver: team, group_wait: 0s, group_interval: 1s}";

fn page(port: u16, path: &str) -> String {
    http::get(port, path).expect("the node responds").body
}

/// Waits until the history and `alert explain` both show the text.
#[track_caller]
fn wait_explained(port: u16, text: &str) {
    eventually(text, SOON, || {
        page(port, "/history?view=notifications").contains(text).then_some(())
    });

    let url = format!("--alertmanager.url=http://127.0.0.1:{port}");
    let output = tocsin().args(["amtool", &url, "alert", "explain", "Down"]).output();
    let explained = String::from_utf8_lossy(&output.expect("amtool runs").stdout).into_owned();
    assert!(explained.contains(text), "{explained}");
}

#[test]
fn a_revoked_token_leads_to_one_firing_and_one_resolved_message_although_a_node_dies() {
    let slack = Server::start([Reply::text(401, "token s3cret was revoked")]);
    let backup = Sink::start();
    let config = format!(
        "{ROUTE}
receivers:
- {{name: team, slack_configs: [api_url: '{}']}}
- {{name: backup, webhook_configs: [url: '{}']}}",
        slack.url("/s3cret"),
        backup.url()
    );
    let flags = ["--notify.fallback=*=backup", "--web.external-url=http://am.example"];
    let mut topology = Topology::start(&config, &flags, "500ms");

    let mut alert = firing("Down");
    topology.post(&json!([alert]));
    let cause = "Receiver team (slack) failed: credentials refused (HTTP 401)";
    for node in &topology.nodes {
        wait_explained(node.port, &format!("sent to backup. {cause}"));
    }
    assert!(page(topology.port, "/routes").contains("falls back to backup, last"));

    let message = backup.told().remove(0).body;
    assert_eq!(message["groupKey"], "{}:{}:fallback");
    assert_eq!(message["commonAnnotations"]["tocsin_fallback"], cause);
    let link = message["acknowledgeURL"].as_str().expect("the message has a link");
    assert!(page(topology.port, link.trim_start_matches("http://am.example")).contains("Down"));

    let has_sent =
        |line: &str| line.starts_with("tocsin_notify_fallbacks_total") && line.ends_with(" 1");
    let sender =
        topology.nodes.iter_mut().find(|node| page(node.port, "/metrics").lines().any(has_sent));
    sender.expect("one node has counted the fallback").kill();

    let wait_for_retries = || {
        let wanted = slack.seen().len() + 6;
        eventually("the original is retried", SOON, || {
            (slack.seen().len() >= wanted).then_some(())
        });
    };
    wait_for_retries();
    alert["endsAt"] = from_now(0).into();
    topology.post(&json!([alert]));
    eventually("the fallback gets resolved", SOON, || (backup.told().len() > 1).then_some(()));
    wait_for_retries();

    let told = backup.told();
    assert_eq!(Vec::from_iter(told.iter().map(|one| one.status())), ["firing", "resolved"]);
    assert!(!backup.heard().contains("s3cret"));
}

#[test]
fn a_redirect_to_a_login_page_is_shown_as_a_refusal() {
    let hook = Server::start([Reply::redirect(302, "/login")]);
    let config = format!(
        "{ROUTE}\nreceivers: [{{name: team, webhook_configs: [url: '{}']}}]",
        hook.url("/")
    );
    let topology = Topology::start_with(1, &config, &["--notify.fallback=team=typo"], "500ms");
    topology.post(&json!([firing("Down")]));

    let port = topology.nodes[0].port;
    wait_explained(port, "the message was redirected, and has not been accepted");
    assert!(page(port, "/routes").contains("A flag has no effect."));
}
