//! A disk in memory: writes survive a crash of the process at once, a power failure some milliseconds later.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::base::change::Change;
use crate::base::lock::lock;
use crate::store::{Notice, Stage, Store};
use crate::{Record, StoreFacts};

/// The disk of one node.
pub(super) struct Disk {
    pub(super) records: Arc<Mutex<Vec<Record>>>,
    pub(super) sync: Duration,
    pub(super) stop: CancellationToken,
    /// Whether it reports a failure; it stores all the same.
    pub(super) failed: AtomicBool,
}

impl Store for Disk {
    fn append(&self, written: Vec<Change>, notice: Option<Notice>) {
        let records = Arc::clone(&self.records);
        let (stop, sync) = (self.stop.clone(), self.sync);
        let notice = match notice {
            Some(Notice { stage: Stage::Written, call }) => {
                call(true);
                None
            }
            other => other,
        };
        tokio::spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => return,
                () = sleep(sync) => {}
            }
            lock(&records).extend(written.into_iter().map(|change| change.record));
            if let Some(notice) = notice {
                (notice.call)(true);
            }
        });
    }

    fn facts(&self) -> StoreFacts {
        StoreFacts { healthy: !self.failed.load(Ordering::Relaxed), ..StoreFacts::default() }
    }

    fn close(&self) {}
}
