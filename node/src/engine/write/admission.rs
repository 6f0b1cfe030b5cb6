//! Decides whether the limits let a posted alert in. Records of peers and of the disk bypass this.

use std::collections::BTreeMap;

use jiff::Timestamp;
use tocsin_cluster::Table as _;
use tocsin_core::alert::Alert;
use tocsin_core::consumer::{AlertConsumer, alert_bytes};
use tocsin_core::label::{Fingerprint, LABELS_MAX};
use tocsin_core::quota::Consumer as _;
use tracing::{error, warn};

use super::heartbeats;
use crate::engine::state::Shared;
use crate::engine::state::limits::LimitKind;
use crate::engine::state::metrics::ApiVersion;

/// A repeat may always bring annotations of this size.
const USUAL_ANNOTATIONS_MAX_BYTES: usize = 1 << 10;

/// The decisions about the alerts of one post.
pub(super) struct Admission<'a> {
    shared: &'a Shared,
    version: ApiVersion,
    now: Timestamp,
    refused: BTreeMap<RefusalCause, RefusedAlerts>,
    /// The consumer of a repeat whose annotations did not fit.
    outgrown: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum RefusalCause {
    Full(LimitKind),
    TooManyLabels,
}

struct RefusedAlerts {
    count: u64,
    first_consumer: String,
}

impl<'a> Admission<'a> {
    pub(super) fn new(shared: &'a Shared, version: ApiVersion, now: Timestamp) -> Self {
        Self { shared, version, now, refused: BTreeMap::new(), outgrown: None }
    }

    /// The alert to store, if any.
    pub(super) fn check(&mut self, fingerprint: Fingerprint, alert: Alert) -> Option<Alert> {
        let tables = &self.shared.tables;
        if let Some(bytes) = tables.alerts.with(fingerprint, |stored| stored.charged_bytes()) {
            return Some(self.repeat(fingerprint, alert, bytes));
        }

        let consumer = AlertConsumer::of(&alert.labels);
        let Some(cause) = self.obstacle(&alert, &consumer) else { return Some(alert) };
        // A heartbeat's source outlives the record of the alert.
        if tables.heartbeats.stamp(&heartbeats::key(fingerprint)).is_some() {
            return Some(alert);
        }

        // The resolution of an alert that was never stored has nothing to resolve, and is no error.
        if alert.ends_at > self.now {
            let first = || RefusedAlerts { count: 0, first_consumer: consumer.name() };
            self.refused.entry(cause).or_insert_with(first).count += 1;
            self.shared.metrics.invalid(self.version);
        }
        None
    }

    /// Logs and counts the refusals. Returns their reasons for the response.
    pub(super) fn report(self) -> Vec<String> {
        if let Some(consumer) = &self.outgrown {
            warn!(
                component = "provider",
                consumer, "larger annotations ignored: --memory.limit is reached"
            );
        }
        self.refused.iter().map(|(cause, alerts)| self.report_cause(*cause, alerts)).collect()
    }

    fn obstacle(&self, alert: &Alert, consumer: &AlertConsumer<'_>) -> Option<RefusalCause> {
        if alert.labels.len() > LABELS_MAX {
            return Some(RefusalCause::TooManyLabels);
        }

        self.shared.tables.alerts.with_quotas(|quotas| {
            if !quotas.count.admits(consumer, 1) {
                Some(RefusalCause::Full(LimitKind::Alerts))
            } else if !quotas.bytes.admits(consumer, bytes_of(alert)) {
                Some(RefusalCause::Full(LimitKind::Memory))
            } else {
                None
            }
        })
    }

    /// A repeat is always stored, but keeps the stored annotations if larger ones do not fit.
    fn repeat(&mut self, fingerprint: Fingerprint, alert: Alert, stored_bytes: usize) -> Alert {
        if alert.annotations.text_len() <= USUAL_ANNOTATIONS_MAX_BYTES {
            return alert;
        }

        let alerts = &self.shared.tables.alerts;
        let consumer = AlertConsumer::of(&alert.labels);
        let growth = bytes_of(&alert).saturating_sub(stored_bytes);
        if growth == 0 || alerts.with_quotas(|quotas| quotas.bytes.admits(&consumer, growth)) {
            return alert;
        }

        self.outgrown.get_or_insert_with(|| consumer.name());
        let stored = alerts.with(fingerprint, |stored| stored.annotations().collect());
        Alert { annotations: stored.unwrap_or_default(), ..alert }
    }

    fn report_cause(&self, cause: RefusalCause, alerts: &RefusedAlerts) -> String {
        let RefusedAlerts { count, first_consumer } = alerts;
        let refusal =
            format!("{count} new ones of this post are refused, such as {first_consumer}");

        let (consumer, reason) = match cause {
            RefusalCause::TooManyLabels => {
                (None, format!("alerts may have {LABELS_MAX} labels: {refusal}"))
            }
            RefusalCause::Full(kind) => {
                self.shared.refusals.count(kind, *count, self.now);
                let limit = self.shared.limit(kind);
                (
                    limit.responsible().map(str::to_owned),
                    format!("{limit}: {refusal}. {}", limit.advice()),
                )
            }
        };
        error!(component = "provider", consumer, reason, "new alerts refused");
        reason
    }
}

fn bytes_of(alert: &Alert) -> usize {
    alert_bytes(alert.labels.iter(), alert.annotations.iter(), &alert.generator_url)
}
