//! The table of reload requests and responses. `reload::all_nodes` describes the keys.

use tocsin_cluster::{Malformed, OpaqueTable, Record, Stamp, Table, kind};
use tokio::sync::watch;

use super::body::{self, ReloadBody};

/// What a node has answered last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NodeReload {
    /// Its files are good; the hash of their configuration, the warnings, and the digests of their
    /// secrets and of the names of secret files, which must not be shown.
    Good(u64, Vec<String>, [Option<u64>; 2]),
    /// What is wrong with them.
    Refused(Vec<String>),
    /// It is live and has not answered in time, as older versions never do.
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
            NodeReload::Good(config_hash, warnings, [secrets_digest, file_names_digest])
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
