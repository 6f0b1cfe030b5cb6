//! The limits that all senders share, as responses, logs, metrics and pages report them.

mod eviction;
pub(super) mod message_budget;
pub(in crate::engine) mod regrouping;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use parking_lot::Mutex;
use tocsin_core::quota::QuotaUsage;
use tocsin_core::time;
use tocsin_service::metrics::{Counter, Family, Registry};

use crate::engine::state::Shared;
pub use eviction::HistoryLimit;

/// Memory counts as full this long after a refusal: the room that is left fits only smaller alerts.
const FULL_AFTER_REFUSAL: Duration = Duration::from_mins(5);

/// A limit with a reserve for small consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LimitKind {
    /// `--alerts.max-alerts`
    Alerts,
    /// The alerts' share of `--memory.limit`.
    Memory,
    /// Watched heartbeat sources.
    Heartbeats,
}

impl LimitKind {
    /// The value of the label `limit`.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Alerts => "alerts",
            Self::Memory => "memory",
            Self::Heartbeats => "heartbeats",
        }
    }

    pub(crate) fn effect(self) -> &'static str {
        match self {
            Self::Alerts | Self::Memory => "New alerts are refused",
            Self::Heartbeats => "New heartbeats are not watched",
        }
    }
}

/// A limit and its usage. Prints as the statement that the limit is reached.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LimitStatus {
    pub(crate) kind: LimitKind,
    pub(crate) usage: QuotaUsage,
    /// The route whose groups wait for room; see [`regrouping::WaitingGroups`].
    waiting_route: Option<String>,
}

impl LimitStatus {
    /// The consumer that holds most, unless all consumers are small or past groups hold more.
    pub(crate) fn responsible(&self) -> Option<&str> {
        let (largest, _) = self.usage.large.first()?;
        (!self.is_held_by_past_groups()).then_some(largest)
    }

    /// Whether the records of past groups hold a tenth of the limit, and more than any consumer.
    pub(crate) fn is_held_by_past_groups(&self) -> bool {
        let largest = self.usage.large.first().map_or(0, |(_, held)| *held);

        self.usage.withheld > largest.max(self.usage.max / 10)
    }

    /// Sentences that say who is responsible and what to do.
    pub(crate) fn advice(&self) -> String {
        if let Some(route) = &self.waiting_route {
            return format!(
                "Groups of the route {route} wait for room, and notify nobody. Group that route by \
                 fewer labels, or raise the limit."
            );
        }
        if self.is_held_by_past_groups() {
            let percent = (self.usage.withheld * 100).div_ceil(self.usage.max);
            return format!(
                "The delivery records of past groups use {percent}% of the limit, and are kept for \
                 two hours. Raise the limit, or group by labels that change less often."
            );
        }

        let remedy = match self.kind {
            LimitKind::Alerts | LimitKind::Memory => "raise the limit",
            LimitKind::Heartbeats => "make the flag's matchers more specific",
        };

        match self.usage.large.first() {
            Some((name, held)) => {
                let percent = (held * 100).div_ceil(self.usage.max);
                format!("{name} uses {percent}% of the limit. Fix that rule, or {remedy}.")
            }
            None => {
                format!(
                    "No single rule uses 1% of the limit. Look for alert or label names that keep \
                     changing, or {remedy}."
                )
            }
        }
    }
}

impl fmt::Display for LimitStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let max = self.usage.max;
        let (amount, unit, flag) = match self.kind {
            LimitKind::Alerts => (max, "stored alerts", "alerts.max-alerts"),
            LimitKind::Memory => (max >> 20, "MiB for alerts", "memory.limit"),
            LimitKind::Heartbeats => (max, "sources", "alerts.heartbeat"),
        };
        write!(f, "the limit of {amount} {unit} is reached (--{flag})")
    }
}

/// What this node has refused.
pub(in crate::engine) struct Refusals {
    alerts: Arc<Family<Counter>>,
    for_memory_at: Mutex<Option<Timestamp>>,
    heartbeats: Mutex<QuotaUsage>,
}

impl Refusals {
    pub(in crate::engine::state) fn new(registry: &Registry) -> Self {
        let alerts = registry.counters(
            "tocsin_alerts_refused_total",
            "New alerts that a limit has kept out.",
            &["limit"],
        );
        for kind in [LimitKind::Alerts, LimitKind::Memory] {
            alerts.with(&[kind.label()]);
        }

        Self { alerts, for_memory_at: Mutex::default(), heartbeats: Mutex::default() }
    }

    pub(in crate::engine) fn count(&self, kind: LimitKind, alerts: u64, now: Timestamp) {
        self.alerts.with(&[kind.label()]).add(alerts);
        if kind == LimitKind::Memory {
            *self.for_memory_at.lock() = Some(now);
        }
    }

    /// Returns the usage before.
    pub(in crate::engine) fn set_heartbeats(&self, usage: QuotaUsage) -> QuotaUsage {
        std::mem::replace(&mut self.heartbeats.lock(), usage)
    }
}

impl Shared {
    pub(in crate::engine) fn limit(&self, kind: LimitKind) -> LimitStatus {
        let mut usage = match kind {
            LimitKind::Alerts => self.tables.alerts.with_quotas(|quotas| quotas.count.usage()),
            LimitKind::Memory => {
                let mut usage = self.tables.alerts.with_quotas(|quotas| quotas.bytes.usage());
                let since = time::sub(self.clock.now(), FULL_AFTER_REFUSAL);
                usage.is_full |= *self.refusals.for_memory_at.lock() > Some(since);
                usage
            }
            LimitKind::Heartbeats => self.refusals.heartbeats.lock().clone(),
        };

        let waiting_route =
            self.waiting_groups.load().route.clone().filter(|_| kind == LimitKind::Memory);
        usage.is_full |= waiting_route.is_some();
        LimitStatus { kind, usage, waiting_route }
    }

    /// The limits that are in effect.
    pub(in crate::engine) fn limits(&self) -> Vec<LimitStatus> {
        let kinds = [LimitKind::Alerts, LimitKind::Memory, LimitKind::Heartbeats];
        kinds.into_iter().map(|kind| self.limit(kind)).filter(|limit| limit.usage.max > 0).collect()
    }
}
