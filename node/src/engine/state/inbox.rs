//! The events that wake the engine's loop.

use std::sync::Arc;
use std::time::Duration;

use tocsin_cluster::Stamp;
use tocsin_core::group::GroupId;
use tocsin_core::label::Fingerprint;
use tocsin_core::route::RouteIndex;
use tokio::sync::oneshot;

use super::config::ActiveConfig;

/// All that wakes the loop.
pub(in crate::engine) enum LoopEvent {
    AlertsChanged,
    /// Peers have written to the notification log.
    LogChanged,
    /// A silence was changed or ended.
    SilencesChanged,
    GroupDue,
    Flushed(Flushed),
    /// A configuration takes effect; the sender waits for it.
    Reload(Arc<ActiveConfig>, oneshot::Sender<()>),
    /// Silences of files may be due, heartbeats may have ended.
    Upkeep,
    /// What is no longer needed is to be forgotten.
    Maintenance,
    /// The files that Alertmanager reads are to be written.
    Snapshot,
}

/// The result of a flush.
#[derive(Debug)]
pub(in crate::engine) struct Flushed {
    pub(in crate::engine) group: GroupId,
    pub(in crate::engine) route: RouteIndex,
    pub(in crate::engine) took: Duration,
    /// Resolved members, each with the stamp that the flush saw: they leave the group unless they have changed since.
    pub(in crate::engine) removed: Vec<(Fingerprint, Option<Stamp>)>,
    /// Nothing fires that is not muted.
    pub(in crate::engine) is_quiet: bool,
}
