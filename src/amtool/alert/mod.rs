//! `amtool alert`: what is wrong now.

pub(super) mod ack;
pub(super) mod add;
pub(super) mod explain;
mod history;
mod life;
pub(super) mod preview;
pub(super) mod query;
pub(super) mod report;
mod taken;
pub(super) mod unack;
