//! One attempt to notify: the peers are asked, the request is made, and its result is written.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_cluster::{Claim, ClaimRequest, Grant, Release, kind};
use tocsin_core::history;
use tocsin_core::nflog::{Entry, EntryKey, Reason};
use tocsin_core::notification::{self, Content, MemberState, Notified};
use tocsin_core::time;
use tocsin_service::host::random_unit;
use tokio::time::Instant;

use super::Flush;
use super::active::ActiveDelivery;
use super::delivery::{Decision, Delivery};
use super::evaluation::GroupContent;
use crate::client::{SendError, report};
use crate::engine::state::config::ActiveIntegration;
use crate::engine::state::event_data;
use crate::events::{self, EventData, NotifiedAlert};
use crate::notify::{self, Context, ReceiverData, Sent};
use crate::trace::{Kind, Span};

/// Time for a request under way when the node stops.
const GRACE: Duration = Duration::from_secs(10);

/// `None` if there was no answer in time.
type AttemptResult = Option<Result<Sent, SendError>>;

/// An attempt that the peers have granted.
pub(super) struct PendingAttempt {
    content: Content,
    /// What the receiver knows once the attempt has arrived.
    notified: Notified,
    /// The group when the attempt was made.
    members: Vec<MemberState>,
    data: ReceiverData,
    /// The group for the event recorder; empty unless it is on.
    recorded: Vec<NotifiedAlert>,
    grant: Grant,
    _active: ActiveDelivery,
}

impl Delivery {
    /// Makes an attempt ready if no peer objects. `None`: something may have changed, all is to be decided anew.
    pub(super) async fn claim(
        &mut self,
        key: &EntryKey,
        known: Decision,
    ) -> Option<(Box<PendingAttempt>, notify::Batch)> {
        let Flush { shared, batch, .. } = &*self.flush;
        let notifier = &self.integration().notifier;
        let active = shared.sending.begin(key).await?;
        let twice = shared.options.cluster.peer_timeout * 2;
        let request = ClaimRequest {
            kind: kind::LOG,
            key: Bytes::copy_from_slice(key.text().as_bytes()),
            group_key: batch.key.as_bytes().to_vec().into(),
            known: known.logged.as_ref().map(|logged| logged.stamp),
            hold: twice.max(notifier.timeout().unwrap_or_default()),
        };
        let grant = match shared.cluster.claim(request).await {
            Claim::Granted(grant) => {
                let is_current = !self.flush.is_muted_otherwise(&known.group)
                    && known.stalls == shared.cluster.stalls();
                Some(grant).filter(|grant| is_current && grant.begin())?
            }
            Claim::Busy(busy) => {
                drop((known, active));
                self.release_permit();
                busy.wait(pause_while_busy(self.busy_answers)).await;
                self.busy_answers = self.busy_answers.saturating_add(1);
                return None;
            }
            Claim::Done => return None,
        };
        let content = known.content;
        let reason = content.reason;
        // An incident may be opened again; a chat begins a new thread for each outage.
        let goes_on = reason != Reason::First || notifier.keeps_incidents();
        let logged = known.logged.filter(|_| goes_on);
        let data = logged.map_or_else(ReceiverData::new, |logged| logged.entry.data);
        let GroupContent { members, alerts, .. } = Arc::unwrap_or_clone(known.group);
        let hashes: HashSet<u64> =
            content.firing.iter().chain(&content.resolved).copied().collect();
        let recorded = match shared.recorder.is_on() {
            true => self.flush.recorded(&members, &hashes),
            false => Vec::new(),
        };
        let alerts = alerts.into_iter().filter(|alert| hashes.contains(&alert.hash));
        let alerts = alerts.map(|alert| alert.text).collect();
        let pending = Box::new(PendingAttempt {
            notified: known.notified.after(&content, shared.clock.now(), batch.tick),
            content,
            members,
            data: data.clone(),
            recorded,
            grant,
            _active: active,
        });
        Some((pending, notify::Batch { alerts, reason: reason.as_str(), receiver_data: data }))
    }

    /// Makes the attempt, and writes its result. After a stop the request has [`GRACE`] to finish; the deadline drops it at once.
    pub(super) async fn attempt(
        &mut self,
        key: &EntryKey,
        pending: PendingAttempt,
        batch: notify::Batch,
    ) -> AttemptResult {
        let flush = Arc::clone(&self.flush);
        let Flush { shared, active, route, deadline, .. } = &*flush;
        let context =
            self.context.take().map_or_else(|| flush.context(&batch.alerts), |kept| *kept);
        // The log stamps a success with this moment, so that an attempt begun later always wins.
        let (began, moment) = (Instant::now(), shared.cluster.put(|writer| writer.moment()));
        pending.grant.sending();
        let stopped = async {
            active.stop.cancelled().await;
            tokio::time::sleep(GRACE).await;
        };
        let result = tokio::select! {
            biased;
            result = self.send(&context, batch) => Some(result),
            () = tokio::time::sleep_until(*deadline) => None,
            () = stopped => None,
        };
        if !matches!(result, Some(Err(SendError::Waiting(_)))) {
            let metrics = shared.metrics.integration(self.integration().kind, &route.receiver);
            metrics.attempt(began.elapsed(), !matches!(result, Some(Ok(_))));
        }
        // Labels of the route stay as they were rendered first.
        if !route.labels.is_empty() || context.kept().is_some() {
            self.context = Some(Box::new(context));
        }
        let at = time::sub(shared.clock.now(), began.elapsed());
        self.write(key, pending, &result, (at, moment)).await;
        result
    }

    async fn send(&self, context: &Context, batch: notify::Batch) -> Result<Sent, SendError> {
        let integration = self.integration();
        let mut span = self
            .span
            .inner("notify.Integration.Notify", Kind::Client)
            .with("alerting.notify.integration.name", integration.kind)
            .with("alerting.alerts.count", batch.alerts.len())
            .telling(integration.kind);
        let result = span.scope(integration.notifier.send(context, batch)).await;
        let retry = result.as_ref().is_err_and(SendError::retry);
        span.set("alerting.notify.error.recoverable", retry);
        if let Err(error) = &result {
            span.fail(report(error));
        }
        result
    }

    /// Writes the attempt into the history, and a successful one into the log, too.
    async fn write(
        &self,
        key: &EntryKey,
        mut pending: PendingAttempt,
        result: &AttemptResult,
        (at, moment): (Timestamp, u64),
    ) {
        let Flush { shared, route, batch, .. } = &*self.flush;
        let attempt = pending.for_history(shared.cluster.name(), result, at);
        let Some(Ok(sent)) = result else {
            let is_uncertain =
                |result: &Result<_, _>| result.as_ref().is_err_and(SendError::is_uncertain);
            let may_have_arrived = result.as_ref().is_none_or(is_uncertain);
            let unconfirmed = may_have_arrived.then(|| pending.entry(batch.tick, at, None));
            shared.write_history(key, attempt, unconfirmed);
            return pending.grant.release(Release::Failed);
        };
        shared.recorder.record(|| pending.event(&self.flush, self.integration()));
        let entry = pending.entry(batch.tick, at, sent.receiver_data.clone());
        let _span = Span::child("notify.SetNotifiesStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", entry.firing.len() + entry.resolved.len());
        let mut notified = pending.notified;
        notified.at = Some(at);
        shared.write_log(key, entry, &notified, moment, shared.log_expiry(route), attempt).await;
        pending.grant.release(Release::Ok);
    }
}

/// After a peer has said that it is sending: 200 ms, doubling to 5 s, ± 25 %.
fn pause_while_busy(answers: u8) -> Duration {
    let pause = Duration::from_millis(200 << answers.min(5)).min(Duration::from_secs(5));
    pause.mul_f64(0.75 + random_unit() / 2.0)
}

impl PendingAttempt {
    /// What the notification log keeps once this attempt has arrived. Ends of which nobody is to be notified are listed, too: older nodes would
    /// send them otherwise.
    fn entry(&self, tick: Timestamp, at: Timestamp, data: Option<ReceiverData>) -> Entry {
        Entry {
            timestamp: at,
            flush_at: tick,
            firing: self.content.firing.clone(),
            resolved: notification::hashes(&self.members, |one| {
                one.has_ended && !self.notified.is_unresolved(one.hash)
            }),
            data: data.unwrap_or_else(|| self.data.clone()),
        }
    }

    fn for_history(&self, node: &str, result: &AttemptResult, at: Timestamp) -> history::Attempt {
        let (outcome, text) = match result {
            Some(Ok(_)) => (history::Outcome::Sent, String::new()),
            Some(Err(error)) if error.retry() => (history::Outcome::Retried, report(error)),
            Some(Err(error)) => (history::Outcome::Failed, report(error)),
            None => (history::Outcome::Failed, "no answer in time".to_owned()),
        };
        history::Attempt {
            at,
            node: node.into(),
            reason: self.content.reason,
            outcome,
            text: text.into(),
            firing: u32::try_from(self.content.firing.len()).unwrap_or(u32::MAX),
            resolved: u32::try_from(self.content.resolved.len()).unwrap_or(u32::MAX),
        }
    }

    /// The event of a notification that has arrived.
    fn event(&mut self, flush: &Flush, integration: &ActiveIntegration) -> EventData {
        let Flush { shared, route, batch, .. } = flush;
        let group =
            event_data::group(&shared.recorder, route, batch.id, &batch.key, &flush.labels());
        EventData::Notification(Box::new(events::Notification {
            alerts: std::mem::take(&mut self.recorded),
            group_info: group,
            repeat_interval: route.repeat_interval,
            reason: events::reason(self.content.reason),
            flush_id: batch.number,
            integration: integration.kind,
            index: integration.index.into(),
        }))
    }
}
