//! The `show` commands of the admin socket.

use std::fmt::Write;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use super::commands::{session_id, unknown};
use crate::backend::Backend;
use crate::config::{Level, word};
use crate::operate::figures::export::{SCHEMA, csv, json, typed};
use crate::operate::figures::info;
use crate::operate::figures::rows::{all, hide};
use crate::state::{Balancer, server_state};

/// Carries out `show` and returns its answer; `words` follow it.
pub(super) fn show(lb: &Balancer, level: Level, words: &[&str]) -> String {
    match words {
        ["stat", rest @ ..] => stat(lb, rest),
        ["info", rest @ ..] => info::show_info(lb, rest),
        ["version"] => info::version(lb),
        ["servers", "state", rest @ ..] => servers_state(lb, rest.first().copied()),
        ["servers", "conn", rest @ ..] => servers_conn(lb, rest.first().copied()),
        ["backend"] => {
            let topology = lb.topology.load();
            let names = topology.backends.iter().map(|b| b.options.name.clone() + "\n");
            format!("# name\n{}", names.collect::<String>())
        }
        ["sess", rest @ ..] => sessions(lb, rest.first().copied()),
        ["errors", rest @ ..] => lb.errors.text(rest.first().copied(), lb.now()),
        ["config"] => lb.topology.load().config.to_yaml(),
        ["peers"] => peers(lb),
        ["env", rest @ ..] => environment(rest.first().copied()),
        ["schema", "json"] => SCHEMA.to_owned(),
        ["events"] => {
            let line = |e: &crate::state::events::Event| format!("{} {} {}\n", e.at, e.who, e.text);
            lb.events().iter().map(line).collect()
        }
        ["cli", "level"] => word(&level),
        ["cli", "sockets"] => {
            let topology = lb.topology.load();
            let socket = topology.config.admin_socket.as_ref();
            let path = socket.map_or_default(|s| s.path.display().to_string());
            let level = word(&socket.map_or(Level::Admin, |s| s.level));
            format!("# socket lvl processes\nunix@{path} {level} all\n")
        }
        ["admin-token"] => lb.admin.token().to_string(),
        ["startup-logs"] => String::new(),
        _ => unknown(words.first()),
    }
}

/// `show stat [PROXY TYPES SERVER]`, each -1 for all; TYPES is a mask of 1 for frontends, 2 for backends and 4 for servers.
fn stat(lb: &Balancer, words: &[&str]) -> String {
    let mut rows = all(lb, true);
    let numbers: Vec<_> = words
        .iter()
        .take(3)
        .take_while(|w| !["typed", "json", "up", "no-maint", "desc"].contains(w))
        .collect();
    if let [proxy, mask, server] = numbers.as_slice() {
        let number: i64 = proxy.parse().unwrap_or(-2);
        let mask: i64 = mask.parse().unwrap_or(-1);
        let server: i64 = server.parse().unwrap_or(-1);
        rows.retain(|row| {
            let bit = [1, 2, 4][row.kind as usize];
            (number == -1 || number == i64::from(row.proxy) || row.get("pxname") == **proxy)
                && (mask == -1 || mask & bit != 0)
                && (server == -1 || server == i64::from(row.server))
        });
    }
    if rows.is_empty() {
        return "No such proxy.\n".to_owned();
    }
    hide(&mut rows, |word| words.contains(&word));
    if words.contains(&"typed") {
        typed(&rows)
    } else if words.contains(&"json") {
        json(&rows)
    } else {
        csv(&rows)
    }
}

/// The backend of this name, or all; nothing when there is none of the name.
fn named_or_all(lb: &Balancer, name: Option<&str>) -> Option<Vec<Arc<Backend>>> {
    match name {
        Some(name) => lb.backend(name).ok().map(|b| vec![b]),
        None => Some(lb.topology.load().backends.clone()),
    }
}

fn servers_state(lb: &Balancer, name: Option<&str>) -> String {
    let Some(backends) = named_or_all(lb, name) else { return "Can't find backend.\n".to_owned() };
    server_state::text(&backends, lb.clock.now_ms())
}

fn servers_conn(lb: &Balancer, name: Option<&str>) -> String {
    let Some(backends) = named_or_all(lb, name) else { return "Can't find backend.\n".to_owned() };
    let mut out =
        "# bkname/svname bkid/svid addr port - purge_delay used_cur used_max need_est unsafe_nb \
                   safe_nb idle_lim idle_cur\n"
            .to_owned();
    for backend in &backends {
        for server in &backend.servers {
            let target = server.target();
            let address = target.address.map_or("-".to_owned(), |a| a.ip().to_string());
            let port = target.address.map_or(0, |a| a.port());
            let idle = server.idle().load(Relaxed);
            let _ = writeln!(
                out,
                "{}/{} {}/{} {address} {port} - {} {} {} {} 0 {idle} -1 {idle}",
                backend.options.name,
                server.name(),
                backend.id,
                server.id,
                backend.options.pool_idle.as_millis(),
                server.active(),
                server.counters.peak(),
                server.active(),
            );
        }
    }
    out
}

/// `show peers`: the last status of each alert node.
fn peers(lb: &Balancer) -> String {
    let mut out = "# be_name srv_name version config members clock_ahead_s\n".to_owned();
    for backend in &lb.topology.load().backends {
        for server in &backend.servers {
            let (backend, name) = (&backend.options.name, server.name());
            let _ = match server.node() {
                Some(node) => writeln!(
                    out,
                    "{backend} {name} {} {:016x} {} {}",
                    node.version, node.config, node.members, node.ahead_s
                ),
                None => writeln!(out, "{backend} {name} - - - -"),
            };
        }
    }
    out
}

/// `show env`; secrets are not shown.
fn environment(wanted: Option<&str>) -> String {
    let all = std::env::vars_os().map(|(name, value)| {
        (name.to_string_lossy().into_owned(), value.to_string_lossy().into_owned())
    });
    let mut lines: Vec<_> = all
        .filter(|(name, _)| wanted.is_none_or(|w| w == name))
        .map(|(name, value)| {
            let words = ["TOKEN", "SECRET", "PASSWORD", "KEY"];
            let is_secret = words.iter().any(|w| name.to_ascii_uppercase().contains(w));
            format!("{name}={}\n", if is_secret { "<secret>" } else { &value })
        })
        .collect();
    lines.sort_unstable();
    if lines.is_empty() { "Variable not found\n".to_owned() } else { lines.concat() }
}

fn sessions(lb: &Balancer, id: Option<&str>) -> String {
    let id = id.map(session_id);
    let now_ms = lb.clock.now_ms();
    let topology = lb.topology.load();
    let mut out = String::new();
    for watch in lb.threads.registers.iter().flat_map(|r| r.all()) {
        let about = watch.info();
        let is_wanted = id.is_none_or(|id| id == Some(about.id));
        let Some(client) = about.client.filter(|_| is_wanted) else { continue };

        let serving = watch.serving();
        let served = topology.backends.iter().find_map(|b| {
            let server = b.servers.iter().find(|s| s.key == serving)?;
            Some((b.options.name.as_str(), server.name()))
        });
        let (backend, server) = served.unwrap_or(("<NONE>", "<none>"));
        let _ = writeln!(
            out,
            "{:#x}: proto={} src={} fe={} be={} srv={} age={}s",
            about.id,
            if about.protocol == "h2" { "tcpv4-h2" } else { "tcpv4" },
            format_args!("{}:{}", client.ip().to_canonical(), client.port()),
            about.frontend,
            backend,
            server,
            now_ms.saturating_sub(about.since_ms) / 1000
        );
    }
    out
}
