//! The demo's webhook server. It serves the receiver, which a key can break, and its fallback.

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use http::{Request, Response, StatusCode};
use serde_json::Value;
use tocsin_service::web::{self, Body, Limits};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Event;

/// The largest notification that the receiver reads, in bytes.
const NOTIFICATION_MAX_BYTES: usize = 1 << 20;

/// The lines of a webhook's configuration that make it send what [`readable_message`] reads.
pub(super) const READABLE_PAYLOAD: &str = "
    payload:
      receiver: '{{ .Receiver | toJson }}'
      title: '{{ readableTitle . | toJson }}'
      text: '{{ readableText . | toJson }}'";

#[derive(Clone, Default)]
pub(super) struct Switch {
    is_broken: Arc<AtomicBool>,
}

impl Switch {
    /// Breaks or repairs the receiver, and says which.
    pub(super) fn toggle(&self) -> &'static str {
        if self.is_broken.fetch_not(Ordering::Relaxed) {
            "Repaired the receiver. The notifications that it missed will now arrive."
        } else {
            "The receiver now fails with HTTP 401, so notifications go to its fallback.\n\
             Press Enter to send a test alert, or type \"b\" to repair the receiver."
        }
    }
}

/// Turns every accepted notification into an event.
pub(super) async fn receive(
    port: u16,
    switch: Switch,
    events: mpsc::Sender<Event>,
) -> Result<(), String> {
    let listener = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .await
        .map_err(|error| format!("cannot listen on port {port}: {error}"))?;

    let handler = move |request: Request<_>, _| {
        let (switch, events) = (switch.clone(), events.clone());
        async move {
            let body = web::read_body(request.into_body(), NOTIFICATION_MAX_BYTES).await;
            let mut response = Response::new(Body::empty());
            *response.status_mut() = accept(&body.unwrap_or_default(), &switch, &events).await;
            response
        }
    };
    tokio::spawn(web::serve(vec![listener], Limits::default(), handler, CancellationToken::new()));
    Ok(())
}

async fn accept(body: &[u8], switch: &Switch, events: &mpsc::Sender<Event>) -> StatusCode {
    if let Ok(body) = serde_json::from_slice::<Value>(body) {
        if body["receiver"] == "demo" && switch.is_broken.load(Ordering::Relaxed) {
            return StatusCode::UNAUTHORIZED;
        }
        let _demo_ended = events.send(Event::Notification(body)).await;
    }
    StatusCode::OK
}

/// The receiver and the title of a message, and its text indented below them.
pub(super) fn readable_message(body: &Value) -> String {
    let field = |name| body[name].as_str().unwrap_or_default();
    let text = field("text").replace('\n', "\n    ");

    format!("<<< to {}: {}\n    {text}\n", field("receiver"), field("title"))
}

/// Describes a notification in one line. Its alerts share a name, because routes group by name.
pub(super) fn notification(body: &Value) -> String {
    let labels = &body["commonLabels"];
    let status = body["status"].as_str().unwrap_or_default();
    let name = labels["alertname"].as_str().unwrap_or("unnamed alert");
    let hosts: Vec<&str> = body["alerts"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|alert| alert["status"] == status)
        .filter_map(|alert| alert["labels"]["instance"].as_str())
        .collect();

    let mut message = format!("{status}: {name}");
    if let Some(number) = labels["number"].as_str() {
        message.push_str(&format!(" number {number}"));
    }
    if !hosts.is_empty() {
        message.push_str(&format!(" on {}", hosts.join(", ")));
    }
    if let Some(severity) = labels["severity"].as_str() {
        message.push_str(&format!(" ({severity})"));
    }

    match body["commonAnnotations"]["tocsin_fallback"].as_str() {
        Some(cause) => format!("<<< fallback, {message}. {cause}"),
        None => format!("<<< notification, {message}"),
    }
}
