//! Watches or delays the system calls of a running process.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use tocsin_testkit::Process;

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
    /// Attaches to a thread, or with `-f` to a process. Needs `kernel.yama.ptrace_scope=0`, or root.
    pub(crate) fn attach(id: u32, arguments: &[&str]) -> Self {
        let mut command = Command::new("strace");
        command.args(arguments).arg(format!("--attach={id}"));

        let mut strace = Process::start("strace", &mut command);
        strace.wait_line("it is attached", |line| line.contains("attached").then_some(()));
        Self(strace)
    }

    /// Holds the thread with this name at its next call of `calls`, until this value is dropped.
    pub(crate) fn hold(process: &Process, thread: &str, calls: &str) -> Self {
        let (id, _) = threads(process).into_iter().find(|(_, name)| name == thread).expect(thread);
        let inject = format!("--inject={calls}:delay_enter=600s");
        Self::attach(id, &["--output=/dev/null", &format!("--trace={calls}"), &inject])
    }

    /// Detaches, once the output is written.
    pub(crate) fn finish(mut self) {
        self.0.signal("TERM");
        self.0.wait_end(Duration::from_secs(10));
    }
}
