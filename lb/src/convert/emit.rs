//! The YAML of a translated file: only what differs from nothing said.

use std::fmt::Write;

use super::Settings;
use super::bind::BindLine;
use super::global::GlobalSection;
use super::join::StatsSection;
use super::line::quoted;
use super::proxy::{Admin, Connections, Proxy, SectionKind};
use super::server::ServerLine;

/// Keys that a server line says, but that belong to the checks of its backend.
const CHECK_KEYS: [&str; 5] = ["interval", "fast_interval", "down_interval", "fall", "rise"];
/// Those that belong to the backend itself, or to what it learns from traffic.
pub(super) const BACKEND_KEYS: [&str; 4] = ["on_marked_down", "mode", "error_limit", "on_error"];

/// The whole file.
pub(super) fn yaml(global: &GlobalSection, proxies: &[Proxy], stats: &StatsSection) -> String {
    let mut out = String::new();
    globals(&mut out, global);
    let fronts: Vec<_> = proxies
        .iter()
        .filter(|p| matches!(p.kind, SectionKind::Frontend | SectionKind::Listen))
        .collect();
    let is_back = |p: &&Proxy| match p.kind {
        SectionKind::Listen => !p.servers.is_empty() || p.default_backend.is_none(),
        kind => kind == SectionKind::Backend,
    };
    let backs: Vec<_> = proxies.iter().filter(is_back).collect();
    if !fronts.is_empty() {
        out.push_str("frontends:\n");
        fronts.iter().for_each(|p| frontend(&mut out, p, global));
    }
    if !backs.is_empty() {
        out.push_str("backends:\n");
        backs.iter().for_each(|p| backend(&mut out, p));
    }
    page(&mut out, stats);
    out
}

/// `{a: 1, b: 2}`.
fn braces(settings: &Settings) -> String {
    let fields: Vec<_> = settings.iter().map(|(k, v)| format!("{k}: {v}")).collect();
    format!("{{{}}}", fields.join(", "))
}

fn bind(bind: &BindLine, proxied: Option<bool>) -> String {
    let mut fields: Settings = vec![("address", format!("{:?}", bind.address))];
    if !bind.tls.is_empty() {
        fields.push(("tls", braces(&bind.tls)));
    }
    fields.extend(bind.settings.clone());
    if let Some(proxied) = proxied.filter(|p| !p) {
        fields.push(("accept_proxy", proxied.to_string()));
    }
    if fields.len() == 1 { format!("{:?}", bind.address) } else { braces(&fields) }
}

/// `{users: {name: hash}, realm: text}`.
fn users(users: &[(String, String)], realm: &str) -> String {
    let all: Vec<_> = users.iter().map(|(name, hash)| format!("{name:?}: {hash:?}")).collect();
    format!("{{realm: {realm:?}, users: {{{}}}}}", all.join(", "))
}

fn globals(out: &mut String, global: &GlobalSection) {
    if !global.values.is_empty() || !global.logs.is_empty() {
        out.push_str("global:\n");
        for (key, value) in &global.values {
            let _ = writeln!(out, "  {key}: {value}");
        }
        if !global.logs.is_empty() {
            out.push_str("  log:\n");
        }
        for log in &global.logs {
            let mut log = log.clone();
            log.extend(global.tag.iter().map(|tag| ("tag", format!("{tag:?}"))));
            let _ = writeln!(out, "    - {}", braces(&log));
        }
    }
    if !global.socket.is_empty() {
        out.push_str("admin_socket:\n");
        for (key, value) in &global.socket {
            let _ = writeln!(out, "  {key}: {value}");
        }
    }
}

/// Whose time holds where a timeout is not given.
const INSTEAD: [(&str, &[&str]); 3] = [
    ("http_request", &["client"]),
    ("http_keep_alive", &["http_request", "client"]),
    ("queue", &["connect"]),
];

/// Timeouts of a proxy, those named in `keys` only.
fn timeouts(out: &mut String, proxy: &Proxy, keys: &[&str]) {
    let given = |key: &str| proxy.timeouts.iter().find(|(k, _)| *k == key).map(|(_, time)| time);
    let instead = |key: &str| {
        let (_, others) = INSTEAD.iter().find(|(k, _)| *k == key)?;
        others.iter().find_map(|other| given(other))
    };
    // Without a time a check has the interval, and all else no limit.
    let checked = proxy.servers.iter().any(|s| s.checked);
    let default = |key: &str| (key != "check" || checked).then(|| "0s".to_owned());
    let time = |key: &str| given(key).or_else(|| instead(key)).cloned().or_else(|| default(key));
    let wanted: Vec<_> = keys.iter().filter_map(|key| Some((key, time(key)?))).collect();
    if !wanted.is_empty() {
        out.push_str("    timeouts:\n");
        for (key, value) in wanted {
            let _ = writeln!(out, "      {key}: {value}");
        }
    }
}

/// A word as YAML has it: without quotes where it cannot be taken for anything but a text.
pub(super) fn plain(name: &str) -> String {
    let lower = name.to_ascii_lowercase();
    let word =
        matches!(&*lower, "y" | "n" | "yes" | "no" | "on" | "off" | "true" | "false" | "null");
    let begins = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/');
    let goes_on = name.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_./".contains(&b));
    if begins && goes_on && !word { name.to_owned() } else { quoted(name) }
}

fn frontend(out: &mut String, proxy: &Proxy, global: &GlobalSection) {
    let _ = writeln!(out, "  - name: {}", plain(&proxy.name));
    let marked = |b: &BindLine| proxy.accepts_proxy.then_some(b.accepts_proxy);
    let binds: Vec<_> = proxy.binds.iter().map(|b| bind(b, marked(b))).collect();
    if proxy.accepts_proxy {
        // HAProxy believes whoever connects there.
        out.push_str("    proxy_from: [0.0.0.0/0, \"::/0\"]\n");
    }
    if let Some((realm, all)) = &proxy.auth {
        let _ = writeln!(out, "    basic_auth: {}", users(all, realm));
    }
    if proxy.tells_proto {
        out.push_str("    forwarded_proto: true\n");
    }
    if !binds.is_empty() {
        let _ = writeln!(out, "    bind: [{}]", binds.join(", "));
    }
    let for_all = global.values.iter().find(|(key, _)| *key == "maxconn").map(|(_, n)| n);
    if let Some(n) = proxy.maxconn.as_ref().or(for_all) {
        let _ = writeln!(out, "    maxconn: {n}");
    }

    let mut limits = Settings::new();
    if let Some(bytes) = global.buffer_bytes {
        limits.extend(["header_bytes", "uri_bytes"].map(|key| (key, bytes.to_string())));
    }
    if proxy.connections == Some(Connections::None) {
        limits.push(("requests_per_connection", "1".to_owned()));
    }
    if !limits.is_empty() {
        let _ = writeln!(out, "    limits: {}", braces(&limits));
    }

    let said = proxy.forward_for.clone().unwrap_or_default();
    let enabled = proxy.forward_for.is_some().to_string();
    let mut forward: Settings = vec![("enabled", enabled), ("if_none", said.if_none.to_string())];
    forward.extend(said.header.iter().map(|h| ("header", format!("{h:?}"))));
    if !said.except.is_empty() {
        forward.push(("except", format!("{:?}", said.except)));
    }
    let _ = writeln!(out, "    forward_for: {}", braces(&forward));
    if !proxy.dont_log_null {
        out.push_str("    dont_log_null: false\n");
    }
    timeouts(out, proxy, &["http_request", "http_keep_alive", "client"]);
    if let Some(backend) = proxy.leads_to() {
        let _ = writeln!(out, "    default_backend: {}", plain(backend));
    }
}

fn backend(out: &mut String, proxy: &Proxy) {
    let connection = |c| if c == Connections::All { "keep-alive" } else { "server-close" };
    let _ = writeln!(out, "  - name: {}", plain(&proxy.name));
    let lines = [
        ("balance", proxy.balance.clone()),
        ("connection", proxy.connections.map(|c| connection(c).to_owned())),
        ("retries", proxy.retries.clone()),
        ("redispatch", Some((proxy.redispatch == Some(true)).to_string())),
        ("retry_on", proxy.retry_on.as_ref().map(|words| format!("[{words}]"))),
        ("all_backups", proxy.all_backups.map(|on| on.to_string())),
        ("on_marked_down", said(proxy, "on_marked_down")),
    ];
    for (key, value) in lines {
        if let Some(value) = value {
            let _ = writeln!(out, "    {key}: {value}");
        }
    }
    let observe: Settings = ["mode", "error_limit", "on_error"]
        .into_iter()
        .filter_map(|key| Some((key, said(proxy, key)?)))
        .collect();
    if !observe.is_empty() {
        let _ = writeln!(out, "    observe: {}", braces(&observe));
    }
    timeouts(out, proxy, &["connect", "queue", "server", "check"]);
    check(out, proxy);
    out.push_str("    servers:\n");
    let Some(first) = proxy.servers.iter().find(|s| s.checked).or(proxy.servers.first()) else {
        return;
    };
    for server in &proxy.servers {
        let mut fields = vec![
            format!("name: {}", plain(&server.name)),
            format!("address: {:?}", server.address),
        ];
        let inherited = proxy.default_server.iter();
        let inherited = inherited.filter(|(k, _)| !server.options.iter().any(|(o, _)| o == k));
        let mut checks = Settings::new();
        for (key, value) in inherited.chain(&server.options) {
            if *key == "tls" {
                checks.push((key, value.clone()));
            } else if !CHECK_KEYS.contains(key) && !BACKEND_KEYS.contains(key) {
                fields.push(format!("{key}: {value}"));
            }
        }
        for key in CHECK_KEYS {
            let own = check_key(proxy, server, key);
            if server.checked && own != check_key(proxy, first, key) {
                let default = match key {
                    "fall" => Some("3".to_owned()),
                    "rise" => Some("2".to_owned()),
                    _ => check_key(proxy, server, "interval"),
                };
                checks.extend(own.or(default).map(|value| (key, value)));
            }
        }
        if !checks.is_empty() {
            fields.push(format!("health_check: {}", braces(&checks)));
        }
        if let Some(tls) = &server.tls {
            fields.push(format!("tls: {}", braces(tls)));
        }
        if !server.checked {
            fields.push("check: false".to_owned());
        }
        let _ = writeln!(out, "      - {{{}}}", fields.join(", "));
    }
}

/// What a server or the default for servers says first.
fn said(proxy: &Proxy, key: &str) -> Option<String> {
    let servers = proxy.servers.iter().flat_map(|s| &s.options);
    let mut all = servers.chain(&proxy.default_server);
    all.find(|(k, _)| *k == key).map(|(_, value)| value.clone())
}

/// A setting of a server's checks: what it says itself, or what is said for all; HAProxy's own interval is 2 s.
fn check_key(proxy: &Proxy, server: &ServerLine, key: &str) -> Option<String> {
    let said = server.options.iter().chain(&proxy.default_server).find(|(k, _)| *k == key);
    let said = said.map(|(_, value)| value.clone());
    said.or_else(|| (key == "interval").then(|| "2s".to_owned()))
}

/// The first server's settings stand for all; those that differ are said at the server.
fn check(out: &mut String, proxy: &Proxy) {
    let Some(server) = proxy.servers.iter().find(|s| s.checked) else { return };
    let all = CHECK_KEYS.iter().filter_map(|k| Some((*k, check_key(proxy, server, k)?)));
    out.push_str("    health_check:\n");
    for (key, value) in proxy.check.settings.iter().cloned().chain(all) {
        let _ = writeln!(out, "      {key}: {value}");
    }
}

fn page(out: &mut String, stats: &StatsSection) {
    let page = stats.page.as_ref();
    let metrics = stats.metrics.iter().map(|address| {
        let mut address = address.clone();
        address.settings.push(("metrics_only", "true".to_owned()));
        bind(&address, None)
    });
    let binds = page.iter().flat_map(|page| &page.binds).map(|address| bind(address, None));
    let binds: Vec<_> = binds.chain(metrics).collect();
    if binds.is_empty() {
        out.push_str("stats: null # To enable the stats dashboard, replace null with {bind: [\"127.0.0.1:8404\"]}\n");
        return;
    }
    out.push_str("stats:\n");
    let _ = writeln!(out, "  bind: [{}]", binds.join(", "));
    let Some(proxy) = page else { return };
    let aliases: Vec<_> =
        proxy.metrics.iter().filter(|path| *path != "/metrics").map(|path| quoted(path)).collect();
    if !aliases.is_empty() {
        let _ = writeln!(out, "  metrics_alias: [{}]", aliases.join(", "));
    }
    if !proxy.stats.users.is_empty() {
        let realm = proxy.stats.realm.as_deref().unwrap_or("HAProxy Statistics");
        let _ = writeln!(out, "  basic_auth: {}", users(&proxy.stats.users, realm));
        if proxy.public_metrics {
            out.push_str("  public_metrics: true\n");
        }
    }
    if let Some(path) = &proxy.monitor_uri {
        let _ = writeln!(out, "  health_alias: [{}]", quoted(path));
    }
    // Our own path has no query.
    match proxy.stats.uri.as_deref().unwrap_or("/haproxy?stats") {
        uri if uri.contains('?') => {
            let _ = writeln!(out, "  alias: [{uri:?}]");
        }
        uri => {
            let _ = writeln!(out, "  uri: {uri:?}");
        }
    }
    match &proxy.stats.refresh {
        Some(time) => {
            let _ = writeln!(out, "  refresh: {time}");
        }
        None => out.push_str("  refresh: 0s\n"),
    }
    let mode = match (proxy.stats.admin, proxy.stats.users.is_empty()) {
        (Admin::Nobody, _) => "off",
        // A line that was left out may have kept others away.
        _ if proxy.lacks => "off",
        (Admin::Some, _) => "token",
        (Admin::All, true) => "any",
        (Admin::All, false) => "basic",
    };
    let _ = writeln!(out, "  admin: {{mode: {mode}}}");
}
