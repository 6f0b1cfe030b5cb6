//! The API v2 of a server, of upstream's from 0.22 on or ours: requests, and what went wrong in one line.

use std::path::Path;
use std::sync::{Arc, Once};
use std::time::Duration;

use http::{Method, StatusCode};
use percent_encoding::percent_decode_str;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tocsin_node::client::{self, Answer, Request, SendError, report};
use tocsin_node::config_reader::http::{self as http_config, Auth, HttpConfig, Source};
use tocsin_node::shapes::Status;
use tocsin_service::wire;
use url::{Position, Url};

use super::console::Console;
use super::failure::Failure;

/// Where a server listens unless it is told otherwise; Debian's amtool asks there too.
const DEFAULT_SERVER: &str = "localhost:9093";
/// As much of an answer that is no API's is shown.
const SHOWN_MAX_CHARS: usize = 300;
/// A server refuses the wrong scheme at once.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A server.
#[derive(Clone, Debug)]
pub(crate) struct Client {
    http: Arc<client::Client>,
    /// With user, password and the path of the API.
    base: Url,
    /// Only speaks HTTP without TLS to this one server, and follows no redirect.
    plain: bool,
    /// The user of `basic_auth` in the file of `--http.config.file`.
    user: Source,
    /// For each request.
    timeout: Duration,
}

impl Client {
    /// A server at an address, whose path is that of `--web.route-prefix`.
    /// # Errors
    /// When the address is none, or the file that says how to speak with it.
    pub(super) fn new(address: &str, http_config: Option<&Path>) -> Result<Self, Failure> {
        let base = valid_base(address)?;
        if http_config.is_some() && (!base.username().is_empty() || base.password().is_some()) {
            let why = "basic authentication and http.config.file are mutually exclusive";
            return Err(why.into());
        }
        let plain = http_config.is_none() && base.scheme() == "http" && !has_proxy();
        let config = match http_config {
            Some(file) => load(file)?,
            None if plain => unverified(HttpConfig::default()),
            None => by_default(),
        };
        Ok(Self { plain, ..Self::with_config(address, &config)? })
    }

    pub(crate) fn with_config(address: &str, config: &HttpConfig) -> Result<Self, Failure> {
        let http = Arc::new(build(config)?);
        let user = match &config.auth {
            Auth::Basic { username, .. } => username.clone(),
            _ => Source::None,
        };

        Ok(Self { http, base: valid_base(address)?, plain: false, user, timeout: Duration::MAX })
    }

    /// The name of a login with a password. A token stands for a program or a host, not a person.
    pub(super) fn user(&self) -> Option<String> {
        match &self.user {
            Source::Inline(name) => Some(name.reveal().to_owned()),
            Source::File(path) => Some(std::fs::read_to_string(path).ok()?.trim().to_owned()),
            Source::None => {
                Some(percent_decode_str(self.base.username()).decode_utf8().ok()?.into())
            }
        }
    }

    /// A client without credentials and proxy, which accepts any certificate.
    pub(crate) fn anonymous(address: &str) -> Result<Self, Failure> {
        Self::with_config(address, &unverified(HttpConfig::default()))
    }

    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// The client with the scheme that the server speaks, or `None` if nothing listens. The
    /// present scheme is tried first, because servers count a request in the wrong one as an error.
    pub(crate) async fn with_served_scheme(self) -> Option<Self> {
        let mut other = self.clone();
        other.base.set_scheme(if self.has_tls() { "http" } else { "https" }).ok()?;
        other.base.set_port(self.base.port_or_known_default()).ok()?;

        for client in [&self, &other] {
            let request = Request::new(Method::GET, client.page_url("/-/healthy"));
            match tokio::time::timeout(PROBE_TIMEOUT, client.http.fetch(request)).await {
                Ok(Err(error)) if is_refused(&error) => return None,
                Ok(Err(_) | Ok(Answer { status: 400, .. })) => {}
                Ok(Ok(_)) | Err(_) => return Some(client.clone()),
            }
        }

        // Both fail if the server demands a client certificate.
        Some(if self.has_tls() { self } else { other })
    }

    pub(super) fn has_tls(&self) -> bool {
        self.base.scheme() == "https"
    }

    /// The server's URL, without credentials.
    pub(crate) fn address(&self) -> String {
        format!("{}://{}", self.base.scheme(), self.name())
    }

    /// Host, port and route prefix.
    pub(crate) fn name(&self) -> &str {
        self.base[Position::BeforeHost..Position::AfterPath].trim_end_matches("/api/v2")
    }

    /// The status of a GET outside the API, such as of `/-/ready`.
    pub(crate) async fn page_status(&self, path: &str) -> Result<u16, Failure> {
        Ok(self.exchange(&Method::GET, &self.page_url(path), None).await?.status)
    }

    /// The text of a successful GET outside the API, such as of `/metrics`.
    pub(crate) async fn page(&self, path: &str) -> Result<String, Failure> {
        let body = self.ask(Method::GET, self.page_url(path), None).await?;
        Ok(String::from_utf8_lossy(&body).into_owned())
    }

    /// `path` may end with a query.
    fn page_url(&self, path: &str) -> Url {
        let (path, query) = path.split_once('?').map_or((path, None), |(a, b)| (a, Some(b)));

        let mut url = self.base.clone();
        url.set_path(&format!("{}{path}", self.base.path().trim_end_matches("/api/v2")));
        url.set_query(query);
        url
    }

    /// The answer to a GET, whatever it is.
    /// # Errors
    /// When there is none, or its status is no success.
    pub(super) async fn get(&self, path: &str, query: &[(&str, &str)]) -> Result<Vec<u8>, Failure> {
        let mut url = self.url(path)?;
        add_query(&mut url, query);
        self.ask(Method::GET, url, None).await
    }

    /// The answer to a GET as a value; `None` when the server does not know the path.
    /// # Errors
    /// As [`Self::read`].
    pub(super) async fn find<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Option<T>, Failure> {
        let mut url = self.url(path)?;
        add_query(&mut url, query);
        match self.exchange(&Method::GET, &url, None).await? {
            answer if answer.status == 404 => Ok(None),
            answer => self.parse(path, &good(&Method::GET, &url, answer)?).map(Some),
        }
    }

    /// The answer to a request without a body that only Tocsin's nodes know.
    /// # Errors
    /// As [`Self::get`].
    pub(super) async fn own(
        &self,
        method: Method,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<Vec<u8>, Failure> {
        let mut url = self.url(path)?;
        add_query(&mut url, query);
        match self.exchange(&method, &url, None).await? {
            answer if answer.status == 404 => good(&method, &url, answer).map_err(|why| {
                why.of(
                    "this command is not supported, because the server is an Alertmanager or an \
                     older Tocsin",
                )
            }),
            answer => good(&method, &url, answer),
        }
    }

    /// The answer to a GET as a value.
    /// # Errors
    /// Also when it is no such value.
    pub(crate) async fn read<T: DeserializeOwned>(
        &self,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T, Failure> {
        let body = self.get(path, query).await?;
        self.parse(path, &body)
    }

    /// As [`Self::get`]; `None` if the response is longer than `max_bytes`.
    /// # Errors
    /// As [`Self::get`].
    pub(super) async fn get_within(
        &self,
        path: &str,
        query: &[(&str, &str)],
        max_bytes: usize,
    ) -> Result<Option<Vec<u8>>, Failure> {
        let mut url = self.url(path)?;
        add_query(&mut url, query);

        let answer = self.exchange_within(&Method::GET, &url, None, max_bytes).await?;
        answer.map(|answer| good(&Method::GET, &url, answer)).transpose()
    }

    /// A value out of the body of an answer.
    /// # Errors
    /// When it is no such value.
    pub(super) fn parse<'a, T: serde::Deserialize<'a>>(
        &self,
        path: &str,
        body: &'a [u8],
    ) -> Result<T, Failure> {
        serde_json::from_slice(body).map_err(|error| {
            let path = format!("{}{path}", self.base.path());
            Failure::Why(format!(
                "GET {path}: the response is not from an Alertmanager API: {error}"
            ))
        })
    }

    /// The server's status.
    /// # Errors
    /// When there is none.
    pub(super) async fn status(&self) -> Result<Status, Failure> {
        self.read("/status", &[]).await
    }

    /// The answer to a POST of a JSON document.
    /// # Errors
    /// When there is none, or its status is no success.
    pub(crate) async fn post(&self, path: &str, body: &impl Serialize) -> Result<Vec<u8>, Failure> {
        let body = serde_json::to_vec(body).map_err(Failure::why)?;
        self.ask(Method::POST, self.url(path)?, Some(body)).await
    }

    /// Deletes.
    /// # Errors
    /// When there is no answer, or its status is no success.
    pub(crate) async fn delete(&self, path: &str) -> Result<(), Failure> {
        self.ask(Method::DELETE, self.url(path)?, None).await.map(|_| ())
    }

    fn url(&self, path: &str) -> Result<Url, Failure> {
        let mut url = self.base.clone();
        {
            let mut segments = url
                .path_segments_mut()
                .map_err(|()| "invalid server URL; write it as http://HOST:9093")?;
            segments.extend(path.trim_start_matches('/').split('/'));
        }
        Ok(url)
    }

    async fn ask(
        &self,
        method: Method,
        url: Url,
        body: Option<Vec<u8>>,
    ) -> Result<Vec<u8>, Failure> {
        let answer = self.exchange(&method, &url, body).await?;
        good(&method, &url, answer)
    }

    async fn exchange(
        &self,
        method: &Method,
        url: &Url,
        body: Option<Vec<u8>>,
    ) -> Result<Answer, Failure> {
        let answer = self.exchange_within(method, url, body, 1 << 30).await?;
        let (verb, url) = (verb(method), shown(url));

        answer.ok_or_else(|| format!("{verb} \"{url}\": the response is larger than 1 GiB").into())
    }

    async fn exchange_within(
        &self,
        method: &Method,
        url: &Url,
        body: Option<Vec<u8>>,
        max_bytes: usize,
    ) -> Result<Option<Answer>, Failure> {
        let request = match body {
            Some(body) => Request::json(method.clone(), url.clone(), body),
            None => Request::new(method.clone(), url.clone()),
        };
        let failure = |why: &str| format!("{} \"{}\": {why}", verb(method), shown(url));

        let fetch = self.http.fetch_within(request.clone(), max_bytes);
        let answer = tokio::time::timeout(self.timeout, fetch).await;
        let mut answer = answer.map_err(|_| failure("the request timed out"))?;
        if self.plain && matches!(answer, Ok(Some(Answer { status: 300..400, .. }))) {
            answer = build(&by_default())?.fetch_within(request, max_bytes).await;
        }
        answer.map_err(|error| failure(&network(&error, url)).into())
    }
}

/// Parameters in the order of their names, as upstream's client sends and shows them.
fn add_query(url: &mut Url, query: &[(&str, &str)]) {
    if !query.is_empty() {
        let mut query = query.to_vec();
        query.sort_by_key(|(name, _)| *name);
        url.query_pairs_mut().extend_pairs(query);
    }
}

/// The body of a success; of anything else what the server has said.
fn good(method: &Method, url: &Url, answer: Answer) -> Result<Vec<u8>, Failure> {
    if answer.success() {
        warn_of_degraded_silence(url, &answer);
        return Ok(answer.body);
    }
    let (status, mut said) = (answer.status, said(&answer.body));
    if said.is_empty() {
        let reason = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
        said = reason.unwrap_or("").to_owned();
    }
    Err(Failure::Why(format!("{method} {}: HTTP {status}: {said}", url.path())))
}

/// A command may change thousands of silences, so the warning is printed only once. A degraded
/// alert gets no warning, because its sender resends it.
fn warn_of_degraded_silence(url: &Url, answer: &Answer) {
    static WARNING: Once = Once::new();

    let is_degraded = answer.headers.get(wire::WRITE) == Some(&wire::DEGRADED);
    if is_degraded && !url.path().ends_with("/alerts") {
        WARNING.call_once(|| Console::new().tell(&format!("Warning: {}", wire::DEGRADED_WARNING)));
    }
}

pub(super) fn build(config: &HttpConfig) -> Result<client::Client, Failure> {
    client::Client::new(config).map_err(|error| report(&error).into())
}

/// As Go's client does without a word: the environment may name a proxy.
pub(super) fn by_default() -> HttpConfig {
    let mut config = HttpConfig::default();
    config.proxy.from_environment = true;
    config
}

/// Reads the file of `--http.config.file`.
pub(crate) fn load(file: &Path) -> Result<HttpConfig, Failure> {
    http_config::load(file).map_err(|mistakes| mistakes.summary().into())
}

/// Accepts any certificate, and therefore follows no redirect. For an address without TLS, this
/// saves reading the system's certificates, which costs more than the request.
pub(crate) fn unverified(mut config: HttpConfig) -> HttpConfig {
    config.follow_redirects = false;
    config.tls.insecure_skip_verify = true;
    config
}

pub(super) fn is_refused(error: &SendError) -> bool {
    report(error).ends_with("connection refused")
}

fn valid_base(address: &str) -> Result<Url, String> {
    base(address)
        .ok_or_else(|| format!("invalid server URL {address:?}; write it as http://HOST:9093"))
}

/// Whether requests without TLS may go through a proxy, which may itself want TLS.
fn has_proxy() -> bool {
    ["HTTP_PROXY", "http_proxy"].iter().any(|name| std::env::var_os(name).is_some())
}

/// The address of the API. Without a scheme it is http's; without a host, as from a variable that is not set, this
/// machine's.
pub(super) fn base(address: &str) -> Option<Url> {
    let (scheme, rest) = match address.split_once(":/") {
        Some((scheme, rest)) => (scheme, rest.strip_prefix('/').unwrap_or(rest)),
        None => ("http", address.strip_prefix("//").unwrap_or(address)),
    };
    let (server, path) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
    let (user, host) = server.split_at(server.rfind('@').map_or(0, |at| at + 1));
    let host = match host {
        "" | ":" => DEFAULT_SERVER,
        port if port.starts_with(':') => &format!("localhost{port}"),
        host => host,
    };
    let mut url = Url::parse(&format!("{scheme}://{user}{host}{path}")).ok()?;
    if !matches!(url.scheme(), "http" | "https") || url.host_str().is_none() {
        return None;
    }
    url.set_query(None);
    url.set_fragment(None);
    // Some paste the address of the API itself.
    let path = url.path().trim_end_matches('/');
    let path = path.strip_suffix("/api/v2").unwrap_or(path).to_owned();
    url.set_path(&format!("{path}/api/v2"));
    Some(url)
}

/// Without the password.
fn shown(url: &Url) -> String {
    let mut url = url.clone();
    if url.password().is_some() {
        let _cannot_fail_with_a_host = url.set_password(Some("***"));
    }
    url.into()
}

/// As Go's client names what it does.
fn verb(method: &Method) -> &'static str {
    match method.as_str() {
        "POST" => "Post",
        "DELETE" => "Delete",
        _ => "Get",
    }
}

/// What the network has said; the most frequent case in the words that people know.
fn network(error: &SendError, url: &Url) -> String {
    let why = report(error);
    if is_refused(error) {
        let host = url.host_str().unwrap_or("");
        let port = url.port_or_known_default().unwrap_or(0);
        let hint = match url.port() {
            None => "; the URL has no port, and the usual port is 9093",
            Some(9093) if host == "localhost" => "; specify another server with --alertmanager.url",
            Some(_) => "",
        };
        return format!("dial tcp {host}:{port}: connect: connection refused{hint}");
    }
    let place =
        if why.ends_with("set ca_file") { " in the tls_config of --http.config.file" } else { "" };
    format!("{why}{place}")
}

/// What the body of a failure says, in one line.
fn said(body: &[u8]) -> String {
    #[derive(serde::Deserialize)]
    #[serde(untagged)]
    enum Body {
        Text(String),
        Coded { message: String },
    }
    let text = match serde_json::from_slice(body) {
        Ok(Body::Text(text) | Body::Coded { message: text }) => text,
        Err(_) => String::from_utf8_lossy(body).into_owned(),
    };
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(SHOWN_MAX_CHARS) {
        Some((end, _)) => format!("{}…", &line[..end]),
        None => line,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(address: &str, expected: &str) {
        assert_eq!(base(address).map_or_else(String::new, String::from), expected);
    }

    #[test]
    fn addresses_are_completed() {
        check("http://a:9093", "http://a:9093/api/v2");
        check("https://u:p@a/prefix/", "https://u:p@a/prefix/api/v2");
        check("localhost:9093", "http://localhost:9093/api/v2");
        check("//a:1/x", "http://a:1/x/api/v2");
        check("/prefix", "http://localhost:9093/prefix/api/v2");
        check("http:/a:9093", "http://a:9093/api/v2");
        check("http://a:9093/#/alerts", "http://a:9093/api/v2");
        check("http://a:9093/prefix/api/v2/", "http://a:9093/prefix/api/v2");
        check("ftp://a", "");
        check("http://a b", "");
    }

    #[test]
    fn address_without_host_is_this_machines() {
        for empty in ["", "/", "//", "http://", "http://?x", "http://:"] {
            check(empty, "http://localhost:9093/api/v2");
        }
        check("https:///prefix", "https://localhost:9093/prefix/api/v2");
        check("http://u:p@", "http://u:p@localhost:9093/api/v2");
        check("http://:9094", "http://localhost:9094/api/v2");
    }

    #[test]
    fn password_is_not_shown() {
        let url = Url::parse("http://me:secret@a/").unwrap();
        assert_eq!(shown(&url), "http://me:***@a/");
    }

    #[track_caller]
    fn check_said(body: &str, expected: &str) {
        assert_eq!(said(body.as_bytes()), expected);
    }

    #[test]
    fn failures_are_one_line() {
        check_said("\"silence not found\"\n", "silence not found");
        check_said(r#"{"code":601,"message":"not\nuuid"}"#, "not uuid");
        check_said("<html>\n <b>Bad Gateway</b>", "<html> <b>Bad Gateway</b>");
        check_said("", "");
    }
}
