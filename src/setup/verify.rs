//! Verifies a service that answers: its readiness, its peers or servers, and a test alert.

use std::process::Command;
use std::time::Duration;

use super::{Result, note, test_alert, wait_until, warn};

/// The column `status` of the stats dashboard's CSV.
const STATUS_COLUMN: usize = 17;

#[derive(Debug, clap::Args)]
pub(crate) struct Running {
    /// The service
    #[arg(value_parser = ["node", "lb"])]
    role: String,
    /// The service's URL
    url: String,
    /// The URLs of the other nodes
    nodes: Vec<String>,
    /// The cluster address of a node's peer
    #[arg(long = "peer", value_name = "IP:PORT")]
    peers: Vec<String>,
    /// The balancer's stats dashboard
    #[arg(long, value_name = "URL")]
    stats: Option<String>,
    /// How long to wait until the node is ready, or until all of the balancer's servers are up
    #[arg(long, value_name = "SECONDS", default_value_t = 60)]
    timeout: u64,
    /// Send a silenced alert, and look for the alert on every node
    #[arg(long)]
    test_alert: bool,
}

impl Running {
    /// Only a single node that is not ready is an error, because other nodes may be set up later.
    pub(super) fn verify(&self) -> Result<()> {
        let timeout = Duration::from_secs(self.timeout);
        if self.role == "node" {
            self.verify_node(timeout)?;
        } else if let Some(page) = &self.stats {
            verify_servers(page, timeout);
        }

        if self.test_alert && self.url.starts_with("https:") {
            note(
                "no test alert was sent, because the service uses TLS and its certificate may \
                 not be valid for the local address",
            );
        } else if self.test_alert {
            test_alert::run(&self.answering());
        }
        Ok(())
    }

    fn verify_node(&self, timeout: Duration) -> Result<()> {
        if wait_until(timeout, || fetch(&format!("{}/-/ready", self.url)).is_some()) {
            note("the node is ready");
        } else if self.nodes.is_empty() {
            return Err(format!("the node is not ready after {} seconds", self.timeout));
        }

        let status = fetch(&format!("{}/api/v2/status", self.url)).unwrap_or_default();
        let status: serde_json::Value = serde_json::from_str(&status).unwrap_or_default();
        let members = status["cluster"]["peers"].as_array().cloned().unwrap_or_default();
        for peer in &self.peers {
            if members.iter().any(|member| member["address"] == *peer) {
                note(&format!("connected to peer {peer}"));
            } else {
                warn(&format!(
                    "no connection to peer {peer}; if that node is already set up, run `tocsin \
                     doctor` to find the cause"
                ));
            }
        }
        Ok(())
    }

    /// The service and the nodes that answer. All are asked at once, because a firewall lets each
    /// absent node time out.
    fn answering(&self) -> Vec<&str> {
        std::thread::scope(|scope| {
            let probes = Vec::from_iter(self.nodes.iter().map(|url| {
                scope.spawn(move || fetch(&format!("{url}/-/healthy")).map(|_| url.as_str()))
            }));

            let nodes = probes.into_iter().filter_map(|probe| probe.join().ok().flatten());
            [self.url.as_str()].into_iter().chain(nodes).collect()
        })
    }
}

fn verify_servers(page: &str, timeout: Duration) {
    let mut table = String::new();
    let are_all_up = wait_until(timeout, || {
        table = fetch(&format!("{page};csv")).unwrap_or_default();
        !table.is_empty() && servers_down(&table).is_empty()
    });

    if are_all_up {
        note("all nodes are up");
    } else if table.is_empty() {
        warn(&format!(
            "the stats dashboard does not respond at {page}, so the nodes were not checked"
        ));
    }
    for name in servers_down(&table) {
        warn(&format!(
            "{name} is down; check that the node is running and that its firewall allows \
             connections from this host"
        ));
    }
}

fn servers_down(table: &str) -> Vec<&str> {
    let rows = table.lines().skip(1).map(|line| Vec::from_iter(line.split(',')));
    rows.filter(|row| row.get(STATUS_COLUMN).is_some_and(|status| !status.starts_with("UP")))
        .filter(|row| row[0] != "stats" && !matches!(row[1], "FRONTEND" | "BACKEND"))
        .map(|row| row[1])
        .collect()
}

/// Uses the program with which the script has found the URL. Hosts are asked by address, so their
/// certificates need not fit; nothing secret is sent.
fn fetch(url: &str) -> Option<String> {
    let wget = ["-qO-", "--no-check-certificate", "--timeout=5", "--tries=1", url];
    let output = Command::new("curl").args(["-fsSk", "--max-time", "5", url]).output();
    let output = output.or_else(|_| Command::new("wget").args(wget).output()).ok()?;

    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}
