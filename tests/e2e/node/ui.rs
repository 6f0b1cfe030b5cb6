//! The node's pages in a real browser: what a newcomer wants to do, in both themes, with and without JavaScript, on a
//! phone, behind the balancer, while nodes die. The scripts are in tests/browser.

use std::process::Command;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;
use tocsin_core::message_id::group_sum;

use crate::harness::browser::{browse, browser};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{Topology, tocsin};
use crate::harness::{eventually, http};
use tocsin_testkit::{Process, Reply, Server};

/// Several teams; one receiver has an integration that nobody listens to.
const CONFIG: &str = r#"
route:
  receiver: ops
  group_by: [alertname, cluster]
  group_wait: 1s
  group_interval: 5s
  repeat_interval: 4h
  routes:
    - {matchers: ['severity="critical"'], receiver: pager, continue: true}
    - matchers: ['team="db"']
      receiver: db-oncall
      routes:
        - {matchers: ['severity="warning"'], receiver: db-chat, group_by: [alertname]}
    - matchers: ['team="web"']
      receiver: web-oncall
      routes:
        - {matchers: ['severity="info"'], receiver: web-chat, mute_time_intervals: [always]}
inhibit_rules:
  - {source_matchers: ['severity="critical"'], target_matchers: ['severity="warning"'], equal: [team, cluster]}
receivers:
  - {name: ops, webhook_configs: [{url: 'SINK'}]}
  - {name: pager, webhook_configs: [{url: 'SINK'}]}
  - {name: db-oncall, webhook_configs: [{url: 'SINK'}, {url: 'http://127.0.0.1:9/'}]}
  - {name: db-chat, webhook_configs: [{url: 'SINK'}]}
  - {name: web-oncall, webhook_configs: [{url: 'SINK'}]}
  - {name: web-chat, webhook_configs: [{url: 'SINK'}]}
time_intervals:
  - {name: always, time_intervals: [{}]}
"#;

fn address(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

/// Three nodes and the balancer on a bad night.
fn night() -> (Topology, Sink) {
    let sink = Sink::start();
    let topology = Topology::start(&CONFIG.replace("SINK", &sink.url()), &[], "500ms");
    browse("night", &json!({"base": address(topology.port)}));
    eventually("the night is told", Duration::from_secs(30), || {
        (sink.told().len() >= 8).then_some(())
    });
    (topology, sink)
}

fn start(flags: &[&str], ready: &str) -> Node {
    start_with(&CONFIG.replace("SINK", "http://127.0.0.1:9/"), flags, ready)
}

/// Starts a node without peers, and waits until the path `ready` returns 200.
pub(super) fn start_with(config: &str, flags: &[&str], ready: &str) -> Node {
    let mut node = Node::solo(&[("alertmanager.yml", config)]);
    node.command.args(node.absolute_paths()).args(flags);
    node.start();
    node.wait_ok(ready, &[]);
    node
}

/// Runs the amtool line of a page as it stands there, on this node.
fn run_shown(node: &Node, path: &str) -> String {
    let page = node.page(path);
    let line = page.split("<pre tabindex=\"0\">").find(|part| part.starts_with("amtool "));
    let line = line.and_then(|part| part.split("</pre>").next()).expect("a line for amtool");
    let amtool = node.directory.path().join("amtool");
    if !amtool.exists() {
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_tocsin"), &amtool).expect("writable");
    }
    let line = format!("./{line} --alertmanager.url={}", address(node.port));
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", &line]).current_dir(node.directory.path()).output();
    let output = output.expect("a shell");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn every_page_is_for_everyone_and_hostile_labels_run_nothing() {
    browse_pages(false);
}

#[test]
fn every_page_fits_the_other_themes_and_widths_level_2() {
    browse_pages(true);
}

fn browse_pages(repeats: bool) {
    let (topology, _sink) = night();
    browse("pages", &json!({"base": address(topology.nodes[0].port), "repeats": repeats}));
}

#[test]
fn open_pages_keep_up_and_leave_their_reader_alone() {
    let (topology, _sink) = night();
    browse("live", &json!({"base": address(topology.nodes[0].port)}));
}

#[test]
fn each_alert_has_a_short_row_below_a_state_that_stays_true() {
    let sink = Sink::start();
    let hanging = Server::start([Reply::hang()]);
    let config = format!(
        "
route:
  receiver: ops
  group_by: [alertname]
  group_wait: 2s
  group_interval: 1h
  routes:
  - {{matchers: [alertname=Night], mute_time_intervals: [always]}}
  - {{matchers: [alertname=Hangs], receiver: slow}}
receivers:
- {{name: ops, webhook_configs: [url: '{}']}}
- {{name: slow, webhook_configs: [url: '{}']}}
time_intervals: [{{name: always, time_intervals: [{{}}]}}]",
        sink.url(),
        hanging.url("/"),
    );

    let node = start_with(&config, &[], "/-/ready");
    browse("list", &json!({"base": address(node.port)}));
}

#[test]
fn old_links_lead_on_under_a_prefix_and_other_sites_cannot_write() {
    let node = start(&["--web.external-url=http://tocsin.example/a/b/"], "/a/b/-/ready");
    let open = start(&["--web.cors.origin=http://localhost:.*"], "/-/ready");
    let base = format!("{}/a/b", address(node.port));
    browse("night", &json!({"base": base}));
    browse("opens", &json!({"base": base}));
    browse("links", &json!({"base": base, "other": address(open.port)}));
}

#[test]
fn banner_comes_for_a_broken_reload_a_lost_peer_and_a_dead_node() {
    let (mut topology, _sink) = night();
    let base = address(topology.nodes[0].port);
    let mut page = Process::start("browser", &mut browser("faults", &json!({"base": base})));
    let good = std::fs::read_to_string(topology.nodes[0].config_file()).expect("readable");
    for what in [
        "break the configuration",
        "mend the configuration",
        "kill a peer",
        "start the peer",
        "kill the node",
        "start the node",
    ] {
        page.wait_line(what, |line| (line == format!("do {what}")).then_some(()));
        match what {
            "break the configuration" => reload(&topology, "route: [", 500),
            "mend the configuration" => reload(&topology, &good, 200),
            "kill a peer" => topology.nodes[1].kill(),
            "start the peer" => topology.nodes[1].start(),
            "kill the node" => topology.nodes[0].kill(),
            _ => topology.nodes[0].start(),
        }
        page.write_line("done");
    }
    assert!(page.wait_end(Duration::from_secs(60)).success(), "{}", page.output().join("\n"));
    println!("{}", page.output().join("\n"));
}

#[test]
fn double_clicks_and_second_people_undo_nothing() {
    let node = start(&[], "/-/ready");
    browse("hands", &json!({"base": address(node.port)}));
}

#[test]
fn no_action_from_a_stale_page_undoes_a_second_persons_change() {
    browse_actions("stale", false);
}

#[test]
fn no_live_update_changes_what_a_pressed_button_does_or_removes_a_note() {
    browse_actions("pressed", false);
}

#[test]
fn no_other_kind_of_change_misleads_a_pressed_button_level_2() {
    browse_actions("pressed", true);
}

fn browse_actions(script: &str, repeats: bool) {
    let node = start(&[], "/-/ready");
    let hashes = serde_json::Map::from_iter((1..100).map(|number| {
        let hash = group_sum(&format!(r#"{{}}:{{alertname="N{number}"}}"#), "ops");
        (format!("N{number}"), format!("{hash:016x}").into())
    }));

    let (base, into) = (address(node.port), std::env::var("PAGE_PICTURES").ok());
    browse(script, &json!({"base": base, "groupHashes": hashes, "repeats": repeats, "into": into}));
}

#[test]
fn a_page_behind_the_balancer_outlives_a_frozen_node() {
    let sink = Sink::start();
    let mut topology = Topology::start(&CONFIG.replace("SINK", &sink.url()), &[], "1s");
    let given = json!({"base": address(topology.port), "direct": address(topology.nodes[0].port)});
    let mut page = Process::start("browser", &mut browser("frozen", &given));

    page.wait_line("the pages are open", |line| (line == "open").then_some(()));
    topology.nodes[0].process().freeze();
    let alerts = json!([{"labels": {"alertname": "WhileFrozen", "severity": "critical"}}]);
    assert_eq!(topology.nodes[1].post("/api/v2/alerts", &alerts).status, 200);
    page.write_line("frozen");

    page.wait_line("the pages have noticed", |line| (line == "noticed").then_some(()));
    topology.nodes[0].process().signal("CONT");
    assert!(page.wait_end(Duration::from_secs(60)).success(), "{}", page.output().join("\n"));
    println!("{}", page.output().join("\n"));
}

fn reload(topology: &Topology, config: &str, status: u16) {
    let node = &topology.nodes[0];
    std::fs::write(node.config_file(), config).expect("writable");
    let answer = http::request(node.port, "POST", "/-/reload", &[], "").expect("the node answers");
    assert_eq!(answer.status, status, "{}", answer.body);
}

/// An alert that no silence, rule or interval keeps quiet, and one that an interval mutes.
fn post_two(node: &Node) {
    let alerts = json!([
        {"labels": {"alertname": "Down", "team": "ops", "instance": "a b"}},
        {"labels": {"alertname": "Expires", "team": "web", "severity": "info", "instance": "c"}},
    ]);
    let answer = http::post_json(node.port, "/api/v2/alerts", &alerts.to_string());
    assert_eq!(answer.expect("the node answers").status, 200);
}

#[test]
fn an_alert_in_two_groups_is_listed_once() {
    let node = start(&[], "/-/ready");
    let alert =
        |team| json!({"labels": {"alertname": "Down", "severity": "critical", "team": team}});
    let alerts = json!([alert("db"), alert("ops")]);
    let answer = http::post_json(node.port, "/api/v2/alerts", &alerts.to_string());
    assert_eq!(answer.expect("the node answers").status, 200);
    let page = eventually("the pager has both, the team one", Duration::from_secs(30), || {
        let page = node.page("/alerts");
        (page.contains("data-count=\"2\"") && page.contains("also for db-oncall")).then_some(page)
    });
    assert!(page.contains("<b>2</b> active"), "{page}");
    assert_eq!(page.matches("<li class=\"alert ").count(), 2, "{page}");
}

#[test]
fn muted_alerts_are_muted_however_they_are_grouped() {
    let node = start(&[], "/-/ready");
    post_two(&node);
    let counts = ["<b>1</b> active", "<b>1</b> muted"];
    let told = |page: &str| counts.iter().all(|count| page.contains(count));
    eventually("the group is muted", Duration::from_secs(30), || {
        told(&node.page("/alerts")).then_some(())
    });
    for grouping in ["by=instance", "by=none", "group=team&customGrouping=true"] {
        let page = node.page(&format!("/alerts?{grouping}"));
        assert!(told(&page) && !page.contains("Select Expires:"), "{grouping}: {page}");
        let page = node.page(&format!("/alerts?{grouping}&muted=true"));
        let is_muted = page.contains(">muted</span> during always");
        assert!(page.contains("Select Expires:") && is_muted, "{grouping}");
        assert_eq!(page.matches(">muted</span>").count(), 1, "{grouping}: {page}");
    }
}

/// Where a page's links of that text lead.
fn links<'a>(page: &'a str, text: &str) -> Vec<&'a str> {
    let parts = page.split("href=\"./").skip(1);
    let link = |part: &'a str| part.split_once("\">").filter(|(_, rest)| rest.starts_with(text));
    parts.filter_map(link).map(|(to, _)| to).collect()
}

#[test]
fn silences_offered_for_what_is_seen_cover_nothing_else() {
    let node = start(&[], "/-/ready");
    let teams = ["db", "web", "none"];
    let labels = |team: &str, cluster: &str, n: i32| json!({"labels": {"alertname": "Full", "team": team, "cluster": cluster, "instance": format!("{team}{n}")}});
    let alerts = teams.iter().flat_map(|team| ["", "x"].map(|cluster| (team, cluster)));
    let alerts: Vec<_> =
        alerts.flat_map(|(team, cluster)| [1, 2].map(|n| labels(team, cluster, n))).collect();
    let answer = http::post_json(node.port, "/api/v2/alerts", &json!(alerts).to_string());
    assert_eq!(answer.expect("the node answers").status, 200);
    for (query, groups, alerts) in [("", 6, 2), ("?by=team,cluster", 6, 2), ("?by=cluster", 2, 6)] {
        let found = eventually("all groups are there", Duration::from_secs(30), || {
            let page = node.page(&format!("/alerts{query}"));
            let found = links(&page, "Silence group").iter().map(|to| format!("/{to}")).collect();
            Some(found).filter(|found: &Vec<String>| found.len() == groups)
        });
        for to in found {
            let form = node.page(&to);
            assert!(form.contains(&format!("Affected alerts: {alerts}<")), "{to}: {form}");
        }
    }
    // Words and receivers are no matchers, and are offered all the same.
    for (query, alerts) in [("filter=team%3Ddb", 4), ("filter=db1", 2), ("receiver=web-oncall", 4)]
    {
        let page = node.page(&format!("/alerts?{query}"));
        let form = node.page(&format!("/{}", links(&page, "Silence these alerts")[0]));
        assert!(form.contains(&format!("Affected alerts: {alerts}<")), "{query}: {form}");
    }
    // Groups and their history are found by words too, and the receiver stays.
    let page = node.page("/groups?filter=ful&receiver=db-.*");
    assert!(page.contains("2 groups of receiver db-.*"), "{page}");
    assert!(page.contains(r#"name="receiver" value="db-.*""#), "{page}");
    assert!(node.page("/groups?filter=other").contains("No groups match"));
    assert!(node.page("/history?filter=other").contains("No outages in this period match"));
    assert!(
        node.page("/history?view=notifications&filter=other").contains("No notifications match")
    );
}

#[test]
fn pages_of_a_large_group_show_each_alert_once_and_in_order() {
    let node = start(&[], "/-/ready");
    let hosts: Vec<_> = (100..400).map(|n| format!("host{n}")).collect();
    // Alerts that started together lie on both sides of each page's end.
    let starts = [-300, -200, -100].map(crate::harness::from_now);
    let alert = |(n, host): (usize, &String)| json!({"labels": {"alertname": "Down", "instance": host}, "startsAt": starts[n / 100]});
    let alerts: Vec<_> = hosts.iter().enumerate().rev().map(alert).collect();
    let answer = http::post_json(node.port, "/api/v2/alerts", &json!(alerts).to_string());
    assert_eq!(answer.expect("the node answers").status, 200);
    eventually("all are there", Duration::from_secs(30), || {
        node.page("/alerts").contains("data-count=\"300\"").then_some(())
    });
    let mut shown = Vec::new();
    for (number, has_next) in [(0, true), (1, true), (2, false), (3, false)] {
        let page = node.page(&format!("/alerts?page={number}"));
        assert_eq!(page.contains("rel=\"next\""), has_next, "page {number}");
        let host = |row: &str| row.find("host").map(|at| row[at..at + 7].to_owned());
        shown.extend(page.split("<li class=\"alert ").skip(1).filter_map(host));
    }
    assert_eq!(shown, hosts);
    for list in ["alerts", "groups", "silences"] {
        let beyond = node.page(&format!("/{list}?page={}", usize::MAX));
        assert!(!beyond.contains("rel=\"next\""), "{list}");
    }
}

#[test]
fn old_alerts_are_all_counted_and_no_part_of_a_groups_silence() {
    let node = start(&[], "/-/ready");
    let alert = |name: &str, severity: &str, env: &str, hours: i64| {
        let labels =
            json!({"alertname": name, "severity": severity, "env": env, "n": hours.to_string()});
        json!({"labels": labels, "startsAt": crate::harness::from_now(-hours * 3600)})
    };
    let mut alerts = vec![
        alert("Disk", "low", "test", 1),
        alert("Disk", "low", "test", 2),
        alert("Disk", "low", "prod", 48),
    ];
    alerts.extend((1..=12).map(|n| alert(&format!("Old{n}x"), &format!("s{n}"), "prod", 48)));
    let answer = http::post_json(node.port, "/api/v2/alerts", &json!(alerts).to_string());
    assert_eq!(answer.expect("the node answers").status, 200);
    let page = eventually("all are there", Duration::from_secs(30), || {
        Some(node.page("/alerts")).filter(|page| page.contains("15 alerts in "))
    });
    assert!((1..=12).all(|n| page.contains(&format!("Old{n}x"))), "{page}");
    let form = node.page(&format!("/{}", links(&page, "Silence group")[0]));
    assert!(
        form.contains("Affected alerts: 2<") && form.contains(r#"name="value" value="test""#),
        "{form}"
    );
}

#[test]
fn refused_silences_of_an_import_are_numbered_as_in_the_text() {
    let node = start(&["--silences.max-silences=1"], "/-/ready");
    let silence = |name: &str| {
        json!({
            "matchers": [{"name": name, "value": "x", "isRegex": false}], "createdBy": "nina", "comment": name,
            "startsAt": "2026-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
        })
    };
    let text = json!([3, silence("first"), silence("second")]).to_string();
    let form = [("Content-Type", "application/x-www-form-urlencoded")];
    let body = format!("do=save&json={text}");
    let answer = http::request(node.port, "POST", "/silences/import", &form, &body);
    let page = answer.expect("the node answers").body;
    for expected in ["1 was imported", "Silence 1: ", "Silence 3: "] {
        assert!(page.contains(expected), "{expected}: {page}");
    }
}

#[test]
fn amtool_lines_of_the_pages_do_what_they_say() {
    let node = start(&[], "/-/ready");
    post_two(&node);
    let form = "/silences/new?filter=%7Binstance%3D%22a%20b%22%7D&creator=nina&comment=it's%20me";
    for length in ["tomorrow%209:00", "1%20day", "1d%2012h"] {
        run_shown(&node, &format!("{form}&duration={length}"));
    }
    let silences = http::get(node.port, "/api/v2/silences").expect("the node answers").json();
    assert_eq!(silences.as_array().map(Vec::len), Some(3), "{silences}");
    assert_eq!(silences[0]["comment"], "it's me");
    let alerts = http::get(node.port, "/api/v2/alerts").expect("the node answers").json();
    for alert in alerts.as_array().expect("a list") {
        let path = format!("/alerts/{}", alert["fingerprint"].as_str().expect("a text"));
        let found = run_shown(&node, &path);
        assert!(found.contains(alert["labels"]["alertname"].as_str().expect("a text")), "{found}");
    }
}

#[test]
fn configuration_page_tells_that_the_file_has_changed() {
    let node = start(&[], "/-/ready");
    let file = node.config_file();
    let text = std::fs::read_to_string(&file).expect("readable");
    for (text, expected) in [
        (text.clone(), ""),
        (format!("{text}# more\n"), "Only secrets, comments or layout differ"),
        (
            text.replace("group_wait: 1s", "group_wait: 7s"),
            "-   group_wait: 1s\n+   group_wait: 7s",
        ),
        ("route: [".to_owned(), "could not be loaded now"),
    ] {
        std::fs::write(&file, text).expect("writable");
        let page = node.page("/config");
        assert!(page.contains(expected), "{expected}: {page}");
        assert_eq!(page.contains("The file on disk"), !expected.is_empty());
    }
}

#[test]
fn silence_form_has_every_field() {
    let node = start(&[], "/-/ready");
    browse("form", &json!({"base": address(node.port)}));
}

#[test]
fn silence_form_previews_its_scopes_against_the_history() {
    let config = "route: {receiver: ops, group_wait: 0s, group_interval: 1s}\n\
                  receivers: [{name: ops}]";
    let node = start_with(config, &[], "/-/ready");
    browse("scopes", &json!({"base": address(node.port)}));
}

#[test]
fn every_form_works_by_mouse() {
    browse_forms(json!({"device": "mouse"}));
}

#[test]
fn acknowledgements_work_by_keyboard() {
    browse_forms(json!({"device": "keyboard", "onlyAcknowledgements": true}));
}

#[test]
fn every_form_works_by_keyboard_level_2() {
    browse_forms(json!({"device": "keyboard"}));
}

fn browse_forms(mut given: serde_json::Value) {
    let flags = ["--web.enable-receiver-test", "--alerts.heartbeat=alertname=Watchdog"];
    let sink = Sink::start();
    let node = start_with(&CONFIG.replace("SINK", &sink.url()), &flags, "/-/ready");

    given["base"] = address(node.port).into();
    browse("form", &given);
}

#[test]
fn who_takes_alerts_is_asked_once_and_seen_by_all() {
    browse_acknowledgements(false);
}

#[test]
fn alerts_are_acknowledged_in_the_other_themes_and_widths_level_2() {
    browse_acknowledgements(true);
}

fn browse_acknowledgements(repeats: bool) {
    let node = start(&[], "/-/ready");
    // Nobody is notified during the test.
    let config = CONFIG.replace("SINK", "http://127.0.0.1:9/").replace("wait: 1s", "wait: 1h");
    std::fs::write(node.config_file(), config).expect("writable");
    let answer = http::request(node.port, "POST", "/-/reload", &[], "").expect("answers");
    assert_eq!(answer.status, 200, "{}", answer.body);
    let base = address(node.port);
    browse("night", &json!({"base": base}));

    let into = std::env::var("PAGE_PICTURES").ok();
    browse("take", &json!({"base": base, "into": into, "repeats": repeats}));
}

/// As [`CONFIG`], but the pager is notified half an hour later than the team.
fn escalating(sink: &Sink) -> String {
    let config = CONFIG.replace("SINK", &sink.url());
    config.replace("receiver: pager, ", "receiver: pager, group_wait: 30m, ")
}

/// Posts alerts, waits for the messages about them, and answers what their links are below the server's address: two alerts in the first,
/// one in the second. One more joins the first group after that.
fn links_of_messages(post: impl Fn(&serde_json::Value), sink: &Sink) -> Vec<String> {
    let alert = |name: &str, instance: &str| {
        json!({
            "labels": {"alertname": name, "instance": instance, "team": "web", "severity": "critical"},
            "annotations": {"summary": format!("{name} on {instance}"), "runbook_url": "https://runbooks.example/"},
            "endsAt": "2099-01-01T00:00:00Z",
        })
    };
    post(&json!([
        alert("Full", "a/b?c&d=#%2f \"é\" <i>{{ x }}\n\\"),
        alert("Full", "db-1"),
        alert("Queue", "mail"),
    ]));
    let links = ["Full", "Queue"].map(|name| {
        eventually("the message is there", Duration::from_secs(30), || {
            let mut told = sink.told().into_iter();
            let message = told.find(|told| told.body["groupLabels"]["alertname"] == name)?;
            message.body["acknowledgeURL"].as_str().map(str::to_owned)
        })
    });
    post(&json!([alert("Full", "came later")]));
    let below = |link: String| {
        assert!(link.len() < 80, "{link}");
        link.strip_prefix("http://tocsin.example/a/b").expect("the external URL").to_owned()
    };
    links.map(below).into()
}

#[test]
fn link_of_a_message_leads_to_the_button_on_every_node() {
    let sink = Sink::start();
    let flags = ["--web.external-url=http://tocsin.example/a/b/", "--web.route-prefix=/"];
    let topology = Topology::start(&escalating(&sink), &flags, "500ms");
    let links = links_of_messages(|alerts| topology.post(alerts), &sink);
    let nodes: Vec<String> = topology.nodes.iter().map(|node| address(node.port)).collect();
    let into = std::env::var("PAGE_PICTURES").ok();
    let base = address(topology.port);
    browse("message", &json!({"base": base, "nodes": nodes, "links": links, "into": into}));
}

#[test]
fn link_of_a_message_outlives_a_reload_and_knows_who_has_logged_in() {
    let (web, sink) = (TempDir::new().expect("a temporary directory"), Sink::start());
    let file = web.path().join("web.yml");
    std::fs::write(&file, "").expect("writable");
    let flag = format!("--web.config.file={}", file.display());
    let external = "--web.external-url=http://tocsin.example/a/b/";
    let node = start(&[&flag, external], "/a/b/-/ready");
    let config = escalating(&sink);
    let load = |config: String| {
        std::fs::write(node.config_file(), config).expect("writable");
        let answer = http::request(node.port, "POST", "/a/b/-/reload", &[], "").expect("answers");
        assert_eq!(answer.status, 200, "{}", answer.body);
    };
    load(config.clone());
    let post = |alerts: &serde_json::Value| {
        let answer = http::post_json(node.port, "/a/b/api/v2/alerts", &alerts.to_string());
        assert_eq!(answer.expect("the node answers").status, 200);
    };
    let links = links_of_messages(post, &sink);
    // The alerts are in other groups from now on.
    load(config.replace("[alertname, cluster]", "[alertname, team]"));
    std::fs::write(&file, WEB).expect("writable");
    let base = format!("{}/a/b", address(node.port));
    browse("message", &json!({"base": base, "nodes": [base], "links": links, "user": "ann"}));
}

/// Both passwords are `secret`.
const WEB: &str = "
basic_auth_users:
  ann: $2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.
  eve: $2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.
";

#[test]
fn readers_are_offered_nothing_that_writes() {
    let web = TempDir::new().expect("a temporary directory");
    let file = web.path().join("web.yml");
    std::fs::write(&file, "").expect("writable");
    let flag = format!("--web.config.file={}", file.display());
    let node = start(&[&flag], "/-/ready");
    let base = json!({"base": address(node.port)});
    browse("night", &base);
    std::fs::write(&file, format!("{WEB}read_only_users: [eve]\n")).expect("writable");
    browse("reader", &base);
}

#[test]
fn silences_travel_as_json_and_views_are_kept() {
    let sink = Sink::start();
    let config = CONFIG.replace("SINK", &sink.url());
    let topology = Topology::start(&config, &["--web.enable-receiver-test"], "500ms");
    let base = json!({"base": address(topology.nodes[0].port)});
    browse("night", &base);
    eventually("the night is told", Duration::from_secs(30), || {
        (sink.told().len() >= 8).then_some(())
    });
    browse("extras", &base);
}

#[test]
fn newcomers_find_their_way_with_and_without_a_script_behind_the_balancer() {
    let (topology, _sink) = night();
    browse("tasks", &json!({"base": address(topology.port)}));
}

/// The HTML e-mail of these alerts, as `tocsin amtool template render` makes it.
fn mail(alerts: &serde_json::Value) -> String {
    let directory = TempDir::new().expect("a temporary directory");
    let path = |name: &str| directory.path().join(name);
    let common = json!({"alertname": "DiskFull", "cluster": "eu-west-1"});
    let data = json!({
        "receiver": "ops", "status": alerts[0]["status"], "alerts": alerts,
        "groupLabels": common, "commonLabels": common, "commonAnnotations": {},
        "externalURL": "http://alerts.example.org:9093",
        "acknowledgeURL": if alerts[0]["status"] == "firing" { "http://alerts.example.org:9093/ack/1-2" } else { "" },
    });
    std::fs::write(path("data.json"), data.to_string()).expect("writable");
    std::fs::write(path("none.tmpl"), "").expect("writable");
    let mut command = tocsin();
    command.args(["amtool", "template", "render", "--template.type=html"]);
    command.args(["--template.text", r#"{{ template "email.default.html" . }}"#]);
    command.arg("--template.glob").arg(path("none.tmpl"));
    command.arg("--template.data").arg(path("data.json"));
    let output = command.output().expect("tocsin starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn html_mail_can_be_read_on_a_phone_and_in_the_dark() {
    let alert = |status: &str, more: serde_json::Value| {
        let mut alert = json!({
            "status": status, "annotations": {},
            "labels": {"alertname": "DiskFull", "cluster": "eu-west-1", "severity": "critical"},
            "startsAt": "2026-05-01T10:00:00Z", "endsAt": "0001-01-01T00:00:00Z",
            "generatorURL": "http://prom.example.org/g?a=1&b=2", "fingerprint": "22b692ed704ee014",
        });
        for (name, value) in more.as_object().expect("an object") {
            alert["annotations"][name] = value.clone();
        }
        alert
    };
    let long = "a-long-name-that-has-no-place-to-break_".repeat(4).replace('-', "_");
    let full = json!({"summary": "The disk is full", "pod": long, "description": "Nothing left.\nReally."});
    let firing =
        json!([alert("firing", full), alert("firing", json!({})), alert("resolved", json!({}))]);
    let resolved = json!([alert("resolved", json!({"summary": "The disk is full"}))]);
    let mails = json!({"firing": mail(&firing), "resolved": mail(&resolved)});
    let first_link = mails["firing"].as_str().and_then(|html| html.split("</a>").next());
    assert!(first_link.is_some_and(|link| link.ends_with(">I'm on it")), "{first_link:?}");
    browse(
        "mail",
        &json!({"base": "http://127.0.0.1:9", "mails": mails, "into": std::env::var("MAIL_PICTURES").ok()}),
    );
}
