//! What a node derives from its tables and configuration. [`Shared`] holds all of it.

mod coverage;
pub(super) mod event_data;
pub(super) mod groups;
pub(super) mod ledgers;
pub(super) mod limits;
pub(in crate::engine) mod losses;
pub(super) mod milestones;
pub(super) mod mute;
pub(super) mod owner_actions;
mod shared;

pub(super) use shared::{ReloadRequest, Shared};
