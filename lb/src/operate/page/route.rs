//! What the stats listener answers to which request.

use std::net::SocketAddr;
use std::sync::Arc;

use pingora_core::protocols::http::v1::server::HttpSession;
use tocsin_service::look;

use super::answer::StatsAnswer;
use super::credentials::{Credentials, password_needed, token_needed};
use super::dashboard::{Dashboard, POLICY, STYLE};
use super::form::{Forms, Rights};
use super::request::{StatsRequest, depth, is_known_host, read_body, unaliased};
use super::view::View;
use super::{api, change};
use crate::config::{AdminMode, StatsOptions};
use crate::findings::Observation;
use crate::http::head::Head;
use crate::operate::figures::export;
use crate::operate::figures::metrics::{self, MetricsFilter};
use crate::operate::figures::rows::{self, Row};
use crate::operate::query::query_value;
use crate::state::Balancer;

/// Reads the rest of a request to the address `bind`, whose header is in `raw`, and answers it.
pub(super) async fn answer(
    lb: &Arc<Balancer>,
    bind: &str,
    client: SocketAddr,
    head: &Head,
    raw: &[u8],
    session: &mut HttpSession,
) -> StatsAnswer {
    let topology = lb.topology.load();
    let users = topology.stats_users.clone();
    let Some(options) = topology.config.stats.clone() else {
        return StatsAnswer::text(404, "not found");
    };
    drop(topology);
    let host = head.values(raw, "host").next().unwrap_or_default();
    if !is_known_host(&options.hosts, host) {
        return StatsAnswer::text(403, "this host name is not listed in stats.hosts");
    }
    if options.bind.iter().any(|b| b.metrics_only && b.address == bind) {
        let query = head.target(raw).split_once('?').map_or("", |(_, query)| query);
        return metrics(lb, &options, query);
    }
    let target = unaliased(&options, head.target(raw));
    let request = StatsRequest::parse(&options, head.method(raw), &target);
    // Browsers resolve links against the alias.
    let request = StatsRequest { depth: depth(head.target(raw)), ..request };
    let Some(body) = read_body(session).await else {
        let answer = StatsAnswer::text(303, "form too large");
        return answer.with("Location", format!("{};st=EXCD", View::of(&options, &request).page()));
    };
    let credentials = Credentials::read(head, raw, client.ip(), users.as_deref()).await;

    if let Some(answer) = public(lb, &options, &request) {
        return answer;
    }
    if let Some(users) = users
        && (options.users_only || request.modifiers.contains(&"login"))
        && !credentials.is_signed_in(lb)
    {
        return password_needed(&users);
    }

    let answer = route(lb, &options, &request, &credentials, &body).await;
    if !matches!(request.method, "GET" | "HEAD") {
        lb.save_changes().await;
    }
    answer
}

/// The answer to a request that needs no password.
fn public(
    lb: &Balancer,
    options: &StatsOptions,
    request: &StatsRequest<'_>,
) -> Option<StatsAnswer> {
    Some(match request.path {
        // For any method, as HAProxy's `monitor-uri`: its checks send OPTIONS.
        path if options.health_alias.iter().any(|alias| alias == path) => healthy(lb),
        _ if !matches!(request.method, "GET" | "HEAD") => return None,
        "/-/healthy" => healthy(lb),
        "/-/ready" => ready(lb),
        path if options.public_metrics && is_metrics(options, path) => {
            metrics(lb, options, request.query)
        }
        _ => return None,
    })
}

fn is_metrics(options: &StatsOptions, path: &str) -> bool {
    path == "/metrics" || options.metrics_alias.iter().any(|alias| alias == path)
}

async fn route(
    lb: &Balancer,
    options: &StatsOptions,
    request: &StatsRequest<'_>,
    credentials: &Credentials,
    body: &str,
) -> StatsAnswer {
    let is_read = matches!(request.method, "GET" | "HEAD");
    match request.path {
        path if request.method == "POST" && path == options.uri => {
            change::post(lb, &View::of(options, request), credentials, body)
        }
        "/-/reload" if request.method == "POST" => {
            let request = StatsRequest { path: "/api/v1/reload", ..request.clone() };
            api::write(lb, options.admin, &request, credentials, body).await
        }
        path if !is_read && path.starts_with("/api/v1/") => {
            api::write(lb, options.admin, request, credentials, body).await
        }
        _ if !is_read => StatsAnswer::text(405, "method not allowed").with("Allow", "GET, HEAD"),
        path if is_metrics(options, path) => metrics(lb, options, request.query),
        path if path.strip_prefix('/') == Some(&STYLE.name) => {
            StatsAnswer::new(200, STYLE.content_type, STYLE.text.clone())
                .with("Cache-Control", look::CACHE_CONTROL)
        }
        "/" if options.uri != "/" => StatsAnswer::text(303, "see the stats dashboard")
            .with("Location", View::of(options, request).page()),
        path if path == options.uri => stats(lb, options, request, credentials),
        tocsin_service::health::PATH => {
            let report = Observation::for_visitor(lb, credentials.is_signed_in(lb)).report();
            StatsAnswer::json(serde_json::json!(report).to_string())
        }
        "/api/v1/config" if !credentials.is_signed_in(lb) => {
            token_needed(lb, "reading the configuration", true)
        }
        "/api/v1/config" => StatsAnswer::json(lb.topology.load().config.to_json()),
        path if path.starts_with("/api/v1/") => {
            api::read(lb, path).unwrap_or_else(|| StatsAnswer::json_error(404, "not found"))
        }
        _ => StatsAnswer::text(404, "not found"),
    }
}

fn healthy(lb: &Balancer) -> StatsAnswer {
    match lb.loops.stuck() {
        Some(name) => StatsAnswer::text(503, &format!("the {name} thread is stuck")),
        None => StatsAnswer::text(200, "OK"),
    }
}

fn ready(lb: &Balancer) -> StatsAnswer {
    let topology = lb.topology.load();
    let usable = topology.backends.iter().all(|b| b.usable().any(|s| s.weight() > 0));
    match (lb.process.draining.is_cancelled(), usable) {
        (true, _) => StatsAnswer::text(503, "draining"),
        (false, false) => StatsAnswer::text(503, "a backend has no usable server"),
        (false, true) => healthy(lb),
    }
}

fn metrics(lb: &Balancer, options: &StatsOptions, query: &str) -> StatsAnswer {
    let filter = match MetricsFilter::parse(query) {
        Ok(filter) => filter,
        Err(scope) => return StatsAnswer::text(400, &format!("unknown metrics scope {scope:?}")),
    };
    let body = metrics::page(lb, options.haproxy_metrics, &filter);
    StatsAnswer::new(200, "text/plain; version=0.0.4; charset=utf-8", body)
}

/// The rows as the page, or in the layout that a modifier names.
fn stats(
    lb: &Balancer,
    options: &StatsOptions,
    request: &StatsRequest<'_>,
    credentials: &Credentials,
) -> StatsAnswer {
    let has = |name: &str| request.modifiers.contains(&name);
    let scope = query_value(request.query, "scope");
    let mut rows = rows::all(lb, options.legends);
    rows::hide(&mut rows, has);
    rows.retain(|row| row.get("pxname").contains(scope.as_str()));
    let (content_type, body) = if has("csv") {
        ("text/plain; charset=utf-8", export::csv(&rows))
    } else if has("typed") {
        ("text/plain; charset=utf-8", export::typed(&rows))
    } else if has("json-schema") {
        ("application/json", export::SCHEMA.to_owned())
    } else if has("json") {
        ("application/json", export::json(&rows))
    } else {
        return page(lb, options, request, credentials, &rows);
    };
    StatsAnswer::new(200, content_type, body).with("Cache-Control", "no-cache")
}

fn page(
    lb: &Balancer,
    options: &StatsOptions,
    request: &StatsRequest<'_>,
    credentials: &Credentials,
    rows: &[Row],
) -> StatsAnswer {
    let result = request.modifiers.iter().find_map(|m| m.strip_prefix("st="));
    let view = View::of(options, request);
    let rights = match options.admin {
        AdminMode::Off => Rights::Read,
        AdminMode::Token if !credentials.has_token(lb) => Rights::SignIn,
        // In `basic`, the password is asked for when the form is sent.
        AdminMode::Any | AdminMode::Basic | AdminMode::Token => Rights::Change,
    };
    let forms = Forms { lb, view: &view, rights, last: request.query };
    let observation = Observation::for_visitor(lb, credentials.is_signed_in(lb));
    let page = Dashboard::new(&forms, &observation, rows, result, &credentials.host).to_string();
    let answer = StatsAnswer::new(200, "text/html; charset=utf-8", page)
        .with("Cache-Control", "no-store")
        .with("Content-Security-Policy", POLICY)
        .with("X-Content-Type-Options", "nosniff");
    let seconds = options.refresh.as_secs();
    match (view.refreshes(), result) {
        (false, _) => answer,
        (true, None) if view.open.is_empty() => answer.with("Refresh", seconds.to_string()),
        // The next address lacks the result of the last change. It also lacks a fold's fragment,
        // with which a browser may scroll instead of loading the page.
        (true, _) => answer.with("Refresh", format!("{seconds}; url={}", view.address())),
    }
}
