//! Reads the directory at start: the snapshots, then the segments. Neither a damaged file nor an
//! unreadable one stops the start.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::Path;

use tracing::warn;

use super::segment::{self, End};
use super::short::ShortReader;
use super::sizes::Sizes;
use super::{Loaded, UnreadableFiles, dir};
use crate::base::error::StoreError;
use crate::base::record::{self, Record};

/// Result of loading, from which the new log continues.
#[derive(Debug, Default)]
pub(crate) struct Found {
    pub(crate) loaded: Loaded,
    /// Number of the next segment.
    pub(crate) next: u64,
    pub(super) sizes: Sizes,
}

/// Passes every readable record to `visit`, in any order. Files before the newest snapshot are
/// read too, because the run that wrote the snapshot may have been unable to read them.
/// # Errors
/// When the directory itself cannot be read.
pub(crate) fn load(
    dir: &Path,
    unreadable: &UnreadableFiles,
    visit: &mut dyn FnMut(Record),
) -> Result<Found, StoreError> {
    let mut found = Found::default();
    let snaps = dir::numbers(dir, "snap-").map_err(StoreError::io(dir))?;
    let wals = dir::numbers(dir, "wal-").map_err(StoreError::io(dir))?;

    for number in snaps.iter().rev() {
        let path = dir::snap_path(dir, *number);
        if let Err(error) = load_snapshot(&path, &mut found, visit) {
            unreadable.note(&path, &error);
        }
    }

    for number in &wals {
        let path = dir::wal_path(dir, *number);
        if let Err(error) = load_segment(&path, wals.last() == Some(number), &mut found, visit) {
            unreadable.note(&path, &error);
        }
    }

    found.next = snaps.last().max(wals.last()).copied().unwrap_or(0) + 1;
    Ok(found)
}

/// Reads a snapshot as far as it is intact.
fn load_snapshot(path: &Path, found: &mut Found, visit: &mut dyn FnMut(Record)) -> io::Result<()> {
    let (mut seen, mut footer) = (0, None);
    let end = segment::read(File::open(path)?, |bytes| {
        let Ok((records, count)) = record::decode(bytes) else { return false };
        seen += records.len() as u64;
        footer = footer.or(count);
        records.into_iter().for_each(&mut *visit);
        true
    })?;

    if end != End::Clean || footer != Some(seen) {
        found.loaded.corrupt_files += 1;
        warn!(
            file = %path.display(),
            "storage snapshot is damaged; renaming the file and starting with the readable data"
        );
        dir::set_aside(path);
    }
    Ok(())
}

fn load_segment(
    path: &Path,
    last: bool,
    found: &mut Found,
    visit: &mut dyn FnMut(Record),
) -> io::Result<()> {
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut short = ShortReader::default();
    let end = segment::read(&file, |bytes| {
        let Ok((records, _)) = record::decode(bytes.clone()) else { return false };
        records.into_iter().for_each(&mut *visit);
        short.collect(bytes)
    })?;

    if !load_short(path, short, visit)? {
        found.loaded.corrupt_files += 1;
        warn!(
            file = %path.display(),
            "write-ahead log segment is damaged; the latest timestamps of some alerts are lost"
        );
    }

    // Every start creates a segment, also a start that crashes before its first write.
    let is_empty = end == End::Clean && length <= segment::MAGIC.len() as u64;
    if is_empty && fs::remove_file(path).is_ok() {
        return Ok(());
    }

    found.sizes.log_bytes += length;
    found.sizes.segments += 1;
    match end {
        End::Clean => {}
        End::Broken { valid } if last && !segment::is_damaged(&file, valid)? => {
            found.loaded.torn_bytes += length.saturating_sub(valid);
            cut(path, valid);
        }
        End::Broken { valid } => {
            found.loaded.corrupt_files += 1;
            warn!(
                file = %path.display(),
                offset = valid,
                "write-ahead log segment is damaged; skipping the records after the offset"
            );
            keep_damaged(path, valid);
        }
        End::Foreign => {
            found.loaded.corrupt_files += 1;
            warn!(
                file = %path.display(),
                "write-ahead log segment is damaged; renaming the file and starting without it"
            );
            dir::set_aside(path);
        }
    }
    Ok(())
}

/// Reads the segment again for the bases of its short records; returns whether all were found.
fn load_short(
    path: &Path,
    mut short: ShortReader,
    visit: &mut dyn FnMut(Record),
) -> io::Result<bool> {
    if !short.is_empty() {
        // The first pass has found how the file ends.
        segment::read(File::open(path)?, |bytes| {
            let Ok((records, _)) = record::decode(bytes) else { return false };
            records.into_iter().filter_map(|base| short.renewed(base)).for_each(&mut *visit);
            !short.is_empty()
        })?;
    }
    Ok(short.is_empty())
}

/// Copies the damaged file for inspection and cuts it after its last good entry.
fn keep_damaged(path: &Path, valid: u64) {
    let mut name = path.as_os_str().to_owned();
    name.push(".corrupt");
    match fs::copy(path, &name) {
        Ok(_) => cut(path, valid),
        Err(_) => {
            // On a full disk a part of the copy would only take room.
            let _ = fs::remove_file(&name);
        }
    }
}

fn cut(path: &Path, valid: u64) {
    let cut = OpenOptions::new().write(true).open(path).and_then(|file| {
        file.set_len(valid)?;
        file.sync_all()
    });
    if let Err(error) = cut {
        warn!(
            file = %path.display(),
            error = %error,
            "cannot remove an incomplete record from the end of the write-ahead log; check the disk"
        );
    }
}
