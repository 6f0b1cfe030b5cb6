//! The engine from outside: posted alerts, notifications to a receiver on a real socket, a clock that the test moves.

mod cluster;
mod day;
mod ends;
mod escalation;
mod events;
mod growth;
mod heartbeats;
#[cfg(feature = "kafka")]
mod kafka;
mod life;
mod listed;
mod model;
mod outages;
mod pipeline;
mod storage;
mod traps;
mod waits;
mod world;
