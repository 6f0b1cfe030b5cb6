//! The replicated tables and their encodings. They know neither configuration nor groups.

mod alert_body;
pub(super) mod alerts;
pub(super) mod attempts;
mod attempts_body;
pub(super) mod body;
pub(super) mod evictions;
pub(super) mod heartbeat_body;
mod joined;
pub(super) mod keyed;
pub(super) mod ledger;
mod ledger_body;
pub(super) mod milestones;
pub(super) mod nflog;
mod nflog_body;
pub(super) mod notified;
pub(super) mod order;
pub(super) mod pairs;
pub(super) mod reloads;
pub(super) mod silence_body;
pub(super) mod silences;
pub(super) mod snapshot;
pub(super) mod timeline;
pub(super) mod timeline_body;

use std::sync::Arc;

use tocsin_cluster::{Kind, OpaqueTable, Table, kind};
use tocsin_core::group::GroupKeys;
use tocsin_service::clock::Clock;

use alerts::AlertTable;
use attempts::AttemptTable;
use evictions::Evictions;
use ledger::LedgerTable;
use milestones::MilestoneTable;
use nflog::LogTable;
use notified::NotifiedTable;
use reloads::ReloadTable;
use silences::SilenceTable;
use timeline::TimelineTable;

use crate::options::Options;

/// The tables. They exist before the cluster, which fills them from the disk.
#[derive(Clone)]
pub struct Tables {
    pub(super) alerts: Arc<AlertTable>,
    pub(crate) silences: Arc<SilenceTable>,
    pub(super) log: Arc<LogTable>,
    pub(super) ledgers: Arc<LedgerTable>,
    pub(super) attempts: Arc<AttemptTable>,
    pub(super) notified: Arc<NotifiedTable>,
    pub(super) timelines: Arc<TimelineTable>,
    pub(super) heartbeats: Arc<OpaqueTable>,
    pub(super) reloads: Arc<ReloadTable>,
    pub(super) milestones: MilestoneTable,
    pub(super) evictions: Evictions,
    pub(super) group_keys: Arc<GroupKeys>,
}

#[cfg(test)]
impl Default for Tables {
    fn default() -> Self {
        let clock: Arc<dyn Clock> = Arc::new(tocsin_service::clock::SystemClock);

        Self::new(&clock, &Options::default())
    }
}

impl Tables {
    /// Empty tables.
    #[must_use]
    pub fn new(clock: &Arc<dyn Clock>, options: &Options) -> Self {
        let milestones = MilestoneTable::new();
        let evictions = Evictions::new(&milestones, clock, options);

        let group_keys = Arc::default();
        let log = Arc::new(LogTable::new(Arc::clone(clock), &group_keys, &evictions));
        let attempts = Arc::new(AttemptTable::new(&group_keys, &evictions));
        let notified =
            NotifiedTable::new(Arc::clone(&log), Arc::clone(&attempts), &group_keys, &evictions);
        let notified = Arc::new(notified);
        let ledgers = Arc::new(LedgerTable::new(&group_keys, &evictions));
        let alerts = Arc::new(AlertTable::new(
            Arc::clone(clock),
            Arc::clone(&notified),
            Arc::clone(&ledgers),
        ));
        Self {
            alerts,
            silences: Arc::new(SilenceTable::new(
                Arc::clone(clock),
                options.data_retention,
                &evictions,
            )),
            log,
            ledgers,
            attempts,
            notified,
            timelines: Arc::new(TimelineTable::new(&evictions)),
            heartbeats: Arc::new(OpaqueTable::new(kind::HEARTBEAT)),
            reloads: Arc::default(),
            milestones,
            evictions,
            group_keys,
        }
    }

    /// For [`tocsin_cluster::Cluster::start`].
    #[must_use]
    pub fn by_kind(&self) -> Vec<(Kind, Arc<dyn Table>)> {
        vec![
            (kind::ALERT, Arc::clone(&self.alerts) as Arc<dyn Table>),
            (kind::SILENCE, Arc::clone(&self.silences) as _),
            (kind::LOG, Arc::clone(&self.log) as _),
            (kind::LEDGER, Arc::clone(&self.ledgers) as _),
            (kind::ATTEMPTS, Arc::clone(&self.attempts) as _),
            (kind::NOTIFIED, Arc::clone(&self.notified) as _),
            (kind::TIMELINE, Arc::clone(&self.timelines) as _),
            (kind::HEARTBEAT, Arc::clone(&self.heartbeats) as _),
            (kind::RELOAD, Arc::clone(&self.reloads) as _),
            (kind::MILESTONE, Arc::clone(&self.milestones.0) as _),
        ]
    }
}
