//! `/api/v2/history/outages`, Tocsin's own, and the export of the page History: JSON and CSV.

use std::iter::once;

use http::{HeaderValue, Response, StatusCode, header};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;
use tocsin_core::csv::cell;
use tocsin_core::label::Labels;
use tocsin_core::outages::{Outage, Period};
use tocsin_core::time::rfc3339_seconds;
use tocsin_go::json::push_value;
use tocsin_service::clock::{local_zone, time_zone};
use tocsin_service::web::Body;

use super::error::ApiError;
use super::filter::matchers;
use super::history::number;
use super::list::streamed;
use super::shapes::pairs;
use crate::app::{App, Query};
use crate::engine::{AlertTimeline, FoundOutages, Handle, OutageView};

/// Outages in a JSON response of the API, unless `limit` is given.
const OUTAGES_DEFAULT: usize = 100;
/// A spreadsheet's cell holds 32,767 characters.
const CELL_MAX_BYTES: usize = 32_000;

const COLUMNS: &str = "start,end,end_cause,severity,name,summary,receiver,group,alert_count,\
    alerts,notified,acknowledged,muted,incomplete,reason\r\n";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Json,
    Csv,
    /// The web UI's CSV, which begins with a byte order mark. Excel reads UTF-8 only then.
    Spreadsheet,
}

impl Format {
    /// Reads the parameter `format`, which may be absent.
    pub(crate) fn read(query: &Query<'_>) -> Result<Option<Self>, ApiError> {
        match query.last("format") {
            "" => Ok(None),
            "json" => Ok(Some(Self::Json)),
            "csv" => Ok(Some(Self::Csv)),
            other => Err(ApiError::bad(format!("format must be json or csv, not {other:?}"))),
        }
    }

    /// The format for a download from a page.
    pub(crate) fn for_people(self) -> Self {
        if self == Self::Csv { Self::Spreadsheet } else { self }
    }

    /// What a file of this format begins with.
    pub(crate) fn mark(self) -> &'static str {
        if self == Self::Spreadsheet { "\u{feff}" } else { "" }
    }
}

/// The period that a request names, and the reader's time zone. `name` is its `period`.
/// # Errors
/// What is wrong with the parameters.
pub(crate) fn period_of(
    query: &Query<'_>,
    name: &str,
    now: Timestamp,
) -> Result<(Period, TimeZone), String> {
    let zone = match query.last("zone") {
        "" => local_zone(),
        zone => time_zone(zone).ok_or_else(|| format!("unknown time zone {zone:?}"))?,
    };
    Ok((Period::read(name, (query.last("from"), query.last("to")), now, &zone)?, zone))
}

/// Lists the outages of a period, the latest start first.
pub(super) async fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let name = Some(query.last("period")).filter(|name| !name.is_empty()).unwrap_or("24h");
    let (period, _) = period_of(query, name, app.engine.now()).map_err(ApiError::bad)?;
    let receiver = query.last("receiver").to_owned();

    // CSV has no total that would tell of further outages.
    let format = Format::read(query)?.unwrap_or(Format::Json);
    let usual = if format == Format::Csv { usize::MAX } else { OUTAGES_DEFAULT };
    let offset = number(query, "offset")?.unwrap_or(0);
    let limit = number(query, "limit")?.unwrap_or(usual);

    let find = move |engine: &Handle| engine.outages(period, &wanted, &receiver, |_, _| true);
    export(app, format, period, (offset, limit), find).await
}

/// Streams `limit` of the outages that `find` returns, after the first `offset`.
pub(crate) async fn export(
    app: &App,
    format: Format,
    period: Period,
    (offset, limit): (usize, usize),
    find: impl FnOnce(&Handle) -> FoundOutages + Send + 'static,
) -> Result<Response<Body>, ApiError> {
    let found = app.search(move |engine| {
        let FoundOutages { mut outages, gaps, .. } = find(engine);
        let head =
            json!({"from": period.from, "to": period.to, "total": outages.len(), "gaps": gaps});

        // A CSV file has no other place to say that the history is full, or shorter than the period.
        let is_marked = outages.iter().any(|outage| outage.is_incomplete || outage.follows_gap);
        if let Some(oldest) = outages.last_mut().filter(|_| !is_marked && !gaps.is_empty()) {
            oldest.follows_gap = true;
        }

        outages.drain(..offset.min(outages.len()));
        outages.truncate(limit);
        outages.shrink_to_fit();
        (head, outages)
    });
    let (head, outages) = found.await.ok_or(ApiError::Bare(StatusCode::INTERNAL_SERVER_ERROR))?;

    let engine = app.engine.clone();
    let described = outages.into_iter().filter_map(move |outage| {
        Some((engine.describe_outage(&outage)?, alerts_of(engine.clone(), outage)))
    });

    if format != Format::Json {
        let lines = once(COLUMNS.into()).chain(described.map(csv_row));
        let mut response = pieces(format.mark(), "", lines);
        let csv = HeaderValue::from_static("text/csv; charset=utf-8");
        response.headers_mut().insert(header::CONTENT_TYPE, csv);
        return Ok(response);
    }

    let outages = described.enumerate().flat_map(|(index, (view, alerts))| {
        let start = with_list(index, &json!(view), "alertList");
        once(start).chain(alerts.enumerate().map(alert_json)).chain(once(b"]}".to_vec()))
    });
    Ok(pieces("", "]}\n", once(with_list(0, &head, "outages")).chain(outages)))
}

fn alerts_of(engine: Handle, outage: Outage) -> impl Iterator<Item = AlertTimeline> {
    (0..outage.alerts.len()).filter_map(move |at| engine.timeline_in(&outage, outage.alerts[at]))
}

fn pieces(
    opening: &'static str,
    closing: &'static str,
    mut pieces: impl Iterator<Item = Vec<u8>> + Send + 'static,
) -> Response<Body> {
    streamed(opening, closing, move |out| pieces.next().map(|piece| out.extend(piece)).is_some())
}

/// The element of an array at `index`: an object that ends with an open list of that `name`.
fn with_list(index: usize, object: &serde_json::Value, name: &str) -> Vec<u8> {
    let comma = if index > 0 { "," } else { "" };
    let mut text = format!("{comma}{object}");

    text.pop();
    format!("{text},\"{name}\":[").into_bytes()
}

fn alert_json((index, alert): (usize, AlertTimeline)) -> Vec<u8> {
    let mut out = if index > 0 { vec![b','] } else { Vec::new() };
    let shown = json!({
        "fingerprint": alert.labels.fingerprint().to_string(),
        "labels": pairs(&alert.labels),
        "summary": alert.timeline.summary(),
    });

    push_value(&mut out, &shown);
    out
}

fn csv_row((view, alerts): (OutageView, impl Iterator<Item = AlertTimeline>)) -> Vec<u8> {
    let cells = [
        rfc3339_seconds(view.starts_at),
        view.ends_at.map_or_default(rfc3339_seconds),
        view.end_text().to_owned(),
        view.severity.clone(),
        view.name.clone(),
        view.summary.clone(),
        view.receiver.clone(),
        Labels::from_iter(&view.labels).to_string(),
        view.alerts.to_string(),
        alerts_cell(alerts.map(|alert| alert.labels.to_string()), view.alerts),
        view.notification_lines(rfc3339_seconds).join("\n"),
        view.acknowledgement_lines(rfc3339_seconds).join("\n"),
        view.mutes.join(", "),
        (view.incomplete || view.follows_gap).to_string(),
        view.why_nobody().unwrap_or_default(),
    ];

    (cells.map(|text| cell(&text)).join(",") + "\r\n").into_bytes()
}

/// A line for each of `count` alerts, as far as a cell holds them.
fn alerts_cell(alerts: impl Iterator<Item = String>, count: usize) -> String {
    let mut bytes = 0;
    let mut lines = Vec::from_iter(alerts.take_while(|line| {
        bytes += line.len() + 1;
        bytes <= CELL_MAX_BYTES
    }));

    if lines.len() < count {
        lines.push(format!("and {} more", count - lines.len()));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cell_counts_the_alerts_that_it_cannot_hold() {
        let cell = alerts_cell((0..1000).map(|_| "x".repeat(99)), 1000);

        assert!(cell.len() < 32_767);
        assert_eq!(cell.lines().last(), Some("and 680 more"));
    }
}
