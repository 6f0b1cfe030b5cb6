//! Health checks: each on a new connection, with HAProxy's results by the layer that failed and the cluster state of a Tocsin node.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tocsin_service::wire::{CLUSTER, ClusterSeen};
use tokio::time::Instant;

use super::ask::{AskError, Connection, Reply};
use super::peer;
use crate::backend::health::{CheckResult, CheckStatus};
use crate::backend::node::ServerKind;
use crate::backend::{ClusterView, Server, resolve};
use crate::config::{CheckMode, CheckOptions, Timeouts};
use crate::state::Balancer;

/// The longest pause between lookups for a server without an address.
const RETRY_UNRESOLVED_EVERY: Duration = Duration::from_secs(1);

/// Checks one server until the task is dropped. `place` of `count` servers spreads the first checks over an interval.
pub(crate) async fn watch(lb: Arc<Balancer>, server: Arc<Server>, place: u32, count: u32) {
    let mut wait = server.check_interval() * place / count.max(1);
    let mut jitter = u64::from(server.id) * 0x9e37 + 1;
    loop {
        let _ = tokio::time::timeout(wait, server.check_now.notified()).await;
        let Some(backend) = lb.backend_of(&server) else { return };
        if !server.wants_checks() {
            wait = server.check.interval;
            continue;
        }
        server.check_begins();
        let (result, cluster) = check(&lb, &server, &backend.options.timeouts).await;
        let change = server.check_ends(result, cluster, lb.clock.now_ms());
        if let Some(change) = change {
            lb.server_changed(&backend, &server, &change, "check");
        }
        wait = jittered(server.check_interval(), server.check.spread, &mut jitter);
    }
}

/// Follows the name of a server beside its checks, which never wait for a name server.
pub(crate) async fn follow_name(lb: Arc<Balancer>, server: Arc<Server>) {
    loop {
        let before = server.target().address;
        let pool = || lb.backend_of(&server).map(|backend| backend.servers.clone());
        resolve::again(&server, || pool().unwrap_or_default()).await;

        if server.target().address != before {
            server.check_now.notify_one();
        }

        let pause = match server.target().address {
            Some(_) => server.check_interval(),
            None => server.check_interval().min(RETRY_UNRESOLVED_EVERY),
        };
        tokio::time::sleep(pause).await;
    }
}

/// The interval, up to `percent` longer or shorter.
fn jittered(interval: Duration, percent: u32, state: &mut u64) -> Duration {
    *state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
    let draw = u32::try_from((*state >> 33) % 2001).unwrap_or(1000);
    let part = interval * percent / 100;
    (interval + part * draw / 1000).saturating_sub(part)
}

/// One check. A Tocsin node that passes it is also asked whether it is ready, and says with that what it is.
async fn check(
    lb: &Balancer,
    server: &Server,
    timeouts: &Timeouts,
) -> (CheckResult, Option<ClusterView>) {
    let options = &server.check;
    let began = Instant::now();
    let result = |status, http, info| {
        let duration_ms = u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX);
        CheckResult { status, http, duration_ms, info }
    };
    let connection = match connect(server, timeouts).await {
        Ok(connection) => connection,
        Err((status, info)) => return (result(status, None, info), None),
    };
    let only_connects = options.mode == CheckMode::Connect;
    let connected = only_connects.then(|| result(connection.status, None, String::new()));
    if let Some(connected) = &connected
        && server.node().is_none()
    {
        return (connected.clone(), None);
    }
    let answer = connection.ask(&peer::request(server, &options.path, &options.method), 0).await;
    let (result, seen) = match (connected, answer) {
        // An alert node has passed by now; it is asked for the state of its cluster alone.
        (Some(connected), Ok(answer)) => {
            server.note_response();
            (connected, cluster_seen(&answer))
        }
        (Some(connected), Err(_)) => (connected, None),
        (None, Err((status, info))) => (result(status, None, info), None),
        (None, Ok(answer)) => {
            let status = check_status(answer.status, options);
            let seen = cluster_seen(&answer);
            let info = if status == CheckStatus::L7Status { answer.phrase } else { String::new() };
            (result(status, Some(answer.status), info), seen)
        }
    };
    let Some(seen) = seen.filter(|_| result.status.passed()) else { return (result, None) };
    let ready = match connect(server, timeouts).await {
        Ok(connection) => {
            let request = peer::request(server, &options.beside("/-/ready"), "GET");
            connection.ask(&request, 0).await
        }
        Err(failed) => Err(failed),
    };
    let node = ready.as_ref().ok().and_then(|answer| peer::node(answer, lb.now()));
    server.introduces_itself.store(node.is_some(), Relaxed);
    node.into_iter().for_each(|node| server.set_kind(ServerKind::AlertNode(node)));
    let ready = ready.is_ok_and(|answer| answer.status == 200);
    (result, Some(ClusterView { live: seen.live, known: seen.known, ready }))
}

fn cluster_seen(answer: &Reply) -> Option<ClusterSeen> {
    ClusterSeen::parse(answer.field(CLUSTER.as_str())?)
}

/// Connects within `min(connect, interval)`, and with TLS where the check uses it.
async fn connect(server: &Server, timeouts: &Timeouts) -> Result<Connection, AskError> {
    let options = &server.check;
    let unresolved = || (CheckStatus::SocketError, "name cannot be resolved".to_owned());
    let address = server.target().address.ok_or_else(unresolved)?;
    let tls = if options.tls { server.tls() } else { Ok(None) };
    let tls = tls.map_err(|e| (CheckStatus::SocketError, e.to_string()))?;
    let limit = if timeouts.check.is_zero() { options.interval } else { timeouts.check };
    Connection::open(address, tls, timeouts.connect.min(options.interval), limit).await
}

fn check_status(status: u16, options: &CheckOptions) -> CheckStatus {
    if status == 404 && options.disable_on_404 {
        CheckStatus::L7OkConditional
    } else if options.expect.iter().any(|(low, high)| (*low..=*high).contains(&status)) {
        CheckStatus::L7Ok
    } else {
        CheckStatus::L7Status
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expected_statuses_are_configured() {
        let exact = CheckOptions::default();
        assert_eq!(check_status(200, &exact), CheckStatus::L7Ok);
        assert_eq!(check_status(204, &exact), CheckStatus::L7Status);
        let wide = CheckOptions { expect: vec![(200, 399)], disable_on_404: true, ..exact };
        assert_eq!(check_status(302, &wide), CheckStatus::L7Ok);
        assert_eq!(check_status(404, &wide), CheckStatus::L7OkConditional);
    }

    #[test]
    fn an_expected_404_still_disables() {
        let mut options = CheckOptions { expect: vec![(404, 404)], ..CheckOptions::default() };
        assert_eq!(check_status(404, &options), CheckStatus::L7Ok);

        options.disable_on_404 = true;
        assert_eq!(check_status(404, &options), CheckStatus::L7OkConditional);
    }

    #[test]
    fn jitter_stays_within_its_share() {
        let mut state = 1;
        for _ in 0..1000 {
            let wait = jittered(Duration::from_secs(10), 5, &mut state);
            assert!((9500..=10500).contains(&wait.as_millis()), "{wait:?}");
        }
    }
}
