//! The sources of heartbeats on the status page, and their button *Forget*.

use std::sync::Arc;

use http::Response;
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::heartbeat::{HeartbeatSource, HeartbeatState};
use tocsin_core::label::Fingerprint;
use tocsin_service::web::Body;

use super::silences::form as read_form;
use crate::app::{App, HttpRequest, Query};
use crate::ui::parts::frame::{Frame, not_found, see_other};
use crate::ui::parts::when::When;

const ROWS_MAX: usize = 500;

pub(super) struct HeartbeatList {
    /// The worst first.
    pub(super) rows: Vec<HeartbeatRow>,
    /// Sources without a row.
    pub(super) more: usize,
    /// Matchers of the flag that no source has.
    pub(super) unheard: Vec<String>,
}

pub(super) struct HeartbeatRow {
    pub(super) id: Fingerprint,
    pub(super) labels: String,
    pub(super) state: &'static str,
    pub(super) heard: Option<When>,
}

/// `None` unless this node watches heartbeats.
pub(super) fn list(app: &App, now: Timestamp) -> Option<HeartbeatList> {
    let watched = Some(&app.engine.options().alerts_heartbeats).filter(|all| !all.is_empty())?;
    let mut sources = app.engine.heartbeats();
    sources.retain(|source| source.pulse(now) != HeartbeatState::Forgotten);
    sources.sort_by(|a, b| b.pulse(now).cmp(&a.pulse(now)).then_with(|| a.labels.order(&b.labels)));
    let unheard =
        watched.iter().filter(|set| !sources.iter().any(|source| set.matches(&source.labels)));
    Some(HeartbeatList {
        rows: sources.iter().take(ROWS_MAX).map(|source| row(source, now)).collect(),
        more: sources.len().saturating_sub(ROWS_MAX),
        unheard: unheard.map(ToString::to_string).collect(),
    })
}

fn row(source: &HeartbeatSource, now: Timestamp) -> HeartbeatRow {
    HeartbeatRow {
        id: source.labels.fingerprint(),
        labels: source.labels.to_string(),
        state: match source.pulse(now) {
            HeartbeatState::Forgotten => "forgotten",
            HeartbeatState::Alive => "alive",
            HeartbeatState::Overdue => "overdue",
            HeartbeatState::Lost => "lost",
        },
        heard: source.heartbeat.map(|beat| When::distance(beat.updated_at, now)),
    }
}

pub(crate) async fn forget(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let id = match read_form(app, request, body).await {
        Ok(text) => Query::parse(&text).last("forget").parse().ok(),
        Err(answer) => return answer,
    };
    match id {
        Some(id) if app.engine.forget_heartbeat(request.actor, id).await => {
            see_other(&format!("{}status", Frame::new(app, request, "status", "").root))
        }
        _ => not_found(app, request),
    }
}
