//! The table of milestones: times before which the cluster may lack alerts for a reason other than a
//! lost post. An outage that began before a milestone is never caught up.

use std::sync::Arc;

use jiff::Timestamp;
use tocsin_cluster::{Draft, OpaqueTable, Table, Writer, kind};
use xxhash_rust::xxh3::xxh3_64;

use super::body::{self, Time};

/// Rules share this many records, because their names may keep changing.
const REFUSAL_RECORDS: u64 = 4096;

/// One record of the table.
#[derive(Clone, Copy)]
pub(in crate::engine) enum Milestone<'a> {
    /// The cluster's first start with this table, or the start after a restore.
    FirstStart,
    /// The first start with Alertmanager's state.
    Migration,
    /// The last refusal of an alert with this `alertname`.
    LastRefusal(&'a str),
}

impl Milestone<'_> {
    fn key(self) -> String {
        match self {
            Self::FirstStart => "start".to_owned(),
            Self::Migration => "migration".to_owned(),
            Self::LastRefusal(name) => {
                format!("refusal/{}", xxh3_64(name.as_bytes()) % REFUSAL_RECORDS)
            }
        }
    }
}

/// The records never expire, and the last write wins. The cutoffs of eviction share their kind.
#[derive(Clone)]
pub(in crate::engine) struct MilestoneTable(pub(super) Arc<OpaqueTable>);

impl MilestoneTable {
    pub(super) fn new() -> Self {
        Self(Arc::new(OpaqueTable::new(kind::MILESTONE)))
    }

    pub(in crate::engine) fn get(&self, milestone: Milestone<'_>) -> Option<Timestamp> {
        let time: Time = body::decode(&self.0.read(milestone.key().as_bytes())?.body).ok()?;

        body::moment(Some(time), "milestone").ok()
    }

    pub(in crate::engine) fn set(writer: &mut Writer<'_>, milestone: Milestone<'_>, at: Timestamp) {
        writer.put(Draft {
            kind: kind::MILESTONE,
            key: milestone.key().into(),
            rank: 0,
            expires_at_ms: Timestamp::MAX.as_millisecond(),
            body: body::encode(&Time::from(at)),
        });
    }
}
