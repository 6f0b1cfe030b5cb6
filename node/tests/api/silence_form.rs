//! The silence form, for more alerts or silences than a link can list.

use serde_json::json;
use tocsin_core::message_id::{MessageId, group_sum};

use crate::client::{ask, get, post};
use crate::node::Node;

const CONFIG: &str = "
route: {receiver: chat, group_wait: 0s, routes: [{matchers: [severity=critical], receiver: pager}]}
receivers: [{name: chat}, {name: pager}]
";

#[tokio::test]
async fn the_form_of_a_large_message_spares_other_alerts() {
    let node = Node::start(CONFIG, |_, _| {}).await;
    let mut alerts = Vec::from_iter((0..151).map(|pod| {
        json!({"labels": {"alertname": "Unready", "namespace": "mail", "pod": pod.to_string()}})
    }));
    alerts[0]["labels"]["severity"] = "critical".into();
    post("/api/v2/alerts", json!(alerts)).to(node.address).await;

    let message = MessageId {
        group: group_sum("{}:{}", "chat"),
        at: "2099-01-01T00:00:00Z".parse().unwrap(),
    };
    get(format!("/ack/{message}"))
        .until(node.address, |page| page.body.contains("silences/new?message="))
        .await;

    let form = get(format!("/silences/new?message={message}"));
    let page = form.until(node.address, |page| page.body.contains("Affected alerts: 150<")).await;
    assert!(page.body.contains("Unready in mail"), "{page:?}");
    node.stop().await;
}

#[tokio::test]
async fn the_command_line_creates_each_silence_of_a_scope() {
    let node = Node::plain().await;
    let form = ask("POST", "/silences/new")
        .header("Content-Type", "application/x-www-form-urlencoded")
        .body("length=1h&scope=host&host=node%3Dw7&host=instance%3Dw7");
    let page = form.to(node.address).await.body;

    for (text, count) in [("amtool silence add", 2), ("curl -H", 2), ("Link to this form", 0)] {
        assert_eq!(page.matches(text).count(), count, "{text}: {page}");
    }
    node.stop().await;
}
