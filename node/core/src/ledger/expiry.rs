//! Incidents whose outages are over although the receiver has had no closing message, because an
//! expiry is held or a resolution is withheld. A new alert would join such an incident without
//! paging, so the incident is closed first, as that of a catch-up is.

use hashbrown::{HashMap, HashSet};
use jiff::Timestamp;

use super::{Ledger, Moment, Row};
use crate::continuity::Gap;
use crate::group::tick_tolerance;
use crate::label::AlertHash;
use crate::notification::{GroupState, MemberState, Policy, Status};
use crate::time;

impl Ledger {
    /// These alerts have expired and fired anew. That is news if a flush was due in between,
    /// although the flush may have found the alert held, or may never have run.
    ///
    /// Each gap comes with its alert's start. A message since then has reported the new outage, and
    /// the gap stems from a node that has returned with an old record.
    pub(super) fn note_gaps(
        &mut self,
        gaps: &[(AlertHash, Gap, Timestamp)],
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) {
        let mut renewed = HashSet::new();
        for (hash, gap, starts_at) in gaps {
            let is_older = |row: &Row| {
                (row.is_known() || row.is_open())
                    && row.opened.max(row.episode) < Moment::at(gap.posted_at)
                    && row.opened < Moment::at(*starts_at)
            };

            if self.rows.get(hash).is_some_and(is_older)
                && self.had_flush(gap.expired_at, gap.posted_at, policy)
            {
                self.mark_stale(*hash, gap.posted_at, moment);
                renewed.insert(*hash);
            }
        }

        let is_over = |member: &MemberState| {
            member.status != Status::Firing || renewed.contains(&member.hash)
        };
        // The gap of an alert outside the incident says nothing about the incident.
        let has_gap = renewed.iter().any(|hash| self.may_be_in_incident(*hash));
        if has_gap && self.is_incident_over(group, is_over) {
            self.outdate_incident();
        }
    }

    /// Outdates the incident if an earlier flush has found all its alerts held or resolved, and one
    /// of the `arriving` alerts is new. An acknowledged alert counts from its resolution.
    /// `expiries` has the ends that no source has posted.
    pub(super) fn note_arrivals(
        &mut self,
        arriving: impl IntoIterator<Item = AlertHash>,
        expiries: &HashMap<AlertHash, Timestamp>,
        group: &GroupState<'_>,
        policy: &Policy,
    ) {
        let can_close = policy.keeps_incidents && policy.send_resolved && !policy.is_fallback;
        let before_this_flush = match group.is_resumed {
            true => group.now,
            false => time::sub(group.tick, tick_tolerance(policy.group_interval)),
        };

        let was_over = |member: &MemberState| {
            let expired_at = expiries.get(&member.hash);
            (member.is_resolved() && !self.knows(member.hash))
                || expired_at.is_some_and(|at| self.had_flush(*at, before_this_flush, policy))
        };
        let is_new = |hash| !self.knows(hash) && !self.owes(hash);

        if can_close
            && group.members.iter().any(|member| self.may_be_in_incident(member.hash))
            && self.is_incident_over(group, was_over)
            && arriving.into_iter().any(is_new)
            && !self.awaits_resends(group)
        {
            self.outdate_incident();
        }
    }

    /// Whether the ends of these alerts would have closed the incident. An unmuted end does so even
    /// if muted alerts still fire.
    fn is_incident_over(
        &self,
        group: &GroupState<'_>,
        is_over: impl Fn(&MemberState) -> bool,
    ) -> bool {
        let incident = || group.members.iter().filter(|one| self.may_be_in_incident(one.hash));
        let closes_muted = incident().any(|member| member.mute.is_none() && is_over(member));

        incident().all(|member| is_over(member) || (closes_muted && group.is_surely_muted(member)))
    }

    /// Whether a flush was due between those times, at the pace of the ledger's last tick.
    fn had_flush(&self, from: Timestamp, until: Timestamp, policy: &Policy) -> bool {
        let interval = policy.group_interval;
        let first_from =
            |tick| if tick < from { time::next_step(tick, interval, from) } else { tick };

        time::since(until, from) >= interval
            || self.ticks().max().is_some_and(|tick| first_from(tick) < until)
    }
}
