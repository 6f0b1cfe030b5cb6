//! `tocsin-setup` on hosts that are directories: a fake root, and commands that note how they were called.
//! It is killed at every command that it calls, after which the next run must end as if nothing had happened.

mod decisions;
mod program;
mod roles;
mod site;

use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use crate::harness::node::{Node, QUIET};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port};
use tocsin_testkit::Process;

const CONFIG: &str = "route: {receiver: a}\nreceivers: [{name: a}]\n";
const CONFIG_FILE: &str = "etc/tocsin/alertmanager.yml";
const FLAGS_FILE: &str = "etc/default/tocsin-node";

/// Commands that change the host; each call is counted, and one may be the last.
const COUNTED: [&str; 13] = [
    "systemctl",
    "ufw",
    "firewall-cmd",
    "apt-get",
    "dnf",
    "yum",
    "zypper",
    "useradd",
    "chown",
    "mv",
    "cp",
    "mkdir",
    "chmod",
];

/// What every counted command does first: note the call, and, when its number has come, kill the whole run
/// as soon as it has done its work.
const COUNT: &str = r#"#!/bin/bash
name=$(basename "$0")
echo "$name $*" >>"$HOST/calls"
if [ -n "${KILL_AT:-}" ] && [ "$(wc -l <"$HOST/calls")" -eq "$KILL_AT" ]; then trap 'kill -9 0' EXIT; fi
"#;

struct Host {
    directory: tempfile::TempDir,
}

fn setup_script() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/tocsin-setup")
}

impl Host {
    /// A host with this os-release, package manager and, if one is named, active firewall.
    fn new(release: &str, manager: &str, firewall: &str) -> Self {
        let host = Self { directory: tempfile::tempdir().expect("a temporary directory") };
        for path in ["bin", "root/etc", "root/run/systemd/system", "root/var/lib", "root/usr/bin"] {
            std::fs::create_dir_all(host.path(path)).expect("writable");
        }
        std::fs::write(host.path("root/etc/os-release"), release).expect("writable");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_tocsin"), host.path("root/usr/bin/tocsin"))
            .expect("writable");
        host.put(CONFIG_FILE, CONFIG);
        let firewalls = [firewall].into_iter().filter(|name| !name.is_empty());
        let tools = ["systemctl", "useradd", "chown", "mv", "cp", "mkdir", "chmod", manager];
        for name in tools.into_iter().chain(firewalls) {
            assert!(COUNTED.contains(&name));
            host.stub(name, &format!("{COUNT}{}", behaviour(name)));
        }
        host.stub("id", "#!/bin/sh\necho 0\n");
        host.stub("uname", "#!/bin/sh\ncase $1 in -m) echo x86_64;; *) echo host1;; esac\n");
        host.stub("getconf", "#!/bin/sh\necho glibc 2.36\n");
        host.stub(
            "getent",
            "#!/bin/sh\ncase $1 in ahosts) echo \"$2 STREAM\";; *) exit 0;; esac\n",
        );
        host.stub(
            "ip",
            "#!/bin/sh\necho '192.0.2.1 via 203.0.113.1 dev eth0 src 203.0.113.10 uid 0'\n",
        );
        host.stub("ss", "#!/bin/sh\ncat \"$HOST/ports\" 2>/dev/null\n");
        host.stub("journalctl", "#!/bin/sh\necho the journal\n");
        host.stub("dpkg-query", "#!/bin/sh\necho 'installed 1.0-1'\n");
        host.stub("rpm", "#!/bin/sh\necho 1.0-1\n");
        host.stub("sync", "#!/bin/sh\n");
        let tools = [
            "sh",
            "bash",
            "cat",
            "sed",
            "grep",
            "tail",
            "head",
            "tr",
            "cut",
            "sort",
            "awk",
            "df",
            "date",
            "dirname",
            "basename",
            "mktemp",
            "cksum",
            "cmp",
            "rm",
            "rmdir",
            "sleep",
            "wc",
            "printf",
            "xargs",
            "tar",
            "gzip",
            "hostname",
            "sha256sum",
            "kill",
            "env",
            "timeout",
        ];
        tools.iter().for_each(|name| host.link(name));
        host.stub("curl", "#!/bin/sh\nexit 0\n");
        host
    }

    /// Gives it a program of this machine.
    fn link(&self, name: &str) {
        let there = ["/usr/bin", "/bin"].map(|directory| Path::new(directory).join(name));
        if let Some(real) = there.iter().find(|path| path.exists()) {
            let _none_yet = std::fs::remove_file(self.path("bin").join(name));
            std::os::unix::fs::symlink(real, self.path("bin").join(name)).expect("writable");
        }
    }

    fn debian() -> Self {
        Self::new(DEBIAN, "apt-get", "ufw")
    }

    fn path(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Writes a file below the root, and returns its full path.
    fn put(&self, path: &str, text: &str) -> String {
        let path = self.path("root").join(path);
        std::fs::create_dir_all(path.with_file_name("")).expect("writable");
        std::fs::write(&path, text).expect("writable");
        path.display().to_string()
    }

    fn stub(&self, name: &str, text: &str) {
        crate::harness::write_script(&self.path("bin").join(name), text);
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new("/bin/sh");
        command.arg(setup_script()).args(arguments).env_clear().stdin(Stdio::null());
        command.env("PATH", self.path("bin")).env("HOST", self.directory.path());
        command.env("TOCSIN_SETUP_ROOT", self.path("root"));
        // The way to packages; no host of the cluster is behind it.
        command.env("http_proxy", "http://127.0.0.1:1");
        command.process_group(0);
        command
    }

    fn run_killed_at(&self, arguments: &[&str], call: Option<usize>) -> Output {
        let _no_calls_yet = std::fs::remove_file(self.path("calls"));
        let mut command = self.command(arguments);
        if let Some(call) = call {
            command.env("KILL_AT", call.to_string());
        }
        command.output().expect("a shell")
    }

    fn run(&self, arguments: &[&str]) -> Output {
        self.run_killed_at(arguments, None)
    }

    #[track_caller]
    fn succeeds(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert!(output.status.success(), "{}", text(&output));
        text(&output)
    }

    #[track_caller]
    fn ends_with(&self, arguments: &[&str], code: i32, says: &str) {
        let output = self.run(arguments);
        assert_eq!(output.status.code(), Some(code), "{}", text(&output));
        assert!(text(&output).contains(says), "{}", text(&output));
    }

    fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.path("root").join(path)).unwrap_or_default()
    }

    fn calls(&self) -> usize {
        std::fs::read_to_string(self.path("calls")).unwrap_or_default().lines().count()
    }

    /// Everything on the host that the setup may change; neither its own notes nor kept copies.
    fn state(&self) -> String {
        let mut state = String::new();
        for file in ["etc/tocsin/alertmanager.yml", "etc/tocsin/lb.yml", "etc/default/tocsin-node"]
        {
            state.push_str(&format!("{file}: {}\n", self.read(file)));
        }
        for file in ["ufw", "firewalld", "enabled", "active"] {
            let path = self.path(file);
            state.push_str(&format!(
                "{file}: {}\n",
                std::fs::read_to_string(path).unwrap_or_default()
            ));
        }
        state
    }
}

/// What a command does on the fake host, after it was counted.
fn behaviour(name: &str) -> &'static str {
    match name {
        "systemctl" => {
            r#"unit=${!#}
case $1 in
    enable) echo "$unit" >"$HOST/enabled" ;;
    disable) rm -f "$HOST/enabled" ;;
    start | restart) [ ! -e "$HOST/broken" ] || exit 1; echo "$unit" >"$HOST/active" ;;
    stop) rm -f "$HOST/active" ;;
    is-active) grep -qs "$unit" "$HOST/active" ;;
    is-enabled) grep -qs "$unit" "$HOST/enabled" && { [ "$2" = --quiet ] || echo enabled; } ;;
esac
"#
        }
        "ufw" => {
            r#": >>"$HOST/ufw"
case "$*" in
    status) echo 'Status: active' ;;
    'show added') sed 's/^/ufw allow /' "$HOST/ufw" ;;
    '--force delete allow '*) shift 3; grep -vxF -- "$*" "$HOST/ufw" >"$HOST/ufw.new"; cat "$HOST/ufw.new" >"$HOST/ufw" ;;
    allow*) shift; all="$*"; echo "${all% comment*}" >>"$HOST/ufw" ;;
esac
"#
        }
        "firewall-cmd" => {
            r#": >>"$HOST/firewalld"
rule=$(printf '%s\n' "$@" | grep -e '^--add-' -e '^--query-' -e '^--remove-')
case "$*" in
    --state) echo running ;;
    --get-zone-of-interface=eth0) echo work ;;
    *--list-all-zones) echo work; echo "  ports:" $(sed -n 's/^port=//p' "$HOST/firewalld") ;;
    *--query-*) grep -qxF -- "${rule#--query-}" "$HOST/firewalld" ;;
    *--permanent*--add-*) echo "${rule#--add-}" >>"$HOST/firewalld" ;;
    *--permanent*--remove-*) grep -vxF -- "${rule#--remove-}" "$HOST/firewalld" >"$HOST/new"; cat "$HOST/new" >"$HOST/firewalld" ;;
esac
"#
        }
        "chown" | "useradd" | "apt-get" | "dnf" | "yum" | "zypper" => "exit 0\n",
        "mv" => "/usr/bin/mv \"$@\"\n",
        "cp" => "/usr/bin/cp \"$@\"\n",
        "mkdir" => "/usr/bin/mkdir \"$@\"\n",
        "chmod" => "/usr/bin/chmod \"$@\"\n",
        other => panic!("no {other} on the host"),
    }
}

const DEBIAN: &str = "ID=debian\nVERSION_ID=\"12\"\nPRETTY_NAME=\"Debian 12\"\n";

fn text(output: &Output) -> String {
    let part = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    part(&output.stdout) + &part(&output.stderr)
}

/// The command line of the guide's script, for the second node.
const GUIDE: [&str; 8] = [
    "--node-id",
    "node2",
    "--cluster-peers",
    "203.0.113.11,203.0.113.12",
    "--listen-port",
    "9093",
    "--cluster-port",
    "9094",
];

const FLAGS: &str = "ARGS=\"--web.listen-address=:9093 --cluster.listen-address=:9094 \
--cluster.advertise-address=203.0.113.10:9094 --cluster.peer-name=node2 --cluster.peer=203.0.113.11:9094 \
--cluster.peer=203.0.113.12:9094\"";

#[test]
fn guide_options_set_up_a_node_in_eight_steps() {
    let host = Host::debian();
    let said = host.succeeds(&GUIDE);
    for step in 1..=8 {
        assert!(said.contains(&format!("[{step}/8] ")), "{said}");
    }
    assert_eq!(host.read("etc/default/tocsin-node").trim(), FLAGS);
    let rules = std::fs::read_to_string(host.path("ufw")).expect("rules");
    assert_eq!(rules, "9093/tcp\n9094/tcp\n");
    assert!(host.path("active").exists() && host.path("enabled").exists());
}

#[test]
fn a_later_allow_from_names_the_rule_that_keeps_the_port_open() {
    let narrowed = [&GUIDE[..], &["--allow-from", "198.51.100.0/24"]].concat();
    let warning = "an existing firewall rule keeps port 9093 open to everybody";
    for host in
        [Host::debian, || Host::new("ID=rocky\nVERSION_ID=\"9.4\"\n", "dnf", "firewall-cmd")]
    {
        assert!(!host().succeeds(&narrowed).contains(warning));
        let host = host();
        host.succeeds(&GUIDE);
        let said = host.succeeds(&narrowed);
        assert!(said.contains(warning), "{said}");
    }
}

#[test]
fn second_run_changes_nothing_and_says_so() {
    let host = Host::debian();
    host.succeeds(&GUIDE);
    let before = (host.state(), host.read("var/lib/tocsin-setup/log").lines().count());
    let said = host.succeeds(&GUIDE);
    assert!(said.contains("Nothing to change"), "{said}");
    assert_eq!(host.state(), before.0);
}

#[test]
fn run_with_fewer_options_keeps_what_the_first_was_told() {
    let host = Host::debian();
    host.succeeds(&[&GUIDE[..], &["--allow-from", "198.51.100.0/24"]].concat());
    let before = host.state();
    for rule in ["from 203.0.113.12 to any port 9094 ", "from 198.51.100.0/24 to any port 9094 "] {
        assert!(before.contains(rule) && !before.contains("9094/tcp"), "{before}");
    }
    let said = host.succeeds(&[]);
    assert!(said.contains("Nothing to change"), "{said}");
    assert_eq!(host.state(), before);
    host.succeeds(&["--listen-port", "9193"]);
    assert_eq!(host.read("etc/default/tocsin-node").trim(), FLAGS.replace(":9093", ":9193"));
}

#[test]
fn arguments_in_quotes_are_kept_or_refused() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/default")).expect("writable");
    let put = |text: &str| {
        std::fs::write(host.path("root/etc/default/tocsin-node"), text).expect("writable");
    };
    put("ARGS='--silences.files=\"a b*\"'\n");
    host.succeeds(&GUIDE);
    let now = host.read("etc/default/tocsin-node");
    assert!(now.ends_with(" '--silences.files=a b*'\"\n"), "{now}");
    put("ARGS=\"--log.level=debug\n--cluster.peer=old:1\n");
    host.ends_with(&GUIDE, 1, "tocsin-node:1: a quote is never closed");
}

#[test]
fn run_ended_while_it_verifies_stands() {
    let host = Host::debian();
    host.stub("curl", "#!/bin/sh\ncase $1 in -fsSk) kill -9 0 ;; esac\n");
    assert!(!host.run(&GUIDE).status.success());
    host.stub("curl", "#!/bin/sh\n");
    let said = host.succeeds(&GUIDE);
    assert!(said.contains("Nothing to change") && !said.contains("Rolling back"), "{said}");
}

#[test]
fn package_is_installed_without_questions() {
    let host = Host::debian();
    std::fs::write(host.path("new.deb"), "").expect("writable");
    host.succeeds(&["--package", host.path("new.deb").to_str().expect("text")]);
    let calls = std::fs::read_to_string(host.path("calls")).expect("calls");
    assert!(calls.contains("--force-confold"), "{calls}");
    assert!(calls.contains("DPkg::Lock::Timeout="), "{calls}");
}

/// There is no package manager to make owners and groups right.
#[test]
fn archive_gives_its_settings_to_the_service_and_edited_ones_outlive_it() {
    let host = Host::debian();
    std::fs::remove_dir_all(host.path("root/etc/tocsin")).expect("writable");
    let tree = host.path("tree");
    std::fs::create_dir_all(tree.join("etc/tocsin")).expect("writable");
    for name in ["alertmanager.yml", "lb.yml"] {
        std::fs::write(tree.join("etc/tocsin").join(name), CONFIG).expect("writable");
    }
    let archive = host.path("tocsin.tar.gz");
    let mut tar = Command::new("tar");
    let packed = tar.arg("-C").arg(&tree).arg("-czf").arg(&archive).arg(".").status();
    assert!(packed.expect("tar").success());
    host.succeeds(&["--package", archive.to_str().expect("text")]);
    let calls = std::fs::read_to_string(host.path("calls")).expect("calls");
    let settings = host.path("root/etc/tocsin");
    for path in ["", "/alertmanager.yml"] {
        let call = format!("chown root:tocsin {}{path}\n", settings.display());
        assert!(calls.contains(&call), "{calls}");
    }

    std::fs::write(settings.join("alertmanager.yml"), "# Mine.\n").expect("writable");
    let said = host.succeeds(&["--uninstall"]);
    let left: Vec<_> = std::fs::read_dir(&settings).expect("kept").flatten().collect();
    let [kept] = &left[..] else { panic!("{left:?}: {said}") };
    assert!(kept.file_name().to_string_lossy().starts_with("alertmanager.yml.undone-"), "{said}");
    assert_eq!(std::fs::read_to_string(kept.path()).expect("readable"), "# Mine.\n");
}

#[test]
fn flags_and_lines_of_the_administrator_stay() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/default")).expect("writable");
    let file = "# Mine.\nOTHER=1\nARGS=\"--log.level=debug \\\n--cluster.peer=old:1\"\n";
    std::fs::write(host.path("root/etc/default/tocsin-node"), file).expect("writable");
    host.succeeds(&GUIDE);
    let now = host.read("etc/default/tocsin-node");
    assert!(now.starts_with("# Mine.\nOTHER=1\nARGS=\"--web.listen"), "{now}");
    assert!(now.ends_with(" --log.level=debug\"\n") && !now.contains("old:1"), "{now}");
}

/// As `tocsin migrate` takes them over.
#[test]
fn addresses_that_a_run_is_not_told_stay() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/default")).expect("writable");
    let two = "--web.listen-address=127.0.0.1:9093 --web.listen-address=[::1]:9093";
    for cluster in ["0.0.0.0:9094", ""] {
        let flags = format!("{two} --cluster.listen-address={cluster} ");
        let file = format!("ARGS=\"{flags}--log.level=debug\"\n");
        std::fs::write(host.path("root/etc/default/tocsin-node"), file).expect("writable");
        host.succeeds(&[]);
        let now = host.read("etc/default/tocsin-node");
        assert!(now.starts_with(&format!("ARGS=\"{flags}")), "{now}");
        assert_eq!(now.contains("advertise-address=203.0.113.10:9094"), !cluster.is_empty());
        assert!(!now.contains("advertise-address=127"), "{now}");
    }
}

#[test]
fn balancer_gets_a_file_that_loads() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/tocsin")).expect("writable");
    host.succeeds(&["lb", "--peers", "203.0.113.10,n2:9193,[2001:db8::1]:9093"]);
    let file = host.read("etc/tocsin/lb.yml");
    for address in ["203.0.113.10:9093", "n2:9193", "[2001:db8::1]:9093"] {
        assert!(file.contains(&format!("address: \"{address}\"")), "{file}");
    }
    assert!(std::fs::read_to_string(host.path("ufw")).expect("rules").contains("8404/tcp"));
}

#[test]
fn a_balancer_is_verified_with_its_nodes() {
    let mut node = Node::solo(&[QUIET]);
    node.start();
    node.wait_ready();

    let peer = format!("127.0.0.1:{}", node.port);
    let [port, stats] = [free_port(), free_port()].map(|port| port.to_string());
    let mut balancer = tocsin();
    balancer.args(["lb", "--admin.socket=", "--backend", &peer]);
    balancer.arg(format!("--listen-address=127.0.0.1:{port}"));
    balancer.arg(format!("--stats.listen-address=127.0.0.1:{stats}"));
    let _balancer = Process::start("balancer", &mut balancer);

    let host = Host::debian();
    host.link("curl");
    let said =
        host.succeeds(&["lb", "--peers", &peer, "--listen-port", &port, "--stats-port", &stats]);
    assert!(said.contains("all nodes are up"), "{said}");
    assert!(said.contains("the test alert is visible on 2 of 2"), "{said}");
}

#[test]
fn a_server_whose_first_check_hangs_is_not_reported_as_up() {
    let mut node = Node::solo(&[QUIET]);
    node.start();
    node.wait_ready();

    let silent = tocsin_testkit::listener();
    let [port, stats] = [free_port(), free_port()];
    let servers = [node.port, silent.local_addr().expect("bound").port()]
        .map(|port| format!("127.0.0.1:{port}"));
    node.write(
        "lb.yml",
        &format!(
            "frontends: [{{bind: ['127.0.0.1:{port}']}}]\nstats: {{bind: ['127.0.0.1:{stats}']}}\n\
             backends: [{{balance: first, timeouts: {{check: 1h}}, servers: \
             [{{name: working, address: '{}'}}, {{name: silent, address: '{}'}}]}}]",
            servers[0], servers[1]
        ),
    );
    let mut balancer = tocsin();
    balancer.args(["lb", "--admin.socket=", &node.path_flag("--config.file", "lb.yml")]);
    let _balancer = Process::start("balancer", &mut balancer);

    let host = Host::debian();
    host.link("curl");
    let [port, stats] = [port, stats].map(|port| port.to_string());
    let ports = ["--listen-port", &port, "--stats-port", &stats];
    let options = ["lb", "--peers", &servers.join(","), "--timeout", "8"];

    let said = host.succeeds(&[&options[..], &ports].concat());
    assert!(said.contains("silent has not passed its health check"), "{said}");
    assert!(!said.contains("all nodes are up"), "{said}");
}

#[test]
fn a_node_with_an_access_file_that_is_not_ready_gets_a_warning() {
    let access = "grants: [{roles: [sender], anonymous: true}]";
    let mut node = Node::new(&[QUIET, ("access.yml", access)]);
    let access_flag = node.path_flag("--web.access-file", "access.yml");
    let silent_peer = tocsin_testkit::listener();
    let peer = silent_peer.local_addr().expect("bound").to_string();
    node.command.args([&access_flag, "--cluster.settle-timeout=1h", "--cluster.peer", &peer]);

    // A node stops waiting for a silent peer after ten seconds, which a busy host can take.
    node.command.env("LD_PRELOAD", crate::harness::libfaketime()).env("FAKETIME", "+0 x0.01");
    node.start();
    node.wait_ok("/-/healthy", &[]);

    let host = Host::debian();
    host.link("curl");
    let port = node.port.to_string();
    node.write("secret", "0123456789abcdef0123456789abcdef");
    let secret = node.directory.path().join("secret");
    let secret = ["--cluster-secret-file", secret.to_str().expect("text")];
    let options = ["--listen-port", &port, "--timeout", "2", "--", &access_flag];

    let said = host.succeeds(&[&GUIDE[..4], &secret, &options].concat());
    assert!(said.contains("the node is not ready after 2 seconds"), "{said}");
}

#[test]
fn a_second_run_keeps_the_edits_of_the_balancer() {
    let host = Host::debian();
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let pem = host.path("lb.pem");
    std::fs::write(&pem, made.cert.pem() + &made.signing_key.serialize_pem()).expect("writable");
    let file = host.path("root/etc/tocsin/lb.yml");
    std::fs::create_dir_all(file.with_file_name("")).expect("writable");
    std::fs::write(&file, include_str!("../../../../packaging/etc/lb.yml")).expect("writable");
    host.succeeds(&["lb", "--peers", "n1,n2,n3", "--listen-port", "9443", "--no-start"]);

    let edits = format!(
        "9443\"] # audited\n    tls: {{cert_file: {pem:?}, key_file: {pem:?}}}\n    \
         basic_auth: {{users: {{ann: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG}}}}"
    );
    let edited = host.read("etc/tocsin/lb.yml").replace("9443\"]", &edits);
    assert!(edited.contains("audited"), "{edited}");
    std::fs::write(&file, &edited).expect("writable");

    let again = ["lb", "--peers", "n4,n3,n1", "--no-start"];
    host.ends_with(&again, 0, "removing server alertmanager2 at n2:9093");
    let server = |n| format!("      - {{name: alertmanager{n}, address: \"n{n}:9093\"}}\n");
    assert_eq!(host.read("etc/tocsin/lb.yml"), edited.replace(&server(2), "") + &server(4));
    assert!(!host.state().contains("9093/tcp"), "{}", host.state());
    host.ends_with(&again, 0, "Nothing to change");

    std::fs::write(&file, "frontends: [").expect("writable");
    host.ends_with(&again, 1, "lb.yml is unchanged");
    assert_eq!(host.read("etc/tocsin/lb.yml"), "frontends: [");
}

#[test]
fn password_of_the_stats_page_is_read_once_and_kept_as_a_hash() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/tocsin")).expect("writable");
    let arguments = ["lb", "--peers", "203.0.113.10", "--stats-user", "ann", "--timeout", "1"];
    host.ends_with(&arguments, 1, "--stats-user needs a password");
    assert_eq!(host.read("etc/tocsin/lb.yml"), "");

    let input = host.path("input");
    std::fs::write(&input, "s3cret \"word\"\n").expect("writable");
    let mut command = host.command(&arguments);
    command.stdin(std::fs::File::open(&input).expect("readable"));
    let output = command.output().expect("a shell");
    assert!(output.status.success(), "{}", text(&output));
    let file = host.read("etc/tocsin/lb.yml");
    assert!(file.contains("\n  basic_auth: {users: {\"ann\": \"$2b$"), "{file}");
    let calls = std::fs::read_to_string(host.path("calls")).expect("calls");
    for said in [&text(&output), &file, &calls, &host.read("var/lib/tocsin-setup/log")] {
        assert!(!said.contains("s3cret"), "{said}");
    }

    let again = host.succeeds(&arguments);
    assert!(again.contains("Nothing to change"), "{again}");
    host.succeeds(&["lb", "--peers", "203.0.113.10,203.0.113.11", "--timeout", "1"]);
    let wider = host.read("etc/tocsin/lb.yml");
    assert!(wider.contains("203.0.113.11") && wider.contains("{\"ann\": \"$2b$"), "{wider}");
    host.ends_with(&["--stats-user", "ann"], 2, "only valid for a balancer");
}

/// Flags that stay may change where a node answers, and whom. The node here is a real one, beside the host.
#[test]
fn guarded_node_is_found_alive() {
    const USERS: &str =
        "basic_auth_users: {ann: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG}\n";
    const TLS: &str = "cert_file: node.crt, key_file: node.key";
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let below = "--web.external-url=http://x.example/alertmanager/";
    let cases = [
        (USERS.to_owned(), "", "requires a password"),
        (String::new(), below, "the test silence is visible"),
        (format!("tls_server_config: {{{TLS}}}\n"), below, "the test alert is visible on 1 of 1"),
        (format!("tls_server_config: {{{TLS}}}\n{USERS}"), "", "requires a password"),
        (
            format!("tls_server_config: {{{TLS}, client_auth_type: RequireAnyClientCert}}\n"),
            "",
            "client certificate",
        ),
    ];
    for (web, flag, says) in cases {
        let host = Host::debian();
        host.link("curl");
        let put = |name: &str, text: &str| {
            std::fs::write(host.path(name), text).expect("writable");
            host.path(name).display().to_string()
        };
        put("node.crt", &made.cert.pem());
        put("node.key", &made.signing_key.serialize_pem());
        let flags = format!("--web.config.file={} {flag}", put("web.yml", &web));
        std::fs::create_dir_all(host.path("root/etc/default")).expect("writable");
        put("root/etc/default/tocsin-node", &format!("ARGS=\"{flags}\"\n"));

        let port = free_port().to_string();
        let mut node = tocsin();
        node.arg("node").args(flags.split_whitespace()).arg("--cluster.listen-address=");
        node.arg(format!("--web.listen-address=127.0.0.1:{port}"));
        node.arg(format!("--storage.path={}", host.path("data").display()));
        node.arg(concat!(
            "--config.file=",
            env!("CARGO_MANIFEST_DIR"),
            "/packaging/etc/alertmanager.yml"
        ));
        let _node = Process::start("node", &mut node);
        let said = host.succeeds(&["--listen-port", &port]);
        assert!(said.contains(says), "{web}{flag}: {said}");

        let scheme = if web.contains(TLS) { "https" } else { "http" };
        let prefix = if flag.is_empty() { "" } else { "/alertmanager" };
        let line = said.lines().find(|line| line.contains("Node:")).expect("a report");
        assert!(line.contains(&format!(", {scheme}://")), "{line}");
        assert!(line.ends_with(&format!(":{port}{prefix}")), "{line}");
    }
}

#[test]
fn failed_start_is_undone() {
    let host = Host::debian();
    let before = host.state();
    std::fs::write(host.path("broken"), "").expect("writable");
    host.ends_with(&GUIDE, 1, "the journal");
    assert_eq!(host.state().replace("ufw: \n", ""), before.replace("ufw: \n", ""));
}

#[test]
fn uninstall_goes_back_to_the_start() {
    let host = Host::debian();
    let before = host.state();
    host.succeeds(&GUIDE);
    host.succeeds(&["--uninstall"]);
    assert_eq!(host.state(), before);
}

#[test]
fn uninstall_stops_a_service_that_a_later_run_has_restarted() {
    let host = Host::debian();
    let before = host.state();
    host.succeeds(&GUIDE);
    host.succeeds(&["--node-id", "renamed"]);

    assert!(host.succeeds(&["--uninstall"]).contains("stopping tocsin-node"));
    assert_eq!(host.state(), before);
}

#[test]
fn only_a_file_that_has_changed_since_the_last_run_gets_a_warning() {
    let host = Host::debian();
    let file = host.path("given.yml");
    let installed = host.path("root/etc/tocsin/alertmanager.yml");
    let arguments = ["--config", file.to_str().expect("text")];
    let write = |path: &Path, name: &str| {
        let config = format!("route: {{receiver: {name}}}\nreceivers: [{{name: {name}}}]\n");
        std::fs::write(path, config).expect("writable");
    };

    for name in ["first", "second"] {
        write(&file, name);
        assert!(!host.succeeds(&arguments).contains("has changed"));
    }

    write(&installed, "edited");
    let said = host.succeeds(&arguments);
    let backup =
        said.split("your version is saved as ").nth(1).and_then(|rest| rest.lines().next());
    assert!(std::fs::read_to_string(backup.expect(&said)).expect("kept").contains("edited"));
    assert!(host.read("etc/tocsin/alertmanager.yml").contains("second"));
}

#[test]
fn a_peer_list_may_name_the_node_itself() {
    let host = Host::debian();
    host.stub(
        "ip",
        "#!/bin/sh\ncase $4 in 10.0.0.1) echo local 10.0.0.1 dev lo src 10.0.0.1;;\n\
         10.*) echo $4 dev eth1 src 10.0.0.9;; *) echo $4 dev eth0 src 203.0.113.10;; esac\n",
    );

    for (peers, own) in [("127.0.1.1,10.0.0.2", "10.0.0.9"), ("10.0.0.1,10.0.0.2", "10.0.0.1")] {
        host.succeeds(&["--node-id", "a", "--cluster-peers", peers]);
        let end = format!("={own}:9094 --cluster.peer-name=a --cluster.peer=10.0.0.2:9094\"\n");
        let settings = host.read("etc/default/tocsin-node");
        assert!(settings.ends_with(&end), "{settings}");
    }
}

#[test]
fn a_flags_file_replaces_further_flags_and_variables_but_not_the_identity() {
    let host = Host::debian();
    let file = host.path("flags");
    let arguments = ["--flags-file", file.to_str().expect("text")];
    host.succeeds(&GUIDE);

    let other_node = "A=1\r\nARGS=\"--cluster.peer-name other --log.level=warn\"\r\n";
    std::fs::write(&file, other_node).expect("writable");
    host.succeeds(&arguments);
    let expected = format!("A=1\n{} --log.level=warn\"\n", FLAGS.trim_end_matches('"'));
    assert_eq!(host.read("etc/default/tocsin-node"), expected);
    assert!(host.succeeds(&arguments).contains("Nothing to change"));

    std::fs::write(&file, "").expect("writable");
    host.succeeds(&arguments);
    assert_eq!(host.read("etc/default/tocsin-node"), format!("{FLAGS}\n"));
}

#[test]
fn wrong_configuration_changes_nothing() {
    let host = Host::debian();
    let file = host.path("bad.yml");
    std::fs::write(&file, "route: {receiver: nobody}\n").expect("writable");
    let arguments = ["--config", file.to_str().expect("text")];
    host.ends_with(&arguments, 1, "and the service's flags failed");
    let named = "templates: [mine.tmpl]\nroute: {receiver: a}\nreceivers: [{name: a}]\n";
    std::fs::write(&file, named).expect("writable");
    std::fs::write(host.path("mine.tmpl"), "").expect("writable");
    host.ends_with(&arguments, 1, "/etc/tocsin/mine.tmpl cannot be read");
    let secret =
        "route: {receiver: a}\nreceivers: [{name: a, webhook_configs: [{url_file: gone}]}]\n";
    std::fs::write(&file, secret).expect("writable");
    host.ends_with(&arguments, 1, "gone is missing");
    assert_eq!(host.read(CONFIG_FILE), CONFIG);
    assert!(!host.path("root/etc/tocsin/alertmanager.yml.new").exists());
}

#[test]
fn further_flags_are_checked_kept_and_replaced() {
    let host = Host::debian();
    host.succeeds(&GUIDE);
    let config = "route: {receiver: a}\nreceivers: [{name: a}]\n";
    std::fs::write(host.path("root/etc/tocsin/alertmanager.yml"), config).expect("writable");

    let heartbeat = "--alerts.heartbeat=alertname=\"Dead man's\"";
    let stored = r#" '--alerts.heartbeat=alertname=\"Dead man\\'s\"'"#;

    host.succeeds(&["--", heartbeat, "--notify.dry-run"]);
    host.succeeds(&["--", "--no-notify.dry-run"]);
    let settings = host.read("etc/default/tocsin-node");
    assert!(settings.ends_with(&format!("{stored} --no-notify.dry-run\"\n")), "{settings}");

    host.ends_with(&["--", "--web.access-file=absent.yml"], 1, "absent.yml");
    host.ends_with(&["--", "--cluster.peer-name=a"], 2, "use the options of tocsin-setup");
    assert_eq!(host.read("etc/default/tocsin-node"), settings);

    host.succeeds(&["--", "--alerts.heartbeat=a=b"]);
    assert!(!host.read("etc/default/tocsin-node").contains("man"));
}

#[test]
fn dry_run_writes_nothing() {
    let host = Host::debian();
    let said = host.succeeds(&[&GUIDE[..], &["--dry-run"]].concat());
    assert!(said.contains("would: "), "{said}");
    assert_eq!(host.state(), Host::debian().state());
    assert!(!host.path("root/var/lib/tocsin-setup").exists());
}

#[test]
fn wrong_words_and_hosts_are_refused_by_code() {
    let host = Host::debian();
    host.ends_with(&["--listen-port", "70000"], 2, "not a port");
    host.ends_with(&["--node-id", "a\"; rm"], 2, "characters");
    host.ends_with(&["--nonsense"], 2, "unknown option");
    host.ends_with(&["lb"], 2, "needs --peers");
    let taken = "LISTEN 0 128 0.0.0.0:9093 0.0.0.0:* users:((\"alertmanager\",pid=77,fd=3))\n";
    std::fs::write(host.path("ports"), taken).expect("writable");
    host.ends_with(&GUIDE, 1, "port 9093 is taken by alertmanager (process 77)");
    host.ends_with(
        &["--no-start"],
        0,
        "so tocsin-node cannot start yet; stop and disable that program",
    );
    host.stub("id", "#!/bin/sh\necho 1000\n");
    host.ends_with(&GUIDE, 5, "root");
}

/// Every system of the list, by the words of its os-release; `manager` empty where it is refused.
#[test]
fn systems_are_told_apart() {
    let cases = [
        ("debian", "", "12", "apt-get"),
        ("debian", "", "11", "apt-get"),
        ("debian", "", "10", ""),
        ("ubuntu", "debian", "22.04", "apt-get"),
        ("ubuntu", "debian", "20.04", "apt-get"),
        ("ubuntu", "debian", "18.04", ""),
        ("ubuntu", "debian", "24.04", "apt-get"),
        ("rhel", "fedora", "9.4", "dnf"),
        ("almalinux", "rhel centos fedora", "9.3", "dnf"),
        ("rocky", "rhel centos fedora", "8.9", "dnf"),
        ("rocky", "rhel centos fedora", "9.0", "dnf"),
        ("ol", "fedora", "9.2", "dnf"),
        ("centos", "rhel fedora", "7", ""),
        ("fedora", "", "39", "dnf"),
        ("fedora", "", "38", ""),
        ("amzn", "fedora", "2023", "yum"),
        ("amzn", "fedora", "2", ""),
        ("opensuse-leap", "suse opensuse", "15.6", "zypper"),
        ("linuxmint", "ubuntu debian", "21", "apt-get"),
        ("arch", "", "", ""),
    ];
    for (id, like, version, manager) in cases {
        let release = format!("ID={id}\nID_LIKE=\"{like}\"\nVERSION_ID=\"{version}\"\n");
        let tool = if manager.is_empty() { "dnf" } else { manager };
        let host = Host::new(&release, tool, if tool == "apt-get" { "" } else { "firewall-cmd" });
        let output = host.run(&GUIDE);
        let expected = if manager.is_empty() { 3 } else { 0 };
        assert_eq!(output.status.code(), Some(expected), "{id} {version}: {}", text(&output));
        if expected == 0 && tool != "apt-get" {
            assert!(host.read("etc/sysconfig/tocsin-node").contains(FLAGS), "{id}");
            let rules = std::fs::read_to_string(host.path("firewalld")).expect("rules");
            assert!(rules.starts_with("port=9093/tcp\nport=9094/tcp\n"), "{rules}");
            // That of the default route's device.
            assert!(host.read("var/lib/tocsin-setup/log").contains("firewalld\twork\tport="));
        }
    }
}

#[test]
fn flags_go_into_the_file_that_the_unit_reads_last() {
    let host = Host::debian();
    std::fs::create_dir_all(host.path("root/etc/sysconfig")).expect("writable");
    std::fs::write(host.path("root/etc/sysconfig/tocsin-node"), "ARGS=\"\"\n").expect("writable");

    host.succeeds(&GUIDE);
    assert!(host.read("etc/sysconfig/tocsin-node").contains(FLAGS));
}

#[test]
fn no_test_alert_is_sent_while_a_node_lacks_the_test_silence() {
    let host = Host::debian();
    host.link("curl");
    let port = free_port().to_string();
    let _strangers = ["127.0.0.1", "127.0.0.2"].map(|address| {
        let mut node = tocsin();
        node.args(["node", "--cluster.listen-address="]);
        node.arg(format!("--web.listen-address={address}:{port}"));
        node.arg(format!("--storage.path={}", host.path(address).display()));
        node.arg(concat!(
            "--config.file=",
            env!("CARGO_MANIFEST_DIR"),
            "/packaging/etc/alertmanager.yml"
        ));

        let process = Process::start("node", &mut node);
        let socket = format!("{address}:{port}");
        let listens = || std::net::TcpStream::connect(&socket).ok();
        eventually("the node listens", Duration::from_secs(30), listens);
        process
    });

    let said = host.succeeds(&["--listen-port", &port, "--cluster-peers", "127.0.0.2"]);
    assert!(said.contains("no test alert was sent, because its silence did not"), "{said}");
    assert!(!said.contains("the test alert is visible"), "{said}");
}

#[test]
fn old_c_library_is_refused() {
    let host = Host::debian();
    host.stub("getconf", "#!/bin/sh\necho glibc 2.27\n");
    host.ends_with(&GUIDE, 3, "glibc 2.28");

    host.stub("getconf", "#!/bin/sh\necho glibc 2.28\n");
    host.succeeds(&GUIDE);
}

/// Killed after any command that it calls, a run is completed by the next one, or undone by `--uninstall`.
#[test]
fn run_killed_halfway_is_rolled_back_by_the_next() {
    let whole = Host::debian();
    whole.succeeds(&GUIDE);

    let host = Host::debian();
    let killed = host.run_killed_at(&GUIDE, Some(whole.calls() / 2));
    assert!(!killed.status.success(), "{}", text(&killed));

    let output = host.succeeds(&GUIDE);
    assert!(output.contains("An earlier run was interrupted. Rolling back"), "{output}");
    assert_eq!(host.state(), whole.state());
}

#[test]
fn run_killed_at_every_seventh_call_is_mended_by_the_next() {
    check_killed_runs(7);
}

#[test]
fn run_killed_anywhere_is_mended_by_the_next_level_2() {
    check_killed_runs(1);
}

/// Kills a run at every `step`th call. The way to recover alternates from call to call, so `step`
/// must be odd to try both ways.
fn check_killed_runs(step: usize) {
    let config = concat!(env!("CARGO_MANIFEST_DIR"), "/packaging/etc/alertmanager.yml");
    let arguments = [&GUIDE[..], &["--config", config]].concat();
    let bare = |host: &Host| host.state().replace("ufw: \n", "");
    let whole = Host::debian();
    let untouched = bare(&whole);
    whole.succeeds(&arguments);
    let (calls, wanted) = (whole.calls(), whole.state());
    assert!(calls > 20, "{calls} calls");
    for call in (1..=calls).step_by(step) {
        let host = Host::debian();
        let killed = host.run_killed_at(&arguments, Some(call));
        assert!(!killed.status.success(), "call {call}: {}", text(&killed));
        if call % 2 == 0 {
            host.succeeds(&arguments);
            assert_eq!(host.state(), wanted, "killed at call {call}");
        }
        host.succeeds(&["--uninstall"]);
        assert_eq!(bare(&host), untouched, "killed at call {call}");
    }
}
