//! The silence form, for more alerts or silences than a link can list.

use serde_json::{Value, json};
use tocsin_core::message_id::{MessageId, group_sum};
use tocsin_core::silence::MATCHERS_MAX;

use crate::client::{ask, get, post};
use crate::node::Node;

const CONFIG: &str = "
route: {receiver: chat, group_wait: 0s, routes: [{matchers: [severity=critical], receiver: pager}]}
receivers: [{name: chat}, {name: pager}]
";
const HOST_FORM: &str =
    "name=host&op=%3D&value=w7&scope=host&length=1h&creator=ann&comment=disks&do=save";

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
    assert!(page.body.contains("Any pod in mail<"), "{page:?}");
    assert!(page.body.contains("Only these 150 alerts: Unready<"), "{page:?}");
    node.stop().await;
}

/// Full disks, each with a host and a mount point of its own. Returns the form's path for them.
async fn tick_disks(node: &Node, count: usize) -> String {
    let alerts = Vec::from_iter((0..count).map(|number| disk(number, number)));
    post("/api/v2/alerts", json!(alerts)).to(node.address).await;

    let listed = get("/api/v2/alerts").to(node.address).await.json();
    let tick = |alert: &Value| format!("alert={}&", alert["fingerprint"].as_str().unwrap());
    format!("/silences/new?{}", String::from_iter(listed.as_array().unwrap().iter().map(tick)))
}

fn disk(host: usize, mount: usize) -> Value {
    json!({"labels": {
        "alertname": "Full", "job": "node", "env": "prod",
        "instance": format!("db-{host}"), "mountpoint": format!("/{mount}"),
    }})
}

#[tokio::test]
async fn ticked_alerts_mute_no_other_combination_or_the_form_says_so() {
    let combined = "These 17 alerts: Full (prod), and alerts with other combinations of instance, \
                    mountpoint<";
    let open = "These 2 alerts: Full (prod), and alerts with other values of job or other comb";

    for (count, query, label, silences, affected) in [
        (2, "", "Only these 2 alerts: Full (prod)<", 2, 2),
        (16, "", "Only these 16 alerts: Full (prod)<", 16, 16),
        (17, "", combined, 1, 18),
        (2, "without=job", open, 1, 3),
    ] {
        let node = Node::plain().await;
        let path = tick_disks(&node, count).await + query;
        post("/api/v2/alerts", json!([disk(0, 1)])).to(node.address).await;

        let page = get(path).to(node.address).await.body;
        assert!(page.contains(label), "{label}: {page}");
        assert!(page.contains(&format!("Affected alerts: {affected}<")), "{label}: {page}");
        assert_eq!(page.matches("amtool silence add").count(), silences, "{label}");
        node.stop().await;
    }
}

#[tokio::test]
async fn the_command_line_creates_each_silence_of_a_scope() {
    let node = Node::plain().await;
    let form = ask("POST", "/silences/new")
        .header("Content-Type", "application/x-www-form-urlencoded")
        .body("length=1h&chosen=alert%3D1&scope=host&host=node%3Dw7&host=instance%3Dw7");
    let page = form.to(node.address).await.body;

    for (text, count) in [("amtool silence add", 2), ("curl -H", 2), ("Link to this form", 0)] {
        assert_eq!(page.matches(text).count(), count, "{text}: {page}");
    }
    node.stop().await;
}

#[tokio::test]
async fn the_preview_skips_a_silence_with_too_many_matchers() {
    let node = Node::plain().await;
    post("/api/v2/alerts", json!([{"labels": {"alertname": "Down"}}])).to(node.address).await;

    for (count, is_previewed) in [(MATCHERS_MAX, true), (MATCHERS_MAX + 1, false)] {
        let others = String::from_iter((1..count).map(|number| format!(",n{number}!%3Dx")));
        let form = ask("POST", "/silences/new")
            .header("Content-Type", "application/x-www-form-urlencoded")
            .body(format!("length=1h&name=a&op=%3D&value=b&also=alertname%3DDown{others}"));

        let page = form.to(node.address).await.body;
        assert_eq!(page.contains("Affected alerts: 1<"), is_previewed, "{count}: {page}");
    }
    node.stop().await;
}

/// Posts a form, and returns the path that the response leads to.
async fn submit(node: &Node, path: &str, fields: &str) -> String {
    let form = ask("POST", path).header("Content-Type", "application/x-www-form-urlencoded");
    let response = form.body(fields).to(node.address).await;

    assert_eq!(response.status, 303, "{response:?}");
    format!("/{}", response.header("location").trim_start_matches("../"))
}

async fn in_state(node: &Node, state: &str) -> Vec<Value> {
    let all = get("/api/v2/silences").to(node.address).await.json();
    all.as_array().unwrap().iter().filter(|one| one["status"]["state"] == state).cloned().collect()
}

async fn active(node: &Node) -> Vec<Value> {
    in_state(node, "active").await
}

async fn silence_host(node: &Node) -> Vec<Value> {
    submit(node, "/silences/new", HOST_FORM).await;
    active(node).await
}

fn id(silence: &Value) -> &str {
    silence["id"].as_str().unwrap()
}

#[tokio::test]
async fn the_silences_of_one_submission_are_listed_extended_and_expired_as_one() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;
    assert_eq!(parts.len(), 4);

    submit(&node, &format!("/silences/{}", id(&parts[0])), "do=extend&by=1h").await;
    assert!(active(&node).await.iter().all(|one| one["endsAt"] != parts[0]["endsAt"]));

    assert_eq!(silence_host(&node).await.len(), 8);
    let list = get("/silences?filter=hostname").to(node.address).await.body;
    assert_eq!(list.matches(">Everything on w7<").count(), 2, "{list}");

    submit(&node, "/silences", &format!("do=expire&id={}", id(&parts[1]))).await;
    assert_eq!(active(&node).await.len(), 4);

    let form = get(format!("/silences/new?recreate={}", id(&parts[2]))).to(node.address).await;
    assert!(
        form.body.contains(r#"value="host" checked"#) && !form.body.contains("tocsin_submission")
    );
    node.stop().await;
}

#[tokio::test]
async fn a_separately_edited_part_stays_single_and_is_mentioned() {
    for (field, value) in
        [("/matchers/0/value", "w8"), ("/comment", "mine"), ("/endsAt", "2099-01-01T00:00:00Z")]
    {
        let node = Node::plain().await;
        let mut parts = silence_host(&node).await;
        *parts[0].pointer_mut(field).unwrap() = value.into();
        assert_eq!(post("/api/v2/silences", &parts[0]).to(node.address).await.status, 200);

        assert!(get("/silences").to(node.address).await.body.contains("w7, 3 of 4 parts"));

        let page = submit(&node, &format!("/silences/{}", id(&parts[1])), "do=expire").await;
        let page = get(page).to(node.address).await.body;

        let left = active(&node).await;
        assert_eq!(left.len(), 1, "{field}");
        assert!(page.contains(id(&left[0])), "{page}");
        node.stop().await;
    }
}

#[tokio::test]
async fn extending_revives_no_expired_part() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;
    ask("DELETE", format!("/api/v2/silence/{}", id(&parts[0]))).to(node.address).await;

    for part in &parts[..2] {
        submit(&node, &format!("/silences/{}", id(part)), "do=extend&by=1h").await;
        assert_eq!(active(&node).await.len(), 3);
    }
    node.stop().await;
}

#[tokio::test]
async fn a_refused_part_leaves_no_other_in_effect() {
    let node = Node::start(CONFIG, |options, _| options.silences_max = 3).await;
    let form =
        ask("POST", "/silences/new").header("Content-Type", "application/x-www-form-urlencoded");

    assert_eq!(form.body(HOST_FORM).to(node.address).await.status, 400);
    assert_eq!(active(&node).await.len(), 0);
    node.stop().await;
}

fn edit_path(part: &Value) -> String {
    format!("/silences/{}/edit", id(part))
}

#[tokio::test]
async fn an_edit_moves_all_parts() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;

    let page = get(format!("/silences/{}", id(&parts[0]))).to(node.address).await.body;
    assert_eq!(page.matches("/edit").count(), 1, "{page}");
    let form = get(edit_path(&parts[0])).to(node.address).await.body;
    assert!(form.contains(r#"value="host" checked"#), "{form}");

    let tomorrow = HOST_FORM.replace("1h", "tomorrow+14:00+to+16:00");
    let page = submit(&node, &edit_path(&parts[0]), &tomorrow).await;
    assert_eq!((active(&node).await.len(), in_state(&node, "pending").await.len()), (0, 4));
    assert!(get(&page).to(node.address).await.body.contains("Everything on w7</h1>"));

    let again = ask("POST", edit_path(&parts[0])).body(HOST_FORM);
    let again = again.header("Content-Type", "application/x-www-form-urlencoded");
    assert_eq!(again.to(node.address).await.status, 400);
    assert_eq!(active(&node).await.len(), 0);

    let page = submit(&node, &page, "do=expire").await;
    assert!(get(page).to(node.address).await.body.contains("<summary>4 parts<"));
    node.stop().await;
}

#[tokio::test]
async fn the_host_scope_outlasts_an_empty_host() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;

    let form =
        ask("POST", edit_path(&parts[0])).body("name=host&op=%3D&value=&scope=host&length=1h");
    let form = form.header("Content-Type", "application/x-www-form-urlencoded");
    let page = form.to(node.address).await.body;

    assert!(page.contains(r#"type="hidden" name="scope" value="host""#), "{page}");
    node.stop().await;
}

#[tokio::test]
async fn an_edit_of_the_end_keeps_the_ids_of_all_parts() {
    let node = Node::plain().await;
    let before = silence_host(&node).await;

    let starts = before[0]["startsAt"].as_str().unwrap();
    let shorter = HOST_FORM.replace("1h", &format!("15m&starts={starts}"));
    submit(&node, &edit_path(&before[0]), &shorter).await;

    let after = active(&node).await;
    assert_eq!(after.len(), 4);
    for part in &after {
        let old = before.iter().find(|old| id(old) == id(part)).unwrap();
        assert!(part["endsAt"].as_str() < old["endsAt"].as_str(), "{part}");
    }
    node.stop().await;
}

#[tokio::test]
async fn the_successors_of_parts_start_when_the_parts_end() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;

    let changed = format!("{HOST_FORM}&name=env&op=%3D&value=test");
    let page = submit(&node, &edit_path(&parts[0]), &changed).await;
    assert!(get(page).to(node.address).await.body.contains("Everything on w7 (test)</h1>"));

    let old = in_state(&node, "expired").await;
    let new = active(&node).await;
    assert_eq!((old.len(), new.len()), (4, 4));
    assert!(old.iter().all(|old| new.iter().all(|new| new["startsAt"] == old["endsAt"])));
    node.stop().await;
}

#[tokio::test]
async fn an_edit_revives_no_expired_part() {
    let node = Node::plain().await;
    let parts = silence_host(&node).await;
    ask("DELETE", format!("/api/v2/silence/{}", id(&parts[0]))).to(node.address).await;

    submit(&node, &edit_path(&parts[1]), &HOST_FORM.replace("1h", "4h")).await;
    let left = active(&node).await;
    assert_eq!(left.len(), 3);
    assert!(left.iter().all(|part| part["matchers"] != parts[0]["matchers"]));
    node.stop().await;
}

#[tokio::test]
async fn a_refused_edit_changes_no_part() {
    let node = Node::start(CONFIG, |options, _| options.silences_max = 6).await;
    let parts = silence_host(&node).await;

    let form = ask("POST", edit_path(&parts[0])).body(HOST_FORM.replace("w7", "w8"));
    let form = form.header("Content-Type", "application/x-www-form-urlencoded");
    assert_eq!(form.to(node.address).await.status, 400);
    assert_eq!(active(&node).await, parts);
    node.stop().await;
}

#[tokio::test]
async fn the_label_of_a_host_finds_its_silence() {
    let node = Node::plain().await;
    silence_host(&node).await;

    for (filter, is_found) in [
        ("node%3Dw7", true),
        ("instance%3Dw7:9100", true),
        ("node%3Dw70", false),
        ("pod%3Dw7", false),
    ] {
        let list = get(format!("/silences?filter={filter}")).to(node.address).await.body;
        assert_eq!(list.contains(">Everything on w7<"), is_found, "{filter}");
    }
    node.stop().await;
}

/// Stores a silence of ann, and returns it with the fields that its opened form would send.
async fn opened_form(node: &Node) -> (Value, String) {
    let fields = "name=rack&op=%3D&value=a1&creator=ann&do=save";
    submit(node, "/silences/new", &format!("{fields}&length=1h&comment=first")).await;
    let silence = active(node).await.remove(0);

    let page = get(edit_path(&silence)).to(node.address).await.body;
    let version = page.split(r#"name="version" value=""#).nth(1).unwrap().split('"').next();
    let starts = silence["startsAt"].as_str().unwrap();
    let fields = format!("{fields}&starts={starts}&length=2h&version={}", version.unwrap());
    (silence, fields)
}

#[tokio::test]
async fn of_simultaneous_edits_one_is_stored_and_the_others_are_asked() {
    let node = Node::plain().await;
    let (silence, fields) = opened_form(&node).await;

    let edit = |comment: usize| {
        let form = ask("POST", edit_path(&silence)).body(format!("{fields}&comment={comment}"));
        let form = form.header("Content-Type", "application/x-www-form-urlencoded");
        let address = node.address;
        async move { form.to(address).await.status }
    };
    let statuses = futures_util::future::join_all((0..8).map(edit)).await;

    let [stored] = &active(&node).await[..] else { panic!("the edits keep one silence") };
    let winner: usize = stored["comment"].as_str().unwrap().parse().unwrap();
    let expected = (0..8).map(|comment| if comment == winner { 303 } else { 409 });
    assert_eq!(statuses, Vec::from_iter(expected));
    node.stop().await;
}

#[tokio::test]
async fn the_question_names_a_colleague_who_has_no_login_and_keeps_the_author() {
    for change in ["do=extend&by=1h", "do=expire"] {
        let node = Node::plain().await;
        let (silence, fields) = opened_form(&node).await;
        let path = format!("/silences/{}", id(&silence));
        submit(&node, &path, &format!("{change}&visitor=bob")).await;

        let form = ask("POST", edit_path(&silence)).body(format!("{fields}&comment=second"));
        let form = form.header("Content-Type", "application/x-www-form-urlencoded");
        let page = form.to(node.address).await;

        assert_eq!(page.status, 409, "{page:?}");
        assert!(page.body.contains("bob has "), "{page:?}");
        node.stop().await;
    }
}
