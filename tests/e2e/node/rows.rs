//! What the closed rows of the Alerts page say about alerts with long texts and many labels.

use std::time::Duration;

use serde_json::{Value, json};

use super::ui::start_with;
use crate::harness::eventually;

const CONFIG: &str = "
route: {receiver: nobody, group_by: [namespace]}
receivers: [name: nobody]
";

/// The page, once its line of state counts all alerts.
fn page(alerts: &[Value]) -> String {
    let node = start_with(CONFIG, &[], "/-/ready");
    assert_eq!(node.post("/api/v2/alerts", &json!(alerts)).status, 200);

    let count = format!(">{} alert", alerts.len());
    eventually("all alerts are listed", Duration::from_secs(60), || {
        Some(node.page("/alerts")).filter(|page| page.contains(&count))
    })
}

/// The markup between each `start` and the next `end`.
fn parts(page: &str, start: &str, end: &str) -> Vec<String> {
    let rests = page.split(start).skip(1);

    rests.filter_map(|rest| Some(rest.split_once(end)?.0.to_owned())).collect()
}

/// The markup of each row on a page, up to the end of the text.
fn rows_on(page: &str) -> Vec<String> {
    parts(page, "<li class=\"alert ", "</summary>")
}

fn rows(alerts: &[Value]) -> Vec<String> {
    rows_on(&page(alerts))
}

fn above_list(page: &str) -> String {
    parts(page, "class=\"chips all-share\"", "</p>").concat()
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

    let page = page(&[failed]);
    let collapsed = parts(&page, "<span class=\"lead\"", "</span>");

    for shown in [&rows_on(&page)[0], &collapsed[0]] {
        assert!(shown.contains("connection refused") && !shown.contains("Roll back"), "{shown}");
    }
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

/// `count` hosts of one queue in one cluster.
fn hosts(count: usize) -> Vec<Value> {
    let labels = |host| format!("alertname=Slow host=db-{host} queue=invoices cluster=eu1");

    (0..count).map(|host| alert(&labels(host), "It is slow.")).collect()
}

#[test]
fn what_three_alerts_share_stands_above_the_list_and_not_in_the_rows() {
    for (count, is_above) in [(2, false), (3, true)] {
        let page = page(&hosts(count));
        let rows = rows_on(&page);
        assert_eq!(rows.len(), count);

        for value in ["eu1", "invoices"] {
            assert_eq!(above_list(&page).contains(value), is_above, "{page}");
            assert!(rows.iter().all(|row| row.contains(value) != is_above), "{page}");
        }
    }
}

#[test]
fn an_alert_without_a_row_and_without_the_label_keeps_the_badges_in_the_rows() {
    let mut alerts = hosts(130);
    alerts.push(alert("alertname=Slow host=last queue=invoices severity=none", "It is slow."));

    let page = page(&alerts);
    let rows = rows_on(&page);
    assert!(!page.contains(">Slow last<"), "the last alert is on the second page");

    assert!(above_list(&page).contains("invoices") && !above_list(&page).contains("eu1"), "{page}");
    assert!(rows.len() > 100 && rows.iter().all(|row| row.contains(">eu1</button>")), "{page}");
}

#[test]
fn collapsed_groups_have_badges_only_where_environments_differ() {
    for (last_cluster, badges) in [("eu1", 0), ("us1", 14)] {
        let clusters = ["eu1"; 13].into_iter().chain([last_cluster]).enumerate();
        let labels =
            clusters.map(|(at, name)| format!("alertname=Slow namespace=n{at} env={name}"));
        let page = page(&Vec::from_iter(labels.map(|labels| alert(&labels, "It is slow."))));

        let headings = parts(&page, "<div class=\"named\">", "</summary>").concat();
        assert_eq!(headings.matches("chip environment").count(), badges, "{headings}");
        assert_eq!(above_list(&page).contains("eu1"), badges == 0, "{page}");
    }
}
