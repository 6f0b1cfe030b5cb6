//! The data directory: its lock, this node's id and generation, names of files.

use std::fs::{self, DirBuilder, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use tracing::warn;

use super::UnreadableFiles;
use super::snapshot::release_spare;
use crate::base::error::StoreError;

/// The members' addresses, which belong to the stored identity.
pub(crate) const PEERS_FILE: &str = "peers";

/// Creates what is missing of a path. Other users get no access, because alerts can be sensitive.
/// # Errors
/// A directory cannot be created.
pub fn create_private_directory(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o750).create(path)
}

/// Holds the directory against a second process until dropped.
#[derive(Debug)]
pub(crate) struct Lock {
    /// `None` where there is no such file and no room for one.
    _file: Option<File>,
}

impl Lock {
    /// Makes the directory and locks it.
    /// # Errors
    /// [`StoreError::Locked`] when another process has it.
    pub(crate) fn take(dir: &Path) -> Result<Self, StoreError> {
        create_private_directory(dir).map_err(StoreError::io(dir))?;
        let path = dir.join("lock");
        let opened = OpenOptions::new().create(true).truncate(false).write(true).open(&path);
        let file = match opened {
            // An existing file can still be locked.
            Err(error) if cannot_grow(&error) => match File::open(&path) {
                Ok(file) => file,
                Err(_) => return Ok(Self { _file: None }),
            },
            // After a run by root, the file is root's. Nodes then lock the directory instead.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                File::open(&path).or_else(|_| File::open(dir)).map_err(StoreError::io(&path))?
            }
            opened => opened.map_err(StoreError::io(&path))?,
        };
        match file.try_lock() {
            Ok(()) => Ok(Self { _file: Some(file) }),
            Err(TryLockError::WouldBlock) => Err(StoreError::Locked { path }),
            Err(TryLockError::Error(source)) => Err(StoreError::Io { path, source }),
        }
    }
}

/// This node's id and generation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Identity {
    pub(crate) id: String,
    /// Rises with every start.
    pub(crate) generation: u64,
    /// The directory was last used under another name, so it may be a copy from another cluster.
    pub(crate) is_renamed: bool,
}

impl Identity {
    /// Reads the stored identity, raises its generation to at least `now_ms` and stores it. `name` replaces the stored id.
    /// If the disk is full or read-only, or the file is unreadable, the identity is used unstored.
    /// # Errors
    /// When the file cannot be written for another reason.
    pub(crate) fn next(
        dir: &Path,
        name: Option<&str>,
        now_ms: u64,
        unreadable: &UnreadableFiles,
    ) -> Result<Self, StoreError> {
        let path = dir.join("node");
        let stored = unreadable.read_small(&path);
        let mut lines = stored.lines();
        let id = lines.next().filter(|id| !id.is_empty());
        let generation: u64 = lines.next().and_then(|line| line.parse().ok()).unwrap_or(0);
        let identity = Self {
            id: name.or(id).map_or_else(|| random_id(now_ms), str::to_owned),
            generation: now_ms.max(generation.saturating_add(1)),
            is_renamed: name.zip(id).is_some_and(|(name, id)| name != id),
        };

        // Before the new name is stored, or the start after a crash would adopt the peers.
        if identity.is_renamed && fs::remove_file(dir.join(PEERS_FILE)).is_ok() {
            warn!(
                stored = id,
                name, "this node's peer name has changed; discarding the stored list of peers"
            );
        }

        let text = format!("{}\n{}\n", identity.id, identity.generation);
        let stored = replace(&path, &text, unreadable).or_else(|error| {
            if !cannot_grow(&error) {
                return Err(error);
            }
            release_spare(dir);
            replace(&path, &text, unreadable)
        });
        match stored {
            Err(error) if cannot_grow(&error) => {
                warn!(
                    file = %path.display(),
                    %error,
                    "cannot save this node's identity to disk, starting anyway; check the free \
                     space"
                );
            }
            stored => stored.map_err(StoreError::io(&path))?,
        }
        Ok(identity)
    }

    /// An identity for this run only.
    pub(crate) fn unstored(name: Option<&str>, now_ms: u64) -> Self {
        let id = name.map_or_else(|| random_id(now_ms), str::to_owned);
        Self { id, generation: now_ms.max(1), is_renamed: false }
    }
}

/// A new ULID, as upstream's: 48 bits of time and 80 random ones in Crockford's base 32.
fn random_id(now_ms: u64) -> String {
    const ALPHABET: &[u8; 32] = b"0123456789ABCDEFGHJKMNPQRSTVWXYZ";
    let random = tocsin_service::host::random_id();
    let low = u128::from_be_bytes(random) & ((1 << 80) - 1);
    let value = (u128::from(now_ms) << 80) | low;
    let digit = |place: u32| {
        let index = usize::try_from((value >> (5 * place)) & 31).unwrap_or(0);
        char::from(ALPHABET[index])
    };
    (0..26).rev().map(digit).collect()
}

/// Whether the disk is full or read-only: stored records can still be read.
pub(super) fn cannot_grow(error: &io::Error) -> bool {
    use io::ErrorKind::{QuotaExceeded, ReadOnlyFilesystem, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | ReadOnlyFilesystem)
}

/// Replaces a small file atomically, unless this run could not read the file.
pub(crate) fn replace(path: &Path, text: &str, unreadable: &UnreadableFiles) -> io::Result<()> {
    if unreadable.contains(path) {
        return Ok(());
    }

    let tmp = path.with_extension("tmp");
    let mut file = File::create(&tmp)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()?;
    fs::rename(&tmp, path)?;
    sync_dir(path.parent().unwrap_or(Path::new(".")))
}

/// Makes renames and creations in `dir` survive power loss.
pub(crate) fn sync_dir(dir: &Path) -> io::Result<()> {
    File::open(dir)?.sync_all()
}

/// Path of a log segment.
pub(crate) fn wal_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("wal-{number:012}"))
}

/// Path of the snapshot that holds all that segments below `number` held.
pub(crate) fn snap_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("snap-{number:012}"))
}

/// Numbers of the files `<prefix><number>` in `dir`, rising.
/// # Errors
/// When the directory cannot be read.
pub(crate) fn numbers(dir: &Path, prefix: &str) -> io::Result<Vec<u64>> {
    let mut numbers = Vec::new();
    for entry in fs::read_dir(dir)? {
        let name = entry?.file_name();
        let digits = name.to_str().and_then(|name| name.strip_prefix(prefix));
        numbers.extend(digits.and_then(|digits| digits.parse::<u64>().ok()));
    }
    numbers.sort_unstable();
    Ok(numbers)
}

/// Sets a damaged file aside under a name that is never read again.
pub(crate) fn set_aside(path: &Path) {
    let mut name = path.as_os_str().to_owned();
    name.push(".corrupt");
    // Best effort: if even this fails the file is read, and found damaged, again next time.
    let _ = fs::rename(path, PathBuf::from(name));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(dir: &Path, name: Option<&str>, now_ms: u64) -> Identity {
        Identity::next(dir, name, now_ms, &UnreadableFiles::default()).unwrap()
    }

    #[test]
    fn identity_keeps_its_id_and_raises_its_generation() {
        let dir = tempfile::tempdir().unwrap();
        let first = next(dir.path(), None, 1_000);
        assert_eq!(first.id.len(), 26);
        let second = next(dir.path(), None, 1_000);
        assert_eq!((second.id, second.generation), (first.id, 1_001));
        assert_eq!(next(dir.path(), Some("a"), 2_000).id, "a");
    }

    #[test]
    fn disk_full_read_only_or_corrupt_state_the_identity_is_used_unstored() {
        let dir = tempfile::tempdir().unwrap();
        let first = next(dir.path(), None, 1_000);
        // Every write there fails for lack of space.
        std::os::unix::fs::symlink("/dev/full", dir.path().join("node.tmp")).unwrap();
        fs::write(dir.path().join("reserve"), "").unwrap();
        let second = next(dir.path(), None, 1_000);
        assert_eq!((second.id, second.generation), (first.id, 1_001));
        assert!(!dir.path().join("reserve").exists());
    }

    #[test]
    fn a_directory_has_one_user() {
        let dir = tempfile::tempdir().unwrap();
        let lock = Lock::take(dir.path()).unwrap();
        std::assert_matches!(Lock::take(dir.path()), Err(StoreError::Locked { .. }));
        drop(lock);
        assert!(Lock::take(dir.path()).is_ok());
    }
}
