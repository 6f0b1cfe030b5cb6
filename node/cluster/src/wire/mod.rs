//! Communication of two nodes: byte streams, TLS, frames, messages.

pub(crate) mod bridge;
pub(crate) mod frame;
pub(crate) mod message;
pub(crate) mod network;
mod revocable;
pub(crate) mod tls;
pub(crate) mod tls_summary;
