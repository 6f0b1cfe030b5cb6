//! What any long-running service needs: YAML, web server, metrics, clock, systemd, the allocator.

pub mod capacity;
pub mod certificate;
pub mod clock;
pub mod duration;
pub mod health;
pub mod host;
pub mod listen;
pub mod log;
pub mod memory;
pub mod metrics;
pub mod mistake;
pub mod network;
pub mod optional;
pub mod pem;
pub mod revision;
pub mod secret;
#[cfg(feature = "sim")]
pub mod sim;
pub mod size;
pub mod systemd;
pub mod terminal;
pub mod throttle;
pub mod trust;
pub mod web;
pub mod wire;
pub mod yaml;
