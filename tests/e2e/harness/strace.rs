//! Watches, delays or alters the system calls of a running process.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::process::Command;
use std::time::Duration;

use tocsin_testkit::{Process, eventually};

/// The permission outlasts `exec`. A kernel without Yama refuses the call, and does not need it.
const ALLOW_TRACING: &str = "
import ctypes, os, sys
PR_SET_PTRACER = 0x59616D61
ctypes.CDLL(None).prctl(PR_SET_PTRACER, ctypes.c_ulong(os.getppid()), 0, 0, 0)
os.execvp(sys.argv[1], sys.argv[1:])
";

/// A command whose process lets the other children of this test program attach to it.
/// With `kernel.yama.ptrace_scope=1`, only its ancestors could do so otherwise.
pub(crate) fn traceable(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("python3");
    command.args(["-I", "-c", ALLOW_TRACING]).arg(program);
    command
}

/// Whether this host lets `strace` attach to a [`traceable`] process.
pub(crate) fn probe() -> Result<(), String> {
    let mut target = Process::start("cat", &mut traceable("cat"));
    target.write_line("started");
    target.wait_line("its echo", |line| (line == "started").then_some(()));

    Strace::try_attach(target.pid(), &["--output=/dev/null"])
        .map(drop)
        .map_err(|error| format!("needs permission to use ptrace ({error})"))
}

/// The names of a process's threads, by id.
pub(crate) fn threads(process: &Process) -> BTreeMap<u32, String> {
    let tasks = std::fs::read_dir(format!("/proc/{}/task", process.pid())).expect("it runs");
    let named = tasks.filter_map(|task| {
        let path = task.ok()?.path();
        let name = std::fs::read_to_string(path.join("comm")).ok()?;
        Some((path.file_name()?.to_str()?.parse().ok()?, name.trim().to_owned()))
    });
    named.collect()
}

/// A running `strace`.
pub(crate) struct Strace(Process);

impl Strace {
    /// Attaches to a thread of a [`traceable`] process, or with `-f` to all its threads.
    pub(crate) fn attach(id: u32, arguments: &[&str]) -> Self {
        Self::try_attach(id, arguments).expect("strace attaches")
    }

    fn try_attach(id: u32, arguments: &[&str]) -> Result<Self, String> {
        let mut command = Command::new("strace");
        command.args(arguments).arg(format!("--attach={id}")).env("LC_ALL", "C");
        let strace = Process::start("strace", &mut command);

        let outcome = eventually("strace attaches or is refused", Duration::from_secs(60), || {
            let mut lines = strace.output().into_iter();
            lines.find(|line| line.contains("attached") || line.contains("attach: ptrace("))
        });
        if outcome.contains("attached") { Ok(Self(strace)) } else { Err(outcome) }
    }

    /// Holds the thread with this name at its next call of `calls`, until this value is dropped.
    pub(crate) fn hold(process: &Process, thread: &str, calls: &str) -> Self {
        let (id, _) = threads(process).into_iter().find(|(_, name)| name == thread).expect(thread);
        let inject = format!("--inject={calls}:delay_enter=600s");
        Self::attach(id, &["--output=/dev/null", &format!("--trace={calls}"), &inject])
    }

    /// Kills `strace`, which has written each call at once. An orderly detach stops one thread
    /// after another, and can wait forever for a thread that is starting a traced program.
    pub(crate) fn finish(mut self) {
        self.0.kill();
    }
}
