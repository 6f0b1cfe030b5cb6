//! Posts of alerts that a server has not answered within `try_timeout`. They stay open while other
//! servers are asked, because all servers may be slow.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::{AbortHandle, JoinSet};
use tokio::time::Instant;

use super::Worker;
use super::client::Keep;
use super::copies::{Copied, keep_best, read_whole};
use super::request::Request;
use super::upstream::{ServerLease, Upstream};
use crate::backend::{Backend, Server};
use crate::http::watch::Phase;
use crate::state::clock::us;

/// No such response ends a post while another attempt is open, or after a rejection.
pub(super) const SERVER_ERRORS: [u16; 3] = [502, 503, 504];

/// An attempt whose request was sent whole.
pub(super) struct SlowAttempt {
    pub visit: ServerLease,
    pub upstream: Upstream,
    pub connect_us: u64,
    pub began: Instant,
    /// How much longer the response may take.
    pub limit: Duration,
}

/// Dropping them resets their connections.
#[derive(Default)]
pub(super) struct SlowAttempts {
    tasks: Option<JoinSet<Copied>>,
    /// Each task, with the key of its server.
    servers: Vec<(u64, AbortHandle)>,
    /// The best rejection that [`Self::first_response`] has skipped.
    pub rejection: Option<Box<Copied>>,
}

impl SlowAttempts {
    pub(super) fn add(&mut self, attempt: SlowAttempt, worker: Arc<Worker>, backend: Arc<Backend>) {
        let SlowAttempt { visit, upstream, connect_us, began, limit } = attempt;
        let Upstream { wire, reused } = upstream;
        let key = visit.server().key;

        let task = self.tasks.get_or_insert_default().spawn(async move {
            let registered = worker.lb.threads.registers[worker.id].add();
            let watch = &registered.watch;
            let server = visit.server().clone();
            watch.served_by(server.key);
            watch.enter(Phase::Server, limit);
            wire.set_watch(watch);

            let answer = read_whole(&worker, &backend, &server, wire, watch).await;
            if answer.is_ok() {
                server.note_response();
            }
            Copied { server, reused, connect_us, response_us: us(began.elapsed()), answer }
        });
        self.servers.push((key, task));
    }

    pub(super) fn is_open_at(&self, server: &Server) -> bool {
        self.servers.iter().any(|(key, task)| *key == server.key && !task.is_finished())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.tasks.as_ref().is_none_or(JoinSet::is_empty)
    }

    /// The next rejection or response below 500; `None` once all attempts have ended.
    pub(super) async fn next_response(&mut self) -> Option<Box<Copied>> {
        loop {
            if let Ok(late) = self.tasks.as_mut()?.join_next().await?
                && (late.status() < 500 || late.is_rejection())
            {
                return Some(Box::new(late));
            }
        }
    }

    /// The first response that ends the post; `None` once all attempts have ended.
    pub(super) async fn first_response(&mut self) -> Option<Box<Copied>> {
        loop {
            let late = self.next_response().await?;
            if !late.is_rejection() {
                return Some(late);
            }
            keep_best(&mut self.rejection, Some(late));
        }
    }
}

impl Request<'_> {
    pub(super) async fn pass_on_late(&mut self, response: Copied) -> Keep {
        // The cancelled attempt may have used the watch.
        self.client.watch.served_by(0);
        self.client.watch.reset();

        match self.pass_on_copy(response).await {
            Ok(keep) => keep,
            Err(failure) => self.fail(true, failure).await,
        }
    }
}
