//! The balancer as a process: changes, handover and the stats dashboard.

mod changes;
mod convert;
mod handover;
mod page;
