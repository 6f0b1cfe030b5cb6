//! The stored form of an entry of the notification log.

use std::collections::BTreeMap;

use prost::Message;

use super::body::Time;

/// An entry of the notification log. Fields 1 to 8 are upstream's `nflogpb.Entry`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct LogBody {
    #[prost(bytes = "vec", tag = "1")]
    pub(in crate::engine) group_key: Vec<u8>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) receiver: Option<ReceiverBody>,
    #[prost(message, optional, tag = "5")]
    pub(in crate::engine) timestamp: Option<Time>,
    #[prost(uint64, repeated, tag = "6")]
    pub(in crate::engine) firing: Vec<u64>,
    #[prost(uint64, repeated, tag = "7")]
    pub(in crate::engine) resolved: Vec<u64>,
    #[prost(btree_map = "string, message", tag = "8")]
    pub(in crate::engine) data: BTreeMap<String, DataBody>,
    /// When the group was due. Not in upstream's entries: `timestamp` stands in.
    #[prost(message, optional, tag = "100")]
    pub(in crate::engine) flush_at: Option<Time>,
}

/// Upstream's `nflogpb.Receiver`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct ReceiverBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) group_name: String,
    #[prost(string, tag = "2")]
    pub(in crate::engine) integration: String,
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) index: u32,
}

/// Upstream's `nflogpb.ReceiverDataValue`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct DataBody {
    #[prost(oneof = "DataValueBody", tags = "1, 2, 3")]
    pub(in crate::engine) value: Option<DataValueBody>,
}

/// The alternatives of [`DataBody`].
#[derive(Clone, PartialEq, prost::Oneof)]
pub(in crate::engine) enum DataValueBody {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(int64, tag = "2")]
    Int(i64),
    #[prost(double, tag = "3")]
    Double(f64),
}

/// A log entry with its expiry: upstream's `nflogpb.MeshEntry`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MeshEntry {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) entry: Option<LogBody>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) expires_at: Option<Time>,
}
