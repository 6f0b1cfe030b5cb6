//! Programs that people run beside HAProxy, against the balancer: Debian's exporter, hatop, halog.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use crate::harness::*;

/// A process that ends with the test.
struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// A balancer with two servers of which one is down, the path of its socket, and some requests behind it.
struct Served {
    lb: Lb,
    socket: std::path::PathBuf,
    _directory: tempfile::TempDir,
    _fakes: [Fake; 2],
}

impl Served {
    fn new() -> Self {
        let answering = |seen: &Seen| match seen.line().contains("/bad") {
            true => answer(500, "bad"),
            false => ok("good"),
        };
        let fakes = [Fake::new(answering), Fake::new(answering)];
        fakes[1].healthy.store(false, std::sync::atomic::Ordering::SeqCst);
        let directory = tempfile::tempdir().unwrap();
        let socket = directory.path().join("lb.sock");
        let mut config = config(&fakes.each_ref().map(|f| f.address));
        config.backends[0].check.interval = std::time::Duration::from_millis(100);
        let options = config.admin_socket.as_mut().unwrap();
        options.path = socket.clone();
        options.given = true;
        let lb = Lb::start(config);
        eventually("n2 is down", || (lb.field("n2", "status") == "DOWN").then_some(()));
        for _ in 0..6 {
            assert_eq!(lb.get("/good").status, 200);
        }
        assert_eq!(lb.get("/bad").status, 500);
        assert_eq!(lb.ask("nonsense\r\n\r\n").status, 400);
        eventually("all are counted", || (lb.field("FRONTEND", "req_tot") == "8").then_some(()));
        Served { lb, socket, _directory: directory, _fakes: fakes }
    }
}

/// What Debian's exporter makes of the CSV at `uri`.
fn exported(uri: &str) -> String {
    let mut child = Command::new("prometheus-haproxy-exporter")
        .arg(format!("--web.listen-address={}", free_address()))
        .arg(format!("--haproxy.scrape-uri={uri}"))
        .stderr(Stdio::piped())
        .spawn()
        .expect("prometheus-haproxy-exporter is installed");
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
    let exporter = Running(child);
    let address = lines.find_map(|line| {
        let line = line.unwrap();
        let (_, rest) = line.split_once("msg=\"Listening on\" address=")?;
        Some(rest.trim().to_owned())
    });
    let address = address.expect("the exporter says where it listens");
    let mut talk = RawClient::to(address.parse().unwrap());
    let reply = talk.ask("GET /metrics HTTP/1.1\r\nHost: t\r\n\r\n");
    drop(exporter);
    assert_eq!(reply.status, 200);
    reply.body
}

#[test]
fn the_exporter_reads_the_csv_over_http_and_from_the_socket() {
    let served = Served::new();
    let path = served.socket.display();
    for uri in [format!("http://{}/stats;csv", served.lb.stats), format!("unix:{path}")] {
        let text = exported(&uri);
        for line in [
            "haproxy_up 1",
            "haproxy_exporter_csv_parse_failures_total 0",
            r#"haproxy_frontend_http_requests_total{frontend="alertmanager_frontend"} 8"#,
            r#"haproxy_frontend_http_responses_total{code="5xx",frontend="alertmanager_frontend"} 1"#,
            r#"haproxy_backend_http_responses_total{backend="alertmanager_backend",code="2xx"} 6"#,
            r#"haproxy_server_http_responses_total{backend="alertmanager_backend",code="2xx",server="n1"} 6"#,
            r#"haproxy_server_up{backend="alertmanager_backend",server="n1"} 1"#,
            r#"haproxy_server_up{backend="alertmanager_backend",server="n2"} 0"#,
            r#"haproxy_backend_limit_sessions{backend="alertmanager_backend"} 300"#,
        ] {
            assert!(text.lines().any(|l| l == line), "{uri}: {line} not in\n{text}");
        }
    }
}

#[test]
fn hatop_shows_the_servers_and_takes_one_out() {
    let served = Served::new();
    // A terminal of its own, as wide as its tables.
    let command = format!("stty rows 40 cols 140; exec hatop -i 1 -s {}", served.socket.display());
    let mut child = Command::new("script")
        .args(["-qfec", &command, "/dev/null"])
        .env("TERM", "xterm")
        .env_remove("LINES")
        .env_remove("COLUMNS")
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("script is installed");
    let (mut keys, mut screen) = (child.stdin.take().unwrap(), child.stdout.take().unwrap());
    let mut hatop = Running(child);
    let (sender, pieces) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        let mut space = [0; 4096];
        while let Ok(n @ 1..) = screen.read(&mut space) {
            let _ = sender.send(String::from_utf8_lossy(&space[..n]).into_owned());
        }
    });
    let mut shown = String::new();
    let mut shows = |what: &[&str]| {
        eventually(&what.join(", "), || {
            shown.extend(pieces.try_iter());
            assert!(!shown.contains("error"), "{shown}");
            what.iter().all(|w| shown.contains(w)).then(|| shown.clear())
        });
    };
    shows(&["HAProxy", "alertmanager_frontend", "alertmanager_backend", "n1", "n2", "DOWN"]);
    // The mode with traffic, then the one with errors.
    keys.write_all(b"3").and_then(|()| keys.flush()).unwrap();
    shows(&["2xx", "5xx"]);
    // The command line of its own: what it says goes to the socket.
    keys.write_all(b"5").and_then(|()| keys.flush()).unwrap();
    shows(&["> "]);
    keys.write_all(b"disable server alertmanager_backend/n2\r")
        .and_then(|()| keys.flush())
        .unwrap();
    eventually("it is taken out", || (served.lb.field("n2", "status") == "MAINT").then_some(()));
    keys.write_all(&[3]).and_then(|()| keys.flush()).unwrap();
    eventually("hatop ends", || hatop.0.try_wait().unwrap());
}

/// What halog makes of the access log, line by line, without what it counts of itself.
fn halog(log: &str, words: &[&str]) -> Vec<String> {
    // Lines begin with the client: four fields fewer than after a syslog server.
    let mut child = Command::new("halog")
        .args(["-q", "-s", "-4"])
        .args(words)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("halog is installed");
    child.stdin.take().unwrap().write_all(log.as_bytes()).unwrap();
    let output = child.wait_with_output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    text.lines().filter(|l| !l.starts_with('#')).map(str::to_owned).collect()
}

#[test]
fn halog_reads_the_access_log() {
    let served = Served::new();
    let log = served.lb.log(8).join("\n") + "\n";
    assert_eq!(halog(&log, &["-c"]), ["8"]);
    assert_eq!(halog(&log, &["-st"]), ["200 6", "400 1", "500 1"]);
    assert_eq!(halog(&log, &["-tc"]), ["-- 7", "PR 1"]);
    let servers = halog(&log, &["-srv"]);
    // Answers by class, then all, then those without an error.
    let line = servers.iter().find(|l| l.starts_with("alertmanager_backend/n1 ")).unwrap();
    assert!(line.starts_with("alertmanager_backend/n1 0 6 0 0 1 0 7 "), "{servers:?}");
    assert!(servers.iter().any(|l| l.contains("/<NOSRV> 0 0 0 1 0 0 1 ")), "{servers:?}");
    let urls = halog(&log, &["-uc"]);
    let counts: Vec<_> = urls
        .iter()
        .map(|l| (l.split(' ').next().unwrap(), l.rsplit(' ').next().unwrap()))
        .collect();
    assert!(counts.contains(&("6", "/good")) && counts.contains(&("1", "/bad")), "{urls:?}");
    assert_eq!(halog(&log, &["-H", "-e", "-c"]), ["1"]);
}
