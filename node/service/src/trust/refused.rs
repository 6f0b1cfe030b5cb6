//! Logs and counts failed TLS handshakes, and notices the senders of alerts among their clients.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use tracing::warn;

use super::explain::{Side, refuses_our_certificate, tls_error};
use crate::health::{Code, Finding, listed};
use crate::metrics::Counter;
use crate::throttle::LogThrottle;

/// How long an address counts as a sender's after its last post or refusal.
const SENDER_KEEP: Duration = Duration::from_hours(24);
/// Beyond this number, the sender that has been quiet longest is forgotten.
const SENDERS_MAX: usize = 1024;
const REFUSAL_COUNTS_FOR: Duration = Duration::from_secs(600);
const NAMED_MAX: usize = 5;

/// The refused handshakes of one process.
#[derive(Debug, Default)]
pub struct RefusedHandshakes {
    counter: Arc<Counter>,
    throttle: LogThrottle,
    senders: Mutex<BTreeMap<IpAddr, LastContact>>,
}

/// A sender's last post, or its later refusal of our certificate.
#[derive(Debug)]
struct LastContact {
    at: Instant,
    is_refusal: bool,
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
        Self { counter, ..Self::default() }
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

        if refuses_our_certificate(error)
            && let Some(last) = self.senders.lock().get_mut(&peer.ip().to_canonical())
            && last.at.elapsed() < SENDER_KEEP
        {
            *last = LastContact { at: Instant::now(), is_refusal: true };
        }
        reason
    }

    /// Notes that an address has posted alerts.
    pub fn note_post(&self, sender: IpAddr) {
        let mut senders = self.senders.lock();
        let post = LastContact { at: Instant::now(), is_refusal: false };
        senders.insert(sender.to_canonical(), post);

        if senders.len() > SENDERS_MAX
            && let Some((&quietest, _)) = senders.iter().min_by_key(|(_, last)| last.at)
        {
            senders.remove(&quietest);
        }
    }

    /// The finding about the senders that have refused the certificate of `server` since their
    /// last posts.
    #[must_use]
    pub fn finding(&self, server: &str) -> Option<Finding> {
        let senders = self.senders.lock();
        let refusing = senders
            .iter()
            .filter(|(_, last)| last.is_refusal && last.at.elapsed() < REFUSAL_COUNTS_FOR);
        let names = Vec::from_iter(refusing.take(NAMED_MAX).map(|(sender, _)| sender.to_string()));

        (!names.is_empty()).then(|| {
            Finding::new(
                Code::CertificateRefused,
                "",
                &format!("A sender of alerts may be refusing the certificate of {server}."),
                &format!(
                    "The last handshakes from {} have failed for that reason, although alerts \
                     came from there before. A browser on such a host has the same effect.",
                    listed(&names)
                ),
                "Read the sender's log. Give the sender the CA that has signed the certificate, or \
                 install a certificate that it trusts. This finding clears with the next post from \
                 that address, or ten minutes after the last refusal.",
            )
        })
    }

    pub(crate) fn record(&self, peer: SocketAddr, reason: &str) {
        self.counter.inc();
        if self.throttle.admits((peer.ip(), reason), Instant::now()) {
            warn!(%peer, error = reason, "TLS handshake refused");
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::{AlertDescription, Error};

    use super::*;

    fn fail(handshakes: &RefusedHandshakes, host: u8, alert: AlertDescription) {
        let error = io::Error::new(io::ErrorKind::InvalidData, Error::AlertReceived(alert));
        handshakes.failed(([192, 0, 2, host], 4711).into(), &error);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_recent_senders_refusal_is_a_finding_until_its_next_post_or_for_ten_minutes() {
        let handshakes = RefusedHandshakes::default();
        let post = || handshakes.note_post([192, 0, 2, 1].into());
        let refuse = || fail(&handshakes, 1, AlertDescription::UnknownCA);

        post();
        fail(&handshakes, 2, AlertDescription::UnknownCA);
        fail(&handshakes, 1, AlertDescription::ProtocolVersion);
        assert_eq!(handshakes.finding("n1"), None);

        refuse();
        assert!(handshakes.finding("n1").unwrap().cause.contains("from 192.0.2.1 have"));
        post();
        assert_eq!(handshakes.finding("n1"), None);

        refuse();
        tokio::time::advance(REFUSAL_COUNTS_FOR).await;
        assert_eq!(handshakes.finding("n1"), None);

        tokio::time::advance(SENDER_KEEP).await;
        refuse();
        assert_eq!(handshakes.finding("n1"), None);
    }
}
