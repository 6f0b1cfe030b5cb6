//! Debian's Prometheus with rules that fire while a metric of ours says so.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tempfile::TempDir;

use super::free_port;
use tocsin_testkit::Process;

/// A running Prometheus that posts to one Alertmanager address.
pub(crate) struct Prometheus {
    port: u16,
    firing: Arc<AtomicBool>,
    _process: Process,
    _directory: TempDir,
}

impl Prometheus {
    /// Rules `Rule0`… all fire from the first evaluation on.
    pub(crate) fn start(alertmanager: u16, rules: usize, resend_delay: &str) -> Self {
        let firing = Arc::new(AtomicBool::new(true));
        let target = serve_metric(&firing);
        let flag = format!("--rules.alert.resend-delay={resend_delay}");
        Self { firing, ..Self::scraping(target, alertmanager, rules, &flag) }
    }

    /// Scrapes the port `target` every second.
    pub(crate) fn scraping(target: u16, alertmanager: u16, rules: usize, flag: &str) -> Self {
        Self::configured(config_file(alertmanager, target), rules, flag)
    }

    /// Posts `Rule0` with a bearer token.
    pub(crate) fn with_token(alertmanager: u16, token: &str) -> Self {
        let firing = Arc::new(AtomicBool::new(true));
        let login = format!("authorization: {{credentials: '{token}'}}\n    api_version");
        let config =
            config_file(alertmanager, serve_metric(&firing)).replace("api_version", &login);
        Self { firing, ..Self::configured(config, 1, "--rules.alert.resend-delay=1s") }
    }

    fn configured(config: String, rules: usize, flag: &str) -> Self {
        let port = free_port();
        let directory = TempDir::new().expect("a temporary directory");
        let write = |name: &str, text: String| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).expect("writable");
            path
        };
        write("rules.yml", rules_file(rules));
        let config = write("prometheus.yml", config);
        let mut command = Command::new("prometheus");
        command
            .arg(format!("--config.file={}", config.display()))
            .arg(format!("--storage.tsdb.path={}", directory.path().join("data").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .arg(flag);
        let mut process = Process::start("prometheus", &mut command);
        process.wait_line("is ready", |line| {
            line.contains("ready to receive web requests").then_some(())
        });
        Self { port, firing: Arc::default(), _process: process, _directory: directory }
    }

    /// The first value of a query.
    pub(crate) fn value(&self, query: &str) -> Option<f64> {
        let query: String = url::form_urlencoded::byte_serialize(query.as_bytes()).collect();
        let answer = super::http::get(self.port, &format!("/api/v1/query?query={query}")).ok()?;
        answer.json()["data"]["result"][0]["value"][1].as_str()?.parse().ok()
    }

    /// From the next evaluation on no rule fires.
    pub(crate) fn calm(&self) {
        self.firing.store(false, Ordering::Relaxed);
    }
}

fn rules_file(rules: usize) -> String {
    let rules: Vec<String> = (0..rules)
        .map(|i| {
            let severity = ["critical", "warning", "info"][i % 3];
            format!(
                "  - alert: Rule{i}\n    expr: test_firing == 1\n    labels: {{severity: {severity}, cluster: c{i}}}\n    \
                 annotations: {{summary: 'rule {i} fires', description: 'as long as the metric is 1'}}\n"
            )
        })
        .collect();
    format!("groups:\n- name: test\n  rules:\n{}", rules.concat())
}

fn config_file(alertmanager: u16, target: u16) -> String {
    format!(
        "global: {{scrape_interval: 1s, evaluation_interval: 1s}}\n\
         rule_files: [rules.yml]\n\
         alerting:\n  alertmanagers:\n  - timeout: 10s\n    api_version: v2\n    \
         static_configs: [{{targets: ['127.0.0.1:{alertmanager}']}}]\n\
         scrape_configs:\n- job_name: test\n  static_configs: [{{targets: ['127.0.0.1:{target}']}}]\n"
    )
}

fn serve_metric(firing: &Arc<AtomicBool>) -> u16 {
    let listener = tocsin_testkit::listener();
    let port = listener.local_addr().expect("bound").port();
    let firing = Arc::clone(firing);
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let firing = Arc::clone(&firing);
            std::thread::spawn(move || answer_scrapes(&stream, &firing));
        }
    });
    port
}

fn answer_scrapes(stream: &TcpStream, firing: &AtomicBool) -> Option<()> {
    let mut reader = BufReader::new(stream);
    loop {
        loop {
            let mut line = String::new();
            if reader.read_line(&mut line).ok()? == 0 {
                return None;
            }
            if line.trim_end().is_empty() {
                break;
            }
        }
        let body = format!("test_firing {}\n", u8::from(firing.load(Ordering::Relaxed)));
        let mut writer = stream;
        write!(
            writer,
            "HTTP/1.1 200 OK\r\nContent-Type: text/plain\r\nContent-Length: {}\r\n\r\n{body}",
            body.len()
        )
        .ok()?;
    }
}
