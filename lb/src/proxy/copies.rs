//! A post of alerts to every server at once, for nodes that do not share alerts. The best answer is passed on.
//!
//! Once a server has taken its copy, the other copies get one more second. A server that misses that
//! second still gets its copies, but is not awaited until it has responded to something.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use pingora_core::protocols::http::v1::client::HttpSession as ServerSide;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::Worker;
use super::attempt::{header_failure, read_body};
use super::body::Reserved;
use super::client::Keep;
use super::policy::{Policy, REJECTIONS, UNABLE, connect_limit, pause};
use super::request::{Request, Tries, Turn};
use super::upstream::ServerLease;
use crate::backend::failure::Failure;
use crate::backend::{Backend, Server, Slot};
use crate::http::head::{Framing, Head};
use crate::http::watch::{Phase, Watch};
use crate::http::wire::Wire;
use crate::state::clock::us;

/// How long the other servers may take once one server has judged the alerts.
const AFTER_FIRST: Duration = Duration::from_secs(1);

/// An answer of one server.
pub(super) struct Copied {
    pub server: Arc<Server>,
    pub reused: bool,
    pub connect_us: u64,
    pub response_us: u64,
    pub answer: Result<(u16, Bytes, Vec<u8>), Failure>,
}

impl Copied {
    pub(super) fn has_response(&self) -> bool {
        self.answer.is_ok()
    }

    pub(super) fn is_accepted(&self) -> bool {
        (200..300).contains(&self.status())
    }

    pub(super) fn is_rejection(&self) -> bool {
        REJECTIONS.contains(&self.status())
    }

    /// Whether the server has responded with a status that ends the waiting rounds.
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

    /// How useful the response is to the sender. A 2xx is best, then a 400, which says what is
    /// wrong with the alerts. Any response is better than an error that the balancer makes up.
    pub(super) fn rank(&self) -> (u8, usize) {
        let status = self.status();
        if let Some(position) = REJECTIONS.iter().position(|rejection| *rejection == status) {
            return (3, position);
        }

        let class = match status {
            _ if !self.has_response() => 0,
            _ if !self.is_final() => 1,
            500.. => 2,
            200..=299 => return (6, 0),
            400 => 5,
            _ => 4,
        };
        (class, status.into())
    }
}

/// Replaces `best` if `other` is more useful to the sender.
pub(super) fn keep_best(best: &mut Option<Box<Copied>>, other: Option<Box<Copied>>) {
    if other.as_deref().map(Copied::rank) > best.as_deref().map(Copied::rank) {
        *best = other;
    }
}

/// The open copies of a post. Dropping them resets their connections.
#[derive(Default)]
pub(super) struct Copies {
    tasks: JoinSet<Copied>,
    open: Vec<OpenCopy>,
    /// When the copies time out, once a server has judged the alerts.
    until: Option<Instant>,
}

struct OpenCopy {
    server: Arc<Server>,
    /// The sender waits for this copy even if another server has judged the alerts.
    is_awaited: bool,
}

impl Copies {
    pub(super) fn servers(&self) -> impl Iterator<Item = &Server> {
        self.open.iter().map(|copy| &*copy.server)
    }

    /// A server has judged the alerts, so the open copies get [`AFTER_FIRST`].
    pub(super) fn settle(&mut self) {
        self.until.get_or_insert_with(|| Instant::now() + AFTER_FIRST);
    }

    /// Waits for the end of a copy; `None` if none is awaited any more. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Copied> {
        let joined = match self.until {
            None => Ok(self.tasks.join_next().await),
            Some(_) if !self.open.iter().any(|copy| copy.is_awaited) => return None,
            Some(until) => timeout_at(until, self.tasks.join_next()).await,
        };

        let Ok(joined) = joined else {
            self.open.drain(..).for_each(|copy| copy.server.note_timeout());
            self.tasks.abort_all();
            return None;
        };

        let copied = joined?.ok()?;
        self.open.retain(|copy| copy.server.key != copied.server.key);
        Some(copied)
    }
}

impl Request<'_> {
    /// Sends the post to every server that is up, and passes on the best answer. If none was connected to, a further turn may follow: they may
    /// have been started again a moment ago.
    pub(super) async fn ask_all(&mut self, policy: Policy, tries: &mut Tries) -> Turn {
        self.client.watch.enter(Phase::Free, Duration::ZERO);
        self.record.copies.clear();
        let backend = self.backend;
        let mut copies = Copies::default();
        let mut send = |server: &&Arc<Server>| {
            backend.slot_on(server).map(|slot| self.send_copy(backend, slot, &mut copies)).is_some()
        };
        let wanted = |s: &&Arc<Server>| s.weight() > 0 && !s.options.backup;
        let mut asked: Vec<_> = backend.usable().filter(wanted).filter(&mut send).collect();
        if asked.is_empty() {
            asked = backend.preferred().filter(send).collect();
        }
        let Gathered { best, sent } = gather(&mut copies, &mut self.record.copies).await;
        for server in &asked {
            let answer = self.record.copies.iter().find(|(name, ..)| name == server.name());
            let shard = server.counters.shard(self.client.worker.id);
            shard.count_copy(answer.map(|(_, status, _)| *status));
        }
        self.detach(copies);
        let Some(best) = best else { return Turn::NO_SERVER };
        self.record.queue_us = Some(0);

        if best.is_rejection() {
            tries.servers.extend(asked.iter().map(|server| server.id));
            tries.rejection = Some(best);
            return Turn::Failed(Failure::Rejected, None);
        }
        if best.has_response() && !best.is_final() && self.may_wait(policy, tries.arrival) {
            return Turn::Failed(Failure::RetryStatus, None);
        }

        let failure = match self.pass_on_copy(*best).await {
            Ok(keep) => return Turn::Answered(keep),
            Err(failure) => failure,
        };
        let pause = pause(backend);
        let again = !sent
            && self.record.retries < backend.options.retries
            && pause < policy.time_left(backend, tries.arrival.elapsed());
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

    /// Begins to send one copy.
    pub(super) fn send_copy(&self, backend: &Arc<Backend>, slot: Slot, copies: &mut Copies) {
        let server = Arc::clone(&slot.server);
        let length = self.body_bytes();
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
        let is_awaited = !server.is_unresponsive();
        copies.open.push(OpenCopy { server, is_awaited });
        copies.tasks.spawn(async move {
            // A pooled connection may need a second attempt, which must precede the response.
            copy(&worker, &backend, &visit, &head, &pieces, is_awaited).await
        });
    }

    /// Gives the copies that are not awaited the rest of their time. They count as a waiting post,
    /// and are reset at once if there is no room for one.
    pub(super) fn detach(&self, mut copies: Copies) {
        if copies.open.is_empty() || copies.until.is_none() {
            return;
        }

        let lb = Arc::clone(&self.client.worker.lb);
        let waiting_max = self.waiting_max();
        let memory_max = self.backend.options.alerts.memory;
        let bytes = self.body_bytes();
        copies.open.iter_mut().for_each(|copy| copy.is_awaited = true);

        tokio::spawn(async move {
            let mut room = Reserved::new(&lb.alerts.waiting, waiting_max);
            let mut memory = Reserved::new(&lb.alerts.kept_bytes, memory_max);
            if room.take(1) && memory.take(bytes) {
                while copies.next().await.is_some() {}
            }
        });
    }

    /// Passes an answer on to the client.
    async fn pass_on(&mut self, answer: &Bytes, status: u16, body: &[u8]) -> Keep {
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
    best: Option<Box<Copied>>,
    /// Whether any server was connected to, and may have the post.
    sent: bool,
}

/// Waits for the responses to all awaited copies.
async fn gather(copies: &mut Copies, log: &mut Vec<(String, u16, u64)>) -> Gathered {
    let mut all = Gathered::default();
    while let Some(copied) = copies.next().await {
        let took_us = copied.connect_us + copied.response_us;
        log.push((copied.server.name().to_owned(), copied.status(), took_us));
        if copied.is_accepted() || copied.status() == 400 {
            copies.settle();
        }
        all.sent |= !matches!(&copied.answer, Err(failure) if failure.is_connect());
        keep_best(&mut all.best, Some(Box::new(copied)));
    }
    all
}

/// Sends one copy and reads the whole answer.
async fn copy(
    worker: &Worker,
    backend: &Backend,
    visit: &ServerLease,
    head: &[u8],
    pieces: &[Bytes],
    may_reuse: bool,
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
    for reuse in [may_reuse, false] {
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
    match answer {
        Ok(_) => copied.server.note_response(),
        Err(Failure::Timeout | Failure::ConnectTimeout) => copied.server.note_timeout(),
        Err(_) => {}
    }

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
    let body = read_body(&mut session).await?;
    let mut read = Head::default();
    read.read_response(&answer).map_err(|_| Failure::Junk)?;
    if read.keep_alive && (read.chunked || read.content_length.is_some()) {
        worker.give_back(backend, server, wire, Some(session)).await;
    }
    Ok((status, answer, body))
}
