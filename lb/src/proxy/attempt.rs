//! One attempt at one server: the request goes there while the answer is awaited, then the answer goes to the client. Both directions at once.

use std::pin::{Pin, pin};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use pingora_core::protocols::http::v1::client::HttpSession as ServerSide;
use pingora_core::{BError, InvalidHTTPHeader};
use tokio::time::Instant;

use super::body::{Rest, is_malformed};
use super::client::Keep;
use super::poll_once;
use super::request::Request;
use super::upstream::{ServerLease, Upstream};
use crate::backend::Server;
use crate::backend::failure::Failure;
use crate::http::head::{Forward, Framing, Head, Refusal};
use crate::http::watch::{Fired, Phase, Watch};
use crate::http::wire::Wire;
use crate::state::clock::us;
use crate::text::push_chunk_size;

/// Bytes of a body that are gathered before they are sent.
const GATHER: usize = 64 << 10;
/// Bytes of an answer that are kept.
const ANSWER_MAX: usize = 1 << 20;

/// What one attempt sends, and how long it may take.
pub(super) struct Plan<'a> {
    /// When the connection to the server was ready.
    pub began: Instant,
    /// Length of the body where all of it is at hand.
    pub length: Option<u64>,
    /// Longest wait for the header of the answer.
    pub limit: Duration,
    /// Statuses that count as a failure.
    pub repeated: &'a [u16],
    /// Statuses whose response is kept in `progress` instead of being passed on.
    pub rejections: &'a [u16],
    pub progress: &'a Progress,
}

/// How far an attempt has come.
#[derive(Default)]
pub(super) struct Progress {
    /// The server has the whole request, and has not begun to respond.
    pub is_unanswered: AtomicBool,
    /// The response goes to the client, so the attempt must not be cancelled.
    pub is_responding: AtomicBool,
    /// The status, header and body of a rejection.
    pub rejection: OnceLock<(u16, Bytes, Vec<u8>)>,
}

/// The header of an answer, and where its body comes from.
struct Answered {
    status: u16,
    raw: Bytes,
    session: Box<ServerSide>,
}

/// An answer that was passed on, as far as both sides allowed.
struct Passed {
    keep: Keep,
    result: Result<(), Broken>,
    /// The server's side, if its connection can be used again.
    reusable: Option<Box<ServerSide>>,
}

/// Which side ended a transfer.
#[derive(Clone, Copy)]
enum Broken {
    Client,
    Server,
    /// The server's body is no HTTP.
    Malformed,
    /// The client's body did not come to its end.
    Body(Failure),
}

impl Request<'_> {
    /// Makes one attempt.
    /// # Errors
    /// Why the client has no answer yet.
    pub(super) async fn attempt(
        &mut self,
        visit: &mut ServerLease,
        upstream: &Upstream,
        plan: Plan<'_>,
    ) -> Result<Keep, Failure> {
        if self.is_alert_post {
            upstream.wire.reset_unless_answered();
        }

        self.record.reused = upstream.reused;
        self.client.watch.served_by(visit.server().key);
        let mut head = std::mem::take(&mut self.client.out);
        head.clear();
        let target = visit.server().target();
        self.client.head.forward(&self.raw, &self.forward(&target.text, plan.length), &mut head);
        let passed = self.exchange(visit, upstream, &plan, &head).await;
        self.client.out = head;
        let Passed { keep, result, reusable } = passed?;
        if let Err(broken) = result {
            self.note_cut(visit.server(), broken);
            return Ok(Keep::Close);
        }

        if let Some(session) = reusable {
            let worker = &self.client.worker;
            // pingora does not know the method, and expects the body that a HEAD only announces.
            let session = (self.client.head.method(&self.raw) != "HEAD").then_some(*session);
            worker.give_back(self.backend, visit.server(), upstream.wire.clone(), session).await;
        }
        Ok(keep)
    }

    /// Sends the request and passes the answer on.
    async fn exchange(
        &mut self,
        visit: &mut ServerLease,
        upstream: &Upstream,
        plan: &Plan<'_>,
        head: &[u8],
    ) -> Result<Passed, Failure> {
        let server = visit.server();
        let client = &mut *self.client;
        let timeouts = self.frontend.options.timeouts;
        let is_head = client.head.method(&self.raw) == "HEAD";
        let upload = Upload {
            to: &upstream.wire,
            watch: &client.watch,
            client: timeouts.client,
            server: plan.limit,
            most: self.frontend.options.limits.body_bytes,
            chunked: client.head.chunked && plan.length.is_none(),
        };
        let uploading = pin!(upload.run(head, &self.body, &mut self.rest));
        let mut uploading = Uploading { future: uploading, result: None };
        let answered = tokio::select! {
            biased;
            failure = uploading.run() => return Err(failure),
            answered = read_header(
                &upstream.wire,
                &client.wire,
                &mut client.answer,
                client.head.is_11,
            ) => answered,
        };
        let answered = answered.map_err(|error| {
            let some = upstream.wire.has_read();
            plan.progress.is_unanswered.store(uploading.has_succeeded() && !some, Relaxed);

            let failure = header_failure(error.of_reading(), &client.watch, some);
            if matches!(failure, Failure::Junk | Failure::Cut) {
                let reason = error.reason(failure);
                client.capture_answer(self.backend, server, upstream.wire.first_bytes(), reason);
            }
            failure
        });
        let status = answered.as_ref().map(|answered| answered.status).map_err(|f| *f);
        client.worker.observe_answer(self.backend, server, status, upstream.reused);
        let Answered { status, raw, mut session } = answered?;
        self.record.response_us = Some(us(plan.began.elapsed()));
        if plan.rejections.contains(&status) {
            let body = tokio::select! {
                biased;
                body = read_body(&mut session) => body,
                failure = uploading.run() => Err(failure),
            };

            let is_delimited = client.answer.chunked || client.answer.content_length.is_some();
            if body.is_ok() && is_delimited && client.answer.keep_alive && uploading.has_succeeded()
            {
                let wire = upstream.wire.clone();
                client.worker.give_back(self.backend, server, wire, Some(*session)).await;
            }

            // The status is of use to the sender even without the body.
            plan.progress.rejection.get_or_init(|| (status, raw, body.unwrap_or_default()));
            return Err(Failure::Rejected);
        }
        if plan.repeated.contains(&status) {
            return Err(Failure::RetryStatus);
        }
        self.record.status = status;
        plan.progress.is_responding.store(true, Relaxed);

        let is_endless = is_event_stream(&client.answer, &raw);
        if is_endless {
            visit.slot.release();
        }

        let framing = framing(&client.answer, status, is_head, client.head.is_11);
        let keep =
            client.keeps_open() && framing != Framing::UntilClose && uploading.has_succeeded();
        let mut out = std::mem::take(&mut client.back);
        out.clear();
        let connection = client.head.connection_field(keep);
        let via = &self.frontend.options.via;
        client.answer.answer(&raw, framing, connection, via, &mut out);
        let has_body = !is_head && !matches!(status, 204 | 304);
        let download = Download {
            to: &client.wire,
            watch: &client.watch,
            client: timeouts.client,
            server: self.backend.options.timeouts.server,
            chunked: framing == Framing::Chunked,
            is_last: !keep && uploading.has_succeeded(),
        };
        let result = {
            let mut copying = pin!(download.run(&mut session, &mut out, has_body));
            tokio::select! {
                biased;
                copied = &mut copying => copied,
                _ = uploading.run() => copying.await,
                () = client.worker.lb.process.closed.cancelled(), if is_endless => {
                    return Ok(Passed { keep: Keep::Close, result: Ok(()), reusable: None });
                }
            }
        };
        client.back = out;

        // A server that accepts a request early still expects the rest of its body.
        if result.is_ok() && status < 300 && framing != Framing::UntilClose {
            uploading.finish().await;
        }

        let uploaded = uploading.has_succeeded();
        let is_whole = uploaded && framing != Framing::UntilClose;
        let keep = match (keep, uploaded) {
            (true, _) => Keep::Open,
            (false, true) => Keep::Close,
            (false, false) => Keep::Linger,
        };
        let reusable = (is_whole && client.answer.keep_alive).then_some(session);
        Ok(Passed { keep, result, reusable })
    }

    /// How the request goes on to a server at `host`; `length` is that of a body that is at hand.
    pub(super) fn forward<'a>(&'a self, host: &'a str, length: Option<u64>) -> Forward<'a> {
        let client = &*self.client;
        let rule = &self.frontend.options;
        let origin = &client.origin;
        let hidden = rule.forward_for.except.iter().any(|b| b.contains(origin.address));
        let identity = origin.identity.as_ref();
        Forward {
            client: (!hidden).then_some(&origin.ip),
            host,
            forward_for: &rule.forward_for,
            proto: rule.forwarded_proto.then_some(if origin.tls { "https" } else { "http" }),
            close: !self.backend.options.keep_alive,
            length,
            drop_expect: length.is_some() || self.continued,
            strips: &self.frontend.strips,
            identity: identity.map(|(name, value)| (name.as_str(), value.as_str())),
            via: &rule.via,
        }
    }

    /// Notes an answer that was cut midway.
    fn note_cut(&mut self, server: &Server, broken: Broken) {
        let (id, fired) = (self.client.worker.id, self.client.watch.fired());
        let rows = [self.backend.counters.shard(id), server.counters.shard(id)];
        self.record.term = match (broken, fired) {
            (_, Some(Fired::Killed | Fired::ServerKilled)) => *b"KD",
            (_, Some(Fired::ServerDown)) => *b"DD",
            (Broken::Server, Some(Fired::Timeout)) => *b"sD",
            (Broken::Server, _) => *b"SD",
            (_, Some(Fired::Timeout)) => *b"cD",
            (Broken::Malformed, _) => *b"PD",
            (Broken::Client | Broken::Body(_), _) => *b"CD",
        };
        match broken {
            Broken::Server => {
                rows.iter().for_each(|r| r.server_aborts.add(1));
                // As in HAProxy: one that stalls has not broken its answer.
                if fired != Some(Fired::Timeout) {
                    rows.iter().for_each(|r| r.response_errors.add(1));
                }
            }
            _ => rows.iter().for_each(|r| r.client_aborts.add(1)),
        }
    }
}

/// Why there is no header of an answer.
pub(super) fn header_failure(error: Option<&BError>, watch: &Watch, some_bytes: bool) -> Failure {
    match (error, watch.fired()) {
        (_, Some(Fired::Killed | Fired::ServerKilled)) => Failure::Killed,
        (_, Some(Fired::ServerDown)) => Failure::Down,
        (_, Some(_)) => Failure::Timeout,
        (Some(error), _) if error.etype() == &InvalidHTTPHeader => Failure::Junk,
        (Some(_), _) if some_bytes => Failure::Cut,
        (Some(_), _) => Failure::Empty,
        (None, _) => Failure::Junk,
    }
}

/// Such a response never ends by itself, and its client reconnects.
fn is_event_stream(response: &Head, raw: &Bytes) -> bool {
    const TYPE: &[u8] = b"text/event-stream";

    let mut types = response.values(raw, "content-type");
    types.any(|value| value.get(..TYPE.len()).is_some_and(|start| start.eq_ignore_ascii_case(TYPE)))
}

/// How the body of an answer goes to the client.
fn framing(answer: &Head, status: u16, is_head: bool, is_11: bool) -> Framing {
    if status == 204 {
        return Framing::Nothing;
    }
    if is_head || status == 304 {
        let length = answer.content_length.filter(|_| !answer.chunked);
        return length.map_or(Framing::Nothing, Framing::Length);
    }
    match (answer.chunked, answer.content_length) {
        (true, _) if is_11 => Framing::Chunked,
        (false, Some(length)) => Framing::Length(length),
        _ => Framing::UntilClose,
    }
}

/// Why the header of a response is not passed on.
enum HeaderError {
    /// pingora could not read it.
    Unread(BError),
    /// Our own checks refuse it, for that reason.
    Refused(&'static str),
}

impl HeaderError {
    fn of_reading(&self) -> Option<&BError> {
        match self {
            Self::Unread(error) => Some(error),
            Self::Refused(_) => None,
        }
    }

    /// One short line of printable characters.
    fn reason(&self, failure: Failure) -> String {
        const CHARS_MAX: usize = 100;

        let text = match self {
            _ if failure == Failure::Cut => "the connection ended within the header".to_owned(),
            Self::Refused(reason) => (*reason).to_owned(),
            // Where the parser gives a cause, the context quotes the whole header.
            Self::Unread(error) => match (&error.cause, &error.context) {
                (Some(cause), _) => cause.to_string(),
                (None, context) => context.as_ref().map_or("", |text| text.as_str()).to_owned(),
            },
        };
        text.chars().take(CHARS_MAX).flat_map(char::escape_default).collect()
    }
}

/// Reads the final header of a response, and passes on what comes before it.
async fn read_header(
    server: &Wire,
    client: &Wire,
    head: &mut Head,
    is_11: bool,
) -> Result<Answered, HeaderError> {
    let mut session = Box::new(ServerSide::new(Box::new(server.clone())));
    loop {
        session.read_response().await.map_err(HeaderError::Unread)?;
        let status = session.resp_header().map_or(0, |h| h.status.as_u16());
        let raw = session.get_headers_raw_bytes();
        head.read_response(&raw).map_err(|refusal| {
            HeaderError::Refused(match refusal {
                Refusal::Bad(reason) => reason,
                _ => "too many header fields",
            })
        })?;
        match status {
            101 => return Err(HeaderError::Refused("switching protocols is not supported")),
            100..=199 if is_11 => {
                let mut out = Vec::new();
                head.answer(&raw, Framing::Nothing, None, "", &mut out);
                let sent = client.send::<&[u8]>(&out, &[]).await;
                sent.map_err(|_| HeaderError::Refused("the client took no interim response"))?;
            }
            100..=199 => {}
            _ => return Ok(Answered { status, raw, session }),
        }
    }
}

/// Reads the body of a response that is kept in memory.
pub(super) async fn read_body(session: &mut ServerSide) -> Result<Vec<u8>, Failure> {
    let mut body = Vec::new();
    while let Some(piece) = session.read_body_ref().await.map_err(|_| Failure::Cut)? {
        body.extend_from_slice(piece);
        if body.len() > ANSWER_MAX {
            return Err(Failure::Junk);
        }
    }
    Ok(body)
}

/// An upload that goes on while something else is done.
struct Uploading<'f, F> {
    future: Pin<&'f mut F>,
    result: Option<Result<(), Broken>>,
}

impl<F: Future<Output = Result<(), Broken>>> Uploading<'_, F> {
    fn has_succeeded(&self) -> bool {
        matches!(self.result, Some(Ok(())))
    }

    async fn finish(&mut self) {
        if self.result.is_none() {
            self.result = Some(self.future.as_mut().await);
        }
    }

    /// Sends the rest. Returns only when the client's body does not come to its end.
    async fn run(&mut self) -> Failure {
        self.finish().await;
        match self.result {
            Some(Err(Broken::Body(failure))) => failure,
            _ => std::future::pending().await,
        }
    }
}

/// A request on its way to a server.
struct Upload<'a> {
    to: &'a Wire,
    watch: &'a Watch,
    client: Duration,
    server: Duration,
    most: u64,
    chunked: bool,
}

impl Upload<'_> {
    /// Sends the header, the pieces that are at hand, and the rest as it comes.
    async fn run(&self, head: &[u8], pieces: &[Bytes], rest: &mut Rest) -> Result<(), Broken> {
        self.watch.enter(Phase::Server, self.server);
        if !self.chunked && rest.is_done() {
            return self.to.send(head, pieces).await.map_err(|_| Broken::Server);
        }
        let mut out = head.to_vec();
        let mut size = 0;
        for piece in pieces {
            size += piece.len() as u64;
            push_piece(&mut out, piece, self.chunked);
        }
        loop {
            // What is at hand goes out before more is waited for.
            let piece = match poll_once(rest.next(self.watch)) {
                Poll::Ready(piece) => piece,
                Poll::Pending => {
                    self.flush(&mut out).await?;
                    self.watch.enter(Phase::Body, self.client);
                    rest.next(self.watch).await
                }
            };
            let Some(piece) = piece.map_err(Broken::Body)? else { break };
            size += piece.len() as u64;
            if size > self.most {
                return Err(Broken::Body(Failure::TooLarge));
            }
            push_piece(&mut out, &piece, self.chunked);
            if out.len() >= GATHER {
                self.flush(&mut out).await?;
            }
        }
        if self.chunked {
            out.extend_from_slice(b"0\r\n\r\n");
        }
        self.flush(&mut out).await
    }

    async fn flush(&self, out: &mut Vec<u8>) -> Result<(), Broken> {
        self.watch.enter(Phase::Server, self.server);
        self.to.send::<&[u8]>(out, &[]).await.map_err(|_| Broken::Server)?;
        out.clear();
        Ok(())
    }
}

/// Appends a piece of a body; an empty chunk would end it.
fn push_piece(out: &mut Vec<u8>, piece: &[u8], chunked: bool) {
    if piece.is_empty() {
        return;
    }
    if chunked {
        push_chunk_size(out, piece.len());
    }
    out.extend_from_slice(piece);
    if chunked {
        out.extend_from_slice(b"\r\n");
    }
}

/// An answer on its way to the client.
struct Download<'a> {
    to: &'a Wire,
    watch: &'a Watch,
    client: Duration,
    server: Duration,
    chunked: bool,
    /// The connection is closed after this response.
    is_last: bool,
}

impl Download<'_> {
    async fn run(
        &self,
        server: &mut ServerSide,
        out: &mut Vec<u8>,
        has_body: bool,
    ) -> Result<(), Broken> {
        if !has_body {
            return self.finish(out).await;
        }
        loop {
            let piece = match poll_once(server.read_body_ref()) {
                Poll::Ready(piece) => piece,
                Poll::Pending => {
                    self.flush(out).await?;
                    self.watch.enter(Phase::Server, self.server);
                    server.read_body_ref().await
                }
            };
            match piece {
                Ok(Some(piece)) => push_piece(out, piece, self.chunked),
                Ok(None) => break,
                Err(error) => {
                    let _ = self.flush(out).await;
                    let is_malformed = is_malformed(&error);
                    return Err(if is_malformed { Broken::Malformed } else { Broken::Server });
                }
            }
            if out.len() >= GATHER {
                self.flush(out).await?;
            }
        }
        if self.chunked {
            out.extend_from_slice(b"0\r\n\r\n");
        }
        self.finish(out).await
    }

    async fn finish(&self, out: &mut Vec<u8>) -> Result<(), Broken> {
        if !self.is_last || out.is_empty() {
            return self.flush(out).await;
        }

        self.watch.enter(Phase::Client, self.client);
        self.to.send_last(out).await.map_err(|_| Broken::Client)
    }

    async fn flush(&self, out: &mut Vec<u8>) -> Result<(), Broken> {
        if out.is_empty() {
            return Ok(());
        }
        self.watch.enter(Phase::Client, self.client);
        self.to.send::<&[u8]>(out, &[]).await.map_err(|_| Broken::Client)?;
        out.clear();
        Ok(())
    }
}
