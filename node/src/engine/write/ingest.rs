//! Posted alerts: each is checked, merged with the stored one under the lock of the state, and written. The post is
//! answered once the batch is safe.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Durability, Writer};
use tocsin_core::alert::{Alert, AlertInput, IntakeRules};
use tocsin_core::label::Fingerprint;
use tocsin_core::post::{self, Arrival, Post, Reading};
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
    /// Whether at least one alert was stored, or is stored with newer times.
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
            Ok((alert, post)) => accepted.push((alert.labels.fingerprint(), alert, post)),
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
        let arrival = shared.arrival(&active, now);

        for (fingerprint, mut alert, post) in accepted {
            let Some(update) = Update::read(shared, fingerprint, &post, &arrival) else {
                posted.has_stored = true;
                continue;
            };
            alert.times = update.reading.times;

            let Some(Admitted { alert, reserved_bytes }) =
                admission.check(writer, fingerprint, alert)
            else {
                continue;
            };
            if shared.admits(&alert.labels, fingerprint, now) {
                update.store(shared, writer, &alert, keep);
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
                shared.note_refusal(writer, alertname, now);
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

/// What a post changes about one alert.
pub(super) struct Update {
    fingerprint: Fingerprint,
    pub(super) reading: Reading,
    /// The end of the stored alert.
    former_end: Option<Timestamp>,
    now: Timestamp,
}

impl Update {
    /// Reads a post against the stored alert. `None` if the post changes nothing.
    pub(super) fn read(
        shared: &Shared,
        fingerprint: Fingerprint,
        post: &Post,
        arrival: &Arrival,
    ) -> Option<Self> {
        let stored = shared.tables.alerts.with(fingerprint, |alert| alert.times());
        let reading = post::read(stored.as_ref(), post, arrival)?;
        let former_end = stored.map(|stored| stored.ends_at);

        Some(Self { fingerprint, reading, former_end, now: arrival.now })
    }

    /// Applies the effects and writes the alert, which has the times of the reading. Its record
    /// outlives the alert by `keep`.
    pub(super) fn store(
        &self,
        shared: &Shared,
        writer: &mut Writer<'_>,
        alert: &Alert,
        keep: Duration,
    ) {
        let Self { fingerprint, ref reading, former_end, now } = *self;

        if let Some(lag) = reading.lag {
            let name = alert.labels.get("alertname");
            let detail = format!("The end time of {name:?} was {} in the past.", time::span(lag));
            shared.note_loss(LossKind::Expired, "", &detail);
        }
        if let Some(before) = reading.ends_acknowledgements_before {
            silence_edits::end_acknowledgements(shared, writer, fingerprint, before, now);
        }

        // For readers of events, an alert that ended this long ago is a new one.
        if former_end < Some(time::sub(now, shared.options.alerts_gc_interval)) {
            shared.recorder.record(|| event_data::created_event(fingerprint, alert, now));
        }

        shared.metrics.stored.inc();
        if reading.is_resend {
            shared.tables.alerts.write_resend(writer, fingerprint, alert, keep);
        } else {
            shared.tables.alerts.write(writer, fingerprint, alert, keep);
        }
    }
}
