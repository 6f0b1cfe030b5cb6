//! The report of the noisiest alerts: how often they fired in the last week, for how long, and who was bothered. Knows no store.

mod samples;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use jiff::Timestamp;
use xxhash_rust::xxh3::xxh3_64;

use crate::csv::cell;
use crate::label::Labels;
use crate::timeline::Timeline;
use samples::{MessageCount, ResponseTimes, median};

/// Days of a report, today included; they begin at midnight in UTC.
const DAYS: i64 = 7;
/// Labels that a report sums by, and the length of their names.
const NAMES_MAX: usize = 10;
const NAME_MAX_BYTES: usize = 100;
/// Rows with equal figures are sorted by this many bytes of their labels.
const SORTED_BYTES: usize = 96;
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

/// How alerts are summed. A report may have a row for every alert, so rows are built one at a time.
#[derive(Debug)]
pub struct Report {
    by: Vec<String>,
    /// Only the messages to this receiver count; empty for all.
    receiver: String,
    now: Timestamp,
}

/// The alerts that have the same values of the report's labels.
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
    /// Messages with news of these alerts. A message counts once, however many alerts it lists.
    pub messages: u64,
    /// The median time from the start of an episode to its first acknowledgement.
    pub time_to_acknowledge: Option<Duration>,
    /// The median length of the episodes that have ended.
    pub time_to_resolve: Option<Duration>,
}

/// A row while its alerts are added.
#[derive(Debug)]
pub struct RowBuilder<'a> {
    report: &'a Report,
    row: ReportRow,
    messages: MessageCount,
    times: ResponseTimes,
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
        Self { by, receiver: String::new(), now }
    }

    /// The report of what [concerns](Timeline::concerns) one receiver.
    #[must_use]
    pub fn for_receiver(self, receiver: &str) -> Self {
        Self { receiver: receiver.to_owned(), ..self }
    }

    /// The names of the labels, sorted.
    #[must_use]
    pub fn by(&self) -> &[String] {
        &self.by
    }

    /// The moment at which the week ends.
    #[must_use]
    pub fn now(&self) -> Timestamp {
        self.now
    }

    /// A short key that is equal for the alerts of one row, and sorts rows by their labels.
    #[must_use]
    pub fn row_key(&self, alert: &Labels) -> Box<[u8]> {
        let mut key = Vec::new();
        for name in &self.by {
            key.extend_from_slice(alert.get(name).as_bytes());
            key.push(0);
        }

        if key.len() > SORTED_BYTES {
            let hash = xxh3_64(&key);
            key.truncate(SORTED_BYTES);
            key.extend(hash.to_be_bytes());
        }
        key.into()
    }

    /// Begins a row.
    #[must_use]
    pub fn row(&self) -> RowBuilder<'_> {
        RowBuilder {
            report: self,
            row: ReportRow::default(),
            messages: MessageCount::default(),
            times: ResponseTimes::default(),
        }
    }

    /// The first line of the CSV (RFC 4180), with the names of the columns.
    #[must_use]
    pub fn csv_header(&self) -> String {
        String::from_iter(self.by.iter().map(|name| cell(name) + ","))
            + "alerts,fired,firing_seconds,notifications,taken,receivers,\
               messages,median_acknowledge_seconds,median_resolve_seconds\r\n"
    }

    /// A row as a line of the CSV.
    #[must_use]
    pub fn csv_line(&self, row: &ReportRow) -> String {
        let ReportRow { alerts, messages, tally: Tally { fired, firing, notified, taken }, .. } =
            *row;
        let seconds = firing.as_secs();
        let receivers = cell(&Vec::from_iter(row.receivers.iter().cloned()).join(" "));
        let [to_acknowledge, to_resolve] = [row.time_to_acknowledge, row.time_to_resolve]
            .map(|time| time.map_or_default(|time| time.as_secs().to_string()));

        // Writing to a String cannot fail.
        let mut line = String::from_iter(self.by.iter().map(|by| cell(row.labels.get(by)) + ","));
        let _ = write!(line, "{alerts},{fired},{seconds},{notified},{taken},");
        let _ = write!(line, "{receivers},{messages},{to_acknowledge},{to_resolve}\r\n");
        line
    }
}

impl RowBuilder<'_> {
    /// Adds an alert with its timeline in each group. For `fires`, see [`Timeline::week`].
    pub fn add<'a>(
        &mut self,
        alert: &Labels,
        fires: bool,
        groups: impl Iterator<Item = GroupTimeline<'a>>,
    ) {
        let Report { by, receiver, now } = self.report;
        let groups = groups.filter(|one| one.timeline.concerns(one.receiver, receiver));
        let groups = groups.map(|group| (group, group.timeline.week(*now, fires)));
        let groups: Vec<_> = groups.filter(|(_, tally)| *tally != Tally::default()).collect();
        let Some(tally) = groups.iter().map(|(_, tally)| *tally).reduce(Tally::with_group) else {
            return;
        };

        let row = &mut self.row;
        if row.alerts == 0 {
            row.labels = by.iter().map(|name| (name.as_str(), alert.get(name))).collect();
        }
        row.alerts += 1;
        row.tally = row.tally.plus(tally);

        let is_in_week = |at| day(at) > day(*now) - DAYS;
        for (group, tally) in &groups {
            let messages = group.timeline.notifications().filter(|(at, _)| is_in_week(*at));
            let reached = messages.map(|(_, one)| one.recipient.receiver(group.receiver));

            row.receivers.extend(reached.chain([group.receiver]).map(str::to_owned));
            self.messages.add(group, tally.notified, receiver, is_in_week);
        }
        self.times.add(groups.iter().map(|(group, _)| group.timeline), is_in_week);
    }

    /// The row; `None` if nothing has happened to its alerts in the week.
    #[must_use]
    pub fn finish(self) -> Option<ReportRow> {
        (self.row.alerts > 0).then(|| ReportRow {
            messages: self.messages.total(),
            time_to_acknowledge: median(&self.times.to_acknowledge),
            time_to_resolve: median(&self.times.to_resolve),
            ..self.row
        })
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

    fn add(row: &mut RowBuilder<'_>, name: &str, receivers: &[&str], timeline: &Timeline) {
        let groups =
            receivers.iter().map(|receiver| GroupTimeline { receiver, group_key: name, timeline });
        row.add(&Labels::from([("alertname", name)]), false, groups);
    }

    #[test]
    fn episodes_count_once_for_all_groups_and_messages_once_for_all_alerts() {
        let report = Report::new("", at(9000));
        let [mut down, mut formula, mut over] = [(); 3].map(|()| report.row());
        add(&mut down, "Down", &["db", "pager"], &timeline([(0, Some(10), 60)]));
        add(&mut down, "Down", &["db"], &timeline([(0, Some(30), 100), (200, None, 1200)]));
        add(&mut formula, "=1+\"1\"", &["db"], &timeline([(0, None, 9)]));
        add(&mut over, "LongOver", &["db"], &timeline([(-900_000, None, -800_000)]));

        let rows = [down, formula, over].into_iter().filter_map(RowBuilder::finish);
        let csv = report.csv_header() + &String::from_iter(rows.map(|row| report.csv_line(&row)));
        let expected = "alertname,alerts,fired,firing_seconds,notifications,taken,receivers,\
            messages,median_acknowledge_seconds,median_resolve_seconds\r\n\
            Down,2,3,1160,4,4,db pager,3,20,100\r\n\"'=1+\"\"1\"\"\",1,1,9,1,0,db,1,,9\r\n";
        assert_eq!(csv, expected);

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
            let report = Report::new("", at(9000)).for_receiver(receiver);
            let mut row = report.row();
            add(&mut row, "Down", &["db"], &timeline);
            assert_eq!(row.finish().map(|row| row.messages), messages, "{receiver}");
        }
    }

    #[test]
    fn messages_are_counted_beyond_the_events_that_are_kept() {
        let report = Report::new("", at(9000));
        let mut row = report.row();
        for offset in [0, 0, 0, 50] {
            let starts = (0..40).map(|round| round * 100 + offset);
            add(
                &mut row,
                "Flaps",
                &["db"],
                &timeline(starts.map(|start| (start, None, start + 7))),
            );
        }

        let row = row.finish().unwrap();
        assert_eq!((row.tally.notified, row.messages), (160, 80));
        assert_eq!(row.time_to_resolve, Some(Duration::from_secs(7)));
    }

    #[test]
    fn long_labels_have_short_keys_that_still_tell_rows_apart() {
        let report = Report::new("query", at(0));
        let key = |end: &str| report.row_key(&Labels::from([("query", &*("x".repeat(999) + end))]));

        assert!(key("a") == key("a") && key("a") != key("b"));
        assert_eq!(key("a").len(), SORTED_BYTES + 8);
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
        assert_eq!(days.week(noon(109)).firing, Duration::from_hours(156));
    }
}
