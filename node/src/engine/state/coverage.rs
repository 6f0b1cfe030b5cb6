//! What this node knows of posts that it may have missed: the evidence by which [`tocsin_core::resolution`] says whether an
//! alert has ended.

use std::sync::atomic::{AtomicI64, Ordering};

use jiff::Timestamp;
use tocsin_cluster::kind;
use tocsin_core::label::Fingerprint;
use tocsin_core::ledger::Ledger;
use tocsin_core::post::Arrival;
use tocsin_core::resolution::{self, IngestCoverage, IngestGap};

use super::Shared;
use crate::engine::active::ActiveConfig;
use crate::engine::tables::alerts::AlertRef;

/// Expiries in one write, for which posts wait.
const STORED_TOGETHER: usize = 1024;

/// When this node was up and received posts. Times are milliseconds since 1970.
pub(in crate::engine) struct Uptime {
    started_at: Timestamp,
    /// Resolutions until this time were notified. `i64::MIN` until the disk or a peer says more.
    up_until_ms: AtomicI64,
    /// The last [`Shared::sweep`].
    swept_ms: AtomicI64,
    last_post_ms: AtomicI64,
}

impl Uptime {
    pub(super) fn new(started_at: Timestamp) -> Self {
        Self {
            started_at,
            up_until_ms: AtomicI64::new(i64::MIN),
            swept_ms: AtomicI64::new(i64::MIN),
            last_post_ms: AtomicI64::new(started_at.as_millisecond()),
        }
    }

    pub(in crate::engine) fn started_at(&self) -> Timestamp {
        self.started_at
    }

    pub(in crate::engine) fn posted_at(&self, now: Timestamp) {
        self.last_post_ms.store(now.as_millisecond(), Ordering::Relaxed);
    }
}

impl Shared {
    pub(in crate::engine) fn coverage(&self) -> IngestCoverage {
        let view = self.cluster.view();
        let at = |ms| Timestamp::from_millisecond(ms).ok();
        let ingest_gap =
            view.ingest_gap(self.clock.now().as_millisecond()).and_then(|ingest_gap| {
                Some(IngestGap {
                    began_at: at(self.uptime.up_until_ms.load(Ordering::Relaxed))
                        .unwrap_or(Timestamp::MIN),
                    over_at: at(ingest_gap.over_ms)?,
                    grace_until: at(ingest_gap.grace_until_ms)?,
                })
            });
        IngestCoverage {
            // Dead members count too: behind a firewall that rejects, running peers look dead.
            is_partitioned: view.is_partitioned,
            alone: view.live <= 1,
            last_post: at(self.uptime.last_post_ms.load(Ordering::Relaxed))
                .unwrap_or(self.uptime.started_at),
            ingest_gap,
            grace: self.options.cluster.expiry_hold,
        }
    }

    /// What the reading of a post at that time depends on.
    pub(in crate::engine) fn arrival(&self, active: &ActiveConfig, now: Timestamp) -> Arrival {
        let is_ready = self.cluster.view().me().is_some_and(|me| me.ready);

        Arrival {
            now,
            resolve_timeout: active.config.resolve_timeout,
            flush_within: active.largest_group_interval.max(active.largest_timer_wait),
            coverage: self.coverage(),
            is_synced: is_ready && self.cluster.is_caught_up(),
        }
    }

    /// Sets `up_until_ms` to the last record from before the start, or from before the first of several starts in a
    /// row.
    pub(in crate::engine) fn learn_when_up(&self) {
        let ingest_gap = self.cluster.view().ingest_gap(self.clock.now().as_millisecond());
        let first = ingest_gap
            .and_then(|ingest_gap| Timestamp::from_millisecond(ingest_gap.first_start_ms).ok());
        let start = first.map_or(self.uptime.started_at, |first| first.min(self.uptime.started_at));
        if let Some(last) = self.last_record(start) {
            self.uptime.up_until_ms.store(last.as_millisecond(), Ordering::Relaxed);
        }
    }

    /// Unless there was an ingest gap, ends until the last sweep have been notified since. Not those until now: the machine
    /// may just have woken from sleep.
    pub(in crate::engine) fn note_that_up(&self) {
        let before =
            self.uptime.swept_ms.swap(self.clock.now().as_millisecond(), Ordering::Relaxed);
        if before != i64::MIN && self.coverage().ingest_gap.is_none() {
            self.uptime.up_until_ms.store(before, Ordering::Relaxed);
        }
    }

    /// Stores that expiries are final, so that no restart and no missing peer revives the alerts.
    /// `None` checks all alerts.
    pub(in crate::engine) fn store_expiries(&self, alerts: Option<&[Fingerprint]>) {
        let now = self.clock.now();
        if !self.cluster.is_caught_up() {
            return;
        }
        let coverage = self.coverage();
        let has_expired = |alert: &AlertRef<'_>| {
            let times = alert.times();
            resolution::may_be_held(&times) && resolution::has_ended(&times, &coverage, now)
        };

        let mut expired = Vec::new();
        let collect =
            |alert: AlertRef<'_>| expired.extend(has_expired(&alert).then(|| alert.fingerprint()));
        match alerts {
            Some(alerts) => self.tables.alerts.each(alerts, collect),
            None => self.tables.alerts.scan(collect),
        }

        self.store_settled(&expired, has_expired);
    }

    /// Settles the alerts for which `is_settled` holds inside the write, and stores all of them.
    fn store_settled(&self, alerts: &[Fingerprint], is_settled: impl Fn(&AlertRef<'_>) -> bool) {
        for few in alerts.chunks(STORED_TOGETHER) {
            self.cluster.put(|writer| {
                self.tables.alerts.settle_ends(few, &is_settled);
                for alert in few {
                    writer.rewrite(kind::ALERT, &alert.0.to_be_bytes(), i64::MIN);
                }
            });
        }
    }

    /// Settles held alerts that the ledgers have seen resolve after their last post. After an
    /// ingest gap of all nodes, such a record may come from a node that stopped before the others.
    pub(in crate::engine) fn settle_resolved(
        &self,
        members: &[Fingerprint],
        ledgers: impl FnOnce() -> Vec<Ledger>,
    ) {
        if self.coverage().ingest_gap.is_none() {
            return;
        }

        let now = self.clock.now();
        let ledgers = ledgers();
        let has_resolved = |alert: &AlertRef<'_>| {
            let times = alert.times();
            resolution::may_be_held(&times)
                && times.is_past_end(now)
                && ledgers.iter().any(|one| one.has_resolved(alert.hash_xx(), times.updated_at))
        };

        let mut resolved = Vec::new();
        self.tables.alerts.each(members, |alert| {
            resolved.extend(has_resolved(&alert).then(|| alert.fingerprint()));
        });
        self.store_settled(&resolved, has_resolved);
    }

    /// The last time at which a node is known to have run, if this start has found none running.
    pub(in crate::engine) fn down_since(&self) -> Option<Timestamp> {
        let is_cold = self.coverage().ingest_gap.is_some() || self.cluster.view().live <= 1;
        let up_until = Timestamp::from_millisecond(self.uptime.up_until_ms.load(Ordering::Relaxed));
        up_until.ok().filter(|_| is_cold)
    }

    /// Since when flushes may have been missed. A new cluster has no record from before its first
    /// start, but may have been down since.
    pub(in crate::engine) fn unflushed_since(&self) -> Option<Timestamp> {
        self.down_since().or_else(|| self.last_record(self.coverage().ingest_gap?.over_at))
    }

    fn last_record(&self, before: Timestamp) -> Option<Timestamp> {
        self.tables.alerts.last_update(before).max(self.tables.log.last(before))
    }
}
