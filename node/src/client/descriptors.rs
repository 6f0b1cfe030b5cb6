//! Keeps outgoing connections from taking all file descriptors of the process.
//!
//! | Connections | Share of the limit |
//! |---|---|
//! | pooled, and so possibly idle | a quarter, and no more than [`limit_pooled`] allows |
//! | beyond that, closed after one request | an eighth |
//! | the same, for a client that has no such connection yet | a further half |

use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use rustix::process::{Resource, getrlimit};
use tokio::sync::Notify;

static POOLED: AtomicUsize = AtomicUsize::new(0);
static POOLED_MAX: AtomicUsize = AtomicUsize::new(usize::MAX);
static UNPOOLED: AtomicUsize = AtomicUsize::new(0);
static UNPOOLED_CLOSED: Notify = Notify::const_new();

/// The unpooled connections of one client.
#[derive(Clone, Debug, Default)]
pub(crate) struct DescriptorShare(Arc<AtomicUsize>);

/// Counts a connection until dropped. Holds the share of an unpooled connection.
#[derive(Debug)]
pub(crate) struct Descriptor(Option<DescriptorShare>);

/// Whether a new connection may stay open for later requests.
pub(super) fn may_pool() -> bool {
    POOLED.load(Relaxed) < POOLED_MAX.load(Relaxed).min(limit() / 4)
}

/// Sets how many pooled connections the memory allows. Each keeps its buffers while it is idle.
pub(crate) fn limit_pooled(connections: usize) {
    POOLED_MAX.store(connections, Relaxed);
}

impl Descriptor {
    pub(super) fn pooled() -> Self {
        POOLED.fetch_add(1, Relaxed);
        Self(None)
    }
}

impl DescriptorShare {
    /// Waits until this client may open an unpooled connection.
    pub(crate) async fn acquire(&self) -> Descriptor {
        loop {
            let closed = pin!(UNPOOLED_CLOSED.notified());
            if has_room(self.0.load(Relaxed), UNPOOLED.load(Relaxed), limit()) {
                self.0.fetch_add(1, Relaxed);
                UNPOOLED.fetch_add(1, Relaxed);
                return Descriptor(Some(self.clone()));
            }
            closed.await;
        }
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        let Some(share) = &self.0 else {
            POOLED.fetch_sub(1, Relaxed);
            return;
        };

        share.0.fetch_sub(1, Relaxed);
        UNPOOLED.fetch_sub(1, Relaxed);
        UNPOOLED_CLOSED.notify_waiters();
    }
}

fn has_room(own: usize, all: usize, limit: usize) -> bool {
    all < if own == 0 { limit / 8 * 5 } else { limit / 8 }
}

fn limit() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.and_then(|limit| limit.try_into().ok()).unwrap_or(usize::MAX)
}
