//! The deliveries that an alert would have if it began to fire now.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_core::label::Labels;
use tocsin_core::mute::out_of_hours;
use tocsin_core::notification::Status;
use tocsin_core::route::{RouteIndex, RouteRef};
use tocsin_core::silence::{Silence, State};
use tocsin_core::time;

use super::member::Member;
use super::state::{Delivery, DeliveryState, Target};
use super::{DeliveryReader, Standing};
use crate::engine::state::mute::Mute;

impl DeliveryReader<'_> {
    /// For each route that these labels take, a delivery for each integration.
    pub(in crate::engine) fn predict(
        &mut self,
        labels: &Labels,
    ) -> Vec<(RouteIndex, Vec<Delivery>)> {
        let routes = Arc::clone(self.active.routes());
        let mut silences = self.shared.tables.silences.all(self.now);
        silences.retain(|silence| silence.matches(labels));

        let matching = routes.matching(labels).into_iter();
        let matching = matching.filter_map(|index| RouteRef::new(&routes, index));
        matching.map(|route| (route.index, self.on_route(&route, labels, &silences))).collect()
    }

    fn on_route(
        &mut self,
        route: &RouteRef,
        labels: &Labels,
        silences: &[Arc<Silence>],
    ) -> Vec<Delivery> {
        let active_at = |at| {
            let active = silences.iter().filter(|silence| silence.state(at) == State::Active);
            Vec::from_iter(active.cloned())
        };
        let inhibitor = self.shared.tables.alerts.inhibitor_of(labels, self.now, &self.coverage);
        let mute = Mute::choose(inhibitor, self.closed_hours(route).as_ref(), &active_at(self.now));

        let is_unmuted = |at: &Timestamp| {
            out_of_hours(route, &self.active.config.intervals, *at).is_none()
                && active_at(*at).is_empty()
        };
        let member = Member {
            alert: labels.fingerprint(),
            hash: tocsin_core::label::hash_xx(labels),
            status: Status::Firing,
            since: self.now,
            mute,
            unacknowledged_at: None,
            due_at: Some(self.first_due(route, labels)).filter(is_unmuted),
        };

        let targets = self.targets(route).into_iter().map(Arc::new);
        let standings = targets.map(|target| Standing { target, ..Standing::default() });
        let deliveries = standings.filter_map(|standing| standing.delivery(&member));
        deliveries.map(|delivery| self.with_outcome(delivery)).collect()
    }

    /// An alert that joins a notified group waits for that group's next flush.
    fn first_due(&self, route: &RouteRef, labels: &Labels) -> Timestamp {
        let next_flush = self.shared.dispatch.read(|groups| {
            let is_current = Arc::ptr_eq(groups.routes(), &route.routes) && !route.is_escalation();
            groups.find(route.index, labels).filter(|group| is_current && !group.is_quiet())?.due()
        });

        next_flush.map_or(time::add(self.now, route.group_wait), |at| at.max(self.now))
    }

    fn targets(&self, route: &RouteRef) -> Vec<Target> {
        let common = || Target {
            receiver: route.receiver.clone(),
            is_escalation: route.is_escalation(),
            ..Target::default()
        };

        let own = self.active.own_integrations(&route.receiver).iter().map(|integration| {
            let latest = self.shared.tables.attempts.latest_of(&integration.addressee);
            let failure = latest.and_then(|latest| latest.into_failure());
            let failure = failure.filter(|one| one.counts(integration.endpoint, false, self.now));

            let integration = integration.addressee.name();
            Target { integration, failure: failure.map(Arc::new), ..common() }
        });
        let own = Vec::from_iter(own);
        if own.is_empty() { vec![common()] } else { own }
    }

    /// What would become of the message that a delivery waits for, if that is known.
    fn with_outcome(&self, delivery: Delivery) -> Delivery {
        let state = match (delivery.state, &delivery.target.failure) {
            (DeliveryState::Waiting { .. }, _) if self.shared.options.notify_dry_run => {
                DeliveryState::DryRun
            }
            (DeliveryState::Waiting { .. }, Some(failure)) => {
                DeliveryState::Failing(Arc::clone(failure))
            }
            (state, _) => state,
        };

        Delivery { state, ..delivery }
    }
}
