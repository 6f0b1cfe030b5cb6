//! `tocsin demo`: the README's first command, without the build.

use std::net::TcpListener;
use std::process::Command;
use std::time::Duration;

use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, http};
use tocsin_testkit::{Process, free_ports};

const TIMEOUT: Duration = Duration::from_secs(90);

/// The first of the demo's ten ports.
fn port_base() -> u16 {
    free_ports(10).start
}

fn start(base: u16) -> Process {
    let demo = Process::start("demo", tocsin().args(["demo", &format!("--port-base={base}")]));
    wait_for(&demo, 1, "Type \"i\" and press Enter");
    demo
}

fn count(demo: &Process, text: &str) -> usize {
    demo.output().iter().filter(|line| line.contains(text)).count()
}

fn wait_for(demo: &Process, times: usize, text: &str) {
    eventually(text, TIMEOUT, || (count(demo, text) >= times).then_some(()));
}

fn wait_for_alerts(port: u16, query: &str, expected: usize) {
    eventually(&format!("{expected} alerts match '{query}'"), TIMEOUT, || {
        let response = http::get(port, &format!("/api/v2/alerts?{query}")).ok()?;
        (response.status == 200 && response.json().as_array()?.len() == expected).then_some(())
    });
}

#[test]
fn incident_groups_inhibits_and_flaps_while_a_node_is_dead() {
    let base = port_base();
    let mut demo = start(base);

    demo.write_line("i");
    wait_for(&demo, 1, "firing: HostDown on db-1 (critical)");
    wait_for(&demo, 1, "firing: HighErrorRate on web-1, web-2, web-3 (critical)");
    wait_for(&demo, 1, "firing: QueueGrowing on worker-1 (info)");
    wait_for_alerts(base, "active=false&inhibited=true", 2);
    let page = http::get(base, "/alerts").expect("a response").body;
    assert!(page.contains("Last alerts") && !page.contains("No alerts have arrived"), "{page}");

    let output = demo.output();
    let links: Vec<url::Url> =
        output.iter().filter_map(|line| line.split_once(". ")?.1.parse().ok()).collect();
    assert_eq!(links.len(), 4, "{output:?}");
    for link in links {
        let page = http::get(link.port().expect("a port"), link.path()).expect("a response");
        assert_eq!(page.status, 200, "{link}");
    }

    demo.write_line("k 1");
    wait_for(&demo, 1, "resolved: HighLatency on api-1 (warning)");
    wait_for(&demo, 2, "firing: HighLatency on api-1 (warning)");

    demo.write_line("i");
    wait_for(&demo, 1, "resolved: HostDown");
    wait_for_alerts(base, "", 0);
    assert_eq!(count(&demo, "PostgresDown"), 0, "{:?}", demo.output());

    demo.write_line("q");
    assert!(demo.wait_end(TIMEOUT).success());
}

#[test]
fn incident_outlasts_the_loss_of_all_nodes_and_can_be_repeated() {
    let base = port_base();
    let mut demo = start(base);

    demo.write_line("i");
    wait_for(&demo, 1, "firing: HostDown");

    for key in ["k 1", "k 2", "k 3", "i"] {
        demo.write_line(key);
    }
    wait_for(&demo, 1, "Cannot send the incident's alerts");

    for key in ["s 1", "s 2", "s 3"] {
        demo.write_line(key);
    }
    wait_for(&demo, 1, "The incident is over");
    wait_for_alerts(base, "", 0);
    assert_eq!(count(&demo, "Cannot send"), count(&demo, "accepted again"));

    demo.write_line("i");
    wait_for_alerts(base, "filter=instance%3Ddb-1", 3);

    demo.write_line("q");
    assert!(demo.wait_end(TIMEOUT).success());
}

#[test]
fn demo_takes_an_alert_shows_it_and_leaves_nothing() {
    let base = port_base();
    let mut demo = start(base);

    demo.write_line("");
    demo.wait_line("shows the notification", |line| {
        (line.contains("notification") && line.contains("DemoAlert")).then_some(())
    });

    for key in ["k 1", "b", ""] {
        demo.write_line(key);
    }
    demo.wait_line("shows the fallback", |line| {
        (line.contains("fallback, firing: DemoAlert number 2") && line.contains("401"))
            .then_some(())
    });
    demo.write_line("b");
    demo.wait_line("shows the missed notification", |line| {
        line.contains("notification, firing: DemoAlert number 2").then_some(())
    });

    demo.signal("INT");
    assert!(demo.wait_end(Duration::from_secs(30)).success());
    eventually("every port is free again", Duration::from_secs(5), || {
        (base..base + 10).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok()).then_some(())
    });
    assert!(http::get(base, "/-/healthy").is_err());
}

#[test]
fn on_a_terminal_the_incident_is_running_and_messages_are_readable() {
    let base = port_base();
    let command = format!("exec '{}' demo --port-base={base}", tocsin().get_program().display());
    let mut demo =
        Process::start("demo", Command::new("script").args(["-qfec", &command, "/dev/null"]));

    wait_for(&demo, 1, "to demo: [CRITICAL] HostDown: db-1, database, prod");
    wait_for(&demo, 1, "    - db-3, staging: The replica db-3 receives no write-ahead log");
    wait_for(&demo, 1, "k 1: kill a node");
    wait_for_alerts(base, "active=false&inhibited=true", 2);

    for key in ["k 1", "b", ""] {
        demo.write_line(key);
    }
    wait_for(&demo, 1, "to backup: [WARNING] DemoAlert");
    wait_for(&demo, 1, "    Receiver demo (webhook) failed");

    let page = eventually("the dashboard shows the dead node and the fallback", TIMEOUT, || {
        let page = http::get(base + 4, "/stats").ok()?.body;
        (page.contains("<b>node1</b> down") && page.contains("delivered to the fallback backup"))
            .then_some(page)
    });
    let (_, main) = page.split_once("<main>").unwrap();
    let (above_cards, _) = main.split_once("class=\"cards\"").unwrap();
    assert_eq!(above_cards.matches("2 of 3").count(), 1, "{above_cards}");
    assert_eq!(count(&demo, "PostgresDown"), 0, "{:?}", demo.output());

    demo.write_line("q");
    assert!(demo.wait_end(TIMEOUT).success());
}

#[test]
fn the_dashboard_drains_a_node_and_leads_to_the_web_ui() {
    let base = port_base();
    let mut demo = start(base);

    let form = "b=alertmanager_backend&s=node2&action=drain";
    http::request(base + 4, "POST", "/stats", &[], form).expect("a response");

    let page = http::get(base + 4, "/stats").expect("a response");
    assert_eq!(page.header("refresh"), Some("2"));
    for text in [">draining", &format!("127.0.0.1:{base}/\">Web UI"), "As of <time"] {
        assert!(page.body.contains(text), "{text}: {}", page.body);
    }

    demo.write_line("q");
    assert!(demo.wait_end(TIMEOUT).success());
}

#[test]
fn busy_port_is_named() {
    let base = port_base();
    let _taken = TcpListener::bind(("127.0.0.1", base)).expect("reserved");
    let output =
        tocsin().args(["demo", &format!("--port-base={base}")]).output().expect("the binary runs");
    assert!(!output.status.success());
    let text = String::from_utf8_lossy(&output.stderr);
    assert!(text.contains(&base.to_string()) && text.contains("in use"), "{text}");
}
