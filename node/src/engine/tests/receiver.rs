//! A webhook receiver in memory that records what it gets.

use std::collections::VecDeque;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::Response;
use serde_json::Value;
use tocsin_service::clock::Clock as _;
use tokio_util::sync::CancellationToken;

use super::world::{Steps, epoch};
use crate::client::{Dialer, Wire};
use crate::sim::server;

/// A host that accepts requests and never responds.
pub(super) const HANGING: &str = "hanging.test";
/// A host that responds after 15 seconds.
pub(super) const SLOW: &str = "slow.test";

/// What the receiver heard.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Heard {
    /// Seconds since the test began.
    pub(super) second: i64,
    /// Path of the request: which integration.
    pub(super) path: String,
    pub(super) body: Value,
}

impl Heard {
    /// `firing Down/a! Up/b`: the status, then the alerts by alertname and instance, resolved ones with an exclamation
    /// mark.
    pub(super) fn text(&self) -> String {
        let mut text = self.body["status"].as_str().unwrap().to_owned();
        for alert in self.body["alerts"].as_array().unwrap() {
            let label = |name: &str| alert["labels"][name].as_str().unwrap_or_default().to_owned();
            text += &format!(" {}", label("alertname"));
            if alert["labels"].get("instance").is_some() {
                text += &format!("/{}", label("instance"));
            }
            if alert["status"] == "resolved" {
                text += "!";
            }
        }
        text
    }
}

/// Serves every host below `.test`.
#[derive(Debug, Default)]
pub(super) struct TestReceiver {
    clock: Arc<Steps>,
    heard: Mutex<Vec<Heard>>,
    statuses: Mutex<VecDeque<u16>>,
    by_text: Mutex<Option<(&'static str, u16)>>,
    refuses: AtomicBool,
}

impl TestReceiver {
    pub(super) fn new(clock: Arc<Steps>) -> Arc<Self> {
        Arc::new(Self { clock, ..Self::default() })
    }

    /// The next requests get these statuses, later ones 200.
    pub(super) fn answer(&self, statuses: impl IntoIterator<Item = u16>) {
        self.statuses.lock().unwrap().extend(statuses);
    }

    /// From now on, requests whose body contains the text get this status.
    pub(super) fn answer_by_text(&self, text: &'static str, status: u16) {
        *self.by_text.lock().unwrap() = Some((text, status));
    }

    pub(super) fn refuse_connections(&self, refuses: bool) {
        self.refuses.store(refuses, Ordering::Relaxed);
    }

    /// The accepted requests since the last [`TestReceiver::take`].
    pub(super) fn heard(&self) -> Vec<Heard> {
        self.heard.lock().unwrap().clone()
    }

    pub(super) fn take(&self) -> Vec<Heard> {
        std::mem::take(&mut self.heard.lock().unwrap())
    }

    fn respond(&self, path: String, body: &[u8]) -> Response<()> {
        let status = match *self.by_text.lock().unwrap() {
            Some((text, status)) if String::from_utf8_lossy(body).contains(text) => status,
            _ => self.statuses.lock().unwrap().pop_front().unwrap_or(200),
        };
        if status == 200 {
            let second = self.clock.now().duration_since(epoch()).as_secs();
            let body = serde_json::from_slice(body).unwrap();
            self.heard.lock().unwrap().push(Heard { second, path, body });
        }
        Response::builder().status(status).body(()).unwrap()
    }
}

impl Dialer for TestReceiver {
    fn dial(self: Arc<Self>, host: &str) -> Option<io::Result<Wire>> {
        let never = CancellationToken::new();
        Some(if host == HANGING {
            Ok(server::connect(never, |_, _| std::future::pending()))
        } else if host == SLOW {
            Ok(server::connect(never, move |path, body| {
                let response = self.respond(path, &body);
                async {
                    tokio::time::sleep(Duration::from_secs(15)).await;
                    response
                }
            }))
        } else if self.refuses.load(Ordering::Relaxed) {
            Err(io::ErrorKind::ConnectionRefused.into())
        } else {
            Ok(server::connect(never, move |path, body| {
                std::future::ready(self.respond(path, &body))
            }))
        })
    }
}
