//! Applies `web.yml` to every connection and request. The file and those that it names are checked
//! each time and read again when one has changed. If that fails, the last good state stays, a warning
//! says why, and it is tried again every few seconds: the cause may be a file's rights, or a missing file.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, SystemTime},
};

use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use parking_lot::Mutex;
use rustls::ServerConfig;
use tokio::time::Instant;
use tracing::{debug, warn};

use super::{
    Body,
    settings::{self, RateLimit, TlsSettings, WebSettings},
    tls::{self, TlsError},
    users::{Passwords, credentials},
};
use crate::certificate::Expiry;
use crate::host::{Job, Subject, files};
use crate::mistake::Mistakes;

/// From a failed reading to the next.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Stands before the handler of a web server.
pub struct Gate {
    path: PathBuf,
    current: Arc<Mutex<Arc<Loaded>>>,
    passwords: Passwords,
    bucket: Option<Mutex<Bucket>>,
}

/// Why `web.yml` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum GateError {
    /// The file, or a file that it names.
    #[error("{0}")]
    Settings(Mistakes),
    /// Certificate or key.
    #[error(transparent)]
    Tls(#[from] TlsError),
    /// The file of a protected server has become empty.
    #[error(
        "the file is empty; to serve without TLS and passwords, write `basic_auth_users: {{}}`"
    )]
    Emptied,
}

struct Loaded {
    settings: WebSettings,
    tls: Option<Arc<ServerConfig>>,
    expiries: Vec<Expiry>,
    stamps: Vec<Stamp>,
    /// When the current files could last not be read, and why.
    failed: Option<(Instant, String)>,
}

/// What tells one state of a file from another.
type Stamp = Option<(SystemTime, u64)>;

impl Gate {
    /// Reads the file.
    ///
    /// # Errors
    /// [`GateError`]: a server must not start with a file that cannot be used.
    pub fn open(path: &Path) -> Result<Self, GateError> {
        let loaded = load(path)?;
        let bucket = loaded.settings.rate_limit.map(|limit| Mutex::new(Bucket::new(limit)));
        Ok(Self {
            path: path.to_owned(),
            current: Arc::new(Mutex::new(Arc::new(loaded))),
            passwords: Passwords::default(),
            bucket,
        })
    }

    /// The TLS configuration for the next handshake; nothing for plain HTTP.
    #[must_use]
    pub fn tls(&self) -> Option<Arc<ServerConfig>> {
        self.current().tls.clone()
    }

    /// The expiries of the certificate that the next handshake presents, and of the clients' CA.
    #[must_use]
    pub fn expiries(&self) -> Vec<Expiry> {
        self.current().expiries.clone()
    }

    /// Whether the files have changed and are invalid, so that the previous ones stay in use.
    #[must_use]
    pub fn has_invalid_files(&self) -> bool {
        self.current().failed.is_some()
    }

    /// The names in `basic_auth_users`.
    #[must_use]
    pub fn user_names(&self) -> Vec<String> {
        self.current().settings.users.iter().map(|(name, _)| name.clone()).collect()
    }

    /// Whether no key of the file has a value, as after a failed write.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.current().settings.is_empty
    }

    /// Whether the file has `basic_auth_users`, even an empty one.
    #[must_use]
    pub fn has_users_key(&self) -> bool {
        self.current().settings.has_users_key
    }

    /// Whether every client needs a certificate that is verified.
    #[must_use]
    pub fn verifies_clients(&self) -> bool {
        self.current().settings.verifies_clients()
    }

    /// The names in `read_only_users`.
    #[must_use]
    pub fn read_only_users(&self) -> BTreeSet<String> {
        self.current().settings.read_only.clone()
    }

    /// Whether HTTP/2 is offered over TLS.
    #[must_use]
    pub fn http2(&self) -> bool {
        self.current().settings.http2
    }

    /// Admits a request. Returns the headers that its answer must have, and its login.
    /// The handler decides what a request without a valid login may do.
    ///
    /// # Errors
    /// The answer to a refused request: 429, or 403 for a write by a user who may only read.
    pub(super) async fn admit<B>(
        &self,
        request: &Request<B>,
    ) -> Result<(HeaderMap, BasicLogin), Box<Response<Body>>> {
        let now = Instant::now();
        if self.bucket.as_ref().is_some_and(|bucket| !bucket.lock().take(now)) {
            return Err(Box::new(refusal(StatusCode::TOO_MANY_REQUESTS, "Too Many Requests\n")));
        }

        self.refresh().await;
        let loaded = self.current();
        let headers: HeaderMap = loaded.settings.headers.iter().cloned().collect();
        let settings = &loaded.settings;
        if settings.users.is_empty() {
            return Ok((headers, BasicLogin::NoUsers));
        }

        let login = self.login(settings, request).await;
        if let BasicLogin::User { name, read_only: true } = &login
            && writes(request.method())
        {
            debug!(
                user = %name,
                path = request.uri().path(),
                "write request rejected: the user is read-only"
            );
            let mut answer = forbidden(name);
            answer.headers_mut().extend(headers);
            return Err(Box::new(answer));
        }
        Ok((headers, login))
    }

    async fn login<B>(&self, settings: &WebSettings, request: &Request<B>) -> BasicLogin {
        let value = request.headers().get(header::AUTHORIZATION);
        let value = value.and_then(|value| value.to_str().ok()).unwrap_or("");
        if let Some(name) = self.passwords.who(&settings.users, value).await {
            let read_only = settings.read_only.contains(name);
            return BasicLogin::User { name: name.to_owned(), read_only };
        }

        // An unknown name may be a password that was typed into the wrong field.
        let is_known = |name: &String| settings.users.iter().any(|(user, _)| user == name);
        BasicLogin::Unverified(credentials(value).map(|(name, _)| name).filter(is_known))
    }

    fn current(&self) -> Arc<Loaded> {
        Arc::clone(&self.current.lock())
    }

    /// Reads the files again if one has changed. While a file hangs, the last good state stays.
    pub async fn refresh(&self) {
        let path = self.path.clone();
        let current = Arc::clone(&self.current);
        let now = Instant::now();
        let check = move || {
            let previous = Arc::clone(&current.lock());
            if let Some(loaded) = load_if_changed(&path, &previous, now) {
                *current.lock() = Arc::new(loaded);
            }
        };

        let _reported_as_hung =
            Job::shared(Subject::File(self.path.clone()), files::DEADLINE, check).run().await;
    }
}

fn load_if_changed(path: &Path, previous: &Loaded, now: Instant) -> Option<Loaded> {
    let stamps = stamps(&previous.settings.files);
    let is_due = previous.failed.as_ref().is_some_and(|(at, _)| *at + RETRY_AFTER <= now);
    if stamps == previous.stamps && !is_due {
        return None;
    }

    Some(reload(path, &previous.settings).unwrap_or_else(|error| {
        let cause = std::error::Error::source(&error).map(ToString::to_string);
        let why = format!("{error} {cause:?}");
        if previous.failed.as_ref().is_none_or(|(_, known)| *known != why) {
            warn!(
                file = %path.display(),
                %error,
                cause,
                "cannot reload the web configuration, keeping the previous one; correct the file"
            );
        }

        Loaded {
            settings: previous.settings.clone(),
            tls: previous.tls.clone(),
            expiries: previous.expiries.clone(),
            stamps,
            failed: Some((now, why)),
        }
    }))
}

fn load(path: &Path) -> Result<Loaded, GateError> {
    let settings = settings::load(path).map_err(GateError::Settings)?;
    let stamps = stamps(&settings.files);
    let tls = match &settings.tls {
        Some(tls) => Some(Arc::new(tls::server_config(tls, settings.http2)?)),
        None => None,
    };
    let expiries = settings.tls.iter().flat_map(TlsSettings::expiries).collect();

    Ok(Loaded { settings, tls, expiries, stamps, failed: None })
}

fn reload(path: &Path, previous: &WebSettings) -> Result<Loaded, GateError> {
    let loaded = load(path)?;

    let mut lost = previous.protections();
    lost.retain(|protection| !loaded.settings.protections().contains(protection));
    if lost.is_empty() {
        return Ok(loaded);
    }
    if loaded.settings.is_empty {
        return Err(GateError::Emptied);
    }

    warn!(
        file = %path.display(),
        removed = lost.join(", "),
        "the reloaded web configuration removes security settings; check that this is intended"
    );
    Ok(loaded)
}

fn stamps(files: &[PathBuf]) -> Vec<Stamp> {
    let stamp = |file: &PathBuf| {
        let facts = fs::metadata(file).ok()?;
        Some((facts.modified().ok()?, facts.len()))
    };
    files.iter().map(stamp).collect()
}

/// The result of checking a request against `basic_auth_users`; an extension of the request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BasicLogin {
    /// The file has no users.
    NoUsers,
    /// The password is missing or wrong. Holds the claimed name if such a user exists.
    Unverified(Option<String>),
    /// The password is right.
    User {
        /// One of `basic_auth_users`.
        name: String,
        /// One of `read_only_users`: whatever would change something is refused.
        read_only: bool,
    },
}

/// Whether a request may change something: every method that is not known to only read.
fn writes(method: &Method) -> bool {
    !matches!(*method, Method::GET | Method::HEAD | Method::OPTIONS)
}

fn forbidden(name: &str) -> Response<Body> {
    let text = format!("Forbidden: user {name:?} may only read (read_only_users of web.yml)\n");
    refusal(StatusCode::FORBIDDEN, text)
}

fn refusal(status: StatusCode, text: impl Into<Body>) -> Response<Body> {
    let mut answer = Response::new(text.into());
    *answer.status_mut() = status;
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
    answer
}

/// Tokens for requests: one more each interval, `burst` at most.
struct Bucket {
    limit: RateLimit,
    tokens: f64,
    filled: Instant,
}

impl Bucket {
    fn new(limit: RateLimit) -> Self {
        Self { limit, tokens: f64::from(limit.burst), filled: Instant::now() }
    }

    fn take(&mut self, now: Instant) -> bool {
        let passed = now.saturating_duration_since(self.filled).as_secs_f64();
        let gained = passed / self.limit.interval.as_secs_f64();
        self.tokens = (self.tokens + gained).min(f64::from(self.limit.burst));
        self.filled = now;
        let has = self.tokens >= 1.0;
        if has {
            self.tokens -= 1.0;
        }
        has
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use base64::Engine;

    use super::*;

    fn request(authorization: Option<&str>) -> Request<()> {
        let mut request = Request::new(());
        if let Some(text) = authorization {
            let encoded = base64::engine::general_purpose::STANDARD.encode(text);
            let value = HeaderValue::from_str(&format!("Basic {encoded}")).unwrap();
            request.headers_mut().insert(header::AUTHORIZATION, value);
        }
        request
    }

    fn gate(text: &str) -> (tempfile::TempDir, Gate) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("web.yml");
        fs::write(&path, text).unwrap();
        let gate = Gate::open(&path).unwrap();
        (folder, gate)
    }

    /// The status from a handler that requires a login.
    async fn status_of(gate: &Gate, request: &Request<()>) -> StatusCode {
        match gate.admit(request).await {
            Ok((_, BasicLogin::Unverified(_))) => StatusCode::UNAUTHORIZED,
            Ok(_) => StatusCode::OK,
            Err(answer) => answer.status(),
        }
    }

    #[tokio::test]
    async fn only_right_passwords_of_known_users_pass() {
        let hash = bcrypt::hash("secret", 4).unwrap();
        let (folder, gate) = gate(&format!("basic_auth_users:\n  ann: {hash}\n"));
        let status = async |authorization| status_of(&gate, &request(authorization)).await;
        for _ in 0..2 {
            assert_eq!(status(Some("ann:secret")).await, StatusCode::OK);
            assert_eq!(status(Some("ann:other")).await, StatusCode::UNAUTHORIZED);
        }
        assert_eq!(status(Some("bob:secret")).await, StatusCode::UNAUTHORIZED);
        assert_eq!(status(Some("no colon")).await, StatusCode::UNAUTHORIZED);
        assert_eq!(status(None).await, StatusCode::UNAUTHORIZED);

        // The file is read again when it changes, and a broken one leaves things as they were.
        let path = folder.path().join("web.yml");
        fs::write(&path, "basic_auth_users: {ann: plain}\n").unwrap();
        assert_eq!(status(Some("ann:secret")).await, StatusCode::OK);
        assert_eq!(status(None).await, StatusCode::UNAUTHORIZED);
        fs::write(&path, "rate_limit: {}\n").unwrap();
        assert_eq!(status(None).await, StatusCode::OK);
    }

    #[tokio::test]
    async fn read_only_users_are_refused_every_method_that_may_write() {
        let hash = bcrypt::hash("secret", 4).unwrap();
        let users = format!("basic_auth_users: {{ann: {hash}, eve: {hash}}}\n");
        let (folder, gate) = gate(&format!("{users}read_only_users: [eve]\n"));
        let status = async |method: &str, authorization| {
            let mut request = request(authorization);
            *request.method_mut() = method.parse().unwrap();
            status_of(&gate, &request).await
        };
        for method in ["GET", "HEAD", "OPTIONS"] {
            assert_eq!(status(method, Some("eve:secret")).await, StatusCode::OK, "{method}");
        }
        for method in ["POST", "PUT", "PATCH", "DELETE", "get", "MOVE"] {
            assert_eq!(status(method, Some("eve:secret")).await, StatusCode::FORBIDDEN, "{method}");
            assert_eq!(status(method, Some("ann:secret")).await, StatusCode::OK, "{method}");
            // Without the right password, nothing is said about the user.
            let wrong = status(method, Some("eve:other")).await;
            assert_eq!(wrong, StatusCode::UNAUTHORIZED, "{method}");
        }
        fs::write(folder.path().join("web.yml"), users).unwrap();
        assert_eq!(status("POST", Some("eve:secret")).await, StatusCode::OK);
    }

    #[tokio::test(start_paused = true)]
    async fn bucket_gives_burst_and_then_one_each_interval() {
        let limit = RateLimit { interval: Duration::from_secs(1), burst: 2 };
        let mut bucket = Bucket::new(limit);
        let start = Instant::now();
        assert!(bucket.take(start) && bucket.take(start) && !bucket.take(start));
        assert!(!bucket.take(start + Duration::from_millis(900)));
        assert!(bucket.take(start + Duration::from_millis(1100)));
        assert!(!bucket.take(start + Duration::from_millis(1200)));
    }
}
