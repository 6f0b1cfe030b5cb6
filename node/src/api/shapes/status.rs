//! A server's version, configuration and cluster.

use serde::{Deserialize, Serialize};

/// `GET /status`.
#[derive(Debug, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Status {
    pub cluster: Cluster,
    pub config: ConfigText,
    pub uptime: String,
    pub version_info: VersionInfo,
}

/// Which build a server is.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct VersionInfo {
    pub branch: String,
    pub build_date: String,
    pub build_user: String,
    pub go_version: String,
    pub revision: String,
    pub version: String,
}

/// The running configuration.
#[derive(Debug, Deserialize, Serialize)]
pub struct ConfigText {
    pub original: String,
}

/// The cluster as one node sees it.
#[derive(Debug, Deserialize, Serialize)]
pub struct Cluster {
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub name: String,
    #[serde(default)]
    pub peers: Vec<Peer>,
    pub status: String,
}

/// A member of the cluster.
#[derive(Debug, Deserialize, Serialize)]
pub struct Peer {
    pub address: String,
    pub name: String,
}
