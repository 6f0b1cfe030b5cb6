//! Connections of any kind as one type.

use tokio::io::{AsyncRead, AsyncWrite};

/// A connection, encrypted or not.
pub(crate) type Wire = Box<dyn Duplex>;

/// Traits of a [`Wire`].
pub(crate) trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Opens connections to simulated hosts.
#[cfg(test)]
pub(crate) trait Dialer: std::fmt::Debug + Send + Sync {
    /// `None` if the host does not respond at all.
    fn dial(self: std::sync::Arc<Self>, host: &str) -> Option<std::io::Result<Wire>>;
}
