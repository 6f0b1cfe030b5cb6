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
    /// The part for consumers that hold little. See [`Quota::admits`].
    reserve: usize,
    used: usize,
    /// What large consumers, a start or a reload have added beyond the common part. This amount
    /// does not use up the reserve.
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
    /// The consumers that are never admitted to the reserve and what they hold, the largest first.
    pub large: Vec<(String, usize)>,
}

impl Quota {
    /// A limit whose last tenth is the reserve; 0 is no limit.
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
    ///
    /// A hundred consumers that grow together are all small, and would empty the reserve between
    /// them. A consumer may therefore use the reserve only while it holds less than a tenth of what
    /// is left there. The rest stays free for the consumers that hold less, or nothing yet.
    pub fn admits(&self, consumer: &impl Consumer, amount: usize) -> bool {
        if self.has_room(amount) {
            return true;
        }

        let free = (self.common + self.reserve).saturating_sub(self.used - self.overdraft);
        let held = self.held.get(&consumer.id()).copied().unwrap_or(0);
        amount <= free && !is_large(held, free.min(self.reserve))
    }

    /// Whether this consumer holds less than a tenth of the whole reserve. Unlike the rule of
    /// [`Quota::admits`], this does not get stricter as the reserve fills.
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

    /// How much of the reserve is taken.
    #[must_use]
    pub fn reserve_taken(&self) -> usize {
        (self.used - self.overdraft).saturating_sub(self.common).min(self.reserve)
    }

    /// Counts all use beyond the common part as overdraft, except for `taken`.
    ///
    /// A start or a reload counts amounts that nobody has admitted. They must not take the reserve
    /// away from the next small consumer, however many consumers they belong to.
    pub fn restore_reserve(&mut self, taken: usize) {
        self.overdraft = self.used.saturating_sub(self.common + taken);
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

    /// What further consumers get, one after the other, until the reserve is empty.
    fn drain_reserve(quota: &mut Quota) -> Vec<usize> {
        (1000..).map(|consumer| fill(quota, consumer)).take_while(|got| *got > 0).collect()
    }

    #[test]
    fn the_last_tenth_is_for_consumers_that_hold_under_a_tenth_of_its_rest() {
        let mut quota = Quota::new(1000);
        assert_eq!(fill(&mut quota, 0), 900);
        assert_eq!(quota.usage().large[0], ("0".to_owned(), 900));

        let admitted = drain_reserve(&mut quota);
        assert_eq!(admitted[..4], [10, 9, 8, 7]);
        assert_eq!(admitted.iter().sum::<usize>(), 100);
    }

    #[test]
    fn many_consumers_that_grow_together_leave_room_for_a_new_one() {
        for consumers in [100, 1_000, 5_000] {
            let mut quota = Quota::new(100_000);
            for consumer in (0..consumers).cycle().take(200_000) {
                if quota.admits(&consumer, 1) {
                    quota.add(&consumer, 1);
                }
            }

            assert!(!quota.has_room(1));
            assert!(fill(&mut quota, consumers) >= 10, "{consumers} consumers");
        }
    }

    #[test]
    fn an_overdraft_leaves_the_reserve_free() {
        let mut quota = Quota::new(1000);
        (0..5000).for_each(|_| quota.add(&0, 1));

        assert_eq!(drain_reserve(&mut quota).iter().sum::<usize>(), 100);
    }

    #[test]
    fn amounts_that_nobody_has_admitted_leave_the_reserve_as_it_was() {
        let mut quota = Quota::new(1000);
        (0..930).for_each(|consumer| quota.add(&consumer, 1));
        let taken = quota.reserve_taken();

        (0..930).for_each(|consumer| quota.add(&consumer, 1));
        quota.restore_reserve(taken);
        assert_eq!(drain_reserve(&mut quota).iter().sum::<usize>(), 70);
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
