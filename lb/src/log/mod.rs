//! The access log.

pub(crate) mod access;
mod loss;
pub(crate) mod sink;
mod syslog;
