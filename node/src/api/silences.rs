//! `/api/v2/silences` and `/api/v2/silence/ID`.

use std::{cmp::Reverse, sync::Arc};

use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::{
    matcher::Matcher,
    silence::{Silence, SilenceInput, State},
};
use tocsin_go::json::push_value;
use tocsin_go::quote::quoted;
use tocsin_service::web::Body;

use super::{
    alerts::{mark_degraded, read_body},
    error::{ApiError, value_response},
    filter::matchers,
    list::array,
    shapes::{self, SilenceStatus, Stored, Terms, pairs},
    wire::read_silence,
};
use crate::app::{App, HttpRequest, Query};
use crate::engine::SilenceError;

/// Lists silences: active ones by end, pending ones by start, expired ones by end, newest first.
pub(super) fn list(
    app: &App,
    query: &Query<'_>,
    now: Timestamp,
) -> Result<Response<Body>, ApiError> {
    let wanted = matchers(query.all("filter"), app.engine.matcher_mode()).map_err(ApiError::bad)?;
    let shows = |state| match state {
        State::Active => query.switch("active"),
        State::Pending => query.switch("pending"),
        State::Expired => query.switch("expired"),
    };
    let is_wanted = |silence: &Silence| shows(silence.state(now)) && has_matchers(silence, &wanted);
    let mut silences = app.engine.find_silences(is_wanted);
    sort(&mut silences, now);

    Ok(array(silences.len(), move |out, at| push_value(out, &shown(&silences[at], now))))
}

/// Whether one set of matchers of the silence contains exactly these matchers, compared as text.
fn has_matchers(silence: &Silence, wanted: &[Matcher]) -> bool {
    let has_all = |set: &tocsin_core::matcher::Matchers| {
        wanted.iter().all(|wanted| set.iter().any(|own| own == wanted))
    };
    wanted.is_empty() || silence.matcher_sets.iter().any(has_all)
}

/// Sorts as upstream does; silences with equal times go by id, so that the order is always the same.
pub(super) fn sort(silences: &mut [Arc<Silence>], now: Timestamp) {
    silences.sort_by(|a, b| {
        let state = a.state(now);
        let moments = match state {
            State::Active => a.ends_at.cmp(&b.ends_at),
            State::Pending => a.starts_at.cmp(&b.starts_at),
            State::Expired => Reverse(a.ends_at).cmp(&Reverse(b.ends_at)),
        };
        state.cmp(&b.state(now)).then(moments).then_with(|| a.id.cmp(&b.id))
    });
}

/// API v2 knows one set of matchers. Of a silence with several, the first is shown, because leaving
/// the silence out would hide what mutes.
fn shown(silence: &Silence, now: Timestamp) -> shapes::Silence {
    let first_set = silence.matcher_sets.iter().take(1).flatten();

    shapes::Silence {
        id: silence.id.to_string(),
        status: SilenceStatus { state: silence.state(now).as_str().to_owned() },
        updated_at: silence.updated_at.into(),
        terms: Terms {
            annotations: pairs(&silence.annotations),
            comment: silence.comment.to_string(),
            created_by: silence.created_by.to_string(),
            ends_at: silence.ends_at.into(),
            matchers: first_set.map(Into::into).collect(),
            starts_at: silence.starts_at.into(),
        },
        logins: (&silence.logins).into(),
    }
}

/// Creates or changes a silence.
pub(super) async fn post(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    let bytes = read_body(app, body).await?;
    let mut input = read_silence(&bytes)?;
    check_times(&input, request.now).map_err(ApiError::bad)?;
    complete(app, request, &mut input);
    let set = app.engine.set_silence_as(request.actor, input).await.map_err(refusal)?;
    let mut answer = value_response(&Stored { silence_id: set.id.into() });
    mark_degraded(&mut answer, set.degraded);
    Ok(answer)
}

/// Adds to a posted silence what the node knows better than the client.
pub(super) fn complete(app: &App, request: &HttpRequest<'_>, input: &mut SilenceInput) {
    if let Some(name) = request.vouched_creator() {
        input.created_by = name.into();
    }
    if let Some(stored) = app.engine.silence(&input.id) {
        input.keep_acknowledgement(&stored);
    }
}

/// Checks that only the API makes. An unset start is before every end.
fn check_times(input: &SilenceInput, now: Timestamp) -> Result<(), &'static str> {
    let ends_at = input.ends_at.unwrap_or(Timestamp::MIN);
    if ends_at <= input.starts_at.unwrap_or(Timestamp::MIN) {
        return Err("Failed to create silence: start time must be before end time");
    }
    if ends_at < now {
        return Err("Failed to create silence: end time can't be in the past");
    }
    Ok(())
}

pub(super) fn refusal(error: SilenceError) -> ApiError {
    let text = match &error {
        SilenceError::Invalid(error) => invalid(error),
        SilenceError::NotFound => error.to_string(),
    };
    ApiError::Said { status: status_of(&error), text }
}

/// The status of the answer when a silence could not be changed.
pub(crate) fn status_of(error: &SilenceError) -> StatusCode {
    match error {
        _ if error.is_forbidden() => StatusCode::FORBIDDEN,
        SilenceError::NotFound => StatusCode::NOT_FOUND,
        SilenceError::Invalid(_) => StatusCode::BAD_REQUEST,
    }
}

/// Upstream's message for a refused silence.
pub(super) fn invalid(error: &tocsin_core::silence::InvalidSilence) -> String {
    use tocsin_core::silence::InvalidSilence::{Forbidden, Memory, NotFound, TooLarge, TooMany};
    match error {
        Forbidden(_) | Memory | NotFound | TooLarge { .. } | TooMany { .. } => error.to_string(),
        _ => format!("invalid silence: {error}"),
    }
}

pub(super) fn get(app: &App, id: &str, now: Timestamp) -> Result<Response<Body>, ApiError> {
    let id = check_id(id)?;
    let silence = app.engine.silence(&id).ok_or(ApiError::Bare(StatusCode::NOT_FOUND))?;
    Ok(value_response(&shown(&silence, now)))
}

/// Expires a silence; an expired one stays as it is.
pub(super) async fn expire(
    app: &App,
    request: &HttpRequest<'_>,
    id: &str,
) -> Result<Response<Body>, ApiError> {
    let id = check_id(id)?;
    let written = match app.engine.expire_silence_as(request.actor, &id).await {
        Ok(written) => written,
        Err(SilenceError::NotFound) => return Err(ApiError::Bare(StatusCode::NOT_FOUND)),
        Err(error) => return Err(refusal(error)),
    };
    let mut answer = Response::new(Body::empty());
    mark_degraded(&mut answer, written.degraded);
    Ok(answer)
}

/// The id in the form in which it is stored.
fn check_id(id: &str) -> Result<String, ApiError> {
    match uuid::Uuid::try_parse(id) {
        Ok(_) => Ok(id.to_owned()),
        Err(_) => {
            let quoted = quoted(id);
            Err(ApiError::framework(
                601,
                format!("silenceID in path must be of type uuid: {quoted}"),
            ))
        }
    }
}
