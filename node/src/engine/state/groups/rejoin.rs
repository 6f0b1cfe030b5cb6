//! Brings resolved alerts back into their groups when a peer's ledger shows that they are needed.

use std::sync::Arc;

use hashbrown::HashSet;

use crate::engine::state::Shared;
use crate::engine::state::ledgers;

impl Shared {
    /// This node may have let an alert go that a peer, for example across a partition, has
    /// notified.
    pub(in crate::engine) fn rejoin_needed(&self, group_keys: impl IntoIterator<Item = Arc<str>>) {
        let Self { tables, dispatch, .. } = self;
        let active = self.active.load();

        let mut missing = HashSet::new();
        for key in group_keys {
            for receiver in ledgers::receivers(tables, &active, &key) {
                let ledgers = ledgers::of_group(tables, &active, &key, receiver);
                let mut needed: HashSet<_> = ledgers.iter().flat_map(|one| one.needed()).collect();
                tables.alerts.each(&dispatch.members_of(&key, receiver), |member| {
                    needed.remove(&member.hash_xx());
                });
                missing.extend(needed);
            }
        }
        if missing.is_empty() {
            return;
        }

        let now = self.clock.now();
        let mut found = Vec::new();
        tables.alerts.scan(|alert| {
            if alert.times().is_past_end(now) && missing.contains(&alert.hash_xx()) {
                found.push(alert.fingerprint());
            }
        });
        found.into_iter().for_each(|alert| tables.alerts.rejoin(alert));
    }
}
