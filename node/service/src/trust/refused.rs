//! Logs and counts the TLS handshakes that a server refuses.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use tokio::time::Instant;
use tracing::warn;

use super::explain::{Side, tls_error};
use crate::metrics::Counter;
use crate::throttle::LogThrottle;

/// The refused handshakes of one process.
#[derive(Debug, Default)]
pub struct RefusedHandshakes {
    counter: Arc<Counter>,
    throttle: LogThrottle,
}

impl RefusedHandshakes {
    /// The name of the counter.
    pub const METRIC: &str = "tocsin_tls_handshakes_refused_total";
    /// The help text of the counter.
    pub const HELP: &str =
        "TLS handshakes with clients that either side refused; the log says why.";

    /// Counts in `counter`.
    #[must_use]
    pub fn new(counter: Arc<Counter>) -> Self {
        Self { counter, throttle: LogThrottle::default() }
    }

    /// The number of refusals.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counter.get()
    }

    /// Returns why a handshake failed, and records a refusal unless the connection merely ended,
    /// as that of a TCP health check does.
    pub fn failed(&self, peer: SocketAddr, error: &io::Error) -> String {
        let Some(error) = tls_error(error) else { return error.to_string() };

        let reason = Side::Client.explain(error).unwrap_or_else(|| error.to_string());
        self.record(peer, &reason);
        reason
    }

    pub(crate) fn record(&self, peer: SocketAddr, reason: &str) {
        self.counter.inc();
        if self.throttle.admits((peer.ip(), reason), Instant::now()) {
            warn!(%peer, error = reason, "TLS handshake refused");
        }
    }
}
