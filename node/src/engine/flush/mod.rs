//! The flush of a due group: its alerts are evaluated, each integration of its receiver is notified, and resolved
//! alerts leave the group.

mod active;
mod attempt;
mod delivery;
mod evaluation;
mod mutes;
mod remember;
mod step;
mod unreachable;
mod waiters;

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tocsin_core::group::Batch;
use tocsin_core::mute::Suppression;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::{MemberState, Policy};
use tocsin_core::route::Route;
use tokio::time::Instant;
use tracing::{debug, error};

use super::dispatch::entry_keys;
use super::life::LookedGroup;
use super::live::{Live, LiveIntegration};
use super::{Flushed, Shared};
use crate::client::FailureReason;
use crate::message;
use crate::notify::{self, Context, Outcome, PostponedMail};
use crate::trace::{Kind, Span};

use delivery::GroupDelivery;
use evaluation::{Findings, GroupContent};
use step::FlushOutcome;

pub(super) use active::ActiveDeliveries;
pub(super) use unreachable::Unreachable;
pub(super) use waiters::PeerWaiters;

/// The least time that a flush has for its deliveries.
const DEADLINE_MIN: Duration = Duration::from_secs(10);

/// What a flush has found is written into the lives of its alerts when it ends, but no later than this: a receiver may
/// be down for long.
const NOTE_LIVES_AFTER: Duration = Duration::from_secs(5);

/// One flush of one group.
pub(super) struct Flush {
    shared: Arc<Shared>,
    live: Arc<Live>,
    route: Arc<Route>,
    batch: Batch,
    /// Those of the receiver's integrations.
    keys: Vec<EntryKey>,
    began: Instant,
    /// Stalls of the process until then.
    stalls: u64,
}

impl Flush {
    /// `None` when the route of the batch is gone.
    pub(super) fn new(shared: Arc<Shared>, live: Arc<Live>, batch: Batch) -> Option<Self> {
        let route = live.routes().get(batch.route)?.clone();
        let stalls = shared.cluster.stalls();
        let keys = entry_keys(&batch.key, &route.receiver, &live).collect();
        Some(Self { shared, live, route, batch, keys, began: Instant::now(), stalls })
    }

    /// The result of a flush that changes nothing.
    pub(super) fn unchanged(&self) -> Flushed {
        let Batch { id, route, .. } = self.batch;
        Flushed {
            group: id,
            route,
            took: self.began.elapsed(),
            removed: Vec::new(),
            is_quiet: false,
        }
    }

    pub(super) async fn run(&self) -> Flushed {
        let mut span = Span::root(self.live.spans(), "dispatch.AggregationGroup.flush")
            .with("alerting.aggregation_group.key", &*self.batch.key)
            .with("alerting.alerts.count", self.batch.members.len());
        let (flushed, has_failed) = span.scope(self.stages()).await;
        if has_failed {
            span.fail("notification failed");
        }
        flushed
    }

    /// Answers also whether an integration could not be notified.
    async fn stages(&self) -> (Flushed, bool) {
        // A stall that is about to be found may hold alerts that seem to have ended.
        self.shared.cluster.wait_caught_up().await;
        let (content, found) = self.look();
        let members = content.members.clone();
        let outcomes = {
            let mut deliveries = std::pin::pin!(self.notify_all(content, &members));
            tokio::select! {
                biased;
                outcomes = &mut deliveries => outcomes,
                () = tokio::time::sleep(NOTE_LIVES_AFTER) => {
                    self.note_lives(&found);
                    deliveries.await
                }
            }
        };
        let has_failed = outcomes.contains(&FlushOutcome::Failed);
        self.note_lives(&found);
        self.remember(&members, &found.ended);
        if !found.acknowledgements_over.is_empty() {
            Box::pin(self.end_acknowledgements(&found.acknowledgements_over)).await;
        }
        let fires = |member: &MemberState| !member.has_ended && member.mute.is_none();
        let is_quiet = !members.iter().any(fires);
        (Flushed { removed: self.removed(&found.ended), is_quiet, ..self.unchanged() }, has_failed)
    }

    /// Evaluates the group, and tells the API, the metrics and the event recorder what is muted.
    fn look(&self) -> (Arc<GroupContent>, Findings) {
        let Self { shared, batch, .. } = self;
        let _span = Span::child("notify.MuteStage.Exec", Kind::Internal)
            .with("alerting.alerts.count", batch.members.len());
        let evaluation = self.evaluate(&batch.members, self.may_send_at_once());
        for reason in Suppression::ALL {
            let alerts = evaluation.seen.iter().filter(|(_, why)| *why == Some(reason));
            shared.counts.suppressed(reason, alerts.count());
        }
        shared.dispatch.mark(batch.id, &evaluation.seen);
        for event in evaluation.events {
            shared.recorder.record(|| event);
        }
        debug!(group_key = %batch.key, alerts = evaluation.content.members.len(), "flushing group");
        (Arc::new(evaluation.content), evaluation.found)
    }

    /// Only the deliveries hold `content`, and none while it waits: the texts of alerts may be large.
    fn notify_all(
        &self,
        content: Arc<GroupContent>,
        members: &[MemberState],
    ) -> impl Future<Output = Vec<FlushOutcome>> {
        let may_list = !content.is_silent();
        let integrations = self.integrations().filter(|_| may_list);
        join_all(integrations.map(|one| self.notify(one, Arc::clone(&content), members)))
    }

    /// Only the owner writes them.
    fn note_lives(&self, found: &Findings) {
        if !self.is_owner() {
            return;
        }
        let group = LookedGroup {
            key: &self.batch.key,
            labels: &self.batch.labels,
            route: &self.route,
            at: found.at,
            closed: found.closed.as_ref(),
        };
        self.shared.note_lives(&group, &found.looked_at, &self.messages());
    }

    /// The integrations of the receiver, each with the key of its entry in the notification log.
    fn integrations(&self) -> impl Iterator<Item = (&LiveIntegration, &EntryKey)> {
        self.live.integrations(&self.route.receiver).iter().zip(&self.keys)
    }

    fn is_owner(&self) -> bool {
        self.shared.cluster.rank(self.batch.key.as_bytes()).is_owner()
    }

    fn policy(&self, integration: &LiveIntegration) -> Policy {
        integration.policy(&self.route, self.shared.options.muted_ends_now)
    }

    /// Whether an integration could send at once, and so needs the texts of the alerts.
    fn may_send_at_once(&self) -> bool {
        self.integrations().any(|(one, _)| one.permits.available_permits() > 0) && self.is_owner()
    }

    async fn notify(
        &self,
        (integration, key): (&LiveIntegration, &EntryKey),
        content: Arc<GroupContent>,
        members: &[MemberState],
    ) -> FlushOutcome {
        let receiver = &*self.route.receiver;
        let counts = &self.shared.counts;
        let (name, stop) = (&integration.name, &self.live.stop);
        let mut delivery = GroupDelivery::new(self, (integration, key), content, members);
        match notify::deliver(name, &mut delivery, self.deadline(), stop).await {
            Outcome::Nothing => delivery.outcome(),
            Outcome::Sent(sent) => {
                if sent.missed {
                    counts.integration(integration.kind, receiver).failure(FailureReason::Other);
                }
                if let Some(mail) = sent.postponed {
                    self.deliver_later(integration, *mail, sent.missed);
                }
                FlushOutcome::UpToDate
            }
            Outcome::Failed(failure) => {
                delivery.begin();
                counts.integration(integration.kind, receiver).failure(failure.reason);
                if stop.is_cancelled() {
                    debug!(receiver = %receiver, group_key = %self.batch.key, error = %failure, "Notify for alerts failed");
                } else {
                    error!(receiver = %receiver, group_key = %self.batch.key, error = %failure, "Notify for alerts failed");
                }
                FlushOutcome::Failed
            }
        }
    }

    /// Goes on with a mail beyond this flush and any reload. A notification counts as failed at most once.
    fn deliver_later(&self, integration: &LiveIntegration, mail: PostponedMail, has_failed: bool) {
        let counts = self.shared.counts.integration(integration.kind, &self.route.receiver);
        let stop = self.shared.stop.clone();
        self.shared.tasks.spawn(async move {
            if stop.run_until_cancelled(Box::pin(mail.deliver())).await == Some(false)
                && !has_failed
            {
                counts.failure(FailureReason::Other);
            }
        });
    }

    fn context(&self, alerts: &[message::Alert]) -> Context {
        let Batch { key, labels, .. } = &self.batch;
        let route_labels = self.live.route_labels(&self.route, labels, alerts);
        Context::new(Arc::clone(key), Arc::clone(labels), route_labels)
    }

    fn deadline(&self) -> Instant {
        let cluster = &self.shared.cluster;
        let peers_first = cluster.rank_wait(cluster.rank(self.batch.key.as_bytes()).own);
        self.began + self.route.group_interval.max(DEADLINE_MIN) + peers_first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn size_of_future<'a, F: Future>(_: impl FnOnce(&'a Flush) -> F) -> usize {
        size_of::<F>()
    }

    /// In a storm, and while a receiver is down, there is one for each group.
    #[test]
    fn a_flush_that_waits_is_small() {
        let flush = size_of::<Flush>() + size_of_future(Flush::run);
        let delivery = size_of_future(|flush| {
            flush.notify(flush.integrations().next().unwrap(), Arc::default(), &[])
        });
        assert!(flush + delivery <= 2_000, "{flush} and {delivery} bytes");
    }
}
