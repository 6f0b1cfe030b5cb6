//! Nodes `n0`, `n1`, … behind a balancer, each with its own files and flags, and calls of the
//! doctor.

use std::path::PathBuf;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;
use tocsin_testkit::Process;

use crate::harness::node::Node;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http, needs, strace};

pub(super) const LIMIT: Duration = Duration::from_secs(30);
pub(super) const SECRET: &str = "0123456789abcdef0123456789abcdef";
pub(super) const ADMIN_TOKEN: &str = "admin-token-0123456789";

pub(super) struct Site {
    pub(super) nodes: Vec<Node>,
    /// The cluster port that each node advertises.
    pub(super) advertises: Vec<u16>,
    /// Each node's port in the other nodes' `--cluster.peer`.
    pub(super) listed_as: Vec<u16>,
    pub(super) balancer: Option<Process>,
    pub(super) frontend: u16,
    pub(super) stats: u16,
    is_traceable: bool,
    directory: TempDir,
}

impl Site {
    /// Writes the files; nothing runs yet.
    pub(super) fn new(count: usize) -> Self {
        let nodes = Vec::from_iter((0..count).map(|_| Node::without_flags(&[])));
        let gossip = Vec::from_iter(nodes.iter().map(|node| node.gossip));
        let site = Self {
            nodes,
            advertises: gossip.clone(),
            listed_as: gossip,
            balancer: None,
            frontend: free_port(),
            stats: free_port(),
            is_traceable: false,
            directory: TempDir::new().expect("a temporary directory"),
        };

        for index in 0..count {
            site.write(&format!("n{index}.yml"), QUIET);
            site.write(&format!("n{index}.secret"), SECRET);
        }
        site
    }

    /// Lets `strace` attach to the servers that start from now on. If the host forbids that,
    /// reports the test as not run and returns `None`.
    pub(super) fn traceable(self) -> Option<Self> {
        needs::is_met(strace::probe()).then_some(Self { is_traceable: true, ..self })
    }

    /// Starts everything and waits until the doctor finds nothing.
    pub(super) fn start(&mut self) {
        for index in 0..self.nodes.len() {
            self.restart(index, &[]);
        }
        self.restart_balancer(self.nodes.len(), "", "");
        self.wait_healthy();
    }

    pub(super) fn write(&self, name: &str, text: &str) {
        std::fs::write(self.path(name), text).expect("writable");
    }

    pub(super) fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Runs in the site's directory, without the user's amtool settings.
    pub(super) fn command(&self, arguments: &[&str]) -> Command {
        let mut command = tocsin();
        if self.is_traceable && matches!(arguments, ["node" | "lb", ..]) {
            command = strace::traceable(command.get_program());
        }

        command.args(arguments).current_dir(&self.directory).env("HOME", self.directory.path());
        command
    }

    pub(super) fn restart(&mut self, index: usize, flags: &[&str]) {
        self.restart_with(index, flags, &[]);
    }

    pub(super) fn restart_with(
        &mut self,
        index: usize,
        flags: &[&str],
        variables: &[(&str, &str)],
    ) {
        self.stop(index);

        let peers = self.listed_as.iter().enumerate().filter(|(peer, _)| *peer != index);
        let mut command = self.command(&["node", "--cluster.reconnect-interval=500ms"]);
        let node = &mut self.nodes[index];
        command
            .arg(format!("--config.file=n{index}.yml"))
            .arg(format!("--storage.path=n{index}"))
            .arg(node.web_flag())
            .arg(format!("--cluster.peer-name=n{index}"))
            .arg(format!("--cluster.secret-file=n{index}.secret"))
            .arg(format!("--cluster.listen-address=127.0.0.1:{}", node.gossip))
            .arg(format!("--cluster.advertise-address=127.0.0.1:{}", self.advertises[index]))
            .args(peers.map(|(_, port)| format!("--cluster.peer=127.0.0.1:{port}")))
            .args(flags)
            .envs(variables.iter().copied());

        node.command = command;
        node.start();
        node.wait_line("Listening on");
    }

    pub(super) fn stop(&mut self, index: usize) {
        if let Some(mut process) = self.nodes[index].process.take() {
            process.signal("TERM");
            process.wait_end(LIMIT);
        }
    }

    /// Lists the first nodes as `s0`, `s1`, …; `check` and `backend` are further keys.
    pub(super) fn restart_balancer(&mut self, listed: usize, check: &str, backend: &str) {
        let servers =
            self.nodes.iter().take(listed).enumerate().map(|(index, node)| {
                format!("{{name: s{index}, address: '127.0.0.1:{}'}}", node.port)
            });
        let servers = Vec::from_iter(servers).join(", ");

        self.restart_balancer_with(&format!(
            "frontends: [{{name: f, bind: ['127.0.0.1:{}']}}]\n\
             backends: [{{name: b, servers: [{servers}], timeouts: {{check: 10s}}, \
             health_check: {{interval: 300ms, {check}}}, {backend}}}]\n",
            self.frontend
        ));
    }

    pub(super) fn restart_balancer_with(&mut self, config: &str) {
        self.balancer = None;
        self.write("lb.yml", config);

        let mut command = self.command(&["lb", "--config.file=lb.yml", "--admin.socket="]);
        command.arg(format!("--stats.listen-address=127.0.0.1:{}", self.stats));
        command.env("TOCSIN_LB_ADMIN_TOKEN", ADMIN_TOKEN);
        self.balancer = Some(Process::start("balancer", &mut command));
    }

    pub(super) fn amtool(&self, arguments: &[&str]) -> Output {
        let server = format!("--alertmanager.url={}", url(self.nodes[0].port));
        self.command(&["amtool", &server]).args(arguments).output().expect("it runs")
    }

    /// Calls the doctor until `pick` accepts a report. The exit code must follow the verdict.
    #[track_caller]
    pub(super) fn wait_for<T>(&self, arguments: &[&str], pick: impl Fn(&Value) -> Option<T>) -> T {
        let mut last = LastReport(Value::Null);

        eventually("the expected report", LIMIT, || {
            let output = self.command(&["doctor", "-o", "json"]).args(arguments).output().ok()?;
            last.0 = serde_json::from_slice(&output.stdout).expect("a report");
            assert_eq!(output.status.code(), Some(i32::from(last.0["verdict"] != "healthy")));
            pick(&last.0)
        })
    }

    /// Waits until one call reports a finding with this code that contains `text`.
    #[track_caller]
    pub(super) fn finds(&self, port: u16, code: &str, text: &str) {
        self.wait_for(&[&url(port)], |report| has(report, code, text));
    }

    #[track_caller]
    pub(super) fn wait_healthy(&self) {
        for port in [self.stats, self.frontend, self.nodes[0].port] {
            self.wait_for(&[&url(port)], is_healthy);
        }
    }
}

/// Shows what the doctor said when a test fails.
struct LastReport(Value);

impl Drop for LastReport {
    #[expect(clippy::print_stderr, reason = "output of a failed test")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("last findings: {:#}", self.0["findings"]);
        }
    }
}

/// Can notify, but no alert of a test takes that route.
pub(super) const QUIET: &str = "\
route: {receiver: r, routes: [{receiver: pager, matchers: [team=none]}]}
receivers: [{name: r}, {name: pager, webhook_configs: [{url: 'http://127.0.0.1:1/'}]}]
";

pub(super) fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

pub(super) fn has(report: &Value, code: &str, text: &str) -> Option<()> {
    let mut findings = report["findings"].as_array()?.iter();
    let is_found = findings.any(|one| one["code"] == code && one.to_string().contains(text));
    (is_found && report["verdict"] != "healthy").then_some(())
}

pub(super) fn is_healthy(report: &Value) -> Option<()> {
    (report["verdict"] == "healthy" && report["findings"].as_array()?.is_empty()).then_some(())
}

/// Waits until a page contains `text`.
#[track_caller]
pub(super) fn shows(port: u16, path: &str, text: &str) {
    eventually(text, LIMIT, || http::get(port, path).ok().filter(|page| page.body.contains(text)));
}
