//! Health checks of the servers, the status of alert nodes, and the watchdog.

mod ask;
pub(crate) mod peer;
pub(crate) mod probe;
pub(crate) mod report;
pub(crate) mod watchdog;
