//! Writes changes of acknowledgements into the timelines of their alerts, without waiting for a flush.

use std::collections::BTreeMap;
use std::sync::Arc;

use tocsin_core::group::GroupLabels;
use tocsin_core::resolution;
use tocsin_core::silence::Silence;

use super::timeline::{NOTED_TOGETHER, ObservedGroup, ObservedMember};
use crate::engine::state::Shared;
use crate::engine::state::mute::Mute;
use crate::engine::state::owner_actions::OwnerChange;

impl Shared {
    /// `actor` is the author of withdrawals, and may be empty.
    pub(in crate::engine) async fn note_owners(
        &self,
        changes: &[(OwnerChange, Arc<Silence>)],
        actor: &str,
    ) {
        for chunk in changes.chunks(NOTED_TOGETHER) {
            self.note_some_owners(chunk, actor);
            tokio::task::yield_now().await;
        }
    }

    fn note_some_owners(&self, changes: &[(OwnerChange, Arc<Silence>)], actor: &str) {
        let active = self.active.load_full();
        let routes = active.routes();
        let coverage = self.coverage();
        let now = self.clock.now();

        let mut groups = BTreeMap::new();
        for (change, silence) in changes {
            let Some(fingerprint) = silence.acknowledged_alert() else { continue };
            self.tables.alerts.with(fingerprint, |alert| {
                for index in routes.matching(&alert) {
                    let Some(route) = routes.get(index) else { continue };
                    let labels = route.group_labels(&alert);
                    let group = groups.entry((index, route.group_key(&labels)));

                    let is_muted = *change != OwnerChange::Withdrawn;
                    group.or_insert((route, labels, Vec::new())).2.push(ObservedMember {
                        alert: fingerprint,
                        hash: alert.hash_xx(),
                        has_ended: resolution::has_ended(&alert.times(), &coverage, now),
                        muted_by: is_muted.then(|| Mute::Silence(Arc::clone(silence))),
                    });
                }
            });
        }

        for ((_, key), (route, labels, members)) in groups {
            let labels = &GroupLabels::Copied(Arc::new(labels));
            let group = ObservedGroup {
                key: &key,
                labels,
                route,
                at: now,
                actor: Some(actor),
                ledgers: &[],
            };
            self.note_timelines(&group, &members, &[], |_| false);
        }
    }
}
