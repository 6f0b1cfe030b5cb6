//! `/api/v2/alerts`: lists firing alerts, receives new ones.

use std::sync::Arc;

use bytes::Bytes;
use http::{Response, StatusCode};
use hyper::body::Incoming;
use tocsin_core::{alert::AlertInput, label::Fingerprint, rights::Role};
use tocsin_go::json::{push, push_array, push_string, push_value};
use tocsin_service::{
    web::{Body, Peer},
    wire,
};
use tracing::info;

use super::{
    arrival,
    error::ApiError,
    filter::{alert_query, matchers},
    list::{array, streamed},
    shapes::Upcoming,
    times,
    wire::read_alerts,
};
use crate::access::Actor;
use crate::app::{App, HttpRequest, Query, RecentStall};
use crate::engine::{AlertQuery, AlertView, ApiVersion, Posted};

/// Bodies above this are answered 413.
const BODY_MAX_BYTES: usize = 64 << 20;

/// Alerts in one part of a long answer.
pub(super) const PART_ALERTS: usize = 16;

/// Stores posted alerts. Valid ones are stored although invalid ones in the same post are refused.
pub(super) async fn post(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    let bytes = read_body(app, body).await?;
    refuse_abandoned(app, request.peer).await?;
    let mut inputs = read_alerts(&bytes)?;
    let denial = take_forbidden(request.actor, &mut inputs);
    let outdated = take_outdated(app, &mut inputs).await;
    let posted = arrival::store(app, request, ApiVersion::V2, inputs).await;
    outdated?;
    let mut answer = if let Some(denial) = denial {
        ApiError::Said {
            status: StatusCode::FORBIDDEN,
            text: [&[denial], &posted.invalid[..]].concat().join("\n"),
        }
        .response()
    } else if posted.invalid.is_empty() {
        Response::new(Body::empty())
    } else {
        ApiError::bad(posted.invalid.join("\n")).response()
    };
    mark_outcome(&mut answer, &posted);
    Ok(answer)
}

/// An extension of a response: a limit has kept alerts out, which the status does not tell.
#[derive(Clone)]
pub(crate) struct LimitReached;

pub(super) fn mark_outcome(answer: &mut Response<Body>, posted: &Posted) {
    mark_degraded(answer, posted.degraded);
    if posted.is_limited {
        answer.extensions_mut().insert(LimitReached);
    }
}

/// Removes the alerts outside the sender's scope. Returns the explanation if there were any.
pub(super) fn take_forbidden(actor: &Actor, inputs: &mut Vec<AlertInput>) -> Option<String> {
    let all = inputs.len();
    inputs.retain(|input| actor.rights.covers_alert(Role::Sender, &input.labels));

    let forbidden = all - inputs.len();
    (forbidden > 0)
        .then(|| format!("{forbidden} of {all} alerts refused: {}", actor.denial(Role::Sender)))
}

/// Reads a posted body, which counts against the memory budget until it is dropped.
pub(super) async fn read_body(app: &App, body: Incoming) -> Result<Bytes, ApiError> {
    app.bodies.read(body, BODY_MAX_BYTES).await.map_err(|error| ApiError::body(&error))
}

/// Refuses a post whose sender closed the connection while this process was stalled.
///
/// # Errors
/// An answer, although nobody will read it.
pub(super) async fn refuse_abandoned(app: &App, peer: &Peer) -> Result<(), ApiError> {
    let cluster = app.engine.cluster();
    cluster.awake().await;
    if !app.stalls.abandoned(cluster.stalls(), peer) {
        return Ok(());
    }
    info!(
        peer = %peer.address,
        "ignored posted alerts because their sender disconnected while this process was stalled"
    );
    let text = "the sender closed the connection while this node was stalled\n".to_owned();
    Err(ApiError::Plain { status: StatusCode::SERVICE_UNAVAILABLE, text })
}

/// Removes alerts that waited during a stall of this process and may be older than what other nodes have received since.
///
/// # Errors
/// When there were any: an answer upon which a balancer posts to another node.
pub(super) async fn take_outdated(app: &App, inputs: &mut Vec<AlertInput>) -> Result<(), ApiError> {
    let engine = &app.engine;
    let recent = |stall| RecentStall::of(stall, engine.now());
    let Some(stall) = engine.cluster().last_stall().and_then(recent) else { return Ok(()) };
    // What other nodes received meanwhile must be known here.
    engine.cluster().wait_caught_up().await;
    let has_synced = engine.cluster().has_synced_since_stall();

    let before = inputs.len();
    inputs.retain(|input| {
        let known = || engine.alert_times(input.labels.clone().without_empty().fingerprint());
        !input.ends_at.is_some_and(|end| stall.overtook(input.starts_at, end, has_synced, known))
    });
    let dropped = before - inputs.len();
    if dropped == 0 {
        return Ok(());
    }
    info!(
        alerts = dropped,
        "rejected alerts that may have become outdated while this process was stalled; the sender \
         gets status 503 and can resend them"
    );
    let text =
        "some alerts may have become outdated while this node was stalled; send them again\n"
            .to_owned();
    Err(ApiError::Plain { status: StatusCode::SERVICE_UNAVAILABLE, text })
}

/// Marks the answer to a write that too few peers have acknowledged.
pub(super) fn mark_degraded(answer: &mut Response<Body>, degraded: bool) {
    if degraded {
        answer.headers_mut().insert(wire::WRITE, wire::DEGRADED);
    }
}

/// Lists firing alerts by fingerprint.
pub(super) fn list(app: &Arc<App>, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let found = app.engine.find_alerts(&alert_query(query, app.engine.matcher_mode())?);
    Ok(alerts_json(app, found))
}

/// These alerts as `GET /api/v2/alerts` lists them.
pub(crate) fn alerts_json(app: &Arc<App>, alerts: Vec<Fingerprint>) -> Response<Body> {
    listed(app, alerts, "[", "]\n", |out, view| push_alert(out, view, &[]))
}

/// Lists the notifications of firing alerts that are still to come. Tocsin's own.
pub(super) fn upcoming(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let matchers =
        matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let alerts = app.engine.find_alerts(&AlertQuery { matchers, ..AlertQuery::default() });
    let found = app.engine.upcoming(&alerts);

    Ok(array(found.len(), move |out, at| {
        let one = &found[at];
        let upcoming = Upcoming {
            at: one.at.into(),
            fingerprint: one.alert.to_string(),
            group_key: one.group_key.to_string(),
            receiver: one.receiver.to_string(),
        };
        push_value(out, &upcoming);
    }))
}

/// A list of alerts, written in chunks; alerts that have ended by then are left out.
pub(super) fn listed(
    app: &Arc<App>,
    found: Vec<Fingerprint>,
    opening: &'static str,
    closing: &'static str,
    push_one: impl Fn(&mut Vec<u8>, &AlertView<'_>) + Send + 'static,
) -> Response<Body> {
    let engine = app.engine.clone();
    let (mut done, mut before) = (0, "");
    streamed(opening, closing, move |out| {
        let end = found.len().min(done + PART_ALERTS);
        engine.each_alert(&found[done..end], |view| {
            push(out, std::mem::replace(&mut before, ","));
            push_one(out, view);
        });
        done = end;
        done < found.len()
    })
}

/// Appends a gettableAlert.
pub(super) fn push_alert(out: &mut Vec<u8>, view: &AlertView<'_>, muted_by: &[String]) {
    let alert = &view.alert;
    let moments = alert.times();
    push(out, "{\"annotations\":");
    alert.push_annotations(out);
    push(out, ",\"endsAt\":");
    times::push_millis(out, moments.end());
    push(out, ",\"fingerprint\":");
    push_fingerprint(out, alert.fingerprint());
    push(out, ",\"receivers\":");
    push_array(out, view.receivers, |out, name| push_receiver(out, name));
    push(out, ",\"startsAt\":");
    times::push_millis(out, moments.start());
    push(out, ",\"status\":{\"inhibitedBy\":");
    push_array(out, view.inhibited_by, push_fingerprint);
    push(out, ",\"mutedBy\":");
    push_array(out, muted_by, |out, name| push_string(out, name));
    push(out, ",\"silencedBy\":");
    push_array(out, view.silenced_by, |out, id| push_string(out, id));
    let active = !view.is_suppressed() && muted_by.is_empty();
    push(out, if active { ",\"state\":\"active\"}" } else { ",\"state\":\"suppressed\"}" });
    push(out, ",\"updatedAt\":");
    times::push_millis(out, moments.updated_at);
    let url = alert.generator_url();
    if !url.is_empty() {
        push(out, ",\"generatorURL\":");
        push_string(out, url);
    }
    push(out, ",\"labels\":");
    alert.push_labels(out);
    out.push(b'}');
}

/// Appends the reference to a receiver.
pub(super) fn push_receiver(out: &mut Vec<u8>, name: &str) {
    push(out, "{\"name\":");
    push_string(out, name);
    out.push(b'}');
}

/// Appends 16 hexadecimal digits in quotes.
pub(super) fn push_fingerprint(out: &mut Vec<u8>, fingerprint: Fingerprint) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    out.push(b'"');
    for byte in fingerprint.0.to_be_bytes() {
        out.push(DIGITS[usize::from(byte >> 4)]);
        out.push(DIGITS[usize::from(byte & 15)]);
    }
    out.push(b'"');
}
