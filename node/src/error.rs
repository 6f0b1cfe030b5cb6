//! Why a node cannot start or go on, as a text and as codes.

use std::error::Error;
use std::path::PathBuf;
use std::{io, iter};

use tocsin_cluster::{ClusterError, LOGINS_REMEDY};
use tocsin_service::mistake::{Code, Mistakes};
use tocsin_service::web::GateError;

use crate::client::BadNetwork;
use crate::credentials;
use crate::engine::ReloadError;

/// Why a node cannot start or go on.
#[derive(Debug, thiserror::Error)]
pub enum NodeError {
    /// The directory of `--storage.path`.
    #[error("cannot create the storage directory {path:?}")]
    Storage {
        /// The directory.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The configuration, its templates, its integrations.
    #[error("error loading configuration file: {0}")]
    Config(ReloadError),
    /// `--web.external-url`.
    #[error(
        "--web.external-url={0} is not a valid URL: it must begin with http:// or https://, as in \
         http://am.example:9093"
    )]
    ExternalUrl(String),
    /// Flags that name receivers; only [`crate::check`] fails for them.
    #[error("{}", .0.join("\n"))]
    Flags(Vec<String>),
    /// `--receivers.deny-cidr`.
    #[error("--receivers.deny-cidr")]
    Deny(#[from] BadNetwork),
    /// Storage, cluster port, secrets.
    #[error("cluster cannot start")]
    Cluster(#[from] ClusterError),
    /// `--cluster.secret-file` or `--cluster.tls-config`.
    #[error("{}", credentials::headlines(.0))]
    Trust(Mistakes),
    /// The web configuration or a listener.
    #[error("cannot start the web server")]
    Web(#[source] Box<dyn Error + Send + Sync>),
    /// `--web.access-file`.
    #[error("--web.access-file: {0}")]
    Access(Mistakes),
    /// The flags lack the logins that protected the restored data.
    #[error(
        "the restored backup is of a node with logins, but this node has none; {LOGINS_REMEDY}"
    )]
    RestoredWithoutLogins,
    /// `web.yml` has lost the logins of the last run, and everything else.
    #[error(
        "the --web.config.file is empty, but it required logins or client certificates when this \
         node last ran; restore the file. To run without logins, give the file any setting, such \
         as `basic_auth_users: {{}}`, or `spec.web.httpConfig.http2: false` under \
         prometheus-operator"
    )]
    WebFileEmptied,
    /// A thread.
    #[error("cannot start a thread")]
    Thread(#[source] io::Error),
    /// A thread that the node cannot work without; the log has its panic.
    #[error("the {0} thread exited unexpectedly")]
    LoopEnded(&'static str),
    /// A handler for a signal.
    #[error("cannot install the signal handlers")]
    Signal(#[source] io::Error),
}

impl NodeError {
    /// The code of each mistake.
    #[must_use]
    pub fn codes(&self) -> Vec<Code> {
        let codes = |mistakes: &Mistakes| mistakes.iter().map(|mistake| mistake.code).collect();

        match self {
            Self::Config(ReloadError::Config(mistakes))
            | Self::Trust(mistakes)
            | Self::Access(mistakes) => codes(mistakes),
            Self::Config(ReloadError::Build(errors)) => {
                errors.iter().map(|error| code_of_causes(error)).collect()
            }
            Self::Web(error) => match error.downcast_ref() {
                Some(GateError::Settings(mistakes)) => codes(mistakes),
                _ => vec![Code::Other],
            },
            Self::Flags(_) => vec![Code::FlagReceiver],
            _ => vec![Code::Other],
        }
    }
}

fn code_of_causes(error: &(dyn Error + 'static)) -> Code {
    let mut causes = iter::successors(Some(error), |&error| error.source());
    causes.find_map(|cause| cause.downcast_ref()).map_or(Code::Other, Code::of_needed_file)
}
