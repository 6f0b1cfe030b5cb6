//! Posted alerts: each is checked, merged with the stored one under the lock of the state, and written. The post is
//! answered once the batch is safe.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Durability, Writer};
use tocsin_core::alert::{Alert, AlertInput, IntakeRules, Times};
use tocsin_core::firing_period::{self, Continuity, Gap};
use tocsin_core::label::Fingerprint;
use tocsin_core::missed_outage::MissedOutage;
use tocsin_core::sender::Sender;
use tocsin_core::{slow_clock, time};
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
        let sender = input.sender;
        match input.accept(&rules, now) {
            Ok(alert) => accepted.push((alert.labels.fingerprint(), alert, sender)),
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
        for (fingerprint, mut alert, sender) in accepted {
            if alert.explicit_end {
                read_end(shared, (fingerprint, &mut alert), sender, &rules, now);
            }

            let Some(Admitted { alert, reserved_bytes }) =
                admission.check(writer, fingerprint, alert)
            else {
                continue;
            };
            if shared.admits(&alert.labels, fingerprint, now) {
                store(shared, writer, (fingerprint, alert), sender, now, keep);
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

/// Reads a post that looks like a resolution. The post may also report a missed outage, or be
/// the firing post of a sender whose clock is slow.
fn read_end(
    shared: &Shared,
    (fingerprint, posted): (Fingerprint, &mut Alert),
    sender: Sender,
    rules: &IntakeRules,
    now: Timestamp,
) {
    let post = posted.times();
    let stored = shared.tables.alerts.with(fingerprint, |alert| alert.times());
    let clock = stored.map(|stored| slow_clock::read(&post, &stored, now)).unwrap_or_default();
    posted.continuity.advancing_end = clock.kept;

    if clock.fires_for.is_some() {
        let name = posted.labels.get("alertname");
        let lag = time::span(time::since(now, post.ends_at));
        let detail = format!("The end time of {name:?} was {lag} in the past.");
        shared.note_loss(LossKind::Expired, "", &detail);
    }

    if let Some(length) = clock.fires_for.filter(|_| sender == Sender::Evaluator) {
        posted.ends_at = time::add(now, length.max(rules.resolve_timeout));
        (posted.timeout, posted.explicit_end) = (true, false);
    } else {
        posted.continuity.missed_outage =
            MissedOutage::after_resolution(&post, sender, stored.as_ref(), now);
    }
}

/// Merges an alert with the stored one and writes it; its record outlives it by `keep`.
pub(in crate::engine) fn store(
    shared: &Shared,
    writer: &mut Writer<'_>,
    (fingerprint, posted): (Fingerprint, Alert),
    sender: Sender,
    now: Timestamp,
    keep: Duration,
) {
    let stored = shared.tables.alerts.with(fingerprint, |alert| alert.times());
    let alert = match stored {
        Some(mut stored) => {
            let post = posted.times();
            let gap = if sender.begins_anew(&post, &stored, now) {
                // The former outage has ended at an unknown time after its last post.
                let ends_at = stored.updated_at.min(post.starts_at).min(now);
                stored = Times { ends_at, settled: true, ..stored };
                Some(Gap { expired_at: stored.starts_at, posted_at: now })
            } else {
                Gap::before(&post, &stored, || shared.may_lack_posts(&stored), now)
            };

            let is_new_period = firing_period::is_new(&stored, &post, || shared.coverage(), now);
            if is_new_period {
                silence_edits::end_acknowledgements(shared, writer, fingerprint, now, now);
            }

            let merged = posted.merged_with(&stored, now);
            let continuity =
                Continuity::after_post(&stored, &merged.times(), is_new_period, gap, now);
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
