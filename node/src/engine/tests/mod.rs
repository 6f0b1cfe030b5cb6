//! The engine from outside: posted alerts, notifications to a receiver in memory, a clock that the test moves.

mod arrival;
mod cluster;
mod day;
mod debts;
mod deliveries;
mod details;
mod ends;
mod escalation;
mod events;
mod eviction;
mod fallback;
mod file_silences;
mod floor;
mod growth;
mod heartbeats;
mod incidents;
#[cfg(feature = "kafka")]
mod kafka;
mod large;
mod limits;
mod missed_outages;
mod outages;
mod pagers;
mod pipeline;
mod random;
mod receiver;
mod regrouping;
mod retries;
mod senders;
mod services;
mod storage;
mod timeline;
mod waits;
mod world;
