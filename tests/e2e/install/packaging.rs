//! What the packages put on a host: units that systemd takes, files that the program loads.

use std::os::unix::net::UnixDatagram;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port};
use tocsin_testkit::Process;

const UNITS: [&str; 2] = ["tocsin-node.service", "tocsin-lb.service"];

fn packaged(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging").join(path)
}

fn read(path: &str) -> String {
    std::fs::read_to_string(packaged(path)).expect("readable")
}

#[track_caller]
fn good(output: &Output) {
    assert!(
        output.status.success(),
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

fn run(command: &mut Command) -> Output {
    command.output().expect("the program is installed: packaging/need, as in tests/run")
}

fn check(mode: &str, file: &Path, more: &[&str]) -> Output {
    run(tocsin().args([mode, "--config.check"]).args(more).arg("--config.file").arg(file))
}

#[test]
fn units_are_valid_and_confined() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    for unit in UNITS {
        let text = read(&format!("systemd/{unit}"));
        assert!(text.contains("\nExecStart=/usr/bin/tocsin "), "{text}");
        let here = directory.path().join(unit);
        let program = env!("CARGO_BIN_EXE_tocsin");
        std::fs::write(&here, text.replace("/usr/bin/tocsin", program)).expect("writable");
        let verify = run(Command::new("systemd-analyze").args(["verify", "--man=no"]).arg(&here));
        good(&verify);
        let said = String::from_utf8_lossy(&verify.stderr).into_owned();
        assert!(!said.contains(unit), "{said}");
        good(&run(Command::new("systemd-analyze")
            .args(["security", "--offline=true", "--threshold=15"])
            .arg(&here)));
    }
}

#[test]
fn user_and_directories_are_made_as_declared() {
    let root = tempfile::tempdir().expect("a temporary directory");
    let in_root = |program: &str, file: &str| {
        let mut command = Command::new("fakeroot");
        command.arg(program).arg(format!("--root={}", root.path().display())).arg(packaged(file));
        command
    };
    let etc = root.path().join("etc");
    std::fs::create_dir(&etc).expect("writable");
    good(&run(&mut in_root("systemd-sysusers", "systemd/sysusers.conf")));
    let users = std::fs::read_to_string(etc.join("passwd")).expect("made");
    let user = users.lines().find(|line| line.starts_with("tocsin:")).expect("the user");
    assert!(user.ends_with(":Tocsin alerting:/var/lib/tocsin:/usr/sbin/nologin"), "{user}");

    good(&run(in_root("systemd-tmpfiles", "systemd/tmpfiles.conf").arg("--create")));
    let listed = run(Command::new("stat").args(["-c", "%a"]).arg(etc.join("tocsin")));
    assert_eq!(String::from_utf8_lossy(&listed.stdout), "750\n");
}

#[test]
fn shipped_files_load() {
    good(&check("node", &packaged("etc/alertmanager.yml"), &[]));
    good(&check("lb", &packaged("examples/three-nodes-lb.yml"), &[]));
    good(&check("lb", &packaged("examples/behind-a-proxy-lb.yml"), &[]));
}

#[test]
fn shipped_balancer_file_waits_for_servers() {
    let file = packaged("etc/lb.yml");
    let bare = check("lb", &file, &[]);
    assert!(String::from_utf8_lossy(&bare.stderr).contains("no servers"), "{bare:?}");
    good(&check("lb", &file, &["--backend=203.0.113.10:9093"]));
}

/// The lines that a reader uncomments are as good as those that stand.
#[test]
fn commented_lines_load_too() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    for (mode, file, from) in [("node", "alertmanager.yml", "global"), ("lb", "lb.yml", "backends")]
    {
        let text = read(&format!("etc/{file}"));
        let mut open = false;
        let lines = text.lines().map(|line| {
            open = open || line.starts_with(&format!("# {from}:"));
            let code = line.trim_start().strip_prefix("# ").filter(|_| open);
            let Some(code) = code.filter(|code| !code.ends_with('.')) else {
                return format!("{line}\n");
            };
            format!("{}{code}\n", &line[..line.len() - line.trim_start().len()])
        });
        let path = directory.path().join(file);
        std::fs::write(&path, lines.collect::<String>()).expect("writable");
        good(&check(mode, &path, &[]));
    }
}

/// As the units name their files; a flag in ARGS stands above.
#[test]
fn files_may_come_from_the_environment() {
    let (node, lb) = (packaged("etc/alertmanager.yml"), packaged("examples/three-nodes-lb.yml"));
    good(&run(tocsin().args(["node", "--config.check"]).env("TOCSIN_CONFIG_FILE", &node)));
    let checked = run(tocsin().args(["lb", "--config.check"]).env("TOCSIN_LB_CONFIG_FILE", &lb));
    good(&checked);
    // The journal has it at every reload.
    assert_eq!(String::from_utf8_lossy(&checked.stdout), "Configuration file is valid\n");
    let shown = run(tocsin().args(["lb", "--config.show"]).env("TOCSIN_LB_CONFIG_FILE", &lb));
    good(&shown);
    assert!(String::from_utf8_lossy(&shown.stdout).contains("\n  hard_stop_after: "), "{shown:?}");
    let over = run(tocsin()
        .args(["node", "--config.check", "--config.file=/nowhere.yml"])
        .env("TOCSIN_CONFIG_FILE", &node));
    assert!(!over.status.success(), "{over:?}");
}

/// `packaging/need` on a machine whose `apt-get` only notes what it was asked, and whose `systemctl` is given.
fn need(systemctl: &str) -> (Output, String) {
    let machine = tempfile::tempdir().expect("a temporary directory");
    let notes = machine.path().join("notes");
    let note = format!("#!/bin/sh\necho \"$0 $*\" | sed 's|.*/||' >>{}\n", notes.display());
    for (name, text) in [
        ("id", "#!/bin/sh\necho 0\n".to_owned()),
        ("apt-get", note.clone()),
        ("systemctl", format!("{note}{systemctl}")),
    ] {
        crate::harness::write_script(&machine.path().join(name), &text);
    }
    let path = format!("{}:{}", machine.path().display(), std::env::var("PATH").expect("set"));
    let output = run(Command::new(packaged("need"))
        .args(["sh=dash", "no-such-command=wanted"])
        .env("PATH", path));
    (output, std::fs::read_to_string(notes).unwrap_or_default())
}

#[test]
fn missing_packages_are_installed_where_systemd_does_not_run() {
    let (output, notes) = need(
        "echo 'System has not been booted with systemd as init system (PID 1).' >&2\nexit 1\n",
    );
    good(&output);
    assert!(notes.contains("apt-get install -y -qq --no-install-recommends wanted\n"), "{notes}");
}

#[test]
fn services_that_came_with_a_package_are_stopped() {
    let (output, notes) = need(
        r#"cd "$(dirname "$0")" && [ "$1" = list-units ] || exit 0
echo 'nginx.service loaded active running A web server'
! grep -q 'apt-get install' notes || echo 'haproxy.service loaded active running HAProxy'
"#,
    );
    good(&output);
    assert!(notes.ends_with("systemctl stop haproxy\n"), "{notes}");
    assert!(!notes.contains("stop nginx"), "{notes}");
}

/// A script that ends at an error names the place: a command in a pipe may have said nothing.
#[test]
fn scripts_do_not_end_silently() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for directory in ["packaging", "tests", "tests/bench", "tests/packages"] {
        for file in std::fs::read_dir(root.join(directory)).expect("it is there") {
            let path = file.expect("readable").path();
            let text =
                if path.is_file() { std::fs::read(&path).expect("readable") } else { continue };
            let text = String::from_utf8_lossy(&text);
            if text.starts_with("#!/usr/bin/env bash\n") {
                assert!(text.contains("\nset -Eeuo pipefail\ntrap 'echo "), "{}", path.display());
            }
        }
    }
}

/// What a service manager hears of one process, at a socket of its own.
fn manager(directory: &Path, name: &str, command: &mut Command) -> UnixDatagram {
    let path = directory.join(name);
    let socket = UnixDatagram::bind(&path).expect("a socket");
    socket.set_nonblocking(true).expect("ours");
    command.env("NOTIFY_SOCKET", path);
    socket
}

#[track_caller]
fn hears(manager: &UnixDatagram, status: &str) {
    eventually(status, Duration::from_secs(30), || {
        let mut buffer = [0; 500];
        let length = manager.recv(&mut buffer).ok()?;
        let text = String::from_utf8_lossy(&buffer[..length]);
        (text.starts_with("STATUS=") && text.contains(status)).then_some(())
    });
}

#[test]
fn a_service_writes_the_result_of_each_reload_for_its_unit() {
    let node = ["--web.listen-address=127.0.0.1:0", "--cluster.listen-address="];
    let balancer = ["--listen-address=127.0.0.1:0", "--stats.listen-address=", "--admin.socket="];
    let services = [
        ("node", &node[..], "{route: {receiver: a}, receivers: [{name: a}]}"),
        ("lb", &balancer[..], "backends: [{servers: [{address: '127.0.0.1:1', check: false}]}]"),
    ];

    for (mode, flags, config) in services {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = directory.path().join("config.yml");
        std::fs::write(&file, config).expect("writable");

        let mut command = tocsin();
        command.args([mode, "--config.file=config.yml"]).args(flags);
        command.current_dir(directory.path()).env("RUNTIME_DIRECTORY", directory.path());
        let service = Process::start(mode, &mut command);

        let result = directory.path().join(format!("load.{}", service.pid()));
        let says = |word: &str| {
            eventually(word, Duration::from_secs(60), || {
                std::fs::read_to_string(&result).ok().filter(|text| text.trim() == word)
            });
        };
        says("loaded");

        for (text, word) in [("nonsense: 1", "failed"), (config, "loaded")] {
            std::fs::write(&file, text).expect("writable");
            service.signal("HUP");
            says(word);
        }
    }
}

#[test]
fn status_line_of_a_service_follows_nodes_and_servers() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let ports = [free_port(), free_port(), free_port(), free_port()];
    let node = |own: usize| {
        let mut command = tocsin();
        command
            .arg("node")
            .arg(format!("--config.file={}", packaged("etc/alertmanager.yml").display()))
            .arg(format!("--storage.path={}", directory.path().join(own.to_string()).display()))
            .arg(format!("--web.listen-address=127.0.0.1:{}", ports[own]))
            .arg(format!("--cluster.listen-address=127.0.0.1:{}", ports[own + 2]))
            .arg(format!("--cluster.peer=127.0.0.1:{}", ports[3 - own]));
        command
    };
    let mut first = node(0);
    let of_node = manager(directory.path(), "node", &mut first);
    let _first = Process::start("first node", &mut first);
    hears(&of_node, ", 1 of 2 nodes live");

    let file = directory.path().join("lb.yml");
    let text = format!(
        "backends: [{{name: b, health_check: {{interval: 200ms}}, servers: ['127.0.0.1:{}', '127.0.0.1:{}']}}]\n",
        ports[0], ports[1]
    );
    std::fs::write(&file, text).expect("writable");
    let mut balancer = tocsin();
    balancer.arg("lb").arg(format!("--config.file={}", file.display()));
    balancer.args(["--listen-address=127.0.0.1:0", "--stats.listen-address=", "--admin.socket="]);
    let of_balancer = manager(directory.path(), "balancer", &mut balancer);
    let _balancer = Process::start("balancer", &mut balancer);
    hears(&of_balancer, ", 1 of 2 servers in use");

    let _second = Process::start("second node", &mut node(1));
    hears(&of_node, ", 2 of 2 nodes live");
    hears(&of_balancer, ", 2 of 2 servers in use");
}
