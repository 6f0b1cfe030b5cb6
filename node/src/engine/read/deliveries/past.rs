//! Notifications that only an alert's timelines still show: the alert has left its group, or a
//! reload has moved it.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::history::DRY_RUN;
use tocsin_core::label::Fingerprint;
use tocsin_core::timeline::{EventKind, of_fallback};

use super::DeliveryReader;
use super::state::{Delivery, DeliveryState, Target};
use crate::engine::tables::timeline::AlertTimeline;

impl DeliveryReader<'_> {
    /// As [`DeliveryReader::of_alerts`], with what only the timelines show.
    pub(in crate::engine) fn with_past(&mut self, alerts: &[Fingerprint]) -> Vec<Vec<Delivery>> {
        let table = &self.shared.tables.timelines;
        let keys = table.keys_of(alerts);
        let mut found = self.of_alerts(alerts);

        for (alert, deliveries) in alerts.iter().zip(&mut found) {
            let mut timelines = Vec::from_iter(keys[alert].iter().filter_map(|key| table.get(key)));
            timelines.sort_by(|one, other| one.receiver.cmp(&other.receiver));
            self.add_past(*alert, &timelines, deliveries);
        }
        found
    }

    /// Adds the notifications since the alert last began to fire, unless `deliveries` has them.
    fn add_past(
        &self,
        alert: Fingerprint,
        timelines: &[AlertTimeline],
        deliveries: &mut Vec<Delivery>,
    ) {
        let since = self.episode_start(alert, timelines, !deliveries.is_empty());

        for timeline in timelines {
            // The ledger knows better, because it follows an integration through reloads.
            let mut targets = deliveries.iter().filter(|one| one.fires).map(|one| &one.target);
            if targets.any(|one| {
                one.receiver == timeline.receiver && *one.group_key == *timeline.group_key
            }) {
                continue;
            }

            let events = timeline.timeline.events().iter().rev();
            for event in events.filter(|event| Some(event.at) >= since) {
                if let EventKind::Notified { integration, resolved: false } = &event.kind
                    && !integration.contains(DRY_RUN)
                {
                    add(deliveries, alert, self.past_target(timeline, integration), event.at);
                }
            }
        }

        let has_ended = |one: &&AlertTimeline| {
            one.timeline.has_ended() && one.timeline.events().last().map(|last| last.at) >= since
        };
        if deliveries.is_empty() {
            deliveries.extend(timelines.iter().filter(has_ended).map(|one| Delivery {
                state: DeliveryState::Resolved(one.timeline.muted_by().cloned().map(Arc::new)),
                ..ended(alert, self.past_target(one, ""))
            }));
        }
    }

    /// When the alert last began to fire. A flap that no flush has seen does not count.
    fn episode_start(
        &self,
        alert: Fingerprint,
        timelines: &[AlertTimeline],
        is_in_group: bool,
    ) -> Option<Timestamp> {
        let last = |is_wanted: fn(&EventKind) -> bool| {
            let events = timelines.iter().flat_map(|one| one.timeline.events());
            events.filter(|event| is_wanted(&event.kind)).map(|event| event.at).max()
        };
        let fired_at = last(|kind| *kind == EventKind::Fired);
        let ended_at = last(|kind| matches!(kind, EventKind::Ended(_)));

        // The alert may have fired again since the last flush.
        let times = self.shared.tables.alerts.with(alert, |alert| alert.times());
        let received_at = times
            .filter(|one| one.received_at < one.ends_at && (is_in_group || one.ends_at > self.now))
            .map(|one| one.received_at);
        if fired_at <= ended_at && ended_at < received_at { received_at } else { fired_at }
    }

    fn past_target(&self, timeline: &AlertTimeline, integration: &str) -> Target {
        let mut integrations = self.active.integrations(&timeline.receiver).iter();
        let fallback = integrations.find(|one| one.is_fallback()).map(|one| one.receiver.clone());

        Target {
            group_key: Arc::from(&*timeline.group_key),
            receiver: timeline.receiver.clone(),
            integration: integration.to_owned(),
            fallback: of_fallback(integration).map(|_| fallback.unwrap_or_default()),
            ..Target::default()
        }
    }
}

fn add(deliveries: &mut Vec<Delivery>, alert: Fingerprint, target: Target, at: Timestamp) {
    let is_same = |one: &Delivery| {
        (&one.target.group_key, &one.target.receiver, &one.target.integration)
            == (&target.group_key, &target.receiver, &target.integration)
    };
    let index = deliveries.iter().position(is_same).unwrap_or_else(|| {
        deliveries.push(ended(alert, target));
        deliveries.len() - 1
    });

    let delivery = &mut deliveries[index];
    delivery.notified_at.get_or_insert(at);
    if matches!(delivery.state, DeliveryState::Resolved(_)) {
        delivery.state = DeliveryState::Delivered;
    }
}

fn ended(alert: Fingerprint, target: Target) -> Delivery {
    Delivery {
        alert,
        target: Arc::new(target),
        state: DeliveryState::Resolved(None),
        notified_at: None,
        due_since: None,
        due_at: None,
        fires: false,
    }
}
