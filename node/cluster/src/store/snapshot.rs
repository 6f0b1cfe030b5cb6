//! Snapshots: all live records in one file, which replaces older segments. Also the space reserved for a full disk.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tracing::error;

use super::segment::{self, MAGIC};
use super::{Source, UnreadableFiles, dir};
use crate::base::record::{self, Record};

/// Space that is released when the disk is full.
const SPARE_BYTES: u64 = 16 * 1024 * 1024;

pub(crate) struct Snapshot {
    pub(crate) number: u64,
    pub(crate) bytes: u64,
}

/// Writes all live records to `snap-<number>`: a temporary file, synced, renamed. Removed after a failure: a full disk
/// would stay full.
pub(crate) fn snapshot(dir: &Path, number: u64, source: &Source) -> io::Result<Snapshot> {
    let tmp = dir.join("snapshot.tmp");
    let written = write(&tmp, source).and_then(|bytes| {
        fs::rename(&tmp, dir::snap_path(dir, number))?;
        dir::sync_dir(dir)?;
        Ok(bytes)
    });
    if written.is_err() {
        // Absent if it was renamed, or never made.
        let _ = fs::remove_file(&tmp);
    }
    Ok(Snapshot { number, bytes: written? })
}

/// Writes and syncs a file of all live records; returns its length.
fn write(path: &Path, source: &Source) -> io::Result<u64> {
    let mut file = io::BufWriter::with_capacity(256 * 1024, File::create(path)?);
    file.write_all(MAGIC)?;
    let (mut count, mut bytes, mut failure) = (0, MAGIC.len() as u64, None);
    let mut pending = Vec::new();
    let mut pending_bytes = 0;
    let mut flush = |pending: &mut Vec<Record>| -> io::Result<u64> {
        let mut frames = Vec::new();
        record::encode(pending).iter().for_each(|batch| segment::frame(batch, &mut frames));
        pending.clear();
        file.write_all(&frames)?;
        Ok(frames.len() as u64)
    };
    source(&mut |record| {
        if segment::ENTRY_MAX < record.size() {
            // Its entry would be read as damage, and all after it lost.
            return error!(
                bytes = record.size(),
                "a record exceeds the size limit and was omitted from the storage snapshot"
            );
        }
        count += 1;
        pending_bytes += record.size();
        pending.push(record);
        if pending_bytes >= record::BATCH_BYTES && failure.is_none() {
            pending_bytes = 0;
            match flush(&mut pending) {
                Ok(length) => bytes += length,
                Err(error) => failure = Some(error),
            }
        }
        if failure.is_some() {
            pending.clear();
        }
    });
    if let Some(failure) = failure {
        return Err(failure);
    }
    bytes += flush(&mut pending)?;
    let mut frames = Vec::new();
    segment::frame(&record::footer(count), &mut frames);
    file.write_all(&frames)?;
    let file = file.into_inner().map_err(io::IntoInnerError::into_error)?;
    file.sync_all()?;
    Ok(bytes + frames.len() as u64)
}

/// Deletes segments and snapshots that the snapshot `number` replaces.
pub(crate) fn delete_covered(dir: &Path, number: u64, unreadable: &UnreadableFiles) {
    type PathOf = fn(&Path, u64) -> PathBuf;
    let kinds: [(&str, PathOf); 2] = [("wal-", dir::wal_path), ("snap-", dir::snap_path)];
    for (prefix, path) in kinds {
        let numbers = dir::numbers(dir, prefix).unwrap_or_default();
        let older = numbers.into_iter().filter(|old| *old < number).map(|old| path(dir, old));

        for file in older.filter(|file| !unreadable.contains(file)) {
            // What stays is read once more at the next start and deleted then.
            let _ = fs::remove_file(file);
        }
    }
}

/// Reserves disk space that can be released.
pub(crate) fn keep_spare(dir: &Path) {
    let path = dir.join("reserve");
    if path.exists() {
        return;
    }
    let made = File::create(&path).and_then(|file| {
        let flags = rustix::fs::FallocateFlags::empty();
        rustix::fs::fallocate(&file, flags, 0, SPARE_BYTES).map_err(io::Error::from)
    });
    if made.is_err() {
        release_spare(dir);
    }
}

/// Releases the reserved space.
pub(crate) fn release_spare(dir: &Path) {
    // Absent is as good as released.
    let _ = fs::remove_file(dir.join("reserve"));
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn a_failed_snapshot_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        // No file can take the place of this.
        fs::create_dir_all(dir::snap_path(dir.path(), 1).join("full")).unwrap();
        let source: Source = Arc::new(|_| {});
        assert!(snapshot(dir.path(), 1, &source).is_err());
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
        assert!(snapshot(dir.path(), 2, &source).is_ok());
    }
}
