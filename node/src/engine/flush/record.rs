//! What a flush writes: ledgers, and renewals of the records that are needed.

use tocsin_cluster::kind;
use tocsin_core::group::Occasion;
use tocsin_core::label::{AlertHash, Labels};
use tocsin_core::ledger::Ledger;
use tocsin_core::notification::{GroupState, MemberState, Urgency};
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
        // Read first: an alert counts as seen once its row has been touched.
        let owed = self.owed_between_ticks(&view.ledger, group);

        view.end_evicted_outages(&shared.tables, &batch.members, moment);
        view.ledger.note_gaps(&self.found.gaps, group, &policy, moment);
        for (hash, at) in &self.found.unacknowledged {
            view.ledger.mark_stale(*hash, *at, moment);
        }
        for hash in self.resolved_elsewhere(integration, &view.ledger) {
            view.ledger.forget(hash, moment);
        }

        let is_arriving = |member: &&MemberState| !group.is_resumed && member.is_active();
        let arriving = group.members.iter().filter(is_arriving).map(|member| member.hash);
        let resumed = owed.iter().copied().filter(|_| group.is_resumed);
        view.ledger.note_arrivals(arriving.chain(resumed), &self.found.expiries, group, &policy);

        if !policy.is_fallback {
            for hash in owed {
                view.ledger.owe(hash, moment);
            }
        }
        if !group.is_resumed && !route.is_escalation() {
            view.ledger.list_short_outages(&self.found.short_outages, group, &policy, moment);
        }
        if !group.is_resumed {
            view.ledger.close_muted_incident(&self.found.fresh_resolutions, group, &policy, moment);
            view.ledger.flush(group, &policy, moment);
        }
        // Only one node drops, so that each drop is reported once.
        if !group.is_resumed && self.is_owner() {
            let dropped = view.ledger.drop_overdue(group, &policy, moment);
            drops::report(shared, &view.key, dropped, |hash| self.labels_of(hash));
        }
        view.save(shared, route);

        let urgency = view.ledger.due(group, &policy).map(|content| content.urgency);
        (view.ledger, urgency)
    }

    /// The alerts that are owed although no flush has found them active.
    fn owed_between_ticks(&self, ledger: &Ledger, group: &GroupState<'_>) -> Vec<AlertHash> {
        match self.batch.occasion {
            Occasion::Tick => {
                let missed = self.found.missed.iter();
                let unseen = missed.filter(|(hash, since)| !ledger.has_seen(*hash, *since));
                unseen.map(|(hash, _)| *hash).collect()
            }
            Occasion::Join if ledger.sent.is_some() => Vec::new(),
            // Alertmanager notifies these at once when it loads a configuration.
            Occasion::Load | Occasion::Join => {
                group.hashes(|member| self.found.has_waited && member.is_active())
            }
        }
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
