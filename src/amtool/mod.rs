//! `tocsin amtool`: the command line tool of Prometheus Alertmanager, for Tocsin's nodes and upstream's servers.
//! It reads words, asks a server or a file, prints an answer; rules and parsers are those of the node.

mod alert;
mod author;
mod check_config;
mod cli;
pub(crate) mod client;
mod cluster;
mod config;
mod console;
mod context;
pub(crate) mod doctor;
mod failure;
mod fields;
mod line;
mod local;
mod settings;
mod silence;
mod table;
mod template;
mod watch;

use std::ffi::OsString;
use std::process::ExitCode;

use clap::CommandFactory as _;

use crate::complete::{self, Shell};
use crate::man;
use cli::{Cli, Command};
use console::Console;
use context::Context;
use failure::Failure;
use line::Line;

/// Runs one command line, whose first word is the program's name, and tells how it ended.
pub(crate) fn run(words: impl IntoIterator<Item = OsString>) -> ExitCode {
    let console = Console::new();
    let words = words.into_iter().skip(1).map(|word| word.to_string_lossy().into_owned());
    let words = Vec::from_iter(words);
    let trouble = ExitCode::from(if is_routes_diff(&words) { 2 } else { 1 });

    match begin(words, &console) {
        Ok(code) => code,
        Err(Failure::Told) => trouble,
        Err(Failure::Why(why)) => {
            console.tell(&format!("amtool: error: {why}"));
            trouble
        }
    }
}

/// What may stand in the place of the last word.
pub(crate) fn completions(words: &[String]) -> String {
    complete::candidates(&Cli::command(), words, line::default_command)
}

/// Reads the words unparsed, because a mistyped flag must not look like a difference either.
fn is_routes_diff(words: &[String]) -> bool {
    let mut words = words.iter();
    ["config", "routes", "diff"].iter().all(|name| words.any(|word| word == name))
}

fn begin(words: Vec<String>, console: &Console) -> Result<ExitCode, Failure> {
    let print = |text: &str| console.print(text).map(|()| ExitCode::SUCCESS);
    if words.first().is_some_and(|word| word == "--completion-bash") {
        return print(&completions(&words[1..]));
    }

    let words = crate::cli::expand_files(words.into_iter().map(OsString::from))?;
    let mut words = Vec::from_iter(words.iter().map(|word| word.to_string_lossy().into_owned()));
    let request = take_request(&mut words);
    let line = Line::new(words);

    match request.as_deref() {
        Some("--version") => print(&cli::version()),
        Some("--completion-script-bash") => print(&complete::script(Shell::Bash, "amtool")),
        Some("--completion-script-zsh") => print(&complete::script(Shell::Zsh, "amtool")),
        Some("--completion-script-fish") => print(&complete::script(Shell::Fish, "amtool")),
        Some("--help-man") => print(&man::page("amtool", Cli::command(), &line.path)),
        None if !line.lacks_command() => start(line.parse(&settings::load(console)?)?, console),
        _ => print(&cli::help(&mut Cli::command(), &line.path)),
    }
}

/// Removes the first word that asks about the program instead of running a command.
fn take_request(words: &mut Vec<String>) -> Option<String> {
    let root = Cli::command();
    let first_command = words.iter().position(|word| root.find_subcommand(word).is_some());

    let is_request = |(at, word): (usize, &String)| match word.as_str() {
        "help" => {
            let is_value = words[..at].last().is_some_and(|flag| line::takes_value(&root, flag));
            !is_value && first_command.is_none_or(|command| at < command)
        }
        "-h" | "--help" | "--help-long" | "--help-man" | "--version" => true,
        other => {
            matches!(other.strip_prefix("--completion-script-"), Some("bash" | "zsh" | "fish"))
        }
    };
    let at = words.iter().take_while(|word| *word != "--").enumerate().position(is_request)?;
    Some(words.remove(at))
}

fn start(cli: Cli, console: &Console) -> Result<ExitCode, Failure> {
    let timeout = cli.global.timeout;
    let context = Context::new(cli.global, watches(&cli.command), console)?;
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(|error| Failure::Why(format!("no runtime: {error}")))?;
    runtime.block_on(async {
        let work = execute(cli.command, &context);
        // A loop lasts as long as its user wants; each of its rounds has the time-out.
        if context.watches {
            return work.await;
        }
        tokio::time::timeout(timeout, work).await.map_err(|_| Failure::Why(late(timeout)))?
    })
}

/// Upstream's words, and whose time is over.
fn late(timeout: std::time::Duration) -> String {
    format!("context deadline exceeded: no response within {timeout:?} (--timeout)")
}

/// Whether the command goes on until it is interrupted.
fn watches(command: &Command) -> bool {
    use cli::{AlertCommand, ClusterCommand, SilenceCommand};
    match command {
        Command::Alert { command: AlertCommand::Query(flags) } => flags.watch.watch,
        Command::Silence { command: SilenceCommand::Query(flags) } => flags.watch.watch,
        Command::Cluster { command: ClusterCommand::Show(flags) } => flags.watch,
        _ => false,
    }
}

async fn execute(command: Command, context: &Context<'_>) -> Result<ExitCode, Failure> {
    use cli::{AlertCommand, ClusterCommand, ConfigCommand, RoutesCommand, SilenceCommand};
    match command {
        Command::Alert { command } => match command {
            AlertCommand::Query(flags) => alert::query::run(&flags, context).await,
            AlertCommand::Add(flags) => alert::add::run(flags, context).await,
            AlertCommand::Ack(flags) => alert::ack::run(&flags, context).await,
            AlertCommand::Acks(flags) => alert::acks::run(&flags, context).await,
            AlertCommand::Unack(flags) => alert::unack::run(&flags, context).await,
            AlertCommand::Explain(flags) => alert::explain::run(&flags, context).await,
            AlertCommand::Preview(flags) => alert::preview::run(&flags, context).await,
            AlertCommand::History(flags) => alert::outages::run(&flags, context).await,
            AlertCommand::Report(flags) => alert::report::run(&flags, context).await,
        },
        Command::Silence { command } => match command {
            SilenceCommand::Add(flags) => silence::add::run(flags, context).await,
            SilenceCommand::Expire(flags) => silence::expire::run(&flags, context).await,
            SilenceCommand::Import(flags) => silence::import::run(&flags, context).await,
            SilenceCommand::Query(flags) => silence::query::run(&flags, context).await,
            SilenceCommand::Update(flags) => silence::update::run(&flags, context).await,
        },
        Command::CheckConfig(flags) => check_config::run(&flags, context),
        Command::Cluster { command } => match command {
            ClusterCommand::Show(flags) => cluster::run(&flags, context).await,
            ClusterCommand::Credentials => cluster::credentials::run(context).await,
            ClusterCommand::Forget { name } => cluster::forget::run(&name, context).await,
        },
        Command::Config { command } => match command {
            ConfigCommand::Show => config::show::run(context).await,
            ConfigCommand::Reload => config::reload::run(context).await,
            ConfigCommand::Check(flags) => check_config::run(&flags, context),
            ConfigCommand::Expand { file } => config::expand(&file, context),
            ConfigCommand::Routes { file, command } => match command {
                RoutesCommand::Show => config::routes::show(file.as_deref(), context).await,
                RoutesCommand::Diff(flags) => {
                    return config::diff::run(file.as_deref(), &flags, context).await;
                }
                RoutesCommand::ExportAlerts => config::diff::export_alerts(context).await,
                RoutesCommand::Test(flags) => {
                    config::routes::test(file.as_deref(), &flags, context).await
                }
            },
        },
        Command::Template { command: cli::TemplateCommand::Render(flags) } => {
            template::run(&flags, context)
        }
        Command::Version => context.console.print(&cli::version()),
    }?;

    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_value_of_a_flag_asks_for_no_help() {
        for (line, request) in [
            ("--config.team-label help check-config", None),
            ("-v help check-config", Some("help")),
        ] {
            let mut words = Vec::from_iter(line.split(' ').map(str::to_owned));
            assert_eq!(take_request(&mut words).as_deref(), request, "{line}");
        }
    }
}
