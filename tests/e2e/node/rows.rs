//! What the closed rows of the Alerts page say about alerts with long texts and many labels.

use std::time::Duration;

use serde_json::{Value, json};

use super::ui::start_with;
use crate::harness::eventually;

const CONFIG: &str = "
route: {receiver: nobody, group_by: [namespace]}
receivers: [name: nobody]
";

/// The markup of each alert's row, up to the end of the text.
fn rows(alerts: &[Value]) -> Vec<String> {
    let node = start_with(CONFIG, &[], "/-/ready");
    assert_eq!(node.post("/api/v2/alerts", &json!(alerts)).status, 200);

    eventually("all alerts have rows", Duration::from_secs(60), || {
        let page = node.page("/alerts");
        let rows = page.split("<li class=\"alert ").skip(1);
        let rows = Vec::from_iter(rows.filter_map(|row| row.split("</summary>").next()));

        (rows.len() == alerts.len()).then(|| rows.into_iter().map(str::to_owned).collect())
    })
}

fn alert(labels: &str, description: &str) -> Value {
    let labels = labels.split(' ').filter_map(|pair| pair.split_once('='));
    let labels = Value::from_iter(labels.map(|(name, value)| (name, Value::from(value))));

    json!({"labels": labels, "annotations": {"description": description}})
}

#[test]
fn the_error_of_a_query_displaces_the_rules_texts() {
    let mut failed = alert("alertname=DatasourceError host=shop-1", "Roll back shop-1.");
    failed["annotations"]["summary"] = "Orders fail on shop-1.".into();
    failed["annotations"]["Error"] = "connection refused".into();

    let row = &rows(&[failed])[0];
    assert!(row.contains("connection refused") && !row.contains("Roll back"), "{row}");
}

#[test]
fn a_label_that_tells_two_pods_apart_stays_in_their_rows() {
    let rows = rows(
        &[
            "alertname=Crashing pod=api-1 uid=1",
            "alertname=Crashing pod=api-2 uid=2",
            "alertname=FewReplicas deployment=billing pod=kube-state-metrics-0",
        ]
        .map(|labels| {
            alert(&format!("{labels} namespace=shop job=kube-state-metrics"), "It fails.")
        }),
    );

    let row = rows.iter().find(|row| row.contains("billing")).expect("the deployment's row");
    assert!(!row.contains("kube-state-metrics"), "{row}");
}

#[test]
fn a_label_without_a_known_meaning_is_a_chip_unless_the_visible_text_quotes_it() {
    let late = format!("{}The queue is invoices-eu.", "Messages pile up. ".repeat(20));

    for (text, has_chip) in [("It is slow.", true), (&late, true), ("invoices-eu is slow.", false)]
    {
        let row = &rows(&[alert("alertname=Backlog queue=invoices-eu", text)])[0];
        let (labels, _) = row.split_once("<details").expect("a text");

        assert!(labels.contains(">Backlog</a>"), "{row}");
        assert_eq!(labels.contains("invoices-eu"), has_chip, "{row}");
    }
}
