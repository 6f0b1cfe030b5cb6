//! Decides whether the limits let a posted alert in. Records of peers and of the disk bypass this.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use tocsin_cluster::{Table as _, Writer};
use tocsin_core::alert::Alert;
use tocsin_core::consumer::{AlertConsumer, AlertSize, LoadedTeams, Membership};
use tocsin_core::label::{Fingerprint, LABELS_MAX, Labels};
use tocsin_core::quota::Consumer as _;
use tracing::{error, warn};

use super::heartbeats;
use crate::engine::active::ActiveConfig;
use crate::engine::metrics::ApiVersion;
use crate::engine::state::Shared;
use crate::engine::state::limits::LimitKind;

/// A resend may always bring annotations of this size.
const USUAL_ANNOTATIONS_MAX_BYTES: usize = 1 << 10;

/// The decisions about the alerts of one post.
pub(super) struct Admission<'a> {
    shared: &'a Shared,
    active: &'a ActiveConfig,
    teams: Arc<LoadedTeams>,
    version: ApiVersion,
    now: Timestamp,
    refused: BTreeMap<RefusalCause, RefusedAlerts>,
    /// The consumer of a resend whose annotations did not fit.
    outgrown: Option<String>,
}

/// An alert to store.
pub(super) struct Admitted {
    pub(super) alert: Alert,
    /// The most that a new or grown alert may need, until it has joined its groups.
    pub(super) reserved_bytes: Option<usize>,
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
    pub(super) fn new(
        shared: &'a Shared,
        active: &'a ActiveConfig,
        version: ApiVersion,
        now: Timestamp,
    ) -> Self {
        let teams = shared.tables.alerts.with_quotas(|quotas| Arc::clone(&quotas.teams));
        Self { shared, active, teams, version, now, refused: BTreeMap::new(), outgrown: None }
    }

    pub(super) fn check(
        &mut self,
        writer: &mut Writer<'_>,
        fingerprint: Fingerprint,
        alert: Alert,
    ) -> Option<Admitted> {
        let tables = &self.shared.tables;
        // A resolved alert that has left its groups needs their room again when it fires.
        let fires = !alert.times.is_past_end(self.now);
        let has_room = tables
            .alerts
            .with(fingerprint, |stored| !fires || !stored.has_left_its_groups(self.now));
        if has_room == Some(true) {
            return Some(self.resend(fingerprint, alert));
        }

        let consumer = AlertConsumer::among(&self.teams, &alert.labels);
        let bytes = self.most_bytes(&alert.labels, measure(&alert));
        // A heartbeat's source outlives the record of the alert.
        let is_watched = || tables.heartbeats.stamp(&heartbeats::key(fingerprint)).is_some();
        let Some(cause) =
            self.obstacle(&alert, &consumer, bytes, has_room.is_none()).filter(|_| !is_watched())
        else {
            return Some(Admitted { alert, reserved_bytes: Some(bytes) });
        };

        // The resolution of an alert that was never stored has nothing to resolve, and is no error.
        if fires {
            let first = || RefusedAlerts { count: 0, first_consumer: consumer.name() };
            self.refused.entry(cause).or_insert_with(first).count += 1;
            self.shared.metrics.invalid(self.version);
            self.shared.note_refusal(writer, alert.labels.get("alertname"), self.now);
        }
        None
    }

    /// Logs and counts the refusals. Returns their reasons for the response.
    pub(super) fn report(self) -> Vec<String> {
        if let Some(consumer) = &self.outgrown {
            warn!(
                component = "provider",
                consumer,
                "--memory.limit is reached, so alerts whose annotations grew keep their previous \
                 annotations; raise the limit"
            );
        }
        self.refused.iter().map(|(cause, alerts)| self.report_cause(*cause, alerts)).collect()
    }

    /// The most that an alert of this size may need on its routes: in groups of its own, or in very
    /// large ones. A write must not take the lock of the groups to find out.
    fn most_bytes(&self, labels: &Labels, size: AlertSize) -> usize {
        let message_max_bytes = self.shared.options.memory.one_message();
        let on_route = |route| {
            let integrations = self.active.integration_count(route);
            let among = |members| {
                size.member_bytes(Membership { members, integrations }, message_max_bytes)
            };
            among(1).max(among(usize::MAX))
        };

        let routes = self.active.routes().matching(labels);
        size.stored_bytes() + routes.into_iter().map(on_route).sum::<usize>()
    }

    fn obstacle(
        &self,
        alert: &Alert,
        consumer: &AlertConsumer<'_>,
        bytes: usize,
        is_new: bool,
    ) -> Option<RefusalCause> {
        if alert.labels.len() > LABELS_MAX {
            return Some(RefusalCause::TooManyLabels);
        }

        self.shared.tables.alerts.with_quotas(|quotas| {
            if is_new && !quotas.count.admits(consumer, 1) {
                Some(RefusalCause::Full(LimitKind::Alerts))
            } else if !quotas.bytes.admits(consumer, bytes) {
                Some(RefusalCause::Full(LimitKind::Memory))
            } else {
                None
            }
        })
    }

    /// A resend is always stored, but keeps the stored annotations if larger ones do not fit.
    fn resend(&mut self, fingerprint: Fingerprint, alert: Alert) -> Admitted {
        if alert.annotations.text_len() <= USUAL_ANNOTATIONS_MAX_BYTES {
            return Admitted { alert, reserved_bytes: None };
        }

        let alerts = &self.shared.tables.alerts;
        let size = measure(&alert);
        let before = alerts.with(fingerprint, |stored| stored.size()).unwrap_or(size);
        if size.stored_bytes() <= before.stored_bytes() {
            return Admitted { alert, reserved_bytes: None };
        }

        let consumer = AlertConsumer::among(&self.teams, &alert.labels);
        let bytes = self.most_bytes(&alert.labels, size);
        let growth = bytes.saturating_sub(self.most_bytes(&alert.labels, before));
        if alerts.with_quotas(|quotas| quotas.bytes.admits(&consumer, growth)) {
            return Admitted { alert, reserved_bytes: Some(bytes) };
        }

        self.outgrown.get_or_insert_with(|| consumer.name());
        let stored = alerts.with(fingerprint, |stored| stored.annotations().collect());
        let alert = Alert { annotations: stored.unwrap_or_default(), ..alert };
        Admitted { alert, reserved_bytes: None }
    }

    fn report_cause(&self, cause: RefusalCause, alerts: &RefusedAlerts) -> String {
        let RefusedAlerts { count, first_consumer } = alerts;
        let refusal =
            format!("{count} new alerts of this request are refused, such as {first_consumer}");

        let (consumer, reason) = match cause {
            RefusalCause::TooManyLabels => {
                (None, format!("an alert may have at most {LABELS_MAX} labels: {refusal}"))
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

fn measure(alert: &Alert) -> AlertSize {
    AlertSize::new(alert.labels.iter(), alert.annotations.iter(), &alert.generator_url)
}
