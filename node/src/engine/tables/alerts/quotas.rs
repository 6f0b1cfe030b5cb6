//! What the stored alerts hold of `--alerts.max-alerts` and of the memory budget.

use std::sync::Arc;

use tocsin_core::consumer::{AlertConsumer, LoadedTeams};
use tocsin_core::label::Lookup;
use tocsin_core::quota::Quota;

#[derive(Default)]
pub(in crate::engine) struct AlertQuotas {
    pub(in crate::engine) count: Quota,
    pub(in crate::engine) bytes: Quota,
    pub(in crate::engine) teams: Arc<LoadedTeams>,
}

/// How much is taken of the reserve of each quota. The default is nothing.
#[derive(Clone, Copy, Default)]
pub(in crate::engine) struct TakenReserves {
    count: usize,
    bytes: usize,
}

impl AlertQuotas {
    pub(in crate::engine) fn taken_reserves(&self) -> TakenReserves {
        TakenReserves { count: self.count.reserve_taken(), bytes: self.bytes.reserve_taken() }
    }

    /// See [`Quota::restore_reserve`].
    pub(in crate::engine) fn restore_reserves(&mut self, taken: TakenReserves) {
        self.count.restore_reserve(taken.count);
        self.bytes.restore_reserve(taken.bytes);
    }

    /// Counts a change in the size of an alert's record. A size of 0 is no record.
    pub(super) fn resize(&mut self, labels: &dyn Lookup, before: usize, after: usize) {
        if before == after {
            return;
        }

        let consumer = AlertConsumer::among(&self.teams, labels);
        if before == 0 {
            self.count.add(&consumer, 1);
        } else if after == 0 {
            self.count.remove(&consumer, 1);
        }

        if after > before {
            self.bytes.add(&consumer, after - before);
        } else {
            self.bytes.remove(&consumer, before - after);
        }
    }
}
