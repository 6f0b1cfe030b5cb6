//! The teams' versions in use, in a file of the data directory that is never replicated.

use std::fs::{self, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use tocsin_cluster::UnreadableFiles;
use tracing::{error, warn};

use super::Version;

pub(crate) fn path(storage: &Path) -> PathBuf {
    storage.join("teams.json")
}

/// Empty if there is no usable file.
pub(crate) fn read(storage: &Path, unreadable: &UnreadableFiles) -> Vec<Version> {
    let path = path(storage);
    let text = unreadable.read_small(&path);
    if text.is_empty() {
        return Vec::new();
    }

    // The parser's message could quote a secret.
    serde_json::from_str(&text).unwrap_or_else(|_| {
        warn!(
            file = %path.display(),
            "the saved copies of the team files are damaged; a team with an invalid file cannot \
             fall back to its last valid version"
        );
        Vec::new()
    })
}

pub(crate) fn write(storage: &Path, versions: &[Version]) {
    let path = path(storage);
    if let Err(error) = replace(&path, versions) {
        error!(
            file = %path.display(),
            %error,
            "cannot save copies of the valid team files for the next start; check the data \
             directory"
        );
    }
}

fn replace(path: &Path, versions: &[Version]) -> io::Result<()> {
    let bytes = serde_json::to_vec(versions)?;
    if fs::read(path).is_ok_and(|stored| stored == bytes) {
        return Ok(());
    }

    let fresh = path.with_extension("new");
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(&fresh)?;
    file.write_all(&bytes)?;
    file.sync_all()?;
    fs::rename(fresh, path)
}
