//! `/api/v2/status/health`: the report for `tocsin doctor` and for balancers.

use http::{Response, StatusCode};
use serde_json::json;
use tocsin_service::health::relay;
use tocsin_service::web::Body;

use super::error::json_response;
use crate::app::{App, HttpRequest};

/// The status is 200 for every verdict: a balancer would repeat the request after a 5xx.
pub(super) fn get(app: &App, request: &HttpRequest<'_>) -> Response<Body> {
    let header = request.head.headers.get(relay::HEADER);
    if let Some(value) = header.and_then(|value| value.to_str().ok()) {
        let sender = request.peer.address.ip().to_canonical();
        app.health.set_balancer_findings(sender, relay::decode(value, sender));
    }

    json_response(StatusCode::OK, format!("{}\n", json!(app.health.report())).into_bytes())
}
