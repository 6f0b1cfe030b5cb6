//! Reads files that are needed again and again, such as secrets and certificates. Every call reads
//! the file anew. While a file hangs, its last good contents stay in use.

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use rustix::io::Errno;

use super::{HostError, Job, Subject, job, real_uptime};
use crate::secret::{self, HIDDEN};

/// The time that a read may take.
pub const DEADLINE: Duration = Duration::from_secs(2);
/// The time that a write with its syncs may take.
pub const WRITE_DEADLINE: Duration = Duration::from_secs(10);
/// An overdue access is reported once it has taken this long.
const REPORT_AFTER: Duration = Duration::from_secs(5);
/// [`probe`] goes on to the next file after this time.
const PROBE_PATIENCE: Duration = Duration::from_millis(5);
/// Contents that nobody asks for are forgotten after this time, when a new file is read.
const KEEP_FOR: Duration = Duration::from_hours(7 * 24);

static LAST_GOOD: Mutex<BTreeMap<PathBuf, KnownFile>> = Mutex::new(BTreeMap::new());

#[derive(Default)]
struct KnownFile {
    contents: BTreeMap<TypeId, Box<dyn Any + Send>>,
    used_at: Duration,
}

/// What a file holds.
pub trait Content: Clone + Send + 'static {
    /// Reads the file on this thread.
    /// # Errors
    /// The file cannot be read, or holds something else.
    fn read(path: &Path) -> io::Result<Self>;
}

impl Content for Arc<[u8]> {
    fn read(path: &Path) -> io::Result<Self> {
        std::fs::read(path).map(Self::from)
    }
}

/// A file that gave no contents.
#[derive(Debug, thiserror::Error)]
#[error("read {shown_path}")]
pub struct Unreadable {
    /// See [`secret::shown_path`].
    pub shown_path: String,
    /// The cause.
    pub source: io::Error,
}

impl Clone for Unreadable {
    fn clone(&self) -> Self {
        let source = self.source.raw_os_error().map_or_else(
            || io::Error::new(self.source.kind(), self.source.to_string()),
            io::Error::from_raw_os_error,
        );
        Self { shown_path: self.shown_path.clone(), source }
    }
}

impl Unreadable {
    /// Whether the host is at fault rather than the file, so that the next read may succeed.
    #[must_use]
    pub fn is_transient(&self) -> bool {
        let lacks_descriptors =
            matches!(Errno::from_io_error(&self.source), Some(Errno::MFILE | Errno::NFILE));
        lacks_descriptors || self.source.get_ref().is_some_and(|cause| cause.is::<HostError>())
    }
}

/// Reads a file on another thread.
/// # Errors
/// The file cannot be read, or hangs and has never been read.
pub async fn read<T: Content>(path: &Path) -> Result<T, Unreadable> {
    read_job(path).run().await.unwrap_or_else(|error| stand_in(path, error))
}

/// As [`read`], for threads without an event loop.
/// # Errors
/// As [`read`].
pub fn read_blocking<T: Content>(path: &Path) -> Result<T, Unreadable> {
    read_job(path).run_blocking().unwrap_or_else(|error| stand_in(path, error))
}

fn read_job<T: Content>(path: &Path) -> Job<Result<T, Unreadable>> {
    let own = path.to_owned();
    let work = move || {
        read_here(&own)
            .map_err(|source| Unreadable { shown_path: secret::shown_path(&own), source })
    };
    Job::shared(Subject::SecretFile(path.to_owned()), DEADLINE, work)
}

fn stand_in<T: Content>(path: &Path, error: HostError) -> Result<T, Unreadable> {
    last_good(path).ok_or_else(|| Unreadable { shown_path: shown(path), source: error.into() })
}

/// Other short work on a file that [`read`] may read.
pub fn job<T: Send + 'static>(path: &Path, work: fn(&Path) -> T) -> Job<T> {
    let own = path.to_owned();
    Job::new(Subject::SecretFile(path.to_owned()), DEADLINE, move || work(&own))
}

/// Touches many files, so that the deadlines of those that hang run together. Reading them one
/// after the other then takes one deadline in all. No event loop may call this function.
pub fn probe<'a>(paths: impl IntoIterator<Item = &'a Path>) {
    // Reading from a pipe would take its contents away.
    let touch = |path: &Path| {
        let file = path.is_file().then(|| std::fs::File::open(path))?;
        file.and_then(|mut file| file.read(&mut [0])).ok()
    };

    for path in paths {
        let _continues = job(path, touch).run_blocking_for(PROBE_PATIENCE);
    }
}

/// Reads a file on this thread, and remembers the contents.
pub(crate) fn read_here<T: Content>(path: &Path) -> io::Result<T> {
    let content = T::read(path)?;
    let now = real_uptime();

    let mut known = known_files();
    if !known.contains_key(path) {
        known.retain(|_, file| now.saturating_sub(file.used_at) < KEEP_FOR);
    }

    let file = known.entry(path.to_owned()).or_default();
    file.contents.insert(TypeId::of::<T>(), Box::new(content.clone()));
    file.used_at = now;
    Ok(content)
}

pub(crate) fn last_good<T: Content>(path: &Path) -> Option<T> {
    let mut known = known_files();
    let file = known.get_mut(path)?;

    file.used_at = real_uptime();
    file.contents.get(&TypeId::of::<T>())?.downcast_ref().cloned()
}

/// The paths whose access does not return, as messages may show them.
#[must_use]
pub fn hung() -> Vec<String> {
    let name = |subject| match subject {
        Subject::File(path) => Some(path.display().to_string()),
        Subject::SecretFile(path) => Some(shown(&path)),
        Subject::Files(_) | Subject::Name(_) => None,
    };
    job::overdue(REPORT_AFTER).into_iter().filter_map(name).collect()
}

/// As [`secret::shown_path`], without access to the file system.
fn shown(path: &Path) -> String {
    let is_unknown = !known_files().contains_key(path);
    if is_unknown && secret::may_be_misplaced(path) {
        return HIDDEN.to_owned();
    }

    path.display().to_string()
}

fn known_files() -> MutexGuard<'static, BTreeMap<PathBuf, KnownFile>> {
    LAST_GOOD.lock()
}

#[cfg(test)]
mod tests {
    use rustix::fs::{CWD, Mode, mkfifoat};

    use super::*;
    use crate::secret::Secret;

    /// Opening a pipe without a writer hangs.
    fn hang(path: &Path) {
        let _missing = std::fs::remove_file(path);
        mkfifoat(CWD, path, Mode::RWXU).unwrap();
    }

    #[tokio::test]
    async fn a_hung_file_keeps_its_last_good_contents() {
        let directory = tempfile::tempdir().unwrap();
        let known = directory.path().join("known");
        let unknown = directory.path().join("unknown");

        for text in ["first", "second"] {
            std::fs::write(&known, text).unwrap();
            assert_eq!(read::<Secret>(&known).await.unwrap().reveal(), text);
        }

        std::fs::remove_file(&known).unwrap();
        assert!(!read::<Secret>(&known).await.unwrap_err().is_transient());

        hang(&known);
        hang(&unknown);
        let (kept, failed) = tokio::join!(read::<Secret>(&known), read::<Secret>(&unknown));
        assert_eq!(kept.unwrap().reveal(), "second");
        assert!(failed.unwrap_err().is_transient());
    }
}
