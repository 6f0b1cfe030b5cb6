//! Requests that a browser sends for pages of other origins (CORS, CSRF).
//!
//! Pages of other origins may neither read nor write, unless `--web.cors.origin` matches the origin. Programs send no `Origin` and
//! are not concerned.

use http::{HeaderMap, HeaderName, HeaderValue, Method, Response, StatusCode, header, request};
use tocsin_go::regex::Regex;
use tocsin_service::address::without_port;
use tocsin_service::web::Body;
use tokio::time::Instant;
use tracing::warn;

use super::Web;
use crate::api::plain_response;
use crate::options::Options;

/// The answer to a request that no route may get: refused ones and CORS preflights.
pub(super) fn refuse(web: &Web, head: &request::Parts) -> Option<Response<Body>> {
    let hosts = &web.app.engine.options().web_allowed_hosts;
    if !hosts.is_empty() && !hosts.iter().any(|host| is_host(host, text(head, header::HOST))) {
        let text = "this host is not among --web.allowed-hosts\n";
        return Some(plain_response(StatusCode::MISDIRECTED_REQUEST, text));
    }

    let origin = text(head, header::ORIGIN);
    let is_foreign = is_foreign(web, head);
    if is_foreign && !origin.is_empty() && web.refused_origins.admits(origin, Instant::now()) {
        let origin = format!("{origin:.200}");
        warn!(
            component = "api",
            origin,
            "cross-origin request refused; to allow this origin, add it to --web.cors.origin"
        );
    }

    if head.method == Method::OPTIONS {
        return is_preflight(head).then(|| preflight(web, head));
    }
    let writes = !matches!(head.method, Method::GET | Method::HEAD);
    (writes && is_foreign).then(|| {
        if !origin.is_empty() {
            web.app.health.record_refused_origin(origin);
        }

        let text =
            "requests from pages of other sites are refused, see --web.cors.origin\nIf this is the \
             node's own page behind a proxy, make the proxy forward the Host header (nginx: \
             proxy_set_header Host $http_host;), or start the node with --web.external-url.\n";
        plain_response(StatusCode::FORBIDDEN, text)
    })
}

/// Whether a browser asks on behalf of an allowed origin. It never sends credentials with that.
pub(super) fn is_allowed_preflight(web: &Web, head: &request::Parts) -> bool {
    is_preflight(head) && is_listed(web, text(head, header::ORIGIN))
}

fn is_preflight(head: &request::Parts) -> bool {
    head.method == Method::OPTIONS
        && head.headers.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
        && head.uri.path().contains("/api/v2/")
}

/// A pattern may match more than its author meant, so only literal origins get a visitor's login.
fn allows_credentials(pattern: &Regex) -> bool {
    pattern.words().is_some_and(|origins| origins.iter().all(|origin| &**origin != "null"))
}

pub(super) fn warn_of_pattern(options: &Options) {
    if options.web_cors_origin.as_deref().is_some_and(|pattern| !allows_credentials(pattern)) {
        warn!(
            "--web.cors.origin is not a list of literal origins, so requests with credentials, \
             such as karma's, will fail; escape each dot as \\."
        );
    }
}

/// Compares hosts, without the port if the flag has none.
fn is_host(allowed: &str, host: &str) -> bool {
    allowed.eq_ignore_ascii_case(host) || allowed.eq_ignore_ascii_case(without_port(host))
}

fn text(head: &request::Parts, name: HeaderName) -> &str {
    head.headers.get(name).and_then(|value| value.to_str().ok()).unwrap_or("")
}

/// Whether a browser sends this for a page of another origin.
fn is_foreign(web: &Web, head: &request::Parts) -> bool {
    let origin = text(head, header::ORIGIN);
    if is_listed(web, origin) {
        return false;
    }
    match text(head, HeaderName::from_static("sec-fetch-site")) {
        "same-origin" | "none" => return false,
        "cross-site" => return true,
        _ => {}
    }
    if origin.is_empty() {
        return false;
    }
    let Some((_, origin_host)) = origin.split_once("://") else { return true };
    let external = web.app.engine.external_url().split_once("://").map_or("", |(_, rest)| rest);
    let external = external.split('/').next().unwrap_or("");
    let forwarded = text(head, HeaderName::from_static("x-forwarded-host"));
    let own = [text(head, header::HOST), external, forwarded];
    !own.iter().any(|host| !host.is_empty() && origin_host.eq_ignore_ascii_case(host))
}

/// Whether `--web.cors.origin` matches the origin.
fn is_listed(web: &Web, origin: &str) -> bool {
    let listed = web.app.engine.options().web_cors_origin.as_ref();
    !origin.is_empty() && listed.is_some_and(|regex| regex.is_match(origin))
}

/// Adds the headers by which a page of another origin may read the answer.
pub(super) fn allow(web: &Web, head: &request::Parts, headers: &mut HeaderMap) {
    headers.append(header::VARY, HeaderValue::from_static("Origin"));
    let origin = text(head, header::ORIGIN);
    let readable = head.method == Method::OPTIONS
        || matches!(head.method, Method::GET | Method::HEAD | Method::POST | Method::DELETE);
    if readable {
        allow_origin(web, origin, headers);
    }
}

fn allow_origin(web: &Web, origin: &str, headers: &mut HeaderMap) -> bool {
    let listed = HeaderValue::from_str(origin).ok().filter(|_| is_listed(web, origin));
    let Some(origin) = listed else { return false };

    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    if web.app.engine.options().web_cors_origin.as_deref().is_some_and(allows_credentials) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_CREDENTIALS, HeaderValue::from_static("true"));
    }
    true
}

fn preflight(web: &Web, head: &request::Parts) -> Response<Body> {
    let mut answer = Response::new(Body::empty());
    *answer.status_mut() = StatusCode::NO_CONTENT;
    let headers = answer.headers_mut();
    for name in ["Origin", "Access-Control-Request-Method", "Access-Control-Request-Headers"] {
        headers.append(header::VARY, HeaderValue::from_static(name));
    }
    let method = text(head, header::ACCESS_CONTROL_REQUEST_METHOD);
    let wanted = text(head, header::ACCESS_CONTROL_REQUEST_HEADERS);
    let origin = text(head, header::ORIGIN);
    if !matches!(method, "GET" | "POST" | "HEAD" | "DELETE") {
        return answer;
    }
    if allow_origin(web, origin, headers) {
        headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("600"));
        if let Ok(method) = HeaderValue::from_str(method) {
            headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, method);
        }
        if !wanted.is_empty()
            && let Ok(wanted) = HeaderValue::from_str(wanted)
        {
            headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, wanted);
        }
    }
    answer
}
