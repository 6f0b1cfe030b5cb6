//! Merges the outages that the same alerts have in several groups. Knows no engine.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use tocsin_core::label::Fingerprint;
use tocsin_core::outages::Outage;

/// An outage with its counterparts for other receivers.
pub(crate) struct Story<'a> {
    /// The outage with the most alerts.
    pub(super) main: &'a Outage,
    /// At most one outage of each other group, so that separate episodes stay separate.
    pub(super) others: BTreeMap<u64, &'a Outage>,
}

impl<'a> Story<'a> {
    pub(crate) fn outages(&self) -> impl Iterator<Item = &'a Outage> + Clone {
        std::iter::once(self.main).chain(self.others.values().copied())
    }

    /// `outage` shares an alert with the story. Equal names keep a broad group from hiding the
    /// outages of narrow groups.
    fn accepts(&self, outage: &Outage, is_escalation: bool) -> bool {
        let main = self.main;
        let is_part = || {
            main.lead.2 == outage.lead.2
                && outage.alerts.iter().all(|alert| main.alerts.binary_search(alert).is_ok())
        };

        main.group != outage.group
            && main.overlaps(outage)
            && (is_escalation || (!self.others.contains_key(&outage.group) && is_part()))
    }
}

/// The latest start first. An escalation joins every story that has one of its alerts.
pub(crate) fn stories<'a>(
    outages: &'a [Outage],
    escalation_groups: &HashSet<u64>,
) -> Vec<Story<'a>> {
    let is_escalation = |outage: &Outage| escalation_groups.contains(&outage.group);
    let mut outages = Vec::from_iter(outages);
    outages.sort_by_cached_key(|one| {
        (is_escalation(one), Reverse(one.alerts.len()), one.is_incomplete, one.starts_at)
    });

    let mut stories: Vec<Story<'a>> = Vec::new();
    let mut by_alert = HashMap::<Fingerprint, Vec<usize>>::new();
    for outage in outages {
        let places = outage.alerts.iter().filter_map(|alert| by_alert.get(alert)).flatten();
        let mut places = BTreeSet::from_iter(places.copied());
        places.retain(|place| stories[*place].accepts(outage, is_escalation(outage)));

        if places.is_empty() {
            for alert in &outage.alerts {
                by_alert.entry(*alert).or_default().push(stories.len());
            }
            stories.push(Story { main: outage, others: BTreeMap::new() });
        }
        for place in places {
            stories[place].others.entry(outage.group).or_insert(outage);
        }
    }

    stories.sort_by_key(|story| Reverse(story.main.starts_at));
    stories
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;
    use tocsin_core::outages::{Member, Outages, Period};
    use tocsin_core::report::Days;
    use tocsin_core::timeline::{EndCause, Event, EventKind, Timeline};

    use super::*;

    const ESCALATION: u64 = 9;

    /// Episodes are group, alert, name, start and end. `expected` has the groups of each story.
    #[track_caller]
    fn check(episodes: &[(u64, u64, &str, i64, i64)], expected: &[&[u64]]) {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut outages = Outages::default();
        for &(group, alert, name, start, end) in episodes {
            let events = vec![
                Event { at: at(start), kind: EventKind::Fired },
                Event { at: at(end), kind: EventKind::Ended(EndCause::Resolved) },
            ];
            let timeline = &Timeline::new(events, 0, Days::default());
            outages.add(&Member { group, alert: Fingerprint(alert), name, rank: 0, timeline });
        }

        let outages = outages.within(Period { from: at(0), to: at(99) });
        let stories = stories(&outages, &[ESCALATION].into());
        let groups = stories.iter().map(|one| Vec::from_iter(one.outages().map(|one| one.group)));
        assert_eq!(Vec::from_iter(groups), expected);
    }

    #[test]
    fn the_same_alerts_or_a_part_of_them_are_one_story() {
        check(&[(1, 1, "Lag", 0, 5), (2, 1, "Lag", 0, 5)], &[&[1, 2]]);
        check(&[(1, 1, "Lag", 0, 5), (2, 1, "Lag", 0, 5), (2, 2, "Lag", 1, 5)], &[&[2, 1]]);
    }

    #[test]
    fn other_alerts_and_other_episodes_stay_apart() {
        check(&[(1, 1, "Lag", 0, 5), (2, 2, "Lag", 1, 5)], &[&[2], &[1]]);
        check(&[(1, 1, "Lag", 0, 5), (2, 1, "Lag", 7, 9)], &[&[2], &[1]]);
        check(&[(1, 1, "Lag", 0, 9), (2, 1, "Lag", 0, 5), (2, 1, "Lag", 7, 9)], &[&[2], &[1, 2]]);
    }

    #[test]
    fn a_broad_group_hides_no_alert_name() {
        check(&[(1, 1, "Lag", 0, 5), (1, 2, "Disk", 1, 5), (2, 2, "Disk", 1, 5)], &[&[2], &[1]]);
    }

    #[test]
    fn an_escalation_joins_each_origin() {
        let escalated = [(ESCALATION, 1, "Lag", 0, 5), (ESCALATION, 2, "Disk", 1, 5)];
        let origins = [(1, 1, "Lag", 0, 5), (2, 2, "Disk", 1, 5)];

        check(&escalated, &[&[ESCALATION]]);
        check(&[escalated, origins].concat(), &[&[2, ESCALATION], &[1, ESCALATION]]);
    }
}
