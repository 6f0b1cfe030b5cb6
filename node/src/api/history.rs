//! `/api/v2/history`, Tocsin's own: the last notifications of each group and their results, what happened to each alert,
//! and the report of the noisiest.

use http::{HeaderValue, Response, StatusCode, header};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use serde_json::json;
use tocsin_core::history::{Attempt, History, Outcome};
use tocsin_core::label::Labels;
use tocsin_core::log_key::LogKey;
use tocsin_core::outages::Period;
use tocsin_core::report::{ReportRow, Tally};
use tocsin_go::json::{push, push_array, push_labels, push_string};
use tocsin_service::clock::{local_zone, time_zone};
use tocsin_service::web::Body;

use super::error::{ApiError, json_response};
use super::list::{array, slow_array};
use super::{filter::matchers, times::push_millis};
use crate::app::{App, Query};
use crate::engine::{AlertTimeline, FoundOutages, LoggedMessage};

/// Outages in one response.
const OUTAGES_DEFAULT: usize = 100;
const OUTAGES_MAX: usize = 1000;

/// Lists the last attempts of each integration for each group whose labels pass the filter, by key.
pub(super) fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let engine = app.engine.clone();

    Ok(slow_array(engine.history().sorted_keys(), move |out, key| {
        let passes = |parts: &LogKey<'_>| wanted.iter().all(|one| one.filters(&parts.labels));

        if let Some(parts) = LogKey::read(&key).filter(passes)
            && let Some(history) = engine.history().by_text(&key)
        {
            push_row(out, &parts, &history);
        }
    }))
}

/// Lists what happened to each alert whose labels pass the filter, once for each of its groups, the last changed first.
pub(super) fn alerts(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let passes = |labels: &Labels, _: &str| wanted.iter().all(|one| one.filters(labels));
    let keys = app.engine.find_timelines(limit(query)?, passes);
    let engine = app.engine.clone();
    let now = engine.now();
    Ok(array(keys.len(), move |out, at| {
        if let Some(timeline) = engine.timeline(&keys[at]) {
            push_timeline(out, &timeline, now);
        }
    }))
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
pub(super) async fn outages(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let name = Some(query.last("period")).filter(|name| !name.is_empty()).unwrap_or("24h");
    let (period, _) = period_of(query, name, app.engine.now()).map_err(ApiError::bad)?;
    let receiver = query.last("receiver").to_owned();
    let offset = number(query, "offset")?.unwrap_or(0);
    let limit = number(query, "limit")?.unwrap_or(OUTAGES_DEFAULT).min(OUTAGES_MAX);

    let body = app.search(move |engine| {
        let FoundOutages { outages, gaps, .. } =
            engine.outages(period, &wanted, &receiver, |_, _| true);
        let shown = outages.iter().skip(offset).take(limit);
        let body = json!({
            "from": period.from,
            "to": period.to,
            "total": outages.len(),
            "gaps": gaps,
            "outages": Vec::from_iter(shown.filter_map(|outage| engine.describe_outage(outage))),
        });
        format!("{body}\n").into_bytes()
    });

    let body = body.await.ok_or(ApiError::Bare(StatusCode::INTERNAL_SERVER_ERROR))?;
    Ok(json_response(StatusCode::OK, body))
}

/// Lists the notification log: the last message of each integration for each group.
pub(super) fn log(app: &App) -> Response<Body> {
    let engine = app.engine.clone();

    slow_array(engine.log().keys(), move |out, key| {
        if let Some((key, logged)) = engine.log().by_text(&key) {
            let entry = LoggedMessage::new(&key, &logged.entry);
            serde_json::to_writer(out, &entry).expect("all keys are strings");
        }
    })
}

/// Sums the last week of the alerts whose labels pass the filter, the noisiest first.
pub(super) fn report(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let limit = limit(query)?;
    let report = app
        .engine
        .report(query.last("by"), |labels, _| wanted.iter().all(|one| one.filters(labels)));
    match query.last("format") {
        "" | "json" => {
            let mut out = Vec::new();
            push_array(&mut out, report.rows().into_iter().take(limit), push_report_row);
            out.push(b'\n');
            Ok(json_response(StatusCode::OK, out))
        }
        "csv" => {
            let mut answer = Response::new(Body::from(report.csv(limit)));
            let csv = HeaderValue::from_static("text/csv; charset=utf-8");
            answer.headers_mut().insert(header::CONTENT_TYPE, csv);
            Ok(answer)
        }
        other => Err(ApiError::bad(format!("format must be json or csv, not {other:?}"))),
    }
}

fn limit(query: &Query<'_>) -> Result<usize, ApiError> {
    Ok(number(query, "limit")?.unwrap_or(usize::MAX))
}

fn number(query: &Query<'_>, name: &str) -> Result<Option<usize>, ApiError> {
    let text = query.last(name);
    let error = |_| ApiError::bad(format!("{name} must be a whole number, not {text:?}"));
    (!text.is_empty()).then(|| text.parse().map_err(error)).transpose()
}

fn push_report_row(out: &mut Vec<u8>, row: &ReportRow) {
    let Tally { fired, firing, notified, taken } = row.tally;
    let (alerts, seconds) = (row.alerts, firing.as_secs());
    push(
        out,
        &format!("{{\"alerts\":{alerts},\"fired\":{fired},\"firingSeconds\":{seconds},\"labels\":"),
    );
    push_labels(out, row.labels.iter());

    for (name, median) in [
        ("medianAcknowledgeSeconds", row.time_to_acknowledge()),
        ("medianResolveSeconds", row.time_to_resolve()),
    ] {
        if let Some(median) = median {
            push(out, &format!(",\"{name}\":{}", median.as_secs()));
        }
    }

    push(out, &format!(",\"messages\":{}", row.messages()));
    push(out, &format!(",\"notifications\":{notified},\"receivers\":"));
    push_array(out, &row.receivers, |out, name| push_string(out, name));
    push(out, &format!(",\"taken\":{taken}}}"));
}

fn push_timeline(out: &mut Vec<u8>, timeline: &AlertTimeline, now: Timestamp) {
    push(out, "{\"events\":");
    push_array(out, timeline.timeline.lines(&timeline.receiver), |out, line| {
        push(out, "{\"at\":");
        push_millis(out, line.at);
        if line.is_expiry {
            push(out, ",\"expired\":true");
        }
        push(out, ",\"text\":");
        push_string(out, &line.to_string());
        out.push(b'}');
    });
    push(out, ",\"fingerprint\":");
    push_string(out, &timeline.labels.fingerprint().to_string());
    push(out, &format!(",\"fired\":{}", timeline.timeline.week(now, false).fired));
    push(out, ",\"groupKey\":");
    push_string(out, &timeline.group_key);
    push(out, ",\"labels\":");
    push_labels(out, timeline.labels.iter());
    push(out, ",\"receiver\":");
    push_string(out, &timeline.receiver);
    out.push(b'}');
}

fn push_row(out: &mut Vec<u8>, parts: &LogKey<'_>, history: &History) {
    push(out, "{\"attempts\":");
    push_array(out, history.iter(), push_attempt);
    if history.dropped() != 0 {
        push(out, &format!(",\"dropped\":{}", history.dropped()));
    }
    if let Some(since) = history.failing_since() {
        push(out, ",\"failingSince\":");
        push_millis(out, since);
    }
    push(out, ",\"groupKey\":");
    push_string(out, parts.group_key);
    push(out, &format!(",\"index\":{},\"integration\":", parts.index));
    push_string(out, parts.integration);
    push(out, ",\"labels\":");
    push_labels(out, parts.labels.iter());
    push(out, ",\"receiver\":");
    push_string(out, parts.receiver);
    out.push(b'}');
}

fn push_attempt(out: &mut Vec<u8>, attempt: &Attempt) {
    let result = match attempt.outcome {
        Outcome::Sent => "sent",
        Outcome::Retried => "retried",
        Outcome::Failed | Outcome::Dropped => "failed",
    };
    push(out, "{\"at\":");
    push_millis(out, attempt.at);
    push(out, &format!(",\"firing\":{},\"node\":", attempt.firing));
    push_string(out, &attempt.node);
    push(out, ",\"reason\":");
    push_string(out, attempt.reason.as_str());
    push(out, &format!(",\"resolved\":{},\"result\":\"{result}\",\"text\":", attempt.resolved));
    push_string(out, &attempt.text);
    out.push(b'}');
}
