//! What releases without ledgers store about an integration. This release only reads it.

use jiff::Timestamp;

use crate::label::AlertHash;
use crate::nflog::Entry;

/// What an integration was notified of for a group. All hashes are sorted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Notified {
    /// The last notification; `None` if there was none.
    pub at: Option<Timestamp>,
    /// The last flush that is taken into account.
    pub flushed_at: Option<Timestamp>,
    /// Alerts that fired in the last notification and were over at no flush since.
    pub firing: Vec<AlertHash>,
    /// Alerts that were notified as firing and whose end was not.
    pub unresolved: Vec<AlertHash>,
}

impl Notified {
    /// By the log's entry and what was remembered since.
    #[must_use]
    pub fn new(entry: Option<&Entry>, remembered: Option<&Self>) -> Self {
        let Some(entry) = entry else { return remembered.cloned().unwrap_or_default() };
        let (at, firing) = (Some(entry.timestamp), sorted(entry.firing.clone()));
        if let Some(current) = remembered.filter(|one| at <= one.at) {
            return current.clone();
        }
        // A node that remembers nothing, being of an older version, has sent the last notification.
        let earlier =
            remembered.map(|one| without(&one.unresolved, &sorted(entry.resolved.clone())));
        let unresolved = sorted([&firing[..], &earlier.unwrap_or_default()].concat());
        Self::known(at, Some(entry.flush_at), firing, unresolved)
    }

    /// What was remembered.
    #[must_use]
    pub fn known(
        at: Option<Timestamp>,
        flushed_at: Option<Timestamp>,
        firing: Vec<AlertHash>,
        unresolved: Vec<AlertHash>,
    ) -> Self {
        Self { at, flushed_at, firing, unresolved }
    }

    /// Adds attempts since that may have arrived although they failed: an alert is known to fire
    /// only if all of them say so, and has to be resolved if one of them does.
    #[must_use]
    pub fn with_unconfirmed(mut self, attempts: &[Entry]) -> Self {
        for attempt in attempts {
            let firing = sorted(attempt.firing.clone());
            self.firing.retain(|hash| has(&firing, *hash));
            self.unresolved = sorted([self.unresolved, firing].concat());
        }
        self
    }
}

fn sorted(mut hashes: Vec<AlertHash>) -> Vec<AlertHash> {
    hashes.sort_unstable();
    hashes.dedup();
    hashes
}

fn has(sorted: &[AlertHash], hash: AlertHash) -> bool {
    sorted.binary_search(&hash).is_ok()
}

fn without(sorted: &[AlertHash], others: &[AlertHash]) -> Vec<AlertHash> {
    sorted.iter().copied().filter(|hash| !has(others, *hash)).collect()
}
