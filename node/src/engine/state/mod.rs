//! What a node derives from its tables and configuration: groups, their timers, metrics.

pub(super) mod backlog;
pub(super) mod config;
pub(super) mod dispatch;
pub(super) mod event_data;
mod evidence;
pub(super) mod inbox;
pub(super) mod metrics;
mod shared;
mod wake;

pub(super) use shared::Shared;
