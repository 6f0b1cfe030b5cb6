//! A limit that many consumers share. Its last part is reserved for consumers that hold little.

use std::collections::BTreeMap;

use hashbrown::HashMap;

/// Whoever holds a part of a [`Quota`].
pub trait Consumer {
    /// A hash of the consumer's identity.
    fn id(&self) -> u64;
    /// A name for people, of bounded length.
    fn name(&self) -> String;
}

/// What each consumer holds of one limit. The default has no limit and counts nothing.
#[derive(Debug, Default)]
pub struct Quota {
    /// The part that every consumer may use.
    common: usize,
    /// The part for small consumers, which hold less than a tenth of this amount.
    reserve: usize,
    used: usize,
    /// What large consumers have added beyond the common part. It does not use up the reserve.
    overdraft: usize,
    /// See [`Quota::withhold`].
    withheld: usize,
    held: HashMap<u64, usize>,
    large_names: BTreeMap<u64, String>,
}

/// The state of a [`Quota`], for people and metrics.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QuotaUsage {
    /// The limit including the reserve; 0 is no limit.
    pub max: usize,
    /// What is held or withheld.
    pub used: usize,
    /// See [`Quota::withhold`].
    pub withheld: usize,
    /// Whether only the reserve is left.
    pub is_full: bool,
    /// The consumers that may not use the reserve and what they hold, the largest first.
    pub large: Vec<(String, usize)>,
}

impl Quota {
    /// A limit whose last tenth is reserved for consumers that hold under 1 %; 0 is no limit.
    #[must_use]
    pub fn new(max: usize) -> Self {
        Self::with_reserve(max - max / 10, max / 10)
    }

    /// A limit with a reserve on top.
    #[must_use]
    pub fn with_reserve(common: usize, reserve: usize) -> Self {
        Self { common, reserve, ..Self::default() }
    }

    /// Whether any consumer may add `amount`.
    #[must_use]
    pub fn has_room(&self, amount: usize) -> bool {
        self.common == 0 || self.used + self.withheld + amount <= self.common
    }

    /// Whether this consumer may add `amount`.
    pub fn admits(&self, consumer: &impl Consumer, amount: usize) -> bool {
        let fits_reserve = self.used - self.overdraft + amount <= self.common + self.reserve;
        self.has_room(amount) || (fits_reserve && self.is_small(consumer))
    }

    /// Whether this consumer holds little enough to use the reserve.
    pub fn is_small(&self, consumer: &impl Consumer) -> bool {
        !self.large_names.contains_key(&consumer.id())
    }

    /// Counts an amount, also one that [`Quota::admits`] would refuse.
    pub fn add(&mut self, consumer: &impl Consumer, amount: usize) {
        if self.common == 0 {
            return;
        }

        let id = consumer.id();
        let held = self.held.entry(id).or_default();
        *held += amount;
        self.used += amount;

        if self.large_names.contains_key(&id) {
            self.overdraft += amount.min(self.used.saturating_sub(self.common));
        } else if is_large(*held, self.reserve) {
            self.large_names.insert(id, consumer.name());
        }
    }

    /// Returns an amount that the consumer has added.
    pub fn remove(&mut self, consumer: &impl Consumer, amount: usize) {
        let id = consumer.id();
        let Some(held) = self.held.get_mut(&id) else { return };
        debug_assert!(amount <= *held);
        let amount = amount.min(*held);

        *held -= amount;
        self.used -= amount;
        if self.large_names.contains_key(&id) {
            self.overdraft = self.overdraft.saturating_sub(amount);
        }
        self.overdraft = self.overdraft.min(self.used.saturating_sub(self.common));

        if !is_large(*held, self.reserve) {
            self.large_names.remove(&id);
        }
        if *held == 0 {
            self.held.remove(&id);
        }
    }

    /// After amounts were counted in any order: an excess over the limit is the largest consumer's.
    pub fn restore_reserve(&mut self) {
        if self.used > self.common + self.reserve {
            let largest = self.usage().large.first().map_or(0, |(_, held)| *held);
            self.overdraft = self.overdraft.max(largest.min(self.used - self.common));
        }
    }

    /// Sets an amount that belongs to no consumer. Only large consumers have less room for it.
    pub fn withhold(&mut self, amount: usize) {
        self.withheld = amount;
    }

    /// The current state.
    #[must_use]
    pub fn usage(&self) -> QuotaUsage {
        let named = self
            .large_names
            .iter()
            .filter_map(|(id, name)| Some((name.clone(), *self.held.get(id)?)));
        let mut large = Vec::from_iter(named);
        large.sort_by_key(|(_, held)| std::cmp::Reverse(*held));

        QuotaUsage {
            max: self.common + self.reserve,
            used: self.used + self.withheld,
            withheld: self.withheld,
            is_full: !self.has_room(1),
            large,
        }
    }
}

fn is_large(held: usize, reserve: usize) -> bool {
    held >= reserve.div_ceil(10).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Consumer for u64 {
        fn id(&self) -> u64 {
            *self
        }

        fn name(&self) -> String {
            self.to_string()
        }
    }

    /// Adds one unit at a time, and returns how many units were admitted.
    fn fill(quota: &mut Quota, consumer: u64) -> usize {
        let add = || quota.admits(&consumer, 1).then(|| quota.add(&consumer, 1));
        std::iter::from_fn(add).count()
    }

    #[test]
    fn the_last_tenth_is_for_consumers_under_one_percent() {
        let mut quota = Quota::new(1000);
        let admitted = Vec::from_iter((0..12).map(|consumer| fill(&mut quota, consumer)));

        assert_eq!(admitted, [900, 10, 10, 10, 10, 10, 10, 10, 10, 10, 10, 0]);
        assert_eq!(quota.usage().large[0], ("0".to_owned(), 900));
    }

    #[test]
    fn an_overdraft_leaves_the_reserve_free() {
        let mut quota = Quota::new(1000);
        (0..5000).for_each(|_| quota.add(&0, 1));

        assert_eq!((0..20).map(|consumer| fill(&mut quota, consumer)).sum::<usize>(), 100);
    }

    #[test]
    fn small_consumers_that_load_after_a_runaway_leave_the_reserve_free() {
        let mut quota = Quota::new(1000);
        (0..1200).for_each(|_| quota.add(&0, 1));
        (100..400).for_each(|consumer| quota.add(&consumer, 1));
        quota.restore_reserve();

        assert_eq!((0..20).map(|consumer| fill(&mut quota, consumer)).sum::<usize>(), 100);
    }

    #[test]
    fn a_withheld_amount_limits_only_large_consumers() {
        let mut quota = Quota::new(1000);
        quota.withhold(5000);

        assert_eq!(fill(&mut quota, 0), 10);
    }

    #[test]
    fn returned_amounts_leave_no_trace() {
        let mut quota = Quota::new(1000);
        (0..2000).for_each(|_| quota.add(&0, 1));
        quota.remove(&0, 2000);

        assert!(quota.held.is_empty() && quota.usage().large.is_empty());
        assert_eq!(fill(&mut quota, 1), 900);
    }
}
