//! The replicated tables and their encodings. They know neither configuration nor groups.

mod alert_body;
pub(super) mod alerts;
pub(super) mod body;
pub(super) mod heartbeat_body;
pub(super) mod history;
mod history_body;
pub(super) mod horizons;
mod joined;
pub(super) mod keyed;
pub(super) mod ledger;
mod ledger_body;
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
use std::time::Duration;

use tocsin_cluster::{Kind, OpaqueTable, Table, kind};
use tocsin_core::group::GroupKeys;
use tocsin_service::clock::Clock;

use alerts::AlertTable;
use history::HistoryTable;
use horizons::HorizonTable;
use ledger::LedgerTable;
use nflog::LogTable;
use notified::NotifiedTable;
use reloads::ReloadTable;
use silences::SilenceTable;
use timeline::TimelineTable;

/// The tables. They exist before the cluster, which fills them from the disk.
#[derive(Clone)]
pub struct Tables {
    pub(super) alerts: Arc<AlertTable>,
    pub(super) silences: Arc<SilenceTable>,
    pub(super) log: Arc<LogTable>,
    pub(super) ledgers: Arc<LedgerTable>,
    pub(super) history: Arc<HistoryTable>,
    pub(super) notified: Arc<NotifiedTable>,
    pub(super) timelines: Arc<TimelineTable>,
    pub(super) heartbeats: Arc<OpaqueTable>,
    pub(super) reloads: Arc<ReloadTable>,
    pub(super) horizons: HorizonTable,
    pub(super) group_keys: Arc<GroupKeys>,
}

impl Tables {
    /// Empty tables. `retention` is `--data.retention`.
    #[must_use]
    pub fn new(clock: &Arc<dyn Clock>, retention: Duration) -> Self {
        let group_keys = Arc::default();
        let log = Arc::new(LogTable::new(Arc::clone(clock), &group_keys));
        let history = Arc::new(HistoryTable::new(&group_keys));
        let notified =
            Arc::new(NotifiedTable::new(Arc::clone(&log), Arc::clone(&history), &group_keys));
        let ledgers = Arc::new(LedgerTable::new(&group_keys));
        let alerts = Arc::new(AlertTable::new(
            Arc::clone(clock),
            Arc::clone(&notified),
            Arc::clone(&ledgers),
        ));
        Self {
            alerts,
            silences: Arc::new(SilenceTable::new(Arc::clone(clock), retention)),
            log,
            ledgers,
            history,
            notified,
            timelines: Arc::default(),
            heartbeats: Arc::new(OpaqueTable::new(kind::HEARTBEAT)),
            reloads: Arc::default(),
            horizons: HorizonTable::new(),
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
            (kind::HISTORY, Arc::clone(&self.history) as _),
            (kind::NOTIFIED, Arc::clone(&self.notified) as _),
            (kind::TIMELINE, Arc::clone(&self.timelines) as _),
            (kind::HEARTBEAT, Arc::clone(&self.heartbeats) as _),
            (kind::RELOAD, Arc::clone(&self.reloads) as _),
            (kind::HORIZON, Arc::clone(&self.horizons.0) as _),
        ]
    }
}
