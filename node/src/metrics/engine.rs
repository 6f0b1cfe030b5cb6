//! What there is of alerts, silences and configuration at the moment of a scrape. What the engine counts it registers itself.

use std::sync::Arc;

use tocsin_service::metrics::{Family, Gauge, Registry};

use super::{Snapshot, float};
use crate::{
    engine::{AlertStates, LimitStatus, Totals},
    options::Options,
};

pub(super) struct EngineMetrics {
    alerts: Arc<Family<Gauge>>,
    by_group: bool,
    limits: Arc<Family<Gauge>>,
    consumers: Arc<Family<Gauge>>,
    silences: Arc<Family<Gauge>>,
    gauges: Vec<(Arc<Gauge>, EngineValue)>,
}

type EngineValue = fn(&Snapshot) -> u64;

/// Gauges that are one number.
const GAUGES: [(&str, &str, EngineValue); 11] = [
    ("alertmanager_dispatcher_aggregation_groups", "Number of active aggregation groups", |s| {
        s.totals.groups
    }),
    ("tocsin_alerts_stored", "Stored alerts, including recently resolved ones.", |s| {
        s.totals.stored_alerts
    }),
    ("tocsin_notify_owned_groups", "Groups that this node owns.", |s| s.totals.owned_groups),
    (
        "tocsin_notify_held_expiries",
        "Alerts whose end has passed and that count as firing, since their sources may be unheard.",
        |s| s.totals.held_expiries,
    ),
    (
        "alertmanager_config_hash",
        "Hash of the currently loaded alertmanager configuration. Note that this is not a \
         cryptographically strong hash.",
        |s| s.config_hash,
    ),
    ("alertmanager_receivers", "Number of configured receivers.", |s| s.totals.receivers),
    ("alertmanager_integrations", "Number of configured integrations.", |s| s.totals.integrations),
    ("alertmanager_inhibition_rules", "Number of configured inhibition rules.", |s| {
        s.totals.inhibition_rules
    }),
    ("alertmanager_silences_state_size", "The number of silences in the state map.", |s| {
        s.totals.silences.iter().sum()
    }),
    (
        "alertmanager_silences_version_index_size",
        "The number of entries in the version index.",
        |s| s.totals.silences.iter().sum(),
    ),
    (
        "alertmanager_silences_matcher_index_size",
        "The number of entries in the matcher cache index.",
        |s| s.totals.silences_indexed,
    ),
];

/// What upstream counts and cannot happen here: dashboards find zeros.
const ZEROS: [(&str, &str); 7] = [
    (
        "dispatcher_aggregation_group_limit_reached_total",
        "Number of times when dispatcher failed to create new aggregation group due to limit.",
    ),
    (
        "dispatcher_aggregation_group_creation_retries_total",
        "Number of times the creation of an aggregation group was tried again.",
    ),
    (
        "dispatcher_aggregation_group_creation_given_up_total",
        "Number of times the creation of an aggregation group was given up.",
    ),
    ("silences_gc_errors_total", "How many silence GC errors were encountered."),
    ("silences_query_errors_total", "How many silence received queries did not succeed."),
    // Those who receive records never pass them on here.
    (
        "silences_gossip_messages_propagated_total",
        "Number of received silence gossip messages that have been further gossiped.",
    ),
    (
        "nflog_gossip_messages_propagated_total",
        "Number of received notification log gossip messages that have been further gossiped.",
    ),
];

impl EngineMetrics {
    pub(super) fn new(registry: &Registry, options: &Options) -> Self {
        let limit = "Current limit on number of alerts per alert name";
        registry
            .gauge("alertmanager_alerts_per_alert_limit", limit)
            .set(float(options.alerts_per_alertname_limit as u64));
        registry
            .gauge("tocsin_alerts_max", "Limit of stored alerts (--alerts.max-alerts); 0: none.")
            .set(float(options.alerts_max as u64));
        registry
            .gauge("tocsin_memory_limit_bytes", "Memory budget (--memory.limit).")
            .set(float(options.memory.total() as u64));
        for (name, help) in ZEROS {
            registry.counter(&format!("alertmanager_{name}"), help);
        }
        let by_group = options.features.group_key_in_metrics;
        Self {
            alerts: registry.gauges(
                "alertmanager_alerts",
                "How many alerts by state.",
                if by_group { &["state", "group_key"] } else { &["state"] },
            ),
            by_group,
            limits: registry.gauges(
                "tocsin_limit_used_ratio",
                "Share of a limit that is in use.",
                &["limit"],
            ),
            consumers: registry.gauges(
                "tocsin_limit_consumer_ratio",
                "Share of a limit that each of its largest consumers holds.",
                &["limit", "consumer"],
            ),
            silences: registry.gauges(
                "alertmanager_silences",
                "How many silences by state.",
                &["state"],
            ),
            gauges: GAUGES.map(|(name, help, value)| (registry.gauge(name, help), value)).into(),
        }
    }

    pub(super) fn show(&self, snapshot: &Snapshot) {
        let totals = &snapshot.totals;
        self.show_alerts(totals);
        self.show_limits(totals);
        for (state, count) in ["active", "pending", "expired"].into_iter().zip(totals.silences) {
            self.silences.with(&[state]).set(float(count));
        }
        for (gauge, value) in &self.gauges {
            gauge.set(float(value(snapshot)));
        }
    }

    fn show_limits(&self, totals: &Totals) {
        const CONSUMERS_MAX: usize = 5;

        self.consumers.clear();
        for LimitStatus { kind, usage, .. } in &totals.limits {
            let ratio = |amount: usize| float(amount as u64) / float(usage.max as u64);
            self.limits.with(&[kind.label()]).set(ratio(usage.used));
            for (name, held) in usage.large.iter().take(CONSUMERS_MAX) {
                self.consumers.with(&[kind.label(), name]).set(ratio(*held));
            }
        }
    }

    /// Absent until the groups have been made, as upstream's are until its dispatcher runs.
    fn show_alerts(&self, totals: &Totals) {
        self.alerts.clear();
        let Some(all) = totals.alerts else { return };
        if self.by_group {
            for (key, states) in &totals.alerts_by_group {
                each_state(*states, |state, count| {
                    self.alerts.with(&[state, key]).set(float(count));
                });
            }
            return;
        }
        each_state(all, |state, count| self.alerts.with(&[state]).set(float(count)));
    }
}

fn each_state(states: AlertStates, mut show: impl FnMut(&'static str, u64)) {
    show("active", states.active);
    show("suppressed", states.suppressed);
    show("unprocessed", states.unprocessed);
}
