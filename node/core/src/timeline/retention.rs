//! Decides which events a full timeline keeps.

use std::collections::HashSet;

use super::notification::Channel;
use super::{EPISODES_KEPT, Event, EventKind, KEPT, MutedBy, Timeline};

/// Enough for the last episodes of an alert with a hundred integrations.
const EVENTS_MAX: usize = 1100;
/// Owners that an episode keeps.
const OWNERS_MAX: usize = 5;

/// What an event says about its episode. The first event that says it is a main event.
#[derive(PartialEq, Eq, Hash)]
enum Fact<'a> {
    Fired,
    Ended,
    Notified(Channel<'a>, bool),
    Owner(&'a str),
    Muted(&'static str),
}

impl Timeline {
    /// Keeps the first event, the last ones, and the main events of the last episodes.
    pub(super) fn drop_events(&mut self) {
        let events = &self.events;
        let starts =
            Vec::from_iter((0..events.len()).filter(|at| events[*at].kind == EventKind::Fired));
        let starts = &starts[starts.len().saturating_sub(EPISODES_KEPT)..];
        let first_start = starts.first().copied().unwrap_or_default();

        let mut is_kept = vec![false; events.len()];
        let ends = starts.iter().copied().skip(1).chain([events.len()]);
        for (start, end) in starts.iter().copied().zip(ends) {
            mark_main_events(&events[start..end], &mut is_kept[start..end]);
        }

        // A mute outlasts an episode, and the next look would add the current one again.
        for end in starts.iter().copied().chain([events.len()]) {
            if let Some(place) = events[..end].iter().rposition(|event| event.kind.is_of_mute()) {
                is_kept[place] = true;
            }
        }

        // The same holds for the notifications since the last change.
        let last_change = self.last(|kind| !matches!(kind, EventKind::Notified(_)));
        let recent = last_change.unwrap_or_default().min(events.len() + 1 - KEPT);
        is_kept[recent..].fill(true);

        is_kept[..events.len().saturating_sub(EVENTS_MAX - 1)].fill(false);
        is_kept[0] = true;

        let count = |flags: &[bool]| {
            u32::try_from(flags.iter().filter(|is_kept| !**is_kept).count()).unwrap_or(u32::MAX)
        };
        self.dropped = self.dropped.saturating_add(count(&is_kept));
        self.thinned = self.thinned.saturating_add(count(&is_kept[first_start..]));

        let mut is_kept = is_kept.into_iter();
        self.events.retain(|_| is_kept.next().unwrap_or(true));
    }
}

fn mark_main_events(episode: &[Event], is_main: &mut [bool]) {
    let mut known = HashSet::new();
    let mut owners = 0;

    for (event, is_main) in episode.iter().zip(is_main) {
        let fact = match &event.kind {
            EventKind::Fired => Fact::Fired,
            EventKind::Ended(_) => Fact::Ended,
            EventKind::Notified(one) => Fact::Notified(one.channel(), one.resolved),
            EventKind::Muted(MutedBy::Silence { by, is_acknowledgement: true, .. })
                if owners < OWNERS_MAX =>
            {
                Fact::Owner(by)
            }
            EventKind::Muted(mute) => Fact::Muted(mute.participle()),
            EventKind::Unmuted { .. } => continue,
        };

        let is_owner = matches!(fact, Fact::Owner(_));
        *is_main = known.insert(fact);
        owners += usize::from(is_owner && *is_main);
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::label::Fingerprint;
    use crate::outages::{Member, Outage, Outages, Period};
    use crate::timeline::{EndCause, Notification};

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    /// An episode of which each integration is notified, and which its owner takes several times.
    fn add_episode(timeline: &mut Timeline, number: i64, integrations: usize) {
        let now = at(number * 10);
        let notify = |timeline: &mut Timeline, resolved| {
            for integration in (0..integrations).map(|index| index.to_string()) {
                let message = Notification { resolved, ..Notification::delivered(&integration) };
                timeline.push(now, EventKind::Notified(message));
            }
        };
        let acknowledged = EventKind::Muted(MutedBy::Silence {
            id: "1".into(),
            by: format!("owner {number}").into(),
            until: now,
            comment: "".into(),
            is_acknowledgement: true,
        });

        timeline.push(now, EventKind::Fired);
        for _ in 0..10 {
            notify(timeline, false);
            timeline.push(now, acknowledged.clone());
            timeline.push(now, EventKind::Unmuted { by: "".into() });
        }

        timeline.push(now, EventKind::Ended(EndCause::Resolved));
        notify(timeline, true);
    }

    fn outages(timeline: &Timeline) -> Vec<Outage> {
        let mut all = Outages::default();
        all.add(&Member { group: 1, alert: Fingerprint(1), name: "A", rank: 0, timeline });
        all.within(Period { from: at(0), to: at(1000) })
    }

    #[test]
    fn the_last_five_episodes_stay_whole_with_any_number_of_integrations() {
        for integrations in [1, 3, 20] {
            let mut timeline = Timeline::default();

            for number in 0..12 {
                add_episode(&mut timeline, number, integrations);
                assert_eq!(timeline.has_gap(), number >= 5);
                assert!(timeline.events().len() <= KEPT + EPISODES_KEPT * (2 * integrations + 5));

                let found = outages(&timeline);
                assert!(found.len() >= usize::try_from(number + 1).unwrap().min(EPISODES_KEPT));

                for (outage, number) in found.iter().take(EPISODES_KEPT).zip((0..=number).rev()) {
                    assert_eq!((outage.starts_at, outage.is_incomplete), (at(number * 10), false));
                    assert_eq!(outage.notified().count(), integrations);
                    assert_eq!(
                        outage.owners,
                        [(format!("owner {number}").into(), outage.starts_at)]
                    );
                }
            }
        }
    }
}
