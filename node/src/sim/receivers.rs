//! The webhook endpoints of a scenario. They misbehave as its faults say, and record each request.

use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use http::Response;
use http::header::RETRY_AFTER;
use serde::Deserialize;
use tokio_util::sync::CancellationToken;

use super::config::{Endpoint, Route};
use super::run::Stage;
use super::scenario::{Behaviour, Fault, FaultKind, Ms, SECOND};
use super::server;
use super::trace::Request;
use crate::client::{Dialer, Wire};

/// The response time of a healthy endpoint.
const RESPONSE_TIME: Ms = 20;

/// The endpoints as one process reaches them.
pub(super) struct Receivers {
    pub(super) stage: Arc<Stage>,
    pub(super) node: usize,
    /// Cancelled when the process ends.
    pub(super) exited: CancellationToken,
}

impl Dialer for Receivers {
    fn dial(self: Arc<Self>, host: &str) -> Option<io::Result<Wire>> {
        let endpoint = Endpoint::index_in(host).unwrap();
        let now = self.stage.now();
        let next_outage = self
            .faults(endpoint)
            .filter(|(_, how)| matches!(how, Behaviour::RefuseConnections | Behaviour::DropPackets))
            .filter(|(fault, _)| now < fault.during.end)
            .map(|(fault, behaviour)| (fault.during.start, behaviour))
            .min_by_key(|(start, _)| *start);

        let reset = self.exited.child_token();
        match next_outage {
            Some((start, Behaviour::DropPackets)) if start <= now => return None,
            Some((start, _)) if start <= now => {
                return Some(Err(io::ErrorKind::ConnectionRefused.into()));
            }
            Some((start, _)) => {
                let outage = self.stage.sleep_until(start);
                let reset = reset.clone();
                tokio::spawn(async move {
                    outage.await;
                    reset.cancel();
                });
            }
            None => {}
        }

        Some(Ok(server::connect(reset, move |_, body| Arc::clone(&self).respond(endpoint, body))))
    }
}

impl Receivers {
    fn faults(&self, of: usize) -> impl Iterator<Item = (&Fault, Behaviour)> {
        self.stage.scenario.faults.iter().filter_map(move |fault| {
            let FaultKind::Receiver { endpoint, only_node, behaviour } = fault.kind else {
                return None;
            };
            let applies = endpoint == of && only_node.is_none_or(|node| node == self.node);
            applies.then_some((fault, behaviour))
        })
    }

    async fn respond(self: Arc<Self>, endpoint: usize, body: Bytes) -> Response<()> {
        let at = self.stage.now();
        let fault = self.faults(endpoint).filter(|(fault, _)| fault.during.contains(&at)).last();
        let behaviour = fault.map(|(_, behaviour)| behaviour);
        let (status, delay) = match behaviour {
            Some(Behaviour::Slow(delay)) => (200, delay),
            Some(Behaviour::Hang) => (200, self.stage.scenario.length),
            Some(Behaviour::RateLimit(_)) => (429, RESPONSE_TIME),
            Some(Behaviour::Unavailable) => (503, RESPONSE_TIME),
            Some(Behaviour::Reject) => (400, RESPONSE_TIME),
            _ => (200, RESPONSE_TIME),
        };

        let request = Request { at, node: self.node, endpoint, status, ..parse(&body) };
        let open = OpenRequest { stage: &self.stage, index: self.stage.trace().requests.len() };
        self.stage.trace().requests.push(request);
        self.stage.sleep_until(at + delay).await;
        self.stage.trace().requests[open.index].has_response = true;

        let mut response = Response::builder().status(status);
        if let Some(Behaviour::RateLimit(wait)) = behaviour {
            response = response.header(RETRY_AFTER, wait / SECOND);
        }
        response.body(()).unwrap()
    }
}

impl fmt::Debug for Receivers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "receivers of node {}", self.node)
    }
}

/// Records the end of a request, with or without a response.
struct OpenRequest<'a> {
    stage: &'a Stage,
    index: usize,
}

impl Drop for OpenRequest<'_> {
    fn drop(&mut self) {
        self.stage.trace().requests[self.index].closed_at = Some(self.stage.now());
    }
}

#[derive(Deserialize)]
struct Webhook {
    #[serde(rename = "groupKey")]
    group_key: String,
    alerts: Vec<WebhookAlert>,
}

#[derive(Deserialize)]
struct WebhookAlert {
    status: String,
    labels: WebhookLabels,
    annotations: WebhookAnnotations,
}

#[derive(Deserialize)]
struct WebhookLabels {
    instance: String,
    wider: Option<String>,
}

#[derive(Deserialize)]
struct WebhookAnnotations {
    tocsin_already_resolved: Option<String>,
}

fn parse(body: &[u8]) -> Request {
    let webhook: Webhook = serde_json::from_slice(body).unwrap();
    let route = Route::index_in(&webhook.group_key).unwrap();
    let mut request = Request { route, ..Request::default() };

    for alert in webhook.alerts {
        let index = alert.labels.wider.unwrap_or(alert.labels.instance).parse().unwrap();
        let list =
            if alert.status == "firing" { &mut request.firing } else { &mut request.resolved };
        list.push(index);
        request.catch_up.extend(alert.annotations.tocsin_already_resolved.map(|_| index));
    }
    request
}
