//! The steps by which a flush changes a ledger, in their order.

use hashbrown::HashMap;
use jiff::Timestamp;

use super::{Dropped, Ledger, Moment};
use crate::continuity::Gap;
use crate::group::Occasion;
use crate::label::AlertHash;
use crate::notification::{GroupState, MemberState, Policy};

/// What has happened to a group's alerts since the previous flush.
#[derive(Default)]
pub struct GroupChanges {
    /// The members that were active at the tick and no longer fire, each with the time of its first
    /// post.
    pub missed: Vec<(AlertHash, Timestamp)>,
    /// A member has fired unmuted for `group_wait`.
    pub has_waited: bool,
    /// The members that were acknowledged, each with the end of its acknowledgement.
    pub unacknowledged: Vec<(AlertHash, Timestamp)>,
    /// The members that have expired and fired anew, each with its start.
    pub gaps: Vec<(AlertHash, Gap, Timestamp)>,
    /// The members that are held or resolved without a resolution, each with its `endsAt`.
    pub expiries: HashMap<AlertHash, Timestamp>,
    /// Those of the `fresh_resolutions` that began to fire after the previous flush, each with the
    /// start of its firing period.
    pub short_outages: Vec<(AlertHash, Timestamp)>,
    /// The group's own members that are unmuted and resolved, and that have ended or been posted
    /// since the previous flush.
    pub fresh_resolutions: Vec<AlertHash>,
}

/// What a flush knows for one ledger, besides the state of the group.
pub struct FlushFacts<'a> {
    /// The same for all ledgers of the group.
    pub changes: &'a GroupChanges,
    /// Why the flush runs.
    pub occasion: Occasion,
    /// Whether the group is that of an escalation.
    pub is_escalation: bool,
    /// Whether this node owns the group.
    pub is_owner: bool,
    /// See [`Ledger::end_evicted_outages`].
    pub after_eviction: Vec<(AlertHash, Timestamp)>,
    /// The moved alerts of which a later group has notified the same destination.
    pub resolved_elsewhere: Vec<AlertHash>,
}

impl Ledger {
    /// Applies a flush. The caller must report what was given up.
    #[must_use]
    pub fn record(
        &mut self,
        facts: &FlushFacts<'_>,
        group: &GroupState<'_>,
        policy: &Policy,
        moment: Moment,
    ) -> Vec<Dropped> {
        let changes = facts.changes;

        // This is read first, because an alert counts as seen once its row has been touched.
        let owed = self.owed_between_ticks(facts, group);

        // What the receiver knows may be stale.
        self.end_evicted_outages(&facts.after_eviction, moment);
        self.note_gaps(&changes.gaps, group, policy, moment);
        for (hash, at) in &changes.unacknowledged {
            self.mark_stale(*hash, *at, moment);
        }
        for hash in &facts.resolved_elsewhere {
            self.forget(*hash, moment);
        }

        // An arrival is new only until it is owed.
        let is_arriving = |member: &&MemberState| !group.is_resumed && member.is_active();
        let arriving = group.members.iter().filter(is_arriving).map(|member| member.hash);
        let resumed = owed.iter().copied().filter(|_| group.is_resumed);
        self.note_arrivals(arriving.chain(resumed), &changes.expiries, group, policy);

        if !policy.is_fallback {
            for hash in owed {
                self.owe(hash, moment);
            }
        }

        if !group.is_resumed {
            if !facts.is_escalation {
                self.list_short_outages(&changes.short_outages, group, policy, moment);
            }
            self.close_muted_incident(&changes.fresh_resolutions, group, policy, moment);
            self.flush(group, policy, moment);
        }

        // Only one node drops, so that each drop is reported once.
        let may_drop = !group.is_resumed && facts.is_owner;
        let dropped = if may_drop { self.drop_overdue(group, policy, moment) } else { Vec::new() };

        self.assert_invariants();
        dropped
    }

    /// The alerts that are owed although no flush has found them active.
    fn owed_between_ticks(&self, facts: &FlushFacts<'_>, group: &GroupState<'_>) -> Vec<AlertHash> {
        match facts.occasion {
            Occasion::Tick => {
                let missed = facts.changes.missed.iter();
                let unseen = missed.filter(|(hash, since)| !self.has_seen(*hash, *since));
                unseen.map(|(hash, _)| *hash).collect()
            }
            Occasion::Join if self.sent.is_some() => Vec::new(),
            // Alertmanager notifies these at once when it loads a configuration.
            Occasion::Load | Occasion::Join => {
                group.hashes(|member| facts.changes.has_waited && member.is_active())
            }
        }
    }
}
