//! The watchdog: calls a URL when a backend has no usable server or no alerts are posted any more, since no alert could say so.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tocsin_service::host::{Job, Subject};

use super::ask::Connection;
use crate::backend::resolve;
use crate::config::{TlsServer, url};
use crate::http::tls;
use crate::log::sink::Severity;
use crate::state::Balancer;
use crate::text::json_text;

/// How long a backend may be without a usable server.
const UNUSABLE_MS: u64 = 60_000;
/// Between two calls while the trouble lasts.
const REPEAT_MS: u64 = 300_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

/// When all backends were last usable, and when the URL was called for the present trouble.
#[derive(Clone, Copy, Debug, Default)]
struct WatchdogState {
    usable_ms: u64,
    called_ms: Option<u64>,
}

impl WatchdogState {
    /// The reason to call the URL at `now_ms`, if there is one.
    fn due(
        &mut self,
        usable: bool,
        posted_ms: u64,
        after_ms: u64,
        now_ms: u64,
    ) -> Option<&'static str> {
        if usable {
            self.usable_ms = now_ms;
        }
        let reason = if now_ms.saturating_sub(self.usable_ms) >= UNUSABLE_MS {
            "no server has been usable for a minute"
        } else if after_ms > 0 && now_ms.saturating_sub(posted_ms) >= after_ms {
            "no alerts were posted"
        } else {
            self.called_ms = None;
            return None;
        };
        if self.called_ms.is_some_and(|called| now_ms.saturating_sub(called) < REPEAT_MS) {
            return None;
        }
        self.called_ms = Some(now_ms);
        Some(reason)
    }
}

/// Runs until the task is dropped; a reload may turn the watchdog on and off.
pub(crate) async fn watch(lb: Arc<Balancer>) {
    let mut interval = tokio::time::interval(Duration::from_secs(1));
    let mut state = WatchdogState::default();
    loop {
        interval.tick().await;
        let topology = lb.topology.load_full();
        let Some(options) = &topology.config.global.watchdog else {
            state = WatchdogState { usable_ms: lb.clock.now_ms(), called_ms: None };
            continue;
        };
        let after_ms = u64::try_from(options.after.as_millis()).unwrap_or(u64::MAX);
        let usable = topology.backends.iter().all(|b| b.usable().next().is_some());
        let posted_ms = lb.alerts.last_ms.load(Relaxed);
        if let Some(reason) = state.due(usable, posted_ms, after_ms, lb.clock.now_ms()) {
            lb.event(Severity::Emergency, "watchdog", reason.to_owned());
            let called = tokio::time::timeout(CALL_TIMEOUT, call(&lb, &options.url, reason)).await;
            if !matches!(called, Ok(Some(200..=299))) {
                tracing::error!(
                    reason,
                    "the watchdog request failed; check global.watchdog.url and the service at \
                     that URL"
                );
            }
        }
    }
}

/// Posts the reason as JSON and returns the status.
async fn call(lb: &Balancer, url: &str, reason: &str) -> Option<u16> {
    let (host, path, is_tls) = url::parts(url)?;
    let address = *resolve::lookup(&host).await.ok()?.first()?;
    let client = match is_tls {
        true => {
            let name = host.clone();
            let build = move || tls::client(&TlsServer::default(), &name);
            let job = Job::new(Subject::Files("the watchdog's trust store"), CALL_TIMEOUT, build);
            Some(Arc::new(job.run().await.ok()?.ok()?))
        }
        false => None,
    };
    let mut body = Vec::new();
    json_text(&mut body, reason.as_bytes());
    let reason = String::from_utf8_lossy(&body);
    let body = format!("{{\"reason\":{reason},\"at\":\"{}\"}}", lb.now());
    let request = format!(
        "POST {path} HTTP/1.1\r\nHost: {host}\r\nContent-Type: application/json\r\nContent-Length: {}\r\n\
         Connection: close\r\n\r\n{body}",
        body.len()
    );
    let connection = Connection::open(address, client, CALL_TIMEOUT, CALL_TIMEOUT).await.ok()?;
    connection.ask(&request, 0).await.ok().map(|answer| answer.status)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn calls_are_repeated_every_five_minutes_until_all_is_well() {
        let mut state = WatchdogState::default();
        assert_eq!(state.due(true, 0, 0, 1000), None);
        assert_eq!(state.due(false, 0, 0, 60_000), None);
        assert!(state.due(false, 0, 0, 61_000).is_some());
        assert_eq!(state.due(false, 0, 0, 62_000), None);
        assert!(state.due(false, 0, 0, 361_000).is_some());
        assert_eq!(state.due(true, 0, 0, 362_000), None);
        assert_eq!(state.due(true, 300_000, 100_000, 399_000), None);
        assert_eq!(state.due(true, 300_000, 100_000, 400_000), Some("no alerts were posted"));
    }
}
