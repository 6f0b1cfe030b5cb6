//! Finds the alerts that a message was about.

use std::collections::{HashMap, HashSet};

use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::message_id::{MessageId, group_sum};
use tocsin_core::outages::Outage;
use tocsin_core::timeline::Timeline;

use crate::app::App;
use crate::engine::{FoundOutages, GroupQuery};

/// The firing alerts of a message's group.
#[derive(Default)]
pub(crate) struct MessageAlerts {
    pub(crate) listed: Vec<Fingerprint>,
    /// Alerts that came later, unless they are muted or acknowledged.
    pub(crate) joined: Vec<Fingerprint>,
}

pub(crate) fn alerts(app: &App, message: &MessageId) -> MessageAlerts {
    let engine = &app.engine;
    // A reload may have put them into other groups since.
    let timelines = engine.timelines().of_group(message.group);
    let groups = engine.group_members(&GroupQuery::default());
    let group = groups.iter().filter(|group| group.sum() == message.group);
    let members: HashSet<_> = group.flat_map(|group| &group.alerts).collect();
    let former = timelines.keys().filter(|alert| !members.contains(alert));
    let known = Vec::from_iter(members.iter().copied().chain(former).copied());
    let acknowledgements = engine.acknowledgements();

    let unrecorded = known.iter().filter(|alert| !timelines.contains_key(*alert));
    let mut notified = notified_by_ledgers(app, message, &Vec::from_iter(unrecorded.copied()));
    notified.extend(timelines.iter().filter_map(|(alert, one)| Some((*alert, known_since(one)?))));

    let mut found = MessageAlerts::default();
    engine.each_alert(&known, |view| {
        let alert = view.alert.fingerprint();
        let notified_at = notified.get(&alert).copied();
        let is_muted = view.inhibited_by.is_some()
            || !view.silenced_by.iter().all(|id| acknowledgements.contains_key(id));
        // What was muted then, and is still, was in no message.
        let is_known = !is_muted || notified_at.is_some();
        if is_known && message.lists(view.alert.times().received_at, notified_at) {
            found.listed.push(alert);
        } else if !view.is_suppressed() && members.contains(&alert) {
            found.joined.push(alert);
        }
    });
    found
}

/// When the alert was first notified since the last message that listed it as resolved.
fn known_since(timeline: &Timeline) -> Option<Timestamp> {
    let firing = timeline.notifications().rev().take_while(|(_, message)| !message.resolved);

    firing.filter(|(_, message)| message.notified().is_some()).map(|(at, _)| at).min()
}

/// When these alerts were notified in the message's group. A full history has no timeline for them.
fn notified_by_ledgers(
    app: &App,
    message: &MessageId,
    alerts: &[Fingerprint],
) -> HashMap<Fingerprint, Timestamp> {
    let deliveries = app.engine.current_deliveries(alerts).flatten();
    let of_group = deliveries
        .filter(|one| group_sum(&one.target.group_key, &one.target.receiver) == message.group);

    of_group.filter_map(|one| Some((one.alert, one.notified_at?))).collect()
}

/// The firing alerts of a message, or else its resolved alerts.
pub(crate) fn to_silence(app: &App, message: &MessageId) -> Vec<Fingerprint> {
    let listed = alerts(app, message).listed;
    if listed.is_empty() { resolved(app, message, &outages(app, message)) } else { listed }
}

/// What has become of a message's alerts.
pub(crate) fn outages(app: &App, message: &MessageId) -> FoundOutages {
    let mut found = app.engine.outages_of(message);
    if found.outages.iter().any(Outage::is_notified) {
        found.outages.retain(Outage::is_notified);
    }
    found
}

/// The alerts of a message's outages. If the episode is no longer known, the group's alerts that
/// had fired by then.
pub(crate) fn resolved(app: &App, message: &MessageId, found: &FoundOutages) -> Vec<Fingerprint> {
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
