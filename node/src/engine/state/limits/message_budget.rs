//! Bounds the memory of the large messages that are being rendered or sent.
//!
//! Integrations are the consumers of a [`Quota`], so a slow receiver leaves room for the others.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tocsin_core::quota::{Consumer, Quota};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::notify::MemoryCharge;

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
    /// `lasting_bytes` is the part of `bytes` that the attempt needs beside its rendered message.
    pub(in crate::engine) async fn reserve(
        self: &Arc<Self>,
        slots_key: u64,
        bytes: usize,
        lasting_bytes: usize,
    ) -> Option<MemoryCharge> {
        let consumer = IntegrationConsumer(slots_key);
        let bytes = bytes.min(self.charge_max_bytes);
        let wait = async {
            loop {
                let released = self.released.notified();
                if self.try_take(&consumer, bytes) {
                    return;
                }
                released.await;
            }
        };

        let has_room = tokio::time::timeout(QUEUE_TIMEOUT, wait).await.is_ok();
        if !has_room && !self.exceed(&consumer, bytes) {
            return None;
        }

        let budget = Arc::clone(self);
        let release = move |bytes| {
            budget.quota.lock().remove(&consumer, bytes);
            budget.released.notify_waiters();
        };
        Some(MemoryCharge::new(bytes, lasting_bytes, release))
    }

    /// Takes memory beyond the budget, and returns whether it has done so.
    ///
    /// The bodies of hanging webhooks can fill the budget, and must not block other integrations.
    /// One message in each [`QUEUE_TIMEOUT`] may therefore exceed the budget: the messages that hold
    /// the budget have been rendered by then, which needs the most memory.
    fn exceed(&self, consumer: &IntegrationConsumer, bytes: usize) -> bool {
        let mut quota = self.quota.lock();
        let mut exceeded_at = self.exceeded_at.lock();
        if !quota.is_small(consumer) || exceeded_at.is_some_and(|at| at.elapsed() < QUEUE_TIMEOUT) {
            return false;
        }

        *exceeded_at = Some(Instant::now());
        quota.add(consumer, bytes);
        true
    }

    fn try_take(&self, consumer: &IntegrationConsumer, bytes: usize) -> bool {
        let mut quota = self.quota.lock();
        let is_admitted = quota.admits(consumer, bytes);

        if is_admitted {
            quota.add(consumer, bytes);
        }
        is_admitted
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
        let budget = Arc::new(MessageBudget::new(1000, 400));
        let first = budget.reserve(1, 5000, 0).await.unwrap();
        assert!(budget.reserve(1, 5000, 0).await.is_none());

        let _second = budget.reserve(2, 5000, 0).await.unwrap();
        let (third, fourth) = tokio::join!(budget.reserve(3, 5000, 0), budget.reserve(4, 5000, 0));
        assert_eq!(third.into_iter().chain(fourth).count(), 1, "one exceeds after the wait");
        assert!(budget.reserve(3, 100, 0).await.is_some());

        let (third, ()) = tokio::join!(budget.reserve(3, 5000, 0), async { drop(first) });
        assert!(third.is_some());
    }

    #[tokio::test(start_paused = true)]
    async fn a_rendered_message_frees_its_room_for_a_waiting_one() {
        let budget = Arc::new(MessageBudget::new(1000, 400));
        let hanging = budget.reserve(1, 400, 10).await.unwrap();
        let began = Instant::now();

        let rendering = async { hanging.shrink_to_message(20) };
        let (next, ()) = tokio::join!(budget.reserve(1, 400, 10), rendering);
        assert!(next.is_some() && began.elapsed().is_zero());
        assert_eq!(budget.quota.lock().usage().used, 430);

        drop((hanging, next));
        assert_eq!(budget.quota.lock().usage().used, 0);
    }
}
