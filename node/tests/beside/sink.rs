//! A webhook that keeps its notifications with their times.

use std::time::Duration;

use serde_json::Value;
use tocsin_testkit::{Reply, Server};
use tokio::time::Instant;

/// A notification.
#[derive(Debug, Clone)]
pub(crate) struct Told {
    /// Time since its script began.
    pub(crate) at: Duration,
    /// The receiver, with the number of its webhook.
    pub(crate) receiver: String,
    pub(crate) group_key: String,
    /// Status, alerts in order with their states, and how many were cut.
    pub(crate) text: String,
}

pub(crate) struct Sink(Server);

impl Sink {
    pub(crate) fn start() -> Self {
        Self(Server::start([Reply::text(200, "")]))
    }

    pub(crate) fn url(&self) -> String {
        self.0.url("/")
    }

    /// All notifications; `start` answers when the script of a receiver began.
    pub(crate) fn take(self, start: impl Fn(&str) -> Instant) -> impl Iterator<Item = Told> {
        self.0.seen().into_iter().map(move |seen| {
            let (path, body) = (seen.line.split(' ').nth(1).unwrap().to_lowercase(), seen.json());
            let start = start(body["receiver"].as_str().unwrap());
            told_of(Instant::from_std(seen.at).duration_since(start), &path, &body)
        })
    }
}

fn told_of(at: Duration, path: &str, body: &Value) -> Told {
    let word = |value: &Value| value.as_str().unwrap().to_owned();
    let mut text = word(&body["status"]);
    for alert in body["alerts"].as_array().unwrap() {
        let labels = alert["labels"].as_object().unwrap();
        let values: Vec<_> = labels
            .iter()
            .filter(|(name, _)| *name != "script")
            .map(|(_, value)| word(value))
            .collect();
        text += &format!(" {}", values.join("/"));
        if alert["status"] == "resolved" {
            text += "!";
        }
    }
    match body["truncatedAlerts"].as_u64().unwrap() {
        0 => {}
        truncated => text += &format!(" +{truncated}"),
    }
    Told { at, receiver: word(&body["receiver"]) + path, group_key: word(&body["groupKey"]), text }
}
