//! A node with a directory of its own, in which a test changes files.

use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tocsin_testkit::Process;

use crate::harness::http::{self, Answer};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port};

/// A configuration that notifies nobody.
pub(crate) const QUIET: (&str, &str) =
    ("alertmanager.yml", "route: {receiver: none}\nreceivers: [{name: none}]\n");

pub(crate) struct Pod {
    pub(crate) port: u16,
    pub(crate) gossip: u16,
    pub(crate) command: Command,
    process: Option<Process>,
    pub(crate) directory: TempDir,
}

impl Pod {
    /// One with these files that does not run yet.
    pub(crate) fn new(files: &[(&str, &str)]) -> Self {
        // On the file system of the program, so that it can be linked.
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("writable");
        let (port, gossip, mut command) = (free_port(), free_port(), tocsin());
        command.current_dir(&directory).args([
            format!("--web.listen-address=127.0.0.1:{port}"),
            format!("--cluster.listen-address=127.0.0.1:{gossip}"),
        ]);
        let pod = Self { port, gossip, command, process: None, directory };
        files.iter().for_each(|(name, text)| pod.write(name, text));
        pod
    }

    /// Replaces a file in one step.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let [path, new] = [name, "new"].map(|name| self.directory.path().join(name));
        std::fs::create_dir_all(path.parent().expect("inside")).expect("writable");
        std::fs::write(&new, text).expect("writable");
        std::fs::rename(new, path).expect("writable");
    }

    pub(crate) fn start(&mut self) {
        self.process = Some(Process::start(&format!("pod :{}", self.port), &mut self.command));
    }

    pub(crate) fn kill(&mut self) {
        self.process.take().expect("runs").kill();
    }

    /// Stops the node as a service manager does.
    pub(crate) fn stop(&mut self) {
        let mut process = self.process.take().expect("runs");
        process.signal("TERM");
        process.wait_end(Duration::from_secs(60));
    }

    /// How many lines of its log have this text.
    pub(crate) fn logged(&self, text: &str) -> usize {
        let lines = self.process.as_ref().expect("runs").output();
        lines.iter().filter(|line| line.contains(text)).count()
    }

    /// The body of an answer; empty without one.
    pub(crate) fn get(&self, path: &str) -> String {
        http::get(self.port, path).map(|answer| answer.body).unwrap_or_default()
    }

    pub(crate) fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.get(path)).unwrap_or_default()
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Answer {
        http::post_json(self.port, path, &body.to_string()).expect("answers")
    }

    /// Runs amtool with the pod's directory and variables: its exit code and all that it said.
    pub(crate) fn amtool(&self, words: &str) -> (Option<i32>, String) {
        let mut command = tocsin();
        command.envs(self.command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.current_dir(&self.directory).arg("amtool").args(words.split(' '));
        let url = format!("--alertmanager.url=http://127.0.0.1:{}", self.port);
        let output = command.args(self.process.as_ref().map(|_| url)).output().expect("runs");
        let said = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8_lossy(&said).into_owned())
    }

    pub(crate) fn reload(&self) -> Answer {
        http::post_json(self.port, "/-/reload", "").expect("answers")
    }
}

/// A cluster of three with the same files; `more` adds flags and variables.
pub(crate) fn cluster(
    files: &[(&str, &str)],
    more: impl Fn(&mut Command) -> &mut Command,
) -> [Pod; 3] {
    let mut pods = [(); 3].map(|()| Pod::new(files));
    let peers = pods.each_ref().map(|pod| format!("--cluster.peer=127.0.0.1:{}", pod.gossip));
    for pod in &mut pods {
        more(pod.command.args(&peers));
        pod.start();
    }
    until_joined(&pods);
    pods
}

/// Waits until something holds on every pod.
#[track_caller]
pub(crate) fn until(pods: &[Pod], what: &str, holds: impl Fn(&Pod) -> bool) {
    eventually(what, Duration::from_secs(20), || pods.iter().all(&holds).then_some(()));
}

/// Waits until these pods are ready and are all that is live in their cluster.
#[track_caller]
pub(crate) fn until_joined(pods: &[Pod]) {
    until(pods, "the pods are one cluster", |pod| {
        let peers = pod.json("/api/v2/status")["cluster"]["peers"].as_array().map(Vec::len);
        peers == Some(pods.len()) && pod.get("/-/ready") == "OK"
    });
}
