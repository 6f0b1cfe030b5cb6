//! Silences for alerts that were chosen one by one.
//!
//! One silence that lists the values of each label matches every combination of those values. To
//! mute only the chosen alerts, they are split into parts in which every combination was chosen.

use std::collections::{BTreeMap, BTreeSet};

use tocsin_core::label::Labels;
use tocsin_core::matcher::{MatchOp, Matcher, Matchers};
use tocsin_go::regex::quote_meta;

/// The names of all labels of these alerts.
pub(super) fn names(alerts: &[Labels]) -> BTreeSet<&str> {
    alerts.iter().flatten().map(|(name, _)| name).collect()
}

/// A matcher for exactly these values; `None` if the expression is too large.
pub(super) fn any_of(name: &str, values: &BTreeSet<&str>) -> Option<Matcher> {
    if values.len() == 1 {
        return Some(Matcher::equal(name, *values.first()?));
    }

    let quoted = Vec::from_iter(values.iter().map(|value| quote_meta(value)));
    Matcher::new(name, MatchOp::Regex, quoted.join("|")).ok()
}

/// The matchers of each part. Every part has all `names`, with the empty value for a missing label.
pub(super) fn parts(alerts: &[Labels], names: &BTreeSet<&str>) -> Option<Vec<Vec<Matcher>>> {
    let mut parts =
        Vec::from_iter(alerts.iter().map(|alert| {
            Vec::from_iter(names.iter().map(|name| BTreeSet::from([alert.get(name)])))
        }));

    // Parts that differ in only one label can be joined without adding a combination.
    for index in 0..names.len() {
        let mut joined = BTreeMap::<_, BTreeSet<_>>::new();
        for mut part in parts.drain(..) {
            let values = std::mem::take(&mut part[index]);
            joined.entry(part).or_default().extend(values);
        }

        for (mut part, values) in joined {
            part[index] = values;
            parts.push(part);
        }
    }

    let matchers = |part: &Vec<BTreeSet<&str>>| {
        names.iter().zip(part).map(|(name, values)| any_of(name, values)).collect()
    };
    parts.iter().map(matchers).collect()
}

/// The labels by which silences reach beyond the chosen alerts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Surplus<'a> {
    /// Labels that may have values which no chosen alert has.
    pub(crate) open: BTreeSet<&'a str>,
    /// Labels whose values also match in combinations that were not chosen.
    pub(crate) combined: BTreeSet<&'a str>,
}

impl<'a> Surplus<'a> {
    /// Judges by the matchers, which the visitor may have edited.
    pub(crate) fn of(silences: &[Matchers], chosen: &'a [Labels]) -> Self {
        let names = names(chosen);
        let mut surplus = Self::default();

        for matchers in silences {
            let covered = Vec::from_iter(chosen.iter().filter(|alert| matchers.matches(*alert)));
            let mut combinations = 1_usize;
            let mut varying = Vec::new();

            for &name in &names {
                let values = BTreeSet::from_iter(covered.iter().map(|alert| alert.get(name)));
                if !matchers.iter().any(|one| one.name() == name && is_within(one, &values)) {
                    surplus.open.insert(name);
                } else if values.len() > 1 {
                    combinations = combinations.saturating_mul(values.len());
                    varying.push(name);
                }
            }

            if combinations > covered.len() {
                surplus.combined.extend(varying);
            }
        }
        surplus
    }
}

fn is_within(matcher: &Matcher, allowed: &BTreeSet<&str>) -> bool {
    matcher.values().is_some_and(|mut values| values.all(|value| allowed.contains(value)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const NAMES: [&str; 3] = ["cluster", "instance", "mountpoint"];
    const VALUES: [&str; 4] = ["", "a.b", "a-b", "a|b"];
    const COMBINATIONS: usize = 4 * 4 * 4;

    /// The digits of the number, in base four, select the values.
    fn alert(number: usize) -> Labels {
        let values = [1, 4, 16].map(|unit| VALUES[number / unit % 4]);

        Labels::new(NAMES.into_iter().zip(values)).without_empty()
    }

    fn silences(chosen: &[Labels]) -> Vec<Matchers> {
        parts(chosen, &NAMES.into()).unwrap().into_iter().map(Matchers).collect()
    }

    #[test]
    fn alerts_with_every_combination_share_one_silence() {
        assert_eq!(silences(&Vec::from_iter((0..COMBINATIONS).map(alert))).len(), 1);
    }

    proptest! {
        #[test]
        fn no_other_combination_of_the_chosen_labels_is_muted(
            numbers in prop::collection::btree_set(0..COMBINATIONS, 1..32),
        ) {
            let chosen = Vec::from_iter(numbers.iter().copied().map(alert));
            let silences = silences(&chosen);
            let is_muted = |number: &usize| silences.iter().any(|one| one.matches(&alert(*number)));

            prop_assert_eq!(BTreeSet::from_iter((0..COMBINATIONS).filter(is_muted)), numbers);
            prop_assert_eq!(Surplus::of(&silences, &chosen), Surplus::default());
            prop_assert!(silences.len() <= chosen.len());
        }
    }
}
