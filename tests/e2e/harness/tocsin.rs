//! The binary under test: its command line, and the guide's topology of nodes and a balancer.

use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tempfile::TempDir;

use super::node::Node;
use super::{eventually, free_port, http};
use tocsin_testkit::Process;

/// A `tocsin` command line.
pub(crate) fn tocsin() -> Command {
    Command::new(env!("CARGO_BIN_EXE_tocsin"))
}

/// Three nodes behind one balancer.
pub(crate) struct Topology {
    pub(crate) nodes: Vec<Node>,
    _balancer: Process,
    pub(crate) port: u16,
    pub(crate) stats: u16,
    _directory: TempDir,
}

impl Topology {
    /// Starts all and waits until each node sees all three and the balancer answers.
    pub(crate) fn start(config: &str, node_flags: &[&str], check_interval: &str) -> Self {
        Self::start_with(3, config, node_flags, check_interval)
    }

    /// The same with another number of nodes.
    pub(crate) fn start_with(
        count: usize,
        config: &str,
        node_flags: &[&str],
        check_interval: &str,
    ) -> Self {
        Self::start_as(&[], count, config, node_flags, check_interval)
    }

    /// The same for nodes that show their status only to requests with these headers.
    pub(crate) fn start_as(
        login: &[(&str, &str)],
        count: usize,
        config: &str,
        node_flags: &[&str],
        check_interval: &str,
    ) -> Self {
        let directory = TempDir::new().expect("a temporary directory");
        let mut nodes =
            Vec::from_iter((0..count).map(|_| Node::new(&[("alertmanager.yml", config)])));
        let gossip = Vec::from_iter(nodes.iter().map(|node| node.gossip));
        for node in &mut nodes {
            let peers = gossip.iter().filter(|peer| **peer != node.gossip);
            node.command
                .args(node.absolute_paths())
                .arg(format!("--cluster.advertise-address=127.0.0.1:{}", node.gossip))
                .args(peers.map(|peer| format!("--cluster.peer=127.0.0.1:{peer}")))
                .args(node_flags);
            node.start();
        }

        for node in &nodes {
            node.wait_ready();
        }
        for node in &nodes {
            eventually("every node lists all peers", Duration::from_secs(30), || {
                let status =
                    http::request(node.port, "GET", "/api/v2/status", login, "").ok()?.json();
                (status["cluster"]["peers"].as_array()?.len() == count).then_some(())
            });
            eventually("no node reports a split", Duration::from_secs(30), || {
                let metrics = http::request(node.port, "GET", "/metrics", login, "").ok()?.body;
                metrics.contains("\ntocsin_cluster_split 0\n").then_some(())
            });
        }
        let (port, stats) = (free_port(), free_port());
        let balancer = start_balancer(directory.path(), port, stats, &nodes, check_interval);
        eventually("the balancer answers", Duration::from_secs(30), || {
            http::get(port, "/-/healthy").ok().filter(|answer| answer.status == 200)
        });
        Self { nodes, _balancer: balancer, port, stats, _directory: directory }
    }

    /// Posts through the balancer; the answer must be 200.
    #[track_caller]
    pub(crate) fn post(&self, alerts: &Value) {
        let answer = http::post_json(self.port, "/api/v2/alerts", &alerts.to_string())
            .expect("the balancer answers");
        assert_eq!(answer.status, 200, "{}", answer.body);
    }

    /// The balancer's CSV as (server, status) rows.
    pub(crate) fn server_states(&self) -> Vec<(String, String)> {
        let Ok(answer) = http::get(self.stats, "/stats;csv") else { return Vec::new() };
        answer
            .body
            .lines()
            .map(|line| line.split(',').collect::<Vec<_>>())
            .filter(|cells| cells.len() > 32 && cells[32] == "2")
            .map(|cells| (cells[1].to_owned(), cells[17].to_owned()))
            .collect()
    }
}

/// Checks need the file: flags alone keep the guide's interval of 10 s.
fn start_balancer(
    directory: &std::path::Path,
    port: u16,
    stats: u16,
    nodes: &[Node],
    interval: &str,
) -> Process {
    let servers: Vec<String> = nodes
        .iter()
        .enumerate()
        .map(|(i, node)| {
            format!(
                "      - {{name: alertmanager{}, address: \"127.0.0.1:{}\"}}\n",
                i + 1,
                node.port
            )
        })
        .collect();
    let file = directory.join("lb.yml");
    let text = format!(
        "backends:\n  - name: alertmanager_backend\n    health_check: {{interval: {interval}}}\n    servers:\n{}",
        servers.concat()
    );
    std::fs::write(&file, text).expect("writable");
    Process::start(
        "balancer",
        tocsin()
            .arg("lb")
            .arg(format!("--config.file={}", file.display()))
            .arg(format!("--listen-address=127.0.0.1:{port}"))
            .arg(format!("--stats.listen-address=127.0.0.1:{stats}"))
            .arg("--admin.socket="),
    )
}

/// An alert that fires for half an hour unless told otherwise.
pub(crate) fn firing(name: &str) -> Value {
    json!({
        "labels": {"alertname": name, "severity": "warning", "instance": "test-server"},
        "annotations": {"summary": format!("{name} fires"), "description": "made by a test"},
        "endsAt": super::from_now(1800),
    })
}
