//! One attempt to notify: claim, record, send, and record the outcome.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use jiff::Timestamp;
use tocsin_cluster::{Need, Release};
use tocsin_core::history::{self, OUTCOME_UNKNOWN, Outcome};
use tocsin_core::ledger::{Confirmed, Failure, Ledger, Moment, Unconfirmed};
use tocsin_core::nflog::{Entry, Reason};
use tocsin_core::notification::Content;
use tokio::time::Instant;
use tracing::error;

use super::claim::Permission;
use crate::client::{FailureReason, SendError, report};
use crate::engine::flush::{Flush, GroupContent};
use crate::engine::state::config::ActiveIntegration;
use crate::engine::state::event_data;
use crate::events::{self, EventData, NotifiedAlert};
use crate::notify::{self, Context, ReceiverData, Sent};
use crate::trace::{Kind, Span};

/// Time for a request under way when the node stops.
const STOP_GRACE: Duration = Duration::from_secs(10);

pub(super) struct AttemptTask {
    pub(super) flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    pub(super) index: usize,
    pub(super) skips_catch_up: bool,
    pub(super) takeover: Option<&'static str>,
    pub(super) series: Option<Box<Series>>,
}

/// What the attempts share that count as one notification.
pub(super) struct Series {
    pub(super) span: Span,
    context: Context,
}

pub(super) struct AttemptReport {
    pub(super) flush: Arc<Flush>,
    pub(super) series: Option<Box<Series>>,
    pub(super) outcome: AttemptOutcome,
}

pub(super) enum AttemptOutcome {
    NothingDue,
    /// Another attempt is under way, or the decision to send is no longer valid.
    NotPermitted,
    Made {
        result: Result<(), SendError>,
        is_catch_up: bool,
    },
}

impl AttemptReport {
    pub(super) fn is_success(&self) -> bool {
        matches!(self.outcome, AttemptOutcome::Made { result: Ok(()), .. })
    }
}

/// An attempt that the ledger has recorded.
struct RecordedAttempt {
    content: Content,
    group: GroupContent,
    data: ReceiverData,
    at: Timestamp,
    moment: Moment,
}

/// The message that is due.
pub(super) fn due(
    flush: &Flush,
    integration: &ActiveIntegration,
    ledger: &Ledger,
    group: &GroupContent,
    skips_catch_up: bool,
) -> Option<Content> {
    let due = if skips_catch_up { Ledger::due_without_catch_up } else { Ledger::due };
    due(ledger, &flush.state(&group.members), &flush.policy(integration))
}

impl AttemptTask {
    pub(super) async fn run(mut self) -> AttemptReport {
        let outcome = AssertUnwindSafe(self.attempt()).catch_unwind().await.unwrap_or_else(|_| {
            error!(group_key = %self.flush.batch.key, "attempt panicked, the next flush tries again");
            AttemptOutcome::NothingDue
        });
        AttemptReport { flush: self.flush, series: self.series, outcome }
    }

    async fn attempt(&mut self) -> AttemptOutcome {
        let flush = Arc::clone(&self.flush);
        let cluster = &flush.shared.cluster;
        cluster.wait_caught_up().await;
        let stalls = cluster.stalls();

        let permission = Permission::ask(&flush, self.integration()).await;
        let Some(permission) = permission.filter(|_| self.may_send(stalls)) else {
            return AttemptOutcome::NotPermitted;
        };
        let Some(mut attempt) = self.record_attempt().await else {
            return AttemptOutcome::NothingDue;
        };
        if !self.may_send(stalls) || flush.is_muted_otherwise(&attempt.group) {
            self.record_failure(&attempt, None).await;
            return AttemptOutcome::NotPermitted;
        }

        let listed = flush.recorded(&attempt.group.members, &attempt.content);
        let is_catch_up = !attempt.content.catch_up.is_empty();
        let result = match Box::pin(self.send(&mut attempt)).await {
            Ok(mut sent) => {
                flush.shared.recorder.record(|| self.event(listed, attempt.content.reason));
                self.record_success(attempt, sent.receiver_data.take()).await;
                self.finish_partly_sent(sent);
                Ok(())
            }
            Err(error) => {
                self.record_failure(&attempt, Some(&error)).await;
                Err(error)
            }
        };

        permission.release(if result.is_ok() { Release::Ok } else { Release::Failed });
        AttemptOutcome::Made { result, is_catch_up }
    }

    fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.index]
    }

    /// False after a reload or a stop, and if this node may have missed something meanwhile.
    fn may_send(&self, stalls: u64) -> bool {
        let cluster = &self.flush.shared.cluster;
        !self.flush.active.stop.is_cancelled()
            && cluster.is_caught_up()
            && cluster.stalls() == stalls
    }

    /// Decides what to send, and makes sure that a crash of this node does not hide it.
    async fn record_attempt(&self) -> Option<RecordedAttempt> {
        let Flush { shared, route, .. } = &*self.flush;
        let integration = self.integration();
        let group = self.flush.current(true);
        let mut view = self.flush.ledger(integration);
        let content = due(&self.flush, integration, &view.ledger, &group, self.skips_catch_up)?;

        // An incident may be opened again; a chat begins a new thread for each outage.
        let continues = content.reason != Reason::First || integration.notifier.keeps_incidents();
        let previous = view.ledger.sent.as_ref().filter(|_| continues);
        let data = previous.map(|sent| sent.data.clone()).unwrap_or_default();

        let at = shared.clock.now();
        let moment = shared.cluster.put(|writer| writer.moment());
        let orphan = view.ledger.begin(&content, shared.cluster.name(), at, moment);
        let write = shared.cluster.write(Need::Attempt, move |writer| {
            view.write(shared, route, writer);
            if let Some(orphan) = orphan {
                shared.tables.history.write(writer, &view.key, orphan_entry(orphan));
            }
        });
        write.await;

        Some(RecordedAttempt { content, group, data, at, moment })
    }

    async fn send(&mut self, attempt: &mut RecordedAttempt) -> Result<Sent, SendError> {
        let batch = notify::Batch {
            alerts: attempt.group.take_texts(&attempt.content),
            reason: attempt.content.reason.as_str(),
            receiver_data: attempt.data.clone(),
        };
        let series = self.series.take().unwrap_or_else(|| self.begin_series(&batch));
        let integration = self.integration();
        let mut span = series
            .span
            .inner("notify.Integration.Notify", Kind::Client)
            .with("alerting.notify.integration.name", integration.kind)
            .with("alerting.alerts.count", batch.alerts.len())
            .telling(integration.kind);

        let began = Instant::now();
        let result = tokio::select! {
            biased;
            result = span.scope(integration.notifier.send(&series.context, batch)) => result,
            error = self.interruption() => Err(error.uncertain()),
        };

        if !matches!(result, Err(SendError::Waiting(_))) {
            let metrics =
                self.flush.shared.metrics.integration(integration.kind, &self.flush.route.receiver);
            metrics.attempt(began.elapsed(), result.is_err());
        }
        span.set("alerting.notify.error.recoverable", result.as_ref().is_err_and(SendError::retry));
        if let Err(error) = &result {
            span.fail(report(error));
        }

        self.series = Some(series);
        result
    }

    /// Waits until the request has to be given up.
    async fn interruption(&self) -> SendError {
        let timeout = self.flush.policy(self.integration()).timeout;
        let stopped = async {
            self.flush.shared.stop.cancelled().await;
            tokio::time::sleep(STOP_GRACE).await;
        };
        match tokio::time::timeout(timeout, stopped).await {
            Ok(()) => SendError::unavailable("the node stopped", FailureReason::ContextCanceled),
            Err(_) => {
                SendError::unavailable("no answer in time", FailureReason::ContextDeadlineExceeded)
            }
        }
    }

    fn begin_series(&self, message: &notify::Batch) -> Box<Series> {
        let Flush { shared, active, route, batch, span, .. } = &*self.flush;
        let kind = self.integration().kind;
        shared.metrics.integration(kind, &route.receiver).begun();
        if let Some(why) = self.takeover {
            shared.metrics.takeover(why);
        }

        let labels = self.flush.labels();
        let route_labels = active.route_labels(route, &labels, &message.alerts);
        Box::new(Series {
            context: Context::new(Arc::clone(&batch.key), labels, route_labels),
            span: span
                .inner("notify.RetryStage.Exec", Kind::Internal)
                .with("alerting.group.name", &*route.receiver)
                .with("alerting.integration.name", kind)
                .with("alerting.label.values", [kind, &route.receiver].as_slice())
                .with("alerting.alerts.count", batch.members.len()),
        })
    }

    async fn record_success(&self, attempt: RecordedAttempt, new_data: Option<ReceiverData>) {
        let Flush { shared, route, batch, span, .. } = &*self.flush;
        let history = self.history_entry(&attempt, Outcome::Sent, String::new());
        let RecordedAttempt { content, group, data, at, moment } = attempt;
        let data = new_data.unwrap_or(data);
        let _span = span
            .inner("notify.SetNotifiesStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", content.firing.len() + content.resolved.len());

        let mut view = self.flush.ledger(self.integration());
        let is_catch_up = !content.catch_up.is_empty();
        let message = Confirmed { moment, at, tick: batch.tick, is_catch_up, data: data.clone() };
        view.ledger.confirm(&content.firing, &content.resolved, message);

        // Alertmanager would send every resolution that the log does not list.
        let state = self.flush.state(&group.members);
        let resolved = state.hashes(|member| member.has_ended() && !view.ledger.needs(member.hash));
        let entry =
            Entry { timestamp: at, flush_at: batch.tick, firing: content.firing, resolved, data };

        let write = shared.cluster.write(Need::Log, move |writer| {
            view.write(shared, route, writer);
            shared.tables.log.write(writer, &view.key, entry, shared.log_expiry(route), moment);
            shared.tables.history.write(writer, &view.key, history);
        });
        write.await;
    }

    /// Without an error, the attempt was withdrawn before its request.
    async fn record_failure(&self, attempt: &RecordedAttempt, error: Option<&SendError>) {
        let Flush { shared, route, .. } = &*self.flush;
        let is_uncertain = error.is_some_and(SendError::is_uncertain);
        let history = error.map(|error| {
            let outcome = if error.retry() { Outcome::Retried } else { Outcome::Failed };
            let doubt = if is_uncertain { OUTCOME_UNKNOWN } else { "" };
            self.history_entry(attempt, outcome, format!("{doubt}{}", report(error)))
        });

        let mut view = self.flush.ledger(self.integration());
        let failure = if is_uncertain { Failure::Unknown } else { Failure::NotDelivered };
        view.ledger.fail(&attempt.content, attempt.moment, failure);

        let write = shared.cluster.write(Need::Log, move |writer| {
            view.write(shared, route, writer);
            if let Some(history) = history {
                shared.tables.history.write(writer, &view.key, history);
            }
        });
        write.await;
    }

    fn history_entry(
        &self,
        attempt: &RecordedAttempt,
        outcome: Outcome,
        text: String,
    ) -> history::Attempt {
        history::Attempt {
            at: attempt.at,
            node: self.flush.shared.cluster.name().into(),
            reason: attempt.content.reason,
            outcome,
            text: text.into(),
            firing: count(&attempt.content.firing),
            resolved: count(&attempt.content.resolved),
        }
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
        let Flush { shared, route, .. } = &*self.flush;
        let metrics = || shared.metrics.integration(self.integration().kind, &route.receiver);
        if missed {
            metrics().failure(FailureReason::Other);
        }

        let Some(mail) = postponed else { return };
        let metrics = metrics();
        let stop = shared.stop.clone();
        shared.tasks.spawn(async move {
            let has_arrived = stop.run_until_cancelled(Box::pin(mail.deliver())).await;
            if has_arrived == Some(false) && !missed {
                metrics.failure(FailureReason::Other);
            }
        });
    }
}

/// The history entry of an attempt whose sender has reported no outcome.
fn orphan_entry(orphan: Unconfirmed) -> history::Attempt {
    history::Attempt {
        at: orphan.at,
        node: orphan.node,
        reason: orphan.reason,
        outcome: Outcome::Retried,
        text: format!("{OUTCOME_UNKNOWN}the node died or was cut off during the request").into(),
        firing: count(&orphan.firing),
        resolved: orphan.resolved,
    }
}

fn count(alerts: &[u64]) -> u32 {
    u32::try_from(alerts.len()).unwrap_or(u32::MAX)
}
