//! The groups of alerts, and what makes them due.

pub(in crate::engine) mod dispatch;
pub(in crate::engine) mod escalation;
mod fair_queue;
mod rejoin;
mod wake;
