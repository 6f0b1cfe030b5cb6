//! Checks of the source tree: direction of imports, dependencies and `unsafe`. No process runs.
#![expect(clippy::panic, reason = "tests fail by panicking")]

mod imports;
mod supply;
mod tidy;
