//! The JSON API: status, servers and events; changes of servers; reload.

use serde_json::{Value, json};

use super::answer::StatsAnswer;
use super::credentials::{Credentials, token_needed};
use super::request::StatsRequest;
use crate::backend::stats::{Time, quantile_us};
use crate::backend::{AdminState, Backend, Server};
use crate::config::{AdminMode, ServerOptions};
use crate::state::Balancer;
use crate::state::command::Command;
use crate::state::control::Refused;
use crate::state::events::Event;

/// Nothing when there is no such path.
pub(super) fn read(lb: &Balancer, path: &str) -> Option<StatsAnswer> {
    let parts: Vec<_> = path.split('/').skip(3).collect();
    let body = match parts.as_slice() {
        ["status"] => status(lb),
        ["events"] => {
            let event = |e: &Event| json!({"at": e.at.to_string(), "who": e.who, "text": e.text});
            lb.events().iter().map(event).collect()
        }
        ["backends", backend, "servers", name] => match lb.server(&format!("{backend}/{name}")) {
            Ok((_, found)) => server(&found, lb.clock.now_ms()),
            Err(refused) => return Some(StatsAnswer::json_error(404, &refused.to_string())),
        },
        _ => return None,
    };
    Some(StatsAnswer::json(body.to_string()))
}

fn status(lb: &Balancer) -> Value {
    let topology = lb.topology.load();
    let now_ms = lb.clock.now_ms();
    let frontends = topology.frontends.iter().map(|f| {
        let totals = f.counters.totals();
        json!({
            "name": f.options.name, "paused": f.is_paused(), "connections": f.counters.current(),
            "connections_total": totals.total, "requests_total": totals.requests,
            "errors_total": totals.request_errors, "bytes_in": totals.bytes_in,
            "bytes_out": totals.bytes_out,
        })
    });
    json!({
        "version": env!("CARGO_PKG_VERSION"),
        "pid": std::process::id(),
        "started": lb.clock.started.to_string(),
        "uptime_seconds": now_ms / 1000,
        "threads": lb.threads.count,
        "connections": lb.clients(),
        "draining": lb.process.draining.is_cancelled(),
        "log_lines_dropped": lb.dropped_log_lines(),
        "config_last_reload_successful": lb.process.reload_error.load().is_none(),
        "frontends": frontends.collect::<Vec<_>>(),
        "backends": topology.backends.iter().map(|b| backend(b, now_ms)).collect::<Vec<_>>(),
    })
}

fn backend(backend: &Backend, now_ms: u64) -> Value {
    let pool = backend.snapshot(now_ms);
    let totals = backend.counters.totals();
    json!({
        "name": backend.options.name, "up": pool.up, "active": pool.active, "backup": pool.backup,
        "balance": crate::config::word(&backend.options.balance), "queued": backend.queue.len(),
        "requests_total": totals.requests, "retries_total": totals.retries,
        "redispatches_total": totals.redispatches,
        "servers": backend.servers.iter().map(|s| server(s, now_ms)).collect::<Vec<_>>(),
    })
}

fn server(server: &Server, now_ms: u64) -> Value {
    let now = server.snapshot(now_ms);
    let times = server.counters.histogram(Time::Response);
    let totals = server.counters.totals();
    let admin = match now.admin {
        AdminState::Ready => "ready",
        AdminState::Drain => "drain",
        AdminState::Maint => "maint",
    };
    json!({
        "name": server.name(), "address": server.target().text, "status": now.status,
        "state": admin, "usable": now.usable, "up": now.up, "weight": server.weight(),
        "initial_weight": server.options.weight, "backup": server.options.backup,
        "maxconn": server.maxconn(), "throttle_percent": now.throttle,
        "since_change_seconds": now.since_change_s, "downtime_seconds": now.downtime_s,
        "check": {
            "enabled": now.checks_on, "status": now.result.status.code(), "code": now.result.http,
            "duration_ms": now.result.duration_ms, "info": now.result.info,
            "failed_total": now.failed_checks, "downs_total": now.downs,
        },
        "cluster": now.cluster.map(|c| json!({"live": c.live, "known": c.known, "ready": c.ready})),
        "p50_us": quantile_us(&times.counts, 500), "p99_us": quantile_us(&times.counts, 990),
        "node": server.node().map(|n| json!({
            "version": n.version, "config": format!("{:016x}", n.config), "members": n.members,
            "clock_ahead_seconds": n.ahead_s,
        })),
        "streams": server.active(), "streams_total": totals.total,
        "connection_errors_total": totals.connection_errors,
        "response_errors_total": totals.response_errors,
    })
}

pub(super) async fn write(
    lb: &Balancer,
    mode: AdminMode,
    request: &StatsRequest<'_>,
    credentials: &Credentials,
    body: &str,
) -> StatsAnswer {
    if !credentials.may_write(lb, mode) {
        return token_needed(lb, "a change", mode == AdminMode::Basic);
    }
    let parts: Vec<_> = request.path.split('/').skip(3).collect();
    match (request.method, parts.as_slice()) {
        ("POST", ["reload"]) => {
            match lb.process.commands.carry_out(Command::Reload, &credentials.who()).await {
                Ok(warnings) if warnings.is_empty() => {
                    StatsAnswer::json("{\"reloaded\":true}".to_owned())
                }
                Ok(warnings) => {
                    StatsAnswer::json(json!({"reloaded": true, "warnings": warnings}).to_string())
                }
                Err(error) => StatsAnswer::json_error(422, &error),
            }
        }
        ("PATCH", ["backends", backend, "servers", server]) => {
            outcome(patch(lb, &format!("{backend}/{server}"), body, &credentials.who()))
        }
        ("POST", ["backends", backend, "servers"]) => {
            outcome(add(lb, backend, body, &credentials.who()).await)
        }
        ("DELETE", ["backends", backend, "servers", server]) => {
            outcome(lb.remove_server(&format!("{backend}/{server}"), &credentials.who()))
        }
        _ => StatsAnswer::json_error(404, "not found"),
    }
}

fn outcome(result: Result<(), Refused>) -> StatsAnswer {
    match result {
        Ok(()) => StatsAnswer::json("{\"done\":true}".to_owned()),
        Err(refused @ (Refused::NoBackend | Refused::NoServer | Refused::NoFrontend)) => {
            StatsAnswer::json_error(404, &refused.to_string())
        }
        Err(refused @ Refused::LastServer) => StatsAnswer::json_error(409, &refused.to_string()),
        Err(refused @ Refused::Bad(_)) => StatsAnswer::json_error(400, &refused.to_string()),
    }
}

fn json_object(body: &str) -> Result<serde_json::Map<String, serde_json::Value>, Refused> {
    serde_json::from_str(body).map_err(|e| Refused::Bad(format!("not a JSON object: {e}")))
}

/// `{state, health, weight, maxconn, force}`, each optional, nothing else.
fn patch(lb: &Balancer, path: &str, body: &str, who: &str) -> Result<(), Refused> {
    let place = lb.server(path)?;
    let fields = json_object(body)?;
    let known = ["state", "health", "weight", "maxconn", "force"];
    if let Some(name) = fields.keys().find(|k| !known.contains(&k.as_str())) {
        return Err(Refused::Bad(format!("unknown field {name:?}")));
    }
    let safe = match fields.get("force").map(serde_json::Value::as_bool) {
        None => true,
        Some(Some(force)) => !force,
        Some(None) => return Err(Refused::Bad("force must be true or false".to_owned())),
    };
    let text = |name| fields.get(name).map(|v| v.as_str().unwrap_or("?"));
    let number = |name: &str| match fields.get(name) {
        None => Ok(None),
        Some(value) => match value.as_u64().and_then(|n| u32::try_from(n).ok()) {
            Some(n) => Ok(Some(n)),
            None => Err(Refused::Bad(format!("{name} is not a number"))),
        },
    };
    let (weight, maxconn) = (number("weight")?, number("maxconn")?);
    if weight.is_some_and(|weight| weight > 256) {
        return Err(Refused::Bad("weight must be between 0 and 256".to_owned()));
    }
    let admin = match text("state") {
        None => None,
        Some("ready") => Some(AdminState::Ready),
        Some("drain") => Some(AdminState::Drain),
        Some("maint") => Some(AdminState::Maint),
        Some(_) => return Err(Refused::Bad("state must be ready, drain or maint".to_owned())),
    };
    let health = match text("health") {
        None => None,
        Some("up") => Some((true, false)),
        Some("stopping") => Some((true, true)),
        Some("down") => Some((false, false)),
        Some(_) => return Err(Refused::Bad("health must be up, stopping or down".to_owned())),
    };
    if safe && (weight == Some(0) || health.is_some_and(|(up, stopping)| !up || stopping)) {
        Balancer::spare(&place)?;
    }
    if let Some(admin) = admin {
        lb.set_admin(&place, admin, safe, who)?;
    }
    if let Some((up, stopping)) = health {
        lb.force_health(&place, up, stopping, who);
    }
    if let Some(weight) = weight {
        lb.set_weight(&place, &weight.to_string(), who)?;
    }
    if let Some(maxconn) = maxconn {
        lb.set_maxconn(&["server", path, &maxconn.to_string()], who)?;
    }
    Ok(())
}

/// `{name, address, weight, maxconn, check, backup}`, nothing else; name and address are needed.
async fn add(lb: &Balancer, backend: &str, body: &str, who: &str) -> Result<(), Refused> {
    // Errors of serde name the type: `expected struct Given`.
    #[derive(serde::Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Given {
        name: String,
        address: String,
        weight: Option<u32>,
        maxconn: Option<u32>,
        check: Option<bool>,
        backup: Option<bool>,
    }
    let given: Given = serde_json::from_str(body).map_err(|e| Refused::Bad(e.to_string()))?;
    let default = ServerOptions::new(&given.name, &given.address);
    let options = ServerOptions {
        weight: given.weight.unwrap_or(default.weight),
        maxconn: given.maxconn.unwrap_or(default.maxconn),
        check: given.check.unwrap_or(default.check),
        backup: given.backup.unwrap_or(default.backup),
        ..default
    };
    lb.add_server(backend, options, who).await
}
