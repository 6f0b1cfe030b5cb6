//! `tocsin setup`: the decisions of `tocsin-setup`. Results go to standard output for the script,
//! and messages to standard error. Only the script changes the host.

mod check;
mod firewall;
mod flags_file;
mod inspect;
mod merge;
mod service;
mod test_alert;
mod verify;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use service::Service;

type Result<T> = std::result::Result<T, String>;

const POLL_EVERY: Duration = Duration::from_millis(500);

/// The commands of `tocsin setup`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Print a service's flags and the names of its file's variables, one on each line
    Describe(Service),
    /// Print a service's flags, variables and web settings as JSON, secrets included
    Inspect(inspect::Inspection),
    /// Print lb.yml with its backends replaced by the JSON on standard input
    Backends {
        /// The balancer's configuration
        file: std::path::PathBuf,
    },
    /// Print the node's flags file with these options, and with the flags on standard input
    Merge(merge::Wanted),
    /// Run --config.check with a service's flags and variables
    Check(check::Check),
    /// Print the sources for which a port needs a firewall rule: addresses, networks or `any`
    Firewall(firewall::Query),
    /// Verify a running service
    Verify(verify::Running),
}

pub(crate) fn run(command: &Command) -> ExitCode {
    let result = match command {
        Command::Describe(service) => service.describe().and_then(print),
        Command::Inspect(service) => service.json().and_then(print),
        Command::Backends { file } => inspect::with_backends(file).and_then(print),
        Command::Merge(wanted) => wanted.file().and_then(print),
        Command::Check(check) => check.run(),
        Command::Firewall(query) => query.answer().and_then(print),
        Command::Verify(service) => service.verify(),
    };

    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => crate::fail(&format!("tocsin setup: error: {error}\n")),
    }
}

fn print(result: impl AsRef<[u8]>) -> Result<()> {
    let mut stdout = std::io::stdout();
    let written = stdout.write_all(result.as_ref()).and_then(|()| stdout.flush());
    written.map_err(|error| format!("cannot write the result: {error}"))
}

/// Indented like the messages of the script's steps.
fn note(text: &str) {
    let _closed_pipe = print(format!("      {text}\n"));
}

fn warn(text: &str) {
    crate::say(&format!("      warning: {text}\n"));
}

fn own_program() -> Result<std::path::PathBuf> {
    std::env::current_exe()
        .map_err(|error| format!("cannot find the path of the tocsin binary: {error}"))
}

#[expect(clippy::disallowed_methods, reason = "polls other processes, and has no event loop")]
fn wait_until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let start = Instant::now();
    while !condition() {
        if start.elapsed() >= timeout {
            return false;
        }
        std::thread::sleep(POLL_EVERY);
    }
    true
}

/// Runs another program in the C locale.
fn output(program: &str, words: &[&str]) -> Result<String> {
    let failure = |why: &str| format!("`{program} {}` failed: {}", words.join(" "), why.trim());
    let output = std::process::Command::new(program)
        .args(words)
        .env("LC_ALL", "C")
        .env_remove("LANGUAGE")
        .output();
    let output = output.map_err(|error| failure(&error.to_string()))?;

    if !output.status.success() {
        return Err(failure(&String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
