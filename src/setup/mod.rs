//! `tocsin setup`: the decisions of `tocsin-setup`. Results go to standard output for the script,
//! and messages to standard error. Only the script changes the host.

mod check;
mod firewall;
mod inspect;
mod merge;
mod test_alert;
mod verify;

use std::io::Write as _;
use std::process::ExitCode;
use std::time::Duration;

use crate::service::Service;
use crate::service::flags_file::FlagsFile;
use crate::site;
pub(crate) use merge::IDENTITY;

type Result<T> = std::result::Result<T, String>;

const POLL_EVERY: Duration = Duration::from_millis(500);
/// Names the file in which the script collects the warnings for its last lines.
const WARNINGS_VARIABLE: &str = "TOCSIN_SETUP_WARNINGS";

/// The commands of `tocsin setup`.
#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    /// Print a service's flags, its file's variables and ignored lines, one on each line
    Describe(Service),
    /// Print a service's flags, variables and web settings as JSON, secrets included
    Inspect(inspect::Inspection),
    /// Print the ports on which a service listens for other hosts, one on each line
    Ports(inspect::Inspection),
    /// Print lb.yml with its backends replaced by the JSON on standard input
    Backends {
        /// The balancer's configuration
        file: std::path::PathBuf,
    },
    /// Print the node's flags file with these options, and with the flags on standard input
    Merge(merge::Wanted),
    /// Print an access file with the tokens of a site's hosts
    Tokens {
        /// The access file
        access: std::path::PathBuf,
        /// The file `tokens` of a host's folder
        tokens: std::path::PathBuf,
    },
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
        Command::Ports(service) => service.ports().and_then(print),
        Command::Backends { file } => inspect::with_backends(file).and_then(print),
        Command::Merge(wanted) => wanted.file().and_then(print),
        Command::Tokens { access, tokens } => {
            site::access::file_with_host_tokens(access, tokens).and_then(print)
        }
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

/// A warning for the run's last lines, with a code for scripts. It is printed at once if no script
/// collects the warnings.
fn warn_at_end(code: &str, text: &str) {
    let append = |path| std::fs::File::options().append(true).open(path).ok();
    let file = std::env::var_os(WARNINGS_VARIABLE).and_then(append);

    if file.is_none_or(|mut file| writeln!(file, "{code} {text}").is_err()) {
        warn(text);
    }
}

fn warn_of_ignored_lines(file: &FlagsFile) {
    for location in file.ignored() {
        let text = format!(
            "{location}: systemd ignores this line; to set a variable, write NAME=VALUE without \
             `export`"
        );
        warn_at_end("flags_line_ignored", &text);
    }

    for location in file.commented() {
        let text = format!(
            "{location}: systemd adds the comment to the value; give the comment its own line"
        );
        warn_at_end("flags_comment_in_value", &text);
    }
}

fn own_program() -> Result<std::path::PathBuf> {
    std::env::current_exe()
        .map_err(|error| format!("cannot find the path of the tocsin binary: {error}"))
}

async fn wait_until(timeout: Duration, mut condition: impl AsyncFnMut() -> bool) -> bool {
    let start = tokio::time::Instant::now();
    while !condition().await {
        if start.elapsed() >= timeout {
            return false;
        }
        tokio::time::sleep(POLL_EVERY).await;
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
