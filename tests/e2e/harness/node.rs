//! Starts nodes, each with a directory of its own in which a test changes files.

use std::path::PathBuf;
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

/// The ports, command and directory outlive the process, so a node can start again.
pub(crate) struct Node {
    pub(crate) port: u16,
    pub(crate) gossip: u16,
    pub(crate) command: Command,
    pub(crate) process: Option<Process>,
    pub(crate) directory: TempDir,
}

impl Node {
    /// Prepares a node that listens on `port` and `gossip`.
    pub(crate) fn new(files: &[(&str, &str)]) -> Self {
        let mut node = Self::without_flags(files);
        node.command
            .args([node.web_flag(), format!("--cluster.listen-address=127.0.0.1:{}", node.gossip)]);
        node
    }

    /// Prepares a node that listens on `port`, with clustering disabled.
    pub(crate) fn solo(files: &[(&str, &str)]) -> Self {
        let mut node = Self::without_flags(files);
        node.command.args(["node", &node.web_flag(), "--cluster.listen-address="]);
        node
    }

    /// Prepares a node whose caller sets all flags, including the listen addresses.
    pub(crate) fn without_flags(files: &[(&str, &str)]) -> Self {
        // On the file system of the program, so that it can be linked.
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("writable");
        let mut command = tocsin();
        command.current_dir(&directory);

        let node =
            Self { port: free_port(), gossip: free_port(), command, process: None, directory };
        files.iter().for_each(|(name, text)| node.write(name, text));
        node
    }

    pub(crate) fn web_flag(&self) -> String {
        format!("--web.listen-address=127.0.0.1:{}", self.port)
    }

    /// A flag whose value is the absolute path of a file in the node's directory.
    pub(crate) fn path_flag(&self, flag: &str, name: &str) -> String {
        format!("{flag}={}", self.directory.path().join(name).display())
    }

    /// Flags that name the default configuration file and storage by absolute paths.
    pub(crate) fn absolute_paths(&self) -> [String; 2] {
        [
            self.path_flag("--config.file", "alertmanager.yml"),
            self.path_flag("--storage.path", "data"),
        ]
    }

    pub(crate) fn config_file(&self) -> PathBuf {
        self.directory.path().join("alertmanager.yml")
    }

    /// Replaces a file in one step.
    pub(crate) fn write(&self, name: &str, text: &str) {
        let [path, new] = [name, "new"].map(|name| self.directory.path().join(name));
        std::fs::create_dir_all(path.parent().expect("inside")).expect("writable");
        std::fs::write(&new, text).expect("writable");
        std::fs::rename(new, path).expect("writable");
    }

    pub(crate) fn start(&mut self) {
        self.process = Some(Process::start(&format!("node :{}", self.port), &mut self.command));
    }

    #[track_caller]
    pub(crate) fn wait_ready(&self) {
        self.wait_ok("/-/ready", &[]);
    }

    /// Waits until a GET request with these headers returns 200.
    #[track_caller]
    pub(crate) fn wait_ok(&self, path: &str, headers: &[(&str, &str)]) {
        eventually(&format!("node :{} serves {path}", self.port), Duration::from_secs(60), || {
            http::request(self.port, "GET", path, headers, "")
                .ok()
                .filter(|answer| answer.status == 200)
        });
    }

    /// Waits for the first line of the log that contains `text`.
    #[track_caller]
    pub(crate) fn wait_line(&mut self, text: &str) -> String {
        self.process()
            .wait_line(&format!("{text:?}"), |line| line.contains(text).then(|| line.to_owned()))
    }

    /// Sets `port` from the log, for a node that was started on port 0.
    #[track_caller]
    pub(crate) fn wait_port(&mut self) {
        self.port = self.process().wait_line("the port it listens on", listening_port);
    }

    pub(crate) fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("runs")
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
        http::get(self.port, path).map_or_default(|answer| answer.body)
    }

    /// A page as a browser shows its text, more or less.
    pub(crate) fn page(&self, path: &str) -> String {
        let body = http::get(self.port, path).expect("the node answers").body;
        let signs =
            [("&#34;", "\""), ("&#39;", "'"), ("&#60;", "<"), ("&#62;", ">"), ("&#38;", "&")];
        signs.iter().fold(body, |text, (code, sign)| text.replace(code, sign))
    }

    pub(crate) fn json(&self, path: &str) -> Value {
        serde_json::from_str(&self.get(path)).unwrap_or_default()
    }

    pub(crate) fn post(&self, path: &str, body: &Value) -> Answer {
        http::post_json(self.port, path, &body.to_string()).expect("answers")
    }

    /// Runs amtool with the node's directory and variables: its exit code and all that it said.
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

    /// The alerts' names as its API shows them.
    pub(crate) fn alert_names(&self) -> Vec<String> {
        let Ok(answer) = http::get(self.port, "/api/v2/alerts") else { return Vec::new() };
        answer.json().as_array().expect("a list").iter().map(name_of).collect()
    }
}

fn name_of(alert: &Value) -> String {
    alert["labels"]["alertname"].as_str().unwrap_or("").to_owned()
}

/// The port in the line that upstream's tests look for, in either format.
pub(crate) fn listening_port(line: &str) -> Option<u16> {
    if !line.contains("Listening on") {
        return None;
    }
    let address = match serde_json::from_str::<Value>(line) {
        Ok(event) => event["address"].as_str()?.to_owned(),
        Err(_) => line.split("address=").nth(1)?.split_whitespace().next()?.to_owned(),
    };
    address.rsplit(':').next()?.parse().ok().filter(|port| *port != 0)
}

/// A cluster of three with the same files; `more` adds flags and variables.
pub(crate) fn cluster(
    files: &[(&str, &str)],
    more: impl Fn(&mut Command) -> &mut Command,
) -> [Node; 3] {
    let mut nodes = [(); 3].map(|()| Node::new(files));
    let peers = nodes.each_ref().map(|node| format!("--cluster.peer=127.0.0.1:{}", node.gossip));
    for node in &mut nodes {
        more(node.command.args(&peers));
        node.start();
    }
    until_joined(&nodes);
    nodes
}

/// Waits until something holds on every node.
#[track_caller]
pub(crate) fn until(nodes: &[Node], what: &str, holds: impl Fn(&Node) -> bool) {
    eventually(what, Duration::from_secs(60), || nodes.iter().all(&holds).then_some(()));
}

/// Waits until these nodes are ready and are all that is live in their cluster.
#[track_caller]
pub(crate) fn until_live(nodes: &[Node]) {
    until(nodes, "the nodes are one cluster", |node| {
        let peers = node.json("/api/v2/status")["cluster"]["peers"].as_array().map(Vec::len);
        peers == Some(nodes.len()) && node.get("/-/ready") == "OK"
    });
}

/// Waits until these nodes are the whole cluster, and none of them misses a member.
#[track_caller]
pub(crate) fn until_joined(nodes: &[Node]) {
    until_live(nodes);
    until(nodes, "no node reports a split", |node| {
        node.get("/metrics").contains("\ntocsin_cluster_split 0\n")
    });
}
