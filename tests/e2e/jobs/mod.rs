//! Operators' jobs, each done while alerts arrive: nothing may be lost or notified twice.

mod backup;
mod drain;
mod forget;
mod rotate;

use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::Duration;

use serde_json::json;

use crate::harness::sink::Sink;
use crate::harness::tocsin::firing;
use crate::harness::{eventually, http, pause, throughout, under_load};

const LIMIT: Duration = Duration::from_secs(60);
const SECRET: &str = "the-first-secret-of-this-test-cluster";

fn config(sink: &Sink) -> String {
    format!(
        "route: {{receiver: r, group_by: [alertname], group_wait: 500ms, group_interval: 1s}}\n\
         receivers: [{{name: r, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    )
}

fn post(port: u16, name: &str) -> bool {
    let body = json!([firing(name)]).to_string();
    http::post_json(port, "/api/v2/alerts", &body).is_ok_and(|response| response.status == 200)
}

fn notified(sink: &Sink) -> Vec<String> {
    let mut names: Vec<_> = sink.told().iter().flat_map(|told| told.names("firing")).collect();
    names.sort();
    names
}

/// Posts new alerts to the ports in turn during `job`. Each accepted one must be notified once.
fn with_alerts(sink: &Sink, ports: &[u16], job: impl FnOnce()) {
    let source = |stop: &AtomicBool| {
        let mut accepted = Vec::new();
        for (number, port) in ports.iter().cycle().enumerate() {
            let name = format!("Load{number}");
            accepted.extend(post(*port, &name).then_some(name));
            if stop.load(SeqCst) {
                break;
            }
            pause(Duration::from_millis(100));
        }
        accepted
    };
    let accepted = under_load([source], || {
        eventually("alerts flow", LIMIT, || sink.heard().find("Load"));
        job();
    });

    eventually("every accepted alert is notified", LIMIT, || {
        let names = notified(sink);
        accepted[0].iter().all(|name| names.contains(name)).then_some(())
    });
    assert_no_duplicates(sink);
}

/// Watches for longer than `group_interval`.
#[track_caller]
fn assert_no_duplicates(sink: &Sink) {
    throughout("no alert is notified twice", Duration::from_millis(1500), || {
        notified(sink).array_windows().all(|[one, next]| one != next)
    });
}

/// Checks the exit code and a part of the output, and returns the output.
#[track_caller]
fn run(command: &mut Command, code: i32, part: &str) -> String {
    let output = command.output().expect("runs");
    let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(output.status.code() == Some(code) && text.contains(part), "{command:?}: {text}");
    text
}
