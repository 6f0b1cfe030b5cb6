//! A post of alerts that no server has taken waits until its deadline. Once a second, the post is
//! offered to every server in service, whatever the server's health. No post waits for another.
//!
//! - A refusal by a server that is down does not end the wait. From other servers, any status but 502
//!   and 503 does; after a rejection, the current round is completed.
//! - The last round is at the deadline. No attempt starts once the sender has left, except for the
//!   first round of a post that is under a second old.
//! - A stop ends the wait. After an upgrade, the old process keeps its posts.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout_at};

use super::body::Reserved;
use super::copies::{Copied, Copies, keep_best};
use super::policy::{Kind, Policy};
use super::request::{Request, TRY_WHILE_STOPPING, Turn};
use super::slow::SlowAttempts;
use crate::backend::failure::Failure;
use crate::backend::{Backend, Server};
use crate::http::watch::Phase;
use crate::state::clock::us;

const ROUND_EVERY: Duration = Duration::from_secs(1);
/// How often a post looks for room on a server that is at its `maxconn`.
const ROOM_POLL_EVERY: Duration = Duration::from_millis(10);
/// The time for a response to the last round, which is at the deadline.
const GRACE: Duration = Duration::from_millis(500);
const WAITING_MAX: u32 = 1_024;

/// The attempts of a waiting post.
#[derive(Default)]
struct Attempts {
    open: Copies,
    /// The keys of the servers whose attempts have ended in this round.
    ended: Vec<u64>,
    best: Option<Box<Copied>>,
}

impl Attempts {
    /// Waits for the end of an attempt; false if none is awaited. Cancel safe.
    async fn collect(&mut self) -> bool {
        let Some(copied) = self.open.next().await else { return false };
        self.record(Box::new(copied));
        true
    }

    fn record(&mut self, copied: Box<Copied>) {
        self.ended.push(copied.server.key);

        // A server that fails its checks may be misconfigured, so its refusal decides nothing.
        let counts = copied.is_accepted() || (copied.has_response() && copied.server.usable());
        if counts && copied.status() < 500 && !copied.is_rejection() {
            self.open.settle();
        }

        if counts && self.best.as_ref().is_none_or(|best| copied.rank() >= best.rank()) {
            self.best = Some(copied);
        }
    }

    /// Whether the server has yet to get the post in this round.
    fn is_due_at(&self, server: &Server, slow: &SlowAttempts) -> bool {
        server.is_in_service()
            && !self.ended.contains(&server.key)
            && !self.open.servers().any(|open| open.key == server.key)
            && !slow.is_open_at(server)
    }

    /// After a rejection, the current round is completed.
    fn is_all_sent(&self, backend: &Backend, slow: &SlowAttempts) -> bool {
        if self.is_rejected() {
            return !backend.usable().any(|server| self.is_due_at(server, slow));
        }
        self.best.as_deref().is_some_and(Copied::is_final)
    }

    fn awaits_healthy_server(&self) -> bool {
        self.open.servers().any(Server::usable)
    }

    fn is_accepted(&self) -> bool {
        self.best.as_deref().is_some_and(Copied::is_accepted)
    }

    fn is_rejected(&self) -> bool {
        self.best.as_deref().is_some_and(Copied::is_rejection)
    }
}

impl Request<'_> {
    /// Whether rounds may follow the first attempts.
    pub(super) fn may_wait(&self, policy: Policy, arrival: Instant) -> bool {
        policy.kind != Kind::Stream
            && !policy.time_left(self.backend, arrival.elapsed()).is_zero()
            && self.client.worker.lb.alerts.waiting.load(Relaxed) < self.waiting_max()
            && !self.is_stopping()
    }

    /// Half of the connections remain for other requests.
    pub(super) fn waiting_max(&self) -> u64 {
        let maxconn = self.client.worker.lb.admission.maxconn.load(Relaxed);
        (maxconn.min(self.frontend.maxconn()) / 2).min(WAITING_MAX).into()
    }

    /// `None` if no server has responded, or if too many posts wait already.
    pub(super) async fn wait_for_server(
        &mut self,
        arrival: Instant,
        slow: &mut SlowAttempts,
    ) -> Option<Turn> {
        let lb = self.client.worker.lb.clone();
        let mut room = Reserved::new(&lb.alerts.waiting, self.waiting_max());
        if !room.take(1) {
            return None;
        }
        self.client.watch.enter(Phase::Free, Duration::ZERO);

        let stop = async {
            lb.process.closed.cancelled().await;
            if lb.process.handed_over.is_cancelled() {
                std::future::pending::<()>().await;
            }
            tokio::time::sleep(TRY_WHILE_STOPPING).await;
        };

        let mut attempts = Attempts::default();
        tokio::select! {
            late = self.rounds(arrival, &mut attempts, slow) => {
                if let Some(late) = late {
                    return Some(Turn::Overtaken(late));
                }
            }
            // A stop waits for no server to return. It waits for healthy servers as for any request.
            () = stop => {
                while !attempts.is_accepted()
                    && attempts.awaits_healthy_server()
                    && attempts.collect().await
                {}
            }
        }

        drop(room);
        let Attempts { open, mut best, .. } = attempts;
        if needs_copies(self.backend) {
            self.detach(open);
        } else {
            drop(open);
        }

        if best.as_ref().is_some_and(|best| best.status() >= 500 || best.is_rejection()) {
            keep_best(&mut best, slow.first_response().await);
            keep_best(&mut best, slow.rejection.take());
        }
        best.map(Turn::Overtaken)
    }

    /// Sends rounds until a server's response is final, the sender leaves or the deadline passes.
    /// Returns early if one of the first attempts succeeds.
    async fn rounds(
        &mut self,
        arrival: Instant,
        attempts: &mut Attempts,
        slow: &mut SlowAttempts,
    ) -> Option<Box<Copied>> {
        let deadline = arrival + self.backend.options.alerts.deadline;
        let end = deadline + GRACE;
        let mut round_at = Instant::now();
        let mut send_at = round_at;

        while !attempts.is_all_sent(&self.client.worker.lb.successor(self.backend), slow) {
            tokio::select! {
                biased;
                Some(late) = slow.next_response() => {
                    if !late.is_rejection() {
                        return Some(late);
                    }
                    attempts.record(late);
                    continue;
                }
                true = attempts.collect() => continue,
                () = sleep_until(send_at) => {}
            }

            let now = Instant::now();
            if now >= end || !self.may_send(arrival) {
                break;
            }
            if now >= round_at {
                if !attempts.is_rejected() {
                    attempts.ended.clear();
                }
                round_at = deadline.min(now + ROUND_EVERY);
            }

            self.record.queue_us = Some(us(now - arrival));
            let lacks_room = self.send_round(attempts, slow);
            if now >= deadline {
                break;
            }
            send_at = if lacks_room { now + ROOM_POLL_EVERY } else { round_at };
        }

        while (needs_copies(self.backend) || !attempts.is_accepted())
            && timeout_at(end, attempts.collect()).await == Ok(true)
        {}
        None
    }

    /// A sender that has left may have posted newer alerts elsewhere. But a sender may also close
    /// only its own side, so a fresh post that was never sent gets one round.
    fn may_send(&mut self, arrival: Instant) -> bool {
        let is_fresh = self.record.queue_us.is_none()
            && self.client.watch.fired().is_none()
            && arrival.elapsed() < ROUND_EVERY;

        is_fresh || !self.is_client_gone(Failure::Empty)
    }

    /// Returns whether only `maxconn` keeps the post from a server.
    fn send_round(&mut self, attempts: &mut Attempts, slow: &SlowAttempts) -> bool {
        let lb = &self.client.worker.lb;
        let backend = lb.successor(self.backend);
        let ignores_maxconn = needs_copies(&backend);
        let mut is_any_full = false;

        for server in &backend.servers {
            if !attempts.is_due_at(server, slow) {
                continue;
            }

            let slot = if ignores_maxconn {
                backend.slot_on(server)
            } else {
                backend.free_slot_on(server, lb.clock.about_now_ms())
            };
            match slot {
                Some(slot) => self.send_copy(&backend, slot, &mut attempts.open),
                None => is_any_full = true,
            }
        }
        is_any_full && !attempts.awaits_healthy_server()
    }
}

fn needs_copies(backend: &Backend) -> bool {
    Policy::alerts(backend).kind == Kind::Copies
}
