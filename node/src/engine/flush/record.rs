//! What a flush writes: ledgers, reports of drops, and renewals of the records that are needed.

use tocsin_cluster::kind;
use tocsin_core::history::{Attempt, Outcome};
use tocsin_core::label::Labels;
use tocsin_core::ledger::{DropCause, Dropped, Ledger};
use tocsin_core::nflog::Reason;
use tocsin_core::notification::GroupState;
use tocsin_core::time;
use tracing::warn;

use super::Flush;
use crate::engine::state::integration::ActiveIntegration;
use crate::engine::state::ledgers;
use crate::engine::tables::alerts::tombstone;
use crate::trace::Kind;

impl Flush {
    /// Updates an integration's ledger. Returns it, and whether a notification is due.
    pub(super) fn record(
        &self,
        integration: &ActiveIntegration,
        group: &GroupState<'_>,
    ) -> (Ledger, bool) {
        let Self { shared, route, batch, span, .. } = self;
        let _span = span
            .inner("notify.DedupStage.Exec", Kind::Internal)
            .with("alerting.group.key", &*batch.key)
            .with("alerting.alerts.count", group.members.len());
        let policy = self.policy(integration);
        let mut view = shared
            .metrics
            .log_query(|| self.ledger(integration), |view| view.ledger.sent.is_some());

        let moment = shared.cluster.put(|writer| writer.moment());
        if !policy.is_fallback {
            view.ledger.owe_missed(&self.found.missed, batch.tick, moment);
        }
        for (hash, at) in &self.found.unacknowledged {
            view.ledger.end_acknowledged(*hash, *at, moment);
        }
        view.ledger.flush(group, &policy, moment);
        // Only one node drops, so that each drop is reported once.
        if self.is_owner() {
            self.report_drops(integration, view.ledger.drop_overdue(group, &policy, moment));
        }
        if view.needs_write(shared, route) {
            shared.cluster.put(|writer| view.write(shared, route, writer));
        }

        let is_due = view.ledger.due(group, &policy).is_some();
        (view.ledger, is_due)
    }

    /// After a reload: reports what is owed to an integration that has no successor.
    pub(in crate::engine) fn report_if_removed(&self, integration: &ActiveIntegration) {
        let view = self.ledger(integration);
        let active = self.shared.active.load();
        let mut siblings = [integration].into_iter().chain(self.integrations());
        let receiver =
            siblings.find_map(|one| active.present_name(&one.addressee)).unwrap_or_default();
        let mut stored = self.shared.tables.ledgers.of_group(&self.batch.key);
        stored.retain(|one| one.addressee.receiver == integration.addressee.receiver);

        let is_inherited = active.integrations(receiver).iter().any(|successor| {
            let (inherited, _) = ledgers::inherited(&stored, &successor.addressee, &active);
            inherited.iter().any(|one| one.addressee == integration.addressee)
        });
        if !is_inherited {
            let owed = view.ledger.needed().filter(|hash| view.ledger.owes(*hash));
            let dropped = owed.map(|hash| Dropped { cause: DropCause::Removed, hash });
            self.report_drops(integration, dropped.collect());
        }
    }

    /// Reports drops in the metrics, the log and the history, once for each cause.
    fn report_drops(&self, integration: &ActiveIntegration, mut dropped: Vec<Dropped>) {
        let shared = &self.shared;
        dropped.sort_unstable();

        for same in dropped.chunk_by(|one, next| one.cause == next.cause) {
            let Dropped { cause, hash } = same[0];
            let count = u32::try_from(same.len()).unwrap_or(u32::MAX);
            let first = self.labels_of(hash).unwrap_or_default();
            shared.metrics.dropped(cause, count);
            warn!(
                integration = integration.name,
                group_key = %self.batch.key,
                alerts = count,
                %first,
                cause = cause.text(),
                "notification dropped"
            );

            let is_resolution = cause == DropCause::Retention;
            let which = if count == 1 {
                first.to_string()
            } else {
                format!("{count} alerts, such as {first}")
            };
            let entry = Attempt {
                at: shared.clock.now(),
                node: shared.cluster.name().into(),
                reason: if is_resolution { Reason::SomeResolved } else { Reason::NewAlerts },
                outcome: Outcome::Dropped,
                text: format!("dropped, {}: {which}", cause.text()).into(),
                firing: if is_resolution { 0 } else { count },
                resolved: if is_resolution { count } else { 0 },
            };
            let key = integration.entry_key(&self.batch.key);
            shared.cluster.put(|writer| shared.tables.history.write(writer, &key, entry));
        }
    }

    fn labels_of(&self, hash: u64) -> Option<Labels> {
        let member = self.found.looked_at.iter().find(|member| member.hash == hash)?;
        self.shared.tables.alerts.with(member.alert, |alert| alert.labels().collect())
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
