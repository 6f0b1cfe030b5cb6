//! The site's directory. Changes are collected first, and written together.

use std::fs::DirBuilder;
use std::io::{self, Write as _};
use std::os::unix::fs::{DirBuilderExt as _, PermissionsExt};
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;
use tocsin_service::{optional, yaml};

use super::{Result, revisions};
use crate::secret;

const PRIVATE: u32 = 0o700;

pub(super) struct Directory {
    root: PathBuf,
    /// In the order of writing, so that an interrupted run leaves no hash without its password.
    /// A change without a text is a removal.
    changes: Vec<(PathBuf, Option<String>)>,
}

impl Directory {
    /// The directory must have the file `mark`, or else only the user's folder `node` and the files
    /// of Git.
    pub(super) fn open(root: &Path, mark: &str) -> Result<Self> {
        let is_other = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name != "node" && !name.starts_with(".git")
        };

        let has_other_files = optional::list(root)?.iter().any(is_other);
        if has_other_files && !optional::may_exist(&root.join(mark)) {
            return Err(format!(
                "{} has other files, but no {mark}; name a new directory",
                root.display()
            ));
        }

        Ok(Self { root: root.to_owned(), changes: Vec::new() })
    }

    /// Whether no run has ended in this site yet, so that no host and no colleague has its secrets.
    pub(super) fn is_new(&self) -> bool {
        !revisions::has_any(self)
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.root.join(name)
    }

    /// The text of a file, with this run's changes.
    pub(super) fn read(&self, name: &str) -> Result<Option<String>> {
        let path = self.path(name);
        if let Some((_, text)) = self.changes.iter().rfind(|(changed, _)| path.starts_with(changed))
        {
            return Ok(text.clone());
        }

        optional::present(&path, yaml::read_file(&path))
    }

    /// Whether this run's changes give the file another text.
    pub(super) fn would_write(&self, name: &str) -> bool {
        let path = self.path(name);
        let change = self.changes.iter().rfind(|(changed, _)| *changed == path);

        change.is_some_and(|(_, text)| text.as_ref().is_some_and(|text| !has_text(&path, text)))
    }

    pub(super) fn put(&mut self, name: &str, text: impl Into<String>) {
        self.changes.push((self.path(name), Some(text.into())));
    }

    /// Removes a file or a folder.
    pub(super) fn remove(&mut self, name: &str) {
        self.changes.push((self.path(name), None));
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

    /// A secret that only a new site creates. In any other site, a missing secret is in a
    /// colleague's copy, and a new one would not fit the hosts.
    pub(super) fn secret(&mut self, name: &str) -> Result<Option<String>> {
        if self.is_new() {
            return self.keep(name, |_| secret::generate_line()).map(Some);
        }
        self.read(name)
    }

    /// Writes the changes to disk. A file that has the text already is not touched.
    pub(super) fn commit(&mut self) -> Result<()> {
        let failed = |path: &Path, error| format!("cannot write {}: {error}", path.display());

        for (path, text) in self.changes.drain(..) {
            let result = match text {
                Some(text) if has_text(&path, &text) => Ok(()),
                Some(text) => replace(&path, &text),
                None if path.is_dir() => std::fs::remove_dir_all(&path),
                None if path.exists() => std::fs::remove_file(&path),
                None => Ok(()),
            };
            result.map_err(|error| failed(&path, error))?;
        }

        // The user's alertmanager.yml belongs there.
        let node = self.path("node");
        std::fs::create_dir_all(&node).map_err(|error| failed(&node, error))?;
        std::fs::set_permissions(&self.root, PermissionsExt::from_mode(PRIVATE))
            .map_err(|error| failed(&self.root, error))
    }
}

fn has_text(path: &Path, text: &str) -> bool {
    std::fs::read(path).is_ok_and(|content| content == text.as_bytes())
}

/// Only the owner can read the file. A symbolic link stays, and its target changes.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    let path = &path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let directory = path.with_file_name("");
    DirBuilder::new().recursive(true).mode(PRIVATE).create(&directory)?;

    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|failed| failed.error)
}
