//! Why a cluster cannot start.

use std::io;
use std::path::PathBuf;

/// Why a cluster cannot start.
#[derive(Debug, thiserror::Error)]
pub enum ClusterError {
    /// The data directory.
    #[error("cannot open storage")]
    Store(#[from] StoreError),
    /// The cluster port.
    #[error("cannot listen on {address} for the cluster (--cluster.listen-address{})", hint(.source))]
    Listen {
        /// As configured.
        address: String,
        /// Why.
        source: io::Error,
    },
    /// An address that is not `host:port`.
    #[error("{flag}: {value:?} is not a valid address; write it as host:port")]
    Address {
        /// Its flag.
        flag: &'static str,
        /// Its value.
        value: String,
    },
    /// Secrets or certificates.
    #[error("cluster security: {0}")]
    Trust(String),
    /// The cluster's thread.
    #[error("cannot start the cluster's thread")]
    Thread(#[source] io::Error),
    /// Another live node has this node's name.
    #[error(
        "the name {name:?} is in use by another live node of the cluster; give each node its own \
         --cluster.peer-name"
    )]
    NameInUse {
        /// The name.
        name: String,
    },
    /// Joining would show a protected cluster's state to everybody.
    #[error("its peers require logins, but this node does not; {LOGINS_REMEDY}")]
    LoginsRequired,
}

/// What to do about a node that must not start without logins.
pub const LOGINS_REMEDY: &str = "give the node the --web.config.file and --web.access-file of the \
    other nodes. To run without logins, write `basic_auth_users: {}` into the --web.config.file, or \
    grant `anonymous` its roles in an access file";

/// Why a running node cannot stay in the cluster.
#[derive(Clone, Copy)]
pub(crate) enum Exit {
    NameInUse,
    LoginsRequired,
}

/// Why the data directory cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The directory or a file in it cannot be made, read or written.
    #[error("cannot use {}", path.display())]
    Io {
        /// Which.
        path: PathBuf,
        /// Why.
        source: io::Error,
    },
    /// Another process uses the directory.
    #[error("another process uses {}; stop it, or change --storage.path", path.display())]
    Locked {
        /// The lock file.
        path: PathBuf,
    },
}

impl StoreError {
    pub(crate) fn io(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Self {
        let path = path.into();
        move |source| Self::Io { path, source }
    }
}

fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => "; `ss -ltnp` shows which other process has the port",
        _ => "",
    }
}
