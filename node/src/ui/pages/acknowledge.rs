//! The buttons *I'm on it* and *Withdraw*, and the page that asks who it is. Who takes an alert makes a silence for it alone.

use std::sync::Arc;

use askama::Template;
use futures_util::{StreamExt as _, stream};
use http::Response;
use hyper::body::Incoming;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::silence::{ACKNOWLEDGEMENT_LENGTH, SilenceInput};
use tocsin_core::time;
use tocsin_service::web::Body;

use super::silences::{form as read_form, status_of};
use crate::app::{App, HttpRequest, Query};
use crate::engine::{AlertView, SilenceError};
use crate::ui::parts::frame::{Frame, error, page as answer, see_other};
use crate::ui::parts::group_state::upcoming;
use crate::ui::parts::labels::{self, AlertRow};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::survey::Survey;
use crate::ui::parts::when::When;

/// Silences that are written at the same time.
const WRITES_MAX: usize = 64;

/// Alerts that the page lists.
const ROWS_MAX: usize = 100;

/// Lists alerts with those who are on them, and asks who takes the others.
#[derive(Template)]
#[template(path = "acknowledge.html", whitespace = "minimize")]
struct AcknowledgePage<'a> {
    f: Frame,
    asked: Asked<'a>,
    /// Who asks; empty if that is not known.
    name: &'a str,
    rows: Vec<AlertRow>,
    /// How many alerts there are, with those that have no row.
    count: usize,
    /// How many of them nobody has taken.
    free: usize,
    /// How long it lasts.
    length: String,
    upcoming: Vec<(Box<str>, When)>,
}

/// What the form of the page sends.
pub(super) struct Asked<'a> {
    /// Where it goes, relative to the start page.
    pub(super) to: String,
    pub(super) take: &'a str,
    pub(super) seen: &'a str,
    /// Whether the page is at that address, and not the answer to a button of another one.
    pub(super) is_page: bool,
}

/// A button of the alerts page, whose parameters are in the address.
pub(crate) async fn on_list(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    let chosen = |value: &str, seen| match value.strip_prefix("group-") {
        Some(id) if !id.is_empty() => group(app, &params, id, seen),
        _ => one(value),
    };
    act(app, request, params.link(), body, chosen).await
}

/// A button of an alert's page.
pub(crate) async fn on_alert(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    fingerprint: &str,
    body: Incoming,
) -> Response<Body> {
    let Ok(fingerprint) = fingerprint.parse::<Fingerprint>() else {
        return crate::ui::parts::frame::not_found(app, request);
    };
    act(app, request, format!("alerts/{fingerprint}"), body, |value, _| one(value)).await
}

/// Does what the button says and leads back to the page. `chosen` answers the alerts that a value means on a page of that time.
pub(super) async fn act(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    to: String,
    body: Incoming,
    chosen: impl Fn(&str, Timestamp) -> Vec<Fingerprint>,
) -> Response<Body> {
    let text = match read_form(app, request, body).await {
        Ok(text) => text,
        Err(answer) => return answer,
    };
    let form = Query::parse(&text);
    let f = Frame::new(app, request, "alerts", "");
    let back = format!("{}{to}", f.root);
    let (take, seen) = (form.last("take"), form.last("seen"));
    let results = if take.is_empty() {
        withdraw(app, &chosen(form.last("withdraw"), request.now)).await
    } else {
        let alerts = chosen(take, seen.parse().unwrap_or(request.now));
        let name = known_name(app, request).unwrap_or(form.last("creator").trim());
        if name.is_empty() {
            return ask(app, request, f, Asked { to, take, seen, is_page: false }, &alerts);
        }
        let ends_at = time::add(request.now, ACKNOWLEDGEMENT_LENGTH);
        take_all(app, &alerts, name, form.last("comment").trim(), ends_at).await
    };
    let count = results.len();
    let mut mistakes = results.into_iter().filter_map(Result::err);
    let Some(first) = mistakes.next() else { return see_other(&back) };
    let title = match (mistakes.count() + 1, count) {
        (1, 1) => "This has failed".to_owned(),
        (failed, count) => format!("This has failed for {failed} of {count} alerts"),
    };
    error(app, request, status_of(&first), &title, &first.to_string())
}

/// The name of the visitor, if a proxy or the login vouches for it.
fn known_name<'a>(app: &App, request: &'a HttpRequest<'_>) -> Option<&'a str> {
    let login = || request.visitor().map(|visitor| visitor.name.as_str());
    request.vouched_creator(app).or_else(login)
}

/// The page that asks who takes these alerts.
pub(super) fn ask(
    app: &App,
    request: &HttpRequest<'_>,
    f: Frame,
    asked: Asked<'_>,
    alerts: &[Fingerprint],
) -> Response<Body> {
    let mut rows = Vec::new();
    app.engine.each_alert(&alerts[..alerts.len().min(ROWS_MAX)], |view| {
        rows.push(labels::row(&app.engine, view, "", request.now));
    });
    labels::name_inhibitors(&app.engine, rows.iter_mut());
    let mut free = 0;
    each_free(app, alerts, |_| free += 1);
    let name = known_name(app, request).unwrap_or_default();
    let (count, upcoming) = (alerts.len(), upcoming(app.engine.upcoming(alerts), request.now));
    let length = time::span(app.engine.options().silence_rules().allowed(ACKNOWLEDGEMENT_LENGTH));
    answer(request, &AcknowledgePage { f, asked, name, rows, count, free, length, upcoming })
}

/// The alert with this fingerprint.
pub(super) fn one(value: &str) -> Vec<Fingerprint> {
    value.parse().into_iter().collect()
}

/// The alerts of a group of the alerts page that fired when it was `seen`.
fn group(app: &App, params: &AlertsParams, id: &str, seen: Timestamp) -> Vec<Fingerprint> {
    let groups = Survey::take(app, &AlertsParams { of: id.to_owned(), ..params.clone() }).groups;
    let facts = groups.iter().flat_map(|group| &group.facts);
    facts.filter(|fact| fact.starts_at <= seen).map(|fact| fact.alert).collect()
}

/// Reads the alerts that nobody has taken.
fn each_free(app: &App, alerts: &[Fingerprint], mut visit: impl FnMut(&AlertView<'_>)) {
    let taken = app.engine.acknowledgements();
    app.engine.each_alert(alerts, |view| {
        if !view.silenced_by.iter().any(|id| taken.contains_key(id)) {
            visit(view);
        }
    });
}

/// Takes the alerts that nobody has taken.
async fn take_all(
    app: &App,
    alerts: &[Fingerprint],
    name: &str,
    why: &str,
    ends_at: Timestamp,
) -> Vec<Result<(), SilenceError>> {
    let mut inputs = Vec::with_capacity(alerts.len());
    each_free(app, alerts, |view| {
        let labels = Labels::new(view.alert.labels());
        inputs.push(SilenceInput::acknowledgement(&labels, name, why, ends_at));
    });
    let writes =
        inputs.into_iter().map(async |input| app.engine.set_silence(input).await.map(drop));
    stream::iter(writes).buffer_unordered(WRITES_MAX).collect().await
}

async fn withdraw(app: &App, alerts: &[Fingerprint]) -> Vec<Result<(), SilenceError>> {
    let taken = app.engine.acknowledgements();
    let mut ids = Vec::new();
    app.engine.each_alert(alerts, |view| {
        ids.extend(view.silenced_by.iter().filter(|id| taken.contains_key(*id)).cloned());
    });
    match app.engine.expire_silences(&ids).await {
        // Somebody else has ended them.
        Ok(_) | Err(SilenceError::NotFound) => Vec::new(),
        Err(error) => vec![Err(error)],
    }
}
