//! `/api/v2/alerts/preview`, Tocsin's own: the texts that receivers would get.

use http::{Response, StatusCode};
use tocsin_service::web::Body;

use super::error::{ApiError, json_response};
use super::filter::alert_query;
use crate::app::{App, Query};

pub(super) fn get(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let query = alert_query(query, app.engine.matcher_mode())?;
    let preview = app.engine.preview(&app.engine.find_alerts(&query), query.receiver);

    let body = tocsin_go::json::encoded(&preview)
        .map_err(|_| ApiError::Bare(StatusCode::INTERNAL_SERVER_ERROR))?;
    Ok(json_response(StatusCode::OK, body))
}
