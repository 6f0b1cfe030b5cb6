//! `/api/v2/cluster`, Tocsin's own: forgetting a dead member, and the progress of a rotation.

use http::{Response, StatusCode};
use jiff::Timestamp;
use serde_json::{Value, json};
use tocsin_cluster::{ForgetError, ForgetResult, MemberCredentials};
use tocsin_service::web::Body;

use super::error::{ApiError, json_response};
use crate::app::{App, HttpRequest};

pub(super) async fn forget(
    app: &App,
    request: &HttpRequest<'_>,
) -> Result<Response<Body>, ApiError> {
    let name = request.query.last("name");
    if name.is_empty() {
        return Err(ApiError::bad("the parameter name is required"));
    }
    request.actor.audit("forgetting a member requested", name);

    let results = app.engine.cluster().forget(name).await.map_err(|error| {
        let status = match error {
            ForgetError::Unknown { .. } => StatusCode::BAD_REQUEST,
            ForgetError::Heard { .. } => StatusCode::CONFLICT,
        };
        ApiError::Said { status, text: error.to_string() }
    })?;

    let nodes = results.into_iter().map(|(name, result)| {
        let result = match result {
            ForgetResult::Forgotten => "forgotten",
            ForgetResult::Configured => "configured",
            ForgetResult::Unconfirmed => "unconfirmed",
        };
        json!({"name": name, "result": result})
    });
    let body = json!({"nodes": Value::from_iter(nodes)});
    Ok(json_response(StatusCode::OK, format!("{body}\n")))
}

pub(super) fn credentials(app: &App) -> Response<Body> {
    let cluster = app.engine.cluster();
    let credentials = cluster.credentials();

    let mut body = json!({
        "name": cluster.name(),
        "authenticated": cluster.facts().authenticated,
        "inSync": credentials.are_in_sync(),
        "members": Value::from_iter(credentials.members.iter().map(member)),
    });
    if let Some(error) = credentials.error {
        body["error"] = error.into();
    }
    json_response(StatusCode::OK, format!("{body}\n"))
}

fn member((name, credentials): &(String, Option<MemberCredentials>)) -> Value {
    let Some(credentials) = credentials else { return json!({"name": name, "state": "unknown"}) };

    let mut member = json!({
        "name": name,
        "state": if credentials.has_invalid_files { "invalid" } else { "loaded" },
        "uses": credentials.uses,
        "accepts": credentials.accepts,
    });
    if let Some(Ok(at)) = credentials.expires_at_ms.map(Timestamp::from_millisecond) {
        member["expiresAt"] = at.to_string().into();
    }
    member
}
