//! Jobs of somebody on call, through the balancer: find the cause of a storm, silence planned work, look up last night's alerts, and
//! reload all nodes.

use std::time::Duration;

use serde_json::{Value, json};

use crate::harness::browser::browse;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, firing, tocsin};
use crate::harness::{eventually, from_now, http};

const SOON: Duration = Duration::from_secs(60);

/// The shop's production has a pager, which one matcher alone does not tell from its chat. Nobody listens to `dead`.
const CONFIG: &str = r#"
route:
  receiver: ops
  group_by: [alertname, cluster]
  group_wait: 0s
  group_interval: 1s
  routes:
    - {matchers: ['team="dead"'], receiver: dead}
    - {matchers: ['env="production"', 'severity="critical"', 'team="shop"'], receiver: shop-pager}
    - {matchers: ['team="shop"'], receiver: shop-chat}
receivers:
  - {name: ops, webhook_configs: [{url: 'SINK'}]}
  - {name: shop-pager, webhook_configs: [{url: 'SINK'}]}
  - {name: shop-chat, webhook_configs: [{url: 'SINK'}]}
  - {name: dead, webhook_configs: [{url: 'http://127.0.0.1:9/'}]}
"#;

fn start() -> (Topology, Sink) {
    let sink = Sink::start();
    (Topology::start(&CONFIG.replace("SINK", &sink.url()), &[], "500ms"), sink)
}

fn address(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

/// Whether amtool ends well, and all that it prints. Its user is in Tokyo.
fn amtool(port: u16, words: &[&str]) -> (bool, String) {
    let url = format!("--alertmanager.url={}", address(port));
    let output = tocsin().args(["amtool", &url]).args(words).env("TZ", "JST-9").output();
    let output = output.expect("it runs");
    (
        output.status.success(),
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
    )
}

fn page(port: u16, path: &str) -> String {
    http::get(port, path).expect("it answers").body
}

#[test]
fn a_storm_fits_one_screen_and_stands_still() {
    let (topology, _sink) = start();
    let nodes: Vec<String> = topology.nodes.iter().map(|node| address(node.port)).collect();
    let into = std::env::var("PAGE_PICTURES").ok();
    browse("storm", &json!({"base": address(topology.port), "nodes": nodes, "into": into}));
}

#[test]
fn planned_work_is_silenced_in_the_users_own_words_and_zone() {
    let (topology, _sink) = start();
    for (times, start, end) in [
        (&["--start", "tomorrow 9:00 to 11:00"][..], "T00:00", "T02:00"),
        (&["--start", "tomorrow 9am", "-d", "3h"], "T00:00", "T03:00"),
        (&["--start", "tomorrow 22:00", "--end", "6am"], "T13:00", "T21:00"),
    ] {
        let (is_good, id) = amtool(
            topology.port,
            &[&["silence", "add", "rack=r12", "-c", "switch"], times].concat(),
        );
        assert!(is_good, "{id}");
        let silence = page(topology.port, &format!("/api/v2/silence/{}", id.trim()));
        let silence: Value = serde_json::from_str(&silence).expect("JSON");
        let time = |name: &str| silence[name].as_str().expect("a time")[10..16].to_owned();
        assert_eq!((&*time("startsAt"), &*time("endsAt")), (start, end), "{times:?}");
    }
    let (is_good, said) =
        amtool(topology.port, &["silence", "add", "a=b", "-c", "x", "--start=9-5"]);
    assert!(!is_good && said.contains("'tomorrow 9:00 to 11:00'"), "{said}");
}

#[test]
fn the_noisiest_alert_is_counted_beyond_the_events_that_are_kept() {
    let (mut topology, sink) = start();
    topology.post(&json!([firing("Steady")]));
    for round in 1..=6 {
        for (ends_in, status) in [(1800, "firing"), (-1, "resolved")] {
            let mut alert = firing("Flapping");
            (alert["startsAt"], alert["endsAt"]) = (from_now(-2).into(), from_now(ends_in).into());
            topology.post(&json!([alert]));
            eventually("it is notified", SOON, || {
                let all = sink.told().into_iter().filter(|one| one.names(status) == ["Flapping"]);
                (all.count() == round).then_some(())
            });
        }
    }
    let has_all = |port| {
        eventually("the report has all", SOON, || {
            let (_, csv) = amtool(port, &["alert", "report", "--csv"]);
            let without_time = |line: &str| {
                let cells: Vec<&str> = line.split(',').collect();
                [cells.get(..3).unwrap_or_default(), cells.get(4..8).unwrap_or_default()]
                    .concat()
                    .join(",")
            };
            let lines: Vec<String> = csv.lines().skip(1).map(without_time).collect();
            (lines == ["Flapping,1,6,12,0,ops,12", "Steady,1,1,1,0,ops,1"]).then_some(())
        });
    };
    topology.nodes.iter().for_each(|node| has_all(node.port));
    topology.nodes[0].kill();
    topology.nodes[0].restart();
    has_all(topology.nodes[0].port);
    let (_, table) =
        amtool(topology.port, &["alert", "report", "severity=warning", "--by=instance"]);
    assert!(table.contains("instance=\"test-server\"  2       7      "), "{table}");
    assert!(page(topology.port, "/report").contains(">12</td><td data-label=\"Fired, sum\">6×<"));
    // The group's first notification outlasts the later ones.
    let history = http::get(topology.port, "/api/v2/history?filter=alertname%3DFlapping");
    assert_eq!(history.expect("it answers").json()[0]["dropped"], 4);
}

#[test]
fn all_nodes_reload_or_none_and_all_show_the_same_warning() {
    let (mut topology, sink) = start();
    let good = CONFIG.replace("SINK", &sink.url()).replace("group_wait: 0s", "group_wait: 7s");
    let bad = good.replace("group_by:", "groupby:").replace("receiver: dead}", "receiver: daed}");
    for (node, config) in topology.nodes.iter().zip([&good, &bad, &good]) {
        std::fs::write(node.config_file(), config).expect("writable");
    }
    let ports: Vec<u16> = topology.nodes.iter().map(|node| node.port).collect();
    let loaded = |ports: &[u16]| {
        ports
            .iter()
            .filter(|port| page(**port, "/api/v2/status").contains("group_wait: 7s"))
            .count()
    };
    let (is_good, said) = amtool(topology.port, &["config", "reload"]);
    for part in [
        "did you mean \"group_by\"",
        "\"daed\"",
        ": refused\n",
        ": its files are good",
        "no node was reloaded",
    ] {
        assert!(!is_good && said.contains(part), "{part}: {said}");
    }
    assert_eq!(loaded(&ports), 0);

    let answer = http::request(ports[1], "POST", "/-/reload", &[], "").expect("the node answers");
    assert_eq!(answer.status, 500);
    let banners = |port: &u16| {
        let page = page(*port, "/alerts");
        let banners =
            page.split("id=\"banners\"").nth(1).and_then(|rest| rest.split("</div>").next());
        banners.expect("a place for banners").to_owned()
    };
    let warned = |is_warned: bool| {
        eventually("all nodes show the same", SOON, || {
            let all: Vec<String> = ports.iter().map(banners).collect();
            let is_right = all[0].contains("could not be loaded on ") == is_warned;
            (is_right && all.iter().all(|one| *one == all[0])).then_some(())
        });
    };
    warned(true);
    assert_eq!(page(ports[2], "/config").matches("<li class=\"mistake\">").count(), 2);

    std::fs::write(topology.nodes[1].config_file(), &good).expect("writable");
    let (is_good, said) = amtool(topology.port, &["config", "reload"]);
    assert!(is_good && said.matches(": reloaded").count() == 3, "{said}");
    assert_eq!(loaded(&ports), 3);
    warned(false);

    topology.nodes[2].kill();
    eventually("the node is missed", SOON, || banners(&ports[0]).contains("Peer ").then_some(()));
    let (is_good, said) = amtool(ports[0], &["config", "reload"]);
    assert!(
        is_good && said.matches(": reloaded").count() == 2 && said.contains(": down"),
        "{said}"
    );
}
