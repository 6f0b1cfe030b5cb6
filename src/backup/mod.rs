//! `tocsin backup` and `tocsin restore`. Both work on local files and never contact a node.

mod archive;
mod create;
mod flags;
mod install;
mod plan;
mod restore;
mod site;

use std::fmt::Display;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use tocsin_service::terminal::printable;

use site::SiteFlags;

/// The flags of `tocsin backup`.
#[derive(Debug, clap::Args)]
pub(crate) struct BackupFlags {
    /// The archive to write, a .tar.gz; - for standard output. An earlier backup is replaced
    file: PathBuf,
    #[command(flatten)]
    site: SiteFlags,
}

/// The flags of `tocsin restore`.
#[derive(Debug, clap::Args)]
pub(crate) struct RestoreFlags {
    /// The archive to read; - for standard input
    file: PathBuf,
    /// Only verify the archive and list its contents
    #[arg(long)]
    check: bool,
    /// Replace existing data and files without asking; copies are kept in the storage directory
    #[arg(long)]
    force: bool,
    /// Leave configuration and templates as they are
    #[arg(long)]
    data_only: bool,
    #[command(flatten)]
    site: SiteFlags,
}

/// Errors are sentences for the operator.
type Result<T> = std::result::Result<T, String>;

pub(crate) fn backup(flags: &BackupFlags) -> ExitCode {
    finish("backup", create::run(flags), is_pipe(&flags.file))
}

pub(crate) fn restore(flags: &RestoreFlags) -> ExitCode {
    finish("restore", restore::run(flags), false)
}

fn finish(command: &str, report: Result<String>, is_stdout_taken: bool) -> ExitCode {
    match report {
        Ok(report) if is_stdout_taken => crate::say(&printable(&report)),
        Ok(report) => drop(std::io::stdout().write_all(printable(&report).as_bytes())),
        Err(why) => return crate::fail(&printable(&format!("tocsin {command}: error: {why}\n"))),
    }
    ExitCode::SUCCESS
}

fn is_pipe(file: &Path) -> bool {
    file == Path::new("-")
}

/// Adds the path, and a hint where there is one, to an error.
fn at(path: &Path) -> impl Fn(std::io::Error) -> String {
    move |error| {
        let hint = match error.kind() {
            std::io::ErrorKind::PermissionDenied => "; try with sudo",
            _ => "",
        };
        format!("{}: {error}{hint}", path.display())
    }
}

/// A heading with indented lines; nothing if there are none.
fn section(heading: &str, lines: impl IntoIterator<Item = impl Display>) -> String {
    let lines: String = lines.into_iter().map(|line| format!("  {line}\n")).collect();
    if lines.is_empty() { lines } else { format!("{heading}:\n{lines}") }
}
