//! The process: how it starts, keeps time, reloads, hands over and ends.

mod addresses;
pub(crate) mod daemon;
pub(crate) mod handover;
pub(crate) mod privileges;
pub(crate) mod reload;
pub(crate) mod run;
pub(crate) mod running;
mod signals;
pub(crate) mod start;
mod tick;
