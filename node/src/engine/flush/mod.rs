//! The flush of a due group: its alerts are evaluated, each integration of its receiver is notified, and resolved
//! alerts leave the group.

mod active;
mod attempt;
mod delivery;
mod due;
mod evaluation;
mod life;
mod mutes;
mod remember;
mod retry;
mod turns;
mod unnoted;
mod waiting;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use tocsin_core::group::Batch;
use tocsin_core::label::Labels;
use tocsin_core::mute::Suppression;
use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::{MemberState, Policy};
use tocsin_core::route::Route;
use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::{debug, error};

use super::state::Shared;
use super::state::backlog::REQUESTS_MAX;
use super::state::config::{ActiveConfig, ActiveIntegration};
use super::state::inbox::Flushed;
use super::state::inbox::LoopEvent;
use crate::message;
use crate::notify::Context;
use crate::trace::{Kind, Span};

use evaluation::{Findings, GroupContent};
use retry::GiveUp;

pub(super) use active::ActiveDeliveries;
pub(super) use delivery::Delivery;
pub(super) use turns::follow_turns;
pub(super) use unnoted::UnnotedFlushes;
pub(super) use waiting::{Topic, WaitTable};

/// The least time that a flush has for its deliveries.
const DEADLINE_MIN: Duration = Duration::from_secs(10);

/// One flush of one group. Its deliveries share it, and the last of them ends it. Small, since each group may have one: neither the texts
/// of alerts, nor the group's labels, nor keys of the log.
pub(super) struct Flush {
    shared: Arc<Shared>,
    active: Arc<ActiveConfig>,
    route: Arc<Route>,
    batch: Batch,
    began: Instant,
    /// Stalls of the process until then.
    stalls: u64,
    deadline: Instant,
    /// The group when the flush began.
    members: Box<[MemberState]>,
    found: Findings,
    /// An integration could not be notified.
    has_failed: AtomicBool,
    span: Span,
    /// A node that stops waits for it.
    _running: TaskTrackerToken,
}

/// Lets the deliveries of a configuration go on after their waits. Ends when that is stopped and none waits.
pub(super) async fn resume_deliveries(active: Arc<ActiveConfig>) {
    let stop = &active.stop;
    let resume = |delivery: Delivery| async move {
        // Otherwise each would wait for that as a task.
        stop.run_until_cancelled(delivery.flush.shared.cluster.wait_caught_up()).await;
        delivery.resume();
    };
    active.waiting.run(stop, resume).await;
}

impl Flush {
    /// `None` when the route of the batch is gone.
    pub(super) fn new(
        shared: Arc<Shared>,
        active: Arc<ActiveConfig>,
        batch: Batch,
    ) -> Option<Self> {
        let (cluster, began) = (&shared.cluster, Instant::now());
        let route = active.routes().get(batch.route)?.clone();
        let peers_first = cluster.rank_wait(cluster.rank(batch.key.as_bytes()).own);
        Some(Self {
            began,
            stalls: cluster.stalls(),
            deadline: began + route.group_interval.max(DEADLINE_MIN) + peers_first,
            members: Box::default(),
            found: Findings::default(),
            has_failed: AtomicBool::new(false),
            span: Span::root(active.spans(), "dispatch.AggregationGroup.flush")
                .with("alerting.aggregation_group.key", &*batch.key)
                .with("alerting.alerts.count", batch.members.len()),
            _running: shared.tasks.token(),
            shared,
            active,
            route,
            batch,
        })
    }

    /// Evaluates the group and begins its deliveries.
    pub(super) async fn run(mut self) {
        // A stall that is about to be found may hold alerts that seem to have ended.
        self.shared.cluster.wait_caught_up().await;
        let look = self.unless_panic(self.span.scope(async { self.look() })).await;
        let Some((content, found)) = look else { return self.report(self.unchanged()).await };
        (self.members, self.found) = (content.members.as_slice().into(), found);
        let count = if content.is_silent() { 0 } else { self.integrations().len() };
        let flush = Arc::new(self);
        flush.shared.unnoted.add(&flush);
        // Only the deliveries hold the content, and none while it waits: the texts of alerts may be large.
        let contents = std::iter::repeat_n(Arc::new(content), count).enumerate();
        let deliver =
            |(place, content)| Delivery::new(Arc::clone(&flush), place).run(Some(content));
        join_all(contents.map(deliver)).await;
        flush.leave().await;
    }

    /// Evaluates the group, and tells the API, the metrics and the event recorder what is muted.
    fn look(&self) -> (GroupContent, Findings) {
        let Self { shared, batch, .. } = self;
        let _span = Span::child("notify.MuteStage.Exec", Kind::Internal)
            .with("alerting.alerts.count", batch.members.len());
        let evaluation = self.evaluate(&batch.members, self.may_send_at_once());
        for reason in Suppression::ALL {
            let alerts = evaluation.seen.iter().filter(|(_, why)| *why == Some(reason));
            shared.metrics.suppressed(reason, alerts.count());
        }
        shared.dispatch.mark(batch.id, &evaluation.seen);
        for event in evaluation.events {
            shared.recorder.record(|| event);
        }
        debug!(group_key = %batch.key, alerts = evaluation.content.members.len(), "flushing group");
        (evaluation.content, evaluation.found)
    }

    /// Ends the flush, unless a delivery still holds it.
    async fn leave(self: Arc<Self>) {
        let Some(mut flush) = Arc::into_inner(self) else { return };
        flush.shared.unnoted.remove(&flush);
        if *flush.has_failed.get_mut() {
            flush.span.fail("notification failed");
        }
        let flushed = flush.unless_panic(flush.span.scope(flush.end())).await;
        flush.report(flushed.unwrap_or_else(|| flush.unchanged())).await;
    }

    async fn end(&self) -> Flushed {
        let keys = self.entry_keys();
        self.note_lives(&keys);
        self.remember(&keys);
        if !self.found.acknowledgements_over.is_empty() {
            Box::pin(self.end_acknowledgements()).await;
        }
        let fires = |member: &MemberState| !member.has_ended && member.mute.is_none();
        let is_quiet = !self.members.iter().any(fires);
        Flushed { removed: self.removed(&keys), is_quiet, ..self.unchanged() }
    }

    /// The result of a flush that changes nothing.
    fn unchanged(&self) -> Flushed {
        let (Batch { id, route, .. }, took) = (&self.batch, self.began.elapsed());
        Flushed { group: *id, route: *route, took, removed: Vec::new(), is_quiet: false }
    }

    async fn report(&self, flushed: Flushed) {
        // The loop is gone when the node stops.
        let _ = self.shared.inbox.send(LoopEvent::Flushed(flushed)).await;
    }

    fn unless_panic<T>(&self, work: impl Future<Output = T>) -> impl Future<Output = Option<T>> {
        AssertUnwindSafe(work).catch_unwind().map(|result| {
            if result.is_err() {
                self.has_failed.store(true, Ordering::Relaxed);
                let group = self.batch.id.0;
                error!(group, "flush panicked, the group goes on at its next interval");
            }
            result.ok()
        })
    }

    /// Why no further attempt may begin.
    fn is_over(&self) -> Option<GiveUp> {
        let late = || (self.deadline <= Instant::now()).then_some(GiveUp::Deadline);
        self.active.stop.is_cancelled().then_some(GiveUp::Stopped).or_else(late)
    }

    /// The result of `work`, unless the flush is over first.
    async fn in_time<T>(&self, work: impl Future<Output = T>) -> Result<T, GiveUp> {
        self.is_over().map_or(Ok(()), Err)?;
        tokio::select! {
            biased;
            () = self.active.stop.cancelled() => Err(GiveUp::Stopped),
            () = tokio::time::sleep_until(self.deadline) => Err(GiveUp::Deadline),
            result = work => Ok(result),
        }
    }

    fn labels(&self) -> Arc<Labels> {
        self.batch.labels.read(&self.batch.key)
    }

    fn context(&self, alerts: &[message::Alert]) -> Context {
        let labels = self.labels();
        let route_labels = self.active.route_labels(&self.route, &labels, alerts);
        Context::new(Arc::clone(&self.batch.key), labels, route_labels)
    }

    /// Those of the receiver.
    fn integrations(&self) -> &[ActiveIntegration] {
        self.active.integrations(&self.route.receiver)
    }

    /// The key of an integration's entry in the notification log.
    fn entry_key(&self, integration: &ActiveIntegration) -> EntryKey {
        integration.entry_key(&self.batch.key, &self.route.receiver)
    }

    /// In the order of the integrations.
    fn entry_keys(&self) -> Vec<EntryKey> {
        self.integrations().iter().map(|one| self.entry_key(one)).collect()
    }

    /// Whether a node has notified for this tick.
    fn is_notified(&self, key: &EntryKey) -> bool {
        let Self { shared, route, batch, .. } = self;
        shared.tables.log.get(key).is_some_and(|logged| {
            due::is_done_by(&logged, shared.clock.now(), batch.tick, route.group_interval)
        })
    }

    fn is_owner(&self) -> bool {
        self.shared.cluster.rank(self.batch.key.as_bytes()).is_owner()
    }

    fn policy(&self, integration: &ActiveIntegration) -> Policy {
        integration.policy(&self.route, self.shared.options.muted_ends_now)
    }

    /// Whether an integration could send at once, and so needs the texts of the alerts.
    fn may_send_at_once(&self) -> bool {
        let has_permit =
            |one: &ActiveIntegration| self.active.waiting.permits(one.permit) < REQUESTS_MAX;
        self.integrations().iter().any(has_permit) && self.is_owner()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// In a storm, and while a receiver is down, there is one for each group.
    #[test]
    fn a_flush_that_waits_is_small() {
        let (flush, delivery) = (size_of::<Flush>(), size_of::<Delivery>());
        assert!(flush + delivery <= 500, "{flush} and {delivery} bytes");
    }
}
