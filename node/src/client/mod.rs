//! The HTTP client of receivers, events, traces, `amtool` and `migrate`: all settings of
//! `http_config`, and redirects. It knows neither payloads nor which answers to retry.

mod connect;
mod deny;
mod descriptors;
mod error;
mod message;
mod oauth;
mod proxy;
mod redirect;
pub(crate) mod scrub;
pub(crate) mod secret_files;
pub(crate) mod tls;
mod tunnel;
mod wire;

use std::error::Error as StdError;
use std::hash::{Hash as _, Hasher};
use std::sync::Arc;

use http::header::{AUTHORIZATION, HeaderName, HeaderValue};
use hyper::body::Incoming;
use hyper_util::client::legacy;
use parking_lot::Mutex;
use percent_encoding::percent_decode_str;
use tocsin_service::clock::{Clock, SystemClock};
use tocsin_service::host::files::{self, Unreadable};
use tocsin_service::secret::Secret;
use url::{Position, Url};

use crate::config_reader::http::{Auth, HttpConfig, Source};
use crate::trace::Span;
pub(crate) use connect::{Connections, Version};
pub use deny::{BadNetwork, Deny};
pub(crate) use descriptors::DescriptorShare;
pub(crate) use descriptors::limit_pooled;
pub(crate) use error::BoxError;
pub use error::{BuildError, FailureReason, FileFault, SendError, report};
pub(crate) use message::retry_after;
pub use message::{Answer, Request};
pub(crate) use oauth::Tokens;
pub(crate) use proxy::{Proxies, environment};
use redirect::{AfterAcceptance, AtOtherPath};
use tls::Material;
#[cfg(test)]
pub(crate) use wire::Dialer;
pub(crate) use wire::Wire;

/// Most headers of an answer.
const HEADERS_MAX: usize = 1024;
const REDIRECTS_MAX: usize = 10;
/// Stands in for a file that is not opened. Valid as a token, a password and a chat's number.
pub(crate) const SECRET_STAND_IN: &str = "1";
/// How often a request is sent again that the server has not processed.
const REPEATS_MAX: usize = 2;

/// An HTTP client with its connections, authorization and headers.
#[derive(Debug)]
pub struct Client {
    config: HttpConfig,
    deny: Arc<Deny>,
    /// `None` until the TLS files have been usable.
    transport: Mutex<Option<Transport>>,
    tokens: Option<Box<Tokens>>,
}

/// What becomes of a file that is missing or invalid when the configuration is loaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UnusableFile {
    /// The configuration is refused, as by Alertmanager.
    FailsLoad,
    /// The requests that need the file fail until it is usable.
    FailsRequests,
}

/// Connections and the TLS files that they use.
#[derive(Debug)]
struct Transport {
    material: Material,
    connections: Connections,
}

impl Client {
    /// Builds a client for other services than receivers.
    /// # Errors
    /// On a file that cannot be read or is no certificate or key, and on an unusable proxy.
    pub fn new(config: &HttpConfig) -> Result<Self, BuildError> {
        let clock: Arc<dyn Clock> = Arc::new(SystemClock);
        Self::build(config, &Arc::default(), &clock)
    }

    /// Builds a client and reads its TLS files. No event loop of a node may call this function.
    /// # Errors
    /// As [`Self::new`].
    pub(crate) fn build(
        config: &HttpConfig,
        deny: &Arc<Deny>,
        clock: &Arc<dyn Clock>,
    ) -> Result<Self, BuildError> {
        Self::build_with(config, deny, clock, UnusableFile::FailsLoad)
    }

    /// As [`Self::build`].
    /// # Errors
    /// As [`Self::new`], unless `unusable` says otherwise.
    pub(crate) fn build_with(
        config: &HttpConfig,
        deny: &Arc<Deny>,
        clock: &Arc<dyn Clock>,
        unusable: UnusableFile,
    ) -> Result<Self, BuildError> {
        let transport = match Material::read_blocking(&config.tls) {
            Ok(material) => Transport::new(config, material, deny).map(Some),
            Err(error) if error.is_transient() => Ok(None),
            Err(error) => Err(tls::unreadable(error)),
        };
        let may_fail_later = unusable == UnusableFile::FailsRequests && tls::has_files(&config.tls);
        let transport = if may_fail_later { transport.unwrap_or_default() } else { transport? };

        let tokens = match &config.auth {
            Auth::OAuth2(oauth) => Some(Box::new(Tokens::build(
                oauth,
                config.follow_redirects,
                deny,
                clock,
                unusable,
            )?)),
            _ => None,
        };
        let transport = Mutex::new(transport);
        Ok(Self { config: config.clone(), deny: Arc::clone(deny), transport, tokens })
    }

    /// A client for [`Client::build_only`] that opens no file. It has no TLS and no OAuth2.
    pub(crate) fn without_files(config: &HttpConfig) -> Self {
        let inline = |source: &Source| source.without_file(SECRET_STAND_IN).into_owned();
        let auth = match &config.auth {
            Auth::None | Auth::OAuth2(_) => Auth::None,
            Auth::Basic { username, password } => {
                Auth::Basic { username: inline(username), password: inline(password) }
            }
            Auth::Header { scheme, credentials } => {
                Auth::Header { scheme: scheme.clone(), credentials: inline(credentials) }
            }
        };
        let headers = config.headers.iter();
        let headers = headers.map(|(name, all)| (name.clone(), all.iter().map(inline).collect()));

        let config = HttpConfig { auth, headers: headers.collect(), ..HttpConfig::default() };
        Self { config, deny: Arc::default(), transport: Mutex::default(), tokens: None }
    }

    /// Hashes what tells this client's account from others at one address: credentials and headers, or the names of their files.
    pub(crate) fn hash_account(&self, hasher: &mut impl Hasher) {
        let credentials = match &self.config.auth {
            Auth::None => [None, None],
            Auth::Basic { username, password } => [Some(username), Some(password)],
            Auth::Header { credentials, .. } => [Some(credentials), None],
            Auth::OAuth2(oauth) => [Some(&oauth.client_secret), Some(&oauth.key)],
        };
        let headers = self.config.headers.iter().flat_map(|(_, values)| values);
        for source in credentials.into_iter().flatten().chain(headers) {
            match source {
                Source::None => {}
                Source::Inline(secret) => secret.reveal().hash(hasher),
                Source::File(path) => path.hash(hasher),
            }
        }
    }

    /// Sends a notification and reads the answer, whatever its status.
    /// # Errors
    /// When the network fails: retryable, without a URL in the text. A 301 or 302 that is not
    /// followed is a refusal, whatever its body says, and so is a redirect to a web page.
    pub(crate) async fn send(&self, request: Request) -> Result<Answer, SendError> {
        let what = format!("{} <redacted>", request.method.as_str().to_lowercase());
        let (response, _span) = self.respond(request, &what).await?;
        let is_at_other_path = response.extensions().get::<AtOtherPath>().is_some();
        let answer = Answer::read(response).await;

        if matches!(answer.status, 301 | 302) {
            return Err(answer.failure("the message was redirected, and has not been accepted"));
        }
        if is_at_other_path && answer.success() && answer.is_html_document() {
            let what = "the message was redirected to a web page, and has not been accepted";
            return Err(SendError::refused(what, FailureReason::Other));
        }
        Ok(answer)
    }

    /// Sends a request and reads the whole answer, whatever its status.
    /// # Errors
    /// When the network fails, with the cause alone, and on an answer that breaks off or is longer than 1 GiB.
    pub async fn fetch(&self, request: Request) -> Result<Answer, SendError> {
        let too_large =
            || SendError::network("", BoxError::from("the response is larger than 1 GiB"));

        self.fetch_within(request, 1 << 30).await?.ok_or_else(too_large)
    }

    /// As [`Client::fetch`]; `None` if the body is longer than `max_bytes`.
    /// # Errors
    /// As [`Client::fetch`].
    pub async fn fetch_within(
        &self,
        request: Request,
        max_bytes: usize,
    ) -> Result<Option<Answer>, SendError> {
        let (response, _span) = self.respond(request, "").await?;

        Answer::read_whole(response, max_bytes).await.map_err(|error| SendError::network("", error))
    }

    /// Returns the answer once its header is read, and the request's span, which ends with the body. Texts of errors begin with `what`.
    async fn respond(
        &self,
        mut request: Request,
        what: &str,
    ) -> Result<(http::Response<Incoming>, Span), SendError> {
        self.complete(&mut request, what).await?;

        let mut may_renew_token = true;
        loop {
            if let Some(tokens) = &self.tokens {
                // In a box, or every request would carry the room for a second one.
                let value = Box::pin(tokens.authorization()).await?;
                request.headers.insert(AUTHORIZATION, value);
            }
            let (response, span) = self.exchange(&mut request, what).await?;

            // A service may have accepted the message before it redirected.
            let is_refused = response.status() == http::StatusCode::UNAUTHORIZED
                && response.extensions().get::<AfterAcceptance>().is_none();
            match (&self.tokens, request.headers.get(AUTHORIZATION)) {
                (Some(tokens), Some(token)) if is_refused && may_renew_token => {
                    tokens.forget(token);
                }
                _ => return Ok((response, span)),
            }

            drop((response, span));
            may_renew_token = false;
        }
    }

    /// Adds all that needs no other request.
    async fn complete(&self, request: &mut Request, what: &str) -> Result<(), SendError> {
        self.deny.check(&request.url).map_err(|error| SendError::invalid_by(what, error))?;
        self.authorize(request).await?;
        self.add_headers(request).await?;
        self.note_proxy_secrets();
        Ok(())
    }

    /// Builds a request as [`Client::send`] does, and the one for its token, but sends neither.
    /// # Errors
    /// Those of [`Client::send`] that come before a connection.
    pub(crate) async fn build_only(&self, mut request: Request) -> Result<(), SendError> {
        self.complete(&mut request, "").await?;
        request.message().map_err(|error| SendError::invalid_by("the URL is invalid", error))?;

        if tls::has_files(&self.config.tls) {
            self.connections().await.map_err(|error| SendError::network("", error))?;
        }
        match &self.tokens {
            Some(tokens) => tokens.build_only().await,
            None => Ok(()),
        }
    }

    /// Sends an authorized request in a span of its own.
    async fn exchange(
        &self,
        request: &mut Request,
        what: &str,
    ) -> Result<(http::Response<Incoming>, Span), SendError> {
        let connections =
            self.connections().await.map_err(|error| SendError::network(what, error))?;
        let mut span = Span::request(&request.method);
        span.inject(&mut request.headers);
        match self.follow(&connections, request).await {
            Ok(response) => {
                let status = response.status().as_u16();
                span.set("http.response.status_code", usize::from(status));
                if 400 <= status {
                    span.fail("");
                }
                Ok((response, span))
            }
            Err(error) => {
                span.fail(error.to_string());
                let refused = error.downcast_ref().is_some_and(legacy::Error::is_connect);
                let failure = SendError::network(what, error);
                let place = &request.url[Position::BeforeHost..Position::AfterPort];
                Err(if refused { failure.unreachable_at(place) } else { failure.uncertain() })
            }
        }
    }

    /// Sends a request and follows redirects if so configured. Errors name no URL.
    async fn follow(
        &self,
        connections: &Connections,
        first: &Request,
    ) -> Result<http::Response<Incoming>, BoxError> {
        let (mut redirected, mut redirects, mut repeats) = (None::<Box<Request>>, 0, 0);
        let mut is_accepted = false;
        loop {
            let request = redirected.as_deref().unwrap_or(first);
            let mut response = match connections.request(request.message()?).await {
                Err(error) if repeats < REPEATS_MAX && is_unprocessed(&error) => {
                    repeats += 1;
                    continue;
                }
                response => response?,
            };
            if is_accepted {
                response.extensions_mut().insert(AfterAcceptance);
            } else if redirects > 0 && !redirect::has_same_path(&request.url, &first.url) {
                response.extensions_mut().insert(AtOtherPath);
            }

            if !self.config.follow_redirects {
                return Ok(response);
            }
            let next = redirect::next(request, &first.url, response.status(), response.headers())?;
            let Some(next) = next else { return Ok(response) };
            if redirects == REDIRECTS_MAX {
                return Err("stopped after 10 redirects".into());
            }
            self.deny.check(&next.url)?;

            is_accepted |= next.method != request.method;
            (redirected, redirects) = (Some(Box::new(next)), redirects + 1);
        }
    }

    /// The pool of connections; a new one when a TLS file has changed.
    async fn connections(&self) -> Result<Connections, BuildError> {
        let lock = || self.transport.lock();
        if !tls::has_files(&self.config.tls)
            && let Some(transport) = &*lock()
        {
            return Ok(transport.connections.clone());
        }

        let material = Box::pin(Material::read(&self.config.tls)).await.map_err(tls::unreadable)?;
        let mut transport = lock();
        if let Some(same) = transport.as_ref().filter(|known| known.material == material) {
            return Ok(same.connections.clone());
        }

        let changed = Transport::new(&self.config, material, &self.deny)?;
        Ok(transport.insert(changed).connections.clone())
    }

    /// Adds the authorization, unless the receiver has set one or a token will follow.
    async fn authorize(&self, request: &mut Request) -> Result<(), SendError> {
        if self.tokens.is_some() || request.headers.contains_key(AUTHORIZATION) {
            return Ok(());
        }
        let value = match (user_of(&request.url), &self.config.auth) {
            (Some(value), _) => value,
            (None, Auth::None | Auth::OAuth2(_)) => return Ok(()),
            (None, Auth::Basic { username, password }) => {
                basic(&read_secret(username).await?, &read_secret(password).await?)
            }
            (None, Auth::Header { scheme, credentials }) => {
                format!("{scheme} {}", read_secret(credentials).await?)
            }
        };
        let value = secret_header(&value).map_err(|_| {
            let error = SendError::invalid(
                "the credentials in http_config contain characters that are invalid in an HTTP \
                 header",
            );
            match &self.config.auth {
                Auth::Header { credentials, .. } => error.of_secret(credentials),
                _ => error,
            }
        })?;
        request.headers.insert(AUTHORIZATION, value);
        Ok(())
    }

    /// The proxy's credentials were read when the client was built, outside of any attempt.
    fn note_proxy_secrets(&self) {
        let proxy = &self.config.proxy;
        if let Some(authorization) = proxy.url.as_ref().and_then(user_of) {
            scrub::note(&authorization);
        }
        for value in proxy.connect_headers.iter().flat_map(|(_, values)| values) {
            scrub::note(value.reveal());
        }
    }

    async fn add_headers(&self, request: &mut Request) -> Result<(), SendError> {
        for (name, values) in &self.config.headers {
            // An invalid name is often a whole header line, with its secret.
            let key = HeaderName::from_bytes(name.as_bytes())
                .map_err(|error| SendError::invalid_by("http_headers", error))?;
            for value in values {
                let value = secret_header(&read_secret(value).await?).map_err(|error| {
                    SendError::invalid_by(format!("http header {name}"), error).of_secret(value)
                })?;
                request.headers.append(key.clone(), value);
            }
        }
        Ok(())
    }
}

impl Transport {
    fn new(config: &HttpConfig, material: Material, deny: &Arc<Deny>) -> Result<Self, BuildError> {
        let proxies = Proxies::read(&config.proxy, &environment)?;
        let version = if config.enable_http2 { Version::Negotiated } else { Version::One };
        let connections = Connections::build(&config.tls, &material, proxies, version, deny)?;
        Ok(Self { material, connections })
    }
}

/// Whether the server says that it has not processed the request. Source: RFC 9113, section 8.7.
fn is_unprocessed(error: &legacy::Error) -> bool {
    std::iter::successors(error.source(), |&error| error.source())
        .filter_map(|error| error.downcast_ref::<h2::Error>())
        .filter(|error| error.is_remote())
        .any(|error| match error.reason() {
            Some(h2::Reason::NO_ERROR) => error.is_go_away(),
            Some(h2::Reason::REFUSED_STREAM) => error.is_reset(),
            _ => false,
        })
}

/// `Basic …` with the user and password of a URL, if it has any.
fn user_of(url: &Url) -> Option<String> {
    let text = |part: &str| percent_decode_str(part).decode_utf8_lossy().into_owned();
    let (username, password) = (url.username(), url.password());
    (!username.is_empty() || password.is_some())
        .then(|| basic(&text(username), &text(password.unwrap_or(""))))
}

fn basic(username: &str, password: &str) -> String {
    use base64::Engine as _;

    scrub::note(password);
    let pair = format!("{username}:{password}");
    format!("Basic {}", base64::engine::general_purpose::STANDARD.encode(pair))
}

/// A header's value that is never printed.
pub(crate) fn secret_header(text: &str) -> Result<HeaderValue, http::header::InvalidHeaderValue> {
    scrub::note(text);

    let mut value = HeaderValue::from_str(text)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Reads a secret; files are read at each use and trimmed.
/// # Errors
/// When the file cannot be read: retryable, because it may come back.
pub(crate) async fn read_secret(source: &Source) -> Result<String, SendError> {
    Ok(read_source(source).await?)
}

/// As [`read_secret`], with the cause of a failure.
pub(crate) async fn read_source(source: &Source) -> Result<String, Unreadable> {
    let secret = match source {
        Source::None => String::new(),
        Source::Inline(secret) => secret.reveal().to_owned(),
        // Boxed, or every attempt would have room for this future.
        Source::File(path) => Box::pin(files::read::<Secret>(path)).await?.reveal().to_owned(),
    };

    scrub::note(&secret);
    secret_files::note(source, &secret);
    Ok(secret)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{Auth, Source};
    use crate::notify::testing::*;

    /// A webhook at `url` with these lines under `http_config`.
    fn webhook(url: &str, http: &str) -> String {
        let lines: String = http.lines().map(|line| format!("    {line}\n")).collect();
        format!("webhook_configs:\n- url: {url}\n  http_config:\n{lines}")
    }

    async fn seen_with(http: &str) -> Seen {
        let server = Server::start([Reply::text(200, "")]);
        request_of(&notifier(&webhook(&server.url("/"), http)), &firing(), &server).await
    }

    #[tokio::test]
    async fn authorization_and_headers_are_added() {
        let seen = seen_with("basic_auth:\n  username: u\n  password: p").await;
        assert_eq!(seen.header("authorization"), "Basic dTpw");
        let seen = seen_with("authorization:\n  type: Token\n  credentials: abc").await;
        assert_eq!(seen.header("authorization"), "Token abc");
        let seen = seen_with("bearer_token: abc").await;
        assert_eq!(seen.header("authorization"), "Bearer abc");
        let seen =
            seen_with("http_headers:\n  X-Many:\n    values: [a, b]\n    secrets: [c]").await;
        assert_eq!(seen.headers("x-many"), ["a", "b", "c"]);
        assert_eq!([seen.header("accept"), seen.header("accept-encoding")], ["", ""]);
    }

    #[tokio::test]
    async fn others_reach_their_service_with_the_same_configuration() {
        let server = Server::start([Reply::text(200, "")]);
        let mut config = crate::config_reader::http::HttpConfig::default();
        let credentials = Source::Inline("abc".into());
        config.auth = Auth::Header { scheme: "Bearer".to_owned(), credentials };
        let client = super::Client::new(&config).unwrap();
        let url = server.url("/").parse().unwrap();
        client.fetch(super::Request::new(http::Method::GET, url)).await.unwrap();
        assert_eq!(server.only().header("authorization"), "Bearer abc");
    }

    #[tokio::test]
    async fn a_secret_file_is_read_at_each_request() {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), "one\n").unwrap();
        let server = Server::start([Reply::text(200, "")]);
        let http = format!("authorization:\n  credentials_file: {}", file.path().display());
        let notifier = notifier(&webhook(&server.url("/"), &http));
        send(&notifier, &firing()).await.unwrap();
        std::fs::write(file.path(), "two\n").unwrap();
        send(&notifier, &firing()).await.unwrap();
        let all: Vec<String> =
            server.seen().iter().map(|seen| seen.header("authorization").to_owned()).collect();
        assert_eq!(all, ["Bearer one", "Bearer two"]);
    }

    #[tokio::test]
    async fn a_result_is_fetched_and_a_moved_service_gets_the_document() {
        for (status, method, has_body) in
            [(301, "POST", true), (303, "GET", false), (307, "POST", true), (308, "POST", true)]
        {
            let server = Server::start([Reply::redirect(status, "/new"), Reply::text(200, "")]);
            send(&server.notifier(&webhook("URL", "bearer_token: abc")), &firing()).await.unwrap();
            let second = &server.seen()[1];
            assert_eq!(second.line, format!("{method} /new HTTP/1.1"));
            assert_eq!(
                (second.body.is_empty(), second.header("authorization")),
                (!has_body, "Bearer abc")
            );
        }
    }

    #[tokio::test]
    async fn a_web_page_is_a_refusal_only_where_a_redirect_took_the_message_to_another_path() {
        let page = "\n<!-- login -->\n<!DOCTYPE HTML><title>Sign in</title>";

        for (status, location, body, is_sent) in [
            (301, "/", page, false),
            (307, "/login", "<html lang=en></html>", false),
            (307, "/new", "OK", true),
            (307, "/new", "<b>OK</b>", true),
            (307, "/new", r#"{"echo": "<html>"}"#, true),
            (308, "/SECRET/", page, true),
            (303, "/thanks", page, true),
        ] {
            let server = Server::start([Reply::redirect(status, location), Reply::text(200, body)]);

            let result = send(&server.notifier("webhook_configs: [{url: URL}]"), &firing()).await;

            assert_eq!(result.is_ok(), is_sent, "{status} {location} {body}");
            assert!(!result.is_err_and(|error| error.retry()));
        }
    }

    #[tokio::test]
    async fn another_host_does_not_get_the_credentials() {
        let other = Server::start([Reply::text(200, "")]);
        let server = Server::start([Reply::redirect(307, &other.named_url("/"))]);
        send(&server.notifier(&webhook("URL", "bearer_token: abc")), &firing()).await.unwrap();
        assert_eq!(other.only().header("authorization"), "");
    }

    #[tokio::test]
    async fn no_redirect_leads_away_from_https() {
        let plain = Server::start([Reply::text(200, "")]);
        let authority = authority("127.0.0.1", false);
        let server = Server::start_tls([Reply::redirect(307, &plain.url("/"))], authority.server);
        let http = format!("tls_config:\n  ca: |\n{}", indented(&authority.ca));
        let error = send(&server.notifier(&webhook("URL", &http)), &firing()).await.unwrap_err();
        let text = super::report(&error);
        assert!(text.contains("from https to http is not followed"), "{text}");
        assert_eq!(plain.seen().len(), 0);
    }

    #[tokio::test]
    async fn redirects_end() {
        let text =
            failure(&webhook("URL", "follow_redirects: false"), Reply::redirect(302, "/")).await;
        assert!(text.starts_with("final other: unexpected status code 302: "), "{text}");
        let text =
            failure(&webhook("URL", "follow_redirects: true"), Reply::redirect(307, "/")).await;
        assert!(
            text.starts_with("retry other: post <redacted>: ") && text.contains("10 redirects"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn a_huge_answer_is_not_kept() {
        let text =
            failure("webhook_configs:\n- url: URL", Reply::text(400, &"x".repeat(3 << 20))).await;
        assert!(text.len() < 70_000, "{}", text.len());
    }

    #[tokio::test]
    async fn a_message_has_arrived_although_the_answer_is_cut_off_or_does_not_end() {
        let answer = Reply::text(200, "some");
        for answer in [answer.clone().without_end(), answer.stalled()] {
            let server = Server::start([answer]);
            send(&server.notifier("webhook_configs:\n- url: URL"), &firing()).await.unwrap();
        }
        let refusal = Reply::text(400, "some").without_end();
        let text = failure("webhook_configs:\n- url: URL", refusal).await;
        assert_eq!(text, "final clientError: unexpected status code 400: so");
    }

    #[tokio::test]
    async fn a_proxy_is_asked_in_the_receivers_place() {
        let proxy = Server::start([Reply::text(200, "")]);
        let http = format!("proxy_url: {}", proxy.url(""));
        let notifier = notifier(&webhook("http://hooks.example.org/x", &http));
        send(&notifier, &firing()).await.unwrap();
        assert_eq!(proxy.only().line, "POST http://hooks.example.org/x HTTP/1.1");
    }

    #[tokio::test]
    async fn a_tunnel_is_asked_for_with_its_own_headers() {
        let authority = authority("hooks.test", false);
        let server = Server::start_tls([Reply::text(200, "")], authority.server);
        let tunnel = Tunnel::start(&server);
        let http = format!(
            "proxy_url: {}\nproxy_connect_header:\n  X-Team: [a, b]\nbearer_token: abc\ntls_config:\n  ca: |\n{}",
            tunnel.url(),
            indented(&authority.ca)
        );
        send(&notifier(&webhook("https://hooks.test/x", &http)), &firing()).await.unwrap();
        let asked = tunnel.asked();
        assert_eq!(asked.len(), 1, "{asked:?}");
        assert_eq!(asked[0].line, "CONNECT hooks.test:443 HTTP/1.1");
        assert_eq!(asked[0].headers("x-team"), ["a", "b"]);
        assert_eq!(asked[0].header("authorization"), "");
        let seen = server.only();
        assert_eq!((seen.line.as_str(), seen.header("x-team")), ("POST /x HTTP/1.1", ""));
        assert_eq!(seen.header("authorization"), "Bearer abc");
    }

    #[tokio::test]
    async fn exceptions_go_directly() {
        let server = Server::start([Reply::text(200, "")]);
        let proxy = Server::start([Reply::text(500, "")]);
        let http = format!("proxy_url: {}\nno_proxy: example.org", proxy.url(""));
        send(&server.notifier(&webhook("URL", &http)), &firing()).await.unwrap();
        assert_eq!((server.seen().len(), proxy.seen().len()), (1, 0));
    }

    #[tokio::test]
    async fn an_oauth2_token_is_asked_for_once() {
        let token =
            r#"{"access_token":"t1","token_type":"bearer","expires_in":9223372036854775807}"#;
        let tokens = Server::start([Reply::text(401, ""), Reply::json(200, token)]);
        let server = Server::start([Reply::text(200, "")]);
        let http = format!(
            "oauth2:\n  client_id: 'my id'\n  client_secret: s\n  token_url: {}\n  scopes: [a, b]\n  endpoint_params:\n    x: '1'",
            tokens.url("/token")
        );
        let notifier = server.notifier(&webhook("URL", &http));
        send(&notifier, &firing()).await.unwrap();
        send(&notifier, &firing()).await.unwrap();
        let all = server.seen();
        assert_eq!((all.len(), all[1].header("authorization")), (2, "Bearer t1"));
        let asked = tokens.seen();
        assert_eq!(asked.len(), 2, "{asked:?}");
        assert_eq!(asked[0].header("authorization"), "Basic bXkraWQ6cw==");
        assert_eq!(asked[0].body, "grant_type=client_credentials&scope=a+b&x=1");
        assert!(asked[1].body.ends_with("&client_id=my+id&client_secret=s"), "{asked:?}");
    }

    fn oauth2_webhook(issuer: &Server) -> String {
        let url = issuer.url("/");
        webhook("URL", &format!("oauth2: {{client_id: a, client_secret: b, token_url: '{url}'}}"))
    }

    /// Issues the tokens `t1`, `t2` and so on, which never expire.
    fn issuer() -> Server {
        Server::start((1..20).map(|n| Reply::json(200, &format!(r#"{{"access_token":"t{n}"}}"#))))
    }

    #[tokio::test]
    async fn a_token_request_follows_no_redirect_if_its_receiver_follows_none() {
        let foreign = Server::start([Reply::text(401, "")]);
        let issuer = Server::start([Reply::redirect(307, &foreign.named_url("/"))]);
        let config = oauth2_webhook(&issuer) + "    follow_redirects: false\n";

        let text = failure(&config, Reply::text(200, "")).await;

        assert!(text.contains("307") && foreign.seen().is_empty(), "{text}");
    }

    #[tokio::test]
    async fn a_refused_token_is_replaced_once() {
        for (statuses, is_sent, expected) in [
            ([401, 200], true, "Bearer t1, Bearer t2"),
            ([401, 401], false, "Bearer t1, Bearer t2"),
            ([403, 200], false, "Bearer t1"),
            ([303, 401], false, "Bearer t1, Bearer t1"),
        ] {
            let issuer = issuer();
            let server = Server::start(statuses.map(|status| Reply::redirect(status, "/")));

            let result = send(&server.notifier(&oauth2_webhook(&issuer)), &firing()).await;

            let seen = server.seen();
            let tokens = Vec::from_iter(seen.iter().map(|seen| seen.header("authorization")));
            assert_eq!((result.is_ok(), tokens.join(", ").as_str()), (is_sent, expected));
        }
    }

    #[tokio::test]
    async fn concurrent_requests_share_a_token_fetch_and_its_failure() {
        let failing = Server::start([Reply::text(429, "")]);
        for (issuer, status, fetches) in [(issuer(), 200, 1), (issuer(), 401, 2), (failing, 200, 1)]
        {
            let server = Server::start([Reply::text(status, "")]);
            let notifier = server.notifier(&oauth2_webhook(&issuer));
            let batch = firing();

            futures_util::future::join_all((0..10).map(|_| send(&notifier, &batch))).await;

            assert_eq!(issuer.seen().len(), fetches, "{status}");
        }
    }

    #[tokio::test]
    async fn an_assertion_is_signed() {
        let tokens = Server::start([Reply::json(200, r#"{"access_token":"t1"}"#)]);
        let server = Server::start([Reply::text(200, "")]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), include_str!("../notify/golden/test-only-rsa.pem")).unwrap();
        let http = format!(
            "oauth2:\n  client_id: me\n  grant_type: urn:ietf:params:oauth:grant-type:jwt-bearer\n  client_certificate_key_id: k1\n  client_certificate_key_file: {}\n  token_url: {}",
            file.path().display(),
            tokens.url("/token")
        );
        send(&server.notifier(&webhook("URL", &http)), &firing()).await.unwrap();
        assert_eq!(server.only().header("authorization"), "Bearer t1");
        let body = tokens.only().body;
        let (_, assertion) = body.split_once("&assertion=").unwrap();
        assert_eq!(assertion.split('.').count(), 3, "{body}");
    }

    #[tokio::test]
    async fn a_token_that_is_not_to_be_had_is_asked_for_again() {
        let page = Reply::text(200, "<html>login</html>");
        for answer in [Reply::text(401, "who?"), Reply::json(200, "<html>"), page] {
            let tokens = Server::start([answer]);
            let http = format!(
                "oauth2:\n  client_id: me\n  client_secret: s\n  token_url: {}",
                tokens.url("/")
            );
            let text = failure(&webhook("URL", &http), Reply::text(200, "")).await;
            assert!(text.starts_with("retry ") && text.contains("oauth2"), "{text}");
        }
    }

    fn indented(text: &str) -> String {
        text.lines().map(|line| format!("    {line}\n")).collect()
    }

    #[tokio::test]
    async fn an_unknown_certificate_is_a_network_failure() {
        let server =
            Server::start_tls([Reply::text(200, "")], authority("127.0.0.1", false).server);
        let error =
            send(&server.notifier("webhook_configs:\n- url: URL"), &firing()).await.unwrap_err();
        let text = super::report(&error);
        assert!(
            error.retry() && text.contains("certificate") && !text.contains("SECRET"),
            "{text}"
        );
    }

    #[tokio::test]
    async fn a_configured_authority_or_none_is_trusted() {
        for (name, more) in [("127.0.0.1", ""), ("hooks.test", "  server_name: hooks.test\n")] {
            let authority = authority(name, false);
            let http = format!("tls_config:\n  ca: |\n{}{more}", indented(&authority.ca));
            let server = Server::start_tls([Reply::text(200, "")], authority.server);
            send(&server.notifier(&webhook("URL", &http)), &firing()).await.unwrap();
        }
        let server = Server::start_tls([Reply::text(200, "")], authority("other", false).server);
        let http = "tls_config:\n  insecure_skip_verify: true";
        send(&server.notifier(&webhook("URL", http)), &firing()).await.unwrap();
    }

    /// The version of HTTP that is used with a server that has both.
    async fn version(http: &str) -> http::Version {
        use hyper::body::Incoming;
        use hyper_util::rt::{TokioExecutor, TokioIo};
        let mut tls = authority("127.0.0.1", false).server;
        tls.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls));
        let listener = tocsin_testkit::async_listener().await;
        let url = format!("https://{}/", listener.local_addr().unwrap());
        let (versions, mut seen) = tokio::sync::mpsc::channel(1);
        tokio::spawn(async move {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let answer = hyper::service::service_fn(move |request: http::Request<Incoming>| {
                let (versions, version) = (versions.clone(), request.version());
                async move {
                    versions.send(version).await.unwrap();
                    Ok::<_, std::convert::Infallible>(http::Response::new(String::new()))
                }
            });
            let builder = hyper_util::server::conn::auto::Builder::new(TokioExecutor::new());
            builder.serve_connection(TokioIo::new(stream), answer).await
        });
        let http = format!("tls_config:\n  insecure_skip_verify: true\n{http}");
        send(&notifier(&webhook(&url, &http)), &firing()).await.unwrap();
        seen.recv().await.unwrap()
    }

    #[tokio::test]
    async fn a_server_that_speaks_http_2_is_spoken_to_in_it() {
        assert_eq!(version("").await, http::Version::HTTP_2);
        assert_eq!(version("  server_name: hooks.test").await, http::Version::HTTP_2);
        assert_eq!(version("enable_http2: false").await, http::Version::HTTP_11);
    }

    #[tokio::test]
    async fn a_request_that_http_2_refuses_unread_is_sent_again() {
        let mut tls = authority("127.0.0.1", false).server;
        tls.alpn_protocols = vec![b"h2".to_vec()];
        let acceptor = tokio_rustls::TlsAcceptor::from(Arc::new(tls));
        let listener = tocsin_testkit::async_listener().await;
        let url = format!("https://{}/", listener.local_addr().unwrap());
        let server = tokio::spawn(async move {
            let stream = acceptor.accept(listener.accept().await.unwrap().0).await.unwrap();
            let mut requests = h2::server::handshake(stream).await.unwrap();
            let (_, mut first) = requests.accept().await.unwrap().unwrap();
            first.send_reset(h2::Reason::REFUSED_STREAM);
            let (_, mut second) = requests.accept().await.unwrap().unwrap();
            second.send_response(http::Response::new(()), true).unwrap();
            assert!(requests.accept().await.is_none_or(|next| next.is_err()), "two are enough");
        });
        let notifier = notifier(&webhook(&url, "tls_config:\n  insecure_skip_verify: true"));
        send(&notifier, &firing()).await.unwrap();
        drop(notifier);
        server.await.unwrap();
    }

    #[tokio::test]
    async fn a_client_certificate_is_shown_and_a_changed_one_noticed() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name).display().to_string();
        let (right, wrong) = (authority("127.0.0.1", true), authority("127.0.0.1", true));
        let write = |own: &Authority| {
            std::fs::write(path("cert.pem"), &own.ca).unwrap();
            std::fs::write(path("key.pem"), own.key.serialize_pem()).unwrap();
        };
        write(&wrong);
        let http = format!(
            "tls_config:\n  insecure_skip_verify: true\n  cert_file: {}\n  key_file: {}",
            path("cert.pem"),
            path("key.pem")
        );
        let server = Server::start_tls([Reply::text(200, "")], right.server.clone());
        let notifier = server.notifier(&webhook("URL", &http));
        send(&notifier, &firing()).await.unwrap_err();
        write(&right);
        send(&notifier, &firing()).await.unwrap();
    }
}
