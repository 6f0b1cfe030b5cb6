//! What alert nodes say of themselves: version, configuration, members, clock. It is shown, and tells alert nodes from other servers.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tocsin_service::wire::{CLUSTER, NODE, NodeSeen, fingerprint};

use super::ask::{AskError, Connection, Reply};
use crate::backend::Server;
use crate::backend::node::{NodeReport, NodeStatus, ServerKind};
use crate::state::Balancer;

const STATUS_INTERVAL: Duration = Duration::from_secs(10);
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);
/// In bytes: a status holds the whole configuration.
const STATUS_MAX: usize = 4 << 20;

/// Asks one server for its status until the task is dropped, unless its checks tell the same: Alertmanagers do not.
pub(crate) async fn watch(lb: Arc<Balancer>, server: Arc<Server>) {
    let mut interval = tokio::time::interval(STATUS_INTERVAL);
    interval.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        interval.tick().await;
        if !server.wants_checks() || server.introduces_itself.load(Relaxed) {
            continue;
        }
        if let Some(peer) = status(&server, lb.now()).await {
            server.set_kind(peer);
        }
    }
}

/// Nothing when the server cannot be reached or answers with an error, so that its last status stands.
async fn status(server: &Server, now: Timestamp) -> Option<ServerKind> {
    let answer = get(server, "/api/v2/status", "").await.ok()?;
    let kind = (answer.status == 200).then(|| parse_status(&answer.body, ahead_s(&answer, now)));

    let is_foreign =
        matches!(answer.status, 300..400 | 404) && answer.field(CLUSTER.as_str()).is_none();
    if is_foreign || kind == Some(ServerKind::Other) {
        server.set_report(NodeReport::NotANode);
    } else if matches!((answer.status, server.report()), (401 | 403, NodeReport::Pending)) {
        server.set_report(NodeReport::Refused);
    }
    kind
}

/// Requests a path below the server's prefix. Each of the further `headers` ends with CRLF.
pub(super) async fn get(server: &Server, path: &str, headers: &str) -> Result<Reply, String> {
    let describe = |(status, _): AskError| status.description().to_owned();
    let address = server.target().address.ok_or("the host name cannot be resolved")?;
    let tls = server.tls().map_err(|error| error.to_string())?;
    let connection = Connection::open(address, tls, STATUS_TIMEOUT, STATUS_TIMEOUT).await;

    let request = request(server, &server.check.beside(path), "GET");
    let request = request.replacen("HTTP/1.1\r\n", &format!("HTTP/1.1\r\n{headers}"), 1);
    connection.map_err(describe)?.ask(&request, STATUS_MAX).await.map_err(describe)
}

/// A request as the checks of the server make it.
pub(super) fn request(server: &Server, path: &str, method: &str) -> String {
    let target = server.target();
    let host = if server.check.host.is_empty() { &target.text } else { &server.check.host };
    format!(
        "{method} {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: tocsin-lb\r\nConnection: close\r\n\r\n"
    )
}

/// What a node says of itself with the answer to `/-/ready`.
pub(super) fn node(answer: &Reply, now: Timestamp) -> Option<NodeStatus> {
    let NodeSeen { version, config, members } = NodeSeen::parse(answer.field(NODE.as_str())?)?;
    Some(NodeStatus { version, config, members, ahead_s: ahead_s(answer, now) })
}

/// An alert node's status has a version.
fn parse_status(body: &[u8], ahead_s: i64) -> ServerKind {
    let status: Value = serde_json::from_slice(body).unwrap_or_default();
    let Some(version) = status["versionInfo"]["version"].as_str() else { return ServerKind::Other };
    let config = status["config"]["original"].as_str().unwrap_or_default();
    ServerKind::AlertNode(NodeStatus {
        version: version.to_owned(),
        config: fingerprint(config),
        members: status["cluster"]["peers"].as_array().map_or(0, |peers| peers.len() as u64),
        ahead_s,
    })
}

/// Seconds that the server's clock is ahead, as the date of its answer tells.
fn ahead_s(answer: &Reply, now: Timestamp) -> i64 {
    answer.field("date").and_then(epoch_seconds).map_or(0, |there_s| there_s - now.as_second())
}

fn epoch_seconds(date: &str) -> Option<i64> {
    jiff::fmt::rfc2822::parse(date).ok().map(|time| time.timestamp().as_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(version: &str, config: &str, members: usize) -> NodeStatus {
        let peers = vec!["{}"; members].join(",");
        let body = format!(
            "{{\"versionInfo\":{{\"version\":\"{version}\"}},\"config\":{{\"original\":\"{config}\"}},\
             \"cluster\":{{\"peers\":[{peers}]}}}}"
        );
        match parse_status(body.as_bytes(), 0) {
            ServerKind::AlertNode(node) => node,
            ServerKind::Other => panic!("{body}"),
        }
    }

    #[test]
    fn only_a_status_with_a_version_is_an_alert_nodes() {
        assert_eq!(node("0.27.0", "a", 3).members, 3);
        assert_eq!(parse_status(b"xxxx", 0), ServerKind::Other);
        assert_eq!(parse_status(b"{\"versionInfo\":{}}", 0), ServerKind::Other);
    }

    #[test]
    fn http_dates_are_read() {
        assert_eq!(epoch_seconds("Sun, 06 Nov 1994 08:49:37 GMT"), Some(784_111_777));
    }
}
