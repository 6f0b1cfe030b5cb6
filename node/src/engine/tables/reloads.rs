//! The table of reload requests and responses. `reload::all_nodes` describes the keys.

use tocsin_cluster::{Malformed, OpaqueTable, Record, Stamp, Table, kind};
use tokio::sync::watch;

use super::body;

/// A record about reloads; its key says which fields count. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, prost::Message)]
pub(in crate::engine) struct ReloadBody {
    /// Of a request: the names of the nodes that are asked.
    #[prost(string, repeated, tag = "1")]
    pub(in crate::engine) nodes: Vec<String>,
    /// What is wrong with a node's files.
    #[prost(string, repeated, tag = "2")]
    pub(in crate::engine) mistakes: Vec<String>,
    /// Of an answer without mistakes: the hash of the configuration in these files.
    #[prost(fixed64, tag = "3")]
    pub(in crate::engine) config_hash: u64,
    /// Of an answer without mistakes: the warnings.
    #[prost(string, repeated, tag = "4")]
    pub(in crate::engine) warnings: Vec<String>,
    /// Of an answer without mistakes: the digest of the secrets.
    #[prost(fixed64, optional, tag = "5")]
    pub(in crate::engine) secrets_digest: Option<u64>,
    /// Of an answer without mistakes: the digest of the names of files.
    #[prost(fixed64, optional, tag = "6")]
    pub(in crate::engine) file_names_digest: Option<u64>,
    /// In a response: the teams whose files are broken. In a request: those to leave as they are.
    #[prost(string, repeated, tag = "7")]
    pub(in crate::engine) failed_teams: Vec<String>,
    /// In a response: the teams that the node would run.
    #[prost(string, repeated, tag = "8")]
    pub(in crate::engine) teams: Vec<String>,
}

/// What a node has answered last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeReload {
    /// Its files are good; the hash of their configuration, the warnings, and the digests of their
    /// secrets and of the names of secret files, which must not be shown.
    Good(u64, Vec<String>, [u64; 2]),
    /// What is wrong with them.
    Refused(Vec<String>),
    /// It is live and has not answered in time.
    Silent,
    /// It is not live and was not asked.
    Down,
}

/// The records, and this node's own last failure.
pub(in crate::engine) struct ReloadTable {
    records: OpaqueTable,
    /// What is wrong with the files. Also wakes those who wait for a record.
    pub(in crate::engine) own: watch::Sender<Vec<String>>,
}

impl Default for ReloadTable {
    fn default() -> Self {
        Self { records: OpaqueTable::new(kind::RELOAD), own: watch::Sender::default() }
    }
}

impl ReloadTable {
    /// Notes how this node's last reload went.
    pub(in crate::engine) fn set_own(&self, mistakes: Vec<String>) {
        self.own.send_replace(mistakes);
    }

    pub(in crate::engine) fn get(&self, key: &str) -> Option<ReloadBody> {
        body::decode(&self.records.read(key.as_bytes())?.body).ok()
    }

    /// The requests that name a node and have no answer from it, each as `STEP-ID`.
    pub(in crate::engine) fn open(&self, step: &str, node: &str) -> Vec<String> {
        let mut requests = Vec::new();
        self.records.walk(&mut |key, _, _| {
            requests.extend(
                body::text(key).ok().and_then(|key| key.strip_prefix("ask/")).map(str::to_owned),
            );
        });
        requests.retain(|id| {
            let ask = self.get(&format!("ask/{id}")).unwrap_or_default();
            id.starts_with(step)
                && ask.nodes.iter().any(|name| name == node)
                && self.answer(id, node).is_none()
        });
        requests
    }

    pub(in crate::engine) fn answer(&self, request: &str, node: &str) -> Option<NodeReload> {
        let ReloadBody {
            mistakes, config_hash, warnings, secrets_digest, file_names_digest, ..
        } = self.get(&format!("answer/{request}/{node}"))?;
        Some(if mistakes.is_empty() {
            let digests = [secrets_digest, file_names_digest].map(Option::unwrap_or_default);
            NodeReload::Good(config_hash, warnings, digests)
        } else {
            NodeReload::Refused(mistakes)
        })
    }
}

impl Table for ReloadTable {
    fn stamp(&self, key: &[u8]) -> Option<(Stamp, i64)> {
        self.records.stamp(key)
    }

    fn put(&self, record: &Record, local: bool) -> Result<(), Malformed> {
        self.records.put(record, local)?;
        self.own.send_modify(|_| {});
        Ok(())
    }

    fn read(&self, key: &[u8]) -> Option<Record> {
        self.records.read(key)
    }

    fn walk(&self, visit: &mut dyn FnMut(&[u8], Stamp, i64)) {
        self.records.walk(visit);
    }

    fn remove(&self, key: &[u8]) {
        self.records.remove(key);
    }
}
