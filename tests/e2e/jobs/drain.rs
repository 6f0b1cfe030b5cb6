//! The balancer's state file: across crashes and restarts, and in exchange with HAProxy.

use std::fs;
use std::io::Write as _;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use tempfile::TempDir;
use tocsin_testkit::Process;

use super::{LIMIT, config, with_alerts};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port};

/// Writes a haproxy.cfg with servers `a`, `b` and a disabled `c`, and its conversion.
fn prepare(port: u16, [a, b]: [u16; 2]) -> TempDir {
    let directory = TempDir::new().expect("a temporary directory");
    let here = directory.path().display();
    let text = format!(
        "global\n server-state-file state\n server-state-base {here}\n\
         stats socket {here}/socket level admin\n\
         defaults\n mode http\n load-server-state-from-file global\n\
         listen am\n bind 127.0.0.1:{port}\n\
         server a 127.0.0.1:{a}\n server b 127.0.0.1:{b}\n server c 127.0.0.1:{b} disabled\n"
    );
    fs::write(directory.path().join("haproxy.cfg"), text).expect("writable");

    let converted =
        tocsin().current_dir(&directory).args(["lb", "convert", "haproxy.cfg"]).output();
    fs::write(directory.path().join("lb.yml"), converted.expect("runs").stdout).expect("writable");
    directory
}

fn start(here: &Path) -> Process {
    let flags = ["lb", "--config.file=lb.yml", "--stats.listen-address=", "--admin.socket"];
    Process::start("balancer", tocsin().current_dir(here).args(flags).arg(here.join("socket")))
}

fn send(here: &Path, command: &str) -> String {
    let mut socket =
        eventually("the socket", LIMIT, || UnixStream::connect(here.join("socket")).ok());
    socket.write_all(format!("{command}\n").as_bytes()).expect("listens");
    std::io::read_to_string(socket).expect("responds")
}

/// `srv_admin_state` and `srv_uweight` of each server.
fn states(here: &Path) -> Vec<String> {
    let text = send(here, "show servers state");
    text.trim().lines().skip(2).map(|row| Vec::from_iter(row.split(' '))[6..8].join(" ")).collect()
}

#[test]
fn a_drained_server_gets_no_alert_across_a_crash_and_a_restart() {
    let sink = Sink::start();
    let drained = Sink::start();
    let mut node = Node::new(&[("alertmanager.yml", &config(&sink))]);
    node.start();
    let port = free_port();
    let directory = prepare(port, [node.port, drained.port]);
    let here = directory.path();

    let mut balancer = start(here);
    send(here, "set server am/b state drain");
    with_alerts(&sink, &[port], || {
        for (signal, weight) in [("KILL", 5), ("TERM", 6)] {
            send(here, &format!("set server am/a weight {weight}"));
            balancer.signal(signal);
            balancer.wait_end(LIMIT);

            balancer = start(here);
            assert_eq!(states(here), [&format!("0 {weight}"), "8 1", "5 1"]);
        }
    });
    assert_eq!(drained.heard(), "");
}

#[test]
fn haproxy_and_the_balancer_read_each_others_state() {
    let server = Sink::start();
    let directory = prepare(free_port(), [server.port; 2]);
    let here = directory.path();

    let mut balancer = start(here);
    send(here, "set server am/a state drain; set server am/b weight 7; enable server am/c");
    let ours = send(here, "show servers state");
    balancer.kill();

    let mut haproxy = Process::start(
        "haproxy",
        Command::new("/usr/sbin/haproxy").current_dir(here).args(["-db", "-f", "haproxy.cfg"]),
    );
    assert_eq!(states(here), ["8 1", "0 7", "4 1"], "{:?}", haproxy.output());
    send(here, "set server am/a state ready; disable server am/b; set server am/c state drain");
    let theirs = send(here, "show servers state");
    assert_eq!(ours.lines().nth(1), theirs.lines().nth(1));
    haproxy.kill();

    fs::write(here.join("state"), theirs).expect("writable");
    let _balancer = start(here);
    assert_eq!(states(here), ["0 1", "1 7", "12 1"]);
}

#[test]
fn the_state_of_an_unknown_server_is_reported() {
    let server = Sink::start();
    let directory = prepare(free_port(), [server.port; 2]);
    let rows = "1\n2 old 1 a 127.0.0.1 2 8 1 1 0 1 0 0 0 0 0 0\n2 old 2 b 127.0.0.1 2 0 1 1 0 1 0 0 0 0 0 0";
    fs::write(directory.path().join("state"), rows).expect("writable");

    let mut balancer = start(directory.path());
    balancer.wait_line("the warning", |line| line.find("are not configured: old/a;"));
}

#[test]
fn an_unusable_state_file_only_warns() {
    let server = Sink::start();
    let directory = prepare(free_port(), [server.port; 2]);
    let here = directory.path();

    let damaged = "1\n2 am 1 a 127.0.0.1 2 8 1 1 0 1 0 0 0 0 0 0\n2 am 2 b 127.0.0.1 2 8";
    fs::write(here.join("state"), damaged).expect("writable");
    let mut balancer = start(here);
    balancer.wait_line("the warning", |line| line.find("state: line 3"));
    assert_eq!(states(here), ["8 1", "0 1", "5 1"]);

    fs::remove_file(here.join("state")).expect("writable");
    fs::create_dir(here.join("state")).expect("writable");
    send(here, "set server am/a state ready");
    balancer.wait_line("the warning", |line| line.find("cannot write the server state file"));
    assert_eq!(states(here)[0], "0 1");
}
