//! `/ack/MESSAGE`, to which messages link: acknowledges their alerts. A GET changes nothing.

use std::collections::HashSet;
use std::sync::Arc;

use http::Response;
use hyper::body::Incoming;
use tocsin_core::label::Fingerprint;
use tocsin_core::message_id::MessageId;
use tocsin_core::outages::Period;
use tocsin_service::web::Body;

use super::acknowledge::{ALL, AckAction, AckButton, AcknowledgePage, act, is_any_permitted};
use crate::app::{App, HttpRequest};
use crate::engine::{AlertQuery, FoundOutages, GroupQuery};
use crate::ui::parts::frame::{Frame, not_found, page as answer};
use crate::ui::parts::outages::{Folding, ListOptions, OutageList};

/// The value of the button for [`MessageAlerts::joined`].
const JOINED: &str = "joined";

/// The firing alerts of a message's group.
#[derive(Default)]
struct MessageAlerts {
    listed: Vec<Fingerprint>,
    /// Alerts that came later, unless they are muted or acknowledged.
    joined: Vec<Fingerprint>,
}

pub(crate) fn page(app: &Arc<App>, request: &HttpRequest<'_>, id: &str) -> Response<Body> {
    let f = Frame::new(app, request, "alerts", "alerts silences log");
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let alerts = alerts(app, &message);

    let button = AckButton {
        to: address(&message),
        action: AckAction::Acknowledge,
        value: ALL.to_owned(),
        seen: request.now,
    };
    let mut page = AcknowledgePage::new(app, request, f, button, &alerts.listed);
    page.joined = Some(alerts.joined.len());
    page.may_acknowledge_joined = is_any_permitted(app, request, &alerts.joined);

    if alerts.listed.is_empty() {
        let found = outages(app, &message);
        page.offer_silence(app, request, &resolved(app, &message, &found));

        let options = ListOptions {
            period: Period { from: message.at, to: message.at },
            now: request.now,
            page: 0,
            folding: Folding::Off,
            filters: Vec::new(),
        };
        page.list = OutageList::new(&app.engine, &found, &options);
    } else {
        page.offer_silence(app, request, &alerts.listed);
    }
    answer(request, &page)
}

/// What has become of a message's alerts.
fn outages(app: &App, message: &MessageId) -> FoundOutages {
    let mut found = app.engine.outages_of(message);
    if found.outages.iter().any(|outage| !outage.notified.is_empty()) {
        found.outages.retain(|outage| !outage.notified.is_empty());
    }
    found
}

/// The alerts of a message's outages. If the episode is no longer known, the group's alerts that
/// had fired by then.
fn resolved(app: &App, message: &MessageId, found: &FoundOutages) -> Vec<Fingerprint> {
    let mut alerts = Vec::from_iter(found.outages.iter().flat_map(|one| &one.alerts).copied());
    if alerts.is_empty() {
        let mut timelines = app.engine.timelines().of_group(message.group);
        timelines.retain(|_, one| one.events().first().is_some_and(|first| first.at <= message.at));
        alerts.extend(timelines.into_keys());
    }

    alerts.sort_unstable();
    alerts.dedup();
    alerts
}

/// A button of the page.
pub(crate) async fn post(
    app: &Arc<App>,
    request: &HttpRequest<'_>,
    id: &str,
    body: Incoming,
) -> Response<Body> {
    let Ok(message) = id.parse::<MessageId>() else { return not_found(app, request) };
    let chosen = |value: &str, seen| match value {
        ALL => Some(alerts(app, &message).listed),
        JOINED => {
            Some(app.engine.listed_at(&alerts(app, &message).joined, &AlertQuery::default(), seen))
        }
        _ => None,
    };
    act(app, request, address(&message), body, chosen).await
}

fn address(message: &MessageId) -> String {
    format!("ack/{message}")
}

fn alerts(app: &App, message: &MessageId) -> MessageAlerts {
    let engine = &app.engine;
    // A reload may have put them into other groups since.
    let timelines = engine.timelines().of_group(message.group);
    let groups = engine.group_members(&GroupQuery::default());
    let group = groups.iter().filter(|group| group.sum() == message.group);
    let members: HashSet<_> = group.flat_map(|group| &group.alerts).collect();
    let former = timelines.keys().filter(|alert| !members.contains(alert));
    let known = Vec::from_iter(members.iter().copied().chain(former).copied());
    let acknowledgements = engine.acknowledgements();

    let mut found = MessageAlerts::default();
    engine.each_alert(&known, |view| {
        let alert = view.alert.fingerprint();
        let timeline = timelines.get(&alert);
        let is_muted = view.inhibited_by.is_some()
            || !view.silenced_by.iter().all(|id| acknowledgements.contains_key(id));
        // What was muted then, and is still, was in no message.
        let is_known =
            !is_muted || timeline.is_some_and(|timeline| timeline.notified_at().is_some());
        if is_known && message.lists(view.alert.times().received_at, timeline) {
            found.listed.push(alert);
        } else if !view.is_suppressed() && members.contains(&alert) {
            found.joined.push(alert);
        }
    });
    found
}
