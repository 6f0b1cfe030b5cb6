//! `amtool alert report`: the noisiest alerts of the last week.

use std::time::Duration;

use tocsin_core::time::span;
use tocsin_node::shapes::ReportRow;

use crate::amtool::cli::{AlertReportFlags, Output};
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{shown, with_alert_name};
use crate::amtool::table::{Style, Table};

const PATH: &str = "/history/report";
/// Rows of a table, unless `--limit` says otherwise.
const SHOWN: usize = 20;

/// Runs it.
pub(in crate::amtool) async fn run(
    flags: &AlertReportFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let matchers = with_alert_name(flags.matchers.clone(), context);
    let is_table = !flags.csv && context.output() != Output::Json;
    let limit = flags.limit.or(is_table.then_some(SHOWN)).map(|rows| rows.to_string());
    let mut query = vec![("by", &*flags.by), ("format", if flags.csv { "csv" } else { "json" })];
    query.extend(limit.as_deref().map(|rows| ("limit", rows)));
    query.extend(matchers.iter().map(|text| ("filter", &**text)));
    let body = client.own(http::Method::GET, PATH, &query).await?;
    if !is_table {
        return context.console.print(&String::from_utf8_lossy(&body));
    }
    let mut table = Table::new(&[
        "Labels",
        "Alerts",
        "Fired (sum)",
        "Firing (sum)",
        "Notified (sum)",
        "Acknowledged (sum)",
        "Messages",
        "To Acknowledge (median)",
        "To Resolve (median)",
        "Receivers",
    ]);
    let time = |seconds: Option<u64>| {
        seconds.map_or_else(|| "-".to_owned(), |seconds| span(Duration::from_secs(seconds)))
    };

    for row in client.parse::<Vec<ReportRow>>(PATH, &body)? {
        let cells = [
            shown(&row.labels),
            row.alerts.to_string(),
            row.fired.to_string(),
            span(Duration::from_secs(row.firing_seconds)),
            row.notifications.to_string(),
            row.taken.to_string(),
            row.messages.to_string(),
            time(row.median_acknowledge_seconds),
            time(row.median_resolve_seconds),
            row.receivers.join(", "),
        ];
        table.row(cells.map(|cell| (cell, Style::Plain)));
    }
    context.console.print_table(&table.text(context.console.colour()))
}
