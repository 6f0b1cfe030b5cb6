//! Operations: health, readiness, reload, metrics, and the page that profilers look for.

use http::{HeaderValue, Response, StatusCode, header};
use tocsin_service::{
    metrics::Format,
    web::Body,
    wire::{self, NodeSeen},
};

use super::{
    error::{ApiError, plain_response},
    original, status,
};
use crate::app::{App, HttpRequest};
use crate::gzip;
use crate::version::BUILD;

/// Liveness: every event loop makes progress.
pub(super) fn healthy(app: &App) -> Response<Body> {
    stuck(app, "not healthy").unwrap_or_else(|| plain_response_ok("OK"))
}

fn stuck(app: &App, verdict: &str) -> Option<Response<Body>> {
    let text = format!("{verdict}: the {} thread is stuck\n", app.loops.stuck()?);
    Some(plain_response(StatusCode::SERVICE_UNAVAILABLE, text))
}

/// Readiness: whether the node has what it needs to notify; if not, why. A header tells balancers version, configuration and members.
pub(super) fn ready(app: &App) -> Response<Body> {
    if let Some(answer) = stuck(app, "not ready") {
        return answer;
    }

    let ready = app.engine.cluster().ready();
    let ready = ready.borrow();
    let mut answer = match ready.is_ready() {
        true => plain_response_ok("OK"),
        false => {
            let text = format!("not ready: {}\n", ready.reason());
            plain_response(StatusCode::SERVICE_UNAVAILABLE, text)
        }
    };
    let seen = NodeSeen {
        version: BUILD.version.to_owned(),
        config: original::fingerprint(&app.engine.config()),
        members: status::peers(&app.engine.cluster().view()).count() as u64,
    };
    if let Ok(value) = HeaderValue::from_str(&seen.to_string()) {
        answer.headers_mut().insert(wire::NODE, value);
    }
    answer
}

fn plain_response_ok(text: &'static str) -> Response<Body> {
    let mut answer = Response::new(Body::from(text));
    let plain = HeaderValue::from_static("text/plain; charset=utf-8");
    answer.headers_mut().insert(header::CONTENT_TYPE, plain);
    answer
}

/// Reloads the configuration; 200 when it is in effect.
pub(super) async fn reload(
    app: &App,
    request: &HttpRequest<'_>,
) -> Result<Response<Body>, ApiError> {
    request.actor.audit("reload requested", "this node");

    match app.engine.reload().await {
        Ok(()) => {
            app.engine.update_findings().await;
            Ok(Response::new(Body::empty()))
        }
        Err(error) => Err(ApiError::Plain {
            status: StatusCode::INTERNAL_SERVER_ERROR,
            text: format!("failed to reload config: {error}\n"),
        }),
    }
}

/// The metrics, or with `name[]` those with these names.
pub(super) fn metrics(app: &App, request: &HttpRequest<'_>) -> Response<Body> {
    let text = |name| request.head.headers.get(name).and_then(|value| value.to_str().ok());
    let format = Format::from_accept(text(header::ACCEPT));
    let names: Vec<&str> = request.query.all("name[]").collect();
    let expiries = app.health.certificate_expiries();
    let body = app.metrics.render(format, &names, &app.engine, expiries, app.health.findings());
    let is_zipped = gzip::is_accepted(&request.head.headers);
    let body = if is_zipped { gzip::compress(&body, 1) } else { body };

    let mut answer = Response::new(Body::full(body));
    let headers = answer.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(format.content_type()));
    if is_zipped {
        headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    answer
}

/// The page at the path of Go's profiler, for tools that look for it; there are no profiles.
pub(super) fn pprof() -> Response<Body> {
    const PAGE: &str = "<!doctype html><html \
        lang=\"en\"><title>/debug/pprof/</title><h1>/debug/pprof/</h1><p>Tocsin is not a Go \
        program: use perf to profile this process.</p></html>\n";
    let mut answer = Response::new(Body::from(PAGE));
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    answer.headers_mut().insert(header::CONTENT_TYPE, html);
    answer
}
