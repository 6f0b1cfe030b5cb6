//! Verifies a service that answers: its readiness, its peers or servers, and a test alert.

use std::path::PathBuf;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::Value;
use tocsin_service::health::{self, Code, Report};
use url::{Position, Url};

use super::{Result, note, test_alert, wait_until, warn};
use crate::amtool::client::{self, Client};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The column `status` of the stats dashboard's CSV.
const STATUS_COLUMN: usize = 17;
/// The column `check_status`, which is empty for a server without checks.
const CHECK_COLUMN: usize = 36;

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
    /// The host's login, for all URLs with TLS
    #[arg(long, value_name = "FILE")]
    login: Option<PathBuf>,
    /// Fail if a peer has another cluster secret
    #[arg(long)]
    same_secret: bool,
}

impl Running {
    pub(super) fn verify(&self) -> Result<()> {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(|error| error.to_string())?.block_on(self.run())
    }

    async fn run(&self) -> Result<()> {
        let service = self.connect(&self.url, true)?;
        let timeout = Duration::from_secs(self.timeout);

        if !matches!(service.page_status("/-/healthy").await, Ok(200)) {
            note(
                "the service requires a password, client certificate or route prefix, so the \
                 remaining checks were skipped and no test alert was sent",
            );
            return Ok(());
        }

        if self.role == "node" {
            self.verify_node(&service, timeout).await?;
        } else if let Some(page) = &self.stats {
            self.verify_servers(page, timeout).await?;
        }

        if self.test_alert {
            test_alert::run(&service, &self.responding_nodes().await).await;
        }
        Ok(())
    }

    /// Only a single node that is not ready is an error, because other nodes may be set up later.
    async fn verify_node(&self, node: &Client, timeout: Duration) -> Result<()> {
        if wait_until(timeout, async || node.page("/-/ready").await.is_ok()).await {
            note("the node is ready");
        } else if self.nodes.is_empty() {
            return Err(format!("the node is not ready after {} seconds", self.timeout));
        } else {
            warn(&format!(
                "the node is not ready after {} seconds, and sends no notifications yet; if its \
                 peers are already set up, run `tocsin doctor` before you change another node",
                self.timeout
            ));
        }

        let status: Value = node.read("/status", &[]).await.unwrap_or_default();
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

        // Peers also report the handshakes of an earlier attempt.
        if self.same_secret && members.len() <= 1 && is_untrusted(node).await {
            return Err("a peer has another cluster secret; after a rotation, pass a running \
                        node's /etc/tocsin/cluster.secret as --cluster-secret-file"
                .into());
        }
        Ok(())
    }

    /// Without a login, hosts are asked by address, so their certificates need not fit. The
    /// server name in a login is that of this host.
    fn connect(&self, url: &str, is_this_host: bool) -> Result<Client> {
        let client = match self.login.as_ref().filter(|_| url.starts_with("https:")) {
            Some(file) => {
                let mut config = client::load(file)?;
                config.proxy.from_environment = false;
                if !is_this_host {
                    config.tls.server_name.clear();
                }
                Client::with_config(url, &config)?
            }
            None => Client::anonymous(url)?,
        };

        Ok(client.with_timeout(REQUEST_TIMEOUT))
    }

    /// All nodes are asked at once, because a firewall lets each absent node time out.
    async fn responding_nodes(&self) -> Vec<Client> {
        let probes = self.nodes.iter().map(async |url| {
            let mut node = self.connect(url, false).ok()?;
            if self.login.is_none() {
                node = node.with_served_scheme().await?;
            }
            node.page("/-/healthy").await.is_ok().then_some(node)
        });

        join_all(probes).await.into_iter().flatten().collect()
    }

    async fn verify_servers(&self, page: &str, timeout: Duration) -> Result<()> {
        let url = Url::parse(page).map_err(|error| format!("--stats: {error}"))?;
        let stats = self.connect(&url[..Position::BeforePath], true)?;
        let path = format!("{};csv", &url[Position::BeforePath..]);

        let mut table = String::new();
        wait_until(timeout, async || {
            table = stats.page(&path).await.unwrap_or_default();
            !table.is_empty() && unconfirmed_servers(&table).all(|server| !server.is_checked)
        })
        .await;

        if table.is_empty() {
            warn(&format!(
                "the stats dashboard does not respond at {page}, so the nodes were not checked"
            ));
        } else if unconfirmed_servers(&table).next().is_none() {
            note("all nodes are up");
        }

        for UnconfirmedServer { name, is_checked } in unconfirmed_servers(&table) {
            if is_checked {
                warn(&format!(
                    "{name} has not passed its health check; check that the node is running and that \
                 its firewall allows connections from this host"
                ));
            } else {
                warn(&format!("{name} has no health check, so its state is unknown"));
            }
        }
        Ok(())
    }
}

async fn is_untrusted(node: &Client) -> bool {
    let text = node.page(health::PATH).await.unwrap_or_default();
    let report = serde_json::from_str::<Report>(&text);

    report.is_ok_and(|report| report.findings.iter().any(|one| one.is(Code::PeerUntrusted)))
}

struct UnconfirmedServer<'a> {
    name: &'a str,
    is_checked: bool,
}

/// The servers that are down, or whose last check has not passed. A server counts as `UP` before
/// its first check has ended.
fn unconfirmed_servers(table: &str) -> impl Iterator<Item = UnconfirmedServer<'_>> {
    table.lines().skip(1).filter_map(|line| {
        let row = Vec::from_iter(line.split(','));
        let check = row.get(CHECK_COLUMN)?;
        let is_server = row[0] != "stats" && !matches!(row[1], "FRONTEND" | "BACKEND");
        let is_confirmed = row[STATUS_COLUMN].starts_with("UP") && check.contains("OK");

        (is_server && !is_confirmed)
            .then(|| UnconfirmedServer { name: row[1], is_checked: !check.is_empty() })
    })
}
