//! What an alert node reports about itself.

use std::sync::Arc;

use tocsin_service::health::Report;

/// Kind of a server, as it answered the last status request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ServerKind {
    AlertNode(NodeStatus),
    /// Another HTTP server, which has no alerts to share.
    Other,
}

/// Status of an alert node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeStatus {
    pub version: String,
    /// Hash of the configuration.
    pub config: u64,
    /// Members of the cluster that it sees.
    pub members: u64,
    /// How far its clock is ahead of ours.
    pub ahead_s: i64,
}

/// The result of the last request for a server's health report.
#[derive(Clone, Debug, Default)]
pub(crate) enum NodeReport {
    /// Nothing has answered yet, or the server is not checked.
    #[default]
    Pending,
    /// Another HTTP server: no report is expected.
    NotANode,
    /// An Alertmanager.
    Unsupported,
    /// The node has answered 401 or 403.
    Refused,
    Failed(String),
    Known(Arc<Report>),
}

impl NodeReport {
    pub(crate) fn known(&self) -> Option<&Report> {
        match self {
            Self::Known(report) => Some(report),
            _ => None,
        }
    }
}
