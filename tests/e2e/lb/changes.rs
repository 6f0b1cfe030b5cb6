//! The balancer while its servers, their host names, its program or its log's reader change.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::os::unix::net::UnixStream;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tocsin_testkit::Process;

use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, hosts, http};

const LIMIT: Duration = Duration::from_secs(30);

/// A balancer that is started through the symbolic link `tocsin`.
struct Balancer {
    directory: TempDir,
    port: u16,
    stats: u16,
    first: Option<Process>,
}

impl Balancer {
    fn new(servers: &str) -> Self {
        // On the program's file system, for hard links.
        let directory = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let balancer = Self { directory, port: free_port(), stats: free_port(), first: None };

        symlink(tocsin().get_program(), balancer.path("tocsin")).expect("writable");
        balancer.write("hosts", "127.0.0.1 known.test\n");
        balancer.configure(servers);
        balancer
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).expect("writable");
    }

    fn configure(&self, servers: &str) {
        let Self { port, stats, .. } = self;
        let text = format!(
            "global: {{threads: 1, pid_file: pid, server_state_file: state}}\n\
             admin_socket: {{path: s}}\n\
             frontends: [{{bind: ['127.0.0.1:{port}']}}]\n\
             stats: {{bind: ['127.0.0.1:{stats}']}}\n\
             backends: [{{name: b, health_check: {{interval: 1h}}, servers: [{servers}]}}]\n"
        );
        self.write("lb.yml", &text);
    }

    fn edit(&self, old: &str, new: &str) {
        let text = fs::read_to_string(self.path("lb.yml")).expect("readable");
        self.write("lb.yml", &text.replace(old, new));
    }

    fn start(&mut self) {
        let mut command = Command::new("./tocsin");
        command.args(["lb", "--config.file=lb.yml"]).current_dir(&self.directory);
        hosts::resolve_from(&self.path("hosts"), &mut command);

        self.first = Some(Process::start("balancer", &mut command));
        self.send("show info");
    }

    fn send(&self, command: &str) -> String {
        let mut socket = eventually("a socket", LIMIT, || UnixStream::connect(self.path("s")).ok());
        socket.set_read_timeout(Some(LIMIT)).expect("a timeout");
        socket.write_all(format!("{command}\n").as_bytes()).expect("listens");
        std::io::read_to_string(socket).expect("responds").trim().to_owned()
    }

    fn pid(&self) -> String {
        fs::read_to_string(self.path("pid")).unwrap_or_default().trim().to_owned()
    }

    fn status(&self) -> u16 {
        http::post_json(self.port, "/api/v2/alerts", "[]").expect("a response").status
    }

    /// `srv_name`, `srv_admin_state` and `srv_uweight` of each server.
    fn states(&self) -> Vec<String> {
        let text = self.send("show servers state");
        let rows = text.lines().skip(2).map(|row| Vec::from_iter(row.split(' ')));
        rows.map(|row| [row[3], row[6], row[7]].join(" ")).collect()
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        // A process that has taken over is no child of the test.
        let _gone = Command::new("kill").args(["-s", "KILL", &self.pid()]).status();
    }
}

#[test]
fn a_change_to_unknown_names_is_refused_until_one_resolves() {
    for (command, success) in [("reload", "Success=1"), ("upgrade", "")] {
        let server = Sink::start();
        let mut balancer = Balancer::new(&format!("'known.test:{}'", server.port));
        balancer.start();
        let pid = balancer.pid();

        balancer.configure(&format!("'typo.test:1', 'new.test:{}'", server.port));
        let response = balancer.send(command);
        assert!(response.contains("backend b") && response.contains("typo.test:1"), "{response}");
        assert_eq!((balancer.status(), balancer.pid()), (200, pid));

        balancer.write("hosts", "127.0.0.1 new.test\n");
        assert_eq!(balancer.send(command), success);
        assert_eq!(balancer.status(), 200);

        // A server that stays needs no lookup, even at another position.
        balancer.write("hosts", "");
        balancer.edit("'typo.test:1', ", "");
        assert_eq!(balancer.send(command), success);
        assert_eq!(balancer.status(), 200);
    }
}

#[test]
fn a_name_that_appears_after_the_start_does_not_wait_for_the_check_interval() {
    let server = Sink::start();
    let mut balancer = Balancer::new(&format!("'late.test:{}'", server.port));
    balancer.start();
    eventually("a failed check", LIMIT, || balancer.send("show stat").find("SOCKERR"));
    assert_eq!(balancer.status(), 503);

    balancer.write("hosts", "127.0.0.1 late.test\n");
    eventually("alerts are served", LIMIT, || (balancer.status() == 200).then_some(()));
}

#[test]
fn the_state_of_an_unnamed_server_follows_its_address() {
    let servers = [Sink::start(), Sink::start(), Sink::start()];
    let [a, b, c] = servers.each_ref().map(|server| server.port);
    let remaining = format!("'known.test:{b}', {{address: '127.0.0.1:{c}'}}");

    for change in ["reload", "upgrade", "restart"] {
        let mut balancer = Balancer::new(&format!("'127.0.0.1:{a}', {remaining}"));
        balancer.start();
        balancer.send("set server b/alertmanager1 state maint");
        balancer.send("set server b/alertmanager2 weight 7");
        balancer.send("set server b/alertmanager3 state drain");

        balancer.configure(&remaining);
        if change == "restart" {
            balancer.first.take().expect("runs").kill();
            balancer.start();
        } else {
            balancer.send(change);
        }
        assert_eq!(balancer.states(), ["alertmanager1 0 7", "alertmanager2 8 1"], "{change}");
    }
}

#[test]
fn an_upgrade_follows_a_moved_symbolic_link() {
    for is_daemon in [false, true] {
        let server = Sink::start();
        let mut balancer = Balancer::new(&format!("'127.0.0.1:{}'", server.port));
        balancer.edit("threads: 1", &format!("threads: 1, daemon: {is_daemon}"));
        balancer.start();

        for release in ["second", "third"] {
            fs::hard_link(tocsin().get_program(), balancer.path(release)).expect("writable");
            fs::remove_file(balancer.path("tocsin")).expect("writable");
            symlink(release, balancer.path("tocsin")).expect("writable");
            assert_eq!(balancer.send("upgrade"), "");

            let program = fs::read_link(format!("/proc/{}/exe", balancer.pid())).expect("runs");
            assert!(program.ends_with(release), "{program:?}");
        }
    }
}

#[test]
fn a_refused_upgrade_names_the_level_that_the_socket_needs() {
    let mut balancer = Balancer::new("'unknown.test:1'");
    balancer.edit("path: s", "path: s, level: operator");
    balancer.start();

    let flags = ["lb", "--upgrade", "--config.file=lb.yml"];
    let output = tocsin().args(flags).current_dir(&balancer.directory).output().expect("runs");
    assert!(!output.status.success());
    assert!(String::from_utf8_lossy(&output.stderr).contains("level: admin"), "{output:?}");
}

#[test]
fn lost_lines_of_the_request_log_are_a_finding() {
    let mut balancer = Balancer::new("'unknown.test:1'");
    balancer.edit("threads: 1", "threads: 1, log: [{to: /dev/full}]");
    balancer.start();

    eventually("the finding", LIMIT, || {
        http::get(balancer.stats, "/api/v2/status/health").ok()?.body.find("log_stalled")
    });
}

#[test]
fn a_moved_unnamed_server_is_stored_under_its_configured_address() {
    let mut balancer = Balancer::new("'127.0.0.1:1'");
    balancer.start();
    balancer.send("set server b/alertmanager1 addr 127.0.0.2");
    balancer.send("set server b/alertmanager1 state maint");

    assert!(balancer.send("show servers state").contains("alertmanager1 127.0.0.2 0 1 "));
    eventually("the stored maintenance", LIMIT, || {
        let state = fs::read_to_string(balancer.path("state")).ok()?;
        state.contains("alertmanager1 127.0.0.1 0 1 ").then_some(())
    });
}
