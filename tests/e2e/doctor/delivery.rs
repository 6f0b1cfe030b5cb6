//! The verdict and the alert counts follow what has really reached the receivers.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::{Reply, Server};

use super::site::{Site, has, is_healthy, shows, url};
use crate::harness::tocsin::firing;
use crate::harness::{eventually, http};

/// One node whose groups are flushed only once during a test.
fn start(webhook: &Server, flags: &[&str]) -> Site {
    let config = format!(
        "route: {{receiver: ops, group_by: [alertname], group_wait: 0s, group_interval: 1h}}\n\
         receivers: [{{name: ops, webhook_configs: [{{url: '{}'}}]}}]\n",
        webhook.url("/")
    );

    let mut site = Site::new(1);
    site.write("n0.yml", &config);
    site.restart(0, flags);
    site
}

fn fire(port: u16, name: &str) {
    shows(port, "/-/ready", "OK");
    let response = http::post_json(port, "/api/v2/alerts", &json!([firing(name)]).to_string());
    assert_eq!(response.expect("responds").status, 200);
}

#[test]
fn a_rejected_group_is_reported_while_other_groups_are_delivered() {
    let webhook = Server::start([Reply::text(400, ""), Reply::text(200, "")]);
    let mut site = start(&webhook, &[]);
    let node = site.nodes[0].port;

    fire(node, "Rejected");
    site.finds(node, "receiver_failing", "400");
    fire(node, "Delivered");
    site.wait_for(&[&url(node)], |report| {
        let flow = json!({"firing": 2, "muted": 0, "pending": 0, "failing": 1});
        let is_delivered = report["members"][0]["process"]["delivered"] == 1;
        has(report, "receiver_failing", "1 alert is not delivered")
            .filter(|()| is_delivered && report["flow"] == flow)
    });
    shows(node, "/metrics", r#"tocsin_findings{code="receiver_failing",severity="error"} 1"#);

    let wait_settled = |site: &Site| {
        let flow = json!({"firing": 2, "muted": 1, "pending": 0, "failing": 0});
        site.wait_for(&[&url(node)], |report| {
            is_healthy(report).filter(|()| report["flow"] == flow)
        });
    };
    let silence = site.amtool(&["silence", "add", "Rejected", "--author=a", "--comment=c"]);
    assert!(silence.status.success(), "{silence:?}");
    wait_settled(&site);

    site.restart(0, &[]);
    wait_settled(&site);
}

#[test]
fn a_successful_test_notification_ends_the_finding_on_all_nodes() {
    let webhook = Server::start([Reply::text(401, "")]);
    let config = format!(
        "route: {{receiver: ops, group_wait: 0s, group_interval: 1h}}\n\
         receivers: [{{name: ops, webhook_configs: [{{url: '{}'}}]}}]\n",
        webhook.url("/")
    );

    let mut site = Site::new(2);
    for index in 0..2 {
        site.write(&format!("n{index}.yml"), &config);
        site.restart(index, &["--web.enable-receiver-test", "--cluster.peer-timeout=10m"]);
    }
    let [first, second] = [0, 1].map(|index| site.nodes[index].port);
    site.wait_for(&[&url(first)], is_healthy);

    fire(first, "Refused");
    site.finds(second, "receiver_failing", "401");

    // Each node tries once in this hour, so only the test notification can succeed.
    eventually("both nodes are refused", Duration::from_secs(60), || {
        webhook.seen().get(1).cloned()
    });
    webhook.reply_from_now(Reply::text(200, ""));

    let response = http::post_json(first, "/api/v2/receivers/ops/test", "").expect("responds");
    assert_eq!(response.status, 200, "{response:?}");
    site.wait_for(&[&url(second)], is_healthy);

    let history = http::get(second, "/api/v2/history").expect("responds").body;
    assert!(history.contains("ops") && !history.contains("{test}"), "{history}");
}

#[test]
fn a_receiver_that_never_responds_is_reported_before_the_request_times_out() {
    let webhook = Server::start([Reply::hang()]);
    let site = start(&webhook, &["--cluster.peer-timeout=1s"]);
    let node = site.nodes[0].port;

    fire(node, "Waiting");
    site.finds(node, "notifications_late", "1 alert is not delivered");
    shows(node, "/alerts", "Notifications to ops are late.");
}

#[test]
fn a_frozen_node_is_named_through_the_frontend() {
    let mut site = Site::new(3);
    site.start();

    site.nodes[1].process.as_ref().expect("it runs").signal("STOP");
    for observer in [0, 2] {
        site.finds(site.nodes[observer].port, "peer_unreachable", "n1");
    }

    // One call for each server in the rotation.
    for _ in 0..3 {
        let output = site.command(&["doctor", "--timeout=2s", &url(site.frontend)]).output();
        let text = String::from_utf8(output.expect("it runs").stdout).expect("text");
        assert!(text.contains("peer_unreachable"), "{text}");
    }
}

#[test]
fn a_loopback_address_in_the_image_gets_a_remedy_that_fits_the_terminal() {
    let mut site = Site::new(1);
    site.write(
        "n0.yml",
        "route: {receiver: ops, group_wait: 0s}\n\
         receivers: [{name: ops, webhook_configs: [url: 'http://127.0.0.1:1/s3cret']}]",
    );
    site.restart_with(0, &[], &[("TOCSIN_IN_IMAGE", "1")]);

    let port = site.nodes[0].port;
    fire(port, "Down");
    site.finds(port, "receiver_failing", "the container itself");

    for (suffix, widths) in [("", 50..=60), ("| cat", 90..=100)] {
        let output = std::process::Command::new("script")
            .args(["-qc", &format!("stty cols 60; \"$PROGRAM\" doctor {} {suffix}", url(port))])
            .arg("/dev/null")
            .envs([("PROGRAM", env!("CARGO_BIN_EXE_tocsin")), ("SHELL", "/bin/sh")])
            .output();
        let text = String::from_utf8(output.expect("script runs").stdout).expect("UTF-8");
        let widest = text.lines().filter(|line| line.starts_with("  ")).map(str::len).max();

        assert!(widest.is_some_and(|widest| widths.contains(&widest)), "{text}");
        assert!(!text.contains("s3cret"), "{text}");
    }
}

/// Starts two nodes, and waits for the finding about the second, whose webhook URL is revoked.
/// `url_setting` turns a node's index and its URL into a setting of the webhook.
fn start_with_refused_node(
    services: &[Server; 2],
    url_setting: impl Fn(&Site, usize, &str) -> String,
) -> Site {
    let mut site = Site::new(2);
    for (index, service) in services.iter().enumerate() {
        let setting = url_setting(&site, index, &service.url("/"));
        site.write(&format!("n{index}.yml"), &webhook_config(&setting));
        site.restart(index, &[]);
    }
    let port = site.nodes[0].port;

    // The group decides which node sends first. The finding needs two refusals in a row, and two
    // simultaneous ones may be recorded out of order, so each alert waits for the one before.
    let number = std::cell::Cell::new(0);
    site.wait_for(&[&url(port)], |report| {
        // A later attempt of the second node would renew or end the finding by itself.
        if services[0].seen().len() < number.get() {
            return None;
        }
        if services[1].seen().len() < 2 {
            fire(port, &format!("Outage{}", number.replace(number.get() + 1)));
            return None;
        }

        has(report, "receiver_refuses_node", "no_service")
    });

    site
}

fn current_and_revoked() -> [Server; 2] {
    [Reply::text(200, ""), Reply::text(404, "no_service")].map(|reply| Server::start([reply]))
}

fn webhook_config(url_setting: &str) -> String {
    format!(
        "route: {{receiver: ops, group_by: [alertname], group_wait: 0s}}\n\
         receivers: [{{name: ops, webhook_configs: [{{{url_setting}}}]}}]\n"
    )
}

fn wait_until_no_node_is_named(site: &Site) {
    site.wait_for(&[&url(site.nodes[0].port)], |report| {
        has(report, "receiver_refuses_node", "no_service").is_none().then_some(())
    });
}

#[test]
fn a_node_with_an_outdated_secret_file_is_named_until_the_file_changes() {
    let services = current_and_revoked();
    let site = start_with_refused_node(&services, |site, index, url| {
        site.write(&format!("n{index}.url"), url);
        format!("url_file: n{index}.url")
    });

    site.write("n1.url", &services[0].url("/"));

    wait_until_no_node_is_named(&site);
}

#[test]
fn a_node_with_an_outdated_inline_secret_is_named_until_its_configuration_changes() {
    let services = current_and_revoked();
    let site = start_with_refused_node(&services, |_, _, url| format!("url: '{url}'"));

    site.write("n1.yml", &webhook_config(&format!("url: '{}'", services[0].url("/"))));
    assert_eq!(http::status(site.nodes[1].port, "POST", "/-/reload", &[]), 200);

    wait_until_no_node_is_named(&site);
}
