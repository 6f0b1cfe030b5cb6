//! A webhook receiver that keeps its notifications.

use serde_json::Value;
use tocsin_testkit::{Reply, Server};

/// One delivery.
#[derive(Clone, Debug)]
pub(crate) struct Told {
    pub(crate) body: Value,
}

impl Told {
    pub(crate) fn status(&self) -> &str {
        self.body["status"].as_str().unwrap_or("")
    }

    pub(crate) fn group_key(&self) -> &str {
        self.body["groupKey"].as_str().unwrap_or("")
    }

    /// The names of its alerts that are in `status`.
    pub(crate) fn names(&self, status: &str) -> Vec<String> {
        let alerts = self.body["alerts"].as_array().cloned().unwrap_or_default();
        alerts
            .iter()
            .filter(|alert| alert["status"] == status)
            .map(|alert| alert["labels"]["alertname"].as_str().unwrap_or("").to_owned())
            .collect()
    }
}

/// The receiver; it answers 200 to everything.
pub(crate) struct Sink {
    pub(crate) port: u16,
    server: Server,
}

impl Sink {
    pub(crate) fn start() -> Self {
        Self::answering(200)
    }

    /// One that refuses everything.
    pub(crate) fn refusing() -> Self {
        Self::answering(400)
    }

    fn answering(status: u16) -> Self {
        let server = Server::start([Reply::text(status, "")]);
        Self { port: server.port, server }
    }

    /// All bodies so far, whatever they are.
    pub(crate) fn heard(&self) -> String {
        self.server.seen().into_iter().map(|seen| seen.body).collect()
    }

    /// The number of requests so far.
    pub(crate) fn count(&self) -> usize {
        self.server.seen().len()
    }

    pub(crate) fn url(&self) -> String {
        self.server.url("/")
    }

    pub(crate) fn told(&self) -> Vec<Told> {
        let bodies = self.server.seen().into_iter();
        bodies
            .filter_map(|seen| Some(Told { body: serde_json::from_str(&seen.body).ok()? }))
            .collect()
    }
}
