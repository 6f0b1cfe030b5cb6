//! The alerts of one group.

use std::collections::BTreeSet;

use crate::label::Fingerprint;

/// A sorted set. Many groups have one alert, for which a tree alone would take a hundred bytes.
#[derive(Debug)]
pub(super) struct Members {
    /// The smallest; `None` only if there are none.
    first: Option<Fingerprint>,
    rest: BTreeSet<Fingerprint>,
}

impl Members {
    pub(super) fn of(alert: Fingerprint) -> Self {
        Self { first: Some(alert), rest: BTreeSet::new() }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Fingerprint> {
        self.first.iter().chain(&self.rest).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    pub(super) fn contains(&self, alert: Fingerprint) -> bool {
        self.first == Some(alert) || self.rest.contains(&alert)
    }

    /// Answers whether it is new.
    pub(super) fn insert(&mut self, alert: Fingerprint) -> bool {
        let Some(first) = self.first.replace(alert) else { return true };
        self.first = Some(first.min(alert));
        first != alert && self.rest.insert(first.max(alert))
    }

    pub(super) fn remove(&mut self, alert: Fingerprint) {
        if self.first == Some(alert) {
            self.first = self.rest.pop_first();
        } else {
            self.rest.remove(&alert);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn members_are_a_sorted_set(steps in prop::collection::vec((any::<bool>(), 0..5_u64), 0..30)) {
            let (mut members, mut set) = (Members::of(Fingerprint(2)), BTreeSet::from([Fingerprint(2)]));
            for (inserts, alert) in steps {
                let alert = Fingerprint(alert);
                prop_assert_eq!(members.contains(alert), set.contains(&alert));
                if inserts {
                    prop_assert_eq!(members.insert(alert), set.insert(alert));
                } else {
                    members.remove(alert);
                    set.remove(&alert);
                }
                prop_assert!(members.iter().eq(set.iter().copied()));
                prop_assert_eq!(members.is_empty(), set.is_empty());
            }
        }
    }
}
