//! Jobs of somebody on call, through the balancer: find the cause of a storm, silence planned work, look up last night's alerts, and
//! reload all nodes.

use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::harness::browser::browse;
use crate::harness::sink::{Sink, Told};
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
pub(crate) fn amtool(port: u16, words: &[&str]) -> (bool, String) {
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
    browse_storm(false);
}

#[test]
fn a_storm_fits_the_other_themes_and_widths_level_2() {
    browse_storm(true);
}

fn browse_storm(repeats: bool) {
    let (topology, _sink) = start();
    let nodes: Vec<String> = topology.nodes.iter().map(|node| address(node.port)).collect();
    let into = std::env::var("PAGE_PICTURES").ok();
    let base = address(topology.port);

    browse("storm", &json!({"base": base, "nodes": nodes, "into": into, "repeats": repeats}));
}

/// The lead's time is up during the test; the director's is not.
const ESCALATING: &str = r#"
route:
  receiver: team
  group_by: [alertname, cluster]
  group_wait: 1s
  group_interval: 4s
  routes:
    - {receiver: team, continue: true}
    - {matchers: ['severity="critical"'], receiver: lead, group_wait: 3s, continue: true}
    - {matchers: ['severity="critical"'], receiver: director, group_wait: 30m}
receivers:
  - {name: team, webhook_configs: [{url: 'TEAM'}]}
  - {name: lead, webhook_configs: [{url: 'LEAD'}]}
  - {name: director, webhook_configs: [{url: 'LEAD'}]}
"#;
const GROUP_INTERVAL_SECONDS: u64 = 4;

/// Every 15 alerts in a row are in different groups, and the first 6 of them are critical.
fn storm_alert(zone: &str, number: usize) -> Value {
    let kind = number / 3 % 5;
    let name = ["HostDown", "ProbeFailed", "PodPending", "ApiSlow", "TargetMissing"][kind];
    json!({
        "labels": {
            "alertname": name, "severity": if kind < 2 { "critical" } else { "warning" },
            "cluster": format!("eu-{}", number % 3), "zone": zone, "instance": format!("node-{number}"),
        },
        "annotations": {
            "summary": format!("{name} on node-{number}"), "runbook_url": "https://runbooks.example/",
        },
        "endsAt": from_now(3600),
    })
}

/// Waits until the messages after the first `skipped` have listed `count` alerts of a zone.
/// Returns these messages.
fn wait_for_zone(sink: &Sink, skipped: usize, zone: &str, count: usize) -> Vec<Told> {
    let mut read = 0;
    eventually(&format!("{count} alerts of {zone} are notified"), SOON * 3, || {
        if std::mem::replace(&mut read, sink.count()) == read {
            return None;
        }

        let messages = sink.told().split_off(skipped);
        let alerts = alerts_of(&messages).filter(|alert| alert["labels"]["zone"] == zone);
        let found: HashSet<_> = alerts.map(|alert| alert["fingerprint"].as_str()).collect();
        (found.len() == count).then_some(messages)
    })
}

fn alerts_of(messages: &[Told]) -> impl Iterator<Item = &Value> {
    messages.iter().flat_map(|one| one.body["alerts"].as_array().expect("a list"))
}

#[test]
fn a_small_storm_escalates_and_is_acknowledged_and_handed_over_in_three_clicks() {
    hand_over_storm(150, &[390]);
}

#[test]
fn a_storm_escalates_in_groups_and_is_acknowledged_and_handed_over_in_three_clicks_level_2() {
    hand_over_storm(2_010, &[1366, 390]);
}

/// The number of alerts must be a multiple of 15, so that all groups have the same size.
#[expect(clippy::disallowed_methods, reason = "end-to-end tests live in real time")]
fn hand_over_storm(alerts: usize, widths: &[u32]) {
    let team = Sink::start();
    let lead = Sink::start();
    let config = ESCALATING.replace("TEAM", &team.url()).replace("LEAD", &lead.url());
    let flags = ["--notify.escalation-receiver=lead", "--notify.escalation-receiver=director"];
    let topology = Topology::start(&config, &flags, "2s");

    for width in widths {
        let began = Instant::now();
        let before = [team.count(), lead.count()];
        if before == [0, 0] {
            let storm = Vec::from_iter((0..alerts).map(|number| storm_alert("fra2", number)));
            storm.chunks(100).for_each(|wave| topology.post(&json!(wave)));
        } else {
            let path = "/api/v2/acknowledgements?owner=omar";
            let answer = http::request(topology.port, "DELETE", path, &[], "");
            assert_eq!(answer.expect("it answers").status, 200);
        }

        wait_for_zone(&team, before[0], "fra2", alerts);
        let mut messages = HashMap::<String, u64>::new();
        for message in wait_for_zone(&lead, before[1], "fra2", alerts / 15 * 6) {
            *messages.entry(message.group_key().to_owned()).or_default() += 1;
        }
        let allowed = began.elapsed().as_secs() / GROUP_INTERVAL_SECONDS + 1;
        assert_eq!(messages.len(), 6);
        assert!(messages.values().all(|count| *count <= allowed), "{messages:?} > {allowed}");

        let into = std::env::var("PAGE_PICTURES").ok();
        let base = address(topology.port);
        let work = |shift| {
            let given = json!({
                "base": base, "count": alerts, "width": width, "shift": shift, "into": into,
            });
            browse("storm", &given);
        };
        work("night");
        let before = [team.count(), lead.count()];
        work("day");

        // A new alert in every group proves that all groups have flushed since the handover.
        let zone = format!("ams{width}");
        topology.post(&(0..15).map(|number| storm_alert(&zone, number)).collect());
        for (sink, skipped, count) in [(&team, before[0], 15), (&lead, before[1], 6)] {
            let messages = wait_for_zone(sink, skipped, &zone, count);
            assert!(alerts_of(&messages).all(|alert| alert["labels"]["zone"] != "fra2"));
        }
    }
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

/// Waits until the report has these rows, with the cells of `columns`.
fn wait_for_report(port: u16, columns: &[usize], expected: &[&str]) {
    let cells_of = |line: &str| {
        let cells = line.split(',').enumerate().filter(|(column, _)| columns.contains(column));
        Vec::from_iter(cells.map(|(_, cell)| cell)).join(",")
    };
    let mut rows = Vec::new();

    eventually(&format!("the report has {expected:?}"), SOON, || {
        let (_, csv) = amtool(port, &["alert", "report", "--csv"]);
        let mut found = Vec::from_iter(csv.lines().skip(1).map(cells_of));
        found.sort();

        if found != rows {
            println!("the report on port {port} has {found:?}");
            rows = found;
        }
        (rows == expected).then_some(())
    });
}

#[test]
fn the_noisiest_alert_is_counted_beyond_the_events_that_are_kept() {
    let (mut topology, _sink) = start();
    topology.post(&json!([firing("Steady")]));

    // The sink has a message before the node has the response. Only the report shows that a
    // delivery is over, so that the next change cannot overtake it.
    for round in 1..=6 {
        let mut alert = firing("Flapping");
        alert["startsAt"] = from_now(0).into();

        for (ends_in, notifications) in [(1800, 2 * round - 1), (0, 2 * round)] {
            alert["endsAt"] = from_now(ends_in).into();
            topology.post(&json!([alert]));

            let flapping = format!("Flapping,{round},{notifications}");
            wait_for_report(topology.port, &[0, 2, 4], &[&flapping, "Steady,1,1"]);
        }
    }

    let has_all = |port| {
        let rows = ["Flapping,1,6,12,0,ops,12", "Steady,1,1,1,0,ops,1"];
        wait_for_report(port, &[0, 1, 2, 4, 5, 6, 7], &rows);
    };
    topology.nodes.iter().for_each(|node| has_all(node.port));
    topology.nodes[0].kill();
    topology.nodes[0].start();
    has_all(topology.nodes[0].port);
    let (_, table) =
        amtool(topology.port, &["alert", "report", "severity=warning", "--by=instance"]);
    assert!(table.contains("instance=\"test-server\"  2       7      "), "{table}");
    assert!(page(topology.port, "/report").contains("<td data-label=\"Fired, sum\">6×<"));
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
        ": its files are valid",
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
    eventually("the node is down", SOON, || banners(&ports[0]).contains(" is down.").then_some(()));
    let (is_good, said) = amtool(ports[0], &["config", "reload"]);
    assert!(
        is_good && said.matches(": reloaded").count() == 2 && said.contains(": down"),
        "{said}"
    );
}
