//! Counts the alerts on their way to receivers, for the health report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::label::Fingerprint;
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::time;
use tocsin_service::health::{DeliveryCounts, Flow};

use super::deliveries::DeliveryReader;
use super::deliveries::state::{Delivery, DeliveryState, Target};
use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::state::mute::Mute;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::attempts::Failing;

/// A notification is late after this many peer timeouts, which is longer than a failover takes.
const LATE_AFTER_TIMEOUTS: u32 = 4;
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(crate) struct Backlog {
    pub(crate) flow: Flow,
    /// Without the failing receivers.
    pub(crate) counts: DeliveryCounts,
    /// Includes resolved alerts.
    pub(crate) stored_alerts: usize,
    pub(crate) undelivered: BTreeMap<IntegrationName, Undelivered>,
}

/// An integration of a receiver, or of that receiver's fallback.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct IntegrationName {
    pub(crate) receiver: String,
    pub(crate) is_fallback: bool,
    /// Such as `slack 2` or `fallback email`.
    pub(crate) integration: String,
}

/// The unmuted alerts that are owed to one integration.
#[derive(Default)]
pub(crate) struct Undelivered {
    pub(crate) alerts: Vec<Fingerprint>,
    /// Further alerts, of which only a repeat fails.
    repeats: Vec<Fingerprint>,
    /// The failure that keeps some of the alerts back, even if other groups are delivered.
    pub(crate) failing: Option<Arc<Failing>>,
    /// The late notification that has been due for longest.
    pub(crate) late: Option<Delivery>,
    /// The fallback that has been notified instead, and of which of all these alerts.
    pub(crate) fallback: Option<(Box<str>, Vec<Fingerprint>)>,
}

impl Undelivered {
    /// Keeps the failure that began first.
    fn add_failure(&mut self, target: &Target) {
        let failures = self.failing.take().into_iter().chain(target.failure.clone());

        self.failing = failures.min_by_key(|one| one.since);
    }
}

impl Shared {
    pub(in crate::engine) fn backlog(&self) -> Backlog {
        let active = self.active.load_full();
        let mut reader = DeliveryReader::new(self);
        let mut census = Census {
            shared: self,
            now: self.clock.now(),
            coverage: self.coverage(),
            waiting: HashSet::new(),
            due: HashSet::new(),
            out_of_hours: HashSet::new(),
            unmuted: Vec::new(),
            failing: HashSet::new(),
            at_fallbacks: active.fallbacks().map(|one| (&*one.receiver, HashSet::new())).collect(),
            backlog: Backlog::default(),
        };

        self.tables.alerts.scan(|alert| census.add_alert(&alert));
        for id in self.dispatch.read(|groups| Vec::from_iter(groups.iter().map(|group| group.id))) {
            census.add_group(&reader.of_group(id, None));
        }

        census.add_fallbacks(&active);
        census.finish()
    }
}

struct Census<'a> {
    shared: &'a Shared,
    now: Timestamp,
    coverage: IngestCoverage,
    /// These are sets, since an alert may be in several groups.
    waiting: HashSet<Fingerprint>,
    due: HashSet<Fingerprint>,
    /// A part of `due`.
    failing: HashSet<Fingerprint>,
    /// The alerts that a time interval mutes for some receiver.
    out_of_hours: HashSet<Fingerprint>,
    /// The alerts that are neither muted nor waiting for some receiver.
    unmuted: Vec<Fingerprint>,
    /// The alerts of which each fallback receiver has been notified, also by a route of its own.
    at_fallbacks: HashMap<&'a str, HashSet<Fingerprint>>,
    backlog: Backlog,
}

impl Census<'_> {
    fn add_alert(&mut self, alert: &AlertRef<'_>) {
        self.backlog.stored_alerts += 1;
        if self.fires(alert) {
            self.backlog.flow.firing += 1;
            self.backlog.counts.muted += usize::from(self.is_muted(alert));
        }
    }

    fn add_group(&mut self, deliveries: &[Delivery]) {
        for Delivery { alert, state, fires, .. } in deliveries {
            match state {
                DeliveryState::Muted(Mute::Hours(_)) if *fires => {
                    self.out_of_hours.insert(*alert);
                }
                DeliveryState::Muted(_) | DeliveryState::NoIntegration => {}
                DeliveryState::Lost if *fires => {
                    self.unmuted.push(*alert);
                    self.due.insert(*alert);
                    self.failing.insert(*alert);
                }
                DeliveryState::Waiting { .. } => _ = self.waiting.insert(*alert),
                _ => self.unmuted.push(*alert),
            }
        }

        for same in deliveries.chunk_by(|one, next| Arc::ptr_eq(&one.target, &next.target)) {
            self.add_notified(same);
            self.add_owed(same);
        }
    }

    /// `deliveries` are those of one integration.
    fn add_notified(&mut self, deliveries: &[Delivery]) {
        let target = &deliveries[0].target;
        let notified = deliveries.iter().filter(|one| one.notified_at.is_some());

        let recipient = target.fallback.as_deref().unwrap_or(&target.receiver);
        if let Some(alerts) = self.at_fallbacks.get_mut(recipient) {
            // An alert that is owed again has fired anew since its notification.
            let current = notified.clone().filter(|one| one.due_since.is_none());
            alerts.extend(current.map(|one| one.alert));
        }

        let mut failing =
            notified.filter(|one| matches!(one.state, DeliveryState::Failing(_))).peekable();
        if failing.peek().is_some() {
            let all = self.undelivered(target);
            all.add_failure(target);
            all.repeats.extend(failing.filter(|_| target.fallback.is_none()).map(|one| one.alert));
        }
    }

    fn add_owed(&mut self, deliveries: &[Delivery]) {
        let owed = deliveries.iter().filter(|one| one.due_since.is_some());
        let Some(oldest) = owed.clone().min_by_key(|one| one.due_since) else { return };
        let target = &oldest.target;
        let alerts = owed.map(|one| one.alert);

        self.due.extend(alerts.clone());
        if target.failure.is_some() {
            self.failing.extend(alerts.clone());
        }

        let late =
            oldest.due_since.is_some_and(|since| self.is_late(since)).then(|| oldest.clone());
        let all = self.undelivered(target);

        all.alerts.extend(alerts);
        all.add_failure(target);
        all.late = all.late.take().into_iter().chain(late).min_by_key(|one| one.due_since);
    }

    fn undelivered(&mut self, target: &Target) -> &mut Undelivered {
        let name = IntegrationName {
            receiver: target.receiver.to_string(),
            is_fallback: target.fallback.is_some(),
            integration: target.integration.clone(),
        };

        self.backlog.undelivered.entry(name).or_default()
    }

    fn add_fallbacks(&mut self, active: &ActiveConfig) {
        for (IntegrationName { receiver, .. }, owed) in &mut self.backlog.undelivered {
            let fallback = active.integrations(receiver).iter().find(|one| one.is_fallback());
            let Some(name) = fallback.map(|one| &one.receiver) else { continue };

            let notified = &self.at_fallbacks[&**name];
            let all = owed.alerts.iter().chain(&owed.repeats).copied();
            let taken = Vec::from_iter(all.filter(|alert| notified.contains(alert)));
            owed.fallback = (!taken.is_empty()).then(|| (name.clone(), taken));
        }
    }

    fn finish(mut self) -> Backlog {
        for alert in self.unmuted.iter().chain(&self.waiting) {
            self.out_of_hours.remove(alert);
        }

        let Backlog { flow, counts, .. } = &mut self.backlog;
        counts.due = self.due.len();
        counts.waiting = self.waiting.difference(&self.due).count();
        flow.pending = (counts.waiting + counts.due - self.failing.len()) as u64;
        flow.failing = self.failing.len() as u64;

        // The flow does not count time intervals as mutes.
        flow.muted = counts.muted as u64;
        counts.muted += self.out_of_hours.len();
        self.backlog
    }

    fn is_late(&self, due_since: Timestamp) -> bool {
        let peer_timeout = self.shared.options.cluster.peer_timeout.max(PEER_TIMEOUT_MIN);
        time::since(self.now, due_since) > peer_timeout.saturating_mul(LATE_AFTER_TIMEOUTS)
    }

    fn fires(&self, alert: &AlertRef<'_>) -> bool {
        !resolution::has_ended(&alert.times(), &self.coverage, self.now)
    }

    fn is_muted(&self, alert: &AlertRef<'_>) -> bool {
        let silences = &self.shared.tables.silences;
        alert.inhibited_by(self.now, &self.coverage).is_some()
            || !silences.silenced_by(alert.fingerprint(), alert, self.now).is_empty()
    }
}
