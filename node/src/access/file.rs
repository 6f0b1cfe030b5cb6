//! Reads `--web.access-file` again whenever it changes. The last good policy outlives a bad file.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_service::host::{Job, Subject, files};
use tocsin_service::mistake::Mistakes;
use tocsin_service::web::Gate;
use tokio::time::Instant;
use tracing::{error, info, warn};

use super::policy::AccessPolicy;
use crate::options::Options;

/// A failure may have a passing cause, such as too many open files.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// Inode, size and change time, which also moves with permissions and cannot be preserved.
type FileVersion = Option<(u64, u64, i64, i64)>;

pub(crate) struct AccessFile {
    path: PathBuf,
    /// Knows the users of `web.yml`.
    gate: Option<Arc<Gate>>,
    loaded: Mutex<LoadedPolicy>,
}

struct LoadedPolicy {
    policy: Arc<AccessPolicy>,
    version: FileVersion,
    failed_at: Option<Instant>,
}

impl AccessFile {
    /// Reads the file of the flag, if the flag is set.
    /// # Errors
    /// All mistakes of the file.
    pub(crate) fn of(options: &Options, gate: Option<Arc<Gate>>) -> Result<Option<Self>, Mistakes> {
        let Some(path) = options.web_access_file.clone() else { return Ok(None) };

        let version = version(&path);
        let policy = Arc::new(load(&path, gate.as_deref())?);
        Ok(Some(Self {
            path,
            gate,
            loaded: Mutex::new(LoadedPolicy { policy, version, failed_at: None }),
        }))
    }

    /// The policy for the next request. While the file hangs, the last good policy stays.
    pub(crate) async fn policy(self: &Arc<Self>) -> Arc<AccessPolicy> {
        let file = Arc::clone(self);
        let subject = Subject::File(self.path.clone());
        let _reported_as_hung =
            Job::shared(subject, files::DEADLINE, move || file.reload_if_changed()).run().await;

        self.last_policy()
    }

    /// The policy in effect, without a look at the file.
    pub(crate) fn last_policy(&self) -> Arc<AccessPolicy> {
        Arc::clone(&self.loaded.lock().policy)
    }

    /// Whether the last version that was seen is in effect.
    pub(crate) fn is_current(&self) -> bool {
        self.loaded.lock().failed_at.is_none()
    }

    /// Holds no lock while it waits for the file.
    fn reload_if_changed(&self) {
        let version = version(&self.path);
        let has_changed = version != self.loaded.lock().version;
        let is_due = self.loaded.lock().failed_at.is_some_and(|at| at.elapsed() >= RETRY_AFTER);
        if !has_changed && !is_due {
            return;
        }

        let result = load(&self.path, self.gate.as_deref());
        let file = self.path.display();
        let mut loaded = self.loaded.lock();
        loaded.version = version;
        loaded.failed_at = result.is_err().then(Instant::now);

        match result {
            Ok(policy) => {
                info!(%file, "access file loaded");
                loaded.policy = Arc::new(policy);
            }
            Err(error) if has_changed => {
                error!(
                    %file,
                    %error,
                    "access file is invalid, keeping the last valid version; correct the file"
                );
            }
            Err(_) => {}
        }
    }
}

fn load(path: &Path, gate: Option<&Gate>) -> Result<AccessPolicy, Mistakes> {
    let users = gate.map_or_default(Gate::user_names);
    let reading = AccessPolicy::load(path, &users)?;

    for warning in &reading.warnings {
        warn!(component = "configuration", "{}", warning.headline());
    }
    Ok(reading.value)
}

fn version(path: &Path) -> FileVersion {
    let file = std::fs::metadata(path).ok()?;
    Some((file.ino(), file.size(), file.ctime(), file.ctime_nsec()))
}
