//! Access to the record files from another process, for backup and restore.
//!
//! Snapshots never change and segments only grow. An open file stays readable when compaction
//! deletes it. So the files of one moment, each up to its last whole entry, are a consistent state.

use std::collections::HashSet;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use super::dir::{self, Lock};
use super::segment::{self, End, HEAD, MAGIC};
use crate::base::error::StoreError;
pub use crate::base::record::kind;
use crate::base::record::{self, Kind};

/// How often to list the directory again when compaction changes it meanwhile.
const ATTEMPTS: usize = 100;

/// The directory of the record files below `--storage.path`.
#[must_use]
pub fn directory(storage: &Path) -> PathBuf {
    storage.join("tocsin")
}

/// The file by which a restore tells the next start that the records are old.
#[must_use]
pub fn restore_mark(storage: &Path) -> PathBuf {
    directory(storage).join("restored")
}

/// Whether the records were restored since the last call.
#[must_use]
pub fn take_restore_mark(storage: &Path) -> bool {
    std::fs::remove_file(restore_mark(storage)).is_ok()
}

/// The file by which a restore tells the next start that the backup's node required logins.
#[must_use]
pub fn logins_mark(storage: &Path) -> PathBuf {
    directory(storage).join("needs-logins")
}

/// The file by which a node tells its next start that `web.yml` required logins.
#[must_use]
pub fn web_logins_mark(storage: &Path) -> PathBuf {
    directory(storage).join("had-web-logins")
}

/// Whether `name` is that of a snapshot or a log segment.
#[must_use]
pub fn is_record_file(name: &str) -> bool {
    let digits = name.strip_prefix("snap-").or_else(|| name.strip_prefix("wal-"));
    digits.is_some_and(|digits| digits.len() == 12 && digits.bytes().all(|b| b.is_ascii_digit()))
}

/// Keeps nodes from starting until it is dropped.
pub struct StorageLock {
    _lock: Lock,
}

impl StorageLock {
    /// Creates and locks the [`directory`]; `None` if another process has locked it.
    /// # Errors
    /// When the directory cannot be used.
    pub fn take(storage: &Path) -> io::Result<Option<Self>> {
        match Lock::take(&directory(storage)) {
            Ok(lock) => Ok(Some(Self { _lock: lock })),
            Err(StoreError::Locked { .. }) => Ok(None),
            Err(StoreError::Io { source, .. }) => Err(source),
        }
    }
}

/// An open snapshot or segment.
pub struct RecordFile {
    /// The name within the [`directory`].
    pub name: String,
    /// The file, at any position.
    pub file: File,
    /// The length of the part that belongs to the state.
    pub bytes: u64,
    /// Whether it has more than the milestones, which every start writes.
    pub has_state: bool,
}

/// Opens and checks the files of the current state, whether or not a node is running.
/// # Errors
/// When a file is unreadable or damaged.
pub fn open(storage: &Path) -> io::Result<Vec<RecordFile>> {
    let mut files = open_current(&directory(storage))?;

    for (age, file) in files.iter_mut().rev().enumerate() {
        let is_being_written = age == 0 && file.name.starts_with("wal-");
        let is_torn = |valid| Ok(is_being_written && !segment::is_damaged(&file.file, valid)?);
        let mut counts = RecordCounts::default();
        file.bytes = counts.scan(&file.name, &file.file, is_torn)?;
        file.has_state = counts.0.iter().any(|(of, _)| *of != kind::MILESTONE);
    }
    Ok(files)
}

fn open_current(dir: &Path) -> io::Result<Vec<RecordFile>> {
    let open = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        Ok(RecordFile { name, file: File::open(path)?, bytes: 0, has_state: false })
    };

    for _ in 0..ATTEMPTS {
        let paths = current_paths(dir)?;
        let files = paths.iter().map(open).collect();
        if paths == current_paths(dir)? {
            return files;
        }
    }
    Err(io::Error::other("the storage files kept changing during the backup; try again"))
}

/// All files that a start would read, the segments last.
fn current_paths(dir: &Path) -> io::Result<Vec<PathBuf>> {
    // Segments first: they are deleted only after the snapshot that replaces them exists.
    let segments = dir::numbers(dir, "wal-")?.into_iter().map(|number| dir::wal_path(dir, number));
    let snapshots = dir::numbers(dir, "snap-")?.into_iter();

    Ok(snapshots.map(|number| dir::snap_path(dir, number)).chain(segments).collect())
}

/// Counts the distinct records in files, including expired ones that compaction has not removed.
#[derive(Default)]
pub struct RecordCounts(HashSet<(Kind, u64)>);

impl RecordCounts {
    /// Checks a file and adds its records.
    /// # Errors
    /// When the file is unreadable, damaged or incomplete.
    pub fn add(&mut self, name: &str, content: impl Read) -> io::Result<()> {
        self.scan(name, content, |_| Ok(false)).map(drop)
    }

    /// The number of records of one kind.
    #[must_use]
    pub fn of(&self, kind: Kind) -> usize {
        self.0.iter().filter(|(of, _)| *of == kind).count()
    }

    /// Returns the length up to the end of the last whole entry.
    fn scan(
        &mut self,
        name: &str,
        content: impl Read,
        is_torn: impl Fn(u64) -> io::Result<bool>,
    ) -> io::Result<u64> {
        let mut bytes = 0;
        let mut seen = 0;
        let mut footer = None;
        let end = segment::read(content, |batch| {
            let length = HEAD + batch.len();
            let Ok((records, count)) = record::decode(batch) else { return false };

            bytes = bytes.max(MAGIC.len()) + length;
            seen += records.len() as u64;
            footer = footer.or(count);
            self.0.extend(records.iter().map(|it| (it.kind, record::key_hash(&it.key))));
            true
        })?;

        match end {
            End::Clean if name.starts_with("wal-") || footer == Some(seen) => Ok(bytes as u64),
            End::Broken { valid } if is_torn(valid)? => Ok(valid),
            _ => Err(io::Error::new(
                io::ErrorKind::InvalidData,
                format!("{name} is damaged after byte {bytes}"),
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::Seek as _;

    use super::*;
    use crate::base::record::{Record, Stamp};
    use crate::store::UnreadableFiles;
    use crate::store::snapshot::delete_covered;

    /// A segment with one alert, followed by `tail`.
    fn write_segment(dir: &Path, number: u64, tail: &[u8]) {
        let alert = Record {
            kind: kind::ALERT,
            key: number.to_string().into(),
            stamp: Stamp::default(),
            expires_at_ms: i64::MAX,
            body: bytes::Bytes::new(),
        };

        let mut bytes = MAGIC.to_vec();
        segment::frame(&record::batch([&alert]), &mut bytes);
        std::fs::create_dir_all(dir).unwrap();
        std::fs::write(dir::wal_path(dir, number), [&bytes, tail].concat()).unwrap();
    }

    #[test]
    fn compaction_and_an_unfinished_write_do_not_affect_a_backup() {
        let storage = tempfile::tempdir().unwrap();
        let dir = directory(storage.path());
        write_segment(&dir, 1, &[0; 100]);
        write_segment(&dir, 2, b"torn");

        let files = open(storage.path()).unwrap();
        delete_covered(&dir, 3, &UnreadableFiles::default());

        let mut counts = RecordCounts::default();
        for RecordFile { name, mut file, bytes, .. } in files {
            file.rewind().unwrap();
            counts.add(&name, file.take(bytes)).unwrap();
        }
        assert_eq!(counts.of(kind::ALERT), 2);
    }

    #[test]
    fn any_damaged_byte_before_the_last_entry_fails_the_backup_and_is_reported_at_a_start() {
        let storage = tempfile::tempdir().unwrap();
        let dir = directory(storage.path());
        let path = dir::wal_path(&dir, 1);
        write_segment(&dir, 1, b"");
        let first = std::fs::read(&path).unwrap();

        for at in MAGIC.len()..first.len() {
            let mut bytes = [&first, &first[MAGIC.len()..], &[0; 100]].concat();
            bytes[at] ^= 0x10;
            std::fs::write(&path, bytes).unwrap();
            assert!(open(storage.path()).is_err(), "byte {at}");

            let found =
                crate::store::load::load(&dir, &UnreadableFiles::default(), &mut drop).unwrap();
            assert_eq!(found.loaded.corrupt_files, 1, "byte {at}");
        }
    }

    #[test]
    fn damage_in_a_closed_segment_fails_the_backup() {
        let storage = tempfile::tempdir().unwrap();
        write_segment(&directory(storage.path()), 1, b"damage");
        write_segment(&directory(storage.path()), 2, b"");

        let error = open(storage.path()).err().unwrap().to_string();
        assert!(error.contains("wal-000000000001 is damaged"), "{error}");
    }
}
