//! The report of the noisiest alerts: how often they fired in the last week, for how long, and who was bothered. Knows no store.

mod samples;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::time::Duration;

use jiff::Timestamp;

use crate::csv::cell;
use crate::label::Labels;
use crate::timeline::Timeline;
use samples::{MessageCount, ResponseTimes, median};

/// Days of a report, today included; they begin at midnight in UTC.
const DAYS: i64 = 7;
/// Labels that a report sums by, and the length of their names.
const NAMES_MAX: usize = 10;
const NAME_MAX_BYTES: usize = 100;
const DAY_SECONDS: i64 = 24 * 3600;

/// What happened within some time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    /// How often it began to fire.
    pub fired: u32,
    /// How long it fired.
    pub firing: Duration,
    /// Notifications with news of it, one for each integration: that it fires, or is resolved. Repeats do not count.
    pub notified: u32,
    /// How often somebody has acknowledged it.
    pub taken: u32,
}

impl Tally {
    fn plus(self, other: Self) -> Self {
        Self {
            fired: self.fired.saturating_add(other.fired),
            firing: self.firing.saturating_add(other.firing),
            notified: self.notified.saturating_add(other.notified),
            taken: self.taken.saturating_add(other.taken),
        }
    }

    /// The tally of one alert in two groups: each has notified, but the alert has fired once.
    fn with_group(self, other: Self) -> Self {
        Self {
            fired: self.fired.max(other.fired),
            firing: self.firing.max(other.firing),
            notified: self.notified.saturating_add(other.notified),
            taken: self.taken.max(other.taken),
        }
    }
}

/// Tallies by day since 1970, oldest first, of a week at most. An episode's time counts on the day
/// of its end.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Days(pub Vec<(i64, Tally)>);

impl Days {
    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn add(&mut self, at: Timestamp, more: Tally) {
        let today = day(at);
        self.0.retain(|(day, _)| today - DAYS < *day);
        match self.0.last_mut() {
            Some((day, tally)) if today <= *day => *tally = tally.plus(more),
            _ => self.0.push((today, more)),
        }
    }

    pub(crate) fn week(&self, now: Timestamp) -> Tally {
        let first = day(now) - DAYS + 1;
        let mut week = Tally::default();
        for (day, tally) in self.0.iter().filter(|(day, _)| first <= *day) {
            // An episode may have begun before the week.
            let end = day.saturating_add(1).saturating_mul(DAY_SECONDS).min(now.as_second());
            let longest = Duration::from_secs(end.abs_diff(first * DAY_SECONDS));
            week = week.plus(Tally { firing: tally.firing.min(longest), ..*tally });
        }
        week
    }
}

fn day(at: Timestamp) -> i64 {
    at.as_second().div_euclid(DAY_SECONDS)
}

/// Sums alerts by some of their labels.
#[derive(Debug)]
pub struct Report {
    by: Vec<String>,
    /// Only the messages to this receiver count; empty for all.
    receiver: String,
    now: Timestamp,
    rows: BTreeMap<Vec<String>, ReportRow>,
}

/// The alerts that have the same values of these labels.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReportRow {
    /// The labels, empty ones too.
    pub labels: Labels,
    /// How many different alerts.
    pub alerts: u32,
    /// Their sum.
    pub tally: Tally,
    /// The receivers of their groups, and the fallbacks that got messages.
    pub receivers: BTreeSet<String>,
    messages: MessageCount,
    times: ResponseTimes,
}

impl ReportRow {
    /// Messages with news of these alerts. A message counts once, however many alerts it lists.
    #[must_use]
    pub fn messages(&self) -> u64 {
        self.messages.total()
    }

    /// The median time from the start of an episode to its first acknowledgement.
    #[must_use]
    pub fn time_to_acknowledge(&self) -> Option<Duration> {
        median(&self.times.to_acknowledge)
    }

    /// The median length of the episodes that have ended.
    #[must_use]
    pub fn time_to_resolve(&self) -> Option<Duration> {
        median(&self.times.to_resolve)
    }
}

/// What happened to an alert in one group.
#[derive(Debug, Clone, Copy)]
pub struct GroupTimeline<'a> {
    /// The group's receiver.
    pub receiver: &'a str,
    /// The group's key.
    pub group_key: &'a str,
    /// The events.
    pub timeline: &'a Timeline,
}

impl Report {
    /// By these names of labels, separated by commas, of which the first ten count; without any by `alertname`.
    #[must_use]
    pub fn new(by: &str, now: Timestamp) -> Self {
        let names: BTreeSet<&str> = by
            .split(',')
            .map(str::trim)
            .filter(|name| (1..=NAME_MAX_BYTES).contains(&name.len()))
            .take(NAMES_MAX)
            .collect();
        let names = if names.is_empty() { ["alertname"].into() } else { names };
        let by = names.into_iter().map(str::to_owned).collect();
        Self { by, receiver: String::new(), now, rows: BTreeMap::new() }
    }

    /// The report of what [concerns](Timeline::concerns) one receiver.
    #[must_use]
    pub fn for_receiver(self, receiver: &str) -> Self {
        Self { receiver: receiver.to_owned(), ..self }
    }

    /// Adds an alert with its timeline in each group. For `fires`, see [`Timeline::week`].
    pub fn add<'a>(
        &mut self,
        alert: &Labels,
        fires: bool,
        groups: impl Iterator<Item = GroupTimeline<'a>>,
    ) {
        let groups = groups.filter(|one| one.timeline.concerns(one.receiver, &self.receiver));
        let groups = groups.map(|group| (group, group.timeline.week(self.now, fires)));
        let groups: Vec<_> = groups.filter(|(_, tally)| *tally != Tally::default()).collect();
        let Some(tally) = groups.iter().map(|(_, tally)| *tally).reduce(Tally::with_group) else {
            return;
        };
        let values = self.by.iter().map(|name| alert.get(name).to_owned()).collect();
        let row = self.rows.entry(values).or_insert_with_key(|values| ReportRow {
            labels: self.by.iter().zip(values).collect(),
            ..ReportRow::default()
        });
        (row.alerts, row.tally) = (row.alerts + 1, row.tally.plus(tally));

        let is_in_week = |at| day(at) > day(self.now) - DAYS;
        for (group, tally) in &groups {
            let messages = group.timeline.notifications().filter(|(at, _)| is_in_week(*at));
            let reached = messages.map(|(_, one)| one.recipient.receiver(group.receiver));

            row.receivers.extend(reached.chain([group.receiver]).map(str::to_owned));
            row.messages.add(group, tally.notified, &self.receiver, is_in_week);
        }
        row.times.add(groups.iter().map(|(group, _)| group.timeline), is_in_week);
    }

    /// The names of the labels, sorted.
    #[must_use]
    pub fn by(&self) -> &[String] {
        &self.by
    }

    /// The noisiest first: by notifications, then by episodes.
    #[must_use]
    pub fn rows(&self) -> Vec<&ReportRow> {
        let mut rows: Vec<_> = self.rows.values().collect();
        rows.sort_by_key(|row| Reverse((row.tally.notified, row.tally.fired)));
        rows
    }

    /// The first rows as CSV (RFC 4180), below a line with the names of the columns.
    #[must_use]
    pub fn csv(&self, rows_max: usize) -> String {
        let cells = |texts: &mut dyn Iterator<Item = &str>| -> String {
            texts.map(|text| cell(text) + ",").collect()
        };
        let mut text = cells(&mut self.by.iter().map(String::as_str));
        text += "alerts,fired,firing_seconds,notifications,taken,receivers,";
        text += "messages,median_acknowledge_seconds,median_resolve_seconds\r\n";
        for row in self.rows().into_iter().take(rows_max) {
            let Tally { fired, firing, notified, taken } = row.tally;
            let labels = cells(&mut self.by.iter().map(|name| row.labels.get(name)));
            let receivers = cell(&Vec::from_iter(row.receivers.iter().cloned()).join(" "));
            let (alerts, seconds) = (row.alerts, firing.as_secs());
            let messages = row.messages();
            let medians = [row.time_to_acknowledge(), row.time_to_resolve()];
            let [to_acknowledge, to_resolve] =
                medians.map(|time| time.map(|time| time.as_secs().to_string()).unwrap_or_default());

            // Writing to a String cannot fail.
            let _ = write!(text, "{labels}{alerts},{fired},{seconds},{notified},{taken},");
            let _ = write!(text, "{receivers},{messages},{to_acknowledge},{to_resolve}\r\n");
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::{Event, EventKind, MutedBy, Notification, Observation};

    fn tally(fired: u32, seconds: u64, notified: u32) -> Tally {
        Tally { fired, firing: Duration::from_secs(seconds), notified, taken: 0 }
    }

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(100 * DAY_SECONDS + second).unwrap()
    }

    /// Episodes as start, acknowledgement and end. Each is notified at its start.
    fn timeline(episodes: impl IntoIterator<Item = (i64, Option<i64>, i64)>) -> Timeline {
        let mut timeline = Timeline::default();
        for (start, acknowledged, end) in episodes {
            let observation = |second, ended_at, mute| Observation {
                at: at(second),
                fired_at: at(start),
                ended_at,
                mute,
                muted_at: at(second),
                ..Observation::default()
            };
            let kind = EventKind::Notified(Notification::delivered("slack"));
            timeline.note(observation(start, None, None), [Event { at: at(start), kind }]);

            for (second, by) in
                acknowledged.iter().flat_map(|first| [(*first, "ann"), (end, "bob")])
            {
                let mute = MutedBy::Silence {
                    id: "1".into(),
                    by: by.into(),
                    until: at(end),
                    comment: "".into(),
                    is_acknowledgement: true,
                };
                timeline.note(observation(second, None, Some(mute)), []);
            }
            timeline.note(observation(end, Some(at(end)), None), []);
        }
        timeline
    }

    fn add(report: &mut Report, name: &str, receivers: &[&str], timeline: &Timeline) {
        let groups =
            receivers.iter().map(|receiver| GroupTimeline { receiver, group_key: name, timeline });
        report.add(&Labels::from([("alertname", name)]), false, groups);
    }

    #[test]
    fn episodes_count_once_for_all_groups_and_messages_once_for_all_alerts() {
        let mut report = Report::new("", at(9000));
        add(&mut report, "Down", &["db", "pager"], &timeline([(0, Some(10), 60)]));
        add(&mut report, "Down", &["db"], &timeline([(0, Some(30), 100), (200, None, 1200)]));
        add(&mut report, "=1+\"1\"", &["db"], &timeline([(0, None, 9)]));
        add(&mut report, "LongOver", &["db"], &timeline([(-900_000, None, -800_000)]));

        let expected = "alertname,alerts,fired,firing_seconds,notifications,taken,receivers,\
            messages,median_acknowledge_seconds,median_resolve_seconds\r\n\
            Down,2,3,1160,4,4,db pager,3,20,100\r\n\"'=1+\"\"1\"\"\",1,1,9,1,0,db,1,,9\r\n";
        assert_eq!(report.csv(10), expected);
        assert_eq!(report.csv(1).lines().count(), 2);

        let many: Vec<String> = (0..3000).map(|at| format!("a{at}")).collect();
        assert_eq!(Report::new(&many.join(","), at(0)).by().len(), NAMES_MAX);
    }

    #[test]
    fn a_fallbacks_messages_count_under_its_own_name() {
        let mut message = Notification::delivered("sns");
        message.recipient.fallback = Some("backup".into());
        let events = [EventKind::Fired, EventKind::Notified(message)];
        let events = events.map(|kind| Event { at: at(0), kind });
        let timeline = Timeline::new(events.into(), 0, Days::default());

        for (receiver, messages) in
            [("", Some(1)), ("backup", Some(1)), ("db", Some(0)), ("x", None)]
        {
            let mut report = Report::new("", at(9000)).for_receiver(receiver);
            add(&mut report, "Down", &["db"], &timeline);
            assert_eq!(report.rows().first().map(|row| row.messages()), messages, "{receiver}");
        }
    }

    #[test]
    fn messages_are_counted_beyond_the_events_that_are_kept() {
        let mut report = Report::new("", at(9000));
        for offset in [0, 0, 0, 50] {
            let starts = (0..40).map(|round| round * 100 + offset);
            add(
                &mut report,
                "Flaps",
                &["db"],
                &timeline(starts.map(|start| (start, None, start + 7))),
            );
        }

        let row = report.rows()[0];
        assert_eq!((row.tally.notified, row.messages()), (160, 80));
        assert_eq!(row.time_to_resolve(), Some(Duration::from_secs(7)));
    }

    #[test]
    fn a_week_is_seven_days_and_no_episode_is_longer() {
        let noon = |day| Timestamp::from_second(day * DAY_SECONDS + DAY_SECONDS / 2).unwrap();
        let mut days = Days::default();
        (100..110).for_each(|day| days.add(noon(day), tally(1, 0, 0)));
        assert_eq!(
            (days.0.len(), days.week(noon(109)).fired, days.week(noon(115)).fired),
            (7, 7, 1)
        );
        days.add(noon(109), tally(0, 30 * 24 * 3600, 0));
        assert_eq!(days.week(noon(109)).firing, Duration::from_secs(156 * 3600));
    }
}
