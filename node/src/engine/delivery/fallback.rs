//! Hands the alerts of a failing integration to the fallback of its receiver.
//!
//! While one of a group's integrations has firing due, the deliveries of the fallback stand by on
//! every node. They decide by the replicated ledgers alone, so no restart or failover delays them.

use std::sync::Arc;
use std::time::Duration;

use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_core::ledger::{Ledger, Streak};
use tocsin_core::mute::out_of_hours;
use tocsin_core::nflog::integration_name;
use tocsin_core::notification::{GroupState, MemberState};
use tocsin_core::route::Route;
use tocsin_core::time;

use crate::engine::flush::Flush;
use crate::engine::state::escalation::Escalation;
use crate::engine::state::integration::ActiveIntegration;
use crate::engine::tables::alerts::AlertRef;

/// The state of the integrations that a fallback stands in for.
#[derive(Default)]
pub(super) struct Watch {
    /// When to look again; `None` if none of the integrations has firing due.
    pub(super) until: Option<Timestamp>,
    failed: Vec<FailedIntegration>,
}

struct FailedIntegration {
    ledger: Ledger,
    /// The members that go to the fallback.
    members: Vec<MemberState>,
    cause: String,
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
                watch.add(flush, integration, &fallback.receiver, group);
            }
        }
        watch
    }

    pub(super) fn has_failed(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Records in the fallback's ledger that it is owed what has failed.
    pub(super) fn hand_over(&self, flush: &Flush, fallback: &ActiveIntegration) {
        let Flush { shared, route, .. } = flush;
        for FailedIntegration { ledger, members, cause } in &self.failed {
            let mut view = flush.ledger(fallback);
            let moment = shared.cluster.put(|writer| writer.moment());
            view.ledger.take_over(ledger, members, cause, moment);
            view.save(shared, route);
        }
    }

    fn add(
        &mut self,
        flush: &Flush,
        integration: &ActiveIntegration,
        fallback: &str,
        group: &GroupState<'_>,
    ) {
        let ledger = flush.ledger(integration).ledger;
        let pending = ledger.pending_firing(group, &flush.policy(integration));
        if pending.is_empty() {
            return;
        }

        // Usually the outcome of an attempt ends the wait sooner.
        let until = self.until.get_or_insert(time::add(group.now, flush.route.group_interval));
        let Some(streak) = &ledger.streak else { return };
        let falls_back_at = falls_back_at(flush, integration, streak);
        if group.now < falls_back_at {
            *until = falls_back_at.min(*until);
            return;
        }

        let mut failed: HashSet<_> =
            pending.into_iter().filter(|hash| streak.firing.contains(hash)).collect();
        if flush.active.routes().leads_to(fallback) {
            let members = flush.shared.dispatch.members(flush.batch.id);
            flush.shared.tables.alerts.each(&members, |alert| {
                if is_routed_to(flush, &alert, fallback, group.now) {
                    failed.remove(&alert.hash_xx());
                }
            });
        }
        if failed.is_empty() {
            return;
        }

        let name = integration_name(integration.kind, integration.addressee.index);
        let cause = format!("Receiver {} ({name}) failed: {}", integration.receiver, streak.cause);
        let members = group.members.iter().filter(|member| failed.contains(&member.hash));
        self.failed.push(FailedIntegration { ledger, members: members.copied().collect(), cause });
    }
}

pub(super) fn has_fallback(flush: &Flush, integration: &ActiveIntegration) -> bool {
    !integration.is_fallback() && flush.integrations().iter().any(ActiveIntegration::is_fallback)
}

/// Counts a message as failed that has `waited` behind requests which get no response.
pub(super) fn record_stall(flush: &Flush, integration: &ActiveIntegration, waited: Duration) {
    let Flush { shared, route, batch, .. } = flush;
    let group = flush.current(false);
    let state = flush.state(&group.members);
    let mut view = flush.ledger(integration);
    let firing = view.ledger.pending_firing(&state, &flush.policy(integration));
    if firing.is_empty() {
        return;
    }

    // The success of a request that is under way must end the streak.
    let moment = match &view.ledger.attempt {
        Some(attempt) if attempt.failure.is_none() => attempt.moment,
        _ => shared.cluster.put(|writer| writer.moment()),
    };
    view.ledger.extend_streak(Streak {
        moment,
        until: state.now,
        since: time::sub(state.now, waited),
        firing: firing.into_iter().collect(),
        cause: "no response to earlier requests".to_owned(),
        ..Streak::default()
    });

    shared.cluster.put(|writer| view.write(shared, route, writer));
    shared.tables.ledgers.announce(Arc::clone(&batch.key));
}

fn falls_back_at(flush: &Flush, integration: &ActiveIntegration, streak: &Streak) -> Timestamp {
    let shared = &flush.shared;
    let view = shared.cluster.view();
    let nodes = view.notifying().map(|member| member.name.as_str());
    let latest = shared.tables.history.latest_of(&integration.addressee).unwrap_or_default();
    streak.falls_back_at(shared.options.notify_fallback_after, nodes, latest.sent)
}

/// Whether a route takes the alert to the receiver anyway. A route that is muted does not count,
/// nor does one with a long `group_wait` ahead, such as an escalation.
fn is_routed_to(flush: &Flush, alert: &AlertRef<'_>, receiver: &str, now: Timestamp) -> bool {
    let config = &flush.active.config;
    let times = alert.times();
    let soon = time::add(now, flush.shared.options.notify_fallback_after).min(times.ends_at);
    let is_due_soon = |route: &Route| {
        let due_at = match Escalation::of(&flush.shared, &flush.active, route, now) {
            Some(escalation) => escalation.due_at(alert, now),
            None => time::add(times.starts_at, route.group_wait),
        };
        route.group_wait <= flush.route.group_wait || due_at <= soon
    };

    let matching = config.routes.matching(alert).into_iter();
    matching.filter_map(|index| config.routes.get(index)).any(|route| {
        *route.receiver == *receiver
            && is_due_soon(route)
            && out_of_hours(route, &config.intervals, now).is_none()
    })
}
