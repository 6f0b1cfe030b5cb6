//! A connection from a client before its first request: who it is, and what it speaks.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tocsin_service::certificate;
use tokio::net::TcpStream;

use super::client::Client;
use super::{Worker, h2};
use crate::http::head::client_text;
use crate::http::proxied::{self, ProxyHeader};
use crate::http::tls::handshake;
use crate::http::watch::Watch;
use crate::http::wire::Wire;
use crate::state::admit::Place;
use crate::state::proxies::{Bind, Frontend, bind_called};

/// How long a balancer in front has for its PROXY header.
const PROXY_LIMIT: Duration = Duration::from_secs(5);
/// Pause between two looks at a PROXY header that is not complete.
const PEEK_AGAIN: Duration = Duration::from_millis(20);
/// Shortest idle time of a client that posts alerts. Prometheus reuses a connection for up to five minutes, and does not repeat a
/// post that is lost because the connection is closed in the same moment.
const ALERTS_KEEP_ALIVE: Duration = Duration::from_mins(6);

/// The other end of a connection.
#[derive(Debug)]
pub(crate) struct Origin {
    /// Its address as text.
    pub ip: String,
    /// Its address.
    pub address: IpAddr,
    /// Its port.
    pub port: u16,
    /// Whether it speaks TLS.
    pub tls: bool,
    /// Whether it speaks HTTP/2.
    pub h2: bool,
    /// A header with the name in its certificate.
    pub identity: Option<(String, String)>,
    /// Whether it has posted alerts.
    pub posts_alerts: AtomicBool,
}

impl Origin {
    /// How long its connection may be idle, where `configured` is what other clients get.
    pub(super) fn keep_alive(&self, configured: Duration) -> Duration {
        match self.posts_alerts.load(Relaxed) {
            true => configured.max(ALERTS_KEEP_ALIVE),
            false => configured,
        }
    }
}

/// A connection that counts; given back when dropped.
struct Counted {
    worker: Arc<Worker>,
    frontend: Arc<Frontend>,
    /// Given back after the counts, so that the next client finds them right.
    _place: Place,
}

impl Drop for Counted {
    fn drop(&mut self) {
        let lb = &self.worker.lb;
        self.frontend.counters.end(self.worker.id, lb.clock.about_now_ms());
        lb.threads.clients[self.worker.id].fetch_sub(1, Relaxed);
    }
}

/// Serves a client until its connection ends.
pub(crate) async fn serve(
    worker: Arc<Worker>,
    frontend: Arc<Frontend>,
    place: Place,
    bind: Arc<str>,
    stream: TcpStream,
    peer: SocketAddr,
) {
    frontend.counters.begin_as_one_of(frontend.state.open.load(Relaxed).into(), worker.id);
    let _counted = Counted { worker: worker.clone(), frontend: frontend.clone(), _place: place };
    let registered = worker.lb.threads.registers[worker.id].add();
    let watch = &registered.watch;
    watch.accepted(&frontend.options.name);

    let Some(bind) = bind_called(&frontend.binds, &bind) else { return };
    let refused = |why: Option<String>| {
        if why.is_none() && frontend.options.dont_log_null {
            return;
        }
        let number = frontend.binds.iter().position(|other| std::ptr::eq(other, bind));
        let place = format!("{}/{}", frontend.options.name, number.unwrap_or(0) + 1);
        let why = why.as_deref().unwrap_or("Connection closed before any data was received");
        let ip = client_text(peer.ip());
        worker.lb.log.refused(worker.id, (&ip, peer.port()), &place, why);
    };
    let peer = match unless_ended(watch, client_of(&frontend, bind, &stream, peer)).await {
        Some(Ok(client)) => client,
        Some(Err(why)) => return refused(why),
        None => return,
    };
    let mut origin = Origin {
        ip: client_text(peer.ip()),
        address: peer.ip(),
        port: peer.port(),
        tls: bind.needs_tls,
        h2: false,
        identity: None,
        posts_alerts: AtomicBool::new(false),
    };
    let wire = match &bind.tls {
        // An address whose certificates cannot be read must not speak plainly.
        None if bind.needs_tls => return refused(Some("Certificates cannot be read".to_owned())),
        None => Wire::tcp(stream, registered.watch.clone()),
        Some(offer) => {
            let limit = frontend.options.timeouts.http_request;
            let handshakes = &worker.lb.admission.handshakes;
            let shaking = Box::pin(handshake(offer, stream, peer, limit, handshakes));
            let stream = match unless_ended(watch, shaking).await {
                Some(Ok(stream)) => stream,
                Some(Err(why)) => return refused(why),
                None => return,
            };
            watch.awaits_first_request();

            let (_, session) = stream.get_ref();
            origin.identity = offer.client_header.as_ref().and_then(|header| {
                let leaf = session.peer_certificates()?.first()?;
                Some((header.clone(), certificate::common_name(leaf)?))
            });
            if session.alpn_protocol() == Some(b"h2") {
                origin.h2 = true;
                return Box::pin(h2::serve(worker, frontend, stream, origin, registered)).await;
            }
            Wire::other(stream, registered.watch.clone())
        }
    };
    Client::new(worker, frontend, wire, Arc::new(origin), &registered).run().await;
}

/// `None` if a stop or an operator ends the connection first.
pub(super) async fn unless_ended<T>(watch: &Watch, work: impl Future<Output = T>) -> Option<T> {
    tokio::select! {
        biased;
        result = work => Some(result),
        () = watch.woken() => None,
    }
}

/// The client: the peer itself, or whom a balancer in front names in its PROXY header, which it must send.
/// # Errors
/// What is wrong with the header, in HAProxy's words; nothing where no byte came.
async fn client_of(
    frontend: &Frontend,
    bind: &Bind,
    stream: &TcpStream,
    peer: SocketAddr,
) -> Result<SocketAddr, Option<String>> {
    let proxies = &frontend.options.proxy_from;
    if !bind.options.accept_proxy || !proxies.iter().any(|block| block.contains(peer.ip())) {
        return Ok(peer);
    }

    // Boxed, so that other connections need no room for the header.
    Ok(Box::pin(read_proxy_header(stream)).await?.unwrap_or(peer))
}

async fn read_proxy_header(stream: &TcpStream) -> Result<Option<SocketAddr>, Option<String>> {
    let refused = |why: &str| Err(Some(why.to_owned()));
    let (mut space, mut seen) = ([0; proxied::PROXY_MAX], 0);
    let header = async {
        loop {
            // It is only looked at: what follows it must stay for the parser.
            let n = stream.peek(&mut space).await.unwrap_or(0);
            match proxied::read_header(&space[..n]) {
                ProxyHeader::Incomplete if n > seen && n < space.len() => seen = n,
                // More bytes wake nobody who has only looked.
                ProxyHeader::Incomplete if n > 0 => tokio::time::sleep(PEEK_AGAIN).await,
                found => return (found, n),
            }
        }
    };
    let (mut len, client) = match tokio::time::timeout(PROXY_LIMIT, header).await {
        Ok((ProxyHeader::Complete(len, client), _)) => (len, client),
        Ok((_, 0)) => return Err(None),
        Err(_) if seen == 0 => return Err(None),
        Err(_) => return refused("Truncated PROXY protocol header received"),
        Ok((_, n)) if proxied::is_begun(&space[..n]) => {
            return refused("Received an invalid PROXY protocol header");
        }
        Ok(_) => {
            return refused("Received something which does not look like a PROXY protocol header");
        }
    };
    while len > 0 {
        stream.readable().await.map_err(|_| None)?;
        len -= stream.try_read(&mut space[..len]).ok().filter(|n| *n > 0).ok_or(None)?;
    }
    Ok(client)
}
