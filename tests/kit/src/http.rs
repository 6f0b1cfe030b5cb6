//! An HTTP server that answers from a script and keeps its requests, with TLS if wanted, and a proxy to it. They run on threads
//! of their own, so that tests with and without a runtime can use them.

use std::collections::VecDeque;
use std::sync::{Arc, LazyLock, Mutex};
use std::time::Instant;

use rcgen::{CertifiedKey, KeyPair};
use rustls::RootCertStore;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::WebPkiClientVerifier;
use serde_json::Value;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::runtime::Runtime;
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;

use crate::Message;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.worker_threads(1).enable_all().build().unwrap()
});

/// A request as the server got it.
#[derive(Clone, Debug)]
pub struct Seen {
    /// When it was complete.
    pub at: Instant,
    /// Its first line.
    pub line: String,
    headers: Vec<(String, String)>,
    /// Its body; bytes that are no UTF-8 are replaced.
    pub body: String,
}

impl Seen {
    /// The first value of a header, or empty.
    #[must_use]
    pub fn header(&self, name: &str) -> &str {
        self.headers(name).first().copied().unwrap_or("")
    }

    /// All values of a header.
    #[must_use]
    pub fn headers(&self, name: &str) -> Vec<&str> {
        let same = |(known, _): &&(String, String)| known.eq_ignore_ascii_case(name);
        self.headers.iter().filter(same).map(|(_, value)| value.as_str()).collect()
    }

    /// All of the request that is the same in every run.
    #[must_use]
    pub fn dump(&self) -> String {
        let skipped = ["host", "content-length", "accept", "user-agent"];
        // Amazon's signature covers the host and its port.
        let changes = |name: &str, value: &str| {
            skipped.contains(&name.to_lowercase().as_str()) || value.starts_with("AWS4-")
        };
        let mut headers: Vec<String> = self
            .headers
            .iter()
            .filter(|(name, value)| !changes(name, value))
            .map(|(name, value)| format!("{}: {value}\n", name.to_lowercase()))
            .collect();
        headers.sort();
        format!("{}\n{}\n{}", self.line, headers.concat(), self.body)
    }

    /// The body as JSON.
    #[must_use]
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {}", self.body))
    }
}

/// An answer of the script.
#[derive(Clone, Debug)]
pub struct Reply {
    status: u16,
    headers: Vec<(&'static str, String)>,
    body: String,
    hangs: bool,
    /// Bytes of the body that are announced and never sent.
    missing: usize,
    /// Whether the connection stays open without them.
    stalls: bool,
}

impl Reply {
    /// A status with a body of plain text.
    #[must_use]
    pub fn text(status: u16, body: &str) -> Self {
        let headers = vec![("Content-Type", "text/plain".to_owned())];
        Self { status, headers, body: body.to_owned(), hangs: false, missing: 0, stalls: false }
    }

    /// A status with a JSON body.
    #[must_use]
    pub fn json(status: u16, body: &str) -> Self {
        let headers = vec![("Content-Type", "application/json".to_owned())];
        Self { headers, ..Self::text(status, body) }
    }

    /// A redirect.
    #[must_use]
    pub fn redirect(status: u16, to: &str) -> Self {
        Self { headers: vec![("Location", to.to_owned())], ..Self::text(status, "") }
    }

    /// The same answer with one more header.
    #[must_use]
    pub fn with_header(mut self, name: &'static str, value: &str) -> Self {
        self.headers.push((name, value.to_owned()));
        self
    }

    /// The same answer, closed after half of its body.
    #[must_use]
    pub fn without_end(mut self) -> Self {
        self.body.truncate(self.body.len() / 2);
        Self { missing: 10, ..self }
    }

    /// The same answer, which stops after half of its body.
    #[must_use]
    pub fn stalled(self) -> Self {
        Self { stalls: true, ..self.without_end() }
    }

    /// No answer at all.
    #[must_use]
    pub fn hang() -> Self {
        Self { hangs: true, ..Self::text(200, "") }
    }
}

/// A server on a free port of 127.0.0.1, until it is dropped. After the script it repeats the last answer.
pub struct Server {
    /// Its port.
    pub port: u16,
    scheme: &'static str,
    state: Arc<State>,
    task: AbortHandle,
}

#[derive(Default)]
struct State {
    seen: Mutex<Vec<Seen>>,
    names: Mutex<Vec<String>>,
    replies: Mutex<VecDeque<Reply>>,
}

impl Server {
    /// Starts a server without TLS.
    pub fn start(replies: impl IntoIterator<Item = Reply>) -> Self {
        Self::listen(replies, None)
    }

    /// Starts a server with TLS.
    pub fn start_tls(replies: impl IntoIterator<Item = Reply>, tls: rustls::ServerConfig) -> Self {
        Self::listen(replies, Some(TlsAcceptor::from(Arc::new(tls))))
    }

    fn listen(replies: impl IntoIterator<Item = Reply>, tls: Option<TlsAcceptor>) -> Self {
        let replies = Mutex::new(replies.into_iter().collect());
        let state = Arc::new(State { replies, ..State::default() });
        let scheme = if tls.is_some() { "https" } else { "http" };
        let own = Arc::clone(&state);
        let (port, task) = accept(move |stream| {
            let (own, tls) = (Arc::clone(&own), tls.clone());
            async move {
                match tls {
                    None => own.serve(stream).await,
                    Some(tls) => {
                        let Ok(stream) = tls.accept(stream).await else { return };
                        let name = stream.get_ref().1.server_name().unwrap_or("").to_owned();
                        own.names.lock().unwrap().push(name);
                        own.serve(stream).await;
                    }
                }
            }
        });
        Self { port, scheme, state, task }
    }

    /// The URL of a path.
    #[must_use]
    pub fn url(&self, path: &str) -> String {
        format!("{}://127.0.0.1:{}{path}", self.scheme, self.port)
    }

    /// The URL of a path at the host `localhost`.
    #[must_use]
    pub fn named_url(&self, path: &str) -> String {
        format!("{}://localhost:{}{path}", self.scheme, self.port)
    }

    /// Replaces the rest of the script. Returns the number of requests that got earlier replies.
    pub fn reply_from_now(&self, reply: Reply) -> usize {
        let mut replies = self.state.replies.lock().unwrap();
        *replies = [reply].into();

        self.count()
    }

    /// The number of requests so far.
    #[must_use]
    pub fn count(&self) -> usize {
        self.state.seen.lock().unwrap().len()
    }

    /// The requests after the first `count`.
    #[must_use]
    pub fn seen_since(&self, count: usize) -> Vec<Seen> {
        self.state.seen.lock().unwrap()[count..].to_vec()
    }

    /// All requests so far.
    #[must_use]
    pub fn seen(&self) -> Vec<Seen> {
        self.state.seen.lock().unwrap().clone()
    }

    /// Server names of all TLS handshakes so far, empty where there was none.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        self.state.names.lock().unwrap().clone()
    }

    /// The only request so far.
    #[track_caller]
    #[must_use]
    pub fn only(&self) -> Seen {
        let mut seen = self.seen();
        assert_eq!(seen.len(), 1, "{seen:#?}");
        seen.remove(0)
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl State {
    async fn serve(&self, mut stream: impl AsyncRead + AsyncWrite + Unpin) {
        let mut buffer = Vec::new();
        while let Some(seen) = read_request(&mut stream, &mut buffer).await {
            let reply = {
                let mut replies = self.replies.lock().unwrap();
                self.seen.lock().unwrap().push(seen);
                let next = replies.pop_front().expect("a script has at least one answer");
                if replies.is_empty() {
                    replies.push_back(next.clone());
                }
                next
            };
            if reply.hangs {
                std::future::pending::<()>().await;
            }
            let headers: String =
                reply.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")).collect();
            let answer = format!(
                "HTTP/1.1 {} X\r\n{headers}Content-Length: {}\r\n\r\n{}",
                reply.status,
                reply.body.len() + reply.missing,
                reply.body
            );
            let written = stream.write_all(answer.as_bytes()).await;
            if reply.stalls {
                std::future::pending::<()>().await;
            }
            if written.is_err() || reply.missing > 0 {
                return;
            }
        }
    }
}

/// Serves connections to a free port until the task is aborted.
fn accept<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> (u16, AbortHandle)
where
    F: Future<Output = ()> + Send + 'static,
{
    let listener = crate::listener();
    let port = listener.local_addr().unwrap().port();
    listener.set_nonblocking(true).unwrap();
    let task = RUNTIME.spawn(async move {
        let listener = tokio::net::TcpListener::from_std(listener).unwrap();
        // Ends the connections when it is dropped.
        let mut connections = JoinSet::new();
        while let Ok((stream, _)) = listener.accept().await {
            connections.spawn(serve(stream));
        }
    });
    (port, task.abort_handle())
}

/// A proxy that connects all clients to one server and keeps their CONNECT requests.
pub struct Tunnel {
    port: u16,
    asked: Arc<Mutex<Vec<Seen>>>,
    task: AbortHandle,
}

impl Tunnel {
    /// Starts a tunnel to `server`.
    #[must_use]
    pub fn start(server: &Server) -> Self {
        let asked: Arc<Mutex<Vec<Seen>>> = Arc::default();
        let (keep, to) = (Arc::clone(&asked), server.port);
        let (port, task) = accept(move |mut stream| {
            let keep = Arc::clone(&keep);
            async move {
                let Some(seen) = read_request(&mut stream, &mut Vec::new()).await else { return };
                keep.lock().unwrap().push(seen);
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await;
                let mut server = TcpStream::connect(("127.0.0.1", to)).await.unwrap();
                let _ = tokio::io::copy_bidirectional(&mut stream, &mut server).await;
            }
        });
        Self { port, asked, task }
    }

    /// The proxy's URL.
    #[must_use]
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.port)
    }

    /// All CONNECT requests so far.
    #[must_use]
    pub fn asked(&self) -> Vec<Seen> {
        self.asked.lock().unwrap().clone()
    }
}

impl Drop for Tunnel {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// A self-signed certificate, and a server's settings with it.
pub struct Authority {
    /// The certificate as PEM.
    pub ca: String,
    /// Its key.
    pub key: KeyPair,
    /// Settings of a server that shows it.
    pub server: rustls::ServerConfig,
}

/// Makes a certificate for `name`; with `clients` the server demands the same from them.
#[must_use]
pub fn authority(name: &str, clients: bool) -> Authority {
    let CertifiedKey { cert, signing_key } =
        rcgen::generate_simple_self_signed([name.to_owned()]).unwrap();
    #[expect(deprecated, reason = "tests need no post-quantum key exchange")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let builder = rustls::ServerConfig::builder_with_provider(Arc::clone(&provider))
        .with_safe_default_protocol_versions()
        .unwrap();
    let builder = if clients {
        let mut roots = RootCertStore::empty();
        roots.add(cert.der().clone()).unwrap();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::new(roots), provider).build();
        builder.with_client_cert_verifier(verifier.unwrap())
    } else {
        builder.with_no_client_auth()
    };
    let key = PrivateKeyDer::try_from(signing_key.serialize_der()).unwrap();
    let chain: Vec<CertificateDer<'static>> = vec![cert.der().clone()];
    let server = builder.with_single_cert(chain, key).unwrap();
    Authority { ca: cert.pem(), key: signing_key, server }
}

/// Reads the next request; `None` at the end of the connection. `buffer` keeps what follows it.
pub async fn read_request(
    stream: &mut (impl AsyncRead + Unpin),
    buffer: &mut Vec<u8>,
) -> Option<Seen> {
    loop {
        if let Some(request) = Message::take(buffer) {
            let body = request.text();
            let Message { line, headers, .. } = request;
            return Some(Seen { at: crate::now(), line, headers, body });
        }

        if stream.read_buf(buffer).await.ok()? == 0 {
            return None;
        }
    }
}
