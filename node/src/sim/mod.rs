//! Simulated nodes.

pub(crate) mod process;
pub(crate) mod server;
