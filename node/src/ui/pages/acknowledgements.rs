//! `/acknowledgements`, a tab of the silences: acknowledged alerts by owner, resolved ones first.

use std::cmp::Reverse;
use std::collections::HashSet;
use std::sync::Arc;

use askama::Template;
use http::Response;
use hyper::body::Incoming;
use tocsin_core::label::Fingerprint;
use tocsin_service::web::Body;

use super::acknowledge::act;
use super::silences::{self, SHOWN_MAX, Tab};
use crate::app::{App, HttpRequest};
use crate::engine::AcknowledgedAlert;
use crate::ui::parts::frame::{Frame, page as answer};
use crate::ui::parts::labels::{Chip, ShownAck, chips, shown_ack};
use crate::ui::parts::owners::{AlertOwner, owners};
use crate::ui::parts::params::AlertsParams;
use crate::ui::parts::when::When;
use crate::ui::parts::{link, timeline};

const PATH: &str = "acknowledgements";

#[derive(Template)]
#[template(path = "acknowledgements.html", whitespace = "minimize")]
struct AcknowledgementsPage {
    f: Frame,
    params: AlertsParams,
    tabs: Vec<Tab>,
    owners: Vec<AlertOwner>,
    rows: Vec<AckRow>,
    here: String,
    previous: String,
    next: String,
}

struct AckRow {
    fingerprint: Fingerprint,
    name: String,
    chips: Vec<Chip>,
    ack: ShownAck,
    is_permitted: bool,
    resolved: Option<When>,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>) -> Response<Body> {
    let f = Frame::new(app, request, "silences", "silences alerts");
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    let now = request.now;

    let all = app.engine.acknowledged();
    let mut found = Vec::from_iter(all.iter().filter(|one| params.passes_acknowledged(one)));
    found.sort_by_key(|one| {
        (
            Reverse(one.resolved_at),
            &one.silence.created_by,
            one.labels.get("alertname"),
            one.labels.get("instance"),
        )
    });
    let names = HashSet::<_>::from_iter(found.iter().map(|one| &*one.silence.created_by));

    let silences = silences::find(app, request, &params);
    let tab_link = |state| silences::link_to(&params, false, "", state, 0);
    let first = params.page * SHOWN_MAX;
    let has_next = found.len() > first + SHOWN_MAX;

    let page = AcknowledgementsPage {
        f,
        tabs: silences::tabs(&params, &silences, found.len(), None, now, tab_link),
        owners: owners(request.actor, &all, PATH, |name| names.contains(name)),
        rows: found.iter().skip(first).take(SHOWN_MAX).map(|one| row(one, request)).collect(),
        here: link_to(&params, params.page),
        previous: if params.page > 0 { link_to(&params, params.page - 1) } else { String::new() },
        next: if has_next { link_to(&params, params.page + 1) } else { String::new() },
        params,
    };
    answer(request, &page)
}

/// A button of the page.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    body: Incoming,
) -> Response<Body> {
    let params = AlertsParams::read(request.query, app.engine.matcher_mode());
    act(app, request, link_to(&params, params.page), body, |_| None).await
}

pub(super) fn link_to(params: &AlertsParams, page: usize) -> String {
    let filter = params.filter();
    let page = if page > 0 { page.to_string() } else { String::new() };

    let text = params.text();
    let pairs = [("filter", &text), ("filter", &filter), ("owner", &params.owner), ("page", &page)];
    let pairs = pairs.into_iter().map(|(name, value)| (name, value.as_str()));
    format!("{PATH}{}", link::query(pairs.filter(|(_, value)| !value.is_empty())))
}

fn row(one: &AcknowledgedAlert, request: &HttpRequest<'_>) -> AckRow {
    let now = request.now;
    AckRow {
        is_permitted: request.actor.responds_to(&one.labels),
        fingerprint: one.alert,
        name: timeline::name(&one.labels, one.alert),
        chips: chips(one.labels.iter().filter(|(name, _)| *name != "alertname")),
        ack: shown_ack(&one.silence, now),
        resolved: one.resolved_at.map(|at| When::distance(at, now)),
    }
}
