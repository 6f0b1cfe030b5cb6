//! A pool of connections to servers, direct or through a proxy. It knows neither credentials nor redirects.

use std::future::{Ready, ready};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::Uri;
use http::header::{HeaderValue, PROXY_AUTHORIZATION, USER_AGENT};
use http_body_util::Full;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::proxy::{SocksV4, SocksV5};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::client::legacy::{self, Client, ResponseFuture};
use hyper_util::client::proxy::matcher::Intercept;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::pki_types::ServerName;
use tocsin_service::host::Resolver;
use tocsin_service::trust;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tower_service::Service;

use super::descriptors::{self, Descriptor, DescriptorShare};
use super::proxy::Proxies;
use super::tls::{self, Material};
use super::{BoxError, BuildError, Deny, HEADERS_MAX, Wire, tunnel};
use crate::config_reader::http::TlsConfig;

/// For name resolution, connection, proxy and TLS together: the system waits 5 s for a dead name server before it asks the next.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// An idle connection is closed after this time. Source: prometheus/common, `config/http_config.go`, as the next two.
const IDLE_TIMEOUT: Duration = Duration::from_secs(300);
const IDLE_MAX: usize = 1000;
const PING_EVERY: Duration = Duration::from_secs(60);

/// The version of HTTP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// HTTP/1.1.
    One,
    /// HTTP/2, also without TLS.
    Two,
    /// HTTP/2 if the server has it in the TLS handshake, HTTP/1.1 otherwise.
    Negotiated,
}

/// A pool of connections.
#[derive(Clone, Debug)]
pub(crate) struct Connections {
    pooled: Client<Dial, Full<Bytes>>,
    /// Used while descriptors are scarce.
    unpooled: Client<Dial, Full<Bytes>>,
    proxies: Arc<Proxies>,
}

impl Connections {
    /// Makes an empty pool.
    /// # Errors
    /// On certificates, keys and a `server_name` that cannot be used.
    pub(crate) fn build(
        config: &TlsConfig,
        material: &Material,
        proxies: Proxies,
        version: Version,
        deny: &Arc<Deny>,
    ) -> Result<Self, BuildError> {
        let mut tls = tls::client_config(config, material)?;
        let to_proxy = TlsConnector::from(Arc::new(tls.clone()));
        let offers: &[&[u8]] = match version {
            Version::One => &[b"http/1.1"],
            Version::Two => &[b"h2"],
            Version::Negotiated => &[b"h2", b"http/1.1"],
        };
        tls.alpn_protocols = offers.iter().map(|protocol| protocol.to_vec()).collect();
        let name = Some(&config.server_name).filter(|name| !name.is_empty());
        let name = name.map(|name| ServerName::try_from(name.clone())).transpose();
        let name = name.map_err(|error| BuildError::new("tls_config: server_name", error))?;
        let proxies = Arc::new(proxies);
        let dial = Dial {
            deny: Arc::clone(deny),
            proxies: Arc::clone(&proxies),
            tls: TlsConnector::from(Arc::new(tls)),
            to_proxy,
            name,
            uses_system_store: tls::uses_system_store(config),
            resolver: Resolver::default(),
            unpooled: None,
        };

        let mut builder = legacy::Builder::new(TokioExecutor::new());
        builder
            .timer(TokioTimer::new())
            .pool_timer(TokioTimer::new())
            .pool_idle_timeout(IDLE_TIMEOUT)
            .pool_max_idle_per_host(IDLE_MAX)
            // Receivers that people wrote themselves may expect `Content-Type` in this case.
            .http1_title_case_headers(true)
            // Go accepts such headers. An error would repeat a message that has arrived.
            .http1_allow_spaces_after_header_name_in_responses(true)
            .http1_allow_obsolete_multiline_headers_in_responses(true)
            .http1_ignore_invalid_headers_in_responses(true)
            .http1_max_headers(HEADERS_MAX)
            .http2_only(version == Version::Two)
            .http2_keep_alive_interval(PING_EVERY);

        let pooled = builder.build(dial.clone());
        let dial = Dial { unpooled: Some(DescriptorShare::default()), ..dial };
        let unpooled = builder.pool_max_idle_per_host(0).build(dial);
        Ok(Self { pooled, unpooled, proxies })
    }

    /// Sends a request and returns the answer once its header is read. When a pooled connection proves closed, the request is sent
    /// again only if none of it was sent.
    /// # Errors
    /// When the network fails, without a URL in the text.
    pub(crate) fn request(&self, mut request: http::Request<Full<Bytes>>) -> ResponseFuture {
        let proxy = match request.uri().scheme_str() {
            // Tunnels have it in their CONNECT request.
            Some("http") if !self.proxies.always_tunnels => self.proxies.intercept(request.uri()),
            _ => None,
        };
        let headers = request.headers_mut();
        headers.entry(USER_AGENT).or_insert(HeaderValue::from_static(crate::version::USER_AGENT));
        if let Some(login) = proxy.and_then(Intercept::basic_auth) {
            headers.entry(PROXY_AUTHORIZATION).or_insert(login.clone());
        }

        let client = if descriptors::may_pool() { &self.pooled } else { &self.unpooled };
        client.request(request)
    }
}

/// Opens connections.
#[derive(Clone)]
struct Dial {
    deny: Arc<Deny>,
    proxies: Arc<Proxies>,
    tls: TlsConnector,
    to_proxy: TlsConnector,
    /// The name that certificates must have in place of the host.
    name: Option<ServerName<'static>>,
    uses_system_store: bool,
    resolver: Resolver,
    /// For connections that serve one request.
    unpooled: Option<DescriptorShare>,
}

/// A proxy that cannot be reached or opens no connection.
#[derive(Debug, thiserror::Error)]
#[error("proxy")]
struct ProxyError(#[source] BoxError);

impl Dial {
    async fn dial(self, to: Uri) -> Result<OpenConnection, BoxError> {
        let (host, port) = address(&to)?;
        let _descriptor = match &self.unpooled {
            Some(share) => share.acquire().await,
            None => Descriptor::pooled(),
        };

        let (wire, is_forwarded) = match self.proxies.intercept(&to) {
            None => (self.tcp(&self.deny, host, port).await?, false),
            Some(proxy) => self.through(proxy, &to).await.map_err(ProxyError)?,
        };
        if to.scheme_str() != Some("https") {
            let io = TokioIo::new(wire);
            return Ok(OpenConnection { io, is_forwarded, is_http2: false, _descriptor });
        }

        let encrypted = self.handshake(&self.tls, host, wire).await?;
        let is_http2 = encrypted.get_ref().1.alpn_protocol() == Some(b"h2");
        let io = TokioIo::new(Box::new(encrypted) as Wire);
        Ok(OpenConnection { io, is_forwarded, is_http2, _descriptor })
    }

    async fn tcp(&self, deny: &Deny, host: &str, port: u16) -> Result<Wire, BoxError> {
        #[cfg(test)]
        if let Some(dialer) = deny.dialer.clone().filter(|_| host.ends_with(".test")) {
            let Some(wire) = dialer.dial(host) else { return std::future::pending().await };
            return Ok(wire?);
        }

        Ok(Box::new(deny.connect(&self.resolver, host, port, CONNECT_TIMEOUT).await?))
    }

    async fn handshake(
        &self,
        connector: &TlsConnector,
        host: &str,
        wire: Wire,
    ) -> Result<TlsStream<Wire>, BoxError> {
        if self.uses_system_store {
            trust::system::prepare().await;
        }

        Ok(connector.connect(self.name(host)?, wire).await?)
    }

    /// Connects through a proxy: by a tunnel to `to`, or to the proxy itself, which forwards requests; the flag is true for the latter.
    async fn through(&self, proxy: &Intercept, to: &Uri) -> Result<(Wire, bool), BoxError> {
        let at = proxy.uri();
        let (host, port) = address(at)?;
        // Denied networks do not matter: the proxy is configured, and no template can name it.
        let mut wire = self.tcp(&Deny::default(), host, port).await?;
        if at.scheme_str() == Some("https") {
            wire = Box::new(self.handshake(&self.to_proxy, host, wire).await?);
        }
        let scheme = at.scheme_str().unwrap_or_default();
        if scheme.starts_with("http")
            && to.scheme_str() == Some("http")
            && !self.proxies.always_tunnels
        {
            return Ok((wire, true));
        }

        let resolves_here = scheme == "socks4" || (scheme == "socks5" && !self.deny.is_empty());
        let target = self.target(to, resolves_here).await?;
        if scheme.starts_with("http") {
            let mut headers = self.proxies.headers.clone();
            if let Some(login) = proxy.basic_auth() {
                headers.insert(PROXY_AUTHORIZATION, login.clone());
            }
            return Ok((tunnel::open(wire, &target, headers).await?, false));
        }

        let opened = ProxyConnection(Some(TokioIo::new(wire)));
        let target = format!("tcp://{target}/").parse()?;
        let wire = if scheme.starts_with("socks4") {
            SocksV4::new(at.clone(), opened).call(target).await?
        } else {
            let mut socks = SocksV5::new(at.clone(), opened);
            if let Some((name, password)) = proxy.raw_auth() {
                socks = socks.with_auth(name.to_owned(), password.to_owned());
            }
            socks.call(target).await?
        };
        Ok((wire.into_inner(), false))
    }

    /// Host and port to ask a proxy for. With `resolves_here`, the host is an allowed address.
    async fn target(&self, to: &Uri, resolves_here: bool) -> Result<String, BoxError> {
        let (host, port) = address(to)?;
        if !resolves_here {
            return Ok(format!("{}:{port}", to.host().unwrap_or_default()));
        }

        let found = self.deny.lookup(&self.resolver, host, port).await?;
        Ok(found.first().ok_or("the host name has no address")?.to_string())
    }

    /// The name that the certificate must have.
    fn name(&self, host: &str) -> Result<ServerName<'static>, BoxError> {
        match &self.name {
            Some(name) => Ok(name.clone()),
            None => Ok(ServerName::try_from(host.to_owned())?),
        }
    }
}

/// Host and port of a server or a proxy.
fn address(uri: &Uri) -> Result<(&str, u16), BoxError> {
    let host = uri.host().ok_or("the URL has no host")?;
    let usual = match uri.scheme_str() {
        Some("https") => 443,
        Some(scheme) if scheme.starts_with("socks") => 1080,
        _ => 80,
    };
    let bare = host.trim_start_matches('[').trim_end_matches(']');
    Ok((bare, uri.port_u16().unwrap_or(usual)))
}

impl Service<Uri> for Dial {
    type Response = OpenConnection;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<OpenConnection, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, to: Uri) -> Self::Future {
        let via = if self.proxies.intercept(&to).is_some() { "proxy: " } else { "" };
        let dial = self.clone().dial(to);

        Box::pin(async move {
            let late = |_| format!("{via}no connection within {CONNECT_TIMEOUT:?}");
            tokio::time::timeout(CONNECT_TIMEOUT, dial).await.map_err(late)?
        })
    }
}

/// An open connection to a proxy, as a connector for hyper-util's proxy protocols.
struct ProxyConnection(Option<TokioIo<Wire>>);

impl Service<Uri> for ProxyConnection {
    type Response = TokioIo<Wire>;
    type Error = BoxError;
    type Future = Ready<Result<TokioIo<Wire>, BoxError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        ready(self.0.take().ok_or_else(|| "the connection is in use".into()))
    }
}

/// Marks a response that a forwarding proxy has passed on, or has made itself.
#[derive(Clone, Copy)]
pub(super) struct Forwarded;

/// An open connection.
struct OpenConnection {
    io: TokioIo<Wire>,
    /// Whether it ends at a forwarding proxy, whose requests have whole URLs.
    is_forwarded: bool,
    is_http2: bool,
    _descriptor: Descriptor,
}

impl Connection for OpenConnection {
    fn connected(&self) -> Connected {
        let connected = Connected::new().proxy(self.is_forwarded);
        let connected = if self.is_forwarded { connected.extra(Forwarded) } else { connected };
        if self.is_http2 { connected.negotiated_h2() } else { connected }
    }
}

impl Read for OpenConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_read(context, buffer)
    }
}

impl Write for OpenConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<std::io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(context, bytes)
    }

    fn poll_flush(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(context)
    }

    fn poll_shutdown(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<std::io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, Ipv6Addr};
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use http_body_util::Full;
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::TcpStream;

    use super::{Connections, Material, Version};
    use crate::client::{Deny, Proxies, report};
    use crate::config_reader::http::{ProxyConfig, TlsConfig};
    use crate::notify::testing::*;

    /// A webhook at `url` with the `server_name` `hooks.test`, the CA `ca`, and `more` in `http_config`.
    fn webhook(url: &str, ca: &str, more: &str) -> String {
        let ca: String = ca.lines().map(|line| format!("        {line}\n")).collect();
        let tls = format!("    tls_config:\n      server_name: hooks.test\n      ca: |\n{ca}");
        format!("webhook_configs:\n- url: {url}\n  http_config:\n{tls}{more}")
    }

    /// A server with a certificate for that name, and its CA.
    async fn server(replies: impl IntoIterator<Item = Reply>) -> (Server, String) {
        let authority = authority("hooks.test", false);
        (Server::start_tls(replies, authority.server), authority.ca)
    }

    #[tokio::test]
    async fn the_handshake_has_the_configured_name_and_the_request_the_urls() {
        let (server, ca) = server([Reply::text(200, "")]).await;
        let url = server.named_url("/hook?a=b");
        for _ in 0..2 {
            send(&notifier(&webhook(&url, &ca, "")), &firing()).await.unwrap();
        }
        assert_eq!(server.names(), ["hooks.test", "hooks.test"]);
        let seen = server.seen().remove(0);
        assert_eq!(seen.line, "POST /hook?a=b HTTP/1.1");
        assert!(seen.header("host").starts_with("localhost:"), "{seen:?}");
        assert_eq!(seen.header("content-type"), "application/json");
        assert_eq!(seen.header("user-agent"), crate::version::USER_AGENT);
        assert_eq!(seen.json()["status"], "firing");
    }

    #[tokio::test]
    async fn one_connection_serves_many_notifications() {
        let (server, ca) = server([Reply::text(200, "")]).await;
        let notifier = server.notifier(&webhook("URL", &ca, ""));
        for _ in 0..3 {
            send(&notifier, &firing()).await.unwrap();
        }
        assert_eq!((server.seen().len(), server.names().len()), (3, 1));
    }

    #[tokio::test]
    async fn a_proxy_is_asked_for_the_urls_host() {
        let (server, ca) = server([Reply::text(200, "")]).await;
        let tunnel = Tunnel::start(&server);
        let proxy = tunnel.url().replace("http://", "http://me:pw@");
        let more =
            format!("    proxy_url: {proxy}\n    proxy_connect_header:\n      X-Way: [out]\n");
        let url = "https://elsewhere.test:444/";
        send(&notifier(&webhook(url, &ca, &more)), &firing()).await.unwrap();
        let asked = tunnel.asked().remove(0);
        assert_eq!(asked.line, "CONNECT elsewhere.test:444 HTTP/1.1");
        assert_eq!(asked.header("x-way"), "out");
        assert_eq!(asked.header("proxy-authorization"), "Basic bWU6cHc=");
        assert_eq!(server.names(), ["hooks.test"]);
        assert_eq!(server.only().header("host"), "elsewhere.test:444");
    }

    #[tokio::test]
    async fn redirects_are_followed_as_without_a_name() {
        for (status, line) in [(303, "GET /new HTTP/1.1"), (307, "POST /new HTTP/1.1")] {
            let (server, ca) =
                server([Reply::redirect(status, "/new"), Reply::text(200, "")]).await;
            let login = "    authorization:\n      credentials: abc\n";
            send(&server.notifier(&webhook("URL", &ca, login)), &firing()).await.unwrap();
            let seen = server.seen().remove(1);
            assert_eq!((seen.line.as_str(), seen.body.is_empty()), (line, status == 303));
            assert_eq!(seen.header("authorization"), "Bearer abc");
        }
        let (server, ca) = server([Reply::redirect(301, "/")]).await;
        let notifier = server.notifier(&webhook("URL", &ca, ""));
        let error = crate::client::report(&send(&notifier, &firing()).await.unwrap_err());
        assert!(error.contains("10 redirects") && !error.contains("SECRET"), "{error}");
        assert_eq!(server.seen().len(), 11);
        let stays = server.notifier(&webhook("URL", &ca, "    follow_redirects: false\n"));
        let error = send(&stays, &firing()).await.unwrap_err();
        assert!(error.to_string().starts_with("unexpected status code 301"), "{error}");
    }

    #[tokio::test]
    async fn a_redirect_to_another_host_takes_no_credentials_and_none_leads_away_from_https() {
        let authority = authority("hooks.test", false);
        let other = Server::start_tls([Reply::text(200, "")], authority.server.clone());
        let first = [Reply::redirect(307, &other.named_url("/"))];
        let server = Server::start_tls(first, authority.server.clone());
        let login = "    authorization:\n      credentials: abc\n";
        send(&server.notifier(&webhook("URL", &authority.ca, login)), &firing()).await.unwrap();
        assert_eq!(other.only().header("authorization"), "");
        assert!(other.only().header("host").starts_with("localhost:"));
        let plain = Server::start([Reply::text(200, "")]);
        let first = [Reply::redirect(307, &plain.url("/"))];
        let server = Server::start_tls(first, authority.server);
        let notifier = server.notifier(&webhook("URL", &authority.ca, ""));
        let error = crate::client::report(&send(&notifier, &firing()).await.unwrap_err());
        assert!(error.contains("from https to http") && plain.seen().is_empty(), "{error}");
    }

    #[tokio::test]
    async fn a_certificate_for_another_name_is_refused() {
        let authority = authority("127.0.0.1", false);
        let server = Server::start_tls([Reply::text(200, "")], authority.server);
        let notifier = server.notifier(&webhook("URL", &authority.ca, ""));
        let error = send(&notifier, &firing()).await.unwrap_err();
        let text = crate::client::report(&error);
        assert!(
            error.retry() && text.contains("certificate") && !text.contains("SECRET"),
            "{text}"
        );
    }

    /// Connections without encryption, with these environment variables.
    fn connections(config: &ProxyConfig, env: &[(&str, String)], deny: &Arc<Deny>) -> Connections {
        let lookup = |name: &str| {
            env.iter().find(|(known, _)| *known == name).map(|(_, value)| value.clone())
        };
        let proxies = Proxies::read(config, &lookup).unwrap();
        let (tls, material) = (TlsConfig::default(), Material::default());
        Connections::build(&tls, &material, proxies, Version::One, deny).unwrap()
    }

    fn by(proxy: &str) -> ProxyConfig {
        ProxyConfig { url: Some(proxy.parse().unwrap()), ..ProxyConfig::default() }
    }

    async fn post(by: &Connections, url: &str) -> Result<u16, String> {
        let request = http::Request::post(url).body(Full::from("hello")).unwrap();
        let answer = tokio::time::timeout(Duration::from_secs(20), by.request(request));
        let answer = answer.await.expect("the attempt ends");
        answer.map(|answer| answer.status().as_u16()).map_err(|error| report(&error))
    }

    #[tokio::test]
    async fn the_environments_proxy_gets_the_login_and_the_headers_of_tunnels_stay_out() {
        let proxy = Server::start([Reply::text(200, "")]);
        let place = proxy.url("").replace("http://", "me:pw@");
        let config = ProxyConfig {
            from_environment: true,
            connect_headers: vec![("X-Team".to_owned(), vec!["a".into()])],
            ..ProxyConfig::default()
        };
        let env = [("http_proxy", place), ("NO_PROXY", "direct.test".to_owned())];
        let connections = connections(&config, &env, &Arc::default());
        assert_eq!(post(&connections, "http://hooks.test/x?y").await, Ok(200));
        let seen = proxy.only();
        assert_eq!(seen.line, "POST http://hooks.test/x?y HTTP/1.1");
        assert_eq!((seen.header("host"), seen.body.as_str()), ("hooks.test", "hello"));
        assert_eq!(seen.header("proxy-authorization"), "Basic bWU6cHc=");
        assert_eq!(seen.header("x-team"), "");
    }

    #[tokio::test]
    async fn a_socks_proxy_gets_the_name_or_the_address() {
        let server = Server::start([Reply::text(200, "")]);
        let port = server.url("").rsplit(':').next().unwrap().to_owned();
        let socks = Socks::start(&server).await;
        for (proxy, url, expected) in [
            ("socks5h://me:pw@", "http://hooks.test/", "me:pw hooks.test:80".to_owned()),
            ("socks5h://", "http://hooks.test:81/", "hooks.test:81".to_owned()),
            ("socks5://", "http://127.0.0.1:82/", "127.0.0.1:82".to_owned()),
            ("socks5://", &server.named_url("/"), format!("localhost:{port}")),
        ] {
            let connections =
                connections(&by(&format!("{proxy}{}", socks.place)), &[], &Arc::default());
            assert_eq!(post(&connections, url).await, Ok(200), "{proxy} {url}");
            let asked = socks.asked.lock().unwrap().pop().unwrap();
            assert_eq!(asked, expected, "{proxy}");
        }
        assert_eq!(server.seen()[0].line, "POST / HTTP/1.1");
    }

    #[tokio::test]
    async fn a_denied_network_may_have_the_proxy_and_not_what_is_resolved_for_it() {
        let server = Server::start([Reply::text(200, "")]);
        let socks = Socks::start(&server).await;
        let deny = Deny::parse(["127.0.0.0/8", "::1"]).unwrap();
        for place in [server.url(""), server.named_url("")] {
            let connections = connections(&by(&place), &[], &deny);
            assert_eq!(post(&connections, "http://hooks.test/").await, Ok(200), "{place}");
        }
        let local = connections(&by(&format!("socks5://{}", socks.place)), &[], &deny);
        let error = post(&local, "http://localhost/").await.unwrap_err();
        assert!(error.starts_with("proxy: ") && error.contains("denied"), "{error}");
        let direct = connections(&ProxyConfig::default(), &[], &deny);
        let error = post(&direct, &server.named_url("/")).await.unwrap_err();
        assert!(error.contains("denied"), "{error}");
    }

    #[tokio::test]
    async fn a_proxy_that_is_away_is_named_as_the_cause() {
        // Nothing listens at port 1.
        let connections = connections(&by("http://u:secret@127.0.0.1:1"), &[], &Arc::default());
        let error = post(&connections, "http://hooks.test/").await.unwrap_err();
        assert_eq!(error, "proxy: connection refused");
    }

    #[tokio::test]
    async fn a_refused_tunnel_names_the_proxys_status() {
        for (status, expected) in [
            (403, "403 Forbidden"),
            (407, "407 Proxy Authentication Required"),
            (502, "502 Bad Gateway"),
        ] {
            let proxy = Server::start([Reply::text(status, "an error page").stalled()]);
            let connections = connections(&by(&proxy.url("")), &[], &Arc::default());

            let error = post(&connections, "https://hooks.test/").await.unwrap_err();
            assert_eq!(error, format!("proxy: CONNECT refused: {expected}"));
        }
    }

    #[tokio::test]
    async fn malformed_headers_that_go_accepts_are_no_failure() {
        let ok = || Reply::text(200, "ok");
        for reply in [
            ok().with_header("Folded", "a;\r\n  b"),
            ok().with_header("Server ", "relay"),
            ok().with_header("Powered By", "relay"),
            ok().with_header("", "no name"),
            ok().with_header("Content-Length", "2"),
            (0..1000).fold(ok(), |reply, _| reply.with_header("Set-Cookie", "a=1")),
        ] {
            let server = Server::start([reply.clone()]);
            let connections = connections(&ProxyConfig::default(), &[], &Arc::default());
            assert_eq!(post(&connections, &server.url("/")).await, Ok(200), "{reply:?}");
        }
    }

    /// Reads a request and answers it.
    async fn serve(stream: &mut TcpStream) {
        read_request(stream, &mut Vec::new()).await.unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").await.unwrap();
    }

    #[tokio::test]
    async fn a_connection_that_the_server_has_closed_is_replaced() {
        let listener = tocsin_testkit::async_listener().await;
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let connections = connections(&ProxyConfig::default(), &[], &Arc::default());
        let (first, mut stream) = tokio::join!(post(&connections, &url), async {
            let (mut stream, _) = listener.accept().await.unwrap();
            serve(&mut stream).await;
            stream
        });
        assert_eq!(first, Ok(200));
        stream.shutdown().await.unwrap();
        assert_eq!(stream.read(&mut [0]).await.unwrap(), 0, "the client closes its end as well");
        let (second, ()) = tokio::join!(post(&connections, &url), async {
            serve(&mut listener.accept().await.unwrap().0).await;
        });
        assert_eq!(second, Ok(200));
    }

    #[tokio::test]
    async fn a_request_that_may_have_arrived_is_not_sent_again() {
        let listener = tocsin_testkit::async_listener().await;
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let connections = connections(&ProxyConfig::default(), &[], &Arc::default());
        let server = tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            serve(&mut stream).await;
            read_request(&mut stream, &mut Vec::new()).await.unwrap();
            drop(stream);
            listener
        });
        assert_eq!(post(&connections, &url).await, Ok(200));
        let error = post(&connections, &url).await.unwrap_err();
        assert!(error.contains("connection closed before message completed"), "{error}");
        let listener = server.await.unwrap();
        // A new connection would be accepted before this one.
        let own = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
        assert_eq!(listener.accept().await.unwrap().1, own.local_addr().unwrap());
    }

    /// A SOCKS proxy that connects every client to one server.
    struct Socks {
        place: String,
        /// Login and destination of each connection.
        asked: Arc<Mutex<Vec<String>>>,
    }

    impl Socks {
        async fn start(server: &Server) -> Self {
            let listener = tocsin_testkit::async_listener().await;
            let place = listener.local_addr().unwrap().to_string();
            let to = server.url("").replace("http://", "");
            let asked = Arc::<Mutex<Vec<String>>>::default();
            let keep = Arc::clone(&asked);
            tokio::spawn(async move {
                while let Ok((mut stream, _)) = listener.accept().await {
                    let mut server = TcpStream::connect(&to).await.unwrap();
                    let place = Self::greet(&mut stream).await.unwrap();
                    keep.lock().unwrap().push(place);
                    tokio::spawn(async move {
                        tokio::io::copy_bidirectional(&mut stream, &mut server).await
                    });
                }
            });
            Self { place, asked }
        }

        /// Source: RFC 1928 and RFC 1929.
        async fn greet(stream: &mut TcpStream) -> std::io::Result<String> {
            async fn text(stream: &mut TcpStream) -> std::io::Result<String> {
                let mut text = vec![0; stream.read_u8().await?.into()];
                stream.read_exact(&mut text).await?;
                Ok(String::from_utf8(text).unwrap())
            }
            let mut login = String::new();
            assert_eq!(stream.read_u16().await?, 0x0501, "version 5, one method");
            let method = stream.read_u8().await?;
            stream.write_all(&[5, method]).await?;
            if method == 2 {
                assert_eq!(stream.read_u8().await?, 1);
                login = format!("{}:{} ", text(stream).await?, text(stream).await?);
                stream.write_all(&[1, 0]).await?;
            }
            assert_eq!((stream.read_u16().await?, stream.read_u8().await?), (0x0501, 0), "connect");
            let host = match stream.read_u8().await? {
                1 => Ipv4Addr::from(stream.read_u32().await?).to_string(),
                4 => format!("[{}]", Ipv6Addr::from(stream.read_u128().await?)),
                _ => text(stream).await?,
            };
            let port = stream.read_u16().await?;
            stream.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
            Ok(format!("{login}{host}:{port}"))
        }
    }
}
