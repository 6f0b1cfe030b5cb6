//! Sends what the ledgers call for. docs/design/delivery.md describes the steps.
//!
//! A delivery is a row of a table while it waits for a peer, a request slot or a retry, and a task
//! only during an attempt. This file has the table; `progress` decides what each row does next.

mod attempt;
mod claim;
mod fallback;
mod outages;
mod progress;
mod record;
mod retry;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tocsin_core::group::GroupId;
use tokio::task::JoinSet;
use tokio::time::Instant;

pub(super) use claim::group_key_of;

use super::flush::Flush;
use super::state::fair_queue::FairQueue;
use attempt::{AttemptReport, SLOW_REQUEST_MIN};
use outages::{Outages, Ticket};
use progress::{Next, Progress};

/// Attempts per integration that may be under way: a crash repeats no more than these.
const REQUESTS_MAX: usize = 64;
/// Deliveries that resume before the loop takes another event.
const RESUMED_MAX: usize = 64;
/// Stalled deliveries per integration that one call of [`Deliveries::record_stalls`] records.
const STALLS_MAX: usize = 1_024;

/// A group, and the index of an integration in the group's receiver.
type DeliveryId = (GroupId, usize);

/// All deliveries of this node.
#[derive(Default)]
pub(super) struct Deliveries {
    rows: BTreeMap<DeliveryId, Box<Delivery>>,
    /// The ends of all waits.
    timers: BTreeSet<(Instant, DeliveryId)>,
    lanes: BTreeMap<u64, RequestLane>,
    outages: Outages<DeliveryId>,
    attempts: JoinSet<Finished>,
}

struct Delivery {
    progress: Progress,
    wait: Option<Wait>,
    /// The outage that its next attempt probes.
    probes: Option<u64>,
}

struct Wait {
    until: Instant,
    /// Set for a retry. Other waits end when a peer makes progress.
    ticket: Option<Ticket>,
}

/// The request slots of one integration.
#[derive(Default)]
struct RequestLane {
    running: usize,
    queue: FairQueue<DeliveryId>,
    /// Since when requests have been under way without any response.
    silent_since: Option<Instant>,
    /// Deliveries with a fallback whose latest message waits for a slot or for an earlier request.
    held_up: BTreeSet<DeliveryId>,
}

/// An attempt that has ended.
pub(super) struct Finished {
    id: DeliveryId,
    lane: u64,
    report: AttemptReport,
}

impl Deliveries {
    /// Hands a flush to the deliveries of its group. `is_due` is the result of [`Flush::run`].
    pub(super) fn flushed(&mut self, flush: Flush, is_due: &[bool]) {
        let flush = Arc::new(flush);
        for (index, integration) in flush.integrations().iter().enumerate() {
            let is_fallback = integration.is_fallback();
            let is_due = if is_fallback { is_due.contains(&true) } else { is_due[index] };
            let id = (flush.batch.id, index);
            if let Some(delivery) = self.rows.get_mut(&id) {
                let at = delivery.progress.take_over(Arc::clone(&flush), is_due);
                if is_due && delivery.wait.is_none() && delivery.progress.has_fallback() {
                    self.lanes.entry(integration.lane).or_default().held_up.insert(id);
                }
                self.wake(id, at);
            } else if is_due {
                let mut progress = Progress::new(Arc::clone(&flush), index);
                let next = if is_fallback { progress.review() } else { progress.take_turn() };
                self.rows.insert(id, Box::new(Delivery { progress, wait: None, probes: None }));
                self.proceed(id, next);
            }
        }
    }

    /// Ends the waits for peers after `delay`, in one group or in all groups.
    pub(super) fn peer_progressed(&mut self, group: Option<GroupId>, delay: Duration) {
        let first = (group.unwrap_or(GroupId(0)), 0);
        let last = (group.unwrap_or(GroupId(u64::MAX)), usize::MAX);
        let rows = self.rows.range(first..=last);
        let waiting =
            rows.filter(|(_, one)| one.wait.as_ref().is_some_and(|wait| wait.ticket.is_none()));

        for id in Vec::from_iter(waiting.map(|(id, _)| *id)) {
            self.wake(id, Instant::now() + delay);
        }
    }

    /// Forgets all deliveries, at a reload or a stop. Attempts under way finish and keep their
    /// slots.
    pub(super) fn clear(&mut self) {
        for delivery in std::mem::take(&mut self.rows).into_values() {
            delivery.progress.cancel();
        }
        self.timers.clear();
        self.outages = Outages::default();
        self.lanes.retain(|_, lane| {
            lane.queue = FairQueue::default();
            lane.held_up.clear();
            lane.running > 0
        });
    }

    /// Lets the fallbacks know of messages that wait for an integration which does not respond.
    pub(super) fn record_stalls(&mut self, fallback_after: Duration) {
        let patience = fallback_after.max(SLOW_REQUEST_MIN);
        for lane in self.lanes.values_mut() {
            let Some(since) = lane.silent_since.filter(|at| at.elapsed() >= patience) else {
                continue;
            };

            let held_up = std::iter::from_fn(|| lane.held_up.pop_first()).take(STALLS_MAX);
            for delivery in held_up.filter_map(|id| self.rows.get(&id)) {
                delivery.progress.record_stall(since);
            }
        }
    }

    /// When [`Deliveries::resume`] has work.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.outages.next_probe()).min()
    }

    /// Continues the deliveries whose waits are over.
    pub(super) fn resume(&mut self) {
        let now = Instant::now();
        for _ in 0..RESUMED_MAX {
            let timer = self.timers.first().filter(|(at, _)| *at <= now).map(|(_, id)| (*id, None));
            let probe = || self.outages.take_probe(now).map(|(id, outage)| (id, Some(outage)));
            let Some((id, probes)) = timer.or_else(probe) else { return };
            let Some(delivery) = self.rows.get_mut(&id) else { return };

            if let Some(wait) = delivery.wait.take() {
                self.timers.remove(&(wait.until, id));
                self.outages.leave(wait.ticket);
            }
            delivery.probes = probes;
            let next = delivery.progress.review();
            self.proceed(id, next);
        }
    }

    /// Waits for the end of an attempt; `None` if there is none.
    pub(super) async fn finished(&mut self) -> Option<Finished> {
        // An attempt catches its panics, and nobody aborts it.
        self.attempts.join_next().await?.ok()
    }

    pub(super) fn conclude(&mut self, Finished { id, lane, report }: Finished) {
        if let Some(lane) = self.lanes.get_mut(&lane) {
            lane.running -= 1;
            lane.held_up.remove(&id);
            if report.is_answered() {
                lane.silent_since = None;
            }
        }

        match self.rows.get_mut(&id) {
            Some(delivery) => {
                let recovered = delivery.probes.take_if(|_| report.is_success());
                let next = delivery.progress.conclude(report);
                self.proceed(id, next);
                for (id, at) in recovered.map(|outage| self.outages.end(outage)).unwrap_or_default()
                {
                    self.wake(id, at);
                }
            }
            // The attempt began before a reload, and the group's successor may wait for its claim.
            None => {
                let Flush { shared, batch, .. } = &*report.flush;
                for group in shared.dispatch.ids_by_key(&batch.key) {
                    self.peer_progressed(Some(group), Duration::ZERO);
                }
            }
        }
        self.fill_slots(lane);
    }

    fn proceed(&mut self, id: DeliveryId, next: Next) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        // A probe that makes no request passes the job on.
        if let Some(outage) = delivery.probes.take_if(|_| matches!(next, Next::End | Next::Wait(_)))
        {
            self.outages.probe_now(outage);
        }

        let wait = match next {
            Next::End => {
                delivery.progress.end();
                self.rows.remove(&id);
                return;
            }
            Next::Attempt => {
                let (key, route) = delivery.progress.lane_and_route();
                let lane = self.lanes.entry(key).or_default();
                lane.queue.push(route, id);
                lane.held_up.extend(delivery.progress.has_fallback().then_some(id));
                return self.fill_slots(key);
            }
            Next::Wait(until) => Wait { until, ticket: None },
            Next::Retry(retry) => {
                let (until, ticket) = self.outages.join(id, &retry);
                Wait { until, ticket: Some(ticket) }
            }
        };
        self.timers.insert((wait.until, id));
        delivery.wait = Some(wait);
    }

    /// Shortens the wait of a delivery, if it waits.
    fn wake(&mut self, id: DeliveryId, at: Instant) {
        let wait = self.rows.get_mut(&id).and_then(|delivery| delivery.wait.as_mut());
        if let Some(wait) = wait.filter(|wait| at < wait.until) {
            self.timers.remove(&(wait.until, id));
            self.timers.insert((at, id));
            wait.until = at;
        }
    }

    fn fill_slots(&mut self, key: u64) {
        let Some(lane) = self.lanes.get_mut(&key) else { return };
        while lane.running < REQUESTS_MAX
            && let Some(id) = lane.queue.pop()
            && let Some(delivery) = self.rows.get_mut(&id)
        {
            let attempt = delivery.progress.attempt();
            self.attempts
                .spawn(async move { Finished { id, lane: key, report: attempt.run().await } });
            lane.running += 1;
            lane.held_up.remove(&id);
        }

        let silent_since = lane.silent_since.unwrap_or_else(Instant::now);
        lane.silent_since = (lane.running > 0).then_some(silent_since);
    }
}
