//! `/api/v2/history`, Tocsin's own: the last notifications of each group and their results, what happened to each alert,
//! and the report of the noisiest.

use http::{HeaderValue, Response, StatusCode, header};
use jiff::Timestamp;
use tocsin_core::history::{Attempt, History, Outcome};
use tocsin_core::log_key::LogKey;
use tocsin_core::report::{ReportRow, Tally};
use tocsin_core::timeline::{EventKind, Notification};
use tocsin_go::json::{push, push_array, push_labels, push_string};
use tocsin_service::web::Body;

use super::error::{ApiError, json_response};
use super::list::{array, slow_array};
use super::outages::Format;
use super::{filter::matchers, times::push_millis};
use crate::app::{App, Query};
use crate::engine::{AlertTimeline, LoggedMessage, TimelineCandidate};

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
    let passes =
        |alert: &TimelineCandidate<'_>| wanted.iter().all(|one| one.filters(&alert.labels));
    let keys = app.engine.find_timelines(limit(query)?, passes);
    let engine = app.engine.clone();
    let now = engine.now();
    Ok(array(keys.len(), move |out, at| {
        if let Some(timeline) = engine.timeline(&keys[at]) {
            push_timeline(out, &timeline, now);
        }
    }))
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
        .report(query.last("by"), "", |labels| wanted.iter().all(|one| one.filters(labels)));

    if Format::read(query)? == Some(Format::Csv) {
        let mut answer = Response::new(Body::from(report.csv(limit)));
        let csv = HeaderValue::from_static("text/csv; charset=utf-8");
        answer.headers_mut().insert(header::CONTENT_TYPE, csv);
        return Ok(answer);
    }

    let mut out = Vec::new();
    push_array(&mut out, report.rows().into_iter().take(limit), push_report_row);
    out.push(b'\n');
    Ok(json_response(StatusCode::OK, out))
}

fn limit(query: &Query<'_>) -> Result<usize, ApiError> {
    Ok(number(query, "limit")?.unwrap_or(usize::MAX))
}

pub(super) fn number(query: &Query<'_>, name: &str) -> Result<Option<usize>, ApiError> {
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
    let events = timeline.timeline.events().iter().zip(timeline.timeline.lines(&timeline.receiver));
    push_array(out, events, |out, (event, line)| {
        push(out, "{\"at\":");
        push_millis(out, line.at);
        if line.is_expiry {
            push(out, ",\"expired\":true");
        }
        push_kind(out, &event.kind);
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

fn push_kind(out: &mut Vec<u8>, kind: &EventKind) {
    let name = match kind {
        EventKind::Fired => "fired",
        EventKind::Ended(_) => "ended",
        EventKind::Muted(_) => "muted",
        EventKind::Unmuted { .. } => "unmuted",
        EventKind::Notified(_) => "message",
    };
    push(out, &format!(",\"kind\":\"{name}\""));

    let EventKind::Notified(Notification { recipient, outcome, resolved }) = kind else { return };
    if let Some(fallback) = &recipient.fallback {
        push(out, ",\"fallback\":");
        push_string(out, fallback);
    }
    push(out, ",\"integration\":");
    push_string(out, &recipient.integration);
    push(out, &format!(",\"outcome\":{},\"resolved\":{resolved}", serde_json::json!(outcome)));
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
    if attempt.is_dry_run() {
        push(out, ",\"dryRun\":true");
    }
    push(out, &format!(",\"firing\":{},\"node\":", attempt.firing));
    push_string(out, &attempt.node);
    push(out, ",\"reason\":");
    push_string(out, attempt.reason.as_str());
    push(out, &format!(",\"resolved\":{},\"result\":\"{result}\",\"text\":", attempt.resolved));
    push_string(out, &attempt.text);
    out.push(b'}');
}
