//! Deliveries that wait to retry the same integration. They take turns to probe it, so that an
//! outage costs few requests and its end is noticed soon.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

const PROBE_EVERY: Duration = Duration::from_secs(4);
/// The pause of a delivery while others try the address that took no connection.
const UNREACHABLE_PAUSE: Duration = Duration::from_secs(300);

/// When a failed delivery tries again.
pub(super) struct RetryPlan {
    /// Names the integration, and the address if it took no connection.
    pub(super) outage: u64,
    pub(super) is_unreachable: bool,
    /// The end of the delivery's own backoff.
    pub(super) at: Instant,
    /// The end of the wait that the service has asked for.
    pub(super) not_before: Instant,
}

/// A place among the waiting deliveries.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    outage: u64,
    place: (Instant, u64),
}

pub(super) struct Outages<T> {
    by_key: BTreeMap<u64, Waiters<T>>,
    probes: BTreeSet<(Instant, u64)>,
    tickets: u64,
}

struct Waiters<T> {
    /// By the time from which each may try, then by the number of its ticket.
    queue: BTreeMap<(Instant, u64), T>,
    probe_at: Instant,
}

impl<T> Default for Outages<T> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), probes: BTreeSet::new(), tickets: 0 }
    }
}

impl<T: Copy> Outages<T> {
    /// Returns when the delivery retries if nothing wakes it before.
    pub(super) fn join(&mut self, delivery: T, plan: &RetryPlan) -> (Instant, Ticket) {
        let now = Instant::now();
        let waiters = self.by_key.entry(plan.outage).or_insert_with(|| {
            self.probes.insert((now + PROBE_EVERY, plan.outage));
            Waiters { queue: BTreeMap::new(), probe_at: now + PROBE_EVERY }
        });
        let relies_on_probes = plan.is_unreachable && !waiters.queue.is_empty();

        self.tickets += 1;
        let place = (plan.not_before, self.tickets);
        waiters.queue.insert(place, delivery);
        let until = if relies_on_probes { now + UNREACHABLE_PAUSE } else { plan.at };
        (until, Ticket { outage: plan.outage, place })
    }

    pub(super) fn leave(&mut self, ticket: Option<Ticket>) {
        let Some(Ticket { outage, place }) = ticket else { return };
        let Some(waiters) = self.by_key.get_mut(&outage) else { return };

        waiters.queue.remove(&place);
        if waiters.queue.is_empty() {
            self.end(outage);
        }
    }

    /// Ends an outage. Returns its deliveries, each with the time from which it may try.
    pub(super) fn end(&mut self, outage: u64) -> Vec<(T, Instant)> {
        let Some(waiters) = self.by_key.remove(&outage) else { return Vec::new() };
        self.probes.remove(&(waiters.probe_at, outage));
        waiters.queue.into_iter().map(|((at, _), delivery)| (delivery, at)).collect()
    }

    pub(super) fn next_probe(&self) -> Option<Instant> {
        self.probes.first().map(|(at, _)| *at)
    }

    /// A delivery that is to probe now, with its outage. The caller makes it [leave](Self::leave).
    pub(super) fn take_probe(&mut self, now: Instant) -> Option<(T, u64)> {
        let (_, outage) = *self.probes.first().filter(|(at, _)| *at <= now)?;
        let (&(not_before, _), &delivery) = self.by_key.get(&outage)?.queue.first_key_value()?;

        self.schedule(outage, now + PROBE_EVERY);
        (not_before <= now).then_some((delivery, outage))
    }

    pub(super) fn probe_now(&mut self, outage: u64) {
        self.schedule(outage, Instant::now());
    }

    fn schedule(&mut self, outage: u64, at: Instant) {
        if let Some(waiters) = self.by_key.get_mut(&outage) {
            self.probes.remove(&(waiters.probe_at, outage));
            self.probes.insert((at, outage));
            waiters.probe_at = at;
        }
    }
}
