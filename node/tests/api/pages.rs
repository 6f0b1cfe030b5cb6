//! What the pages answer to typed filters, repeated forms and failing receivers.

use std::net::SocketAddr;

use futures_util::future::join_all;
use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use crate::client::{Answer, ask, get, post};
use crate::node::Node;

fn encoded(text: &str) -> String {
    url::form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

async fn submit(node: SocketAddr, path: &str, fields: &str) -> Answer {
    let form = ask("POST", path).header("Content-Type", "application/x-www-form-urlencoded");
    form.body(fields).to(node).await
}

async fn silences(node: SocketAddr) -> Vec<Value> {
    serde_json::from_value(get("/api/v2/silences").to(node).await.json()).unwrap()
}

fn alert(name: &str) -> Value {
    json!({"labels": {"alertname": name}, "endsAt": "2099-01-01T00:00:00Z"})
}

/// The receiver `mixed` has one webhook that accepts its messages, and one that refuses them.
async fn node_with_receivers(accepting: &Server, refusing: &Server) -> Node {
    let (accepting, refusing) = (accepting.url("/"), refusing.url("/"));
    let config = format!(
        "
route:
  receiver: chat
  group_by: [alertname]
  group_wait: 0s
  routes: [{{matchers: [alertname=Zulu], receiver: mixed}}]
receivers:
- {{name: chat, webhook_configs: [url: '{accepting}']}}
- {{name: mixed, webhook_configs: [url: '{accepting}', url: '{refusing}']}}
"
    );
    Node::start(&config, |_, _| {}).await
}

#[tokio::test]
async fn every_page_with_a_filter_hints_at_a_misread_value() {
    let node = Node::plain().await;
    let mut fields =
        ["alerts", "groups", "history", "silences", "silences/new", "acknowledgements", "report"]
            .map(|page| format!("/{page}?filter="))
            .to_vec();
    fields.push("/routes?labels=".to_owned());

    for field in fields {
        for (text, hint) in [
            ("env=prod critical", Some("is read as one value")),
            ("env='prod'", Some("includes its quotes")),
            ("env=“prod”", Some("includes its quotes")),
            (r#"env="prod critical""#, None),
        ] {
            let page = get(format!("{field}{}", encoded(text))).to(node.address).await.body;
            assert_eq!(
                page.contains(hint.unwrap_or("read as one value")),
                hint.is_some(),
                "{field}{text}"
            );
        }
    }
    node.stop().await;
}

#[tokio::test]
async fn a_saved_link_with_a_blank_still_finds_its_alert_and_only_routes_refuses_a_repeated_label()
{
    let node = Node::plain().await;
    let alerts = json!([
        {"labels": {"alertname": "Flooded", "site": "new york"}},
        {"labels": {"alertname": "Frozen", "site": "oslo"}},
    ]);
    post("/api/v2/alerts", alerts).to(node.address).await;

    for filter in ["site=new york", "site!=oslo, site!=rome"] {
        let list = get(format!("/alerts?filter={}", encoded(filter)));
        let page = list.until(node.address, |page| page.body.contains("Flooded")).await.body;
        assert!(!page.contains("Frozen") && !page.contains("Ignored"), "{filter}: {page}");
    }

    let page = get("/routes?labels=team%3Ddb+team%3Dweb").to(node.address).await.body;
    assert!(page.contains("team is given twice"), "{page}");
    node.stop().await;
}

#[tokio::test]
async fn the_silence_form_stores_quotes_in_a_value_only_if_they_are_meant() {
    let node = Node::plain().await;
    let save = async |name: &str, value: &str, more: &str| {
        let row = format!("name={}&op=%3D&value={}{more}", encoded(name), encoded(value));
        let fields = format!("{row}&length=1h&creator=ann&comment=disks&do=save");
        submit(node.address, "/silences/new", &fields).await.body
    };

    for (name, value) in [("env", "'prod'"), ("env", "\"prod\""), ("env='prod'", "")] {
        assert!(save(name, value, "").await.contains("its quotes"), "{name} {value}");
    }
    assert_eq!(silences(node.address).await, [] as [Value; 0]);

    save(r#"env="'prod'""#, "", "").await;
    assert_eq!(silences(node.address).await[0]["matchers"][0]["value"], "'prod'");
    node.stop().await;
}

#[tokio::test]
async fn a_repeated_extension_acts_once_also_for_its_own_author() {
    let node = Node::plain().await;
    let form = "name=env&op=%3D&value=prod&length=1h&creator=ann&comment=disks&do=save";
    submit(node.address, "/silences/new", form).await;
    let before = silences(node.address).await.remove(0);

    let path = format!("/silences/{}", before["id"].as_str().unwrap());
    let page = get(&path).to(node.address).await.body;
    let shown = page.split(r#"name="shown" value=""#).nth(1).unwrap().split('"').next().unwrap();
    let extension = format!("do=extend&visitor=ann&shown={shown}");

    // Versions count milliseconds.
    let stored_at: jiff::Timestamp = before["updatedAt"].as_str().unwrap().parse().unwrap();
    let is_later =
        |_: &Answer| jiff::Timestamp::now().as_millisecond() > stored_at.as_millisecond();
    get(&path).until(node.address, is_later).await;

    join_all([(); 8].map(|()| submit(node.address, &path, &extension))).await;
    let extended = silences(node.address).await;
    let end = |silence: &Value| silence["endsAt"].as_str().unwrap().parse::<jiff::Timestamp>();
    assert_eq!(end(&extended[0]).unwrap().duration_since(end(&before).unwrap()).as_hours(), 1);

    let question = submit(node.address, &path, &extension).await.body;
    assert!(question.contains("You have changed this silence"), "{question}");
    assert_eq!(silences(node.address).await, extended);
    node.stop().await;
}

#[tokio::test]
async fn the_preview_of_an_import_applies_the_rules_for_silences() {
    let config = "route: {receiver: chat}\nreceivers: [name: chat]";
    let node = Node::start(config, |options, _| {
        options.silences_comment_pattern = Some("OPS-[0-9]+".parse().unwrap());
    })
    .await;
    let exported = ["OPS-1", "no ticket"].map(|comment| {
        json!({
            "matchers": [{"name": "env", "value": "prod", "isRegex": false}],
            "startsAt": "2020-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
            "createdBy": "ann", "comment": comment,
        })
    });

    let fields = format!("do=look&json={}", encoded(&json!(exported).to_string()));
    let page = submit(node.address, "/silences/import", &fields).await.body;
    assert!(page.contains("Import 1 silence") && page.contains("must match OPS-"), "{page}");
    node.stop().await;
}

#[tokio::test]
async fn a_failing_group_leads_the_first_page_and_history_names_its_integration() {
    let accepting = Server::start([Reply::text(200, "")]);
    let refusing = Server::start([Reply::text(500, "")]);
    let node = node_with_receivers(&accepting, &refusing).await;

    let mut alerts = Vec::from_iter((0..60).map(|number| alert(&format!("Alpha{number:02}"))));
    alerts.push(alert("Zulu"));
    post("/api/v2/alerts", json!(alerts)).to(node.address).await;

    let leads = |page: &Answer| {
        let first_card = page.body.split(r#"<section class="card">"#).nth(1);
        page.body.contains("61 groups") && first_card.is_some_and(|card| card.contains("Zulu"))
    };
    let first = get("/groups").until(node.address, leads).await.body;
    let second = get("/groups?page=1").to(node.address).await.body;
    assert!(first.contains("Alpha48") && !first.contains("Alpha49"), "{first}");
    assert!(second.contains("Alpha49") && !second.contains("Zulu"), "{second}");

    let is_marked = |page: &Answer| page.body.contains("mixed by webhook; webhook 2 failed");
    get("/history").until(node.address, is_marked).await;
    node.stop().await;
}
