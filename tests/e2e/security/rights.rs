//! Who may do what at the ports of real processes: the cells of SECURITY.md's table that no smaller test reaches.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::json;

use crate::harness::node::{Node, QUIET};
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, from_now, http};
use tocsin_testkit::Process;

const LIMIT: Duration = Duration::from_secs(60);

fn start(name: &str, flags: &[&str]) -> Node {
    let mut node = Node::new(&[QUIET]);
    node.command.args(node.absolute_paths()).arg(format!("--cluster.peer-name={name}"));
    node.command.arg("--cluster.settle-timeout=2s").args(flags);
    node.start();
    node.wait_ready();
    node
}

fn peers(node: &Node) -> usize {
    let status = http::get(node.port, "/api/v2/status").expect("answers").json();
    status["cluster"]["peers"].as_array().map_or(0, Vec::len)
}

fn silences(node: &Node) -> usize {
    let all = http::get(node.port, "/api/v2/silences").expect("answers").json();
    all.as_array().map_or(0, Vec::len)
}

fn silence(node: &Node) {
    let body = json!({
        "matchers": [{"name": "alertname", "value": "A", "isRegex": false, "isEqual": true}],
        "startsAt": from_now(0), "endsAt": from_now(3600), "createdBy": "me", "comment": "c",
    });
    let answer = http::post_json(node.port, "/api/v2/silences", &body.to_string());
    assert_eq!(answer.expect("answers").status, 200);
}

fn secret(directory: &Path, name: &str, text: &str) -> String {
    let path = directory.join(name);
    std::fs::write(&path, format!("{text}\n")).expect("writable");
    format!("--cluster.secret-file={}", path.display())
}

/// Passes connections on to a port, and keeps what each client sent.
struct Relay {
    port: u16,
    heard: Arc<Mutex<Vec<Vec<u8>>>>,
}

impl Relay {
    fn to(target: u16) -> Self {
        let listener = tocsin_testkit::listener();
        let port = listener.local_addr().expect("bound").port();
        let heard: Arc<Mutex<Vec<Vec<u8>>>> = Arc::default();
        let keep = Arc::clone(&heard);
        std::thread::spawn(move || {
            for near in listener.incoming().flatten() {
                let Ok(far) = TcpStream::connect(("127.0.0.1", target)) else { continue };
                let number = {
                    let mut heard = keep.lock().expect("not poisoned");
                    heard.push(Vec::new());
                    heard.len() - 1
                };
                let back =
                    (far.try_clone().expect("a socket"), near.try_clone().expect("a socket"));
                std::thread::spawn(move || pass(back.0, back.1, |_| {}));
                let keep = Arc::clone(&keep);
                std::thread::spawn(move || {
                    pass(near, far, |bytes| {
                        keep.lock().expect("not poisoned")[number].extend_from_slice(bytes);
                    });
                });
            }
        });
        Self { port, heard }
    }
}

fn pass(mut from: TcpStream, mut to: TcpStream, mut hear: impl FnMut(&[u8])) -> Option<()> {
    let mut buffer = [0; 16 * 1024];
    loop {
        let read = from.read(&mut buffer).ok().filter(|read| *read > 0)?;
        hear(&buffer[..read]);
        to.write_all(&buffer[..read]).ok()?;
    }
}

#[test]
fn a_recorded_cluster_connection_is_worth_nothing() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let secret = secret(directory.path(), "secret.txt", "0123456789abcdef0123456789abcdef-a");
    let a = start("a", &[&secret]);
    let relay = Relay::to(a.gossip);
    // It is known by the relay's address alone, so that whoever dials it is heard.
    let b = start("b", &[&secret, &format!("--cluster.peer=127.0.0.1:{}", relay.port)]);
    eventually("both see each other", LIMIT, || (peers(&a) == 2 && peers(&b) == 2).then_some(()));
    silence(&b);
    eventually("the silence is everywhere", LIMIT, || (silences(&a) == 1).then_some(()));
    let heard: Vec<_> = relay.heard.lock().expect("not poisoned").clone();
    assert!(heard.iter().any(|bytes| bytes.len() > 300), "nothing was recorded");
    let before = http::get(a.port, "/api/v2/silences").expect("answers").body;
    drop(b);
    for bytes in heard {
        let mut stream = TcpStream::connect(("127.0.0.1", a.gossip)).expect("it listens");
        stream.set_read_timeout(Some(LIMIT)).expect("a time");
        // It may hang up before all is sent.
        let _refused = stream.write_all(&bytes);
        let mut answer = Vec::new();
        // TLS may answer its half of a handshake, and then nothing but the end of it.
        let ended = stream.read_to_end(&mut answer);
        let timed_out = ended.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock);
        assert!(!timed_out, "a replayed connection stays open");
    }
    eventually("b is gone and nobody stands in for it", LIMIT, || (peers(&a) == 1).then_some(()));
    assert_eq!(http::get(a.port, "/api/v2/silences").expect("answers").body, before);
}

#[test]
fn an_open_cluster_and_an_open_port_are_warned_of_or_refused() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let path = directory.path().join("alertmanager.yml");
    std::fs::write(&path, QUIET.1).expect("writable");
    let command = |flags: &[&str]| {
        let mut command = tocsin();
        command
            .arg("node")
            .arg(format!("--config.file={}", path.display()))
            .arg(format!("--storage.path={}", directory.path().join("data").display()))
            .args(flags);
        command
    };
    let open = ["--web.listen-address=0.0.0.0:0", "--cluster.listen-address=127.0.0.1:0"];
    let mut node = Process::start("node", &mut command(&open));
    for warning in [
        "anyone who can reach the cluster port can change",
        "anyone who can reach this address can read",
    ] {
        node.wait_line(warning, |line| {
            (line.contains("level=WARN") && line.contains(warning)).then_some(())
        });
    }
    drop(node);
    let refused = command(&open).arg("--cluster.require-auth").output().expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && said.contains("needs --cluster.secret-file"), "{said}");
    let both = ["--cluster.secret-file=secret", "--cluster.tls-config=tls.yml"];
    let refused = command(&open).args(both).output().expect("it runs");
    let said = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && said.contains("cannot be used together"), "{said}");
}

#[test]
fn wrong_passwords_open_nothing() {
    // ann:secret
    let hash = "$2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.";
    let web = format!("basic_auth_users: {{ann: {hash}}}\n");
    let mut node = Node::solo(&[QUIET, ("web.yml", &web)]);
    node.command.args(node.absolute_paths());
    node.command.arg(node.path_flag("--web.config.file", "web.yml"));
    node.start();

    let port = node.port;
    eventually("it answers", LIMIT, || http::get(port, "/-/healthy").ok());
    let ask = |word: &str, method: &str, path: &str| {
        http::request(port, method, path, &[("Authorization", word)], "").expect("answers").status
    };
    // ann:secret, ann:other, bob:secret, ann:, a token, nothing that is one.
    assert_eq!(ask("Basic YW5uOnNlY3JldA==", "GET", "/api/v2/alerts"), 200);
    for word in [
        "Basic YW5uOm90aGVy",
        "Basic Ym9iOnNlY3JldA==",
        "Basic YW5uOg==",
        "Bearer secret",
        "Basic ?",
    ] {
        for (method, path) in
            [("GET", "/"), ("GET", "/metrics"), ("POST", "/-/reload"), ("POST", "/api/v2/alerts")]
        {
            assert_eq!(ask(word, method, path), 401, "{word} {method} {path}");
        }
    }
}

#[test]
fn allowed_hosts_apply_to_both_versions_of_http() {
    let made = rcgen::generate_simple_self_signed(["localhost".to_owned()]).expect("a certificate");
    let mut node = Node::solo(&[
        ("node.crt", &made.cert.pem()),
        ("node.key", &made.signing_key.serialize_pem()),
        ("web.yml", "tls_server_config: {cert_file: node.crt, key_file: node.key}"),
        ("am.yml", "{route: {receiver: nobody}, receivers: [name: nobody]}"),
    ]);
    node.command.args(["--config.file=am.yml", "--web.config.file=web.yml"]);
    node.command.arg("--web.allowed-hosts=listed.example");
    node.start();

    let port = node.port;
    let ask = |version: &str, host: &str| {
        let mut curl = Command::new("curl");
        curl.args([
            "-sk",
            "--noproxy",
            "*",
            "-o",
            "/dev/null",
            "-w",
            "%{http_version} %{http_code}",
        ]);
        curl.args([version, "-H", &format!("Host: {host}")]);
        let output =
            curl.arg(format!("https://127.0.0.1:{port}/-/healthy")).output().expect("curl");
        String::from_utf8(output.stdout).expect("UTF-8")
    };
    eventually("the node responds", LIMIT, || {
        (ask("--http1.1", "listed.example") == "1.1 200").then_some(())
    });

    assert_eq!(ask("--http2", "listed.example"), "2 200");
    assert_eq!(ask("--http2", "other.example"), "2 421");
}

#[test]
fn the_balancer_lets_no_other_site_write() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let node = start("node", &["--web.allowed-hosts=127.0.0.1"]);
    let socket = directory.path().join("lb.sock");
    let (port, stats) = (free_port(), free_port());
    let mut command: Command = tocsin();
    command.arg("lb").args([
        format!("--backend=127.0.0.1:{}", node.port),
        format!("--listen-address=127.0.0.1:{port}"),
        format!("--stats.listen-address=127.0.0.1:{stats}"),
        format!("--admin.socket={}", socket.display()),
    ]);
    let _balancer = Process::start("balancer", &mut command);
    eventually("the balancer answers", LIMIT, || {
        http::get(port, "/-/healthy").ok().filter(|answer| answer.status == 200)
    });
    let write = |headers: &[(&str, &str)]| {
        let mut headers = headers.to_vec();
        headers.push(("Content-Type", "application/json"));
        let answer = http::request(port, "POST", "/api/v2/alerts", &headers, "[]");
        answer.expect("answers").status
    };
    let own = format!("http://127.0.0.1:{port}");
    assert_eq!(write(&[]), 200);
    assert_eq!(write(&[("Origin", &own)]), 200);
    assert_eq!(write(&[("Origin", "http://evil.example")]), 403);
    assert_eq!(write(&[("Sec-Fetch-Site", "cross-site"), ("Origin", "null")]), 403);
    // A name that was bound anew to this address is its own origin, and none of ours.
    let rebound = [("Host", "evil.example"), ("Origin", "http://evil.example")];
    assert_eq!(write(&rebound), 421);

    let drain = "s=alertmanager1&action=drain&b=%231";
    for headers in [&rebound[..], &[("Origin", "http://evil.example")], &[]] {
        let answer = http::request(stats, "POST", "/stats", headers, drain).expect("answers");
        let told = answer.header("Location").unwrap_or_default().to_owned();
        assert!(answer.status != 200 && told.ends_with("st=DENY"), "{headers:?}: {answer:?}");
    }
    for token in ["", "Bearer ", "Bearer 0123456789abcdef", "Basic YW5uOnNlY3JldA=="] {
        let answer =
            http::request(stats, "POST", "/api/v1/reload", &[("Authorization", token)], "");
        assert_eq!(answer.expect("answers").status, 401, "{token:?}");
    }
    let mode = std::fs::metadata(&socket).expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o660, "who may open the admin socket");
}
