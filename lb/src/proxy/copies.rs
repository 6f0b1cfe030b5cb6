//! A post of alerts to every server at once, for nodes that do not share alerts. The best answer is passed on.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pingora_core::protocols::http::v1::client::HttpSession as ServerSide;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::Worker;
use super::attempt::header_failure;
use super::client::Keep;
use super::policy::{Policy, UNABLE, connect_limit, pause};
use super::request::{Request, Turn};
use super::rounds::Arrival;
use super::upstream::ServerLease;
use crate::backend::failure::Failure;
use crate::backend::{Backend, Server};
use crate::http::head::{Framing, Head};
use crate::http::watch::{Phase, Watch};
use crate::http::wire::Wire;
use crate::state::clock::us;

/// How long the others may take once one has accepted.
pub(super) const AFTER_FIRST: Duration = Duration::from_secs(1);
/// Bytes of an answer that are kept.
const ANSWER_MAX: usize = 1 << 20;

/// An answer of one server.
pub(super) struct Copied {
    pub server: Arc<Server>,
    reused: bool,
    connect_us: u64,
    response_us: u64,
    answer: Result<(u16, Bytes, Vec<u8>), Failure>,
}

impl Copied {
    pub(super) fn has_response(&self) -> bool {
        self.answer.is_ok()
    }

    pub(super) fn is_accepted(&self) -> bool {
        (200..300).contains(&self.status())
    }

    /// Whether the server has responded with a status that is not retried.
    pub(super) fn is_final(&self) -> bool {
        self.has_response() && !UNABLE.contains(&self.status())
    }

    pub(super) fn status(&self) -> u16 {
        match &self.answer {
            Ok((status, ..)) => *status,
            Err(Failure::Timeout | Failure::ConnectTimeout) => 504,
            Err(_) => 502,
        }
    }

    /// The first 2xx is best, then a 400, which says what is wrong with the alerts, then the highest status.
    pub(super) fn rank(&self) -> (u8, u16) {
        match self.status() {
            200..=299 => (2, 0),
            400 => (1, 0),
            status => (0, status),
        }
    }
}

impl Request<'_> {
    /// Sends the post to every server that is up, and passes on the best answer. If none was connected to, a further turn may follow: they may
    /// have been started again a moment ago.
    pub(super) async fn ask_all(&mut self, policy: Policy, arrival: Arrival) -> Turn {
        self.client.watch.enter(Phase::Free, Duration::ZERO);
        self.record.copies.clear();
        let backend = self.backend;
        let mut copies = JoinSet::new();
        let mut send = |server: &&Arc<Server>| self.send_copy(backend, server, &mut copies);
        let wanted = |s: &&Arc<Server>| s.weight() > 0 && !s.options.backup;
        let mut asked: Vec<_> = backend.usable().filter(wanted).filter(&mut send).collect();
        if asked.is_empty() {
            asked = backend.preferred().filter(send).collect();
        }
        let Gathered { best, sent, is_final } = gather(&mut copies, &mut self.record.copies).await;
        for server in asked {
            let answer = self.record.copies.iter().find(|(name, ..)| name == server.name());
            let shard = server.counters.shard(self.client.worker.id);
            shard.count_copy(answer.map(|(_, status, _)| *status));
        }
        // What is still on its way is closed.
        copies.abort_all();
        let Some(best) = best else { return Turn::NO_SERVER };
        self.record.queue_us = Some(0);

        if best.has_response() && !is_final && self.may_wait(policy, arrival) {
            return Turn::Failed(Failure::RetryStatus, None);
        }

        let failure = match self.pass_on_copy(best).await {
            Ok(keep) => return Turn::Answered(keep),
            Err(failure) if is_final => return Turn::Answered(self.fail(true, failure).await),
            Err(failure) => failure,
        };
        let pause = pause(backend);
        let again = !sent
            && self.record.retries < backend.options.retries
            && pause < policy.time_left(backend, arrival.at.elapsed());
        self.record.retries += u32::from(again);
        Turn::Failed(failure, again.then_some(pause))
    }

    /// Passes a copy's response on to the client, if there is one.
    pub(super) async fn pass_on_copy(&mut self, copied: Copied) -> Result<Keep, Failure> {
        self.record.server = Some(copied.server);
        self.record.connect_us = Some(copied.connect_us);
        self.record.reused = copied.reused;

        let (status, header, body) = copied.answer?;
        self.record.response_us = Some(copied.response_us);
        Ok(self.pass_on(&header, status, &body).await)
    }

    /// Begins to send one copy, if the server has a place for it.
    pub(super) fn send_copy(
        &self,
        backend: &Arc<Backend>,
        server: &Arc<Server>,
        copies: &mut JoinSet<Copied>,
    ) -> bool {
        let Some(slot) = backend.slot_on(server) else { return false };
        let length = self.body.iter().map(|piece| piece.len() as u64).sum();
        let target = server.target();
        let mut head = Vec::with_capacity(1024);
        self.client.head.forward(&self.raw, &self.forward(&target.text, Some(length)), &mut head);
        let worker = self.client.worker.clone();
        let visit = ServerLease::begin(slot, &worker);
        for counters in [&*backend.counters, &server.counters] {
            counters.shard(worker.id).chosen.add(1);
        }
        let backend = backend.clone();
        let pieces = self.body.clone();
        copies.spawn(async move { copy(&worker, &backend, &visit, &head, &pieces).await });
        true
    }

    /// Passes an answer on to the client.
    pub(super) async fn pass_on(&mut self, answer: &Bytes, status: u16, body: &[u8]) -> Keep {
        self.record.status = status;
        let client = &mut *self.client;
        let keep = client.keeps_open();
        let framing = match status {
            204 | 304 => Framing::Nothing,
            _ => Framing::Length(body.len() as u64),
        };
        let mut out = std::mem::take(&mut client.back);
        out.clear();
        if client.answer.read_response(answer).is_ok() {
            let via = self.frontend.options.via.as_str();
            client.answer.answer(
                answer,
                framing,
                client.head.connection_field(keep),
                via,
                &mut out,
            );
        }
        client.watch.enter(Phase::Client, self.frontend.options.timeouts.client);
        let sent = client.wire.send(&out, &[body]).await.is_ok();
        client.back = out;
        if sent && keep { Keep::Open } else { Keep::Close }
    }
}

#[derive(Default)]
struct Gathered {
    best: Option<Copied>,
    /// Whether any server was connected to, and may have the post.
    sent: bool,
    /// Whether any response is final.
    is_final: bool,
}

/// Waits for all responses, or for those that come within a second of the first success.
async fn gather(copies: &mut JoinSet<Copied>, log: &mut Vec<(String, u16, u64)>) -> Gathered {
    let mut all = Gathered::default();
    let mut until = None;
    loop {
        let next = async {
            match until {
                Some(until) => tokio::time::timeout_at(until, copies.join_next()).await.ok(),
                None => Some(copies.join_next().await),
            }
        };
        let Some(Some(copied)) = next.await else { return all };
        let Ok(copied) = copied else { continue };
        let took_us = copied.connect_us + copied.response_us;
        log.push((copied.server.name().to_owned(), copied.status(), took_us));
        if copied.is_accepted() && until.is_none() {
            until = Some(Instant::now() + AFTER_FIRST);
        }
        all.is_final |= copied.is_final();
        all.sent |= !matches!(&copied.answer, Err(failure) if failure.is_connect());
        if all.best.as_ref().is_none_or(|best| copied.rank() > best.rank()) {
            all.best = Some(copied);
        }
    }
}

/// Sends one copy and reads the whole answer.
async fn copy(
    worker: &Worker,
    backend: &Backend,
    visit: &ServerLease,
    head: &[u8],
    pieces: &[Bytes],
) -> Copied {
    let server = visit.server().clone();
    let registered = worker.lb.threads.registers[worker.id].add();
    let watch = &registered.watch;
    let mut copied = Copied {
        server,
        reused: false,
        connect_us: 0,
        response_us: 0,
        answer: Err(Failure::Empty),
    };
    let began = Instant::now();
    for reuse in [true, false] {
        copied.answer = exchange(worker, backend, watch, reuse, head, pieces, &mut copied).await;
        // A pooled connection may have been closed in this instant: that is no failure of the server. One that is closed
        // later has been used, and the sender may have gone: a body repeated then could undo a newer resolve.
        let stale = copied.reused && matches!(copied.answer, Err(Failure::Empty));
        if !stale || began.elapsed() > AFTER_FIRST {
            break;
        }
    }
    let answer = copied.answer.as_ref().map(|(status, ..)| *status).map_err(|failure| *failure);
    worker.observe_answer(backend, &copied.server, answer, copied.reused);
    let rows = [&*backend.counters, &copied.server.counters];
    if let Err(failure) = &copied.answer {
        for shard in rows.map(|c| c.shard(worker.id)) {
            match failure.is_connect() {
                true => shard.connection_errors.add(1),
                false => shard.response_errors.add(1),
            }
        }
    }
    copied
}

async fn exchange(
    worker: &Worker,
    backend: &Backend,
    watch: &Arc<Watch>,
    reuse: bool,
    head: &[u8],
    pieces: &[Bytes],
    copied: &mut Copied,
) -> Result<(u16, Bytes, Vec<u8>), Failure> {
    // The kernel's own retries would find a returning host only after seconds.
    let longest = if copied.server.usable() { Duration::MAX } else { backend.options.connect_try };
    let limit = || connect_limit(backend, true, 0).min(longest);
    let (upstream, spent) = worker.open(backend, &copied.server, watch, reuse, limit).await?;
    copied.reused = upstream.reused;
    copied.connect_us = us(spent);
    let began = Instant::now();
    let options = &backend.options;
    watch.enter(Phase::Server, options.alerts.deadline.min(options.timeouts.server));
    upstream.wire.reset_unless_answered();
    // A server that answers early may cut what is sent; then its answer counts.
    let _ = upstream.wire.send(head, pieces).await;

    let response = read_whole(worker, backend, &copied.server, upstream.wire, watch).await;
    copied.response_us = us(began.elapsed());
    response
}

/// Reads the status, header and body of a response, and returns the connection to the pool.
pub(super) async fn read_whole(
    worker: &Worker,
    backend: &Backend,
    server: &Arc<Server>,
    wire: Wire,
    watch: &Watch,
) -> Result<(u16, Bytes, Vec<u8>), Failure> {
    let mut session = ServerSide::new(Box::new(wire.clone()));
    let failed = |error: &pingora_core::BError| header_failure(Some(error), watch, wire.has_read());
    let status = loop {
        session.read_response().await.map_err(|e| failed(&e))?;
        match session.resp_header().map_or(0, |h| h.status.as_u16()) {
            101 => return Err(Failure::Junk),
            100..=199 => {}
            status => break status,
        }
    };
    let answer = session.get_headers_raw_bytes();
    let mut body = Vec::new();
    while let Some(piece) = session.read_body_ref().await.map_err(|_| Failure::Cut)? {
        body.extend_from_slice(piece);
        if body.len() > ANSWER_MAX {
            return Err(Failure::Junk);
        }
    }
    let mut read = Head::default();
    read.read_response(&answer).map_err(|_| Failure::Junk)?;
    if read.keep_alive && (read.chunked || read.content_length.is_some()) {
        worker.give_back(backend, server, wire, Some(session)).await;
    }
    Ok((status, answer, body))
}
