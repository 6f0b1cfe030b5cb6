//! What tells two alerts apart is visible without a click.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};

use crate::client::{Answer, ask, get, post};
use crate::node::Node;

const CONFIG: &str = "
route:
  receiver: chat
  group_by: [case, alertname, cluster, zzz]
  group_wait: 0s
  group_interval: 1s
  routes:
  - {matchers: [by=all], group_by: ['...']}
  - {matchers: [by=name], group_by: [case, alertname]}
  - {matchers: [by=place], group_by: [case, namespace, uid]}
receivers: [{name: chat}]
";

/// More labels than a row shows.
const CRASH: [(&str, &str); 10] = [
    ("alertname", "Crash"),
    ("cluster", "eu1"),
    ("container", "postgresql"),
    ("endpoint", "http"),
    ("instance", "10.2.0.4:8080"),
    ("job", "kube-state-metrics"),
    ("namespace", "orders"),
    ("pod", "db-0"),
    ("prometheus", "monitoring/k8s"),
    ("severity", "critical"),
];
const DESCRIPTION: &str = "In orders/db-0, the container postgresql restarts.";

type Labels = BTreeMap<String, String>;

/// An empty value removes a label.
fn crash<'a>(changes: impl IntoIterator<Item = (&'a str, &'a str)>) -> Labels {
    let labels = CRASH.into_iter().chain(changes);
    let mut labels = Labels::from_iter(labels.map(|(name, value)| (name.into(), value.into())));

    labels.retain(|_, value| !value.is_empty());
    labels
}

async fn fire(node: &Node, alerts: impl IntoIterator<Item = &Labels>) {
    let alert = |labels| json!({"labels": labels, "annotations": {"description": DESCRIPTION}});
    let alerts = Value::from_iter(alerts.into_iter().map(alert));

    assert_eq!(post("/api/v2/alerts", alerts).to(node.address).await.status, 200);
}

/// The page, once the alerts have joined their groups.
async fn listing(node: &Node, path: &str, rows: usize) -> String {
    let has_rows = |page: &Answer| page.body.matches(r#"<li class="alert"#).count() == rows;
    get(path).until(node.address, has_rows).await.body
}

/// The text of each element that begins with `start`, up to the first of `ends`.
fn texts(html: &str, start: &str, ends: &[&str]) -> Vec<String> {
    let text = |part: &str| {
        let end = ends.iter().filter_map(|end| part.find(end)).min().unwrap();
        String::from_iter(
            part[..end].split('<').map(|tag| tag.split_once('>').map_or(tag, |t| t.1)),
        )
    };
    html.split(start).skip(1).map(text).collect()
}

#[track_caller]
fn assert_distinct(texts: &[String], alerts: &BTreeSet<Labels>) {
    assert_eq!(BTreeSet::from_iter(texts).len(), texts.len(), "{texts:#?} of {alerts:#?}");
}

#[tokio::test]
async fn groups_have_different_headings_and_alerts_different_rows() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let known = CRASH.iter().map(|(name, _)| *name).chain(["uid", "zzz", "env", "__rule__"]);
    let name = prop_oneof![select(Vec::from_iter(known)).prop_map(str::to_owned), "[g-m]{1,3}"];
    let changes = prop::collection::vec((name, "[ab1]{0,2}"), 0..3);
    let cases = prop::collection::vec(changes, 2..10);
    let mut runner = TestRunner::deterministic();

    for (case, by) in (0..60).zip(["all", "name", "place", "cluster"].into_iter().cycle()) {
        let case = case.to_string();
        let changed = |changes: Vec<(String, String)>| {
            let changes = changes.iter().map(|(name, value)| (&**name, &**value));
            crash(changes.chain([("case", &*case), ("by", by)]))
        };
        let alerts = cases.new_tree(&mut runner).unwrap().current();
        let alerts = BTreeSet::from_iter(alerts.into_iter().map(changed));
        fire(&node, &alerts).await;

        let page = listing(&node, &format!("/alerts?filter=case%3D{case}"), alerts.len()).await;
        let groups = Vec::from_iter(page.split(r#"<details class="group"#).skip(1));
        assert_distinct(&texts(&page, r#"<div class="named">"#, &["</div>"]), &alerts);

        for group in groups {
            let rows = texts(group, r#"<div class="what">"#, &["<details", "</div>"]);
            assert_distinct(&rows, &alerts);
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn every_page_that_names_an_alert_names_its_cluster() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let alerts = ["db-0", "db-1"].map(|pod| crash([("by", "name"), ("pod", pod)]));
    fire(&node, &alerts).await;
    listing(&node, "/alerts", 2).await;

    let found = get("/api/v2/alerts").to(node.address).await.json();
    let [one, other] = [0, 1].map(|index| found[index]["fingerprint"].as_str().unwrap());
    let form = |query: String| get(format!("/silences/new?alert={query}"));
    let acknowledge = ask("POST", "/alerts")
        .header("Content-Type", "application/x-www-form-urlencoded")
        .body("take=all");
    get("/history").until(node.address, |page| page.body.contains("db-1")).await;

    for (request, start, end) in [
        (get("/alerts"), r#"<div class="what">"#, "<details"),
        (get("/alerts"), r#"<div class="named">"#, "</div>"),
        (get("/history"), r#"<th scope="row">"#, "</th>"),
        (form(one.to_owned()), r#"name="scope" value="own""#, "</label>"),
        (form(format!("{one}&alert={other}")), r#"name="scope" value="own""#, "</label>"),
        (form(one.to_owned()), r#"name="scope" value="pod""#, "</label>"),
        (form(one.to_owned()), r#"<h2 id="h-prev">"#, "</ul>"),
        (acknowledge, r#"<span class="description" dir="auto">"#, "</li>"),
    ] {
        let page = request.to(node.address).await.body;
        let shown = texts(&page, start, &[end, "<details"]);

        let has_cluster = shown.iter().all(|text| text.contains("eu1"));
        assert!(!shown.is_empty() && has_cluster, "{}: {start}: {page}", request.path);
    }
    node.stop().await;
}

#[tokio::test]
async fn one_alert_of_production_shows_among_many_of_staging() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let pods = Vec::from_iter((0..60).map(|number| format!("db-{number}")));
    let staging = pods.iter().map(|pod| crash([("by", "name"), ("pod", pod), ("cluster", "test")]));
    let production = crash([("by", "name"), ("cluster", "prod"), ("severity", "warning")]);

    fire(&node, &Vec::from_iter(staging.chain([production]))).await;
    let list = listing(&node, "/alerts", 61).await;
    let history = get("/history").until(node.address, |page| page.body.contains(">61</td>")).await;

    let headings = texts(&list, r#"<div class="named">"#, &["</div>"]);
    let rows = texts(&history.body, r#"<th scope="row">"#, &["</th>"]);
    let heading = Vec::from_iter(headings[0].split_whitespace());
    assert!(heading.ends_with(&["test", "prod:", "warning"]), "{heading:?}");
    assert!(rows.concat().contains("cluster=prod, test"), "{rows:?}");
    node.stop().await;
}

#[tokio::test]
async fn a_heading_admits_an_alert_without_an_environment() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let alerts = ["test", ""].map(|cluster| crash([("by", "name"), ("cluster", cluster)]));
    fire(&node, &alerts).await;

    let list = listing(&node, "/alerts", 2).await;
    let heading = texts(&list, r#"<div class="named">"#, &["</div>"]).concat();
    assert!(Vec::from_iter(heading.split_whitespace()).ends_with(&["test", "other"]), "{heading}");
    node.stop().await;
}

#[tokio::test]
async fn a_row_leads_with_the_host_although_its_text_quotes_the_job() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let alert = json!({
        "labels": {"alertname": "Memory", "instance": "web-1:9100", "job": "node"},
        "annotations": {"description": "The node is nearly out of memory."},
    });
    post("/api/v2/alerts", json!([alert])).to(node.address).await;

    let list = listing(&node, "/alerts", 1).await;
    let subject = texts(&list, r#"<a class="name""#, &["</a>"]).concat();
    assert!(subject.contains("web-1:9100"), "{subject}");
    node.stop().await;
}

#[tokio::test]
async fn a_row_names_the_failing_thing_that_no_text_quotes() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let alert = |name: &str, labels: Value| {
        let mut alert = json!({"labels": labels, "annotations": {"summary": "Trouble at a:9100"}});
        alert["labels"]["alertname"] = name.into();
        alert["labels"]["severity"] = "critical".into();
        alert["labels"]["instance"] = "a:9100".into();
        alert
    };
    let alerts = [
        alert("Full", json!({"device": "/dev/sdb1", "fstype": "ext4", "mountpoint": "/data"})),
        alert("Stopped", json!({"job": "windows", "name": "spooler", "state": "running"})),
    ];
    post("/api/v2/alerts", json!(alerts)).to(node.address).await;

    let has_both = |page: &Answer| page.body.matches("instance=</i>").count() == 2;
    let history = get("/history").until(node.address, has_both).await.body;
    let list = listing(&node, "/alerts", 2).await;

    let rows = texts(&history, r#"<th scope="row">"#, &["</th>"]).concat();
    let collapsed = texts(&list, r#"<span class="place">"#, &["</summary>"]).concat();
    for shown in [rows, collapsed] {
        assert!(shown.contains("mountpoint=/data") && shown.contains("name=spooler"), "{shown}");
    }
    node.stop().await;
}
