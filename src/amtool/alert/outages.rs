//! `amtool alert history`: the outages of a period.

use serde::Deserialize;
use tocsin_node::engine::OutageView;

use crate::amtool::cli::{AlertHistoryFlags, Output};
use crate::amtool::context::Context;
use crate::amtool::failure::Failure;
use crate::amtool::fields::{shown, with_alert_name};
use crate::amtool::table::{Style, Table};

const PATH: &str = "/history/outages";
const SHOWN: usize = 50;

#[derive(Deserialize)]
struct Listed {
    outages: Vec<OutageView>,
    total: usize,
    gaps: Vec<String>,
}

/// Prints the list.
pub(in crate::amtool) async fn run(
    flags: &AlertHistoryFlags,
    context: &Context<'_>,
) -> Result<(), Failure> {
    let client = context.client().await?;
    let matchers = with_alert_name(flags.matchers.clone(), context);
    let zone = jiff::tz::TimeZone::system();
    let limit = flags.limit.or((!flags.csv).then_some(SHOWN)).map(|count| count.to_string());
    let offset = flags.offset.to_string();

    let mut query = vec![
        ("period", flags.period.as_str()),
        ("from", flags.from.as_deref().unwrap_or_default()),
        ("to", flags.to.as_deref().unwrap_or_default()),
        ("receiver", flags.receiver.as_deref().unwrap_or_default()),
        ("zone", zone.iana_name().unwrap_or_default()),
        ("format", if flags.csv { "csv" } else { "json" }),
        ("limit", limit.as_deref().unwrap_or_default()),
        ("offset", &offset),
    ];
    query.extend(matchers.iter().map(|text| ("filter", text.as_str())));

    let body = client.own(http::Method::GET, PATH, &query).await?;
    if flags.csv || context.output() == Output::Json {
        return context.console.print(&String::from_utf8_lossy(&body));
    }

    let Listed { outages, total, gaps } = client.parse(PATH, &body)?;
    context.console.print_table(&table(&outages, context).text(context.console.colour()))?;

    let next = flags.offset + outages.len();
    if next < total {
        context.console.note(&format!(
            "{} older outages are not shown; to see them, add --offset={next}",
            total - next
        ));
    }
    gaps.iter().for_each(|gap| context.console.note(gap));
    Ok(())
}

fn table(outages: &[OutageView], context: &Context<'_>) -> Table {
    let mut table = Table::new(&[
        "Start",
        "Duration",
        "Severity",
        "Alertname",
        "Group",
        "Alerts",
        "Notified",
        "Acknowledged By",
        "End",
        "Summary",
    ]);

    for outage in outages {
        let mut labels = outage.labels.clone();
        labels.remove("alertname");

        let date = |at: jiff::Timestamp| context.date(&at.into());
        let end = outage.ends_at.map_or_default(|at| date(at) + ", ") + outage.end_text();

        let mut notified = outage.notified_text();
        let mut acknowledged = outage.acknowledged_by.join(", ");
        if context.output() == Output::Extended && !outage.notifications.is_empty() {
            notified = outage.notification_lines(date).join("; ");
        }
        if context.output() == Output::Extended && !outage.acknowledgements.is_empty() {
            acknowledged = outage.acknowledgement_lines(date).join("; ");
        }

        let cells = [
            date(outage.starts_at),
            outage.length_text(context.now()),
            outage.severity.clone(),
            outage.name.clone(),
            shown(&labels),
            outage.alerts.to_string(),
            notified,
            acknowledged,
            end,
            outage.summary.clone(),
        ];
        table.row(cells.map(|cell| (cell, Style::Plain)));
    }
    table
}
