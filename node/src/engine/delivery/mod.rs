//! Sends what the ledgers call for. docs/dev/delivery.md describes the steps.
//!
//! A delivery is a row of a table while it waits for a peer, a request slot or a retry, and a task
//! only during an attempt or the evaluation of a large group. This file has the table; `job` is
//! one row's work, and `progress` decides what the row does next.

mod attempt;
mod claim;
mod fallback;
mod gates;
mod job;
mod order;
mod overdue;
mod progress;
mod record;
mod retry;
mod share;
mod slots;
mod tally;

use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use tocsin_core::group::GroupId;
use tocsin_core::ledger::slow_request_limit;
use tocsin_core::notification::Urgency;
use tokio::task::JoinSet;
use tokio::time::Instant;
use tracing::error;

pub(super) use claim::group_key_of;

use super::active::ActiveConfig;
use super::flush::{Flush, GroupContent};
use crate::budget::MemoryBudget;
use crate::engine::state::losses::LossKind;
use attempt::AttemptReport;
use gates::{GateKey, Gates, Ticket};
use job::Job;
use order::{Class, Order, Place};
use progress::Next;
use share::{AttemptShare, Room};
use slots::{RequestSlots, Slot};

/// Deliveries that resume before the loop takes another event.
const RESUMED_MAX: usize = 64;
/// Stalled deliveries per integration that one call of [`Deliveries::record_stalls`] records.
const STALLS_MAX: usize = 1_024;
/// The wait of a delivery that relies on its gate.
const GATE_WAIT_MAX: Duration = Duration::from_secs(300);
/// How long a gate keeps the turn of a delivery that a peer may be sending. Otherwise this node's
/// next message would take the place of that one under a rate limit.
const PEER_TURN: Duration = Duration::from_secs(1);
/// So many rate-limited requests in a row count as a turn: the limit may be the message's own.
const REFUSALS_PER_TURN: u8 = 3;
/// The attempts that each response lets its integration start while memory is short. With more
/// than one, a healthy integration gets back to its usual number of requests.
const STARTS_PER_RESPONSE: usize = 2;

/// A group, and the index of an integration in the group's receiver.
type DeliveryId = (GroupId, usize);

/// All deliveries of this node.
pub(super) struct Deliveries {
    rows: BTreeMap<DeliveryId, Box<Delivery>>,
    /// The ends of all waits.
    timers: BTreeSet<(Instant, DeliveryId)>,
    slots: BTreeMap<u64, RequestSlots>,
    memory: AttemptShare,
    gates: Gates<DeliveryId>,
    tasks: JoinSet<Finished>,
    last_number: u64,
}

struct Delivery {
    job: Job,
    stage: Stage,
    /// See [`Place::number`]. Renewed after each request that has had its turn.
    number: u64,
    /// Requests that have run into a rate limit since the last turn.
    refusals: u8,
    /// The gate that has released the delivery for its next attempt.
    released_by: Option<Ticket>,
}

#[derive(Clone, Copy)]
enum Stage {
    /// Until then at the latest. A wait without a gate also ends when a peer makes progress.
    Waiting {
        until: Instant,
        ticket: Option<Ticket>,
    },
    /// For a request slot.
    Queued(Place),
    Running,
}

/// A task that has ended.
pub(super) enum Finished {
    Attempt {
        id: DeliveryId,
        slots_key: u64,
        slot: Arc<Slot>,
        report: AttemptReport,
    },
    /// `group` is `None` after a panic.
    Evaluation {
        id: DeliveryId,
        flush: Arc<Flush>,
        group: Option<GroupContent>,
    },
}

impl Deliveries {
    pub(super) fn new(memory: MemoryBudget) -> Self {
        Self {
            rows: BTreeMap::new(),
            timers: BTreeSet::new(),
            slots: BTreeMap::new(),
            memory: AttemptShare::new(memory),
            gates: Gates::default(),
            tasks: JoinSet::new(),
            last_number: 0,
        }
    }

    /// Hands a flush to the deliveries of its group. `due` is the result of [`Flush::run`].
    pub(super) fn flushed(&mut self, flush: Flush, due: &[Option<Urgency>]) {
        let flush = Arc::new(flush);
        let is_any_due = due.iter().any(Option::is_some);

        for (index, (integration, urgency)) in flush.integrations().iter().zip(due).enumerate() {
            let id = (flush.batch.id, index);
            let is_due = if integration.is_fallback() { is_any_due } else { urgency.is_some() };
            if self.rows.contains_key(&id) {
                self.continue_with(id, Arc::clone(&flush), is_due, *urgency);
            } else if is_due {
                let now = Instant::now();
                let mut job = Job::new(Arc::clone(&flush), index, now);
                let next = match urgency.filter(|_| !integration.is_fallback()) {
                    Some(urgency) => job.take_turn(Class::Due(urgency), now),
                    None => Next::Review,
                };

                self.start(id, job, next);
            }
        }
    }

    /// Delivers the corrections that a group's ledgers need. `flush` has not run, and only names
    /// the group: the other integrations keep their pace.
    pub(super) fn correct(&mut self, flush: Flush) {
        let flush = Arc::new(flush);

        for (index, integration) in flush.integrations().iter().enumerate() {
            let ledger = flush.ledger(integration).ledger;
            // After an attempt to correct, the usual retries apply.
            let is_untried = ledger.attempt.as_ref().is_none_or(|one| one.moment < ledger.stale_at);
            if !ledger.needs_correction() || !is_untried {
                continue;
            }

            let id = (flush.batch.id, index);
            match self.rows.get_mut(&id) {
                Some(delivery) => delivery.job.has_correction = true,
                None => {
                    let job = Job::new(Arc::clone(&flush), index, Instant::now());
                    self.start(id, job, Next::Review);
                }
            }
        }
    }

    fn start(&mut self, id: DeliveryId, job: Job, next: Next) {
        self.last_number += 1;
        let number = self.last_number;
        let delivery =
            Delivery { job, stage: Stage::Running, number, refusals: 0, released_by: None };

        self.rows.insert(id, Box::new(delivery));
        self.proceed(id, next);
    }

    /// Hands the group's next flush to a delivery that has not finished.
    fn continue_with(
        &mut self,
        id: DeliveryId,
        flush: Arc<Flush>,
        is_due: bool,
        urgency: Option<Urgency>,
    ) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        delivery.job.continue_with(flush, is_due, Instant::now());

        let stage = delivery.stage;
        if is_due && matches!(stage, Stage::Waiting { .. }) {
            delivery.job.record_rate_limit();
        }
        if is_due && !matches!(stage, Stage::Waiting { .. }) && delivery.job.has_fallback() {
            self.slots.entry(delivery.job.slots_key()).or_default().held_up.insert(id);
        }
        match stage {
            Stage::Waiting { .. } => self.wake(id, Instant::now()),
            Stage::Queued(place) if Some(place.class) != urgency.map(Class::Due) => self.review(id),
            Stage::Queued(_) | Stage::Running => {}
        }
    }

    /// Ends the waits for peers after `delay`, in one group or in all groups.
    pub(super) fn peer_progressed(&mut self, group: Option<GroupId>, delay: Duration) {
        let first = (group.unwrap_or(GroupId(0)), 0);
        let last = (group.unwrap_or(GroupId(u64::MAX)), usize::MAX);

        let mut waiting = Vec::new();
        for (id, delivery) in self.rows.range(first..=last) {
            match delivery.stage {
                Stage::Waiting { ticket: None, .. } => waiting.push(*id),
                Stage::Running => delivery.job.note_overtaking_message(Instant::now()),
                Stage::Waiting { .. } | Stage::Queued(_) => {}
            }
        }

        for id in waiting {
            self.wake(id, Instant::now() + delay);
        }
    }

    /// A peer's attempt has failed or is overdue, which may change the turn and the class of the
    /// group's queued deliveries.
    pub(super) fn peer_failed(&mut self, group: GroupId) {
        let mut queued = Vec::new();
        for (id, delivery) in self.rows.range_mut((group, 0)..=(group, usize::MAX)) {
            delivery.job.progress.note_free_claim();
            queued.extend(matches!(delivery.stage, Stage::Queued(_)).then_some(*id));
        }

        queued.into_iter().for_each(|id| self.review(id));
    }

    /// Forgets all deliveries, at a reload or a stop. Attempts under way finish and keep their
    /// slots. The integrations of `active` keep their response times.
    pub(super) fn clear(&mut self, active: &ActiveConfig) {
        for delivery in std::mem::take(&mut self.rows).into_values() {
            delivery.job.cancel(Instant::now());
        }
        self.timers.clear();
        self.gates = Gates::default();

        let configured = BTreeSet::from_iter(active.all_integrations().map(|one| one.slots_key));
        self.slots.retain(|key, slots| {
            slots.queue = Order::default();
            slots.held_up.clear();
            !slots.is_idle() || configured.contains(key)
        });
    }

    /// Starts the deliveries whose route's requests have become overdue, or that have memory now.
    pub(super) fn fill_extra_slots(&mut self) {
        let crowded = self.slots.iter().filter(|(_, slots)| !slots.queue.is_empty());

        for key in Vec::from_iter(crowded.map(|(key, _)| *key)) {
            self.fill_slots(key, 0);
        }
    }

    /// Lets the fallbacks know of messages that wait for an integration which does not respond.
    pub(super) fn record_stalls(&mut self, fallback_after: Duration) {
        let patience = slow_request_limit(fallback_after);
        for slots in self.slots.values_mut() {
            debug_assert!(slots.held_up.iter().all(|id| self.rows.contains_key(id)));

            let Some(since) = slots.silent_since.filter(|at| at.elapsed() >= patience) else {
                continue;
            };

            let held_up = std::iter::from_fn(|| slots.held_up.pop_first()).take(STALLS_MAX);
            for delivery in held_up.filter_map(|id| self.rows.get(&id)) {
                delivery.job.record_stall(since, Instant::now());
            }
        }
    }

    /// When [`Deliveries::resume`] has work.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at).into_iter().chain(self.gates.next_release()).min()
    }

    /// Continues the deliveries whose waits are over.
    pub(super) fn resume(&mut self) {
        let now = Instant::now();
        for _ in 0..RESUMED_MAX {
            let timer = self.timers.first().filter(|(at, _)| *at <= now).map(|(_, id)| (*id, None));
            let released = || self.gates.release(now).map(|(id, ticket)| (id, Some(ticket)));
            let Some((id, released_by)) = timer.or_else(released) else { return };
            let Some(delivery) = self.rows.get_mut(&id) else { return };

            delivery.released_by = released_by;
            self.review(id);
        }
    }

    /// Takes a delivery out of its wait or queue, and decides anew.
    fn review(&mut self, id: DeliveryId) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        match std::mem::replace(&mut delivery.stage, Stage::Running) {
            Stage::Waiting { until, ticket } => {
                self.timers.remove(&(until, id));
                ticket.into_iter().for_each(|ticket| self.gates.leave(ticket));
            }
            Stage::Queued(place) => {
                self.slots.entry(delivery.job.slots_key()).or_default().queue.remove(place);
            }
            Stage::Running => {}
        }

        self.proceed(id, Next::Review);
    }

    /// Evaluates the group of a delivery, in a task if the group is large.
    fn evaluate(&mut self, id: DeliveryId) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        let flush = Arc::clone(delivery.job.flush());
        delivery.stage = Stage::Running;

        if flush.has_large_group() {
            self.tasks.spawn(async move {
                let result = AssertUnwindSafe(flush.evaluate_now(false)).catch_unwind().await;
                Finished::Evaluation { id, flush, group: result.ok().map(|(group, _)| group) }
            });
        } else {
            let next = delivery.job.review(&flush.current(false), Instant::now());
            self.proceed(id, next);
        }
    }

    /// Waits for the end of a task; `None` if there is none.
    pub(super) async fn finished(&mut self) -> Option<Finished> {
        // Each task catches its panics, and nobody aborts it.
        self.tasks.join_next().await?.ok()
    }

    pub(super) fn conclude(&mut self, task: Finished) {
        match task {
            Finished::Attempt { id, slots_key, slot, report } => {
                self.conclude_attempt(id, slots_key, &slot, report);
            }
            Finished::Evaluation { id, flush, group } => {
                self.conclude_evaluation(id, &flush, group);
            }
        }
    }

    fn conclude_evaluation(
        &mut self,
        id: DeliveryId,
        flush: &Arc<Flush>,
        group: Option<GroupContent>,
    ) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        let next = if !Arc::ptr_eq(flush, delivery.job.flush()) {
            Next::Review
        } else if let Some(group) = group {
            delivery.job.review(&group, Instant::now())
        } else {
            error!(
                group_key = %flush.batch.key,
                "evaluation of an alert group panicked, will retry at the next group interval; \
                 report this as a bug"
            );
            flush.shared.note_loss(
                LossKind::Panic,
                "",
                "The evaluation of an alert group panicked.",
            );
            Next::End
        };

        self.proceed(id, next);
    }

    fn conclude_attempt(
        &mut self,
        id: DeliveryId,
        slots_key: u64,
        slot: &Arc<Slot>,
        report: AttemptReport,
    ) {
        let is_answered = report.is_answered();
        if let Some(slots) = self.slots.get_mut(&slots_key) {
            slots.finish(id, slot);
            if is_answered {
                slots.silent_since = None;
            }
        }

        if self.rows.contains_key(&id) {
            self.conclude_delivery(id, report);
        } else {
            report.count_abandoned(id.1);

            // The attempt began before a reload, and the group's successor may wait for its claim.
            let Flush { shared, batch, .. } = &*report.flush;
            for group in shared.dispatch.ids_by_key(&batch.key) {
                self.peer_progressed(Some(group), Duration::ZERO);
            }
        }
        self.fill_slots(slots_key, if is_answered { STARTS_PER_RESPONSE } else { 0 });
    }

    fn conclude_delivery(&mut self, id: DeliveryId, report: AttemptReport) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        let mut recovered = Vec::new();
        delivery.refusals += u8::from(report.is_rate_limited());
        if report.has_had_turn() || delivery.refusals == REFUSALS_PER_TURN {
            delivery.refusals = 0;
            self.last_number += 1;
            delivery.number = self.last_number;
            if let Some(ticket) = delivery.released_by.take() {
                recovered = self.gates.count_request(ticket, report.is_success());
            }
        }

        let next = delivery.job.conclude(report, Instant::now());
        self.proceed(id, next);

        // Timers that end at the same instant would not keep the order.
        let mut at = Instant::now();
        for id in recovered {
            if let Some(delivery) = self.rows.get_mut(&id) {
                delivery.job.progress.forgive_failure();
            }
            at += Duration::from_nanos(1);
            self.wake(id, at);
        }
    }

    fn proceed(&mut self, id: DeliveryId, next: Next) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        let released_by = delivery.released_by.take();
        let place = |class| Place { class, route: delivery.job.route(), number: delivery.number };
        let now = Instant::now();
        let pass_on_at = if matches!(next, Next::Wait(_)) { now + PEER_TURN } else { now };

        match next {
            Next::Review => {
                delivery.released_by = released_by;
                return self.evaluate(id);
            }
            Next::End => {
                if let Some(slots) = self.slots.get_mut(&delivery.job.slots_key()) {
                    slots.held_up.remove(&id);
                }

                delivery.job.end();
                self.rows.remove(&id);
            }
            Next::Wait(until) => {
                if let Some(slots) = self.slots.get_mut(&delivery.job.slots_key())
                    && delivery.job.has_fallback()
                    && slots.has_attempt_for(delivery.job.group_key())
                {
                    slots.held_up.insert(id);
                }
                self.wait(id, until, None);
            }
            Next::Retry { class, downtime, at, is_unreachable } => {
                // One delivery is enough to find out whether an address takes connections again.
                let gate = GateKey::Downtime(downtime);
                let relies_on_gate = is_unreachable && self.gates.has_waiters(gate);
                let until = if relies_on_gate { now + GATE_WAIT_MAX } else { at };
                let ticket = Ticket { gate, place: place(class) };
                self.wait(id, until, Some(ticket));
            }
            Next::Throttled { class, destination, until } => {
                let ticket = Ticket { gate: GateKey::RateLimit(destination), place: place(class) };
                self.wait(id, until + GATE_WAIT_MAX, Some(ticket));
                self.gates.pause(ticket.gate, until);
            }
            Next::Attempt(class) => {
                let place = place(class);
                // The turn that a gate has given is not valid for a less urgent message.
                let has_turn = released_by.is_some_and(|ticket| class <= ticket.place.class);
                let limit = delivery.job.progress.limited_destination().map(GateKey::RateLimit);
                match limit.filter(|gate| !has_turn && self.gates.has_waiters(*gate)) {
                    Some(gate) => self.wait(id, now + GATE_WAIT_MAX, Some(Ticket { gate, place })),
                    None => {
                        delivery.released_by = released_by;
                        return self.enqueue(id, place);
                    }
                }
            }
        }

        if let Some(ticket) = released_by {
            self.gates.schedule(ticket.gate, pass_on_at);
        }
    }

    fn wait(&mut self, id: DeliveryId, until: Instant, ticket: Option<Ticket>) {
        let Some(delivery) = self.rows.get_mut(&id) else { return };
        delivery.stage = Stage::Waiting { until, ticket };

        self.timers.insert((until, id));
        ticket.into_iter().for_each(|ticket| self.gates.join(ticket, id));
    }

    fn enqueue(&mut self, id: DeliveryId, place: Place) {
        let Some(Delivery { job, stage, .. }) = self.rows.get_mut(&id).map(Box::as_mut) else {
            return;
        };
        *stage = Stage::Queued(place);

        let key = job.slots_key();
        let slots = self.slots.entry(key).or_default();
        slots.service_max = job.requests_max();
        slots.queue.insert(place, id);
        if (slots.is_full() || self.memory.room(false) != Room::Any) && job.has_fallback() {
            slots.held_up.insert(id);
        }

        self.fill_slots(key, 0);
    }

    /// Shortens the wait of a delivery, if it waits.
    fn wake(&mut self, id: DeliveryId, at: Instant) {
        if let Some(delivery) = self.rows.get_mut(&id)
            && let Stage::Waiting { until, .. } = &mut delivery.stage
            && at < *until
        {
            self.timers.remove(&(*until, id));
            self.timers.insert((at, id));
            *until = at;
        }
    }

    /// The first `earned` attempts follow a response; see [`AttemptShare::room`].
    fn fill_slots(&mut self, key: u64, mut earned: usize) {
        let Some(slots) = self.slots.get_mut(&key) else { return };
        while let Some((place, id)) = slots.pop_next(self.memory.room(earned > 0)) {
            let Some(delivery) = self.rows.get_mut(&id) else { continue };
            let slot = slots.start(place.route, Arc::clone(delivery.job.group_key()));
            earned = earned.saturating_sub(1);

            delivery.stage = Stage::Running;
            let attempt =
                delivery.job.attempt(Arc::clone(&slots.response_times), Arc::clone(&slot));
            let charge = self.memory.charge(attempt.memory);
            self.tasks.spawn(async move {
                let report = attempt.run(charge).await;
                Finished::Attempt { id, slots_key: key, slot, report }
            });
        }

        let silent_since = slots.silent_since.unwrap_or_else(Instant::now);
        slots.silent_since = (!slots.is_idle()).then_some(silent_since);
    }
}
