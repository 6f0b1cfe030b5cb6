//! The delivery of a group to one integration: waits for its turn among the nodes, asks the peers before each attempt,
//! and logs the result.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hashbrown::HashSet;
use jiff::Timestamp;
use tocsin_cluster::{Claim, ClaimRequest, Release, Stamp, Table as _, kind};
use tocsin_core::history;
use tocsin_core::nflog::{EntryKey, Reason};
use tocsin_core::notification::{Content, MemberState, Notified};
use tocsin_core::time;
use tokio::sync::SemaphorePermit;
use tokio::time::Instant;

use super::Flush;
use super::attempt::PendingAttempt;
use super::evaluation::GroupContent;
use super::step::{FlushOutcome, Step, StepFacts, is_done_by};
use super::unreachable::RetryPermit;
use crate::client::{SendError, report};
use crate::engine::live::LiveIntegration;
use crate::engine::log::Logged;
use crate::notify::{self, Attempt, Attempts, Context, ReceiverData, Sent};
use crate::trace::{Kind, Span};

/// An address that takes no connection is tried at least this often.
const RETRY_UNREACHABLE_EVERY: Duration = Duration::from_secs(10);

/// The delivery of one flush to one integration.
pub(super) struct GroupDelivery<'a> {
    flush: &'a Flush,
    integration: &'a LiveIntegration,
    key: &'a EntryKey,
    /// Made for the first attempt: most deliveries only wait until the group's owner has notified.
    context: Option<Context>,
    /// The content at the start of the flush, as long as nothing can have changed since.
    first: Option<Arc<GroupContent>>,
    /// The group at the start of the flush.
    members: &'a [MemberState],
    permit: Option<SemaphorePermit<'a>>,
    pending: Option<Box<PendingAttempt<'a>>>,
    claim_backoff: ClaimBackoff,
    outcome: FlushOutcome,
    /// Why this node notifies in place of the group's owner, if it does.
    takeover: Option<&'static str>,
    /// An attempt has been made; the notification is counted.
    has_begun: bool,
    retry_permit: Option<RetryPermit>,
    /// From the first attempt to the last.
    span: Span,
}

/// What a delivery does next. Small, since thousands may wait with it.
enum Next {
    Stop(FlushOutcome),
    /// With the stamp of the entry that the log has so far.
    WaitForTurn(Option<Stamp>),
    WaitForPermit,
    Claim(Box<Decision>),
}

/// What is to be sent, and what that was decided on.
struct Decision {
    content: Content,
    group: Arc<GroupContent>,
    logged: Option<Logged>,
    notified: Notified,
    /// Stalls of the process until then.
    stalls: u64,
}

impl<'a> GroupDelivery<'a> {
    pub(super) fn new(
        flush: &'a Flush,
        (integration, key): (&'a LiveIntegration, &'a EntryKey),
        content: Arc<GroupContent>,
        members: &'a [MemberState],
    ) -> Self {
        Self {
            flush,
            integration,
            key,
            context: None,
            first: Some(content),
            members,
            permit: None,
            pending: None,
            claim_backoff: ClaimBackoff::default(),
            outcome: FlushOutcome::UpToDate,
            takeover: None,
            has_begun: false,
            retry_permit: None,
            span: Span::default(),
        }
    }

    /// How a delivery ended that had nothing to send.
    pub(super) fn outcome(&self) -> FlushOutcome {
        self.outcome
    }

    /// Counts the notification, once.
    pub(super) fn begin(&mut self) {
        if self.has_begun {
            return;
        }
        self.has_begun = true;
        let receiver = &*self.flush.route.receiver;
        let (kind, alerts) = (self.integration.kind, self.flush.batch.members.len());
        self.span = Span::child("notify.RetryStage.Exec", Kind::Internal)
            .with("alerting.group.name", receiver)
            .with("alerting.integration.name", kind)
            .with("alerting.label.values", [kind, receiver].as_slice())
            .with("alerting.alerts.count", alerts);
        self.flush.shared.counts.integration(kind, receiver).begun();
        if let Some(why) = self.takeover {
            self.flush.shared.counts.takeover(why);
        }
    }

    /// Waits until this node has heard what it missed in a start or a stall. Answers the number of stalls until then.
    async fn catch_up(&mut self) -> u64 {
        let cluster = &self.flush.shared.cluster;
        let has_waited = cluster.wait_caught_up().await;
        let stalls = cluster.stalls();
        if has_waited || stalls != self.flush.stalls {
            self.first = None;
        }
        stalls
    }

    /// Decides on the group as it is now; with texts if this delivery has a permit.
    fn decide(&mut self, stalls: u64) -> Next {
        let Flush { shared, route, batch, .. } = self.flush;
        let group = self.group();
        let _span = Span::child("notify.DedupStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", group.members.len());
        let logged = shared.counts.log_query(|| shared.log.get(self.key));
        let policy = self.flush.policy(self.integration);
        // An alert that was over when the flush began, and fires again, is a new outage.
        let notified = shared.notified.get(self.key).after_flush(self.members, &policy, batch.tick);
        let facts = StepFacts {
            now: shared.clock.now(),
            tick: batch.tick,
            group_interval: route.group_interval,
            policy,
            members: &group.members,
            logged: logged.as_ref(),
            notified: &notified,
        };
        match facts.step(|| self.turn().is_none()) {
            Step::Stop(outcome) => Next::Stop(outcome),
            Step::WaitForPeers => Next::WaitForTurn(logged.map(|logged| logged.stamp)),
            Step::Send(_) if !self.try_permit() => Next::WaitForPermit,
            // Now that there is a permit, the texts are read, too.
            Step::Send(_) if !group.has_texts => self.decide(stalls),
            Step::Send(content) => {
                Next::Claim(Box::new(Decision { content, group, logged, notified, stalls }))
            }
        }
    }

    /// The group now; with texts if this delivery may send at once.
    fn group(&mut self) -> Arc<GroupContent> {
        let with_texts = self.permit.is_some();
        let first = self.first.take().filter(|first| first.has_texts || !with_texts);
        first.unwrap_or_else(|| {
            let members = self.flush.shared.dispatch.members(self.flush.batch.id);
            Arc::new(self.flush.evaluate(&members, with_texts).content)
        })
    }

    /// When it will be this node's turn at the latest. `None` if it is now: the node owns the group, has waited as long as its rank says, or all
    /// nodes before it have failed.
    fn turn(&mut self) -> Option<Instant> {
        let Flush { shared, batch, began, .. } = self.flush;
        let rank = shared.cluster.rank(batch.key.as_bytes());
        let turn_at = *began + shared.cluster.rank_wait(rank.own);
        self.takeover = if rank.is_owner() {
            None
        } else if turn_at <= Instant::now() {
            Some("waited")
        } else {
            shared.cluster.all_better_failed(self.key.text().as_bytes(), &rank).then_some("failed")
        };
        (!rank.is_owner() && self.takeover.is_none()).then_some(turn_at)
    }

    /// Waits until it may be this node's turn, or the log has another entry than `known`.
    async fn wait_for_turn(&mut self, known: Option<Stamp>) {
        // Before anything is read, so that nothing is missed.
        let waiters = &self.flush.shared.peer_waiters;
        let (news, ranks_changed) = (waiters.news(self.key), waiters.ranks_changed());
        let Some(turn_at) = self.turn().filter(|_| self.logged_stamp() == known) else { return };
        tokio::select! {
            () = news => {}
            () = ranks_changed => {}
            () = tokio::time::sleep_until(turn_at) => {}
        }
    }

    /// Waits until a peer has notified.
    async fn wait_for_entry(&self) {
        let known = self.logged_stamp();
        loop {
            let news = self.flush.shared.peer_waiters.news(self.key);
            if self.logged_stamp() != known || self.is_done_by_peer() {
                return;
            }
            news.await;
        }
    }

    fn logged_stamp(&self) -> Option<Stamp> {
        let (stamp, _) = self.flush.shared.log.stamp(self.key.text().as_bytes())?;
        Some(stamp)
    }

    fn try_permit(&mut self) -> bool {
        if self.permit.is_none() {
            self.permit = self.integration.permits.try_acquire().ok();
        }
        self.permit.is_some()
    }

    async fn wait_for_permit(&mut self) {
        // Never closed: the semaphore lives as long as the integration.
        self.permit = self.integration.permits.acquire().await.ok();
    }

    /// Makes an attempt ready if no peer objects. `None`: something may have changed, all is to be decided anew.
    async fn claim(&mut self, known: Decision) -> Option<notify::Batch> {
        let Flush { shared, batch, .. } = self.flush;
        let active = shared.active.begin(self.key).await?;
        let request = ClaimRequest {
            kind: kind::LOG,
            key: Bytes::copy_from_slice(self.key.text().as_bytes()),
            group_key: batch.key.as_bytes().to_vec().into(),
            known: known.logged.as_ref().map(|logged| logged.stamp),
            hold: self.claim_hold(),
        };
        let grant = match shared.cluster.claim(request).await {
            Claim::Granted(grant) => {
                let is_current = known.group.silences_version == shared.silences.version()
                    && known.stalls == shared.cluster.stalls();
                Some(grant).filter(|grant| is_current && grant.begin())?
            }
            Claim::Busy(busy) => {
                drop((known, active, self.permit.take()));
                busy.wait(self.claim_backoff.next()).await;
                return None;
            }
            Claim::Done => return None,
        };
        self.begin();
        let content = known.content;
        let reason = content.reason;
        // An incident may be opened again; a chat begins a new thread for each outage.
        let goes_on = reason != Reason::First || self.integration.notifier.keeps_incidents();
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
        let alerts: Vec<_> = alerts.map(|alert| alert.text).collect();
        self.context.get_or_insert_with(|| self.flush.context(&alerts));
        self.pending = Some(Box::new(PendingAttempt {
            notified: known.notified.after(&content, shared.clock.now(), batch.tick),
            content,
            members,
            data: data.clone(),
            moment: 0,
            recorded,
            grant,
            _active: active,
            _permit: self.permit.take(),
        }));
        Some(notify::Batch { alerts, reason: reason.as_str(), receiver_data: data })
    }

    /// How long peers believe this node to be sending.
    fn claim_hold(&self) -> Duration {
        let twice = self.flush.shared.options.cluster.peer_timeout * 2;
        twice.max(self.integration.notifier.timeout().unwrap_or_default())
    }

    fn is_done_by_peer(&self) -> bool {
        let Flush { shared, route, batch, .. } = self.flush;
        let logged = shared.log.get(self.key);
        logged.is_some_and(|logged| {
            is_done_by(&logged, shared.clock.now(), batch.tick, route.group_interval)
        })
    }

    /// Writes a successful attempt to the log.
    async fn log(
        &self,
        pending: PendingAttempt<'_>,
        sent: &Sent,
        at: Timestamp,
        attempt: history::Attempt,
    ) {
        let Flush { shared, route, batch, .. } = self.flush;
        let entry = pending.entry(batch.tick, at, sent.receiver_data.clone());
        let _span = Span::child("notify.SetNotifiesStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", entry.firing.len() + entry.resolved.len());
        let mut notified = pending.notified;
        notified.at = Some(at);
        let expires_at = shared.log_expiry(route);
        shared.write_log(self.key, &entry, &notified, pending.moment, expires_at, attempt).await;
        pending.grant.release(Release::Ok);
    }
}

impl Attempts for GroupDelivery<'_> {
    async fn next(&mut self, _attempt: u32) -> Option<notify::Batch> {
        loop {
            let stalls = self.catch_up().await;
            // A retry will most likely send: with a permit, the texts are read at once.
            if self.has_begun && self.permit.is_none() {
                self.wait_for_permit().await;
            }
            match self.decide(stalls) {
                Next::Stop(outcome) => {
                    self.outcome = outcome;
                    return None;
                }
                Next::WaitForTurn(known) => {
                    self.permit = None;
                    self.wait_for_turn(known).await;
                }
                Next::WaitForPermit => self.wait_for_permit().await,
                Next::Claim(decision) => {
                    // In a box: a delivery that waits is as large as its largest part.
                    let claim = Box::pin(self.claim(*decision));
                    if let Some(batch) = claim.await {
                        return Some(batch);
                    }
                }
            }
        }
    }

    async fn send(&mut self, batch: notify::Batch) -> Result<Sent, SendError> {
        if let Some(pending) = &mut self.pending {
            pending.moment = self.flush.shared.cluster.put(|writer| writer.moment());
            pending.grant.sending();
        }
        let kind = self.integration.kind;
        let mut span = self
            .span
            .inner("notify.Integration.Notify", Kind::Client)
            .with("alerting.notify.integration.name", kind)
            .with("alerting.alerts.count", batch.alerts.len())
            .telling(kind);
        let context = self.context.get_or_insert_default();
        let result = span.scope(self.integration.notifier.send(context, batch)).await;
        let retry = result.as_ref().is_err_and(SendError::retry);
        span.set("alerting.notify.error.recoverable", retry);
        if let Err(error) = &result {
            span.fail(report(error));
        }
        result
    }

    async fn pause(&mut self, failure: &SendError, wait: Duration) {
        let Some(address) = failure.unreachable() else { return tokio::time::sleep(wait).await };
        if self.retry_permit.is_none() {
            self.retry_permit = tokio::select! {
                biased;
                () = self.wait_for_entry() => None,
                permit = self.integration.unreachable.retry_permit(address) => permit,
            };
        }
        if self.retry_permit.is_some() {
            tokio::time::sleep(wait.min(RETRY_UNREACHABLE_EVERY)).await;
        }
    }

    async fn done(&mut self, attempt: &Attempt<'_>) {
        self.note_reached(attempt);
        let Some(mut pending) = self.pending.take() else { return };
        let Flush { shared, route, .. } = self.flush;
        let at = time::sub(shared.clock.now(), attempt.began.elapsed());
        let has_failed = !matches!(attempt.result, Some(Ok(_)));
        let counts = shared.counts.integration(self.integration.kind, &route.receiver);
        if !matches!(attempt.result, Some(Err(SendError::Waiting(_)))) {
            counts.attempt(attempt.took, has_failed);
        }
        let made = pending.for_history(shared.cluster.name(), attempt, at);
        if let Some(Ok(sent)) = attempt.result {
            shared.recorder.record(|| pending.event(self.flush, self.integration));
            return self.log(*pending, sent, at, made).await;
        }
        let may_have_arrived =
            attempt.result.is_none_or(|result| result.as_ref().is_err_and(SendError::is_uncertain));
        let unconfirmed = may_have_arrived.then(|| pending.entry(self.flush.batch.tick, at, None));
        shared.write_history(self.key, made, unconfirmed);
        pending.grant.release(Release::Failed);
    }
}

impl GroupDelivery<'_> {
    /// Wakes the deliveries that wait for an address which takes connections again.
    fn note_reached(&mut self, attempt: &Attempt<'_>) {
        let Some(result) = attempt.result else { return };
        let unreachable = result.as_ref().err().and_then(SendError::unreachable);
        let is_reached =
            |permit: &mut RetryPermit| unreachable.is_none_or(|address| !permit.is_for(address));
        if let Some(permit) = self.retry_permit.take_if(is_reached) {
            permit.reached();
        }
    }
}

/// Pauses after a peer has said that it is sending: 200 ms, doubling to 5 s, ± 25 %.
#[derive(Debug, Default)]
struct ClaimBackoff {
    waits: u32,
}

impl ClaimBackoff {
    fn next(&mut self) -> Duration {
        let wait = Duration::from_millis(200 << self.waits.min(5)).min(Duration::from_secs(5));
        self.waits += 1;
        let part = getrandom::u32().map_or(0.5, |bits| f64::from(bits) / f64::from(u32::MAX));
        wait.mul_f64(0.75 + part / 2.0)
    }
}
