//! Backends: how a server is chosen, what is tried again, where posts of alerts go.

use std::path::PathBuf;
use std::time::Duration;

use tocsin_service::yaml::{Field, Value};

use super::keys::Keys;
use super::memory;
use super::read::namesakes;
use super::{CheckOptions, Observe, ObserveMode, OnError, ServerOptions, Timeouts};

/// A pool of servers.
#[derive(Clone, Debug, PartialEq)]
pub struct BackendOptions {
    /// Its name.
    pub name: String,
    /// How a server is chosen.
    pub balance: Balance,
    /// Whether connections to servers are used again.
    pub keep_alive: bool,
    /// Further attempts of one request.
    pub retries: u32,
    /// Whether a further attempt may go to another server.
    pub redispatch: bool,
    /// What is tried again.
    pub retry_on: RetryOn,
    /// One attempt's connect while another server is eligible.
    pub connect_try: Duration,
    /// Alert posts.
    pub alerts: AlertOptions,
    /// Health checks.
    pub check: CheckOptions,
    /// A viewer's `user:password` or token, with which the nodes' health reports are read.
    pub viewer_credentials_file: Option<PathBuf>,
    /// What is learnt from traffic.
    pub observe: Observe,
    /// Whether the streams of a server end when it is marked down.
    pub shut_when_down: bool,
    /// Deadlines.
    pub timeouts: Timeouts,
    /// Idle connections a thread keeps.
    pub pool_size: usize,
    /// How long one is kept.
    pub pool_idle: Duration,
    /// All backups at once rather than the first.
    pub all_backups: bool,
    /// The servers.
    pub servers: Vec<ServerOptions>,
}

impl BackendOptions {
    /// A backend with the default settings, and without servers.
    pub fn named(name: &str) -> Self {
        BackendOptions {
            name: name.to_owned(),
            balance: Balance::RoundRobin,
            keep_alive: true,
            retries: 3,
            redispatch: true,
            retry_on: RetryOn { conn_failure: true, empty_response: true, ..RetryOn::nothing() },
            connect_try: Duration::from_secs(2),
            alerts: AlertOptions {
                mode: AlertMode::Auto,
                try_timeout: Duration::from_millis(2500),
                deadline: Duration::from_secs(9),
                memory: memory::default_alerts_bytes(),
            },
            check: CheckOptions::default(),
            viewer_credentials_file: None,
            observe: Observe {
                mode: ObserveMode::None,
                error_limit: 10,
                on_error: OnError::FailCheck,
            },
            shut_when_down: false,
            timeouts: Timeouts::default(),
            pool_size: 128,
            pool_idle: Duration::from_secs(8),
            all_backups: false,
            servers: Vec::new(),
        }
    }
}

/// How a server is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
#[value(rename_all = "lower")]
pub enum Balance {
    /// Smooth weighted round robin.
    RoundRobin,
    /// Fewest streams for its weight.
    LeastConn,
    /// The better of two at random.
    Random,
    /// The first below its `maxconn`.
    First,
}

/// Which failures are tried again, beside the rule for alert posts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetryOn {
    /// No connection: nothing was sent.
    pub conn_failure: bool,
    /// Closed before a byte of the answer: GET and HEAD, or with `junk_response` and the like whatever is idempotent.
    pub empty_response: bool,
    /// An answer that is cut within its header or is not HTTP.
    pub junk_response: bool,
    /// No header of an answer in time.
    pub response_timeout: bool,
    /// Answers with these statuses.
    pub statuses: Vec<u16>,
}

impl RetryOn {
    /// Statuses that may be tried again, those of `all-retryable-errors` first.
    pub const STATUSES: [u16; 11] = [500, 502, 503, 504, 408, 425, 401, 403, 404, 429, 501];

    /// Nothing.
    pub fn nothing() -> Self {
        RetryOn {
            conn_failure: false,
            empty_response: false,
            junk_response: false,
            response_timeout: false,
            statuses: Vec::new(),
        }
    }

    /// HAProxy's `all-retryable-errors`.
    pub fn all() -> Self {
        RetryOn {
            conn_failure: true,
            empty_response: true,
            junk_response: true,
            response_timeout: true,
            statuses: RetryOn::STATUSES[..6].to_vec(),
        }
    }

    /// Whether something is tried again for which a request must be kept.
    pub fn keeps_requests(&self) -> bool {
        self.junk_response || self.response_timeout || !self.statuses.is_empty()
    }
}

/// Where an alert post goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum AlertMode {
    /// One server, another when it fails.
    Balance,
    /// All servers.
    Fanout,
    /// Balance while every server says that the cluster is whole.
    Auto,
}

/// The own path of alert posts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AlertOptions {
    /// Where they go.
    pub mode: AlertMode,
    /// Wait for the header of an answer before another server is tried.
    pub try_timeout: Duration,
    /// No attempt starts after it.
    pub deadline: Duration,
    /// Bytes of all bodies kept at once.
    pub memory: u64,
}

const CONNECTIONS: [(&str, bool); 2] = [("keep-alive", true), ("server-close", false)];
const MARKED_DOWN: [(&str, bool); 3] =
    [("keep", false), ("shutdown", true), ("shutdown-sessions", true)];

impl BackendOptions {
    pub(super) fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.name(&mut self.name);
        keys.word("balance", &mut self.balance);
        keys.word_of("connection", &mut self.keep_alive, &CONNECTIONS);
        keys.number("retries", &mut self.retries);
        keys.flag("redispatch", &mut self.redispatch);
        let read = |field: &Field<'_>| (!field.is_null()).then(|| RetryOn::read(field));
        keys.value("retry_on", &mut self.retry_on, read, RetryOn::show);
        keys.limit("connect_try", &mut self.connect_try);
        keys.map("alerts", |keys| self.alerts.keys(keys));
        keys.map("health_check", |keys| self.check.keys(keys));
        keys.path_or_none("viewer_credentials_file", &mut self.viewer_credentials_file);
        keys.map("observe", |keys| self.observe.keys(keys));
        keys.word_of("on_marked_down", &mut self.shut_when_down, &MARKED_DOWN);
        keys.map("timeouts", |keys| self.timeouts.keys(keys));
        keys.number("pool_size", &mut self.pool_size);
        keys.time("pool_idle", &mut self.pool_idle);
        keys.flag("all_backups", &mut self.all_backups);
        let (mut position, checks) = (0, &self.check);
        let read = |field: &Field<'_>| {
            position += 1;
            ServerOptions::read(field, position, checks)
        };
        let show = |server: &ServerOptions| Keys::show(|keys| server.clone().keys(keys, checks));
        keys.list("servers", &mut self.servers, read, show);
        let Some(section) = keys.file() else { return };
        if section.list("servers").is_empty() {
            section.mistake("the backend has no servers; list at least one under servers");
        }
        if let Some(tls) = section.given("tls") {
            tls.mistake(
                "must be set on each server, not on the backend: {address: \"HOST:PORT\", tls: \
                 {ca_file: …}}",
            );
        }
        let names = self.servers.iter().map(|s| s.name.as_str());
        namesakes("server", names).into_iter().for_each(|text| section.mistake(text));
    }
}

impl RetryOn {
    fn read(field: &Field<'_>) -> Self {
        let mut rule = RetryOn::nothing();
        for field in field.list() {
            let Some(text) = field.text() else { continue };
            match text.as_str() {
                "conn-failure" => rule.conn_failure = true,
                "empty-response" => rule.empty_response = true,
                "junk-response" => rule.junk_response = true,
                "response-timeout" => rule.response_timeout = true,
                "all-retryable-errors" => rule = RetryOn::all(),
                "none" => {}
                code => match code.parse().ok().filter(|c| RetryOn::STATUSES.contains(c)) {
                    Some(code) if rule.statuses.contains(&code) => {}
                    Some(code) => rule.statuses.push(code),
                    None => field.mistake(format!(
                        "unknown retry condition {text:?}; use any of: {RETRY_WORDS}"
                    )),
                },
            }
        }
        rule
    }

    fn show(&self) -> Value {
        let words = [
            ("conn-failure", self.conn_failure),
            ("empty-response", self.empty_response),
            ("junk-response", self.junk_response),
            ("response-timeout", self.response_timeout),
        ];
        let named = words.into_iter().filter(|(_, on)| *on).map(|(word, _)| Value::from(word));
        let statuses = self.statuses.iter().map(|status| Value::from(status.to_string()));
        Value::List(named.chain(statuses).collect())
    }
}

const RETRY_WORDS: &str = "none, conn-failure, empty-response, junk-response, response-timeout, \
                           all-retryable-errors, 401, 403, 404, 408, 425, 429, 500, 501, 502, \
                           503, 504";

impl AlertOptions {
    fn keys(&mut self, keys: &mut Keys<'_>) {
        keys.word("mode", &mut self.mode);
        keys.limit("try_timeout", &mut self.try_timeout);
        keys.limit("deadline", &mut self.deadline);
        keys.size("memory", &mut self.memory);
    }
}
