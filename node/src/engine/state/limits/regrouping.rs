//! What the stored alerts would be charged under other routes. They were admitted under the routes
//! of their time, so a new file can multiply their memory.

use std::cmp::Reverse;

use hashbrown::HashMap;
use tocsin_core::consumer::{AlertConsumer, Membership};
use tocsin_core::group::GroupKeys;
use tocsin_core::quota::Consumer as _;
use tocsin_core::route::{Route, RouteIndex};
use tracing::{error, info};

use crate::engine::active::ActiveConfig;
use crate::engine::state::Shared;
use crate::engine::tables::alerts::AlertRef;

/// The part of a consumer's groups that [`WaitingGroups`] lets through is counted in these steps.
const STEPS: u64 = 64;
/// So many of a consumer's groups on a route are always made, so that its outage reaches a person.
const GROUPS_MIN: usize = 3;

/// The charge of all stored alerts.
#[derive(Default)]
struct Charge {
    total: usize,
    /// What the groups add, by route and consumer.
    parts: HashMap<(RouteIndex, u64), Part>,
}

/// The groups of one consumer on one route.
#[derive(Default)]
struct Part {
    bytes: usize,
    /// A bit for each of the [`STEPS`] that has a group.
    occupied_steps: u64,
}

impl Part {
    /// The steps to make, so that about `level` bytes remain.
    fn steps_within(&self, level: usize) -> u64 {
        let mut occupied = (0..STEPS).filter(|step| self.occupied_steps >> step & 1 == 1);
        let least = occupied.nth(GROUPS_MIN - 1).map_or(STEPS, |step| step + 1);

        (level as u64 * STEPS).div_ceil(self.bytes.max(1) as u64).max(least)
    }
}

/// Why a configuration does not fit the stored alerts.
#[derive(Debug, thiserror::Error)]
#[error(
    "the stored alerts would need {} MiB of memory instead of {} MiB, and --memory.limit allows \
     them {} MiB; most of that is for the route {route} to receiver {receiver}. Remove that route, \
     group it by fewer labels, raise the limit, or reload when fewer alerts fire",
    .new_bytes >> 20, .old_bytes >> 20, .max_bytes >> 20
)]
pub struct Overcharge {
    new_bytes: usize,
    old_bytes: usize,
    max_bytes: usize,
    route: String,
    receiver: String,
}

/// The groups that are not made until there is room, because a start cannot refuse its file.
///
/// The choice follows from the alerts alone. Nodes that chose differently would each get the
/// ledgers of the others' groups too.
#[derive(Debug, Default, PartialEq)]
pub(in crate::engine) struct WaitingGroups {
    /// By route and consumer: how many of [`STEPS`] groups are made.
    made: HashMap<(RouteIndex, u64), u64>,
    /// The route on which most waits.
    pub(in crate::engine) route: Option<String>,
}

impl WaitingGroups {
    /// Whether the alert's group on a route waits. A group that exists or has ledgers never does.
    pub(in crate::engine) fn has(
        &self,
        (index, route): (RouteIndex, &Route),
        alert: &AlertRef<'_>,
        keys: &GroupKeys,
    ) -> bool {
        if self.made.is_empty() {
            return false;
        }

        let made = self.made.get(&(index, AlertConsumer::of(alert).id()));
        made.is_some_and(|made| route.group_fingerprint(alert).0 % STEPS >= *made)
            && !keys.contains(&route.group_key_of(alert))
    }
}

impl Charge {
    /// By the receiver and key of each route.
    fn by_route<'a>(&self, active: &'a ActiveConfig) -> HashMap<(&'a str, &'a str), usize> {
        let mut sums = HashMap::new();
        for ((index, _), Part { bytes, .. }) in &self.parts {
            if let Some(route) = active.routes().get(*index) {
                *sums.entry((&*route.receiver, &*route.key)).or_default() += bytes;
            }
        }
        sums
    }

    /// A reload can change the key of any route, but a receiver's name keeps its meaning.
    fn by_receiver<'a>(&self, active: &'a ActiveConfig) -> HashMap<&'a str, usize> {
        let mut sums = HashMap::new();
        for ((receiver, _), bytes) in self.by_route(active) {
            *sums.entry(receiver).or_default() += bytes;
        }
        sums
    }
}

/// The size to which the largest parts must be cut in order to save `excess`. The `sizes` descend.
fn level(sizes: &[usize], excess: usize) -> usize {
    let mut sum = 0_usize;
    let mut levels = sizes.iter().enumerate().map(|(index, size)| {
        sum += size;
        (sum.saturating_sub(excess) / (index + 1), sizes.get(index + 1).copied().unwrap_or(0))
    });

    levels.find(|(level, next)| level >= next).map_or(0, |(level, _)| level)
}

impl Shared {
    /// Refuses a configuration that raises the charge beyond the alerts' share. A tenth of the
    /// share on top lets a full node take an ordinary change.
    pub(in crate::engine) fn check_charge(&self, new: &ActiveConfig) -> Result<(), Overcharge> {
        let max_bytes = self.options.memory.alerts();
        let tolerance = max_bytes / 10;
        let after = self.charge_under(new);
        if after.total <= max_bytes + tolerance {
            return Ok(());
        }

        let old = self.active.load_full();
        let before = self.charge_under(&old);
        if after.total <= before.total + tolerance {
            return Ok(());
        }

        let old_receivers = before.by_receiver(&old);
        let growth = after.by_receiver(new).into_iter().map(|(receiver, bytes)| {
            (bytes.saturating_sub(old_receivers.get(receiver).copied().unwrap_or(0)), receiver)
        });
        let (_, receiver) = growth.max().unwrap_or_default();

        let routes = after.by_route(new).into_iter().filter(|((name, _), _)| *name == receiver);
        let (_, route) = routes.map(|((_, route), bytes)| (bytes, route)).max().unwrap_or_default();

        Err(Overcharge {
            new_bytes: after.total,
            old_bytes: before.total,
            max_bytes,
            route: format!("{route:.200}"),
            receiver: receiver.to_owned(),
        })
    }

    /// Decides which groups wait under the configuration in effect. Returns the former decision.
    pub(in crate::engine) fn plan_waiting_groups(&self) -> std::sync::Arc<WaitingGroups> {
        let active = self.active.load_full();
        let Charge { total, parts } = self.charge_under(&active);
        let mut parts = Vec::from_iter(parts);
        parts.sort_unstable_by_key(|(key, part)| (Reverse(part.bytes), *key));

        // Groups keep half of the share even if the alerts alone exceed it, as those of peers can.
        let memory = self.options.memory;
        let sizes = Vec::from_iter(parts.iter().map(|(_, part)| part.bytes));
        let saved_max = sizes.iter().sum::<usize>().saturating_sub(memory.alerts() / 2);
        let level = level(&sizes, total.saturating_sub(memory.alerts_at_most()).min(saved_max));

        let mut waiting = WaitingGroups::default();
        for ((index, consumer), part) in parts {
            let made = part.steps_within(level);
            if made >= STEPS {
                continue;
            }

            let name = || active.routes().get(index).map(|route| format!("{:.200}", route.key));
            waiting.made.insert((index, consumer), made);
            waiting.route = waiting.route.or_else(name);
        }

        match (self.waiting_groups.load().route.is_some(), &waiting.route) {
            (false, Some(route)) => error!(
                route,
                "the stored alerts do not fit into --memory.limit with these routes, so groups of \
                 the largest consumers wait; group this route by fewer labels, or raise the limit"
            ),
            (true, None) => info!("no alert group waits for memory any more"),
            _ => {}
        }
        self.waiting_groups.swap(waiting.into())
    }

    /// Lets waiting groups be made as far as there is room now.
    pub(in crate::engine) fn release_waiting_groups(&self) {
        if self.waiting_groups.load().made.is_empty() {
            return;
        }

        let before = self.plan_waiting_groups();
        let after = self.waiting_groups.load_full();
        if before == after {
            return;
        }

        let active = self.active.load_full();
        let now = self.clock.now();
        let keys = &self.tables.group_keys;
        let mut released = Vec::new();
        self.tables.alerts.scan(|alert| {
            let is_released = |index| {
                let Some(route) = active.routes().get(index) else { return false };
                before.has((index, route), &alert, keys) && !after.has((index, route), &alert, keys)
            };

            let routes = || active.routes().matching(&alert).into_iter();
            if !alert.times().is_past_end(now) && routes().any(is_released) {
                released.push(alert.fingerprint());
            }
        });
        released.into_iter().for_each(|alert| self.tables.alerts.rejoin(alert));
    }

    /// Counts as the groups do when the alerts join them.
    fn charge_under(&self, active: &ActiveConfig) -> Charge {
        let now = self.clock.now();
        let message_max_bytes = self.options.memory.one_message();
        let mut sizes = HashMap::<_, u32>::new();
        let mut charge = Charge::default();

        self.tables.alerts.scan(|alert| {
            let size = alert.size();
            charge.total += size.stored_bytes();
            if alert.has_left_its_groups(now) {
                return;
            }

            let consumer = AlertConsumer::of(&alert).id();
            for index in active.routes().matching(&alert) {
                let Some(route) = active.routes().get(index) else { continue };
                let group = route.group_fingerprint(&alert);
                let members = sizes.entry((index, group)).or_default();
                *members += 1;

                let integrations = active.integration_count(index);
                let membership = Membership { members: *members as usize, integrations };
                let bytes = size.member_bytes(membership, message_max_bytes);
                charge.total += bytes;

                let part = charge.parts.entry((index, consumer)).or_default();
                part.bytes += bytes;
                part.occupied_steps |= 1 << (group.0 % STEPS);
            }
        });
        charge
    }
}

#[cfg(test)]
mod tests {
    use super::{Part, STEPS, level};

    #[test]
    fn a_consumer_keeps_three_groups_however_little_room_there_is() {
        let steps = |occupied_steps| Part { bytes: 1 << 20, occupied_steps }.steps_within(0);

        assert_eq!(steps(1 << 40 | 1 << 7), STEPS);
        assert_eq!(steps(0b1101_0010), 7);
    }

    #[test]
    fn the_largest_parts_are_cut_to_one_level() {
        for (excess, expected) in [(0, 100), (30, 70), (60, 45), (140, 10), (500, 0)] {
            assert_eq!(level(&[100, 50, 20], excess), expected, "{excess}");
        }
    }
}
