//! Counts the alerts on their way to receivers, for the health report.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_core::group::GroupId;
use tocsin_core::label::AlertHash;
use tocsin_core::mute::out_of_hours;
use tocsin_core::nflog::integration_name;
use tocsin_core::resolution::{self, IngestCoverage};
use tocsin_core::route::{Route, RouteRef};
use tocsin_core::time;
use tocsin_service::health::Flow;

use crate::engine::active::ActiveConfig;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::state::Shared;
use crate::engine::state::ledgers::LedgerView;
use crate::engine::tables::alerts::AlertRef;
use crate::engine::tables::history::Failing;

/// A notification is late after this many peer timeouts, which is longer than a failover takes.
const LATE_AFTER_TIMEOUTS: u32 = 4;
const PEER_TIMEOUT_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Backlog {
    pub(crate) flow: Flow,
    /// Includes resolved alerts.
    pub(crate) stored_alerts: usize,
    /// By the names of receiver and integration.
    pub(crate) undelivered: BTreeMap<(String, String), Undelivered>,
}

/// The unmuted alerts that are owed to one integration.
#[derive(Debug, Default)]
pub(crate) struct Undelivered {
    pub(crate) alerts: usize,
    /// The failure that keeps some of the alerts back, even if other groups are delivered.
    pub(crate) failing: Option<Failing>,
    /// When the oldest late notification was due.
    pub(crate) late_since: Option<Timestamp>,
}

impl Shared {
    pub(in crate::engine) fn backlog(&self) -> Backlog {
        let active = self.active.load_full();
        let mut census = Census {
            shared: self,
            active: &active,
            now: self.clock.now(),
            coverage: self.coverage(),
            pending: HashSet::new(),
            failing: HashSet::new(),
            backlog: Backlog::default(),
        };

        self.tables.alerts.scan(|alert| census.add_alert(&alert));
        for id in self.dispatch.read(|groups| Vec::from_iter(groups.iter().map(|group| group.id))) {
            census.add_group(id);
        }

        census.backlog.flow.pending = census.pending.difference(&census.failing).count() as u64;
        census.backlog.flow.failing = census.failing.len() as u64;
        census.backlog
    }
}

struct Census<'a> {
    shared: &'a Shared,
    active: &'a ActiveConfig,
    now: Timestamp,
    coverage: IngestCoverage,
    /// Alerts by hash, since an alert may be in several groups.
    pending: HashSet<AlertHash>,
    failing: HashSet<AlertHash>,
    backlog: Backlog,
}

/// An unmuted alert of a group.
struct Member {
    hash: AlertHash,
    fires: bool,
}

impl Census<'_> {
    fn add_alert(&mut self, alert: &AlertRef<'_>) {
        self.backlog.stored_alerts += 1;
        if self.fires(alert) {
            self.backlog.flow.firing += 1;
            self.backlog.flow.muted += u64::from(self.is_muted(alert));
        }
    }

    fn add_group(&mut self, id: GroupId) {
        // Only copies: flushes wait for this lock.
        let group = self.shared.dispatch.read(|groups| {
            let group = groups.get(id)?;
            let route = RouteRef::new(groups.routes(), group.route)?;
            Some((Arc::clone(&group.key), route, Vec::from_iter(group.own_members())))
        });
        let Some((key, route, alerts)) = group else { return };
        if out_of_hours(&route, &self.active.config.intervals, self.now).is_some() {
            return;
        }

        let mut members = Vec::new();
        self.shared.tables.alerts.each(&alerts, |alert| {
            if !self.is_muted(&alert) {
                let fires = !alert.times().is_past_end(self.now);
                members.push(Member { hash: alert.hash_xx(), fires });
            }
        });

        for integration in self.active.integrations(&route.receiver) {
            let view = LedgerView::read(&self.shared.tables, self.active, &key, integration);
            let awaits_flush = |member: &&Member| {
                member.fires && !integration.is_fallback() && !view.ledger.knows(member.hash)
            };

            self.pending.extend(members.iter().filter(awaits_flush).map(|member| member.hash));
            self.add_owed(&members, &view, integration, &route);
        }
    }

    fn add_owed(
        &mut self,
        members: &[Member],
        view: &LedgerView,
        integration: &ActiveIntegration,
        route: &Route,
    ) {
        let owed = members.iter().map(|member| member.hash).filter(|hash| view.ledger.owes(*hash));
        let Some(due_since) = view.ledger.due_since(owed.clone(), route.group_interval) else {
            return;
        };

        let addressee = &integration.addressee;
        let history = &self.shared.tables.history;
        let failing = history.failing(&view.key).or_else(|| history.latest_of(addressee)?.failing);
        let failing = failing.filter(Failing::blames_receiver);
        match failing {
            Some(_) => self.failing.extend(owed.clone()),
            None => self.pending.extend(owed.clone()),
        }

        let late_since = Some(due_since).filter(|since| self.is_late(*since));
        let name = integration_name(&addressee.kind, addressee.index);
        let all =
            self.backlog.undelivered.entry((addressee.receiver.to_string(), name)).or_default();
        all.alerts += owed.count();
        all.failing = all.failing.take().into_iter().chain(failing).min_by_key(|one| one.since);
        all.late_since = all.late_since.into_iter().chain(late_since).min();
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
