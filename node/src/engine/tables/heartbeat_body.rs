//! The stored form of a heartbeat source.

use bytes::Bytes;
use prost::Message;

use super::body::{LABELS, PairRef, Time, put_pairs};

/// The source of a heartbeat, without its [`LABELS`]. Nodes that do not know the kind pass it on.
#[derive(Clone, PartialEq, Message)]
pub(in crate::engine) struct HeartbeatBody {
    #[prost(message, optional, tag = "2")]
    pub(in crate::engine) forgotten_at: Option<Time>,
}

impl HeartbeatBody {
    /// Its bytes with these labels.
    pub(in crate::engine) fn encode_with<'a>(
        &self,
        labels: impl Iterator<Item = PairRef<'a>>,
    ) -> Bytes {
        let mut out = Vec::new();
        put_pairs(&mut out, LABELS, labels);
        out.extend(self.encode_to_vec());
        out.into()
    }
}
