//! `config routes diff`, against running servers and between two files.

use std::collections::{BTreeMap, BTreeSet};
use std::slice;

use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::{Kind, start_with};
use crate::harness::node::{Node, until};
use crate::harness::sink::Sink;
use crate::harness::{from_now, http};

const CONFIG: &str = "\
route:
  receiver: chat
  group_by: [alertname]
  group_wait: 1h
  routes:
  - {matchers: [severity=critical], receiver: pager, continue: true}
  - {matchers: [area=db], receiver: db, mute_time_intervals: [weekend]}
  - {matchers: [area=office], receiver: nobody, group_by: []}
inhibit_rules:
- {source_matchers: [severity=critical], target_matchers: [severity=warning], equal: [host]}
time_intervals:
- {name: weekend, time_intervals: [{weekdays: [sunday]}]}
receivers:
- {name: nobody}
- {name: chat, slack_configs: [{api_url: 'http://127.0.0.1:1/hunter2', channel: ops}]}
- {name: pager, pagerduty_configs: [{url: 'http://127.0.0.1:1/', routing_key: hunter2}]}
- {name: db, email_configs: [{to: a@example.org, from: b@example.org, smarthost: '127.0.0.1:1'}]}
";
const TEAM: &str = "\
route:
  receiver: hook
  routes:
  - {matchers: [severity=info], receiver: none}
receivers: [{name: none}, {name: hook, webhook_configs: [{url_file: url}]}]
";
const OFFLINE: &str = "config routes diff --config.file=old.yml --alerts=alerts.json new.yml";
const LAST_LINE: &str = "Secrets, templates, fallbacks and escalations were not compared.\n";

fn alerts() -> Value {
    json!([
        {"labels": {"alertname": "Lag", "severity": "critical", "area": "db", "host": "a"}},
        {"labels": {"alertname": "Disk", "severity": "warning", "team": "web", "host": "a"}},
    ])
}

fn offline(old: &str, new: &str, alerts: &Value) -> Node {
    Node::new(&[("old.yml", old), ("new.yml", new), ("alerts.json", &alerts.to_string())])
}

fn start(node: &mut Node) {
    node.start();
    until(slice::from_ref(node), "the node is ready", |node| {
        node.json("/api/v2/status/ha")["ready"] == true
    });
}

#[track_caller]
fn check(node: &Node, words: &str, code: i32, expected: &str) -> String {
    let (status, text) = node.amtool(words);

    assert_eq!(status, Some(code), "{text}");
    assert!(text.contains(expected), "no {expected:?} in:\n{text}");
    assert!(!text.contains("hunter"), "{text}");
    text
}

#[test]
fn each_edit_is_named_with_its_effect() {
    let chat = ", slack_configs: [{api_url: 'http://127.0.0.1:1/hunter2', channel: ops}]";
    let edits = [
        ("hunter2", "hunter3", 0, "No differences."),
        ("matchers: [area=db]", "match: {area: db}", 0, "reaches 1 of 4 routes: new.yml:8."),
        ("\ntime_intervals", "\nmute_time_intervals", 0, "No differences."),
        (
            "receiver: chat",
            "receiver: nobody",
            1,
            "Nobody is notified any more; previously notified: chat",
        ),
        (chat, "", 1, "after: chat [no integration] (new.yml:2)"),
        (", continue: true", "", 1, "No longer notified: db\n  Lag{area=\"db\", severity="),
        ("receiver: db", "receiver: chat", 1, "Newly notified: chat\n  1 of the alerts above"),
        ("[weekend]", "[]", 1, "for db: mute_time_intervals [weekend] -> []"),
        ("sunday", "monday", 1, "for db: the definition of weekend changed"),
        ("[alertname]", "[host]", 1, "for pager: group_by [alertname] -> [host]"),
        ("receiver: db", "receiver: db, group_by: []", 1, "group_by [alertname] -> []"),
        ("1h", "2h", 1, "Changed timers for chat: group_wait 1h -> 2h"),
        ("office", "lab", 1, "changed routes: new.yml:8, the former {}/{area=\"office\"}."),
        ("channel: ops", "channel: ops, text: ''", 1, "chat changed in slack_configs[0].text"),
        ("equal: [host]", "equal: []", 1, "inhibit_rules: changed"),
        ("equal: [host]", "name: all", 1, "rule all added; its target matches 1 of the known"),
        ("[host]}", "[]}", 1, "inhibits {severity=\"warning\"} with the same host"),
        ("channel: ops", "channel: hunter", 1, "chat changed in slack_configs[0].channel"),
    ];

    for (old, new, code, expected) in edits {
        assert!(CONFIG.contains(old), "{old}");
        let node = offline(CONFIG, &CONFIG.replace(old, new), &alerts());

        assert!(check(&node, OFFLINE, code, expected).ends_with(LAST_LINE));
    }
}

#[test]
fn a_lost_integration_is_a_change_with_or_without_known_alerts() {
    let with_hooks = |count: usize| {
        let hooks = vec!["{url: 'http://127.0.0.1:1/'}"; count].join(", ");
        CONFIG.replace("name: pager,", &format!("name: pager, webhook_configs: [{hooks}],"))
    };

    for (old, new, alert, expected) in [
        (1, 0, 0, "No longer notified: pager by webhook\n  Lag"),
        (3, 2, 0, "No longer notified: pager by webhook (1 of 3)\n  Lag"),
        (1, 0, 1, "No longer notified: pager by webhook\n  No known alert"),
        (1, 2, 0, "Routing changes for 0 of 1"),
    ] {
        let node = offline(&with_hooks(old), &with_hooks(new), &json!([alerts()[alert]]));
        check(&node, OFFLINE, 1, expected);

        let json = check(&node, &format!("{OFFLINE} -o json"), 1, "changes");
        assert_eq!(json.matches(r#""kind":"integration-lost""#).count(), usize::from(new < old));
    }
}

#[test]
fn the_most_severe_alert_comes_first() {
    let config = |name| {
        format!(
            "route: {{receiver: {name}}}\nreceivers: [name: a, {{name: b, webhook_configs: [url: 'http://a/']}}]"
        )
    };
    let alerts = json!([
        {"labels": {"alertname": "A", "severity": "warning"}},
        {"labels": {"alertname": "B", "severity": "P2"}},
    ]);

    check(&offline(&config("a"), &config("b"), &alerts), OFFLINE, 1, "Newly notified: b\n  B{");
}

#[test]
fn a_fallback_that_no_route_names_can_lose_an_integration() {
    let config = |hook: &str| {
        format!(
            "route: {{receiver: a}}\nreceivers: [name: a, {{name: b, webhook_configs: [{hook}]}}]"
        )
    };

    let node = offline(&config("url: 'http://a/'"), &config(""), &json!([alerts()[0]]));
    check(&node, OFFLINE, 1, "No longer notified: b by webhook");
}

#[test]
fn secret_file_in_another_directory_is_a_change() {
    let old = CONFIG.replace("routing_key: hunter2", "routing_key_file: /secrets/prod/key");
    let node = offline(&old, &old.replace("prod", "test"), &alerts());

    check(&node, OFFLINE, 1, "pager changed in pagerduty_configs[0].routing_key_file");
}

#[test]
fn moved_routes_without_alerts_are_named() {
    let mut lines = Vec::from_iter(CONFIG.lines());
    lines.swap(5, 6);
    let node = offline(CONFIG, &lines.join("\n"), &json!([alerts()[1]]));

    check(&node, OFFLINE, 1, "effect of these changed routes: new.yml:6, 7.");
}

#[test]
fn every_kind_of_receiver_can_be_compared() {
    let config = include_str!("../manual/defaults.yml");

    check(&offline(config, config, &alerts()), OFFLINE, 0, "No differences.");
}

#[test]
fn trouble_is_never_a_difference() {
    let node = offline(CONFIG, CONFIG, &json!([]));
    check(&node, OFFLINE, 0, "No differences.");
    check(&node, &format!("--mistyped {OFFLINE}"), 2, "'--mistyped'");
    check(&node, "config routes diff absent.yml", 2, "absent.yml");

    let closed = format!("--alertmanager.url=127.0.0.1:{} config routes diff new.yml", node.port);
    check(&node, &closed, 2, "connection refused");

    node.write("new.yml", &CONFIG.replace("1h", "2h"));
    check(&node, OFFLINE, 2, "no alerts to test it with");

    node.write("alerts.json", "{\"outages\": []}");
    check(&node, OFFLINE, 2, "export-alerts");

    node.write("new.yml", &CONFIG.replace("receiver: db", "receiver: bd"));
    check(&node, OFFLINE, 2, "new.yml:7:");

    node.write("bad.tmpl", "{{ define");
    node.write("new.yml", &format!("{CONFIG}templates: [bad.tmpl]\n"));
    check(&node, OFFLINE, 2, "bad.tmpl");
}

#[test]
fn text_is_bounded_and_json_is_complete() {
    let routes = |last: &str| {
        let route = |at| {
            let receiver = if at == 299 { last } else { "db" };
            let wait = at + last.len();
            format!("  - {{matchers: [n={at}], receiver: {receiver}, group_wait: {wait}s}}\n")
        };
        CONFIG.replace("routes:\n", &format!("routes:\n{}", String::from_iter((0..300).map(route))))
    };
    let name = "A\nNo differences.".repeat(100);
    let alerts = (0..300).map(|at| json!({"labels": {"alertname": name, "n": at.to_string()}}));
    let node = offline(&routes("db"), &routes("nobody"), &alerts.collect());

    let text = check(&node, OFFLINE, 1, "and 291 more changes of this kind");
    assert!(text.starts_with("Nobody is notified"), "{text}");
    assert!(text.lines().count() < 40 && text.len() < 6000, "{text}");

    let text = check(&node, &format!("{OFFLINE} -o json"), 1, "\"changedAlerts\":300");
    assert_eq!(items(&serde_json::from_str::<Value>(&text).unwrap()["changes"]).count(), 300);
}

#[test]
fn checkout_with_teams_and_dummy_variables_equals_the_running_files() {
    let config = CONFIG.replace("channel: ops", "channel: '${CHANNEL}'");
    let mut node = Node::new(&[("teams/web/url", "http://127.0.0.1:1/")]);
    for directory in ["", "git/"] {
        node.write(&format!("{directory}alertmanager.yml"), &config);
        node.write(&format!("{directory}teams/web.yml"), TEAM);
    }
    node.command.args(["--config.teams=teams/*.yml", "--config.expand-env"]);
    node.command.env("CHANNEL", "hunter2");
    start(&mut node);
    node.post("/api/v2/alerts", &alerts());

    node.command.env("CHANNEL", "example");
    let diff = "config routes diff --config.expand-env --config.teams=git/teams/*.yml \
                git/alertmanager.yml";
    check(&node, diff, 0, "routes: git/alertmanager.yml:8, git/teams/web.yml:4.");

    node.write("git/teams/web.yml", &TEAM.replace("info", "warning"));
    check(&node, diff, 1, "after: web/none [no integration] (git/teams/web.yml:4)");

    let files = format!("{diff} --config.file=alertmanager.yml");
    check(&node, &files, 0, "configurations use the same team files");
    check(
        &node,
        &format!("{files} --before.teams=teams/*.yml"),
        1,
        "previously notified: web/hook",
    );
}

#[test]
fn resolved_alerts_count_on_the_server_and_in_its_export() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: hook, group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: none}}, {{name: hook, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let mut node =
        offline(&config, &config.replace("receiver: hook", "receiver: none"), &json!([]));
    node.command.arg("--config.file=old.yml");
    start(&mut node);

    for (messages, seconds) in [(1, 600), (2, 0)] {
        let alert = json!([{"labels": {"alertname": "Lag"}, "endsAt": from_now(seconds)}]);
        node.post("/api/v2/alerts", &alert);
        until(slice::from_ref(&node), "the message arrives", |_| sink.count() == messages);
    }
    assert_eq!(node.json("/api/v2/alerts"), json!([]));

    check(&node, "config routes diff new.yml", 1, "Lag{}; fired once");
    node.write("alerts.json", &check(&node, "config routes export-alerts", 0, "Lag"));
    node.kill();

    let text = check(&node, OFFLINE, 1, "Lag{}; fired once");
    assert!(text.contains("The history reaches back only"), "{text}");
}

#[test]
fn alertmanager_supplies_its_firing_alerts() {
    // Alertmanager shows these settings in other forms than they are written in.
    let config = CONFIG
        .replace("{to:", "{html: '', tls_config: {min_version: TLS12}, to:")
        .replace("[area=office]", "[area=office], match_re: {floor: ''}");

    let server = start_with(Kind::Debian, &[("am.yml", &config)], &[]);
    http::post_json(server.port, "/api/v2/alerts", &alerts().to_string()).unwrap();

    let node = offline(&config, &config.replace(", continue: true", ""), &json!([]));
    let diff = format!("--alertmanager.url=127.0.0.1:{} config routes diff", server.port);
    check(&node, &format!("{diff} old.yml"), 0, "only firing alerts were used");
    check(&node, &format!("{diff} new.yml"), 1, "No longer notified: db");
}

/// Each choice follows from the seed and the choice's name. An `edit` draws some choices anew.
struct RandomTree {
    seed: u64,
    edit: bool,
}

impl RandomTree {
    fn pick<T: Copy>(&self, name: &str, choices: &[T]) -> T {
        let hash = xxh3_64_with_seed(name.as_bytes(), self.seed);
        let shift = if self.edit && hash.is_multiple_of(7) { 32 } else { 8 };

        choices[usize::try_from(hash >> shift).expect("64 bits") % choices.len()]
    }

    fn children(&self, path: &str) -> Vec<Value> {
        let count = if path.len() < 3 { self.pick(path, &[0, 2, 3]) } else { 0 };
        (0..count).map(|at| self.route(&format!("{path}{at}"))).collect()
    }

    fn route(&self, path: &str) -> Value {
        let matchers = ["a=1", "a!=2", "b=2", "b=~1|2", "c=1", "c!~1", "c=\"\""];
        let groupings: [Option<&[&str]>; 4] = [None, None, Some(&[]), Some(&["alertname"])];

        json!({
            "matchers": [self.pick(&format!("{path}m"), &matchers)],
            "receiver": self.pick(&format!("{path}r"), &["", "nobody", "chat", "pager", "db"]),
            "continue": self.pick(&format!("{path}c"), &[false, true]),
            "group_by": self.pick(&format!("{path}g"), &groupings),
            "routes": self.children(path),
        })
    }

    fn config(&self) -> String {
        let route = json!({"receiver": "chat", "group_wait": "1h", "routes": self.children("")});
        format!("route: {route}\n{}", &CONFIG[CONFIG.find("receivers:").expect("a section")..])
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().expect("a list").iter()
}

/// The labels of the engine's groups, for each alert and each receiver that has an integration.
fn engine_groups(node: &Node, config: &str) -> BTreeMap<(String, String), BTreeSet<String>> {
    node.write("alertmanager.yml", config);
    assert_eq!(node.reload().status, 200);

    let groups = node.json("/api/v2/alerts/groups");
    let mut found: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for group in items(&groups).filter(|group| group["receiver"]["name"] != "nobody") {
        for alert in items(&group["alerts"]) {
            let key = (alert["labels"].to_string(), group["receiver"]["name"].to_string());
            found.entry(key).or_default().insert(group["labels"].to_string());
        }
    }
    found
}

/// The pairs of alert and receiver for which the report has a change of this kind.
fn reported(report: &Value, kind: &str) -> BTreeSet<(String, String)> {
    let mut found = BTreeSet::new();
    for change in items(&report["changes"]).filter(|change| change["kind"] == kind) {
        for alert in items(&change["paths"]).flat_map(|path| items(&path["alerts"])) {
            let pair = |receiver: &Value| (alert["labels"].to_string(), receiver.to_string());
            found.extend(items(&change["receivers"]).map(pair));
        }
    }
    found
}

#[test]
fn verdict_is_what_the_engine_routes_after_a_reload() {
    let mut node = Node::new(&[("alertmanager.yml", CONFIG)]);
    start(&mut node);

    let alerts = (0..27).map(|number: usize| {
        let [a, b, c] = [1, 3, 9].map(|digit| ["", "1", "2"][number / digit % 3]);
        json!({"labels": {"alertname": "A", "a": a, "b": b, "c": c}, "endsAt": from_now(3000)})
    });
    assert_eq!(node.post("/api/v2/alerts", &alerts.collect()).status, 200);

    let mut seen = BTreeSet::new();
    for seed in 0..40 {
        let before = engine_groups(&node, &RandomTree { seed, edit: false }.config());
        check(&node, "config routes diff alertmanager.yml", 0, "0 of 27 known alerts");

        let edited = RandomTree { seed, edit: true }.config();
        node.write("new.yml", &edited);
        let (code, text) = node.amtool("config routes diff -o json new.yml");
        let report: Value = serde_json::from_str(&text).expect(&text);

        let after = engine_groups(&node, &edited);
        assert!(before == after || code == Some(1), "seed {seed}");

        let missing = before.keys().filter(|pair| !after.contains_key(pair)).cloned();
        let (lost, dropped) =
            missing.partition(|(alert, _)| after.keys().any(|(other, _)| other == alert));
        let gained = after.keys().filter(|pair| !before.contains_key(pair)).cloned().collect();

        for (kind, expected) in
            [("no-integration", dropped), ("receiver-lost", lost), ("receiver-gained", gained)]
        {
            let found = reported(&report, kind);
            assert_eq!(found, expected, "seed {seed}: {kind}");
            seen.extend(found.first().map(|_| kind));
        }

        let regrouped = reported(&report, "grouping");
        for (pair, groups) in &before {
            if after.get(pair).is_some_and(|new| new != groups) {
                assert!(regrouped.contains(pair), "seed {seed}: {pair:?}");
                seen.insert("grouping");
            }
        }
    }
    assert_eq!(seen.len(), 4, "the seeds cover only {seen:?}");
}
