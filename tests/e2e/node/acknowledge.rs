//! Acknowledgements and notification previews on one node, by API, forms and amtool.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use super::ui::start_with;
use crate::cluster::on_call::amtool;
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::{eventually, from_now, http};

const PATH: &str = "/api/v2/acknowledgements";
const SOON: Duration = Duration::from_secs(60);

/// Each group is flushed once during a test.
const CONFIG: &str = "
route: {receiver: team, group_by: [alertname], group_wait: 0s, group_interval: 1h}
receivers: [{name: team, webhook_configs: [{url: 'SINK'}]}]
";

fn start(config: &str, flags: &[&str]) -> (Node, Sink) {
    let sink = Sink::start();
    (start_with(&config.replace("SINK", &sink.url()), flags, "/-/ready"), sink)
}

/// Posts alerts such as `Down/a`, which started ten minutes ago.
fn post(node: &Node, alerts: &[&str], ends_in_seconds: i64) {
    let alert = |text: &&str| {
        let (name, instance) = text.split_once('/').expect("a name and an instance");
        let labels = json!({"alertname": name, "instance": instance});
        json!({"labels": labels, "startsAt": from_now(-600), "endsAt": from_now(ends_in_seconds)})
    };

    let body = Value::from_iter(alerts.iter().map(alert)).to_string();
    assert_eq!(http::post_json(node.port, "/api/v2/alerts", &body).expect("an answer").status, 200);
}

fn get(node: &Node, path: &str) -> Value {
    http::get(node.port, path).expect("an answer").json()
}

fn acknowledge(node: &Node, body: &Value) -> http::Answer {
    http::post_json(node.port, PATH, &body.to_string()).expect("an answer")
}

fn submit(node: &Node, path: &str, form: &str) -> http::Answer {
    let headers = [("Content-Type", "application/x-www-form-urlencoded")];
    http::request(node.port, "POST", path, &headers, form).expect("an answer")
}

/// The instance and one field of each acknowledgement, sorted.
fn rows(list: &Value, field: &str) -> Vec<String> {
    let row =
        |one: &Value| format!("{} {}", one["labels"]["instance"], one[field]).replace('"', "");
    let mut rows = Vec::from_iter(list.as_array().expect("a list").iter().map(row));
    rows.sort();
    rows
}

fn wait_for_page(node: &Node, path: &str, part: &str) -> String {
    eventually(part, SOON, || Some(node.page(path)).filter(|page| page.contains(part)))
}

fn alert_page(node: &Node, instance: &str) -> String {
    let alerts = get(node, &format!("/api/v2/alerts?filter=instance%3D{instance}"));
    format!("/alerts/{}", alerts[0]["fingerprint"].as_str().expect("a fingerprint"))
}

#[track_caller]
fn has(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in:\n{text}");
}

#[test]
fn a_bot_acknowledges_takes_over_and_withdraws() {
    let (node, sink) = start(CONFIG, &[]);
    post(&node, &["Down/a"], 3600);
    let message = eventually("a message", SOON, || sink.told().pop());
    post(&node, &["Down/b"], 3600);
    let seen = from_now(0);
    post(&node, &["Down/c"], 3600);

    let fingerprints = [&message.body["alerts"][0]["fingerprint"]];
    let body = json!({"fingerprints": fingerprints, "createdBy": "ann", "duration": "1h", "comment": "disk"});
    let first = acknowledge(&node, &body).json();
    let end: Timestamp = first[0]["endsAt"].as_str().expect("an end").parse().expect("a time");
    assert_eq!(rows(&first, "result"), ["a acknowledged"]);
    assert!((from_now(3000)..from_now(3601)).contains(&end.to_string()), "{end}");

    let body = json!({"filter": ["alertname=Down"], "createdBy": "bob", "receivedBefore": seen});
    assert_eq!(
        rows(&acknowledge(&node, &body).json(), "result"),
        ["a unchanged", "b acknowledged"]
    );

    let second =
        acknowledge(&node, &json!({"owner": "ann", "createdBy": "eve", "takeOver": true})).json();
    assert_eq!(rows(&second, "result"), ["a taken over"]);
    assert_eq!(rows(&second, "comment"), ["a "], "ann's words are not eve's");
    for field in ["silenceID", "startsAt"] {
        assert_eq!(rows(&second, field), rows(&first, field));
    }
    assert_eq!(rows(&get(&node, &format!("{PATH}?owner=eve")), "createdBy"), ["a eve"]);

    for (query, status) in [("", 400), ("?fingerprint=x", 400), ("?owner=eve", 200)] {
        let answer = http::request(node.port, "DELETE", &format!("{PATH}{query}"), &[], "");
        assert_eq!(answer.expect("an answer").status, status, "{query}");
    }
    assert_eq!(rows(&get(&node, PATH), "createdBy"), ["b bob"]);
}

#[test]
fn bad_requests_are_refused_and_limits_apply() {
    let flags = ["--silences.max-silences=2", "--web.creator-header=X-User"];
    let (node, _sink) = start(CONFIG, &flags);
    post(&node, &["Down/a", "Down/b", "Down/c"], 3600);

    let good = json!({"filter": ["alertname=Down"], "createdBy": "ann"});
    for (field, value) in [
        ("filter", json!([])),
        ("filter", json!(["a=~("])),
        ("fingerprints", json!(["x"])),
        ("createdBy", json!(" ")),
        ("comment", json!("x".repeat(3000))),
        ("duration", json!("0")),
        ("duration", json!("999999y")),
        ("receivedBefore", json!("soon")),
        ("takeover", json!(true)),
    ] {
        let mut body = good.clone();
        body[field] = value;
        assert_eq!(acknowledge(&node, &body).status, 400, "{body}");
    }
    assert_eq!(submit(&node, "/alerts?by=none", "take=all&creator=ann&duration=x").status, 400);
    assert_eq!(get(&node, PATH), json!([]));

    let headers = [("Content-Type", "application/json"), ("X-User", "eve")];
    let answer = http::request(node.port, "POST", PATH, &headers, &good.to_string());
    has(&answer.expect("an answer").body, "1 of 3 alerts could not be acknowledged: exceeded");

    // A takeover needs no room for further silences.
    let answer = acknowledge(&node, &json!({"owner": "eve", "createdBy": "bob", "takeOver": true}));
    assert_eq!(rows(&answer.json(), "result").len(), 2);
}

#[test]
fn acknowledging_all_covers_what_the_page_has_shown() {
    let (node, _sink) = start(CONFIG, &[]);
    post(&node, &["Down/a", "Down/b", "Down/hidden", "Full/d"], 3600);
    let (_, silence) = amtool(node.port, &["silence", "add", "instance=hidden", "-c", "x"]);

    let path = "/alerts?filter=Down";
    let page = wait_for_page(&node, path, "Acknowledge all 2<");
    let seen = page.split("name=\"seen\" value=\"").nth(1).and_then(|rest| rest.split('"').next());
    post(&node, &["Down/late"], 3600);
    amtool(node.port, &["silence", "expire", silence.trim()]);
    wait_for_page(&node, path, "Acknowledge all 4<");

    let form = format!("take=all&creator=ann&seen={}", seen.expect("the page's time"));
    has(&submit(&node, path, &form).body, "Acknowledge these 2 alerts?");
    assert_eq!(submit(&node, path, &format!("{form}&duration=1h")).status, 303);
    assert_eq!(rows(&get(&node, PATH), "createdBy"), ["a ann", "b ann"]);
}

#[test]
fn owners_are_shown_and_found_and_acknowledging_moves_no_group() {
    let (node, _sink) = start(CONFIG, &[]);
    post(&node, &["Cause/a"], 3600);
    post(&node, &["Down/b", "Down/c"], 3600);
    amtool(node.port, &["alert", "ack", "Cause", "-a", "nina", "-c", "new switch"]);
    amtool(node.port, &["alert", "ack", "instance=b", "-a", "<omar>"]);

    let page = wait_for_page(&node, "/alerts", "3 alerts in 2 groups");
    has(&page, ">acknowledged by nina: new switch<");
    has(&page, ">1 acknowledged by <omar><");
    assert!(page.find(">Cause</h2>") < page.find(">Down</h2>"));
    for query in ["owner=nina", "filter=NINA", "filter=owner:+nina", "taken=false"] {
        has(&node.page(&format!("/alerts?{query}")), "1 alert in 1 group");
    }

    has(&node.page("/silences"), "active <b>0</b>");
    has(&node.page("/silences"), "acknowledgements <b>2</b>");
    has(&node.page("/acknowledgements?owner=nina"), "acknowledgements <b>1</b>");
    for path in [
        "/alerts?by=none",
        "/acknowledgements",
        "/history",
        "/report",
        "/help",
        &alert_page(&node, "b"),
    ] {
        let html = http::get(node.port, path).expect("an answer").body.replace("taken=false", "");
        assert!(!html.contains("<omar>") && !html.to_lowercase().contains("taken"), "{html}");
    }

    has(&amtool(node.port, &["alert", "ack", "Cause", "-a", "eve"]).1, " unchanged ");
    has(
        &amtool(node.port, &["alert", "ack", "Cause", "-a", "eve", "--take-over"]).1,
        " taken over ",
    );
    has(&amtool(node.port, &["alert", "unack", "--owner=<omar>"]).1, " withdrawn ");
    assert_eq!(rows(&get(&node, PATH), "createdBy"), ["a eve"]);
}

#[test]
fn the_end_of_an_acknowledged_alert_is_shown_before_any_flush() {
    let (node, sink) = start(CONFIG, &[]);
    post(&node, &["Down/a"], 3600);
    let path = alert_page(&node, "a");
    wait_for_page(&node, &path, "notified team by webhook");

    amtool(node.port, &["alert", "ack", "Down", "-a", "ann"]);
    post(&node, &["Down/a"], 0);

    for path in [&path, "/history?view=alerts"] {
        has(&node.page(path), "resolved while acknowledged by ann until <time ");
    }
    has(&node.page("/alerts"), "1 acknowledged alert has resolved");
    has(&node.page("/acknowledgements"), ">resolved <time ");
    has(&amtool(node.port, &["alert", "explain", "Down"]).1, "resolved while acknowledged");
    has(&amtool(node.port, &["alert", "acks"]).1, " resolved ");
    assert!(get(&node, PATH)[0]["resolvedAt"].is_string());
    assert_eq!(sink.count(), 1);

    let row = &get(&node, "/api/v2/history/report")[0];
    assert_eq!((&row["messages"], &row["taken"]), (&json!(1), &json!(1)));
    for field in ["firingSeconds", "medianAcknowledgeSeconds", "medianResolveSeconds"] {
        assert!(row[field].as_u64().is_some_and(|seconds| (600..900).contains(&seconds)), "{row}");
    }
    has(&node.page("/report"), "data-label=\"Median time to resolve\">1");
    has(&amtool(node.port, &["alert", "report"]).1, "Firing (sum)");
}

#[test]
fn amtool_takes_over_all_acknowledgements_of_an_alert() {
    let (node, _sink) = start(CONFIG, &[]);
    post(&node, &["Down/a"], 3600);
    amtool(node.port, &["alert", "ack", "Down", "-a", "ann"]);

    // As if the other side of a partition had accepted a second one.
    let mut second = get(&node, "/api/v2/silences")[0].take();
    second["id"] = json!("");
    second["createdBy"] = json!("bob");
    http::post_json(node.port, "/api/v2/silences", &second.to_string()).expect("an answer");
    amtool(node.port, &["alert", "ack", "Down", "--take-over", "-a", "eve"]);

    let silences = get(&node, "/api/v2/silences");
    assert_eq!([&silences[0]["createdBy"], &silences[1]["createdBy"]], ["eve", "eve"]);
}

#[test]
fn the_history_keeps_the_owner_from_before_a_takeover() {
    let (node, _sink) = start(&CONFIG.replace("1h", "1s"), &[]);
    post(&node, &["Down/a"], 3600);
    let path = alert_page(&node, "a");
    amtool(node.port, &["alert", "ack", "Down", "-a", "ann"]);

    // A message about another member proves that a flush has seen the first owner.
    post(&node, &["Down/b"], 3600);
    wait_for_page(&node, &alert_page(&node, "b"), "notified team by webhook");
    amtool(node.port, &["alert", "ack", "--take-over", "--owner=ann", "-a", "bob"]);

    has(&node.page(&path), "<dd>acknowledged by ann until ");
    has(&node.page(&path), "<dd>acknowledged by bob until ");
}

#[test]
fn an_alerts_page_promises_no_notification_to_a_failing_receiver() {
    let refusing = Sink::refusing();
    let (node, _sink) = start(&CONFIG.replace("SINK", &refusing.url()), &[]);
    post(&node, &["Down/a"], 3600);
    wait_for_page(&node, &alert_page(&node, "a"), "team is failing");

    post(&node, &["Down/b"], 3600);
    let page =
        wait_for_page(&node, &alert_page(&node, "b"), "but notifications to team are failing");
    assert!(!page.contains("Notifies team"), "{page}");
}

/// Nothing is due during a test.
const PREVIEWED: &str = r#"
route:
  receiver: chat
  group_by: [alertname]
  group_wait: 1h
  routes: [{receiver: chat, continue: true}, {receiver: hook}]
receivers:
  - name: chat
    slack_configs:
      - api_url: 'SINKhunter2'
        title: '{{ range .Alerts }}<{{ .Labels.instance }}>{{ end }} down'
        footer: 'on ${PATH}'
  - name: hook
    webhook_configs:
      - url: 'SINKhunter2'
        payload: {text: 'is {{ .Status }}', id: hunter2, token: '{{ "hunter2" }}'}
"#;

#[test]
fn the_preview_renders_real_alerts_without_secrets_and_sends_nothing() {
    let (node, sink) = start(PREVIEWED, &["--config.expand-env"]);
    post(&node, &["Down/b", "Down/a", "Down/muted", "Full/d"], 3600);
    amtool(node.port, &["alert", "ack", "instance=~a|muted"]);

    let path = alert_page(&node, "a") + "?preview=true";
    let page = wait_for_page(&node, &path, "<a><b> down");
    let (is_good, printed) = amtool(node.port, &["alert", "preview", "instance=a"]);
    assert!(is_good, "{printed}");
    for text in [&page, &printed] {
        ["<a><b> down", "is firing", "<secret>"].iter().for_each(|part| has(text, part));
        assert!(!text.contains("hunter2") && !text.contains("/bin"), "{text}");
    }
    assert!(!http::get(node.port, &path).expect("an answer").body.contains("<a><b>"));

    let file = node.directory.path().join("draft.yml");
    let draft =
        PREVIEWED.replace("SINK", &sink.url()).replace(" down'", " {{ template \"new\" . }}'");
    std::fs::write(&file, draft + "templates: [draft.tmpl]\n").expect("writable");
    for (template, works, expected) in [
        ("{{ .GroupLabels.alertname }}!", true, "<a><b> Down!"),
        ("{{ .GroupLabel.alertname }}", false, "warning: template of title failed"),
    ] {
        let text = ["{{ define \"new\" }}", template, "{{ end }}"].concat();
        std::fs::write(file.with_extension("tmpl"), text).expect("writable");

        let flag = format!("--config.file={}", file.display());
        let (is_good, printed) =
            amtool(node.port, &["alert", "preview", "instance=a", "-r", "chat", &flag]);
        has(&printed, expected);
        assert!(!printed.contains("overrides"), "the alerts still come from the server: {printed}");
        assert!(is_good == works && !printed.contains("receiver hook"), "{printed}");
    }
    assert_eq!(sink.count(), 0);
}

#[test]
fn the_link_of_a_message_finds_its_alerts_without_timelines() {
    let chat = Server::start([Reply::text(200, "ok")]);
    let config = json!({
        "route": {
            "receiver": "chat",
            "group_by": ["alertname"],
            "group_wait": "0s",
            "group_interval": "1h",
            "routes": [{"matchers": ["job=filler"], "receiver": "nobody"}],
        },
        "receivers": [
            {"name": "nobody"},
            {"name": "chat", "slack_configs": [{"api_url": chat.url("/")}]},
        ],
    });
    let flags =
        ["--memory.limit=64MiB", "--notify.style=readable", "--web.external-url=http://alerts"];
    let node = start_with(&config.to_string(), &flags, "/-/ready");

    let mut pods = 0..;
    eventually("the history is full", SOON, || {
        let filler = |pod: usize| {
            let name = format!("Filler{}", pod / 20);
            json!({"labels": {"alertname": name, "job": "filler", "pod": format!("{pod:02000}")}})
        };
        node.post("/api/v2/alerts", &pods.by_ref().take(200).map(filler).collect());

        node.get("/api/v2/status/health").contains("history_full").then_some(())
    });

    post(&node, &["Down/flapping", "Down/silenced"], 600);
    let link = eventually("a message", SOON, || {
        let text = chat.seen_since(0).first()?.json().to_string();
        let id = text.split_once("/ack/")?.1;
        let end = id.find(|one: char| !one.is_ascii_hexdigit() && one != '-')?;
        Some(format!("/ack/{}", &id[..end]))
    });

    post(&node, &["Down/flapping"], -1);
    post(&node, &["Down/flapping"], 600);
    let (code, output) = node.amtool("silence add instance=silenced --author=ann --comment=work");
    assert_eq!(code, Some(0), "{output}");

    let page = wait_for_page(&node, &link, "silenced");
    assert!(page.contains("flapping") && !page.contains("joined the group"), "{page}");

    assert_eq!(submit(&node, &link, "take=all&creator=ann&duration=1h").status, 303);
    assert!(rows(&get(&node, PATH), "createdBy").contains(&"flapping ann".to_owned()));
}
