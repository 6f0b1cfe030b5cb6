//! The stats listener: accepts its clients, reads their requests with pingora's sessions, counts and logs them.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use pingora_core::protocols::http::v1::server::HttpSession;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use super::answer::StatsAnswer;
use super::route;
use crate::config::{Limits, Timeouts};
use crate::http::head::{Head, client_text};
use crate::http::tls::handshake;
use crate::http::watch::{Fired, Phase};
use crate::http::wire::Wire;
use crate::log::access::AccessLine;
use crate::sockets::ListeningSocket;
use crate::state::Balancer;
use crate::state::clock::us;
use crate::state::proxies::{Bind, bind_called};

/// Accepts clients of the stats page until the balancer stops or its configuration no longer has the address.
pub(crate) async fn listen(lb: Arc<Balancer>, accepting: ListeningSocket) {
    let listener = match TcpListener::from_std(accepting.listener) {
        Ok(listener) => listener,
        Err(error) => {
            tracing::error!(
                error = %error,
                "cannot accept connections on the stats port; restart the balancer"
            );
            return;
        }
    };
    let bind: Arc<str> = accepting.owner.bind.into();
    loop {
        let freed = lb.admission.freed.notified();
        let maxconn = lb.topology.load().config.stats.as_ref().map_or(0, |s| u64::from(s.maxconn));
        let is_full = lb.stats.counters.current() >= maxconn;
        tokio::select! {
            biased;
            () = accepting.closed.cancelled() => return,
            () = freed, if is_full => {}
            accepted = listener.accept(), if !is_full => match accepted {
                Ok((stream, peer)) => {
                    tokio::spawn(serve(lb.clone(), bind.clone(), stream, peer));
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }
}

/// Counts a client of the stats page as connected until it is dropped.
struct CountedClient(Arc<Balancer>);

impl Drop for CountedClient {
    fn drop(&mut self) {
        self.0.stats.counters.end(self.0.threads.count, self.0.clock.now_ms());
        self.0.admission.freed.notify_waiters();
    }
}

async fn serve(lb: Arc<Balancer>, bind: Arc<str>, stream: TcpStream, peer: SocketAddr) {
    lb.stats.counters.begin(lb.threads.count);
    let _counted = CountedClient(lb.clone());
    let registered = lb.stats.register.add();
    let (watch, timeouts) = (&registered.watch, Timeouts::default());
    let binds = lb.topology.load().stats_binds.clone();
    let wire = match bind_called(&binds, &bind) {
        Some(Bind { tls: Some(offer), .. }) => {
            let handshake =
                handshake(offer, stream, peer, timeouts.http_request, &lb.admission.handshakes)
                    .await;
            if let Err(Some(why)) = &handshake {
                let ip = client_text(peer.ip());
                lb.log.refused(lb.threads.count, (&ip, peer.port()), "stats", why);
            }
            let Ok(stream) = handshake else { return };
            Wire::other(stream, watch.clone())
        }
        // Without its certificates, an address for TLS must not serve plain HTTP.
        Some(Bind { needs_tls: true, .. }) | None => return,
        Some(_) => Wire::tcp(stream, watch.clone()),
    };
    let limits = Limits::default();
    let mut head = Head::default();
    let mut prefix = None;
    watch.enter(Phase::Head, timeouts.http_request);
    loop {
        wire.begin_head(limits.header_bytes, timeouts.http_request, prefix.as_mut());
        let mut session = HttpSession::new(Box::new(wire.clone()));
        session.set_read_timeout(None);
        session.set_pipelining_enabled(true);
        if let Some(prefix) = prefix.take() {
            session.set_pipelined_prefix(prefix);
        }
        if !matches!(session.read_request().await, Ok(Some(_))) {
            return;
        }
        let began = wire.end_head().unwrap_or_else(Instant::now);
        let raw = session.get_headers_raw_bytes();
        watch.enter(Phase::Client, timeouts.client);
        let (answer, keep) = match head.read_request(&raw, &limits) {
            Ok(()) => {
                (route::answer(&lb, &bind, peer, &head, &raw, &mut session).await, head.keep_alive)
            }
            Err(refusal) => {
                let (status, text) = refusal.answer();
                (StatsAnswer::text(status, text), false)
            }
        };
        let keep = keep && !lb.process.draining.is_cancelled() && session.is_body_done();
        let bytes = answer.to_bytes(head.method(&raw) == "HEAD", keep, head.is_11);
        let sent = wire.send::<&[u8]>(&bytes, &[]).await.is_ok();
        log_request(&lb, &wire, peer, began, answer.status, &head, &raw);
        if !keep || !sent || watch.fired() == Some(Fired::Killed) {
            return wire.close().await;
        }
        match session.reuse().await {
            Ok(Some(reusable)) => prefix = reusable.into_parts().1,
            _ => return,
        }
        watch.enter(Phase::Idle, timeouts.http_keep_alive);
    }
}

/// Counts the request and writes its line in the access log.
fn log_request(
    lb: &Balancer,
    wire: &Wire,
    peer: SocketAddr,
    began: Instant,
    status: u16,
    head: &Head,
    raw: &[u8],
) {
    let (bytes_in, bytes_out) = wire.take_counts();
    let shard = lb.stats.counters.shard(lb.threads.count);
    shard.requests.add(1);
    shard.intercepted.add(1);
    shard.bytes_in.add(bytes_in);
    shard.bytes_out.add(bytes_out);
    lb.stats.counters.answer(lb.threads.count, status);
    let total_us = us(began.elapsed());
    lb.log.line(
        lb.threads.count,
        &AccessLine {
            client: (&client_text(peer.ip()), peer.port()),
            at_us: lb.clock.us_of(began),
            frontend: ("stats", false),
            backend: "stats",
            server: "<STATS>",
            times: [Some(0), Some(0), Some(0), Some(0), Some(total_us)],
            status,
            bytes_in,
            bytes_out,
            term: *b"LR",
            active: [u64::from(lb.clients()), lb.stats.counters.current(), 0, 0],
            retries: 0,
            redispatched: false,
            reused: false,
            queue: (0, 0),
            request: head.first_line(raw),
            user: None,
            id: (0, 0),
            copies: &[],
        },
    );
}
