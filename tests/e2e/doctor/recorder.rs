//! An event recorder that records nothing.

use std::slice;

use serde_json::json;

use crate::harness::node::{Node, QUIET, until};
use crate::harness::tocsin::firing;

fn config(path: &str) -> String {
    format!("{}event_recorder: {{file_outputs: [{{name: review, path: {path}}}]}}\n", QUIET.1)
}

fn wait_report(node: &Node, what: &str, holds: impl Fn(&str) -> bool) {
    until(slice::from_ref(node), what, |node| holds(&node.get("/api/v2/status/health")));
}

#[test]
fn doctor_names_a_missing_flag_and_a_file_that_cannot_be_opened_or_written() {
    let finds = |node: &Node, cause: &str| {
        wait_report(node, cause, |it| it.contains("events_not_recorded") && it.contains(cause));
    };
    let mut node = Node::solo(&[(QUIET.0, &config("absent/events"))]);
    node.start();
    finds(&node, "--enable-feature=event-recorder");

    node.stop();
    node.command.arg("--enable-feature=event-recorder");
    node.start();
    finds(&node, "absent/events cannot be opened");

    node.write(QUIET.0, &config("/dev/full"));
    assert_eq!(node.reload().status, 200);
    until(slice::from_ref(&node), "a write fails", |node| {
        node.post("/api/v2/alerts", &json!([firing(&format!("At{:?}", crate::harness::now()))]));
        node.get("/api/v2/status/health").contains("No space left")
    });

    node.write(QUIET.0, &config("events"));
    assert_eq!(node.reload().status, 200);
    wait_report(&node, "the finding ends", |report| !report.contains("events_not_recorded"));
}
