//! HAProxy's metrics, `haproxy_*`, as its exporter names them.

use std::fmt::Write;

use super::filter::MetricsFilter;
use super::{escape_label, family, proxy_labels, server_labels};
use crate::operate::figures::info::info_fields;
use crate::operate::figures::rows::{self, Row, RowKind, servers_of};
use crate::state::Balancer;

/// Name after `haproxy_process_`, field of `show info`, type.
const PROCESS_METRICS: [(&str, &str, &str); 27] = [
    ("nbthread", "Nbthread", "gauge"),
    ("nbproc", "Nbproc", "gauge"),
    ("relative_process_id", "Process_num", "gauge"),
    ("start_time_seconds", "Start_time_sec", "gauge"),
    ("uptime_seconds", "Uptime_sec", "gauge"),
    ("max_fds", "Ulimit-n", "gauge"),
    ("max_sockets", "Maxsock", "gauge"),
    ("max_connections", "Maxconn", "gauge"),
    ("hard_max_connections", "Hard_maxconn", "gauge"),
    ("current_connections", "CurrConns", "gauge"),
    ("connections_total", "CumConns", "counter"),
    ("requests_total", "CumReq", "counter"),
    ("current_connection_rate", "ConnRate", "gauge"),
    ("limit_connection_rate", "ConnRateLimit", "gauge"),
    ("max_connection_rate", "MaxConnRate", "gauge"),
    ("current_session_rate", "SessRate", "gauge"),
    ("limit_session_rate", "SessRateLimit", "gauge"),
    ("max_session_rate", "MaxSessRate", "gauge"),
    ("current_tasks", "Tasks", "gauge"),
    ("current_run_queue", "Run_queue", "gauge"),
    ("idle_time_percent", "Idle_pct", "gauge"),
    ("stopping", "Stopping", "gauge"),
    ("jobs", "Jobs", "gauge"),
    ("listeners", "Listeners", "gauge"),
    ("dropped_logs_total", "DroppedLogs", "counter"),
    ("bytes_out_total", "TotalBytesOut", "counter"),
    ("bytes_out_rate", "BytesOutRate", "gauge"),
];

/// Names after `haproxy_process_` that HAProxy's exporter has and that are always 0 here.
const ZERO_COUNTERS: [&str; 11] = [
    "pool_failures_total",
    "ssl_connections_total",
    "pipes_used_total",
    "pipes_free_total",
    "ssl_cache_lookups_total",
    "ssl_cache_misses_total",
    "http_comp_bytes_in_total",
    "http_comp_bytes_out_total",
    "failed_resolutions",
    "spliced_bytes_out_total",
    "recv_logs_total",
];
const ZERO_GAUGES: [&str; 21] = [
    "max_memory_bytes",
    "pool_allocated_bytes",
    "pool_used_bytes",
    "max_ssl_connections",
    "current_ssl_connections",
    "max_pipes",
    "current_ssl_rate",
    "limit_ssl_rate",
    "max_ssl_rate",
    "current_frontend_ssl_key_rate",
    "max_frontend_ssl_key_rate",
    "frontend_ssl_reuse",
    "current_backend_ssl_key_rate",
    "max_backend_ssl_key_rate",
    "limit_http_comp",
    "current_zlib_memory",
    "max_zlib_memory",
    "unstoppable_jobs",
    "active_peers",
    "connected_peers",
    "busy_polling_enabled",
];

/// Name after `haproxy_<frontend|backend|server>_`, field of the row, type, divisor of the field, help text.
const ROW_METRICS: [(&str, &str, &str, i64, &str); 60] = [
    ("current_queue", "qcur", "gauge", 1, "Requests currently in the queue."),
    ("max_queue", "qmax", "gauge", 1, "Peak number of queued requests."),
    ("queue_limit", "qlimit", "gauge", 1, "Limit on queued requests, if one is set."),
    ("current_sessions", "scur", "gauge", 1, "Currently active sessions."),
    ("max_sessions", "smax", "gauge", 1, "Peak number of active sessions."),
    ("limit_sessions", "slim", "gauge", 1, "Limit on active sessions."),
    ("sessions_total", "stot", "counter", 1, "Sessions since the start."),
    ("current_session_rate", "rate", "gauge", 1, "New sessions in the last second."),
    ("max_session_rate", "rate_max", "gauge", 1, "Peak number of new sessions per second."),
    ("bytes_in_total", "bin", "counter", 1, "Bytes from clients."),
    ("bytes_out_total", "bout", "counter", 1, "Bytes to clients."),
    ("requests_denied_total", "dreq", "counter", 1, "Requests refused by a rule."),
    ("responses_denied_total", "dresp", "counter", 1, "Responses refused by a rule."),
    ("request_errors_total", "ereq", "counter", 1, "Invalid, timed-out or aborted requests."),
    ("connection_errors_total", "econ", "counter", 1, "Connections to servers that failed."),
    ("response_errors_total", "eresp", "counter", 1, "Failed responses."),
    ("retry_warnings_total", "wretr", "counter", 1, "Retries on the same server."),
    (
        "redispatch_warnings_total",
        "wredis",
        "counter",
        1,
        "Requests sent to another server after a failure.",
    ),
    ("weight", "weight", "gauge", 1, "Effective weight; for a backend, the sum over its servers."),
    ("uweight", "uweight", "gauge", 1, "Weight set by the configuration or an operator."),
    ("active_servers", "act", "gauge", 1, "Usable servers, excluding backup servers."),
    ("backup_servers", "bck", "gauge", 1, "Usable backup servers."),
    ("check_failures_total", "chkfail", "counter", 1, "Failed health checks."),
    ("check_up_down_total", "chkdown", "counter", 1, "Transitions from up to down."),
    (
        "check_last_change_seconds",
        "lastchg",
        "gauge",
        1,
        "Seconds since the last up or down transition.",
    ),
    ("downtime_seconds_total", "downtime", "counter", 1, "Total downtime in seconds."),
    ("loadbalanced_total", "lbtot", "counter", 1, "Times that load balancing selected a server."),
    ("http_requests_total", "req_tot", "counter", 1, "Requests since the start."),
    ("http_requests_rate_current", "req_rate", "gauge", 1, "Requests in the last second."),
    ("http_requests_rate_max", "req_rate_max", "gauge", 1, "Peak number of requests per second."),
    (
        "intercepted_requests_total",
        "intercepted",
        "counter",
        1,
        "Requests that the balancer answered itself.",
    ),
    ("connections_total", "conn_tot", "counter", 1, "Connections since the start."),
    ("client_aborts_total", "cli_abrt", "counter", 1, "Transfers aborted by the client."),
    ("server_aborts_total", "srv_abrt", "counter", 1, "Transfers aborted by the server."),
    ("last_session_seconds", "lastsess", "gauge", 1, "Seconds since the last session."),
    (
        "check_duration_seconds",
        "check_duration",
        "gauge",
        1000,
        "How long the last health check took.",
    ),
    (
        "queue_time_average_seconds",
        "qtime",
        "gauge",
        1000,
        "Mean queue time over the last 1024 requests.",
    ),
    (
        "connect_time_average_seconds",
        "ctime",
        "gauge",
        1000,
        "Mean connect time over the last 1024 requests; reused connections count as 0.",
    ),
    (
        "response_time_average_seconds",
        "rtime",
        "gauge",
        1000,
        "Mean time until the response headers arrived, over the last 1024 requests.",
    ),
    (
        "total_time_average_seconds",
        "ttime",
        "gauge",
        1000,
        "Mean total duration of the last 1024 requests.",
    ),
    ("max_queue_time_seconds", "qtime_max", "gauge", 1000, "Longest time in the queue."),
    ("max_connect_time_seconds", "ctime_max", "gauge", 1000, "Longest time to connect."),
    ("max_response_time_seconds", "rtime_max", "gauge", 1000, "Longest wait for response headers."),
    ("max_total_time_seconds", "ttime_max", "gauge", 1000, "Longest total request duration."),
    ("connection_attempts_total", "connect", "counter", 1, "Attempts to connect to a server."),
    ("connection_reuses_total", "reuse", "counter", 1, "Requests sent on a reused connection."),
    ("internal_errors_total", "eint", "counter", 1, "Errors of the balancer itself."),
    ("connections_rate_max", "conn_rate_max", "gauge", 1, "Peak connections per second."),
    (
        "limit_session_rate",
        "rate_lim",
        "gauge",
        1,
        "Limit on new sessions per second; 0 means no limit.",
    ),
    (
        "check_code",
        "check_code",
        "gauge",
        1,
        "HTTP status of the last health check; 0 if there was no HTTP response.",
    ),
    (
        "current_throttle",
        "throttle",
        "gauge",
        1,
        "Percentage of the server's weight that is in effect during slow start.",
    ),
    ("denied_connections_total", "dcon", "counter", 1, "Always 0 here."),
    ("denied_sessions_total", "dses", "counter", 1, "Always 0 here."),
    ("failed_header_rewriting_total", "wrew", "counter", 1, "Always 0 here."),
    ("http_cache_hits_total", "cache_hits", "counter", 1, "Always 0 here."),
    ("http_cache_lookups_total", "cache_lookups", "counter", 1, "Always 0 here."),
    ("http_comp_bytes_in_total", "comp_in", "counter", 1, "Always 0 here."),
    ("http_comp_bytes_out_total", "comp_out", "counter", 1, "Always 0 here."),
    ("http_comp_bytes_bypassed_total", "comp_byp", "counter", 1, "Always 0 here."),
    ("http_comp_responses_total", "comp_rsp", "counter", 1, "Always 0 here."),
];

/// Gauges of servers alone: name after `haproxy_server_`, field of the row, help text.
const CONNECTION_METRICS: [(&str, &str, &str); 6] = [
    ("idle_connections_current", "srv_icur", "Open connections that wait for a request."),
    ("used_connections_current", "used_conn_cur", "Connections in use."),
    ("need_connections_current", "need_conn_est", "Estimated number of connections needed."),
    (
        "safe_idle_connections_current",
        "safe_conn_cur",
        "Idle connections that any request may use.",
    ),
    ("unsafe_idle_connections_current", "idle_conn_cur", "Always 0 here."),
    ("idle_connections_limit", "src_ilim", "Limit on idle connections; NaN means no limit."),
];

const SERVER_STATES: [&str; 5] = ["DOWN", "UP", "MAINT", "DRAIN", "NOLB"];
const PROXY_STATES: [&str; 2] = ["DOWN", "UP"];
const CHECK_STATUSES: [&str; 13] = [
    "HANA", "SOCKERR", "L4OK", "L4TOUT", "L4CON", "L6OK", "L6TOUT", "L6RSP", "L7TOUT", "L7RSP",
    "L7OK", "L7OKC", "L7STS",
];

/// Writes the metrics of the scopes that `filter` has.
pub(super) fn write(out: &mut String, lb: &Balancer, filter: &MetricsFilter) {
    if filter.has("global") {
        process(out, lb);
    }
    let rows = rows::all(lb, false);
    let is_hidden =
        |row: &Row| filter.without_maintenance && row.get("status").starts_with("MAINT");
    for (kind, scope) in [
        (RowKind::Frontend, "frontend"),
        (RowKind::Backend, "backend"),
        (RowKind::Server, "server"),
    ] {
        if !filter.has(scope) {
            continue;
        }
        let shown: Vec<_> = rows.iter().filter(|r| r.kind == kind && !is_hidden(r)).collect();
        row_metrics(out, scope, &shown);
        if kind == RowKind::Backend {
            aggregates(out, &rows);
        }
    }
}

fn process(out: &mut String, lb: &Balancer) {
    let fields = info_fields(lb);
    for (metric, field, kind) in PROCESS_METRICS {
        let Some(field) = fields.iter().find(|f| f.name == field) else { continue };
        let name = format!("haproxy_process_{metric}");
        family(out, &name, kind, field.description);
        let _ = writeln!(out, "{name} {}", field.value);
    }
    let counters = ZERO_COUNTERS.map(|name| (name, "counter"));
    for (metric, kind) in counters.into_iter().chain(ZERO_GAUGES.map(|name| (name, "gauge"))) {
        let name = format!("haproxy_process_{metric}");
        family(out, &name, kind, "Always 0 here.");
        let _ = writeln!(out, "{name} 0");
    }
    let version = fields.iter().find(|f| f.name == "Version").map_or("", |f| &f.value);
    family(out, "haproxy_process_build_info", "gauge", "Always 1, labelled with the version.");
    let _ = writeln!(out, "haproxy_process_build_info{{version=\"{}\"}} 1", escape_label(version));
}

/// Servers of each backend by state, and by result of the last health check.
fn aggregates(out: &mut String, rows: &[Row]) {
    let mut each = |name: &str, states: &[&str], state: fn(&Row) -> &str| {
        let name = format!("haproxy_backend_{name}");
        family(out, &name, "gauge", "Servers in each state.");
        for backend in rows.iter().filter(|r| r.kind == RowKind::Backend) {
            let now: Vec<_> = servers_of(rows, backend).map(state).collect();
            for state in states {
                let count = now.iter().filter(|s| *s == state).count();
                let _ = writeln!(out, "{name}{{{},state=\"{state}\"}} {count}", labels(backend));
            }
        }
    };
    each("agg_server_status", &SERVER_STATES, server_state);
    // HAProxy's deprecated name for the same.
    each("agg_server_check_status", &SERVER_STATES, server_state);
    each("agg_check_status", &CHECK_STATUSES, check_status);
}

/// The state without the progress that may follow it, as in `UP 1/3`.
fn server_state(row: &Row) -> &str {
    match row.get("status").split(' ').next().unwrap_or_default() {
        "OPEN" | "no" => "UP",
        status => status,
    }
}

/// The result of the last health check without the mark of a running one.
fn check_status(row: &Row) -> &str {
    row.get("check_status").trim_start_matches("* ")
}

fn labels(row: &Row) -> String {
    match row.kind {
        RowKind::Server => server_labels(row.get("pxname"), row.get("svname")),
        RowKind::Frontend | RowKind::Backend => proxy_labels(row.get("pxname")),
    }
}

fn row_metrics(out: &mut String, scope: &str, rows: &[&Row]) {
    for (metric, field, kind, divisor, help) in ROW_METRICS {
        metric_of_rows(out, &format!("haproxy_{scope}_{metric}"), (kind, help), rows, |row| {
            let text = row.get(field);
            match (text.parse::<i64>(), field) {
                (Ok(number), _) if divisor == 1 => Some(number.to_string()),
                (Ok(number), _) => Some(format!("{}.{:03}", number / divisor, number % divisor)),
                (Err(_), "check_code") if row.kind == RowKind::Server => Some("0".to_owned()),
                (Err(_), "slim" | "qlimit" | "throttle") if row.kind == RowKind::Server => {
                    Some("NaN".to_owned())
                }
                (Err(_), _) => None,
            }
        });
    }
    if scope == "server" {
        for (metric, field, help) in CONNECTION_METRICS {
            metric_of_rows(
                out,
                &format!("haproxy_server_{metric}"),
                ("gauge", help),
                rows,
                |row| Some(row.get(field)).map(|v| if v.is_empty() { "NaN" } else { v }.to_owned()),
            );
        }
    }
    let name = format!("haproxy_{scope}_http_responses_total");
    family(out, &name, "counter", "HTTP responses by status class.");
    for row in rows {
        for code in rows::STATUS_CLASSES {
            let value = row.get(&format!("hrsp_{code}"));
            let _ = writeln!(out, "{name}{{{},code=\"{code}\"}} {value}", labels(row));
        }
    }
    states(out, scope, rows);
}

/// Writes a metric with a sample for each row that has a value; nothing at all when none has.
fn metric_of_rows(
    out: &mut String,
    name: &str,
    (kind, help): (&str, &str),
    rows: &[&Row],
    value: impl Fn(&Row) -> Option<String>,
) {
    let lines: Vec<_> = rows.iter().filter_map(|row| Some((labels(row), value(row)?))).collect();
    if lines.is_empty() {
        return;
    }
    family(out, name, kind, help);
    for (labels, value) in lines {
        let _ = writeln!(out, "{name}{{{labels}}} {value}");
    }
}

/// One sample for each possible state, 1 for the present one.
fn states(out: &mut String, scope: &str, rows: &[&Row]) {
    let name = format!("haproxy_{scope}_status");
    let states: &[&str] = if scope == "server" { &SERVER_STATES } else { &PROXY_STATES };
    family(out, &name, "gauge", "1 for the current state, 0 for the other states.");
    for row in rows {
        let status = server_state(row);
        for state in states {
            let on = u8::from(status == *state);
            let _ = writeln!(out, "{name}{{{},state=\"{state}\"}} {on}", labels(row));
        }
    }
    if scope != "server" {
        return;
    }
    family(
        out,
        "haproxy_server_check_status",
        "gauge",
        "1 for the result of the last health check.",
    );
    for row in rows {
        let now = check_status(row);
        for state in CHECK_STATUSES {
            let on = u8::from(now == state);
            let labels = labels(row);
            let _ = writeln!(out, "haproxy_server_check_status{{{labels},state=\"{state}\"}} {on}");
        }
    }
}
