//! What our amtool has and upstream's has not, and that mistakes are one clear line.

use std::io::Write as _;
use std::net::TcpStream;
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use serde_json::{Value, json};

use super::{Kind, files, start, start_with};
use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, http};
use tocsin_testkit::{Message, Process};

fn run(server: &Node, words: &[&str]) -> Output {
    tocsin()
        .arg("amtool")
        .arg(format!("--alertmanager.url=http://127.0.0.1:{}", server.port))
        .arg("--no-version-check")
        .args(words)
        .current_dir(server.directory.path())
        .env("HOME", server.directory.path().join("home"))
        .output()
        .expect("the binary runs")
}

#[track_caller]
fn said(server: &Node, words: &[&str]) -> String {
    let output = run(server, words);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && error.is_empty(), "{words:?}: {error}");
    String::from_utf8(output.stdout).expect("UTF-8")
}

#[test]
fn dry_run_shows_what_would_be_silenced_and_adds_nothing() {
    let server = start(Kind::Ours);
    said(&server, &["alert", "add", "Disk", "node=a"]);
    said(&server, &["alert", "add", "Disk", "node=b"]);
    said(&server, &["alert", "add", "Other", "node=a"]);
    let shown = said(&server, &["silence", "add", "--dry-run", "-o", "extended", "Disk", "node=a"]);
    let list = r#"{alertname="Disk", node="a"}"#;
    assert_eq!(said(&server, &["silence", "add", "--dry-run", "-o", "extended", list]), shown);
    assert_eq!(shown.lines().count(), 2, "{shown}");
    assert!(shown.contains(r#"alertname="Disk" node="a""#), "{shown}");
    assert_eq!(said(&server, &["silence", "query", "-q"]), "");
}

#[test]
fn explanation_names_receiver_group_and_silence() {
    let server = start(Kind::Ours);
    said(&server, &["alert", "add", "Disk", "severity=critical", "team=db"]);
    let id =
        said(&server, &["silence", "add", "Disk", "-a", "ann", "-c", "new disk comes", "-d", "1d"]);
    let shown = said(&server, &["alert", "explain", "Disk"]);
    let silenced = format!(" by ann: new disk comes (silence {})\n", id.trim());
    for part in [
        "\n  suppressed, firing since ",
        "\n    now: db-pager has no integrations\n",
        "goes to receiver db-pager by route {}/{severity=\"critical\"}/{env!=\"dev\",team=~\"db|cache\"}\n",
        "in group {alertname=\"Disk\"} of receiver db-pager, matching alerts in it: 1\n",
        "\n  silenced until ",
        &silenced,
    ] {
        assert!(shown.contains(part), "no {part:?} in:\n{shown}");
    }
    said(&server, &["alert", "add", "Slow", "severity=warning"]);
    let shown = said(&server, &["alert", "explain", "Slow"]);
    let source = r#" alertname="Disk" severity="critical" team="db" ("#;
    assert!(shown.contains("inhibited by alert ") && shown.contains(source), "{shown}");
    assert!(said(&server, &["alert", "explain", "Nosuch"]).contains("no such alert"));
}

#[test]
fn explanation_shows_what_was_sent_and_what_was_not() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: web, group_by: [alertname], group_wait: 0s}}\n\
         receivers: [{{name: web, webhook_configs: [{{url: '{}'}}, {{url: 'http://127.0.0.1:1/'}}]}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);
    said(&server, &["alert", "add", "Disk", "node=a"]);
    let parts = [
        "  goes to receiver web by route {}\n",
        "\n    webhook: sent at ",
        ": first notification, 1 firing, 0 resolved\n",
        // Failures that are alike are one line.
        "\n    webhook 2: failed N times since ",
        ", will retry: post <redacted>: connection refused\n",
    ];
    eventually("both integrations are shown", Duration::from_secs(60), || {
        let shown = said(&server, &["alert", "explain", "Disk"]);
        let (before, after) = shown.split_once(" times since ")?;
        let (before, count) = before.rsplit_once(' ')?;
        assert!(count.parse::<u32>().is_ok_and(|count| 2 <= count), "{shown}");
        let shown = format!("{before} N times since {after}");
        parts.iter().all(|part| shown.contains(part)).then_some(())
    });
    let past = ["--start=2026-01-01T00:00:00Z", "--end=2026-01-01T00:01:00Z"];
    said(&server, &[&["alert", "add", "Disk", "node=a"], &past[..]].concat());
    let shown = said(&server, &["alert", "explain", "Disk", "node=a"]);
    assert!(shown.starts_with("no such alert"), "{shown}");
    assert!(shown.contains("node=\"a\"\n  web was notified "), "{shown}");
    assert!(shown.contains("; web (webhook 2) is failing (since "), "{shown}");

    for matchers in [&["node=b"][..], &["Disk", "node=b"]] {
        let shown = said(&server, &[&["alert", "explain"], matchers].concat());
        assert!(shown.starts_with("no such alert: it has not arrived, was refused"), "{shown}");
    }
}

#[test]
fn explanation_says_that_a_rejected_notification_waits_for_the_next_flush() {
    let sink = Sink::refusing();
    let config = format!(
        "route: {{receiver: web, group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: web, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);

    said(&server, &["alert", "add", "Disk"]);
    eventually("a second attempt", Duration::from_secs(60), || (sink.count() >= 2).then_some(()));

    let shown = said(&server, &["alert", "explain", "Disk"]);
    assert!(shown.contains(", not retried until the next group_interval: "), "{shown}");
}

#[test]
fn explanation_names_a_skipped_parent_and_a_measured_label() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: chat, group_wait: 0s, group_interval: 1s, \
         routes: [{{receiver: pager, continue: true}}]}}\n\
         receivers: [{{name: chat, webhook_configs: [{{url: '{}'}}]}}, {{name: pager}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);
    let await_explanation = |matcher: &str, part: &str| {
        eventually(part, Duration::from_secs(60), || {
            said(&server, &["alert", "explain", matcher]).contains(part).then_some(())
        });
    };

    for level in ["level=81", "level=82", "level=83"] {
        let start = format!("--start={}", jiff::Timestamp::now());
        said(&server, &["alert", "add", "Disk", level, &start]);
        await_explanation(level, "does not go to the parent route's receiver chat");

        let end = format!("--end={}", jiff::Timestamp::now());
        said(&server, &["alert", "add", "Disk", level, &start, &end]);
    }

    await_explanation("Disk", "differ only in the label level ");
}

#[test]
fn strict_check_passes_with_advice_and_fails_with_a_warning() {
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("am.yml");

    for (setting, prefix, passes) in
        [("text: Call us", "hint: ", true), ("auth_password: p", "warning: ", false)]
    {
        let config = format!(
            "route: {{receiver: r}}\nreceivers: [{{name: r, email_configs: \
             [{{to: a@x.org, from: b@x.org, smarthost: 'x.org:25', {setting}}}]}}]\n"
        );
        std::fs::write(&file, config).expect("written");

        let output = tocsin().args(["amtool", "check-config", "--strict"]).arg(&file).output();
        let output = output.expect("the binary runs");
        assert!(output.stderr.starts_with(prefix.as_bytes()), "{output:?}");
        assert_eq!(output.status.success(), passes, "{output:?}");
    }
}

#[test]
fn second_team_is_named_with_its_time_until_somebody_takes_the_alert() {
    let sink = Sink::start();
    let config = format!(
        "route:\n  receiver: on-call\n  group_wait: 0s\n  routes:\n\
         \x20 - {{receiver: on-call, continue: true}}\n\
         \x20 - {{receiver: team-lead, group_by: ['...'], group_wait: 30m}}\n\
         receivers:\n- name: on-call\n  webhook_configs: [{{url: '{0}'}}]\n- name: team-lead\n  webhook_configs: [{{url: '{0}'}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);
    said(&server, &["alert", "add", "Disk", "node=a"]);
    let explained = |part: &str| {
        eventually(part, Duration::from_secs(60), || {
            let shown = said(&server, &["alert", "explain", "Disk"]);
            shown.contains(part).then_some(shown)
        })
    };
    let shown = explained(" UTC  notified on-call by webhook\n");
    assert!(
        shown.contains("\n  notifies team-lead in 29 min unless somebody acknowledges it\n"),
        "{shown}"
    );
    assert!(!shown.contains("notifies on-call"), "{shown}");
    let alerts = http::get(server.port, "/api/v2/alerts").expect("answers").json();
    let fingerprint = alerts[0]["fingerprint"].as_str().expect("it has one");
    let page = http::get(server.port, &format!("/alerts/{fingerprint}")).expect("answers").body;
    assert!(page.contains("<p>Notifies team-lead <time "), "{page}");
    assert!(page.contains(">in 29 min</time> unless somebody acknowledges it.</p>"), "{page}");
    assert!(server.get("/alerts").contains("escalates to team-lead <time "));

    said(&server, &["alert", "ack", "Disk", "--author=ann", "--comment=new disk"]);
    let shown = said(&server, &["alert", "explain", "Disk"]);
    assert!(
        shown.contains("\n  acknowledged by ann until ") && shown.contains(": new disk ("),
        "{shown}"
    );
    assert!(!shown.contains("notifies team-lead"), "{shown}");

    let test = ["config", "routes", "test", "a=b"];
    assert_eq!(said(&server, &test), "on-call,team-lead\n", "scripts read it");
    assert_eq!(
        on_terminal(&server, &test),
        "on-call,team-lead\nnotifies team-lead after 30 min unless somebody acknowledges it\n"
    );
}

/// As [`said`], on a terminal.
fn on_terminal(server: &Node, words: &[&str]) -> String {
    let words = words.join(" ");
    let amtool = env!("CARGO_BIN_EXE_tocsin");
    let line =
        format!("{amtool} amtool --alertmanager.url=http://127.0.0.1:{} {words}", server.port);
    let output = Command::new("script")
        .args(["--quiet", "--return", "--command", &line, "/dev/null"])
        .stdin(Stdio::null())
        .output()
        .expect("script runs");
    String::from_utf8(output.stdout).expect("UTF-8").replace('\r', "")
}

#[test]
fn explanation_tells_what_happened_to_an_alert_that_has_ended() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: web, group_by: [alertname], group_wait: 0s, group_interval: 1s}}\n\
         receivers: [{{name: web, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);
    let explained = |part: &str| {
        eventually(part, Duration::from_secs(60), || {
            let shown = said(&server, &["alert", "explain", "Disk"]);
            shown.contains(part).then_some(shown)
        })
    };
    said(&server, &["alert", "add", "Disk", "node=a"]);
    explained(" UTC  notified web by webhook\n");
    said(&server, &["silence", "add", "Disk", "-a", "ann", "-c", "new disk comes", "-d", "1d"]);
    explained(": new disk comes\n");
    let past = ["--start=2026-01-01T00:00:00Z", "--end=2026-01-01T00:01:00Z"];
    said(&server, &[&["alert", "add", "Disk", "node=a"], &past[..]].concat());
    let shown = explained(" UTC  resolved while silenced by ann until ");
    assert!(
        shown.starts_with("no such alert is firing; in the last week there were:\n"),
        "{shown}"
    );
    assert!(shown.contains("\n  receiver web, group {}:{alertname=\"Disk\"}\n"), "{shown}");
}

#[test]
fn server_without_history_is_named() {
    let server = start(Kind::Debian);
    said(&server, &["alert", "add", "Disk", "severity=critical", "team=db"]);
    let shown = said(&server, &["alert", "explain", "Disk"]);
    assert!(shown.contains("  goes to receiver db-pager by route "), "{shown}");
    assert!(shown.contains("keeps no history"), "{shown}");
}

/// What `alert ack` and `alert unack` say of each alert.
#[track_caller]
fn results(server: &Node, words: &[&str]) -> Vec<String> {
    let rows: Value = serde_json::from_str(&said(server, &[words, &["-o", "json"]].concat()))
        .expect("it is JSON");
    let rows = rows.as_array().expect("a list");
    rows.iter().map(|row| row["result"].as_str().expect("a word").to_owned()).collect()
}

#[test]
fn alerts_that_somebody_has_taken_are_silent_and_the_next_one_is_not() {
    let sink = Sink::start();
    let config = format!(
        "route: {{receiver: web, group_by: [job], group_wait: 1s, group_interval: 1s}}\n\
         receivers: [{{name: web, webhook_configs: [{{url: '{}'}}]}}]\n",
        sink.url()
    );
    let server = start_with(Kind::Ours, &[("am.yml", &config)], &[]);
    let alert = |instance: String| json!({"labels": {"alertname": "Down", "job": "api", "instance": instance}});
    let post = |alerts: Vec<Value>| {
        let answer =
            http::post_json(server.port, "/api/v2/alerts", &Value::from(alerts).to_string());
        assert_eq!(answer.expect("the node answers").status, 200);
    };
    /// The instances of each message.
    fn messages(sink: &Sink) -> Vec<Vec<String>> {
        let instance =
            |alert: &Value| alert["labels"]["instance"].as_str().unwrap_or("").to_owned();
        let alerts =
            |body: &Value| body["alerts"].as_array().map(|all| all.iter().map(instance).collect());
        sink.told().iter().filter_map(|told| alerts(&told.body)).collect()
    }
    let soon = Duration::from_secs(60);
    post((0..150).map(|number| alert(number.to_string())).collect());
    eventually("all are notified", soon, || (messages(&sink).len() == 1).then_some(()));
    let ack = ["alert", "ack", "Down", "job=api"];
    assert_eq!(results(&server, &[&ack[..], &["-a", "ann"]].concat()), ["taken"; 150]);
    post(vec![alert("new".to_owned())]);
    eventually("the new one is notified", soon, || (messages(&sink).len() == 2).then_some(()));
    assert_eq!(messages(&sink)[1], ["new"]);

    let longer = [&ack[..], &["instance=~1|2", "--for=9h"]].concat();
    assert_eq!(results(&server, &[&longer[..], &["-a", "bob"]].concat()), ["unchanged"; 2]);
    assert_eq!(results(&server, &[&longer[..], &["-a", "ann"]].concat()), ["prolonged"; 2]);
    assert_eq!(said(&server, &["silence", "query", "-q"]).lines().count(), 150);
    assert_eq!(results(&server, &["alert", "unack", "instance=7"]), ["withdrawn"]);
    eventually("it is notified again", soon, || {
        messages(&sink).get(2).is_some_and(|last| last.contains(&"7".to_owned())).then_some(())
    });
    let rest = results(&server, &["alert", "unack", "Down"]);
    let count = |word: &str| rest.iter().filter(|result| *result == word).count();
    assert_eq!((count("withdrawn"), count("not taken")), (149, 2));
    assert_eq!(said(&server, &["silence", "query", "-q"]), "");
}

#[test]
fn alerts_are_taken_on_upstreams_server_too() {
    let server = start(Kind::Debian);
    said(&server, &["alert", "add", "Disk", "node=a"]);
    let shown = said(&server, &["alert", "ack", "Disk", "-a", "ann", "-c", "new disk"]);
    let row = shown.lines().nth(1).unwrap_or_default();
    assert!(row.starts_with(r#"alertname="Disk" node="a"  acknowledged  "#), "{shown}");
    let silences = said(&server, &["silence", "query"]);
    assert!(silences.contains("I'm on it: new disk"), "{silences}");
    assert_eq!(results(&server, &["alert", "ack", "Disk", "-a", "ann"]), ["prolonged"]);
    let take_over = ["alert", "ack", "--take-over", "--owner=ann", "-a", "bob"];
    assert_eq!(results(&server, &take_over), ["taken over"]);
    assert_eq!(results(&server, &["alert", "acks", "--owner=bob"]), ["firing"]);
    assert_eq!(results(&server, &["alert", "unack", "node=a"]), ["withdrawn"]);
    assert_eq!(said(&server, &["silence", "query", "-q"]), "");
}

#[test]
fn alerts_that_cannot_be_taken_hide_no_others() {
    let server = start_with(Kind::Ours, &[], &["--silences.max-silences=2"]);
    for node in ["node=a", "node=b", "node=c"] {
        said(&server, &["alert", "add", "Disk", node]);
    }
    let output = run(&server, &["alert", "ack", "Disk", "-a", "ann"]);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let (shown, error) = (text(&output.stdout), text(&output.stderr));
    assert_eq!(
        (output.status.code(), shown.matches(" acknowledged ").count()),
        (Some(1), 2),
        "{shown}"
    );
    assert!(error.contains(r#"alertname="Disk" node=""#), "{error}");
    assert!(error.contains("exceeded maximum number of silences"), "{error}");
    assert!(error.ends_with("amtool: error: couldn't acknowledge 1 of 3 alerts\n"), "{error}");
}

#[test]
fn watching_tells_each_change() {
    let server = start(Kind::Ours);
    let mut watch = Process::start(
        "amtool --watch",
        tocsin()
            .arg("amtool")
            .arg(format!("--alertmanager.url=http://127.0.0.1:{}", server.port))
            .args(["alert", "--watch", "--watch.interval=50ms"]),
    );
    watch.wait_line("shows the head", |line| line.starts_with("Alertname  ").then_some(()));
    said(&server, &["alert", "add", "Late"]);
    watch.wait_line("shows the new alert", |line| line.starts_with("Late ").then_some(()));
    let shown = said(&server, &["alert", "add", "Later"]);
    watch.wait_line("shows the next alert", |line| line.starts_with("Later ").then_some(()));
    let heads = watch.output().iter().filter(|line| line.starts_with("Alertname")).count();
    assert!(heads == 3 && shown.is_empty(), "what has not changed is not repeated: {heads}");
}

#[test]
fn bad_file_is_told_with_place_line_and_hint() {
    let server = start(Kind::Ours);
    for command in [&["check-config"][..], &["config", "check"]] {
        let output = run(&server, &[command, &["unknown-key.yml"]].concat());
        assert_eq!(output.status.code(), Some(1));
        let text = String::from_utf8(output.stdout).expect("UTF-8");
        for part in [
            "Checking 'unknown-key.yml'  FAILED: ",
            "unknown-key.yml:1:9: route.reciever: unknown key; did you mean \"receiver\"?",
        ] {
            assert!(text.contains(part), "no {part:?} in:\n{text}");
        }
    }
}

/// The words end with 1, nothing on standard output, and one line with `part` on standard error.
#[track_caller]
fn check_refused(server: &Node, words: &[&str], part: &str) {
    let output = run(server, words);
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{words:?}: {error}");
    assert!(output.stdout.is_empty(), "{words:?}");
    assert!(error.starts_with("amtool: error: ") && error.contains(part), "{words:?}: {error}");
    assert_eq!(error.lines().count(), 1, "{words:?}: {error}");
}

#[test]
fn mistakes_are_one_clear_line() {
    let server = start(Kind::Ours);
    check_refused(
        &server,
        &["alert", "query", "foo", "bar"],
        "GET /api/v2/alerts: HTTP 400: bad matcher format: bar",
    );
    check_refused(&server, &["silence", "add", "a=b", "c=~[", "-c", "x"], "missing closing ]");
    check_refused(&server, &["silence", "add", "a=b", "-d", "5 parsecs", "-c", "x"], "5 parsecs");
    check_refused(&server, &["silence", "expire", "../alerts"], "not a silence ID");
    check_refused(&server, &["alert", "ack", "Nosuch"], "no firing alert matches");
    check_refused(&server, &["alert", "ack"], "no matchers specified");
    check_refused(&server, &["alert", "ack", "a=b", "--for=soon"], "soon");
    check_refused(&server, &["alert", "unack", "Nosuch"], "no matching alert is acknowledged");
    check_refused(&server, &["check-config", "nosuch.yml"], "path 'nosuch.yml' does not exist");
    check_refused(&server, &["check-config", "t"], "'t' is a directory");
    check_refused(&server, &["--enable-feature=nosuch", "alert"], "unknown option 'nosuch'");
    check_refused(
        &server,
        &["--enable-feature=utf8-strict-mode", "silence", "add", "a=b", "c=d e", "-c", "x"],
        "expected a comma or close brace",
    );
    check_refused(
        &server,
        &["--http.config.file=bad-http.yml", "alert"],
        "bad-http.yml:1:1: nosuch",
    );
}

#[track_caller]
fn check_unreachable(url: &str, part: &str) {
    check_unreachable_within("2m", url, part);
}

#[track_caller]
fn check_unreachable_within(timeout: &str, url: &str, part: &str) {
    let output = tocsin()
        .args(["amtool", "--alertmanager.url", url, "--timeout", timeout, "alert"])
        .output()
        .expect("the binary runs");
    let error = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{url}: {error}");
    assert!(error.contains(part) && error.lines().count() == 1, "{url}: {error}");
    assert!(!error.contains("secret"), "{error}");
}

#[test]
fn server_that_is_none_is_one_clear_line() {
    let server = start(Kind::Ours);
    let port = server.port;
    check_unreachable("http://me:secret@127.0.0.1:1", "connect: connection refused");
    check_unreachable(&format!("https://127.0.0.1:{port}"), "the server does not speak TLS");
    check_unreachable(&format!("http://127.0.0.1:{port}/elsewhere"), "HTTP 404");
    check_unreachable("ftp://a", "invalid server URL");
    let silent = tocsin_testkit::listener();
    let address = silent.local_addr().expect("bound");
    check_unreachable_within("2s", &format!("http://{address}"), "context deadline exceeded");
}

/// A node with TLS and this certificate, kept as `cert.pem` beside `http.yml`, which trusts it.
fn secured(params: rcgen::CertificateParams) -> Node {
    let key = rcgen::KeyPair::generate().expect("a key");
    let certificate = params.self_signed(&key).expect("a certificate");
    let mut node = Node::solo(files::FILES);
    let trusted = node.directory.path().join("cert.pem");
    node.write("cert.pem", &certificate.pem());
    node.write("key.pem", &key.serialize_pem());
    node.write("web.yml", "tls_server_config: {cert_file: cert.pem, key_file: key.pem}\n");
    node.write("http.yml", &format!("tls_config: {{ca_file: '{}'}}\n", trusted.display()));

    node.command.args([
        node.path_flag("--config.file", "am.yml"),
        node.path_flag("--storage.path", "data"),
        node.path_flag("--web.config.file", "web.yml"),
    ]);
    node.start();
    node.wait_line("TLS is enabled");
    node
}

#[test]
fn certificate_that_is_not_trusted_is_one_clear_line() {
    let params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
    let node = secured(params);
    let port = node.port;
    check_unreachable(
        &format!("https://me:secret@127.0.0.1:{port}"),
        "the server's certificate \"rcgen self signed cert\" is signed by an unknown authority: ",
    );
    let ask = |host: &str| {
        tocsin()
            .args(["amtool", "--no-version-check", "--http.config.file=http.yml", "-o", "json"])
            .args([format!("--alertmanager.url=https://{host}:{port}"), "alert".to_owned()])
            .current_dir(&node.directory)
            .output()
            .expect("the binary runs")
    };
    let trusted = ask("127.0.0.1");
    let error = String::from_utf8_lossy(&trusted.stderr);
    assert_eq!((String::from_utf8_lossy(&trusted.stdout).as_ref(), error.as_ref()), ("[]\n", ""));
    let other = ask("localhost");
    let error = String::from_utf8_lossy(&other.stderr);
    assert_eq!((other.status.code(), error.lines().count()), (Some(1), 1), "{error}");
    assert!(error.contains(", not for localhost: set server_name"), "{error}");
}

#[test]
fn certificate_of_an_authority_is_named_as_such() {
    let mut params = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).expect("a name");
    params.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    let node = secured(params);
    let port = node.port;
    check_unreachable(&format!("https://127.0.0.1:{port}"), "is a CA certificate (CA:TRUE)");
}

#[test]
fn credentials_of_a_file_or_an_address_are_sent() {
    let server = start(Kind::Ours);
    let listener = tocsin_testkit::listener();
    let port = listener.local_addr().expect("bound").port();
    let heads = std::thread::spawn(move || {
        let mut heads = Vec::new();
        for stream in listener.incoming().flatten().take(2) {
            heads.push(answer(stream, "200 OK", "", "[]"));
        }
        heads
    });
    let by_address = format!("--alertmanager.url=http://u:p@127.0.0.1:{port}");
    let by_file = format!("--alertmanager.url=http://127.0.0.1:{port}");
    for words in [&[by_address.as_str()][..], &[&by_file, "--http.config.file=http.yml"]] {
        let output = tocsin()
            .arg("amtool")
            .args(words)
            .args(["--no-version-check", "alert", "-o", "json"])
            .current_dir(server.directory.path())
            .output()
            .expect("the binary runs");
        assert_eq!(String::from_utf8_lossy(&output.stdout), "[]\n");
    }
    for head in heads.join().expect("two requests came") {
        assert_eq!(head.header("authorization"), Some("Basic dTpw"));
    }
}

/// Reads a request, responds, and returns the request.
fn answer(mut stream: TcpStream, status: &str, header: &str, body: &str) -> Message {
    let request = Message::read(&mut stream, &mut Vec::new()).expect("a complete request");
    let length = body.len();
    write!(
        stream,
        "HTTP/1.1 {status}\r\nConnection: close\r\n{header}Content-Length: {length}\r\n\r\n{body}"
    )
    .expect("the tool reads the answer");
    request
}

#[test]
fn redirect_is_followed() {
    let server = start(Kind::Ours);
    said(&server, &["alert", "add", "Moved"]);
    let listener = tocsin_testkit::listener();
    let old = listener.local_addr().expect("bound");
    let location = format!("Location: http://127.0.0.1:{}/api/v2/alerts\r\n", server.port);
    // The first answer is read without following it, the second is followed.
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            answer(stream, "302 Found", &location, "");
        }
    });
    let output = tocsin()
        .args([
            "amtool",
            "--no-version-check",
            "--alertmanager.url",
            &format!("http://{old}"),
            "alert",
        ])
        .output()
        .expect("the binary runs");
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(text.contains("\nMoved "), "{text}{}", String::from_utf8_lossy(&output.stderr));
}
