//! What one delivery does next, and how its attempts are counted and logged.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::notification::Scope;
use tocsin_core::route::RouteIndex;
use tocsin_core::time;
use tocsin_service::host::random_unit;
use tokio::time::Instant;
use tracing::{debug, error};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::attempt::{AttemptOutcome, AttemptReport, AttemptTask, Series, due};
use super::claim::all_better_failed;
use super::fallback::{Watch, has_fallback, record_stall};
use super::outages::RetryPlan;
use super::retry::{GiveUp, Retries};
use crate::client::SendError;
use crate::engine::flush::Flush;
use crate::engine::state::integration::ActiveIntegration;
use crate::notify::WAIT_MAX;

/// As in Alertmanager, a notification counts as failed at the next flush, but not before this time.
const FAILED_AFTER: Duration = Duration::from_secs(10);
/// After any node's failure, a node whose own request has hung waits once to twice this time.
const HEAD_START: Duration = Duration::from_secs(1);

pub(super) enum Next {
    End,
    Attempt,
    /// For a peer, or as a fallback for a failure; until then at the latest.
    Wait(Instant),
    Retry(RetryPlan),
}

pub(super) struct Progress {
    /// The group's last flush.
    flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    index: usize,
    /// Since when a message has been due; `None` while a fallback stands by.
    began: Option<Instant>,
    /// Messages from this time on belong into the lives of the alerts.
    noted_from: Timestamp,
    retries: Retries,
    /// When `retries` began to count.
    counted_from: Instant,
    /// The end of the wait that the service has asked for.
    not_before: Instant,
    /// Set if this node's last request has hung: the last failed attempt of any node, and until
    /// when the peers go first.
    head_start: Option<(Moment, Instant)>,
    /// How often in a row the claim was refused.
    refused_claims: u8,
    /// Set after a failure that old debts may have caused: the widest scope to try next.
    limit: Option<Scope>,
    /// The receiver has refused a message of this flush, so `limit` holds until the next flush.
    is_refused: bool,
    /// Why this node notifies in place of the group's owner, if it does.
    takeover: Option<&'static str>,
    /// `None` before the first request, and during an attempt.
    series: Option<Box<Series>>,
}

impl Progress {
    pub(super) fn new(flush: Arc<Flush>, index: usize) -> Self {
        let now = Instant::now();
        Self {
            noted_from: time::sub(flush.batch.tick, flush.route.group_interval / 2),
            flush,
            index,
            began: None,
            retries: Retries::default(),
            counted_from: now,
            not_before: now,
            head_start: None,
            refused_claims: 0,
            limit: None,
            is_refused: false,
            takeover: None,
            series: None,
        }
    }

    /// Continues with the group's next flush. Returns when a waiting delivery should look again.
    pub(super) fn take_over(&mut self, flush: Arc<Flush>, is_due: bool) -> Instant {
        if is_due && FAILED_AFTER <= self.counted_from.elapsed() {
            self.count_failure(GiveUp::Deadline);
        }

        self.flush = flush;
        self.is_refused = false;
        if is_due && self.began.is_some() { self.not_before } else { Instant::now() }
    }

    /// Decides on the group as it is now.
    pub(super) fn review(&mut self) -> Next {
        let group = self.flush.current(false);
        let state = self.flush.state(&group.members);
        let watch = Watch::read(&self.flush, self.integration(), &state);
        watch.hand_over(&self.flush, self.integration());

        let ledger = self.flush.ledger(self.integration()).ledger;
        let is_due = |limit| due(&self.flush, self.integration(), &ledger, &state, limit).is_some();
        let widest = self.limit.filter(|_| !self.is_refused).map(|_| Some(Scope::Everything));
        if let Some(limit) = std::iter::once(self.limit).chain(widest).find(|limit| is_due(*limit))
        {
            self.limit = limit;
            return self.let_peers_go_first(&ledger).unwrap_or_else(|| self.take_turn());
        }

        let Some(until) = watch.until else { return Next::End };
        if self.began.take().is_some() {
            self.note_lives();
        }
        Next::Wait(Instant::now() + time::since(until, state.now))
    }

    /// Keeps nodes whose requests hang from winning every claim over a peer that gets through.
    fn let_peers_go_first(&mut self, ledger: &Ledger) -> Option<Next> {
        let (moment, until) = self.head_start.as_mut()?;
        let failed = ledger.attempt.as_ref().filter(|attempt| attempt.failure.is_some())?;
        let has_peers = self.flush.shared.cluster.view().notifying().count() > 1;

        let now = Instant::now();
        if has_peers && *moment != failed.moment {
            *moment = failed.moment;
            *until = now + HEAD_START.mul_f64(1.0 + random_unit());
        }
        (now < *until).then_some(Next::Wait(*until))
    }

    /// It is this node's turn if it owns the group, has waited for its rank, or is next to try.
    pub(super) fn take_turn(&mut self) -> Next {
        let cluster = &self.flush.shared.cluster;
        let rank = cluster.rank(self.flush.batch.key.as_bytes());
        let turn_at = *self.began.get_or_insert_with(Instant::now) + cluster.rank_wait(rank.own);

        self.takeover = if rank.is_owner() {
            None
        } else if turn_at <= Instant::now() {
            Some("waited")
        } else if all_better_failed(&self.flush, self.integration(), &rank) {
            Some("failed")
        } else {
            return Next::Wait(turn_at);
        };
        Next::Attempt
    }

    pub(super) fn lane_and_route(&self) -> (u64, RouteIndex) {
        (self.integration().lane, self.flush.batch.route)
    }

    pub(super) fn has_fallback(&self) -> bool {
        has_fallback(&self.flush, self.integration())
    }

    /// The integration has answered no request `since` then.
    pub(super) fn record_stall(&self, since: Instant) {
        let waited = self.began.map_or(since, |began| began.max(since)).elapsed();
        record_stall(&self.flush, self.integration(), waited);
    }

    pub(super) fn attempt(&mut self) -> AttemptTask {
        AttemptTask {
            flush: Arc::clone(&self.flush),
            index: self.index,
            limit: self.limit,
            takeover: self.takeover,
            series: self.series.take(),
        }
    }

    pub(super) fn conclude(&mut self, report: AttemptReport) -> Next {
        let has_new_flush = !Arc::ptr_eq(&report.flush, &self.flush);
        self.series = report.series;

        // A fallback goes back to standing by.
        let is_fallback = self.integration().is_fallback();
        let has_more = match report.outcome {
            AttemptOutcome::NothingDue if is_fallback => return self.wait_for_claim(),
            AttemptOutcome::NothingDue => self.limit.is_some(),
            AttemptOutcome::NotPermitted => return self.wait_for_claim(),
            AttemptOutcome::Made { result, scope, is_partial, has_hung } => {
                // Without a connection, the outage's probes leave room for the peers.
                let was_connected =
                    result.as_ref().is_err_and(|error| error.unreachable().is_none());
                self.head_start = (has_hung && was_connected).then(|| (0, Instant::now()));
                self.refused_claims = 0;
                self.retries.note(&self.flush.integrations()[self.index].name, &result);
                match &result {
                    Ok(()) => {
                        self.reset_retries();
                        self.limit = self.limit.filter(|_| is_partial);
                        is_partial || is_fallback
                    }
                    Err(error) => {
                        let narrower = scope.narrower().filter(|_| error.may_depend_on_content());
                        self.limit = narrower.or(self.limit);
                        if error.retry() {
                            return self.retry(error, has_new_flush);
                        }

                        self.is_refused = !has_new_flush;
                        self.count_failure(GiveUp::Refused);
                        narrower.is_some()
                    }
                }
            }
        };

        if !has_more && !has_new_flush {
            return Next::End;
        }
        self.note_lives();
        self.review()
    }

    pub(super) fn end(&self) {
        self.note_lives();
        self.flush.after_delivery();
    }

    /// The node stops, or has another configuration.
    pub(super) fn cancel(mut self) {
        self.count_failure(GiveUp::Stopped);
    }

    fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.index]
    }

    fn note_lives(&self) {
        self.flush.note_lives(std::slice::from_ref(self.integration()), self.noted_from);
    }

    /// 100 ms, doubling to 3.2 s, ± 25 %. The end of the other attempt usually ends the wait
    /// sooner.
    fn wait_for_claim(&mut self) -> Next {
        let pause = Duration::from_millis(100 << self.refused_claims);
        self.refused_claims = (self.refused_claims + 1).min(5);
        Next::Wait(Instant::now() + pause.mul_f64(0.75 + random_unit() / 2.0))
    }

    fn retry(&mut self, error: &SendError, has_new_flush: bool) -> Next {
        let now = Instant::now();
        let at = now + self.retries.pause(error.retry_after(), random_unit());
        self.not_before = now + error.retry_after().min(WAIT_MAX);
        if has_new_flush && FAILED_AFTER <= self.counted_from.elapsed() {
            self.count_failure(GiveUp::Deadline);
        }

        let address = error.unreachable();
        Next::Retry(RetryPlan {
            outage: xxh3_64_with_seed(
                address.unwrap_or_default().as_bytes(),
                self.integration().lane,
            ),
            is_unreachable: address.is_some(),
            at,
            not_before: self.not_before,
        })
    }

    /// Counts the failed attempts so far as one failed notification. What is owed stays owed.
    fn count_failure(&mut self, why: GiveUp) {
        let Some(series) = self.series.take() else { return };
        let Some((reason, error)) = self.retries.failure(&self.integration().name, why) else {
            return;
        };
        let Flush { route, batch, .. } = &*self.flush;

        series.span.fail("notification failed");
        self.flush.span.fail("notification failed");
        self.flush.metrics(self.integration()).failure(reason);
        if why == GiveUp::Stopped {
            debug!(receiver = %route.receiver, group_key = %batch.key, %error, "Notify for alerts failed");
        } else {
            error!(receiver = %route.receiver, group_key = %batch.key, %error, "Notify for alerts failed");
        }
        self.reset_retries();
    }

    fn reset_retries(&mut self) {
        self.series = None;
        self.retries = Retries::default();
        self.counted_from = Instant::now();
    }
}
