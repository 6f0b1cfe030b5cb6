//! One attempt to notify: claim, record, send, and record the outcome.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tocsin_cluster::Release;
use tocsin_core::label::Labels;
use tocsin_core::ledger::{Ledger, slow_request_limit};
use tocsin_core::nflog::Reason;
use tocsin_core::notification::{Content, GroupState, Policy, Scope, Urgency};
use tocsin_service::host;
use tokio::time::Instant;
use tracing::{error, warn};

use super::claim::{Permission, turns};
use super::fallback::Watch;
use super::overdue::ResponseTimes;
use super::record::RecordedAttempt;
use super::share::AttemptMemory;
use super::slots::Slot;
use crate::client::{FailureReason, SendError, report};
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::flush::Flush;
use crate::engine::state::event_data;
use crate::engine::state::ledgers::LedgerView;
use crate::engine::state::losses::LossKind;
use crate::events::{self, EventData, NotifiedAlert};
use crate::message::{Alert, Kv, Situation};
use crate::notify::{self, Context, MemoryCharge, Sent};
use crate::trace::{Kind, Span};

/// Time for a request under way when the node stops.
const STOP_GRACE: Duration = Duration::from_secs(10);
/// A request that fails after this time or later has hung.
const HUNG_AFTER: Duration = Duration::from_secs(3);

pub(super) struct AttemptTask {
    pub(super) flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    pub(super) index: usize,
    /// See [`due`].
    pub(super) limit: Option<Scope>,
    pub(super) takeover: Option<&'static str>,
    /// When this node took its turn.
    pub(super) decided_at: Instant,
    pub(super) response_times: Arc<ResponseTimes>,
    pub(super) slot: Arc<Slot>,
    pub(super) series: Option<Box<Series>>,
    pub(super) memory: AttemptMemory,
}

/// What the attempts share that count as one notification.
pub(super) struct Series {
    pub(super) span: Span,
    context: Arc<Context>,
    /// See [`Ledger::key_suffix`].
    key_suffix: Box<str>,
}

pub(in crate::engine) struct AttemptReport {
    pub(super) flush: Arc<Flush>,
    pub(super) series: Option<Box<Series>>,
    pub(super) outcome: AttemptOutcome,
}

pub(super) enum AttemptOutcome {
    NothingDue,
    /// Another attempt is under way, memory is short, or the decision to send is no longer valid.
    NotPermitted,
    /// The service needs a pause of that length before the message.
    Paused(Duration),
    Made(Request),
}

/// A request that has ended.
pub(super) struct Request {
    pub(super) result: Result<(), SendError>,
    pub(super) shape: Shape,
    pub(super) urgency: Urgency,
    pub(super) is_partial: bool,
    pub(super) has_hung: bool,
    pub(super) duration: Duration,
}

/// What a delivery remembers of a message that has failed.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub(super) scope: Scope,
    /// The number of its firing alerts.
    pub(super) firing: usize,
}

impl Shape {
    pub(super) fn of(content: &Content) -> Self {
        Self { scope: content.scope, firing: content.firing.len() }
    }
}

impl Series {
    /// What the service counts the requests by, if it has said so.
    pub(super) fn destination(&self) -> Option<u64> {
        self.context.destination()
    }

    /// Counts the notification as failed, in the metrics and in the trace.
    pub(super) fn fail(&self, flush: &Flush, index: usize, reason: FailureReason) {
        self.span.fail("notification failed");
        flush.span.fail("notification failed");
        flush.metrics(&flush.integrations()[index]).failure(reason);
    }
}

impl AttemptReport {
    pub(super) fn is_answered(&self) -> bool {
        matches!(self.outcome, AttemptOutcome::Made(Request { has_hung: false, .. }))
    }

    /// Whether the service has refused a request for its rate limit.
    pub(super) fn is_rate_limited(&self) -> bool {
        use SendError::Unavailable;
        let AttemptOutcome::Made(Request { result, .. }) = &self.outcome else { return false };
        matches!(result, Err(Unavailable { reason: FailureReason::RateLimited, .. }))
    }

    /// Whether a request has got past the service's rate limit.
    pub(super) fn has_had_turn(&self) -> bool {
        let AttemptOutcome::Made(Request { result, .. }) = &self.outcome else { return false };
        !result.as_ref().is_err_and(SendError::is_rate_limit)
    }

    pub(super) fn is_success(&self) -> bool {
        matches!(self.outcome, AttemptOutcome::Made(Request { result: Ok(()), .. }))
    }

    /// A reload or a stop has ended the delivery during the attempt, so a notification that has
    /// begun and not succeeded counts as failed.
    pub(super) fn count_abandoned(&self, index: usize) {
        let Some(series) = &self.series else { return };
        let reason = match &self.outcome {
            AttemptOutcome::Made(Request { result: Ok(()), .. }) => return,
            AttemptOutcome::Made(Request { result: Err(error), .. }) => error.reason(),
            _ => FailureReason::ContextCanceled,
        };

        series.fail(&self.flush, index, reason);
    }
}

/// The message that is due. There is a `limit` after a failure that old debts may have caused.
pub(super) fn due(
    flush: &Flush,
    integration: &ActiveIntegration,
    ledger: &Ledger,
    group: &GroupState<'_>,
    limit: Option<Scope>,
) -> Option<Content> {
    let due_by = |policy: &Policy| match limit {
        Some(limit) => ledger.due_after_failure(group, policy, limit),
        None => ledger.due(group, policy),
    };
    let mut policy = flush.policy(integration);
    let mut content = due_by(&policy)?;
    if !integration.is_fallback() {
        return Some(content);
    }

    // A fallback gets repeats only while the receiver that it stands in for fails. The reason does
    // not identify a repeat: it is "new alerts" if one of the alerts has fired anew.
    let watch = Watch::read(flush, integration, group);
    if !watch.has_failed() {
        policy.repeat_interval = Duration::MAX;
        content = due_by(&policy)?;
    }

    // The resolutions of a flush share a message with its new alerts, or they would be a false
    // all-clear. The close of a catch-up does not wait.
    let is_sequel = ledger.sent.as_ref().is_some_and(|sent| sent.is_partial);
    let only_resolves = !ledger.is_firing_due(&content.firing, group, &policy);
    let waits =
        only_resolves && !is_sequel && !content.is_partial && watch.expects_handover(ledger);

    (!waits).then_some(content)
}

impl AttemptTask {
    pub(super) async fn run(mut self, charge: MemoryCharge) -> AttemptReport {
        let attempt = AssertUnwindSafe(self.attempt(Arc::new(charge)));
        let outcome = attempt.catch_unwind().await.unwrap_or_else(|_| {
            error!(
                group_key = %self.flush.batch.key,
                "notification attempt panicked, will retry at the next group interval; report this \
                 as a bug"
            );
            self.flush.shared.note_loss(LossKind::Panic, "", "A notification attempt panicked.");
            AttemptOutcome::NothingDue
        });
        AttemptReport { flush: self.flush, series: self.series, outcome }
    }

    async fn attempt(&mut self, attempt_charge: Arc<MemoryCharge>) -> AttemptOutcome {
        let flush = Arc::clone(&self.flush);
        let AttemptMemory { rendering_bytes, lasting_bytes } = self.memory;

        // The charge of a small attempt includes its message.
        let message_charge = if self.memory.is_large() {
            // This attempt would be refused its claim, after it has taken the turn of another
            // large message. After a reload, each hanging request has such a successor.
            if self.slot.is_blocked {
                return AttemptOutcome::NotPermitted;
            }

            let slots_key = self.integration().slots_key;
            let room = flush.shared.messages.reserve(slots_key, rendering_bytes, lasting_bytes);
            let Some(charge) = Box::pin(room).await else { return AttemptOutcome::NotPermitted };
            Arc::new(charge)
        } else {
            Arc::clone(&attempt_charge)
        };

        let cluster = &flush.shared.cluster;
        cluster.wait_caught_up().await;
        let stalls = cluster.stalls();

        let permission = Permission::ask(&flush, self.integration()).await;
        let Some(permission) = permission.filter(|_| self.may_send(stalls) && self.keeps_turn())
        else {
            return AttemptOutcome::NotPermitted;
        };
        let mut attempt = match self.record_attempt().await {
            Ok(attempt) => attempt,
            Err(outcome) => return outcome,
        };
        if flush.is_muted_otherwise(&attempt.group).await || !self.may_send(stalls) {
            self.record_failure(&attempt, None).await;
            return AttemptOutcome::NotPermitted;
        }

        let listed = flush.recorded(&attempt.group.members, &attempt.content);
        let Content { urgency, is_partial, .. } = attempt.content;
        let shape = Shape::of(&attempt.content);
        let began = Instant::now();
        let result = Box::pin(self.send(&mut attempt, &permission, message_charge)).await;
        let duration = began.elapsed();
        let has_hung = result.is_err() && duration >= HUNG_AFTER;

        let result = match result {
            Ok(mut sent) => {
                flush.shared.recorder.record(|| self.event(listed, attempt.content.reason));
                self.record_success(attempt, &mut sent).await;
                self.finish_partly_sent(sent);
                Ok(())
            }
            Err(error) => {
                self.record_failure(&attempt, Some(&error)).await;
                Err(error)
            }
        };

        permission.release(if result.is_ok() { Release::Ok } else { Release::Failed });
        AttemptOutcome::Made(Request { result, shape, urgency, is_partial, has_hung, duration })
    }

    pub(super) fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.index]
    }

    /// False if a peer's attempt has failed while this node asked: another node may be next now.
    fn keeps_turn(&self) -> bool {
        let asked_for = self.decided_at.elapsed();
        turns(&self.flush, self.integration()).is_none_or(|turns| turns.free_for() >= asked_for)
    }

    /// False after a reload or a stop, and if this node may have missed something meanwhile.
    fn may_send(&self, stalls: u64) -> bool {
        let cluster = &self.flush.shared.cluster;
        !self.flush.active.stop.is_cancelled()
            && cluster.is_caught_up()
            && cluster.stalls() == stalls
    }

    async fn send(
        &mut self,
        attempt: &mut RecordedAttempt,
        permission: &Permission,
        charge: Arc<MemoryCharge>,
    ) -> Result<Sent, SendError> {
        let expired = attempt.group.expired_fingerprints(&attempt.content);
        let mut alerts = attempt.group.take_texts(&attempt.content, attempt.at);
        if let Some(cause) = &attempt.fallback_cause {
            alerts = alerts.into_iter().map(|alert| alert.into_fallback(cause)).collect();
        }

        let batch = notify::Batch {
            alerts,
            reason: attempt.content.reason.as_str(),
            receiver_data: attempt.data.clone(),
            situation: Situation {
                added: attempt.added.clone(),
                expired,
                ..self.situation(attempt)
            },
            charge: Some(charge),
        };
        let series = self.series.take().filter(|series| series.key_suffix == attempt.key_suffix);
        let series = match series {
            Some(series) => series,
            None => self.begin_series(&batch, &attempt.key_suffix).await,
        };
        let integration = self.integration();
        let mut span = series
            .span
            .inner("notify.Integration.Notify", Kind::Client)
            .with("alerting.notify.integration.name", integration.kind)
            .with("alerting.alerts.count", batch.alerts.len())
            .telling(integration.kind);

        let request = self.request(&series.context, &span, batch).boxed();

        let began = Instant::now();
        let age = || series.context.request_age(began);
        let peer_timeout = self.flush.shared.options.cluster.peer_timeout;
        let overdue = async {
            self.response_times.wait_overdue(age, peer_timeout).await;
            self.slot.mark_overdue();
            permission.mark_overdue();

            let group_key = &self.flush.batch.key;
            warn!(
                integration = integration.name,
                %group_key,
                "the receiver is slow to respond, so another node may send the same notification"
            );
            self.destination_removed().await
        };

        let patience = slow_request_limit(self.flush.shared.options.notify_fallback_after);
        let slow = series.context.wait_for_age(began, patience);

        let result = tokio::select! {
            biased;
            result = request => result,
            error = self.interruption(attempt, slow) => Err(error.uncertain()),
            error = overdue => Err(error.uncertain()),
        };
        attempt.queue_time = began.elapsed().saturating_sub(age());
        attempt.is_overdue = self.slot.is_overdue();
        if result.is_ok() {
            self.response_times.add(age());
        }

        if !matches!(result, Err(SendError::Waiting(_))) {
            self.flush.metrics(integration).attempt(began.elapsed(), result.is_err());
        }
        span.set("alerting.notify.error.recoverable", result.as_ref().is_err_and(SendError::retry));
        if let Err(error) = &result {
            span.fail(report(error));
        }

        self.series = Some(series);
        result
    }

    fn situation(&self, attempt: &RecordedAttempt) -> Situation {
        if attempt.content.firing.is_empty() {
            self.flush.still_firing(&attempt.group.members)
        } else if self.integration().is_fallback() {
            Situation::default()
        } else {
            Situation::of_route(&self.flush.route)
        }
    }

    /// Renders on the engine's thread, unless the group is large or the templates take long.
    async fn request(
        &self,
        context: &Arc<Context>,
        span: &Span,
        mut batch: notify::Batch,
    ) -> Result<Sent, SendError> {
        let notifier = Arc::clone(&self.integration().notifier);
        if !self.memory.is_large() {
            batch = match span.scope(notifier.send_if_cheap(context, batch)).await {
                Ok(result) => return result,
                Err(unsent) => unsent,
            };
        }

        let context = Arc::clone(context);
        let send = span.scope(async move { notifier.send(&context, batch).await });
        host::offload(send).boxed().await
    }

    /// Waits until the request has to be given up. From `slow` on, it has failed for the fallback.
    async fn interruption(&self, attempt: &RecordedAttempt, slow: impl Future) -> SendError {
        let shared = &self.flush.shared;
        let timeout = self.flush.policy(self.integration()).timeout;
        let timed_out = || {
            SendError::unavailable("no response in time", FailureReason::ContextDeadlineExceeded)
        };

        let stopped = async {
            if shared.stop.run_until_cancelled(slow).await.is_some() {
                self.record_slow_request(attempt, &timed_out());
            }
            shared.stop.cancelled().await;
            tokio::time::sleep(STOP_GRACE).await;
        };
        match tokio::time::timeout(timeout, stopped).await {
            Ok(()) => SendError::unavailable("the node stopped", FailureReason::ContextCanceled),
            Err(_) => timed_out(),
        }
    }

    /// Waits until a reload has removed the request's destination. The request would otherwise hold
    /// back this node's message to the new destination.
    async fn destination_removed(&self) -> SendError {
        let shared = &self.flush.shared;

        while !shared.stop.is_cancelled() {
            let active = shared.active.load_full();
            if !active.keeps_destination(self.integration()) {
                let text = "no response, and a reload has removed the destination";
                return SendError::unavailable(text, FailureReason::ContextCanceled);
            }
            active.stop.cancelled().await;
        }
        std::future::pending().await
    }

    async fn begin_series(&self, message: &notify::Batch, key_suffix: &str) -> Box<Series> {
        let Flush { shared, route, batch, span, .. } = &*self.flush;
        let kind = self.integration().kind;
        self.flush.metrics(self.integration()).begun();
        if let Some(why) = self.takeover {
            shared.metrics.takeover(why);
        }

        let labels = self.flush.labels();
        let route_labels = self.route_labels(&labels, &message.alerts).await;
        let mut context = Context::new(Arc::clone(&batch.key), labels, route_labels);
        if self.integration().is_fallback() {
            context = context.into_fallback(&route.receiver, key_suffix);
        } else {
            context.incident_suffix = key_suffix.into();
        }

        Box::new(Series {
            context: Arc::new(context),
            key_suffix: key_suffix.into(),
            span: span
                .inner("notify.RetryStage.Exec", Kind::Internal)
                .with("alerting.group.name", &*route.receiver)
                .with("alerting.integration.name", kind)
                .with("alerting.label.values", [kind, &route.receiver].as_slice())
                .with("alerting.alerts.count", batch.members.len()),
        })
    }

    async fn route_labels(&self, labels: &Arc<Labels>, alerts: &[Alert]) -> Kv {
        let Flush { active, route, .. } = &*self.flush;
        let budgets = &self.integration().notifier.budgets;
        if let Some(rendered) = active.route_labels_if_cheap(route, labels, alerts, budgets) {
            return rendered;
        }

        let turn = self.integration().notifier.rendering_turn().await;
        let flush = Arc::clone(&self.flush);
        let labels = Arc::clone(labels);
        let alerts = alerts.to_vec();
        let render = async move {
            let _turn = turn;
            flush.active.route_labels(&flush.route, &labels, &alerts)
        };
        host::offload(render).await
    }

    fn event(&self, alerts: Vec<NotifiedAlert>, reason: Reason) -> EventData {
        let Flush { shared, route, batch, .. } = &*self.flush;
        let labels = self.flush.labels();
        EventData::Notification(Box::new(events::Notification {
            alerts,
            group_info: event_data::group(&shared.recorder, route, batch.id, &batch.key, &labels),
            repeat_interval: route.repeat_interval,
            reason: events::reason(reason),
            flush_id: batch.number,
            integration: self.integration().kind,
            index: self.integration().addressee.index.into(),
        }))
    }

    /// Continues a postponed mail beyond any reload. A notification counts as failed at most once.
    fn finish_partly_sent(&self, Sent { missed, postponed, .. }: Sent) {
        let shared = &self.flush.shared;
        let ActiveIntegration { receiver, name, .. } = self.integration();
        let metrics = || self.flush.metrics(self.integration());
        if missed {
            shared.note_loss(LossKind::Recipient, receiver, name);
            metrics().failure(FailureReason::Other);
        }

        let Some(mail) = postponed else { return };
        let metrics = metrics();
        let owner = Arc::clone(shared);
        let route = Arc::clone(&self.flush.route);
        let group_key = Arc::clone(&self.flush.batch.key);
        let integration = self.integration().clone();
        shared.tasks.spawn(async move {
            let is_noted = mail.is_more_than_copy();
            let delivery = owner.stop.run_until_cancelled(Box::pin(mail.deliver()));
            let Some(has_arrived) = delivery.await else { return };

            if !has_arrived && !missed {
                owner.note_loss(LossKind::Recipient, &integration.receiver, &integration.name);
                metrics.failure(FailureReason::Other);
            }
            if is_noted {
                let active = owner.active.load_full();
                let mut view = LedgerView::read(&owner.tables, &active, &group_key, &integration);
                view.ledger.end_deferral();
                view.save(&owner, &route);
            }
        });
    }
}
