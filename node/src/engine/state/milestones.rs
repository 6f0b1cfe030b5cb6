//! Sets the cluster's milestones, and says what follows from them.

use std::time::Duration;

use jiff::Timestamp;
use tocsin_cluster::{Table, Writer, backup};
use tocsin_core::time;

use super::Shared;
use crate::engine::tables::evictions::{Evictable, stamped_at};
use crate::engine::tables::milestones::{Milestone, MilestoneTable};

/// Sources resend their alerts within this time after a migration.
const MIGRATION_WAIT: Duration = Duration::from_mins(2);
/// A refusal's milestone lies this far ahead, so that a storm writes it only now and then.
const REFUSAL_STEP: Duration = Duration::from_secs(5);

/// The time after a migration in which the nodes have Alertmanager's incidents, but may lack their
/// alerts, and the alerts that inhibit others.
#[derive(Clone, Copy)]
pub(in crate::engine) struct MigrationWait {
    pub(in crate::engine) since: Timestamp,
    pub(in crate::engine) until: Timestamp,
}

impl Shared {
    /// A backup lacks the alerts that were notified after it was made.
    pub(in crate::engine) fn note_restore(&self) {
        if backup::take_restore_mark(&self.options.storage_path) {
            self.set_to_start(Milestone::FirstStart);
        }
    }

    /// Runs once the node has its peers' records, so a node that joins moves no milestone.
    pub(in crate::engine) fn note_first_start(&self) {
        let milestones = &self.tables.milestones;
        let first_start = milestones.get(Milestone::FirstStart);
        if first_start.is_none() {
            self.set_to_start(Milestone::FirstStart);
        }

        // A peer without Alertmanager's files may have started first.
        let is_new = first_start.is_none_or(|at| self.clock.now() < time::add(at, MIGRATION_WAIT));
        if is_new
            && milestones.get(Milestone::Migration).is_none()
            && self.has_imports_before_start()
            && !self.has_alerts_before_start()
        {
            self.set_to_start(Milestone::Migration);
        }
    }

    /// Whether the cluster has records of Alertmanager. A node also imports its own files when it
    /// restarts, but their records are from after the cluster's first start.
    fn has_imports_before_start(&self) -> bool {
        let start = self.tables.milestones.get(Milestone::FirstStart);
        let tables: [&dyn Table; 2] = [&*self.tables.log, &*self.tables.silences];

        let mut is_found = false;
        for table in tables {
            table.walk(&mut |_, stamp, _| {
                is_found |= stamp.is_imported() && Some(stamped_at(stamp)) < start;
            });
        }
        is_found
    }

    /// Whether the cluster has run a release without milestones, whose migration is long over.
    fn has_alerts_before_start(&self) -> bool {
        let start = self.tables.milestones.get(Milestone::FirstStart);

        let mut is_found = false;
        self.tables.alerts.scan(|alert| is_found |= Some(alert.times().received_at) < start);
        is_found
    }

    /// Notes that a limit has refused a firing alert.
    pub(in crate::engine) fn note_refusal(
        &self,
        writer: &mut Writer<'_>,
        alertname: &str,
        now: Timestamp,
    ) {
        let milestone = Milestone::LastRefusal(alertname);

        if self.tables.milestones.get(milestone) < Some(now) {
            MilestoneTable::set(writer, milestone, time::add(now, REFUSAL_STEP));
        }
    }

    /// Whether the cluster would know an alert that began at that time, had its posts arrived.
    pub(in crate::engine) fn would_know(&self, alertname: &str, starts_at: Timestamp) -> bool {
        let milestones = &self.tables.milestones;

        milestones.get(Milestone::FirstStart).is_some_and(|start| start <= starts_at)
            && milestones.get(Milestone::LastRefusal(alertname)) < Some(starts_at)
            && self.tables.evictions.before(Evictable::PastGroups) < Some(starts_at)
    }

    pub(in crate::engine) fn migration_wait(&self, now: Timestamp) -> Option<MigrationWait> {
        let since = self.tables.milestones.get(Milestone::Migration)?;
        let until = time::add(since, MIGRATION_WAIT);

        // A milestone far ahead comes from a wrong clock, and must not hold alerts back for long.
        let is_current = (time::sub(since, MIGRATION_WAIT)..until).contains(&now);
        is_current.then_some(MigrationWait { since, until })
    }

    fn set_to_start(&self, milestone: Milestone<'_>) {
        // The node may have corrected its clock since the start.
        let at = self.uptime.started_at().min(self.clock.now());

        self.cluster.put(|writer| MilestoneTable::set(writer, milestone, at));
    }
}
