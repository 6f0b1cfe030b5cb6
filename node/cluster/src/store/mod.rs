//! Storage for restarts: all records are in memory, and the disk is read only at start.

mod activity;
pub mod backup;
mod dir;
mod load;
pub(crate) mod segment;
mod short;
mod sizes;
mod snapshot;
mod wal;

use std::sync::Arc;

use tocsin_service::metrics::{Counter, Histogram, Registry};

use crate::base::change::Change;
use crate::base::record::Record;
use crate::base::unreadable::UnreadableFiles;

pub use dir::create_private_directory;
pub(crate) use dir::{Identity, Lock, PEERS_FILE, replace};
pub(crate) use wal::Wal;

/// When a notice is given.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stage {
    /// After write(): survives a crash of this process.
    Written,
    /// After fdatasync(): survives a power failure. With `--storage.sync=off` the same as written.
    Synced,
}

/// Called once, from the writer's thread, with whether the stage was reached.
pub(crate) struct Notice {
    pub(crate) stage: Stage,
    pub(crate) call: Box<dyn FnOnce(bool) + Send>,
}

/// Gives all live records, for a snapshot.
pub(crate) type Source = Arc<dyn Fn(&mut dyn FnMut(Record)) + Send + Sync>;

/// Stores records for the next start.
pub(crate) trait Store: Send + Sync + 'static {
    /// Takes the records of one write; never blocks. The notice is given also when they are lost.
    fn append(&self, changes: Vec<Change>, notice: Option<Notice>);
    /// Replaces the stored records by the live ones soon; never blocks.
    fn request_snapshot(&self) {}
    fn facts(&self) -> StoreFacts;
    /// Writes what is queued and stops; blocks until done.
    fn close(&self);
}

/// State of the storage.
#[derive(Clone, Debug, Default)]
pub struct StoreFacts {
    /// Whether writes reach the disk; true also when there is none by choice.
    pub healthy: bool,
    /// Bytes in log segments now.
    pub log_bytes: u64,
    /// Snapshots written.
    pub snapshots: u64,
}

/// Counters of the storage; zeros without a disk.
pub(crate) struct StoreCounts {
    pub(crate) syncs: Arc<Histogram>,
    pub(crate) errors: Arc<Counter>,
    pub(crate) snapshot_errors: Arc<Counter>,
    pub(crate) corrupt_files: Arc<Counter>,
    pub(crate) torn_bytes: Arc<Counter>,
    pub(crate) appended_bytes: Arc<Counter>,
}

impl StoreCounts {
    pub(crate) fn new(registry: &Registry) -> Self {
        let counter =
            |name: &str, help: &str| registry.counter(&format!("tocsin_wal_{name}_total"), help);
        let bounds = &[0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.25, 1.0];
        Self {
            syncs: registry
                .histograms("tocsin_wal_fsync_seconds", "Time of disk syncs.", &[], bounds)
                .with(&[]),
            errors: counter("errors", "Failed writes to the disk."),
            snapshot_errors: counter("snapshot_errors", "Snapshots that could not be written."),
            corrupt_files: counter("corrupt_files", "Damaged files found at the start."),
            torn_bytes: counter(
                "torn_bytes",
                "Bytes of unfinished writes cut from the log at the start.",
            ),
            appended_bytes: counter("appended_bytes", "Bytes appended to the log."),
        }
    }
}

/// What the load of the directory found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Loaded {
    /// Bytes cut from the end of the last segment: writes that were never acknowledged.
    pub(crate) torn_bytes: u64,
    /// Files with a broken entry in the middle: acknowledged records may be missing.
    pub(crate) corrupt_files: u64,
}

/// No disk: all notices are given at once.
pub(crate) struct NoStore;

impl Store for NoStore {
    fn append(&self, _changes: Vec<Change>, notice: Option<Notice>) {
        if let Some(notice) = notice {
            (notice.call)(true);
        }
    }

    fn facts(&self) -> StoreFacts {
        StoreFacts { healthy: true, ..StoreFacts::default() }
    }

    fn close(&self) {}
}
