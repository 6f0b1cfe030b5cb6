//! Acknowledges and takes over alerts in bulk, for the web UI and the API, and ends the
//! acknowledgements of alerts that are over.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_cluster::{Durability, Writer};
use tocsin_core::alert::Times;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::ownership::{AckEffect, AckRequest};
use tocsin_core::silence::{Edit, InvalidSilence, Silence, SilenceInput, State};
use tocsin_core::{firing_period, resolution};
use tracing::warn;

use super::silence_edits::{self, EditBatch, SilenceError};
use crate::access::{Actor, SilenceAudit};
use crate::client::report;
use crate::engine::state::Shared;

/// Alerts in one write, for which posts wait.
const WRITTEN_TOGETHER: usize = 512;
/// Fewer if they count as more than this many bytes.
const WRITTEN_MAX_BYTES: usize = 8 << 20;

/// A request for more alerts is a bulk request.
const BULK_ABOVE: usize = 100;

/// The results of a request to acknowledge alerts.
#[derive(Debug, Default)]
pub struct AckResults {
    /// The acknowledgements that are in effect now.
    pub accepted: Vec<(AckEffect, Arc<Silence>)>,
    /// How many alerts were refused, as by a limit, and the first cause.
    refused: Option<(usize, InvalidSilence)>,
    is_bulk: bool,
    /// See [`crate::engine::SilenceWritten::degraded`].
    pub degraded: bool,
}

impl AckResults {
    /// How many alerts were refused, and the first cause, if any was.
    #[must_use]
    pub fn refusal(&self) -> Option<(String, SilenceError)> {
        let (refused, first) = self.refused.as_ref()?;
        let all = refused + self.accepted.len();
        let text = format!("{refused} of {all} alerts could not be acknowledged: {first}");
        Some((text, first.clone().into()))
    }

    fn refuse(&mut self, cause: InvalidSilence) {
        self.refused.get_or_insert((0, cause)).0 += 1;
    }
}

impl Shared {
    /// See [`crate::engine::Handle::acknowledge`].
    pub(in crate::engine) async fn acknowledge(
        &self,
        actor: &Actor,
        alerts: &[Fingerprint],
        request: &AckRequest,
    ) -> AckResults {
        silence_edits::wait_ready(self).await;

        let mut largest = 1;
        self.tables
            .alerts
            .each(alerts, |alert| largest = alert.size().message_bytes().max(largest));

        let mut results =
            AckResults { is_bulk: alerts.len() > BULK_ABOVE, ..AckResults::default() };
        for chunk in alerts.chunks((WRITTEN_MAX_BYTES / largest).clamp(1, WRITTEN_TOGETHER)) {
            self.make_room_for_silences();

            let coverage = self.coverage();
            let mut audit = SilenceAudit::new(actor);
            let write = |writer: &mut Writer<'_>| {
                self.store_acknowledgements(
                    writer,
                    &mut audit,
                    chunk,
                    request,
                    &coverage,
                    &mut results,
                )
            };
            let (edits, outcome) = self.cluster.write(Durability::Silences, write).await;

            edits.iter().for_each(|edit| silence_edits::report_edit(self, edit));
            results.degraded |= !edits.is_empty() && outcome.degraded.is_some();
            tokio::task::yield_now().await;
        }
        results
    }

    /// Reads the owners inside the write, so that concurrent requests to one node agree on them.
    fn store_acknowledgements(
        &self,
        writer: &mut Writer<'_>,
        audit: &mut SilenceAudit<'_>,
        alerts: &[Fingerprint],
        request: &AckRequest,
        coverage: &resolution::IngestCoverage,
        results: &mut AckResults,
    ) -> Vec<Edit> {
        let now = self.clock.now();
        let mut targets = Vec::new();
        self.tables.alerts.each(alerts, |alert| {
            let current = self.acknowledgements_of(alert.fingerprint(), now);
            let labels = || Labels::new(alert.labels());
            if current.is_empty() && !resolution::has_ended(&alert.times(), coverage, now) {
                targets.push((labels(), None));
            }
            targets.extend(current.into_iter().map(|silence| (labels(), Some(silence))));
        });

        let mut edits = Vec::new();
        let mut batch = EditBatch { is_bulk: results.is_bulk, count: None };
        for (labels, current) in targets {
            if !audit.actor.responds_to(&labels) {
                results.refuse(audit.actor.out_of_scope());
                continue;
            }

            let content = format!("{} {}", labels.fingerprint(), request.by);
            let new_id = silence_edits::derived_id(&request.token, &content);
            let effect =
                request.effect(current.as_ref().map(|one| (&*one.created_by, one.ends_at)));
            if effect == AckEffect::Unchanged || silence_edits::is_repeated(self, &new_id) {
                results.accepted.extend(current.map(|silence| (AckEffect::Unchanged, silence)));
                continue;
            }

            let input = SilenceInput { new_id, ..request.input(&labels, current.as_deref()) };
            match silence_edits::store(self, writer, audit, input, now, &mut batch) {
                Ok(edit) => {
                    let stored = self.tables.silences.get(&edit.silence().id, Timestamp::MIN);
                    results.accepted.extend(stored.map(|silence| (effect, silence)));
                    edits.push(edit);
                }
                Err(error) => results.refuse(error),
            }
        }
        edits
    }

    /// The active acknowledgements of an alert: several if nodes have accepted them concurrently.
    pub(in crate::engine) fn acknowledgements_of(
        &self,
        alert: Fingerprint,
        now: Timestamp,
    ) -> Vec<Arc<Silence>> {
        let mut found = self.tables.silences.acknowledgements(alert);
        found.retain(|silence| silence.state(now) == State::Active);
        found
    }
}

/// Ends the acknowledgements of alerts whose firing period is over, or whose relapse has lasted.
/// Such an alert may have left its groups and may not be posted again, so no flush or post does this.
pub(in crate::engine) fn end_outlived(shared: &Arc<Shared>) {
    let (now, coverage) = (shared.clock.now(), shared.coverage());
    let mut outlived = shared.tables.silences.active_acknowledgements(now);
    outlived.retain(|(alert, _, changed_at)| {
        let is_outlived = |times: Times| {
            firing_period::is_over(&times, &coverage, now)
                || Some(*changed_at) <= firing_period::lasting_relapse(&times, now)
        };

        shared.tables.alerts.with(*alert, |alert| alert.times()).is_some_and(is_outlived)
            && shared.cluster.rank(&alert.0.to_be_bytes()).is_owner()
    });
    if outlived.is_empty() || !shared.cluster.is_caught_up() {
        return;
    }

    let ids = Vec::from_iter(outlived.into_iter().map(|(_, id, _)| id));
    let owner = Arc::clone(shared);
    shared.tasks.spawn(async move {
        if let Err(error) = silence_edits::expire(&owner, &Actor::node(), &ids).await {
            warn!(
                error = %report(&error),
                "cannot expire an acknowledgement that no longer applies, will retry"
            );
        }
    });
}
