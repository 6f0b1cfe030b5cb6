//! Findings about single servers: failed health checks and missing reports.

use std::collections::BTreeMap;

use tocsin_service::health::{Code, Finding, listed};

use super::{ObservedBackend, ObservedServer};
use crate::backend::AdminState;
use crate::backend::health::CheckStatus;
use crate::backend::node::NodeReport;

pub(super) fn findings(backend: &ObservedBackend) -> Vec<Finding> {
    let mut findings = Vec::new();
    if !backend.takes_requests {
        findings.push(no_server(&backend.name));
    }
    if backend.is_hidden {
        findings.push(hidden(&backend.name));
    }

    // Servers whose reports are missing for the same reason share a finding.
    let mut unknown = BTreeMap::<_, Vec<&str>>::new();

    // An operator who takes a server out of rotation may also stop it.
    for server in backend.servers.iter().filter(|one| one.state.admin == AdminState::Ready) {
        if !server.is_resolved || !server.state.up || server.state.last_check() == Some(false) {
            findings.push(failed_check(server));
        } else if let Some(reason) = why_unknown(&server.report).filter(|_| !backend.is_hidden) {
            unknown.entry(reason).or_default().push(&server.node_name);
        }
    }

    findings.extend(unknown.iter().map(|((cause, remedy), names)| {
        let summary = format!("The balancer has no health report from {}.", listed(names));
        Finding::new(Code::StatusUnknown, &backend.name, &summary, cause, remedy)
    }));
    findings
}

/// The result of the last check, such as `L7STS/404 (Not Found)`.
pub(super) fn last_check(server: &ObservedServer) -> String {
    let result = &server.state.result;
    let http = result.http.map_or_default(|status| format!("/{status}"));
    let info = if result.info.is_empty() { result.status.description() } else { &result.info };
    format!("{}{http} ({info})", result.status.code())
}

fn no_server(backend: &str) -> Finding {
    Finding::new(
        Code::NoServer,
        backend,
        &format!("The backend {backend} has no server in rotation."),
        "All its servers are down, drained or in maintenance. Posts of alerts are still offered \
         to the servers that are down. Other requests get 503.",
        "Repair a server, or set one to ready.",
    )
}

fn hidden(backend: &str) -> Finding {
    Finding::new(
        Code::StatusUnknown,
        backend,
        &format!("The health of the nodes of {backend} is shown only after sign-in."),
        "The nodes are behind a login.",
        "Sign in, or give `tocsin doctor` the admin token or a stats user with `--http.config.file`.",
    )
}

fn failed_check(server: &ObservedServer) -> Finding {
    let ObservedServer { name, node_name, check_path, state, .. } = server;
    let (code, problem) = match state.result.http.filter(|_| !state.result.status.passed()) {
        Some(401) => (Code::CheckUnauthorized, "requires a password for health checks"),
        Some(300..=399 | 404 | 405) => (Code::CheckPath, "does not serve the health check's path"),
        _ if state.up => (Code::ServerDown, "fails its health checks"),
        _ => (Code::ServerDown, "is down"),
    };

    let summary = match node_name == name {
        true => format!("Node {name} {problem}."),
        false => format!("Node {node_name} (server {name}) {problem}."),
    };
    let cause = format!("The last check of {check_path} returned {}.", last_check(server));

    // With TLS 1.3, the refusal of a client certificate arrives in place of the response.
    let may_be_refused =
        matches!(state.result.status, CheckStatus::L6Response | CheckStatus::L7Response);
    if let Some(problem) = server.wrong_usage.as_ref().filter(|_| may_be_refused) {
        let cause = format!("{cause} At the balancer, {problem}.");
        let remedy = "Give the balancer a client certificate with `clientAuth`, and reload it.";
        return Finding::new(code, name, &summary, &cause, remedy);
    }

    Finding::new(code, name, &summary, &cause, remedy(server, code))
}

fn remedy(server: &ObservedServer, code: Code) -> &'static str {
    let result = &server.state.result;

    match (result.status, result.http) {
        _ if !server.is_resolved => {
            "The server's host name cannot be resolved. Correct the address or the DNS record."
        }
        _ if code == Code::CheckUnauthorized => {
            "Add 401 to `health_check.expect`, or give the nodes an access file."
        }
        _ if code == Code::CheckPath => {
            "Set `health_check.path` to `/-/healthy`, after the node's `--web.route-prefix` if any."
        }
        (status, _) if status.passed() => {
            "Wait: the server returns to rotation after passing `health_check.rise` checks."
        }
        (_, Some(400)) => "If the node uses TLS, add a `tls` block to the server in lb.yml.",
        (_, Some(421)) => "Add the server's address to the node's `--web.allowed-hosts`.",
        (CheckStatus::L4Connection, _) => "Start the node, or correct the server's address.",
        (CheckStatus::L4Timeout, _) => "Start the host, or open the port in its firewall.",
        (CheckStatus::L6Response | CheckStatus::L6Timeout, _) => {
            "Check that the node uses TLS, and that its certificate matches the server's `tls` \
             settings in lb.yml."
        }
        (CheckStatus::L7Response, _) => "Check that the address is the node's HTTP port.",
        _ => "Check the node's log and the load of its host.",
    }
}

/// The cause and the remedy, if a report is missing.
fn why_unknown(report: &NodeReport) -> Option<(String, &'static str)> {
    Some(match report {
        NodeReport::Known(_) | NodeReport::NotANode => return None,
        NodeReport::Pending => (
            "No status response has arrived yet, or checks are disabled.".to_owned(),
            "Enable health checks with a path that ends in `/-/healthy`, and wait for the next one.",
        ),
        NodeReport::Unsupported => (
            "Alertmanager serves no health report.".to_owned(),
            "Replace the server with a Tocsin node.",
        ),
        NodeReport::Refused => (
            "The report needs a login, and the balancer has no valid credentials.".to_owned(),
            "Put a viewer's password or token into the backend's `viewer_credentials_file`.",
        ),
        NodeReport::Failed(error) => (
            format!("The last request failed: {error}."),
            "If this persists, run `tocsin doctor` with the node's own URL.",
        ),
    })
}
