//! The stored forms of a silence, and of the entries in files of silences.

use std::collections::BTreeMap;

use prost::Message;

use super::body::Time;

/// A silence with its expiry: upstream's `silencepb.MeshSilence`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MeshSilence {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) silence: Option<SilenceBody>,
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) expires_at: Option<Time>,
}

/// Upstream's `silencepb.Silence`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct SilenceBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) id: String,
    /// The first set again, for readers older than 0.32.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) matchers: Vec<MatcherBody>,
    #[prost(message, optional, tag = "3")]
    pub(in crate::engine) starts_at: Option<Time>,
    #[prost(message, optional, tag = "4")]
    pub(in crate::engine) ends_at: Option<Time>,
    #[prost(message, optional, tag = "5")]
    pub(in crate::engine) updated_at: Option<Time>,
    /// Of old versions of upstream: the first one holds comment and author.
    #[prost(message, repeated, tag = "7")]
    pub(in crate::engine) comments: Vec<CommentBody>,
    #[prost(string, tag = "8")]
    pub(in crate::engine) created_by: String,
    #[prost(string, tag = "9")]
    pub(in crate::engine) comment: String,
    #[prost(btree_map = "string, string", tag = "10")]
    pub(in crate::engine) annotations: BTreeMap<String, String>,
    #[prost(message, repeated, tag = "11")]
    pub(in crate::engine) matcher_sets: Vec<MatcherSetBody>,
    #[prost(message, repeated, tag = "12")]
    pub(in crate::engine) receiver_matcher_sets: Vec<MatcherSetBody>,
    /// Tocsin's own, as is the next field. Upstream and older releases ignore and drop both.
    #[prost(string, tag = "1001")]
    pub(in crate::engine) created_by_login: String,
    #[prost(string, tag = "1002")]
    pub(in crate::engine) updated_by_login: String,
    #[prost(string, tag = "1003")]
    pub(in crate::engine) updated_by_name: String,
}

/// Upstream's `silencepb.Comment`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct CommentBody {
    #[prost(string, tag = "1")]
    pub(in crate::engine) author: String,
    #[prost(string, tag = "2")]
    pub(in crate::engine) comment: String,
}

/// Upstream's `silencepb.MatcherSet`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MatcherSetBody {
    #[prost(message, repeated, tag = "1")]
    pub(in crate::engine) matchers: Vec<MatcherBody>,
}

/// Upstream's `silencepb.Matcher`.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct MatcherBody {
    /// 0 `=`, 1 `=~`, 2 `!=`, 3 `!~`.
    #[prost(int32, tag = "1")]
    pub(in crate::engine) op: i32,
    #[prost(string, tag = "2")]
    pub(in crate::engine) name: String,
    #[prost(string, tag = "3")]
    pub(in crate::engine) pattern: String,
}

/// The entries of one node's files of silences. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct SilenceListBody {
    #[prost(fixed64, repeated, tag = "1")]
    pub(in crate::engine) entries: Vec<u64>,
}
