//! What a process tells the one that takes over: counts, health, and what operators have set. Whatever the new one does not know it leaves.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::backend::identity::{ServerIdentity, predecessors};
use crate::backend::stats::Counters;
use crate::backend::{AdminState, Backend, Server, ServerTarget};
use crate::state::Balancer;
use crate::state::proxies::Frontend;

/// Everything worth keeping.
pub(crate) fn of(lb: &Balancer) -> Value {
    let topology = lb.topology.load();
    let now_ms = lb.clock.now_ms();
    json!({
        "frontends": topology.frontends.iter().map(|f| frontend(f)).collect::<Vec<_>>(),
        "backends": topology.backends.iter().map(|b| backend(b, now_ms)).collect::<Vec<_>>(),
        "added_servers": topology.added_servers(),
        "stats": counters(&lb.stats.counters),
        "maxconn": lb.admission.maxconn.load(std::sync::atomic::Ordering::Relaxed),
        "configured_maxconn": topology.config.global.maxconn,
        "token": lb.admin.to_hand_over(),
    })
}

fn frontend(front: &Frontend) -> Value {
    json!({
        "name": front.options.name, "counters": counters(&front.counters),
        "paused": front.is_paused(), "maxconn": front.maxconn(),
        "configured_maxconn": front.options.maxconn,
    })
}

fn backend(backend: &Backend, now_ms: u64) -> Value {
    let servers = backend.servers.iter().map(|s| server(s, now_ms));
    json!({
        "name": backend.options.name, "counters": counters(&backend.counters),
        "servers": servers.collect::<Vec<_>>(),
    })
}

/// Everything worth keeping of a server.
pub(crate) fn server(server: &Server, now_ms: u64) -> Value {
    let target = server.target();
    let now = server.snapshot(now_ms);
    json!({
        "name": server.name(), "address": server.options.address, "counters": counters(&server.counters),
        "unnamed": server.options.is_unnamed, "target": target.text, "resolved": target.address,
        "admin": match now.admin {
            AdminState::Ready => "ready",
            AdminState::Drain => "drain",
            AdminState::Maint => "maint",
        },
        "configured_disabled": server.options.disabled,
        "weight": server.weight(), "configured_weight": server.options.weight,
        "maxconn": server.maxconn(), "configured_maxconn": server.options.maxconn,
        "health": server.saved_health(now_ms),
    })
}

fn counters(counters: &Counters) -> Value {
    counters
        .totals()
        .named()
        .into_iter()
        .map(|(name, n)| (name.to_owned(), Value::from(n)))
        .collect()
}

/// Takes in what the process before knew of what is still configured.
pub(crate) fn restore(lb: &Balancer, state: &Value) {
    if let Some(token) = state["token"].as_str() {
        lb.admin.take_over(token);
    }

    let topology = lb.topology.load();
    let list = |of: &Value, key: &str| of[key].as_array().cloned().unwrap_or_default();
    let named = |all: &[Value], name: &str| all.iter().find(|v| v["name"] == name).cloned();
    let fronts = list(state, "frontends");
    for front in &topology.frontends {
        let Some(known) = named(&fronts, &front.options.name) else { continue };
        restore_counters(&front.counters, &known["counters"]);
        front.pause(known["paused"] == true);
        if let Some(maxconn) = changed(&known, "maxconn", front.options.maxconn) {
            front.set_maxconn(maxconn);
        }
    }
    let backends = list(state, "backends");
    for backend in &topology.backends {
        let Some(known) = named(&backends, &backend.options.name) else { continue };
        restore_counters(&backend.counters, &known["counters"]);
        backend.history.reset(&backend.counters);

        let indexes = predecessors(&backend.servers, &identities(&known));
        for (server, index) in backend.servers.iter().zip(indexes) {
            if let Some(index) = index {
                restore_server(server, &known["servers"][index], 0);
            }
        }
    }

    let added: Vec<String> =
        serde_json::from_value(state["added_servers"].clone()).unwrap_or_default();
    lb.warn_of_dropped(&added, "upgrade");

    restore_counters(&lb.stats.counters, &state["stats"]);
    if let Some(maxconn) = changed(state, "maxconn", topology.config.global.maxconn) {
        lb.admission.maxconn.store(maxconn, std::sync::atomic::Ordering::Relaxed);
    }
}

/// The servers of the previous process.
pub(crate) fn identities_by_backend(state: &Value) -> BTreeMap<String, Vec<ServerIdentity>> {
    let entry = |backend: &Value| Some((backend["name"].as_str()?.to_owned(), identities(backend)));
    state["backends"].as_array().into_iter().flatten().filter_map(entry).collect()
}

fn identities(backend: &Value) -> Vec<ServerIdentity> {
    let identity = |server: &Value| {
        let resolved = server["resolved"].as_str().and_then(|text| text.parse().ok());
        ServerIdentity {
            name: server["name"].as_str().unwrap_or_default().to_owned(),
            is_unnamed: server["unnamed"] == true,
            address: server["address"].as_str().map(str::to_owned),
            ip: resolved.as_ref().map(SocketAddr::ip),
        }
    };
    backend["servers"].as_array().into_iter().flatten().map(identity).collect()
}

/// A number that was set at run time, unless the configuration says something else now.
fn changed(known: &Value, key: &str, configured: u32) -> Option<u32> {
    let number = |key: &str| known[key].as_u64().and_then(|n| u32::try_from(n).ok());
    (number(&format!("configured_{key}")) == Some(configured)).then(|| number(key)).flatten()
}

/// Takes in what was known of a server, but for what its configuration says anew.
pub(crate) fn restore_server(server: &Server, known: &Value, now_ms: u64) {
    restore_counters(&server.counters, &known["counters"]);
    if let Some(weight) = changed(known, "weight", server.options.weight) {
        server.set_weight(weight);
    }
    if let Some(maxconn) = changed(known, "maxconn", server.options.maxconn) {
        server.set_maxconn(maxconn);
    }
    if known["address"] == server.options.address.as_str() {
        if let Some(text) = known["target"].as_str() {
            let address = known["resolved"].as_str().and_then(|a| a.parse().ok());
            server.set_target(ServerTarget { text: text.to_owned(), address });
        }
        server.restore_health(&known["health"], now_ms);
    }
    if known["configured_disabled"] == server.options.disabled {
        let admin = match known["admin"].as_str() {
            Some("drain") => AdminState::Drain,
            Some("maint") => AdminState::Maint,
            _ => AdminState::Ready,
        };
        server.restore_admin(admin);
    }
}

fn restore_counters(counters: &Counters, known: &Value) {
    counters.restore(|name| known[name].as_u64().unwrap_or(0));
}
