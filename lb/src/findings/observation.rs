//! A copy of everything from which the balancer derives findings.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_service::certificate::Expiry;
use tocsin_service::health::host::HostState;
use tocsin_service::health::refusals::RefusalStreak;
use tocsin_service::health::{Finding, Member};

use crate::backend::node::{NodeReport, NodeStatus};
use crate::backend::{Backend, Server, ServerSnapshot};
use crate::config::{AdminMode, BindOptions};
use crate::error::WrongUsage;
use crate::state::Balancer;
use crate::state::proxies::Topology;

pub(crate) struct Observation {
    pub backends: Vec<ObservedBackend>,
    pub(super) now: Timestamp,
    pub(super) started_at: Timestamp,
    pub(super) reload_error: Option<Arc<String>>,
    pub(super) is_stats_open: bool,
    /// The certificates in use.
    pub(super) certificates: Vec<Expiry>,
    pub(super) refusals: Vec<RefusalStreak>,
    pub(super) refused_certificate: Option<Finding>,
    pub(super) host: HostState,
    /// Of the request log since the start, if that log is losing lines.
    pub(super) dropped_log_lines: Option<u64>,
    pub(super) stuck_loop: Option<String>,
}

pub(crate) struct ObservedBackend {
    pub name: String,
    pub servers: Vec<ObservedServer>,
    /// Whether the nodes' reports were left out because the visitor has not signed in.
    pub is_hidden: bool,
    pub(super) takes_requests: bool,
}

pub(crate) struct ObservedServer {
    pub name: String,
    /// What the node behind the server calls itself; the server's name if that is not known.
    pub node_name: String,
    /// The node's last account of itself. The node may be down now.
    pub last_member: Option<Member>,
    /// Whether the server has ever sent a report, or withholds one.
    pub is_node: bool,
    pub(super) state: ServerSnapshot,
    pub(super) is_resolved: bool,
    pub(super) check_path: String,
    pub(super) wrong_usage: Option<WrongUsage>,
    pub(super) status: Option<NodeStatus>,
    pub(super) has_steady_members: bool,
    pub(super) report: NodeReport,
}

impl Observation {
    pub(crate) fn of(lb: &Balancer) -> Self {
        Self::for_visitor(lb, true)
    }

    /// Without a sign-in, the reports of nodes behind a login are left out.
    pub(crate) fn for_visitor(lb: &Balancer, is_signed_in: bool) -> Self {
        let topology = lb.topology.load();
        let now_ms = lb.clock.now_ms();

        let backends = topology.backends.iter().map(|backend| {
            let is_hidden = !is_signed_in && is_behind_login(&topology, backend);
            let servers = backend.servers.iter();
            ObservedBackend {
                name: backend.options.name.clone(),
                servers: servers.map(|one| ObservedServer::of(one, is_hidden, now_ms)).collect(),
                is_hidden,
                takes_requests: backend.usable().any(|server| server.weight() > 0),
            }
        });

        Self {
            backends: backends.collect(),
            now: lb.now(),
            started_at: lb.clock.started,
            reload_error: lb.process.reload_error.load_full(),
            is_stats_open: topology.config.stats.iter().any(|stats| {
                stats.admin == AdminMode::Any && !stats.bind.iter().all(BindOptions::is_loopback)
            }),
            certificates: topology.certificate_expiries(),
            refusals: lb.alerts.refusals.recent(lb.now()),
            refused_certificate: lb.admission.handshakes.finding(super::OBSERVER),
            host: HostState::observe(),
            dropped_log_lines: lb.log.lost().is_stalled(now_ms).then(|| lb.log.dropped()),
            stuck_loop: lb.loops.stuck(),
        }
    }
}

impl ObservedBackend {
    pub(crate) fn may_have_nodes(&self) -> bool {
        self.servers.iter().any(ObservedServer::may_be_node)
    }

    /// See [`ObservedServer::node_name`].
    pub(crate) fn node_name<'a>(&'a self, server: &'a str) -> &'a str {
        let known = self.servers.iter().find(|one| one.name == server);
        known.map_or(server, |known| &known.node_name)
    }
}

/// Whether the nodes, or a frontend before them, ask for a password or a client certificate.
fn is_behind_login(topology: &Topology, backend: &Backend) -> bool {
    let mut frontends = topology.frontends.iter().filter(|one| one.backend.id == backend.id);
    let frontend_asks = frontends.any(|frontend| {
        let options = &frontend.options;
        let mut tls = options.bind.iter().flat_map(|bind| &bind.tls).chain(&options.tls);
        options.basic_auth.is_some() || tls.any(|tls| tls.client_ca.is_some())
    });

    let mut tls = backend.servers.iter().flat_map(|server| &server.options.tls);
    frontend_asks
        || backend.options.viewer_credentials_file.is_some()
        || tls.any(|tls| tls.certificate.is_some())
}

impl ObservedServer {
    fn of(server: &Server, is_hidden: bool, now_ms: u64) -> Self {
        let state = server.snapshot(now_ms);
        // What a node said before it stopped answering is no longer true.
        let is_silent = state.last_check() == Some(false) && state.result.http.is_none();

        let member = server.last_member();
        let withholds = matches!(server.report(), NodeReport::Refused | NodeReport::Failed(_));
        let is_node = member.is_some() || withholds;
        let member = member.filter(|_| !is_hidden);

        Self {
            name: server.name().to_owned(),
            last_member: member.clone(),
            is_node,
            node_name: member.map_or_else(|| server.name().to_owned(), |node| node.display_name),
            is_resolved: server.target().address.is_some(),
            check_path: server.check_path().to_owned(),
            wrong_usage: server.wrong_usage(),
            status: server.node().filter(|_| state.last_check() == Some(true)),
            has_steady_members: server.has_steady_members(),
            report: match server.report() {
                NodeReport::Known(_) if is_hidden || is_silent => NodeReport::Pending,
                report => report,
            },
            state,
        }
    }

    pub(crate) fn may_be_node(&self) -> bool {
        !matches!(self.report, NodeReport::NotANode)
    }

    /// The cluster member behind the server, if it has reported.
    pub(super) fn member(&self) -> Option<&Member> {
        self.report.known()?.reporter()
    }
}
