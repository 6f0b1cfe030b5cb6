//! Keeps drain, maintenance and weights across restarts. An unusable file only causes a warning.

use std::fs::{self, File};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use tocsin_service::host::{HostError, Job, Subject};
use tocsin_service::yaml;

use super::{Balancer, server_state};

/// Enough for a hundred thousand servers.
const FILE_MAX_BYTES: u64 = 16 << 20;
/// Allows for two slow syncs.
const DEADLINE: Duration = Duration::from_secs(5);

/// Why the file must be written.
#[derive(Debug, Default)]
pub(super) struct PendingSaves {
    has_changes: AtomicBool,
    has_timed_out: AtomicBool,
}

impl Balancer {
    /// Applies the usable lines of the file. Call this before the first client is served.
    pub(crate) async fn load_server_state(self: &Arc<Self>) {
        let Some(path) = self.state_file() else { return };
        let own = path.clone();
        let text = Job::new(Subject::File(path.clone()), DEADLINE, move || read(&own)).run().await;

        let lines = match text.unwrap_or_else(|error| Err(error.into())) {
            Ok(text) => server_state::parse(&text),
            Err(error) => vec![Err(error.to_string())],
        };

        let rows = Vec::from_iter(lines.iter().flatten());
        let dropped =
            server_state::restore(&rows, &self.topology.load().backends, self.clock.now_ms());
        if !dropped.is_empty() {
            self.warn_of_state_file(format!(
                "ignoring the saved state of servers that are not configured: {:.500}; if they \
                 were renamed, set their drain, maintenance or weight again",
                dropped.join(", ")
            ));
        }

        match lines.into_iter().find_map(Result::err) {
            // The file stays for inspection until the next change.
            Some(why) => self.warn_of_state_file(format!(
                "cannot use the server state file {}: {why}; drained servers may be in use again",
                path.display()
            )),
            // Reveals a directory that is not writable before anybody relies on it.
            None => self.save_server_state().await,
        }
    }

    /// Notes a change for [`Balancer::save_changes`].
    pub(super) fn mark_unsaved(&self) {
        self.state_file.has_changes.store(true, Relaxed);
    }

    /// Returns once noted changes are on disk, so that a confirmed change survives a crash.
    pub(crate) async fn save_changes(self: &Arc<Self>) {
        if self.state_file.has_changes.load(Relaxed) {
            self.save_server_state().await;
        }
    }

    /// As [`Balancer::save_changes`], also without a change.
    pub(crate) async fn save_server_state(self: &Arc<Self>) {
        if let Err(error) = self.write_server_state().await {
            self.warn_of_unsaved_state(&error.into());
        }
    }

    /// Saves what a hung file has kept from being saved; never ends.
    pub(crate) async fn retry_saving(self: Arc<Self>) {
        loop {
            tokio::time::sleep(DEADLINE).await;
            if self.state_file.has_timed_out.load(Relaxed) {
                let _reported_as_hung = self.write_server_state().await;
            }
        }
    }

    async fn write_server_state(self: &Arc<Self>) -> Result<(), HostError> {
        self.state_file.has_changes.store(false, Relaxed);
        let Some(path) = self.state_file() else { return Ok(()) };

        let subject = Subject::File(path.clone());
        let lb = Arc::clone(self);
        let write = move || {
            // After a handover, the file is the new process's.
            if lb.process.handed_over.is_cancelled() {
                return;
            }

            let text = server_state::stored_text(&lb.topology.load().backends, lb.clock.now_ms());
            if let Err(error) = replace(&path, &text) {
                lb.warn_of_unsaved_state(&error);
            }
        };

        let result = Job::shared(subject, DEADLINE, write).run().await;
        self.state_file.has_timed_out.store(result.is_err(), Relaxed);
        result
    }

    fn warn_of_unsaved_state(&self, error: &io::Error) {
        self.warn_of_state_file(format!(
            "cannot write the server state file {}: {error}; a restart will undo drain and maintenance",
            self.state_file().unwrap_or_default().display()
        ));
    }

    fn state_file(&self) -> Option<PathBuf> {
        self.topology.load().config.global.server_state_file.clone()
    }

    fn warn_of_state_file(&self, text: String) {
        tracing::warn!("{text}");
        self.remember("state file", text);
    }
}

/// Refuses what cannot be a state file: a pipe would block, and a device must not be replaced.
fn exists(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Ok(found) if !found.is_file() => Err(io::Error::other("not a regular file")),
        Ok(found) if found.len() > FILE_MAX_BYTES => Err(io::ErrorKind::FileTooLarge.into()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        found => found.map(|_| true),
    }
}

fn read(path: &Path) -> io::Result<String> {
    if exists(path)? { yaml::read_file(path) } else { Ok(String::new()) }
}

fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = if exists(path)? { path.canonicalize()? } else { std::path::absolute(path)? };
    let mut temporary = path.clone().into_os_string();
    temporary.push(".tmp");

    let _left_by_a_crash = fs::remove_file(&temporary);
    let mut file = File::create_new(&temporary)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;

    fs::rename(&temporary, &path)?;
    File::open(path.parent().unwrap_or(&path))?.sync_all()
}
