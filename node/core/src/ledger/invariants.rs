//! What holds after every change of a ledger. Debug builds and the profile `sim` check it.

use super::{Ledger, Row};
use crate::notification::{GroupState, Policy};

impl Ledger {
    /// Holds after a flush, after each step of an attempt, and after a merge.
    pub(super) fn assert_invariants(&self) {
        if !cfg!(debug_assertions) {
            return;
        }

        for row in self.rows.values() {
            debug_assert!(row.discharged <= row.owed, "only a debt is discharged: {row:?}");
            debug_assert!(row.owed <= row.episode, "no later episode is owed: {row:?}");
        }

        let Some(attempt) = &self.attempt else { return };
        debug_assert!(attempt.moment > self.confirmed_at(), "a confirmation ends earlier attempts");
        debug_assert!(attempt.firing.is_sorted(), "an attempt's alerts can be searched");
        debug_assert!(
            attempt.failure.is_none() || attempt.firing.is_empty(),
            "a failed attempt has no alert in flight"
        );
    }

    /// No flush loses an outage. A fallback is owed only what has failed.
    pub(super) fn assert_owes_active_alerts(&self, group: &GroupState<'_>, policy: &Policy) {
        let is_accounted_for =
            |hash| self.knows(hash) || self.owes(hash) || self.has_ended_at_tick(hash, group.tick);
        let mut active = group.members.iter().filter(|member| member.is_active());

        debug_assert!(
            policy.is_fallback || active.all(|member| is_accounted_for(member.hash)),
            "every active alert is known or owed: {self:?}"
        );
    }
}

impl Row {
    /// A merge keeps the greater value of each field, and would undo any step back.
    pub(super) fn assert_has_grown_from(self, before: Self) {
        debug_assert!(
            self.merged(before) == self,
            "every field only grows: from {before:?} to {self:?}"
        );
    }
}
