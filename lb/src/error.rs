//! Errors of the balancer.

use std::path::PathBuf;

use tocsin_service::pem::PemError;

/// Why the balancer did not start, ended, or refused a change.
#[derive(Debug, thiserror::Error)]
pub enum LbError {
    /// No server is configured.
    #[error(
        "no servers are configured; use --backend HOST:PORT, or list the servers in the \
         --config.file"
    )]
    NoServers,
    /// The address is in use, not local or invalid.
    #[error("cannot listen on {address}")]
    Listen {
        /// As configured.
        address: String,
        /// The system's error.
        source: std::io::Error,
    },
    /// The configuration file has mistakes.
    #[error(transparent)]
    Config(#[from] tocsin_service::mistake::Mistakes),
    /// So many lines of a `haproxy.cfg` that affect traffic have no equivalent; each was reported.
    #[error(
        "the conversion is incomplete; fix the items under \"Needs action\" ({0} in total), and \
         convert again"
    )]
    Unconverted(usize),
    /// A configured file or directory cannot be used.
    #[error("cannot use {}", .path.display())]
    File {
        /// Its path.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// The admin socket cannot be created, for example because its directory is missing.
    #[error(
        "cannot create the admin socket {} (set by admin_socket.path or --admin.socket)",
        .path.display()
    )]
    AdminSocket {
        /// The configured path.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// TLS cannot be used as configured.
    #[error("{place}: cannot set up TLS")]
    Tls {
        /// The frontend or server.
        place: String,
        /// Why.
        source: TlsError,
    },
    /// A setting was changed that only a new process can change.
    #[error("a reload cannot change global.{what}; restart the balancer to apply the change")]
    NeedsHandover {
        /// What was changed.
        what: &'static str,
    },
    /// A reload or handover would take the last address from a backend.
    #[error(
        "backend {backend} would have no server, because none of its host names resolves \
         ({names:.500}); correct the addresses or DNS, and try again"
    )]
    Unresolved {
        /// Its name.
        backend: String,
        /// The addresses of its servers, as configured.
        names: String,
    },
    /// A reload would replace a usable client certificate with one that servers refuse.
    #[error("server {server}: {problem}; {}", WrongUsage::HINT)]
    ClientCertificate {
        /// The server's name.
        server: String,
        /// What is wrong with the new certificate.
        problem: WrongUsage,
    },
    /// Unknown user or group.
    #[error(
        "the user or group {name:?} does not exist; create it, or correct global.user or \
         global.group"
    )]
    Identity {
        /// As configured.
        name: String,
    },
    /// Privileges could not be dropped.
    #[error("cannot drop privileges to the configured user, group or chroot")]
    Privileges(#[source] std::io::Error),
    /// The running balancer did not hand over.
    #[error("{0}")]
    Handover(String),
    /// Why `tocsin-setup` cannot make its changes.
    #[error("{0}")]
    Setup(String),
    /// Why the admin token cannot be printed.
    #[error("cannot get the admin token: {0}")]
    NoToken(String),
    /// A file hangs, or the host allows no thread.
    #[error("cannot load the configuration or a file that it refers to")]
    Host(#[from] tocsin_service::host::HostError),
    /// The log has its panic.
    #[error(
        "a worker thread stopped unexpectedly; see the log for the cause, and restart the balancer"
    )]
    WorkerEnded,
    /// A thread, runtime or socket could not be created.
    #[error("cannot start")]
    Start(#[source] std::io::Error),
}

impl LbError {
    /// Exit code of the process: 2 if a `haproxy.cfg` was converted in part, else 1.
    pub fn exit_code(&self) -> u8 {
        match self {
            LbError::Unconverted(_) => 2,
            _ => 1,
        }
    }
}

/// An error and its causes in one line.
pub(crate) fn report(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| (*error).source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

/// Why TLS cannot be used as configured.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A certificate or key cannot be read.
    #[error(transparent)]
    Pem(#[from] PemError),
    /// A directory of certificates cannot be read.
    #[error("{} cannot be read", .path.display())]
    Directory {
        /// Its path.
        path: PathBuf,
        /// The system's error.
        source: std::io::Error,
    },
    /// Certificate, key and settings do not fit together.
    #[error("the certificate, key or TLS settings are invalid or do not match")]
    Rustls(#[from] rustls::Error),
    /// The name is neither a host name nor an address.
    #[error(
        "{0:?} is not a valid TLS server name; set tls.server_name to the host name or IP address \
         in the certificate"
    )]
    Name(String),
}

/// The file of a client certificate whose extended key usage lacks `clientAuth`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[error("the client certificate {} lacks the extended key usage clientAuth", .0.display())]
pub struct WrongUsage(pub(crate) PathBuf);

impl WrongUsage {
    pub(crate) const HINT: &str =
        "use a certificate with clientAuth, or none if the server asks for none";
}
