//! A post of alerts that no server has taken waits until its deadline. When it has its turn in the
//! backlog, it is offered once a second to every server in service, whatever the server's health.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout_at};

use super::body::Reserved;
use super::copies::{AFTER_FIRST, Copied};
use super::policy::{Kind, Policy};
use super::request::{Request, TRY_WHILE_STOPPING, Turn};
use super::slow::SlowAttempts;
use crate::backend::backlog::Ticket;
use crate::backend::failure::Failure;
use crate::backend::{Backend, Server};
use crate::http::watch::Phase;
use crate::state::clock::us;

const ROUND_EVERY: Duration = Duration::from_secs(1);
/// How often a post looks for room on a server that is at its `maxconn`.
const ROOM_POLL_EVERY: Duration = Duration::from_millis(10);
const LAST_ROUND_BEFORE: Duration = Duration::from_millis(100);
/// How long beyond the deadline a response is awaited. A post's turn may come only at the deadline
/// of the post before it.
const GRACE: Duration = Duration::from_millis(500);
const WAITING_MAX: u32 = 1_024;
/// tokio rounds a shorter sleep up, which would limit the backlog to 1,000 posts a second.
const TIMER_RESOLUTION: Duration = Duration::from_millis(1);

/// When the balancer had the whole request.
#[derive(Clone, Copy)]
pub(super) struct Arrival {
    pub at: Instant,
    pub uptime_ms: u64,
}

/// The attempts of a waiting post.
#[derive(Default)]
struct Attempts {
    open: JoinSet<Copied>,
    /// The servers with an open attempt.
    servers: Vec<Arc<Server>>,
    /// The keys of the servers whose attempts have ended in this round.
    ended: Vec<u64>,
    last_sent_at: Option<Instant>,
    best: Option<Copied>,
}

impl Attempts {
    /// Waits for the end of an attempt; false if none is open. Cancel safe.
    async fn collect(&mut self) -> bool {
        let Some(joined) = self.open.join_next().await else { return false };
        let Ok(copied) = joined else { return true };
        self.servers.retain(|server| server.key != copied.server.key);
        self.ended.push(copied.server.key);

        // A server that fails its checks may be misconfigured, so its refusal decides nothing.
        let counts = copied.is_accepted() || (copied.has_response() && copied.server.usable());
        let rank = |copied: &Copied| (copied.is_final(), copied.rank());
        if counts && self.best.as_ref().is_none_or(|best| rank(&copied) >= rank(best)) {
            self.best = Some(copied);
        }
        true
    }

    fn has_asked(&self, server: &Server) -> bool {
        self.ended.contains(&server.key) || self.servers.iter().any(|open| open.key == server.key)
    }

    fn awaits_healthy_server(&self) -> bool {
        self.servers.iter().any(|server| server.usable())
    }

    fn is_accepted(&self) -> bool {
        self.best.as_ref().is_some_and(Copied::is_accepted)
    }
}

/// Why a post's rounds have ended.
enum End {
    /// The open attempts may still finish until then.
    Until(Instant),
    /// One of the first attempts has succeeded.
    Late(Turn),
}

impl Request<'_> {
    /// Whether rounds may follow the first attempts.
    pub(super) fn may_wait(&self, policy: Policy, arrival: Arrival) -> bool {
        policy.kind != Kind::Stream
            && !policy.time_left(self.backend, arrival.at.elapsed()).is_zero()
            && self.client.worker.lb.alerts.waiting.load(Relaxed) < self.waiting_max()
            && !self.backend.backlog.is_overtaken(arrival.uptime_ms)
            && !self.is_stopping()
    }

    /// Half of the connections remain for other requests.
    fn waiting_max(&self) -> u64 {
        let maxconn = self.client.worker.lb.admission.maxconn.load(Relaxed);
        (maxconn.min(self.frontend.maxconn()) / 2).min(WAITING_MAX).into()
    }

    /// `None` if no server has responded, or if too many posts wait already.
    pub(super) async fn wait_for_server(
        &mut self,
        arrival: Arrival,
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
        let wait = async {
            let ticket = self.backend.backlog.join(arrival.at);
            let end = self.rounds(arrival, &ticket, &mut attempts, slow).await;
            drop((ticket, room));

            match end {
                End::Late(turn) => Some(turn),
                End::Until(end) => {
                    finish(&mut attempts, end).await;
                    None
                }
            }
        };
        let late = tokio::select! {
            late = wait => late,
            () = stop => {
                self.finish_at_stop(arrival, &mut attempts, slow).await;
                None
            }
        };

        attempts.open.abort_all();
        if late.is_some() {
            return late;
        }

        let best = attempts.best?;
        if best.status() >= 500
            && let Some(late) = slow.first_response().await
        {
            return Some(Turn::Overtaken(late));
        }
        self.pass_on_copy(best).await.ok().map(Turn::Answered)
    }

    /// A stop waits for no server to return. It waits for healthy servers as for any request.
    async fn finish_at_stop(
        &mut self,
        arrival: Arrival,
        attempts: &mut Attempts,
        slow: &SlowAttempts,
    ) {
        if attempts.last_sent_at.is_none() && self.may_send(arrival) {
            self.send_round(attempts, slow);
        }

        while !attempts.is_accepted()
            && attempts.awaits_healthy_server()
            && attempts.collect().await
        {}
    }

    async fn rounds(
        &mut self,
        arrival: Arrival,
        ticket: &Ticket<'_>,
        attempts: &mut Attempts,
        slow: &mut SlowAttempts,
    ) -> End {
        let options = &self.backend.options.alerts;
        let deadline = arrival.at + options.deadline;
        let end = deadline + GRACE;
        let mut round_at = Instant::now();
        let mut release_at = None;
        let mut leaves_at = end;
        let mut lacks_room = false;

        loop {
            let round = async {
                reach(if lacks_room { Instant::now() + ROOM_POLL_EVERY } else { round_at }).await;
                ticket.turn().await;
            };

            tokio::select! {
                biased;
                Some(late) = slow.first_response() => return End::Late(Turn::Overtaken(late)),
                true = attempts.collect() => {}
                () = reach(release_at.unwrap_or(end)), if release_at.is_some() => {
                    release_at = None;
                    ticket.leave();
                }
                () = round => {
                    let now = Instant::now();
                    if now >= end || !self.may_send(arrival) {
                        return End::Until(end);
                    }

                    if !lacks_room || now >= round_at {
                        attempts.ended.clear();
                        round_at = next_round(now, deadline);
                    }
                    self.record.queue_us = Some(us(now - arrival.at));
                    lacks_room = self.send_round(attempts, slow);
                    leaves_at = deadline;

                    if !lacks_room && release_at.is_none() {
                        release_at = ticket.plan_release(now, options.deadline);
                    }
                }
                () = reach(leaves_at) => return End::Until(end),
            }

            // If all servers are only slow, newer posts must not wait for this one.
            let sent_at = attempts.last_sent_at.unwrap_or(arrival.at);
            let is_slow = attempts.ended.is_empty()
                && attempts.awaits_healthy_server()
                && sent_at.elapsed() >= options.try_timeout;
            if attempts.is_accepted() || is_slow {
                ticket.pass(sent_at);
            }

            if attempts.best.as_ref().is_some_and(Copied::is_final) {
                let is_done = attempts.is_accepted() && !needs_copies(self.backend);
                return End::Until(if is_done { Instant::now() } else { end });
            }
            if attempts.open.is_empty() && !lacks_room {
                release_at = None;
                ticket.stall();
            }
        }
    }

    /// A sender that has left may have posted newer alerts elsewhere. But a sender may also close
    /// only its own side, so a fresh post that was never sent gets one round.
    fn may_send(&mut self, arrival: Arrival) -> bool {
        let is_fresh = self.record.queue_us.is_none()
            && self.client.watch.fired().is_none()
            && arrival.at.elapsed() < ROUND_EVERY;

        !self.backend.backlog.is_overtaken(arrival.uptime_ms)
            && (is_fresh || !self.is_client_gone(Failure::Empty))
    }

    /// Returns whether only `maxconn` keeps the post from a server.
    fn send_round(&mut self, attempts: &mut Attempts, slow: &SlowAttempts) -> bool {
        let lb = &self.client.worker.lb;
        let backend = lb.successor(self.backend);
        let ignores_maxconn = needs_copies(&backend);
        let mut is_any_full = false;

        for server in &backend.servers {
            if !server.is_in_service() || attempts.has_asked(server) || slow.is_open_at(server) {
                continue;
            }

            if !ignores_maxconn && server.is_full(lb.clock.about_now_ms()) {
                is_any_full = true;
            } else if self.send_copy(&backend, server, &mut attempts.open) {
                attempts.servers.push(Arc::clone(server));
                attempts.last_sent_at = Some(Instant::now());
            }
        }
        is_any_full && !attempts.awaits_healthy_server()
    }
}

fn needs_copies(backend: &Backend) -> bool {
    Policy::alerts(backend).kind == Kind::Copies
}

/// The last round is shortly before the deadline, so that its response precedes the next post.
fn next_round(now: Instant, deadline: Instant) -> Instant {
    let last = deadline - LAST_ROUND_BEFORE;
    let regular = now + ROUND_EVERY;

    if now + LAST_ROUND_BEFORE < last { regular.min(last) } else { regular }
}

/// Lets the open attempts finish. They get only a moment once a server has judged the alerts.
async fn finish(attempts: &mut Attempts, mut end: Instant) {
    loop {
        if attempts.best.as_ref().is_some_and(|best| best.status() < 500) {
            end = end.min(Instant::now() + AFTER_FIRST);
        }
        if timeout_at(end, attempts.collect()).await != Ok(true) {
            return;
        }
    }
}

async fn reach(time: Instant) {
    if time > Instant::now() + TIMER_RESOLUTION {
        sleep_until(time).await;
    }
}
