//! Waiting for others: writes for disk and peers, notification attempts for claims.

pub(crate) mod claim;
pub(crate) mod push;
pub(crate) mod turn;
pub(crate) mod wait;
