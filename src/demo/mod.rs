//! `tocsin demo`: three nodes, a balancer and a receiver on loopback, to try and to break.
//! The nodes are processes of this same binary, so that one can really be killed.

mod client;
mod incident;
mod receiver;
mod sender;

use std::io::{BufRead as _, IsTerminal as _, Write as _};
use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;
use std::process::{ExitCode, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::process::{Child, Command};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc;

use crate::cli::DemoFlags;
use crate::fail;
use client::{post_alerts, request};
use incident::Incident;
use receiver::{READABLE_PAYLOAD, Switch, notification, readable_message, receive};
use sender::Sender;

/// Longest wait for a node to be ready, for a response, and for a process to end.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Messages scroll the commands off a terminal, so a reminder follows after this pause.
const REMIND_AFTER: Duration = Duration::from_secs(2);

const KEYS: &str = "\
Commands (press Enter after each):
  i      start or resolve an incident      b    break or repair the receiver
  Enter  send one test alert               r    resolve the last test alert
  k N    kill node N (1-3) with SIGKILL    s N  start node N again
  q      quit (or Ctrl-C)";

/// Runs the demo until it is told to stop.
pub(crate) fn run(flags: DemoFlags) -> ExitCode {
    let ports = Ports { base: flags.port_base };
    let done = ports.check().and_then(|()| {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()
            .map_err(|error| format!("cannot start: {error}"))?;
        runtime.block_on(play(ports))
    });
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(text) => fail(&format!("tocsin demo: error: {text}\n")),
    }
}

/// Which port is whose, counted from `--port-base`.
#[derive(Clone, Copy)]
struct Ports {
    base: u16,
}

impl Ports {
    fn balancer(self) -> u16 {
        self.base
    }

    /// `node` counts from 1.
    fn node(self, node: u16) -> u16 {
        self.base + node
    }

    fn stats(self) -> u16 {
        self.base + 4
    }

    fn cluster(self, node: u16) -> u16 {
        self.base + 4 + node
    }

    fn receiver(self) -> u16 {
        self.base + 8
    }

    fn ui_url(self) -> String {
        url(self.balancer())
    }

    fn stats_url(self) -> String {
        format!("{}/stats", url(self.stats()))
    }

    fn check(self) -> Result<(), String> {
        for port in self.base..=self.receiver() {
            TcpListener::bind((Ipv4Addr::LOCALHOST, port)).map_err(|error| match error.kind() {
                std::io::ErrorKind::AddrInUse => format!(
                    "port {port}, needed for {}, is in use; \
                     set --port-base to the first of nine free ports",
                    self.owner(port)
                ),
                _ => format!("cannot listen on port {port}: {error}"),
            })?;
        }
        Ok(())
    }

    fn owner(self, port: u16) -> String {
        match port - self.base {
            0 => "the balancer".to_owned(),
            4 => "the stats dashboard".to_owned(),
            8 => "the receiver".to_owned(),
            node @ 1..=3 => format!("node {node}"),
            cluster => format!("node {}'s cluster traffic", cluster - 4),
        }
    }
}

fn url(port: u16) -> String {
    format!("http://127.0.0.1:{port}")
}

/// What the demo waits for.
enum Event {
    Key(String),
    Notification(Value),
    Stop,
}

async fn play(ports: Ports) -> Result<(), String> {
    let directory =
        TempDir::new().map_err(|error| format!("cannot create a temporary directory: {error}"))?;
    let (events, mut inbox) = mpsc::channel(64);
    watch_signals(events.clone())?;
    let switch = Switch::default();
    receive(ports.receiver(), switch.clone(), events.clone()).await?;

    // A script starts the incident itself, and reads one line for each notification.
    let is_terminal = std::io::stdin().is_terminal() && std::io::stdout().is_terminal();

    say("Starting three nodes and a balancer ...");
    let mut stage = Stage::start(ports, directory.path(), is_terminal).await?;
    let played = tokio::select! {
        ready = stage.wait_ready() => ready,
        _ = inbox.recv() => Err("interrupted before the nodes were ready".to_owned()),
    };

    if played.is_ok() {
        say(&stage.tour());
        read_keys(events);
        serve(&mut stage, &switch, &mut inbox, is_terminal).await;
    }

    say("Shutting down ...");
    stage.end().await;
    played
}

/// Handles commands and prints notifications until the demo is told to stop.
async fn serve(
    stage: &mut Stage,
    switch: &Switch,
    inbox: &mut mpsc::Receiver<Event>,
    is_terminal: bool,
) {
    let sender = Sender::start(stage.ports);
    if is_terminal {
        say(&sender.play(Incident::at_its_peak(now())));
    } else {
        say("\nThere are no alerts yet. Type \"i\" and press Enter to start an incident.");
    }

    let mut needs_reminder = false;
    loop {
        let event = tokio::select! {
            event = inbox.recv() => event.unwrap_or(Event::Stop),
            () = tokio::time::sleep(REMIND_AFTER), if needs_reminder => {
                say(&reminder(stage.ports));
                needs_reminder = false;
                continue;
            }
        };

        match event {
            Event::Key(key) if key == "q" => break,
            Event::Key(key) if key == "b" => say(switch.toggle()),
            Event::Key(key) if key == "i" => say(&sender.toggle()),
            Event::Key(key) => say(&stage.key(&key).await),
            Event::Notification(body) if is_terminal => {
                say(&readable_message(&body));
                needs_reminder = true;
            }
            Event::Notification(body) => say(&notification(&body)),
            Event::Stop => break,
        }
    }
}

fn reminder(ports: Ports) -> String {
    format!(
        "Web UI: {}   Dashboard: {}\n\
         k 1: kill a node   b: break or repair the receiver   Enter: test alert   ?: help\n",
        ports.ui_url(),
        ports.stats_url(),
    )
}

/// The processes of the demo.
struct Stage {
    ports: Ports,
    directory: std::path::PathBuf,
    nodes: [Option<Child>; 3],
    balancer: Child,
    alerts: usize,
}

impl Stage {
    async fn start(ports: Ports, directory: &Path, is_terminal: bool) -> Result<Self, String> {
        write(&directory.join("alertmanager.yml"), &node_file(ports, is_terminal)).await?;
        write(&directory.join("lb.yml"), &balancer_file(ports)).await?;
        let node = |n| start_node(ports, directory, n);
        let nodes = [Some(node(1)?), Some(node(2)?), Some(node(3)?)];
        let balancer = spawn(
            directory,
            "lb",
            &[
                "lb".to_owned(),
                format!("--config.file={}", directory.join("lb.yml").display()),
                format!("--listen-address=127.0.0.1:{}", ports.balancer()),
                format!("--stats.listen-address=127.0.0.1:{}", ports.stats()),
                "--admin.socket=".to_owned(),
            ],
        )?;
        Ok(Self { ports, directory: directory.to_owned(), nodes, balancer, alerts: 0 })
    }

    async fn wait_ready(&mut self) -> Result<(), String> {
        let answers = async {
            for port in
                [self.ports.node(1), self.ports.node(2), self.ports.node(3), self.ports.balancer()]
            {
                while !matches!(
                    request(port, http::Method::GET, "/-/ready", String::new()).await,
                    Ok(200)
                ) {
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        };
        if tokio::time::timeout(TIMEOUT, answers).await.is_ok() {
            return Ok(());
        }
        let mut text = format!("the cluster was not ready within {TIMEOUT:?}; its logs end with:");
        for name in ["node1", "node2", "node3", "lb"] {
            let log = std::fs::read_to_string(self.directory.join(format!("{name}.log")))
                .unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            text.push_str(&format!(
                "\n{name}: {}",
                lines[lines.len().saturating_sub(3)..].join("\n")
            ));
        }
        Err(text)
    }

    fn tour(&self) -> String {
        let pids = self.nodes.iter().flatten().filter_map(Child::id).map(|pid| pid.to_string());

        format!(
            "The demo is ready.

  Web UI  {}  (the balancer; Prometheus can send here too)
  Stats   {}
  Nodes   {}
  PIDs    {}
  Logs    {}

{KEYS}",
            self.ports.ui_url(),
            self.ports.stats_url(),
            [1, 2, 3].map(|n| url(self.ports.node(n))).join("  "),
            pids.collect::<Vec<_>>().join(" "),
            self.directory.display(),
        )
    }

    /// Does what a line of input asks for and tells what it did.
    async fn key(&mut self, line: &str) -> String {
        let mut words = line.split_whitespace();
        let node = |words: &mut std::str::SplitWhitespace<'_>| {
            words.next().and_then(|word| word.parse::<u16>().ok()).filter(|n| (1..=3).contains(n))
        };
        match (words.next(), node(&mut words)) {
            (None, _) => {
                self.alerts += 1;
                self.post("firing").await
            }
            (Some("r"), _) if self.alerts == 0 => {
                "There is no test alert to resolve. Press Enter to send one.".to_owned()
            }
            (Some("r"), _) => self.post("resolved").await,
            (Some("k"), Some(n)) => self.kill(n).await,
            (Some("s"), Some(n)) => self.restart(n),
            _ => KEYS.to_owned(),
        }
    }

    /// Sends the latest alert, as firing or as resolved.
    async fn post(&self, state: &str) -> String {
        let mut alert = json!({
            "labels": {"alertname": "DemoAlert", "number": self.alerts.to_string(), "severity": "warning"},
            "annotations": {"summary": "A test alert from the demo"},
        });
        if state == "resolved" {
            alert["endsAt"] = now().to_string().into();
        }

        match post_alerts(self.ports.balancer(), vec![alert]).await {
            Ok(()) => format!("Sent DemoAlert number {} as {state}.", self.alerts),
            Err(error) => format!("Cannot send the alert: {error}"),
        }
    }

    async fn kill(&mut self, n: u16) -> String {
        let Some(mut child) = self.nodes[usize::from(n - 1)].take() else {
            return format!("Node {n} is not running.");
        };
        match child.kill().await {
            Ok(()) => format!(
                "Killed node {n}. See {}, or type \"s {n}\" to restart it.",
                self.ports.stats_url()
            ),
            Err(error) => format!("Cannot kill node {n}: {error}"),
        }
    }

    fn restart(&mut self, n: u16) -> String {
        let slot = &mut self.nodes[usize::from(n - 1)];
        if slot.is_some() {
            return format!("Node {n} is already running.");
        }
        match start_node(self.ports, &self.directory, n) {
            Ok(child) => {
                *slot = Some(child);
                format!("Started node {n}.")
            }
            Err(error) => error,
        }
    }

    /// Stops every process as a service manager would, and kills what does not end in time.
    async fn end(&mut self) {
        for child in self.nodes.iter_mut().flatten().chain([&mut self.balancer]) {
            terminate(child);
        }
        for child in self.nodes.iter_mut().flatten().chain([&mut self.balancer]) {
            if tokio::time::timeout(TIMEOUT, child.wait()).await.is_err() {
                let _gone_meanwhile = child.kill().await;
            }
        }
    }
}

fn terminate(child: &Child) {
    let pid =
        child.id().and_then(|id| i32::try_from(id).ok()).and_then(rustix::process::Pid::from_raw);
    if let Some(pid) = pid {
        let _gone_already = rustix::process::kill_process(pid, rustix::process::Signal::TERM);
    }
}

fn start_node(ports: Ports, directory: &Path, n: u16) -> Result<Child, String> {
    let mut flags = vec![
        "node".to_owned(),
        format!("--config.file={}", directory.join("alertmanager.yml").display()),
        format!("--storage.path={}", directory.join(format!("data{n}")).display()),
        format!("--web.listen-address=127.0.0.1:{}", ports.node(n)),
        format!("--web.external-url={}", ports.ui_url()),
        format!("--cluster.listen-address=127.0.0.1:{}", ports.cluster(n)),
        format!("--cluster.peer-name=node{n}"),
        "--notify.fallback=demo=backup".to_owned(),
        "--notify.style=readable".to_owned(),
    ];
    let peers = (1..=3).filter(|peer| *peer != n);
    flags.extend(peers.map(|peer| format!("--cluster.peer=127.0.0.1:{}", ports.cluster(peer))));
    spawn(directory, &format!("node{n}"), &flags)
}

/// Starts this binary once more, in a process group of its own so that Ctrl-C reaches only the demo.
fn spawn(directory: &Path, name: &str, flags: &[String]) -> Result<Child, String> {
    let wrong = |error: std::io::Error| format!("cannot start {name}: {error}");
    let log = std::fs::File::options()
        .create(true)
        .append(true)
        .open(directory.join(format!("{name}.log")))
        .map_err(wrong)?;
    Command::new(std::env::current_exe().map_err(wrong)?)
        .args(flags)
        .stdin(Stdio::null())
        .stdout(log.try_clone().map_err(wrong)?)
        .stderr(log)
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .map_err(wrong)
}

fn node_file(ports: Ports, is_terminal: bool) -> String {
    let receiver = url(ports.receiver());
    let payload = if is_terminal { READABLE_PAYLOAD } else { "" };

    format!(
        r#"route:
  receiver: demo
  group_by: [alertname]
  group_wait: 1s
  group_interval: 5s
  repeat_interval: 4h
  routes:
  - matchers: [alertname="DemoAlert"]
    group_by: [alertname, number]
inhibit_rules:
- source_matchers: [alertname="HostDown"]
  target_matchers: [alertname!="HostDown"]
  equal: [instance]
receivers:
- name: demo
  webhook_configs:
  - url: {receiver}/{payload}
- name: backup
  webhook_configs:
  - url: {receiver}/{payload}
"#
    )
}

fn balancer_file(ports: Ports) -> String {
    let servers: Vec<String> = (1..=3)
        .map(|n| format!("  - {{name: node{n}, address: \"127.0.0.1:{}\"}}\n", ports.node(n)))
        .collect();

    // One check and one refresh show a killed node within three seconds. Draining needs no
    // sign-in, so `hosts` keeps other websites from reaching the dashboard under their own name.
    format!(
        "stats:
  refresh: 2s
  hosts: [127.0.0.1, localhost]
  admin: {{mode: any}}
backends:
- name: alertmanager_backend
  health_check: {{interval: 500ms}}
  servers:
{}",
        servers.concat()
    )
}

async fn write(path: &Path, text: &str) -> Result<(), String> {
    tokio::fs::write(path, text).await.map_err(|error| format!("{}: {error}", path.display()))
}

fn watch_signals(events: mpsc::Sender<Event>) -> Result<(), String> {
    let watch = |kind| signal(kind).map_err(|error| format!("cannot watch signals: {error}"));
    let (mut interrupt, mut terminate, mut hangup) = (
        watch(SignalKind::interrupt())?,
        watch(SignalKind::terminate())?,
        watch(SignalKind::hangup())?,
    );
    tokio::spawn(async move {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
            _ = hangup.recv() => {}
        }
        let _ended_already = events.send(Event::Stop).await;
    });
    Ok(())
}

/// Lines of standard input become keys; its end is no reason to stop.
fn read_keys(events: mpsc::Sender<Event>) {
    std::thread::spawn(move || {
        for line in std::io::stdin().lock().lines().map_while(Result::ok) {
            if events.blocking_send(Event::Key(line.trim().to_owned())).is_err() {
                return;
            }
        }
    });
}

#[expect(clippy::disallowed_methods, reason = "the demo timestamps its alerts, as any sender does")]
fn now() -> jiff::Timestamp {
    jiff::Timestamp::try_from(std::time::SystemTime::now()).unwrap_or_default()
}

/// Prints for the person at the terminal.
fn say(text: &str) {
    let text = tocsin_service::terminal::printable(text);
    let mut out = std::io::stdout().lock();
    let _closed_pipe = writeln!(out, "{text}").and_then(|()| out.flush());
}
