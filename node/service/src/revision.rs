//! The commit that the program was built from.
//!
//! `main` sets the commit at run time, so that a new commit does not rebuild every crate.

use std::sync::OnceLock;

static REVISION: OnceLock<&str> = OnceLock::new();

/// Records the commit. Only the first call counts.
pub fn set(revision: &'static str) {
    REVISION.get_or_init(|| revision);
}

/// The commit's hash; empty if unknown.
#[must_use]
pub fn get() -> &'static str {
    REVISION.get().copied().unwrap_or_default()
}
