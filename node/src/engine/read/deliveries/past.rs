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
        let events = timelines.iter().flat_map(|one| one.timeline.events());
        let starts = events.filter(|event| event.kind == EventKind::Fired).map(|event| event.at);

        // No flush may have seen the present episode yet.
        let times = self.shared.tables.alerts.with(alert, |alert| alert.times());
        let firing = times.filter(|times| !times.is_past_end(self.now));
        let since = firing.map(|times| times.received_at).or_else(|| starts.max());

        for timeline in timelines {
            let events = timeline.timeline.events().iter().rev();
            for event in events.filter(|event| Some(event.at) >= since) {
                if let EventKind::Notified { integration, resolved: false } = &event.kind
                    && !integration.contains(DRY_RUN)
                {
                    add(deliveries, alert, self.past_target(timeline, integration), event.at);
                }
            }

            let has_receiver =
                deliveries.iter().any(|one| one.target.receiver == timeline.receiver);
            if firing.is_none() && !has_receiver {
                deliveries.push(ended(alert, self.past_target(timeline, "")));
            }
        }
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
    if matches!(delivery.state, DeliveryState::Resolved) {
        delivery.state = DeliveryState::Delivered;
    }
}

fn ended(alert: Fingerprint, target: Target) -> Delivery {
    Delivery {
        alert,
        target: Arc::new(target),
        state: DeliveryState::Resolved,
        notified_at: None,
        due_since: None,
        due_at: None,
        fires: false,
    }
}
