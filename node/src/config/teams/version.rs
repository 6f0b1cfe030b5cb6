//! A team's file with its templates, as read at one moment.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tocsin_service::host::{self, HostError, Job, Subject, files};
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::{optional, yaml};

use crate::config_reader::file::{file, reason};
use crate::glob;
use crate::message::read_template;

/// For a team's file and templates together.
const TEXTS_MAX_BYTES: u64 = 4 << 20;

/// No further template of a team is read after this many deadlines of one file.
const DEADLINES_MAX: u32 = 2;

/// Why a team's files gave no version.
#[derive(Clone)]
pub(crate) struct ReadError {
    pub(super) mistakes: Mistakes,
    /// The host is at fault, so that a later read may succeed.
    pub(crate) is_transient: bool,
}

impl From<Mistakes> for ReadError {
    fn from(mistakes: Mistakes) -> Self {
        Self { mistakes, is_transient: false }
    }
}

/// It may contain secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Version {
    pub(crate) name: String,
    pub(crate) path: PathBuf,
    pub(super) text: String,
    /// The path and the text of each template file.
    pub(crate) templates: Vec<(String, String)>,
    /// Why template files may be missing.
    #[serde(skip)]
    pub(super) unlisted: Vec<String>,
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

/// The error for a directory that does not exist. Whoever lists it reports other errors.
pub(super) fn missing(directory: &Path) -> Option<String> {
    let error = directory.metadata().err().filter(optional::is_absence)?;
    Some(format!("{}: {}", directory.display(), reason(&error)))
}

impl Version {
    /// `paths` are the files with the team's name. `deadline` holds for each file.
    pub(crate) fn read(
        name: &str,
        paths: &BTreeSet<PathBuf>,
        deadline: Duration,
    ) -> Result<Self, ReadError> {
        let end = host::uptime() + deadline * DEADLINES_MAX;
        let version = Self::unread(name, paths)?;
        let (version, mut room) = version.in_job(deadline, Self::read_text)?;

        let patterns = version.template_patterns()?;
        let (mut version, templates) =
            version.in_job(deadline, move |version| Ok(version.list_templates(&patterns)))?;

        for path in templates {
            if host::uptime() > end {
                return Err(host_error(&version.path, HostError::Overdue));
            }
            (version, room) =
                version.in_job(deadline, move |version| version.add_template(&path, room))?;
        }
        Ok(version)
    }

    fn unread(name: &str, paths: &BTreeSet<PathBuf>) -> Result<Self, Mistakes> {
        let path = paths.first().cloned().unwrap_or_default();
        let version = Self {
            name: name.to_owned(),
            path,
            text: String::new(),
            templates: Vec::new(),
            unlisted: Vec::new(),
        };

        if let Some(second) = paths.iter().nth(1) {
            return Err(version.mistake(&format!(
                "{} defines a team with the same name; rename one of the files",
                second.display()
            )));
        }
        if version.path.to_str().is_none() {
            return Err(version.mistake("the file's name is not UTF-8"));
        }
        if name.contains(|c: char| c == '.' || c.is_control()) {
            return Err(version.mistake("a team's name must not contain a dot"));
        }

        Ok(version)
    }

    /// A team's hung mount must not hold up everybody's reload.
    fn in_job<T: Send + 'static>(
        self,
        deadline: Duration,
        read: impl FnOnce(Self) -> Result<T, Mistakes> + Send + 'static,
    ) -> Result<T, ReadError> {
        let path = self.path.clone();
        let job = Job::new(Subject::File(path.clone()), deadline, || read(self));
        Ok(job.run_blocking().map_err(|error| host_error(&path, error))??)
    }

    /// Also returns the bytes that are left for templates.
    fn read_text(self) -> Result<(Self, u64), Mistakes> {
        let mut room = TEXTS_MAX_BYTES;
        self.charge(&self.path, &mut room)?;
        Ok((Self { text: file(&self.path)?.text, ..self }, room))
    }

    fn list_templates(mut self, patterns: &[String]) -> (Self, Vec<PathBuf>) {
        let listing = glob::list(patterns).unwrap_or_default();
        self.unlisted = listing.unreadable.into_iter().map(|(_, error)| error).collect();
        if !patterns.is_empty() {
            self.unlisted.extend(missing(&directory_of(&self.path)));
        }

        (self, listing.files)
    }

    fn add_template(mut self, path: &Path, mut room: u64) -> Result<(Self, u64), Mistakes> {
        self.charge(path, &mut room)?;

        let unreadable = |error| format!("open {}: {}", path.display(), reason(&error));
        let text = read_template(path).map_err(|error| self.mistake(&unreadable(error)))?;
        self.templates.push((path.display().to_string(), text));
        Ok((self, room))
    }

    /// Also refuses a pipe, which may never end.
    fn charge(&self, path: &Path, room: &mut u64) -> Result<(), Mistakes> {
        // Reading reports a file that is missing.
        let Ok(facts) = path.metadata() else { return Ok(()) };
        if !facts.is_file() {
            return Err(self.mistake(&format!("{} is not a regular file", path.display())));
        }

        let too_large = || self.mistake("the file and its templates exceed 4 MiB");
        *room = room.checked_sub(facts.len()).ok_or_else(too_large)?;
        Ok(())
    }

    /// Patterns with a mistake are left out; the check reports them.
    fn template_patterns(&self) -> Result<Vec<String>, Mistakes> {
        let patterns = self.parse()?.read(|root| {
            root.ignore_unknown();
            root.texts("templates")
        })?;

        let patterns = patterns.value.iter().filter_map(|pattern| self.locate(pattern));
        Ok(patterns.map(|path| path.display().to_string()).collect())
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

    /// Whether a file that no pattern has matched is deleted, or left out on purpose. A directory
    /// that is missing or cannot be listed proves nothing; `is_listed` is about the patterns.
    pub(super) fn is_withdrawn(&self, is_listed: bool) -> bool {
        let is_present = |path: &Path| {
            std::path::absolute(path).ok()?.with_file_name("").read_dir().ok()?;
            optional::present(path, path.symlink_metadata()).ok().map(|facts| facts.is_some())
        };

        let is_present = files::job(&self.path, is_present).run_blocking().ok().flatten();
        is_present.is_some_and(|is_present| !is_present || is_listed)
    }

    /// Whether a start may take the file for deleted. A directory without the file of any `stored`
    /// team may await its mount.
    pub(super) fn is_deleted(&self, stored: &[Self]) -> bool {
        let is_beside = |other: &Self| {
            other.path.parent() == self.path.parent()
                && files::job(&other.path, Path::is_file).run_blocking() == Ok(true)
        };
        self.is_withdrawn(false) && stored.iter().any(is_beside)
    }

    /// One of the team's names as all other parts know it.
    pub(super) fn qualified(&self, name: &str) -> String {
        format!("{}/{name}", self.name)
    }

    pub(super) fn mistake(&self, text: &str) -> Mistakes {
        Mistake::of_file(self.path.display().to_string(), text).into()
    }
}

fn host_error(path: &Path, error: HostError) -> ReadError {
    let message = format!("the file or its templates cannot be read: {error}");
    let mistakes = Mistake::of_file(path.display().to_string(), message).into();
    ReadError { mistakes, is_transient: true }
}
