//! The figures of a report that are no sums. They come from the events that lives keep.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::GroupTimeline;
use crate::message_id::group_sum;
use crate::time;
use crate::timeline::{Event, EventKind, Notification, Timeline};

/// The hash of a message's group and integration, and its time in milliseconds.
type MessageKey = (u64, i64);

/// Counts distinct messages.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct MessageCount {
    /// For each kept message: the alerts that it lists, and the notifications that these stand
    /// for, in millionths. Notifications that a timeline has dropped are spread over its kept ones.
    kept: BTreeMap<MessageKey, (u64, u64)>,
    /// The most notifications of a single timeline, which is a lower bound.
    least: u32,
}

const MILLION: u64 = 1_000_000;

impl MessageCount {
    /// Adds a timeline that had `notified` notifications in the week. Unless `receiver` is empty,
    /// only the messages to that receiver count.
    pub(super) fn add(
        &mut self,
        group: &GroupTimeline<'_>,
        notified: u32,
        receiver: &str,
        is_in_week: impl Fn(Timestamp) -> bool,
    ) {
        let all = Vec::from_iter(group.timeline.notifications().filter(|(at, _)| is_in_week(*at)));
        let mut is_whole = true;

        for (at, Notification { recipient, .. }) in &all {
            if !receiver.is_empty() && recipient.receiver(group.receiver) != receiver {
                is_whole = false;
                continue;
            }

            let target = format!("{}/{recipient}", group.receiver);
            let key = (group_sum(group.group_key, &target), at.as_millisecond());
            let (alerts, weight) = self.kept.entry(key).or_default();
            *alerts += 1;
            *weight = weight.saturating_add(u64::from(notified) * MILLION / all.len() as u64);
        }

        if is_whole {
            self.least = self.least.max(notified);
        }
    }

    /// Exact unless timelines have dropped events.
    pub(super) fn total(&self) -> u64 {
        let weights = self.kept.values().map(|(alerts, weight)| weight / alerts);
        let rounded = weights.fold(MILLION / 2, u64::saturating_add) / MILLION;
        rounded.max(self.least.into())
    }
}

/// Times since the start of each episode.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ResponseTimes {
    pub(super) to_acknowledge: Vec<Duration>,
    pub(super) to_resolve: Vec<Duration>,
}

impl ResponseTimes {
    /// Adds the episodes of one alert, from the timeline that knows most about them.
    pub(super) fn add<'a>(
        &mut self,
        timelines: impl Iterator<Item = &'a Timeline>,
        is_in_week: impl Fn(Timestamp) -> bool,
    ) {
        let all = timelines.map(|timeline| Self::of(timeline, &is_in_week));
        if let Some(best) = all.max_by_key(|one| one.to_acknowledge.len() + one.to_resolve.len()) {
            self.to_acknowledge.extend(best.to_acknowledge);
            self.to_resolve.extend(best.to_resolve);
        }
    }

    fn of(timeline: &Timeline, is_in_week: impl Fn(Timestamp) -> bool) -> Self {
        let mut times = Self::default();
        let mut firing_since = None;
        let mut unacknowledged_since = None;
        let mut has_owner = false;

        // Events are dropped after the first one, so the end of its episode may be missing.
        for Event { at, kind } in timeline.events().iter().skip(usize::from(timeline.has_gap())) {
            let elapsed = |since: Option<Timestamp>| {
                since.filter(|_| is_in_week(*at)).map(|since| time::since(*at, since))
            };
            match kind {
                EventKind::Fired => {
                    firing_since = Some(*at);
                    unacknowledged_since = firing_since.filter(|_| !has_owner);
                }
                EventKind::Ended(_) => {
                    times.to_resolve.extend(elapsed(firing_since.take()));
                    unacknowledged_since = None;
                }
                EventKind::Muted(mute) if mute.is_acknowledgement() => {
                    times.to_acknowledge.extend(elapsed(unacknowledged_since.take()));
                    has_owner = true;
                }
                EventKind::Muted(_) | EventKind::Unmuted { .. } => has_owner = false,
                EventKind::Notified(_) => {}
            }
        }
        times
    }
}

pub(super) fn median(times: &[Duration]) -> Option<Duration> {
    let mut sorted = times.to_vec();
    sorted.sort_unstable();

    let upper = sorted.get(sorted.len() / 2)?;
    let lower = sorted[(sorted.len() - 1) / 2];
    Some(lower.saturating_add(*upper) / 2)
}
