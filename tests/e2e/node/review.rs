//! What the history gives to an incident's review, and whom amtool credits.

use std::time::Duration;

use serde_json::{Value, json};
use tocsin_testkit::{Reply, Server};

use super::ui::start_with;
use crate::harness::eventually;
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;

const SOON: Duration = Duration::from_secs(60);

#[test]
fn the_history_names_the_fallback_and_not_the_pager_that_refused() {
    let pager = Server::start([Reply::text(400, "no")]);
    let backup = Sink::start();
    let config = format!(
        "
route: {{receiver: pager, group_by: [instance], group_wait: 0s, group_interval: 1s}}
receivers:
- {{name: pager, webhook_configs: [url: '{}']}}
- {{name: backup, webhook_configs: [url: '{}']}}",
        pager.url("/"),
        backup.url(),
    );
    let node = start_with(&config, &["--notify.fallback=pager=backup"], "/-/ready");

    let alert = |number| {
        let labels = json!({"alertname": "Full", "instance": format!("db{number}")});
        json!({"labels": labels, "annotations": {"summary": format!("=disk{number}")}})
    };
    node.post("/api/v2/alerts", &Value::from_iter((0..5).map(alert)));
    eventually("the folded row", SOON, || {
        node.page("/history?receiver=backup").contains("in 5 of 5 outages (backup)").then_some(())
    });
    assert_eq!(node.amtool("alert ack instance=db3 --author=ann").0, Some(0));

    for page in ["/history?view=alerts", "/history?view=notifications", "/report?by=instance"] {
        let page = node.page(&format!("{page}&receiver=backup"));
        assert!(page.contains("db3"), "{page}");
    }
    assert!(node.page("/history?view=alerts&filter=disk3").contains("db3"));

    let export = node.json("/history?filter=disk3&format=json");
    let [outage] = &export["outages"].as_array().expect("a list")[..] else { panic!("{export}") };
    assert_eq!(outage["alertList"][0]["labels"], alert(3)["labels"]);
    assert_eq!(outage["notifications"][0]["receiver"], "backup");
    assert_eq!(outage["notifications"][0]["outcome"], "delivered");
    assert_eq!(outage["acknowledgements"][0]["by"], "ann");

    let csv = node.get("/history?filter=disk3&format=csv");
    for part in [",'=disk3,", "Z backup (fallback of pager) by webhook,", "Z ann,"] {
        assert!(csv.contains(part), "{part}: {csv}");
    }
    assert_eq!(node.amtool("alert history instance=db3 --csv").1, csv.replace('\u{feff}', ""));
}

#[test]
fn amtool_credits_the_author_then_the_login_then_the_account() {
    let config = "route: {receiver: team}\nreceivers: [{name: team}]";
    let node = start_with(config, &[], "/-/ready");
    node.post("/api/v2/alerts", &json!([{"labels": {"alertname": "Down"}}]));

    let mut former = "";
    for (login, author, expected) in [
        ("nina:secret@", "ann", "ann"),
        ("nina%40example.org:secret@", "", "nina@example.org"),
        ("", "", "omar"),
    ] {
        let url = format!("--alertmanager.url=http://{login}127.0.0.1:{}", node.port);
        let mut command = tocsin();
        command.args(["amtool", &url, "alert", "ack", "Down", "--take-over", "--author", author]);

        let output = command.env("SUDO_USER", "omar").output().expect("amtool runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(former.is_empty() || said.contains(&format!("from {former}")), "{said}");
        assert_eq!(node.json("/api/v2/acknowledgements")[0]["createdBy"], expected);
        former = expected;
    }
}
