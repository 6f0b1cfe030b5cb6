//! Forms without JavaScript: repeated submissions, imports, pasted values, and what a page covers.

use std::sync::Barrier;
use std::time::Duration;

use serde_json::{Value, json};
use url::form_urlencoded::Serializer;

use super::ui::start_with;
use crate::harness::node::Node;
use crate::harness::tocsin::Topology;
use crate::harness::{eventually, from_now, http};

const SOON: Duration = Duration::from_secs(60);
pub(super) const DAY: i64 = 24 * 3600;
const CONFIG: &str = "
route: {receiver: team, group_by: [cluster], group_wait: 0s, group_interval: 1h}
receivers: [{name: team}]
";

pub(super) fn start() -> Node {
    start_with(CONFIG, &[], "/-/ready")
}

pub(super) fn submit(port: u16, path: &str, fields: &[(&str, &str)]) -> http::Answer {
    let headers = [("Content-Type", "application/x-www-form-urlencoded")];
    let body = Serializer::new(String::new()).extend_pairs(fields).finish();

    http::request(port, "POST", path, &headers, &body).expect("an answer")
}

/// The value of the page's first field or button with that name.
pub(super) fn value_of(page: &str, name: &str) -> String {
    let (_, rest) = page.split_once(&format!("name=\"{name}\"")).expect(name);
    rest.split('"').nth(1).expect("a value").to_owned()
}

pub(super) fn unexpired(node: &Node) -> Vec<Value> {
    let mut all: Vec<Value> =
        serde_json::from_value(node.json("/api/v2/silences")).expect("a list");
    all.retain(|silence| silence["status"]["state"] != "expired");
    all
}

pub(super) fn fire(node: &Node, alerts: &[Value]) {
    let alerts = Value::from_iter(alerts.iter().map(|labels| json!({"labels": labels})));
    assert_eq!(node.post("/api/v2/alerts", &alerts).status, 200);
}

/// Waits for the node's only alert.
fn fingerprint(node: &Node) -> String {
    eventually("the alert", SOON, || {
        node.json("/api/v2/alerts")[0]["fingerprint"].as_str().map(str::to_owned)
    })
}

fn silence_form<'a>(token: &'a str, op: &'a str, value: &'a str) -> [(&'a str, &'a str); 8] {
    [
        ("token", token),
        ("name", "node"),
        ("op", op),
        ("value", value),
        ("length", "1h"),
        ("creator", "ann"),
        ("comment", "disks"),
        ("do", "save"),
    ]
}

fn entry(rack: &str, starts_at: &str, ends_at: &str) -> Value {
    let matchers = json!([{"name": "rack", "value": rack, "isRegex": false}]);
    json!({
        "matchers": matchers, "startsAt": starts_at, "endsAt": ends_at,
        "createdBy": "ann", "comment": "move",
    })
}

#[test]
fn a_form_that_reaches_two_nodes_at_once_acts_once() {
    let topology = Topology::start(CONFIG, &[], "1s");
    let nodes = &topology.nodes;
    fire(&nodes[0], &[json!({"alertname": "Down"})]);
    let alert = Vec::from_iter(nodes.iter().map(fingerprint)).remove(0);
    let token = value_of(&nodes[0].page("/alerts"), "token");
    let entries = json!([entry("a", &from_now(0), &from_now(DAY))]).to_string();
    let host = [&silence_form(&token, "=", "w7")[..], &[("scope", "host")]].concat();
    let forms: [(&str, &[_]); 3] = [
        ("/silences/new", &host),
        ("/silences/import", &[("token", &token), ("json", &entries), ("do", "save")]),
        ("/alerts", &[("token", &token), ("take", &alert), ("creator", "ann")]),
    ];

    for (path, fields) in forms {
        let barrier = &Barrier::new(nodes.len());
        std::thread::scope(|scope| {
            for port in nodes.iter().map(|node| node.port) {
                scope.spawn(move || {
                    barrier.wait();
                    assert!(submit(port, path, fields).status < 400, "{path}");
                });
            }
        });
    }

    // A host has four parts.
    for node in nodes {
        eventually("one of each", SOON, || (unexpired(node).len() == 4 + 1 + 1).then_some(()));
    }
}

#[test]
fn a_repeated_form_does_not_undo_what_came_after() {
    let node = start();
    fire(&node, &[json!({"alertname": "Down"})]);
    let alert = fingerprint(&node);
    let take = |token: &str, length: &str| {
        let fields =
            [("token", token), ("take", &*alert), ("creator", "ann"), ("duration", length)];
        submit(node.port, "/alerts", &fields);
    };

    take("first", "1h");
    let shown = value_of(&node.page(&format!("/alerts/{alert}")), "shown");
    let withdraw = [("withdraw", &*alert), ("shown", &*shown), ("creator", "ann")];
    assert_eq!(submit(node.port, "/alerts", &withdraw).status, 303);
    take("first", "1h");
    assert!(unexpired(&node).is_empty());

    take("second", "1h");
    take("third", "8h");
    assert!(unexpired(&node)[0]["endsAt"].as_str() > Some(&from_now(7 * 3600)));
}

#[test]
fn blanks_around_pasted_hosts_mute_these_hosts() {
    let node = start();

    for (op, pasted, expected) in [("=", " w7\r\n", "w7"), ("=~", "w7\r|w8 \r", "w7|w8")] {
        assert_eq!(submit(node.port, "/silences/new", &silence_form("", op, pasted)).status, 303);
        assert!(unexpired(&node).iter().any(|one| one["matchers"][0]["value"] == expected));
    }

    let list = submit(node.port, "/silences/new", &silence_form("", "=", "w7 w8"));
    assert!(list.status == 400 && list.body.contains("write w7|w8"), "{}", list.body);

    let exact = [&silence_form("", "=", "w9 ")[..], &[("exact", "w9 ")]].concat();
    assert_eq!(submit(node.port, "/silences/new", &exact).status, 303);
    assert!(unexpired(&node).iter().any(|one| one["matchers"][0]["value"] == "w9 "));
}

#[test]
fn a_page_counts_links_and_acknowledges_what_it_shows() {
    let node = start();
    let alert = |name, cluster, env, level| {
        json!({
            "alertname": name, "cluster": cluster, "env": env, "severity": level,
        })
    };
    fire(
        &node,
        &[
            alert("Down", "a", "staging", "critical"),
            alert("Slow", "a", "prod", "warning"),
            alert("Watchdog", "a", "prod", "none"),
            alert("Other", "b", "prod", "info"),
        ],
    );

    let page = node.page("/alerts");
    assert!(page.contains("prod: warning<") && !page.contains("staging: "), "{page}");

    let group = page.split("value=\"group-").nth(1).and_then(|rest| rest.split('"').next());
    let group = group.expect("a group's button");
    let alone = node.page(&format!("/alerts?of={group}"));
    assert!(alone.contains("3 alerts in 1 group") && alone.contains("Remove one group"), "{alone}");

    submit(node.port, "/alerts", &[("take", &format!("group-{group}")), ("creator", "ann")]);
    let names = |query: &str| {
        let alerts = node.json(&format!("/alerts?{query}&format=json"));
        let alerts = alerts.as_array().expect("a list").iter();
        let mut names = Vec::from_iter(alerts.map(|one| one["labels"]["alertname"].to_string()));
        names.sort();
        names.join(" ").replace('"', "")
    };
    assert_eq!(names("owner=ann"), "Down Slow");
    assert_eq!(names("taken=false"), "Other");
    assert_eq!(names("filter=slow"), "Slow");
}

#[test]
fn a_route_gets_everything_else_only_after_a_route_that_keeps_its_alerts() {
    for (first, expected) in [("{continue: true}", 0), ("{matchers: [team=db]}", 1)] {
        let config = format!(
            "route: {{receiver: team, routes: [{first}, {{}}]}}\nreceivers: [{{name: team}}]"
        );
        let page = start_with(&config, &[], "/-/ready").page("/routes");
        assert_eq!(page.matches("everything else").count(), expected, "{first}");
    }
}

#[test]
fn the_badge_of_alerts_without_an_environment_names_their_milder_severity() {
    let node = start();
    fire(
        &node,
        &[
            json!({"alertname": "Down", "cluster": "a", "env": "test", "severity": "critical"}),
            json!({"alertname": "Slow", "cluster": "a", "severity": "warning"}),
        ],
    );

    let page = node.page("/alerts");
    assert!(page.contains(">other: warning<"), "{page}");
}
