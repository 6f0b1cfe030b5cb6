//! Reloads when files have changed: `--config.auto-reload-interval`.

use std::sync::atomic::Ordering;

use tocsin_service::host::{Job, Subject};

use super::file_check::LOOK_DEADLINE;
use super::this_node::{self, Reloader};
use crate::config;
use crate::options::Options;

/// See [`crate::engine::Handle::watch_files`].
pub(in crate::engine) async fn watch(reloader: &Reloader, at_start: u64) {
    let shared = &reloader.shared;
    reloader.files_tried.store(at_start, Ordering::Relaxed);
    let mut before = at_start;
    loop {
        tokio::time::sleep(shared.options.config_auto_reload_interval).await;
        let Some(seen) = watched_files(&shared.options).await else { continue };
        if is_due(seen, before, reloader.files_tried.load(Ordering::Relaxed)) {
            // Logged where it failed.
            let _ = this_node::reload(reloader, Some(seen), Vec::new()).await;
        }
        before = seen;
    }
}

/// The hash of the configuration's files; `None` unless they are watched and respond.
pub(crate) async fn watched_files(options: &Options) -> Option<u64> {
    if options.config_auto_reload_interval.is_zero() {
        return None;
    }

    let subject = Subject::File(options.config_file.clone());
    let options = options.clone();
    Job::new(subject, LOOK_DEADLINE, move || config::files_hash(&options)).run().await.ok()
}

/// Files that differ from the last look may be half written; those of the last reload are in effect or were reported.
fn is_due(seen: u64, before: u64, tried: u64) -> bool {
    seen == before && seen != tried
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_are_loaded_once_when_they_were_the_same_twice() {
        assert!(!is_due(2, 1, 1));
        assert!(is_due(2, 2, 1));
        assert!(!is_due(2, 2, 2));
    }
}
