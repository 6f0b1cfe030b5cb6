//! Logs and counts refused posts of alerts. Prometheus and the rulers log only the status.

use std::net::SocketAddr;
use std::sync::Arc;

use http::Response;
use tocsin_service::metrics::{Counter, Family, Registry};
use tocsin_service::throttle::LogThrottle;
use tocsin_service::web::Body;
use tokio::time::Instant;
use tracing::warn;

use crate::api::LimitReached;

const ERROR_MAX_BYTES: usize = 1000;

const LIMIT: &str = "limit";
const OTHER: &str = "other";

/// The values of the label `cause`, with their statuses.
const CAUSES: [(&str, &[u16]); 8] = [
    ("invalid", &[400, 415, 422]),
    ("unauthorized", &[401]),
    ("forbidden", &[403]),
    ("path", &[404, 410]),
    ("too_large", &[413]),
    ("unavailable", &[503]),
    (LIMIT, &[429]),
    (OTHER, &[]),
];

pub(super) struct RefusedPosts {
    counters: Arc<Family<Counter>>,
    throttle: LogThrottle,
}

impl RefusedPosts {
    pub(super) fn new(registry: &Registry) -> Self {
        let help = "Posts of alerts that were refused in whole or in part; the log has details.";
        let counters = registry.counters("tocsin_posts_refused_total", help, &["cause"]);
        for (cause, _) in CAUSES {
            counters.with(&[cause]);
        }

        Self { counters, throttle: LogThrottle::default() }
    }

    /// Records a refused POST if it was meant to carry alerts, also under a wrong path prefix.
    pub(super) fn record(&self, path: &str, peer: SocketAddr, response: &Response<Body>) {
        let path = path.trim_end_matches('/');
        if !path.ends_with("/api/v2/alerts") && !path.ends_with("/api/v1/alerts") {
            return;
        }

        let status = response.status().as_u16();
        let cause = match response.extensions().get() {
            Some(LimitReached) => LIMIT,
            None => CAUSES
                .iter()
                .find(|(_, statuses)| statuses.contains(&status))
                .map_or(OTHER, |(cause, _)| cause),
        };
        self.counters.with(&[cause]).inc();

        if self.throttle.admits((peer.ip(), status, cause), Instant::now()) {
            let body = response.body().peek();
            let error = String::from_utf8_lossy(&body[..body.len().min(ERROR_MAX_BYTES)]);
            let error = error.trim_end();
            let path = format!("{path:.200}");
            warn!(component = "api", %peer, path, status, cause, error, "post of alerts refused");
        }
    }
}
