//! Options of a node in its cluster: the flags `--cluster.*` and what else the node decides. Files are read elsewhere.

use std::convert::Infallible;
use std::fmt;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;

use clap::{ArgAction, Args, Command, FromArgMatches as _};
use tocsin_service::duration::flag_duration as duration;

use super::unreadable::UnreadableFiles;

/// The default and the maximum of [`Options::queue_bytes`].
pub(crate) const QUEUE_MAX_BYTES: usize = 64 << 20;

/// When a write counts as on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum SyncMode {
    /// After fdatasync, which waiting writes share.
    #[default]
    Group,
    /// After write: survives a crash of the process, not a power failure.
    Off,
}

/// What a node's web port asks of its clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Logins {
    /// Everybody can read and silence, and no setting says so.
    #[default]
    NotConfigured,
    /// The settings let everybody read and silence.
    Waived,
    /// An anonymous client cannot read, or cannot silence.
    Required,
}

/// Whom a node trusts on its cluster port.
#[derive(Clone, Default, PartialEq, Eq)]
pub enum Trust {
    /// Everybody who can reach the port: encrypted, not authenticated.
    #[default]
    Anyone,
    /// Nodes that know one of these secrets; the first one signs this node's certificate.
    Secrets(Vec<String>),
    /// Certificates from files, as upstream's `--cluster.tls-config`.
    Certificates(Box<Certificates>),
}

impl fmt::Debug for Trust {
    /// Names the variant without its secrets.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Anyone => "Anyone",
            Self::Secrets(_) => "Secrets(<secret>)",
            Self::Certificates(_) => "Certificates(<secret>)",
        })
    }
}

/// The parts of a `--cluster.tls-config` file, as PEM texts.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Certificates {
    /// Certificate chain for incoming connections.
    pub server_cert: String,
    /// Its key.
    pub server_key: String,
    /// Authorities for the certificates of dialling nodes.
    pub server_client_ca: String,
    /// Names, one of which those certificates must have; empty: any.
    pub client_allowed_sans: Vec<String>,
    /// Certificate chain for outgoing connections.
    pub client_cert: String,
    /// Its key.
    pub client_key: String,
    /// Authorities for the certificates of dialled nodes; empty: the system's.
    pub client_ca: String,
    /// Name expected in those certificates; empty: the dialled address.
    pub client_server_name: String,
    /// Whether dialled nodes may have any certificate.
    pub client_skip_verify: bool,
    /// Where the certificates were read from.
    pub files: CertificateFiles,
}

/// The file, or the setting, behind each field of [`Certificates`] with the same name.
#[derive(Clone, Default, PartialEq, Eq)]
#[expect(missing_docs, reason = "described in `Certificates`")]
pub struct CertificateFiles {
    pub server_cert: String,
    pub server_client_ca: String,
    pub client_cert: String,
    pub client_ca: String,
}

/// Heading in `--help` for the flags that Alertmanager does not have.
pub const OWN_FLAGS: &str = "Tocsin's own";

/// Options of a node. A field that is a flag has its name, help and default here.
#[derive(Clone, Debug, Args)]
#[group(skip)]
pub struct Options {
    /// Files lie in `tocsin/` below it. `None`: memory only.
    #[arg(skip)]
    pub storage: Option<PathBuf>,
    /// When a write counts as on disk.
    #[arg(skip)]
    pub sync: SyncMode,
    /// Limit of the records that wait for the disk, and of those that wait for a peer.
    #[arg(skip = QUEUE_MAX_BYTES)]
    pub queue_bytes: usize,
    /// What `tls_config` and `secret_file` held at the start.
    #[arg(skip)]
    pub trust: Trust,
    /// The logins at the start; see [`crate::Cluster::set_logins`].
    #[arg(skip)]
    pub logins: Logins,
    /// Collects the stored files that cannot be read.
    #[arg(skip)]
    pub unreadable: UnreadableFiles,
    /// Limit of the wait until all live peers have acknowledged a silence.
    #[arg(skip = Duration::from_secs(1))]
    pub silence_timeout: Duration,
    /// Version shown to peers.
    #[arg(skip = env!("CARGO_PKG_VERSION"))]
    pub version: String,
    /// Listen address for cluster traffic; empty: no cluster
    #[arg(long = "cluster.listen-address", value_name = "ADDRESS", default_value = "0.0.0.0:9094")]
    pub listen: String,
    /// Address at which the other nodes reach this one
    #[arg(long = "cluster.advertise-address", value_name = "ADDRESS", default_value = "")]
    pub advertise: String,
    /// Name of this node; by default a random one, kept in the storage directory
    #[arg(long = "cluster.peer-name", value_name = "NAME", default_value = "")]
    pub name: String,
    /// Address of another node, or a comma-separated list (repeatable)
    #[arg(long = "cluster.peer", value_name = "ADDRESS", action = ArgAction::Append)]
    pub peers: Vec<String>,
    /// How long a node waits for each higher-ranked node before it sends the notification instead
    #[arg(long = "cluster.peer-timeout", value_name = "TIME", default_value = "15s", value_parser = duration)]
    pub peer_timeout: Duration,
    /// Timeout for DNS lookups of peers
    #[arg(long = "cluster.peers-resolve-timeout", value_name = "TIME", default_value = "15s", value_parser = duration)]
    pub resolve_timeout: Duration,
    /// How often to gossip while members are joining
    #[arg(long = "cluster.gossip-interval", value_name = "TIME", default_value = "200ms", value_parser = duration)]
    pub gossip_interval: Duration,
    /// How often to compare the whole state with a peer
    #[arg(long = "cluster.pushpull-interval", value_name = "TIME", default_value = "1m", value_parser = duration)]
    pub pushpull_interval: Duration,
    /// Timeout for connections between nodes
    #[arg(long = "cluster.tcp-timeout", value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub tcp_timeout: Duration,
    /// How long to wait for a peer's response to a probe
    #[arg(long = "cluster.probe-timeout", value_name = "TIME", default_value = "500ms", value_parser = duration)]
    pub probe_timeout: Duration,
    /// How often to probe each peer
    #[arg(long = "cluster.probe-interval", value_name = "TIME", default_value = "1s", value_parser = duration)]
    pub probe_interval: Duration,
    /// How long to wait for the peers' state after the start
    #[arg(long = "cluster.settle-timeout", value_name = "TIME", default_value = "1m", value_parser = duration)]
    pub settle_timeout: Duration,
    /// How often to try to reach a lost peer
    #[arg(long = "cluster.reconnect-interval", value_name = "TIME", default_value = "10s", value_parser = duration)]
    pub reconnect_interval: Duration,
    /// How long to keep trying to reach a lost peer
    #[arg(long = "cluster.reconnect-timeout", value_name = "TIME", default_value = "6h", value_parser = duration)]
    pub reconnect_timeout: Duration,
    /// File with certificates for the connections between nodes, instead of a secret
    #[arg(long = "cluster.tls-config", value_name = "FILE", default_value = "", value_parser = file)]
    pub tls_config: std::option::Option<PathBuf>,
    /// Do not warn if the discovered advertise address is public
    #[arg(long = "cluster.allow-insecure-public-advertise-address-discovery", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub allow_public_advertise: bool,
    /// Name of the cluster; nodes with another label are refused
    #[arg(long = "cluster.label", value_name = "NAME", default_value = "")]
    pub label: String,
    /// How many peers must confirm an alert before the request is accepted
    #[arg(help_heading = OWN_FLAGS, long = "cluster.write-acks", value_name = "N", default_value_t = 1)]
    pub write_acks: usize,
    /// How long to wait for the peers' confirmations
    #[arg(help_heading = OWN_FLAGS, long = "cluster.write-timeout", value_name = "TIME", default_value = "500ms", value_parser = duration)]
    pub write_timeout: Duration,
    /// How long to wait for peers to report that they have already sent a notification; up to four
    /// times as long for busy or distant peers. 0: do not ask
    #[arg(help_heading = OWN_FLAGS, long = "cluster.claim-wait", value_name = "TIME", default_value = "250ms", value_parser = duration)]
    pub claim_wait: Duration,
    /// File with the cluster's shared secret, made by tocsin secret new
    #[arg(help_heading = OWN_FLAGS, long = "cluster.secret-file", value_name = "FILE")]
    pub secret_file: Option<PathBuf>,
    /// Refuse to start if the cluster has neither secret nor certificates
    #[arg(help_heading = OWN_FLAGS, long = "cluster.require-auth", value_name = "BOOL", default_value_t = false, default_missing_value = "true", num_args = 0..=1, require_equals = true, action = ArgAction::Set)]
    pub require_auth: bool,
    /// While a peer is missing, how much longer to keep alerts that are no longer sent
    #[arg(help_heading = OWN_FLAGS, long = "cluster.expiry-hold", value_name = "TIME", default_value = "5m", value_parser = duration)]
    pub expiry_hold: Duration,
}

impl Default for Options {
    /// As without any flag.
    fn default() -> Self {
        static UNSET: LazyLock<Options> = LazyLock::new(|| {
            let matches = Options::augment_args(Command::new("")).try_get_matches_from([""]);
            Options::from_arg_matches(&matches.expect("no flag is required"))
                .expect("defaults are good")
        });
        Self { unreadable: UnreadableFiles::default(), ..UNSET.clone() }
    }
}

/// The empty text is no file.
fn file(text: &str) -> Result<Option<PathBuf>, Infallible> {
    Ok(Some(text).filter(|text| !text.is_empty()).map(PathBuf::from))
}

impl Options {
    /// No network and no disk, for tests.
    #[must_use]
    pub fn alone() -> Self {
        Self { listen: String::new(), ..Self::default() }
    }

    /// A peer without Pong for this long is unreachable.
    pub(crate) fn unreachable_after(&self) -> Duration {
        let probes = self.probe_interval * 3 + self.probe_timeout * 2;
        probes.max(self.gossip_interval * 10)
    }

    /// Without a Pong for this long, a second connection is tried beside the first.
    pub(crate) fn silent_after(&self) -> Duration {
        (self.probe_interval * 2).max(Duration::from_secs(2))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_not_silent_between_two_probes() {
        for seconds in [1, 2, 5, 90] {
            let probe_interval = Duration::from_secs(seconds);
            let options = Options { probe_interval, ..Options::default() };

            assert!(probe_interval + options.probe_timeout < options.silent_after());
            assert!(options.silent_after() < options.unreachable_after());
        }
    }

    #[test]
    fn a_peer_may_miss_three_probes() {
        let ms = Duration::from_millis;
        let options = |gossip_interval| Options {
            probe_interval: ms(1_000),
            probe_timeout: ms(500),
            gossip_interval,
            ..Options::default()
        };
        assert_eq!(options(ms(200)).unreachable_after(), ms(4_000));
        assert_eq!(options(ms(700)).unreachable_after(), ms(7_000));
    }
}
