//! A team's file with its templates, as read at one moment.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Component, Path, PathBuf};

use serde::{Deserialize, Serialize};
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml;

use crate::config_reader::file::{file, reason};
use crate::glob;

/// For a team's file and templates together.
const TEXTS_MAX_BYTES: u64 = 4 << 20;

/// It may contain secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(super) text: String,
    /// The path and the text of each template file.
    pub(crate) templates: Vec<(String, String)>,
}

impl fmt::Debug for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Version").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The directory of a team's other files: `teams/db` for `teams/db.yml`.
pub(super) fn directory_of(file: &Path) -> PathBuf {
    std::path::absolute(file).unwrap_or_else(|_| file.to_owned()).with_extension("")
}

impl Version {
    /// `paths` are the files with the team's name.
    pub(super) fn read(name: &str, paths: &BTreeSet<PathBuf>) -> Result<Self, Mistakes> {
        let path = paths.first().cloned().unwrap_or_default();
        let mut version =
            Self { name: name.to_owned(), path, text: String::new(), templates: Vec::new() };

        if let Some(second) = paths.iter().nth(1) {
            return Err(version.mistake(&format!("{} has the same team's name", second.display())));
        }
        if name.contains(|c: char| c == '.' || c.is_control()) {
            return Err(version.mistake("a team's name must not contain a dot"));
        }

        let mut room = TEXTS_MAX_BYTES;
        version.charge(&version.path, &mut room)?;
        version.text = file(&version.path)?.text;

        for path in version.template_files()? {
            version.charge(&path, &mut room)?;
            let unreadable = |error| format!("open {}: {}", path.display(), reason(&error));
            let bytes =
                std::fs::read(&path).map_err(|error| version.mistake(&unreadable(error)))?;
            version
                .templates
                .push((path.display().to_string(), String::from_utf8_lossy(&bytes).into()));
        }
        Ok(version)
    }

    /// Also refuses a pipe, which may never end.
    fn charge(&self, path: &Path, room: &mut u64) -> Result<(), Mistakes> {
        // Reading reports a file that is missing.
        let Ok(facts) = path.metadata() else { return Ok(()) };
        if !facts.is_file() {
            return Err(self.mistake(&format!("{} is not a regular file", path.display())));
        }

        let too_large = || self.mistake("the file and its templates have more than 4 MiB");
        *room = room.checked_sub(facts.len()).ok_or_else(too_large)?;
        Ok(())
    }

    /// Patterns with a mistake are left out; the check reports them.
    fn template_files(&self) -> Result<Vec<PathBuf>, Mistakes> {
        let patterns = self.parse()?.read(|root| {
            root.ignore_unknown();
            root.texts("templates")
        })?;

        let patterns = patterns.value.iter().filter_map(|pattern| self.locate(pattern));
        let patterns = Vec::from_iter(patterns.map(|path| path.display().to_string()));
        let listing = glob::list(&patterns).unwrap_or_default();
        match listing.unreadable.first() {
            Some((_, error)) => Err(self.mistake(error)),
            None => Ok(listing.files),
        }
    }

    /// The content of the file and of each template.
    pub(super) fn texts(&self) -> impl Iterator<Item = &String> {
        std::iter::once(&self.text).chain(self.templates.iter().map(|(_, text)| text))
    }

    pub(super) fn parse(&self) -> Result<yaml::Document, Mistakes> {
        let document = crate::config::own::parse(&self.text, &self.path.display().to_string())?;
        if document.is_empty() {
            return Err(self.mistake("the file is empty; to remove the team, delete the file"));
        }
        Ok(document)
    }

    /// Where a file is that the team names; `None` outside the team's directory.
    pub(super) fn locate(&self, name: &str) -> Option<PathBuf> {
        let directory = directory_of(&self.path);
        let path = directory.join(name);
        let climbs = Path::new(name).components().any(|part| part == Component::ParentDir);
        (!climbs && path.starts_with(directory)).then_some(path)
    }

    /// One of the team's names as all other parts know it.
    pub(super) fn qualified(&self, name: &str) -> String {
        format!("{}/{name}", self.name)
    }

    pub(super) fn mistake(&self, text: &str) -> Mistakes {
        Mistake::of_file(self.path.display().to_string(), text).into()
    }
}
