//! One delivery: reads the group, the ledger and the cluster for `progress`, which decides.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::ledger::Ledger;
use tocsin_core::notification::Content;
use tocsin_core::route::RouteIndex;
use tocsin_core::time;
use tocsin_service::host::random_unit;
use tokio::time::Instant;
use tokio_util::task::task_tracker::TaskTrackerToken;

use super::attempt::{AttemptOutcome, AttemptReport, AttemptTask, Request, Shape, due};
use super::claim::turns;
use super::fallback::{Stall, Watch, has_fallback, record_stall, time_to_deadline};
use super::order::Class;
use super::overdue::{OVERDUE_MIN, ResponseTimes};
use super::progress::{Next, Position, Progress, Retryable, Standing};
use super::retry::GiveUp;
use super::share::AttemptMemory;
use super::slots::Slot;
use super::tally::Tally;
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::flush::{Flush, GroupContent};

pub(super) struct Job {
    /// The group's last flush.
    flush: Arc<Flush>,
    /// Which of the receiver's integrations.
    index: usize,
    /// Holds back the lines about acknowledgements.
    _pending: TaskTrackerToken,
    /// Messages from this time on belong into the timelines of the alerts.
    noted_from: Timestamp,
    /// The delivery continues one that a reload or a restart has ended.
    is_resumed: bool,
    pub(super) progress: Progress,
    tally: Tally,
    /// A correction has become due since the last attempt began.
    pub(super) has_correction: bool,
}

impl Job {
    pub(super) fn new(flush: Arc<Flush>, index: usize, now: Instant) -> Self {
        Self {
            noted_from: time::sub(flush.batch.tick, flush.route.group_interval / 2),
            _pending: flush.integrations()[index].queue.deliveries.token(),
            is_resumed: flush.is_resumed(),
            flush,
            index,
            progress: Progress::new(now),
            tally: Tally::new(now),
            has_correction: false,
        }
    }

    /// Continues with the group's next flush.
    pub(super) fn continue_with(&mut self, flush: Arc<Flush>, is_due: bool, now: Instant) {
        if is_due {
            self.tally.count_overdue(&self.flush, self.index, now);
        }

        self.flush = flush;
        self.progress.note_flush();
    }

    pub(super) fn flush(&self) -> &Arc<Flush> {
        &self.flush
    }

    /// Decides on the group as it is now.
    pub(super) fn review(&mut self, group: &GroupContent, now: Instant) -> Next {
        let flush = &*self.flush;
        let integration = &flush.integrations()[self.index];
        let state = flush.state(&group.members);
        let watch = Watch::read(flush, integration, &state);
        watch.hand_over(flush, integration);

        let ledger = flush.ledger(integration).ledger;
        let message = self.progress.choose(|limit| due(flush, integration, &ledger, &state, limit));
        if let Some(content) = message {
            let pause = ledger.pause(&content, integration.notifier.pace(), state.now);
            let class = if self.is_copy(&content, &ledger) {
                Class::Failed(content.urgency)
            } else {
                self.progress.class_of(Shape::of(&content), content.urgency)
            };

            let wait = self.progress.wait_for_service(pause, now);
            return wait.unwrap_or_else(|| self.take_turn(class, now));
        }

        let Some(until) = watch.until else { return Next::End };
        if self.progress.stand_by() {
            self.note_timelines();
        }
        Next::Wait(now + time::since(until, state.now))
    }

    /// Whether a live node's request under way lists the same firing alerts.
    fn is_copy(&self, content: &Content, ledger: &Ledger) -> bool {
        ledger.pending_attempt().is_some_and(|attempt| {
            attempt.firing.len() == content.firing.len()
                && content.firing.iter().all(|hash| attempt.firing.binary_search(hash).is_ok())
                && self.flush.shared.cluster.view().present().any(|one| one.name == *attempt.node)
        })
    }

    pub(super) fn take_turn(&mut self, class: Class, now: Instant) -> Next {
        let cluster = &self.flush.shared.cluster;
        let rank = cluster.rank(self.flush.batch.key.as_bytes());
        let position = match turns(&self.flush, self.integration()) {
            Some(turns) => Position::InTurn {
                nodes_before: turns.nodes_before(&rank).try_into().unwrap_or(u32::MAX),
                free_for: turns.free_for(),
            },
            None => Position::Ranked(cluster.rank_wait(rank.own)),
        };

        self.progress.take_turn(class, Standing { is_owner: rank.is_owner(), position }, now)
    }

    pub(super) fn slots_key(&self) -> u64 {
        self.integration().slots_key
    }

    pub(super) fn group_key(&self) -> &Arc<str> {
        &self.flush.batch.key
    }

    pub(super) fn route(&self) -> RouteIndex {
        self.flush.batch.route
    }

    pub(super) fn requests_max(&self) -> Option<usize> {
        self.integration().notifier.requests_max()
    }

    pub(super) fn has_fallback(&self) -> bool {
        has_fallback(&self.flush, self.integration())
    }

    /// The integration has answered no request `since` then.
    pub(super) fn record_stall(&self, since: Instant, now: Instant) {
        let began = self.progress.began().filter(|_| !self.is_resumed);
        let waited = now - began.map_or(since, |began| began.max(since));

        record_stall(&self.flush, self.integration(), Stall::NoResponse(waited));
    }

    /// Lets the fallback know of alerts that have joined a message which waits for a rate limit.
    pub(super) fn record_rate_limit(&self) {
        if self.has_fallback() && self.progress.limited_destination().is_some() {
            record_stall(&self.flush, self.integration(), Stall::RateLimit);
        }
    }

    pub(super) fn attempt(
        &mut self,
        response_times: Arc<ResponseTimes>,
        slot: Arc<Slot>,
    ) -> AttemptTask {
        self.has_correction = false;

        AttemptTask {
            flush: Arc::clone(&self.flush),
            index: self.index,
            limit: self.progress.limit(),
            takeover: self.progress.takeover(),
            decided_at: Instant::now(),
            response_times,
            slot,
            series: self.tally.series.take(),
            memory: AttemptMemory::of_group(&self.flush),
        }
    }

    pub(super) fn conclude(&mut self, report: AttemptReport, now: Instant) -> Next {
        let has_new_flush = !Arc::ptr_eq(&report.flush, &self.flush);
        self.tally.series = report.series;

        match report.outcome {
            AttemptOutcome::NothingDue if !self.integration().is_fallback() => {
                self.review_if(self.progress.limit().is_some() || has_new_flush)
            }
            // A fallback goes back to standing by.
            AttemptOutcome::NothingDue | AttemptOutcome::NotPermitted => {
                self.progress.wait_for_claim(now, random_unit())
            }
            AttemptOutcome::Paused(pause) => Next::Wait(now + pause),
            AttemptOutcome::Made(request) => self.conclude_request(&request, has_new_flush, now),
        }
    }

    fn conclude_request(&mut self, request: &Request, has_new_flush: bool, now: Instant) -> Next {
        let Request { ref result, shape, urgency, is_partial, has_hung, duration } = *request;

        self.progress.note_request();
        self.tally.retries.note(&self.flush.integrations()[self.index].name, result);

        match result {
            Ok(()) => {
                self.tally = Tally::new(now);
                self.progress.note_success(is_partial);
                self.review_if(is_partial || self.integration().is_fallback() || has_new_flush)
            }
            Err(error) if error.retry() => {
                // After a hung request, the whole backoff is left to the peers.
                let elapsed = if has_hung { Duration::ZERO } else { duration };
                let mut backoff = self.tally.retries.pause(elapsed, random_unit());
                if error.may_lock_account() {
                    backoff = backoff.min(time_to_deadline(&self.flush, self.integration()));
                }

                let destination = self.tally.series.as_ref().and_then(|one| one.destination());
                let slots_key = self.slots_key();

                let failure = Retryable { error, shape, urgency, backoff, slots_key, destination };
                let next = self.progress.retry(&failure, now);
                if has_new_flush {
                    self.tally.count_overdue(&self.flush, self.index, now);
                    self.record_rate_limit();
                }
                next
            }
            Err(error) => {
                let has_narrower = self.progress.note_refusal(error, shape);
                if has_new_flush {
                    self.progress.note_flush();
                }

                self.tally.count_failure(&self.flush, self.index, GiveUp::Refused, now);
                self.review_if(has_narrower || has_new_flush)
            }
        }
    }

    fn review_if(&self, may_have_more: bool) -> Next {
        if !may_have_more && !self.has_correction {
            return Next::End;
        }
        self.note_timelines();
        Next::Review
    }

    /// Only the owner writes timelines, also of what peers send while its own request hangs.
    pub(super) fn note_overtaking_message(&self, now: Instant) {
        if self.progress.began().is_some_and(|began| now - began >= OVERDUE_MIN) {
            self.note_timelines();
        }
    }

    pub(super) fn end(&self) {
        self.note_timelines();
        self.flush.in_turn(Flush::after_delivery);
    }

    /// The node stops, or has another configuration.
    pub(super) fn cancel(mut self, now: Instant) {
        self.tally.count_failure(&self.flush, self.index, GiveUp::Stopped, now);
    }

    fn integration(&self) -> &ActiveIntegration {
        &self.flush.integrations()[self.index]
    }

    fn note_timelines(&self) {
        let Self { index, noted_from, .. } = *self;
        self.flush.in_turn(move |flush| flush.note_delivery(index, noted_from));
    }
}
