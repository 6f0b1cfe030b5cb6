//! A backend as tiles with its main numbers, and charts of its last minutes.

use std::fmt::Write;

use super::chart::{self, Chart, ChartLine, FormatValue};
use super::format::{milliseconds, per_second, percent, rate, spoken};
use super::summary::{Condition, together};
use crate::backend::series::{STEPS_A_MINUTE, Series, Span};
use crate::operate::figures::rows::Row;

/// Minutes that the charts may show.
pub(super) const RANGES: [usize; 3] = [60, 15, 5];

/// An hour, or less while the balancer is younger.
pub(super) fn default_range(uptime_ms: u64) -> usize {
    let whole = |minutes: &usize| uptime_ms < *minutes as u64 * 60_000;
    RANGES.into_iter().rev().find(whole).unwrap_or(RANGES[0])
}

struct Tile {
    /// CSS class, by the state.
    class: &'static str,
    title: &'static str,
    value: String,
    note: String,
}

fn servers_tile(servers: &[Condition]) -> Tile {
    let (class, up) = together(servers);
    let mut others: Vec<_> = servers.iter().filter(|c| **c != Condition::Up).collect();
    others.sort();
    let count = |same: &[&Condition]| format!("{} {}", same.len(), same[0].words());
    let note = match others.is_empty() {
        true => "all of them".to_owned(),
        false => others.chunk_by(|a, b| a == b).map(count).collect::<Vec<_>>().join(", "),
    };
    Tile { class, title: "Nodes up", value: format!("{up} of {}", servers.len()), note }
}

fn tiles(backend: &Row, servers: &[Condition], span: &Span) -> [Tile; 5] {
    let over = match span.seconds {
        0 => "since startup".to_owned(),
        seconds => format!("over {}", spoken(seconds)),
    };
    let requests = backend.number("rate");
    let errors = if span.errors == 0 { "up" } else { "warn" };
    let queued = backend.number("qcur");
    [
        servers_tile(servers),
        Tile {
            class: "off",
            title: "Requests",
            value: format!("{requests}/s"),
            note: format!("{} {over}", per_second(span.requests, span.seconds)),
        },
        Tile {
            class: errors,
            title: "Failed requests",
            value: span.errors.to_string(),
            note: format!("{} {over}", percent(span.errors, span.requests)),
        },
        Tile {
            class: "off",
            title: "Response time",
            value: format!("{} \u{b7} {}", milliseconds(span.p50_us), milliseconds(span.p99_us)),
            note: format!("p50 and p99 {over}"),
        },
        Tile {
            class: if queued == 0 { "off" } else { "warn" },
            title: "Requests in progress",
            value: backend.get("scur").to_owned(),
            note: format!("{queued} waiting for a node"),
        },
    ]
}

pub(super) fn write(
    out: &mut String,
    backend: &Row,
    servers: &[Condition],
    series: &Series,
    minutes: usize,
) {
    out.push_str("<dl class=\"tiles\">");
    for tile in tiles(backend, servers, &series.span(minutes)) {
        let Tile { class, title, value, note } = tile;
        let _ = write!(
            out,
            "<div class=\"tile {class}\"><dt>{title}</dt><dd>{value}</dd><dd class=\"note\">{note}</dd></div>"
        );
    }
    out.push_str("</dl>");
    charts(out, series, minutes, "charts wide");
}

/// Requests, errors and response times of the last minutes.
pub(super) fn charts(out: &mut String, series: &Series, minutes: usize, class: &str) {
    let _ = write!(out, "<div class=\"{class}\">");
    let steps = minutes * STEPS_A_MINUTE;
    // A step is ten seconds long, so its count is a rate in tenths per second.
    let charts: [(&str, &[ChartLine], FormatValue); 3] = [
        ("Requests", &[("good", |p| p.requests)], rate),
        ("Failed requests", &[("bad", |p| p.errors)], rate),
        ("Time p50 / p99", &[("good", |p| p.p50_us), ("slow", |p| p.p99_us)], milliseconds),
    ];
    for (title, lines, format) in charts {
        chart::draw(out, series, &Chart { title, steps, lines, format });
    }
    out.push_str("</div>");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_young_balancer_shows_what_it_has() {
        assert_eq!(
            [0, 299_999, 300_000, 900_000, 9_000_000].map(default_range),
            [5, 5, 15, 60, 60]
        );
    }
}
