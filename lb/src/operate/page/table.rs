//! All counters in HAProxy's columns, as two tables, since one is wider than a screen.

use super::format::{duration, grouped};
use crate::operate::figures::rows::{Row, RowKind};

/// Group, heading, field, description.
type Column = (&'static str, &'static str, &'static str, &'static str);

const TRAFFIC: [Column; 14] = [
    ("Queue", "Cur", "qcur", "queued requests"),
    ("Queue", "Max", "qmax", "longest queue"),
    ("Queue", "Limit", "qlimit", "queue limit"),
    ("Session rate", "Cur", "rate", "sessions in the last second"),
    ("Session rate", "Max", "rate_max", "peak sessions per second"),
    ("Session rate", "Limit", "rate_lim", "limit per second"),
    ("Sessions", "Cur", "scur", "sessions now"),
    ("Sessions", "Max", "smax", "peak concurrent sessions"),
    ("Sessions", "Limit", "slim", "limit"),
    ("Sessions", "Total", "stot", "sessions since startup"),
    ("Sessions", "LbTot", "lbtot", "times chosen"),
    ("Sessions", "Last", "lastsess", "time since the last session"),
    ("Bytes", "In", "bin", "from clients"),
    ("Bytes", "Out", "bout", "to clients"),
];

const HEALTH: [Column; 16] = [
    ("Denied", "Req", "dreq", "requests denied"),
    ("Denied", "Resp", "dresp", "responses denied"),
    ("Errors", "Req", "ereq", "bad, late or aborted requests"),
    ("Errors", "Conn", "econ", "failed connections"),
    ("Errors", "Resp", "eresp", "failed responses"),
    ("Warnings", "Retr", "wretr", "tried again on the same server"),
    ("Warnings", "Redis", "wredis", "sent to another server"),
    ("Server", "Status", "status", "current state and its duration"),
    ("Server", "LastChk", "check_status", "last check"),
    ("Server", "Wght", "weight", "weight"),
    ("Server", "Act", "act", "active"),
    ("Server", "Bck", "bck", "backup"),
    ("Server", "Chk", "chkfail", "failed checks"),
    ("Server", "Dwn", "chkdown", "times it went down"),
    ("Server", "Dwntme", "downtime", "time it was down"),
    ("Server", "Thrtle", "throttle", "percentage of the weight during slow start"),
];

/// The title and the columns of each table.
pub(super) const TABLES: [(&str, &[Column]); 2] =
    [("Traffic", &TRAFFIC), ("Errors and health", &HEALTH)];

#[derive(Default)]
pub(super) struct Cell {
    pub text: String,
    pub class: Option<&'static str>,
    pub title: Option<String>,
}

/// The groups of columns, each with its number of columns.
pub(super) fn groups(columns: &[Column]) -> Vec<(&'static str, usize)> {
    columns.chunk_by(|a, b| a.0 == b.0).map(|group| (group[0].0, group.len())).collect()
}

pub(super) fn name(row: &Row) -> String {
    match row.kind {
        RowKind::Server => row.get("svname").to_owned(),
        _ => format!("{} {}", row.get("pxname"), row.get("svname").to_lowercase()),
    }
}

pub(super) fn cell(row: &Row, field: &str) -> Cell {
    let value = row.get(field);
    let time = |field| row.get(field).parse().map_or_default(duration);

    match field {
        "lastsess" | "downtime" => Cell { text: time(field), ..Cell::default() },
        "status" => {
            let text = format!("{} {value}", time("lastchg"));
            Cell { text, class: Some(status_class(value)), title: None }
        }
        "check_status" if !value.is_empty() => {
            let code = row.get("check_code");
            let slash = if code.is_empty() { "" } else { "/" };
            let text = format!("{value}{slash}{code} in {}ms", row.get("check_duration"));
            Cell { text, class: None, title: Some(row.get("last_chk").to_owned()) }
        }
        _ => Cell { text: grouped(value), class: None, title: details(row, field) },
    }
}

fn status_class(status: &str) -> &'static str {
    match status {
        "UP" | "OPEN" => "up",
        "DOWN" => "down",
        s if s.starts_with("UP") || s.starts_with("DOWN") => "warn",
        _ => "off",
    }
}

/// Title of a cell, for a number that other fields explain.
fn details(row: &Row, field: &str) -> Option<String> {
    let parts = |all: &[(&str, &str)]| {
        let known = all.iter().filter(|(_, field)| !row.get(field).is_empty());
        let parts: Vec<_> =
            known.map(|(name, field)| format!("{name} {}", row.get(field))).collect();
        parts.join(", ")
    };
    let text = match field {
        "stot" => {
            let answers = parts(&[
                ("1xx", "hrsp_1xx"),
                ("2xx", "hrsp_2xx"),
                ("3xx", "hrsp_3xx"),
                ("4xx", "hrsp_4xx"),
                ("5xx", "hrsp_5xx"),
                ("other", "hrsp_other"),
                ("intercepted", "intercepted"),
            ]);
            if row.kind == RowKind::Frontend {
                return Some(answers);
            }
            let reused = row.number("reuse");
            let share = reused * 100 / (reused + row.number("connect")).max(1);
            let time = |name: &str, field: &str| {
                format!("{name} {}/{} ms", row.get(field), row.get(&format!("{field}_max")))
            };
            format!(
                "{answers}; {}, reused {reused} ({share} %); mean/longest {}, {}, {}, {}",
                parts(&[("connections: new", "connect")]),
                time("wait", "qtime"),
                time("connect", "ctime"),
                time("response", "rtime"),
                time("all", "ttime"),
            )
        }
        "scur" => parts(&[
            ("connections: used", "used_conn_cur"),
            ("idle", "srv_icur"),
            ("needed", "need_conn_est"),
        ]),
        "wretr" => parts(&[("aborted by clients", "cli_abrt"), ("by servers", "srv_abrt")]),
        _ => String::new(),
    };
    Some(text).filter(|text| !text.is_empty())
}
