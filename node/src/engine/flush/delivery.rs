//! The delivery of a group to one integration. It is a task while it works or asks the peers. While it waits for its turn among the nodes,
//! for a permit or for the next attempt, it is a row of [`super::waiting`].

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tocsin_core::nflog::EntryKey;
use tocsin_core::notification::{Content, Notified};
use tocsin_service::host::random_unit;
use tokio::time::Instant;
use tracing::{debug, error};

use super::Flush;
use super::attempt::PendingAttempt;
use super::due::DueFacts;
use super::evaluation::GroupContent;
use super::retry::{GiveUp, Retries};
use super::waiting::{Topic, Wait};
use crate::client::{FailureReason, SendError};
use crate::engine::state::backlog::REQUESTS_MAX;
use crate::engine::state::config::ActiveIntegration;
use crate::engine::tables::nflog::Logged;
use crate::notify::{self, Context, PostponedMail};
use crate::trace::{Kind, Span};

/// An address that takes no connection is tried at least this often.
const RETRY_UNREACHABLE_EVERY: Duration = Duration::from_secs(10);

/// The delivery of one flush to one integration. Small: it holds nothing that can be read again after a wait.
pub(in crate::engine) struct Delivery {
    pub(super) flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    place: usize,
    retries: Retries,
    /// How often a peer has answered that it is sending.
    pub(super) busy_answers: u8,
    /// That of the last attempt, if it holds more than the group.
    pub(super) context: Option<Box<Context>>,
    /// It has one of the [`REQUESTS_MAX`] permits; never while it waits.
    has_permit: bool,
    /// It tries an address that takes no connection, for all deliveries that have something to send there: an hour of outage costs one
    /// attempt at a time, and a receiver that is back gets everything at once.
    retry_permit: Option<Topic>,
    /// Why this node notifies in place of the group's owner, if it does.
    takeover: Option<&'static str>,
    /// From the first attempt to the last.
    pub(super) span: Span,
}

/// What a delivery does next.
enum Next<T> {
    End,
    Wait(Wait),
    Send(T),
}

/// What is to be sent, and what that was decided on.
pub(super) struct Decision {
    pub(super) content: Content,
    pub(super) group: Arc<GroupContent>,
    pub(super) logged: Option<Logged>,
    pub(super) notified: Notified,
    /// Stalls of the process until then.
    pub(super) stalls: u64,
}

impl Delivery {
    pub(super) fn new(flush: Arc<Flush>, place: usize) -> Self {
        let (retries, busy_answers, context, has_permit, retry_permit, takeover, span) =
            Default::default();
        Self {
            flush,
            place,
            retries,
            busy_answers,
            context,
            has_permit,
            retry_permit,
            takeover,
            span,
        }
    }

    /// Goes on after a wait.
    pub(super) fn resume(self) {
        tokio::spawn(self.run(None));
    }

    /// Works until it ends or has to wait. `first`: the group, if the flush has just evaluated it.
    pub(super) async fn run(mut self, first: Option<Arc<GroupContent>>) {
        let flush = Arc::clone(&self.flush);
        let wait = flush.unless_panic(flush.span.scope(self.work(first))).await;
        self.release_permit();
        match wait.flatten() {
            Some(wait) => self.wait(wait),
            None => self.end(),
        }
        flush.leave().await;
    }

    fn wait(self, wait: Wait) {
        let active = Arc::clone(&self.flush.active);
        if active.stop.is_cancelled() {
            return self.resume();
        }
        let until = wait.until.min(self.flush.deadline);
        active.waiting.add(self, Wait { until, ..wait });
    }

    /// Lets go of the flush.
    fn end(mut self) {
        self.release_retry_permit();
    }

    pub(super) fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.place]
    }

    /// `None`: the delivery has ended.
    async fn work(&mut self, first: Option<Arc<GroupContent>>) -> Option<Wait> {
        self.try_once(first).await.map_err(|why| self.give_up(why)).ok()?
    }

    /// Makes at most one attempt.
    async fn try_once(&mut self, first: Option<Arc<GroupContent>>) -> Result<Option<Wait>, GiveUp> {
        let flush = Arc::clone(&self.flush);
        let key = flush.entry_key(self.integration());
        let (pending, batch) = match flush.in_time(self.next(&key, first)).await? {
            Next::End => return Ok(None),
            Next::Wait(wait) => return Ok(Some(wait)),
            Next::Send(attempt) => attempt,
        };
        self.begin();
        let result = Box::pin(self.attempt(&key, *pending, batch)).await;
        self.retries.note(&flush.integrations()[self.place].name, result.as_ref());
        let result = result.ok_or_else(|| flush.is_over().unwrap_or(GiveUp::Deadline))?;
        let unreachable = result.as_ref().err().and_then(SendError::unreachable);
        let unreachable = unreachable.map(|address| self.integration().permit.retry(address));
        self.note_reached(unreachable);
        match result {
            Ok(sent) => {
                self.note_partly_sent(sent.missed, sent.postponed);
                Ok(None)
            }
            Err(error) if error.retry() => Ok(Some(self.pause(&key, &error, unreachable))),
            Err(_) => Err(GiveUp::Refused),
        }
    }

    /// Decides until there is nothing to send now, or the peers have granted an attempt.
    async fn next(
        &mut self,
        key: &EntryKey,
        mut first: Option<Arc<GroupContent>>,
    ) -> Next<(Box<PendingAttempt>, notify::Batch)> {
        loop {
            let cluster = &self.flush.shared.cluster;
            // This node may have missed something in a start or a stall.
            let has_waited = cluster.wait_caught_up().await;
            let stalls = cluster.stalls();
            let first = first.take().filter(|_| !has_waited && stalls == self.flush.stalls);
            let decision = match self.decide(key, first, stalls) {
                Next::End => return Next::End,
                Next::Wait(wait) => return Next::Wait(wait),
                Next::Send(decision) => decision,
            };
            // In a box: most deliveries never get here.
            if let Some(attempt) = Box::pin(self.claim(key, decision)).await {
                return Next::Send(attempt);
            }
        }
    }

    /// Decides on `group` or else on the group as it is now.
    fn decide(
        &mut self,
        key: &EntryKey,
        group: Option<Arc<GroupContent>>,
        stalls: u64,
    ) -> Next<Decision> {
        // A retry will most likely send: with a permit, the texts are read at once.
        if 0 < self.retries.attempts() && !self.try_permit() {
            return self.wait_for_permit();
        }
        let flush = Arc::clone(&self.flush);
        let Flush { shared, route, batch, members, .. } = &*flush;
        let group = group.unwrap_or_else(|| {
            Arc::new(flush.evaluate(&shared.dispatch.members(batch.id), self.has_permit).content)
        });
        let _span = Span::child("notify.DedupStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", group.members.len());
        let logged = shared.metrics.log_query(|| shared.tables.log.get(key));
        let policy = flush.policy(self.integration());
        // An alert that was over when the flush began, and fires again, is a new outage.
        let notified = shared.tables.notified.get(key).after_flush(members, &policy, batch.tick);
        let facts = DueFacts {
            now: shared.clock.now(),
            tick: batch.tick,
            group_interval: route.group_interval,
            policy,
            members: &group.members,
            logged: logged.as_ref(),
            notified: &notified,
        };
        let Some(content) = facts.due() else { return Next::End };
        if let Some(wait) = self.wait_for_turn(key) {
            return Next::Wait(wait);
        }
        if !self.try_permit() {
            return self.wait_for_permit();
        }
        if !group.has_texts {
            // Now that there is a permit, the texts are read, too.
            return self.decide(key, None, stalls);
        }
        Next::Send(Decision { content, group, logged, notified, stalls })
    }

    /// `None` if it is this node's turn: it owns the group, has waited as long as its rank says, or all nodes before it have failed.
    fn wait_for_turn(&mut self, key: &EntryKey) -> Option<Wait> {
        let Flush { shared, batch, began, .. } = &*self.flush;
        let (rank, key) = (shared.cluster.rank(batch.key.as_bytes()), key.text());
        let until = *began + shared.cluster.rank_wait(rank.own);
        self.takeover = if rank.is_owner() {
            None
        } else if until <= Instant::now() {
            Some("waited")
        } else {
            shared.cluster.all_better_failed(key.as_bytes(), &rank).then_some("failed")
        };
        (!rank.is_owner() && self.takeover.is_none()).then(|| Wait {
            topics: [Topic::entry(key), Topic::failure(key.as_bytes()), Topic::RANKS].into(),
            until,
        })
    }

    fn try_permit(&mut self) -> bool {
        let waiting = &self.flush.active.waiting;
        self.has_permit =
            self.has_permit || waiting.try_permit(self.integration().permit, REQUESTS_MAX);
        self.has_permit
    }

    fn wait_for_permit(&self) -> Next<Decision> {
        Next::Wait(Wait { topics: [self.integration().permit].into(), until: self.flush.deadline })
    }

    pub(super) fn release_permit(&mut self) {
        if std::mem::take(&mut self.has_permit)
            && let Some(next) = self.flush.active.waiting.release(self.integration().permit)
        {
            Self { has_permit: true, ..next }.resume();
        }
    }

    fn release_retry_permit(&mut self) {
        if let Some(permit) = self.retry_permit.take()
            && let Some(next) = self.flush.active.waiting.release(permit)
        {
            let pause = next.pause_for_all();
            Self { retry_permit: Some(permit), ..next }.wait(pause);
        }
    }

    /// The wait after a failed attempt. `unreachable`: the permit for the address that took no connection.
    fn pause(&mut self, key: &EntryKey, error: &SendError, unreachable: Option<Topic>) -> Wait {
        let Some(permit) = unreachable else {
            return Wait::pause(self.retries.pause(error.retry_after(), random_unit()));
        };
        if self.flush.is_notified(key) {
            Wait::pause(Duration::ZERO)
        } else if self.retry_permit.is_some() || self.flush.active.waiting.try_permit(permit, 1) {
            self.retry_permit = Some(permit);
            self.pause_for_all()
        } else {
            Wait { topics: [permit, Topic::entry(key.text())].into(), until: self.flush.deadline }
        }
    }

    /// The wait of the delivery that has a `retry_permit`.
    fn pause_for_all(&self) -> Wait {
        Wait::pause(self.retries.pause(Duration::ZERO, random_unit()).min(RETRY_UNREACHABLE_EVERY))
    }

    /// Wakes the deliveries for which this one has tried an address, unless that is still `unreachable`.
    fn note_reached(&mut self, unreachable: Option<Topic>) {
        if let Some(permit) = self.retry_permit.filter(|permit| unreachable != Some(*permit)) {
            self.flush.active.waiting.wake(permit);
            self.release_retry_permit();
        }
    }

    /// Counts the notification, unless an attempt has been made.
    fn begin(&mut self) {
        if 0 < self.retries.attempts() {
            return;
        }
        let Flush { shared, route, batch, .. } = &*self.flush;
        let (kind, receiver) = (self.integration().kind, &*route.receiver);
        self.span = Span::child("notify.RetryStage.Exec", Kind::Internal)
            .with("alerting.group.name", receiver)
            .with("alerting.integration.name", kind)
            .with("alerting.label.values", [kind, receiver].as_slice())
            .with("alerting.alerts.count", batch.members.len());
        shared.metrics.integration(kind, receiver).begun();
        if let Some(why) = self.takeover {
            shared.metrics.takeover(why);
        }
    }

    fn give_up(&mut self, why: GiveUp) {
        self.begin();
        let Flush { shared, active, route, batch, has_failed, .. } = &*self.flush;
        let (reason, error) = self.retries.failure(&self.integration().name, why);
        let (receiver, group_key) = (&route.receiver, &batch.key);
        shared.metrics.integration(self.integration().kind, receiver).failure(reason);
        if active.stop.is_cancelled() {
            debug!(%receiver, %group_key, %error, "Notify for alerts failed");
        } else {
            error!(%receiver, %group_key, %error, "Notify for alerts failed");
        }
        has_failed.store(true, Ordering::Relaxed);
    }

    /// Goes on with a postponed mail beyond this flush and any reload. A notification counts as failed at most once.
    fn note_partly_sent(&self, has_missed: bool, postponed: Option<Box<PostponedMail>>) {
        let Flush { shared, route, .. } = &*self.flush;
        let metrics = || shared.metrics.integration(self.integration().kind, &route.receiver);
        if has_missed {
            metrics().failure(FailureReason::Other);
        }
        let Some(mail) = postponed else { return };
        let (metrics, stop) = (metrics(), shared.stop.clone());
        shared.tasks.spawn(async move {
            let has_arrived = stop.run_until_cancelled(Box::pin(mail.deliver())).await;
            if has_arrived == Some(false) && !has_missed {
                metrics.failure(FailureReason::Other);
            }
        });
    }
}
