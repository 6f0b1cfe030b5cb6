//! Finds the outages of a period.

use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

use jiff::Timestamp;
use tocsin_core::heartbeat::is_heartbeat;
use tocsin_core::label::{Fingerprint, Labels};
use tocsin_core::matcher::Matchers;
use tocsin_core::message_id::group_sum;
use tocsin_core::outages::{Member, Outage, Outages, Period};
use tocsin_core::time;
use tocsin_core::timeline::{self, Event, EventKind, Observation, Timeline};

use crate::engine::state::Shared;
use crate::engine::tables::pairs::Iter as PairIter;
use crate::engine::tables::timeline::TimelineSketch;
use crate::message::CRITICAL_RANK_MAX;

/// The outages of a period.
#[derive(Default)]
pub struct FoundOutages {
    /// The latest start first.
    pub outages: Vec<Outage>,
    /// Sentences that say what the list may lack.
    pub gaps: Vec<String>,
    /// The groups of escalation receivers.
    pub escalation_groups: HashSet<u64>,
    /// The receiver of each group.
    pub receivers: HashMap<u64, Box<str>>,
    /// For each alert, a number that the alerts of one cluster and environment share.
    pub environments: HashMap<Fingerprint, u64>,
    /// The alerts that the web UI does not fold away.
    pub notable: HashSet<Fingerprint>,
    /// The times in which notable alerts have dropped episodes, by alert name.
    pub dropped: HashMap<Box<str>, Vec<Period>>,
    /// The part of the period that is older than the history.
    pub expired: Option<Period>,
}

impl Shared {
    /// See [`crate::engine::Handle::outages`].
    pub(in crate::engine) fn outages(
        &self,
        period: Period,
        group: Option<u64>,
        heartbeat_matchers: &[Matchers],
        wanted: impl Fn(PairIter<'_>, &str, &Timeline) -> bool,
    ) -> FoundOutages {
        let active = self.active.load_full();
        let routes = Vec::from_iter(active.routes().iter().map(|(_, route)| route));
        let escalating = active.routes().escalation_receivers();

        // A receiver that a reload has removed may have had integrations.
        let discards = |receiver: &str| {
            active.integrations(receiver).is_empty()
                && routes.iter().any(|route| *route.receiver == *receiver)
        };

        // Only the filter sees the labels.
        let heartbeats = RefCell::new(HashSet::new());
        let wanted = |labels: PairIter<'_>, receiver: &str, timeline: &Timeline| {
            if is_heartbeat(heartbeat_matchers, &labels) {
                heartbeats.borrow_mut().insert(Labels::new(labels.clone()).fingerprint());
            }
            wanted(labels, receiver, timeline)
        };

        // The outages of a single group are never folded.
        let repeating = if group.is_none() { self.notified_groups(period) } else { HashSet::new() };

        let mut roles = BTreeMap::new();
        let mut has_dropped = false;
        let mut outages = Outages::default();
        let mut found = FoundOutages { expired: self.expired(period), ..FoundOutages::default() };
        self.tables.timelines.each_sketch(group, wanted, |mut sketch| {
            let (is_escalation, is_discarded) =
                *roles.entry(sketch.receiver.clone()).or_insert_with_key(|receiver| {
                    (escalating.contains(&**receiver), discards(receiver))
                });
            if is_escalation {
                // An escalation that never came is no outage of its own.
                if sketch.timeline.notifications().next().is_none() {
                    return;
                }
                found.escalation_groups.insert(sketch.group);
            }

            self.add_end(&mut sketch);
            found.environments.insert(sketch.alert, sketch.environment);
            let TimelineSketch { group, alert, name, rank, timeline, receiver, .. } = sketch;
            outages.add(&Member { group, alert, name: &name, rank, timeline: &timeline });
            found.receivers.insert(group, receiver);
            has_dropped |= dropped_within(&timeline, period).is_some();

            let is_repeated = repeating.contains(&group) && is_in_repeats(&timeline, period);
            if !heartbeats.borrow().contains(&alert)
                && (is_repeated || is_notable(&timeline, rank, is_discarded, period))
            {
                found.notable.insert(alert);
                if let Some(gap) = dropped_within(&timeline, period) {
                    found.dropped.entry(name).or_default().push(gap);
                }
            }
        });

        found.outages = outages.within(period);
        found.gaps = self.gaps(&found, has_dropped);
        found
    }

    /// The groups with a notification in the period, including repeats, which timelines omit.
    fn notified_groups(&self, period: Period) -> HashSet<u64> {
        let active = self.active.load_full();
        let routes = active.routes();

        let notified = self.tables.log.all().filter(|(key, logged)| {
            has_repeat(logged.entry.timestamp, period, || {
                let index = *routes.of_group(key.group_key(), key.receiver()).first()?;
                Some(routes.get(index)?.repeat_interval)
            })
        });
        notified.map(|(key, _)| group_sum(key.group_key(), key.receiver())).collect()
    }

    /// Adds an end that no flush has written yet, or that none will write after a reload.
    fn add_end(&self, TimelineSketch { alert, timeline, .. }: &mut TimelineSketch) {
        if timeline.has_ended() {
            return;
        }

        let now = self.clock.now();
        match self.tables.alerts.with(*alert, |alert| alert.times()) {
            Some(times) if times.is_past_end(now) => self.note_end(timeline, &times, now),
            Some(_) => {}
            None => {
                let ended_at = timeline.events().last().map(|event| event.at);
                timeline.note(
                    Observation {
                        at: now,
                        ended_at,
                        mute: timeline.muted_by().cloned(),
                        ..Observation::default()
                    },
                    [],
                );
            }
        }
    }

    fn expired(&self, period: Period) -> Option<Period> {
        let kept_for = self.history_period();
        let oldest = time::sub(self.clock.now(), kept_for);

        (time::since(oldest, period.from) > kept_for / 100)
            .then(|| Period { from: period.from, to: oldest.min(period.to) })
    }

    fn gaps(&self, found: &FoundOutages, has_dropped: bool) -> Vec<String> {
        let kept_for = self.history_period();
        let mut gaps = Vec::new();

        if self.history_limit().is_some() {
            gaps.push("The history is full, so new alerts are missing.".to_owned());
        }
        if found.expired.is_some() {
            gaps.push(format!(
                "Alerts that resolved over {} ago may be missing.",
                time::span(kept_for)
            ));
        }
        if has_dropped || found.outages.iter().any(|outage| outage.is_incomplete) {
            gaps.push(format!(
                "Earlier outages of alerts that change often are missing, because each alert keeps its last {}.",
                timeline::EPISODES_KEPT
            ));
        }
        gaps
    }
}

/// Whether an alert is critical, was notified within the period, or has changed within the period
/// for a receiver with integrations.
fn is_notable(timeline: &Timeline, rank: u8, is_discarded: bool, period: Period) -> bool {
    let is_within = |event: &&Event| (period.from..=period.to).contains(&event.at);
    let is_news = |event: &Event| match event.kind {
        EventKind::Notified(_) => true,
        EventKind::Fired | EventKind::Ended(_) => !is_discarded,
        EventKind::Muted(_) | EventKind::Unmuted { .. } => false,
    };

    rank <= CRITICAL_RANK_MAX
        || timeline.events().iter().filter(is_within).any(is_news)
        || (!is_discarded && dropped_within(timeline, period).is_some())
}

/// Only the `last` notification is stored, so earlier repeats are estimated from their interval.
fn has_repeat(
    last: Timestamp,
    period: Period,
    interval: impl FnOnce() -> Option<Duration>,
) -> bool {
    if last <= period.to {
        return last >= period.from;
    }

    let elapsed_ms = time::since(last, period.from).as_millis();
    let first_ms = interval().and_then(|interval| elapsed_ms.checked_rem(interval.as_millis()));
    first_ms.is_none_or(|first_ms| first_ms <= time::since(period.to, period.from).as_millis())
}

/// Whether an alert was notified before the period, and was not muted throughout the period.
fn is_in_repeats(timeline: &Timeline, period: Period) -> bool {
    let mut is_notified = false;
    let mut is_muted = false;

    for event in timeline.events().iter().filter(|event| event.at <= period.to) {
        match &event.kind {
            EventKind::Notified(message) => is_notified = !message.resolved,
            EventKind::Ended(_) => is_notified = false,
            EventKind::Muted(_) => is_muted |= event.at <= period.from,
            EventKind::Unmuted { .. } => is_muted = false,
            EventKind::Fired => {}
        }
    }
    is_notified && !is_muted
}

/// The part of the period between a timeline's first event and its first complete episode.
fn dropped_within(timeline: &Timeline, period: Period) -> Option<Period> {
    let (first, kept) = timeline.events().split_first().filter(|_| timeline.has_gap())?;
    let known = kept.iter().find(|event| event.kind == EventKind::Fired).or(kept.first())?;

    let gap = Period { from: first.at.max(period.from), to: known.at.min(period.to) };
    (gap.from < gap.to).then_some(gap)
}

#[cfg(test)]
mod tests {
    use tocsin_core::timeline::{EndCause, Notification};

    use super::*;

    fn at(hour: i64) -> Timestamp {
        Timestamp::from_second(hour * 3600).unwrap()
    }

    fn period(from: i64, to: i64) -> Period {
        Period { from: at(from), to: at(to) }
    }

    #[test]
    fn only_alerts_without_news_fold() {
        let fired = |hour| Event { at: at(hour), kind: EventKind::Fired };
        let ended = |hour| Event { at: at(hour), kind: EventKind::Ended(EndCause::Resolved) };
        let notified = |hour| Event {
            at: at(hour),
            kind: EventKind::Notified(Notification::delivered("slack")),
        };

        for (name, events, rank, is_discarded, expected) in [
            ("chronic", vec![fired(1), notified(1)], 2, false, false),
            ("ended afterwards", vec![fired(1), ended(30)], 2, false, false),
            ("chronic and critical", vec![fired(1)], 0, false, true),
            ("chronic and notified", vec![fired(1), notified(12)], 2, false, true),
            ("started", vec![fired(12)], 2, false, true),
            ("ended", vec![fired(1), ended(12)], 2, false, true),
            ("discarded", vec![fired(12)], 2, true, false),
            ("discarded and critical", vec![fired(12)], 0, true, true),
            ("discarded since a reload", vec![fired(12), notified(12)], 2, true, true),
        ] {
            let timeline = Timeline::new(events, 0, tocsin_core::report::Days::default());
            assert_eq!(
                is_notable(&timeline, rank, is_discarded, period(10, 20)),
                expected,
                "{name}"
            );
        }
    }

    #[test]
    fn repeats_are_counted_back_from_the_last_notification() {
        let daily = || Some(Duration::from_hours(24));

        for (last, expected) in [(9, false), (15, true), (25, false), (39, true)] {
            assert_eq!(has_repeat(at(last), period(10, 20), daily), expected, "{last}");
        }
    }

    #[test]
    fn a_muted_alert_is_in_no_repeat() {
        let events = [
            (1, EventKind::Fired),
            (1, EventKind::Notified(Notification::delivered("slack"))),
            (10, EventKind::Muted(timeline::MutedBy::During("night".into()))),
            (20, EventKind::Unmuted { by: "".into() }),
        ];
        let events = events.map(|(hour, kind)| Event { at: at(hour), kind });
        let timeline = Timeline::new(events.into(), 0, tocsin_core::report::Days::default());

        for (from, to, expected) in [(5, 15, true), (12, 18, false), (15, 25, true)] {
            assert_eq!(is_in_repeats(&timeline, period(from, to)), expected, "{from}");
        }
    }

    #[test]
    fn dropped_episodes_are_unknown_even_in_a_period_without_events() {
        let mut timeline = Timeline::default();
        for hour in (0..40).step_by(2) {
            let firing = Observation { at: at(hour), fired_at: at(hour), ..Observation::default() };
            timeline.note(firing.clone(), []);
            timeline
                .note(Observation { at: at(hour + 1), ended_at: Some(at(hour + 1)), ..firing }, []);
        }

        assert_eq!(dropped_within(&timeline, period(0, 40)), Some(period(0, 26)));
        assert_eq!(dropped_within(&timeline, period(5, 9)), Some(period(5, 9)));
        assert_eq!(dropped_within(&timeline, period(30, 40)), None);
        assert!(is_notable(&timeline, 2, false, period(5, 9)));
    }
}
