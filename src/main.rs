//! The `tocsin` binary: reads the command line, starts logs, runs one mode, turns its end into an exit code.

mod amtool;
mod backup;
mod cli;
mod complete;
mod demo;
mod logging;
mod man;
mod migrate;
mod node;
mod secret;
mod service;
mod setup;
mod site;
mod unit;

use std::ffi::OsString;
use std::io::Write as _;
use std::process::ExitCode;

use tocsin_service::log::Priority;
use tocsin_service::memory::Allocator;

use cli::{Mode, Refusal};

#[global_allocator]
static ALLOCATOR: Allocator = Allocator;

fn main() -> ExitCode {
    tocsin_service::revision::set(env!("TOCSIN_REVISION"));

    let words: Vec<OsString> = std::env::args_os().collect();
    if let Some(words) = cli::amtool_words(&words) {
        return amtool::run(words.to_vec());
    }
    match cli::parse(words) {
        Ok(Mode::Node(flags)) => node::run(&flags),
        Ok(Mode::Lb(flags)) => lb(*flags),
        Ok(Mode::Amtool { words }) => amtool::run(words),
        Ok(Mode::Doctor(flags)) => amtool::doctor::run(&flags),
        Ok(Mode::Demo(flags)) => demo::run(flags),
        Ok(Mode::Backup(flags)) => backup::backup(&flags),
        Ok(Mode::Restore(flags)) => backup::restore(&flags),
        Ok(Mode::Migrate(flags)) => migrate::run(&flags),
        Ok(Mode::Secret(cli::SecretCommand::New)) => secret::new(),
        Ok(Mode::Secret(cli::SecretCommand::Hash)) => secret::hash(),
        Ok(Mode::Secret(cli::SecretCommand::HashToken)) => secret::hash_token(),
        Ok(Mode::Site(flags)) => site::run(&flags),
        Ok(Mode::Setup(command)) => setup::run(&command),
        Err(Refusal::Text(text)) => {
            let _closed_pipe = std::io::stdout().write_all(text.as_bytes());
            ExitCode::SUCCESS
        }
        Err(Refusal::Wrong(text)) => fail(&text),
    }
}

fn lb(flags: tocsin_lb::Flags) -> ExitCode {
    let _flush = if flags.serves() {
        Some(logging::start_queued(logging::Format::default(), logging::Threshold::default()))
    } else {
        logging::start(logging::Format::default(), logging::Threshold::default());
        None
    };

    match tocsin_lb::run(flags) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _code = fail(&format!("tocsin lb: error: {}\n", causes(&error)));
            ExitCode::from(error.exit_code())
        }
    }
}

/// Says something where a log may not be set up yet.
fn say(text: &str) {
    logging::write(text, Priority::Fatal);
}

/// Says why there is no run.
fn fail(text: &str) -> ExitCode {
    say(&format!("{}{text}", logging::error_prefix()));
    ExitCode::FAILURE
}

/// An error with its causes after colons.
fn causes(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}
