//! A request from its header to its log line. One loop serves all: it chooses a server, connects and attempts, until a server has
//! answered, the tries are spent or the time is up.

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::attempt::{Plan, Progress};
use super::body::{Pieces, Reserved, Rest};
use super::client::{Arrived, Client, Keep};
use super::copies::{Copied, keep_best};
use super::policy::{Kind, Policy, REJECTIONS, UNABLE, pause, unasked};
use super::record::Record;
use super::slow::{SERVER_ERRORS, SlowAttempt, SlowAttempts};
use super::upstream::{ServerLease, Upstream};
use crate::backend::failure::{self, Failure};
use crate::backend::{Backend, ServerChoice};
use crate::http::head::{Refusal, is_alert_post};
use crate::http::users::Users;
use crate::http::watch::{Fired, Phase};
use crate::state::clock::us;
use crate::state::proxies::Frontend;

/// Bytes of a streamed request that are kept so that it can be sent again.
const KEPT_MAX: u64 = 64 << 10;
/// A post of alerts must get past several frozen servers before a stop cuts it.
pub(super) const TRY_WHILE_STOPPING: Duration = Duration::from_millis(500);

/// A request while it is served.
pub(super) struct Request<'c> {
    pub client: &'c mut Client,
    /// The header as it came; empty where it could not be read. `client.head` has its fields.
    pub raw: Bytes,
    /// What was read of the body.
    pub body: Vec<Bytes>,
    /// What is still to come of it.
    pub rest: Rest,
    pub frontend: &'c Frontend,
    pub backend: &'c Arc<Backend>,
    pub record: Record,
    /// Whether the client was sent `100 Continue`.
    pub continued: bool,
    pub is_alert_post: bool,
    /// Why its header is refused, if it is.
    judged: Result<(), Refusal>,
}

/// How one turn of the loop ended.
pub(super) enum Turn {
    /// The client has its answer.
    Answered(Keep),
    /// No server has answered. A further turn may follow after the pause, if there is one.
    Failed(Failure, Option<Duration>),
    /// No server has a slot: the status for the client, and the letters for the log.
    Unplaced(u16, [u8; 2]),
    /// The client is to get this response to another attempt.
    Overtaken(Box<Copied>),
}

impl Turn {
    pub(super) const NO_SERVER: Self = Self::Unplaced(503, *b"SC");

    /// Whether no server has taken the request, and no other server can be tried at once.
    fn lacks_server(&self) -> bool {
        match self {
            Self::Failed(failure, pause) => !failure.is_clients() && *pause != Some(Duration::ZERO),
            Self::Unplaced(_, term) => term == b"SC",
            Self::Answered(_) | Self::Overtaken(_) => false,
        }
    }
}

/// What the turns so far leave for the next.
pub(super) struct Tries {
    /// When the balancer had the whole request.
    pub arrival: Instant,
    /// Servers that were asked.
    pub servers: Vec<u32>,
    /// The best rejection so far, which the client gets unless another server takes the post.
    pub rejection: Option<Box<Copied>>,
    /// The only server that may be asked.
    bound: Option<u32>,
    /// Whether an idle connection will do.
    reuse: bool,
    /// The first server that has closed the connection instead of responding.
    lost_at: Option<u32>,
    /// The last attempt, if its server may still respond.
    slow: Option<SlowAttempt>,
}

impl<'c> Request<'c> {
    /// A request whose header was read.
    pub(super) fn new(client: &'c mut Client, frontend: &'c Frontend, arrived: Arrived) -> Self {
        let mut request = Request::unread(client, frontend, arrived.first_byte);
        request.record.header_us = Some(us(arrived.first_byte.elapsed()));
        request.raw = arrived.raw;
        request.rest = arrived.rest;
        request.judged = arrived.judged;
        request
    }

    /// One whose header did not come, or cannot be read.
    pub(super) fn unread(
        client: &'c mut Client,
        frontend: &'c Frontend,
        first_byte: Instant,
    ) -> Self {
        Request {
            client,
            frontend,
            backend: &frontend.backend,
            raw: Bytes::new(),
            body: Vec::new(),
            rest: Rest::default(),
            record: Record::new(first_byte),
            continued: false,
            is_alert_post: false,
            judged: Ok(()),
        }
    }

    /// Answers the request.
    pub(super) async fn serve(&mut self) -> Keep {
        self.client.watch.enter(Phase::Free, Duration::ZERO);
        // It may have come in the instant in which the wait for it was ended.
        self.client.watch.reset();
        if let Some(keep) = self.refused().await {
            return keep;
        }
        let (id, backend) = (self.client.worker.id, self.backend);
        self.record.reached = true;
        backend.counters.begin(id);
        backend.counters.shard(id).requests.add(1);

        let head = &self.client.head;
        self.is_alert_post = is_alert_post(head.method(&self.raw), head.target(&self.raw));
        let keep = match self.is_alert_post {
            true => self.alerts().await,
            false => self.stream().await,
        };
        self.client.watch.served_by(0);
        backend.counters.end(id, self.client.worker.lb.clock.about_now_ms());
        keep
    }

    /// Answers a request that no server is to see.
    async fn refused(&mut self) -> Option<Keep> {
        let frontend = self.frontend;
        let limits = &frontend.options.limits;
        let shard = frontend.counters.shard(self.client.worker.id);
        shard.requests.add(1);
        if let Err(refusal) = self.judged {
            shard.request_errors.add(1);
            self.client.capture(self.raw.to_vec());
            let (status, text) = refusal.answer();
            return Some(self.deny(status, text).await);
        }
        if !frontend.admits(self.client.origin.address) {
            shard.denied_requests.add(1);
            return Some(self.deny(403, "access from this IP address is not allowed").await);
        }
        if let Some(users) = &frontend.users {
            let given = self.client.head.values(&self.raw, "authorization").next();
            let Some(user) = users.who(given).await else {
                shard.denied_requests.add(1);
                return Some(self.challenge(users).await);
            };
            self.record.user = Some(user.to_owned());
        }
        let most = limits.requests_per_connection;
        if self.client.is_last || (most != 0 && self.client.served >= most) {
            self.client.head.keep_alive = false;
        }
        if self.client.head.content_length.is_some_and(|n| n > limits.body_bytes) {
            shard.denied_requests.add(1);
            self.warn_too_large();
            return Some(self.deny(413, "request body too large").await);
        }
        None
    }

    /// Asks the client to authenticate.
    async fn challenge(&mut self, users: &Users) -> Keep {
        self.record.term = *b"PR";
        let keep = self.rest.is_done();
        let field = format!("WWW-Authenticate: {}\r\n", users.challenge());
        self.answer(401, "unauthorized", keep, &field).await
    }

    /// Says that alerts, perhaps, were refused.
    fn warn_too_large(&self) {
        let client = &self.client.origin.ip;
        tracing::warn!(%client, "rejected a request body that exceeds limits.body_bytes");
    }

    /// Serves a post of alerts: the body is read first, then sent to one server after the other while the sender waits. After the sender has
    /// gone nothing is repeated: a body repeated then could undo a newer resolve.
    async fn alerts(&mut self) -> Keep {
        let lb = self.client.worker.lb.clone();
        self.client.origin.posts_alerts.store(true, Relaxed);
        self.client.watch.set_posts_alerts();
        lb.alerts.last_ms.store(lb.clock.about_now_ms(), Relaxed);
        if self.client.origin.tls {
            lb.admission.handshakes.note_post(self.client.origin.address);
        }

        let mut memory = Reserved::new(&lb.alerts.kept_bytes, self.backend.options.alerts.memory);
        let read = self.read_body(|n| memory.take(n)).await;
        if lb.clock.has_just_woken(lb.clock.now_ms()) && self.is_client_gone(Failure::Empty) {
            // It may have said something newer elsewhere since, which this would undo.
            return self.fail(false, Failure::Client).await;
        }

        match read {
            Ok(true) => self.ask(Policy::alerts(self.backend)).await,
            // Memory is short, so this post cannot wait or be sent again.
            Ok(false) => self.ask(Policy::stream(false)).await,
            Err(failure) => {
                let shard = self.backend.counters.shard(self.client.worker.id);
                shard.client_aborts.add(1);
                self.fail(false, failure).await
            }
        }
    }

    /// Serves any other request. Its body is kept only where the configuration asks for repeats that need it.
    async fn stream(&mut self) -> Keep {
        let method = self.client.head.method(&self.raw);
        let keeps =
            self.backend.options.retry_on.keeps_requests() && failure::is_idempotent(method);
        let mut replayable = self.rest.is_done();
        if keeps && !replayable {
            let mut left = KEPT_MAX;
            let take = |n| left.checked_sub(n).map(|rest| left = rest).is_some();
            replayable = match self.read_body(take).await {
                Ok(is_whole) => is_whole,
                Err(failure) => return self.fail(false, failure).await,
            };
        }
        self.ask(Policy::stream(replayable)).await
    }

    /// Reads the body as long as `reserve` finds room for it. Says whether that is all.
    async fn read_body(&mut self, mut reserve: impl FnMut(u64) -> bool) -> Result<bool, Failure> {
        let options = &self.frontend.options;
        let (wire, watch) = (&self.client.wire, &self.client.watch);
        watch.enter(Phase::Body, options.timeouts.client);
        if self.client.head.expects_continue && self.client.head.is_11 && !self.rest.is_done() {
            let go_on = wire.send::<&[u8]>(b"HTTP/1.1 100 Continue\r\n\r\n", &[]).await;
            go_on.map_err(|_| Failure::Client)?;
            self.continued = true;
        }
        let mut pieces = Pieces::default();
        let mut size = 0;
        let read = loop {
            let piece = match self.rest.next(watch).await {
                Ok(Some(piece)) => piece,
                Ok(None) => break Ok(true),
                Err(failure) => break Err(failure),
            };
            let n = piece.len() as u64;
            size += n;
            pieces.push(piece);
            if size > options.limits.body_bytes {
                self.warn_too_large();
                break Err(Failure::TooLarge);
            }
            // Room is taken by what has come, not by what is announced: else a few who announce much and send nothing would leave
            // none for others.
            if !reserve(n) {
                break Ok(false);
            }
        };
        self.body = pieces.into_vec();
        read
    }

    /// Asks servers by these rules until one has answered.
    async fn ask(&mut self, mut policy: Policy) -> Keep {
        let arrival = Instant::now();
        let reuse = policy.may_reuse(self.client.head.method(&self.raw));
        let mut tries = Tries {
            arrival,
            servers: Vec::new(),
            rejection: None,
            bound: None,
            reuse,
            lost_at: None,
            slow: None,
        };
        let mut slow = SlowAttempts::default();

        loop {
            let mut turn = match policy.kind {
                Kind::Copies => self.ask_all(policy, &mut tries).await,
                Kind::Stream | Kind::Alerts => self.race(policy, &mut tries, &mut slow).await,
            };
            if let Some(attempt) = tries.slow.take() {
                slow.add(attempt, self.client.worker.clone(), self.backend.clone());
            }

            keep_best(&mut tries.rejection, slow.rejection.take());
            if tries.rejection.is_some() {
                // After copies, only the backups remain. They too are asked one at a time.
                policy.kind = Kind::Alerts;
                if let Turn::Failed(failure, pause) = &mut turn {
                    let goes_on = self.prepare_next_server(policy, &mut tries, *failure);
                    *pause = goes_on.then_some(Duration::ZERO);
                }
            } else if turn.lacks_server() && self.may_wait(policy, arrival) {
                let failure = match turn {
                    Turn::Failed(Failure::RetryStatus, _) => Turn::NO_SERVER,
                    Turn::Failed(failure, _) => Turn::Failed(failure, None),
                    other => other,
                };
                turn = Box::pin(self.wait_for_server(arrival, &mut slow)).await.unwrap_or(failure);
            }

            if matches!(turn, Turn::Failed(_, None) | Turn::Unplaced(..)) {
                self.client.watch.enter(Phase::Free, Duration::ZERO);
                // A client that has closed its side may still read the response.
                let late = slow.first_response().await;
                keep_best(&mut tries.rejection, slow.rejection.take());
                turn = late.or(tries.rejection.take()).map_or(turn, Turn::Overtaken);
            }

            let (failure, pause) = match turn {
                Turn::Answered(keep) => return keep,
                Turn::Overtaken(response) => return self.pass_on_late(*response).await,
                Turn::Unplaced(status, term) => {
                    return self.refuse(policy.replayable, status, term).await;
                }
                Turn::Failed(failure, pause) => (failure, pause),
            };
            let Some(pause) = pause else {
                // A body in disorder counts as done, but what follows it is no request.
                let whole = policy.replayable || (self.rest.is_done() && !failure.is_clients());
                return self.fail(whole, failure).await;
            };
            if !pause.is_zero() {
                let left = policy.time_left(self.backend, tries.arrival.elapsed());
                tokio::time::sleep(pause.min(left)).await;
                if self.is_client_gone(failure) {
                    return self.fail(true, Failure::Client).await;
                }
            }
        }
    }

    /// Directs a rejected post to a server that has not had the post. Returns false if there is no
    /// such server, the deadline has passed or the sender has left.
    fn prepare_next_server(&mut self, policy: Policy, tries: &mut Tries, failure: Failure) -> bool {
        let backend = self.backend;
        let next = unasked(backend, &tries.servers).min_by_key(|server| server.options.backup);
        let Some((id, is_backup)) = next.map(|server| (server.id, server.options.backup)) else {
            return false;
        };

        // The balancing algorithm does not choose a backup while a regular server is up.
        if is_backup {
            tries.bound = Some(id);
            tries.reuse = false;
            tries.servers.push(id);
        }

        !policy.time_left(backend, tries.arrival.elapsed()).is_zero()
            && !self.is_client_gone(failure)
    }

    /// Makes one more attempt, which a response to a slow one cancels.
    async fn race(&mut self, policy: Policy, tries: &mut Tries, slow: &mut SlowAttempts) -> Turn {
        let progress = Progress::default();
        let has_rivals = !slow.is_empty() || tries.rejection.is_some();
        let mut attempt = pin!(self.ask_one(policy, tries, &progress, has_rivals));

        let late = tokio::select! {
            biased;
            Some(late) = slow.first_response() => late,
            turn = &mut attempt => return turn,
        };
        if progress.is_responding.load(Relaxed) { attempt.await } else { Turn::Overtaken(late) }
    }

    /// Chooses a server, connects, attempts. `has_rivals`: another attempt may end better.
    async fn ask_one(
        &mut self,
        policy: Policy,
        tries: &mut Tries,
        progress: &Progress,
        has_rivals: bool,
    ) -> Turn {
        let backend = self.backend;
        let avoided = policy.avoided(backend, &tries.servers);
        let (mut visit, others) = match self.place(&avoided, tries.bound).await {
            Ok(place) => place,
            Err((status, term)) => return Turn::Unplaced(status, term),
        };
        let limit = || {
            let left = policy.time_left(backend, tries.arrival.elapsed());
            policy.connect_limit(backend, others, avoided.len(), left)
        };
        let upstream = self.connect(&visit, tries.reuse, limit).await;
        let reused = upstream.as_ref().is_ok_and(|upstream| upstream.reused);
        let connected = Instant::now();
        let attempted = match &upstream {
            Ok(upstream) => {
                let left = policy.time_left(backend, connected - tries.arrival);
                let limit = policy.answer_limit(backend, others, avoided.len(), left);
                let is_hurried = policy.kind == Kind::Alerts && others && self.is_stopping();
                let limit = if is_hurried { limit.min(TRY_WHILE_STOPPING) } else { limit };
                let method = self.client.head.method(&self.raw);
                let repeated = policy.repeated(backend, method, self.record.retries, left);
                let repeated = match repeated {
                    _ if has_rivals => &SERVER_ERRORS[..],
                    [] if self.may_wait(policy, tries.arrival) => &UNABLE,
                    _ => repeated,
                };
                let length = policy.length(self.body_bytes());
                let rejections = if policy.kind == Kind::Alerts { &REJECTIONS[..] } else { &[] };
                let plan = Plan { began: connected, length, limit, repeated, rejections, progress };
                self.attempt(&mut visit, upstream, plan).await
            }
            Err(failure) => Err(*failure),
        };
        let (server, is_alerts) = (visit.server(), policy.kind == Kind::Alerts);
        let failure = match attempted {
            Ok(keep) => {
                if is_alerts {
                    server.note_response();
                }
                return Turn::Answered(keep);
            }
            Err(failure) => failure,
        };
        let is_late = matches!(failure, Failure::Timeout | Failure::ConnectTimeout);
        if is_alerts && is_late {
            server.note_timeout();
        }

        let connect_us = self.record.connect_us.unwrap_or(0);
        if let Some(response) = progress.rejection.get() {
            server.note_response();
            let server = Arc::clone(server);
            let response_us = us(connected.elapsed());
            let answer = Ok(response.clone());
            let rejection = Copied { server, reused, connect_us, response_us, answer };
            keep_best(&mut tries.rejection, Some(Box::new(rejection)));
        }

        if failure == Failure::Empty && reused {
            // The server may have closed the idle connection in this instant: it gets a new one.
            tries.reuse = false;
        } else {
            tries.servers.push(server.id);
            tries.bound = policy.is_bound(backend).then_some(server.id);
        }

        // A read may be what has killed its server, so only one other server gets it. A new
        // connection shows whether that server dies too.
        let mut may_be_fatal = false;
        if policy.kind == Kind::Stream && matches!(failure, Failure::Empty | Failure::Cut) {
            may_be_fatal = *tries.lost_at.get_or_insert(server.id) != server.id;
            tries.reuse = false;
        }

        let left = policy.time_left(backend, tries.arrival.elapsed());
        let method = self.client.head.method(&self.raw);
        let has_attempts_left = match tries.rejection {
            Some(_) => unasked(backend, &tries.servers).next().is_some(),
            None => self.record.retries < backend.options.retries,
        };
        let may = has_attempts_left
            && !may_be_fatal
            && policy.may_repeat(backend, method, failure, reused, left);
        let pause = self.again(&visit, failure, may);
        if is_alerts && pause.is_some() && !failure.is_connect() {
            let shard = server.counters.shard(self.client.worker.id);
            shard.replays.add(1);
            shard.replayed_bytes.add(self.body_bytes());
        }

        let limit = backend.options.timeouts.server.saturating_sub(connected.elapsed()).min(left);
        let is_slow = is_alerts && is_late && progress.is_unanswered.load(Relaxed);
        if let Some(upstream) = upstream.ok().filter(|_| is_slow && !limit.is_zero()) {
            tries.slow = Some(SlowAttempt { visit, upstream, connect_us, began: connected, limit });
        }
        Turn::Failed(failure, pause)
    }

    pub(super) fn body_bytes(&self) -> u64 {
        self.body.iter().map(|piece| piece.len() as u64).sum()
    }

    pub(super) fn is_stopping(&self) -> bool {
        let process = &self.client.worker.lb.process;
        process.closed.is_cancelled() && !process.handed_over.is_cancelled()
    }

    /// Takes a place on a server, waiting in the queue where all are full.
    async fn place(
        &mut self,
        tried: &[u32],
        bound: Option<u32>,
    ) -> Result<(ServerLease, bool), (u16, [u8; 2])> {
        let (worker, backend) = (self.client.worker.clone(), self.backend);
        let own = bound.and_then(|id| backend.servers.iter().find(|s| s.id == id));
        // Where too many wait for it already, any other will do.
        let own = own.filter(|s| s.has_queue_room());
        let choose = |backend: &Arc<Backend>| {
            let now_ms = worker.lb.clock.about_now_ms();
            let choice = match own {
                Some(server) => backend.choose_server(server.id, now_ms),
                None => backend.choose(tried, now_ms),
            };
            match choice {
                ServerChoice::Server(slot, others) => {
                    Some(Ok((ServerLease::begin(slot, &worker), others)))
                }
                ServerChoice::NoneAvailable => Some(Err((503, *b"SC"))),
                ServerChoice::Full => None,
            }
        };
        let queue = own.map_or(&*backend.queue, |s| &s.queue);
        let mut chosen = match queue.len() {
            0 => choose(backend),
            _ if backend.available().next().is_none() => Some(Err((503, *b"SC"))),
            _ => None,
        };
        let record = &mut self.record;
        let mut waited = Duration::ZERO;
        if chosen.is_none() {
            // Itself among them, as HAProxy counts.
            record.ahead = match own {
                Some(server) => (server.queue.len() + 1, 0),
                None => (0, backend.queue.len() + 1),
            };
            let began = Instant::now();
            let turn = queue.wait(tried, || match own {
                Some(_) => choose(backend),
                // Servers may have been added since. Who waits outlives a moment without any.
                None => choose(&worker.lb.successor(backend)).filter(Result::is_ok),
            });
            self.client.watch.enter(Phase::Free, Duration::ZERO);
            let waiting = tokio::time::timeout(backend.options.timeouts.queue, turn);
            chosen = Some(tokio::select! {
                biased;
                turn = waiting => turn.unwrap_or(Err((503, *b"sQ"))),
                () = self.rest.client_end() => Err((400, *b"CQ")),
            });
            waited = began.elapsed();
        }
        let chosen = chosen.unwrap_or(Err((503, *b"SC")));
        if let Ok((visit, _)) = &chosen {
            record.queue_us = Some(record.queue_us.unwrap_or(0) + us(waited));
            let before = record.server.replace(visit.server().clone());
            // Once, however often the same server is tried.
            if before.is_none_or(|s| s.id != visit.server().id) {
                visit.server().counters.shard(worker.id).chosen.add(1);
                backend.counters.shard(worker.id).chosen.add(1);
            }
        } else if record.ahead != (0, 0) {
            record.queue_us = Some(record.queue_us.unwrap_or(0) + us(waited));
        }
        if matches!(chosen, Err((503, _))) {
            backend.counters.shard(worker.id).connection_errors.add(1);
        }
        chosen
    }

    /// Gets a connection to the server: an idle one if that will do, else a new one.
    async fn connect(
        &mut self,
        visit: &ServerLease,
        reuse: bool,
        limit: impl FnOnce() -> Duration,
    ) -> Result<Upstream, Failure> {
        let client = &*self.client;
        let opened = client.worker.open(self.backend, visit.server(), &client.watch, reuse, limit);
        let (upstream, spent) = opened.await?;
        self.record.connect_us = Some(self.record.connect_us.unwrap_or(0) + us(spent));
        Ok(upstream)
    }

    /// Counts a failed try. Says how long to wait before the next, if there is to be one.
    fn again(&mut self, visit: &ServerLease, failure: Failure, may: bool) -> Option<Duration> {
        // What ended this try ends neither the next nor the look at the client.
        self.client.watch.served_by(0);
        self.client.watch.reset();
        let id = self.client.worker.id;
        let backend = self.backend;
        let rows = [&*backend.counters, &visit.server().counters];
        if !may || self.is_client_gone(failure) {
            for shard in rows.map(|counters| counters.shard(id)) {
                if failure.is_connect() {
                    shard.connection_errors.add(1);
                } else if failure.is_clients() {
                    shard.client_aborts.add(1);
                } else if failure != Failure::Rejected {
                    shard.response_errors.add(1);
                }
            }
            return None;
        }
        self.record.retries += 1;
        visit.server().counters.shard(id).count_retry(failure);
        if failure.is_connect() {
            visit.server().clear_cluster_size();
        }
        let others = backend.available().any(|s| s.id != visit.server().id);
        if backend.options.redispatch && others {
            self.record.redispatched = true;
            rows.iter().for_each(|counters| counters.shard(id).redispatches.add(1));
            return Some(Duration::ZERO);
        }
        rows.iter().for_each(|counters| counters.shard(id).retries.add(1));
        Some(if failure.is_connect() { pause(backend) } else { Duration::ZERO })
    }

    /// Whether the client has closed its side since it sent the request. A client that only reads
    /// may still wait for the response then, and a repeat cannot be stale.
    pub(super) fn is_client_gone(&mut self, failure: Failure) -> bool {
        let client = &*self.client;
        // A wait that was ended says nothing of the client, unless an operator ended it.
        client.watch.reset();

        let only_reads = matches!(client.head.method(&self.raw), "GET" | "HEAD");
        failure.is_clients()
            || (!only_reads && self.rest.has_client_ended(&client.wire))
            || matches!(client.watch.fired(), Some(Fired::Killed))
    }
}
