//! What one delivery does next. It reads neither clock nor cluster: `job` passes both in.

#[cfg(test)]
mod tests;

use std::time::Duration;

use tocsin_core::notification::{Scope, Urgency};
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::attempt::Shape;
use super::order::Class;
use crate::client::{FailureReason, SendError};
use crate::notify::WAIT_MAX;

/// After a failed or overdue attempt, a node yields this long for each node before it.
const TURN: Duration = Duration::from_secs(2);
/// A maintenance page may ask for hours, although the service is back in minutes.
const DOWNTIME_WAIT_MAX: Duration = Duration::from_secs(30);
/// The wait after a rate limit that names no time grows within these bounds.
const RATE_LIMIT_WAITS: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Next {
    End,
    /// Evaluate the group, and call [`super::job::Job::review`].
    Review,
    Attempt(Class),
    /// For a peer, a pause, or as a fallback for a failure; until then at the latest.
    Wait(Instant),
    /// At that time, or sooner if the downtime ends.
    Retry {
        class: Class,
        downtime: u64,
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

/// This node's place among those that may send the message.
#[derive(Clone, Copy)]
pub(super) struct Standing {
    pub(super) is_owner: bool,
    pub(super) position: Position,
}

#[derive(Clone, Copy)]
pub(super) enum Position {
    /// No attempt has failed. The node leaves the message to those that rank before it this long.
    Ranked(Duration),
    /// The nodes take turns since a failed or overdue attempt.
    InTurn { nodes_before: u32, free_for: Duration },
}

/// A request that has failed, and may be repeated.
pub(super) struct Retryable<'a> {
    pub(super) error: &'a SendError,
    pub(super) shape: Shape,
    pub(super) urgency: Urgency,
    pub(super) backoff: Duration,
    /// The integration's request slots.
    pub(super) slots_key: u64,
    /// What the service counts requests by, if it has said so.
    pub(super) destination: Option<u64>,
}

pub(super) struct Progress {
    /// Since when a message has been due; `None` while a fallback stands by.
    began: Option<Instant>,
    /// The end of the wait that the service has asked for.
    not_before: Instant,
    /// Set if the last request has run into the rate limit of that destination.
    limited_destination: Option<u64>,
    /// Covers the messages that may have failed for their content since the last success.
    failed: Option<Shape>,
    /// The end of the backoff after a refused login or mail. Only a flush shortens this wait.
    next_login: Option<Instant>,
    /// How often in a row the claim was refused.
    refused_claims: u8,
    /// Set after a failure that old debts may have caused: the widest scope to try next.
    limit: Option<Scope>,
    /// The receiver has refused a message of this flush, so `limit` holds until the next flush.
    is_refused: bool,
    /// Why this node notifies in place of the group's owner, if it does.
    takeover: Option<&'static str>,
}

impl Progress {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            began: None,
            not_before: now,
            limited_destination: None,
            failed: None,
            next_login: None,
            refused_claims: 0,
            limit: None,
            is_refused: false,
            takeover: None,
        }
    }

    pub(super) fn began(&self) -> Option<Instant> {
        self.began
    }

    pub(super) fn limit(&self) -> Option<Scope> {
        self.limit
    }

    pub(super) fn limited_destination(&self) -> Option<u64> {
        self.limited_destination
    }

    pub(super) fn takeover(&self) -> Option<&'static str> {
        self.takeover
    }

    pub(super) fn note_flush(&mut self) {
        self.is_refused = false;
        self.next_login = None;
    }

    /// Finds the next message by `due`, which is given a limit. When nothing narrower is left, the
    /// widest scope is tried again, unless the receiver has refused a message of this flush.
    pub(super) fn choose<T>(&mut self, due: impl Fn(Option<Scope>) -> Option<T>) -> Option<T> {
        let widest = self.limit.filter(|_| !self.is_refused).map(|_| Some(Scope::Everything));
        let mut limits = std::iter::once(self.limit).chain(widest);
        let (limit, message) = limits.find_map(|limit| Some((limit, due(limit)?)))?;

        self.limit = limit;
        Some(message)
    }

    /// A fallback has nothing to send. Returns whether a message was due before.
    pub(super) fn stand_by(&mut self) -> bool {
        self.began.take().is_some()
    }

    /// A narrower message, or one with more firing alerts, has not failed yet.
    pub(super) fn class_of(&self, Shape { scope, firing }: Shape, urgency: Urgency) -> Class {
        let has_failed =
            self.failed.is_some_and(|last| last.scope <= scope && firing <= last.firing);
        if has_failed { Class::Failed(urgency) } else { Class::Due(urgency) }
    }

    /// The gate of a rate limit keeps its own time.
    pub(super) fn wait_for_service(&mut self, pause: Duration, now: Instant) -> Option<Next> {
        let asked = if self.limited_destination.is_some() { now } else { self.not_before };
        let until = asked.max(now + pause).max(self.next_login.unwrap_or(now));

        self.began.get_or_insert(now);
        (now < until).then_some(Next::Wait(until))
    }

    /// Waits for the nodes that go before this node.
    pub(super) fn take_turn(&mut self, class: Class, standing: Standing, now: Instant) -> Next {
        let due_for = now - *self.began.get_or_insert(now);
        let (wait, takeover) = match standing.position {
            Position::Ranked(wait) => (wait.saturating_sub(due_for), "waited"),
            // Under a rate limit, the gate gives the turns.
            Position::InTurn { .. } if self.limited_destination.is_some() => {
                (Duration::ZERO, "failed")
            }
            Position::InTurn { nodes_before, free_for } => {
                ((TURN * nodes_before).saturating_sub(free_for.min(due_for)), "failed")
            }
        };
        if !wait.is_zero() {
            return Next::Wait(now + wait);
        }

        self.takeover = (!standing.is_owner).then_some(takeover);
        match self.limited_destination.filter(|_| now < self.not_before) {
            Some(destination) => Next::Throttled { class, destination, until: self.not_before },
            None => Next::Attempt(class),
        }
    }

    /// 100 ms, doubling to 3.2 s, ± 25 % by `random` in 0..1. The end of the other attempt usually
    /// ends the wait sooner.
    pub(super) fn wait_for_claim(&mut self, now: Instant, random: f64) -> Next {
        let pause = Duration::from_millis(100 << self.refused_claims);
        self.refused_claims = (self.refused_claims + 1).min(5);
        Next::Wait(now + pause.mul_f64(0.75 + random / 2.0))
    }

    /// A peer has released the claim, perhaps just after refusing it to this node.
    pub(super) fn note_free_claim(&mut self) {
        self.refused_claims = 0;
    }

    /// A request has ended, in whatever way.
    pub(super) fn note_request(&mut self) {
        self.refused_claims = 0;
        self.limited_destination = None;
    }

    pub(super) fn note_success(&mut self, is_partial: bool) {
        self.failed = None;
        self.limit = self.limit.filter(|_| is_partial);
    }

    /// The receiver has refused for good. Returns whether a narrower message may pass.
    pub(super) fn note_refusal(&mut self, error: &SendError, shape: Shape) -> bool {
        self.is_refused = true;
        self.blame_content(error, shape).is_some()
    }

    /// The service has recovered, so the failures were not the message's fault.
    pub(super) fn forgive_failure(&mut self) {
        self.failed = None;
    }

    pub(super) fn retry(&mut self, failure: &Retryable<'_>, now: Instant) -> Next {
        let Retryable { error, shape, urgency, backoff, slots_key, destination } = *failure;
        self.blame_content(error, shape);

        if error.reason() == FailureReason::RateLimited {
            let [least, most] = RATE_LIMIT_WAITS;
            let asked = Some(error.retry_after().min(WAIT_MAX)).filter(|wait| !wait.is_zero());

            self.not_before = now + asked.unwrap_or(backoff.clamp(least, most));
            self.limited_destination = Some(destination.unwrap_or(slots_key));
            // The message may have changed during the request.
            return Next::Review;
        }

        // The probes of a downtime would log in far more often than the backoff does.
        if error.may_lock_account() {
            return Next::Wait(*self.next_login.insert(now + backoff));
        }

        self.not_before = now + error.retry_after().min(DOWNTIME_WAIT_MAX);
        let address = error.unreachable();
        Next::Retry {
            class: self.class_of(shape, urgency),
            downtime: xxh3_64_with_seed(address.unwrap_or_default().as_bytes(), slots_key),
            at: self.not_before.max(now + backoff),
            is_unreachable: address.is_some(),
        }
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
}
