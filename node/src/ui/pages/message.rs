//! `/ack/MESSAGE`, to which the links in messages lead: who takes the alerts that the message was about? Fetching it changes nothing.

use std::sync::Arc;

use http::{Response, StatusCode};
use hyper::body::Incoming;
use tocsin_core::label::Fingerprint;
use tocsin_core::message_id::MessageId;
use tocsin_service::web::Body;

use super::acknowledge::{Asked, act, ask, one};
use crate::app::{App, HttpRequest};
use crate::engine::GroupQuery;
use crate::ui::parts::frame::{Frame, error, not_found};

/// The value of the button that takes all alerts of the message.
const ALL: &str = "all";

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>, id: &str) -> Response<Body> {
    let f = Frame::new(app, request, "alerts", "alerts silences log");
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let alerts = alerts(app, &message);
    if alerts.is_empty() {
        let text = "What this message was about has ended. Nobody has to take it any more.";
        return error(app, request, StatusCode::OK, "These alerts are over", text);
    }
    let asked = Asked { to: address(&message), take: ALL, seen: "", is_page: true };
    ask(app, request, f, asked, &alerts)
}

/// A button of the page.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: &str,
    body: Incoming,
) -> Response<Body> {
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let chosen = |value: &str, _| if value == ALL { alerts(app, &message) } else { one(value) };
    act(app, request, address(&message), body, chosen).await
}

fn address(message: &MessageId) -> String {
    format!("ack/{message}")
}

/// The alerts that a message was about and that still fire, in the order of notifications.
fn alerts(app: &App, message: &MessageId) -> Vec<Fingerprint> {
    let engine = &app.engine;
    // A reload may have put them into other groups since.
    let lives = engine.lives().of_group(message.group);
    let groups = engine.groups_unread(&GroupQuery::default());
    let group = groups.iter().filter(|group| group.sum() == message.group);
    let members = group.flat_map(|group| &group.alerts).filter(|one| !lives.contains_key(*one));
    let known: Vec<Fingerprint> = members.chain(lives.keys()).copied().collect();
    let acknowledgements = engine.acknowledgements();
    let mut found = Vec::new();
    engine.each_alert(&known, |view| {
        let alert = view.alert.fingerprint();
        let life = lives.get(&alert);
        let is_muted = view.inhibited_by.is_some()
            || !view.silenced_by.iter().all(|id| acknowledgements.contains_key(id));
        // What was muted then, and is still, was in no message.
        let is_known = !is_muted || life.is_some_and(|life| life.notified_at().is_some());
        if is_known && message.lists(view.alert.times().received_at, life) {
            found.push(alert);
        }
    });
    engine.in_order(&found, usize::MAX)
}
