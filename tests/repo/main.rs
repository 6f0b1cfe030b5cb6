//! Checks of the source tree: direction of imports, dependencies and `unsafe`. No process runs.
#![expect(clippy::panic, reason = "tests fail by panicking")]

mod dashboards;
mod imports;
mod supply;
mod tidy;
mod watch;
