//! The site's directory. Changes are collected first, and written together.

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tocsin_service::{optional, yaml};

use super::Result;

const PRIVATE: u32 = 0o700;

pub(super) struct Directory {
    root: PathBuf,
    /// In the order of writing, so that an interrupted run leaves no hash without its password.
    changes: Vec<(PathBuf, String)>,
}

impl Directory {
    /// The directory must be absent or empty, or have the file `mark`.
    pub(super) fn open(root: &Path, mark: &str) -> Result<Self> {
        if !optional::list(root)?.is_empty() && !optional::may_exist(&root.join(mark)) {
            return Err(format!(
                "{} has other files, but no {mark}; name a new directory",
                root.display()
            ));
        }

        Ok(Self { root: root.to_owned(), changes: Vec::new() })
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// The text that an earlier run has written.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>> {
        let path = self.path(name);

        optional::present(&path, yaml::read_file(&path))
    }

    pub(super) fn put(&mut self, name: &str, text: impl Into<String>) {
        self.changes.push((self.path(name), text.into()));
    }

    /// The text of a file that is created only once.
    pub(super) fn keep(
        &mut self,
        name: &str,
        create: impl FnOnce(&mut Self) -> Result<String>,
    ) -> Result<String> {
        if let Some(text) = self.read(name)? {
            return Ok(text);
        }

        let text = create(self)?;
        self.put(name, &text);
        Ok(text)
    }

    pub(super) fn commit(self) -> Result<()> {
        let failed = |path: &Path, error| format!("cannot write {}: {error}", path.display());

        for (path, text) in &self.changes {
            replace(path, text).map_err(|error| failed(path, error))?;
        }
        std::fs::set_permissions(&self.root, PermissionsExt::from_mode(PRIVATE))
            .map_err(|error| failed(&self.root, error))
    }
}

/// Only the owner can read the file.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let directory = path.with_file_name("");
    DirBuilder::new().recursive(true).mode(PRIVATE).create(&directory)?;

    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|failed| failed.error)
}
