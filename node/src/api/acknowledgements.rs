//! `/api/v2/acknowledgements`, Tocsin's own: lists, creates, takes over and withdraws them.

use std::collections::HashSet;

use http::{Response, StatusCode};
use hyper::body::Incoming;
use jiff::Timestamp;
use serde::Deserialize;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matcher;
use tocsin_core::ownership::AckRequest;
use tocsin_core::silence::{ACKNOWLEDGEMENT_LENGTH, Silence};
use tocsin_core::time;
use tocsin_go::json::{push, push_labels, push_string};
use tocsin_service::duration::parse_duration;
use tocsin_service::web::Body;

use super::alerts::{mark_degraded, push_fingerprint};
use super::error::ApiError;
use super::filter::matchers;
use super::list::array;
use super::silences::{push_logins, refusal, status_of};
use super::times::push_millis;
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
    let results =
        app.engine.acknowledge(request.actor, alerts.await?, &ack).await.map_err(refusal)?;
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
        push_fields(out, &silence.acknowledged_labels().unwrap_or_default(), silence);
        push(out, ",\"result\":");
        push_string(out, effect.as_str());
        out.push(b'}');
    });
    mark_degraded(&mut answer, degraded);
    Ok(answer)
}

fn listed(found: Vec<AcknowledgedAlert>) -> Response<Body> {
    array(found.len(), move |out, at| {
        let one = &found[at];
        push_fields(out, &one.labels, &one.silence);
        if let Some(resolved_at) = one.resolved_at {
            push(out, ",\"resolvedAt\":");
            push_millis(out, resolved_at);
        }
        out.push(b'}');
    })
}

/// Appends an acknowledgement without its closing brace.
fn push_fields(out: &mut Vec<u8>, labels: &Labels, silence: &Silence) {
    push(out, "{\"fingerprint\":");
    push_fingerprint(out, labels.fingerprint());
    push(out, ",\"labels\":");
    push_labels(out, labels.iter());

    push(out, ",\"createdBy\":");
    push_string(out, &silence.created_by);
    push_logins(out, silence);
    push(out, ",\"comment\":");
    push_string(out, silence.reason());
    push(out, ",\"startsAt\":");
    push_millis(out, silence.starts_at);
    push(out, ",\"endsAt\":");
    push_millis(out, silence.ends_at);
    push(out, ",\"silenceID\":");
    push_string(out, &silence.id);
}
