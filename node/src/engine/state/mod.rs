//! What a node derives from its tables and configuration: groups, their timers, metrics.

pub(super) mod config;
mod coverage;
pub(super) mod dispatch;
pub(super) mod escalation;
pub(super) mod event_data;
pub(super) mod fair_queue;
mod fallback;
mod flag_mistakes;
mod import;
pub(super) mod integration;
pub(super) mod ledgers;
pub(super) mod limits;
pub(super) mod message_budget;
pub(super) mod metrics;
mod missed;
pub(super) mod owner_actions;
mod rejoin;
mod shared;
mod wake;

pub(super) use shared::{ReloadRequest, Shared};
