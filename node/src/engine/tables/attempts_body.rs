//! The stored form of the attempts of one group and integration.

use prost::Message;

use super::body::Time;
use super::nflog_body::LogBody;

/// The last attempts of an integration for a group.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct AttemptsBody {
    /// Oldest first.
    #[prost(message, repeated, tag = "1")]
    pub(in crate::engine) attempts: Vec<AttemptBody>,
    /// Oldest first: attempts that may have arrived although they failed.
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) unconfirmed: Vec<LogBody>,
    /// Attempts after the first ones that are no longer here.
    #[prost(uint32, tag = "3")]
    pub(in crate::engine) dropped: u32,
    #[prost(message, optional, tag = "4")]
    pub(in crate::engine) failing_since: Option<Time>,
    /// The integration's `endpoint` at the last attempt, if that attempt has failed.
    #[prost(fixed64, optional, tag = "5")]
    pub(super) failing_endpoint: Option<u64>,
}

/// The one field of an [`AttemptsBody`] that every flush reads.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct UnconfirmedBody {
    #[prost(message, repeated, tag = "2")]
    pub(in crate::engine) unconfirmed: Vec<LogBody>,
}

/// One attempt.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct AttemptBody {
    #[prost(message, optional, tag = "1")]
    pub(in crate::engine) at: Option<Time>,
    #[prost(string, tag = "2")]
    pub(in crate::engine) node: String,
    /// Upstream's words for the reason.
    #[prost(string, tag = "3")]
    pub(in crate::engine) reason: String,
    /// 0 sent, 1 retried, 2 failed.
    #[prost(uint32, tag = "4")]
    pub(in crate::engine) outcome: u32,
    #[prost(string, tag = "5")]
    pub(in crate::engine) text: String,
    #[prost(uint32, tag = "6")]
    pub(in crate::engine) firing: u32,
    #[prost(uint32, tag = "7")]
    pub(in crate::engine) resolved: u32,
}
