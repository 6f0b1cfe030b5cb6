//! Hashes of bearer tokens and of the proxy's secret.

use std::fmt;

use ring::digest::{SHA256, SHA256_OUTPUT_LEN, digest};

const PREFIX: &str = "sha256:";

/// The SHA-256 of a token. Tokens are random, so a slow hash would only slow down posts, and the
/// time that a comparison of hashes takes reveals nothing useful.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct TokenHash(String);

impl TokenHash {
    /// Shorter tokens could be guessed.
    pub const TOKEN_MIN_BYTES: usize = 16;

    /// `None` for a token that is too short.
    #[must_use]
    pub fn of(token: &str) -> Option<Self> {
        let hex = crate::notify::hex(digest(&SHA256, token.as_bytes()).as_ref());
        (token.len() >= Self::TOKEN_MIN_BYTES).then_some(Self(hex))
    }

    pub(super) fn parse(text: &str) -> Option<Self> {
        let hex = text.trim().strip_prefix(PREFIX)?;
        let is_valid =
            hex.len() == 2 * SHA256_OUTPUT_LEN && hex.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_valid.then(|| Self(hex.to_ascii_lowercase()))
    }
}

impl fmt::Display for TokenHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{}", self.0)
    }
}
