//! The web server of the node: what all requests have in common, before and after their handler: prefix, redirects, limits,
//! origins, metrics. Knows no alert.

mod apart;
mod gets;
mod guard;
mod origin;
mod redirect;
mod refused;

use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use http::{HeaderMap, HeaderValue, Method, Request, Response, StatusCode, header};
use hyper::body::{Body as _, Incoming};
use parking_lot::Mutex;
use tocsin_core::rights::Role;
use tocsin_go::duration::format_go_duration;
use tocsin_go::quote::quoted;
use tocsin_service::host::cadence;
use tocsin_service::{
    host::Loops,
    throttle::LogThrottle,
    web::{self, Body, Gate, Peer},
    wire::{self, ClusterSeen},
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::access::{AccessFile, logins, logins_digest};
use crate::api::{self, ApiError, Endpoint, plain_response};
use crate::app::{App, HttpRequest, Query, unescape};
use crate::engine::Handle;
use crate::metrics::Metrics;
use crate::options::Options;
use crate::trace::Span;
use crate::ui;
use apart::Apart;
use gets::GetLimit;
use guard::AccessGuard;
use refused::RefusedPosts;

/// Larger bodies are not parsed on the thread that serves all posts.
const INLINE_BODY_MAX_BYTES: u64 = 256 << 10;

/// Why the web configuration or a listener cannot be used.
pub(crate) type WebError = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone)]
struct Web {
    app: Arc<App>,
    guard: Arc<AccessGuard>,
    /// The limit of concurrent GETs.
    gets: Arc<GetLimit>,
    apart: Arc<Apart>,
    /// Large posts do not wait for pages, nor pages for large posts.
    large_posts: Arc<Apart>,
    refused_posts: Arc<RefusedPosts>,
    refused_origins: Arc<LogThrottle>,
    /// The last header about the cluster, which every answer has and which rarely changes.
    cluster_header: Arc<Mutex<Option<(ClusterSeen, HeaderValue)>>>,
}

impl Web {
    fn new(app: App, access: Option<AccessFile>) -> Self {
        let options = app.engine.options();
        let gets_max = match options.web_get_concurrency {
            0 => std::thread::available_parallelism().map_or(8, |count| count.get().max(8)),
            max => max,
        };
        let (gets, apart) = (GetLimit::new(gets_max), Arc::new(Apart::new(options.memory.pages())));
        Self {
            refused_posts: Arc::new(RefusedPosts::new(app.engine.cluster().registry())),
            refused_origins: Arc::default(),
            app: Arc::new(app),
            guard: Arc::new(AccessGuard::new(access)),
            gets,
            apart,
            large_posts: Arc::new(Apart::new(apart::THREADS_MAX)),
            cluster_header: Arc::default(),
        }
    }

    fn cluster_header(&self) -> HeaderValue {
        let view = self.app.engine.cluster().view();
        let count = |nodes: usize| u32::try_from(nodes).unwrap_or(u32::MAX);
        let seen = ClusterSeen { live: count(view.live), known: count(view.known) };
        let mut last = self.cluster_header.lock();
        last.take_if(|(last, _)| *last != seen);
        last.get_or_insert_with(|| (seen, seen.header_value())).1.clone()
    }
}

/// What is served at a path: a page or a part of the API.
fn endpoint(path: &[&str]) -> Option<Endpoint> {
    ui::endpoint(path).or_else(|| api::endpoint(path))
}

fn is_page(answer: &Response<Body>) -> bool {
    let kind = answer.headers().get(header::CONTENT_TYPE);

    kind.is_some_and(|kind| kind.as_bytes().starts_with(b"text/html"))
}

async fn route(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    match ui::endpoint(request.path) {
        Some(_) => {
            let begun = Instant::now();
            let answer = ui::answer(app, request, body).await;

            if request.method == Method::GET && answer.as_ref().is_ok_and(is_page) {
                app.streams.note_page_time(begun.elapsed());
            }
            answer
        }
        None => api::answer(app, request, body).await,
    }
}

/// Health checks and event streams, which no limit holds up: eight open pages would make a node look dead.
fn is_probe(path: &[&str]) -> bool {
    matches!(path, ["-", "healthy" | "ready"] | ["events"])
}

impl web::Handler for Web {
    async fn answer(&self, request: Request<Incoming>, peer: Peer) -> Response<Body> {
        let mut answer = answer(self, request, &peer).await;
        if answer.status() != StatusCode::UNAUTHORIZED {
            answer.headers_mut().insert(wire::CLUSTER, self.cluster_header());
        }
        answer
    }

    fn post_refused(&self, path: &str, peer: SocketAddr, response: &Response<Body>) {
        self.refused_posts.record(&self.app.health, path, peer, response);
    }
}

async fn answer(web: &Web, incoming: Request<Incoming>, peer: &Peer) -> Response<Body> {
    let app = &web.app;
    let (head, body) = incoming.into_parts();
    if head.method == Method::OPTIONS && head.uri == "*" {
        return Response::new(Body::empty());
    }

    let (actor, failure) = web.guard.identify(app, &head, peer).await;
    if let Some(refusal) = web.guard.refuse_any_path(&actor)
        && !origin::is_allowed_preflight(web, &head)
    {
        return refusal;
    }

    let Some(path) = unescape(head.uri.path()) else {
        return plain_response(StatusCode::BAD_REQUEST, "400 Bad Request");
    };
    if let Some(refusal) = origin::refuse(web, &head) {
        return refusal;
    }
    let below = match redirect::below_prefix(&app.prefix, &path, &head) {
        Ok(below) => below,
        Err(answer) => return *answer,
    };
    let parts: Vec<&str> = below.split('/').filter(|part| !part.is_empty()).collect();
    let query = Query::parse(head.uri.query().unwrap_or(""));
    let request = HttpRequest {
        method: &head.method,
        path: &parts,
        query: &query,
        head: &head,
        peer,
        actor: &actor,
        now: app.engine.now(),
    };
    let refuse = |role| guard::refuse(app, &request, role, failure.as_ref());

    let Some(endpoint) = endpoint(&parts) else {
        return match refuse(Role::Viewer) {
            Some(refusal) => refusal,
            None => unknown(web, below, &request).await,
        };
    };
    if let Some(answer) = redirect::to_canonical(&app.prefix, below, &parts, &endpoint, &head) {
        return answer;
    }
    let begun = Instant::now();
    let mut span = Span::server(app.engine.spans().as_ref(), &head);
    let is_long =
        !is_probe(&parts) && (head.method == Method::GET || ui::endpoint(&parts).is_some());
    let is_large = body.size_hint().upper().is_none_or(|bytes| bytes > INLINE_BODY_MAX_BYTES);
    let apart = if is_long { Some(&web.apart) } else { is_large.then_some(&web.large_posts) };

    let mut answer = if let Some(refusal) = endpoint.role(&head.method).and_then(refuse) {
        refusal
    } else {
        // Pinned, or each future around it would hold a copy.
        let work = pin!(limited(web, &request, &endpoint, body));
        let work = span.scope(work);
        match apart {
            Some(apart) => apart.run(work).await,
            None => work.await,
        }
    };
    finish(web, &request, &mut answer);
    let (status, size) = (answer.status(), answer.body().size_hint().exact());
    app.metrics.answered(endpoint.name, &head.method, status, size, begun.elapsed());
    if !span.is_on() {
        return answer;
    }
    span.set("http.route", endpoint.name);
    span.set("http.response.status_code", usize::from(status.as_u16()));
    if status.is_server_error() {
        span.fail("");
    }
    answer.map(|body| body.holding(span))
}

/// The answer for an unknown path; browsers get a page.
async fn unknown(web: &Web, below: &str, request: &HttpRequest<'_>) -> Response<Body> {
    let HttpRequest { path: parts, head, .. } = *request;
    let answer = redirect::unknown(web, below, parts, head);
    let accept = head.headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    let is_page = head.method == Method::GET
        && accept.is_some_and(|accept| accept.contains("text/html"))
        && !matches!(parts, ["api" | "debug" | "-", ..]);
    if answer.status() != StatusCode::NOT_FOUND || !is_page {
        return answer;
    }
    web.apart.run(async { ui::not_found(&web.app, request) }).await
}

/// Answers within the limit of concurrent GETs and within `--web.timeout`.
async fn limited(
    web: &Web,
    request: &HttpRequest<'_>,
    endpoint: &Endpoint,
    body: Incoming,
) -> Response<Body> {
    let app = &web.app;
    if is_probe(request.path) || request.method != Method::GET {
        return in_time(app, request, endpoint, body).await;
    }
    let connection = request.peer.clone();
    let Some(permit) = web.gets.enter(Instant::now(), move || connection.close()) else {
        app.metrics.gets_refused.inc();
        let text = format!(
            "Limit of concurrent GET requests reached ({}), try again later.\n\n",
            web.gets.max
        );
        return plain_response(StatusCode::SERVICE_UNAVAILABLE, text);
    };
    app.metrics.gets_in_flight.add(1.0);
    let in_flight = InFlight { metrics: Arc::clone(&app.metrics), permit };
    let answer = in_time(app, request, endpoint, body).await;
    in_flight.permit.send(Instant::now());
    answer.map(|body| body.holding(in_flight))
}

/// Counts a GET until its answer is sent.
struct InFlight {
    metrics: Arc<Metrics>,
    permit: gets::GetPermit,
}

impl Drop for InFlight {
    fn drop(&mut self) {
        self.metrics.gets_in_flight.add(-1.0);
    }
}

async fn in_time(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    endpoint: &Endpoint,
    body: Incoming,
) -> Response<Body> {
    let answer = pin!(checked(app, request, endpoint, body));
    let timeout = app.engine.options().web_timeout;
    if timeout.is_zero() || is_probe(request.path) {
        return answer.await;
    }
    match tokio::time::timeout(timeout, answer).await {
        Ok(answer) => answer,
        Err(_) => {
            let shown = format_go_duration(timeout.try_into().unwrap_or_default());
            let text = format!("Exceeded configured timeout of {shown}.\n");
            plain_response(StatusCode::SERVICE_UNAVAILABLE, text)
        }
    }
}

/// Checks method, content type and `Accept` as upstream's frameworks do, then calls the handler.
async fn checked(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    endpoint: &Endpoint,
    body: Incoming,
) -> Response<Body> {
    let result = match request.path {
        ["api", "v1", ..] if !app.engine.options().web_api_v1 => return api::v1_gone(),
        ["api", "v2", ..] => match check_v2(request, endpoint, &body) {
            Ok(()) => route(app, request, body).await,
            Err(error) => Err(error),
        },
        _ if *request.method == Method::OPTIONS => Ok(options(request, endpoint)),
        _ if !endpoint.methods.contains(request.method) => {
            let mut answer = plain_response(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed\n");
            allow(endpoint, answer.headers_mut());
            return answer;
        }
        _ => route(app, request, body).await,
    };
    result.unwrap_or_else(|error| {
        debug!(path = request.head.uri.path(), ?error, "request refused");
        error.response()
    })
}

fn allow(endpoint: &Endpoint, headers: &mut HeaderMap) {
    if let Ok(methods) = HeaderValue::try_from(endpoint.allow()) {
        headers.insert(header::ALLOW, methods);
    }
}

fn options(request: &HttpRequest<'_>, endpoint: &Endpoint) -> Response<Body> {
    let mut answer = Response::new(Body::empty());
    if !matches!(request.path, ["api", "v1", ..]) {
        allow(endpoint, answer.headers_mut());
    }
    answer
}

fn check_v2(
    request: &HttpRequest<'_>,
    endpoint: &Endpoint,
    body: &Incoming,
) -> Result<(), ApiError> {
    let text = |name| request.head.headers.get(name).and_then(|value| value.to_str().ok());
    if !endpoint.methods.contains(request.method) {
        let allow = endpoint.allow();
        return Err(ApiError::Framework {
            code: 405,
            message: format!("method {} is not allowed, but [{allow}] are", request.method),
            allow: Some(allow),
        });
    }
    if !body.is_end_stream() {
        let full = text(header::CONTENT_TYPE).unwrap_or("application/octet-stream");
        let kind = full.split(';').next().unwrap_or("").trim();
        if !kind.eq_ignore_ascii_case("application/json") {
            let message = format!(
                "unsupported media type {}, only [application/json] are allowed",
                quoted(&kind.to_ascii_lowercase())
            );
            return Err(ApiError::framework(415, message));
        }
    }
    // Upstream looks at `Accept` only for requests without a body.
    let accept = text(header::ACCEPT).filter(|_| body.is_end_stream());
    if accept.is_some_and(|accept| !accepts_json(accept)) {
        let message = "unsupported media type requested, only [application/json] are available";
        return Err(ApiError::framework(406, message));
    }
    Ok(())
}

fn accepts_json(accept: &str) -> bool {
    if accept.is_empty() {
        return true;
    }
    accept.split(',').any(|range| {
        let mut parts = range.split(';').map(str::trim);
        let kind = parts.next().unwrap_or("").to_ascii_lowercase();
        let refused = parts.any(|part| {
            let quality = part.strip_prefix("q=").and_then(|quality| quality.parse::<f64>().ok());
            quality.is_some_and(|quality| quality <= 0.0)
        });
        !refused && matches!(kind.as_str(), "*/*" | "application/*" | "application/json")
    })
}

/// Adds the headers that all answers of an API have.
fn finish(web: &Web, request: &HttpRequest<'_>, answer: &mut Response<Body>) {
    match request.path {
        ["api", "v2", ..] => {
            let headers = answer.headers_mut();
            headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
            origin::allow(web, request.head, headers);
        }
        // Upstream's router refuses a method before API v1 gets the request.
        ["api", "v1", ..] if answer.status() != StatusCode::METHOD_NOT_ALLOWED => {
            let headers = answer.headers_mut();
            api::finish_v1(headers);
            origin::allow(web, request.head, headers);
        }
        _ => {}
    }
}

/// Serves the node's API and pages until `stop`, and lets running requests end.
/// Calls `on_ready` when the listeners accept.
///
/// # Errors
/// When a listener cannot be used.
pub(crate) async fn serve(
    engine: Handle,
    gate: Option<Arc<Gate>>,
    access: Option<AccessFile>,
    listeners: Vec<std::net::TcpListener>,
    loops: Arc<Loops>,
    stop: CancellationToken,
    on_ready: impl FnOnce(),
) -> Result<(), WebError> {
    origin::warn_of_pattern(engine.options());
    let listeners =
        listeners.into_iter().map(|listener| listen(listener, gate.as_deref(), access.is_some()));
    let listeners = listeners.collect::<Result<_, _>>()?;
    let web = Web::new(App::new(engine, gate.clone(), loops, stop.clone()), access);

    let app = Arc::downgrade(&web.app);
    web.app.engine.publish_findings_by(move || {
        if let Some(app) = app.upgrade() {
            app.health.publish();
        }
    });

    let handshakes = Arc::clone(&web.app.metrics.handshakes);
    let publishing = tokio::spawn(publish_health(web.clone(), gate.clone()));
    let mut settings = web::Settings { gate, handshakes, ..web::Settings::default() };
    let affordable = web.app.engine.options().memory.connections();
    settings.limits.connections_max = settings.limits.connections_max.min(affordable);

    on_ready();
    web::serve(listeners, settings, web, stop).await;
    publishing.abort();
    Ok(())
}

/// Keeps the peers informed of this node's findings, also while no request arrives.
async fn publish_health(web: Web, gate: Option<Arc<Gate>>) {
    let mut mark = crate::access::WebLoginsMark::default();

    loop {
        if let Some(gate) = &gate {
            gate.refresh().await;
        }
        let policy = web.guard.refresh(&web.app).await;

        let logins = logins(gate.as_deref(), policy.as_deref());
        mark.update(web.app.engine.options(), gate.as_deref(), logins);
        web.app.engine.cluster().set_logins(logins);
        web.app.health.set_logins_digest(logins_digest(gate.as_deref(), policy.as_deref()));
        web.app.health.publish();
        cadence::pause(crate::health::PUBLISH_EVERY).await;
    }
}

/// TLS and users, as `--web.config.file` says.
pub(crate) fn gate(options: &Options) -> Result<Option<Arc<Gate>>, WebError> {
    let gate = options.web_config_file.as_deref().map(Gate::open).transpose()?;
    Ok(gate.map(Arc::new))
}

/// Takes a listener over and logs the lines that tools wait for.
fn listen(
    listener: std::net::TcpListener,
    gate: Option<&Gate>,
    has_roles: bool,
) -> Result<tokio::net::TcpListener, std::io::Error> {
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    let address = listener.local_addr()?;
    info!(%address, "Listening on");
    if gate.is_none() && !has_roles && !address.ip().is_loopback() {
        warn!(
            %address,
            "no authentication is configured: anyone who can reach this address can read and \
             change alerts and silences; use --web.config.file"
        );
    }
    match gate.filter(|gate| gate.tls().is_some()) {
        Some(gate) => info!(http2 = gate.http2(), %address, "TLS is enabled."),
        None => info!(http2 = false, %address, "TLS is disabled."),
    }
    Ok(listener)
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[test]
    fn each_route_has_a_name_of_its_own_in_metrics() {
        let mut names = HashSet::new();
        for (name, path) in api::ROUTES.iter().chain(ui::ROUTES) {
            assert!(names.insert(name), "{path}: {name} is another's");
        }
    }

    #[test]
    fn accept_header_must_leave_json() {
        for yes in [
            "",
            "*/*",
            "application/json",
            "text/html, */*;q=0.1",
            "application/*",
            "Application/JSON",
        ] {
            assert!(accepts_json(yes), "{yes}");
        }
        for no in ["text/html", "application/json;q=0", "application/xml, text/plain"] {
            assert!(!accepts_json(no), "{no}");
        }
    }
}
