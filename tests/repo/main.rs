//! Checks of the source tree: direction of imports, dependencies and `unsafe`. No process runs.

mod dashboards;
mod imports;
mod supply;
mod tidy;
mod watch;
