//! The memory of the attempts under way, which all integrations share.
//!
//! Services that hang can fill the common part. The reserve then keeps the other teams going.

use crate::budget::MemoryBudget;

/// The task of an attempt, and its connection with the buffers.
const ATTEMPT_BYTES: usize = 48 << 10;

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
    used: usize,
}

impl AttemptShare {
    pub(super) fn new(memory: MemoryBudget) -> Self {
        Self { common: memory.attempts(), reserve: memory.attempts_reserve(), used: 0 }
    }

    /// An integration that has just responded may use half of the reserve like the common part.
    /// Otherwise its messages would go out one at a time while other services hang.
    pub(super) fn room(&self, has_responded: bool) -> Room {
        if self.used < self.common + if has_responded { self.reserve / 2 } else { 0 } {
            Room::Any
        } else if self.used < self.common + self.reserve {
            Room::Reserve
        } else {
            Room::One
        }
    }

    /// Counts an attempt whose message has no other share.
    pub(super) fn add(&mut self, message_bytes: usize) {
        self.used += ATTEMPT_BYTES + message_bytes;
    }

    pub(super) fn remove(&mut self, message_bytes: usize) {
        self.used -= ATTEMPT_BYTES + message_bytes;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_container_of_128_mib_has_room_for_300_requests_and_a_reserve() {
        let mut share = AttemptShare::new("102MiB".parse().unwrap());
        let mut fill = |room, has_responded| {
            let add = || (share.room(has_responded) == room).then(|| share.add(3 << 10));
            std::iter::from_fn(add).count()
        };

        assert_eq!(fill(Room::Any, false), 342);
        assert_eq!(fill(Room::Any, true), 170);
        assert_eq!(fill(Room::Reserve, false), 171);
        assert_eq!(share.room(true), Room::One);
    }
}
