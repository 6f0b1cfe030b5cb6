//! The engine's interface for the API, the pages and the metrics. Each submodule adds the methods
//! of one subject.

mod alerts;
mod config;
mod history;
mod silences;

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_cluster::Cluster;
use tocsin_core::matcher::Mode;

use crate::engine::read::backlog::Backlog;
use crate::engine::read::totals::Totals;
use crate::engine::reload::this_node::Reloader;
use crate::engine::state::Shared;
use crate::engine::state::limits::{HistoryLimit, LimitStatus};
use crate::options::Options;
use crate::trace::Sink;

/// A reference to the engine; cheap to clone. Its queries walk over whole tables: only pages and GETs, which have threads of their own, call them.
#[derive(Clone)]
pub struct Handle {
    pub(super) shared: Arc<Shared>,
    reloader: Arc<Reloader>,
    external_url: Arc<str>,
}

impl Handle {
    pub(super) fn new(shared: Arc<Shared>) -> Self {
        let external_url = Arc::clone(&shared.active.load().parts().external_url);
        let reloader = Arc::new(Reloader::new(Arc::clone(&shared)));
        Self { shared, reloader, external_url }
    }

    /// The exporter of spans, if tracing is configured.
    pub(crate) fn spans(&self) -> Option<Arc<Sink>> {
        self.shared.active.load().spans().cloned()
    }

    /// Numbers that change with the tables of alerts, silences and histories. Posts that only prolong an alert do not
    /// count.
    #[must_use]
    pub fn versions(&self) -> [u64; 3] {
        let shared = &self.shared;
        [
            shared.tables.alerts.version(),
            shared.tables.silences.version(),
            shared.tables.attempts.version(),
        ]
    }

    /// The flags.
    #[must_use]
    pub fn options(&self) -> &Options {
        &self.shared.options
    }

    /// The cluster: members, readiness, figures.
    #[must_use]
    pub fn cluster(&self) -> &Arc<Cluster> {
        &self.shared.cluster
    }

    /// When the process started.
    #[must_use]
    pub fn started_at(&self) -> Timestamp {
        self.shared.uptime.started_at()
    }

    /// The present.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.shared.clock.now()
    }

    /// The URL under which users reach this server, without a slash at the end.
    #[must_use]
    pub fn external_url(&self) -> &str {
        &self.external_url
    }

    /// How matchers are parsed.
    #[must_use]
    pub fn matcher_mode(&self) -> Mode {
        self.shared.matcher_mode()
    }

    /// The limits of alerts and heartbeat sources that are in effect.
    #[must_use]
    pub fn limits(&self) -> Vec<LimitStatus> {
        self.shared.limits()
    }

    /// Why new alerts get no timeline, if the history is full.
    #[must_use]
    pub fn history_limit(&self) -> Option<HistoryLimit> {
        self.shared.history_limit()
    }

    /// The alerts on their way to receivers. Reads all alerts and ledgers.
    pub(crate) fn backlog(&self) -> Backlog {
        self.shared.backlog()
    }

    /// Alerts received and notifications delivered by this node since its start.
    pub(crate) fn throughput(&self) -> [u64; 2] {
        self.shared.metrics.throughput()
    }

    /// What there is now.
    #[must_use]
    pub fn totals(&self) -> Totals {
        self.shared.totals()
    }
}
