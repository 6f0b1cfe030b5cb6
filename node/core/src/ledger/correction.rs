//! Corrects a request that may have reached the receiver after a later message. A peer sends such a
//! message if the request is overdue, or if the peer cannot reach the request's sender.

use hashbrown::HashSet;

use super::{Ledger, Moment};
use crate::notification::{Content, Policy};

impl Ledger {
    /// The attempt of the moment `began` has ended `now`, and may have arrived. If a later attempt
    /// has listed other firing alerts, the current state is owed once more.
    pub fn note_late_request(
        &mut self,
        content: &Content,
        began: Moment,
        policy: &Policy,
        now: Moment,
    ) {
        if !self.is_overtaken(content, began) {
            return;
        }
        self.stale_at = self.stale_at.max(now);

        if policy.send_resolved {
            let unknown = content.firing.iter().copied().filter(|hash| !self.knows(*hash));
            let unknown = Vec::from_iter(unknown);

            self.mark_incident(&unknown, now);
            self.open(&unknown, now);
        }
    }

    /// Whether a late request may have replaced the last confirmed message at the receiver.
    #[must_use]
    pub fn needs_correction(&self) -> bool {
        self.stale_at > self.confirmed_at()
    }

    /// Whether the last confirmed message or the attempt under way began later, and has other
    /// firing alerts. The alerts of a failed attempt are still owed, and need no correction.
    fn is_overtaken(&self, content: &Content, began: Moment) -> bool {
        let confirmed = self.rows.keys().filter(|hash| {
            // Without `send_resolved`, a flush takes resolved alerts out of the incident.
            self.is_in_incident(**hash) || self.opened_at(**hash) == self.confirmed_at()
        });
        let confirmed = (self.confirmed_at() > began).then(|| HashSet::from_iter(confirmed));

        let running = self.pending_attempt().filter(|attempt| attempt.moment > began);
        let running = running.map(|attempt| HashSet::from_iter(&attempt.firing));

        let differs = |later: HashSet<_>| later != HashSet::from_iter(&content.firing);
        confirmed.into_iter().chain(running).any(differs)
    }
}
