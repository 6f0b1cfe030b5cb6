//! Deliveries that wait for the same downtime or the same rate limit. A gate releases them one at a
//! time and in order, so that they neither flood the service nor race for its next message.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::time::Instant;

use super::order::{Order, Place};

/// The time between two releases, unless the outcome of the first one says otherwise.
const PROBE_EVERY: Duration = Duration::from_secs(4);

/// What the deliveries at a gate wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum GateKey {
    /// By the integration, and the address if it took no connection.
    Downtime(u64),
    /// By the destination that the service counts requests for.
    RateLimit(u64),
}

/// A delivery's place at a gate.
#[derive(Clone, Copy)]
pub(super) struct Ticket {
    pub(super) gate: GateKey,
    pub(super) place: Place,
}

pub(super) struct Gates<T> {
    by_key: BTreeMap<GateKey, Gate<T>>,
    releases: BTreeSet<(Instant, GateKey)>,
}

struct Gate<T> {
    order: Order<T>,
    release_at: Instant,
    /// The end of the wait that the service has asked for.
    not_before: Instant,
    /// Messages that were accepted since the last refusal.
    accepted: u32,
    /// Releases that may follow the next one at once.
    extra: u32,
}

impl<T> Default for Gates<T> {
    fn default() -> Self {
        Self { by_key: BTreeMap::new(), releases: BTreeSet::new() }
    }
}

impl<T: Copy> Gates<T> {
    pub(super) fn has_waiters(&self, key: GateKey) -> bool {
        self.by_key.get(&key).is_some_and(|gate| !gate.order.is_empty())
    }

    pub(super) fn join(&mut self, Ticket { gate: key, place }: Ticket, delivery: T) {
        let now = Instant::now();
        let gate = self.by_key.entry(key).or_insert_with(|| {
            let release_at = now + PROBE_EVERY;
            self.releases.insert((release_at, key));
            Gate { order: Order::default(), release_at, not_before: now, accepted: 0, extra: 0 }
        });
        gate.order.insert(place, delivery);
    }

    /// An empty gate stays until its next release, in case the delivery returns.
    pub(super) fn leave(&mut self, ticket: Ticket) {
        if let Some(gate) = self.by_key.get_mut(&ticket.gate) {
            gate.order.remove(ticket.place);
        }
    }

    /// The service wants no request before that time, and the next release is then.
    pub(super) fn pause(&mut self, key: GateKey, until: Instant) {
        if let Some(gate) = self.by_key.get_mut(&key) {
            if gate.not_before <= Instant::now() {
                // Half of what the service has taken before is a safe start after the pause.
                gate.extra = std::mem::take(&mut gate.accepted) / 2;
            }
            gate.not_before = gate.not_before.max(until);
        }
        self.schedule(key, until);
    }

    /// The request of a released delivery was not refused for a rate limit. Returns all deliveries,
    /// in order, if its success has ended a downtime.
    pub(super) fn count_request(&mut self, ticket: Ticket, is_accepted: bool) -> Vec<T> {
        let Some(gate) = self.by_key.get_mut(&ticket.gate) else { return Vec::new() };
        gate.order.count_turn(ticket.place);

        match ticket.gate {
            GateKey::Downtime(_) if is_accepted => {
                let all = std::iter::from_fn(|| gate.order.pop(|_| true));
                return all.map(|(_, delivery)| delivery).collect();
            }
            GateKey::Downtime(_) => {}
            GateKey::RateLimit(_) => {
                // From the second success in a row, the number of concurrent requests grows.
                gate.accepted = gate.accepted.saturating_add(is_accepted.into());
                gate.extra += u32::from(is_accepted && gate.accepted > 1);
                gate.extra += u32::from(gate.release_at <= Instant::now());
                self.schedule(ticket.gate, Instant::now());
            }
        }
        Vec::new()
    }

    pub(super) fn next_release(&self) -> Option<Instant> {
        self.releases.first().map(|(at, _)| *at)
    }

    /// A delivery whose turn has come.
    pub(super) fn release(&mut self, now: Instant) -> Option<(T, Ticket)> {
        loop {
            let (at, key) = *self.releases.first().filter(|(at, _)| *at <= now)?;
            let gate = self.by_key.get_mut(&key)?;
            let Some((place, delivery)) = gate.order.take(|_| true) else {
                self.releases.remove(&(at, key));
                self.by_key.remove(&key);
                continue;
            };

            match gate.extra.checked_sub(1) {
                Some(extra) => gate.extra = extra,
                None => self.schedule(key, now + PROBE_EVERY),
            }
            return Some((delivery, Ticket { gate: key, place }));
        }
    }

    /// The next release is at that time, or when the pause ends.
    pub(super) fn schedule(&mut self, key: GateKey, at: Instant) {
        if let Some(gate) = self.by_key.get_mut(&key) {
            self.releases.remove(&(gate.release_at, key));
            gate.release_at = at.max(gate.not_before);
            self.releases.insert((gate.release_at, key));
        }
    }
}
