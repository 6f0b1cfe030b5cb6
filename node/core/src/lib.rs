//! The rules of alerting, pure: no clock, no runtime, no files.
//!
//! Functions that depend on the time take `now` as an argument. Time zones and random identifiers come from the caller.

pub mod alert;
pub mod attempts;
pub mod consumer;
pub mod continuity;
pub mod csv;
pub mod fallback;
pub mod firing_period;
pub mod group;
pub mod heartbeat;
pub mod inhibit;
pub mod interval;
pub mod label;
pub mod ledger;
pub mod log_key;
pub mod matcher;
mod matcher_set;
pub mod message_id;
pub mod missed_outage;
pub mod mute;
pub mod nflog;
pub mod notification;
pub mod notified;
pub mod outages;
pub mod ownership;
pub mod post;
pub mod quota;
pub mod replicas;
pub mod report;
pub mod resolution;
pub mod rights;
pub mod route;
pub mod sender;
pub mod silence;
pub mod time;
pub mod timeline;
