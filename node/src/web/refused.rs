//! Logs and counts refused posts of alerts. Prometheus and the rulers log only the status.

use std::net::SocketAddr;
use std::sync::Arc;

use http::Response;
use tocsin_service::health::refusals::{self, CAUSES, LIMIT, UNAVAILABLE};
use tocsin_service::metrics::{Counter, Family, Registry};
use tocsin_service::throttle::LogThrottle;
use tocsin_service::web::Body;
use tokio::time::Instant;
use tracing::warn;

use crate::api::LimitReached;
use crate::health::Health;

const ERROR_MAX_BYTES: usize = 1000;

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
    pub(super) fn record(
        &self,
        health: &Health,
        path: &str,
        peer: SocketAddr,
        response: &Response<Body>,
    ) {
        let path = path.trim_end_matches('/');
        if !path.ends_with("/api/v2/alerts") && !path.ends_with("/api/v1/alerts") {
            return;
        }

        let status = response.status().as_u16();
        let is_limited = response.extensions().get::<LimitReached>().is_some();
        let cause = if is_limited { LIMIT } else { refusals::cause(status) };
        self.counters.with(&[cause]).inc();

        let body = response.body().peek();
        let error = String::from_utf8_lossy(&body[..body.len().min(ERROR_MAX_BYTES)]);
        let error = error.trim_end();
        // Limits have a finding of their own, and a balancer repeats the other posts elsewhere.
        if !is_limited && cause != UNAVAILABLE {
            health.record_refusal(status, peer.ip(), error);
        }

        if self.throttle.admits((peer.ip(), status, cause), Instant::now()) {
            let path = format!("{path:.200}");
            warn!(component = "api", %peer, path, status, cause, error, "post of alerts refused");
        }
    }
}
