//! The endpoints of a scenario. They misbehave as its faults say, and record each request.

use std::sync::Arc;
use std::{fmt, io};

use bytes::Bytes;
use http::Response;
use http::header::RETRY_AFTER;
use tokio_util::sync::CancellationToken;

use super::config::Endpoint;
use super::message::{parse_chat, parse_webhook};
use super::run::Stage;
use super::scenario::{Behaviour, Fault, FaultKind, Ms, SECOND, THROTTLE};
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
        let next_downtime = self
            .faults(endpoint)
            .filter(|(_, how)| matches!(how, Behaviour::RefuseConnections | Behaviour::DropPackets))
            .filter(|(fault, _)| now < fault.during.end)
            .map(|(fault, behaviour)| (fault.during.start, behaviour))
            .min_by_key(|(start, _)| *start);

        let reset = self.exited.child_token();
        match next_downtime {
            Some((start, Behaviour::DropPackets)) if start <= now => return None,
            Some((start, _)) if start <= now => {
                return Some(Err(io::ErrorKind::ConnectionRefused.into()));
            }
            Some((start, _)) => {
                let downtime = self.stage.sleep_until(start);
                let reset = reset.clone();
                tokio::spawn(async move {
                    downtime.await;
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

    fn has_accepted(&self, endpoint: usize, since: Ms) -> bool {
        let trace = self.stage.trace();
        let mut recent = trace.requests.iter().rev().take_while(|request| request.at > since);
        recent.any(|request| request.endpoint == endpoint && request.is_accepted())
    }

    async fn respond(self: Arc<Self>, endpoint: usize, body: Bytes) -> Response<()> {
        let at = self.stage.now();
        let config = &self.stage.scenario.config;
        let is_chat = config.endpoints[endpoint].is_chat;
        let message = if is_chat { parse_chat(&body, config) } else { parse_webhook(&body) };

        let fault = self.faults(endpoint).filter(|(fault, _)| fault.during.contains(&at)).last();
        let behaviour = fault.map(|(_, behaviour)| match behaviour {
            Behaviour::Throttle if self.has_accepted(endpoint, at - THROTTLE) => {
                Behaviour::RateLimit(THROTTLE)
            }
            other => other,
        });
        let (status, delay) = match behaviour {
            Some(Behaviour::Slow(delay) | Behaviour::Late(delay)) => (200, delay),
            Some(Behaviour::Hang) => (200, self.stage.scenario.length),
            Some(Behaviour::Stuck) => (503, self.stage.scenario.length),
            Some(Behaviour::RateLimit(_)) => (429, RESPONSE_TIME),
            Some(Behaviour::Unavailable | Behaviour::Maintenance) => (503, RESPONSE_TIME),
            Some(Behaviour::Reject) => (400, RESPONSE_TIME),
            Some(Behaviour::ServerError(status)) => (status, RESPONSE_TIME),
            Some(Behaviour::GatewayTimeout) => (504, RESPONSE_TIME),
            Some(Behaviour::LimitSize { alerts, status }) if message.alerts().count() > alerts => {
                (status, RESPONSE_TIME)
            }
            Some(Behaviour::RejectResolved { status }) if !message.resolved.is_empty() => {
                (status, RESPONSE_TIME)
            }
            _ => (200, RESPONSE_TIME),
        };

        let mut request = Request { at, node: self.node, endpoint, ..message };
        if !matches!(behaviour, Some(Behaviour::Stuck | Behaviour::Late(_))) {
            request.status = status;
        }

        let open = OpenRequest { stage: &self.stage, index: self.stage.trace().requests.len() };
        self.stage.trace().requests.push(request);
        self.stage.sleep_until(at + delay).await;
        self.stage.trace().requests[open.index].has_response = true;
        self.stage.trace().requests[open.index].status = status;

        let mut response = Response::builder().status(status);
        match behaviour {
            Some(Behaviour::RateLimit(wait)) => {
                response = response.header(RETRY_AFTER, wait / SECOND);
            }
            Some(Behaviour::Maintenance) => response = response.header(RETRY_AFTER, 3_600),
            _ => {}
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
