//! Finds what is wrong with this node's files before a restart or a notification depends on them.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tocsin_core::fallback::is_fallback;
use tocsin_service::{host, secret};
use tokio::time::Instant;

use super::this_node::{self, Reloader};
use crate::config::{self, Config, ReceiverFile};
use crate::options::Options;

const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Also without a visible change, since a read can fail for other reasons.
const READ_EVERY: Duration = Duration::from_secs(60);

/// A disk is nearly full below this, unless a tenth of it is free.
const DISK_SCARCE_BYTES: u64 = 1 << 30;

/// What the last check has found.
#[derive(Clone, Debug, Default)]
pub(crate) struct FileProblems {
    /// Why the configuration on disk would not load.
    pub(crate) config_mistakes: Vec<String>,
    /// One sentence for each file that a receiver cannot use.
    pub(crate) receiver_files: Vec<String>,
    /// The free space of the data disk, if it is nearly full.
    pub(crate) scarce_disk_bytes: Option<u64>,
}

/// See [`crate::engine::Handle::check_files`].
pub(in crate::engine) async fn watch(reloader: &Reloader) {
    let shared = &reloader.shared;
    this_node::keep_first_team_copies(reloader).await;

    // A pipe can be read only once.
    let can_read_again = shared.options.config_file.is_file();

    let mut previous = None;
    let mut checked = None;
    let mut read_at = Instant::now();
    loop {
        let version = blocking(reloader, config::files_version).await;
        let free = blocking(reloader, |options, _| scarce_bytes(&options.storage_path)).await;
        reloader.problems.lock().scarce_disk_bytes = free.flatten();

        // Files that have changed since the last look may be half written.
        let is_first = checked.is_none();
        let has_changed = version != checked;
        if is_first || (has_changed && version == previous) || read_at.elapsed() >= READ_EVERY {
            let mut problems = reloader.problems.lock().clone();
            problems.receiver_files = blocking(reloader, unusable_files).await.unwrap_or_default();

            if can_read_again && !is_first && (has_changed || !problems.config_mistakes.is_empty())
            {
                let error = this_node::load_again(shared, Vec::new()).await.err();
                problems.config_mistakes = error.map(|error| error.lines()).unwrap_or_default();
            }

            *reloader.problems.lock() = problems;
            checked = version;
            read_at = Instant::now();
        }

        previous = version;
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Runs on another thread, because a file system may hang.
async fn blocking<T: Send + 'static>(
    reloader: &Reloader,
    work: fn(&Options, &Config) -> T,
) -> Option<T> {
    let shared = Arc::clone(&reloader.shared);
    host::spawn_blocking(move || work(&shared.options, &shared.active.load_full().config))
        .await
        .ok()
}

fn unusable_files(_: &Options, config: &Config) -> Vec<String> {
    let is_needed = |file: &&ReceiverFile| {
        let is_fallback = is_fallback(&config.fallbacks, &file.receiver);
        !file.is_tls && (is_fallback || config.routes.leads_to(&file.receiver))
    };

    let describe = |ReceiverFile { receiver, key, path, .. }: &ReceiverFile| {
        let problem = secret::problem(path)?;
        let path = config.expanded.without_values(secret::shown_path(path), None);
        Some(format!("The {key} {path} of receiver {receiver} {problem}"))
    };
    this_node::bounded(
        config.receiver_files.iter().filter(is_needed).filter_map(describe).collect(),
    )
}

fn scarce_bytes(storage: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(storage).ok()?;
    let free = disk.f_bavail.saturating_mul(disk.f_frsize);
    let size = disk.f_blocks.saturating_mul(disk.f_frsize);

    (free < DISK_SCARCE_BYTES.min(size / 10)).then_some(free)
}
