//! `tocsin migrate` from what Debian's Alertmanager left behind and the guide's haproxy.cfg.

use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::json;

use crate::harness::node::{Node, QUIET};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, from_now, http};
use tocsin_testkit::Process;

/// A file that Alertmanager 0.25 takes too: it knows no `subject` and `body` of mails.
const CONFIG: &str = "route: {receiver: a, group_by: [alertname]}
receivers: [{name: a, webhook_configs: [{url: 'http://127.0.0.1:9/'}]}]
templates: ['mine/*.tmpl']
";

const HAPROXY: &str = include_str!("../../golden/guide_haproxy.cfg");

/// A host with both installed, as a directory.
struct Host {
    root: tempfile::TempDir,
}

impl Host {
    fn new() -> Self {
        let host = Self { root: tempfile::tempdir().expect("a temporary directory") };
        host.put("etc/prometheus/alertmanager.yml", CONFIG);
        host.put("etc/prometheus/mine/one.tmpl", "{{ define \"one\" }}1{{ end }}\n");
        host.put("etc/haproxy/haproxy.cfg", HAPROXY);
        host.put(
            "lib/systemd/system/prometheus-alertmanager.service",
            "[Service]\nEnvironmentFile=/etc/default/prometheus-alertmanager\nExecStart=/usr/bin/prometheus-alertmanager $ARGS\n",
        );
        host.put(
            "etc/default/prometheus-alertmanager",
            "ARGS=\"--cluster.peer=203.0.113.11:9094 --storage.path=/var/lib/prometheus/alertmanager --nonsense=1\"\n",
        );
        host.put("etc/default/tocsin-node", "# Mine.\nARGS=\"\"\n");
        host
    }

    fn path(&self, path: &str) -> PathBuf {
        self.root.path().join(path)
    }

    fn put(&self, path: &str, text: &str) {
        let path = self.path(path);
        std::fs::create_dir_all(path.parent().expect("below the root")).expect("writable");
        std::fs::write(path, text).expect("writable");
    }

    fn read(&self, path: &str) -> String {
        std::fs::read_to_string(self.path(path)).unwrap_or_default()
    }

    fn migrate(&self, arguments: &[&str]) -> Output {
        let mut command = tocsin();
        command.arg("migrate").arg("--root").arg(self.root.path()).args(arguments);
        command.output().expect("the binary runs")
    }

    /// Every file below the root with its text; settings as text, the rest by length.
    fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let (mut files, mut waiting) = (Vec::new(), vec![self.root.path().to_owned()]);
        while let Some(directory) = waiting.pop() {
            for entry in std::fs::read_dir(directory).expect("readable").flatten() {
                match entry.path() {
                    path if path.is_dir() => waiting.push(path),
                    path => files.push((path.clone(), std::fs::read(&path).expect("readable"))),
                }
            }
        }
        files.sort();
        files
    }
}

/// Any node on a storage directory.
fn serve(mut command: Command, config: &Path, storage: &Path) -> (Process, u16) {
    let port = free_port();
    command
        .arg(format!("--config.file={}", config.display()))
        .arg(format!("--storage.path={}", storage.display()))
        .arg(format!("--web.listen-address=127.0.0.1:{port}"))
        .arg("--cluster.listen-address=");
    let process = Process::start("node", &mut command);
    eventually("the node is ready", Duration::from_secs(60), || {
        http::get(port, "/-/ready").ok().filter(|answer| answer.status == 200)
    });
    (process, port)
}

fn node() -> Command {
    let mut command = tocsin();
    command.arg("node");
    command
}

fn silence(port: u16, comment: &str) -> String {
    let body = json!({
        "matchers": [{"name": "alertname", "value": "A", "isRegex": false, "isEqual": true}],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "me", "comment": comment,
    });
    let answer = http::post_json(port, "/api/v2/silences", &body.to_string()).expect("an answer");
    answer.json()["silenceID"].as_str().expect("an id").to_owned()
}

fn states(port: u16) -> Vec<(String, String)> {
    let silences = http::get(port, "/api/v2/silences").expect("an answer").json();
    let text = |value: &serde_json::Value| value.as_str().unwrap_or("").to_owned();
    let list = silences.as_array().expect("a list").iter();
    list.map(|s| (text(&s["comment"]), text(&s["status"]["state"]))).collect()
}

fn said(output: &Output) -> String {
    format!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    )
}

#[test]
fn debian_installation_is_taken_over_and_given_back() {
    let host = Host::new();
    let storage = host.path("var/lib/prometheus/alertmanager");
    std::fs::create_dir_all(&storage).expect("writable");
    let config = host.path("etc/prometheus/alertmanager.yml");
    let (mut old, port) = serve(Command::new("prometheus-alertmanager"), &config, &storage);
    let id = silence(port, "from the old one");

    // Alertmanager serves before it handles signals, and reloads only afterwards. An earlier signal
    // would end it without a snapshot.
    assert_eq!(http::status(port, "POST", "/-/reload", &[]), 200);
    old.signal("TERM");
    old.wait_end(Duration::from_secs(30));

    let before = host.files();
    let looked = host.migrate(&["--check"]);
    assert!(looked.status.success(), "{}", said(&looked));
    assert_eq!(host.files(), before, "--check changes nothing");

    let done = host.migrate(&[]);
    let text = said(&done);
    assert!(done.status.success(), "{text}");
    for part in [
        "silences: 1 entries, 1 within the retention",
        "left out: --nonsense=1: unknown long flag '--nonsense'",
        "line 5: chroot /var/lib/haproxy",
        "the socket is /run/tocsin-lb/lb.sock",
    ] {
        assert!(text.contains(part), "{part:?} in {text}");
    }
    assert_eq!(
        host.read("etc/tocsin/alertmanager.yml"),
        host.read("etc/prometheus/alertmanager.yml")
    );
    assert!(host.path("etc/tocsin/mine/one.tmpl").exists());
    assert_eq!(
        host.read("etc/default/tocsin-node"),
        "# Mine.\nARGS=\"--cluster.peer=203.0.113.11:9094\"\n"
    );
    let balancer = host.read("etc/tocsin/lb.yml");
    assert!(balancer.contains("203.0.113.12:9093") && !balancer.contains("daemon"), "{balancer}");

    let again = said(&host.migrate(&[]));
    assert!(!again.contains(" written"), "{again}");

    let copy = host.path("var/lib/tocsin");
    let (mut new, port) = serve(node(), &host.path("etc/tocsin/alertmanager.yml"), &copy);
    eventually("the silence is there", Duration::from_secs(30), || {
        let there = http::get(port, &format!("/api/v2/silence/{id}")).ok()?;
        (there.status == 200 && there.json()["status"]["state"] == "active").then_some(())
    });
    let busy = host.migrate(&[]);
    assert!(!busy.status.success() && said(&busy).contains("a node is running"), "{busy:?}");
    new.signal("TERM");
    new.wait_end(Duration::from_secs(30));

    let back = host.migrate(&["--undo"]);
    assert!(back.status.success(), "{}", said(&back));
    assert!(said(&back).contains("/var/lib/tocsin/silences was kept"), "{}", said(&back));
    assert!(copy.join("silences").exists(), "who goes back needs it");
    std::fs::remove_dir_all(&copy).expect("the node's own files go");
    assert_eq!(host.files(), before, "--undo leaves what was there");
}

#[test]
fn undo_names_and_counts_each_file_once() {
    let host = Host::new();
    host.put("etc/tocsin/lb.yml", "");
    host.put("var/lib/tocsin/silences", "newer");
    let twice = |path| format!("new\t{path}\t0\nfile\t{path}\t{path}.bak\t0\n");
    host.put(
        "var/lib/tocsin-setup/migrate",
        &(twice("/var/lib/tocsin/silences") + &twice("/etc/tocsin/lb.yml")),
    );

    let undone = said(&host.migrate(&["--undo"]));
    assert_eq!(undone.matches("silences was kept").count(), 1, "{undone}");
    assert!(undone.contains("1 file was restored"), "{undone}");
}

/// The manual has people add the cluster's secret between two runs.
#[test]
fn second_run_keeps_what_was_changed_since_the_first() {
    let host = Host::new();
    host.put("etc/default/tocsin-node", "ARGS=\"--log.level=debug --cluster.peer=old:1\"\n");
    assert!(host.migrate(&[]).status.success());
    let flags = host.read("etc/default/tocsin-node");
    assert_eq!(flags, "ARGS=\"--cluster.peer=203.0.113.11:9094 --log.level=debug\"\n");

    let secret = " --cluster.secret-file=/etc/tocsin/cluster.secret\"\n";
    let edited = [
        ("etc/default/tocsin-node", flags.replace("203.0.113.11", "node1").replace("\"\n", secret)),
        ("etc/tocsin/lb.yml", host.read("etc/tocsin/lb.yml") + "# Mine.\n"),
    ];
    edited.iter().for_each(|(path, text)| host.put(path, text));
    host.put("etc/prometheus/alertmanager.yml", &format!("# Newer.\n{CONFIG}"));
    let again = said(&host.migrate(&[]));
    for (path, text) in &edited {
        assert_eq!(host.read(path), *text, "{again}");
        assert!(again.contains(&format!("/{path} was not overwritten")), "{again}");
    }
    assert!(host.read("etc/tocsin/alertmanager.yml").starts_with("# Newer."), "{again}");

    let undone = said(&host.migrate(&["--undo"]));
    assert!(host.read("etc/default/tocsin-node").contains("old:1"), "{undone}");
    let left = host.files();
    for (path, text) in &edited {
        let kept =
            left.iter().find(|(at, _)| at.to_string_lossy().contains(&format!("{path}.undone-")));
        assert_eq!(kept.map(|(_, bytes)| &**bytes), Some(text.as_bytes()), "{undone}");
    }
}

#[test]
fn a_second_run_stops_if_the_original_has_changed_after_an_edit() {
    let host = Host::new();
    assert!(host.migrate(&[]).status.success());
    let edit = |name: &str| host.put(name, &format!("{}# {name}\n", host.read(name)));

    // An edit of the copy does not hide an earlier change of the original.
    edit("etc/prometheus/alertmanager.yml");
    edit("etc/tocsin/alertmanager.yml");
    for _ in 0..2 {
        let stopped = host.migrate(&[]);
        assert!(!stopped.status.success() && said(&stopped).contains("has changed since"));
    }

    edit("etc/tocsin/alertmanager.yml");
    assert!(host.migrate(&[]).status.success());

    host.put("etc/prometheus/alertmanager.yml", &host.read("etc/prometheus/alertmanager.yml"));
    assert!(host.migrate(&[]).status.success());
}

#[test]
fn balancer_asks_nodes_as_they_answer() {
    let host = Host::new();
    let flags = "--web.config.file=/etc/web.yml --web.external-url=http://a.example/alerts/";
    host.put("etc/default/prometheus-alertmanager", &format!("ARGS=\"{flags}\"\n"));
    host.put(
        "etc/web.yml",
        "basic_auth_users: {ann: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG}\n",
    );
    host.put("etc/haproxy/haproxy.cfg", "defaults\n  mode http\n");
    host.put(
        "etc/haproxy/conf.d/alerts.cfg",
        "listen alerts\n  bind *:9093\n  no log here\n  server one 203.0.113.10:9093 check\n\
         listen asked\n  bind *:9094\n  option httpchk GET /alerts/\n  server one 203.0.113.10:9093 check\n",
    );
    let text = said(&host.migrate(&["--accept-unsupported"]));
    assert!(text.contains("conf.d/alerts.cfg: line 3: "), "{text}");
    let file = host.read("etc/tocsin/lb.yml");
    assert!(file.contains("mode: connect\n      path: /alerts/-/healthy\n"), "{file}{text}");
    assert!(file.contains("path: /alerts/\n      expect: [200-399, 401]\n"), "{file}{text}");
}

#[test]
fn certificates_of_the_cluster_come_along() {
    let host = Host::new();
    host.put("etc/default/prometheus-alertmanager", "ARGS=\"--cluster.tls-config=/etc/tls.yml\"\n");
    host.put("etc/default/tocsin-node", "ARGS=\"--cluster.secret-file=/s --log.level=debug\"\n");
    host.put("etc/tls.yml", "tls_server_config: {cert_file: node.crt, key_file: /etc/node.key}\n");
    host.put("etc/node.crt", "PEM");
    host.put("etc/node.key", "PEM");
    let closed = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(host.path("etc/node.key"), closed).expect("ours");
    let text = said(&host.migrate(&[]));
    assert!(text.contains("the service cannot read"), "{text}");
    assert!(text.contains("/etc/node.key; allow it with: setfacl -m u:tocsin:r "), "{text}");

    let open = std::fs::Permissions::from_mode(0o644);
    std::fs::set_permissions(host.path("etc/node.key"), open).expect("ours");
    let text = said(&host.migrate(&[]));
    assert_eq!(host.read("etc/tocsin/cluster-tls.yml"), host.read("etc/tls.yml"), "{text}");
    assert_eq!(host.read("etc/tocsin/node.crt"), "PEM", "{text}");
    let flags = host.read("etc/default/tocsin-node");
    assert!(flags.contains("--cluster.tls-config=/etc/tocsin/cluster-tls.yml"), "{flags}");
    // A node does not start with both.
    assert!(flags.contains("debug") && !flags.contains("secret-file"), "{flags}");
}

#[test]
fn files_that_stand_in_the_way_of_the_change_are_named() {
    let host = Host::new();
    host.put("etc/keepalived/keepalived.conf", "vrrp_script lb {\n  script \"pidof haproxy\"\n}\n");
    host.put("etc/cron.d/look", "* * * * * root systemctl is-active prometheus-alertmanager\n");
    let listen =
        "listen a\n  mode http\n  bind *:443 ssl crt /etc/certs\n  server a 10.0.0.1:9093\n";
    host.put("etc/haproxy/haproxy.cfg", listen);
    host.put("etc/certs/one.pem", "PEM");
    let closed = std::fs::Permissions::from_mode(0o600);
    std::fs::set_permissions(host.path("etc/certs/one.pem"), closed).expect("ours");
    let text = said(&host.migrate(&["--check"]));
    for line in [
        "/etc/keepalived/keepalived.conf: line 2 mentions haproxy",
        "/etc/cron.d/look: line 1 mentions prometheus-alertmanager",
        "/etc/certs; allow it with: setfacl -m u:tocsin:r ",
    ] {
        assert!(text.contains(line), "{line}: {text}");
    }
}

#[test]
fn keepalived_that_tracks_haproxy_is_a_result_and_no_failure() {
    let host = Host::new();
    for (process, is_reported) in [("haproxy", true), ("nginx", false)] {
        let config = format!("vrrp_track_process a {{ process {process} }}\ntrack_process {{ a }}");
        host.put("etc/keepalived/keepalived.conf", &config);

        let output = host.migrate(&["--check"]);
        let text = said(&output);
        assert!(output.status.success(), "{text}");
        assert_eq!(text.contains("\nwarning=keepalived_tracks_old_program\n"), is_reported);
    }
}

#[test]
fn outside_files_and_flags_are_named_without_values() {
    let host = Host::new();
    host.put("etc/prometheus/alertmanager.yml", &CONFIG.replace("mine", "/etc/prometheus/mine"));
    host.put("etc/haproxy/haproxy.cfg", &format!("{HAPROXY}\n  cookie hunter2\n"));

    let flags = "--flags=--log.level=hunter2 --cluster.label=hunter2";
    let text = said(&host.migrate(&["--check", "--hide-values", flags]));
    for part in ["one.tmpl is outside /etc/tocsin", "--log.level", "--cluster.label", "cookie"] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("hunter2"), "{text}");
}

#[test]
fn lines_that_change_traffic_need_a_word() {
    let host = Host::new();
    host.put(
        "etc/haproxy/haproxy.cfg",
        &HAPROXY.replace(
            "    balance roundrobin\n",
            "    balance roundrobin\n    http-request deny if TRUE\n",
        ),
    );
    let output = host.migrate(&[]);
    assert_eq!(output.status.code(), Some(2), "{}", said(&output));
    assert!(!host.path("etc/tocsin/lb.yml").exists());
    let accepted = host.migrate(&["--accept-unsupported"]);
    assert!(
        accepted.status.success() && host.path("etc/tocsin/lb.yml").exists(),
        "{}",
        said(&accepted)
    );
}

#[test]
fn configuration_with_a_mistake_is_refused_with_its_line() {
    let host = Host::new();
    host.put("etc/prometheus/alertmanager.yml", "route: {receiver: a}\nreceivers: [{name: b}]\n");
    let output = host.migrate(&[]);
    assert_eq!(output.status.code(), Some(1), "{}", said(&output));
    assert!(said(&output).contains("alertmanager.yml:1:"), "{}", said(&output));
    assert!(!host.path("etc/tocsin/alertmanager.yml").exists());
}

#[test]
fn a_file_that_the_service_cannot_read_fails_until_the_printed_remedy_is_applied() {
    let host = Host::new();
    host.put("etc/passwd", "tocsin:x:54321:54321::/:/bin/false\n");
    host.put("etc/secrets/pager url", "http://127.0.0.1:9/");
    host.put("srv/am/relative.url", "http://127.0.0.1:9/");
    host.put(
        "etc/systemd/system/prometheus-alertmanager.service.d/a.conf",
        "[Service]\nWorkingDirectory=/srv/am",
    );
    host.put(
        "etc/prometheus/alertmanager.yml",
        "route: {receiver: a}\nreceivers:\n- name: a\n  \
         webhook_configs: [{url_file: /etc/secrets/pager url}, {url_file: relative.url}]\n",
    );
    for (path, mode) in [("etc/secrets", 0o750), ("etc/secrets/pager url", 0o640)] {
        std::fs::set_permissions(host.path(path), std::fs::Permissions::from_mode(mode))
            .expect("ours");
    }

    let refused = host.migrate(&[]);
    let text = said(&refused);
    assert!(!refused.status.success() && !text.contains("To switch to Tocsin"), "{text}");

    let remedy = text.lines().find_map(|line| line.split_once("allow it with: "));
    // The user exists only below the root.
    let remedy = remedy.expect("a remedy").1.replace("u:tocsin:", "u:54321:");
    assert!(Command::new("sh").args(["-c", &remedy]).status().expect("it runs").success());

    let done = host.migrate(&[]);
    assert!(done.status.success(), "{}", said(&done));
    assert_eq!(host.read("etc/tocsin/relative.url"), "http://127.0.0.1:9/");
}

#[test]
fn what_cannot_be_found_out_is_asked_for() {
    let host = Host::new();
    let unit = "[Service]\nExecStart=/usr/bin/docker run prom/alertmanager\n";
    host.put("etc/systemd/system/alertmanager.service", unit);
    std::fs::create_dir(host.path("empty")).expect("writable");

    for (arguments, option) in [(&[][..], "--flags"), (&["--flags=--log.level=warn"], "--state")] {
        let output = host.migrate(arguments);
        assert!(!output.status.success() && said(&output).contains(option), "{output:?}");
    }
    assert!(host.migrate(&["--flags=--storage.path=/empty"]).status.success());
}

#[test]
fn a_second_migration_sets_aside_only_state_that_is_older_than_alertmanagers() {
    const LOG: &str = "var/lib/tocsin/tocsin/wal-000000000001";
    const THEIRS: &str = "var/lib/prometheus/alertmanager/nflog";

    let host = Host::new();
    host.put("etc/hostname", "am1\n");
    host.put("etc/default/tocsin-node", "ARGS=--notify.dry-run\n");
    let write_at = |path: &str, second: u64| {
        host.put(path, "");
        let file = std::fs::File::open(host.path(path)).expect("it exists");
        file.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(second)).expect("ours");
    };

    write_at(LOG, 2);
    write_at(THEIRS, 1);
    assert!(said(&host.migrate(&[])).contains("is newer than Alertmanager's"));
    assert!(host.path(LOG).exists() && !host.path("var/lib/tocsin/nflog").exists());

    write_at(THEIRS, 3);
    assert!(said(&host.migrate(&["--check"])).contains("would set aside"));
    assert!(said(&host.migrate(&[])).contains("set aside as"));
    assert!(!host.path(LOG).exists() && host.path("var/lib/tocsin/nflog").exists());
    assert_eq!(
        host.read("etc/default/tocsin-node"),
        "ARGS=\"--cluster.peer=203.0.113.11:9094 --cluster.peer-name=am1\"\n"
    );
}

#[test]
fn going_live_ends_a_dry_run_in_an_edited_file_too() {
    let host = Host::new();
    assert!(host.migrate(&[]).status.success());
    host.put("etc/default/tocsin-node", "ARGS=\"--log.level=debug --notify.dry-run\"\n");

    for _ in 0..2 {
        assert!(host.migrate(&[]).status.success());
        assert_eq!(host.read("etc/default/tocsin-node"), "ARGS=\"--log.level=debug\"\n");
    }
}

#[test]
fn silences_are_followed_while_both_run() {
    let host = Host::new();
    let config = host.path("etc/prometheus/alertmanager.yml");
    let (_old, from) = serve(Command::new("prometheus-alertmanager"), &config, &host.path("old"));
    let (_new, to) = serve(node(), &config, &host.path("new"));
    let follow = |from: u16, to: u16| {
        let mut command = tocsin();
        command.args(["migrate", "--follow", &format!("http://127.0.0.1:{from}")]);
        command.args(["--to", &format!("http://127.0.0.1:{to}")]);
        Process::start("follower", &mut command)
    };
    let limit = Duration::from_secs(60);
    let shows = |comment: &str, state: &str| {
        states(to).contains(&(comment.into(), state.into())).then_some(())
    };
    let end = |port: u16, id: &str| {
        let ended = http::request(port, "DELETE", &format!("/api/v2/silence/{id}"), &[], "");
        assert_eq!(ended.expect("an answer").status, 200);
    };
    let ids = ["first", "second", "third", "fourth"].map(|comment| silence(from, comment));
    let follower = follow(from, to);
    eventually("all are copied", limit, || (states(to).len() == 4).then_some(()));
    end(from, &ids[0]);
    eventually("its copy ends", limit, || shows("first", "expired"));
    drop(follower);

    end(from, &ids[1]);
    let copies = http::get(to, "/api/v2/silences").expect("an answer").json();
    let mut copies = copies.as_array().expect("a list").iter();
    let fourth = copies.find(|copy| copy["comment"] == "fourth").expect("it was copied");
    end(to, fourth["id"].as_str().expect("an id"));
    for id in &ids[2..] {
        let mut silence = http::get(from, &format!("/api/v2/silence/{id}")).expect("there").json();
        silence["comment"] = format!("{}, changed", silence["comment"].as_str().unwrap()).into();
        let changed = http::post_json(from, "/api/v2/silences", &silence.to_string());
        assert_eq!(changed.expect("an answer").status, 200);
    }
    let _follower = follow(from, to);
    let expected = [
        ("first", "expired"),
        ("fourth", "expired"),
        ("fourth, changed", "active"),
        ("second", "expired"),
        ("third, changed", "active"),
    ];
    let expected = expected.map(|(comment, state)| (comment.to_owned(), state.to_owned()));
    eventually("what changed meanwhile is so, without another copy", limit, || {
        let mut copies = states(to);
        copies.sort();
        (copies == expected).then_some(())
    });

    let mut backwards = follow(to, from);
    assert!(!backwards.wait_end(limit).success(), "Alertmanager 0.25 keeps no annotations");
}

#[test]
fn follow_trusts_the_ca_of_its_http_settings() {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let mut node = Node::solo(&[
        QUIET,
        ("node.crt", &made.cert.pem()),
        ("node.key", &made.signing_key.serialize_pem()),
        ("web.yml", "tls_server_config: {cert_file: node.crt, key_file: node.key}"),
        ("http.yml", "tls_config: {ca_file: node.crt}"),
    ]);
    node.command.arg("--web.config.file=web.yml");
    node.start();
    node.wait_port();

    let url = format!("https://localhost:{}", node.port);
    let mut follow = tocsin();
    follow.args(["migrate", "--for=1ms", "--follow", &url, "--to", &url]);
    let refused = follow.output().expect("the binary runs");
    assert!(String::from_utf8_lossy(&refused.stderr).contains("--http.config.file"), "{refused:?}");

    follow.arg(node.path_flag("--http.config.file", "http.yml"));
    let trusted = follow.output().expect("the binary runs");
    assert!(trusted.status.success(), "{trusted:?}");
}

#[test]
fn the_variables_that_a_node_reads_are_imported_privately() {
    let host = Host::new();
    host.put(
        "etc/systemd/system/prometheus-alertmanager.service.d/proxy.conf",
        "[Service]\nEnvironment=https_proxy=http://proxy:3128 AWS_SECRET_ACCESS_KEY=k3y GOGC=50\n",
    );

    let output = said(&host.migrate(&["--accept-unsupported"]));
    let written = host.read("etc/default/tocsin-node");

    assert!(output.contains("AWS_SECRET_ACCESS_KEY, https_proxy") && !output.contains("k3y"));
    let variables = "AWS_SECRET_ACCESS_KEY=\"k3y\"\nhttps_proxy=\"http://proxy:3128\"\nARGS=";
    assert!(written.starts_with(&format!("# Mine.\n{variables}")), "{written}");
    let mode = host.path("etc/default/tocsin-node").metadata().expect("written").permissions();
    assert_eq!(mode.mode() & 0o007, 0);

    host.migrate(&["--accept-unsupported"]);
    assert_eq!(host.read("etc/default/tocsin-node"), written);
}

const USERS: &str =
    "basic_auth_users: {ann: $2y$10$X0h1gDsPszWURQaxFh.zoubFi6DXncSjhoQNJgRrnGs7EsimhC7zG}\n";

#[test]
fn a_cluster_with_passwords_is_migrated_only_with_a_secret() {
    let host = Host::new();
    host.put("etc/prometheus/web.yml", USERS);
    let flags =
        "--flags=--cluster.peer=203.0.113.11:9094 --web.config.file=/etc/prometheus/web.yml";

    let refused = host.migrate(&[flags]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(said(&refused).contains("error: a cluster with logins needs a secret"));

    host.put("etc/tocsin/cluster.secret", "a-secret-that-has-more-than-32-bytes\n");
    assert_ne!(host.migrate(&[flags]).status.code(), Some(1));
    let written = host.read("etc/default/tocsin-node");
    assert!(written.contains("--cluster.secret-file=/etc/tocsin/cluster.secret"), "{written}");

    host.migrate(&[flags]);
    assert_eq!(host.read("etc/default/tocsin-node"), written);
}

#[test]
fn a_rollback_learns_what_it_would_drop() {
    let host = Host::new();
    let dropped = || {
        let output = said(&host.migrate(&["--describe", "--check"]));
        Vec::from_iter(
            output.lines().filter_map(|it| Some(it.strip_prefix("dropped=")?.to_owned())),
        )
    };
    host.migrate(&["--accept-unsupported"]);
    assert_eq!(dropped(), [""; 0]);

    host.put("etc/tocsin/web.yml", &format!("{USERS}tls_server_config: {{cert_file: a}}\n"));
    host.put(
        "etc/default/tocsin-node",
        "ARGS=--web.config.file=web.yml --notify.fallback=a=b\nNO_PROXY=db\n",
    );
    for file in ["alertmanager.yml", "mine/one.tmpl", "lb.yml"] {
        host.put(&format!("etc/tocsin/{file}"), "# Changed.\n");
    }

    assert_eq!(
        dropped(),
        [
            "TLS",
            "the passwords of web.yml",
            "the changes to /etc/tocsin/alertmanager.yml",
            "the changes to /etc/tocsin/mine/one.tmpl",
            "the flags --notify.fallback",
            "the variables NO_PROXY",
            "the changes to /etc/tocsin/lb.yml, including any TLS and passwords",
        ]
    );
}
