//! Reads `--web.access-file` again whenever it changes. The last good policy outlives a bad file.

use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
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

    /// The policy for the next request.
    pub(crate) fn policy(&self) -> Arc<AccessPolicy> {
        let mut loaded = self.loaded.lock();
        let version = version(&self.path);
        if version != loaded.version
            || loaded.failed_at.is_some_and(|at| at.elapsed() >= RETRY_AFTER)
        {
            self.reload(&mut loaded, version);
        }
        Arc::clone(&loaded.policy)
    }

    /// Whether the last version that was seen is in effect.
    pub(crate) fn is_current(&self) -> bool {
        self.loaded.lock().failed_at.is_none()
    }

    fn reload(&self, loaded: &mut LoadedPolicy, version: FileVersion) {
        let file = self.path.display();
        match load(&self.path, self.gate.as_deref()) {
            Ok(policy) => {
                info!(%file, "access file loaded");
                loaded.policy = Arc::new(policy);
                loaded.failed_at = None;
            }
            Err(error) => {
                if version != loaded.version {
                    error!(%file, %error, "access file is invalid, the last good one stays in effect");
                }
                loaded.failed_at = Some(Instant::now());
            }
        }
        loaded.version = version;
    }
}

fn load(path: &Path, gate: Option<&Gate>) -> Result<AccessPolicy, Mistakes> {
    let users = gate.map(Gate::user_names).unwrap_or_default();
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
