//! Client and server connections: bytes, headers, TLS and deadlines.

pub(crate) mod captured;
pub(crate) mod head;
pub(crate) mod incoming;
pub(crate) mod proxied;
pub(crate) mod tls;
pub(crate) mod users;
pub(crate) mod viewer;
pub(crate) mod watch;
pub(crate) mod wire;
