//! Whether anybody has been notified of an alert: the one source for pages, amtool and doctor.
//!
//! Everything here reads replicated state, so all nodes give the same answer. `member` reads what
//! holds for an alert in its group, and [`Standing::state`] adds what the ledger knows.

mod member;
mod past;
mod prediction;
pub(in crate::engine) mod state;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::group::GroupId;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::Ledger;
use tocsin_core::nflog::Reason;
use tocsin_core::notification::Status;
use tocsin_core::resolution::IngestCoverage;
use tocsin_core::route::{RouteIndex, RouteRef};

use super::query::GroupView;
use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;
use crate::engine::state::ledgers::LedgerView;
use crate::engine::state::mute::ClosedHours;
use member::{GroupFacts, Member};
use state::{Delivery, DeliveryState, Target};

/// Alerts whose groups are found under one lock of the groups, for which flushes wait.
const FOUND_TOGETHER: usize = 1024;

impl Shared {
    /// As [`DeliveryReader::of_alerts`], but reads only some alerts at a time: the deliveries of a
    /// storm take as much memory as its alerts.
    pub(in crate::engine) fn current_deliveries(
        &self,
        alerts: &[Fingerprint],
    ) -> impl Iterator<Item = Vec<Delivery>> {
        let mut reader = DeliveryReader::new(self);

        alerts
            .chunks(self.options.memory.deliveries_together())
            .flat_map(move |some| reader.of_alerts(some))
    }
}

/// Reads deliveries at one moment.
pub(in crate::engine) struct DeliveryReader<'a> {
    shared: &'a Shared,
    active: Arc<ActiveConfig>,
    now: Timestamp,
    coverage: IngestCoverage,
    hours: HashMap<RouteIndex, Option<Arc<ClosedHours>>>,
}

impl<'a> DeliveryReader<'a> {
    pub(in crate::engine) fn new(shared: &'a Shared) -> Self {
        Self {
            shared,
            active: shared.active.load_full(),
            now: shared.clock.now(),
            coverage: shared.coverage(),
            hours: HashMap::new(),
        }
    }

    /// The deliveries of each of these alerts, in the order of the routes.
    fn of_alerts(&mut self, alerts: &[Fingerprint]) -> Vec<Vec<Delivery>> {
        let mut members = BTreeMap::<_, Vec<_>>::new();
        for chunk in alerts.chunks(FOUND_TOGETHER) {
            self.shared.dispatch.read(|groups| {
                self.shared.tables.alerts.each(chunk, |alert| {
                    let routes = groups.routes().matching(&alert).into_iter();
                    for group in routes.filter_map(|index| groups.find(index, &alert)) {
                        members
                            .entry((group.route, group.id))
                            .or_default()
                            .push(alert.fingerprint());
                    }
                });
            });
        }

        // Reading a ledger costs as much as its group is large, so each group is read once.
        let mut found = HashMap::<_, Vec<_>>::new();
        for ((_, group), members) in members {
            for delivery in self.of_group(group, Some(members)) {
                found.entry(delivery.alert).or_default().push(delivery);
            }
        }
        alerts.iter().map(|alert| found.remove(alert).unwrap_or_default()).collect()
    }

    /// The deliveries of some or all alerts of a group, by integration. A fallback has deliveries
    /// only for the alerts that it has been given.
    pub(in crate::engine) fn of_group(
        &mut self,
        id: GroupId,
        alerts: Option<Vec<Fingerprint>>,
    ) -> Vec<Delivery> {
        let Some((group, alerts)) = GroupFacts::read(self.shared, id, alerts) else {
            return Vec::new();
        };
        let hours = self.closed_hours(&group.route);
        let active = Arc::clone(&self.active);
        let integrations = active.integrations(&group.route.receiver);
        let read = |one| LedgerView::read(&self.shared.tables, &active, &group.key, one);
        let views = Vec::from_iter(integrations.iter().map(read));
        let known = Vec::from_iter(views.iter().map(|view| view.ledger.known().collect()));

        let is_news = |member: &Member| {
            let lacks = |(view, known): (&LedgerView, &HashSet<_>)| {
                !known.contains(&member.hash) || member.is_notified_again(&view.ledger)
            };
            let mut all = integrations.iter().zip(views.iter().zip(&known));
            integrations.is_empty() || all.any(|(one, state)| !one.is_fallback() && lacks(state))
        };
        let members = self.members(&group, &alerts, hours.as_ref(), is_news);

        let parts = integrations.iter().zip(views).zip(known);
        let mut standings = Vec::from_iter(parts.map(|((integration, view), known)| {
            self.standing(&group, &members, integration, view, known)
        }));
        if standings.is_empty() {
            standings.push(Standing { target: Arc::new(group.target()), ..Standing::default() });
        }

        let mut deliveries = Vec::with_capacity(members.len());
        for standing in &standings {
            deliveries.extend(members.iter().filter_map(|member| standing.delivery(member)));
        }
        deliveries
    }

    /// Whether the group has a failing or lost delivery. Its deliveries are built only if a ledger
    /// leaves that possible, so a storm of healthy groups costs little.
    pub(in crate::engine) fn is_failing(&mut self, group: &GroupView) -> bool {
        let tables = &self.shared.tables;
        let may_fail = |integration: &ActiveIntegration| {
            let LedgerView { ledger, key, .. } =
                LedgerView::read(tables, &self.active, &group.key, integration);
            let is_waiting =
                ledger.attempt.is_some() || ledger.needed().any(|one| ledger.owes(one));
            let has_failure = || {
                let latest = tables.attempts.latest_of(&integration.addressee);
                tables.attempts.failing(&key).or_else(|| latest?.into_failure()).is_some()
            };

            (is_waiting && has_failure()) || ledger.sent.as_ref().is_some_and(|sent| sent.is_lost)
        };
        let has_failed = |delivery: &Delivery| {
            delivery.is_current()
                && matches!(delivery.state, DeliveryState::Failing(_) | DeliveryState::Lost)
        };

        self.active.integrations(&group.route.receiver).iter().any(may_fail)
            && self.of_group(group.id, None).iter().any(has_failed)
    }

    fn closed_hours(&mut self, route: &RouteRef) -> Option<Arc<ClosedHours>> {
        let read = || ClosedHours::of(route.routes.get(route.index)?, &self.active, self.now);

        self.hours.entry(route.index).or_insert_with(read).clone()
    }

    fn standing(
        &self,
        group: &GroupFacts,
        members: &[Member],
        integration: &ActiveIntegration,
        LedgerView { ledger, key, .. }: LedgerView,
        known: HashSet<AlertHash>,
    ) -> Standing {
        let Shared { tables, cluster, options, .. } = self.shared;
        let addressee = &integration.addressee;

        // Without an unconfirmed attempt, the group's last request has succeeded.
        let own_failure = ledger.attempt.as_ref().and_then(|_| tables.attempts.failing(&key));
        let has_own_failure = own_failure.is_some();

        let is_due = |member: &&Member| {
            let is_updated = is_updated(&ledger, member, integration.is_fallback());
            member.mute.is_none() && (ledger.owes(member.hash) || is_updated)
        };
        let is_owed = own_failure.as_ref().is_some_and(|failure| {
            members.iter().filter(is_due).any(|member| member.since <= failure.at)
        });

        let failure = own_failure.or_else(|| tables.attempts.latest_of(addressee)?.into_failure());
        let failure = failure.filter(|one| one.counts(integration.endpoint, is_owed, self.now));

        let sender = ledger.pending_attempt().map(|attempt| &*attempt.node);
        let sender = sender.filter(|node| cluster.view().present().any(|one| one.name == *node));

        let target = Target {
            integration: addressee.name(),
            fallback: integration.is_fallback().then(|| integration.receiver.clone()),
            failure: failure.map(Arc::new),
            repeats_at: ledger.repeat_tick(&integration.policy(&group.route, options)),
            ..group.target()
        };
        Standing {
            target: Arc::new(target),
            sender: sender.map(Arc::from),
            known,
            ledger,
            has_own_failure,
            group_interval: group.route.group_interval,
            is_dry_run: options.notify_dry_run,
            now: self.now,
        }
    }
}

/// Where a group stands with one integration.
#[derive(Default)]
struct Standing {
    target: Arc<Target>,
    ledger: Ledger,
    /// The delivered alerts. Searching the ledger for each of them would slow down a large page.
    known: HashSet<AlertHash>,
    /// The live node whose request is under way.
    sender: Option<Arc<str>>,
    /// The target's failure is that of this group's own message.
    has_own_failure: bool,
    group_interval: Duration,
    is_dry_run: bool,
    now: Timestamp,
}

impl Standing {
    fn delivery(&self, member: &Member) -> Option<Delivery> {
        let Self { ledger, target, .. } = self;
        let is_known = self.known.contains(&member.hash);
        let due_since = ledger.due_since((!is_known).then_some(member.hash), self.group_interval);
        let notified_at = match &ledger.sent {
            Some(sent) if is_known && !sent.is_lost => Some(sent.at),
            _ => ledger.notified_at(member.hash, member.since),
        };
        let is_lost = ledger.has_lost(member.hash, member.since);

        let is_fallback = target.fallback.is_some();
        if is_fallback && due_since.is_none() && notified_at.is_none() && !is_lost {
            return None;
        }

        // No flush makes an alert owed to a fallback.
        let is_news = !is_known || member.is_notified_again(ledger);
        let awaits_flush = !is_fallback && due_since.is_none() && is_news;
        let state = match self.state(member, due_since, awaits_flush) {
            DeliveryState::Delivered if is_lost => DeliveryState::Lost,
            DeliveryState::Delivered if notified_at.is_none() => DeliveryState::Resolved(None),
            DeliveryState::Delivered if self.is_dry_run => DeliveryState::DryRun,
            state => state,
        };

        Some(Delivery {
            alert: member.alert,
            target: Arc::clone(target),
            state,
            notified_at: notified_at.filter(|_| !self.is_dry_run),
            due_since: due_since.filter(|_| member.mute.is_none()),
            due_at: member.due_at.filter(|_| awaits_flush && !target.integration.is_empty()),
            fires: member.status == Status::Firing,
        })
    }

    /// The state of an alert at the integration.
    fn state(
        &self,
        member: &Member,
        due_since: Option<Timestamp>,
        awaits_flush: bool,
    ) -> DeliveryState {
        if self.target.integration.is_empty() {
            return DeliveryState::NoIntegration;
        }
        if let Some(mute) = &member.mute {
            return DeliveryState::Muted(mute.clone());
        }
        if let Some(since) = due_since {
            return self.state_of_owed(member, since);
        }

        match member.status {
            Status::Firing if awaits_flush => DeliveryState::Waiting { until: member.due_at },
            Status::Held(_) => DeliveryState::Held,
            Status::Firing | Status::Resolved(_) => {
                self.failing_update(member).unwrap_or(DeliveryState::Delivered)
            }
        }
    }

    fn state_of_owed(&self, member: &Member, since: Timestamp) -> DeliveryState {
        let request = self.ledger.pending_attempt().zip(self.sender.as_ref());
        let request = request.filter(|(one, _)| one.firing.binary_search(&member.hash).is_ok());

        // A retry does not end a failure. But the failure of another group, or of an earlier
        // outage, says nothing about a first request that is under way.
        let failure = self.target.failure.as_ref().filter(|failure| {
            request.is_none() || (self.has_own_failure && failure.at >= member.since)
        });

        match (failure, request) {
            (Some(failure), _) => DeliveryState::Failing(Arc::clone(failure)),
            (None, Some((attempt, node))) => {
                DeliveryState::Sending { since: attempt.at, node: Arc::clone(node) }
            }
            (None, None) if since > self.now => DeliveryState::Waiting { until: Some(since) },
            (None, None) => DeliveryState::Queued { since },
        }
    }

    /// The failure of a repeat or a resolution that lists an alert which the receiver has had.
    fn failing_update(&self, member: &Member) -> Option<DeliveryState> {
        let is_fallback = self.target.fallback.is_some();
        let fails = self.has_own_failure && is_updated(&self.ledger, member, is_fallback);

        self.target.failure.clone().filter(|_| fails).map(DeliveryState::Failing)
    }
}

/// Whether the unconfirmed attempt is a repeat or a resolution, and the receiver has had the alert.
/// A fallback lacks nothing about a firing alert that it has had, and may get no further attempt.
fn is_updated(ledger: &Ledger, member: &Member, is_fallback: bool) -> bool {
    let reason = ledger.attempt.as_ref().map(|attempt| attempt.reason);

    reason.is_some_and(|reason| !matches!(reason, Reason::First | Reason::NewAlerts))
        && ledger.is_open(member.hash)
        && !(is_fallback && member.status == Status::Firing)
}
