//! Doctor, the Status page and the stats dashboard say when the last alerts arrived.

use serde_json::json;

use super::site::{LIMIT, Site, shows, url};
use crate::harness::tocsin::firing;
use crate::harness::{eventually, http};

const V1: &str = "/api/v1/alerts";
const V2: &str = "/api/v2/alerts";

fn post(port: u16, path: &str, headers: &[(&str, &str)], body: &str) -> u16 {
    let headers = [headers, &[("Content-Type", "application/json")]].concat();
    http::request(port, "POST", path, &headers, body).expect("responds").status
}

/// Waits until the line ends with `end` in every view, and the doctor exits with 0.
#[track_caller]
fn says_everywhere(site: &Site, end: &str) {
    for port in site.nodes.iter().map(|node| node.port).chain([site.stats]) {
        eventually(end, LIMIT, || {
            let output = site.command(&["doctor", &url(port)]).output().ok()?;
            let text = String::from_utf8_lossy(&output.stdout);
            let line = text.lines().find(|line| line.starts_with("Last alerts: "))?;
            (output.status.success() && line.ends_with(end)).then_some(())
        });

        let page = if port == site.stats { "/stats" } else { "/status" };
        shows(port, page, &format!("{end}</p>"));
    }
}

#[test]
fn every_node_and_the_balancer_name_the_last_sender() {
    let mut site = Site::new(2);
    site.start();
    says_everywhere(&site, "ago; test alerts do not count");

    let alerts = json!([firing("A")]).to_string();
    assert_eq!(post(site.frontend, V2, &[], &alerts), 200);
    says_everywhere(&site, "from 127.0.0.1 via 127.0.0.1");

    assert_eq!(post(site.frontend, V2, &[("X-Forwarded-For", "<b>, 192.0.2.7")], &alerts), 200);
    says_everywhere(&site, "from 192.0.2.7 via 127.0.0.1");

    assert_eq!(post(site.nodes[1].port, V1, &[], &alerts), 200);
    says_everywhere(&site, "from 127.0.0.1");

    site.stop(1);
    shows(site.nodes[0].port, "/status", "unknown for n1");
}

#[test]
fn the_arrivals_of_a_dead_node_still_count_on_the_dashboard() {
    let mut site = Site::new(2);
    site.start();

    let alerts = json!([firing("A")]).to_string();
    assert_eq!(post(site.nodes[1].port, V2, &[], &alerts), 200);
    says_everywhere(&site, "from 127.0.0.1");

    site.stop(1);
    shows(site.stats, "/stats", "1 of 2 up.");
    shows(site.stats, "/stats", "Alerts are arriving.");
}

#[test]
fn test_alerts_and_posts_that_store_nothing_are_no_arrival() {
    let mut site = Site::new(1);
    site.restart(0, &["--alerts.per-alertname-limit=1"]);
    let port = site.nodes[0].port;
    assert!(site.amtool(&["alert", "add", "TestAlert"]).status.success());

    for (body, status) in [
        (r#"[{"labels": {"alertname": "TocsinSetup", "tocsin_setup": "1"}}]"#, 200),
        (r#"[{"labels": {"alertname": "TestAlert", "over": "the limit"}}]"#, 200),
        (r#"[{"labels": {}}]"#, 400),
        ("[{", 400),
        ("[]", 200),
    ] {
        assert_eq!(post(port, V2, &[], body), status, "{body}");
        shows(port, "/status", "Last alerts: none since the node started");
    }

    let partly_valid = json!([{"labels": {}}, firing("A")]).to_string();
    assert_eq!(post(port, V2, &[], &partly_valid), 400);
    shows(port, "/status", "from 127.0.0.1</p>");
}
