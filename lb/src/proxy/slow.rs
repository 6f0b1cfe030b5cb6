//! Posts of alerts that a server has not answered within `try_timeout`. They stay open while other
//! servers are asked, because all servers may be slow.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::Worker;
use super::client::Keep;
use super::copies::read_whole;
use super::request::Request;
use super::upstream::ServerLease;
use crate::backend::{Backend, Server};
use crate::http::watch::Phase;
use crate::http::wire::Wire;
use crate::state::clock::us;

/// No such response ends a post while another attempt is open.
pub(super) const SERVER_ERRORS: [u16; 4] = [500, 502, 503, 504];

/// An attempt whose request was sent whole.
pub(super) struct SlowAttempt {
    pub visit: ServerLease,
    pub wire: Wire,
    pub began: Instant,
    /// How much longer the response may take.
    pub limit: Duration,
}

/// The response to a [`SlowAttempt`].
pub(super) struct LateResponse {
    server: Arc<Server>,
    took: Duration,
    status: u16,
    header: Bytes,
    body: Vec<u8>,
}

/// Dropping them resets their connections.
#[derive(Default)]
pub(super) struct SlowAttempts {
    tasks: Option<JoinSet<Option<LateResponse>>>,
    /// Each task, with the key of its server.
    servers: Vec<(u64, AbortHandle)>,
}

impl SlowAttempts {
    pub(super) fn add(&mut self, attempt: SlowAttempt, worker: Arc<Worker>, backend: Arc<Backend>) {
        let SlowAttempt { visit, wire, began, limit } = attempt;
        let key = visit.server().key;

        let task = self.tasks.get_or_insert_default().spawn(async move {
            let registered = worker.lb.threads.registers[worker.id].add();
            let watch = &registered.watch;
            let server = visit.server().clone();
            watch.served_by(server.key);
            watch.enter(Phase::Server, limit);
            wire.set_watch(watch);

            let (status, header, body) =
                read_whole(&worker, &backend, &server, wire, watch).await.ok()?;
            Some(LateResponse { server, took: began.elapsed(), status, header, body })
        });
        self.servers.push((key, task));
    }

    pub(super) fn is_open_at(&self, server: &Server) -> bool {
        self.servers.iter().any(|(key, task)| *key == server.key && !task.is_finished())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tasks.as_ref().is_none_or(JoinSet::is_empty)
    }

    /// The first response that is no failure of its server; `None` once all have failed.
    pub(super) async fn first_response(&mut self) -> Option<LateResponse> {
        loop {
            match self.tasks.as_mut()?.join_next().await? {
                Ok(Some(response)) if response.status < 500 => return Some(response),
                _ => {}
            }
        }
    }
}

impl Request<'_> {
    pub(super) async fn pass_on_late(&mut self, response: LateResponse) -> Keep {
        // The cancelled attempt may have used the watch.
        self.client.watch.served_by(0);
        self.client.watch.reset();

        response.server.note_response();
        self.record.server = Some(response.server);
        self.record.response_us = Some(us(response.took));
        self.pass_on(&response.header, response.status, &response.body).await
    }
}
