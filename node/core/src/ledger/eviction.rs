//! Ledgers in a cluster that has evicted past groups up to a *cutoff*.
//!
//! A node that was away can bring back any earlier version of an evicted ledger. That version may
//! cause a duplicate, but must never hide a later outage.

use jiff::Timestamp;

use super::{Ledger, Moment};
use crate::label::AlertHash;

impl Ledger {
    /// A new ledger, whose episodes follow those of any ledger that was evicted.
    #[must_use]
    pub fn after(cutoff: Timestamp) -> Self {
        Self { evicted: Moment::at(cutoff), ..Self::default() }
    }

    /// Whether nothing has happened to the ledger, so that it need not be stored.
    #[must_use]
    pub fn is_new(&self) -> bool {
        *self == Self { evicted: self.evicted, ..Self::default() }
    }

    /// Whether the ledger owes nothing, and has neither an open incident nor a firing alert.
    #[must_use]
    pub fn is_finished(&self) -> bool {
        self.needed().next().is_none()
    }

    /// The known alerts, sorted, whose resolution may have been evicted.
    #[must_use]
    pub fn known_before(&self, cutoff: Timestamp) -> Vec<AlertHash> {
        let old = self.rows.iter().filter(|(_, row)| row.touched < Moment::at(cutoff));

        old.filter(|(_, row)| row.is_known()).map(|(hash, _)| *hash).collect()
    }

    /// Makes these alerts news if the ledger knows only an earlier outage of theirs. Such a ledger
    /// comes from a node that was away while the cluster finished and evicted the ledger. Each alert
    /// is [known from before](Self::known_before) the eviction, and comes with its outage's start.
    pub fn end_evicted_outages(&mut self, outages: &[(AlertHash, Timestamp)], moment: Moment) {
        for (hash, began_at) in outages {
            self.mark_stale(*hash, *began_at, moment);
        }
    }
}
