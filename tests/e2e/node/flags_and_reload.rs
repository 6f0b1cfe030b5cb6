//! A node's command line and log lines as tools read them, and what a reload changes: all or nothing, told everywhere.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use serde_json::Value;
use tempfile::TempDir;

use crate::harness::node::{Node, listening_port};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http, needs};
use tocsin_testkit::Process;

const GOOD: &str = "route: {receiver: r}\nreceivers: [{name: r}]\n";
const OTHER: &str = "route: {receiver: s, group_wait: 7s}\nreceivers: [{name: s}]\n";
const BAD: &str = "route:\n  receiver: nobody\n  group_wiat: 1s\nreceivers:\n- name: r\n";

/// Starts a node on a port of the kernel's choice, with its flags in an argument file.
fn start(extra: &[&str]) -> Node {
    let mut node = Node::without_flags(&[("alertmanager.yml", GOOD)]);
    let [config, storage] = node.absolute_paths();
    let flags =
        [&config, &storage, "--cluster.listen-address=", "--web.listen-address=127.0.0.1:0"];
    node.write("flags", &[&flags, extra].concat().join("\n"));
    node.command.args(["node", &format!("@{}", path(&node.directory, "flags"))]);

    node.start();
    node.wait_port();
    node.wait_ready();
    node
}

fn get(node: &Node, path: &str) -> http::Answer {
    http::get(node.port, path).expect("answers")
}

/// The running configuration as the API shows it.
fn shown_config(node: &Node) -> Value {
    get(node, "/api/v2/status").json()["config"].clone()
}

fn metric(node: &Node, name: &str) -> f64 {
    let body = get(node, "/metrics").body;
    let value = body.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap_or_else(|| panic!("no {name} in\n{body}")).parse().expect("a number")
}

/// Whether the page says that the file is not what is in effect.
fn page_warns(node: &Node) -> bool {
    get(node, "/").body.contains("The configuration file could not be loaded")
}

fn path(directory: &TempDir, name: &str) -> String {
    directory.path().join(name).display().to_string()
}

fn write(directory: &TempDir, name: &str, text: &str) {
    std::fs::write(directory.path().join(name), text).expect("writable");
}

const SUCCESSFUL: &str = "alertmanager_config_last_reload_successful";
const HASH: &str = "alertmanager_config_hash";

/// Nothing has changed, and the metric says that something was wrong.
#[track_caller]
fn check_unchanged(node: &Node, shown: &Value, hash: f64) {
    assert_eq!(metric(node, SUCCESSFUL), 0.0);
    assert_eq!(metric(node, HASH), hash);
    assert_eq!(&shown_config(node), shown);
    assert_eq!(get(node, "/-/ready").status, 200);
    assert!(page_warns(node), "the page says nothing of the failed reload");
}

#[test]
fn bad_file_changes_nothing_and_a_good_one_all_by_request() {
    let mut node = start(&[]);
    let (shown, hash) = (shown_config(&node), metric(&node, HASH));
    assert_eq!(metric(&node, SUCCESSFUL), 1.0);
    assert!(!page_warns(&node));

    node.write("alertmanager.yml", BAD);
    let answer = node.reload();
    assert_eq!(answer.status, 500);
    let start = format!("failed to reload config: {}:", path(&node.directory, "alertmanager.yml"));
    assert!(answer.body.starts_with(&start), "{}", answer.body);
    assert!(answer.body.contains("and 1 more mistake"), "{}", answer.body);
    check_unchanged(&node, &shown, hash);
    let told = node.wait_line("Loading configuration file failed");
    for part in ["level=ERROR", "component=configuration", "alertmanager.yml:", "1 more mistake"] {
        assert!(told.contains(part), "no {part} in {told}");
    }

    node.write("alertmanager.yml", OTHER);
    assert_eq!(node.reload().status, 200);
    check_changed(&mut node, &shown, hash);
}

#[track_caller]
fn check_changed(node: &mut Node, shown: &Value, hash: f64) {
    assert_eq!(metric(node, SUCCESSFUL), 1.0);
    assert!(!page_warns(node));
    assert_ne!(metric(node, HASH), hash);
    assert_ne!(&shown_config(node), shown);
    let original = shown_config(node)["original"].as_str().expect("a text").to_owned();
    assert!(original.contains("group_wait: 7s"), "{original}");
    node.wait_line("Completed loading of configuration file");
}

#[test]
fn a_reload_logs_whether_any_file_has_changed() {
    let config = |url: &str| {
        format!(
            "route: {{receiver: r}}\ntemplates: ['*.tmpl']\nreceivers: [{{name: r, \
             webhook_configs: [{{url: 'http://127.0.0.1:9/{url}'}}, {{url_file: url}}]}}]\n"
        )
    };
    let node = start(&[]);
    let mut expected = [0, 0];

    for (file, text, is_changed) in [
        ("url", "http://127.0.0.1:9/a", false),
        ("alertmanager.yml", &*config("a"), true),
        ("alertmanager.yml", &*config("a"), false),
        ("alertmanager.yml", &*config("b"), true),
        ("a.tmpl", "{{ define \"a\" }}a{{ end }}", true),
        ("url", "http://127.0.0.1:9/b", true),
        ("url", "http://127.0.0.1:9/b", false),
    ] {
        node.write(file, text);
        assert_eq!(node.reload().status, 200);

        expected[usize::from(is_changed)] += 1;
        eventually(&format!("{file}: changed={is_changed}"), Duration::from_secs(30), || {
            (["changed=false", "changed=true"].map(|text| node.logged(text)) == expected)
                .then_some(())
        });
    }
}

#[test]
fn bad_file_changes_nothing_and_a_good_one_all_by_signal() {
    let mut node = start(&[]);
    let (shown, hash) = (shown_config(&node), metric(&node, HASH));
    node.write("alertmanager.yml", BAD);
    node.process().signal("HUP");
    node.wait_line("Loading configuration file failed");
    check_unchanged(&node, &shown, hash);

    node.write("alertmanager.yml", OTHER);
    node.process().signal("HUP");
    node.wait_line("Completed loading of configuration file");
    check_changed(&mut node, &shown, hash);
    node.process().signal("TERM");
    assert!(node.process().wait_end(Duration::from_secs(30)).success());
}

#[test]
fn hangup_during_the_start_reloads_after_it() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    // The start waits until somebody writes to this.
    let file = path(&directory, "alertmanager.yml");
    assert!(Command::new("mkfifo").arg(&file).status().expect("mkfifo runs").success());
    let mut command = tocsin();
    command.args(["node", "--cluster.listen-address=", "--web.listen-address=127.0.0.1:0"]);
    command.args(["--config.file", &file, "--storage.path", &path(&directory, "data")]);
    let mut process = Process::start("node", &mut command);
    let mut pipe = eventually("it reads its file", Duration::from_secs(30), || {
        let flags = OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC;
        rustix::fs::open(&file, flags, Mode::empty()).ok().map(File::from)
    });
    write(&directory, "other.yml", OTHER);
    std::fs::rename(path(&directory, "other.yml"), &file).expect("writable");
    process.signal("HUP");
    pipe.write_all(GOOD.as_bytes()).expect("it still reads");
    drop(pipe);
    let port = process.wait_line("the port it listens on", listening_port);
    eventually("it has reloaded", Duration::from_secs(30), || {
        http::get(port, "/api/v2/status").ok().filter(|answer| answer.body.contains("wait: 7s"))
    });
}

/// In upstream's words, which log alerts look for.
#[test]
fn times_of_routes_that_do_not_go_together_are_told() {
    let mut node = start(&[]);
    node.write(
        "alertmanager.yml",
        "route: {receiver: r, repeat_interval: 1m}\nreceivers: [{name: r}]\n",
    );
    assert_eq!(node.reload().status, 200);
    let told = node.wait_line("repeat_interval is less than group_interval.");
    let values = "component=configuration repeat_interval=1m0s group_interval=5m0s route={}";
    assert!(told.contains("level=WARN") && told.ends_with(values), "{told}");
}

#[test]
fn silences_are_logged_by_their_own_component() {
    let mut node = start(&["--log.silences"]);
    let silence = serde_json::json!({
        "matchers": [{"name": "a", "value": "b", "isRegex": false}],
        "startsAt": "2026-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
        "createdBy": "me", "comment": "c",
    });
    let posted = http::post_json(node.port, "/api/v2/silences", &silence.to_string());
    assert_eq!(posted.expect("answers").status, 200);
    let told = node.wait_line("create silence");
    assert!(told.contains(" component=silences Id="), "{told}");
}

#[test]
fn json_lines_have_the_keys_of_every_line() {
    let mut node = start(&["--log.format=json", "--log.level=debug"]);
    assert_eq!(node.reload().status, 200);
    node.process().signal("TERM");
    assert!(node.process().wait_end(Duration::from_secs(30)).success());
    let lines = node.process().output();
    assert!(lines.len() > 3, "{lines:?}");
    for line in lines {
        let event: Value = serde_json::from_str(&line).unwrap_or_else(|e| panic!("{e} in {line}"));
        for key in ["time", "level", "source", "msg"] {
            assert!(event[key].as_str().is_some_and(|text| !text.is_empty()), "{key} in {line}");
        }
        let start = ["{\"time\":", ",\"level\":", ",\"source\":", ",\"msg\":"];
        let places: Vec<_> = start.iter().map(|key| line.find(key)).collect();
        assert!(places.is_sorted() && places[0] == Some(0), "{line}");
    }
}

/// For `journalctl -p warning`. The journal is who holds the file that `JOURNAL_STREAM` names.
#[test]
fn lines_for_the_journal_begin_with_their_severity() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let journal = File::create(directory.path().join("journal")).expect("a file");
    let about = journal.metadata().expect("is there");
    let mut command = tocsin();
    command.args(["node", "--config.file=/nowhere", "--web.listen-address=127.0.0.1:0"]);
    command.args(["--cluster.listen-address=", "--storage.path"]).arg(directory.path());
    command.env("JOURNAL_STREAM", format!("{}:{}", about.dev(), about.ino())).stderr(journal);
    assert!(!command.status().expect("runs").success());
    let lines = std::fs::read_to_string(directory.path().join("journal")).expect("is text");
    assert!(lines.lines().any(|line| line.starts_with("<3>time=")), "{lines}");
    assert!(lines.lines().any(|line| line.starts_with("<6>time=")), "{lines}");
}

#[test]
fn unknown_feature_is_refused_in_upstreams_words() {
    let (code, text) = refused(&["node", "--enable-feature=nope"]);
    assert_eq!(code, Some(1), "{text}");
    for part in [
        "level=ERROR",
        "msg=\"error parsing the feature flag list\"",
        "err=\"unknown option 'nope' for --enable-feature\"",
    ] {
        assert!(text.contains(part), "no {part} in {text}");
    }
    let (code, text) = refused(&["node", "--enable-feature=classic-mode,utf8-strict-mode"]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("cannot have both classic and UTF-8 modes enabled"), "{text}");
}

fn refused(flags: &[&str]) -> (Option<i32>, String) {
    let output = tocsin().args(flags).output().expect("the binary runs");
    assert_eq!(output.stdout.is_empty(), !flags.contains(&"--config.check"), "{output:?}");
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn check_reads_what_the_nodes_know_each_other_by() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    write(&directory, "alertmanager.yml", GOOD);
    write(&directory, "tls.yml", "tls_server_config: {cert: c, key_file: none.key}\n");
    let config = format!("--config.file={}", path(&directory, "alertmanager.yml"));
    let tls = format!("--cluster.tls-config={}", path(&directory, "tls.yml"));
    let (code, text) = refused(&["node", "--config.check", &config, &tls]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("none.key: no such file"), "{text}");
}

#[test]
fn a_failed_start_prints_its_cause_once_and_logs_the_file() {
    let directory = TempDir::new().expect("a directory");
    write(&directory, "wrong.yml", "route: {reciever: a}");

    for (file, cause) in [("absent.yml", "no such file"), ("wrong.yml", "unknown key")] {
        let mut command = tocsin();
        command.args(["node", "--web.listen-address=127.0.0.1:0", "--cluster.listen-address="]);
        command.arg(format!("--config.file={file}")).current_dir(&directory);

        let output = command.output().expect("runs");
        let said = String::from_utf8_lossy(&output.stderr);
        let last = said.lines().last().expect("a line");

        assert_eq!(output.status.code(), Some(1), "{said}");
        assert_eq!(said.matches(cause).count(), 1, "{said}");
        assert!(last.contains("level=ERROR") && last.contains(file), "{said}");
    }
}

#[test]
fn missing_argument_file_is_one_clear_line() {
    let (code, text) = refused(&["node", "@/nonexistent/flags"]);
    assert_eq!(code, Some(1), "{text}");
    assert!(text.contains("/nonexistent/flags") && text.lines().count() == 1, "{text}");
}

#[test]
fn events_are_lines_of_standard_output() {
    let mut node = start(&["--enable-feature=event-recorder"]);
    node.write("alertmanager.yml", &format!("{GOOD}event_recorder: {{stdout_outputs: [{{}}]}}\n"));
    let reloaded = http::request(node.port, "POST", "/-/reload", &[], "").expect("answers");
    assert_eq!(reloaded.status, 200, "{}", reloaded.body);
    let alert = serde_json::json!([{"labels": {"alertname": "Down"}}]);
    let posted = http::post_json(node.port, "/api/v2/alerts", &alert.to_string()).expect("answers");
    assert_eq!(posted.status, 200, "{}", posted.body);
    let created: Value = node.process().wait_line("the event of the alert", |line| {
        let event: Value = serde_json::from_str(line).ok()?;
        event["data"].get("alertCreated").cloned()
    });
    assert_eq!(created["alert"]["name"], "Down");
}

#[test]
fn node_takes_no_huge_pages_whatever_the_system_prefers() {
    let mut node = start(&[]);
    let status = std::fs::read_to_string(format!("/proc/{}/status", node.process().pid()));
    let status = status.expect("it lives");
    assert!(status.contains("THP_enabled:\t0"), "{status}");
}

#[test]
fn privileged_start_is_said_once_and_nothing_else_is_needed() {
    let mut node = start(&[]);
    let root = needs::is_met(needs::root("the check of the warning"));
    assert_eq!(get(&node, "/-/ready").status, 200);
    node.process().wait_line("the address", listening_port);
    let said =
        node.process().output().iter().filter(|line| line.contains("running as root")).count();
    assert_eq!(said, usize::from(root));
}

/// Calls the binary by another name.
fn call_as(directory: &Path, name: &str, flags: &[&str]) -> Output {
    let link = directory.join(name);
    symlink(env!("CARGO_BIN_EXE_tocsin"), &link).expect("a link");
    Command::new(link).args(flags).output().expect("the binary runs")
}

#[test]
fn version_has_upstreams_form_under_upstreams_name() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let output = call_as(directory.path(), "alertmanager", &["--version"]);
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    let text = String::from_utf8(output.stdout).expect("text");
    assert!(text.starts_with("alertmanager, version "), "{text}");
    for part in ["(branch: ", ", revision: ", "\n  build user: ", "\n  platform: "] {
        assert!(text.contains(part), "no {part:?} in {text}");
    }
    let output = call_as(directory.path(), "prometheus-alertmanager", &["--nope"]);
    assert_eq!(output.status.code(), Some(1));
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "alertmanager: error: unknown long flag '--nope', try --help\n"
    );
}

#[test]
fn every_version_output_names_the_commit() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let version = |name| {
        let output = call_as(directory.path(), name, &["--version"]);
        String::from_utf8([output.stdout, output.stderr].concat()).expect("text")
    };
    let (suffix, revision) = match env!("TOCSIN_REVISION") {
        "" => (String::new(), "unknown"),
        commit => (format!(" (commit {commit})"), commit),
    };

    assert_eq!(version("tocsin"), format!("tocsin {}{suffix}\n", env!("CARGO_PKG_VERSION")));
    for name in ["alertmanager", "amtool"] {
        assert!(version(name).contains(&format!("revision: {revision})")), "{name}");
    }
}

#[test]
fn the_unspecified_ipv4_address_takes_both_families_where_the_host_has_them() {
    let [web, cluster] = [0; 2].map(|_| free_port());
    let directory = TempDir::new().expect("a temporary directory");
    std::fs::write(directory.path().join("alertmanager.yml"), GOOD).expect("writable");

    let mut command = tocsin();
    command
        .current_dir(&directory)
        .arg(format!("--web.listen-address=0.0.0.0:{web}"))
        .arg(format!("--cluster.listen-address=0.0.0.0:{cluster}"))
        .arg(format!("--cluster.advertise-address=127.0.0.1:{cluster}"));
    let _process = Process::start("node", &mut command);

    let probe = std::net::TcpListener::bind("[::1]:0")
        .map(drop)
        .map_err(|error| format!("the check of IPv6 needs the address ::1 ({error})"));
    let has_ipv6 = needs::is_met(probe);

    for port in [web, cluster] {
        let connect = |host: &str| std::net::TcpStream::connect((host, port)).ok();
        eventually("it listens", Duration::from_secs(30), || connect("127.0.0.1"));
        assert_eq!(connect("::1").is_some(), has_ipv6);
    }
}
