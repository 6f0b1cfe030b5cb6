//! Senders whose posts keep being refused.

use serde_json::json;

use super::site::{Site, has, is_healthy, url};
use crate::harness::http;
use crate::harness::tocsin::firing;

const ACCESS: &str = "grants: [{roles: [sender, viewer], anonymous: true}]";

fn post(port: u16, headers: &[(&str, &str)], body: &str) -> u16 {
    let headers = [headers, &[("Content-Type", "application/json")]].concat();
    http::request(port, "POST", "/api/v2/alerts", &headers, body).expect("responds").status
}

#[test]
fn refusals_by_nodes_and_balancer_are_reported_with_their_causes_once_they_persist() {
    let mut site = Site::new(2);
    site.write("access.yml", ACCESS);
    for index in 0..2 {
        site.restart(index, &["--web.access-file=access.yml"]);
    }
    site.restart_balancer_with(&format!(
        "frontends: [{{bind: ['127.0.0.1:{}'], limits: {{body_bytes: 1000}}}}]\n\
         backends: [{{health_check: {{interval: 300ms}}, servers: ['127.0.0.1:{}', '127.0.0.1:{}']}}]",
        site.frontend, site.nodes[0].port, site.nodes[1].port,
    ));
    site.wait_healthy();

    let alerts = json!([firing("A")]).to_string();
    let refuse_all = || {
        assert_eq!(post(site.frontend, &[("Authorization", "Bearer old-token")], &alerts), 401);
        assert_eq!(post(site.frontend, &[], "[{"), 400);
        assert_eq!(post(site.frontend, &[], &" ".repeat(1001)), 413);
    };

    refuse_all();
    let report = http::get(site.nodes[0].port, "/api/v2/status/health").expect("responds").json();
    assert!(is_healthy(&report).is_some(), "{report}");

    site.wait_for(&[&url(site.stats)], |report| {
        refuse_all();
        has(report, "posts_refused", "the token is not in --web.access-file")?;
        has(
            report,
            "posts_refused",
            "The cluster keeps refusing posts of alerts: they are malformed",
        )?;
        has(
            report,
            "posts_refused",
            "The balancer keeps refusing posts of alerts: they are too large",
        )
    });
}

#[test]
fn a_password_for_a_proxy_in_front_is_ignored_while_the_node_has_no_users() {
    let mut site = Site::new(1);
    site.write("access.yml", ACCESS);
    site.restart(0, &["--web.access-file=access.yml"]);

    let alerts = json!([firing("A")]).to_string();
    assert_eq!(post(site.nodes[0].port, &[("Authorization", "Basic dTpw")], &alerts), 200);
}
