//! Reads and validates all that a start needs. `--config.check` runs the same code, so nothing here
//! may listen or write.

use std::collections::BTreeSet;
use std::net::TcpListener;
use std::sync::Arc;

use tocsin_cluster::{Logins, SyncMode, Trust};
use tocsin_core::matcher::{Matchers, lint};
use tocsin_service::clock::Clock;
use tocsin_service::mistake::Code;
use tocsin_service::web::Gate;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::access::{self, AccessFile};
use crate::client::Deny;
use crate::config::teams::Effect;
use crate::engine::{self, ActiveConfig};
use crate::error::NodeError;
use crate::notify::{NotifierEnv, Purpose};
use crate::options::Options;
use crate::version::VERSION;
use crate::{credentials, web};

/// The result of [`check`].
#[derive(Debug)]
pub struct CheckReport {
    /// What stops a start, and flags without effect.
    pub errors: Vec<NodeError>,
    /// The texts of the warnings are in the log.
    pub warnings: BTreeSet<Code>,
}

/// Validates as a start does, and rehearses.
pub async fn check(options: &Options, clock: Arc<dyn Clock>) -> CheckReport {
    let Validation { external_url, gate, access, active, cluster, mut warnings } =
        validate(options, &[], clock, CancellationToken::new()).await;

    let mut flags = None;
    if let Ok(active) = &active {
        for warning in engine::rehearsal_warnings(active).await {
            warning.log();
            warnings.insert(active.config.teams.code_of(&warning));
        }
        if !active.flag_mistakes.is_empty() {
            flags = Some(NodeError::Flags(active.flag_mistakes.clone()));
        }
    }

    let errors = [external_url.err(), active.err(), flags, gate.err(), access.err(), cluster.err()];
    CheckReport { errors: errors.into_iter().flatten().collect(), warnings }
}

/// The parts of a node. Each has its own result, so that one error hides no other.
pub(crate) struct Validation {
    pub(crate) external_url: Result<String, NodeError>,
    pub(crate) gate: Result<Option<Arc<Gate>>, NodeError>,
    pub(crate) access: Result<Option<AccessFile>, NodeError>,
    pub(crate) active: Result<ActiveConfig, NodeError>,
    pub(crate) cluster: Result<tocsin_cluster::Options, NodeError>,
    warnings: BTreeSet<Code>,
}

/// Logs the warnings. `stop` ends the deliveries of the loaded configuration.
pub(crate) async fn validate(
    options: &Options,
    listeners: &[TcpListener],
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) -> Validation {
    let external_url = external_url(options, listeners);
    let WebAccess { gate, access, logins } = WebAccess::load(options);

    let mut warnings = BTreeSet::new();
    let active =
        load(options, external_url.as_deref().unwrap_or_default().into(), clock, stop).await;
    if let Ok(active) = &active {
        active.log_warnings();
        warnings.extend(active.config.warnings.iter().map(|one| active.config.teams.code_of(one)));
        warnings.extend(active.config.teams.problems.iter().map(|problem| match problem.effect {
            Effect::IsRemoved => Code::TeamRemoved,
            _ => Code::TeamBroken,
        }));
    }
    warn_of_heartbeats(options);

    let cluster = cluster_options(options, logins, &mut warnings);
    Validation { external_url, gate, access, active, cluster, warnings }
}

/// Whether a node with these flags requires logins. Paths must be valid in this process.
#[must_use]
pub fn requires_logins(options: &Options) -> bool {
    WebAccess::load(options).logins == Logins::Required
}

/// `web.yml` and the access file.
struct WebAccess {
    gate: Result<Option<Arc<Gate>>, NodeError>,
    access: Result<Option<AccessFile>, NodeError>,
    /// Follows from the files that are valid.
    logins: Logins,
}

impl WebAccess {
    fn load(options: &Options) -> Self {
        let gate = web::gate(options).map_err(NodeError::Web);
        let users = gate.as_ref().ok().cloned().flatten();
        let access = AccessFile::of(options, users.clone()).map_err(NodeError::Access);

        let policy = access.as_ref().ok().and_then(Option::as_ref).map(AccessFile::last_policy);
        Self { gate, access, logins: access::logins(users.as_deref(), policy.as_deref()) }
    }
}

async fn load(
    options: &Options,
    external_url: Arc<str>,
    clock: Arc<dyn Clock>,
    stop: CancellationToken,
) -> Result<ActiveConfig, NodeError> {
    let deny = Deny::parse(options.receivers_deny_cidr.iter().map(String::as_str))?;
    let has_pages = !options.web_external_url.is_empty();
    let text_max_bytes = options.memory.rendered_text();
    let purpose = if options.notify_dry_run { Purpose::DryRun } else { Purpose::Delivery };
    let style = options.notify_style;

    let parts = move |templates| NotifierEnv {
        style,
        purpose,
        has_pages,
        text_max_bytes,
        ..NotifierEnv::new(templates, clock, external_url, deny)
    };
    engine::load(options, parts, stop).await.map_err(NodeError::Config)
}

/// A heartbeat whose matchers fit no alert would watch nothing.
fn warn_of_heartbeats(options: &Options) {
    let lints = |matchers: &Matchers| lint(&Vec::from_iter(matchers.into_iter().cloned()), &[]);

    for one in options.alerts_heartbeats.iter().flat_map(lints) {
        warn!(hint = one.hint, "--alerts.heartbeat: {}", one.message);
    }
}

/// The URL of this server for people, without a slash at the end.
fn external_url(options: &Options, listeners: &[TcpListener]) -> Result<String, NodeError> {
    let given = options.web_external_url.as_str();
    if given.is_empty() {
        let port =
            listeners.first().and_then(|one| one.local_addr().ok()).map_or(9093, |at| at.port());
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        return Ok(format!("http://{host}:{port}"));
    }
    let url = url::Url::parse(given).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
    if url.is_none() {
        return Err(NodeError::ExternalUrl(given.to_owned()));
    }
    Ok(given.trim_end_matches('/').to_owned())
}

fn cluster_options(
    options: &Options,
    logins: Logins,
    warnings: &mut BTreeSet<Code>,
) -> Result<tocsin_cluster::Options, NodeError> {
    let cluster = tocsin_cluster::Options {
        storage: Some(options.storage_path.clone()),
        sync: if options.storage_sync { SyncMode::Group } else { SyncMode::Off },
        queue_bytes: options.memory.queues().min(options.cluster.queue_bytes),
        trust: credentials::trust(&options.cluster).map_err(NodeError::Trust)?,
        version: VERSION.to_owned(),
        logins,
        ..options.cluster.clone()
    };

    if let Some(cause) = cluster.validate()? {
        warn!(
            code = Code::ClusterCertificate.as_str(),
            cause,
            hint = "use a valid certificate of the cluster's CA, with serverAuth and clientAuth",
            "--cluster.tls-config: peers with the same settings refuse this node's certificate"
        );
        warnings.insert(Code::ClusterCertificate);
    }

    let has_peers = !cluster.peers.is_empty() && !cluster.listen.is_empty();
    if logins == Logins::Required && cluster.trust == Trust::Anyone && has_peers {
        warn!(
            code = Code::ClusterSecretMissing.as_str(),
            hint = "give all nodes the same --cluster.secret-file",
            "this node requires logins, but only the peers' addresses protect its cluster port"
        );
        warnings.insert(Code::ClusterSecretMissing);
    }
    Ok(cluster)
}
