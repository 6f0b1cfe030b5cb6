//! Bounds the memory of the large messages that are being rendered or sent.
//!
//! Integrations are the consumers of a [`Quota`], so a slow receiver leaves room for the others.

use std::time::Duration;

use parking_lot::Mutex;
use tocsin_core::quota::{Consumer, Quota};
use tokio::sync::Notify;
use tokio::time::Instant;

/// A message that has waited this long gives up its request slot, and is tried again.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(5);

pub(in crate::engine) struct MessageBudget {
    quota: Mutex<Quota>,
    released: Notify,
    /// When a message last exceeded the budget.
    exceeded_at: Mutex<Option<Instant>>,
    /// No message counts for more.
    charge_max_bytes: usize,
}

/// The memory of one message, until it is dropped.
pub(in crate::engine) struct MessagePermit<'a> {
    budget: &'a MessageBudget,
    consumer: IntegrationConsumer,
    bytes: usize,
}

struct IntegrationConsumer(u64);

impl MessageBudget {
    pub(in crate::engine::state) fn new(bytes: usize, charge_max_bytes: usize) -> Self {
        // Half of the budget is the reserve.
        let half = bytes / 2;
        Self {
            quota: Mutex::new(Quota::with_reserve(half, half)),
            released: Notify::new(),
            exceeded_at: Mutex::default(),
            charge_max_bytes,
        }
    }

    /// Waits for room for a message of the integration whose request slots have this key.
    pub(in crate::engine) async fn reserve(
        &self,
        slots_key: u64,
        bytes: usize,
    ) -> Option<MessagePermit<'_>> {
        let bytes = bytes.min(self.charge_max_bytes);
        let wait = async {
            loop {
                let released = self.released.notified();
                match self.try_reserve(IntegrationConsumer(slots_key), bytes) {
                    Some(permit) => return permit,
                    None => released.await,
                }
            }
        };

        let permit = tokio::time::timeout(QUEUE_TIMEOUT, wait).await;
        permit.ok().or_else(|| self.exceed(IntegrationConsumer(slots_key), bytes))
    }

    /// Hanging requests must not block other integrations. One message at a time may exceed the
    /// budget: those that hold it have been rendered by now, which needs the most memory.
    fn exceed(&self, consumer: IntegrationConsumer, bytes: usize) -> Option<MessagePermit<'_>> {
        let mut quota = self.quota.lock();
        let mut exceeded_at = self.exceeded_at.lock();
        if !quota.is_small(&consumer) || exceeded_at.is_some_and(|at| at.elapsed() < QUEUE_TIMEOUT)
        {
            return None;
        }

        *exceeded_at = Some(Instant::now());
        quota.add(&consumer, bytes);
        Some(MessagePermit { budget: self, consumer, bytes })
    }

    fn try_reserve(
        &self,
        consumer: IntegrationConsumer,
        bytes: usize,
    ) -> Option<MessagePermit<'_>> {
        let mut quota = self.quota.lock();
        quota.admits(&consumer, bytes).then(|| {
            quota.add(&consumer, bytes);
            MessagePermit { budget: self, consumer, bytes }
        })
    }
}

impl Drop for MessagePermit<'_> {
    fn drop(&mut self) {
        self.budget.quota.lock().remove(&self.consumer, self.bytes);
        self.budget.released.notify_waiters();
    }
}

impl Consumer for IntegrationConsumer {
    fn id(&self) -> u64 {
        self.0
    }

    fn name(&self) -> String {
        self.0.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn huge_messages_take_turns_and_leave_room_for_other_integrations() {
        let budget = MessageBudget::new(1000, 400);
        let first = budget.reserve(1, 5000).await.unwrap();
        assert!(budget.reserve(1, 5000).await.is_none());

        let _second = budget.reserve(2, 5000).await.unwrap();
        let (third, fourth) = tokio::join!(budget.reserve(3, 5000), budget.reserve(4, 5000));
        assert_eq!(third.into_iter().chain(fourth).count(), 1, "one exceeds after the wait");
        assert!(budget.reserve(3, 100).await.is_some());

        let (third, ()) = tokio::join!(budget.reserve(3, 5000), async { drop(first) });
        assert!(third.is_some());
    }
}
