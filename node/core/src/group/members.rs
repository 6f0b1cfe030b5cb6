//! The alerts of one group, each with what the group knows of it.

use std::collections::{BTreeMap, btree_map};

use crate::label::Fingerprint;
use crate::mute::Suppression;

/// What the last flush found of an alert. Of an alert in several groups, the greatest counts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Found {
    /// No flush has seen it.
    #[default]
    Unprocessed,
    /// Neither silenced nor inhibited.
    Active,
    /// Silenced or inhibited.
    Suppressed,
}

/// What a group knows of one of its alerts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Mark {
    /// By the last flush.
    pub found: Found,
    /// It was inhibited then, or when it came since.
    pub was_inhibited: bool,
    /// A reload has moved it to other groups: it stays until its end has been notified here.
    pub(super) is_moved: bool,
}

impl Mark {
    /// A flush has seen the alert, and perhaps left it out.
    pub fn see(&mut self, suppression: Option<Suppression>) {
        self.was_inhibited = suppression == Some(Suppression::Inhibition);
        // The API shows alerts outside the time intervals of their route as active.
        self.found = match suppression {
            Some(Suppression::Inhibition | Suppression::Silence) => Found::Suppressed,
            _ => Found::Active,
        };
    }
}

/// A sorted map. Many groups have one alert, for which a tree would take a hundred bytes.
#[derive(Debug)]
pub(super) enum Members {
    One(Fingerprint, Mark),
    #[expect(clippy::box_collection, reason = "keeps every group small")]
    Many(Box<BTreeMap<Fingerprint, Mark>>),
}

impl Members {
    pub(super) fn of(alert: Fingerprint) -> Self {
        Self::One(alert, Mark::default())
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (Fingerprint, Mark)> {
        let (one, many) = match self {
            Self::One(alert, mark) => (Some((alert, mark)), btree_map::Iter::default()),
            Self::Many(all) => (None, all.iter()),
        };
        one.into_iter().chain(many).map(|(alert, mark)| (*alert, *mark))
    }

    pub(super) fn len(&self) -> usize {
        match self {
            Self::One(..) => 1,
            Self::Many(all) => all.len(),
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        matches!(self, Self::Many(all) if all.is_empty())
    }

    pub(super) fn get(&self, alert: Fingerprint) -> Option<Mark> {
        match self {
            Self::One(only, mark) => (*only == alert).then_some(*mark),
            Self::Many(all) => all.get(&alert).copied(),
        }
    }

    pub(super) fn get_mut(&mut self, alert: Fingerprint) -> Option<&mut Mark> {
        match self {
            Self::One(only, mark) => (*only == alert).then_some(mark),
            Self::Many(all) => all.get_mut(&alert),
        }
    }

    /// Answers whether it is new.
    pub(super) fn insert(&mut self, alert: Fingerprint) -> bool {
        match self {
            Self::One(only, _) if *only == alert => false,
            Self::One(only, mark) => {
                *self = Self::Many(Box::new([(*only, *mark), (alert, Mark::default())].into()));
                true
            }
            Self::Many(all) => {
                let before = all.len();
                all.entry(alert).or_default();
                before < all.len()
            }
        }
    }

    pub(super) fn remove(&mut self, alert: Fingerprint) {
        match self {
            Self::One(only, _) if *only == alert => *self = Self::Many(Box::default()),
            Self::One(..) => {}
            Self::Many(all) => drop(all.remove(&alert)),
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn the_last_flush_counts_and_time_intervals_do_not_suppress() {
        let mut mark = Mark::default();
        for (suppression, expected) in [
            (Some(Suppression::Inhibition), (Found::Suppressed, true)),
            (Some(Suppression::MuteInterval), (Found::Active, false)),
            (Some(Suppression::Silence), (Found::Suppressed, false)),
            (Some(Suppression::ActiveInterval), (Found::Active, false)),
            (None, (Found::Active, false)),
        ] {
            mark.see(suppression);
            assert_eq!((mark.found, mark.was_inhibited), expected);
        }
    }

    proptest! {
        #[test]
        fn members_are_a_sorted_map(steps in prop::collection::vec((0..3_u8, 0..5_u64), 0..30)) {
            let mut members = Members::of(Fingerprint(2));
            let mut map = BTreeMap::from([(Fingerprint(2), Mark::default())]);
            for (step, alert) in steps {
                let alert = Fingerprint(alert);
                prop_assert_eq!(members.get(alert), map.get(&alert).copied());
                match step {
                    0 => {
                        prop_assert_eq!(members.insert(alert), !map.contains_key(&alert));
                        map.entry(alert).or_default();
                    }
                    1 => for mark in [members.get_mut(alert), map.get_mut(&alert)].into_iter().flatten() {
                        mark.found = Found::Active;
                    },
                    _ => {
                        members.remove(alert);
                        map.remove(&alert);
                    }
                }
                prop_assert!(members.iter().eq(map.clone()));
                prop_assert_eq!(members.is_empty(), map.is_empty());
            }
        }
    }
}
