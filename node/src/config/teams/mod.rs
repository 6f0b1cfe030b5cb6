//! One file for each team: `--config.teams`. The files are merged into the main file, so that the
//! result is an ordinary [`Config`].
//!
//! A team whose file is broken keeps its last valid version. `check` reads one file, `merge` joins
//! the files, and `copies` keeps the versions in use across restarts.

mod check;
pub(crate) mod copies;
mod merge;
mod version;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::optional;

use self::check::{CheckedTeam, Main};
pub(crate) use self::version::Version;
use self::version::directory_of;
use super::Config;
use crate::glob;
use crate::options::{Features, TeamFlags};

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
}

/// What has become of the teams' files.
#[derive(Clone, Debug, Default)]
pub struct Teams {
    pub(crate) in_use: Vec<Version>,
    /// For each team in use: a hash of its version, without secrets.
    pub(crate) hashes: BTreeMap<String, u64>,
    pub(crate) problems: Vec<TeamProblem>,
}

/// A team that does not run the file on disk.
#[derive(Clone, Debug)]
pub(crate) struct TeamProblem {
    pub(crate) team: String,
    /// Each with its place and hint.
    pub(crate) mistakes: Vec<String>,
    pub(crate) has_earlier_version: bool,
}

impl TeamProblem {
    pub(crate) fn effect(&self) -> &'static str {
        match self.has_earlier_version {
            true => "its last valid version stays in use",
            false => "its alerts follow the main routes",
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
            .map_err(|error| Mistake::of_file("--config.teams", error.to_string()))?;

        let mut files = BTreeMap::<_, BTreeSet<_>>::new();
        for path in paths.into_iter().filter(|path| !path.is_dir()) {
            let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
            if !name.starts_with('.') {
                files.entry(name).or_default().insert(path);
            }
        }
        Ok(files)
    }

    /// The teams that the node with this data directory runs in another version than their files.
    #[must_use]
    pub fn differing_teams(&self, storage: &Path) -> Vec<String> {
        let files = self.files().unwrap_or_default();
        let mut versions = copies::read(storage);

        versions.retain(|used| {
            let on_disk =
                files.get(&used.name).and_then(|paths| Version::read(&used.name, paths).ok());
            !on_disk.is_some_and(|on_disk| on_disk.texts().eq(used.texts()))
        });
        versions.into_iter().map(|version| version.name).collect()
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

/// Reads the main file and the teams' files. Unlike a node, it fails on any mistake.
/// # Errors
/// All mistakes of the main file, or else those of the first broken team.
pub fn load_teams(path: &Path, flags: &TeamFlags, features: Features) -> Result<Config, Mistakes> {
    if flags.patterns.is_empty() {
        return super::load_unshown(path, features);
    }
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
    let (teams, _) = choose(&main, flags, &Earlier::None)?;
    Ok(merge::plain_file(&main, &teams))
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
    let (mut teams, mut problems) = choose(&main, flags, earlier)?;

    // Files that are valid alone may exceed a limit together.
    let mut config = loop {
        let mistakes = match merge::config(&main, &teams) {
            Ok(config) => break config,
            Err(mistakes) => mistakes,
        };

        let largest = (0..teams.len()).max_by_key(|place| teams[*place].version.text.len());
        let Some(place) = largest.filter(|_| matches!(earlier, Earlier::Copies(_))) else {
            return Err(mistakes);
        };
        problems.push(problem(&teams.remove(place).version.name, &mistakes, false));
    };

    config.teams.problems = problems;
    Ok(config)
}

/// The version that each team runs, and why some do not run their files.
fn choose(
    main: &Main,
    flags: &TeamFlags,
    earlier: &Earlier,
) -> Result<(Vec<CheckedTeam>, Vec<TeamProblem>), Mistakes> {
    let mut files = flags.files()?;
    let (versions, held) = match earlier {
        Earlier::None if files.is_empty() => {
            return Err(Mistake::of_file("--config.teams", "no file matches").into());
        }
        Earlier::None => (&[][..], &[][..]),
        Earlier::Copies(versions) => (&versions[..], &[][..]),
        Earlier::InUse { versions, held } => (&versions[..], &held[..]),
    };

    // Only a reload removes a team: at a start, its directory may not be mounted yet.
    for version in versions {
        if matches!(earlier, Earlier::Copies(_)) || held.contains(&version.name) {
            files.entry(version.name.clone()).or_insert_with(|| [version.path.clone()].into());
        }
    }

    let mut teams = Vec::new();
    let mut problems = Vec::new();
    for (name, paths) in files {
        let on_disk = Version::read(&name, &paths).and_then(|version| main.check(version));
        let mistakes = match on_disk.and_then(|team| main.build(team)) {
            Ok(team) if !held.contains(&name) => {
                teams.push(team);
                continue;
            }
            Ok(team) => team.version.mistake("another node lacks this file or cannot load it"),
            Err(mistakes) if matches!(earlier, Earlier::None) => return Err(mistakes),
            Err(mistakes) => mistakes,
        };

        let known = versions.iter().find(|version| version.name == name);
        let kept = match known.map(|version| main.check(version.clone())) {
            Some(Err(conflict)) if matches!(earlier, Earlier::InUse { .. }) => {
                return Err(refusal(main, &name, &conflict));
            }
            kept => kept.and_then(|team| main.build(team.ok()?).ok()),
        };

        problems.push(problem(&name, &mistakes, kept.is_some()));
        teams.extend(kept);
    }
    Ok((teams, problems))
}

fn problem(team: &str, mistakes: &Mistakes, has_earlier_version: bool) -> TeamProblem {
    let mistakes = mistakes.iter().map(Mistake::headline).collect();
    TeamProblem { team: team.to_owned(), mistakes, has_earlier_version }
}

fn refusal(main: &Main, team: &str, conflict: &Mistakes) -> Mistakes {
    let text =
        format!("this file would break the version that team {team} runs: {}", conflict.summary());
    Mistake::of_file(main.name.as_str(), text).into()
}

#[cfg(test)]
mod tests;
