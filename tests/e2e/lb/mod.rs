//! The balancer as a process: handover and the stats dashboard.

mod handover;
mod page;
