//! Every view of a delivery, on each of three nodes, beside what the receivers have really got.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::harness::node::Node;
use crate::harness::tocsin::Topology;
use crate::harness::{eventually, from_now, http};

const LIMIT: Duration = Duration::from_secs(60);

/// One alert. Its `alertname` and its route's receiver have the case's name.
struct Case {
    name: &'static str,
    state: &'static str,
    /// What every view says after the receiver's name.
    words: &'static str,
    /// Whether a request has listed the alert.
    is_requested: bool,
    /// Who has accepted the alert, if anybody.
    notified: Option<&'static str>,
}

const fn case(name: &'static str, state: &'static str, words: &'static str) -> Case {
    Case { name, state, words, is_requested: false, notified: None }
}

impl Case {
    const fn requested(self) -> Self {
        Self { is_requested: true, ..self }
    }

    const fn accepted_by(self, receiver: &'static str) -> Self {
        Self { notified: Some(receiver), ..self.requested() }
    }
}

const CASES: [Case; 10] = [
    case("early", "waiting", "not notified, due in "),
    case("plain", "delivered", "notified ").accepted_by("plain"),
    case("joined", "waiting", "not notified, due in "),
    case("hanging", "sending", "not notified, being sent by node ").requested(),
    case("refused", "failing", "): unexpected status code 400").requested(),
    case("limited", "failing", "is failing (since ").requested(),
    case("replaced", "failing", "): unexpected status code 401").accepted_by("backup"),
    case("silenced", "muted", "not notified, silenced by ann until "),
    case("taken", "muted", ", acknowledged by ann until ").accepted_by("taken"),
    case("lead", "waiting", "not notified, due to escalate in "),
];

type Receivers = BTreeMap<&'static str, Server>;

fn receivers() -> Receivers {
    let reply = |name| match name {
        "hanging" => Reply::hang(),
        "refused" => Reply::text(400, ""),
        "limited" => Reply::text(429, "").with_header("Retry-After", "3600"),
        "replaced" => Reply::text(401, ""),
        _ => Reply::text(200, ""),
    };

    let names = CASES.iter().map(|case| case.name).chain(["backup"]);
    names.map(|name| (name, Server::start([reply(name)]))).collect()
}

fn configuration(receivers: &Receivers) -> String {
    let routes = CASES.map(|Case { name, .. }| {
        let wait = if matches!(name, "early" | "lead") { "1h" } else { "0s" };
        json!({"matchers": [format!("alertname={name}")], "receiver": name, "group_wait": wait})
    });
    let receivers = Vec::from_iter(receivers.iter().map(
        |(name, server)| json!({"name": name, "webhook_configs": [{"url": server.url("/")}]}),
    ));

    let route = json!({
        "receiver": "plain", "group_by": ["alertname"], "group_interval": "1h", "routes": routes,
    });
    json!({"route": route, "receivers": receivers}).to_string()
}

fn alert(name: &str, instance: &str) -> Value {
    json!({"labels": {"alertname": name, "instance": instance}, "endsAt": from_now(7_200)})
}

fn has_listed(server: &Server, name: &str, instance: &str) -> bool {
    server.seen().iter().any(|request| {
        let message = request.json();
        let mut alerts = message["alerts"].as_array().into_iter().flatten();
        alerts.any(|one| one["labels"] == alert(name, instance)["labels"])
    })
}

/// The text of a page's main part, without tags.
fn text(html: &str) -> String {
    let main = html.split_once("<h1").map_or(html, |(_, main)| main);
    let parts = main.split('<').filter_map(|part| Some(part.split_once('>')?.1));

    Vec::from_iter(String::from_iter(parts).split_whitespace()).join(" ")
}

#[track_caller]
fn amtool(node: &Node, words: &str) -> String {
    let (status, output) = node.amtool(words);
    assert_eq!(status, Some(0), "{output}");
    output
}

/// Waits until the node has the case's state, and returns the alert's fingerprint.
fn await_state(node: &Node, case: &Case) -> String {
    let query = format!("filter=alertname%3D{}&filter=instance%3Da", case.name);

    eventually(&format!("{} is {}", case.name, case.state), LIMIT, || {
        let alert = node.json(&format!("/api/v2/alerts/deliveries?{query}"))[0].clone();
        let deliveries = alert["deliveries"].as_array()?;
        let is_notified = deliveries.iter().any(|one| one["notifiedAt"].is_string());

        let holds = deliveries.first()?["state"] == case.state;
        let holds = holds && is_notified == case.notified.is_some();
        alert["fingerprint"].as_str().filter(|_| holds).map(str::to_owned)
    })
}

fn check_views(node: &Node, case: &Case) {
    let Case { name, words, .. } = case;
    let fingerprint = await_state(node, case);

    let alerts = node.page(&format!("/alerts?silenced=true&filter=alertname%3D{name}"));
    let groups = text(&node.page(&format!("/groups?filter=alertname%3D{name}")));
    let page = text(&node.page(&format!("/alerts/{fingerprint}")));
    let explanation = amtool(node, &format!("alert explain {name} instance=a"));

    for view in [&text(&alerts), &groups, &page, &explanation] {
        assert!(view.contains(words), "{name} lacks {words:?}: {view}");
        assert_eq!(view.contains("not notified"), words.contains("not notified"), "{name}: {view}");
        assert_eq!(view.contains("fallback backup"), *name == "replaced", "{name}: {view}");
    }

    let answer = match case.notified {
        Some(receiver) => format!("{receiver} was notified "),
        None => "Nobody has been notified: ".to_owned(),
    };
    assert!(page.contains(&answer), "{name}: {page}");
    assert!(explanation.lines().nth(1).is_some_and(|line| line.contains(&answer)), "{explanation}");

    let mark = alerts.split_once("class=\"receiver ").expect("a mark").1;
    assert_eq!(mark.starts_with("sent"), case.state == "delivered", "{name}: {mark}");
}

/// `port` is that of a node, or the balancer's stats port.
fn check_report(port: u16) {
    let flow = json!({"firing": 11, "muted": 2, "pending": 4, "failing": 3});
    let causes = [
        ("refused", "1 alert is not delivered. Last"),
        ("limited", "1 alert is not delivered. Last"),
        ("replaced", "1 alert is delivered to the fallback backup instead. Last"),
    ];

    eventually("the report counts the alerts, and names the fallback", LIMIT, || {
        let report = http::get(port, "/api/v2/status/health").ok()?.json();
        let findings = report["findings"].as_array()?;
        let has = |(receiver, cause): &(&str, &str)| {
            let finding = findings.iter().find(|one| one["subject"] == *receiver);
            finding
                .and_then(|one| one["cause"].as_str())
                .is_some_and(|text| text.starts_with(cause))
        };

        let counts = ["due", "waiting", "muted"].map(|name| report["delivery"][name].clone());
        (report["flow"] == flow && counts == [4, 3, 2] && causes.iter().all(has)).then_some(())
    });
}

#[test]
fn every_view_on_every_node_says_what_the_receiver_has_got() {
    let receivers = receivers();
    let flags = [
        "--notify.fallback=replaced=backup",
        "--notify.fallback=plain=backup",
        "--notify.escalation-receiver=lead",
    ];
    let topology = Topology::start(&configuration(&receivers), &flags, "1s");

    amtool(&topology.nodes[0], "silence add silenced -a ann -c test");
    topology.post(&json!([alert("joined", "first"), alert("taken", "a")]));
    for node in &topology.nodes {
        eventually("the first alerts are delivered", LIMIT, || {
            let states = node.get("/api/v2/alerts/deliveries");
            (states.matches("\"delivered\"").count() == 2).then_some(())
        });
    }
    amtool(&topology.nodes[0], "alert ack taken -a ann");
    topology.post(&json!(CASES.map(|case| alert(case.name, "a"))));

    for case in &CASES {
        topology.nodes.iter().for_each(|node| check_views(node, case));

        let has_got = |receiver| has_listed(&receivers[receiver], case.name, "a");
        eventually(case.name, LIMIT, || (has_got(case.name) == case.is_requested).then_some(()));
        assert_eq!(has_got("backup"), case.notified == Some("backup"), "{}", case.name);
    }
    assert!(has_listed(&receivers["joined"], "joined", "first"));

    topology.nodes.iter().for_each(|node| check_report(node.port));
    check_report(topology.stats);
    let dashboard = http::get(topology.stats, "/stats").expect("the balancer responds").body;
    assert!(dashboard.contains("delivered to the fallback backup instead"), "{dashboard}");
    assert!(!dashboard.contains("All due alerts"), "{dashboard}");

    for line in ["replaced → fallback backup has 1 of 1 alert", "refused → no fallback; 1 alert"]
    {
        assert!(text(&dashboard).contains(line), "{dashboard}");
    }
}

/// The marks of the Alerts page, each as its class and its receiver.
fn marks(node: &Node, query: &str) -> Vec<String> {
    let page = node.page(&format!("/alerts{query}"));
    let mark = |rest: &str| {
        let (kind, rest) = rest.split_once('"')?;
        let name = rest.split_once("</a>")?.0.rsplit('>').next()?;
        Some(format!("{kind} {name}"))
    };

    page.split("class=\"receiver ").skip(1).filter_map(mark).collect()
}

#[test]
fn the_marks_of_the_list_are_those_of_its_alerts_at_every_receiver() {
    let archive = Server::start([Reply::text(200, "")]);
    let pager = Server::start([Reply::text(401, "")]);
    let config = format!(
        "
route:
  receiver: archive
  group_wait: 0s
  group_interval: 1s
  routes: [{{continue: true}}, {{receiver: pager, matchers: [instance=b]}}]
receivers:
- {{name: archive, webhook_configs: [url: '{}']}}
- {{name: pager, webhook_configs: [url: '{}']}}",
        archive.url("/"),
        pager.url("/"),
    );
    let mut node = Node::solo(&[("alertmanager.yml", &config)]);
    node.start();
    node.wait_ready();

    node.post("/api/v2/alerts", &json!([alert("Down", "a"), alert("Down", "b")]));

    eventually("the pager's failure has a mark", LIMIT, || {
        (marks(&node, "") == ["sent archive", "failed pager"]).then_some(())
    });
    assert_eq!(marks(&node, "?filter=instance%3Da"), ["sent archive"]);
}
