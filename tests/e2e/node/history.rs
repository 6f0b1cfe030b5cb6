//! The history of outages, and bulk actions of the web UI.

use std::slice::from_ref;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::harness::browser::browse;
use crate::harness::node::{Node, cluster, until};
use crate::harness::{from_now, http};

const FORM: (&str, &str) = ("Content-Type", "application/x-www-form-urlencoded");

fn start(receiver: &Server, interval: &str, flags: &[&str]) -> Node {
    let config = format!(
        "route: {{receiver: chat, group_by: [alertname, namespace], group_wait: 0s, \
         group_interval: {interval}}}\nreceivers:\n\
         - {{name: chat, slack_configs: [{{api_url: '{}', send_resolved: true}}]}}\n",
        receiver.url("/")
    );

    let mut node = Node::new(&[("alertmanager.yml", &config)]);
    node.command.args(flags);
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");
    node
}

fn post(node: &Node, labels: &Value, ends_in: i64) {
    let alert = json!({
        "labels": labels,
        "annotations": {"summary": "The disk of rack-3 is full"},
        "startsAt": from_now(-600),
        "endsAt": from_now(ends_in),
    });
    assert_eq!(node.post("/api/v2/alerts", &json!([alert])).status, 200);
}

fn outage(node: &Node, name: &str) -> Value {
    node.json(&format!("/api/v2/history/outages?filter=alertname%3D{name}"))["outages"][0].clone()
}

fn until_notified(node: &Node, name: &str) {
    until(from_ref(node), "it is notified", |node| {
        outage(node, name)["notified"] == json!(["slack"])
    });
}

/// Posts a form, and returns where it leads.
fn submit(node: &Node, path: &str, fields: &[(&str, &str)]) -> String {
    let body = url::form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
    let response = http::request(node.port, "POST", path, &[FORM], &body).expect("it responds");
    assert_eq!(response.status, 303, "{}", response.body);
    response.header("Location").expect("an address").to_owned()
}

/// The values of a page's fields with this name.
fn values(page: &str, name: &str) -> Vec<String> {
    let start = format!("name=\"{name}\" value=\"");
    let values = page.split(&start).skip(1).filter_map(|rest| rest.split('"').next());
    values.map(|value| value.replace("&#34;", "\"").replace("&#38;", "&")).collect()
}

/// The names of the alerts that are silenced or acknowledged.
fn muted(node: &Node) -> Vec<String> {
    let alerts = node.json("/api/v2/alerts?active=false");
    let name = |alert: &Value| alert["labels"]["alertname"].as_str().map(str::to_owned);

    let mut names = Vec::from_iter(alerts.as_array().into_iter().flatten().filter_map(name));
    names.sort();
    names
}

#[test]
fn a_phone_shows_the_alerts_first_while_a_node_is_down() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let config = format!(
        "route: {{receiver: chat, group_by: [alertname], group_wait: 0s}}\n\
         receivers: [{{name: chat, slack_configs: [{{api_url: '{}'}}]}}]",
        slack.url("/")
    );
    let mut nodes = cluster(&[("alertmanager.yml", &config)], |command| command);

    nodes[2].kill();
    until(&nodes[..1], "the loss is reported", |node| node.get("/alerts").contains("findings bad"));
    browse("phone", &json!({"base": format!("http://127.0.0.1:{}", nodes[0].port)}));
}

#[test]
fn a_follow_up_names_the_new_alert_and_its_link_later_shows_the_outage() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let node =
        start(&slack, "1s", &["--notify.style=readable", "--web.external-url=http://a.example"]);
    let hosts = ["db-1", "db-2"].map(|node| json!({"alertname": "Lag", "node": node}));
    let texts = || Vec::from_iter(slack.seen().iter().map(|request| request.json().to_string()));

    for (sent, labels) in hosts.iter().enumerate() {
        post(&node, labels, 600);
        until(from_ref(&node), "it is notified", |_| texts().len() > sent);
    }

    let texts = texts();
    assert!(!texts[0].contains("New:") && texts[1].contains("New: db-2"), "{texts:?}");

    hosts.iter().for_each(|labels| post(&node, labels, -1));
    let link =
        texts[1].split("http://a.example").nth(1).and_then(|rest| rest.split(['|', '"']).next());
    let link = link.expect("a link");

    until(from_ref(&node), "the link shows the end", |node| {
        node.get(link).contains("resolved by its source")
    });
    assert!(node.get(link).contains("db-1, db-2"), "{}", node.get(link));
}

#[test]
fn an_escalated_outage_is_one_row() {
    let hook = Server::start([Reply::text(200, "ok")]);
    let config = format!(
        "route: {{receiver: team, group_wait: 0s, routes: [{{continue: true}}, \
         {{receiver: lead, group_wait: 1s, group_interval: 1s}}]}}\nreceivers:\n\
         - {{name: team, webhook_configs: [url: '{}']}}\n- {{name: lead, webhook_configs: [url: '{}']}}",
        hook.url("/team"),
        hook.url("/lead")
    );
    let mut node = Node::new(&[("alertmanager.yml", &config)]);
    node.command.arg("--notify.escalation-receiver=lead");
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");

    post(&node, &json!({"alertname": "Lag"}), 600);
    until(from_ref(&node), "the row names both receivers", |node| {
        node.get("/history").contains("team by webhook; escalated to lead by webhook")
    });
    assert_eq!(node.get("/history").matches("<th scope=\"row\">").count(), 1);
}

#[test]
fn each_story_is_told_once() {
    let hook = Server::start([Reply::text(200, "ok")]);
    let url = hook.url("/");
    let config = format!(
        "route:
  receiver: chat
  group_by: [alertname, namespace]
  group_wait: 0s
  group_interval: 300ms
  routes:
  - {{matchers: [severity=info], receiver: nobody}}
  - {{matchers: [severity=critical], receiver: pager, continue: true}}
  - {{receiver: chat}}
receivers:
- {{name: nobody}}
- {{name: pager, webhook_configs: [url: '{url}']}}
- {{name: chat, slack_configs: [{{api_url: '{url}', send_resolved: true}}]}}"
    );

    let mut node = Node::new(&[("alertmanager.yml", &config)]);
    node.command.args(["--notify.style=readable", "--web.external-url=http://alerts.example"]);
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");

    browse("week", &json!({"base": format!("http://127.0.0.1:{}", node.port)}));
}

#[test]
fn a_night_is_found_after_a_small_storm() {
    browse_night_after_storm(404);
}

#[test]
fn a_night_is_found_after_a_storm_level_2() {
    browse_night_after_storm(2_000);
}

fn browse_night_after_storm(alerts: usize) {
    let slack = Server::start([Reply::text(200, "ok")]);
    let node = start(&slack, "1s", &["--web.external-url=http://alerts.example"]);

    let into = std::env::var("PAGE_PICTURES").ok();
    let base = format!("http://127.0.0.1:{}", node.port);
    browse("history", &json!({"base": base, "storm": alerts, "into": into}));
}

#[test]
fn the_history_is_true_before_the_next_flush() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let mut node = start(&slack, "1h", &[]);
    let disk = json!({"alertname": "Disk", "severity": "critical"});
    post(&node, &disk, 600);
    until_notified(&node, "Disk");

    assert_eq!(node.amtool("alert ack Disk --author=ann").0, Some(0));
    assert_eq!(node.amtool("alert ack Disk --author=bob --take-over").0, Some(0));
    submit(&node, "/alerts", &[("withdraw", "owner-bob"), ("creator", "cy")]);
    post(&node, &disk, 0);

    let explained = node.amtool("alert explain Disk").1;
    let mut rest = explained.as_str();
    for event in ["by ann", "by bob", "withdrawn by cy", "  resolved\n", "notification is due"] {
        rest = rest.split_once(event).unwrap_or_else(|| panic!("{event}: {explained}")).1;
    }

    let found = outage(&node, "Disk");
    assert_eq!(found["acknowledgedBy"], json!(["ann", "bob"]));
    assert_eq!((&found["state"], &found["severity"]), (&json!("resolved"), &json!("critical")));

    node.stop();
    node.start();
    until(from_ref(&node), "it is stored", |node| {
        outage(node, "Disk")["acknowledgedBy"][1] == "bob"
    });
    let table = node.amtool("alert history").1;
    for cell in ["10 min", "chat by slack", "ann, bob", "resolved by its source", "rack-3 is full"]
    {
        assert!(table.contains(cell), "{cell}: {table}");
    }
}

#[test]
fn an_expiry_differs_from_a_resolution() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let node = start(&slack, "1s", &[]);
    post(&node, &json!({"alertname": "Once"}), 5);

    until(from_ref(&node), "it expires", |node| outage(node, "Once")["state"] == "expired");
    assert!(node.amtool("alert explain Once").1.contains("expired because nobody resent it"));
    let event = r#""expired":true,"kind":"ended","text":"ended""#;
    assert!(node.get("/api/v2/history/alerts").contains(event));
}

#[test]
fn a_period_that_cannot_be_read_is_refused() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let node = start(&slack, "1s", &[]);

    for query in ["period=soon", "from=yesterday", "zone=Mars", "from=9999-01-01T00:00"] {
        for path in ["/history", "/api/v2/history/outages"] {
            let response = http::get(node.port, &format!("{path}?{query}")).expect("it responds");
            assert_eq!(response.status, 400, "{path}?{query}");
        }
    }
    assert!(node.get("/history?period=30d").contains("may be missing"));
}

#[test]
fn a_silence_from_a_search_keeps_what_was_searched_for() {
    for word in ["worker-07", "rack-3"] {
        let slack = Server::start([Reply::text(200, "ok")]);
        let node = start(&slack, "1s", &[]);
        let fail = |host: &str, names: [&str; 2]| {
            let instance = format!("{host}:9100");
            post(&node, &json!({"alertname": names[0], "env": "prod", "instance": instance}), 600);
            post(&node, &json!({"alertname": names[1], "env": "prod", "node": host}), 600);
            names.into_iter().for_each(|name| until_notified(&node, name));
        };
        fail("worker-07", ["Disk", "Node"]);

        let form = node.get(&format!("/silences/new?view=filter%3D{word}"));
        let [names, texts, further] = ["name", "value", "also"].map(|name| values(&form, name));
        let mut fields = vec![("do", "save"), ("length", "1h"), ("creator", "a"), ("comment", "b")];
        for (name, text) in names.iter().zip(&texts) {
            let op = if text.contains('|') { "=~" } else { "=" };
            fields.extend([("name", &**name), ("op", op), ("value", text)]);
        }
        fields.extend(further.iter().map(|text| ("also", &**text)));
        submit(&node, "/silences/new", &fields);
        assert_eq!(node.json("/api/v2/silences").as_array().map(Vec::len), Some(2));

        fail("worker-08", ["Disk", "Node"]);
        assert_eq!(muted(&node), ["Disk", "Node"], "{word}");
    }
}

#[test]
fn acknowledge_all_spares_heartbeats_and_can_be_undone() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let node = start(&slack, "1s", &["--alerts.heartbeat=alertname=Pulse"]);
    for name in ["Watchdog", "Pulse", "Disk", "Load", "Older"] {
        post(&node, &json!({"alertname": name}), 600);
        until_notified(&node, name);
    }
    assert_eq!(node.amtool("alert ack Older --author=ann").0, Some(0));
    assert!(node.get("/alerts").contains("Acknowledge all 2<"));

    let asked = http::request(node.port, "POST", "/alerts", &[FORM], "take=all").expect("responds");
    assert!(asked.body.contains("Heartbeats and alerts named Watchdog are left out."));
    let back = submit(&node, "/alerts", &[("take", "all"), ("creator", "ann"), ("duration", "1h")]);
    assert_eq!(muted(&node), ["Disk", "Load", "Older"]);

    let page = node.get(&format!("/{}", back.trim_start_matches("./")));
    let undo = values(&page, "withdraw").into_iter().find(|value| value.starts_with("made-"));
    assert_eq!(node.amtool("alert ack Load --author=ann --for=20h").0, Some(0));
    submit(&node, "/alerts", &[("withdraw", &undo.expect("a button"))]);
    assert_eq!(muted(&node), ["Load", "Older"]);
}
