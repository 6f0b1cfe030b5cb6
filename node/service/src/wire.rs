//! HTTP headers between the balancer and the nodes, defined once for both.

use std::fmt;

/// On every answer of a node: how many nodes it sees alive and how many it knows, [`ClusterSeen`].
pub const CLUSTER: http::HeaderName = http::HeaderName::from_static("tocsin-cluster");

/// On the answer to `/-/ready`: version, configuration and members of the node, [`NodeSeen`].
pub const NODE: http::HeaderName = http::HeaderName::from_static("tocsin-node");

/// On the answer to a write that is not yet as safe as promised; its value is [`DEGRADED`].
pub const WRITE: http::HeaderName = http::HeaderName::from_static("tocsin-write");

/// Value of [`WRITE`]: the write is in memory, but not yet on disk or on a peer.
pub const DEGRADED: http::HeaderValue = http::HeaderValue::from_static("degraded");

/// What people are told of a change of silences that is [`DEGRADED`].
pub const DEGRADED_WARNING: &str = "The change is in effect, but the node's disk or a peer has not \
    confirmed it, so a restart may lose the change.";

/// Value of [`CLUSTER`]: `live=2 known=3`. A node without a cluster says `live=1 known=1`.
///
/// An older reader ignores words that it does not know, so words may be added.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClusterSeen {
    /// Nodes alive as seen by the answering node, itself included.
    pub live: u32,
    /// Nodes known, itself included; those that left are not known any more.
    pub known: u32,
}

/// What stands behind `name=` in a header's value.
fn word<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    let words = text.split_ascii_whitespace();
    words
        .filter_map(|word| word.split_once('='))
        .find_map(|(key, value)| (key == name).then_some(value))
}

impl ClusterSeen {
    /// Reads the header's value; nothing when one of the two numbers is absent or no number.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let number = |name: &str| word(text, name)?.parse().ok();
        Some(Self { live: number("live")?, known: number("known")? })
    }

    /// The value as it goes into the header.
    ///
    /// # Panics
    /// Never: digits and letters are valid in a header.
    #[must_use]
    pub fn header_value(&self) -> http::HeaderValue {
        http::HeaderValue::from_str(&self.to_string()).expect("digits and letters are valid")
    }
}

impl fmt::Display for ClusterSeen {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "live={} known={}", self.live, self.known)
    }
}

/// Value of [`NODE`]: `version=0.1.0 config=00f1… members=3`. Words may be added, as to [`ClusterSeen`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeSeen {
    /// The version of the program.
    pub version: String,
    /// [`fingerprint`] of the configuration as `/api/v2/status` shows it.
    pub config: u64,
    /// The peers that `/api/v2/status` lists.
    pub members: u64,
}

impl NodeSeen {
    /// Reads the header's value; nothing when a word is missing.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        Some(Self {
            version: word(text, "version")?.to_owned(),
            config: u64::from_str_radix(word(text, "config")?, 16).ok()?,
            members: word(text, "members")?.parse().ok()?,
        })
    }
}

impl fmt::Display for NodeSeen {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { version, config, members } = self;
        write!(out, "version={version} config={config:016x} members={members}")
    }
}

/// A number that differs where texts do: FNV-1a.
#[must_use]
pub fn fingerprint(text: &str) -> u64 {
    let mix = |hash: u64, byte| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    text.bytes().fold(0xcbf2_9ce4_8422_2325, mix)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(text: &str, expected: Option<(u32, u32)>) {
        let seen = ClusterSeen::parse(text).map(|seen| (seen.live, seen.known));
        assert_eq!(seen, expected, "{text}");
    }

    #[test]
    fn cluster_value_is_read_back() {
        let seen = ClusterSeen { live: 2, known: 3 };
        assert_eq!(ClusterSeen::parse(seen.header_value().to_str().unwrap()), Some(seen));
    }

    #[test]
    fn node_value_is_read_back() {
        let seen = NodeSeen { version: "0.1.0".into(), config: fingerprint("a"), members: 3 };
        assert_eq!(seen.to_string(), "version=0.1.0 config=af63dc4c8601ec8c members=3");
        assert_eq!(NodeSeen::parse(&format!("later=1 {seen}")), Some(seen));
        assert_eq!(NodeSeen::parse("version=0.1.0 members=3"), None);
    }

    #[test]
    fn unknown_words_are_passed_over_and_nonsense_is_nothing() {
        check("live=2 known=3 split=no", Some((2, 3)));
        check("known=3  live=1", Some((1, 3)));
        check("", None);
        check("live=2", None);
        check("live=two known=3", None);
        check("live2 known3", None);
    }
}
