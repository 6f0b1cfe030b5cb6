//! A sick host stops no page, and is reported.

use std::io::{BufRead as _, BufReader, Write as _};
use std::process::{Command, Stdio};

use serde_json::json;
use tocsin_testkit::Process;

use super::site::{LIMIT, Site, has, is_healthy, url};
use crate::harness::sink::Sink;
use crate::harness::strace::Strace;
use crate::harness::tocsin::tocsin;
use crate::harness::{eventually, http, throughout};

const WAITS_FOR_EVENTS: &str = "/epoll_p?wait";

/// Alerts with `team=chat` go to `chat`, which is a receiver's integrations.
fn config(pager: &Sink, chat: &str) -> String {
    format!(
        "route:\n  \
           {{receiver: pager, group_by: [alertname], group_wait: 0s,\n   \
           routes: [{{receiver: chat, matchers: [team=chat]}}]}}\n\
         receivers:\n\
         - {{name: pager, webhook_configs: [{{url: '{}'}}]}}\n\
         - {{name: chat, {chat}}}\n",
        pager.url()
    )
}

fn site(count: usize, config: &str) -> Site {
    let site = Site::new(count);
    (0..count).for_each(|index| site.write(&format!("n{index}.yml"), config));
    site
}

fn post(port: u16, name: &str, team: &str) {
    let alerts = json!([{"labels": {"alertname": name, "team": team}}]).to_string();
    assert_eq!(http::post_json(port, "/api/v2/alerts", &alerts).expect("a response").status, 200);
}

#[track_caller]
fn arrives(sink: &Sink, name: &str) {
    eventually(name, LIMIT, || sink.heard().contains(name).then_some(()));
}

fn status(port: u16, path: &str) -> u16 {
    http::status(port, "GET", path, &[])
}

fn node(site: &Site, index: usize) -> &Process {
    site.nodes[index].process.as_ref().expect("it runs")
}

/// Opening a pipe without a writer hangs, as on a dead mount.
fn hang(site: &Site, name: &str) {
    let made = Command::new("mkfifo").arg(site.path("pipe")).status();
    assert!(made.expect("mkfifo runs").success());
    std::fs::rename(site.path("pipe"), site.path(name)).expect("writable");
}

#[test]
fn a_hung_secret_keeps_its_last_contents_and_delays_neither_a_reload_nor_a_stop() {
    let (pager, chat) = (Sink::start(), Sink::start());
    let mut site = site(1, &config(&pager, "webhook_configs: [{url_file: chat.url}]"));
    site.write("chat.url", &chat.url());
    site.start();
    let port = site.nodes[0].port;

    hang(&site, "chat.url");
    post(port, "Chatter", "chat");
    arrives(&chat, "Chatter");
    site.finds(port, "file_hangs", "chat.url");

    assert_eq!(http::status(port, "POST", "/-/reload", &[]), 200);
    post(port, "DiskFull", "");
    arrives(&pager, "DiskFull");
    site.stop(0);
}

#[test]
fn a_node_starts_while_a_certificate_hangs() {
    let pager = Sink::start();
    let chat = "webhook_configs: [{url: 'https://127.0.0.1:1/', http_config: {tls_config: {ca_file: ca.pem}}}]";
    let mut site = site(1, &config(&pager, chat));
    hang(&site, "ca.pem");
    site.restart(0, &[]);
    let port = site.nodes[0].port;

    post(port, "DiskFull", "");
    arrives(&pager, "DiskFull");
    site.finds(port, "receiver_file_unusable", "ca.pem of receiver chat cannot be read");
}

#[test]
fn a_template_with_many_steps_delays_only_its_own_integration() {
    delays_only_its_own_integration("{{ range 3000 }}{{ range 3000 }}{{ end }}{{ end }}done");
}

#[test]
fn a_template_with_one_costly_step_delays_only_its_own_integration() {
    delays_only_its_own_integration(
        r#"{{ $text := printf "%300000s" "x" | reReplaceAll " " "ab" }}done"#,
    );
}

fn delays_only_its_own_integration(text: &str) {
    let (pager, chat) = (Sink::start(), Sink::start());
    let slack = format!("slack_configs: [{{api_url: '{}', text: '{text}'}}]", chat.url());
    let mut site = site(1, &config(&pager, &slack));
    site.start();
    let port = site.nodes[0].port;

    (0..40).for_each(|group| post(port, &format!("Chatter{group}"), "chat"));
    post(port, "DiskFull", "");
    arrives(&pager, "DiskFull");

    assert!(chat.count() < 20, "the page has waited for the other receiver");
    arrives(&chat, r#""text":"done"#);
}

#[test]
fn a_stuck_engine_fails_the_probes_and_loses_its_turn_until_it_runs_again() {
    let pager = Sink::start();
    let Some(mut site) = site(2, &config(&pager, "")).traceable() else { return };
    for index in 0..2 {
        site.restart(index, &["--cluster.peer-timeout=10m"]);
    }
    let (stuck, peer) = (site.nodes[0].port, site.nodes[1].port);
    site.wait_for(&[&url(stuck)], is_healthy);

    let held = Strace::hold(node(&site, 0), "tocsin-engine", WAITS_FOR_EVENTS);
    for port in [stuck, peer] {
        site.finds(port, "loop_stuck", "The engine thread of n0 is stuck");
    }
    assert_eq!([status(stuck, "/-/healthy"), status(stuck, "/-/ready")], [503, 503]);
    assert_eq!(status(peer, "/-/healthy"), 200);

    let names = Vec::from_iter((0..16).map(|group| format!("Outage{group}x")));
    names.iter().for_each(|name| post(peer, name, ""));
    names.iter().for_each(|name| arrives(&pager, name));

    drop(held);
    site.wait_for(&[&url(stuck)], is_healthy);
    assert_eq!(pager.count(), names.len());
}

#[test]
fn a_stuck_worker_fails_the_balancers_probes() {
    let Some(mut site) = Site::new(1).traceable() else { return };
    site.start();

    let balancer = site.balancer.as_ref().expect("it runs");
    let _held = Strace::hold(balancer, "worker-0", WAITS_FOR_EVENTS);
    site.finds(site.stats, "loop_stuck", "worker-0 thread of the balancer");
    assert_eq!([status(site.stats, "/-/healthy"), status(site.stats, "/-/ready")], [503, 503]);
}

#[test]
fn a_suspended_node_is_healthy_from_the_moment_it_resumes() {
    let mut site = Site::new(1);
    site.start();
    let port = site.nodes[0].port;

    node(&site, 0).freeze();
    let mut probe = http::send(port, "GET", "/-/healthy", &[], "").expect("the kernel accepts");
    throughout("the suspension", std::time::Duration::from_secs(23), || true);
    node(&site, 0).signal("CONT");

    let mut line = String::new();
    BufReader::new(&mut probe).read_line(&mut line).expect("a response");
    assert_eq!(line, "HTTP/1.1 200 OK\r\n");
    assert!(!node(&site, 0).output().iter().any(|line| line.contains("stuck")));
}

#[test]
fn a_hung_disk_is_a_failed_disk_and_has_everything_once_it_returns() {
    let pager = Sink::start();
    let Some(mut site) = site(1, &config(&pager, "")).traceable() else { return };
    site.start();
    let port = site.nodes[0].port;

    let held = Strace::hold(node(&site, 0), "tocsin-log", "fdatasync");
    post(port, "Before", "");
    site.finds(port, "storage_failed", "does not respond");

    post(port, "During", "");
    arrives(&pager, "During");
    assert_eq!(status(port, "/-/healthy"), 200);
    let metrics = http::get(port, "/metrics").expect("a response").body;
    let degraded = metrics.split_once(r#"tocsin_write_degraded_total{why="disk"} "#);
    assert!(degraded.is_some_and(|(_, count)| !count.starts_with('0')));

    let silence = check_degraded_changes(port);

    drop(held);
    site.wait_for(&[&url(port)], is_healthy);
    post(port, "After", "");
    site.nodes[0].kill();
    site.restart(0, &[]);

    let alerts = http::get(port, "/api/v2/alerts").expect("a response").body;
    assert!(["Before", "During", "After"].iter().all(|name| alerts.contains(name)), "{alerts}");
    let stored = http::get(port, &format!("/api/v2/silence/{silence}")).expect("a response");
    assert_eq!(stored.json()["comment"], "edited");
}

/// Every change of a silence takes effect, succeeds and warns. Returns the ID of an edited silence.
fn check_degraded_changes(port: u16) -> String {
    const WARNING: &str = "a restart may lose the change";

    let amtool = |words: &str| {
        let url = format!("--alertmanager.url={}", url(port));
        let output = tocsin().args(["amtool", &url]).args(words.split(' ')).output().expect("runs");
        let errors = String::from_utf8_lossy(&output.stderr);

        assert!(
            output.status.success() && errors.matches(WARNING).count() == 1,
            "{words}: {errors}"
        );
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    };
    let submit = |path: &str, form: &str| {
        let kind = [("Content-Type", "application/x-www-form-urlencoded")];
        let page = http::request(port, "POST", path, &kind, form).expect("a response");

        assert!(page.status == 200 && page.body.contains(WARNING), "{form}: {}", page.body);
    };
    let state_of_during = || {
        let alerts = http::get(port, "/api/v2/alerts?filter=alertname%3DDuring");
        alerts.expect("a response").json()[0]["status"]["state"].clone()
    };

    let id = amtool("silence add alertname=During --author=ann --comment=new");
    assert_eq!(state_of_during(), "suppressed");
    amtool(&format!("silence update {id} --comment=edited"));
    submit(&format!("/silences/{id}"), "do=extend");
    amtool(&format!("silence expire {id}"));
    assert_eq!(state_of_during(), "active");

    amtool("alert ack During --author=ann");
    submit("/alerts", "withdraw=owner-ann&creator=ann&confirmed=yes");
    assert_eq!(state_of_during(), "active");
    submit("/silences/new", "do=save&name=a&op=%3D&value=b&length=1h&creator=ann&comment=new");
    id
}

#[test]
fn a_stalled_log_reader_is_reported_and_stops_neither_pages_nor_the_exit() {
    let pager = Sink::start();
    let site = site(1, &config(&pager, ""));
    let port = site.nodes[0].port;

    let (_reader, writer) = std::io::pipe().expect("a pipe");
    let mut filler = writer.try_clone().expect("a descriptor");
    filler.write_all(&[b'\n'; 65_536]).expect("a pipe takes so much");

    let listen = format!("--web.listen-address=127.0.0.1:{port}");
    let flags = ["--config.file=n0.yml", "--cluster.listen-address=", "--log.level=debug", &listen];
    let mut command = site.command(&["node"]);
    let mut child = command.args(flags).stdout(Stdio::null()).stderr(writer).spawn().expect("runs");

    let checks = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| {
        eventually("it is ready", LIMIT, || http::get(port, "/-/ready").ok());
        post(port, "DiskFull", "");
        arrives(&pager, "DiskFull");
        site.wait_for(&[&url(port)], |report| has(report, "log_stalled", "blocked"));

        let stop = Command::new("kill").arg(child.id().to_string()).status();
        assert!(stop.expect("kill runs").success());
        eventually("it ends", LIMIT, || child.try_wait().expect("a child"))
    }));

    let _ended = (child.kill(), child.wait());
    assert!(checks.expect("the checks pass").success());
}
