//! Posted alerts: each is checked, merged with the stored one under the lock of the state, and written. The post is
//! answered once the batch is safe.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Durability, Writer};
use tocsin_core::alert::{Alert, AlertInput, IntakeRules};
use tocsin_core::firing_period::{self, Continuity, Gap};
use tocsin_core::label::Fingerprint;
use tocsin_core::time;
use tocsin_service::clock::local_zone;
use tracing::warn;

use super::admission::{Admission, Admitted};
use super::silence_edits;
use crate::engine::metrics::ApiVersion;
use crate::engine::state::Shared;
use crate::engine::state::event_data;
use crate::engine::state::losses::LossKind;
use crate::engine::tables::alerts::tombstone;

/// The most bytes of text in one alert or silence: much longer records do not fit into a message between nodes.
pub(in crate::engine) const RECORD_MAX_BYTES: usize = 1 << 20;

/// How many reasons for refusals are answered.
const REASONS_MAX: usize = 100;

/// What became of a posted batch.
#[derive(Debug, Default)]
pub struct Posted {
    /// Why alerts were refused: the limit of alerts, then the first hundred reasons in the order of the batch. All other alerts are stored.
    pub invalid: Vec<String>,
    /// Whether at least one alert was stored.
    pub has_stored: bool,
    /// Whether a limit is among the reasons.
    pub is_limited: bool,
    /// The batch is in memory, but neither on disk nor on a peer as promised.
    pub degraded: bool,
}

/// Stores the valid alerts of a batch.
pub(in crate::engine) async fn post(
    shared: &Shared,
    version: ApiVersion,
    inputs: Vec<AlertInput>,
) -> Posted {
    let now = shared.clock.now();
    let active = shared.active.load_full();
    let rules = IntakeRules {
        resolve_timeout: active.config.resolve_timeout,
        names: shared.matcher_mode().names(),
        size_max: RECORD_MAX_BYTES,
        offset: local_zone().to_offset(now).into(),
    };
    let mut posted = Posted::default();
    let mut accepted = Vec::with_capacity(inputs.len());
    for input in inputs {
        let fires = input.ends_at.is_none_or(|end| now < end);
        shared.metrics.received(version, fires);
        match input.accept(&rules, now) {
            Ok(alert) => accepted.push((alert.labels.fingerprint(), alert)),
            Err(invalid) => {
                shared.metrics.invalid(version);
                if posted.invalid.len() < REASONS_MAX {
                    posted.invalid.push(invalid.to_string());
                }
            }
        }
    }
    shared.uptime.posted_at(now);
    if accepted.is_empty() {
        return posted;
    }
    let keep = tombstone(active.largest_group_interval, shared.options.data_retention);
    let write = |writer: &mut Writer<'_>| {
        let mut admission = Admission::new(shared, &active, version, now);
        for (fingerprint, alert) in accepted {
            let Some(Admitted { alert, reserved_bytes }) = admission.check(fingerprint, alert)
            else {
                continue;
            };
            if shared.admits(&alert.labels, fingerprint, now) {
                let stored = || shared.tables.alerts.with(fingerprint, |alert| alert.times());
                shared.losses.observe_post(fingerprint, &alert, stored, now);
                store(shared, writer, fingerprint, alert, now, keep);
                posted.has_stored = true;
                if let Some(bytes) = reserved_bytes {
                    shared.tables.alerts.reserve(fingerprint, bytes);
                }
            } else {
                let alertname = alert.labels.get("alertname");
                warn!(
                    component = "provider",
                    alertname,
                    %fingerprint,
                    "alert refused: too many alerts have this name; fix the rule, or raise \
                     --alerts.per-alertname-limit"
                );
                shared.note_loss(LossKind::NameLimit, "", alertname);
            }
        }
        admission
    };
    let (admission, outcome) = shared.cluster.write(Durability::Alerts, write).await;
    let limits = admission.report();
    posted.is_limited = !limits.is_empty();
    posted.invalid.splice(..0, limits);
    posted.degraded = outcome.degraded.is_some();
    posted
}

/// Merges an alert with the stored one and writes it; its record outlives it by `keep`.
pub(in crate::engine) fn store(
    shared: &Shared,
    writer: &mut Writer<'_>,
    fingerprint: Fingerprint,
    posted: Alert,
    now: Timestamp,
    keep: Duration,
) {
    let stored = shared.tables.alerts.with(fingerprint, |alert| alert.times());
    let alert = match &stored {
        Some(stored) => {
            let is_new_period =
                firing_period::is_new(stored, &posted.times(), || shared.coverage(), now);
            if is_new_period {
                silence_edits::end_acknowledgements(shared, writer, fingerprint, now, now);
            }

            let gap = Gap::before(&posted.times(), stored, || shared.may_lack_posts(stored), now);
            let merged = posted.merged_with(stored, now);
            let continuity =
                Continuity::after_post(stored, &merged.times(), is_new_period, gap, now);
            Alert { continuity, ..merged }
        }
        None => {
            // The record of an earlier firing period may have expired before its acknowledgement.
            let made_before = time::sub(posted.starts_at.min(now), firing_period::GAP);
            silence_edits::end_acknowledgements(shared, writer, fingerprint, made_before, now);
            posted
        }
    };

    // For readers of events, an alert that ended this long ago is a new one.
    let forgotten = time::sub(now, shared.options.alerts_gc_interval);
    if stored.is_none_or(|stored| stored.ends_at < forgotten) {
        shared.recorder.record(|| event_data::created_event(fingerprint, &alert, now));
    }
    shared.metrics.stored.inc();
    shared.tables.alerts.write(writer, fingerprint, &alert, keep);
}
