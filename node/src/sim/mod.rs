//! Deterministic simulation of whole nodes. See docs/dev/simulation.md.
//!
//! `generate` turns a seed into a `scenario`, `run` plays the scenario and records a `trace`, and
//! `check` compares the two. `truth` has scenarios of its own, and compares the pager's incidents
//! with the true outages.

mod check;
mod config;
mod drop_log;
mod generate;
mod history;
mod message;
pub(crate) mod process;
mod prometheus;
mod receivers;
mod run;
mod scenario;
pub(crate) mod server;
mod tests;
mod trace;
mod truth;
