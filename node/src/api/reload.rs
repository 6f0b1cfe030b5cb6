//! `/api/v2/reload`, Tocsin's own: all nodes check their files, and load them if all are good.

use std::collections::BTreeSet;

use http::{Response, StatusCode};
use serde_json::json;
use tocsin_service::web::Body;

use super::error::json_response;
use crate::app::{App, HttpRequest};
use crate::engine::{ClusterReload, NodeReload};
use crate::health::called;

/// Answers 200 also when nodes have refused: a balancer would repeat the request after a 5xx.
pub(super) async fn all(app: &App, request: &HttpRequest<'_>) -> Response<Body> {
    request.actor.audit("reload requested", "all nodes");

    let ClusterReload { is_checked, nodes, failed_teams, teams, unreached } =
        app.engine.reload_all().await;
    let is_done =
        |(_, node): &(_, NodeReload)| matches!(node, NodeReload::Good(..) | NodeReload::Down);
    let reloaded = is_checked && nodes.iter().all(is_done);
    let secrets = compare_secrets(&nodes);
    let describe = |name: &str, node| match node {
        NodeReload::Good(hash, warnings, _) => {
            let result = if is_checked { "reloaded" } else { "good" };
            let hash = format!("{hash:016x}");
            json!({"name": name, "result": result, "configHash": hash, "warnings": warnings})
        }
        NodeReload::Refused(mistakes) => {
            json!({"name": name, "result": "refused", "mistakes": mistakes})
        }
        NodeReload::Silent => json!({"name": name, "result": "silent"}),
        NodeReload::Down => json!({"name": name, "result": "down"}),
    };

    let view = app.engine.cluster().view();
    let nodes = Vec::from_iter(nodes.into_iter().map(|(name, node)| {
        let mut node = describe(&name, node);
        node["displayName"] = called(&view, &name).into();
        node
    }));
    let answer = json!({
        "checked": is_checked,
        "reloaded": reloaded,
        "nodes": nodes,
        "unreached": unreached,
        "secrets": secrets,
        "teams": teams,
        "failedTeams": failed_teams,
    });
    json_response(StatusCode::OK, format!("{answer}\n").into_bytes())
}

/// Compares the nodes whose files are good.
fn compare_secrets(nodes: &[(String, NodeReload)]) -> &'static str {
    let digests = BTreeSet::from_iter(nodes.iter().filter_map(|(_, node)| match node {
        NodeReload::Good(_, _, digests) => Some(digests),
        _ => None,
    }));

    if digests.len() > 1 { "different" } else { "same" }
}
