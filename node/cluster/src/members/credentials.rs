//! Which secrets or certificate authorities each member uses, for following a rotation.

use std::collections::BTreeSet;

use tocsin_service::certificate::Expiry;

/// A node's credentials as its peers learn them. A digest allows testing guesses of a secret, so
/// digests never leave the cluster port.
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub(crate) struct CredentialDigests {
    #[prost(fixed64, repeated, tag = "1")]
    pub(crate) uses: Vec<u64>,
    #[prost(fixed64, repeated, tag = "2")]
    pub(crate) accepts: Vec<u64>,
    #[prost(int64, optional, tag = "3")]
    pub(crate) expires_at_ms: Option<i64>,
    #[prost(bool, tag = "4")]
    pub(crate) has_invalid_files: bool,
}

/// The credentials on the cluster port.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    /// Why this node's changed files are invalid, so that the previous credentials stay in use.
    pub error: Option<String>,
    /// The certificates that this node uses, and their authorities.
    pub expiries: Vec<Expiry>,
    /// All members by name; `None` for a member that is not live.
    pub members: Vec<(String, Option<MemberCredentials>)>,
}

/// A member's secrets or authorities, numbered from 1 in the order in which this node loaded them.
#[derive(Clone, Debug)]
pub struct MemberCredentials {
    /// What the member authenticates itself with.
    pub uses: BTreeSet<usize>,
    /// What the member accepts from peers.
    pub accepts: BTreeSet<usize>,
    /// The expiry of the member's certificate, in milliseconds since 1970.
    pub expires_at_ms: Option<i64>,
    /// Whether the member has refused changed files.
    pub has_invalid_files: bool,
}

impl Credentials {
    /// Whether all members are known to use and accept the same, which ends a phase of a rotation.
    #[must_use]
    pub fn are_in_sync(&self) -> bool {
        let Some((_, Some(first))) = self.members.first() else { return false };
        let is_same = |other: &MemberCredentials| {
            !other.has_invalid_files && other.uses == first.uses && other.accepts == first.accepts
        };
        self.members.iter().all(|(_, member)| member.as_ref().is_some_and(is_same))
    }
}

impl CredentialDigests {
    /// Replaces each digest by its position in `seen`, which is extended as needed.
    pub(crate) fn numbered(&self, seen: &mut Vec<u64>) -> MemberCredentials {
        let mut number = |digest: &u64| {
            if let Some(index) = seen.iter().position(|known| known == digest) {
                return index + 1;
            }
            seen.push(*digest);
            seen.len()
        };

        MemberCredentials {
            uses: self.uses.iter().map(&mut number).collect(),
            accepts: self.accepts.iter().map(&mut number).collect(),
            expires_at_ms: self.expires_at_ms,
            has_invalid_files: self.has_invalid_files,
        }
    }
}
