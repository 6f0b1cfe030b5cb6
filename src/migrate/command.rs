//! Finds Alertmanager's command line in a unit, also behind a simple shell wrapper.

use std::collections::BTreeMap;
use std::path::Path;

use tocsin_service::optional;

use crate::unit;

/// Wrappers that call further wrappers.
const DEPTH_MAX: usize = 3;
const SCRIPT_MAX_BYTES: u64 = 64 << 10;
const SHELLS: [&str; 4] = ["sh", "bash", "dash", "ash"];
/// A script with one of these words may do anything.
const CONTROL_WORDS: [&str; 9] =
    ["if", "for", "while", "until", "case", "eval", "source", ".", "function"];

/// How Alertmanager is started.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CommandLine {
    pub(super) program: String,
    pub(super) arguments: Vec<String>,
    /// The working directory, as a path on the host.
    pub(super) directory: String,
    pub(super) variables: BTreeMap<String, String>,
}

impl CommandLine {
    /// # Errors
    /// What keeps the command from being understood.
    pub(super) fn of_unit(text: &str, root: &Path) -> Result<Self, String> {
        let variables = unit::environment(text, root)?;
        let line = unit::directives(text, "ExecStart").pop().unwrap_or_default();

        let words = unit::command(line.trim_start_matches(['-', '+', '!']), &variables);
        let mut shell = Shell { root, variables, directory: working_directory(text) };
        shell.follow(&words, DEPTH_MAX)
    }
}

pub(super) fn working_directory(unit: &str) -> String {
    let directory = unit::directives(unit, "WorkingDirectory").pop();
    directory.map_or_else(|| "/".to_owned(), |path| path.trim_start_matches('-').to_owned())
}

struct Shell<'a> {
    root: &'a Path,
    variables: BTreeMap<String, String>,
    directory: String,
}

impl Shell<'_> {
    fn follow(&mut self, words: &[String], depth: usize) -> Result<CommandLine, String> {
        let is_prefix = |word: &&String| {
            matches!(base_name(word), "exec" | "env" | "nohup") || assignment(word).is_some()
        };
        let (prefixes, words) = words.split_at(words.iter().take_while(is_prefix).count());
        self.assign(prefixes);
        let [program, arguments @ ..] = words else {
            return Err("the unit has no start command".to_owned());
        };

        let is_shell = SHELLS.contains(&base_name(program));
        let (script, passed) = match arguments {
            [option, text, ..] if is_shell && option.starts_with('-') && option.ends_with('c') => {
                (Some(text.clone()), &[][..])
            }
            [file, passed @ ..] if is_shell => (self.script(file)?, passed),
            passed => (self.script(program)?, passed),
        };

        match script {
            Some(script) if depth > 0 => self.run(&script, passed, depth - 1),
            None if is_alertmanager(program) => Ok(CommandLine {
                program: base_name(program).to_owned(),
                arguments: arguments.to_vec(),
                directory: self.directory.clone(),
                variables: self.variables.clone(),
            }),
            _ => {
                Err(format!("the unit runs {} rather than Alertmanager itself", base_name(program)))
            }
        }
    }

    fn assign(&mut self, words: &[String]) {
        let pairs = words.iter().filter_map(|word| assignment(word));

        self.variables.extend(pairs.map(|(name, value)| (name.into(), value.into())));
    }

    fn script(&self, name: &str) -> Result<Option<String>, String> {
        let path = self.root.join(resolve(&self.directory, name).trim_start_matches('/'));
        let file = optional::present(&path, path.metadata())?;
        if !file.is_some_and(|file| file.is_file() && file.len() <= SCRIPT_MAX_BYTES) {
            return Ok(None);
        }

        let text = optional::read_lossy(&path)?;
        Ok(text.filter(|text| text.starts_with("#!") || name.ends_with(".sh")))
    }

    /// Follows assignments and `cd` up to the command that starts Alertmanager.
    fn run(
        &mut self,
        script: &str,
        passed: &[String],
        depth: usize,
    ) -> Result<CommandLine, String> {
        let script = script.replace("\\\n", " ");
        let lines = script.lines().filter(|line| !line.trim_start().starts_with('#'));

        for command in lines.flat_map(commands) {
            let mut words = self.words(command, passed)?;
            words.retain(|word| word != "export");

            match &words[..] {
                [first, ..] if CONTROL_WORDS.contains(&first.as_str()) => {
                    return Err(format!("the unit's wrapper script uses `{first}`"));
                }
                [first, path] if first == "cd" => self.directory = resolve(&self.directory, path),
                words if words.iter().all(|word| assignment(word).is_some()) => self.assign(words),
                words => match self.follow(words, depth) {
                    Ok(found) => return Ok(found),
                    Err(why) if words[0] == "exec" => return Err(why),
                    Err(_) => {}
                },
            }
        }
        Err("the unit's wrapper script does not start Alertmanager directly".to_owned())
    }

    /// The words of a command before any redirection, with the values of their variables.
    fn words(&self, command: &str, passed: &[String]) -> Result<Vec<String>, String> {
        let is_redirection =
            |word: &str| word.trim_start_matches(['1', '2', '&']).starts_with(['>', '<', '|']);

        let mut words = Vec::new();
        for word in unit::words(command).iter().take_while(|word| !is_redirection(word)) {
            if matches!(word.as_str(), "$@" | "$*") {
                words.extend_from_slice(passed);
            } else if word.starts_with('$') {
                words.extend(unit::words(&self.expand(word)?));
            } else {
                words.push(self.expand(word)?);
            }
        }
        Ok(words)
    }

    fn expand(&self, word: &str) -> Result<String, String> {
        let unknown = || "the unit's wrapper script computes a value at run time".to_owned();
        if word.contains('`') {
            return Err(unknown());
        }

        let mut parts = word.split('$');
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (name, rest) = match part.strip_prefix('{') {
                Some(braced) => braced.split_once('}').ok_or_else(unknown)?,
                None => part.split_at(part.find(|c| !is_name_letter(c)).unwrap_or(part.len())),
            };
            text += self.variables.get(name).ok_or_else(unknown)?;
            text += rest;
        }
        Ok(text)
    }
}

/// Splits a line at `;` and `&&` outside of quotes.
fn commands(line: &str) -> Vec<&str> {
    let mut found = Vec::new();
    let mut start = 0;
    let mut quote = None;

    for (at, letter) in line.char_indices() {
        match (quote, letter) {
            (None, '"' | '\'') => quote = Some(letter),
            (Some(open), _) if letter == open => quote = None,
            (None, ';' | '&') if !line[..at].ends_with('>') => {
                found.push(&line[start..at]);
                start = at + 1;
            }
            _ => {}
        }
    }
    found.push(&line[start..]);
    found
}

/// A path on the host, given the directory in which a relative one starts.
pub(super) fn resolve(directory: &str, path: &str) -> String {
    Path::new(directory)
        .join(path)
        .components()
        .collect::<std::path::PathBuf>()
        .display()
        .to_string()
}

fn assignment(word: &str) -> Option<(&str, &str)> {
    word.split_once('=').filter(|(name, _)| !name.is_empty() && name.chars().all(is_name_letter))
}

fn is_name_letter(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

fn base_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

fn is_alertmanager(program: &str) -> bool {
    base_name(program).contains("alertmanager") && !program.ends_with(".sh")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `script` is the content of `/opt/start`. Expects the directory and the arguments.
    #[track_caller]
    fn check(unit: &str, script: &str, expected: Result<&str, &str>) {
        let root = tempfile::tempdir().unwrap();
        std::fs::create_dir(root.path().join("opt")).unwrap();
        std::fs::write(root.path().join("opt/start"), format!("#!/bin/sh\n{script}")).unwrap();

        let found = CommandLine::of_unit(unit, root.path());
        let found = found.map(|line| format!("{}: {}", line.directory, line.arguments.join(",")));
        assert_eq!(found.as_deref().map_err(String::as_str), expected);
    }

    #[test]
    fn a_plain_command_runs_in_the_units_directory() {
        check("ExecStart=-/bin/alertmanager --a", "", Ok("/: --a"));
        check("WorkingDirectory=-/am\nExecStart=env A=1 alertmanager", "", Ok("/am: "));
    }

    #[test]
    fn simple_wrappers_are_followed() {
        let inline = "Environment=\"F=--a --b\"\n\
                      ExecStart=/bin/sh -c 'cd /am && exec ./alertmanager $F --c >> log 2>&1'";
        check(inline, "", Ok("/am: --a,--b,--c"));

        let script = "set -e\n# A comment.\nexport DIR=/am\nmkdir -p $DIR; cd \"${DIR}\"\n\
                      exec /bin/alertmanager \\\n --a=$DIR/a --b='x;y' \"$@\"\n";
        for unit in ["ExecStart=/opt/start --c", "ExecStart=/bin/bash /opt/start --c"] {
            check(unit, script, Ok("/am: --a=/am/a,--b=x;y,--c"));
        }
    }

    #[test]
    fn anything_else_is_not_guessed() {
        let start = "ExecStart=/opt/start";

        check(
            "ExecStart=/bin/docker run prom/alertmanager --a",
            "",
            Err("the unit runs docker rather than Alertmanager itself"),
        );
        check(
            start,
            "alertmanager --a=$(hostname)",
            Err("the unit's wrapper script computes a value at run time"),
        );
        check(
            start,
            "alertmanager --a=$UNSET",
            Err("the unit's wrapper script computes a value at run time"),
        );
        check(start, ". /etc/am.env\nalertmanager", Err("the unit's wrapper script uses `.`"));
        check(start, "exec /opt/start", Err("the unit runs start rather than Alertmanager itself"));
        check(
            start,
            "su am -c alertmanager",
            Err("the unit's wrapper script does not start Alertmanager directly"),
        );
    }
}
