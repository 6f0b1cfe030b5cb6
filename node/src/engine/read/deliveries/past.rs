//! Notifications in groups that an alert has left, because it has ended or a reload has moved it.
//! The ledger answers while it has the alert's row, and the timeline afterwards.

use std::sync::Arc;

use hashbrown::HashMap;
use jiff::Timestamp;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::ledger::Ledger;
use tocsin_core::resolution;
use tocsin_core::timeline::{EventKind, Outcome, Recipient};

use super::DeliveryReader;
use super::state::{Delivery, DeliveryState, Target};
use crate::engine::state::ledgers;
use crate::engine::tables::timeline::AlertTimeline;

/// The key and the receiver of a group.
type GroupName = (String, Box<str>);

/// What is stored about one alert.
struct PastAlert {
    fingerprint: Fingerprint,
    labels: Labels,
    timelines: Vec<AlertTimeline>,
    /// When the alert last began to fire.
    since: Timestamp,
    has_ended: bool,
}

impl DeliveryReader<'_> {
    /// As [`DeliveryReader::of_alerts`], with the groups that the alerts have left.
    pub(in crate::engine) fn with_past(&mut self, alerts: &[Fingerprint]) -> Vec<Vec<Delivery>> {
        let table = &self.shared.tables.timelines;
        let keys = table.keys_of(alerts);
        let mut found = self.of_alerts(alerts);
        // Reading a ledger costs as much as its group is large.
        let mut ledgers = HashMap::new();

        for (alert, deliveries) in alerts.iter().zip(&mut found) {
            let mut timelines = Vec::from_iter(keys[alert].iter().filter_map(|key| table.get(key)));
            timelines.sort_by(|one, other| {
                (&one.receiver, &one.group_key).cmp(&(&other.receiver, &other.group_key))
            });
            let Some(alert) = self.past_alert(*alert, timelines) else { continue };

            self.add_from_ledgers(&alert, &mut ledgers, deliveries);
            self.add_from_timelines(&alert, deliveries);
            if alert.has_ended {
                self.explain_end(&alert, deliveries);
            }
        }
        found
    }

    /// `None` if the alert has neither a record nor a timeline.
    fn past_alert(&self, alert: Fingerprint, timelines: Vec<AlertTimeline>) -> Option<PastAlert> {
        let events = timelines.iter().flat_map(|one| one.timeline.events());
        let starts = events.filter(|event| event.kind == EventKind::Fired);
        let last_start = starts.map(|event| event.at).max();

        let stored = self.shared.tables.alerts.with(alert, |stored| {
            let times = stored.times();
            let has_ended = resolution::has_ended(&times, &self.coverage, self.now);

            // A resolution that a script posts again, without a start, begins no episode.
            let since = last_start.filter(|_| times.starts_at >= times.ends_at);
            (stored.labels().collect(), since.unwrap_or(times.episode_start()), has_ended)
        });

        let (labels, since, has_ended) =
            stored.or_else(|| Some((timelines.first()?.labels.clone(), last_start?, true)))?;
        Some(PastAlert { fingerprint: alert, labels, timelines, since, has_ended })
    }

    fn add_from_ledgers(
        &self,
        alert: &PastAlert,
        ledgers: &mut HashMap<GroupName, Vec<Ledger>>,
        deliveries: &mut Vec<Delivery>,
    ) {
        if self.shared.options.notify_dry_run {
            return;
        }

        let hash = alert.labels.hash_xx();
        for (key, receiver) in self.groups_of(alert) {
            if deliveries.iter().any(|one| one.target.is_of(&key, &receiver)) {
                continue;
            }

            let read = || ledgers::of_group(&self.shared.tables, &self.active, &key, &receiver);
            let ledgers = ledgers.entry((key.clone(), receiver.clone())).or_insert_with(read);
            for (integration, ledger) in self.active.integrations(&receiver).iter().zip(ledgers) {
                let Some(at) = ledger.notified_at(hash, alert.since) else { continue };

                let target = self.past_target(&key, &receiver, Some(&integration.recipient()));
                delivery_to(deliveries, alert.fingerprint, target).set_notified(at);
            }
        }
    }

    /// The groups of the alert's timelines. Without a timeline, those of its routes.
    fn groups_of(&self, alert: &PastAlert) -> Vec<GroupName> {
        if !alert.timelines.is_empty() {
            let name = |one: &AlertTimeline| (one.group_key.clone(), one.receiver.clone());
            return alert.timelines.iter().map(name).collect();
        }

        let routes = self.active.routes().routes_of(&alert.labels);
        routes.map(|route| (route.group_key_of(&alert.labels), route.receiver.clone())).collect()
    }

    fn add_from_timelines(&self, alert: &PastAlert, deliveries: &mut Vec<Delivery>) {
        for AlertTimeline { group_key, receiver, timeline, .. } in &alert.timelines {
            // The ledger knows better, because it follows an integration through reloads.
            if deliveries.iter().any(|one| one.fires && one.target.is_of(group_key, receiver)) {
                continue;
            }

            for (message, at) in timeline.confirmations(alert.since) {
                if message.outcome == Outcome::DryRun {
                    continue;
                }

                let target = self.past_target(group_key, receiver, Some(&message.recipient));
                let delivery = delivery_to(deliveries, alert.fingerprint, target);
                if message.notified().is_some() {
                    delivery.set_notified(at);
                } else if matches!(delivery.state, DeliveryState::Resolved(_)) {
                    delivery.state = DeliveryState::Lost;
                }
            }
        }
    }

    /// Says why nobody was notified of an ended alert, or that this is not known.
    fn explain_end(&self, alert: &PastAlert, deliveries: &mut Vec<Delivery>) {
        let is_telling = |one: &Delivery| {
            one.notified_at.is_some()
                || matches!(one.state, DeliveryState::Lost | DeliveryState::DryRun)
                || self.is_member(one)
        };
        if deliveries.iter().any(is_telling) {
            return;
        }

        // A timeline without the end may also lack the messages.
        let mut ended_timelines =
            alert.timelines.iter().filter(|one| one.timeline.has_ended()).peekable();
        if ended_timelines.peek().is_none() {
            *deliveries = Vec::from_iter(self.groups_of(alert).iter().map(|(key, receiver)| {
                let delivery = ended(alert.fingerprint, self.past_target(key, receiver, None));
                Delivery { state: DeliveryState::Unknown, ..delivery }
            }));
        } else if deliveries.is_empty() {
            deliveries.extend(ended_timelines.map(|one| Delivery {
                state: DeliveryState::Resolved(one.timeline.muted_by().cloned().map(Arc::new)),
                ..ended(alert.fingerprint, self.past_target(&one.group_key, &one.receiver, None))
            }));
        }
    }

    /// Whether the alert is still in the delivery's group, whose ledgers then have all its rows.
    fn is_member(&self, delivery: &Delivery) -> bool {
        self.shared.dispatch.read(|groups| {
            let group = delivery.target.group.and_then(|id| groups.get(id));
            group.is_some_and(|group| group.holds(delivery.alert))
        })
    }

    fn past_target(&self, group_key: &str, receiver: &str, to: Option<&Recipient>) -> Target {
        let configured = || {
            let mut integrations = self.active.integrations(receiver).iter();
            integrations.find(|one| one.is_fallback()).map(|one| one.receiver.clone())
        };
        let named = |stored: Box<str>| match stored.is_empty() {
            true => configured().unwrap_or_default(),
            false => stored,
        };

        Target {
            group_key: group_key.into(),
            receiver: receiver.into(),
            integration: to.map_or_default(Recipient::to_string),
            fallback: to.and_then(|to| to.fallback.clone()).map(named),
            ..Target::default()
        }
    }
}

impl Target {
    fn is_of(&self, group_key: &str, receiver: &str) -> bool {
        *self.group_key == *group_key && *self.receiver == *receiver
    }
}

impl Delivery {
    fn set_notified(&mut self, at: Timestamp) {
        self.notified_at.get_or_insert(at);

        if matches!(self.state, DeliveryState::Resolved(_)) {
            self.state = DeliveryState::Delivered;
        }
    }
}

/// Finds or adds the delivery to a target.
fn delivery_to(
    deliveries: &mut Vec<Delivery>,
    alert: Fingerprint,
    target: Target,
) -> &mut Delivery {
    let is_same = |one: &Delivery| {
        one.target.is_of(&target.group_key, &target.receiver)
            && one.target.integration == target.integration
    };

    let index = deliveries.iter().position(is_same).unwrap_or_else(|| {
        deliveries.push(ended(alert, target));
        deliveries.len() - 1
    });
    &mut deliveries[index]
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
