//! API v1 as Alertmanager 0.26 served it, for old scripts and dashboards.

use std::sync::Arc;

use http::{HeaderMap, HeaderName, HeaderValue, Response, StatusCode, header};
use hyper::body::Incoming;
use jiff::Timestamp;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};
use tocsin_cluster::ClusterStatus;
use tocsin_core::{
    alert::AlertInput,
    label::{Labels, Lookup},
    matcher::{Matcher, NameRule, parse_matchers},
    silence::{InvalidSilence, Silence, SilenceInput},
    time::rfc3339_nanos,
};
use tocsin_go::json::{push, push_array, push_labels, push_string, push_value};
use tocsin_go::quote::quoted;
use tocsin_go::regex::Regex;
use tocsin_go::unmarshal;
use tocsin_service::web::Body;

use super::list::{elements, streamed};
use super::{
    alerts::{
        listed, mark_degraded, mark_outcome, push_fingerprint, read_body, refuse_abandoned,
        take_forbidden, take_outdated,
    },
    arrival,
    error::{ApiError, json_response, plain_response},
    filter, original,
    posted::{Bounded, PostedAlert, PostedSilence},
    shapes::{Logins, WireMatcher},
    silences::{invalid, sort},
    status,
    times::{self, TimeV1},
};
use crate::app::{App, HttpRequest, Query};
use crate::engine::{AlertQuery, AlertView, ApiVersion, SilenceError};

/// Adds the headers that every answer of API v1 has. The one that lets pages of other sites read it depends on their origin.
pub(crate) fn finish(headers: &mut HeaderMap) {
    const ALL: [(HeaderName, &str); 4] = [
        (header::ACCESS_CONTROL_ALLOW_HEADERS, "Accept, Authorization, Content-Type, Origin"),
        (header::ACCESS_CONTROL_ALLOW_METHODS, "GET, POST, DELETE, OPTIONS"),
        (header::ACCESS_CONTROL_EXPOSE_HEADERS, "Date"),
        (header::CACHE_CONTROL, "no-cache, no-store, must-revalidate"),
    ];
    for (name, value) in ALL {
        headers.insert(name, HeaderValue::from_static(value));
    }
}

/// The answer when API v1 is switched off: that of versions without it.
pub(crate) fn gone() -> Response<Body> {
    let body = "{\"status\":\"deprecated\",\"error\":\"The Alertmanager v1 API was deprecated in \
        version 0.16.0 and is removed as of version 0.27.0 - please use the equivalent route in \
        the v2 API\"}";
    json_response(StatusCode::GONE, body)
}

fn success() -> Response<Body> {
    json_response(StatusCode::OK, r#"{"status":"success"}"#)
}

fn success_with(data: &impl Serialize) -> Response<Body> {
    let mut body = br#"{"status":"success","data":"#.to_vec();
    push_value(&mut body, data);
    body.push(b'}');

    json_response(StatusCode::OK, body)
}

fn read<T: DeserializeOwned>(body: &[u8]) -> Result<T, ApiError> {
    unmarshal::first(body).map_err(|error| ApiError::BadData(error.to_string()))
}

/// Configuration, version and cluster, the latter both as `clusterStatus`, as 0.26 had it, and as `cluster`.
pub(super) fn status(app: &App) -> Response<Body> {
    let original = original::for_all_versions(&app.engine.config().original);
    let view = app.engine.cluster().view();
    let cluster = status::cluster(&view);

    success_with(&json!({
        "configYAML": original,
        "configJSON": original::json(&original),
        "versionInfo": status::version(),
        "uptime": rfc3339_nanos(app.engine.started_at()),
        "clusterStatus": (view.status != ClusterStatus::Disabled).then_some(&cluster),
        "cluster": cluster,
    }))
}

pub(super) fn receivers(app: &App) -> Response<Body> {
    success_with(&Vec::from_iter(app.engine.config().receivers.iter().map(|one| &one.name)))
}

/// A filter parameter: a list of matchers, braces allowed.
fn filter_param(app: &App, query: &Query<'_>) -> Result<Vec<Matcher>, ApiError> {
    match query.first("filter") {
        "" => Ok(Vec::new()),
        text => {
            let parsed = parse_matchers(text, app.engine.matcher_mode());
            Ok(parsed.map_err(|error| ApiError::BadData(error.to_string()))?.value.0)
        }
    }
}

fn switch(query: &Query<'_>, name: &str) -> Result<bool, ApiError> {
    match query.first(name) {
        "" | "true" => Ok(true),
        "false" => Ok(false),
        other => {
            let other = quoted(other);
            let text = format!("parameter {name:?} can either be 'true' or 'false', not {other}");
            Err(ApiError::BadData(text))
        }
    }
}

/// As API v2, but the error shows the expression instead of what is wrong with it.
fn receiver(query: &Query<'_>) -> Result<Option<Regex>, ApiError> {
    let text = query.first("receiver");
    let failed = |_| ApiError::BadData(format!("failed to parse receiver param: {text}"));
    filter::receiver(text).map_err(failed)
}

/// Lists firing alerts by fingerprint.
pub(super) fn alerts(app: &Arc<App>, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let wanted = AlertQuery {
        matchers: filter_param(app, query)?,
        active: switch(query, "active")?,
        silenced: switch(query, "silenced")?,
        inhibited: switch(query, "inhibited")?,
        receiver: receiver(query)?,
        receiver_matchers: Vec::new(),
    };
    switch(query, "unprocessed")?;
    let found = app.engine.find_alerts(&wanted);
    Ok(listed(app, found, "{\"status\":\"success\",\"data\":[", "]}", push_alert))
}

fn push_alert(out: &mut Vec<u8>, view: &AlertView<'_>) {
    let alert = &view.alert;
    let moments = alert.times();
    push(out, "{\"labels\":");
    push_labels(out, alert.labels());
    push(out, ",\"annotations\":");
    push_labels(out, alert.annotations());
    push(out, ",\"startsAt\":");
    times::push_nanos(out, moments.start());
    push(out, ",\"endsAt\":");
    times::push_nanos(out, moments.end());
    push(out, ",\"generatorURL\":");
    push_string(out, alert.generator_url());
    let state = if view.is_suppressed() { "suppressed" } else { "active" };
    push(out, &format!(",\"status\":{{\"state\":\"{state}\",\"silencedBy\":"));
    push_array(out, view.silenced_by, |out, id| push_string(out, id));
    push(out, ",\"inhibitedBy\":");
    push_array(out, view.inhibited_by, push_fingerprint);
    push(out, "},\"receivers\":");
    push_array(out, view.receivers, |out, name| push_string(out, name));
    push(out, ",\"fingerprint\":");
    push_fingerprint(out, alert.fingerprint());
    out.push(b'}');
}

/// Stores posted alerts. Valid ones are stored although invalid ones in the same post are refused.
pub(super) async fn post_alerts(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    let bytes = read_body(app, body).await?;
    refuse_abandoned(app, request.peer).await?;
    let names = app.engine.matcher_mode().names();
    let mut inputs = read_alerts(&bytes, names)?;
    let denial = take_forbidden(request.actor, &mut inputs);
    let outdated = take_outdated(app, &mut inputs).await;
    let posted = arrival::store(app, request, ApiVersion::V1, inputs).await;
    outdated?;
    let mut answer = if let Some(denial) = denial {
        ApiError::Forbidden([&[denial], &posted.invalid[..]].concat().join("; ")).response()
    } else if posted.invalid.is_empty() {
        success()
    } else {
        ApiError::BadData(posted.invalid.join("; ")).response()
    };
    mark_outcome(&mut answer, &posted);
    Ok(answer)
}

/// Reads the alerts of a post.
///
/// # Errors
/// The first mistake. No alert of the post is stored then.
pub(super) fn read_alerts(body: &[u8], names: NameRule) -> Result<Vec<AlertInput>, ApiError> {
    read::<Bounded<PostedAlert<TimeV1>>>(body)?.checked(|_, alert| {
        let input = AlertInput::from(alert);
        let pairs = || input.labels.iter().chain(input.annotations.iter());

        if let Some((name, _)) = pairs().find(|(name, _)| !names.allows(name)) {
            return Err(ApiError::BadData(format!("{} is not a valid label name", quoted(name))));
        }
        Ok(input)
    })
}

/// Lists silences, filtered as alerts are: by the values of their matchers.
pub(super) fn silences(
    app: &App,
    query: &Query<'_>,
    now: Timestamp,
) -> Result<Response<Body>, ApiError> {
    let wanted = filter_param(app, query)?;
    let mut silences = app.engine.find_silences(|silence| {
        let values = Values(silence);
        wanted.iter().all(|matcher| matcher.filters(&values))
    });
    sort(&mut silences, now);

    let parts = elements(silences.into_iter(), move |out, one| push_value(out, &shown(&one, now)));
    Ok(streamed("{\"status\":\"success\",\"data\":[", "]}", parts))
}

/// The matchers of a silence as labels; the last one of a name counts.
struct Values<'a>(&'a Silence);

impl Values<'_> {
    fn find(&self, name: &str) -> Option<&Matcher> {
        self.0
            .matcher_sets
            .iter()
            .rev()
            .flat_map(|set| set.iter().rev())
            .find(|one| one.name() == name)
    }
}

impl Lookup for Values<'_> {
    fn get(&self, name: &str) -> &str {
        self.find(name).map_or("", Matcher::value)
    }

    fn has(&self, name: &str) -> bool {
        self.find(name).is_some()
    }

    fn each(&self, visit: &mut dyn FnMut(&str, &str)) {
        let sets = self.0.matcher_sets.iter().flat_map(|set| set.iter());
        Labels::new(sets.map(|one| (one.name(), one.value())))
            .iter()
            .for_each(|(name, value)| visit(name, value));
    }
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownSilence<'a> {
    id: &'a str,
    matchers: Vec<WireMatcher>,
    starts_at: String,
    ends_at: String,
    updated_at: String,
    created_by: &'a str,
    #[serde(flatten)]
    logins: Logins,
    #[serde(skip_serializing_if = "str::is_empty")]
    comment: &'a str,
    status: Value,
}

fn shown(silence: &Silence, now: Timestamp) -> ShownSilence<'_> {
    ShownSilence {
        id: &silence.id,
        matchers: silence.matcher_sets.iter().take(1).flatten().map(Into::into).collect(),
        starts_at: rfc3339_nanos(silence.starts_at),
        ends_at: rfc3339_nanos(silence.ends_at),
        updated_at: rfc3339_nanos(silence.updated_at),
        created_by: &silence.created_by,
        logins: (&silence.logins).into(),
        comment: &silence.comment,
        status: json!({"state": silence.state(now).as_str()}),
    }
}

/// Creates or changes a silence. Only matchers and an end are required.
pub(super) async fn post_silence(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    let mut input = read_silence(&read_body(app, body).await?)?;
    if input.starts_at.is_some() && input.starts_at == input.ends_at {
        return Err(ApiError::BadData("start time must not be equal to end time".to_owned()));
    }
    if input.ends_at.unwrap_or(Timestamp::MIN) < request.now {
        return Err(ApiError::BadData("end time can't be in the past".to_owned()));
    }
    super::silences::complete(app, request, &mut input);
    let set = app.engine.set_silence_as(request.actor, input).await.map_err(refusal)?;
    let mut answer = success_with(&json!({"silenceId": set.id}));
    mark_degraded(&mut answer, set.degraded);
    Ok(answer)
}

fn refusal(error: SilenceError) -> ApiError {
    match error {
        _ if error.is_forbidden() => ApiError::Forbidden(error.to_string()),
        SilenceError::NotFound => ApiError::BadData(error.to_string()),
        SilenceError::Invalid(InvalidSilence::NoSets | InvalidSilence::EmptySet(_)) => {
            ApiError::BadData("silence invalid: at least one matcher required".to_owned())
        }
        SilenceError::Invalid(error) => ApiError::BadData(invalid(&error)),
    }
}

pub(super) fn read_silence(body: &[u8]) -> Result<SilenceInput, ApiError> {
    let posted: PostedSilence<TimeV1, IgnoredAny> = read(body)?;
    let matchers = posted.matchers.into_iter().flat_map(|Bounded(matchers)| matchers);

    Ok(SilenceInput {
        id: posted.id.into(),
        matcher_sets: vec![matchers.map(Into::into).collect()],
        starts_at: times::parts(posted.starts_at).0,
        ends_at: times::parts(posted.ends_at).0,
        created_by: posted.created_by.unwrap_or_default().into(),
        comment: posted.comment.unwrap_or_default().into(),
        ..SilenceInput::default()
    })
}

pub(super) fn silence(app: &App, id: &str, now: Timestamp) -> Result<Response<Body>, ApiError> {
    let Some(silence) = app.engine.silence(id) else {
        return Ok(plain_response(StatusCode::NOT_FOUND, "Error getting silence: <nil>\n"));
    };
    Ok(success_with(&shown(&silence, now)))
}

pub(super) async fn expire(
    app: &App,
    request: &HttpRequest<'_>,
    id: &str,
) -> Result<Response<Body>, ApiError> {
    let written = app.engine.expire_silence_as(request.actor, id).await.map_err(refusal)?;
    let mut answer = success();
    mark_degraded(&mut answer, written.degraded);
    Ok(answer)
}
