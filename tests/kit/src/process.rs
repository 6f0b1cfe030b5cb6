//! A child process whose output is kept and which never outlives its test.

use std::io::{BufRead, BufReader, Read, Write as _};
use std::net::SocketAddr;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;

use crate::{eventually, free_address};

/// A child process and the lines that it has printed.
pub struct Process {
    child: Child,
    name: String,
    lines: Arc<Mutex<Vec<String>>>,
}

impl Process {
    /// Starts a process, which errors call `name`.
    pub fn start(name: &str, command: &mut Command) -> Self {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|e| {
                panic!("cannot start {command:?}: {e}; tests/run installs what the tests need")
            });
        let lines = Arc::default();
        collect(child.stdout.take().expect("piped"), &lines);
        collect(child.stderr.take().expect("piped"), &lines);
        Self { child, name: name.to_owned(), lines }
    }

    /// All lines so far.
    #[must_use]
    pub fn output(&self) -> Vec<String> {
        self.lines.lock().expect("not poisoned").clone()
    }

    /// Waits for a line from which `pick` returns something.
    #[track_caller]
    pub fn wait_line<T>(&mut self, what: &str, pick: impl Fn(&str) -> Option<T>) -> T {
        eventually(&format!("{}: {what}", self.name), Duration::from_secs(60), || {
            // A process can end before its last lines are read. Each reader holds a reference.
            let is_all_read = Arc::strong_count(&self.lines) == 1;
            let found = self.output().iter().find_map(|line| pick(line));

            if found.is_none()
                && is_all_read
                && let Ok(Some(status)) = self.child.try_wait()
            {
                panic!(
                    "{} ended with {status} before {what}:\n{}",
                    self.name,
                    self.output().join("\n")
                );
            }
            found
        })
    }

    /// Writes a line to its standard input.
    pub fn write_line(&mut self, line: &str) {
        let stdin = self.child.stdin.as_mut().expect("piped");
        writeln!(stdin, "{line}").expect("the child reads its input");
    }

    /// Its process id.
    #[must_use]
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Sends a signal, such as `TERM`.
    pub fn signal(&self, name: &str) {
        let status = Command::new("kill")
            .args(["-s", name, &self.pid().to_string()])
            .status()
            .expect("kill runs");
        assert!(status.success(), "kill -s {name} {}", self.name);
    }

    /// Stops it until `CONT`. A signal wakes one thread, and the others work on until that one has had its turn.
    pub fn freeze(&self) {
        self.signal("STOP");
        eventually(&format!("{} stands still", self.name), Duration::from_secs(10), || {
            let mut threads = std::fs::read_dir(format!("/proc/{}/task", self.pid())).unwrap();
            let stopped = threads.all(|thread| {
                let status = std::fs::read_to_string(thread.unwrap().path().join("status"));
                status.is_ok_and(|status| status.contains("State:\tT"))
            });
            stopped.then_some(())
        });
    }

    /// Kills it.
    pub fn kill(&mut self) {
        self.child.kill().expect("still ours to kill");
        self.child.wait().expect("ends when killed");
    }

    /// Waits for its end.
    #[track_caller]
    pub fn wait_end(&mut self, limit: Duration) -> ExitStatus {
        eventually(&format!("{} ends", self.name), limit, || {
            self.child.try_wait().expect("is our child")
        })
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let state = match self.child.try_wait() {
            Ok(Some(status)) => format!("had ended with {status}"),
            _ => "was running".to_owned(),
        };

        let _ended_already = self.child.kill();
        let _reaped = self.child.wait();

        if std::thread::panicking() {
            eprintln!("--- {} {state}, and said:\n{}", self.name, self.output().join("\n"));
        }
    }
}

fn collect(pipe: impl Read + Send + 'static, lines: &Arc<Mutex<Vec<String>>>) {
    let lines = Arc::clone(lines);
    std::thread::spawn(move || {
        for line in BufReader::new(pipe).lines() {
            let Ok(line) = line else { return };
            lines.lock().expect("not poisoned").push(line);
        }
    });
}

/// Debian's `prometheus-alertmanager`.
pub struct Alertmanager {
    /// Address of its API.
    pub address: SocketAddr,
    _process: Process,
    _folder: TempDir,
}

impl Alertmanager {
    /// Starts it with a configuration.
    #[must_use]
    pub fn start(config: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("am.yml");
        std::fs::write(&file, config).unwrap();

        let address = free_address();
        let mut command = Command::new("prometheus-alertmanager");
        command
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--storage.path={}", folder.path().join("data").display()))
            .arg(format!("--web.listen-address={address}"))
            .arg("--cluster.listen-address=")
            .env("TZ", "UTC");
        let mut process = Process::start("Alertmanager", &mut command);
        process.wait_line("listens", |line| line.contains("Listening on").then_some(()));

        Self { address, _process: process, _folder: folder }
    }
}
