//! A mail server: Debian's aiosmtpd in a process of its own.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::{Process, eventually, free_port};

/// A running server and the mails that it has accepted.
pub struct Smtp {
    process: Process,
    /// Mails that [`Smtp::mail`] has returned.
    taken: usize,
    /// Its port.
    pub port: u16,
}

impl Smtp {
    /// Starts a server; the arguments are those of `smtp_server.py`.
    #[must_use]
    pub fn start(arguments: &[&str]) -> Self {
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/src/smtp_server.py");
        let port = free_port();
        let mut command = Command::new("/usr/bin/python3");
        command.arg(script).arg(format!("--port={port}")).args(arguments);

        let mut process = Process::start("mail server", &mut command);
        process.wait_line("listens", |line| (line == "listening").then_some(()));

        Self { process, taken: 0, port }
    }

    /// All mails so far; `smtp_server.py` has their members.
    #[must_use]
    pub fn mails(&self) -> Vec<Value> {
        let lines = self.process.output();
        let values = lines.iter().filter_map(|line| serde_json::from_str(line).ok());
        values.filter(Value::is_object).collect()
    }

    /// Waits for the next mail.
    #[track_caller]
    pub fn mail(&mut self) -> Value {
        let next = || self.mails().into_iter().nth(self.taken);
        let mail = eventually("a mail arrives", Duration::from_secs(60), next);
        self.taken += 1;
        mail
    }
}
