//! The node's findings: the one source of banners, status page, metric and health report.
//!
//! This file gathers observations. The other files derive findings from them by pure functions.
//! Every node derives what follows from replicated state. What only one node can observe, such as
//! its files and connections, reaches the others in its [`PeerReport`].

mod connections;
mod flags;
mod local;
mod losses;
mod members;
mod origin;
mod receivers;
mod remedy;
pub(crate) mod wording;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_cluster::{ClusterFacts, MemberState, View};
use tocsin_service::certificate::Expiry;
use tocsin_service::health::arrivals::{Arrival, Arrivals};
use tocsin_service::health::host::{self, HostState};
use tocsin_service::health::refusals::{self, Refusals};
use tocsin_service::health::{Code, Finding, Process, Report, merge};
use tocsin_service::host::Loops;
use tocsin_service::web::Gate;
use tokio::time::Instant;

use crate::engine::{Backlog, Handle, silence_lists};
use crate::metrics::Metrics;
pub use flags::is_flag_declared;
use local::LocalState;
use members::{Node, PeerReport};
pub(crate) use members::{called, clock_offset_ms};
use origin::RefusedOrigin;
pub(crate) use receivers::{Failures, cause};

/// How often [`Health::publish`] must be called.
pub(crate) const PUBLISH_EVERY: Duration = Duration::from_secs(1);
/// Findings in a report to peers, the most severe first. The report travels with a Ping.
const PUBLISHED_MAX: usize = 32;

/// Further balancers are ignored.
const BALANCERS_MAX: usize = 8;
/// Three of a balancer's polls.
const BALANCER_KEEP: Duration = Duration::from_secs(15);

/// Connections are half open for a moment whenever a node starts or changes its credentials.
const RECONNECT_GRACE: Duration = Duration::from_secs(5);

/// A backlog is reused for this long per stored alert, so that counting takes about 1% of a core.
const BACKLOG_KEEP_PER_ALERT: Duration = Duration::from_micros(400);
const BACKLOG_KEEP_MAX: Duration = Duration::from_secs(60);

pub(crate) struct Health {
    engine: Handle,
    metrics: Arc<Metrics>,
    /// TLS and users of `web.yml`.
    gate: Option<Arc<Gate>>,
    loops: Arc<Loops>,
    flags: BTreeMap<String, String>,
    /// The findings of each balancer, and when they arrived.
    balancers: Mutex<BTreeMap<IpAddr, (Instant, Vec<Finding>)>>,
    backlog: Mutex<Option<CachedBacklog>>,
    arrivals: Mutex<Arrivals>,
    refusals: Refusals,
    refused_origin: Mutex<Option<RefusedOrigin>>,
    /// See [`PeerReport::logins_digest`].
    logins_digest: Mutex<Option<u64>>,
    /// Since when some peer has been unreachable in either direction.
    disconnected_since: Mutex<Option<Instant>>,
}

struct CachedBacklog {
    backlog: Arc<Backlog>,
    expires_at: Instant,
    failing_integrations: usize,
}

impl Health {
    pub(crate) fn new(
        engine: Handle,
        metrics: Arc<Metrics>,
        gate: Option<Arc<Gate>>,
        loops: Arc<Loops>,
    ) -> Self {
        let flags = flags::all(engine.options(), engine.external_url());
        Self {
            engine,
            metrics,
            gate,
            loops,
            flags,
            balancers: Mutex::default(),
            backlog: Mutex::default(),
            arrivals: Mutex::default(),
            refusals: Refusals::default(),
            refused_origin: Mutex::default(),
            logins_digest: Mutex::default(),
            disconnected_since: Mutex::default(),
        }
    }

    /// The findings that need no large table, to notice changes cheaply.
    pub(crate) fn quick_findings(&self) -> Vec<Finding> {
        self.diagnose(&self.nodes(), &receivers::failing(&self.engine), &Backlog::default())
    }

    /// May read all alerts.
    pub(crate) fn findings(&self) -> Vec<Finding> {
        self.report().findings
    }

    /// May read all alerts.
    pub(crate) fn report(&self) -> Report {
        let (failing, backlog) = self.failures();
        let nodes = self.nodes();
        let mut findings = self.diagnose(&nodes, &failing, &backlog);
        findings.extend(self.lost_heartbeats());

        Report {
            node: Some(self.engine.cluster().name().to_owned()),
            members: nodes.iter().map(Node::public).collect(),
            flow: Some(backlog.flow),
            delivery: Some(receivers::counts(&self.engine, &failing, &backlog)),
            ..Report::new(merge(findings))
        }
    }

    /// The integrations that are failing, and the backlog. May read all alerts.
    pub(crate) fn failures(&self) -> (Failures, Arc<Backlog>) {
        let mut failing = receivers::failing(&self.engine);
        let backlog = self.backlog(failing.len());
        receivers::add_owed(&mut failing, &backlog);

        (failing, backlog)
    }

    /// The certificates and CAs in use on the web port and the cluster port.
    pub(crate) fn certificate_expiries(&self) -> Vec<Expiry> {
        let mut expiries = self.engine.cluster().credentials().expiries;
        expiries.extend(self.gate.iter().flat_map(|gate| gate.expiries()));
        Expiry::by_file(expiries)
    }

    /// Sends this node's own observations to its peers.
    pub(crate) fn publish(&self) {
        let cluster = self.engine.cluster();
        let mut report = self.own_report(&cluster.view(), &cluster.facts());
        report.findings.truncate(PUBLISHED_MAX);

        let json = serde_json::to_vec(&report).expect("all keys are strings");
        cluster.publish_report(json.into());
    }

    pub(crate) fn set_logins_digest(&self, digest: u64) {
        *self.logins_digest.lock() = Some(digest);
    }

    pub(crate) fn record_arrival(&self, arrival: Arrival) {
        self.arrivals.lock().last = Some(arrival);
    }

    /// Notes a refused post of alerts.
    pub(crate) fn record_refusal(&self, status: u16, sender: IpAddr, error: &str) {
        self.refusals.record(status, sender, error, self.engine.now());
    }

    /// Notes a write that was refused because of the page that it came from.
    pub(crate) fn record_refused_origin(&self, origin: &str) {
        *self.refused_origin.lock() = Some(RefusedOrigin::new(origin, self.engine.now()));
    }

    pub(crate) fn set_balancer_findings(&self, balancer: IpAddr, findings: Vec<Finding>) {
        let mut balancers = self.balancers.lock();
        balancers.remove(&balancer);

        if !findings.is_empty() && balancers.len() < BALANCERS_MAX {
            balancers.insert(balancer, (Instant::now(), findings));
        }
    }

    fn diagnose(&self, nodes: &[Node], failing: &Failures, backlog: &Backlog) -> Vec<Finding> {
        let view = self.engine.cluster().view();
        let observer = called(&view, &view.name);
        let reports = nodes.iter().flat_map(|node| &node.report);
        let refused = Vec::from_iter(reports.clone().flat_map(|one| &one.refusals).cloned());

        let derived = [
            members::findings(nodes),
            refusals::findings("The cluster", &refused, self.engine.now()),
            receivers::findings(&self.engine, failing, backlog),
        ];
        let derived = derived.into_iter().flatten().map(|finding| finding.by(&observer));
        merge(derived.chain(reports.flat_map(|one| &one.findings).cloned()).collect())
    }

    fn lost_heartbeats(&self) -> Option<Finding> {
        if self.engine.options().alerts_heartbeats.is_empty() {
            return None;
        }

        let view = self.engine.cluster().view();
        let finding = losses::lost_heartbeats(&self.engine.heartbeats(), self.engine.now())?;
        Some(finding.by(&called(&view, &view.name)))
    }

    fn nodes(&self) -> Vec<Node> {
        let cluster = self.engine.cluster();
        let view = cluster.view();
        let facts = cluster.facts();
        let mut reload_errors = BTreeMap::from_iter(self.engine.failed_reloads());
        let mut silences = BTreeMap::from_iter(silence_lists(cluster));

        let nodes = view.members.iter().map(|member| {
            let peer = facts.peers.iter().find(|peer| peer.name == member.name);
            let report = if member.me {
                Some(self.own_report(&view, &facts))
            } else {
                cluster.report_of(&member.name).and_then(|json| serde_json::from_slice(&json).ok())
            };

            Node {
                name: called(&view, &member.name),
                member: member.clone(),
                clock_offset_ms: clock_offset_ms(member, &view, peer),
                reload_errors: reload_errors.remove(&member.name).unwrap_or_default(),
                file_silences: silences.remove(&member.name).unwrap_or_default(),
                report: report.filter(|_| member.state == MemberState::Live),
            }
        });
        nodes.collect()
    }

    fn own_report(&self, view: &View, facts: &ClusterFacts) -> PeerReport {
        let config = self.engine.config();
        let [received, delivered] = self.engine.throughput();
        let arrivals = *self.arrivals.lock();

        PeerReport {
            findings: self.own_findings(view, facts),
            config_hash: config.cfg_hash,
            secrets_digest: config.secrets_digest,
            file_names_digest: Some(config.file_names_digest),
            logins_digest: *self.logins_digest.lock(),
            teams: config.teams.hashes.clone(),
            refusals: self.refusals.recent(self.engine.now()),
            memory_budget_bytes: Some(self.engine.options().memory.total()),
            process: Process {
                revision: tocsin_service::revision::get().to_owned(),
                platform: format!("{}/{}", std::env::consts::OS, std::env::consts::ARCH),
                started_at: self.engine.started_at().to_string(),
                flags: self.flags.clone(),
                received,
                delivered,
                arrivals,
            },
        }
    }

    fn own_findings(&self, view: &View, facts: &ClusterFacts) -> Vec<Finding> {
        let name = called(view, &view.name);
        let state = LocalState {
            is_dry_run: self.engine.options().notify_dry_run,
            has_integration: self.engine.config().has_integration(),
            masked_secrets: self.engine.config().masked_secrets(),
            flag_mistakes: self.engine.flag_mistakes(),
            is_access_file_valid: self.metrics.access_file_current.get() > 0.0,
            limits: self.engine.limits(),
            history_limit: self.engine.history_limit(),
            files: self.engine.file_problems(),
            team_problems: self.engine.config().teams.problems.clone(),
            certificates: self.certificate_expiries(),
            cluster_credentials_error: self.engine.cluster().credentials().error,
            lacks_cluster_secret: self.engine.cluster().lacks_secret() && view.known > 1,
            unreadable_storage: self.engine.cluster().unreadable_files().causes(),
            recorder_failures: self.engine.recorder_failures(),
            has_invalid_web_files: self.gate.as_ref().is_some_and(|gate| gate.has_invalid_files()),
        };

        let mut own = local::findings(&name, &state, self.engine.now());
        if self.engine.failed_reloads().iter().any(|(node, _)| *node == view.name) {
            // `reload_failed` says the same.
            own.retain(|finding| !finding.is(Code::ConfigInvalid));
        }
        own.extend(self.engine.losses().iter().map(losses::finding));
        own.extend(receivers::refusals_of_node(&self.engine, &name));
        own.extend(self.metrics.handshakes.finding(&name));
        own.extend(self.connection_findings(view, facts));
        own.extend(
            self.refused_origin.lock().iter().filter_map(|one| one.finding(self.engine.now())),
        );
        let variables = &self.engine.config().expanded;
        let host = HostState::observe().with_paths(|path| variables.without_values(path, None));
        own.extend(host.findings(&name));
        own.extend(self.loops.stuck().map(|event_loop| host::stuck(&name, &event_loop)));

        let mut balancers = self.balancers.lock();
        balancers.retain(|_, (arrived_at, _)| arrived_at.elapsed() < BALANCER_KEEP);
        let relayed = balancers.values().flat_map(|(_, findings)| findings).cloned();
        merge(own.into_iter().map(|finding| finding.by(&name)).chain(relayed).collect())
    }

    fn connection_findings(&self, view: &View, facts: &ClusterFacts) -> Vec<Finding> {
        let connectivity = self.engine.cluster().connectivity();
        let mut findings = connections::findings(view, &connectivity, &facts.refusals);
        let may_pass = |one: &Finding| one.is(Code::PeerOneWay) || one.is(Code::PeerUnreachable);

        let mut since = self.disconnected_since.lock();
        if !findings.iter().any(may_pass) {
            *since = None;
        } else if since.get_or_insert_with(Instant::now).elapsed() < RECONNECT_GRACE {
            findings.retain(|finding| !may_pass(finding));
        }
        findings
    }

    fn backlog(&self, failing_integrations: usize) -> Arc<Backlog> {
        // Held while counting, so that concurrent requests count once.
        let mut cache = self.backlog.lock();
        let begun = Instant::now();
        cache.take_if(|old| {
            old.expires_at <= begun || old.failing_integrations != failing_integrations
        });

        let cached = cache.get_or_insert_with(|| {
            let backlog = Arc::new(self.engine.backlog());
            let alerts = u32::try_from(backlog.stored_alerts).unwrap_or(u32::MAX);
            let keep = (BACKLOG_KEEP_PER_ALERT * alerts).min(BACKLOG_KEEP_MAX);
            CachedBacklog { backlog, expires_at: begun + keep, failing_integrations }
        });
        Arc::clone(&cached.backlog)
    }
}
