//! Start, readiness and end of a node, and the handle for the rest of the program.

pub(crate) mod ask;
mod catch_up;
mod clock_check;
pub(crate) mod cluster;
pub(crate) mod facts;
pub(crate) mod health;
mod listen;
mod own_address;
mod ready;
mod resolve;
mod stall;
pub(crate) mod start;
mod stored_peers;
pub(crate) mod tasks;
mod upkeep;
mod validate;
