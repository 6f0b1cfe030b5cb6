//! The web server: HTTP over given listeners, with limits on everything that a client can make large or slow, and a graceful stop.
//! The answers come from a handler.

mod activity;
mod body;
mod body_budget;
mod connection;
mod connections;
mod gate;
mod settings;
mod shared;
mod tls;
mod users;

use std::{io, net::SocketAddr, sync::Arc, time::Duration};

use http::{Request, Response};
use hyper::body::Incoming;
use tokio::{
    net::{TcpListener, tcp::OwnedWriteHalf},
    task::JoinSet,
};
use tokio_util::sync::CancellationToken;
use tracing::{debug, warn};

use crate::trust::RefusedHandshakes;
use connections::Connections;

pub use body::{Body, BodyError, read_body};
pub use body_budget::BodyBudget;
pub use connections::client_network;
pub use gate::{BasicLogin, Gate, GateError};
pub use settings::{ClientAuth, RateLimit, TlsSettings, WebSettings};
pub use tls::TlsError;
pub use users::{Passwords, UserList, hash, is_hash, is_hash_of, users};

/// What clients may use. The defaults are those of the node and of the balancer's pages.
#[derive(Debug, Clone)]
pub struct Limits {
    /// From the first byte of a request's head to its last.
    pub header_timeout: Duration,
    /// Without a byte moving: within a body, or while writing an answer.
    pub idle_timeout: Duration,
    /// From an answer to the next request. Longer than clients keep a connection: what they send while the server closes it
    /// is lost, and clients do not repeat a POST.
    pub keep_alive_timeout: Duration,
    /// Bytes of a request's head; more is answered 431.
    pub header_max_bytes: usize,
    /// Header lines; more is answered 431.
    pub headers_max: usize,
    /// Open connections, and no more than three quarters of the process's descriptors: for a
    /// further one the longest idle one is closed, or itself when none is idle.
    pub connections_max: usize,
    /// Open connections from one address, so that no client can take all. A balancer is one address.
    pub connections_of_one_max: usize,
    /// How long running requests may take once the server stops; then they are cut off.
    pub stop_grace: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            header_timeout: Duration::from_secs(10),
            idle_timeout: Duration::from_secs(120),
            // Prometheus and every other client of Go's keep theirs for up to five minutes.
            keep_alive_timeout: Duration::from_mins(6),
            header_max_bytes: 64 * 1024,
            headers_max: 128,
            connections_max: 20_000,
            connections_of_one_max: 15_000,
            stop_grace: Duration::from_secs(5),
        }
    }
}

/// How a server treats its clients.
#[derive(Clone, Default)]
pub struct Settings {
    /// What they may use.
    pub limits: Limits,
    /// TLS, users, headers and rate limit of `web.yml`; absent: plain HTTP for everybody.
    pub gate: Option<Arc<Gate>>,
    /// Where refused TLS handshakes are recorded.
    pub handshakes: Arc<RefusedHandshakes>,
}

impl From<Limits> for Settings {
    fn from(limits: Limits) -> Self {
        Self { limits, ..Self::default() }
    }
}

/// The other end of a request's connection.
#[derive(Debug, Clone)]
pub struct Peer {
    /// Where the connection comes from; a balancer's address if there is one in between.
    pub address: SocketAddr,
    /// Whether the connection is TLS.
    pub encrypted: bool,
    socket: Arc<OwnedWriteHalf>,
}

impl Peer {
    /// Whether the client has closed the connection and does not wait for the answer. Unread bytes hide that.
    #[must_use]
    pub fn has_closed(&self) -> bool {
        shared::has_closed((*self.socket).as_ref())
    }

    /// Ends the connection; what is still to be sent is lost.
    pub fn close(&self) {
        // It may have ended by itself.
        let _ = socket2::SockRef::from((*self.socket).as_ref()).shutdown(std::net::Shutdown::Both);
    }
}

/// Answers requests. Implemented by every suitable async function or closure.
pub trait Handler: Clone + Send + Sync + 'static {
    /// One request, one answer. A panic inside is caught, logged and answered 500.
    fn answer(
        &self,
        request: Request<Incoming>,
        peer: Peer,
    ) -> impl Future<Output = Response<Body>> + Send;

    /// Observes each POST that gets an error status, from the handler or from the gate.
    fn post_refused(&self, _path: &str, _peer: SocketAddr, _response: &Response<Body>) {}
}

impl<F, A> Handler for F
where
    F: Fn(Request<Incoming>, Peer) -> A + Clone + Send + Sync + 'static,
    A: Future<Output = Response<Body>> + Send,
{
    fn answer(
        &self,
        request: Request<Incoming>,
        peer: Peer,
    ) -> impl Future<Output = Response<Body>> + Send {
        self(request, peer)
    }
}

/// Serves until `stop` is cancelled and the running requests have ended, or were cut off after
/// [`Limits::stop_grace`]. Listeners close as soon as `stop` is cancelled.
pub async fn serve(
    listeners: Vec<TcpListener>,
    settings: impl Into<Settings>,
    handler: impl Handler,
    stop: CancellationToken,
) {
    let settings = settings.into();
    let limits = &settings.limits;
    let open = Connections::new(limits.connections_max, limits.connections_of_one_max);
    let mut acceptors = JoinSet::new();
    for listener in listeners {
        let server = connection::Server {
            settings: settings.clone(),
            handler: handler.clone(),
            stop: stop.clone(),
        };
        acceptors.spawn(accept_all(listener, server, Arc::clone(&open)));
    }
    while acceptors.join_next().await.is_some() {}
}

async fn accept_all<H: Handler>(
    listener: TcpListener,
    server: connection::Server<H>,
    open: Arc<Connections>,
) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = server.stop.cancelled() => break,
            accepted = listener.accept() => accepted,
            Some(_) = connections.join_next(), if !connections.is_empty() => continue,
        };
        match accepted {
            Ok((socket, address)) => {
                let activity = server.activity();
                let Some(permit) = open.admit(Arc::clone(&activity), address.ip()) else {
                    debug!(peer = %address, "connection rejected: too many open connections");
                    continue;
                };
                let server = server.clone();
                connections.spawn(async move {
                    server.run(socket, address, &activity).await;
                    drop(permit);
                });
            }
            Err(error) => pause_after(&error).await,
        }
    }
    drop(listener);
    let all_ended = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(server.settings.limits.stop_grace, all_ended).await.is_err() {
        debug!("aborted unfinished requests at shutdown");
    }
}

/// Running out of descriptors passes when connections end; a client that went away is no error.
async fn pause_after(error: &io::Error) {
    use io::ErrorKind::{ConnectionAborted, ConnectionRefused, ConnectionReset};
    if !matches!(error.kind(), ConnectionAborted | ConnectionRefused | ConnectionReset) {
        warn!(%error, "accepting connections failed, will retry");
        crate::host::shortage::DESCRIPTORS.note();
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

#[cfg(test)]
mod tests;

#[cfg(test)]
mod tls_tests;
