//! The allocator, and when it gives memory back.

use std::time::Duration;

/// mimalloc, without transparent huge pages: they would double the memory of a small node.
pub use mimalloc::MiMalloc as Allocator;

/// How soon a thread that has worked calls [`return_unused`].
pub const RETURN_AFTER: Duration = Duration::from_secs(1);

/// Gives free pages back to the system: those that this thread keeps for itself, and those of no thread. On its own the allocator does
/// so only while it is busy, not after a burst.
pub fn return_unused() {
    mimalloc::collect(true);
}

/// Gives free pages back at once, also under load. That costs CPU, and lowers the peaks.
pub fn return_promptly() {
    const DELAY_MS: std::ffi::c_long = 10;

    mimalloc::option_set(mimalloc::sys::mi_option_purge_delay, DELAY_MS);
}

/// Calls [`return_unused`] from time to time, on a runtime with one thread.
pub async fn keep_returning() {
    loop {
        crate::host::cadence::pause(RETURN_AFTER).await;
        return_unused();
    }
}
