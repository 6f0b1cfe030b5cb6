//! `/api/v2/acknowledgements`, Tocsin's own: lists, creates, takes over and withdraws them.

use std::collections::HashSet;

use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::ownership::AckRequest;
use tocsin_core::silence::{ACKNOWLEDGEMENT_LENGTH, Silence};
use tocsin_core::time;
use tocsin_go::json::push_value;
use tocsin_service::duration::parse_duration;
use tocsin_service::web::Body;

use super::alerts::mark_degraded;
use super::error::ApiError;
use super::filter::matchers;
use super::list::array;
use super::shapes::{Logins, Moment, Pairs, pairs};
use super::silences::{refusal, status_of};
use crate::app::{App, HttpRequest, Query};
use crate::engine::{AckResults, AcknowledgedAlert, AlertQuery, Handle};

/// Room for 200,000 fingerprints.
const BODY_MAX_BYTES: usize = 4 << 20;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct PostedAck {
    filter: Vec<String>,
    fingerprints: Vec<String>,
    owner: String,
    received_before: Option<String>,
    created_by: String,
    comment: String,
    duration: Option<String>,
    take_over: bool,
}

/// The alerts that a request is about. All parts that are not empty must hold.
struct AckSelection {
    matchers: Vec<Matcher>,
    fingerprints: HashSet<Fingerprint>,
    owner: String,
}

pub(super) fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    Ok(listed(AckSelection::of_query(app, query)?.acknowledged(&app.engine)))
}

pub(super) async fn withdraw(
    app: &App,
    request: &HttpRequest<'_>,
) -> Result<Response<Body>, ApiError> {
    let selection = AckSelection::of_query(app, request.query)?.required()?;
    let found = search(app, move |engine| selection.acknowledged(engine)).await?;
    let written = app.engine.withdraw(request.actor, &found).await.map_err(refusal)?;

    let mut answer = listed(found);
    mark_degraded(&mut answer, written.degraded);
    Ok(answer)
}

pub(super) async fn post(
    app: &App,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Result<Response<Body>, ApiError> {
    let bytes =
        app.bodies.read(body, BODY_MAX_BYTES).await.map_err(|error| ApiError::body(&error))?;
    let posted: PostedAck = serde_json::from_slice(&bytes).map_err(|error| bad("body", error))?;
    let ack = posted.request(request.vouched_creator(), request.now)?;

    let filter = posted.filter.iter().map(String::as_str);
    let fingerprints = posted.fingerprints.iter().map(String::as_str);
    let selection = AckSelection::new(app, filter, fingerprints, &posted.owner)?.required()?;
    let received_before = match &posted.received_before {
        Some(text) => text.parse().map_err(|error| bad("receivedBefore", error))?,
        None => Timestamp::MAX,
    };

    let alerts = search(app, move |engine| {
        engine.listed_at(&selection.alerts(engine), &AlertQuery::default(), received_before)
    });
    let results = app.engine.acknowledge(request.actor, alerts.await?, &ack).await;
    results_response(results)
}

impl PostedAck {
    fn request(&self, vouched: Option<&str>, now: Timestamp) -> Result<AckRequest, ApiError> {
        let length = match &self.duration {
            Some(text) => parse_duration(text).map_err(|error| bad("duration", error))?,
            None => ACKNOWLEDGEMENT_LENGTH,
        };

        let request = AckRequest {
            by: vouched.unwrap_or(self.created_by.trim()).to_owned(),
            reason: self.comment.trim().to_owned(),
            ends_at: time::add(now, length),
            take_over: self.take_over,
            ..AckRequest::default()
        };
        request.check(now).map_err(ApiError::bad)?;
        Ok(request)
    }
}

impl AckSelection {
    fn new<'a>(
        app: &App,
        filter: impl Iterator<Item = &'a str>,
        fingerprints: impl Iterator<Item = &'a str>,
        owner: &str,
    ) -> Result<Self, ApiError> {
        let parse =
            |text: &str| text.parse().map_err(|_| bad("not a valid alert fingerprint", text));
        Ok(Self {
            matchers: matchers(filter, app.engine.matcher_mode()).map_err(ApiError::bad)?,
            fingerprints: fingerprints.map(parse).collect::<Result<_, _>>()?,
            owner: owner.to_owned(),
        })
    }

    fn of_query(app: &App, query: &Query<'_>) -> Result<Self, ApiError> {
        Self::new(app, query.all("filter"), query.all("fingerprint"), query.last("owner"))
    }

    /// A change must not apply to all alerts by an omission.
    fn required(self) -> Result<Self, ApiError> {
        if self.matchers.is_empty() && self.fingerprints.is_empty() && self.owner.is_empty() {
            return Err(ApiError::bad("select alerts by filter, fingerprint or owner"));
        }
        Ok(self)
    }

    fn allows(&self, alert: Fingerprint) -> bool {
        self.fingerprints.is_empty() || self.fingerprints.contains(&alert)
    }

    fn acknowledged(&self, engine: &Handle) -> Vec<AcknowledgedAlert> {
        let mut found = engine.acknowledged();
        found.retain(|one| {
            self.allows(one.alert)
                && (self.owner.is_empty() || *one.silence.created_by == self.owner)
                && self.matchers.iter().all(|matcher| matcher.filters(&one.labels))
        });
        found
    }

    /// Firing alerts or, with an owner, all alerts of that owner.
    fn alerts(&self, engine: &Handle) -> Vec<Fingerprint> {
        if !self.owner.is_empty() {
            return self.acknowledged(engine).iter().map(|one| one.alert).collect();
        }

        let query = AlertQuery { matchers: self.matchers.clone(), ..AlertQuery::default() };
        let mut found = engine.find_alerts(&query);
        found.retain(|alert| self.allows(*alert));
        found
    }
}

async fn search<T: Send + 'static>(
    app: &App,
    work: impl FnOnce(&Handle) -> T + Send + 'static,
) -> Result<T, ApiError> {
    app.search(work).await.ok_or(ApiError::Bare(StatusCode::INTERNAL_SERVER_ERROR))
}

fn bad(what: &str, error: impl std::fmt::Display) -> ApiError {
    ApiError::bad(format!("{what}: {error}"))
}

fn results_response(results: AckResults) -> Result<Response<Body>, ApiError> {
    if let Some((text, cause)) = results.refusal() {
        return Err(ApiError::Said { status: status_of(&cause), text });
    }

    let AckResults { accepted, degraded, .. } = results;
    let mut answer = array(accepted.len(), move |out, at| {
        let (effect, silence) = &accepted[at];
        let labels = silence.acknowledged_labels().unwrap_or_default();
        push_value(out, &ShownAck { result: Some(effect.as_str()), ..shown(&labels, silence) });
    });
    mark_degraded(&mut answer, degraded);
    Ok(answer)
}

fn listed(found: Vec<AcknowledgedAlert>) -> Response<Body> {
    array(found.len(), move |out, at| {
        let one = &found[at];
        let resolved_at = one.resolved_at.map(Into::into);
        push_value(out, &ShownAck { resolved_at, ..shown(&one.labels, &one.silence) });
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ShownAck<'a> {
    fingerprint: String,
    labels: Pairs,
    created_by: &'a str,
    #[serde(flatten)]
    logins: Logins,
    comment: &'a str,
    starts_at: Moment,
    ends_at: Moment,
    #[serde(rename = "silenceID")]
    silence_id: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    resolved_at: Option<Moment>,
    #[serde(skip_serializing_if = "Option::is_none")]
    result: Option<&'a str>,
}

fn shown<'a>(labels: &Labels, silence: &'a Silence) -> ShownAck<'a> {
    ShownAck {
        fingerprint: labels.fingerprint().to_string(),
        labels: pairs(labels),
        created_by: &silence.created_by,
        logins: (&silence.logins).into(),
        comment: silence.reason(),
        starts_at: silence.starts_at.into(),
        ends_at: silence.ends_at.into(),
        silence_id: &silence.id,
        resolved_at: None,
        result: None,
    }
}
