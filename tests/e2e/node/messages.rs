//! What people read: Tocsin's own notices, the readable style, and lines about acknowledgements.

use std::slice::from_ref;
use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::harness::node::{Node, cluster, until};
use crate::harness::{eventually, from_now, http};

const LIMIT: Duration = Duration::from_secs(60);
const READABLE: [&str; 2] = ["--notify.style=readable", "--web.external-url=http://alerts.example"];
const ROUTE: &str = "group_by: [alertname], group_wait: 0s, group_interval: 1s";

fn chat(name: &str, server: &Server, more: &str) -> String {
    let url = server.url("/");
    format!(
        "- {{name: {name}, slack_configs: [{{api_url: '{url}', send_resolved: true, {more}}}]}}\n"
    )
}

fn start(config: &str, flags: &[&str]) -> Node {
    let mut node = Node::new(&[("alertmanager.yml", config)]);
    node.command.args(flags);
    node.start();
    until(from_ref(&node), "the node is ready", |node| node.get("/-/ready") == "OK");
    node
}

fn post(node: &Node, alerts: &[(&str, &str)], ends_in: i64) {
    let alert = |(name, zone): &(&str, &str)| {
        json!({
            "labels": {"alertname": name, "zone": zone},
            "annotations": {"summary": "Nobody can pay"},
            "startsAt": from_now(-60),
            "endsAt": from_now(ends_in),
        })
    };
    assert_eq!(node.post("/api/v2/alerts", &alerts.iter().map(alert).collect()).status, 200);
}

#[track_caller]
fn message_with(server: &Server, text: &str) -> Value {
    let find =
        || server.seen().iter().find(|seen| seen.body.contains(text)).map(|seen| seen.json());
    eventually(text, LIMIT, find)
}

/// The channels and texts of the messages that are no notifications, without times.
fn lines(server: &Server) -> Vec<String> {
    let messages = server.seen().into_iter().map(|seen| seen.json());
    let line = |message: Value| {
        let text = message["text"].as_str()?.split(", until ").next()?.to_owned();
        Some(format!("{} {text}", message["channel"].as_str()?))
    };
    messages.filter_map(line).collect()
}

#[test]
fn each_action_is_announced_once_in_each_channel_that_was_notified() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let pager = Server::start([Reply::text(200, "ok")]);
    let config = format!(
        "route: {{receiver: chat, {ROUTE}, routes: [{{receiver: pager, continue: true}}, \
         {{receiver: late, group_wait: 1h, continue: true}}, {{}}]}}\nreceivers:\n{}{}\
         - {{name: pager, webhook_configs: [{{url: '{}'}}]}}\n",
        chat("chat", &slack, "channel: '#{{ .CommonLabels.zone }}'"),
        chat("late", &slack, "channel: '#late'"),
        pager.url("/"),
    );
    let nodes = cluster(&[("alertmanager.yml", &config)], |command| command.args(READABLE));

    post(&nodes[0], &[("Checkout", "east"), ("Search", "east"), ("Login", "west")], 600);
    until(&nodes, "all is notified", |node| {
        node.get("/api/v2/history/alerts").matches("notified chat").count() == 3
    });

    let mut expected = Vec::new();
    for (node, command, line) in [
        (0, "ack --author=ann", "ann is on it"),
        (1, "ack --author=bob --take-over", "bob has taken over"),
        (2, "unack", "No longer acknowledged by bob"),
    ] {
        assert_eq!(nodes[node].amtool(&format!("alert {command} zone=~.+")).0, Some(0));
        let names = |names| if node == 2 { format!(" ({names})") } else { String::new() };
        expected.push(format!("#east {line}: 2 alerts{}", names("Checkout: east; Search: east")));
        expected.push(format!("#west {line}: 1 alert{}", names("Login: west")));
        eventually(line, LIMIT, || (lines(&slack).len() >= expected.len()).then_some(()));
    }

    let mut lines = lines(&slack);
    lines.sort();
    expected.sort();
    assert_eq!(lines, expected);
    assert!(pager.seen().iter().all(|seen| seen.json()["alerts"].is_array()));
}

#[test]
fn a_mixed_group_names_its_environments_in_title_page_and_announcement() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let config = format!("route: {{receiver: chat, {ROUTE}}}\nreceivers:\n");
    let node = start(&(config + &chat("chat", &slack, "channel: c")), &READABLE);

    let alert = |(cluster, severity)| {
        let labels = json!({"alertname": "Down", "cluster": cluster, "severity": severity});
        json!({"labels": labels})
    };
    let alerts = [("dev", "critical"), ("lab", "error"), ("prod", "warning")].map(alert);
    assert_eq!(node.post("/api/v2/alerts", &json!(alerts)).status, 200);

    let message = message_with(&slack, "[CRITICAL] Down (3 alerts): dev, lab, prod");
    let link = message["attachments"][0]["title_link"].as_str().expect("a link");
    until(from_ref(&node), "the page names all environments", |node| {
        node.get(link.trim_start_matches("http://alerts.example")).contains("dev, lab, prod")
    });

    until(from_ref(&node), "all is notified", |node| {
        node.get("/api/v2/history/alerts").matches("notified chat").count() >= 3
    });
    assert_eq!(node.amtool("alert ack --author=ann cluster=lab").0, Some(0));
    message_with(&slack, "(Down: lab)");
}

#[test]
fn an_expiry_does_not_read_as_a_recovery() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let config = format!(
        "global: {{resolve_timeout: 1s}}\nroute: {{receiver: chat, {ROUTE}}}\nreceivers:\n{}",
        chat("chat", &slack, "channel: c")
    );
    let node = start(&config, &[]);

    let abandoned = json!([{"labels": {"alertname": "Abandoned"}}]);
    assert_eq!(node.post("/api/v2/alerts", &abandoned).status, 200);
    post(&node, &[("Recovered", "east")], 600);
    message_with(&slack, "Recovered");
    post(&node, &[("Recovered", "east")], -1);

    for (name, has_expired) in [("Abandoned", true), ("Recovered", false)] {
        let message = message_with(&slack, &format!("[RESOLVED] {name}")).to_string();
        assert_eq!(message.contains("its source stopped sending it"), has_expired, "{message}");
    }
}

#[test]
fn a_line_waits_for_notifications_and_is_dropped_once_it_is_untrue() {
    let slack = Server::start([Reply::text(200, "ok"), Reply::text(503, "")]);
    let config = format!("route: {{receiver: chat, {ROUTE}}}\nreceivers:\n");
    let node = start(&(config + &chat("chat", &slack, "channel: c")), &READABLE);

    post(&node, &[("Checkout", "east")], 600);
    until(from_ref(&node), "it is notified", |node| {
        node.get("/api/v2/history/alerts").contains("notified chat")
    });
    post(&node, &[("Search", "east")], 600);
    message_with(&slack, "Search");
    assert_eq!(node.amtool("alert ack --author=ann Checkout").0, Some(0));

    assert_eq!(node.amtool("alert ack --author=bob --take-over Checkout").0, Some(0));

    let attempts = slack.seen().len();
    eventually("the node retries", LIMIT, || (slack.seen().len() >= attempts + 3).then_some(()));
    assert_eq!(lines(&slack), [""; 0]);

    assert_eq!(node.amtool("silence add --author=ann --comment=known Search").0, Some(0));
    message_with(&slack, "bob has taken over");
    assert_eq!(lines(&slack), ["c bob has taken over: 1 alert"]);
}

#[test]
fn a_withdrawal_is_announced_although_its_alert_is_owed_again() {
    let slack = Server::start([Reply::text(200, "ok")]);
    let config = format!("route: {{receiver: chat, {ROUTE}}}\nreceivers:\n");
    let node = start(&(config + &chat("chat", &slack, "channel: c")), &READABLE);

    post(&node, &[("Checkout", "east")], 600);
    until(from_ref(&node), "it is notified", |node| {
        node.get("/api/v2/history/alerts").contains("notified chat")
    });
    assert_eq!(node.amtool("alert ack --author=ann Checkout").0, Some(0));
    message_with(&slack, "ann is on it");

    slack.reply_from_now(Reply::text(503, ""));
    let attempts = slack.seen().len();
    assert_eq!(node.amtool("alert unack Checkout").0, Some(0));
    eventually("the node retries", LIMIT, || (slack.seen().len() >= attempts + 3).then_some(()));

    slack.reply_from_now(Reply::text(200, "ok"));
    message_with(&slack, "No longer acknowledged by ann");
}

#[test]
fn a_resolution_tells_what_still_fires() {
    for (flags, notice) in [
        (&[][..], "own\n1 acknowledged alert of this group is still firing (ann)"),
        (
            &READABLE,
            "own\n1 acknowledged alert of this group is still firing (ann); \
                     1 silenced or inhibited alert of this group is still firing",
        ),
    ] {
        let slack = Server::start([Reply::text(200, "ok")]);
        let config = format!("route: {{receiver: chat, {ROUTE}}}\nreceivers:\n");
        let node = start(&(config + &chat("chat", &slack, "channel: c, text: own")), flags);

        post(&node, &[("Checkout", "east"), ("Checkout", "west"), ("Checkout", "north")], 600);
        until(from_ref(&node), "all is notified", |node| {
            node.get("/api/v2/history/alerts").matches("notified chat").count() == 3
        });
        assert_eq!(node.amtool("alert ack --author=ann zone=east").0, Some(0));
        assert_eq!(node.amtool("silence add --author=ann --comment=known zone=north").0, Some(0));
        post(&node, &[("Checkout", "west")], 0);

        assert_eq!(message_with(&slack, "RESOLVED")["attachments"][0]["text"], notice);
    }
}

#[test]
fn escalations_and_fallbacks_say_so_and_link_to_their_alerts() {
    let team = Server::start([Reply::text(403, "invalid_token")]);
    let [backstop, lead] = [0; 2].map(|_| Server::start([Reply::text(200, "ok")]));
    let config = format!(
        "route: {{receiver: team, {ROUTE}, routes: [{{receiver: lead, group_wait: 2s, \
         continue: true}}, {{}}]}}\nreceivers:\n{}{}{}",
        chat("team", &team, "text: own"),
        chat("backstop", &backstop, "text: own"),
        chat("lead", &lead, "text: own"),
    );
    let flags = ["--notify.fallback=team=backstop", "--notify.escalation-receiver=lead"];
    let node = start(&config, &[flags[0], flags[1], "--notify.fallback-after=1s"]);
    post(&node, &[("Checkout", "east")], 600);

    let escalation = message_with(&lead, "own");
    assert_eq!(escalation["attachments"][0]["text"], "own\nescalated: not acknowledged for 2 s");

    let fallback = message_with(&backstop, "own\\nReceiver team (slack) failed: credentials");
    let link = fallback["attachments"][0]["title_link"].as_str().expect("a link");
    let path = link.split_once("/#").expect("a page").1;
    until(from_ref(&node), "the link shows it", |node| node.get(path).contains("Nobody can pay"));
}

#[test]
fn the_preview_shows_an_email_in_a_sandbox() {
    let config = "route: {receiver: mail, group_wait: 1h}\nreceivers:\n- {name: mail, \
                  email_configs: [{to: a@x.org, from: b@x.org, smarthost: '127.0.0.1:1'}]}\n";
    let node = start(config, &READABLE);
    post(&node, &[("Checkout", "east")], 600);
    until(from_ref(&node), "it is grouped", |node| {
        node.get("/api/v2/alerts/groups").contains("east")
    });

    let alerts = node.json("/api/v2/alerts");
    let page = format!("/alerts/{}", alerts[0]["fingerprint"].as_str().expect("a text"));
    assert!(node.get(&format!("{page}?preview=true")).contains("<iframe sandbox"));

    let email = http::get(node.port, &format!("{page}?html=0-0")).expect("it responds");
    assert!(email.body.contains("[FIRING] Checkout: east") && email.body.contains("/ack/"));
    assert!(email.header("Content-Security-Policy").is_some_and(|it| it.starts_with("sandbox;")));

    let local = "alert preview --config.file=alertmanager.yml --notify.style=readable";
    assert!(node.amtool(local).1.contains("[FIRING] Checkout: east"));
}
