//! `/api/v2/receivers`: all receivers of the configuration, and a test notification to one of them.

use http::Response;
use serde_json::json;
use tocsin_service::web::Body;

use super::{
    error::{ApiError, value_response},
    filter::receiver_matchers,
    shapes::pairs,
};
use crate::app::{App, HttpRequest, Query};

/// Lists receivers in the order of the configuration, those without a route too.
pub(super) fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let matchers = receiver_matchers(query, app.engine.matcher_mode())?;
    let config = app.engine.config();
    let fitting = config
        .receivers
        .iter()
        .filter(|receiver| matchers.iter().all(|matcher| matcher.filters(&receiver.labels)));

    let shown = fitting.map(|one| json!({"labels": pairs(&one.labels), "name": one.name}));
    Ok(value_response(&Vec::from_iter(shown)))
}

/// Sends a test notification, if that is allowed.
pub(super) async fn test(
    app: &App,
    request: &HttpRequest<'_>,
    name: &str,
) -> Result<Response<Body>, ApiError> {
    if !request.may_test_receivers(app) {
        return Err(ApiError::not_found());
    }
    let trials =
        app.engine.test_receiver(request.actor, name).await.ok_or_else(ApiError::not_found)?;

    let shown = trials.iter().map(|trial| {
        json!({"integration": trial.integration, "error": trial.error.as_deref().unwrap_or("")})
    });
    Ok(value_response(&Vec::from_iter(shown)))
}
