//! `amtool alert`: what is wrong now.

pub(super) mod ack;
mod acknowledged;
pub(super) mod acks;
pub(super) mod add;
mod attempts;
mod deliveries;
mod double;
pub(super) mod explain;
mod index;
mod measured_label;
mod missed_route;
mod near_miss;
pub(super) mod outages;
pub(super) mod preview;
pub(super) mod query;
pub(super) mod report;
mod skipped_parent;
mod sources;
mod timeline;
pub(super) mod unack;
