//! `/api/v2/alerts/deliveries`: who has been notified of an alert, or why not.

use http::Response;
use serde_json::{Value, json};
use tocsin_core::label::Fingerprint;
use tocsin_core::time::rfc3339_seconds;
use tocsin_service::web::Body;

use super::error::ApiError;
use super::filter::matchers;
use super::list::slow_array;
use crate::app::{App, Query};
use crate::engine::{AlertQuery, Delivery, DeliveryState, Handle, Mute};
use crate::health::wording;

pub(super) fn list(app: &App, query: &Query<'_>) -> Result<Response<Body>, ApiError> {
    let engine = app.engine.clone();
    let alerts = wanted(&engine, query)?;
    let all = engine.deliveries(alerts.clone()).zip(alerts);

    Ok(slow_array(all, move |out, (deliveries, alert)| {
        if deliveries.is_empty() && engine.alert_times(alert).is_none() {
            return;
        }

        let alert = json!({
            "fingerprint": alert.to_string(),
            "summary": wording::summary(&engine, &deliveries).plain(engine.now()),
            "deliveries": Vec::from_iter(deliveries.iter().map(|one| as_json(&engine, one))),
        });
        out.extend_from_slice(alert.to_string().as_bytes());
    }))
}

/// The alerts that `fingerprint` names, or else the firing alerts that pass `filter`.
fn wanted(engine: &Handle, query: &Query<'_>) -> Result<Vec<Fingerprint>, ApiError> {
    let matchers = matchers(query.all("filter"), engine.matcher_mode()).map_err(ApiError::bad)?;
    let named: Result<Vec<Fingerprint>, _> = query.all("fingerprint").map(str::parse).collect();
    let mut named = named.map_err(|_| ApiError::bad("a fingerprint has 16 hexadecimal digits"))?;

    if named.is_empty() {
        return Ok(engine.find_alerts(&AlertQuery { matchers, ..AlertQuery::default() }));
    }
    if !matchers.is_empty() {
        return Err(ApiError::bad("use either filter or fingerprint"));
    }

    named.sort_unstable();
    named.dedup();
    Ok(named)
}

fn as_json(engine: &Handle, delivery: &Delivery) -> Value {
    let Delivery { target, state, notified_at, .. } = delivery;
    let mut value = json!({
        "groupKey": &*target.group_key,
        "receiver": &*target.receiver,
        "integration": target.integration,
        "state": state.name(),
        "text": wording::status(engine, delivery).plain(engine.now()),
    });

    let time = match state {
        DeliveryState::Failing(failure) => ("since", Some(failure.since)),
        DeliveryState::Queued { since } | DeliveryState::Sending { since, .. } => {
            ("since", Some(*since))
        }
        DeliveryState::Waiting { until } => ("until", *until),
        DeliveryState::Muted(Mute::Silence(silence)) => ("until", Some(silence.ends_at)),
        DeliveryState::Muted(Mute::Hours(hours)) => ("until", hours.end()),
        _ => ("until", None),
    };
    for (name, at) in [time, ("notifiedAt", *notified_at)] {
        if let Some(at) = at {
            value[name] = rfc3339_seconds(at).into();
        }
    }

    if let Some(fallback) = &target.fallback {
        value["fallback"] = Value::from(&**fallback);
    }
    value
}
