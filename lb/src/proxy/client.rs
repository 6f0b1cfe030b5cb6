//! A client and its requests, one after the other on the same connection.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use pingora_core::protocols::http::v1::server::HttpSession;
use tokio::time::Instant;

use super::Worker;
use super::body::Rest;
use super::connection::Origin;
use super::request::Request;
use crate::backend::{Backend, Server};
use crate::http::captured::Captured;
use crate::http::head::{Head, Refusal};
use crate::http::watch::{Fired, Phase, Registered, Watch};
use crate::http::wire::Wire;
use crate::state::proxies::Frontend;

/// How long a client whose request was refused midway may go on sending.
pub(super) const LINGER: Duration = Duration::from_secs(2);

/// What becomes of the connection after an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Keep {
    /// Another request may come.
    Open,
    /// It is closed.
    Close,
    /// It is closed, but the client may still be sending.
    Linger,
}

/// A client connection or, over HTTP/2, a stream of one.
pub(super) struct Client {
    /// The thread that serves it.
    pub worker: Arc<Worker>,
    /// Where it connected.
    pub frontend: Arc<Frontend>,
    pub wire: Wire,
    pub watch: Arc<Watch>,
    pub origin: Arc<Origin>,
    /// Number of the connection or stream.
    pub id: u64,
    /// Requests so far.
    pub served: u32,
    /// Whether its frontend is no more, so that no further request is served.
    pub is_last: bool,
    /// The header of the request.
    pub head: Head,
    /// The header of the answer.
    pub answer: Head,
    /// Space for bytes to a server, or for an answer made here.
    pub out: Vec<u8>,
    /// Space for bytes to the client.
    pub back: Vec<u8>,
}

/// A request whose header was read.
pub(super) struct Arrived {
    pub first_byte: Instant,
    /// The header as it came; empty where it could not be read.
    pub raw: Bytes,
    pub rest: Rest,
    /// Why it is refused, if it is.
    pub judged: Result<(), Refusal>,
}

impl Client {
    /// A client on `wire`, which operators see from now on.
    pub(super) fn new(
        worker: Arc<Worker>,
        frontend: Arc<Frontend>,
        wire: Wire,
        origin: Arc<Origin>,
        registered: &Registered,
    ) -> Self {
        let id = worker.lb.next_id.fetch_add(1, Relaxed);
        registered.watch.serves(wire.downgrade(), |info| {
            info.id = id;
            info.client = Some((origin.address, origin.port).into());
            info.frontend.clone_from(&frontend.options.name);
            info.since_ms = worker.lb.clock.about_now_ms();
            info.protocol = if origin.h2 { "h2" } else { "h1" };
        });

        Client {
            wire,
            watch: registered.watch.clone(),
            origin,
            id,
            served: 0,
            is_last: false,
            head: Head::new(),
            answer: Head::new(),
            out: Vec::with_capacity(1024),
            back: Vec::with_capacity(1024),
            worker,
            frontend,
        }
    }

    /// Serves requests until the connection ends.
    pub(super) async fn run(&mut self) {
        let mut read = BytesMut::new();
        while let Some(arrived) = self.next(read).await {
            self.served = self.served.saturating_add(1);
            let frontend = self.frontend.clone();
            let mut request = Request::new(self, &frontend, arrived);
            let keep = request.serve().await;
            request.finish();
            let rest = std::mem::take(&mut request.rest);
            drop(request);

            match keep {
                Keep::Open => match rest.finish().await {
                    Some(pipelined) => read = pipelined,
                    None => return,
                },
                Keep::Close => return self.wire.close().await,
                Keep::Linger => return self.linger().await,
            }
        }
    }

    /// Reads the next request's header, of which `read` was read with the last request. Answers what cannot be read, and ends.
    async fn next(&mut self, mut read: BytesMut) -> Option<Arrived> {
        let timeouts = self.frontend.options.timeouts;
        match self.served {
            0 => self.watch.enter(Phase::Head, timeouts.http_request),
            _ => self.watch.enter(Phase::Idle, self.origin.keep_alive(timeouts.http_keep_alive)),
        }
        let lb = &self.worker.lb;
        let ends = lb.process.draining.is_cancelled() && !lb.process.handed_over.is_cancelled();
        if ends && self.served > 0 && read.is_empty() {
            return None;
        }
        let accepted = (self.served == 0).then(Instant::now);
        let limit = self.frontend.options.limits.header_bytes;
        self.wire.begin_head(limit, timeouts.http_request, Some(&mut read));

        let mut session = Box::new(HttpSession::new(Box::new(self.wire.clone())));
        session.set_read_timeout(None);
        session.set_pipelining_enabled(true);
        session.set_pipelined_prefix(read);

        let read = session.read_request().await;
        self.follow();

        let illegal = self.wire.head_illegal();
        if let (Ok(Some(_)), false) = (&read, illegal) {
            let first_byte = self.wire.end_head().unwrap_or_else(Instant::now);
            let raw = session.get_headers_raw_bytes();
            let judged = self.judge(&session, &raw);
            let rest = Rest::new(session);
            return Some(Arrived { first_byte, raw, rest, judged });
        }
        let parsed = |e: pingora_core::BError| e.etype() == &pingora_core::InvalidHTTPHeader;
        let malformed = illegal || read.is_err_and(parsed);
        self.unreadable(malformed, accepted).await;
        None
    }

    /// Refuses what is doubtful, and what we and pingora's parser read differently.
    fn judge(&mut self, session: &HttpSession, raw: &Bytes) -> Result<(), Refusal> {
        self.head.read_request(raw, &self.frontend.options.limits)?;
        let parsed = &session.req_header().headers;
        let chunked = parsed.contains_key("transfer-encoding");
        if parsed.len() != self.head.len() || chunked != self.head.chunked {
            return Err(Refusal::Bad("ambiguous header"));
        }
        Ok(())
    }

    /// Goes by what a reload has made of the frontend.
    fn follow(&mut self) {
        let topology = self.worker.lb.topology.load();
        match topology.successor(&self.frontend) {
            None => self.is_last = true,
            Some(now) if !Arc::ptr_eq(now, &self.frontend) => self.frontend = now.clone(),
            Some(_) => {}
        }
    }

    /// Ends a connection whose request header did not come or cannot be read.
    async fn unreadable(&mut self, malformed: bool, accepted: Option<Instant>) {
        let (bytes, first_byte) = self.wire.head_progress();
        let fired = self.watch.fired();
        let silent = bytes == 0 && (self.served > 0 || fired != Some(Fired::Timeout));
        let is_ordinary = self.served > 0 || fired == Some(Fired::Drained);
        if silent && (is_ordinary || self.frontend.options.dont_log_null) {
            return;
        }
        let (refusal, term) = match fired {
            Some(Fired::Timeout) => {
                (Some((408, "timed out waiting for the request headers")), *b"cR")
            }
            Some(Fired::Evicted) => (Some((503, "too many connections; try again later")), *b"RR"),
            Some(_) => (None, *b"KR"),
            None if self.wire.head_too_large() => (Some(Refusal::HeaderTooLarge.answer()), *b"PR"),
            None if malformed => (Some((400, "bad request")), *b"PR"),
            None if bytes > 0 => (Some((400, "the request headers are incomplete")), *b"CR"),
            None => (None, *b"CR"),
        };
        self.watch.reset();
        let shard = self.frontend.counters.shard(self.worker.id);
        shard.request_errors.add(1);
        if bytes > 0 {
            shard.requests.add(1);
        }
        if term == *b"PR" {
            self.capture(self.wire.first_bytes());
        }
        let is_logged = bytes > 0 || !self.frontend.options.dont_log_null;
        let frontend = self.frontend.clone();
        let began = first_byte.or(accepted).unwrap_or_else(Instant::now);
        let mut request = Request::unread(self, &frontend, began);
        request.record.term = term;
        match refusal {
            Some((status, text)) => {
                request.reply(status, text, false, "").await;
            }
            None => request.record.status = 400,
        }
        if is_logged {
            request.finish();
        }
        match fired {
            // Somebody waits for the place.
            Some(Fired::Evicted) => self.wire.close().await,
            _ if refusal.is_some() => self.linger().await,
            _ => {}
        }
    }

    /// Keeps a request that could not be read, for `show errors`.
    pub(super) fn capture(&self, bytes: Vec<u8>) {
        let lb = &self.worker.lb;
        lb.errors.keep(Captured {
            at: lb.now(),
            proxy: (self.frontend.options.name.clone(), self.frontend.id),
            server: None,
            reason: None,
            client: format!("{}:{}", self.origin.ip, self.origin.port),
            bytes,
        });
    }

    /// Keeps an answer that could not be read, for `show errors`.
    pub(super) fn capture_answer(
        &self,
        backend: &Backend,
        server: &Server,
        bytes: Vec<u8>,
        reason: String,
    ) {
        let (lb, name) = (&self.worker.lb, &backend.options.name);
        lb.errors.keep(Captured {
            at: lb.now(),
            proxy: (name.clone(), backend.id),
            server: Some((name.clone(), server.name().to_owned())),
            reason: Some(reason),
            client: format!("{}:{}", self.origin.ip, self.origin.port),
            bytes,
        });
    }

    /// Whether another request may come on the connection.
    pub(super) fn keeps_open(&self) -> bool {
        self.head.keep_alive && !self.worker.lb.process.draining.is_cancelled()
    }

    /// Reads what the client still sends for a while, so that it gets to read the answer.
    async fn linger(&self) {
        self.watch.enter(Phase::Free, Duration::ZERO);
        self.wire.end_head();
        self.wire.close().await;
        let _ = tokio::time::timeout(LINGER, self.wire.discard()).await;
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, SocketAddr};
    use std::sync::atomic::AtomicBool;

    use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};

    use super::*;
    use crate::config::{Config, ServerOptions};
    use crate::log::access::AccessLog;
    use crate::log::sink::Sink;
    use crate::state::Balancer;
    use crate::state::command::Commands;
    use crate::state::process::Process;
    use crate::state::proxies::Topology;
    use crate::state::token::Token;

    /// A server that answers everything, after a moment in which others run.
    async fn server() -> SocketAddr {
        let listener = tocsin_testkit::async_listener().await;
        let address = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            while stream.read(&mut [0; 1024]).await.unwrap() > 0 {
                tokio::task::yield_now().await;
                stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
            }
        });
        address
    }

    /// A client of a balancer with these servers, and the other end of its connection.
    fn client(servers: Vec<ServerOptions>) -> (Arc<Balancer>, Registered, DuplexStream) {
        let mut config = Config::default();
        config.backends[0].servers = servers;
        let (sink, writer) = Sink::open(&[], Arc::default()).unwrap();
        let now = jiff::Timestamp::now();
        let log = AccessLog::new(sink, writer, 1, now);
        let token = Token::load(None).unwrap();
        let topology = Topology::new(config, 1);
        let process = Process::new(None, false, Commands::new().0);
        let lb = Arc::new(Balancer::new(topology, process, 1, now, log, token));
        let registered = lb.threads.registers[0].add();
        let (ours, theirs) = tokio::io::duplex(1024);
        let wire = Wire::other(theirs, registered.watch.clone());
        let front = lb.topology.load().frontends[0].clone();
        let origin = Origin {
            ip: String::new(),
            address: Ipv4Addr::LOCALHOST.into(),
            port: 0,
            tls: false,
            h2: false,
            identity: None,
            posts_alerts: AtomicBool::new(false),
        };
        let worker = Arc::new(Worker::new(0, lb.clone()));
        let mut client = Client::new(worker, front, wire, Arc::new(origin), &registered);
        tokio::spawn(async move { client.run().await });
        (lb, registered, ours)
    }

    /// The status of the answer to a request; `None` where the connection is closed.
    async fn status(stream: &mut DuplexStream, request: &str) -> Option<String> {
        let request = format!("{request} HTTP/1.1\r\nHost: t\r\nContent-Length: 0\r\n\r\n");
        stream.write_all(request.as_bytes()).await.ok()?;
        let mut answer = [0; 1024];
        let n = stream.read(&mut answer).await.unwrap();
        Some(String::from_utf8_lossy(answer[..n].strip_prefix(b"HTTP/1.1 ")?.get(..3)?).into())
    }

    #[tokio::test]
    async fn a_request_that_comes_as_the_wait_for_it_ends_is_served() {
        let server = ServerOptions::new("a", &server().await.to_string());
        let (_lb, registered, mut stream) = client(vec![server]);
        for why in [Fired::Timeout, Fired::Evicted, Fired::Drained] {
            assert_eq!(
                status(&mut stream, "GET /").await.as_deref(),
                Some("200"),
                "before {why:?}"
            );
            tocsin_testkit::until("the client is idle", || registered.watch.is_idle()).await;
            registered.watch.fire(why);
        }
    }

    /// Whether a client that has sent `request` is still served on the same connection after `idle`. There is no server, so the
    /// balancer answers by itself and nothing but the clock is waited for.
    async fn is_served_after(request: &str, idle: Duration) -> bool {
        let (lb, _registered, mut stream) = client(Vec::new());
        assert_eq!(status(&mut stream, request).await.as_deref(), Some("503"));
        let until = Instant::now() + idle;
        while Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(100)).await;
            lb.threads.registers[0].sweep(lb.clock.now_ms());
        }
        status(&mut stream, request).await.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn clients_that_post_alerts_may_be_idle_for_longer_than_prometheus() {
        let minutes = |n: u64| Duration::from_secs(n * 60);
        assert!(is_served_after("POST /api/v2/alerts", minutes(5)).await);
        assert!(!is_served_after("POST /api/v2/alerts", minutes(7)).await);
        assert!(is_served_after("GET /", Duration::from_secs(9)).await);
        assert!(!is_served_after("GET /", Duration::from_secs(11)).await);
    }
}
