//! The process around the balancer: how it was started, and how far it is with its end.

use std::path::PathBuf;
use std::sync::atomic::AtomicBool;
use std::{env, io};

use arc_swap::ArcSwapOption;
use parking_lot::Mutex;
use tokio::task::AbortHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use super::command::Commands;
use super::load::Load;
use crate::config::Flags;

/// The process around a balancer.
#[derive(Debug)]
pub(crate) struct Process {
    /// Where the configuration came from, if it can be read again.
    pub flags: Option<Flags>,
    /// Whether the process is the balancer, and not a test with one in it.
    pub is_service: bool,
    /// See [`invoked_program`].
    pub program: PathBuf,
    /// What can be asked of it.
    pub commands: Commands,
    /// A process that takes over is being started.
    pub handing_over: AtomicBool,
    /// Idle connections get one more request. Nobody should notice a handover, and their clients
    /// may be about to send.
    pub serves_idle: AtomicBool,
    /// Another process has taken over.
    pub handed_over: CancellationToken,
    /// Drain has begun: no keep-alive, not ready.
    pub draining: CancellationToken,
    /// No connection is accepted any more.
    pub closed: CancellationToken,
    /// The tasks that accept clients; each may hold one that is not counted yet.
    pub accepting: TaskTracker,
    /// Why the last reload failed, in one line.
    pub reload_error: ArcSwapOption<String>,
    /// The task that accepts on the admin socket.
    pub admin_listens: Mutex<Option<AbortHandle>>,
    /// How busy it is.
    pub load: Mutex<Load>,
}

impl Process {
    /// This process, which heeds `commands`.
    pub(crate) fn new(flags: Option<Flags>, is_service: bool, commands: Commands) -> Self {
        Process {
            flags,
            is_service,
            program: invoked_program().unwrap_or_default(),
            commands,
            handing_over: AtomicBool::new(false),
            serves_idle: AtomicBool::new(false),
            handed_over: CancellationToken::new(),
            draining: CancellationToken::new(),
            closed: CancellationToken::new(),
            accepting: TaskTracker::new(),
            reload_error: ArcSwapOption::empty(),
            admin_listens: Mutex::default(),
            load: Mutex::default(),
        }
    }
}

/// The path by which this program was started. Symbolic links stay unresolved, so that a handover
/// runs the release to which they point by then.
pub(crate) fn invoked_program() -> io::Result<PathBuf> {
    let running = env::current_exe()?;
    let name = PathBuf::from(env::args_os().next().unwrap_or_default());
    let search_path = env::var_os("PATH").filter(|_| name.components().count() == 1);

    // The first argument can be any text, so a path counts only if it leads to this program.
    let invoked = env::split_paths(&search_path.unwrap_or_default())
        .filter_map(|directory| std::path::absolute(directory.join(&name)).ok())
        .find(|path| path.canonicalize().is_ok_and(|target| target == running));
    Ok(invoked.unwrap_or(running))
}
