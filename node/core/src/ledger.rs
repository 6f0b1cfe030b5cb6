//! What one integration has been told about one group, and what it is still owed.
//!
//! A pure state machine whose versions merge without loss; see docs/dev/delivery.md. This file
//! has the state and its merge, `record` the steps of a flush, `incident` what the receiver holds,
//! `due` the next message, `attempt` the effect of sending it, `confirmation` what people are told
//! about it, and `invariants` what always holds.

mod attempt;
mod catch_up;
mod confirmation;
mod correction;
mod deferral;
mod due;
mod eviction;
mod expiry;
mod fallback;
mod flush;
mod incident;
mod invariants;
mod moment;
mod pace;
mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use jiff::Timestamp;

pub use deferral::DEFERRED_BY;
pub use fallback::{PendingAlert, Streak, slow_request_limit};
pub use flush::{DropCause, Dropped};
pub use moment::Moment;
pub use record::{FlushFacts, GroupChanges};

use crate::label::AlertHash;
use crate::nflog::{DataValue, Reason};

/// The state of one pair of group and integration.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Ledger {
    /// By alert.
    pub rows: BTreeMap<AlertHash, Row>,
    /// A missing row that was last touched at or before this moment has been pruned.
    pub pruned: Moment,
    /// An earlier ledger with this key may have been evicted before this moment. A returning node
    /// may still have that ledger, whose episodes must not count as later ones.
    pub evicted: Moment,
    /// The tick of the last flush that changed the ledger.
    pub flushed_at: Option<Timestamp>,
    /// Roughly the last time at which a mute held back a resolution.
    pub withheld_at: Option<Timestamp>,
    /// The last attempt, unless it was confirmed.
    pub attempt: Option<Unconfirmed>,
    /// The last confirmed message.
    pub sent: Option<Confirmed>,
    /// The last attempt that may have delivered a message whose firing alerts were all catch-ups, or
    /// whose outages have all ended since; see `Ledger::outdate_incident`.
    pub catch_up_at: Moment,
    /// When a request last ended that a different message had overtaken.
    pub stale_at: Moment,
    /// Of an integration with a [`Pace`](crate::notification::Pace): when the last request ended.
    pub ended_at: Option<Timestamp>,
    /// Of an integration that has a fallback: the failures since that message.
    pub streak: Option<Streak>,
    /// Of a fallback: when and why it last took over.
    pub fallback_cause: Option<(Moment, String)>,
    /// Since when the incident key ends with that text, to differ from that of another route.
    pub key_suffix: Option<(Moment, String)>,
}

/// The state of one alert. Every field only grows.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Row {
    /// When the receiver's knowledge last went stale.
    pub episode: Moment,
    /// The last episode for which firing became due.
    pub owed: Moment,
    /// The last episode for which firing was delivered or dropped.
    pub discharged: Moment,
    /// The last attempt that may have delivered firing.
    pub opened: Moment,
    /// Attempts up to this moment are superseded: by a resolution, or by the confirmed firing
    /// message that directly follows this moment; see `Row::pin_to_incident`.
    pub closed: Moment,
    /// The last change.
    pub touched: Moment,
    /// The last confirmed message that listed the alert as firing.
    pub notified: Moment,
    /// When the receiver was given the end that followed that message; only for people.
    pub cleared: Moment,
}

/// An attempt that is under way, has failed, or whose sender has died.
#[derive(Debug, Clone, PartialEq)]
pub struct Unconfirmed {
    /// When it began.
    pub moment: Moment,
    /// The same by the sender's clock.
    pub at: Timestamp,
    /// The sender's name.
    pub node: Box<str>,
    /// Why it was sent.
    pub reason: Reason,
    /// Its firing alerts, sorted. Empty once it has failed.
    pub firing: Vec<AlertHash>,
    /// The number of its resolved alerts.
    pub resolved: u32,
    /// `None` until the sender records how the attempt failed.
    pub failure: Option<Failure>,
}

/// How an attempt failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Failure {
    /// The message has not arrived.
    NotDelivered,
    /// The message may have arrived.
    Unknown,
}

/// A message that the receiver has accepted.
#[derive(Debug, Clone, PartialEq)]
pub struct Confirmed {
    /// When its attempt began.
    pub moment: Moment,
    /// The same by the sender's clock, and a millisecond more after `Confirmed::mark_revised`.
    pub at: Timestamp,
    /// The flush that it served.
    pub tick: Timestamp,
    /// More may follow soon: the message was a catch-up, or has left out old debts.
    pub is_partial: bool,
    /// Only in records of 1.5.0: a redirect has dropped the body, so nobody has got the message.
    pub is_lost: bool,
    /// What the integration keeps for its next message.
    pub data: BTreeMap<String, DataValue>,
}

impl Ledger {
    /// Adds everything that another version knows.
    pub fn merge(&mut self, mut other: Self) {
        self.rows.retain(|hash, row| row.touched > other.pruned || other.rows.contains_key(hash));
        for (hash, row) in other.rows {
            if row.touched > self.pruned || self.rows.contains_key(&hash) {
                let own = self.rows.entry(hash).or_default();
                *own = own.merged(row);
            }
        }

        self.pruned = self.pruned.max(other.pruned);
        self.evicted = self.evicted.max(other.evicted);
        self.flushed_at = self.flushed_at.max(other.flushed_at);
        self.withheld_at = self.withheld_at.max(other.withheld_at);
        self.catch_up_at = self.catch_up_at.max(other.catch_up_at);
        self.stale_at = self.stale_at.max(other.stale_at);
        self.ended_at = self.ended_at.max(other.ended_at);
        if let Some(attempt) = other.attempt.take() {
            self.merge_attempt(attempt);
        }
        self.merge_sent(other.sent);
        self.merge_streak(other.streak);
        self.fallback_cause = self.fallback_cause.take().max(other.fallback_cause);
        self.key_suffix = self.key_suffix.take().max(other.key_suffix);

        self.assert_invariants();
    }

    /// Whether the receiver knows that the alert fires.
    #[must_use]
    pub fn knows(&self, hash: AlertHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_known)
    }

    /// All alerts that the ledger [knows](Self::knows).
    pub fn known(&self) -> impl Iterator<Item = AlertHash> {
        self.rows.iter().filter(|(_, row)| row.is_known()).map(|(hash, _)| *hash)
    }

    /// Whether firing was due for the alert and has not been delivered.
    #[must_use]
    pub fn owes(&self, hash: AlertHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_owed)
    }

    /// Whether the receiver may have got firing for the alert, and no resolution since.
    #[must_use]
    pub fn is_open(&self, hash: AlertHash) -> bool {
        self.rows.get(&hash).is_some_and(Row::is_open) || self.is_in_flight(hash)
    }

    /// Whether a flush or a message has yet to deal with the alert's resolution.
    #[must_use]
    pub fn needs(&self, hash: AlertHash) -> bool {
        self.rows.get(&hash).is_some_and(|row| !row.is_finished()) || self.is_in_flight(hash)
    }

    /// All alerts that the ledger [needs](Self::needs).
    pub fn needed(&self) -> impl Iterator<Item = AlertHash> {
        self.rows.keys().copied().filter(|hash| self.needs(*hash))
    }

    /// The ticks of the last flush that changed the ledger and of the last confirmed message.
    pub fn ticks(&self) -> impl Iterator<Item = Timestamp> + use<> {
        self.flushed_at.into_iter().chain(self.sent.as_ref().map(|sent| sent.tick))
    }

    /// Whether a flush or a message has dealt with the alert since that time.
    #[must_use]
    pub fn has_seen(&self, hash: AlertHash, since: Timestamp) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.touched >= Moment::at(since))
    }

    /// For each alert, when a flush or a message last dealt with it.
    pub fn last_seen(&self) -> impl Iterator<Item = (AlertHash, Timestamp)> {
        self.rows.iter().map(|(hash, row)| (*hash, row.touched.time()))
    }

    /// Whether the alert was notified, and has been dealt with as resolved since that time.
    #[must_use]
    pub fn has_resolved(&self, hash: AlertHash, since: Timestamp) -> bool {
        let is_resolved = |row: &Row| row.opened > Moment::NEVER && row.episode > Moment::at(since);
        !self.needs(hash) && self.rows.get(&hash).is_some_and(is_resolved)
    }

    /// Whether an attempt without an outcome lists the alert as firing.
    fn is_in_flight(&self, hash: AlertHash) -> bool {
        self.attempt.as_ref().is_some_and(|attempt| {
            attempt.firing.binary_search(&hash).is_ok()
                && self.rows.get(&hash).is_some_and(|row| row.closed < attempt.moment)
        })
    }

    /// Applies `change` to an alert's row. A missing row is added only if it changes.
    fn update(&mut self, hash: AlertHash, moment: Moment, change: impl FnOnce(&mut Row)) {
        // The first episode is the same on every node, and later than that of any forgotten row.
        let new = Row { episode: self.pruned.max(self.evicted).next(), ..Row::default() };
        let before = self.rows.get(&hash).copied().unwrap_or(new);

        let mut row = before;
        change(&mut row);
        row.assert_has_grown_from(before);

        if row != before {
            self.rows.insert(hash, Row { touched: row.touched.max(moment), ..row });
        }
    }

    /// Keeps the later attempt.
    fn merge_attempt(&mut self, attempt: Unconfirmed) {
        let Some(own) = self.attempt.take() else { return self.attempt = Some(attempt) };

        let is_later =
            (own.moment, &own.node, own.failure) < (attempt.moment, &attempt.node, attempt.failure);
        let [earlier, later] = if is_later { [own, attempt] } else { [attempt, own] };
        if (earlier.moment, &earlier.node) != (later.moment, &later.node) {
            self.open(&earlier.firing, earlier.moment);
        }
        self.attempt = Some(later);
    }

    /// Keeps the later message, and forgets an attempt that is not later still.
    fn merge_sent(&mut self, sent: Option<Confirmed>) {
        let order =
            |sent: &Confirmed| (sent.moment, sent.is_partial, sent.at, sent.tick, sent.is_lost);
        self.sent = sent.into_iter().chain(self.sent.take()).max_by_key(order);

        let confirmed = self.confirmed_at();
        if let Some(attempt) = self.attempt.take_if(|attempt| attempt.moment <= confirmed) {
            self.open(&attempt.firing, attempt.moment);
        }
    }

    /// The attempt of `moment` may have delivered firing for these alerts.
    fn open(&mut self, firing: &[AlertHash], moment: Moment) {
        if moment <= self.pruned {
            return;
        }
        for hash in firing {
            self.update(*hash, moment, |row| row.opened = row.opened.max(moment));
        }
    }
}

impl Row {
    fn is_known(&self) -> bool {
        self.discharged == self.episode
    }

    fn was_notified_before(&self, moment: Moment) -> bool {
        self.is_known() && self.opened.max(self.episode) < moment
    }

    fn is_owed(&self) -> bool {
        self.owed > self.discharged
    }

    fn is_open(&self) -> bool {
        self.opened > self.closed
    }

    fn is_finished(&self) -> bool {
        !self.is_known() && !self.is_owed() && !self.is_open()
    }

    fn owe(&mut self) {
        if !self.is_known() {
            self.owed = self.episode;
        }
    }

    /// If the alert fires from now on, that is news.
    fn end_episode(&mut self, moment: Moment) {
        if self.owed.max(self.discharged) == self.episode {
            self.episode = moment.max(self.episode.next());
        }
    }

    /// Cancels an owed firing without making the alert known.
    fn waive(&mut self, moment: Moment) {
        if self.is_owed() {
            self.end_episode(moment);
            self.discharged = self.owed;
        }
    }

    fn merged(self, other: Self) -> Self {
        Self {
            episode: self.episode.max(other.episode),
            owed: self.owed.max(other.owed),
            discharged: self.discharged.max(other.discharged),
            opened: self.opened.max(other.opened),
            closed: self.closed.max(other.closed),
            touched: self.touched.max(other.touched),
            notified: self.notified.max(other.notified),
            cleared: self.cleared.max(other.cleared),
        }
    }
}
