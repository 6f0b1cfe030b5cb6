//! A cluster and a Jira whose search never catches up.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server};

use crate::harness::tocsin::{Topology, firing};
use crate::harness::{eventually, from_now};

#[test]
fn the_key_of_an_issue_is_known_at_its_end_and_at_the_next_outage() {
    let jira = Server::start([Reply::json(200, r#"{"key":"P-1","issues":[]}"#)]);
    let config = format!(
        "route: {{receiver: r, group_wait: 0s, group_interval: 1s}}\nreceivers:\n- name: r\n  \
         jira_configs: [{{api_url: '{}', project: P, issue_type: Bug}}]",
        jira.url("/")
    );
    let topology = Topology::start(&config, &[], "1s");
    for (ends_in, request, count) in
        [(1800, "POST /issue ", 1), (0, "GET /issue/P-1?", 1), (1800, "GET /issue/P-1?", 2)]
    {
        let mut alert = firing("Down");
        alert["endsAt"] = from_now(ends_in).into();
        topology.post(&json!([alert]));
        eventually(request, Duration::from_secs(60), || {
            jira.seen().into_iter().filter(|seen| seen.line.starts_with(request)).nth(count - 1)
        });
    }
}
