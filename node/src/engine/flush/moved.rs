//! The resolutions of alerts that a reload has moved to other groups.

use std::sync::Arc;

use hashbrown::HashMap;
use tocsin_core::label::{AlertHash, Fingerprint};
use tocsin_core::ledger::Ledger;

use super::Flush;
use crate::engine::active::integration::ActiveIntegration;

impl Flush {
    /// The moved alerts whose resolution this group skips, because a later group has notified the
    /// same destination of them.
    ///
    /// Each group key has its own incident, which needs its own resolution. So an integration with
    /// incidents skips only if the later group has the same key, and shares the incident.
    pub(super) fn resolved_elsewhere(
        &self,
        integration: &ActiveIntegration,
        ledger: &Ledger,
    ) -> Vec<AlertHash> {
        let own = &integration.addressee;
        let keeps_incidents = integration.notifier.keeps_incidents();
        let suffix = ledger.key_suffix();
        let same_destination = |key: &str| {
            let stored = self.shared.tables.ledgers.of_group(key).into_iter();
            let same = stored.filter(|one| one.addressee.destination == own.destination);
            let ledgers = same.map(|one| one.decode());
            Vec::from_iter(ledgers.filter(|other| !keeps_incidents || other.key_suffix() == suffix))
        };

        let mut others = HashMap::new();
        let mut skipped = Vec::new();
        for member in &self.found.ended {
            if !self.batch.moved.contains(&member.alert) || !ledger.is_open(member.hash) {
                continue;
            }

            let keys = if keeps_incidents {
                vec![Arc::clone(&self.batch.key)]
            } else {
                self.group_keys_of(member.alert)
            };
            let opened_at = ledger.opened_at(member.hash);
            let is_notified_later = keys.into_iter().any(|key| {
                let ledgers = others.entry(key).or_insert_with_key(|key| same_destination(key));
                ledgers.iter().any(|other| other.opened_at(member.hash) > opened_at)
            });
            skipped.extend(is_notified_later.then_some(member.hash));
        }
        skipped
    }

    /// The keys of an alert's former and present groups.
    fn group_keys_of(&self, alert: Fingerprint) -> Vec<Arc<str>> {
        let mut keys = self.shared.dispatch.read(|groups| groups.left_by(alert).to_vec());

        let routes = self.active.routes();
        self.shared.tables.alerts.with(alert, |alert| {
            keys.extend(routes.routes_of(&alert).map(|route| route.group_key_of(&alert).into()));
        });
        keys
    }
}
