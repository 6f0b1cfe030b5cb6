//! The memory that one attempt is charged for.
//!
//! Rendering copies the texts of all alerts several times, so an attempt begins with a large charge.
//! Its request then needs only the rendered message, but may hang for minutes. If the request kept
//! the whole charge, a few dozen hanging chats would make a pager's large message wait for memory
//! that nobody uses. The charge therefore shrinks when rendering ends.

use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// An amount of some share of the memory, which is returned when the charge shrinks or is dropped.
pub struct MemoryCharge {
    bytes: AtomicUsize,
    /// What the attempt holds until its end, beside the rendered message.
    lasting_bytes: usize,
    release: Box<dyn Fn(usize) + Send + Sync>,
}

impl MemoryCharge {
    /// The caller has taken `bytes` of a share, to which `release` returns an amount.
    pub(crate) fn new(
        bytes: usize,
        lasting_bytes: usize,
        release: impl Fn(usize) + Send + Sync + 'static,
    ) -> Self {
        Self { bytes: AtomicUsize::new(bytes), lasting_bytes, release: Box::new(release) }
    }

    /// Keeps only what a request with such a message still holds. The charge never grows.
    pub(crate) fn shrink_to_message(&self, message_bytes: usize) {
        let needed = self.lasting_bytes + message_bytes;
        let before = self.bytes.fetch_min(needed, Relaxed);

        (self.release)(before.saturating_sub(needed));
    }
}

impl Drop for MemoryCharge {
    fn drop(&mut self) {
        (self.release)(*self.bytes.get_mut());
    }
}

impl fmt::Debug for MemoryCharge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryCharge").field("bytes", &self.bytes).finish_non_exhaustive()
    }
}
