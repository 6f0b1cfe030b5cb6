//! A disk in memory. A write survives a crash of the process at once, and a power failure after
//! its sync.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::base::change::Change;
use crate::store::{Notice, Stage, Store};
use crate::{Record, StoreFacts};

/// The disk of one host. It outlives the processes that use it.
#[derive(Default)]
pub struct Disk {
    records: Mutex<Vec<Record>>,
    /// How many of the records are synced.
    synced: AtomicUsize,
    sync_time: Duration,
    has_failed: AtomicBool,
}

impl Disk {
    /// An empty disk.
    #[must_use]
    pub fn new(sync_time: Duration) -> Arc<Self> {
        Arc::new(Self { sync_time, ..Self::default() })
    }

    /// Drops the records that are not synced.
    pub fn lose_power(&self) {
        self.records.lock().truncate(self.synced.load(Ordering::Relaxed));
    }

    /// Drops all records.
    pub fn erase(&self) {
        self.synced.store(0, Ordering::Relaxed);
        self.lose_power();
    }

    /// Makes the disk report a failure. It keeps storing records.
    pub fn set_failed(&self, has_failed: bool) {
        self.has_failed.store(has_failed, Ordering::Relaxed);
    }

    /// The stored records, and the store of a process that runs until `stop`.
    pub(super) fn open(self: &Arc<Self>, stop: CancellationToken) -> (Vec<Record>, Arc<dyn Store>) {
        (self.records.lock().clone(), Arc::new(OpenDisk { disk: Arc::clone(self), stop }))
    }
}

struct OpenDisk {
    disk: Arc<Disk>,
    stop: CancellationToken,
}

impl Store for OpenDisk {
    fn append(&self, changes: Vec<Change>, mut notice: Option<Notice>) {
        if self.stop.is_cancelled() {
            return;
        }

        let mut records = self.disk.records.lock();
        records.extend(changes.into_iter().map(|change| change.record));
        let written = records.len();
        drop(records);
        if let Some(notice) = notice.take_if(|notice| notice.stage == Stage::Written) {
            (notice.call)(true);
        }

        let disk = Arc::clone(&self.disk);
        let stop = self.stop.clone();
        tokio::spawn(async move {
            // Even a sleep of zero waits for the timer's next tick, which a stopped clock lacks.
            if !disk.sync_time.is_zero() {
                tokio::time::sleep(disk.sync_time).await;
            }
            if stop.is_cancelled() {
                return;
            }
            disk.synced.fetch_max(written, Ordering::Relaxed);
            if let Some(notice) = notice {
                (notice.call)(true);
            }
        });
    }

    fn facts(&self) -> StoreFacts {
        let healthy = !self.disk.has_failed.load(Ordering::Relaxed);
        StoreFacts { healthy, ..StoreFacts::default() }
    }

    fn close(&self) {}
}
