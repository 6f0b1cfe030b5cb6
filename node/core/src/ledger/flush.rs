//! What a flush records in a ledger, and what it gives up.

use std::time::Duration;

use hashbrown::HashSet;
use jiff::Timestamp;

use super::{Ledger, Moment, Row};
use crate::label::AlertHash;
use crate::notification::{GroupState, MemberState, MuteCause, Policy};
use crate::time;

/// How long a finished row overrides older copies of itself.
const FINISHED_KEEP: Duration = Duration::from_hours(2);

/// A notification about one alert that will not be delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Dropped {
    /// Why.
    pub cause: DropCause,
    /// The alert.
    pub hash: AlertHash,
}

/// Why a notification is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum DropCause {
    /// Firing: the alert is both resolved and muted.
    Muted,
    /// Firing: the alert has been resolved for longer than the maximum delay.
    MaxDelay,
    /// Firing: a reload has removed the integration.
    Removed,
    /// Resolved: the receiver has not accepted it within the retention.
    Retention,
}

impl DropCause {
    /// All causes.
    pub const ALL: [Self; 4] = [Self::Muted, Self::MaxDelay, Self::Removed, Self::Retention];

    /// The value of the metric label.
    #[must_use]
    pub fn label(self) -> &'static str {
        match self {
            Self::Muted => "muted",
            Self::MaxDelay => "max_delay",
            Self::Removed => "removed",
            Self::Retention => "retention",
        }
    }

    /// The cause for people.
    #[must_use]
    pub fn text(self) -> &'static str {
        match self {
            Self::Muted => {
                "the alert resolved and was muted before its firing notification was delivered"
            }
            Self::MaxDelay => {
                "the firing notification was not delivered within --notify.max-delay after the \
                 alert resolved"
            }
            Self::Removed => {
                "the integration was removed before the firing notification was delivered"
            }
            Self::Retention => {
                "the resolved notification was not delivered within --data.retention"
            }
        }
    }
}

impl Policy {
    /// Why an owed firing is no longer sent, if that is so.
    pub(super) fn drop_cause(&self, member: &MemberState, now: Timestamp) -> Option<DropCause> {
        let is_too_old = member.ends_at().is_some_and(|at| time::add(at, self.max_delay) < now);
        if member.is_resolved() && member.mute.is_some() {
            Some(DropCause::Muted)
        } else {
            is_too_old.then_some(DropCause::MaxDelay)
        }
    }
}

impl Ledger {
    /// Owes firing outside a regular flush, unless the receiver knows the alert.
    pub fn owe(&mut self, hash: AlertHash, moment: Moment) {
        self.update(hash, moment, Row::owe);
    }

    /// Owes firing for an outage that began at `starts_at` and has arrived only as a resolution,
    /// unless the ledger has had that outage, or may have forgotten it.
    pub fn owe_missed_outage(&mut self, hash: AlertHash, starts_at: Timestamp, moment: Moment) {
        let began = Moment::at(starts_at);
        if self.pruned >= began {
            return;
        }

        self.update(hash, moment, |row| {
            if !row.is_known() && !row.is_owed() && row.owed.max(row.notified) < began {
                // Every node computes the same episode, so the outage is owed only once.
                row.episode = row.episode.max(began);
                row.owe();
            }
        });
    }

    /// Roughly since when the oldest owed firing among these alerts could have been sent. An alert
    /// that has missed the message of its flush waits for the next flush.
    #[must_use]
    pub fn due_since(
        &self,
        alerts: impl IntoIterator<Item = AlertHash>,
        group_interval: Duration,
    ) -> Option<Timestamp> {
        Some(self.due_at(self.owed_since(alerts)?, group_interval))
    }

    pub(super) fn owed_since(
        &self,
        alerts: impl IntoIterator<Item = AlertHash>,
    ) -> Option<Timestamp> {
        let rows = alerts.into_iter().filter_map(|hash| self.rows.get(&hash));
        rows.filter(|row| row.is_owed()).map(|row| row.touched.time()).min()
    }

    pub(super) fn due_at(&self, owed_at: Timestamp, group_interval: Duration) -> Timestamp {
        let next_flush = self.sent.as_ref().map(|sent| time::add(sent.tick, group_interval));
        let due_at = next_flush.map_or(owed_at, |next| next.max(owed_at));
        self.attempt.as_ref().map_or(due_at, |attempt| attempt.at.max(owed_at).min(due_at))
    }

    /// What the receiver was told before `at` is stale, as when an acknowledgement has ended.
    pub(super) fn mark_stale(&mut self, hash: AlertHash, at: Timestamp, moment: Moment) {
        // Every node computes the same episode, so the alert is owed only once.
        let ended = Moment::at(at);
        self.update(hash, moment, |row| {
            if row.was_notified_before(ended) {
                row.end_episode(ended);
            }
        });
    }

    /// Whether the next flush notifies the alert again, if its acknowledgement has ended `at`.
    #[must_use]
    pub fn is_stale(&self, hash: AlertHash, at: Timestamp) -> bool {
        self.rows.get(&hash).is_some_and(|row| row.was_notified_before(Moment::at(at)))
    }

    /// Records what a flush finds.
    pub(super) fn flush(&mut self, group: &GroupState<'_>, policy: &Policy, moment: Moment) {
        if !policy.send_resolved && self.would_close_incident(group, policy) {
            self.forget_all(group, moment);
        }

        let confirmed_at = self.confirmed_at();
        for member in group.members {
            if member.is_active() && self.has_ended_at_tick(member.hash, group.tick) {
                continue;
            }

            // The other side of a partition has sent a later message without the alert.
            self.update(member.hash, moment, |row| {
                if row.is_known() && row.opened < confirmed_at {
                    row.end_episode(confirmed_at);
                }
            });

            if member.is_active() && !policy.is_fallback {
                self.owe(member.hash, moment);
            } else if member.is_resolved() || member.mute == Some(MuteCause::Acknowledged) {
                self.end_episode(member.hash, moment);
            } else if member.mute == Some(MuteCause::Moved) {
                self.update(member.hash, moment, |row| {
                    // A newer debt may come from a peer whose configuration routes the alert here.
                    if group.differs_since.is_none_or(|loaded_at| row.touched < loaded_at) {
                        row.waive(moment);
                    }
                });
            }

            if member.is_resolved() && !policy.send_resolved {
                self.close(member.hash, moment);
            }
        }

        if self.rows.values().any(|row| row.touched == moment) {
            self.flushed_at = self.flushed_at.max(Some(group.tick));
        }
        self.note_withheld(group, policy);
        self.end_idle_streak(group, policy, moment);
        self.prune(group, policy, moment);

        self.assert_owes_active_alerts(group, policy);
    }

    /// Whether a peer has run the same flush and ended the alert's episode. Its ledger can overtake
    /// the resolution, which a third node may have accepted.
    pub(super) fn has_ended_at_tick(&self, hash: AlertHash, tick: Timestamp) -> bool {
        self.flushed_at == Some(tick)
            && self.rows.get(&hash).is_some_and(|row| row.episode >= Moment::at(tick))
    }

    /// Gives up what may no longer be sent. The caller must report the result.
    #[must_use]
    pub(super) fn drop_overdue(
        &mut self,
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) -> Vec<Dropped> {
        let deadline = self.attempt.as_ref().map(|attempt| time::add(attempt.at, policy.timeout));
        let mut dropped = Vec::new();

        for member in group.members {
            let hash = member.hash;
            if self.is_in_flight(hash) && Some(group.now) < deadline {
                continue;
            }

            if let Some(cause) = policy.drop_cause(member, group.now).filter(|_| self.owes(hash)) {
                self.update(hash, moment, |row| row.waive(moment));
                dropped.push(Dropped { cause, hash });
            }
            if self.is_resolution_overdue(member, policy) {
                self.close(hash, moment);
                dropped.push(Dropped { cause: DropCause::Retention, hash });
            }
        }
        dropped
    }

    /// Whether an unmuted resolution leaves no live alert. As in Alertmanager, the next alert is
    /// then a first notification even if resolutions are not sent.
    fn would_close_incident(&self, group: &GroupState<'_>, policy: &Policy) -> bool {
        let members = || group.members.iter();
        members().any(|one| one.is_resolved() && one.mute.is_none() && self.is_open(one.hash))
            && !members().any(|member| self.is_live(member, group, policy))
    }

    /// Treats the alert as resolved without a message.
    pub(super) fn forget(&mut self, hash: AlertHash, moment: Moment) {
        self.end_episode(hash, moment);
        self.close(hash, moment);
    }

    pub(super) fn forget_all(&mut self, group: &GroupState<'_>, moment: Moment) {
        group.members.iter().for_each(|member| self.forget(member.hash, moment));
    }

    /// Also keeps a request under way from making the alert known.
    fn end_episode(&mut self, hash: AlertHash, moment: Moment) {
        let attempt = self.attempt.as_ref().filter(|_| self.is_in_flight(hash));
        let listed_at = attempt.map_or(Moment::NEVER, |attempt| attempt.moment);

        self.update(hash, moment, |row| {
            row.end_episode(moment);
            row.episode = row.episode.max(listed_at);
        });
    }

    fn close(&mut self, hash: AlertHash, moment: Moment) {
        if self.is_open(hash) {
            self.update(hash, moment, |row| row.close(moment, moment));
        }
    }

    /// Whether an attempt has failed even after the retention, not counting mutes.
    fn is_resolution_overdue(&self, member: &MemberState, policy: &Policy) -> bool {
        let Some(attempt) = self.attempt.as_ref().filter(|one| one.failure.is_some()) else {
            return false;
        };
        let unmuted_at = self.withheld_at.map(|at| time::add(at, withheld_step(policy)));

        member.is_resolved()
            && self.is_open(member.hash)
            && member.ends_at().max(unmuted_at) < Some(time::sub(attempt.at, policy.retention))
    }

    fn note_withheld(&mut self, group: &GroupState<'_>, policy: &Policy) {
        let waits = self.keeps_incident_open(group, policy, MemberState::is_resolved);
        let is_withheld = group.members.iter().any(|member| {
            member.is_resolved() && self.is_open(member.hash) && (waits || !policy.resolves(member))
        });

        if is_withheld && self.withheld_at < Some(time::sub(group.tick, withheld_step(policy))) {
            self.withheld_at = Some(group.tick);
        }
    }

    /// Removes finished rows, and rows whose alerts have been gone for the retention.
    fn prune(&mut self, group: &GroupState<'_>, policy: &Policy, moment: Moment) {
        let mut members = None;
        self.rows.retain(|hash, row| {
            let age = time::since(moment.time(), row.touched.time());
            let keep =
                if row.is_finished() { FINISHED_KEEP } else { policy.retention.max(FINISHED_KEEP) };
            let hashes = || group.members.iter().map(|member| member.hash).collect::<HashSet<_>>();

            let stays = age <= keep || members.get_or_insert_with(hashes).contains(hash);
            if !stays {
                self.pruned = self.pruned.max(row.touched);
            }
            stays
        });
    }
}

/// `withheld_at` moves in such steps, so that a long mute causes few writes.
fn withheld_step(policy: &Policy) -> Duration {
    policy.retention / 16
}
