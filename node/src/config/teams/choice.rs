//! Selects the version that each team runs: its file, else its last valid version, else none.

use std::collections::BTreeSet;
use std::path::PathBuf;

use tocsin_service::host::files::DEADLINE;
use tocsin_service::mistake::{Mistake, Mistakes};
use tocsin_service::yaml::Value;

use super::check::{CheckedTeam, Main};
use super::{Earlier, Effect, FLAG, LateTeams, ReadError, TeamProblem, Version, merge};
use crate::config::Config;
use crate::options::TeamFlags;

/// What one team runs.
pub(super) struct Choice<'a> {
    name: String,
    /// The version that the team ran before.
    known: Option<&'a Version>,
    running: Option<CheckedTeam>,
    problem: Option<TeamProblem>,
    /// The team's files, if they have not responded in time.
    slow: Option<BTreeSet<PathBuf>>,
}

impl<'a> Choice<'a> {
    fn new(name: &str, versions: &'a [Version]) -> Self {
        let known = versions.iter().find(|version| version.name == name);
        Self { name: name.to_owned(), known, running: None, problem: None, slow: None }
    }

    /// Whether the team would run a version that it has not run before.
    fn is_changed(&self) -> bool {
        self.running.as_ref().is_some_and(|team| Some(&team.version) != self.known)
    }

    /// Goes back to the last valid version.
    /// # Errors
    /// At a reload, if the main file would break that version.
    fn revert(&mut self, main: &Main, earlier: &Earlier, cause: &Mistakes) -> Result<(), Mistakes> {
        self.running = match self.known.map(|version| main.check(version.clone())) {
            Some(Err(conflict)) if matches!(earlier, Earlier::InUse { .. }) => {
                return Err(refusal(main, &self.name, &conflict));
            }
            kept => kept.and_then(|team| main.build(team.ok()?).ok()),
        };

        let effect = if self.running.is_some() { Effect::KeepsVersion } else { Effect::IsLeftOut };
        self.problem = Some(TeamProblem::new(&self.name, cause.iter(), effect));
        Ok(())
    }

    fn consider(
        &mut self,
        main: &Main,
        earlier: &Earlier,
        read: Result<Version, ReadError>,
    ) -> Result<(), Mistakes> {
        let is_held = matches!(earlier, Earlier::InUse { held, .. } if held.contains(&self.name));
        let on_disk = read.map_err(|error| error.mistakes).and_then(|version| main.check(version));

        let mistakes = match on_disk.and_then(|team| main.build(team)) {
            Err(mistakes) => mistakes,
            Ok(team) if !team.defects.is_empty() => {
                let mistakes = Mistakes::new(team.defects.clone());
                if self.must_run(&team, earlier) {
                    let effect = Effect::RunsInPart;
                    self.problem = Some(TeamProblem::new(&self.name, mistakes.iter(), effect));
                    self.running = Some(team);
                    return Ok(());
                }
                mistakes
            }
            Ok(team) if is_held => {
                team.version.mistake("another node lacks this file or cannot load it")
            }
            Ok(team) => {
                self.running = Some(team);
                return Ok(());
            }
        };

        match earlier {
            Earlier::None => Err(mistakes),
            _ => self.revert(main, earlier, &mistakes),
        }
    }

    /// Whether a version with defects may be one that the team has run, here or on its peers.
    fn must_run(&self, team: &CheckedTeam, earlier: &Earlier) -> bool {
        let is_first_read = matches!(earlier, Earlier::Copies(_) | Earlier::Retry { .. });
        self.known.map_or(is_first_read, |known| *known == team.version)
    }

    /// By how many values the merged file grows if the team runs its version instead of the known
    /// one. The parser limits their number.
    fn growth(&self, main: &Main) -> usize {
        let size = |team: &CheckedTeam| count_values(&team.content);
        let known = self.known.and_then(|version| main.check(version.clone()).ok());
        self.running.as_ref().map_or(0, size).saturating_sub(known.as_ref().map_or(0, size))
    }
}

/// # Errors
/// Mistakes of the main file that break a version in use. For a tool, any mistake.
pub(super) fn choose<'a>(
    main: &Main,
    flags: &TeamFlags,
    earlier: &'a Earlier,
) -> Result<Vec<Choice<'a>>, Mistakes> {
    let mut files = flags.files()?;
    let versions = match earlier {
        Earlier::None => {
            let none = files.is_empty().then(|| Mistake::of_file(FLAG, "no file matches"));
            if let Some(error) = flags.unlisted().into_iter().next().or(none) {
                return Err(error.into());
            }
            &[][..]
        }
        Earlier::Copies(versions) | Earlier::InUse { versions, .. } => versions,
        Earlier::Retry { versions, late } => return choose_late(main, versions, late, earlier),
    };

    let is_listed = flags.unlisted().is_empty();
    let mut choices = Vec::new();
    for version in versions {
        let name = &version.name;
        match earlier {
            _ if files.contains_key(name) => {}
            Earlier::InUse { held, .. }
                if !held.contains(name) && version.is_withdrawn(is_listed) => {}
            Earlier::Copies(_) if version.is_deleted(versions) => {
                let cause = version.mistake("the file has been deleted");
                let problem = Some(TeamProblem::new(name, cause.iter(), Effect::IsRemoved));
                choices.push(Choice { problem, ..Choice::new(name, versions) });
            }
            _ => {
                files.insert(name.clone(), [version.path.clone()].into());
            }
        }
    }

    for (name, paths) in files {
        let read = Version::read(&name, &paths, DEADLINE);
        let slow = read.as_ref().is_err_and(|error| error.is_transient).then_some(paths);

        let mut choice = Choice { slow, ..Choice::new(&name, versions) };
        choice.consider(main, earlier, read)?;
        choices.push(choice);
    }
    Ok(choices)
}

/// Reads no team's file, so that no edit takes effect before its reload.
fn choose_late<'a>(
    main: &Main,
    versions: &'a [Version],
    late: &LateTeams,
    earlier: &Earlier,
) -> Result<Vec<Choice<'a>>, Mistakes> {
    let mut all =
        LateTeams::from_iter(versions.iter().map(|one| (one.name.clone(), Ok(one.clone()))));
    all.extend(late.clone());

    let choose_one = |(name, read): (String, _)| {
        let mut choice = Choice::new(&name, versions);
        choice.consider(main, earlier, read).map(|()| choice)
    };
    all.into_iter().map(choose_one).collect()
}

pub(super) fn running<'a>(choices: &'a [Choice<'_>]) -> Vec<&'a CheckedTeam> {
    choices.iter().filter_map(|choice| choice.running.as_ref()).collect()
}

/// Merges the teams. Versions that are valid alone may exceed a limit in the merged file; then
/// those that have changed go back.
/// # Errors
/// The main file leaves no room for the versions in use. For a tool, any mistake.
pub(super) fn config(
    main: &Main,
    mut choices: Vec<Choice<'_>>,
    earlier: &Earlier,
) -> Result<Config, Mistakes> {
    let is_removed = |choice: &&Choice<'_>| {
        choice.problem.as_ref().is_some_and(|problem| problem.effect == Effect::IsRemoved)
    };
    let removed =
        choices.iter().filter(is_removed).filter_map(|choice| choice.known.cloned()).collect();

    let mut is_first = true;
    let mut config = loop {
        let mistakes = match merge::config(main, &running(&choices)) {
            Ok(config) => break config,
            Err(mistakes) if matches!(earlier, Earlier::None) => return Err(mistakes),
            Err(mistakes) => mistakes,
        };

        // A start goes on even if the known versions no longer fit together.
        if matches!(earlier, Earlier::Copies(_)) && !choices.iter().any(Choice::is_changed) {
            choices.iter_mut().for_each(|choice| choice.known = None);
        }

        let changed = Vec::from_iter((0..choices.len()).filter(|at| choices[*at].is_changed()));
        let growth = |at: &usize| if changed.len() > 1 { choices[*at].growth(main) } else { 0 };
        let Some(suspect) = changed.iter().copied().max_by_key(growth) else {
            return Err(mistakes);
        };

        // The cause may be another than size.
        if std::mem::take(&mut is_first) {
            let others = [running(&choices[..suspect]), running(&choices[suspect + 1..])].concat();
            match merge::config(main, &others) {
                Ok(config) if choices[suspect].known.is_none() => {
                    choices[suspect].revert(main, earlier, &mistakes)?;
                    break config;
                }
                Err(_) if revert_unfit(main, &mut choices, earlier)? => continue,
                _ => {}
            }
        }
        choices[suspect].revert(main, earlier, &mistakes)?;
    };

    config.teams.removed = removed;
    for Choice { name, problem, slow, .. } in choices {
        config.teams.problems.extend(problem);
        config.teams.slow.extend(slow.map(|paths| (name, paths)));
    }
    Ok(config)
}

/// Reverts the changed versions that do not fit the main file even alone. Returns whether any was.
fn revert_unfit(
    main: &Main,
    choices: &mut [Choice<'_>],
    earlier: &Earlier,
) -> Result<bool, Mistakes> {
    let mut has_reverted = false;
    for choice in choices.iter_mut().filter(|choice| choice.is_changed()) {
        if let Err(mistakes) = merge::config(main, &Vec::from_iter(&choice.running)) {
            choice.revert(main, earlier, &mistakes)?;
            has_reverted = true;
        }
    }
    Ok(has_reverted)
}

fn count_values(value: &Value) -> usize {
    1 + match value {
        Value::List(items) | Value::Flow(items) => items.iter().map(count_values).sum(),
        Value::Map(pairs) => pairs.iter().map(|(_, value)| 1 + count_values(value)).sum(),
        _ => 0,
    }
}

fn refusal(main: &Main, team: &str, conflict: &Mistakes) -> Mistakes {
    let text = format!(
        "this file conflicts with the running configuration of team {team}: {}",
        conflict.summary()
    );
    Mistake::of_file(main.name.as_str(), text).into()
}
