//! When a firing notification has failed for long enough, and what a fallback is then owed.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use super::{Ledger, Moment, Row};
use crate::label::AlertHash;
use crate::nflog::Reason;
use crate::notification::{Content, GroupState, MemberState, Policy, Scope, Status};
use crate::time;

const SLOW_REQUEST_MIN: Duration = Duration::from_secs(10);

/// How long a message waits for a response before its fallback takes over. A short
/// `--notify.fallback-after` must not turn an ordinary request into a failure.
#[must_use]
pub fn slow_request_limit(fallback_after: Duration) -> Duration {
    fallback_after.max(SLOW_REQUEST_MIN)
}

/// The failed attempts to deliver firing since the last success. Of two, the greater one stands.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Streak {
    /// When the last attempt began.
    pub moment: Moment,
    /// When the last attempt failed.
    pub until: Timestamp,
    /// When the first attempt began.
    pub since: Timestamp,
    /// The alerts that did not get through. Empty if none of them is due any more.
    pub firing: BTreeSet<AlertHash>,
    /// The names of the nodes that have tried.
    pub nodes: BTreeSet<String>,
    /// One of the attempts was refused for good.
    pub is_refused: bool,
    /// The last attempt ran into a rate limit.
    pub is_rate_limited: bool,
    /// Why the last attempt failed, without secrets.
    pub cause: String,
}

/// A firing alert that does not get through if an attempt fails.
#[derive(Debug, Clone, Copy)]
pub struct PendingAlert {
    /// The alert.
    pub hash: AlertHash,
    /// The receiver knew the alert when the attempt began.
    pub is_repeat: bool,
}

impl Streak {
    /// Whether the alerts have only waited, without an attempt of their own.
    fn is_untried(&self) -> bool {
        self.nodes.is_empty()
    }

    /// When the fallback takes over. `nodes` names the nodes that may notify; `last_success` is the
    /// integration's last accepted message about any group.
    pub fn falls_back_at<'a>(
        &self,
        after: Duration,
        mut nodes: impl Iterator<Item = &'a str>,
        last_success: Option<Timestamp>,
    ) -> Timestamp {
        let awaits_response = self.is_untried() && !self.is_rate_limited;
        let after = if awaits_response { slow_request_limit(after) } else { after };

        let deadline = time::add(self.since, after);
        if self.is_refused {
            let have_all_tried = nodes.all(|node| self.nodes.contains(node));
            return if have_all_tried { Timestamp::MIN } else { deadline };
        }

        // While other messages get through, this one may only be waiting for its turn.
        let is_queued = |success: &Timestamp| {
            self.is_rate_limited || (self.until < *success && self.until < deadline)
        };
        last_success.filter(is_queued).map_or(deadline, |at| time::add(at, after).max(deadline))
    }
}

impl Ledger {
    /// Whether a message is more than a resolution.
    #[must_use]
    pub fn notifies_firing(
        &self,
        content: &Content,
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> bool {
        match content.reason {
            Reason::First | Reason::NewAlerts | Reason::Repeat => true,
            Reason::SomeResolved | Reason::AllResolved => {
                !content.firing.is_empty() && self.is_repeat_due(group, policy)
            }
        }
    }

    /// The firing alerts of the due message; empty if it only resolves.
    #[must_use]
    pub fn pending_firing(&self, group: &GroupState<'_>, policy: &Policy) -> Vec<AlertHash> {
        let content = self.message(group, policy, Scope::Everything);
        let content = content.filter(|content| self.notifies_firing(content, group, policy));
        content.map_or_default(|content| content.firing)
    }

    /// Roughly since when the message with these [pending](Self::pending_firing) alerts is due.
    #[must_use]
    pub fn pending_since(
        &self,
        firing: &[AlertHash],
        group: &GroupState<'_>,
        policy: &Policy,
    ) -> Option<Timestamp> {
        let Some(owed_at) = self.owed_since(firing.iter().copied()) else {
            return self.repeat_tick(policy);
        };

        // A new debt may not have waited for the next tick: a first notification and a reload do
        // not. A debt that the last message has left out was muted then.
        let due_at = self.due_at(owed_at, policy.group_interval);
        let is_new = self.sent.as_ref().is_none_or(|sent| sent.at < owed_at);

        Some(if is_new { due_at.min(group.tick.max(owed_at)) } else { due_at })
    }

    /// Whether a confirmed message from that time or later has listed the alert as firing.
    #[must_use]
    pub fn has_notified(&self, hash: AlertHash, since: Timestamp) -> bool {
        self.rows.get(&hash).is_some_and(|row| {
            !row.is_owed() && (Moment::at(since)..=self.confirmed_at()).contains(&row.opened)
        })
    }

    /// Whether the receiver may have an open incident.
    #[must_use]
    pub fn may_have_incident(&self) -> bool {
        self.rows.keys().any(|hash| self.is_open(*hash))
    }

    /// What the integration appends to its incident key.
    #[must_use]
    pub fn key_suffix(&self) -> &str {
        self.key_suffix.as_ref().map_or("", |(_, suffix)| suffix)
    }

    /// Gives the next incident its key. An open incident keeps the one it has.
    pub fn choose_key_suffix(&mut self, suffix: &str, moment: Moment) {
        // The suffix of an evicted ledger would win against none.
        let must_store = self.evicted > Moment::NEVER && self.key_suffix.is_none();

        if (must_store || self.key_suffix() != suffix) && !self.may_have_incident() {
            self.key_suffix = Some((moment, suffix.to_owned()));
        }
    }

    /// The alerts for which a failure of the attempt that `began` then counts. A repeat matters
    /// only until its episode ends, whereas an undelivered firing stays owed.
    #[must_use]
    pub fn still_pending(&self, alerts: &[PendingAlert], began: Moment) -> BTreeSet<AlertHash> {
        let is_pending = |alert: &&PendingAlert| {
            let row = self.rows.get(&alert.hash);
            row.is_none_or(|row| row.episode < began || (row.is_owed() && !alert.is_repeat))
        };

        alerts.iter().filter(is_pending).map(|alert| alert.hash).collect()
    }

    /// Adds a failed attempt or a stall to the streak.
    pub fn extend_streak(&mut self, mut failure: Streak) {
        if failure.moment <= self.confirmed_at() {
            return;
        }

        // A slow request may fail after later attempts, or after a flush has cleared its alerts.
        if let Some(later) = self.streak.as_ref().filter(|streak| streak.moment > failure.moment) {
            let is_cleared = later.is_untried() && later.firing.is_disjoint(&failure.firing);
            if is_cleared && !failure.is_untried() {
                return;
            }
            failure.moment = later.moment;
        }

        if let Some(streak) = self.streak.as_ref().filter(|streak| !streak.firing.is_empty()) {
            failure.since = failure.since.min(streak.since);
            failure.is_refused |= streak.is_refused;
            failure.nodes.extend(streak.nodes.iter().cloned());
            failure.firing.extend(streak.firing.iter().filter(|hash| self.owes(**hash)));
        }
        self.merge_streak(Some(failure));
    }

    /// A request about past episodes has failed. Records a stall of the alerts that wait behind it.
    pub fn stall_owed(&mut self, failure: Streak, group_interval: Duration) {
        let firing = BTreeSet::from_iter(self.owed());
        let Some(due_at) = self.due_since(firing.iter().copied(), group_interval) else { return };

        self.extend_streak(Streak {
            since: due_at.max(failure.since),
            firing,
            nodes: BTreeSet::new(),
            is_refused: false,
            ..failure
        });
    }

    /// Makes this ledger of a fallback owe the members that `failed` could not deliver. Each
    /// member comes with the time of the first post since it last began to fire. `tick` is when the
    /// last flush was due.
    pub fn owe_failed(
        &mut self,
        failed: &Self,
        members: &[(MemberState, Timestamp)],
        cause: &str,
        tick: Timestamp,
        moment: Moment,
    ) {
        let failing_since =
            failed.streak.as_ref().map_or(Moment::NEVER, |streak| Moment::at(streak.since));
        for (member, received_at) in members {
            let debt = failed.rows.get(&member.hash).map_or(Moment::NEVER, |row| row.owed);
            // `owed` may date from the end of the alert's previous episode.
            let is_of_earlier_episode =
                |row: &Row| row.opened < failing_since.min(Moment::at(*received_at));
            // A resolved alert stays owed to the failed integration after the fallback has had it.
            let has_had = |row: &Row| row.opened > debt && !is_of_earlier_episode(row);

            // A peer may see an expiry first, by its clock or because it holds no expiries. That
            // peer would send each new debt at once, as a catch-up and another resolution.
            let is_over = member.is_resolved() || matches!(member.status, Status::Held(_));
            let is_just_resolved = |row: &Row| {
                !row.is_open()
                    && row.opened > Moment::at(*received_at)
                    && row.episode >= Moment::at(tick)
            };

            // A flap between two flushes renews the debt, but not the fallback's message.
            let has_known_until_end = |row: &Row| {
                is_over && row.opened > Moment::NEVER && row.episode > Moment::at(*received_at)
            };

            let is_covered = |row: &Row| {
                row.is_owed()
                    || has_known_until_end(row)
                    || (has_had(row) && (is_over || is_just_resolved(row)))
            };
            if !self.rows.get(&member.hash).is_some_and(is_covered) {
                self.update(member.hash, moment, Row::owe);
            }
        }

        if self.rows.values().any(|row| row.touched == moment) {
            self.fallback_cause = Some((moment, cause.to_owned()));
        }
    }

    /// An overdue request has succeeded. Ends the streak of its copies, although they began later.
    pub fn end_delivered_streak(&mut self, moment: Moment) {
        if let Some(streak) = &self.streak
            && !streak.firing.iter().any(|hash| self.owes(*hash))
        {
            self.end_streak(moment, &self.owed());
        }
    }

    /// A request has succeeded. Ends a streak of messages that have only waited for a response.
    pub fn end_untried_streak(&mut self, moment: Moment) {
        let has_waited = |streak: &Streak| streak.is_untried() && !streak.firing.is_empty();

        if self.streak.as_ref().is_some_and(has_waited) {
            self.end_streak(moment, &self.owed());
        }
    }

    /// Ends a streak whose alerts are no longer due, so that the next failure counts from its
    /// start.
    pub(super) fn end_idle_streak(
        &mut self,
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) {
        let Some(streak) = self.streak.as_ref().filter(|streak| !streak.firing.is_empty()) else {
            return;
        };

        let due = self.pending_firing(group, policy);
        if due.iter().any(|hash| streak.firing.contains(hash)) {
            return;
        }

        // A request that the streak already covers ends with the streak.
        let is_covered = self.pending_attempt().is_some_and(|last| last.moment <= streak.moment);
        self.end_streak(moment, if is_covered { &[] } else { &due });
    }

    /// Unlike `None`, an empty streak overrides the copies that peers still have. If a request
    /// under way lists one of the alerts that are still `due`, its failure must outrank the end.
    fn end_streak(&mut self, moment: Moment, due: &[AlertHash]) {
        let attempt = self
            .pending_attempt()
            .filter(|attempt| due.iter().any(|hash| attempt.firing.binary_search(hash).is_ok()));
        let moment = attempt.map_or(moment, |attempt| attempt.moment);

        self.merge_streak(Some(Streak { moment, ..Streak::default() }));
    }

    fn owed(&self) -> Vec<AlertHash> {
        self.rows.keys().copied().filter(|hash| self.owes(*hash)).collect()
    }

    /// Keeps the later streak, unless a message has been confirmed since.
    pub(super) fn merge_streak(&mut self, other: Option<Streak>) {
        let confirmed = self.confirmed_at();
        self.streak = self.streak.take().max(other).filter(|streak| streak.moment > confirmed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn other_groups_postpone_the_fallback_only_of_a_message_that_waits_for_its_turn() {
        // The last failure, whether it was a rate limit, the last success, the fallback.
        let cases = [
            (10, false, None, 120),
            (10, false, Some(5), 120),
            (10, false, Some(100), 220),
            (121, false, Some(122), 120),
            (121, true, Some(100), 220),
            (121, true, Some(-50), 120),
        ];
        for (until, is_rate_limited, success, expected) in cases {
            let streak =
                Streak { since: at(0), until: at(until), is_rate_limited, ..Streak::default() };
            let after = Duration::from_secs(120);
            assert_eq!(
                streak.falls_back_at(after, ["a"].into_iter(), success.map(at)),
                at(expected)
            );
        }
    }
}
