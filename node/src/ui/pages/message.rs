//! `/ack/MESSAGE`, to which messages link: acknowledges their alerts. A GET changes nothing.

use std::sync::Arc;

use http::Response;
use hyper::body::Incoming;
use tocsin_core::message_id::MessageId;
use tocsin_core::outages::Period;
use tocsin_service::web::Body;

use super::acknowledge::{
    ALL, AckAction, AckButton, AcknowledgePage, act, is_any_permitted, without_heartbeats,
};
use crate::app::{App, HttpRequest};
use crate::engine::AlertQuery;
use crate::ui::parts::cover::link_for;
use crate::ui::parts::frame::{Frame, not_found, page as answer};
use crate::ui::parts::message::{alerts, outages, resolved};
use crate::ui::parts::outages::{Folding, ListOptions, OutageList};
use crate::ui::parts::shown::ShownVersions;

/// The value of the button for [`MessageAlerts::joined`].
const JOINED: &str = "joined";

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>, id: &str) -> Response<Body> {
    let f = Frame::new(app, request, "alerts", "alerts silences log");
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let alerts = alerts(app, &message);

    // A message of nothing but heartbeats names them, as their own rows do.
    let others = without_heartbeats(app, alerts.listed.clone());
    let (value, offered) = match others.is_empty() {
        true => {
            let named = Vec::from_iter(alerts.listed.iter().map(ToString::to_string));
            (named.join(","), &alerts.listed)
        }
        false => (ALL.to_owned(), &others),
    };
    let joined = without_heartbeats(app, alerts.joined);

    let button = AckButton {
        to: address(&message),
        action: AckAction::Acknowledge,
        value,
        seen: request.now,
        asked: None,
        shown: ShownVersions::default(),
    };
    let mut page = AcknowledgePage::new(app, request, f, button, offered);
    page.leaves_heartbeats = offered.len() < alerts.listed.len();
    page.joined = Some(joined.len());
    page.may_acknowledge_joined = is_any_permitted(app, request, &joined);

    let rights = &request.actor.rights;
    if alerts.listed.is_empty() {
        let found = outages(app, &message);
        let ended = resolved(app, &message, &found);
        page.silence = link_for(app, rights, &message, &ended);
        app.engine.each_alert(&ended, |_| page.fires_again += 1);

        let options = ListOptions {
            period: Period { from: message.at, to: message.at },
            now: request.now,
            page: 0,
            folding: Folding::Off,
            filters: Vec::new(),
        };
        page.list = OutageList::new(&app.engine, &found, &options);
    } else {
        page.silence = link_for(app, rights, &message, &alerts.listed);
    }
    answer(request, &page)
}

/// A button of the page.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: &str,
    body: Incoming,
) -> Response<Body> {
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let chosen = |button: &AckButton| {
        let joined = || alerts(app, &message).joined;
        let chosen = match &*button.value {
            ALL => alerts(app, &message).listed,
            JOINED => app.engine.listed_at(&joined(), &AlertQuery::default(), button.seen),
            _ => return None,
        };
        Some(without_heartbeats(app, chosen))
    };
    act(app, request, address(&message), body, chosen).await
}

fn address(message: &MessageId) -> String {
    format!("ack/{message}")
}
