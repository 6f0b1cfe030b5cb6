//! A node that can page nobody, or knows of a loss, is not healthy.

use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::site::{Site, has, is_healthy, shows, url};
use crate::harness::http;
use crate::harness::sink::Sink;

fn config(integrations: &str) -> String {
    format!(
        "route: {{receiver: ops, group_by: [alertname], group_wait: 0s}}\n\
         receivers: [{{name: ops, {integrations}}}]\n"
    )
}

fn webhook(url: &str) -> String {
    config(&format!("webhook_configs: [{{url: '{url}'}}]"))
}

fn start(site: &mut Site, config: &str, flags: &[&str]) -> u16 {
    site.write("n0.yml", config);
    site.restart(0, flags);
    shows(site.nodes[0].port, "/-/ready", "OK");
    site.nodes[0].port
}

fn post(port: u16, alert: &serde_json::Value) {
    let response = http::post_json(port, "/api/v2/alerts", &json!([alert]).to_string());
    assert_eq!(response.expect("responds").status, 200);
}

fn reload(port: u16) -> u16 {
    http::status(port, "POST", "/-/reload", &[])
}

#[test]
fn a_secret_file_without_a_url_is_reported_until_it_is_corrected() {
    let pager = Sink::start();
    let mut site = Site::new(1);
    site.write("pager.url", "CHANGE-ME-xyzzy");
    let port = start(&mut site, &config("webhook_configs: [{url_file: pager.url}]"), &[]);

    site.wait_for(&[&url(port)], |report| {
        assert!(!report.to_string().contains("xyzzy"));
        has(report, "receiver_unusable", "url_file: parse URL")
    });
    site.write("pager.url", &pager.url());
    site.wait_for(&[&url(port)], is_healthy);

    site.write("n0.yml", &webhook(r#"{{ template "none" . }}"#));
    assert_eq!(reload(port), 200);
    site.finds(port, "receiver_unusable", "not defined");

    assert_eq!(pager.count(), 0);
    shows(port, "/metrics", r#"alertmanager_notification_requests_total{integration="webhook"} 0"#);
}

#[test]
fn only_a_past_end_that_keeps_advancing_shows_a_slow_clock() {
    let pager = Sink::start();
    let mut site = Site::new(1);
    let port = start(&mut site, &webhook(&pager.url()), &[]);
    let begin = Timestamp::now() - SignedDuration::from_hours(1);
    let post_ends = |name: &str, minutes: &[i64]| {
        for minutes in minutes {
            let end = begin + SignedDuration::from_mins(*minutes);
            let times = [begin, end].map(|time| time.to_string());
            post(
                port,
                &json!({"labels": {"alertname": name}, "startsAt": times[0], "endsAt": times[1]}),
            );
        }
    };

    post_ends("Resent", &[1; 8]);
    post_ends("FromTwoServers", &[1, 2, 1, 2, 1, 2, 1, 2, 1, 2]);
    site.wait_for(&[&url(port)], is_healthy);

    post_ends("Behind", &[1, 2, 3, 4]);
    site.finds(port, "alerts_expired", "Behind");
}

#[test]
fn a_refusal_with_status_200_and_a_configuration_without_integrations_are_findings() {
    let mut site = Site::new(1);
    let port = start(&mut site, &config(""), &["--alerts.per-alertname-limit=1"]);

    site.wait_for(&[&url(port)], |report| {
        (report["findings"][0]["code"] == "no_integration").then_some(())
    });
    assert!(site.command(&["doctor", &url(port)]).output().expect("it runs").status.success());

    for pod in ["a", "b"] {
        post(port, &json!({"labels": {"alertname": "Many", "pod": pod}}));
    }
    site.finds(port, "limit_reached", "--alerts.per-alertname-limit");
}

#[test]
fn a_lost_heartbeat_is_a_note_until_it_returns() {
    let pager = Sink::start();
    let mut site = Site::new(1);
    let flags = ["--alerts.heartbeat=alertname=Watchdog", "--cluster.expiry-hold=1s"];
    let port = start(&mut site, &webhook(&pager.url()), &flags);
    let beat = |seconds| {
        let end = Timestamp::now() + SignedDuration::from_secs(seconds);
        post(port, &json!({"labels": {"alertname": "Watchdog"}, "endsAt": end.to_string()}));
    };

    // The node must have seen the heartbeat while it was firing.
    beat(3600);
    shows(port, "/status", ">alive<");
    beat(0);
    site.wait_for(&[&url(port)], |report| {
        (report["findings"][0]["code"] == "heartbeat_lost").then_some(())
    });

    let doctor = site.command(&["doctor", &url(port)]).output().expect("it runs");
    assert!(doctor.status.success());
    assert!(String::from_utf8_lossy(&doctor.stdout).contains("A heartbeat is lost"));

    beat(3600);
    site.wait_for(&[&url(port)], is_healthy);
}

#[test]
fn an_unreadable_directory_refuses_a_reload_and_is_reported_after_a_start() {
    let pager = Sink::start();
    let mut site = Site::new(1);
    let config = webhook(&pager.url()) + "templates: ['templates/*.tmpl']\n";
    let port = start(&mut site, &config, &[]);

    // Even root cannot list it.
    std::os::unix::fs::symlink("templates", site.path("templates")).expect("writable");
    site.finds(port, "file_unreadable", "templates cannot be read");
    assert_eq!(reload(port), 500);

    site.restart(0, &[]);
    site.finds(port, "file_unreadable", "templates cannot be read");
    assert_eq!(reload(port), 200);

    std::fs::remove_file(site.path("templates")).expect("writable");
    assert_eq!(reload(port), 200);
    site.wait_for(&[&url(port)], is_healthy);
}

#[test]
fn a_masked_secret_is_a_finding() {
    let mut site = Site::new(1);
    let pager = "pagerduty_configs: [{url: 'http://127.0.0.1:1/', routing_key: <secret>}]";
    let port = start(&mut site, &config(pager), &[]);

    site.finds(port, "secret_masked", "pagerduty_configs[0].routing_key");
}
