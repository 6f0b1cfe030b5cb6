//! How much there is of everything, for the metrics and the status page.

use std::sync::Arc;

use tocsin_core::group::Found;
use tocsin_core::label::Fingerprint;
use tocsin_core::resolution;

use crate::engine::state::Shared;
use crate::engine::state::limits::LimitStatus;

/// Alerts in groups by state.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct AlertStates {
    /// Neither silenced nor inhibited.
    pub active: u64,
    /// Silenced or inhibited.
    pub suppressed: u64,
    /// No flush has seen them yet.
    pub unprocessed: u64,
}

impl AlertStates {
    fn add(&mut self, found: Found) {
        match found {
            Found::Unprocessed => self.unprocessed += 1,
            Found::Active => self.active += 1,
            Found::Suppressed => self.suppressed += 1,
        }
    }
}

/// What there is at one moment.
#[derive(Debug, Clone, Default)]
pub struct Totals {
    /// Firing alerts in groups; `None` until the groups are made.
    pub alerts: Option<AlertStates>,
    /// The same for each group, by key, when `group-key-in-metrics` is on.
    pub alerts_by_group: Vec<(Arc<str>, AlertStates)>,
    /// How many groups there are.
    pub groups: u64,
    /// Groups that this node owns.
    pub owned_groups: u64,
    /// Alerts past their end that count as firing, since posts of their sources may have been missed.
    pub held_expiries: u64,
    /// Silences: active, pending, expired.
    pub silences: [u64; 3],
    /// Silences in the index of matchers.
    pub silences_indexed: u64,
    /// Entries of the notification log.
    pub log_entries: u64,
    /// Stored alerts, resolved ones included.
    pub stored_alerts: u64,
    /// The limits that are in effect.
    pub limits: Vec<LimitStatus>,
    /// Receivers that routes name.
    pub receivers: u64,
    /// Integrations of these receivers.
    pub integrations: u64,
    /// Rules of inhibition.
    pub inhibition_rules: u64,
}

impl Shared {
    pub(in crate::engine) fn totals(&self) -> Totals {
        let active = self.active.load_full();
        let (receivers, integrations) = active.counts();
        let silences = self.tables.silences.counts(self.clock.now(), self.silences_since());
        let made = *self.dispatch.has_started().borrow();
        Totals {
            silences: silences.map(|count| count as u64),
            silences_indexed: self.tables.silences.indexed() as u64,
            log_entries: self.tables.log.len() as u64,
            stored_alerts: self.tables.alerts.len() as u64,
            limits: self.limits(),
            receivers: receivers as u64,
            integrations: integrations as u64,
            inhibition_rules: active.config.inhibit.len() as u64,
            ..if made { self.totals_of_groups() } else { Totals::default() }
        }
    }

    /// Counts each firing alert once: as suppressed if one of its groups says so, else as active if one does.
    fn totals_of_groups(&self) -> Totals {
        let (mut keys, mut members) = (Vec::new(), Vec::new());
        // Only copied: flushes wait for this lock, at every scrape.
        self.dispatch.read(|groups| {
            for group in groups.iter() {
                members
                    .extend(group.own_marks().map(|(alert, mark)| (alert, mark.found, keys.len())));
                keys.push(Arc::clone(&group.key));
            }
        });
        members.sort_unstable();
        let groups = keys.len() as u64;
        let owned = keys.iter().filter(|key| self.cluster.rank(key.as_bytes()).is_owner());
        let owned_groups = owned.count() as u64;
        let listed = keys.into_iter().filter(|_| self.options.features.group_key_in_metrics);
        let mut alerts_by_group = Vec::from_iter(listed.map(|key| (key, AlertStates::default())));
        let (mut all, mut held_expiries) = (AlertStates::default(), 0);
        let mut firing = self.firing().into_iter().peekable();
        for same in members.chunk_by(|one, next| one.0 == next.0) {
            while firing.next_if(|(alert, _)| *alert < same[0].0).is_some() {}
            let Some((_, is_held)) = firing.next_if(|(alert, _)| *alert == same[0].0) else {
                continue;
            };
            held_expiries += u64::from(is_held);
            all.add(same[same.len() - 1].1);
            for (_, found, group) in same {
                if let Some((_, states)) = alerts_by_group.get_mut(*group) {
                    states.add(*found);
                }
            }
        }
        let alerts = Some(all);
        Totals { alerts, alerts_by_group, groups, owned_groups, held_expiries, ..Totals::default() }
    }

    /// All alerts that fire, sorted, each with whether it is past its end. Reading the table in its own order spares a miss of the
    /// processor's cache for each.
    fn firing(&self) -> Vec<(Fingerprint, bool)> {
        let (now, coverage) = (self.clock.now(), self.coverage());
        let mut firing = Vec::new();
        self.tables.alerts.scan(|alert| {
            let times = alert.times();
            if !resolution::has_ended(&times, &coverage, now) {
                firing.push((alert.fingerprint(), times.is_past_end(now)));
            }
        });
        firing.sort_unstable_by_key(|(alert, _)| *alert);
        firing
    }
}
