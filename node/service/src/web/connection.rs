//! One connection from its first byte to its last.

use std::{
    convert::Infallible, io, net::SocketAddr, panic::AssertUnwindSafe, pin::Pin, sync::Arc,
    time::Duration,
};

use futures_util::FutureExt;
use http::{HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::{
    body::{Body as _, Incoming},
    server::conn::{http1, http2},
    service::service_fn,
};
use hyper_util::rt::{TokioExecutor, TokioIo};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
    time::Instant,
};
use tokio_rustls::{TlsAcceptor, server::TlsStream};
use tokio_util::sync::CancellationToken;
use tracing::{debug, error};

use super::{
    Body, Handler, Peer, Settings,
    activity::{Activity, Watched},
    shared::Shared,
};

/// HTTP/2 streams of one connection.
const STREAMS_MAX: u32 = 100;

/// The answer to plain HTTP on a port with TLS, and the time to send it.
const PLAIN_REFUSED: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain; charset=utf-8\r\nConnection: \
        close\r\n\r\nThis port accepts only HTTPS: use an address that begins with https://\n";
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// What all connections of a server share.
#[derive(Clone)]
pub(super) struct Server<H> {
    pub(super) settings: Settings,
    pub(super) handler: H,
    pub(super) stop: CancellationToken,
}

impl<H: Handler> Server<H> {
    /// For a new connection.
    pub(super) fn activity(&self) -> Arc<Activity> {
        Arc::new(Activity::new(&self.settings.limits))
    }

    /// Serves requests until the client or `stop` ends the connection, it is idle for too long, or it is
    /// closed to make room.
    pub(super) async fn run(
        &self,
        socket: TcpStream,
        address: SocketAddr,
        activity: &Arc<Activity>,
    ) {
        tokio::select! {
            () = self.serve_all(socket, address, activity) => {}
            () = activity.closed() => {
                debug!(peer = %address, "closed an idle connection: too many open connections");
            }
        }
    }

    async fn serve_all(&self, socket: TcpStream, address: SocketAddr, activity: &Arc<Activity>) {
        // Answers are written whole, so waiting for more to send only delays them.
        let _ = socket.set_nodelay(true);
        let stream = Shared::new(socket);
        let socket = Arc::clone(&stream.for_handlers);
        let peer = |encrypted| Peer { address, encrypted, socket: Arc::clone(&socket) };
        let gate = self.settings.gate.as_deref();
        if let Some(gate) = gate {
            gate.refresh().await;
        }

        let Some(config) = gate.and_then(super::Gate::tls) else {
            return self.http1(stream, peer(false), activity).await;
        };
        let handshake = handshake(stream, TlsAcceptor::from(config));
        let begun = tokio::time::timeout(self.settings.limits.header_timeout, handshake);
        match self.stop.run_until_cancelled(begun).await {
            Some(Ok(Handshake::Done(stream))) => match stream.get_ref().1.alpn_protocol() {
                Some(b"h2") => self.http2(stream, peer(true), activity).await,
                _ => self.http1(stream, peer(true), activity).await,
            },
            Some(Ok(Handshake::Plain(stream))) => {
                let reason = "plain HTTP request to a port with TLS, the client must use https://";
                self.settings.handshakes.record(address, reason);
                // A client that does not read in time gets no answer.
                let _ = tokio::time::timeout(REFUSAL_TIMEOUT, refuse_plain(stream)).await;
            }
            Some(Ok(Handshake::Failed(error))) => {
                let error = self.settings.handshakes.failed(address, &error);
                debug!(peer = %address, %error, "TLS handshake failed");
            }
            Some(Err(_)) => debug!(peer = %address, "TLS handshake timed out"),
            None => {}
        }
    }

    async fn http1(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        peer: Peer,
        activity: &Arc<Activity>,
    ) {
        let limits = &self.settings.limits;
        let stream = TokioIo::new(Watched { stream, activity: Arc::clone(activity) });
        let service = service_fn(|request| self.serve(request, peer.clone(), activity));
        let connection = http1::Builder::new()
            .max_header_size(limits.header_max_bytes)
            .max_headers(limits.headers_max)
            // Go's server does both too: a client may close its sending half and still read, and
            // scripts look for `Content-Type`.
            .half_close(true)
            .title_case_headers(true)
            .serve_connection(stream, service);
        self.drive(
            std::pin::pin!(connection),
            |one| one.graceful_shutdown(),
            activity,
            peer.address,
        )
        .await;
    }

    async fn http2(
        &self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        peer: Peer,
        activity: &Arc<Activity>,
    ) {
        let limits = &self.settings.limits;
        activity.set_framed();
        let stream = TokioIo::new(Watched { stream, activity: Arc::clone(activity) });
        // Requests of HTTP/2 run as tasks of their own, so they take copies along.
        let (server, watched, from) = (self.clone(), Arc::clone(activity), peer.clone());
        let service = service_fn(move |mut request| {
            set_host_from_authority(&mut request);
            let (server, activity, peer) = (server.clone(), Arc::clone(&watched), from.clone());
            async move { server.serve(request, peer, &activity).await }
        });
        let connection = http2::Builder::new(TokioExecutor::new())
            .max_header_list_size(u32::try_from(limits.header_max_bytes).unwrap_or(u32::MAX))
            .max_concurrent_streams(STREAMS_MAX)
            .serve_connection(stream, service);
        self.drive(
            std::pin::pin!(connection),
            |one| one.graceful_shutdown(),
            activity,
            peer.address,
        )
        .await;
    }

    /// Runs the connection; closes it when it is idle for too long, and gracefully when the server stops.
    async fn drive<C: Future<Output = hyper::Result<()>>>(
        &self,
        mut connection: Pin<&mut C>,
        shut_down: impl Fn(Pin<&mut C>),
        activity: &Activity,
        peer: SocketAddr,
    ) {
        let mut stopping = false;
        loop {
            let wake = activity.deadline().min(Instant::now() + activity.longest_sleep());
            tokio::select! {
                ended = connection.as_mut() => {
                    if let Err(error) = ended {
                        debug!(%peer, %error, "client connection closed with an error");
                    }
                    return;
                }
                () = self.stop.cancelled(), if !stopping => {
                    stopping = true;
                    shut_down(connection.as_mut());
                }
                () = tokio::time::sleep_until(wake) => {
                    if activity.deadline() <= Instant::now() {
                        debug!(%peer, "closed a connection after an inactivity timeout");
                        return;
                    }
                }
            }
        }
    }

    async fn serve(
        &self,
        mut request: Request<Incoming>,
        peer: Peer,
        activity: &Arc<Activity>,
    ) -> Result<Response<Body>, Infallible> {
        let post =
            (request.method() == Method::POST).then(|| (request.uri().clone(), peer.address));
        activity.begin_answer(!request.body().is_end_stream());
        let is_head = request.method() == Method::HEAD;
        let answer = match &self.settings.gate {
            None => guarded(&self.handler, request, peer).await,
            // As Go's server does: some health checks send this, without a password.
            Some(_) if request.method() == Method::OPTIONS && request.uri() == "*" => {
                guarded(&self.handler, request, peer).await
            }
            Some(gate) => match gate.admit(&request).await {
                Err(refusal) => *refusal,
                Ok((headers, login)) => {
                    request.extensions_mut().insert(login);
                    let mut answer = guarded(&self.handler, request, peer).await;
                    answer.headers_mut().extend(headers);
                    answer
                }
            },
        };
        let answer = if is_head { without_body(answer) } else { answer };
        if let Some((uri, address)) = post.filter(|_| answer.status().as_u16() >= 400) {
            self.handler.post_refused(uri.path(), address, &answer);
        }
        Ok(answer.map(|body| body.with_ending(Arc::clone(activity))))
    }
}

/// How a connection to a port with TLS has begun.
enum Handshake {
    Done(Box<TlsStream<Shared>>),
    /// With a request in plain HTTP.
    Plain(Shared),
    Failed(io::Error),
}

async fn handshake(mut stream: Shared, acceptor: TlsAcceptor) -> Handshake {
    let mut first = [0];
    match stream.reader.peek(&mut first).await {
        // TLS begins with a byte that is no letter, a plain request with its method.
        Ok(1) if first[0].is_ascii_uppercase() => Handshake::Plain(stream),
        Ok(_) => acceptor
            .accept(stream)
            .await
            .map(Box::new)
            .map_or_else(Handshake::Failed, Handshake::Done),
        Err(error) => Handshake::Failed(error),
    }
}

/// Answers plain HTTP on a port with TLS. What the client still sends is read, or the system would discard the answer.
async fn refuse_plain(mut stream: Shared) -> io::Result<()> {
    stream.write_all(PLAIN_REFUSED).await?;
    stream.shutdown().await?;
    tokio::io::copy(&mut stream, &mut tokio::io::sink()).await.map(drop)
}

/// The answer to HEAD, with the length that GET would get: the library leaves bodies out over HTTP/1 alone.
fn without_body(answer: Response<Body>) -> Response<Body> {
    let (mut head, body) = answer.into_parts();
    if let Some(length) = body.size_hint().exact() {
        head.headers.entry(header::CONTENT_LENGTH).or_insert(length.into());
    }
    Response::from_parts(head, Body::empty())
}

/// The handler's answer; a panic becomes a 500.
async fn guarded(handler: &impl Handler, request: Request<Incoming>, peer: Peer) -> Response<Body> {
    let (uri, address) = (request.uri().clone(), peer.address);
    match AssertUnwindSafe(handler.answer(request, peer)).catch_unwind().await {
        Ok(response) => response,
        Err(_) => {
            error!(
                peer = %address,
                path = uri.path(),
                "request handler panicked; report this as a bug"
            );
            internal_error()
        }
    }
}

fn internal_error() -> Response<Body> {
    let mut response = Response::new(Body::from("Internal Server Error\n"));
    *response.status_mut() = StatusCode::INTERNAL_SERVER_ERROR;
    let text = header::HeaderValue::from_static("text/plain; charset=utf-8");
    response.headers_mut().insert(header::CONTENT_TYPE, text);
    response
}

/// HTTP/2 names the host in `:authority`, and handlers read `Host`.
/// Source: RFC 9113, section 8.3.1.
fn set_host_from_authority(request: &mut Request<Incoming>) {
    let authority = request.uri().authority().map(|name| HeaderValue::from_str(name.as_str()));
    if let Some(Ok(host)) = authority {
        request.headers_mut().insert(header::HOST, host);
    }
}
