//! Deterministic simulation of whole nodes. See docs/dev/simulation.md.
//!
//! `generate` turns a seed into a `scenario`, `run` plays the scenario and records a `trace`, and
//! `check` compares the two.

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
