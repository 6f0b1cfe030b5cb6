//! The request slots of one integration.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tocsin_core::route::RouteIndex;
use tokio::time::Instant;

use super::DeliveryId;
use super::order::Order;
use super::overdue::ResponseTimes;

/// Attempts per integration that may be under way: a crash repeats no more than these.
const REQUESTS_MAX: usize = 64;

#[derive(Default)]
pub(super) struct RequestLane {
    pub(super) queue: Order<DeliveryId>,
    /// The service's own limit of concurrent requests, if it has one.
    pub(super) service_max: Option<usize>,
    /// Since when requests have been under way without any response.
    pub(super) silent_since: Option<Instant>,
    /// Deliveries with a fallback whose latest message waits for a slot or for an earlier request.
    pub(super) held_up: BTreeSet<DeliveryId>,
    pub(super) response_times: Arc<ResponseTimes>,
    running: usize,
    /// Only routes with attempts under way.
    running_by_route: BTreeMap<RouteIndex, usize>,
}

impl RequestLane {
    pub(super) fn is_idle(&self) -> bool {
        self.running == 0
    }

    /// Gives a slot to the next delivery. A route without an attempt under way gets a slot even if
    /// other routes hold all of them, unless the service forbids that.
    pub(super) fn start_next(&mut self) -> Option<(DeliveryId, RouteIndex)> {
        if self.service_max.is_some_and(|max| self.running >= max) {
            return None;
        }

        let has_room = self.running < REQUESTS_MAX;
        let admits = |route| has_room || !self.running_by_route.contains_key(&route);
        let (place, id) = self.queue.pop(admits)?;

        self.running += 1;
        *self.running_by_route.entry(place.route).or_default() += 1;
        self.held_up.remove(&id);
        Some((id, place.route))
    }

    pub(super) fn finish(&mut self, id: DeliveryId, route: RouteIndex) {
        self.running -= 1;
        self.held_up.remove(&id);

        if let Some(count) = self.running_by_route.remove(&route).filter(|count| *count > 1) {
            self.running_by_route.insert(route, count - 1);
        }
    }
}
