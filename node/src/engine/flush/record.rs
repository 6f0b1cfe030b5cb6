//! What a flush writes: ledgers, and renewals of the records that are needed.

use tocsin_cluster::kind;
use tocsin_core::label::{AlertHash, Labels};
use tocsin_core::ledger::{FlushFacts, Ledger};
use tocsin_core::notification::{GroupState, Urgency};
use tocsin_core::time;

use super::{Flush, drops};
use crate::engine::active::integration::ActiveIntegration;
use crate::engine::tables::alerts::tombstone;
use crate::trace::Kind;

impl Flush {
    /// Updates an integration's ledger. Returns it, and the urgency of what is due.
    pub(super) fn record(
        &self,
        integration: &ActiveIntegration,
        group: &GroupState<'_>,
    ) -> (Ledger, Option<Urgency>) {
        let Self { shared, route, batch, span, .. } = self;
        let _span = span
            .inner("notify.DedupStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", group.members.len());
        let policy = self.policy(integration);
        let mut view = shared
            .metrics
            .log_query(|| self.ledger(integration), |view| view.ledger.sent.is_some());

        let moment = shared.next_moment();
        let facts = FlushFacts {
            changes: &self.found.changes,
            occasion: batch.occasion,
            is_escalation: route.is_escalation(),
            is_owner: self.is_owner(),
            after_eviction: view.outages_after_eviction(&shared.tables, &batch.members),
            resolved_elsewhere: self.resolved_elsewhere(integration, &view.ledger),
        };

        let dropped = view.ledger.record(&facts, group, &policy, moment);
        drops::report(shared, &view.key, dropped, |hash| self.labels_of(hash));
        view.save(shared, route);

        let urgency = view.ledger.due(group, &policy).map(|content| content.urgency);
        (view.ledger, urgency)
    }

    fn labels_of(&self, hash: AlertHash) -> Option<Labels> {
        let mut labels = None;
        self.shared.tables.alerts.each(&self.batch.members, |alert| {
            if labels.is_none() && alert.hash_xx() == hash {
                labels = Some(alert.labels().collect());
            }
        });
        labels
    }

    /// Keeps resolved alerts that a ledger needs from expiring, and with them the entries of the
    /// notification log that Alertmanager or an older release would need.
    pub(super) fn keep_needed(&self, ledgers: &[Ledger]) {
        let Self { shared, active, route, batch, found, .. } = self;
        if !self.is_owner() {
            return;
        }

        let log_keep = time::since(shared.log_expiry(route), shared.clock.now());
        let alert_keep = tombstone(active.largest_group_interval, shared.options.data_retention);
        for (integration, ledger) in self.integrations().iter().zip(ledgers) {
            let key = integration.entry_key(&batch.key);
            let needed =
                Vec::from_iter(found.ended.iter().filter(|member| ledger.needs(member.hash)));
            shared.cluster.put(|writer| {
                writer.renew(kind::LOG, key.text().as_bytes(), log_keep);
                for member in needed {
                    writer.renew(kind::ALERT, &member.alert.0.to_be_bytes(), alert_keep);
                }
            });
        }
    }
}
