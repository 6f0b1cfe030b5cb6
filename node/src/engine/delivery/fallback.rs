//! Hands the alerts of a failing integration to the fallback of its receiver.
//!
//! While one of a group's integrations has firing due, the deliveries of the fallback stand by on
//! every node. They decide by the replicated ledgers alone, so a recorded failure keeps counting
//! across a restart or a failover.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;
use tocsin_core::label::AlertHash;
use tocsin_core::ledger::{Ledger, Moment, Streak};
use tocsin_core::nflog::integration_name;
use tocsin_core::notification::{GroupState, MemberState};
use tocsin_core::time;

use crate::engine::active::integration::ActiveIntegration;
use crate::engine::flush::Flush;
use crate::engine::state::ledgers::LedgerView;
use crate::engine::tables::ledger::Addressee;

/// The state of the integrations that a fallback stands in for.
#[derive(Default)]
pub(super) struct Watch {
    /// When to look again; `None` if none of the integrations has firing due.
    pub(super) until: Option<Timestamp>,
    failed: Vec<FailedIntegration>,
    /// The live alerts that a failed integration is owed, each with its last success.
    expected: Vec<(AlertHash, Moment)>,
}

struct FailedIntegration {
    ledger: Ledger,
    /// The members that go to the fallback; see [`Ledger::owe_failed`].
    members: Vec<(MemberState, Timestamp)>,
    cause: String,
    tick: Timestamp,
}

impl Watch {
    /// Finds nothing unless `fallback` is one.
    pub(super) fn read(
        flush: &Flush,
        fallback: &ActiveIntegration,
        group: &GroupState<'_>,
    ) -> Self {
        let mut watch = Self::default();
        if fallback.is_fallback() {
            for integration in flush.active.own_integrations(&flush.route.receiver) {
                watch.add(flush, integration, fallback, group);
            }
        }
        watch
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Whether the fallback with this ledger may be about to get a further live alert, from an
    /// integration that has delivered nothing since the fallback's last message.
    pub(super) fn expects_handover(&self, ledger: &Ledger) -> bool {
        self.expected
            .iter()
            .any(|(hash, success)| *success < ledger.confirmed_at() && !ledger.needs(*hash))
    }

    /// Records in the fallback's ledger that it is owed what has failed.
    pub(super) fn hand_over(&self, flush: &Flush, fallback: &ActiveIntegration) {
        let Flush { shared, route, .. } = flush;
        for FailedIntegration { ledger, members, cause, tick } in &self.failed {
            let mut view = flush.ledger(fallback);
            let moment = shared.next_moment();
            view.ledger.owe_failed(ledger, members, cause, *tick, moment);
            view.save(shared, route);
        }
    }

    fn add(
        &mut self,
        flush: &Flush,
        integration: &ActiveIntegration,
        fallback: &ActiveIntegration,
        group: &GroupState<'_>,
    ) {
        let ledger = flush.ledger(integration).ledger;
        let policy = flush.policy(integration);
        let pending = ledger.pending_firing(group, &policy);
        if pending.is_empty() {
            return;
        }

        // Usually the outcome of an attempt ends the wait sooner.
        let until = self.until.get_or_insert(time::add(group.now, flush.route.group_interval));
        let Some(streak) = &ledger.streak else { return };

        let owed = group.hashes(|member| member.is_active() && ledger.owes(member.hash));
        let mut owed = HashSet::from_iter(owed);
        remove_notified(flush, fallback, &mut owed);
        self.expected.extend(owed.into_iter().map(|hash| (hash, ledger.confirmed_at())));

        let falls_back_at = falls_back_at(flush, integration, streak);
        if group.now < falls_back_at {
            *until = falls_back_at.min(*until);
            return;
        }

        // Every message, even a resolution, also lists the alerts that still wait for their flush.
        if !ledger.is_firing_due(&pending, group, &policy) {
            return;
        }
        let due = pending.into_iter().filter(|hash| ledger.owes(*hash) || ledger.knows(*hash));

        let mut failed = HashSet::from_iter(due.filter(|hash| streak.firing.contains(hash)));
        remove_notified(flush, fallback, &mut failed);
        if failed.is_empty() {
            return;
        }

        let name = integration_name(integration.kind, integration.addressee.index);
        let cause = format!("Receiver {} ({name}) failed: {}", integration.receiver, streak.cause);

        let mut received = HashMap::new();
        flush.shared.tables.alerts.each(&flush.shared.dispatch.members(flush.batch.id), |alert| {
            received.insert(alert.hash_xx(), alert.times().received_at);
        });
        let members = group.members.iter().filter(|member| failed.contains(&member.hash));
        let members = members.filter_map(|member| Some((*member, *received.get(&member.hash)?)));
        self.failed.push(FailedIntegration {
            ledger,
            members: members.collect(),
            cause,
            tick: group.tick,
        });
    }
}

pub(super) fn has_fallback(flush: &Flush, integration: &ActiveIntegration) -> bool {
    !integration.is_fallback() && flush.integrations().iter().any(ActiveIntegration::is_fallback)
}

/// Why a message waits without an attempt of its own.
#[derive(Clone, Copy)]
pub(super) enum Stall {
    /// Earlier requests have had no response for that long.
    NoResponse(Duration),
    RateLimit,
}

/// Counts a message as failed that has to wait.
pub(super) fn record_stall(flush: &Flush, integration: &ActiveIntegration, stall: Stall) {
    let Flush { shared, route, batch, .. } = flush;
    let group = flush.current(false);
    let state = flush.state(&group.members);
    let mut view = flush.ledger(integration);
    let policy = flush.policy(integration);

    // A due resolution also lists new alerts, which so far wait only for their flush.
    let firing = view.ledger.pending_firing(&state, &policy);
    if firing.is_empty() || !view.ledger.is_firing_due(&firing, &state, &policy) {
        return;
    }

    // The success of a request that is under way must end the streak.
    let moment = match view.ledger.pending_attempt() {
        Some(attempt) => attempt.moment,
        None => shared.next_moment(),
    };
    let (waited, cause) = match stall {
        Stall::NoResponse(waited) => (waited, "no response to earlier requests"),
        Stall::RateLimit => (Duration::ZERO, "too many requests"),
    };

    // A peer may have delivered what was due when the stall began.
    let stalled_at = time::sub(state.now, waited);
    let due_at = view.ledger.pending_since(&firing, &state, &policy);
    let since = due_at.map_or(stalled_at, |due_at| due_at.clamp(stalled_at, state.now));

    view.ledger.extend_streak(Streak {
        moment,
        until: state.now,
        since,
        firing: firing.into_iter().collect(),
        is_rate_limited: matches!(stall, Stall::RateLimit),
        cause: cause.to_owned(),
        ..Streak::default()
    });

    shared.cluster.put(|writer| view.write(shared, route, writer));
    shared.tables.ledgers.announce(Arc::clone(&batch.key));
}

/// The time until an integration has failed for `--notify.fallback-after`, if that is still ahead.
///
/// While other groups get through, only a failure after this deadline starts the fallback. A
/// delivery without probes must therefore not back off beyond the deadline.
pub(super) fn time_to_deadline(flush: &Flush, integration: &ActiveIntegration) -> Duration {
    let shared = &flush.shared;
    let streak = flush.ledger(integration).ledger.streak;

    streak
        .map(|streak| time::add(streak.since, shared.options.notify_fallback_after))
        .map(|deadline| time::since(deadline, shared.clock.now()))
        .filter(|left| !left.is_zero())
        .unwrap_or(Duration::MAX)
}

fn falls_back_at(flush: &Flush, integration: &ActiveIntegration, streak: &Streak) -> Timestamp {
    let shared = &flush.shared;
    let view = shared.cluster.view();
    let nodes = view.notifying().map(|member| member.name.as_str());
    let latest = shared.tables.attempts.latest_of(&integration.addressee).unwrap_or_default();
    streak.falls_back_at(shared.options.notify_fallback_after, nodes, latest.sent)
}

/// Removes the alerts whose present episode a route of its own has brought to the fallback.
fn remove_notified(flush: &Flush, fallback: &ActiveIntegration, alerts: &mut HashSet<AlertHash>) {
    let Flush { shared, active, batch, .. } = flush;
    let routes = active.routes();
    let regular = active.regular(fallback).filter(|_| routes.leads_to(&fallback.receiver));
    let Some(regular) = regular else { return };

    let mut by_group = BTreeMap::<String, Vec<(AlertHash, Timestamp)>>::new();
    shared.tables.alerts.each(&shared.dispatch.members(batch.id), |alert| {
        for route in routes.routes_of(&alert).filter(|route| route.receiver == fallback.receiver) {
            let group = by_group.entry(route.group_key_of(&alert)).or_default();
            group.push((alert.hash_xx(), alert.times().received_at));
        }
    });

    for (group_key, members) in by_group {
        let ledger = LedgerView::read(&shared.tables, active, &group_key, regular).ledger;
        for (hash, since) in members {
            if ledger.has_notified(hash, since) {
                alerts.remove(&hash);
            }
        }
    }
}

/// What sets a new incident of the fallback apart from that of another receiver with the same group
/// key. The first of such sibling routes keeps the plain key, unless that is still in use.
pub(super) fn key_suffix(flush: &Flush, fallback: &ActiveIntegration) -> String {
    let Flush { shared, active, route, batch, .. } = flush;
    let is_rival = |other: &Addressee| {
        other.destination == fallback.addressee.destination
            && other.receiver != fallback.addressee.receiver
            && active.has_receiver(&other.receiver)
    };

    let siblings = active.routes().iter().filter(|(_, other)| other.has_group(&batch.key));
    let mut earlier = siblings.take_while(|(_, other)| other.receiver != route.receiver);
    let is_reserved = earlier.any(|(_, other)| {
        active.integrations(&other.receiver).iter().any(|one| is_rival(&one.addressee))
    });

    let ledgers = shared.tables.ledgers.of_group(&batch.key);
    let mut rivals = ledgers.iter().filter(|one| is_rival(&one.addressee)).map(|one| one.decode());
    let is_in_use = rivals.any(|rival| rival.key_suffix().is_empty() && rival.may_have_incident());

    if is_reserved || is_in_use { format!(":{}", route.receiver) } else { String::new() }
}
