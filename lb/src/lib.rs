//! The balancer: accepts clients, checks servers, distributes requests over those that are up, and reports statistics.
//! It knows alert nodes only by their answers over HTTP.
//!
//! Each folder uses only those in lower rows of this table:
//!
//! | Folder | Holds |
//! |---|---|
//! | `process` | start, run loop, reload, handover, stop |
//! | `operate` | admin socket, stats page, metrics |
//! | `checks`, `proxy` | health checks and the watchdog; requests of clients |
//! | `findings` | what is wrong with the balancer and its nodes; the health report |
//! | `state` | what all threads share, and what operators change in it |
//! | `sockets`, `log` | listening sockets; the access log |
//! | `backend` | servers: who is up, whose turn it is, idle connections, counts |
//! | `http`, `convert`, `setup` | connections, headers, TLS; `haproxy.cfg` into `lb.yml`; edits of `lb.yml` |
//! | `config` | `lb.yml` and the flags |
//! | `error`, `text` | for all |

mod backend;
mod checks;
pub mod config;
pub mod convert;
mod error;
mod findings;
#[doc(hidden)]
pub mod fuzz;
mod http;
mod log;
mod operate;
mod process;
mod proxy;
mod setup;
mod sockets;
mod state;
mod text;

use std::path::Path;

use tokio_util::sync::CancellationToken;

use process::run::MainThread;
use process::start::{load, raise_descriptors, read, threads};
use process::{daemon, run, running};
use sockets::inherit::Inherited;

pub use config::{Action, Config, Flags};
pub use error::{LbError, TlsError, WrongUsage};
pub use setup::edit_config;
pub use sockets::listen::Listeners;

/// Binds, serves until SIGTERM or SIGINT, drains and returns.
/// # Errors
/// [`LbError`], each with one clear line: configuration, busy port, unusable path.
pub fn run(flags: Flags) -> Result<(), LbError> {
    match flags.action.clone() {
        Some(Action::Convert { file }) => return convert_file(&file),
        Some(Action::Token { config_file, admin_socket }) => {
            let config_file = config_file.or(flags.config_file);
            let admin_socket = admin_socket.or(flags.admin_socket);
            let config = read(&Flags { config_file, admin_socket, ..Flags::default() })?;
            return print(&mut std::io::stdout(), &format!("{}\n", running::token(&config)?));
        }
        Some(Action::State) => {
            return print(&mut std::io::stdout(), &running::server_state(&read(&flags)?)?);
        }
        Some(Action::Setup(wanted)) => {
            let (text, changes) = setup::run(&wanted)?;
            print(&mut std::io::stderr(), &changes)?;
            return print(&mut std::io::stdout(), &text);
        }
        None => {}
    }
    // Before anything else opens a descriptor.
    let inherited = Inherited::from_environment().map_err(LbError::Start)?;
    let report_failure = inherited.failure_reporter();
    run_with(flags, inherited).inspect_err(|error| report_failure(&error::report(error)))
}

fn run_with(flags: Flags, mut inherited: Inherited) -> Result<(), LbError> {
    let thread = MainThread::new(flags.serves())?;
    let mut config = load(&flags)?;
    if flags.config_show {
        return print(&mut std::io::stdout(), &config.to_yaml());
    }
    if flags.config_check {
        return print(&mut std::io::stdout(), "Configuration file is valid\n");
    }
    if flags.upgrade {
        return running::upgrade(&config);
    }
    if config.global.daemon && !daemon::is_background() {
        return daemon::start();
    }
    raise_descriptors(&mut config);
    let listeners = Listeners::take(&config, threads(&config), &mut inherited)?;
    for address in inherited.close_unused() {
        tracing::warn!(
            address,
            "closed an inherited socket, because its address is not in the configuration"
        );
    }
    let flags = Some(flags);
    let start = run::Start { config, listeners, flags, inherited, thread };
    run::serve(start, CancellationToken::new())
}

/// Prints the `lb.yml` for a `haproxy.cfg`, and on standard error what could not be converted.
fn convert_file(path: &Path) -> Result<(), LbError> {
    let unreadable = |path: &Path| {
        let path = path.to_owned();
        |source| LbError::File { path, source }
    };

    let mut files = convert::JoinedFiles::default();
    for file in convert::files_of(path).map_err(unreadable(path))? {
        files.add(&file, &tocsin_service::yaml::read_file(&file).map_err(unreadable(&file))?);
    }

    let converted = convert::convert(files.text());
    print(&mut std::io::stdout(), &converted.yaml)?;
    print(&mut std::io::stderr(), &files.report(&converted.left))?;

    match converted.left.iter().filter(|l| l.kind == convert::LeftKind::Traffic).count() {
        0 => Ok(()),
        n => Err(LbError::Unconverted(n)),
    }
}

fn print(to: &mut impl std::io::Write, text: &str) -> Result<(), LbError> {
    to.write_all(text.as_bytes()).map_err(LbError::Start)
}

/// Serves on `listeners` until `stop` is cancelled, then drains; blocks the calling thread.
/// # Errors
/// [`LbError::Start`] when threads cannot be created.
pub fn serve(config: Config, listeners: Listeners, stop: CancellationToken) -> Result<(), LbError> {
    let (inherited, thread) = (Inherited::default(), MainThread::new(false)?);
    let start = run::Start { config, listeners, flags: None, inherited, thread };
    run::serve(start, stop)
}

/// Like [`serve`], with the configuration of `flags` and their file, which the admin socket and the API can reload.
/// # Errors
/// As [`run`].
pub fn serve_flags(
    flags: Flags,
    listeners: Listeners,
    stop: CancellationToken,
) -> Result<(), LbError> {
    let (config, flags) = (load(&flags)?, Some(flags));
    let (inherited, thread) = (Inherited::default(), MainThread::new(false)?);
    let start = run::Start { config, listeners, flags, inherited, thread };
    run::serve(start, stop)
}
