//! The balancer's page in a real browser; the script is tests/browser/stats.mjs.

use std::path::Path;
use std::time::Duration;

use serde_json::json;
use tempfile::TempDir;

use crate::harness::browser::browse;
use crate::harness::sink::Sink;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, free_port, http};
use tocsin_testkit::Process;

const LIMIT: Duration = Duration::from_secs(30);

/// What `tocsin lb token` prints, or its error.
fn printed_token(flag: &str, path: &Path) -> Result<String, String> {
    let mut command = tocsin();
    command.args(["lb", "token", flag]).arg(path).env_remove("TOCSIN_LB_ADMIN_TOKEN");
    let output = command.output().expect("it runs");
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(text(&output.stderr)) }
}

#[test]
fn the_page_is_for_everyone_and_changes_need_the_token() {
    let directory = TempDir::new().expect("a temporary directory");
    let (file, socket) = (directory.path().join("lb.yml"), directory.path().join("lb.sock"));
    let (sinks, port, stats) = ([Sink::start(), Sink::start()], free_port(), free_port());
    let server = |(n, sink): (usize, &Sink)| {
        let address = sink.url().trim_start_matches("http://").trim_end_matches('/').to_owned();
        format!("{{name: n{n}, address: \"{address}\"}}")
    };
    let servers: Vec<_> = (1..).zip(&sinks).map(server).collect();
    let text = format!(
        "frontends: [{{name: alertmanager_frontend, bind: [\"127.0.0.1:{port}\"]}}]\n\
         backends:\n  - name: alertmanager_backend\n    health_check: {{interval: 200ms}}\n    servers: [{}]\n\
         stats: {{bind: [\"127.0.0.1:{stats}\"], refresh: 2s}}\nadmin_socket: {{path: {socket:?}}}\n",
        servers.join(", ")
    );
    std::fs::write(&file, text).expect("writable");
    let _balancer = Process::start("lb", tocsin().args(["lb", "--config.file"]).arg(&file));
    eventually("both servers are checked", LIMIT, || {
        let csv = http::get(stats, "/stats;csv").ok()?.body;
        (csv.matches(",L7OK,").count() == 2).then_some(())
    });
    for _ in 0..20 {
        let answer = http::get(port, "/-/healthy").expect("the balancer answers");
        assert_eq!(answer.status, 200, "{}", answer.body);
    }
    let token = eventually("the token", LIMIT, || printed_token("--config.file", &file).ok());
    assert_eq!(printed_token("--admin.socket", &socket).as_ref(), Ok(&token));
    let [base, front] = [stats, port].map(|port| format!("http://127.0.0.1:{port}"));
    let token = token.trim_end();
    browse("stats", &json!({"base": base, "front": front, "token": token}));
}

#[test]
fn without_a_socket_the_token_is_that_of_its_file() {
    let directory = TempDir::new().expect("a temporary directory");
    let [file, token, socket] = ["lb.yml", "token", "lb.sock"].map(|n| directory.path().join(n));
    let error = printed_token("--admin.socket", &socket).expect_err("nobody listens");
    assert!(error.contains("no balancer listens on") && error.contains("lb.sock"), "{error}");
    let text = format!("admin_socket: null\nstats: {{admin: {{token_file: {token:?}}}}}\n");
    std::fs::write(&file, text).expect("writable");
    std::fs::write(&token, " the token\n").expect("writable");
    assert_eq!(printed_token("--config.file", &file).as_deref(), Ok("the token\n"));
}
