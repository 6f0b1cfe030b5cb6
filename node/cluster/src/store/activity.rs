//! Notices a disk that hangs. Such a disk counts as failed until it returns.

use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::host::real_uptime;
use tracing::{error, info};

const HUNG_AFTER: Duration = Duration::from_secs(10);

/// What the log's writer does with the disk.
#[derive(Default)]
pub(super) struct DiskActivity(Mutex<State>);

#[derive(Default)]
struct State {
    busy_since: Option<Duration>,
    is_reported: bool,
}

impl DiskActivity {
    /// An operation begins, and any earlier one has returned.
    pub(super) fn begin(&self) {
        self.set(Some(real_uptime()));
    }

    pub(super) fn end(&self) {
        self.set(None);
    }

    fn set(&self, busy_since: Option<Duration>) {
        let before =
            std::mem::replace(&mut *self.0.lock(), State { busy_since, is_reported: false });
        if before.is_reported {
            info!("storage is responding again");
        }
    }

    pub(super) fn is_hung(&self) -> bool {
        let mut state = self.0.lock();
        let is_hung = state.busy_since.is_some_and(|since| real_uptime() >= since + HUNG_AFTER);

        if is_hung && !std::mem::replace(&mut state.is_reported, true) {
            error!(
                "storage does not respond; keeping changes in memory until it recovers; check the \
                 disk"
            );
        }
        is_hung
    }
}
