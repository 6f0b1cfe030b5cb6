//! Messages between nodes. Fields are only added and numbers never reused; unknown ones are skipped.

use bytes::Bytes;
use prost::Message as _;

use super::frame::Frame;
use crate::base::record::{self, Kind, Record, Stamp};
use crate::members::credentials::CredentialDigests;
use crate::members::ingest_gap::IngestGap;
use crate::members::member::Status;
use crate::members::view::ConfigHash;

/// Oldest protocol version that this node speaks.
pub(crate) const PROTO_MIN: u32 = 3;
/// Newest protocol version that this node speaks.
pub(crate) const PROTO_MAX: u32 = 3;

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct WireStatus {
    #[prost(uint64, tag = "1")]
    version: u64,
    #[prost(bool, tag = "2")]
    ready: bool,
    #[prost(bool, tag = "3")]
    leaving: bool,
    #[prost(fixed64, optional, tag = "4")]
    config: Option<u64>,
    #[prost(fixed64, tag = "5")]
    config_hlc: u64,
    #[prost(bool, tag = "6")]
    disk_failed: bool,
    #[prost(int64, tag = "7")]
    hold_until_ms: i64,
    #[prost(int64, tag = "8")]
    hold_start_ms: i64,
    #[prost(sint64, tag = "9")]
    clock_offset_ms: i64,
    #[prost(int64, tag = "10")]
    hold_first_start_ms: i64,
    #[prost(uint64, tag = "11")]
    ready_members: u64,
    #[prost(string, optional, tag = "12")]
    stuck_loop: Option<String>,
    #[prost(bool, tag = "13")]
    has_cut_link: bool,
    #[prost(bool, tag = "14")]
    requires_logins: bool,
    #[prost(bool, tag = "15")]
    is_closed: bool,
    #[prost(message, optional, tag = "40")]
    credentials: Option<CredentialDigests>,
    #[prost(uint64, tag = "41")]
    credential_loads: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Hello {
    #[prost(uint32, tag = "1")]
    pub(crate) proto_min: u32,
    #[prost(uint32, tag = "2")]
    pub(crate) proto_max: u32,
    #[prost(fixed64, tag = "3")]
    pub(crate) label_hash: u64,
    #[prost(string, tag = "4")]
    pub(crate) node_id: String,
    #[prost(uint64, tag = "5")]
    pub(crate) incarnation: u64,
    /// Whether this is a data connection, else control.
    #[prost(bool, tag = "6")]
    pub(crate) data: bool,
    #[prost(string, tag = "7")]
    pub(crate) address: String,
    #[prost(string, tag = "8")]
    pub(crate) version: String,
    #[prost(int64, tag = "9")]
    pub(crate) wall_ms: i64,
    #[prost(message, optional, tag = "10")]
    pub(crate) status: Option<WireStatus>,
    // Tag 11 is reserved: release 2.0.0 sets it.
    /// The member that the sender knows at the dialled address; empty if any node may answer.
    #[prost(string, tag = "12")]
    pub(crate) expected_id: String,
    /// A node that lists no peers may answer in place of that member.
    #[prost(bool, tag = "13")]
    pub(crate) accepts_seed: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Welcome {
    #[prost(uint32, tag = "1")]
    pub(crate) proto: u32,
    #[prost(string, tag = "2")]
    pub(crate) node_id: String,
    #[prost(uint64, tag = "3")]
    pub(crate) incarnation: u64,
    #[prost(int64, tag = "4")]
    pub(crate) wall_ms: i64,
    #[prost(string, tag = "5")]
    pub(crate) address: String,
    #[prost(string, tag = "6")]
    pub(crate) version: String,
    #[prost(message, optional, tag = "7")]
    pub(crate) status: Option<WireStatus>,
    // Tags 8 and 9 are reserved: earlier releases set them.
}

/// Why a handshake is refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
#[repr(i32)]
pub(crate) enum RejectCode {
    Unknown = 0,
    Label = 1,
    Protocol = 2,
    NameInUse = 3,
    TooMany = 4,
    Unauthorised = 5,
    OtherNode = 6,
    Unlisted = 7,
    NoLogins = 8,
}

impl RejectCode {
    /// The label value of `tocsin_cluster_rejects_total`.
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Unknown => "unknown",
            Self::Label => "label",
            Self::Protocol => "protocol",
            Self::NameInUse => "name_in_use",
            Self::TooMany => "too_many",
            Self::Unauthorised => "unauthorised",
            Self::OtherNode => "other_node",
            Self::Unlisted => "unlisted",
            Self::NoLogins => "no_logins",
        }
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Reject {
    #[prost(enumeration = "RejectCode", tag = "1")]
    pub(crate) code: i32,
    #[prost(string, tag = "2")]
    pub(crate) text: String,
}

/// `t1` to `t3`: wall milliseconds, as in NTP.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Ping {
    #[prost(int64, tag = "1")]
    pub(crate) t1: i64,
    #[prost(int64, tag = "2")]
    pub(crate) t2: i64,
    #[prost(int64, tag = "3")]
    pub(crate) t3: i64,
    #[prost(message, optional, tag = "4")]
    pub(crate) status: Option<WireStatus>,
    /// The sender's monotonic microseconds, returned unchanged.
    #[prost(uint64, tag = "5")]
    pub(crate) sent_us: u64,
    /// The sender's health report, if it has changed since the last Ping on this connection.
    #[prost(bytes = "bytes", optional, tag = "6")]
    pub(crate) report: Option<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Push {
    #[prost(uint64, tag = "1")]
    pub(crate) seq: u64,
    #[prost(bytes = "bytes", repeated, tag = "2")]
    pub(crate) batches: Vec<Bytes>,
}

impl Push {
    /// Skips unreadable batches: their records come with the next digest sync.
    pub(crate) fn into_records(self) -> Vec<Record> {
        let batches = self.batches.into_iter().filter_map(|batch| record::decode(batch).ok());
        batches.flat_map(|(records, _)| records).collect()
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Ack {
    #[prost(uint64, tag = "1")]
    pub(crate) seq: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Root {
    #[prost(uint32, tag = "1")]
    pub(crate) kind: Kind,
    #[prost(fixed64, tag = "2")]
    pub(crate) root: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SyncRoots {
    #[prost(message, repeated, tag = "1")]
    pub(crate) roots: Vec<Root>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SyncBuckets {
    #[prost(uint32, tag = "1")]
    pub(crate) kind: Kind,
    #[prost(fixed64, repeated, tag = "2")]
    pub(crate) digests: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct KeyStamp {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) key: Bytes,
    #[prost(uint32, tag = "2")]
    rank: u32,
    #[prost(fixed64, tag = "3")]
    hlc: u64,
    #[prost(fixed64, tag = "4")]
    node: u64,
}

/// Fingerprints of all records in these buckets: see [`crate::base::record::fingerprint`].
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SyncFingerprints {
    #[prost(uint32, tag = "1")]
    pub(crate) kind: Kind,
    #[prost(uint32, repeated, tag = "2")]
    pub(crate) buckets: Vec<u32>,
    #[prost(fixed64, repeated, tag = "3")]
    pub(crate) fingerprints: Vec<u64>,
}

/// Fingerprints of records that the sender lacks.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Want {
    #[prost(fixed64, repeated, tag = "1")]
    pub(crate) fingerprints: Vec<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Records {
    #[prost(bytes = "bytes", tag = "1")]
    pub(crate) batch: Bytes,
}

/// End of an answer, or with `round` of the whole sync.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct SyncDone {
    #[prost(bool, tag = "1")]
    pub(crate) round: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct WireClaim {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(uint32, tag = "2")]
    pub(crate) kind: Kind,
    #[prost(bytes = "bytes", tag = "3")]
    pub(crate) key: Bytes,
    #[prost(fixed64, tag = "4")]
    pub(crate) score: u64,
    #[prost(message, optional, tag = "5")]
    pub(crate) known: Option<KeyStamp>,
    /// Hash of the asking node's id: decides between equal scores.
    #[prost(fixed64, tag = "6")]
    pub(crate) node: u64,
}

/// `done`: an encoded batch with the record that logs the notification.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ClaimAnswer {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(bool, tag = "2")]
    pub(crate) busy: bool,
    #[prost(bytes = "bytes", optional, tag = "3")]
    pub(crate) done: Option<Bytes>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct WireRelease {
    #[prost(uint32, tag = "1")]
    pub(crate) kind: Kind,
    #[prost(bytes = "bytes", tag = "2")]
    pub(crate) key: Bytes,
    #[prost(bool, tag = "3")]
    pub(crate) failed: bool,
    /// An encoded batch with the record that logs a success.
    #[prost(bytes = "bytes", optional, tag = "4")]
    pub(crate) record: Option<Bytes>,
    /// The request runs on.
    #[prost(bool, tag = "5")]
    pub(crate) overdue: bool,
    #[prost(bool, tag = "6")]
    pub(crate) sent: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Leave {
    #[prost(string, tag = "1")]
    pub(crate) reason: String,
}

/// Asks what a node knows of a member and, with `commit`, to forget the member.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Forget {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    #[prost(string, tag = "2")]
    pub(crate) name: String,
    /// The member's addresses, for nodes that never learned its name.
    #[prost(string, repeated, tag = "3")]
    pub(crate) addresses: Vec<String>,
    #[prost(bool, tag = "4")]
    pub(crate) commit: bool,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct ForgetResponse {
    #[prost(uint64, tag = "1")]
    pub(crate) id: u64,
    /// Empty if the member is unknown.
    #[prost(string, repeated, tag = "2")]
    pub(crate) addresses: Vec<String>,
    /// Set if the node refuses because it has heard the member recently.
    #[prost(uint64, optional, tag = "3")]
    pub(crate) heard_seconds_ago: Option<u64>,
    /// Whether `--cluster.peer` lists the member.
    #[prost(bool, tag = "4")]
    pub(crate) is_configured: bool,
}

macro_rules! messages {
    ($($kind:literal => $name:ident($payload:ty)),+ $(,)?) => {
        /// Everything that is sent on a connection.
        #[derive(Clone, Debug, PartialEq)]
        pub(crate) enum Message {
            $($name($payload),)+
            /// Opaque bytes of the gossip.
            Gossip(Bytes),
            /// Of a type that this version does not know.
            Unknown(u8),
        }

        impl Message {
            /// Reads a frame.
            /// # Errors
            /// On a payload that does not fit its type.
            pub(crate) fn decode(frame: Frame) -> Result<Self, prost::DecodeError> {
                Ok(match frame.kind {
                    $($kind => Self::$name(<$payload>::decode(frame.payload)?),)+
                    GOSSIP => Self::Gossip(frame.payload),
                    other => Self::Unknown(other),
                })
            }

            /// Type and payload.
            pub(crate) fn encode(&self) -> (u8, Bytes) {
                match self {
                    $(Self::$name(payload) => ($kind, payload.encode_to_vec().into()),)+
                    Self::Gossip(bytes) => (GOSSIP, bytes.clone()),
                    Self::Unknown(kind) => (*kind, Bytes::new()),
                }
            }
        }
    };
}

const GOSSIP: u8 = 4;

messages! {
    1 => Hello(Hello),
    2 => Welcome(Welcome),
    3 => Reject(Reject),
    5 => Ping(Ping),
    6 => Pong(Ping),
    7 => Push(Push),
    8 => Ack(Ack),
    9 => SyncRoots(SyncRoots),
    10 => SyncBuckets(SyncBuckets),
    13 => Records(Records),
    14 => SyncDone(SyncDone),
    15 => Claim(WireClaim),
    16 => ClaimAnswer(ClaimAnswer),
    17 => Release(WireRelease),
    18 => Leave(Leave),
    19 => LeaveAck(Leave),
    20 => SyncFingerprints(SyncFingerprints),
    21 => Want(Want),
    // 22 is reserved: release 36facf8 reads it as a response to a short record.
    40 => Forget(Forget),
    41 => ForgetResponse(ForgetResponse),
}

impl Message {
    /// Whether it belongs to a digest sync, for the counters.
    pub(crate) fn is_sync(&self) -> bool {
        matches!(
            self,
            Self::SyncRoots(_)
                | Self::SyncBuckets(_)
                | Self::SyncFingerprints(_)
                | Self::Want(_)
                | Self::Records(_)
                | Self::SyncDone(_)
        )
    }
}

impl KeyStamp {
    pub(crate) fn new(key: Bytes, stamp: Stamp) -> Self {
        Self { key, rank: stamp.rank, hlc: stamp.hlc, node: stamp.node }
    }

    pub(crate) fn stamp(&self) -> Stamp {
        Stamp { rank: self.rank, hlc: self.hlc, node: self.node }
    }
}

impl From<&Status> for WireStatus {
    fn from(status: &Status) -> Self {
        Self {
            version: status.version,
            ready: status.ready && status.stuck_loop.is_none(),
            stuck_loop: status.stuck_loop.clone(),
            leaving: status.leaving,
            credentials: status.credentials.clone(),
            credential_loads: status.credential_loads,
            config: status.config.map(|config| config.hash),
            config_hlc: status.config.map_or(0, |config| config.loaded_hlc),
            disk_failed: status.disk_failed,
            hold_until_ms: status.ingest_gap.grace_until_ms,
            hold_start_ms: status.ingest_gap.over_ms,
            clock_offset_ms: status.clock_offset_ms,
            ready_members: status.ready_members,
            has_cut_link: status.has_cut_link,
            requires_logins: status.requires_logins,
            is_closed: status.is_closed,
            hold_first_start_ms: status.ingest_gap.first_start_ms,
        }
    }
}

impl From<WireStatus> for Status {
    fn from(wire: WireStatus) -> Self {
        let loaded_hlc = wire.config_hlc;
        Self {
            version: wire.version,
            ready: wire.ready,
            stuck_loop: wire.stuck_loop.map(|name| name.chars().take(32).collect()),
            leaving: wire.leaving,
            credentials: wire.credentials,
            credential_loads: wire.credential_loads,
            config: wire.config.map(|hash| ConfigHash { hash, loaded_hlc }),
            disk_failed: wire.disk_failed,
            ingest_gap: IngestGap {
                grace_until_ms: wire.hold_until_ms,
                over_ms: wire.hold_start_ms,
                first_start_ms: wire.hold_first_start_ms,
            },
            clock_offset_ms: wire.clock_offset_ms,
            ready_members: wire.ready_members,
            has_cut_link: wire.has_cut_link,
            requires_logins: wire.requires_logins,
            is_closed: wire.is_closed,
        }
    }
}
