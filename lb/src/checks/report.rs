//! Polls a node's health report, and tells the node the balancer's findings in the same request.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use tocsin_service::health::{self, relay};
use tocsin_service::host::files;

use super::peer;
use crate::backend::node::NodeReport;
use crate::backend::{Backend, Server};
use crate::findings::Observation;
use crate::http::viewer::ViewerLogin;
use crate::state::Balancer;

/// Polls follow the interval of health checks, within these bounds.
const INTERVAL_MIN: Duration = Duration::from_millis(250);
const INTERVAL_MAX: Duration = Duration::from_secs(5);

/// Polls one server until the task is dropped.
pub(crate) async fn watch(lb: Arc<Balancer>, server: Arc<Server>) {
    while let Some(backend) = lb.backend_of(&server) {
        if let Some(report) = poll(&lb, &backend, &server).await {
            server.set_report(report);
        }

        let pause = match server.report() {
            NodeReport::Pending => INTERVAL_MIN,
            _ => server.check.interval.clamp(INTERVAL_MIN, INTERVAL_MAX),
        };
        tokio::time::sleep(pause).await;
    }
}

/// `None` unless the server is known to be an alert node, or has credentials that say so.
async fn poll(lb: &Balancer, backend: &Backend, server: &Server) -> Option<NodeReport> {
    if !server.wants_checks() {
        return Some(NodeReport::Pending);
    }

    let credentials = backend.options.viewer_credentials_file.clone();
    let has_answered = matches!(server.report(), NodeReport::Known(_) | NodeReport::Failed(_));
    if credentials.is_none() && !has_answered && !server.node()?.version.contains("+tocsin") {
        return Some(NodeReport::Unsupported);
    }

    let findings = Observation::of(lb).findings_for(&backend.options.name);
    let headers = format!("{}: {}\r\n", relay::HEADER, relay::encode(&findings));
    Some(fetch(server, headers, credentials).await.unwrap_or_else(NodeReport::Failed))
}

async fn fetch(
    server: &Server,
    mut headers: String,
    credentials: Option<PathBuf>,
) -> Result<NodeReport, String> {
    // Read for each request, so that a new password needs no reload.
    if let Some(path) = credentials {
        let ViewerLogin(value) = files::read(&path)
            .await
            .map_err(|error| format!("cannot read viewer_credentials_file: {}", error.source))?;
        headers += &format!("Authorization: {}\r\n", value.reveal());
    }

    let response = peer::get(server, health::PATH, &headers).await?;
    match response.status {
        200 => serde_json::from_slice(&response.body)
            .map(|report| NodeReport::Known(Arc::new(report)))
            .map_err(|_| "the response is not a health report".to_owned()),
        401 | 403 => Ok(NodeReport::Refused),
        404 => Ok(NodeReport::Unsupported),
        status => Err(format!("status {status}")),
    }
}
