//! Adapts upstream's habits to clap: default commands, `--no-` forms and defaults from files.

use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command, CommandFactory as _, FromArgMatches as _};
use tocsin_go::quote::quoted;

use super::cli::Cli;
use super::settings::Setting;

/// A command line whose command is known.
pub(super) struct Line {
    /// The names of the commands, without a default command.
    pub(super) path: Vec<String>,
    /// Flags and arguments.
    words: Vec<String>,
    parser: Command,
}

/// The command that is meant when none is named.
pub(super) fn default_command(path: &[&str]) -> Option<&'static str> {
    match path {
        ["alert"] | ["silence"] => Some("query"),
        ["cluster"] | ["config"] | ["config", "routes"] => Some("show"),
        _ => None,
    }
}

impl Line {
    /// Takes the commands out of the words, which lack the program's name.
    pub(super) fn new(all: Vec<String>) -> Self {
        let mut parser = parser();
        parser.build();
        let mut line = Self { path: Vec::new(), words: Vec::new(), parser };

        for word in all {
            let word = line.without_truth(word);
            if line.command().find_subcommand(&word).is_some() && line.expects_command(&word) {
                line.path.push(word);
            } else {
                line.words.push(word);
            }
        }
        line
    }

    /// Whether the line names no command, and has nothing wrong either.
    pub(super) fn lacks_command(&self) -> bool {
        let parser = parser().subcommand_required(false).arg_required_else_help(false);
        self.path.is_empty() && parser.try_get_matches_from(&self.words).is_ok()
    }

    /// Parses the line. Of the `settings` for one flag, the first applies, unless the line has it.
    /// # Errors
    /// The text for the terminal.
    pub(super) fn parse(mut self, settings: &[Setting]) -> Result<Cli, String> {
        let path = Vec::from_iter(self.path.iter().map(String::as_str));
        self.path.extend(default_command(&path).map(str::to_owned));

        let words = [self.path.clone(), self.defaults(settings)?, self.words].concat();
        let matches = self.parser.try_get_matches_from(words);
        let cli = matches.and_then(|mut matches| Cli::from_arg_matches_mut(&mut matches));
        cli.map_err(mistake)
    }

    fn defaults(&self, settings: &[Setting]) -> Result<Vec<String>, String> {
        let matches = self.try_with(&self.words).pop().unwrap_or_default();
        let is_given = |long: &str| {
            let id = matches.ids().find(|id| self.flag(long).map(Arg::get_id) == Some(id));
            id.and_then(|id| matches.value_source(id.as_str())) == Some(ValueSource::CommandLine)
        };

        let mut defaults = Vec::new();
        for (at, Setting { name, value }) in settings.iter().enumerate() {
            let Some(flag) = self.flag(name).filter(|_| !name.starts_with("no-")) else { continue };
            let is_repeated = settings[..at].iter().any(|earlier| earlier.name == *name);
            if is_repeated || is_given(name) || is_given(&opposite(name)) {
                continue;
            }

            defaults.push(match is_switch(flag) {
                true => switch(name, truth(name, value)?),
                false => format!("--{name}={value}"),
            });
        }
        Ok(defaults)
    }

    /// Whether `name` is not the value of a flag, nor an argument of a default command.
    fn expects_command(&self, name: &str) -> bool {
        let before = self.words.iter().filter(|word| *word != "--").cloned();
        self.try_with(&Vec::from_iter(before.chain([name.to_owned()]))).len() > self.path.len()
    }

    /// What clap reads for each command below the root, up to the first error.
    fn try_with(&self, words: &[String]) -> Vec<ArgMatches> {
        let parser = parser().ignore_errors(true);
        let root = parser.try_get_matches_from(self.path.iter().chain(words)).unwrap_or_default();

        let below = |matches: &ArgMatches| Some(matches.subcommand()?.1.clone());
        std::iter::successors(below(&root), below).collect()
    }

    /// Turns `--active=true` into `--active`, and `--active=false` into `--no-active`.
    fn without_truth(&self, word: String) -> String {
        let flag = word.strip_prefix("--").and_then(|flag| flag.split_once('='));
        match flag.filter(|_| !self.words.iter().any(|word| word == "--")) {
            Some((name, value @ ("true" | "false"))) if has_switch(&self.parser, name) => {
                switch(name, value == "true")
            }
            _ => word,
        }
    }

    fn command(&self) -> &Command {
        self.path
            .iter()
            .fold(&self.parser, |above, name| above.find_subcommand(name).unwrap_or(above))
    }

    fn flag(&self, long: &str) -> Option<&Arg> {
        self.command().get_arguments().find(|flag| flag.get_long() == Some(long))
    }
}

fn mistake(mut error: clap::Error) -> String {
    // The usage would show the flags that were given as required.
    error.remove(ContextKind::Usage);
    let text = error.to_string();

    match error.kind() {
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
            format!("a subcommand is required\n\n{}", text.trim_end())
        }
        _ => text.trim_start_matches("error: ").trim_end().to_owned(),
    }
}

fn parser() -> Command {
    with_opposites(Cli::command()).bin_name("amtool").no_binary_name(true)
}

/// Gives each switch a hidden opposite, which only keeps a file from setting the switch.
fn with_opposites(command: Command) -> Command {
    let opposites = command.get_arguments().filter(|flag| is_switch(flag)).map(|flag| {
        let name = opposite(flag.get_long().unwrap_or_default());
        let hidden = Arg::new(name.clone()).long(name).action(ArgAction::SetTrue).hide(true);
        hidden.global(flag.is_global_set()).conflicts_with(flag.get_id())
    });

    let opposites = Vec::from_iter(opposites);
    command.args(opposites).mut_subcommands(with_opposites)
}

/// Whether `word` is a flag of the command, whose value is the next word.
pub(super) fn takes_value(command: &Command, word: &str) -> bool {
    command.get_arguments().filter(|flag| !is_switch(flag)).any(|flag| {
        flag.get_long().is_some_and(|long| word == format!("--{long}"))
            || flag.get_short().is_some_and(|short| word == format!("-{short}"))
    })
}

fn is_switch(flag: &Arg) -> bool {
    matches!(flag.get_action(), ArgAction::SetTrue)
}

fn has_switch(command: &Command, long: &str) -> bool {
    command.get_arguments().any(|flag| is_switch(flag) && flag.get_long() == Some(long))
        || command.get_subcommands().any(|below| has_switch(below, long))
}

fn opposite(long: &str) -> String {
    long.strip_prefix("no-").map_or_else(|| format!("no-{long}"), str::to_owned)
}

fn switch(long: &str, is_on: bool) -> String {
    format!("--{}", if is_on { long.to_owned() } else { opposite(long) })
}

/// As Go or YAML writes truth values.
fn truth(name: &str, value: &str) -> Result<bool, String> {
    match value.to_ascii_lowercase().as_str() {
        "true" | "t" | "1" | "yes" | "y" | "on" => Ok(true),
        "false" | "f" | "0" | "no" | "n" | "off" => Ok(false),
        _ => {
            let value = quoted(value);
            Err(format!("strconv.ParseBool: parsing {value}: invalid syntax (flag '{name}')"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str, settings: &[(&str, &str)]) -> Result<String, String> {
        let setting = |(name, value): &(&str, &str)| Setting {
            name: (*name).to_owned(),
            value: (*value).to_owned(),
        };
        let line = Line::new(line.split_whitespace().map(str::to_owned).collect());
        line.parse(&Vec::from_iter(settings.iter().map(setting))).map(|cli| format!("{cli:?}"))
    }

    /// `expected` is read by clap alone.
    #[track_caller]
    fn check_with(line: &str, settings: &[(&str, &str)], expected: &str) {
        let words = std::iter::once("amtool").chain(expected.split(' '));
        let expected = <Cli as clap::Parser>::try_parse_from(words).unwrap();
        assert_eq!(parse(line, settings), Ok(format!("{expected:?}")));
    }

    #[track_caller]
    fn check(line: &str, expected: &str) {
        check_with(line, &[], expected);
    }

    #[test]
    fn default_commands_are_entered() {
        check("alert", "alert query");
        check("alert foo a=b", "alert query foo a=b");
        check("alert query query", "alert query query");
        check("alert -s add", "alert query --silenced add");
        check("alert foo add", "alert query foo add");
        check("silence --expired -q", "silence query --expired --quiet");
        check("config", "config show");
        check(
            "config routes --config.file=Cargo.toml",
            "config routes show --config.file=Cargo.toml",
        );
        check("config routes test a=b --tree", "config routes test --tree a=b");
    }

    #[test]
    fn flags_stand_anywhere_in_any_form() {
        check(
            "-o json alert -asr x y",
            "alert query --output=json --active --silenced --receiver=x y",
        );
        check("alert -o json add a", "alert add --output=json a");
        check("--config.team-label alert silence", "silence query --config.team-label=alert");
        check("silence add a=b -d 2h -c hi", "silence add --duration=2h --comment=hi a=b");
        check("silence query -qo json", "silence query --quiet --output=json");
        check("alert -- -x --active=true", "alert query -- -x --active=true");
        check("silence -- expire x", "silence expire x");
        check("--no-version-check alert", "alert query --no-version-check");
        check("--version-check alert --no-verbose", "alert query");
        check("alert --active=true --no-silenced=false --inhibited=false", "alert query -as");
        check("silence add --comment=true a", "silence add -c true a");
        check("silence add --no-require-comment a", "silence add --no-require-comment a");
        check("silence add --require-comment a", "silence add a");
    }

    #[test]
    fn the_line_wins_over_settings_and_the_first_setting_over_later_ones() {
        let settings = [
            ("output", "json"),
            ("output", "extended"),
            ("quiet", "yes"),
            ("require-comment", "false"),
            ("annotation", "a=b"),
            ("unknown", "x"),
        ];

        check_with("silence", &settings, "silence query -q -o json");
        check_with("-o simple silence --no-quiet", &settings, "silence query");
        check_with(
            "silence add --annotation c=d",
            &settings,
            "silence add -o json --no-require-comment --annotation c=d",
        );
    }

    #[test]
    fn truth_in_files_is_that_of_go_and_yaml() {
        let required = |value: &str| truth("require-comment", value);
        for (yes, no) in
            [("true", "false"), ("True", "F"), ("Yes", "No"), ("y", "N"), ("ON", "off")]
        {
            assert_eq!((required(yes), required(no)), (Ok(true), Ok(false)));
        }
        for neither in ["nope", "true ", ""] {
            let why = required(neither).unwrap_err();
            let start = format!("strconv.ParseBool: parsing {neither:?}: invalid syntax");
            assert!(why.starts_with(&start), "{why}");
        }
    }

    #[test]
    fn errors_name_the_wrong_word() {
        for (line, expected) in [
            ("template", "\n  render "),
            ("nosuch", "'nosuch'"),
            ("silences", "'silence'"),
            ("silence add --coment x", "'--comment'"),
            ("cluster show x", "'x'"),
            ("alert --x", "'--x'"),
            ("-x", "'-x'"),
            ("-s alert", "'-s'"),
            ("alert -o", "'--output <FORMAT>'"),
            ("silence add -d -1h", "'-1'"),
            ("-o json alert -o json", "'--output <FORMAT>' cannot be used multiple times"),
            ("alert -aa", "'--active' cannot be used multiple times"),
            ("alert -a --no-active", "'--no-active'"),
            ("alert --active=maybe", "'maybe'"),
        ] {
            let error = parse(line, &[]).unwrap_err();
            assert!(error.contains(expected), "{line}: {error}");
        }
    }
}
