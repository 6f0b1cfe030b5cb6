//! Bounds the memory of the request bodies that are being read or processed.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use hyper::body::Incoming;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::body::{BodyError, SMALL_MAX_BYTES, read_within};

/// Larger bodies have a queue of their own, so that they do not delay the others.
const MEDIUM_MAX_BYTES: usize = 1 << 20;
/// A body is in memory as received, parsed, encoded and queued for the disk.
const COPIES: usize = 4;
/// Below the 10 s after which Prometheus gives up.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory for request bodies: one half for large bodies, and one half for medium bodies. Small
/// bodies have as much as both, so that no storm keeps them out.
#[derive(Debug)]
pub struct BodyBudget {
    half_kib: u32,
    small: Arc<Semaphore>,
    medium: Arc<Semaphore>,
    large: Arc<Semaphore>,
    body_max_bytes: usize,
}

impl BodyBudget {
    /// A budget of `bytes`. A body that needs more than its half is processed alone.
    #[must_use]
    pub fn new(bytes: usize) -> Self {
        let half_kib = kib(bytes / 2);
        let half = || Arc::new(Semaphore::new(half_kib as usize));
        let small = Arc::new(Semaphore::new(bytes >> 10));

        Self { half_kib, small, medium: half(), large: half(), body_max_bytes: bytes }
    }

    /// As [`super::read_body`]. The body counts until the returned bytes are dropped.
    /// # Errors
    /// Also if the body is larger than the whole budget, or has waited too long for its turn.
    pub async fn read(&self, body: Incoming, max_bytes: usize) -> Result<Bytes, BodyError> {
        read_within(body, max_bytes.min(self.body_max_bytes), Some(self)).await
    }

    pub(super) async fn reserve(&self, length: usize) -> Option<OwnedSemaphorePermit> {
        // Small bodies are processed at once and one at a time, so their copies do not add up.
        let (queue, copies) = match length {
            ..=SMALL_MAX_BYTES => (&self.small, 1),
            _ if length <= MEDIUM_MAX_BYTES => (&self.medium, COPIES),
            _ => (&self.large, COPIES),
        };
        let needed = kib(length.saturating_mul(copies)).min(self.half_kib);

        let permit = Arc::clone(queue).acquire_many_owned(needed);
        tokio::time::timeout(QUEUE_TIMEOUT, permit).await.ok()?.ok()
    }
}

fn kib(bytes: usize) -> u32 {
    u32::try_from(bytes >> 10).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_bodies_wait_only_for_each_other() {
        let budget = BodyBudget::new(64 << 20);
        let first = budget.reserve(60 << 20).await.unwrap();

        assert!(budget.reserve(2 << 20).await.is_none());
        assert!(budget.reserve(200 << 10).await.is_some());

        drop(first);
        assert!(budget.reserve(2 << 20).await.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn small_bodies_are_bounded_and_wait_for_no_larger_body() {
        let budget = BodyBudget::new(1 << 20);
        let _larger = (budget.reserve(200 << 10).await, budget.reserve(2 << 20).await);

        let mut small = Vec::new();
        while let Some(permit) = budget.reserve(SMALL_MAX_BYTES).await {
            small.push(permit);
        }
        assert_eq!(small.len(), 16);
    }
}
