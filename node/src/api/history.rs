//! `/api/v2/history`, Tocsin's own: the last notifications of each group and their results, what happened to each alert,
//! and the report of the noisiest.

use http::{HeaderValue, Response, header};
use jiff::Timestamp;
use tocsin_core::attempts::{Attempt, Attempts, Outcome};
use tocsin_core::label::Labels;
use tocsin_core::log_key::LogKey;
use tocsin_core::report::{ReportRow, Tally};
use tocsin_core::timeline::{EventKind, Notification};
use tocsin_go::json::{push, push_value};
use tocsin_service::web::Body;

use super::error::ApiError;
use super::filter::matchers;
use super::list::{array, slow_array, slowly_streamed};
use super::outages::Format;
use super::shapes::{self, pairs};
use crate::app::{App, Query};
use crate::engine::{AlertTimeline, LoggedMessage, RankedReport, Ranking, TimelineCandidate};

/// Lists the last attempts of each integration for each group whose labels pass the filter, by key.
pub(super) fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let engine = app.engine.clone();

    Ok(slow_array(engine.attempts().sorted_keys(), move |out, key| {
        let passes = |parts: &LogKey<'_>| wanted.iter().all(|one| one.filters(&parts.labels));

        if let Some(parts) = LogKey::read(&key).filter(passes)
            && let Some(attempts) = engine.attempts().by_text(&key)
        {
            push_value(out, &group_attempts(&parts, &attempts));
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
        if let Some(stored) = engine.timeline(&keys[at]) {
            push_value(out, &timeline(&stored, now));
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
    let format = Format::read(query)?.unwrap_or(Format::Json);
    let passes = |labels: &Labels| wanted.iter().all(|one| one.filters(labels));
    let ranked = app.engine.report(query.last("by"), "", Ranking::Notifications, passes);

    Ok(export_report(ranked, format, limit))
}

/// Streams the first `limit` rows of a report.
pub(crate) fn export_report(
    mut ranked: RankedReport,
    format: Format,
    limit: usize,
) -> Response<Body> {
    let mut ranks = 0..ranked.count().min(limit);
    if format == Format::Json {
        return slow_array(ranks, move |out, rank| {
            if let Some(row) = ranked.take(rank) {
                push_value(out, &report_row(&row));
            }
        });
    }

    let mut header = Some(ranked.report().csv_header());
    let mut answer = slowly_streamed(format.mark(), "", move |out| {
        push(out, &header.take().unwrap_or_default());

        let Some(rank) = ranks.next() else { return false };
        push(out, &ranked.take(rank).map_or_default(|row| ranked.report().csv_line(&row)));
        true
    });
    let csv = HeaderValue::from_static("text/csv; charset=utf-8");
    answer.headers_mut().insert(header::CONTENT_TYPE, csv);
    answer
}

fn limit(query: &Query<'_>) -> Result<usize, ApiError> {
    Ok(number(query, "limit")?.unwrap_or(usize::MAX))
}

pub(super) fn number(query: &Query<'_>, name: &str) -> Result<Option<usize>, ApiError> {
    let text = query.last(name);
    let error = |_| ApiError::bad(format!("{name} must be a whole number, not {text:?}"));
    (!text.is_empty()).then(|| text.parse().map_err(error)).transpose()
}

fn report_row(row: &ReportRow) -> shapes::ReportRow {
    let Tally { fired, firing, notified, taken } = row.tally;

    shapes::ReportRow {
        alerts: row.alerts.into(),
        fired: fired.into(),
        firing_seconds: firing.as_secs(),
        labels: pairs(&row.labels),
        median_acknowledge_seconds: row.time_to_acknowledge.map(|median| median.as_secs()),
        median_resolve_seconds: row.time_to_resolve.map(|median| median.as_secs()),
        messages: row.messages,
        notifications: notified.into(),
        receivers: row.receivers.iter().map(ToString::to_string).collect(),
        taken: taken.into(),
    }
}

fn timeline(stored: &AlertTimeline, now: Timestamp) -> shapes::Timeline {
    let events = stored.timeline.events().iter().zip(stored.timeline.lines(&stored.receiver));
    let events = events.map(|(event, line)| {
        let (kind, message) = kind(&event.kind);
        let text = line.to_string();
        shapes::TimelineEvent { at: line.at.into(), expired: line.is_expiry, kind, message, text }
    });

    shapes::Timeline {
        events: events.collect(),
        fingerprint: stored.labels.fingerprint().to_string(),
        fired: stored.timeline.week(now, false).fired.into(),
        group_key: stored.group_key.to_string(),
        labels: pairs(&stored.labels),
        receiver: stored.receiver.to_string(),
    }
}

fn kind(kind: &EventKind) -> (shapes::EventKind, Option<shapes::MessageEvent>) {
    match kind {
        EventKind::Fired => (shapes::EventKind::Fired, None),
        EventKind::Ended(_) => (shapes::EventKind::Ended, None),
        EventKind::Muted(_) => (shapes::EventKind::Muted, None),
        EventKind::Unmuted { .. } => (shapes::EventKind::Unmuted, None),
        EventKind::Notified(Notification { recipient, outcome, resolved }) => {
            let message = shapes::MessageEvent {
                fallback: recipient.fallback.as_deref().map(Into::into),
                integration: recipient.integration.to_string(),
                outcome: *outcome,
                resolved: *resolved,
            };
            (shapes::EventKind::Message, Some(message))
        }
    }
}

fn group_attempts(parts: &LogKey<'_>, attempts: &Attempts) -> shapes::GroupAttempts {
    shapes::GroupAttempts {
        attempts: attempts.iter().map(attempt).collect(),
        dropped: attempts.dropped(),
        failing_since: attempts.failing_since().map(Into::into),
        group_key: parts.group_key.to_owned(),
        index: parts.index,
        integration: parts.integration.to_owned(),
        labels: pairs(&parts.labels),
        receiver: parts.receiver.to_owned(),
    }
}

fn attempt(attempt: &Attempt) -> shapes::Attempt {
    let result = match attempt.outcome {
        Outcome::Sent => "sent",
        Outcome::Retried => "retried",
        Outcome::Failed | Outcome::Dropped => "failed",
    };

    shapes::Attempt {
        at: attempt.at.into(),
        is_dry_run: attempt.is_dry_run(),
        firing: attempt.firing,
        node: attempt.node.to_string(),
        reason: attempt.reason.as_str().to_owned(),
        resolved: attempt.resolved,
        result: result.to_owned(),
        text: attempt.text.to_string(),
    }
}
