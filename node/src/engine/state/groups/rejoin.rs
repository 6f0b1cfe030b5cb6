//! Brings alerts back into groups when a peer's ledger shows that they are needed there.

use std::collections::BTreeSet;
use std::sync::Arc;

use hashbrown::{HashMap, HashSet};
use tocsin_core::label::AlertHash;
use tocsin_core::nflog::EntryKey;
use tocsin_core::route::Routes;

use super::dispatch::{GroupingContext, member};
use crate::engine::state::Shared;
use crate::engine::state::ledgers;
use crate::engine::tables::alerts::AlertRef;

impl Shared {
    /// A peer may have notified an alert that this node has let go: across a partition, or in a
    /// group that this node's reload had already given up.
    ///
    /// Returns the groups to look at again once all nodes have one configuration. Until then, a
    /// group that no route leads to may be one that this node has yet to load.
    pub(in crate::engine) fn rejoin_needed(
        &self,
        group_keys: BTreeSet<Arc<str>>,
        known: &GroupingContext<'_>,
    ) -> BTreeSet<Arc<str>> {
        let missing = self.missing_members(group_keys, known);
        if missing.is_empty() {
            return BTreeSet::new();
        }

        let mut resolved = Vec::new();
        let mut moved = Vec::new();
        self.tables.alerts.scan(|alert| {
            for key in missing.get(&alert.hash_xx()).into_iter().flatten() {
                if !is_routed_to(known.active.routes(), &alert, key) {
                    moved.push((member(&alert), key));
                } else if alert.times().is_past_end(known.now) {
                    resolved.push(alert.fingerprint());
                }
            }
        });
        resolved.into_iter().for_each(|alert| self.tables.alerts.rejoin(alert));

        if self.cluster.view().has_mixed_configs() {
            return moved.iter().map(|(_, key)| key.group_key().into()).collect();
        }
        self.dispatch.adopt(&moved, known);
        BTreeSet::new()
    }

    /// For each alert, the groups that lack it although a ledger needs it. A key names the group
    /// and its receiver.
    fn missing_members(
        &self,
        group_keys: BTreeSet<Arc<str>>,
        known: &GroupingContext<'_>,
    ) -> HashMap<AlertHash, Vec<EntryKey>> {
        let Self { tables, dispatch, .. } = self;
        let mut missing = HashMap::<_, Vec<_>>::new();

        for key in group_keys {
            for receiver in ledgers::receivers(tables, known.active, &key) {
                let Some(integration) = known.active.integrations(receiver).first() else {
                    continue;
                };

                let ledgers = ledgers::of_group(tables, known.active, &key, receiver);
                let mut needed: HashSet<_> = ledgers.iter().flat_map(|one| one.needed()).collect();
                tables.alerts.each(&dispatch.members_of(&key, receiver), |member| {
                    needed.remove(&member.hash_xx());
                });
                for hash in needed {
                    missing.entry(hash).or_default().push(integration.entry_key(&key));
                }
            }
        }
        missing
    }
}

fn is_routed_to(routes: &Routes, alert: &AlertRef<'_>, key: &EntryKey) -> bool {
    routes.routes_of(alert).any(|route| {
        *route.receiver == *key.receiver() && route.group_key_of(alert) == key.group_key()
    })
}
