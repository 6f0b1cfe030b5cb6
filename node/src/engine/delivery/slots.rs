//! The request slots of one integration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use tocsin_core::route::RouteIndex;
use tokio::time::Instant;

use super::DeliveryId;
use super::order::{Order, Place};
use super::overdue::ResponseTimes;
use super::share::Room;

/// Attempts per integration that may be under way: a crash repeats no more than these.
const REQUESTS_MAX: usize = 64;
/// From this many attempts on, overdue requests occupy their route's extra slot like others.
const REQUESTS_WITH_OVERDUE_MAX: usize = 4 * REQUESTS_MAX;

/// The slot of an attempt under way.
pub(in crate::engine) struct Slot {
    route: RouteIndex,
    group_key: Arc<str>,
    is_overdue: AtomicBool,
    /// Whether an earlier attempt for the same group was under way when this one began.
    pub(super) is_blocked: bool,
}

impl Slot {
    pub(super) fn mark_overdue(&self) {
        self.is_overdue.store(true, Relaxed);
    }

    pub(super) fn is_overdue(&self) -> bool {
        self.is_overdue.load(Relaxed)
    }
}

#[derive(Default)]
pub(super) struct RequestSlots {
    pub(super) queue: Order<DeliveryId>,
    /// The service's own limit of concurrent requests, if it has one.
    pub(super) service_max: Option<usize>,
    /// Since when requests have been under way without any response.
    pub(super) silent_since: Option<Instant>,
    /// Deliveries with a fallback whose latest message has found no free slot or waits for an earlier
    /// request, until their own request ends.
    pub(super) held_up: BTreeSet<DeliveryId>,
    pub(super) response_times: Arc<ResponseTimes>,
    running: usize,
    /// Only routes with attempts under way.
    running_by_route: BTreeMap<RouteIndex, Vec<Arc<Slot>>>,
}

impl RequestSlots {
    pub(super) fn is_idle(&self) -> bool {
        self.running == 0
    }

    /// Whether a delivery has to wait, or needs an extra slot.
    pub(super) fn is_full(&self) -> bool {
        self.running >= self.service_max.map_or(REQUESTS_MAX, |max| max.min(REQUESTS_MAX))
    }

    /// An attempt can outlast its group or a reload, and then blocks the group's successor.
    pub(super) fn has_attempt_for(&self, group_key: &str) -> bool {
        self.running_by_route.values().flatten().any(|slot| *slot.group_key == *group_key)
    }

    /// Takes the next delivery that may start. If all slots are taken, a route gets an extra slot
    /// while it has no attempt under way, or only overdue ones, unless the service forbids that.
    pub(super) fn pop_next(&mut self, room: Room) -> Option<(Place, DeliveryId)> {
        let lacks_memory = room == Room::One && !self.is_idle();
        if lacks_memory || self.service_max.is_some_and(|max| self.running >= max) {
            return None;
        }

        let has_room = room == Room::Any && !self.is_full();
        let are_overdue = |slots: &Vec<Arc<Slot>>| {
            room == Room::Any
                && self.running < REQUESTS_WITH_OVERDUE_MAX
                && slots.iter().all(|slot| slot.is_overdue())
        };
        let admits = |route| has_room || self.running_by_route.get(&route).is_none_or(are_overdue);
        self.queue.pop(admits)
    }

    /// Gives a slot to the delivery that [`Self::pop_next`] has returned.
    pub(super) fn start(&mut self, route: RouteIndex, group_key: Arc<str>) -> Arc<Slot> {
        let is_blocked = self.has_attempt_for(&group_key);
        let is_overdue = AtomicBool::new(false);
        let slot = Arc::new(Slot { route, group_key, is_overdue, is_blocked });

        self.running_by_route.entry(route).or_default().push(Arc::clone(&slot));
        self.running += 1;
        slot
    }

    pub(super) fn finish(&mut self, id: DeliveryId, slot: &Arc<Slot>) {
        self.running -= 1;
        self.held_up.remove(&id);

        let slots = self.running_by_route.entry(slot.route).or_default();
        slots.retain(|other| !Arc::ptr_eq(other, slot));
        if slots.is_empty() {
            self.running_by_route.remove(&slot.route);
        }
    }
}

#[cfg(test)]
mod tests {
    use tocsin_core::group::GroupId;
    use tocsin_core::notification::Urgency;

    use super::super::order::Class;
    use super::*;

    #[test]
    fn overdue_requests_stay_bounded_and_within_the_limits_of_service_and_memory() {
        for (service_max, room, expected) in [
            (None, Room::Any, REQUESTS_WITH_OVERDUE_MAX),
            (Some(3), Room::Any, 3),
            (None, Room::Reserve, 1),
            (None, Room::One, 1),
        ] {
            let mut slots = RequestSlots { service_max, ..RequestSlots::default() };
            for number in 0..1_000 {
                let place =
                    Place { class: Class::Due(Urgency::News), route: RouteIndex(0), number };
                slots.queue.insert(place, (GroupId(number), 0));
            }

            while let Some((place, _)) = slots.pop_next(room) {
                slots.start(place.route, "group".into()).mark_overdue();
            }
            assert_eq!(slots.running, expected);
        }
    }
}
