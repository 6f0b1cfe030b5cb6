//! The allocator, and when it gives memory back.

use std::time::Duration;

/// Measured with `tocsin lb`: 18.7 µs of CPU a request against 22.1 with the system's. Without huge pages, of which an
/// idle node would hold 15 MB.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// As long as the allocator keeps free pages for reuse.
const RETURN_EVERY: Duration = Duration::from_secs(1);

#[expect(unsafe_code, reason = "the crate does not wrap this function of its library")]
unsafe extern "C" {
    /// May be called on any thread at any time.
    safe fn mi_collect(force: bool);
}

/// Gives free pages back to the system. On its own the allocator does so only while it is busy, not after a burst.
pub(crate) async fn keep_returning() {
    loop {
        tokio::time::sleep(RETURN_EVERY).await;
        mi_collect(false);
    }
}
