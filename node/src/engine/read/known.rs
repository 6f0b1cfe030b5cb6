//! The alerts that a node knows: those that fire, and those that only the history remembers.
//!
//! Silence previews run one at a time, and match copies of the history's labels outside all locks.

use std::time::Duration;

use hashbrown::HashSet;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::time;

use super::query::{self, AlertQuery};
use crate::engine::state::Shared;

/// Alerts that are copied under one lock.
const CHUNK: usize = 256;

/// When a known alert last fired.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum LastFired {
    Now,
    /// Within the period for which the history keeps alerts at present.
    Recently,
    Earlier,
}

impl Shared {
    /// See [`crate::engine::Handle::each_known`].
    pub(in crate::engine) fn each_known(
        &self,
        mut visit: impl FnMut(&Labels, LastFired),
    ) -> Duration {
        let firing = query::alerts(self, &AlertQuery::default());
        for labels in self.stored_labels(&firing) {
            visit(&labels, LastFired::Now);
        }

        let now = self.clock.now();
        let period = self.history_period();
        let firing: HashSet<_> = firing.into_iter().collect();

        for (labels, written_at) in self.tables.timelines.labels(|alert| !firing.contains(&alert)) {
            let is_recent = time::since(now, written_at) <= period;
            visit(&labels, if is_recent { LastFired::Recently } else { LastFired::Earlier });
        }
        period
    }

    /// See [`crate::engine::Handle::labels_of`].
    pub(in crate::engine) fn labels_of(&self, alerts: &[Fingerprint]) -> Vec<Labels> {
        let mut missing: HashSet<_> = alerts.iter().copied().collect();
        let mut found = Vec::from_iter(self.stored_labels(alerts));
        found.retain(|labels| missing.remove(&labels.fingerprint()));

        if !missing.is_empty() {
            let remembered = self.tables.timelines.labels(|alert| missing.contains(&alert));
            found.extend(remembered.map(|(labels, _)| labels));
        }
        found
    }

    fn stored_labels(&self, alerts: &[Fingerprint]) -> impl Iterator<Item = Labels> {
        alerts.chunks(CHUNK).flat_map(|chunk| {
            let mut copies = Vec::with_capacity(chunk.len());
            self.tables.alerts.each(chunk, |alert| copies.push(Labels::new(alert.labels())));
            copies
        })
    }
}
