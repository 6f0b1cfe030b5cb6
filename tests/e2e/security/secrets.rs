//! Secrets stay secret: one marked value in every key that is read as a secret, then everything that a node says and shows is
//! searched for the marks. Which keys these are the reader of the configuration tells, so that a new one cannot be forgotten.

use std::fmt::Write as _;
use std::time::Duration;

use serde_json::json;
use tocsin_node::config::secret_keys;

use crate::harness::node::Node;
use crate::harness::sink::Sink;
use crate::harness::tocsin::{firing, tocsin};
use crate::harness::{eventually, free_port, http};
use tocsin_testkit::Process;

/// No other text of a run holds it.
pub(super) const MARK: &str = "xyzzy";

/// A configuration in which `MARK` is a value that nobody may see, `SINK` the address of a server that refuses everything, and
/// `SAMPLES` what the receivers' files bring. Nothing listens at port 1.
const CONFIG: &str = r##"
global:
  smtp_smarthost: 127.0.0.1:1
  smtp_from: a@example.org
  smtp_require_tls: false
  smtp_auth_username: user
  smtp_auth_password: MARK
  smtp_auth_secret: MARK
  smtp_tls_config: {KEYS}
  slack_api_url: http://SINK/MARK
  opsgenie_api_key: MARK
  opsgenie_api_url: http://SINK/
  wechat_api_secret: MARK
  wechat_api_url: http://SINK/
  wechat_api_corp_id: corp
  victorops_api_key: MARK
  victorops_api_url: http://SINK/
  telegram_bot_token: MARK
  telegram_api_url: http://SINK
  rocketchat_token: MARK
  rocketchat_token_id: MARK
  rocketchat_api_url: http://SINK
  mattermost_webhook_url: http://SINK/MARK
  http_config: {proxy_url: "http://user:MARK@SINK"}
route:
  receiver: all
  group_wait: 0s
  routes:
  - {receiver: all, continue: true}
  - {receiver: samples}
receivers:
- name: all
  webhook_configs:
  - url: http://SINK/MARK
    http_config:
      basic_auth: {username: user, password: MARK}
      tls_config: {KEYS}
      http_headers: {X-One: {secrets: [MARK]}}
  - url: http://SINK/MARK
    http_config:
      authorization: {credentials: MARK}
      proxy_url: http://user:MARK@SINK
      proxy_connect_header: {X-Two: [MARK]}
  - url: http://SINK/MARK
    http_config:
      bearer_token: MARK
  - url: https://SINK/MARK
    http_config:
      proxy_url: http://user:MARK@SINK
      proxy_connect_header: {X-Three: [MARK]}
  - url: http://SINK/MARK
    http_config:
      oauth2:
        client_id: id
        client_secret: MARK
        token_url: http://SINK/token
        proxy_url: http://user:MARK@SINK
        proxy_connect_header: {X-Four: [MARK]}
        tls_config: {KEYS}
  - url: http://SINK/MARK
    http_config:
      oauth2:
        client_id: id
        grant_type: urn:ietf:params:oauth:grant-type:jwt-bearer
        client_certificate_key_id: id
        client_certificate_key: MARK
        token_url: http://SINK/token
  - url: http://SINK/{{ .Nothing }}MARK
  email_configs:
  - {to: b@example.org, auth_username: user, auth_password: MARK, auth_secret: MARK, tls_config: {KEYS}}
- name: samples
SAMPLES
event_recorder:
  webhook_outputs:
  - url: http://SINK/MARK
tracing:
  client_type: http
  endpoint: TRACES
  insecure: true
  sampling_fraction: 1
  headers: {X-Trace: {secrets: [MARK]}}
"##;

/// Pages, interfaces and files of a node, secrets or not.
const PLACES: [&str; 32] = [
    "/",
    "/status",
    "/config",
    "/settings",
    "/routes",
    "/groups",
    "/history",
    "/inhibitions",
    "/silences",
    "/silences/new",
    "/help",
    "/api/v2/status/ha",
    "/metrics",
    "/api/v2/status",
    "/api/v2/receivers",
    "/api/v2/alerts",
    "/api/v2/alerts/groups",
    "/api/v2/alerts/deliveries",
    "/api/v2/alerts/upcoming",
    "/api/v2/alerts/preview",
    "/api/v2/acknowledgements",
    "/api/v2/silences",
    "/api/v2/history",
    "/api/v2/history/alerts",
    "/api/v2/history/log",
    "/api/v2/history/report",
    "/report",
    "/api/v1/status",
    "/api/v1/receivers",
    "/api/v2/nothing",
    "/-/ready",
    "/debug/vars",
];

/// A certificate and its key as they stand in a configuration, and a line of the key.
fn certificate() -> (String, String) {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let (cert, key) = (made.cert.pem(), made.signing_key.serialize_pem());
    let line = key.lines().nth(1).expect("lines").to_owned();
    let quoted = |pem: &str| format!("{:?}", pem.replace('\r', ""));
    (format!("cert: {}, key: {}", quoted(&cert), quoted(&key)), line)
}

/// The samples in the receivers' files: raw strings that begin with the receiver's key, see
/// `node/src/notify/tests/testing.rs`.
fn samples() -> String {
    let mut text = String::new();
    for kind in tocsin_node::notify::KINDS {
        let module = format!("{}/node/src/notify/integrations/{kind}", env!("CARGO_MANIFEST_DIR"));
        let read = |ending| std::fs::read_to_string(format!("{module}{ending}"));
        let source = read(".rs").or_else(|_| read("/mod.rs")).expect("a receiver is one file");
        let key = format!("{kind}_configs:\n");
        let start = format!("#\"{key}");
        let mut samples = source.split(&start).skip(1).peekable();
        if samples.peek().is_some() {
            text += &format!("  {key}");
        }
        for sample in samples {
            let end = ["\"#;", "\"##;"].iter().filter_map(|end| sample.find(end)).min();
            let lines = sample[..end.expect("a constant")].lines();
            text.extend(lines.map(|line| format!("  {line}\n")));
        }
    }
    let text = text.replace(": SHOWN_URL", ": http://SINK").replace(": URL", ": http://SINK/MARK");
    text.replace("SECRET", "MARK")
}

/// The configuration, its marks numbered so that a find says where it comes from.
pub(super) fn config(port: u16, traces: u16, keys: &str) -> String {
    let text = CONFIG.replace("SAMPLES", &samples()).replace("KEYS", keys);
    let text = text.replace("TRACES", &format!("127.0.0.1:{traces}"));
    let text = text.replace("SINK", &format!("127.0.0.1:{port}"));
    let mut marked = String::new();
    for (number, part) in text.split("MARK").enumerate() {
        if number > 0 {
            let _ = write!(marked, "{MARK}{number}");
        }
        marked += part;
    }
    marked
}

#[test]
fn secrets_are_not_logged_shown_or_counted() {
    let (sink, traces) = (Sink::refusing(), Sink::start());
    let (certificate, key_line) = certificate();
    let text = config(sink.port, traces.port, &certificate);
    let mut keys = secret_keys(&text).expect("a good configuration");
    // Of two keys that exclude each other the second has a file of its own.
    let other = text.replacen("slack_api_url: http://", "slack_app_token: http://", 1);
    for (key, given) in secret_keys(&other).expect("a good configuration") {
        *keys.entry(key).or_default() |= given;
    }
    let missing: Vec<_> = keys.iter().filter(|(_, given)| !**given).map(|(key, _)| key).collect();
    assert!(missing.is_empty() && keys.len() > 30, "not tried: {missing:?} of {}", keys.len());

    let mut node = Node::without_flags(&[("alertmanager.yml", &text)]);
    node.write("cluster.secret", &format!("{MARK}-cluster-0123456789abcdef0123456789abcdef\n"));
    node.command.args(node.absolute_paths());
    node.command.args([
        &node.path_flag("--cluster.secret-file", "cluster.secret"),
        "--cluster.listen-address=127.0.0.1:0",
        "--web.listen-address=127.0.0.1:0",
        "--log.level=debug",
        "--enable-feature=event-recorder",
    ]);
    node.start();
    node.wait_port();
    node.wait_ready();

    let port = node.port;
    let posted = http::post_json(port, "/api/v2/alerts", &json!([firing("Down")]).to_string());
    assert_eq!(posted.expect("answers").status, 200);
    eventually("every integration has failed once", Duration::from_secs(60), || {
        let metrics = http::get(port, "/metrics").ok()?.body;
        untold(&metrics).is_empty().then_some(())
    });

    let mut seen = String::new();
    for place in PLACES {
        let answer = http::get(port, place).expect("answers");
        let _ = writeln!(seen, "== {place}\n{}", answer.body);
    }
    let broken = broken(&text);
    let mut check = tocsin();
    check.args(["amtool", "check-config"]).current_dir(&node.directory);
    for (number, (what, text)) in broken.iter().enumerate() {
        let name = format!("{number}.yml");
        node.write(&name, text);
        check.arg(name);
        if number < SORTS {
            node.write("alertmanager.yml", text);
            let answer = http::request(port, "POST", "/-/reload", &[], "").expect("answers");
            assert_eq!(answer.status, 500, "{what}: {}", answer.body);
            let page = http::get(port, "/").expect("answers").body;
            let _ = writeln!(seen, "== {what}\n{}\n{page}", answer.body);
            let all = http::request(port, "POST", "/api/v2/reload", &[], "").expect("answers").body;
            assert!(all.contains("\"refused\""), "{what}: {all}");
            let _ = writeln!(seen, "{all}\n{}", http::get(port, "/config").expect("answers").body);
        }
    }
    let checked = check.output().expect("it runs");
    for text in [checked.stdout, checked.stderr] {
        let _ = writeln!(seen, "== check-config\n{}", String::from_utf8_lossy(&text));
    }
    assert!(seen.contains(&format!("failed to validate {} file(s)", broken.len())), "{seen}");
    let url = format!("--alertmanager.url=http://127.0.0.1:{port}");
    for words in
        [["config", "show"], ["config", "routes"], ["cluster", "show"], ["alert", "explain"]]
    {
        let told = tocsin()
            .args(["amtool", &url, "-v", "-o", "json"])
            .args(words)
            .output()
            .expect("it runs");
        let _ = writeln!(seen, "== {words:?}\n{}", String::from_utf8_lossy(&told.stdout));
    }
    seen += &bug_report(port);
    node.process().signal("TERM");
    node.process().wait_end(Duration::from_secs(30));
    let _ = writeln!(seen, "== log\n{}", node.process().output().join("\n"));
    let spans = traces.heard();
    assert!(spans.contains("receiver"), "no span of a notification: {spans:?}");
    let _ = writeln!(seen, "== traces\n{spans}");
    assert!(
        seen.contains(r"\u003csecret\u003e") && seen.contains("Notify attempt failed"),
        "{seen}"
    );
    let secret = |line: &&str| line.contains(MARK) || line.contains(&key_line);
    let found: Vec<&str> = seen.lines().filter(secret).collect();
    assert!(found.is_empty(), "{} lines with a secret:\n{}", found.len(), found.join("\n"));
}

/// The doctor's JSON for a node whose receivers and last reload have failed.
fn bug_report(port: u16) -> String {
    let url = format!("http://user:{MARK}@127.0.0.1:{port}");
    let output = tocsin().args(["doctor", "-o", "json", &url]).output().expect("it runs");
    let report = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(report.contains("receiver_failing") && report.contains("reload_failed"), "{report}");

    // No digest either: the only long numbers are the commit and the public hash.
    for line in report.lines() {
        let has_hash = line.split(|c: char| !c.is_ascii_hexdigit()).any(|run| run.len() >= 14);
        assert!(!has_hash || line.contains("configHash") || line.contains("revision"), "{line}");
    }
    report
}

/// Of the services as the packages run them: a process that fails leaves no memory behind.
#[test]
fn no_core_is_left_of_a_process_that_holds_secrets() {
    for unit in ["tocsin-node", "tocsin-lb"] {
        let path = format!("{}/packaging/systemd/{unit}.service", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).expect("readable");
        assert!(text.lines().any(|line| line == "LimitCORE=0"), "{unit}");
    }
}

/// What a balancer must keep to itself: its admin token, hashes and passwords of users, the watchdog's address.
#[test]
fn no_secret_of_the_balancer_is_logged_or_shown() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = |name: &str| directory.path().join(name).display().to_string();
    let write = |name: &str, text: &str| std::fs::write(path(name), text).expect("writable");
    let token = format!("{MARK}-token-0123456789abcdef");
    let hash = "$2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.";
    write("token", &format!("{token}\n"));
    write("users.yml", &format!("basic_auth_users: {{bob: {hash}}}\n"));
    let (port, stats) = (free_port(), free_port());
    let text = format!(
        "global:\n  watchdog: {{after: 1s, url: 'http://127.0.0.1:9/{MARK}-watchdog'}}\n\
         frontends:\n- name: f\n  bind: ['127.0.0.1:{port}']\n  basic_auth: {{users: {{ann: '{hash}'}}, users_file: {}}}\n\
         backends:\n- name: b\n  servers: [{{name: a, address: '127.0.0.1:9'}}]\n\
         stats:\n  bind: ['127.0.0.1:{stats}']\n  admin: {{mode: token, token_file: {}}}\n",
        path("users.yml"),
        path("token"),
    );
    write("lb.yml", &text);
    let shown = tocsin()
        .args(["lb", "--config.show", &format!("--config.file={}", path("lb.yml"))])
        .output()
        .expect("it runs");
    let mut seen = format!("== --config.show\n{}", String::from_utf8_lossy(&shown.stdout));
    assert!(seen.contains("<secret>"), "{seen}");
    let mut command = tocsin();
    command.arg("lb").args([
        format!("--config.file={}", path("lb.yml")),
        format!("--admin.socket={}", path("lb.sock")),
        "--log.level=debug".to_owned(),
    ]);
    let mut balancer = Process::start("balancer", &mut command);
    eventually("the page answers", Duration::from_secs(60), || http::get(stats, "/stats").ok());
    balancer.wait_line("the watchdog failed", |line| line.contains("watchdog").then_some(()));
    let bearer = format!("Bearer {token}");
    for headers in [&[][..], &[("Authorization", bearer.as_str())]] {
        for place in LB_PLACES {
            let answer = http::request(stats, "GET", place, headers, "").expect("answers");
            let _ = writeln!(seen, "== {place}\n{:?}\n{}", answer.headers, answer.body);
        }
    }
    // Its words are wrong, so what it says quotes them.
    for word in [format!("Basic {MARK}"), "Basic YW5uOnh5enp5".to_owned()] {
        let answer = http::request(port, "GET", "/", &[("Authorization", &word)], "");
        let _ = writeln!(seen, "{}", answer.expect("answers").body);
    }
    for (wrong, why) in
        [("admin: {mode: token", "admin: {modus: token"), ("users: {ann: '", "users: {ann: '?")]
    {
        write("lb.yml", &text.replace(wrong, why));
        let answer = http::request(
            stats,
            "POST",
            "/api/v1/reload",
            &[("Authorization", bearer.as_str())],
            "",
        )
        .expect("answers");
        assert_eq!(answer.status, 422, "{}", answer.body);
        let _ = writeln!(seen, "== {why}\n{}", answer.body);
    }
    for command in
        ["show info", "show stat", "show servers state", "show env", "show errors", "help"]
    {
        let _ = writeln!(seen, "== {command}\n{}", told_on(&path("lb.sock"), command));
    }
    // The one place that is there to tell it, to whoever may open the socket.
    assert!(told_on(&path("lb.sock"), "show admin-token").contains(&token));
    balancer.signal("TERM");
    balancer.wait_end(Duration::from_secs(30));
    let _ = writeln!(seen, "== log\n{}", balancer.output().join("\n"));
    let hidden = [MARK, &hash[10..], "YW5uOnh5enp5"];
    let found: Vec<&str> =
        seen.lines().filter(|line| hidden.iter().any(|text| line.contains(text))).collect();
    assert!(found.is_empty(), "{} lines with a secret:\n{}", found.len(), found.join("\n"));
}

/// Pages and exports of the balancer.
const LB_PLACES: [&str; 10] = [
    "/api/v2/status/health",
    "/stats",
    "/stats;csv",
    "/stats;json",
    "/metrics",
    "/api/v1/config",
    "/api/v1/status",
    "/api/v1/servers",
    "/api/v1/nothing",
    "/-/ready",
];

fn told_on(socket: &str, command: &str) -> String {
    use std::io::{Read as _, Write as _};
    let mut stream = std::os::unix::net::UnixStream::connect(socket).expect("it listens");
    writeln!(stream, "{command}").expect("it listens");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("text");
    answer
}

/// Integrations that have not failed yet.
fn untold(metrics: &str) -> Vec<String> {
    let failed = |kind: &&str| {
        metrics.lines().any(|line| {
            line.starts_with("alertmanager_notification_requests_failed_total")
                && line.contains(&format!("integration=\"{kind}\""))
                && !line.ends_with(" 0")
        })
    };
    tocsin_node::notify::KINDS
        .iter()
        .filter(|kind| !failed(kind))
        .map(|kind| (*kind).to_owned())
        .collect()
}

/// Of mistakes.
const SORTS: usize = 4;

/// The configuration with one mistake in a line that holds a secret, of every sort of mistake for every such line of a key
/// of its own.
fn broken(text: &str) -> Vec<(String, String)> {
    let lines: Vec<&str> = text.lines().collect();
    let mut all = Vec::new();
    for (at, line) in lines.iter().enumerate() {
        let Some((key, value)) = line.split_once(": ").filter(|(_, value)| value.contains(MARK))
        else {
            continue;
        };
        let sorts: [_; SORTS] = [
            ("a list", format!("{key}: [{value}]")),
            ("an open quote", format!("{key}: '{value}")),
            ("twice", format!("{line}\n{}", line.replacen("- ", "  ", 1))),
            ("a misspelt key", format!("{key}x: {value}")),
        ];
        for (what, instead) in sorts {
            let mut changed: Vec<String> = lines.iter().map(|line| (*line).to_owned()).collect();
            changed[at] = instead;
            all.push((format!("line {}: {what}", at + 1), changed.join("\n")));
        }
    }
    all
}
