//! The memory of the attempts under way, which all integrations share.
//!
//! Services that hang can fill the common part. The reserve then keeps the other teams going.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use crate::budget::MemoryBudget;
use crate::engine::flush::Flush;
use crate::notify::MemoryCharge;

/// The task of an attempt, and its connection with the buffers.
const ATTEMPT_BYTES: usize = 48 << 10;

/// A message about a larger group, which has about a hundred ordinary alerts, is charged to the
/// share of large messages and is rendered on another thread.
const SMALL_GROUP_MAX_BYTES: usize = 256 << 10;
/// An attempt keeps each alert's state, hash and fingerprint until it has recorded its outcome.
const MEMBER_BYTES: usize = 256;

/// What the message of an attempt needs if it lists all alerts of its group.
#[derive(Clone, Copy, Default)]
pub(super) struct AttemptMemory {
    /// The most that is needed, which is while the message is rendered.
    pub(super) rendering_bytes: usize,
    /// What is still needed afterwards, beside the rendered message.
    pub(super) lasting_bytes: usize,
}

impl AttemptMemory {
    pub(super) fn of_group(Flush { shared, batch, .. }: &Flush) -> Self {
        // The event about a notification has its own copy of the alerts.
        let keeps_texts = shared.recorder.is_on();
        let mut memory = Self::default();

        shared.tables.alerts.each(&shared.dispatch.members(batch.id), |alert| {
            let size = alert.size();
            memory.rendering_bytes += size.message_bytes();
            memory.lasting_bytes +=
                MEMBER_BYTES + if keeps_texts { size.stored_bytes() } else { 0 };
        });
        memory
    }

    pub(super) fn is_large(self) -> bool {
        self.rendering_bytes > SMALL_GROUP_MAX_BYTES
    }
}

/// Which attempts may start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Room {
    /// All for which the integration has a slot.
    Any,
    /// Only the first attempt of each route.
    Reserve,
    /// Only one attempt of each integration. That one always starts, so that a healthy team or a
    /// fallback need not wait for another service.
    One,
}

pub(super) struct AttemptShare {
    common: usize,
    reserve: usize,
    /// Each attempt returns its own charge, perhaps from another thread.
    used: Arc<AtomicUsize>,
}

impl AttemptShare {
    pub(super) fn new(memory: MemoryBudget) -> Self {
        Self { common: memory.attempts(), reserve: memory.attempts_reserve(), used: Arc::default() }
    }

    /// An integration that has just responded may use half of the reserve like the common part.
    /// Otherwise its messages would go out one at a time while other services hang.
    pub(super) fn room(&self, has_responded: bool) -> Room {
        let used = self.used.load(Relaxed);

        if used < self.common + if has_responded { self.reserve / 2 } else { 0 } {
            Room::Any
        } else if used < self.common + self.reserve {
            Room::Reserve
        } else {
            Room::One
        }
    }

    /// Charges an attempt, and also its message unless that is large and so has another share.
    pub(super) fn charge(&self, message: AttemptMemory) -> MemoryCharge {
        let message = if message.is_large() { AttemptMemory::default() } else { message };
        let bytes = ATTEMPT_BYTES + message.rendering_bytes;
        self.used.fetch_add(bytes, Relaxed);

        let used = Arc::clone(&self.used);
        let release = move |bytes| {
            used.fetch_sub(bytes, Relaxed);
        };
        MemoryCharge::new(bytes, ATTEMPT_BYTES + message.lasting_bytes, release)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_of_128_mib_has_room_for_300_requests_and_a_reserve() {
        let share = AttemptShare::new("102MiB".parse().unwrap());
        let message = AttemptMemory { rendering_bytes: 3 << 10, lasting_bytes: 0 };
        let mut charges = Vec::new();
        let mut fill = |room, has_responded| {
            let mut add_one = || charges.push(share.charge(message));
            let add = || (share.room(has_responded) == room).then(&mut add_one);
            std::iter::from_fn(add).count()
        };

        assert_eq!(fill(Room::Any, false), 342);
        assert_eq!(fill(Room::Any, true), 170);
        assert_eq!(fill(Room::Reserve, false), 171);
        assert_eq!(share.room(true), Room::One);

        charges.iter().for_each(|charge| charge.shrink_to_message(1 << 10));
        assert_eq!(share.room(true), Room::Reserve);

        charges.clear();
        assert_eq!(share.used.load(Relaxed), 0);
    }
}
