//! One file for each team: `--config.teams`. The files are merged into the main file, so that the
//! result is an ordinary [`Config`].
//!
//! A team whose file is broken keeps its last valid version. `check` reads one file, `choice`
//! selects each team's version, `merge` joins them, and `copies` keeps the versions in use across restarts.
//!
//! The copies are in `teams.json` in the data directory. That file is local, and no part of the
//! storage format.

mod check;
mod choice;
pub(crate) mod copies;
mod merge;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tocsin_service::host::files;
use tocsin_service::mistake::{Code, Mistake, Mistakes};
use tocsin_service::optional;

use self::check::Main;
use self::version::directory_of;
pub(crate) use self::version::{ReadError, Version};
use super::Config;
use crate::config_reader::Warning;
use crate::glob;
use crate::options::{Features, TeamFlags};

const FLAG: &str = "--config.teams";

/// What the files of slow teams hold, by team.
pub(crate) type LateTeams = BTreeMap<String, Result<Version, ReadError>>;

/// The versions that broken files fall back to.
#[derive(Clone, Default)]
pub(crate) enum Earlier {
    /// A tool checks the files: every mistake counts.
    #[default]
    None,
    /// A node starts: nothing about a team may stop it.
    Copies(Vec<Version>),
    /// A node reloads. The `held` teams keep their versions, because other nodes cannot load
    /// theirs.
    InUse { versions: Vec<Version>, held: Vec<String> },
    /// The files of slow teams have responded. All other teams keep their versions.
    Retry { versions: Vec<Version>, late: LateTeams },
}

/// What has become of the teams' files.
#[derive(Clone, Debug, Default)]
pub struct Teams {
    pub(crate) in_use: Vec<Version>,
    /// For each team in use: a hash of its version, without secrets.
    pub(crate) hashes: BTreeMap<String, u64>,
    /// The team of each receiver that has one.
    pub(crate) by_receiver: BTreeMap<String, String>,
    /// Each team's patterns of templates, with their places.
    pub(super) template_patterns: BTreeMap<String, Vec<(String, Mistake)>>,
    pub(crate) problems: Vec<TeamProblem>,
    /// Why directories of teams' files cannot be listed.
    pub(crate) unlisted: Vec<String>,
    /// The versions that the start has removed. They stay on disk until a reload.
    pub(crate) removed: Vec<Version>,
    /// The files that have not responded in time and are tried again, by team.
    pub(crate) slow: BTreeMap<String, BTreeSet<PathBuf>>,
    /// While teams are slow: the [`super::main_files_hash`] of this load.
    pub(crate) main_files_hash: Option<u64>,
}

impl Teams {
    /// The versions that a reload falls back to. The file of a removed team may return broken.
    pub(crate) fn last_valid(&self) -> Vec<Version> {
        [&self.in_use[..], &self.removed].concat()
    }

    /// The code of a warning. A team's defect must not read as a defect of the main file, which
    /// would stop the setup for all teams.
    pub(crate) fn code_of(&self, warning: &Warning) -> Code {
        let Warning::At(Mistake { file, code, .. }) = warning else { return Code::Other };
        let has_file = |team: &Version| {
            team.path == Path::new(&**file)
                || team.templates.iter().any(|(path, _)| **path == **file)
        };

        match code {
            Code::FileMissing | Code::FileUnreadable | Code::FileUnusable | Code::TemplateFails
                if self.in_use.iter().any(has_file) =>
            {
                Code::TeamBroken
            }
            _ => *code,
        }
    }

    /// After a retry, takes over the state of the teams that have not been read again.
    pub(crate) fn inherit(&mut self, old: &Self, late: &LateTeams) {
        let is_late = |problem: &TeamProblem| late.contains_key(&problem.team);
        self.problems.retain(is_late);
        self.problems.extend(old.problems.iter().filter(|problem| !is_late(problem)).cloned());

        self.removed.clone_from(&old.removed);
        self.slow.clone_from(&old.slow);
        self.slow.retain(|team, _| !late.contains_key(team));
    }

    /// Adds a problem for each team that calls templates of another team.
    pub(crate) fn note_foreign(&mut self, mistakes: &[(String, Mistake)]) {
        for own in mistakes.chunk_by(|(one, _), (next, _)| one == next) {
            let mistakes = own.iter().map(|(_, mistake)| mistake);
            self.problems.push(TeamProblem::new(&own[0].0, mistakes, Effect::RunsInPart));
        }
    }
}

/// What a team's problem leads to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    KeepsVersion,
    IsLeftOut,
    /// The start has found the file deleted.
    IsRemoved,
    /// The file is loaded, but what needs a foreign or unreadable file fails.
    RunsInPart,
}

/// A team that does not run the file on disk as it is written.
#[derive(Clone, Debug)]
pub(crate) struct TeamProblem {
    pub(crate) team: String,
    /// Each with its place and hint.
    pub(crate) mistakes: Vec<String>,
    pub(crate) effect: Effect,
}

impl TeamProblem {
    fn new<'a>(team: &str, mistakes: impl Iterator<Item = &'a Mistake>, effect: Effect) -> Self {
        Self { team: team.to_owned(), mistakes: mistakes.map(Mistake::headline).collect(), effect }
    }

    pub(crate) fn effect(&self) -> &'static str {
        match self.effect {
            Effect::KeepsVersion => "its last valid version stays in use",
            Effect::IsLeftOut | Effect::IsRemoved => "its alerts follow the main routes",
            Effect::RunsInPart => "it is loaded, but the affected settings do not work",
        }
    }

    /// One line for each mistake.
    pub(crate) fn lines(&self) -> impl Iterator<Item = String> {
        self.mistakes
            .iter()
            .map(|mistake| format!("team {} ({}): {mistake}", self.team, self.effect()))
    }
}

impl TeamFlags {
    /// The files by team. An editor's hidden files do not count.
    pub(crate) fn files(&self) -> Result<BTreeMap<String, BTreeSet<PathBuf>>, Mistakes> {
        let paths = glob::expand(&self.patterns)
            .map_err(|error| Mistake::of_file(FLAG, error.to_string()))?;

        let mut files = BTreeMap::<_, BTreeSet<_>>::new();
        for path in paths.into_iter().filter(|path| !is_directory(path)) {
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            if !name.starts_with('.') {
                files.entry(name).or_default().insert(path);
            }
        }
        Ok(files)
    }

    fn unlisted(&self) -> Vec<Mistake> {
        let unreadable = glob::list(&self.patterns).unwrap_or_default().unreadable;

        let fixed_directory = |pattern: &String| {
            let mut directories = Path::new(pattern).ancestors().skip(1);
            let fixed = directories.find(|path| !glob::is_pattern(&path.to_string_lossy()))?;
            Some(fixed.to_owned()).filter(|path| !path.as_os_str().is_empty())
        };
        let directories = BTreeSet::from_iter(self.patterns.iter().filter_map(fixed_directory));

        let missing = directories.iter().filter_map(|directory| version::missing(directory));
        let unreadable = unreadable
            .into_iter()
            .map(|(_, error)| Mistake::of_file(FLAG, error).with_code(Code::FileUnreadable));
        unreadable.chain(missing.map(|error| Mistake::of_file(FLAG, error))).collect()
    }

    /// Files that a pattern would match with another usual ending.
    fn near_misses(&self, main: &Path) -> Vec<Mistake> {
        const ENDINGS: [&str; 4] = [".yml", ".yaml", ".YML", ".YAML"];

        let stem = |pattern: &String| {
            ENDINGS.iter().find_map(|ending| pattern.strip_suffix(ending)).map(str::to_owned)
        };
        let stems = self.patterns.iter().filter_map(stem);
        let patterns = stems.flat_map(|stem| ENDINGS.map(|ending| format!("{stem}{ending}")));
        let wider = Self { patterns: patterns.collect(), label: String::new() };

        let paths = |flags: &Self| {
            BTreeSet::from_iter(flags.files().unwrap_or_default().into_values().flatten())
        };
        let warning = |path: &PathBuf| Mistake {
            hint: Some("rename the file to match the pattern, or add a pattern".to_owned()),
            ..Mistake::of_file(
                path.display().to_string(),
                format!("this file matches no pattern of {FLAG}, so it is not loaded"),
            )
        };
        paths(&wider).difference(&paths(self)).filter(|path| *path != main).map(warning).collect()
    }

    /// The teams that the node with this data directory runs in another version than their files.
    #[must_use]
    pub fn differing_teams(&self, storage: &Path) -> Vec<String> {
        let files = self.files().unwrap_or_default();
        let stored = copies::read(storage, &tocsin_cluster::UnreadableFiles::default());

        let differs = |used: &&Version| {
            let read = |paths| Version::read(&used.name, paths, files::DEADLINE).ok();
            let on_disk = files.get(&used.name).and_then(read);
            !on_disk.is_some_and(|on_disk| on_disk.texts().eq(used.texts()))
        };
        stored.iter().filter(differs).map(|version| version.name.clone()).collect()
    }

    /// The teams' files, and those in their directories up to three levels deep. A directory that
    /// cannot be listed stands for its files.
    #[must_use]
    pub fn all_files(&self) -> Vec<PathBuf> {
        let mut files = Vec::from_iter(self.files().unwrap_or_default().into_values().flatten());
        let mut level = Vec::from_iter(files.iter().map(|file| directory_of(file)));
        let unreadable = glob::list(&self.patterns).unwrap_or_default().unreadable;
        files.extend(unreadable.into_iter().map(|(path, _)| path));

        for _ in 0..3 {
            for directory in std::mem::take(&mut level) {
                let Ok(paths) = optional::list(&directory) else {
                    files.push(directory);
                    continue;
                };

                let (below, others): (Vec<_>, Vec<_>) =
                    paths.into_iter().partition(|path| path.is_dir());
                files.extend(others);
                level.extend(below);
            }
        }
        files
    }
}

/// A link to a hung mount counts as a file, whose read then fails.
fn is_directory(path: &Path) -> bool {
    files::job(path, Path::is_dir).run_blocking() == Ok(true)
}

/// Reads the main file and the teams' files. Unlike a node, it fails on any mistake.
/// # Errors
/// All mistakes of the main file, or else those of the first broken team.
pub fn load_teams(path: &Path, flags: &TeamFlags, features: Features) -> Result<Config, Mistakes> {
    if flags.patterns.is_empty() {
        return super::load_unshown(path, features);
    }
    load_with(path, flags, features, &Earlier::None)
}

/// As [`load_teams`], and always with [`Config::original`].
/// # Errors
/// As [`load_teams`].
pub fn load_teams_with_original(
    path: &Path,
    flags: &TeamFlags,
    features: Features,
) -> Result<Config, Mistakes> {
    load_with(path, flags, features, &Earlier::None)
}

/// The main file and the teams' files as one plain file, with the values of all variables.
/// # Errors
/// As [`load_teams`].
pub fn expand_teams(
    path: &Path,
    flags: &TeamFlags,
    features: Features,
) -> Result<String, Mistakes> {
    let main = Main::read(path, flags, Features { expand_env: true, ..features }, false)?;
    let choices = choice::choose(&main, flags, &Earlier::None)?;
    Ok(merge::plain_file(&main, &choice::running(&choices)))
}

/// # Errors
/// Mistakes of the main file, also if it invalidates a version in use.
pub(crate) fn load_with(
    path: &Path,
    flags: &TeamFlags,
    features: Features,
    earlier: &Earlier,
) -> Result<Config, Mistakes> {
    if flags.patterns.is_empty() {
        return super::load(path, features);
    }

    let main = Main::read(path, flags, features, !matches!(earlier, Earlier::None))?;
    let mut config = choice::config(&main, choice::choose(&main, flags, earlier)?, earlier)?;

    let unlisted = flags.unlisted();
    config.teams.unlisted = unlisted.iter().map(|mistake| mistake.message.clone()).collect();
    config.warnings.extend(unlisted.into_iter().chain(flags.near_misses(path)).map(Warning::from));
    Ok(config)
}

#[cfg(test)]
mod tests;
