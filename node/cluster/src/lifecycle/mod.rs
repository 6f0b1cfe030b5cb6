//! Start, readiness and end of a node, and the handle for the rest of the program.

pub(crate) mod ask;
mod clock_check;
pub(crate) mod cluster;
pub(crate) mod facts;
pub(crate) mod health;
mod own_address;
pub(crate) mod ready;
pub(crate) mod start;
mod stored_peers;
mod validate;
