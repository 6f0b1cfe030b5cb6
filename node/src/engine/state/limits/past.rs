//! What outlives the alerts: timelines, and the delivery records of groups.
//!
//! Timelines stop at their share of the memory. Delivery records cannot be given up, because they
//! hold what is owed. Those of past groups leave less room for alerts.

use tocsin_core::group::KeySet;
use tocsin_core::timeline::TIMELINES_MAX;

use crate::engine::state::Shared;

/// Why no new timeline starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HistoryLimit {
    /// There are [`TIMELINES_MAX`] timelines.
    Count,
    /// The timelines fill their share of `--memory.limit`, which has this many bytes.
    Memory(usize),
}

impl Shared {
    /// The limit that the timelines have reached, if any.
    pub(in crate::engine) fn history_limit(&self) -> Option<HistoryLimit> {
        let timelines = &self.tables.timelines;
        let share = self.options.memory.history();

        if timelines.bytes() >= share {
            Some(HistoryLimit::Memory(share))
        } else {
            (timelines.len() >= TIMELINES_MAX).then_some(HistoryLimit::Count)
        }
    }

    /// Ledgers outlive their groups by days. Without this charge, a rule could add further ledgers
    /// each time that its resolved alerts expire. The records of a current group are part of the
    /// charge for its alerts.
    pub(in crate::engine::state) fn charge_past_groups(&self) {
        let tables = &self.tables;
        let current: KeySet =
            self.dispatch.read(|groups| groups.iter().map(|group| &group.key).collect());

        let bytes = tables.ledgers.past_bytes(&current)
            + tables.log.past_bytes(&current)
            + tables.history.past_bytes(&current)
            + tables.group_keys.past_bytes(&current);
        tables.alerts.with_quotas(|quotas| quotas.bytes.withhold(bytes));
    }
}
