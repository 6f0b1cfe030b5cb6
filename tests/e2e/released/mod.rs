//! The promises to users of earlier releases. `tests/released` has a directory for each release.
//! `TOCSIN_RECORD=VERSION` adds a directory for this build.

mod names;
mod storage;

use std::path::{Path, PathBuf};

const DIRECTORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");

/// The file with that name of every release.
fn files(name: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(DIRECTORY).expect("readable");
    let releases = entries.map(|entry| entry.expect("readable").path());
    let new_file = file_to_record(name);

    let files = releases.map(|release| release.join(name));
    Vec::from_iter(files.filter(|file| Some(file) != new_file.as_ref()))
}

fn file_to_record(name: &str) -> Option<PathBuf> {
    let directory = Path::new(DIRECTORY).join(std::env::var_os("TOCSIN_RECORD")?);
    std::fs::create_dir_all(&directory).expect("writable");
    Some(directory.join(name))
}
