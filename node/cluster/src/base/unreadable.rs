//! Stored files that a start could not read. They may be intact, so nothing replaces or deletes
//! them until a later start has loaded them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use parking_lot::Mutex;
use tocsin_service::optional;
use tracing::error;

/// The files of the data directory that this run could not read, each with the cause.
#[derive(Clone, Debug, Default)]
pub struct UnreadableFiles(Arc<Mutex<BTreeMap<PathBuf, String>>>);

impl UnreadableFiles {
    /// Protects the file for the rest of this run, and logs the cause.
    pub fn note(&self, path: &Path, error: &io::Error) {
        error!(
            file = %path.display(),
            %error,
            "cannot read a stored file; starting without it; repair the cause and restart the node"
        );

        self.0.lock().insert(path.to_owned(), error.to_string());
    }

    /// Whether the file must stay as it is.
    #[must_use]
    pub fn contains(&self, path: &Path) -> bool {
        self.0.lock().contains_key(path)
    }

    /// A line for each file, with the cause.
    #[must_use]
    pub fn causes(&self) -> Vec<String> {
        self.0.lock().iter().map(|(path, cause)| format!("{}: {cause}", path.display())).collect()
    }

    /// Reads a file without which a node can start. The text is empty if the file is absent,
    /// unreadable or no text.
    #[must_use]
    pub fn read_small(&self, path: &Path) -> String {
        match fs::read(path) {
            Ok(bytes) => String::from_utf8(bytes).unwrap_or_default(),
            Err(error) if optional::is_absence(&error) => String::new(),
            Err(error) => {
                self.note(path, &error);
                String::new()
            }
        }
    }
}
