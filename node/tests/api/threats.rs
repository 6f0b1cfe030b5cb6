//! The threats that a node must stand, each by its name. Those that are tested beside their code have the name there;
//! `tests/repo/tidy.rs` holds the list.

use std::time::Duration;

use serde_json::json;
use tocsin_testkit::with_allowance;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::Instant;

use crate::client::{get, post, talk};
use crate::node::{CONFIG, Node};

/// Of a password that nobody knows, at the lowest cost.
const HASH: &str = "$2b$04$EuYWkSc3zHrNVgvPQsyUj.bV.n0UFIiERoHi7KpHx4f6LX52lvh2.";

/// Every path of the surface that a reader could want.
const PATHS: [&str; 24] = [
    "/",
    "/alerts",
    "/silences",
    "/groups",
    "/history",
    "/status",
    "/config",
    "/events",
    "/api/v2/alerts",
    "/api/v2/alerts/groups",
    "/api/v2/alerts/deliveries",
    "/api/v2/alerts/upcoming",
    "/api/v2/alerts/preview",
    "/api/v2/acknowledgements",
    "/api/v2/silences",
    "/api/v2/status",
    "/api/v2/status/ha",
    "/api/v2/history",
    "/api/v2/history/alerts",
    "/api/v2/history/log",
    "/api/v1/alerts",
    "/api/v1/status",
    "/metrics",
    "/debug/pprof/",
];

#[tokio::test]
async fn open_api_on_9093_asks_for_users_on_every_path_when_told_to() {
    let node = Node::start(CONFIG, |options, folder| {
        let file = folder.join("web.yml");
        std::fs::write(&file, format!("basic_auth_users:\n  ann: {HASH}\n")).unwrap();
        options.web_config_file = Some(file);
    })
    .await;
    for path in PATHS {
        let answer = get(path).to(node.address).await;
        assert_eq!((answer.status, answer.body.as_str()), (401, "Unauthorized\n"), "{path}");
        assert!(answer.header("www-authenticate").starts_with("Basic"), "{path}");
        let wrong = get(path).header("Authorization", "Basic YW5uOndyb25n");
        assert_eq!(wrong.to(node.address).await.status, 401, "{path}");
    }
    node.stop().await;
}

#[tokio::test]
async fn dns_rebinding_is_answered_by_no_path_when_hosts_are_listed() {
    let node = Node::start(CONFIG, |options, _| {
        options.web_allowed_hosts = vec!["alerts.example.org".to_owned()];
    })
    .await;
    for path in PATHS {
        let evil = get(path).header("Host", "evil.example.org").to(node.address).await;
        assert_eq!(evil.status, 421, "{path}");
    }
    let own = get("/api/v2/alerts").header("Host", "alerts.example.org:9093");
    assert_eq!(own.to(node.address).await.status, 200);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flood_on_the_cluster_port_takes_neither_the_node_nor_its_memory() {
    let node = Node::start(CONFIG, |options, _| {
        options.cluster.listen = tocsin_testkit::free_address().to_string();
        options.cluster.settle_timeout = Duration::ZERO;
    })
    .await;
    let status = get("/api/v2/status").to(node.address).await.json();
    let port = status["cluster"]["peers"][0]["address"].as_str().unwrap().to_owned();
    let before = resident_bytes();
    // Each wave is 64 MiB, of which nothing may stay.
    for wave in 0..2_u8 {
        let senders = (0..16).map(|_| flood(&port, wave));
        futures_util::future::join_all(senders).await;
        assert_eq!(get("/-/healthy").to(node.address).await.body, "OK");
    }
    let alert = json!([{"labels": {"alertname": "Flood"}}]);
    assert_eq!(post("/api/v2/alerts", alert).to(node.address).await.status, 200);
    let grown = resident_bytes().saturating_sub(before);
    assert!(grown < 64 << 20, "{grown} bytes more");
    node.stop().await;
}

/// Sends 4 MiB that look like TLS at first and like nothing afterwards, until the node hangs up.
async fn flood(port: &str, wave: u8) {
    let mut stream = TcpStream::connect(port).await.unwrap();
    let chunk: Vec<u8> = (0..64 << 10).map(|at: usize| at.to_le_bytes()[0] ^ wave).collect();
    let _ = stream.write_all(&[22, 3, 1, 64, 0]).await;
    for _ in 0..64 {
        if stream.write_all(&chunk).await.is_err() {
            return;
        }
    }
    let _ = stream.shutdown().await;
    let _ = tokio::time::timeout(Duration::from_secs(10), stream.read(&mut [0; 1024])).await;
}

/// What the kernel says this process has in memory.
fn resident_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/self/status").unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:")).unwrap();
    line.trim().split(' ').next().unwrap().parse::<u64>().unwrap() << 10
}

#[tokio::test]
async fn regular_expressions_of_any_size_cost_no_time() {
    let node = Node::plain().await;
    let silence = |value: &str| {
        json!({
            "matchers": [{"name": "a", "value": value, "isRegex": true}],
            "startsAt": "2098-01-01T00:00:00Z", "endsAt": "2099-01-01T00:00:00Z",
            "createdBy": "a", "comment": "c",
        })
    };
    for bomb in ["((a{100}){100}){100}", "(((((x{50}){50}){50}){50}){50}", r"(\pL{1000}){1000}"] {
        let begun = Instant::now();
        let answer = post("/api/v2/silences", silence(bomb)).to(node.address).await;
        assert_eq!(answer.status, 400, "{bomb}: {}", answer.body);
        assert!(
            begun.elapsed() < with_allowance(Duration::from_secs(5)),
            "{bomb}: {:?}",
            begun.elapsed()
        );
    }
    // What takes other engines for ever is linear here.
    let slow = post("/api/v2/silences", silence("(a+)+b|(a|a)*c")).to(node.address).await;
    assert_eq!(slow.status, 200, "{}", slow.body);
    let labels = json!([{"labels": {"alertname": "x", "a": "a".repeat(50_000)}}]);
    assert_eq!(post("/api/v2/alerts", labels).to(node.address).await.status, 200);
    let begun = Instant::now();
    let filter = "/api/v2/alerts?filter=a%3D~%22(a%2B)%2Bb%22";
    assert_eq!(get(filter).to(node.address).await.json(), json!([]));
    assert!(begun.elapsed() < with_allowance(Duration::from_secs(5)), "{:?}", begun.elapsed());
    node.stop().await;
}

#[tokio::test]
async fn big_or_slow_requests_are_refused_and_leave_the_others_alone() {
    let node = Node::plain().await;
    // Senders that never come to an end.
    let mut slow = Vec::new();
    for _ in 0..200 {
        let mut stream = TcpStream::connect(node.address).await.unwrap();
        stream.write_all(b"POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\nContent-").await.unwrap();
        slow.push(stream);
    }
    let long = get("/api/v2/alerts").header("X-Long", "x".repeat(70_000)).to(node.address).await;
    assert_eq!(long.status, 431);
    let many = (0..200).fold(get("/api/v2/alerts"), |asked, _| asked.header("X-Many", "x"));
    assert_eq!(many.to(node.address).await.status, 431);
    let head = "POST /api/v2/alerts HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n";
    let large = format!("{head}Content-Length: {}\r\n\r\n", (64 << 20) + 1);
    let answer = talk(node.address, large.as_bytes()).await;
    assert!(answer.starts_with(b"HTTP/1.1 413 "), "{}", String::from_utf8_lossy(&answer));
    let deep = post("/api/v2/alerts", format!("{}{}", "[".repeat(100_000), "]".repeat(100_000)));
    assert_eq!(deep.to(node.address).await.status, 400);
    // What no peer would get is not taken, and the others of the same post are.
    let huge = json!({"labels": {"alertname": "Huge"}, "annotations": {"x": "x".repeat(1 << 20)}});
    let both = post("/api/v2/alerts", json!([{"labels": {"alertname": "Small"}}, huge]));
    let answer = both.to(node.address).await;
    assert_eq!(answer.status, 400);
    assert!(answer.body.contains("alert larger than 1048576 bytes"), "{}", answer.body);
    let taken = get("/api/v2/alerts").to(node.address).await.json();
    assert_eq!(taken.as_array().unwrap().len(), 1);
    assert_eq!(taken[0]["labels"]["alertname"], "Small");
    let begun = Instant::now();
    assert_eq!(get("/-/healthy").to(node.address).await.body, "OK");
    assert!(begun.elapsed() < with_allowance(Duration::from_secs(2)), "{:?}", begun.elapsed());
    drop(slow);
    node.stop().await;
}

#[tokio::test]
async fn client_identity_is_not_taken_from_a_header() {
    let node = Node::start(CONFIG, |options, folder| {
        let file = folder.join("web.yml");
        std::fs::write(&file, format!("basic_auth_users:\n  ann: {HASH}\n")).unwrap();
        options.web_config_file = Some(file);
    })
    .await;
    for name in ["X-Forwarded-For", "X-Forwarded-User", "X-Real-IP", "Forwarded", "Remote-User"] {
        let asked = get("/api/v2/alerts").header(name, "127.0.0.1");
        assert_eq!(asked.to(node.address).await.status, 401, "{name}");
    }
    node.stop().await;
}
