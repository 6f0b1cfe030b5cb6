//! Files and directories that may be absent. Only "not found" means that; any other error is
//! returned with its path.

use std::path::{Path, PathBuf};
use std::{fs, io};

/// Whether an error says that a path leads to nothing.
#[must_use]
pub fn is_absence(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory)
}

/// False only if the path is known to be absent. Using the path then reports any other error.
#[must_use]
pub fn may_exist(path: &Path) -> bool {
    !path.metadata().is_err_and(|error| is_absence(&error))
}

/// The result of an access to `path`; `None` if the path is absent.
/// # Errors
/// The path and the cause.
pub fn present<T>(path: &Path, result: io::Result<T>) -> Result<Option<T>, String> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(error) if is_absence(&error) => Ok(None),
        Err(error) => Err(format!("{} cannot be read: {error}", path.display())),
    }
}

/// Reads a text that may be written back.
/// # Errors
/// As [`present`], also for bytes that are not UTF-8.
pub fn read(path: &Path) -> Result<Option<String>, String> {
    present(path, fs::read_to_string(path))
}

/// Reads a text in which comments may have any encoding.
/// # Errors
/// As [`present`].
pub fn read_lossy(path: &Path) -> Result<Option<String>, String> {
    present(path, fs::read(path).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
}

/// The sorted paths in a directory; none if the directory is absent.
/// # Errors
/// As [`present`].
pub fn list(directory: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    let entries = present(directory, entries)?.unwrap_or_default();

    let mut paths = Vec::from_iter(entries.iter().map(fs::DirEntry::path));
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_path_is_absent() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name);
        fs::write(path("latin"), b"# \xe4\na=1").unwrap();
        // Even root cannot follow it.
        std::os::unix::fs::symlink("loop", path("loop")).unwrap();

        assert_eq!((read(&path("none")), list(&path("none"))), (Ok(None), Ok(Vec::new())));
        assert!(!may_exist(&path("none")) && may_exist(&path("loop")));
        assert!(list(&path("loop")).unwrap_err().contains("loop cannot be read"));
        assert!(read(&path("latin")).unwrap_err().contains("latin cannot be read"));
        assert!(read_lossy(&path("latin")).unwrap().unwrap().ends_with("a=1"));
    }
}
