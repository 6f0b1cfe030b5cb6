//! A backend's number of working servers, and charts of its last minutes.

use std::fmt::Write;

use super::chart::{self, Chart, ChartLine, FormatValue};
use super::format::{milliseconds, rate};
use super::summary::{Condition, together};
use crate::backend::series::{STEPS_A_MINUTE, Series};

/// Minutes that the charts may show.
pub(super) const RANGES: [usize; 3] = [60, 15, 5];

/// An hour, or less while the balancer is younger.
pub(super) fn default_range(uptime_ms: u64) -> usize {
    let whole = |minutes: &usize| uptime_ms < *minutes as u64 * 60_000;
    RANGES.into_iter().rev().find(whole).unwrap_or(RANGES[0])
}

pub(super) fn servers_tile(out: &mut String, servers: &[Condition]) {
    let (class, up) = together(servers);
    let mut others: Vec<_> = servers.iter().filter(|c| **c != Condition::Up).collect();
    others.sort();

    let count = |same: &[&Condition]| format!("{} {}", same.len(), same[0].words());
    let note = match others.is_empty() {
        true => "all of them".to_owned(),
        false => others.chunk_by(|a, b| a == b).map(count).collect::<Vec<_>>().join(", "),
    };
    tile(out, class, "Nodes up", &format!("{up} of {}", servers.len()), &note);
}

/// The texts are not escaped.
pub(super) fn tile(out: &mut String, class: &str, title: &str, value: &str, note: &str) {
    let _ = write!(
        out,
        "<div class=\"tile {class}\"><dt>{title}</dt><dd>{value}</dd>\
         <dd class=\"note\">{note}</dd></div>"
    );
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
