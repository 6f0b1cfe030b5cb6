//! What one delivery does next, and how its attempts are counted and logged.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::ledger::{Ledger, Moment};
use tocsin_core::notification::{Scope, Urgency};
use tocsin_core::route::RouteIndex;
use tocsin_core::time;
use tocsin_service::host::random_unit;
use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tracing::{debug, error};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::attempt::{AttemptOutcome, AttemptReport, AttemptTask, Series, Shape, due};
use super::claim::all_better_failed;
use super::fallback::{Stall, Watch, has_fallback, record_stall};
use super::order::Class;
use super::retry::{GiveUp, Retries};
use crate::client::{FailureReason, SendError};
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::flush::{Flush, GroupContent};
use crate::notify::WAIT_MAX;

/// As in Alertmanager, a notification counts as failed at the next flush, but not before this time.
const FAILED_AFTER: Duration = Duration::from_secs(10);
/// After any node's failure, a node whose own request has hung waits once to twice this time.
const HEAD_START: Duration = Duration::from_secs(1);
/// A maintenance page may ask for hours, although the service is back in minutes.
const OUTAGE_WAIT_MAX: Duration = Duration::from_secs(30);
/// The wait after a rate limit that names no time grows within these bounds.
const RATE_LIMIT_WAITS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

pub(super) enum Next {
    End,
    /// Evaluate the group, and call [`Progress::review`].
    Review,
    Attempt(Class),
    /// For a peer, a pause, or as a fallback for a failure; until then at the latest.
    Wait(Instant),
    /// At that time, or sooner if the outage ends.
    Retry {
        class: Class,
        outage: u64,
        at: Instant,
        is_unreachable: bool,
    },
    /// For its turn under the rate limit of a destination, which allows no request until then.
    Throttled {
        class: Class,
        destination: u64,
        until: Instant,
    },
}

pub(super) struct Progress {
    /// The group's last flush.
    flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    index: usize,
    /// Holds back the lines about acknowledgements.
    _pending: TaskTrackerToken,
    /// Since when a message has been due; `None` while a fallback stands by.
    began: Option<Instant>,
    /// Messages from this time on belong into the timelines of the alerts.
    noted_from: Timestamp,
    retries: Retries,
    /// When `retries` began to count.
    counted_from: Instant,
    /// The end of the wait that the service has asked for.
    not_before: Instant,
    /// Set if the last request has run into the rate limit of that destination.
    limited_destination: Option<u64>,
    /// Covers the messages that may have failed for their content since the last success.
    failed: Option<Shape>,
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
            _pending: flush.integrations()[index].queue.deliveries.token(),
            flush,
            index,
            began: None,
            retries: Retries::default(),
            counted_from: now,
            not_before: now,
            limited_destination: None,
            failed: None,
            head_start: None,
            refused_claims: 0,
            limit: None,
            is_refused: false,
            takeover: None,
            series: None,
        }
    }

    /// Continues with the group's next flush.
    pub(super) fn take_over(&mut self, flush: Arc<Flush>, is_due: bool) {
        if is_due && FAILED_AFTER <= self.counted_from.elapsed() {
            self.count_failure(GiveUp::Deadline);
        }

        self.flush = flush;
        self.is_refused = false;
    }

    pub(super) fn flush(&self) -> &Arc<Flush> {
        &self.flush
    }

    /// Decides on the group as it is now.
    pub(super) fn review(&mut self, group: &GroupContent) -> Next {
        let state = self.flush.state(&group.members);
        let watch = Watch::read(&self.flush, self.integration(), &state);
        watch.hand_over(&self.flush, self.integration());

        let ledger = self.flush.ledger(self.integration()).ledger;
        let due =
            |limit| Some((limit, due(&self.flush, self.integration(), &ledger, &state, limit)?));
        let widest = self.limit.filter(|_| !self.is_refused).map(|_| Some(Scope::Everything));
        if let Some((limit, content)) = std::iter::once(self.limit).chain(widest).find_map(due) {
            self.limit = limit;
            let pause = ledger.pause(&content, self.integration().notifier.pace(), state.now);
            let class = self.class_of(Shape::of(&content), content.urgency);

            let wait = self.wait_for_service(pause).or_else(|| self.let_peers_go_first(&ledger));
            return wait.unwrap_or_else(|| self.take_turn(class));
        }

        let Some(until) = watch.until else { return Next::End };
        if self.began.take().is_some() {
            self.note_timelines();
        }
        Next::Wait(Instant::now() + time::since(until, state.now))
    }

    /// A narrower message, or one with more firing alerts, has not failed yet.
    fn class_of(&self, Shape { scope, firing }: Shape, urgency: Urgency) -> Class {
        let has_failed =
            self.failed.is_some_and(|last| last.scope <= scope && firing <= last.firing);
        if has_failed { Class::Failed(urgency) } else { Class::Due(urgency) }
    }

    /// The gate of a rate limit keeps its own time.
    fn wait_for_service(&mut self, pause: Duration) -> Option<Next> {
        let now = Instant::now();
        let asked = if self.limited_destination.is_some() { now } else { self.not_before };
        let until = asked.max(now + pause);

        self.began.get_or_insert(now);
        (now < until).then_some(Next::Wait(until))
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
    pub(super) fn take_turn(&mut self, class: Class) -> Next {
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

        match self.limited_destination.filter(|_| Instant::now() < self.not_before) {
            Some(destination) => Next::Throttled { class, destination, until: self.not_before },
            None => Next::Attempt(class),
        }
    }

    pub(super) fn lane(&self) -> u64 {
        self.integration().lane
    }

    pub(super) fn route(&self) -> RouteIndex {
        self.flush.batch.route
    }

    pub(super) fn requests_max(&self) -> Option<usize> {
        self.integration().notifier.requests_max()
    }

    pub(super) fn limited_destination(&self) -> Option<u64> {
        self.limited_destination
    }

    /// The service has recovered, so the failures were not the message's fault.
    pub(super) fn forgive_failure(&mut self) {
        self.failed = None;
    }

    pub(super) fn has_fallback(&self) -> bool {
        has_fallback(&self.flush, self.integration())
    }

    /// The integration has answered no request `since` then.
    pub(super) fn record_stall(&self, since: Instant) {
        let waited = self.began.map_or(since, |began| began.max(since)).elapsed();
        record_stall(&self.flush, self.integration(), Stall::NoResponse(waited));
    }

    /// Lets the fallback know of alerts that have joined a message which waits for a rate limit.
    pub(super) fn record_rate_limit(&self) {
        if self.has_fallback() && self.limited_destination.is_some() {
            record_stall(&self.flush, self.integration(), Stall::RateLimit);
        }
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
            AttemptOutcome::Paused(pause) => return Next::Wait(Instant::now() + pause),
            AttemptOutcome::Made { result, shape, urgency, is_partial, has_hung, duration } => {
                // Without a connection, the outage's probes leave room for the peers.
                let was_connected =
                    result.as_ref().is_err_and(|error| error.unreachable().is_none());
                self.head_start = (has_hung && was_connected).then(|| (0, Instant::now()));
                self.refused_claims = 0;
                self.limited_destination = None;
                self.retries.note(&self.flush.integrations()[self.index].name, &result);
                match &result {
                    Ok(()) => {
                        self.reset_retries();
                        self.failed = None;
                        self.limit = self.limit.filter(|_| is_partial);
                        is_partial || is_fallback
                    }
                    Err(error) => {
                        let narrower = self.blame_content(error, shape);
                        if error.retry() {
                            let class = self.class_of(shape, urgency);
                            // After a hung request, the whole backoff is left to the peers.
                            let elapsed = if has_hung { Duration::ZERO } else { duration };
                            let backoff = self.retries.pause(elapsed, random_unit());
                            return self.retry(error, class, backoff, has_new_flush);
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
        self.note_timelines();
        Next::Review
    }

    pub(super) fn end(&self) {
        self.note_timelines();
        self.flush.in_turn(Flush::after_delivery);
    }

    /// The node stops, or has another configuration.
    pub(super) fn cancel(mut self) {
        self.count_failure(GiveUp::Stopped);
    }

    fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.index]
    }

    fn note_timelines(&self) {
        let Self { index, noted_from, .. } = *self;
        self.flush.in_turn(move |flush| {
            flush.note_timelines(&flush.integrations()[index..=index], noted_from);
        });
    }

    /// 100 ms, doubling to 3.2 s, ± 25 %. The end of the other attempt usually ends the wait
    /// sooner.
    fn wait_for_claim(&mut self) -> Next {
        let pause = Duration::from_millis(100 << self.refused_claims);
        self.refused_claims = (self.refused_claims + 1).min(5);
        Next::Wait(Instant::now() + pause.mul_f64(0.75 + random_unit() / 2.0))
    }

    /// Returns the scope to try next, if the message's old debts may have caused the failure.
    fn blame_content(&mut self, error: &SendError, shape: Shape) -> Option<Scope> {
        if !error.may_depend_on_content() {
            return None;
        }

        let last = self.failed.unwrap_or(shape);
        self.failed = Some(Shape {
            scope: last.scope.min(shape.scope),
            firing: last.firing.max(shape.firing),
        });
        self.limit = shape.scope.narrower().or(self.limit);
        shape.scope.narrower()
    }

    fn retry(
        &mut self,
        error: &SendError,
        class: Class,
        backoff: Duration,
        has_new_flush: bool,
    ) -> Next {
        let now = Instant::now();
        let destination = self.series.as_ref().and_then(|series| series.destination());
        if has_new_flush && FAILED_AFTER <= self.counted_from.elapsed() {
            self.count_failure(GiveUp::Deadline);
        }

        if error.reason() == FailureReason::RateLimited {
            let [least, most] = RATE_LIMIT_WAITS;
            let asked = Some(error.retry_after().min(WAIT_MAX)).filter(|wait| !wait.is_zero());
            let destination = destination.unwrap_or(self.lane());

            self.not_before = now + asked.unwrap_or(backoff.clamp(least, most));
            self.limited_destination = Some(destination);
            if has_new_flush {
                self.record_rate_limit();
            }
            // The message may have changed during the request.
            return Next::Review;
        }

        self.not_before = now + error.retry_after().min(OUTAGE_WAIT_MAX);
        let address = error.unreachable();
        Next::Retry {
            class,
            outage: xxh3_64_with_seed(address.unwrap_or_default().as_bytes(), self.lane()),
            at: self.not_before.max(now + backoff),
            is_unreachable: address.is_some(),
        }
    }

    /// Counts the failed attempts so far as one failed notification. What is owed stays owed.
    fn count_failure(&mut self, why: GiveUp) {
        let Some(series) = self.series.take() else { return };
        let Some((reason, error)) = self.retries.failure(&self.integration().name, why) else {
            return;
        };
        let Flush { route, batch, .. } = &*self.flush;

        series.fail(&self.flush, self.index, reason);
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
